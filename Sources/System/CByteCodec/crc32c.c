#include "crc32c.h"
#include <string.h>

// Slicing-by-8 tables for the reflected polynomial 0x82F63B78, filled once before main runs.
static uint32_t tables[8][256];

__attribute__((constructor(101))) static void fill_tables(void) {
    for (uint32_t n = 0; n < 256; n++) {
        uint32_t crc = n;
        for (int bit = 0; bit < 8; bit++) crc = (crc >> 1) ^ (0x82F63B78u & (0u - (crc & 1)));
        tables[0][n] = crc;
    }
    for (uint32_t n = 0; n < 256; n++)
        for (int k = 1; k < 8; k++)
            tables[k][n] = (tables[k - 1][n] >> 8) ^ tables[0][tables[k - 1][n] & 0xff];
}

uint32_t martlet_crc32c_portable(uint32_t crc, const void *bytes, size_t length) {
    const uint8_t *p = bytes;
    crc = ~crc;
    while (length >= 8) {
        crc ^= (uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 | (uint32_t)p[3] << 24;
        crc = tables[7][crc & 0xff] ^ tables[6][(crc >> 8) & 0xff] ^ tables[5][(crc >> 16) & 0xff]
            ^ tables[4][crc >> 24] ^ tables[3][p[4]] ^ tables[2][p[5]] ^ tables[1][p[6]] ^ tables[0][p[7]];
        p += 8;
        length -= 8;
    }
    while (length-- > 0) crc = (crc >> 8) ^ tables[0][(crc ^ *p++) & 0xff];
    return ~crc;
}

#if defined(__x86_64__)
#include <nmmintrin.h>

// The instruction takes three cycles, but a new one can begin in each. So three lanes go side by side.
enum { laneBytes = 80 };

// What each byte of a checksum becomes after a lane of zeros. The sum of two lanes is the first one, shifted, plus the
// second.
static uint32_t shifts[4][256];

__attribute__((constructor(102))) static void fill_shifts(void) {
    static const uint8_t zeros[laneBytes];
    for (int k = 0; k < 4; k++)
        for (uint32_t n = 0; n < 256; n++) shifts[k][n] = ~martlet_crc32c_portable(~(n << 8 * k), zeros, laneBytes);
}

static inline uint64_t shifted(uint64_t crc) {
    return shifts[0][crc & 0xff] ^ shifts[1][crc >> 8 & 0xff] ^ shifts[2][crc >> 16 & 0xff] ^ shifts[3][crc >> 24];
}

static inline uint64_t word_at(const uint8_t *p) {
    uint64_t word;
    memcpy(&word, p, 8);
    return word;
}

__attribute__((target("sse4.2"))) static uint32_t crc32c_sse42(uint32_t crc, const void *bytes, size_t length) {
    const uint8_t *p = bytes;
    uint64_t value = (uint32_t)~crc;
    for (; length >= 3 * laneBytes; p += 3 * laneBytes, length -= 3 * laneBytes) {
        uint64_t first = value, second = 0, third = 0;
        for (int i = 0; i < laneBytes; i += 8) {
            first = _mm_crc32_u64(first, word_at(p + i));
            second = _mm_crc32_u64(second, word_at(p + laneBytes + i));
            third = _mm_crc32_u64(third, word_at(p + 2 * laneBytes + i));
        }
        value = shifted(shifted(first) ^ second) ^ third;
    }
    for (; length >= 8; p += 8, length -= 8) value = _mm_crc32_u64(value, word_at(p));
    uint32_t narrow = (uint32_t)value;
    while (length-- > 0) narrow = _mm_crc32_u8(narrow, *p++);
    return ~narrow;
}

uint32_t martlet_crc32c(uint32_t crc, const void *bytes, size_t length) {
    static int has_instruction = -1;
    if (has_instruction < 0) has_instruction = __builtin_cpu_supports("sse4.2") ? 1 : 0;
    return has_instruction ? crc32c_sse42(crc, bytes, length) : martlet_crc32c_portable(crc, bytes, length);
}
#elif defined(__aarch64__) && defined(__ARM_FEATURE_CRC32)
#include <arm_acle.h>
uint32_t martlet_crc32c(uint32_t crc, const void *bytes, size_t length) {
    const uint8_t *p = bytes;
    crc = ~crc;
    while (length >= 8) {
        uint64_t word;
        memcpy(&word, p, 8);
        crc = __crc32cd(crc, word);
        p += 8;
        length -= 8;
    }
    while (length-- > 0) crc = __crc32cb(crc, *p++);
    return ~crc;
}
#else
uint32_t martlet_crc32c(uint32_t crc, const void *bytes, size_t length) {
    return martlet_crc32c_portable(crc, bytes, length);
}
#endif
