/* SPDX-License-Identifier: MIT */
/*
 * The program that every replica runs. It is deterministic, and shows all that it is given to the
 * checks. Its callbacks are slow or hang when their machine says so, unless they run in the loop.
 */
#ifndef ZN_SIM_PROGRAM_H
#define ZN_SIM_PROGRAM_H

#include "sim/history.h"
#include "sim/receipts.h"

#define SIM_PROGRAM_NAME "list"
#define SIM_ODD UINT64_C(0x9e3779b97f4a7c15) /* a multiplier for hashes */

/* The body of an entry or of a message: its id, and bytes that follow from the id. */
struct sim_body {
    uint64_t id;
    size_t bytes;
    const struct sim_host *stolen_from; /* it is sent with a revoked key of this host, or NULL */
    struct zmqnet_id entry_id;          /* under which it was applied */
    uint64_t entry_index;               /* that has applied it */
    uint32_t cost_ms;  /* how long `apply` or `query` takes for it, while sim_world.has_costs */
    bool has_run;      /* one of these has begun, at any replica */
    bool was_changed;  /* a changed program has applied it (struct sim_change) */
    bool is_long_poll; /* `query` never answers it */
    bool is_answered_later;
    bool is_constant; /* `query` takes `rerun_ms`, and replies nothing */
    /* In a transactional log. */
    const struct sim_view *view; /* `query` answers with this view of the records; or NULL */
    bool has_any_ending;         /* `execute` may refuse it; otherwise it always appends */
    bool may_be_aborted;         /* one of its executions has exceeded a limit, or lacked memory */
    bool was_refused;            /* its caller has got a refusal or an abort */
    struct sim_append append;
    struct sim_message message;
};

struct sim_body *sim_body_new(size_t bytes);
struct sim_body *sim_body_of(uint64_t id);
/* Of all calls so far, with some for what each needs beside its body. */
uint64_t sim_bodies_bytes(void);
/* To free with sim_free(). */
void *sim_body_encode(const struct sim_body *body);

/* At the start of a process: sets the state, and returns the callbacks. */
struct zmqnet_raft_options sim_program_open(struct sim_host_log *log);
/* The library lets the program use its state in this way. */
void sim_program_check_state(const struct sim_host_log *log, const char *use);
/* At the start of a callback of the log, other than those for snapshots. */
void sim_program_enter(struct sim_host_log *log, const char *callback);
/* Answers the queries that have returned ZMQNET_LATER, each with the state of that moment. */
void sim_program_answer_later(struct sim_host_log *log);
/* A zmqnet_handler, whose `arg` is the host. */
int sim_program_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host);

/* ---- the parts that transactions.c shares ---- */

/* Checks that the bytes are those of a call, and returns its body. */
struct sim_body *sim_program_receive(const struct sim_host *host, const void *data, size_t bytes);
/* These sleep for as long as the faults of the machine say, or the cost of the body. */
void sim_program_take_time(const struct sim_host_log *log);
void sim_program_work_on(struct sim_body *body);
/* The library has given the program this version. */
void sim_program_check_version(const struct sim_host_log *log, uint32_t version);
/* The `query` of the options. */
int sim_program_answer(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                       void *log);
/* Before a snapshot is loaded, and after it has given this state. */
void sim_program_begin_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot);
void sim_program_end_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                          struct sim_state state);

/* Returns by how many bytes this append makes the state grow. That is never more than its entry
 * takes, as disk/driver/budget.h assumes. */
size_t sim_program_growth(const struct sim_state *state, const struct sim_body *body);

#endif
