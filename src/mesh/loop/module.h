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
    uint64_t address; /* a return address; 0: this node */
    uint64_t seq;
};

struct zn_long_poll_message {
    struct zn_poller from;
    bool is_of_replica;
    struct zn_caller caller;
    const struct zn_blob *body; /* NULL: the poller cancels */
};
typedef void zn_long_poll_handler(zmqnet_node *node, const struct zn_long_poll_message *m,
                                  void *arg);

struct zn_module {
    void *arg;
    /* The same module of a peer has sent a message. The body is valid until the function
     * returns. */
    void (*message)(void *arg, int peer, uint64_t incarnation, const uint8_t *body, size_t bytes);
    void (*event)(void *arg, const struct zmqnet_event *event);
    zn_long_poll_handler *long_poll;
    /* Called in each turn, between reading and flushing messages. Returns the module's next
     * deadline, or UINT64_MAX if it has none. */
    uint64_t (*turn)(void *arg, uint64_t now_us);
    void (*after_flush)(void *arg); /* at the end of each turn */
    /* After each idle period (burst.h): frees what only load needs. Returns how many bytes. */
    uint64_t (*shrink)(void *arg);
    /* May refuse a new peers file. Returns 0, or the code of `diag`. */
    int (*check_file)(void *arg, const zmqnet_peers *file, bool is_forced,
                      struct zmqnet_diag *diag);
    void (*file)(void *arg); /* the peers file or the indices of replicas have changed */
    /* Returns how many logs there are. */
    size_t (*status)(void *arg, struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX],
                     const struct zmqnet_peer_status *peers, size_t peers_n);
    void (*begin_stop)(void *arg); /* once, when the grace of zmqnet_stop() begins */
    /* In each turn after the grace of zmqnet_stop(), until it returns true. */
    bool (*stop)(void *arg);
    void (*end)(void *arg); /* the loop's last call, before the final replies are sent */
    /* When the loop has ended, in its thread if it has one; perhaps more than once. May block:
     * zmqnet_stop() does not wait for it, zn_node_finish() does. */
    void (*drain)(void *arg);

    /* In zmqnet_close(), which may block: when the loop has ended; and after `on_close` has run. */
    void (*close)(void *arg);
    void (*free)(void *arg);

    /* Before the first turn: a child of fork() is no longer to inherit any descriptor. */
    void (*close_on_fork)(void *arg);
};

/* As zmqnet_open(), for a replica that the peers file does not list. `contact` is its entry from an
 * earlier file, with which it starts out pinned. Any thread. */
int zn_node_open_unlisted(zmqnet_node **node, const zmqnet_peers *peers,
                          const struct zn_contact *contact, const struct zmqnet_options *options,
                          struct zmqnet_diag *diag);
/* As zmqnet_open(), for another client with the present peers file and key of `client`; and with
 * its `via`, unless the options have one. Any thread. */
int zn_node_open_sibling(zmqnet_node **node, zmqnet_node *client, struct zmqnet_options options,
                         struct zmqnet_diag *diag);
/* Whether a client is tied to one replica by options.via. Any thread. */
bool zn_node_has_via(const zmqnet_node *client);
/* Of the replica with this index, from the last file or pin that listed it. */
struct zn_contact zn_node_contact(const zmqnet_node *node, int peer);

/* Load that is neither a message nor a call of the node, and keeps it from being idle. */
void zn_node_add_load(zmqnet_node *node, size_t bytes);

/* The node's module slot. NULL until it is set, which happens before the node runs. */
const struct zn_module **zn_node_module(zmqnet_node *node);

/* The index of a replica, as in `message` and zn_node_post(); -1 if it is unknown. It is stable
 * while the peers file or the last zn_node_pin_peers() lists the name. */
int zn_node_find(const zmqnet_node *node, const char *name);
/* Whether the peer, which may be -1, is connected; and whether its peers file equals ours. */
bool zn_node_is_up(const zmqnet_node *node, int peer);
bool zn_node_config_matches(const zmqnet_node *node, int peer);
/* Whether the peer is connected, but its peers file is not known yet because we have reloaded. */
bool zn_node_awaits_config(const zmqnet_node *node, int peer);
/* From the end of this turn on, keeps the node connected to these replicas. Those that its own file
 * does not list get the limited rights of unlisted members (mesh/core/reconfigure.c). A node that is
 * pinned itself accepts a file without its name. Returns 0 or ZMQNET_ENOMEM. */
int zn_node_pin_peers(zmqnet_node *node, const struct zn_contact *contacts, size_t n);

/* Reserves n bytes for a message to the module of a peer. zn_node_post_end() sends it, and returns
 * the connection; nothing else may be sent in between. Returns NULL without a connection or under
 * backpressure: the message is then dropped. */
uint8_t *zn_node_post(zmqnet_node *node, int peer, size_t n);
uint64_t zn_node_post_end(zmqnet_node *node);
/* The connection that zn_node_post() would use now; 0: it would drop the message. */
uint64_t zn_node_post_connection(const zmqnet_node *node, int peer);
/* The longest body that the node takes. Any thread. */
size_t zn_node_message_max(const zmqnet_node *node);
/* The memory that the process could use when the node was opened. */
uint64_t zn_node_memory_bytes(const zmqnet_node *node);
/* Before the node runs: replaces the scale that follows from that memory. */
void zn_node_set_scale(zmqnet_node *node, struct zn_scale scale);
/* options.stop_snapshot_ms; 0: no snapshot. Any thread. */
uint64_t zn_node_stop_snapshot_us(const zmqnet_node *node);
/* The round trip to a peer, smoothed; 0: not known. */
uint32_t zn_node_rtt_us(const zmqnet_node *node, int peer);
/* Whether messages are queued on this connection. A short one would then overtake long ones. */
bool zn_node_has_backlog(const zmqnet_node *node, uint64_t connection);

/* Schedules the program's on_reload callback for a later turn. */
void zn_node_request_reload(zmqnet_node *node);

/* The quota bucket (base/quota.h) of the sender of a message that is being handled. */
uint32_t zn_node_quota_bucket(zmqnet_node *node, uint64_t token);
/* How much longer that sender waits; UINT64_MAX if it is this node. */
uint64_t zn_node_budget_us(zmqnet_node *node, uint64_t token);
/* Whether that sender is a client of this replica with the right to operate. */
bool zn_node_may_operate(zmqnet_node *node, uint64_t token);
/* Charges the message to that sender's quota of queries, until it is answered or has timed out.
 * Returns false if the quota is used up. Once for a message. */
bool zn_node_admit_query(zmqnet_node *node, uint64_t token);

/* Sends that sender a reply ahead of zmqnet_answer(). It may be lost. Any thread. */
void zn_node_send_interim(zmqnet_node *node, uint64_t token, const void *reply, size_t bytes);

/* That sender; and the program of a peer whose message is being handled. */
struct zn_caller zn_node_caller(zmqnet_node *node, uint64_t token);
struct zn_caller zn_node_peer_caller(const zmqnet_node *node, int peer);
/* Never that of a replica, which may take all. */
uint32_t zn_node_owner_bucket(const zmqnet_node *node, uint64_t owner);
/* Whether a reload has taken the caller's key away, or its right to send. */
bool zn_node_is_revoked(const zmqnet_node *node, struct zn_caller caller);

/* Answers a long poll, with a handler's code. ZMQNET_LATER: the interim reply that it is held. */
void zn_node_answer_poller(zmqnet_node *node, struct zn_poller to, int code,
                           struct zn_blob *response);
/* Whether its connection has ended; whether much is waiting to be sent there. */
bool zn_node_is_poller_gone(const zmqnet_node *node, struct zn_poller poller);
bool zn_node_is_poller_slow(const zmqnet_node *node, struct zn_poller poller);

/* A long poll of this node (long_polls.h). The callbacks run later, in the loop. */
struct zn_long_poll;
typedef void zn_long_poll_done(const struct zn_log_response *response, enum zmqnet_cause cause,
                               void *arg);
struct zn_long_poll_spec {
    struct zn_log_request request; /* copied, with its body */
    struct zn_set replicas;        /* to ask. Empty: a client's usual ones; or this replica */
    void (*held)(void *arg);       /* a replica holds it; may be NULL */
    zn_long_poll_done *done;
    void *arg;
    uint64_t cancel_id; /* for zn_node_interrupt_long_poll(); 0: none */
};
/* Any thread. Returns 0, ZMQNET_EFULL, ZMQNET_ECLOSED, ZMQNET_ENOMEM. */
int zn_node_long_poll(zmqnet_node *node, const struct zn_long_poll_spec *spec);
/* Cancels the poll with this id, if it is still pending, and calls its `done` with ZMQNET_ECLOSED.
 * Any thread. Returns as zn_node_long_poll(). */
int zn_node_interrupt_long_poll(zmqnet_node *node, uint64_t cancel_id);
/* The same in the loop, for one that can be cancelled until its `done`. NULL: there is no room. */
struct zn_long_poll *zn_node_begin_long_poll(zmqnet_node *node,
                                             const struct zn_long_poll_spec *spec);
void zn_node_cancel_long_poll(struct zn_long_poll *poll);

/* When this turn of the loop began. */
uint64_t zn_node_now_us(const zmqnet_node *node);

/* For the node's log lines (docs/reference/events.md). */
const struct zn_logger *zn_node_logger(const zmqnet_node *node);

/* Wakes the loop when the descriptor becomes readable. Edge-triggered, so it need not be read.
 * Returns 0, ZMQNET_ESYSTEM. */
int zn_node_watch(zmqnet_node *node, int fd);

/* The mask for a thread that runs the program's callbacks, whose children inherit it: that of the
 * thread that has started the node. The pointer is valid as long as the node. */
const sigset_t *zn_node_signal_mask(const zmqnet_node *node);

/* Whether the loop has started; whether the node was inherited through fork(). Any thread. */
bool zn_node_runs(zmqnet_node *node);
bool zn_node_is_inherited(zmqnet_node *node);
/* Whether zmqnet_start() has made the loop's thread. Any thread. */
bool zn_node_has_thread(const zmqnet_node *node);

/* After zmqnet_stop(): ends a loop that has no thread, and waits for the module's `drain`. Any
 * thread, as long as it is the only one. */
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

/* The origin of the ids of a client in this process; 0: it cannot begin here. Any thread. */
uint64_t zn_node_origin(zmqnet_node *node);

/* What this node has last heard of a log, as its client. */
struct zn_log_hint {
    uint64_t index; /* it was committed a moment ago; 0: none is known */
    int leader;     /* its index among the replicas, which a new file may have changed; or -1 */
};
/* As zn_node_find(), but for any thread: a new file may change it at once. */
int zn_node_index_of(zmqnet_node *node, const char *name);
/* The `key` that stands for the log with this name. Any thread, like the next one. */
uint64_t zn_node_log_key(const char *log);
struct zn_log_hint zn_node_log_hint(zmqnet_node *node, uint64_t key);
/* `leader` may be "". */
void zn_node_set_log_hint(zmqnet_node *node, uint64_t key, uint64_t index, const char *leader);
/* As zn_confirmations_add() and zn_confirmations_next(), for what it submits. Any thread.
 *
 * Each shard has confirmations of its own, in which all calls to others count as finished. Appends
 * to hundreds of shards end in any order, so together they would leave more gaps than a set of
 * ranges can hold. `shard_key` is the shard's `key`, or 0 for any plain log. Plain logs share one
 * set, because a client may call the same plain log with its name and without. */
void zn_node_confirm(zmqnet_node *node, uint64_t shard_key, struct zn_range finished);
struct zn_range zn_node_next_confirmed(zmqnet_node *node, uint64_t shard_key);
/* The `shard_key` for the log with this name. */
uint64_t zn_node_shard_key(const char *log);

/* May this thread wait for the loop? Any thread. Returns 0, ZMQNET_EDEADLK (from a callback),
 * ZMQNET_ESTATE (no thread drives the node). */
int zn_node_may_block(const zmqnet_node *node);

/* For a blocking function that uses the node more than once: zmqnet_close() frees it only after the
 * release, so the holder has to give up once the node is stopping. Any thread. Returns 0; in a
 * child of fork(), the error that any call would have. */
int zn_node_hold(zmqnet_node *node);
void zn_node_release(zmqnet_node *node);
bool zn_node_is_stopping(zmqnet_node *node);

/* A piece of work for the loop. */
struct zn_task {
    void (*run)(struct zn_task *task);
    /* A node that is stopping takes it, too. So it may run after the module's `end`. */
    bool is_cleanup;
    uint64_t join_key; /* for zn_node_join(); 0: none */
};
/* Any thread; also in the loop, where the task runs later. Returns 0, ZMQNET_EFULL, ZMQNET_ECLOSED:
 * the task never runs. Likewise ZMQNET_ESTATE in a child of fork(). */
int zn_node_run(zmqnet_node *node, struct zn_task *task);
/* A task that runs after ZN_TASK_DELAY_US, or earlier if the loop ends. */
struct zn_delayed_task {
    struct zn_task task;
    struct zn_delayed_task *next;
    uint64_t due_us;
};
/* Only from the `run` of a task that zn_node_run() has taken. */
void zn_node_run_later(zmqnet_node *node, struct zn_delayed_task *task);
/* Adds work to a task that the loop has yet to take. Offers tasks to `join`, under the lock of the
 * command ring, until it returns true: first the newest task that probably has this `join_key`, and
 * then the newest few of all. A node that is stopping offers none. Any thread. */
bool zn_node_join(zmqnet_node *node, uint64_t join_key,
                  bool (*join)(struct zn_task *, const void *), const void *arg);
/* Outside of the loop: waits for a free slot in the command ring, and then until the task has
 * opened the latch. If the program drives the node itself, this function runs the turns. Returns 0
 * or ZMQNET_ECLOSED. */
int zn_node_run_and_wait(zmqnet_node *node, struct zn_task *task, struct zn_latch *latch);

#endif
