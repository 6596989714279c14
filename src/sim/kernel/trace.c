/* SPDX-License-Identifier: MIT */
#include "sim/kernel/trace.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/units.h"
#include "sim/kernel/event.h"

static enum sim_verbosity shown;
static uint64_t hash;

void sim_trace_open(enum sim_verbosity verbosity) { shown = verbosity; }

void sim_note(enum sim_verbosity level, const char *who, const char *format, ...)
{
    if (level > shown)
        return;
    int error = errno;
    va_list args;
    va_start(args, format);
    printf("%11.6f  %-8s  ", (double)sim_now_us() / ZN_SECOND, who);
    vprintf(format, args);
    putchar('\n');
    va_end(args);
    errno = error;
}

void sim_trace_add(const void *data, size_t bytes)
{
    const uint64_t chain[] = {hash, sim_now_us(), XXH3_64bits(data, bytes)};
    hash = XXH3_64bits(chain, sizeof chain);
}

uint64_t sim_trace_hash(void) { return hash; }
