/* SPDX-License-Identifier: MIT */
/*
 * The node's interface to the replicated log, which runs as a module in the node's event loop,
 * beside the mesh.
 *
 * The loop calls the functions of struct zn_module; none of them may block. A module calls the
 * functions below from the loop, unless their comments say otherwise.
 */
#ifndef ZN_MESH_LOOP_MODULE_H
#define ZN_MESH_LOOP_MODULE_H

#include "base/blob.h"
#include "base/limits.h"
#include "base/logger.h"
#include "base/ranges.h"
#include "base/scale.h"
#include "base/set.h"
#include "mesh/peers/contact.h"
#include "mesh/wire/caller.h"
#include "mesh/wire/log_protocol.h"
#include "os/latch.h"
#include "os/signals.h"
#include "zmqnet.h"

/* Where the answer to a long poll goes. */
struct zn_poller {
    uint64_t address; /* the zn_return_address of the poll's sender; 0: this node sent it */
    uint64_t seq;
};

struct zn_long_poll_message {
    struct zn_poller from;
    bool is_of_replica;
    struct zn_caller caller;
    const struct zn_blob *body; /* the encoded query; NULL: the sender cancels its poll */
};
typedef void zn_long_poll_handler(zmqnet_node *node, const struct zn_long_poll_message *m,
                                  void *arg);

struct zn_module {
    void *arg;
    /* Called when the module of a peer has sent a message. The body is valid until the function
     * returns. */
    void (*message)(void *arg, int peer, uint64_t incarnation, const uint8_t *body, size_t bytes);
    void (*event)(void *arg, const struct zmqnet_event *event);
    zn_long_poll_handler *long_poll;
    /* Called in each turn, between reading and flushing messages. Returns the module's next
     * deadline, or UINT64_MAX if it has none. */
    uint64_t (*turn)(void *arg, uint64_t now_us);
    void (*after_flush)(void *arg); /* called at the end of each turn, after the flush */
    /* Called after each idle period (burst.h) to free memory that is needed only under load.
     * Returns the number of bytes freed. */
    uint64_t (*shrink)(void *arg);
    /* Checks a new peers file. Returns 0 to accept it. To refuse it, fills *diag and returns its
     * code. */
    int (*check_file)(void *arg, const zmqnet_peers *file, bool is_forced,
                      struct zmqnet_diag *diag);
    void (*file)(void *arg); /* the peers file or the indices of replicas have changed */
    /* Fills `logs` with the status of each log, and returns the number of logs. */
    size_t (*status)(void *arg, struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX],
                     const struct zmqnet_peer_status *peers, size_t peers_n);
    /* Serves zmqnet_cluster_create() under a peers file. Returns 0 or the code of `diag`, and sets
     * *is_pending if a log has taken the request and has not started yet. */
    int (*create)(void *arg, bool *is_pending, struct zmqnet_diag *diag);
    void (*begin_stop)(void *arg); /* called once, when the grace period of zmqnet_stop() starts */
    /* Called in each turn after the grace period of zmqnet_stop(), until it returns true. */
    bool (*stop)(void *arg);
    void (*end)(void *arg); /* the loop's last call, before the final replies are sent */
    /* Called after the loop has ended, in the loop's thread if there is one, and perhaps more than
     * once. It may block: zmqnet_stop() does not wait for it, but zn_node_finish() does. */
    void (*drain)(void *arg);

    /* zmqnet_close() calls `close` after the loop has ended, and `free` after `on_close` has run.
     * Both may block. */
    void (*close)(void *arg);
    void (*free)(void *arg);

    /* Called before the first turn, to mark the module's descriptors so that a child of fork() no
     * longer inherits them. */
    void (*close_on_fork)(void *arg);
};

/* Like zmqnet_open(), for a replica that the peers file does not list. `contact` is the replica's
 * entry from an earlier file. The node starts with this contact pinned (see zn_node_pin_peers()).
 * Any thread. */
int zn_node_open_unlisted(zmqnet_node **node, const zmqnet_peers *peers,
                          const struct zn_contact *contact, const struct zmqnet_options *options,
                          struct zmqnet_diag *diag);
/* Like zmqnet_open(), but opens another client with the current peers file, the key and the local
 * socket of `client`. The new client also inherits `via`, unless `options` sets it. `client` may be
 * a replica, whose key then grants the rights of a client. Any thread. */
int zn_node_open_sibling(zmqnet_node **node, zmqnet_node *client, struct zmqnet_options options,
                         struct zmqnet_diag *diag);
/* Like zmqnet_node_peers(). But a client of a managed cluster reads its file, because a client that
 * is idle or has not been started follows no changes. Any thread; may block. */
zmqnet_peers *zn_node_latest_peers(zmqnet_node *node);
/* Tells the node that the program has opened a log. Must be called before the node runs. */
void zn_node_note_log(zmqnet_node *node);
/* Returns whether, since the last call of this function, the node has been started, has been given
 * a call, or has got a log, a channel or an observer. */
bool zn_node_take_use(zmqnet_node *node);
/* Whether a client is tied to one replica by options.via. Any thread. */
bool zn_node_has_via(const zmqnet_node *client);
/* Returns the contact of the replica with this index, from the last peers file or
 * zn_node_pin_peers() that listed it. */
struct zn_contact zn_node_contact(const zmqnet_node *node, int peer);

/* Reports load other than the node's messages and calls, so that the node does not count as
 * idle. */
void zn_node_add_load(zmqnet_node *node, size_t bytes);

/* Takes over the listening socket of a data directory. Must be called before the node runs, and at
 * most once for each log. -1 reserves the place for a socket that could not be created yet. */
void zn_node_add_local_socket(zmqnet_node *node, int fd);
/* Takes over `fd` in place of the local socket `old_fd`. Only the loop may call this function. */
void zn_node_replace_local_socket(zmqnet_node *node, int old_fd, int fd);

/* Returns whether the node is a machine of a managed cluster. */
bool zn_node_is_managed(const zmqnet_node *node);
/* Returns whether the node listens on an address other than loopback, or its peers file has such an
 * address. Any host name but "localhost" counts, because it is not looked up. */
bool zn_node_is_reachable(const zmqnet_node *node);

/* Returns the address of the node's module pointer. The pointer is NULL until a module is
 * installed, which must happen before the node runs. */
const struct zn_module **zn_node_module(zmqnet_node *node);

/* Returns the index of a replica, as used by zn_module.message and zn_node_post(), or -1 if the
 * name is unknown. The index is stable while the peers file or the last zn_node_pin_peers() lists
 * the name. */
int zn_node_find(const zmqnet_node *node, const char *name);
/* Returns whether the peer is connected. `peer` may be -1. */
bool zn_node_is_up(const zmqnet_node *node, int peer);
/* Returns the incarnation of the peer's last connection, or 0. `peer` may be -1, or this node. */
uint64_t zn_node_process_of(const zmqnet_node *node, int peer);
/* As zn_crashes_is_presumed(), zn_crashes_remember() and zn_crashes_recall() in
 * mesh/core/crashes.h. */
bool zn_node_presumes_crash(const zmqnet_node *node, uint64_t process);
void zn_node_remember_exposure(zmqnet_node *node, uint64_t key, struct zn_exposure exposure);
struct zn_exposure zn_node_recall_exposure(const zmqnet_node *node, uint64_t key);
/* Returns whether the peer is connected and has the same peers file as this node. `peer` may be
 * -1. */
bool zn_node_config_matches(const zmqnet_node *node, int peer);
/* Whether the peer is connected, but its peers file is not known yet because we have reloaded. */
bool zn_node_awaits_config(const zmqnet_node *node, int peer);
/* Keeps the node connected to these replicas ("pins" them), from the end of this turn on. Replicas
 * that the node's peers file does not list get the limited rights of unlisted members
 * (mesh/core/reconfigure.c). A node that is itself pinned accepts a peers file that omits its name.
 * Returns 0 or ZMQNET_ENOMEM. */
int zn_node_pin_peers(zmqnet_node *node, const struct zn_contact *contacts, size_t n);

/* Reserves n bytes for a message to the module of a peer. zn_node_post_end() sends it, and returns
 * the connection; nothing else may be sent in between. Returns NULL without a connection or under
 * backpressure: the message is then dropped. */
uint8_t *zn_node_post(zmqnet_node *node, int peer, size_t n);
uint64_t zn_node_post_end(zmqnet_node *node);
/* Returns the connection that zn_node_post() would use now, or 0 if it would drop the message. */
uint64_t zn_node_post_connection(const zmqnet_node *node, int peer);
/* Returns the length of the longest body that the node accepts. Any thread. */
size_t zn_node_message_max(const zmqnet_node *node);
/* The memory that the process could use when the node was opened. */
uint64_t zn_node_memory_bytes(const zmqnet_node *node);
/* Overrides the buffer scale that was derived from zn_node_memory_bytes(). Must be called before
 * the node runs. */
void zn_node_set_scale(zmqnet_node *node, struct zn_scale scale);
/* Returns options.stop_snapshot_ms in microseconds; 0 means no snapshot. Any thread. */
uint64_t zn_node_stop_snapshot_us(const zmqnet_node *node);
/* Makes the node's stop look like a crash: it takes no snapshots, and announces nothing, so
 * callers count it against their calls (mesh/core/crashes.h). Any thread. */
void zn_node_abandon(zmqnet_node *node);
/* Returns the smoothed round-trip time to a peer, or 0 if it is unknown. */
uint32_t zn_node_rtt_us(const zmqnet_node *node, int peer);
/* Returns whether messages are queued on this connection. If so, a short message would overtake the
 * queued long messages. */
bool zn_node_has_backlog(const zmqnet_node *node, uint64_t connection);

/* Schedules the program's on_reload callback for a later turn. */
void zn_node_request_reload(zmqnet_node *node);

/* The quota bucket (base/quota.h) of the sender of a message that is being handled. */
uint32_t zn_node_quota_bucket(zmqnet_node *node, uint64_t token);
/* Returns how much longer the sender of the message with `token` will wait, or UINT64_MAX if the
 * sender is this node. */
uint64_t zn_node_budget_us(zmqnet_node *node, uint64_t token);
/* Returns whether the message with `token` may ask a log for what needs the right `operate`. That
 * holds for a client with this right, and for a peer, which checks the rights of its clients. */
bool zn_node_may_operate(zmqnet_node *node, uint64_t token);
/* Charges the message with `token` to its sender's query quota, until it is answered or times out.
 * Returns false if the quota is exhausted. Call it at most once per message. */
bool zn_node_admit_query(zmqnet_node *node, uint64_t token);

/* Sends an interim reply to the sender of the message with `token`, before zmqnet_answer(). The
 * reply may be lost. Any thread. */
void zn_node_send_interim(zmqnet_node *node, uint64_t token, const void *reply, size_t bytes);

/* Returns on whose behalf the message with `token`, which is being handled, was sent. */
struct zn_caller zn_node_caller(zmqnet_node *node, uint64_t token);
/* Returns the caller that stands for the own program of the replica `peer`. */
struct zn_caller zn_node_peer_caller(const zmqnet_node *node, int peer);
/* Returns the quota bucket (base/quota.h) for the `owner` of a struct zn_caller. The result is
 * never one of the replicas' buckets, because those may fill a whole table. */
uint32_t zn_node_owner_bucket(const zmqnet_node *node, uint64_t owner);
/* Returns whether a reload has removed the caller's key, or has lowered its right below
 * `needed`. */
bool zn_node_is_revoked(const zmqnet_node *node, struct zn_caller caller, enum zmqnet_right needed);
/* Returns whether this machine no longer belongs to its managed cluster. In the loop. */
bool zn_node_is_fenced(const zmqnet_node *node);

/* Answers a long poll with a handler's code. ZMQNET_LATER sends the interim reply that says that
 * the poll is being held. */
void zn_node_answer_poller(zmqnet_node *node, struct zn_poller to, int code,
                           struct zn_blob *response);
/* Returns whether the connection on which a long poll arrived has closed. */
bool zn_node_is_poller_gone(const zmqnet_node *node, struct zn_poller poller);
/* Returns whether the connection on which a long poll arrived has a large backlog of unsent
 * output. */
bool zn_node_is_poller_slow(const zmqnet_node *node, struct zn_poller poller);

/* A long poll of this node (long_polls.h). The callbacks run later, in the loop. */
struct zn_long_poll;
typedef void zn_long_poll_done(const struct zn_log_response *response, enum zmqnet_cause cause,
                               void *arg);
struct zn_long_poll_spec {
    struct zn_log_request request; /* copied, with its body */
    /* The replicas to ask. If the set is empty, a client asks its usual replicas, and a replica
     * asks itself. */
    struct zn_set replicas;
    /* Called when a replica confirms that it holds the poll, and will answer when the result
     * changes. May be NULL. */
    void (*held)(void *arg);
    zn_long_poll_done *done;
    void *arg;
    uint64_t repeat_key; /* shared by all calls of the same query (mesh/core/crashes.h) */
    uint64_t cancel_id;  /* for zn_node_interrupt_long_poll(); 0: none */
};
/* Starts a long poll. Any thread. Returns 0, ZMQNET_EFULL, ZMQNET_ECLOSED or ZMQNET_ENOMEM. */
int zn_node_long_poll(zmqnet_node *node, const struct zn_long_poll_spec *spec);
/* Cancels the poll with this id, if it is still pending, and calls its `done` with ZMQNET_ECLOSED.
 * Any thread. Returns the same codes as zn_node_long_poll(). */
int zn_node_interrupt_long_poll(zmqnet_node *node, uint64_t cancel_id);
/* Starts a long poll from inside the loop. zn_node_cancel_long_poll() may cancel the poll until its
 * `done` is called. Returns NULL if there is no capacity. */
struct zn_long_poll *zn_node_begin_long_poll(zmqnet_node *node,
                                             const struct zn_long_poll_spec *spec);
void zn_node_cancel_long_poll(struct zn_long_poll *poll);

/* When this turn of the loop began. */
uint64_t zn_node_now_us(const zmqnet_node *node);

/* Returns the logger for the node's log lines (docs/reference/events.md). */
const struct zn_logger *zn_node_logger(const zmqnet_node *node);

/* Wakes the loop when the descriptor becomes readable. Edge-triggered, so it need not be read.
 * Returns 0, ZMQNET_ESYSTEM. */
int zn_node_watch(zmqnet_node *node, int fd);

/* Returns the signal mask of the thread that started the node. Threads that run the program's
 * callbacks use this mask, because their child processes inherit it. The pointer is valid as long
 * as the node. */
const sigset_t *zn_node_signal_mask(const zmqnet_node *node);

/* Returns whether the node's loop has started. Any thread. */
bool zn_node_runs(zmqnet_node *node);
/* Returns whether this process has inherited the node through fork(). Any thread. */
bool zn_node_is_inherited(zmqnet_node *node);
/* Whether zmqnet_start() has made the loop's thread. Any thread. */
bool zn_node_has_thread(const zmqnet_node *node);

/* Ends a loop that has no thread of its own, and waits for the module's `drain`. Call it after
 * zmqnet_stop(). Any thread, but only one thread may call it. */
void zn_node_finish(zmqnet_node *node);

/* Wakes the loop. Any thread. */
void zn_node_wake(zmqnet_node *node);

/* The result of a call without a callback goes to zmqnet_take(), with the call's `arg`. Its
 * completion is reserved before the call starts: post it, or free() it if the call fails to start.
 * `data` comes from malloc(), or is NULL. Any thread. Returns 0, ZMQNET_EINVAL (options.queued is
 * not set), ZMQNET_ENOMEM. */
struct zn_completion;
int zn_node_reserve_completion(zmqnet_node *node, void *arg, struct zn_completion **completion);
void zn_completion_post(struct zn_completion *completion, enum zmqnet_item_kind kind, int status,
                        void *data);
/* For a handler: copies its message into a queue, as an item with `arg`. Returns what the handler
 * must return, which is ZMQNET_LATER, or ZMQNET_CODE_TRY_ANOTHER if the queue is full. */
int zn_node_queue_message(zmqnet_node *node, enum zmqnet_queue queue,
                          const struct zmqnet_message *message, void *arg);

/* Returns the origin of the client's ids in this process, or 0 if the client cannot start in this
 * process. Any thread. */
uint64_t zn_node_origin(zmqnet_node *node);

/* What this node, as a client, last learned about a log. */
struct zn_log_hint {
    uint64_t index; /* an index that was recently known to be committed; 0: unknown */
    /* The leader's replica index, or -1. A new peers file may have made the index stale. */
    int leader;
};
/* Like zn_node_find(), but for any thread. A new peers file may make the result stale at any
 * time. */
int zn_node_index_of(zmqnet_node *node, const char *name);
/* Returns the key under which the node caches hints for the log with this name. Any thread. */
uint64_t zn_node_log_key(const char *log);
/* Returns what the node last learned about the log with this key. Any thread. */
struct zn_log_hint zn_node_log_hint(zmqnet_node *node, uint64_t key);
/* Records a committed index and the leader of the log with this key. `leader` may be "". */
void zn_node_set_log_hint(zmqnet_node *node, uint64_t key, uint64_t index, const char *leader);
/* A client tells a log which of its sequence numbers it will never retry, so that the log can
 * forget their results (base/ranges.h). zn_node_confirm() records a range of such numbers, and
 * zn_node_next_confirmed() returns the range to send with the next append. Any thread. `shard_key`
 * comes from zn_node_shard_key(), and is 0 for any log that is not sharded. Each shard has a set of
 * its own, in which all calls to other logs count as finished: appends to hundreds of shards end in
 * any order, so a shared set would have more gaps than a set of ranges can hold. Logs that are not
 * sharded share one set, because a client may call the same log with its name and without. */
void zn_node_confirm(zmqnet_node *node, uint64_t shard_key, struct zn_range finished);
struct zn_range zn_node_next_confirmed(zmqnet_node *node, uint64_t shard_key);
/* Returns the `shard_key` argument of zn_node_confirm() for the log with this name. */
uint64_t zn_node_shard_key(const char *log);

/* Checks whether the calling thread may wait for the loop. Returns 0 if so, ZMQNET_EDEADLK in a
 * callback, or ZMQNET_ESTATE if no thread drives the node. Any thread. */
int zn_node_may_block(const zmqnet_node *node);

/* Keeps the node allocated for a blocking function that uses it more than once. zmqnet_close()
 * waits for zn_node_release(), so the holder must return once zn_node_is_stopping() is true. Any
 * thread. Returns 0, or in a child of fork() the error that any other call would return. */
int zn_node_hold(zmqnet_node *node);
void zn_node_release(zmqnet_node *node);
bool zn_node_is_stopping(zmqnet_node *node);

/* A piece of work for the loop. */
struct zn_task {
    void (*run)(struct zn_task *task);
    /* A node accepts a cleanup task even while it is stopping, so the task may run after the
     * module's `end`. */
    bool is_cleanup;
    /* Lets zn_node_join() find this task while it is queued, to add work to it; 0: no key. */
    uint64_t join_key;
};
/* Queues a task for the loop. Any thread; if the loop itself calls this function, the task runs
 * later. Returns 0, ZMQNET_EFULL, ZMQNET_ECLOSED, or ZMQNET_ESTATE in a child of fork(). After an
 * error the task never runs. */
int zn_node_run(zmqnet_node *node, struct zn_task *task);
/* A task that runs after ZN_TASK_DELAY_US, or earlier if the loop ends. */
struct zn_delayed_task {
    struct zn_task task;
    struct zn_delayed_task *next;
    uint64_t due_us;
};
/* Schedules a delayed task. May be called only from the `run` function of a task that zn_node_run()
 * has accepted. */
void zn_node_run_later(zmqnet_node *node, struct zn_delayed_task *task);
/* Adds work to a task that is still queued for the loop. Calls `join` on queued tasks, under the
 * lock of the command ring, until it returns true. The first candidate is the newest task that
 * probably has this `join_key`, followed by the newest few tasks of any kind. Returns whether a
 * task was joined, which never happens while the node is stopping. Any thread. */
bool zn_node_join(zmqnet_node *node, uint64_t join_key,
                  bool (*join)(struct zn_task *, const void *), const void *arg);
/* Runs a task from outside the loop. Waits for a free slot in the command ring, and then until the
 * task has opened the latch. If the program drives the node itself, this function runs the turns.
 * Returns 0 or ZMQNET_ECLOSED. */
int zn_node_run_and_wait(zmqnet_node *node, struct zn_task *task, struct zn_latch *latch);

#endif
