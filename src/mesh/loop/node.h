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
#include <stdbool.h>
#include <stddef.h>

#include "base/index.h"
#include "base/limits.h"
#include "base/logger.h"
#include "mesh/core/mesh.h"
#include "mesh/loop/burst.h"
#include "mesh/loop/commands.h"
#include "mesh/loop/limits.h"
#include "mesh/loop/long_polls.h"
#include "mesh/loop/module.h"
#include "mesh/loop/queue.h"
#include "mesh/peers/revoked.h"
#include "mesh/transport/transport.h"
#include "mesh/wire/codec.h"

/* In this order. */
enum zn_node_state {
    ZN_NODE_RUNNING,
    ZN_NODE_DRAINING,  /* takes nothing new, finishes what is open */
    ZN_NODE_STOPPING,  /* its module stops, and still needs the peers */
    ZN_NODE_LINGERING, /* has sent everything; the other sides are still reading */
    ZN_NODE_ENDED,
};

/* An open call of the user, with the body of the message behind this struct: a single block of
 * malloc(), which is freed with the last reference to the body. */
struct zn_pending {
    struct zn_blob body; /* first */
    struct zn_call_spec call;
    uint64_t asked_us;            /* when the user called */
    char target[ZN_NAME_MAX + 1]; /* the replica that is asked; "": none is named */
    zmqnet_done done;
    void *arg;
    zmqnet_progress progress;
    void *progress_arg;
    zmqnet_got_status got_status; /* in place of `done` */
    struct zmqnet_diag *diag;     /* with got_status: why a reload failed; may be NULL */
    bool is_append;               /* a first try, whose id becomes that of an entry */
    uint64_t shard_key;           /* of such a call, as for zn_node_confirm() */
    uint64_t previous_seq;        /* of such a call: that of the one before it with this key */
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
    size_t bytes;         /* written to the buffer of the connection, if there is no `body` */
    struct zn_blob *body; /* of a long message */
};

struct zmqnet_node {
    /* Constant after open. */
    char name[ZN_NAME_MAX + 1]; /* "": a client */
    int self;                   /* -1: a client */
    uint64_t incarnation;
    int via;
    char via_name[ZN_NAME_MAX + 1]; /* "": any */
    uint64_t memory_bytes;
    struct zn_scale scale;
    size_t message_max;
    uint64_t stop_snapshot_us;
    struct zmqnet_options options; /* the functions and their arguments; its texts may be gone */
    struct zn_logger logger;
    struct zmqnet_callbacks callbacks; /* of zmqnet_observe() */
    struct zn_logger callbacks_logger; /* the next one after `logger` */
    struct zn_channel channels[ZN_CHANNELS_MAX];
    size_t channels_n;

    /* Any thread. */
    struct zn_commands commands;
    struct zn_queue queues[ZN_QUEUES];
    pthread_mutex_t lock; /* of `file`, `keys`, `heard`, `holds_n`, and the beginning of the loop */
    unsigned holds_n;     /* zn_node_hold() */
    unsigned holds_generation; /* of the process whose threads these are */
    pthread_cond_t released;
    struct zn_confirmations confirmations; /* for all plain logs, and under the lock, too */
    struct zn_heard_hint {
        uint64_t at_us;
        struct zn_log_hint hint;
        /* Only for a shard. */
        struct zn_confirmations confirmations;
        uint64_t last_append_seq; /* 0: none is known */
    } * heard;                    /* a cache, which grows with use */
    uint32_t heard_n;
    struct zn_index heard_by_key;
    const zmqnet_peers *file; /* the peers file as read */
    pthread_t thread;         /* of the loop, if `threaded` */
    sigset_t signal_mask;     /* see zn_node_signal_mask() */
    atomic_bool threaded;
    struct zn_latch left;    /* open when this thread has left the loop */
    struct zn_latch drained; /* and when the module's `drain` has returned */
    atomic_uint opened;      /* the generation of the process that has opened the node */
    atomic_uint owner;       /* that of the process that runs it (node.c); 0: not running */

    /* Of the loop. */
    struct zn_transport *transport;
    const zmqnet_peers *peers; /* the peers file with the indices of the mesh */
    struct zn_key_pair *keys;  /* our own; NULL: none */
    struct zn_mesh *mesh;
    struct zn_actions out;
    uint64_t last_append_seq; /* to a plain log; see struct zn_pending */
    struct zn_decoder *decoder;
    int epoll_fd, timer_fd; /* -1: the node has not begun */
    uint64_t armed_us;      /* when timer_fd will be readable, UINT64_MAX: never */
    uint64_t now_us;        /* when this turn began */
    enum zn_node_state state;
    uint64_t until_us; /* of DRAINING, LINGERING */
    atomic_bool in_turn;
    const zmqnet_node *outer;       /* in a turn: the node whose callback runs it; or NULL */
    bool reloading;                 /* on_reload is running, and may update the node */
    bool flush_due;                 /* a step of the mesh may have left messages to send */
    const struct zn_module *module; /* NULL: none */
    uint64_t module_us;             /* when it wants a turn */
    /* The tasks of zn_node_run_later(). All have the same delay, so the first one is due first. */
    struct zn_delayed_task *first_delayed, *last_delayed;
    const zmqnet_peers *pinned; /* the replicas of zn_node_pin_peers(); NULL: none */
    bool pinned_due;            /* the mesh does not know them yet */
    struct zn_post post;
    struct zn_long_polls long_polls;
    struct zn_burst burst;
    struct zn_revoked revoked;
    struct {
        zmqnet_status status;
        struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX];
    } view; /* of zn_node_status() */
};

/* node.c. Same results as zmqnet_open(). */
int zn_node_open(zmqnet_node **out, const zmqnet_peers *peers, const struct zmqnet_options *o,
                 struct zmqnet_diag *diag);
/* The loop must have ended. */
void zn_node_free(zmqnet_node **node);
/* Makes the loop's descriptors, unless they are there, and its thread if wanted. In the process
 * that will run the loop. Returns 0, ZMQNET_ENOFILE, ZMQNET_ESYSTEM, ZMQNET_ESTATE (there is a
 * thread). */
int zn_node_begin(zmqnet_node *node, bool thread);
/* Before each use of a node: a client that was inherited from the parent process is reopened. Any
 * thread. Returns 0, ZMQNET_ESTATE (an inherited replica), ZMQNET_ECLOSED (the parent had stopped
 * the client), ZMQNET_ENOFILE, ZMQNET_ESYSTEM, ZMQNET_ENOMEM. */
int zn_node_enter(zmqnet_node *node);

/* Reads the node's own key from the file `path`, for a mesh with the keys of `peers`. *keys stays
 * NULL if no key is given and none is needed. Returns 0, ZMQNET_ESECURITY, ZMQNET_ENOMEM. */
int zn_node_read_keys(const zmqnet_node *node, const zmqnet_peers *peers, const char *path,
                      struct zn_key_pair **keys, struct zmqnet_diag *diag);

/* loop.c */
/* Any thread. Queues a call or a status query as described by `call`, with copies of `target` (may
 * be NULL) and `body`. A call that has its `asked_us` has waited as a task, and runs at once. */
int zn_node_call(zmqnet_node *node, struct zn_command command, const struct zn_pending *call,
                 const char *target, const void *body, size_t body_bytes);
/* Runs one turn. `wait`: sleeps until the next event. Returns 0, or ZMQNET_ECLOSED after the end of
 * the loop. */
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
/* Logs that the mesh has no keys, and this replica listens beyond this machine. */
void zn_node_warn_if_open(const zmqnet_node *node);
/* From the loop, outside of a step. Returns what zmqnet_peers_update() does; after an error nothing
 * has changed. */
int zn_node_update(zmqnet_node *node, struct zn_update_request *r);
/* Passes the pinned peers to the mesh. From the loop, outside of a step. */
void zn_node_apply_pinned(zmqnet_node *node);
/* Runs the user's on_reload callback. */
void zn_node_reload(zmqnet_node *node, const struct zn_command *c);

/* results.c */
/* The call is complete, as `done` says. */
void zn_node_done(zmqnet_node *node, struct zn_pending *p, struct zn_action *done);
/* Answers with the status of this node. */
void zn_node_report_status(zmqnet_node *node, struct zn_pending *p);
/* The status of the mesh, plus that of the replicated logs. Valid until the next call. */
const zmqnet_status *zn_node_status(zmqnet_node *node, const zmqnet_status *of_mesh);

/* notifications.c */
void zn_node_notify(zmqnet_node *node, const struct zn_notification *notification);

/* ---- log_hints.c ---- */

/* In the loop: the last sequence number that an append with this `shard_key` has used, or may have
 * used. */
uint64_t zn_node_last_append_seq(zmqnet_node *node, uint64_t shard_key);
void zn_node_set_last_append_seq(zmqnet_node *node, uint64_t shard_key, uint64_t seq);
/* For a new origin, before the loop runs. */
void zn_node_reset_confirmations(zmqnet_node *node);

#endif
