/* SPDX-License-Identifier: MIT */
/*
 * A node: an epoll loop between the mesh and the transport. The rules of the protocol are in the
 * mesh.
 *
 * Each file calls only files further down; `make tidy` holds the order.
 *
 *   node.c           open and close; the order of acquiring and releasing
 *   loop.c           the turn: clock, sockets, commands, timers, flush; the thread; shutdown
 *   inbound.c        bytes -> messages -> events of the mesh
 *   relay.c          serves clients of the local socket that have no peers file and no key
 *   follow.c         a client follows the changes of a managed cluster
 *   update.c         reloading the peers file and the keys
 *   post.c           messages of the replicated log
 *   outbound.c       steps of the mesh; its actions -> bytes -> connections; running the handler
 *   long_polls.c     blocking queries of the replicated log, beside the tables of the mesh
 *   notifications.c  notifications of the mesh -> log lines and events
 *   results.c        completed calls and queries -> receipts and statuses for the user
 *   log_hints.c      as a client of logs: their leaders, and which appends it can confirm
 *   commands.c       commands of other threads for the loop
 *   queue.c          results and messages that the program takes itself
 *   burst.c          when to give memory back
 *
 * All fields belong to the loop, except `commands`, the thread, and constant fields.
 */
#ifndef ZN_MESH_LOOP_NODE_H
#define ZN_MESH_LOOP_NODE_H

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>

#include "base/index.h"
#include "base/limits.h"
#include "base/logger.h"
#include "mesh/core/mesh.h"
#include "mesh/loop/burst.h"
#include "mesh/loop/commands.h"
#include "mesh/loop/follow.h"
#include "mesh/loop/limits.h"
#include "mesh/loop/long_polls.h"
#include "mesh/loop/manager.h"
#include "mesh/loop/module.h"
#include "mesh/loop/queue.h"
#include "mesh/loop/relay.h"
#include "mesh/peers/revoked.h"
#include "mesh/transport/transport.h"
#include "mesh/wire/codec.h"

/* A node passes through these states in order. */
enum zn_node_state {
    ZN_NODE_RUNNING,
    ZN_NODE_DRAINING, /* accepts no new work, and finishes open work */
    ZN_NODE_STOPPING, /* the module is stopping, and still needs the peers */
    /* All messages are sent. The connections stay open briefly, so that the peers can read them. */
    ZN_NODE_LINGERING,
    ZN_NODE_ENDED,
};

/* An open call of the program. The message body follows this struct in a single block from
 * malloc(), which is freed with the last reference to the body. */
struct zn_pending {
    struct zn_blob body; /* must be the first member */
    struct zn_call_spec call;
    uint64_t asked_us;            /* when the user called */
    char target[ZN_NAME_MAX + 1]; /* the replica that is asked; "": none is named */
    zmqnet_done done;
    void *arg;
    zmqnet_progress progress;
    void *progress_arg;
    zmqnet_got_status got_status; /* called instead of `done` for a status query */
    /* For a status query that requests a reload: receives the reason if the reload fails. May be
     * NULL. */
    struct zmqnet_diag *diag;
    /* The call is the first try of an append, so its id becomes the id of a log entry. */
    bool is_append;
    uint64_t shard_key; /* for an append: the `shard_key` argument of zn_node_confirm() */
    /* For an append: the seq of the previous append with the same shard_key. The seqs between the
     * two appends belong to other calls, and are confirmed to the log when this append
     * completes. */
    uint64_t previous_seq;
};
static_assert(offsetof(struct zn_pending, body) == 0, "freed with the body");

/* A new peers file, from zmqnet_peers_update(). */
struct zn_update_request {
    const zmqnet_peers *file;
    struct zn_key_pair *keys; /* our new key pair, which the node then owns; NULL: unchanged */
    bool force;
    struct zmqnet_diag *diag;
};

struct zn_channel {
    unsigned number;
    struct zmqnet_channel_options options;
};

/* The message between zn_node_post() and zn_node_post_end(). */
struct zn_post {
    zn_connection to;
    /* For a short message, which has no `body`: its encoded length in the connection's output
     * buffer. */
    size_t bytes;
    struct zn_blob *body; /* the body of a long message */
};

struct zmqnet_node {
    /* Constant after open. */
    char name[ZN_NAME_MAX + 1]; /* the name of this replica; "" in a client */
    int self;                   /* the index of this replica; -1 in a client */
    uint64_t incarnation;
    int via;
    /* A client's only coordinator, from options.via; "": any replica may coordinate. */
    char via_name[ZN_NAME_MAX + 1];
    char *data_dir; /* a client's options.data_dir, made absolute; or NULL */
    char local_replica
        [ZN_NAME_MAX +
         1]; /* from options.local_replica; "": none. follow.c changes it, under `lock`. */
    uint64_t memory_bytes;
    struct zn_scale scale;
    size_t message_max;
    _Atomic uint64_t stop_snapshot_us;
    atomic_bool is_abandoned; /* see zn_node_abandon() */
    /* A copy of the options given to zmqnet_open(). Use only the callbacks and their arguments,
     * because the strings may have been freed. */
    struct zmqnet_options options;
    struct zn_logger logger;
    struct zmqnet_callbacks callbacks; /* set by zmqnet_observe() */
    /* Passes log lines to `callbacks`. It is chained after `logger`, through logger.next. */
    struct zn_logger callbacks_logger;
    struct zn_channel channels[ZN_CHANNELS_MAX];
    size_t channels_n;
    const struct zn_manager *manager; /* NULL unless this is a machine of a managed cluster */

    /* Any thread. */
    struct zn_commands commands;
    struct zn_queue queues[ZN_QUEUES];
    /* Protects `file`, `keys`, `heard`, `holds_n`, and the start of the loop. */
    pthread_mutex_t lock;
    unsigned holds_n; /* unreleased calls of zn_node_hold() */
    /* The zn_fork_generation() in which holds_n was counted. A child of fork() lacks the threads
     * that held the node, so it resets holds_n. */
    unsigned holds_generation;
    pthread_cond_t released;
    /* The seqs that this client will never retry, for all logs that are not sharded (see
     * zn_node_confirm()). Protected by `lock`. */
    struct zn_confirmations confirmations;
    struct zn_heard_hint {
        uint64_t at_us;
        struct zn_log_hint hint;
        /* The next two members are used only for a shard. */
        struct zn_confirmations confirmations;
        uint64_t last_append_seq; /* the seq of the last append to the shard; 0: unknown */
        /* a cache of what this client knows about each log; grows with use */
    } * heard;
    uint32_t heard_n;
    struct zn_index heard_by_key;
    const zmqnet_peers *file; /* the current peers file, in its original order (compare `peers`) */
    pthread_t thread;         /* the loop's thread, if `threaded` is set */
    sigset_t signal_mask;     /* see zn_node_signal_mask() */
    atomic_bool threaded;
    atomic_bool was_used;    /* see zn_node_take_use() */
    struct zn_latch left;    /* opened when the loop's thread has left the loop */
    struct zn_latch drained; /* opened when the module's `drain` has returned */
    atomic_uint opened;      /* the fork generation of the process that opened the node */
    /* The fork generation of the process that runs the node (node.c); 0: not running. */
    atomic_uint owner;

    /* Used only by the loop. */
    struct zn_transport *transport;
    /* The current peers file, rearranged so that each replica has the index that the mesh uses for
     * it. */
    const zmqnet_peers *peers;
    struct zn_key_pair *keys; /* this node's key pair; NULL: none */
    struct zn_mesh *mesh;
    struct zn_actions out;
    /* The seq of the last append to a log that is not sharded; see zn_pending.previous_seq. */
    uint64_t last_append_seq;
    struct zn_decoder *decoder;
    int epoll_fd, timer_fd; /* both are -1 until zn_node_begin() */
    uint64_t armed_us;      /* when timer_fd will be readable, UINT64_MAX: never */
    uint64_t now_us;        /* when this turn began */
    enum zn_node_state state;
    uint64_t until_us; /* when the state DRAINING or LINGERING ends at the latest */
    atomic_bool in_turn;
    /* If a callback of another node runs this node's current turn: that other node. Otherwise NULL.
     * zn_node_in_callback() follows this chain. */
    const zmqnet_node *outer;
    bool reloading;                 /* on_reload is running, and may update the node */
    bool flush_due;                 /* a step of the mesh may have left messages to send */
    const struct zn_module *module; /* NULL: none */
    uint64_t module_us;             /* when the module next needs a turn */
    /* The tasks of zn_node_run_later(). All have the same delay, so the first one is due first. */
    struct zn_delayed_task *first_delayed, *last_delayed;
    const zmqnet_peers *pinned; /* the replicas of zn_node_pin_peers(); NULL: none */
    bool pinned_due;            /* `pinned` has not been passed to the mesh yet */
    struct zn_post post;
    struct zn_long_polls long_polls;
    struct zn_relays relays;
    struct zn_follow follow;
    bool is_suspended; /* see zn_node_suspend() */
    bool admits_all;   /* ZMQNET_SECURITY is none */
    bool has_logs;     /* the program has opened a log; constant while the node runs */
    struct zn_burst burst;
    struct zn_revoked revoked;
    struct {
        zmqnet_status status;
        struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX];
    } view; /* the result of zn_node_status() */
};

/* node.c. Opens a node. Returns the same codes as zmqnet_open(). */
int zn_node_open(zmqnet_node **out, const zmqnet_peers *peers, const struct zmqnet_options *o,
                 struct zmqnet_diag *diag);
/* Frees the node. The loop must have ended. */
void zn_node_free(zmqnet_node **node);
/* Creates the loop's descriptors, unless they exist, and starts the loop's thread if `thread` is
 * set. Must be called in the process that will run the loop. Returns 0, ZMQNET_ENOFILE,
 * ZMQNET_ESYSTEM, or ZMQNET_ESTATE if there already is a thread. */
int zn_node_begin(zmqnet_node *node, bool thread);
/* Must be called before each use of a node. Reopens a client that was inherited from the parent
 * process. Any thread. Returns 0, ZMQNET_ESTATE (an inherited replica), ZMQNET_ECLOSED (the parent
 * had stopped the client), ZMQNET_ENOFILE, ZMQNET_ESYSTEM, ZMQNET_ENOMEM. */
int zn_node_enter(zmqnet_node *node);

/* Reads the node's own key from the file `path`, for a mesh with the keys of `peers`. *keys stays
 * NULL if no key is given and none is needed. Returns 0, ZMQNET_ESECURITY, ZMQNET_ENOMEM. */
int zn_node_read_keys(const zmqnet_node *node, const zmqnet_peers *peers, const char *path,
                      struct zn_key_pair **keys, struct zmqnet_diag *diag);

/* loop.c */
/* Queues the call or status query that `call` describes, with copies of `target` (which may be
 * NULL) and `body`. If call->asked_us is set, the call has already waited as a task, and runs at
 * once. Any thread. */
int zn_node_call(zmqnet_node *node, struct zn_command command, const struct zn_pending *call,
                 const char *target, const void *body, size_t body_bytes);
/* Runs one turn. If `wait` is set, sleeps until the next event. Returns 0, or ZMQNET_ECLOSED once
 * the loop has ended. */
int zn_node_turn(zmqnet_node *node, bool wait);
/* Makes the thread that runs the loop. The caller holds the lock. Returns 0, ZMQNET_ESYSTEM. */
int zn_node_start(zmqnet_node *node);
/* Is the calling thread the loop, inside a callback? */
bool zn_node_in_callback(const zmqnet_node *node);

/* inbound.c */
struct zn_transport_sink zn_node_sink(zmqnet_node *node);

/* outbound.c */
/* Steps the mesh and executes the resulting actions. */
void zn_node_step(zmqnet_node *node, const struct zn_event *event);
/* Executes the actions of one step, in order. */
void zn_node_execute_actions(zmqnet_node *node);
/* Refuses the request with this id. */
void zn_node_refuse(zmqnet_node *node, zn_return_address to, struct zmqnet_id id, int code,
                    const char *text);

/* update.c */
/* Returns 0, or ZMQNET_ECONFIG if this file requires keys although ZMQNET_SECURITY is none. */
[[nodiscard]] int zn_node_check_security(const zmqnet_node *node, const zmqnet_peers *file,
                                         struct zmqnet_diag *diag);
/* Logs a warning if the replica admits every client, and other machines can reach its listener. */
void zn_node_warn_if_open(const zmqnet_node *node);
/* Switches to a new peers file. Must be called from the loop, outside a step. Returns the same
 * codes as zmqnet_peers_update(). After an error nothing has changed. */
int zn_node_update(zmqnet_node *node, struct zn_update_request *r);
/* Passes the pinned peers to the mesh. From the loop, outside of a step. */
void zn_node_apply_pinned(zmqnet_node *node);
/* Runs the user's on_reload callback. */
void zn_node_reload(zmqnet_node *node, const struct zn_command *c);

/* results.c */
/* Reports the result of a call to the program, from the mesh's DONE action. */
void zn_node_done(zmqnet_node *node, struct zn_pending *p, struct zn_action *done);
/* Answers a pending status query with the status of this node. */
void zn_node_report_status(zmqnet_node *node, struct zn_pending *p);
/* The status of the mesh, plus that of the replicated logs. Valid until the next call. */
const zmqnet_status *zn_node_status(zmqnet_node *node, const zmqnet_status *of_mesh);

/* notifications.c */
void zn_node_notify(zmqnet_node *node, const struct zn_notification *notification);

/* ---- log_hints.c ---- */

/* Get and set the last sequence number that an append with this `shard_key` has used, or may have
 * used. Called from the loop. */
uint64_t zn_node_last_append_seq(zmqnet_node *node, uint64_t shard_key);
void zn_node_set_last_append_seq(zmqnet_node *node, uint64_t shard_key, uint64_t seq);
/* Clears the confirmations, because the node has a new origin. Must be called before the loop
 * runs. */
void zn_node_reset_confirmations(zmqnet_node *node);

#endif
