/* SPDX-License-Identifier: MIT */
/* What the replicated logs of `make bench` have in common: the entries, and the count of commits. */
#ifndef BENCH_LOG_H
#define BENCH_LOG_H

#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/parse.h"
#include "base/units.h"
#include "os/clock.h"

#define LOG_ENTRY_BYTES 32
#define LOG_LARGE_BYTES 65536
#define LOG_WARMUP_US (200 * ZN_MS)

struct log_load {
    uint64_t begin_us, end_us, commits;
    bool goes_on;
};

[[noreturn]] static inline void log_fail(const char *what, const char *why)
{
    fprintf(stderr, "%s: %s\n", what, why);
    exit(1);
}

static inline unsigned log_number(const char *text)
{
    uint64_t n;
    if (zn_parse_u64(text, 0, 1000000, &n) != 0)
        log_fail(text, "no number up to 1000000");
    return (unsigned)n;
}

/* ms 0: for ever. */
static inline void log_begin(struct log_load *l, unsigned ms)
{
    l->goes_on = ms == 0;
    l->begin_us = zn_clock_us() + LOG_WARMUP_US;
    l->end_us = l->begin_us + (ms > 0 ? ms * ZN_MS : ZN_SECOND);
}

/* Prints a line when the time is over, and exits; or goes on, with a line for each second. */
static inline void log_committed(struct log_load *l)
{
    uint64_t now_us = zn_clock_us();
    l->commits += now_us >= l->begin_us;
    if (now_us < l->end_us)
        return;
    printf("{\"rate\":%.1f}\n", (double)l->commits * 1e6 / (double)(now_us - l->begin_us));
    fflush(stdout);
    if (!l->goes_on)
        _Exit(0);
    l->begin_us = now_us;
    l->end_us = now_us + ZN_SECOND;
    l->commits = 0;
}

#endif
