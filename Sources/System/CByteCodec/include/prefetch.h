#ifndef MARTLET_PREFETCH_H
#define MARTLET_PREFETCH_H
#include <stddef.h>
#include <stdint.h>

/// Swift has no way to say this.
static inline void martlet_prefetch(uintptr_t address, size_t length) {
    for (uintptr_t line = address & ~(uintptr_t)63; line < address + length; line += 64)
        __builtin_prefetch((const void *)line);
}

#endif
