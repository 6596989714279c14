/* SPDX-License-Identifier: MIT */
/* The output of a run: a timeline for people, and a hash that shows whether two runs differ. */
#ifndef ZN_SIM_KERNEL_TRACE_H
#define ZN_SIM_KERNEL_TRACE_H

#include <stddef.h>
#include <stdint.h>

enum sim_verbosity {
    SIM_SILENT,
    SIM_STORY,  /* faults, the operator's steps, starts, leaders, what replicas report */
    SIM_DETAIL, /* also each call, applied entry, log line and change to a disk */
};

void sim_trace_open(enum sim_verbosity verbosity);
/* Adds a line to the timeline. The line is not part of the hash, so rewording it changes no run. */
void sim_note(enum sim_verbosity level, const char *who, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Adds the bytes and the time to the hash. Whatever is sent or written goes through here. */
void sim_trace_add(const void *data, size_t bytes);
uint64_t sim_trace_hash(void);

#endif
