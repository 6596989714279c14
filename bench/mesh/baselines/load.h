/* SPDX-License-Identifier: MIT */
/*
 * The clients of a baseline: `bench` of a baseline is `zmqnet bench` with another system under load. There
 * are no retries, and no deadline but the end of the run.
 */
#ifndef BENCH_LOAD_H
#define BENCH_LOAD_H

#include <string.h>

#include "raw.h"
#include "tools/cli/bench/bench.h"

static_assert((uint8_t)ZMQNET_QUORUM_ALL == RAW_ALL &&
                  (uint8_t)ZMQNET_QUORUM_MAJORITY == RAW_MAJORITY,
              "a quorum is the number of votes that an ASK wants");

/* The answer to this head settles the broadcast of `arg`. */
static inline struct raw_head load_ask(const struct zmqnet_call *call, void *arg)
{
    return (struct raw_head){
        .kind = RAW_ASK, .votes = (uint8_t)call->quorum, .seq = (uintptr_t)arg};
}

/* `answer` has the bytes of a struct raw_head. */
static inline void load_answered(const void *answer, zmqnet_done done)
{
    static const zmqnet_receipt acked = {.via = ""},
                                failed = {.status = ZMQNET_ENEVERSENT, .via = ""};
    struct raw_head head;
    memcpy(&head, answer, sizeof head);
    done(NULL, head.votes > 0 ? &acked : &failed, (void *)(uintptr_t)head.seq);
}

/* `bench`, with the options of `zmqnet bench`, against this system. Returns the exit code. */
int load_main(const struct zn_bench_system *system, int argc, char **argv);

#endif
