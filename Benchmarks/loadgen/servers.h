// What the servers' processes use, from /proc.
#pragma once

#include <glob.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

enum { threadNameMax = 16, threadNamesMax = 256 };

/// User and system time: of whole processes, and of their threads by name.
struct cpu {
    double seconds;
    struct { char name[threadNameMax]; double seconds; } threads[threadNamesMax];
    int threadCount;
};

/// The time in a `stat` file, and as much of the name as JSON takes without escapes. 0 if the file is gone.
static inline double stat_seconds(const char *path, char name[threadNameMax]) {
    char text[1024];
    name[0] = 0;
    FILE *file = fopen(path, "r");
    if (!file) return 0;
    text[fread(text, 1, sizeof text - 1, file)] = 0;
    fclose(file);
    sscanf(text, "%*d (%15[a-zA-Z0-9 #:._-]", name);
    unsigned long user, system;
    char *rest = strrchr(text, ')');  // a name may hold anything
    if (!rest || sscanf(rest + 1, " %*c %*d %*d %*d %*d %*d %*u %*u %*u %*u %*u %lu %lu", &user, &system) != 2)
        return 0;
    return (double)(user + system) / (double)sysconf(_SC_CLK_TCK);
}

/// `sign` is -1 at the start of a measurement and 1 at its end.
static inline void add_cpu(struct cpu *cpu, int process, int sign) {
    char path[64], name[threadNameMax];
    snprintf(path, sizeof path, "/proc/%d/stat", process);
    cpu->seconds += sign * stat_seconds(path, name);
    snprintf(path, sizeof path, "/proc/%d/task/*/stat", process);
    glob_t found;
    if (glob(path, GLOB_NOSORT, NULL, &found) != 0) return;
    for (size_t i = 0; i < found.gl_pathc; i++) {
        double seconds = stat_seconds(found.gl_pathv[i], name);
        int at = 0;
        while (at < cpu->threadCount && strcmp(cpu->threads[at].name, name) != 0) at++;
        if (at == threadNamesMax) continue;
        if (at == cpu->threadCount) strcpy(cpu->threads[cpu->threadCount++].name, name);
        cpu->threads[at].seconds += sign * seconds;
    }
    globfree(&found);
}

static inline unsigned long anonymous_bytes(int process) {
    char text[256];
    unsigned long kilobytes = 0;
    snprintf(text, sizeof text, "/proc/%d/smaps_rollup", process);
    FILE *file = fopen(text, "r");
    if (!file) return 0;
    while (fgets(text, sizeof text, file)) sscanf(text, "Anonymous: %lu", &kilobytes);
    fclose(file);
    return kilobytes << 10;
}
