/* SPDX-License-Identifier: MIT */
/*
 * The program that every replica runs. It is deterministic, and passes all its inputs to the
 * checks. Its callbacks are slow or hang when their machine has such a fault, unless they run in
 * the loop.
 */
#ifndef ZN_SIM_PROGRAM_H
#define ZN_SIM_PROGRAM_H

#include "sim/history.h"
#include "sim/receipts.h"

#define SIM_PROGRAM_NAME "list"
#define SIM_ODD UINT64_C(0x9e3779b97f4a7c15) /* a multiplier for hashes */

/* The body of an entry or of a message. It consists of an id, and of bytes derived from that id. */
struct sim_body {
    uint64_t id;
    size_t bytes;
    /* The host with whose revoked key the body is sent, or NULL. */
    const struct sim_host *stolen_from;
    bool is_from_stranger;
    struct zmqnet_id entry_id; /* the id under which the body was applied */
    uint64_t entry_index;      /* index of the entry in which the body was applied */
    /* How long `apply` or `query` takes for this body. Applies only while sim_world.has_costs is
     * set. */
    uint32_t cost_ms;
    bool has_run;      /* `apply` or `query` has started on the body, at any replica */
    bool was_changed;  /* a changed program has applied the body (struct sim_change) */
    bool is_long_poll; /* the body is a query that the program never answers */
    bool is_answered_later;
    bool is_deadly; /* `execute` and `query` kill their process */
    uint32_t deaths_n;
    /* The body is a blocking query whose answer is always empty. Each run of it takes the plan's
     * `rerun_ms`. */
    bool is_constant;
    /* The next four fields are used only in a transactional log. */
    const struct sim_view *view; /* `query` answers with this view of the records; or NULL */
    /* `execute` may draw any ending for this request (transactions.h). If false, `execute` always
     * appends the request to the list. */
    bool has_any_ending;
    /* An execution of this request has exceeded a limit or lacked memory, so an abort is a correct
     * result. */
    bool may_be_aborted;
    bool was_refused; /* the caller was told that this request was refused or aborted */
    struct sim_append append;
    struct sim_message message;
};

struct sim_body *sim_body_new(size_t bytes);
struct sim_body *sim_body_of(uint64_t id);
/* Returns the total size of the bodies of all calls so far, plus a fixed overhead for each call. */
uint64_t sim_bodies_bytes(void);
/* Returns the bytes of the body. The caller frees them with sim_free(). */
void *sim_body_encode(const struct sim_body *body);

/* Initialises the log's state when a process starts, and returns the options with the callbacks. */
struct zmqnet_raft_options sim_program_open(struct sim_host_log *log);
/* Fails the run if the library must not let the program use this state. `use` describes the use,
 * for the failure's text. */
void sim_program_check_state(const struct sim_host_log *log, const char *use);
/* Fails the run if the replica has reported an alarm that still lasts. Call this in a callback that
 * gives a result to a caller. */
void sim_program_check_no_alarm(const struct sim_host_log *log, const char *use);
/* Checks that the named callback runs in the right thread, and clears the previous reply. Call this
 * at the start of each callback of the log, except the callbacks for snapshots. */
void sim_program_enter(struct sim_host_log *log, const char *callback);
/* Answers the queries that have returned ZMQNET_LATER, each with the state at the time of the
 * query. */
void sim_program_answer_later(struct sim_host_log *log);
/* The program's message handler (a zmqnet_handler). Its `arg` is the host. */
int sim_program_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host);

/* ---- the parts that transactions.c shares ---- */

/* Checks that the bytes are those of a call, and returns its body. */
struct sim_body *sim_program_receive(const struct sim_host *host, const void *data, size_t bytes);
/* sim_program_take_time() sleeps for as long as the machine's faults delay a callback.
 * sim_program_work_on() sleeps for the body's `cost_ms`, or kills the process. */
void sim_program_take_time(const struct sim_host_log *log);
void sim_program_work_on(struct sim_body *body);
/* Checks a version that the library has passed to the program. */
void sim_program_check_version(const struct sim_host_log *log, uint32_t version);
/* The program's `query` callback. */
int sim_program_answer(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                       void *log);
/* Call sim_program_begin_load() before a snapshot is loaded, and sim_program_end_load() with the
 * state that was loaded. */
void sim_program_begin_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot);
void sim_program_end_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                          struct sim_state state);

/* Returns by how many bytes this append makes the state grow. The growth never exceeds the size of
 * the append's body, because disk/driver/budget.h assumes that a state grows no faster than its
 * log. */
size_t sim_program_growth(const struct sim_state *state, const struct sim_body *body);

#endif
