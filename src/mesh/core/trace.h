/* SPDX-License-Identifier: MIT */
/* The recent steps of messages, for `zmqnet trace`. */
#ifndef ZN_MESH_CORE_TRACE_H
#define ZN_MESH_CORE_TRACE_H

#include "mesh/core/limits.h"
#include "mesh/core/mesh.h"

/* A finished step: the fields of struct zmqnet_step, and its time. */
struct zn_step {
    struct zmqnet_id id;
    uint64_t at_us;
    uint32_t took_us;
    int32_t code;
    uint8_t kind, outcome, cause;
    int16_t peer; /* -1: none */
};

/* The last steps of all messages, in a ring. */
struct zn_trace {
    struct zn_step *at; /* ZN_TRACE_MAX elements */
    uint64_t n;         /* the number of steps ever added; the next goes to at[n % ZN_TRACE_MAX] */
};
static_assert((ZN_TRACE_MAX & (ZN_TRACE_MAX - 1)) == 0, "a power of two, for a cheap modulo");

/* Adds the steps of this message to the last status report. */
void zn_trace_report(struct zn_mesh *m, struct zmqnet_id id);

#endif
