/* SPDX-License-Identifier: MIT */
/*
 * A log at one replica, which is what the program opens with zmqnet_raft_open(). A log consists of
 * one or more Raft groups (src/log/group). A plain log has one group, which runs for as long as the
 * log is open. A sharded log has one group for each shard at this replica, and these groups are
 * created and deleted while the log runs (shards/shards.h).
 *
 * The log owns the options and the queue of events, decides which group serves a request (route.h),
 * and closes its groups. It sees a group only through log/group/group.h.
 *
 * src/log/api may include only this header and route.h from this layer. log/host/internal.h lists
 * the files of this layer.
 */
#ifndef ZN_LOG_HOST_LOG_H
#define ZN_LOG_HOST_LOG_H

#include "base/log_past.h"
#include "log/actor/board.h"
#include "log/actor/runner.h"
#include "log/calls/calls.h"
#include "log/protocols/contact.h"

struct zn_group;
struct zn_log;

/* The public handle: of a log, or of one of its shards. The pointers are constant. */
struct zmqnet_raft {
    struct zn_log *log;
    struct zn_group *group; /* NULL for a sharded log, which passes each call on to a shard */
    /* The parts of the group. For a sharded log, these are the log's own parts, with which it
     * forwards calls and shows its status. */
    struct zn_actor *actor;
    struct zn_calls *calls;
    struct zn_board *board;

    /* The remaining fields belong to waiters.h. */

    /* The threads that wait for a leadership transfer or a close. Each element is on the stack of
     * its thread. */
    struct zn_log_waiter *waiters;
    /* The actor gets no more turns, so a thread must not begin to wait for it. */
    bool is_over;
};

/* The handlers for clients' requests on ZMQNET_CHANNEL_LOG. Their `arg` is the node's struct
 * zn_logs, which they pass to zn_route(). */
struct zn_log_server {
    zmqnet_handler on_request;
    zn_long_poll_handler *on_long_poll;
};

/* Implements zmqnet_raft_open(), before the node runs. The options must be valid, and are copied.
 * `shards_n` is from the peers file, and is 0 for a plain log. Blocks. Returns 0, or the code of
 * `diag`. */
int zn_log_open(zmqnet_raft **raft, zmqnet_node *node, const struct zmqnet_raft_options *options,
                uint32_t shards_n, struct zn_log_server server, struct zmqnet_diag *diag);

/* Decides whether the log may start without a request (log/protocols/creation.h). Call it right
 * after zn_log_open(), with the same options. Without this call, the log always may. Blocks. */
void zn_log_take_stance(zmqnet_raft *raft, const struct zmqnet_raft_options *options,
                        enum zn_log_past past);
/* Call the next two functions in the loop, or between the open and the node's start.
 * zn_log_awaits_creation() returns whether the log has no data, knows of none at its peers, and
 * would start only on request. zn_log_request_creation() is that request. It lasts until the log is
 * closed, and does nothing if the log exists, has lost its data, or may only join. */
[[nodiscard]] bool zn_log_awaits_creation(const zmqnet_raft *raft);
void zn_log_request_creation(zmqnet_raft *raft);

/* Gives the log and all of its shards a runner (log/actor/runner.h). Call it after
 * zmqnet_raft_open(), and before the node runs. `arg` must stay valid until the log is closed. */
void zn_log_set_runner(zmqnet_raft *raft, zn_runner runner, void *arg);
/* Like zmqnet_raft_txn(), but also if the program's release cannot run on the records. */
zmqnet_txn *zn_log_txn(zmqnet_raft *raft);
/* Returns the free space that the data directory needs. Only the loop may call it. */
uint64_t zn_log_needed_bytes(const zmqnet_raft *raft);
/* Returns all zero for a sharded log, or before the replica belongs to a log. Only the loop may
 * call it. */
struct zn_identity zn_log_identity(const zmqnet_raft *raft);
/* Extends a transactional log without shards. Call it before the node runs. The extension must stay
 * valid until the log is closed. */
void zn_log_extend(zmqnet_raft *raft, const struct zn_extension *extension);
/* Gives `on_event` another argument than the other callbacks. Call it before the node runs. */
void zn_log_set_event_arg(zmqnet_raft *raft, void *arg);

/* Like zmqnet_raft_set_problem(), with the cause that the text adds to the condition. The
 * packages use it for the problems of a service. A log has one such problem at a time. */
void zn_log_set_problem(zmqnet_raft *raft, enum zn_condition_cause cause, const char *text);

/* Looks up the contact of the named replica in the last configuration of a log in the data
 * directory. Returns false if no log can need that replica's vote. Blocks, and changes nothing. */
bool zn_log_find_contact(const char *path, const char *name, struct zn_contact *contact);

/* Like zn_group_serve_operator(), but accepts any handle. */
int zn_log_serve_operator(zmqnet_raft *raft, uint64_t token, const struct zn_log_request *request,
                          struct zn_charge charge);

/* Each of these implements the corresponding function of zmqnet_raft.h. Any thread may call
 * them. */
void zn_log_status_get(zmqnet_raft *raft, struct zmqnet_raft_status *status);
int zn_log_timings_get(zmqnet_node *node, const char *name, struct zmqnet_raft_timings *timings);
void zn_log_close(zmqnet_raft *raft);

#endif
