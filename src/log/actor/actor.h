/* SPDX-License-Identifier: MIT */
/*
 * An actor has a name, receives the messages for that name, and takes turns in the node's loop.
 * There are two kinds: a Raft group (src/log/group), and the part of a sharded log that manages its
 * shards (log/host/shards/shards.h). This layer contains what both kinds need. It knows nothing
 * about Raft instances, calls or the program's state.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   bootstrap_events.c  what the operator is told about the bootstrap and about other logs
 *   datadir.c           locks the data directory, and explains why a startup is refused
 *   replicas.c          keeps the roster in step with the node; sends messages to other replicas
 *   bundles.c           joins the messages of several groups for one peer
 *   events.c            events for the operator
 *   board.c             the status and the timings that other threads may read
 *   schedule.c          which actors get a turn
 *   actor.c             log lines; which thread is running whose callbacks
 *
 * runner.h declares the hook with which a language binding runs the callbacks in its own thread.
 * extension.h declares the hooks of the service core.
 *
 * Everything belongs to the loop, unless its comment says otherwise.
 */
#ifndef ZN_LOG_ACTOR_ACTOR_H
#define ZN_LOG_ACTOR_ACTOR_H

#include "base/heap.h"
#include "base/limits.h"
#include "log/actor/extension.h"
#include "log/protocols/roster.h"
#include "mesh/loop/module.h"
#include "os/thread.h"
#include "os/worker.h"
#include "zmqnet_raft.h"

struct zn_raft_event;
struct zn_runtime;
struct zn_logstore;

struct zn_actor {
    /* The owner sets these before it uses the actor. Any thread may read them. */
    zmqnet_node *node;
    const struct zmqnet_raft_options *options;
    uint64_t name_hash;  /* the hash of options->name */
    zmqnet_raft *handle; /* for src/log/host, which finds actors by their names */
    struct zn_roster *roster;
    const struct zn_logstore *store;
    const struct zn_worker *worker;       /* runs the program's callbacks */
    const struct zn_extension *extension; /* NULL unless the log uses the service core */
    /* Receives each event (events.h), and stops the owner if the event is fatal. */
    void (*report)(struct zn_actor *actor, const struct zn_raft_event *event);
    /* Routine log lines get the level DEBUG, because a thousand shards would all say the same. */
    bool logs_quietly;

    /* The fields of schedule.h. */
    struct zn_runtime *runtime; /* NULL until the actor is added to the schedule */
    uint64_t now_us;            /* the time of the current turn */
    /* Expires when the actor's next turn is due. Its tag is the actor's slot in the schedule. */
    struct zn_timer timer;
    /* The actor keeps its slot, but the loop no longer uses the actor. */
    bool is_detached;

    /* The fields of replicas.h. */
    struct zn_actor_peer {
        /* The peer has connected since the last tick. */
        bool has_new_connection;
        uint64_t remind_us;     /* when to remind the peer that it is removed; 0: never */
    } peers[ZN_REPLICAS_MAX];   /* by slot */
    uint64_t next_malformed_us; /* when another malformed message may be reported */

    /* This field belongs to events.h. */
    bool was_disk_full; /* the disk has been full at some time since the actor was opened */

    /* The buffer of zmqnet_raft_copy_reply(). It belongs to the callback that is running. */
    struct zn_copied_reply {
        void *data;
        size_t capacity;
    } copied_reply;
    /* The name of a callback that has replied with a local variable, or NULL. The callbacks' thread
     * sets it, and the loop logs it. */
    _Atomic(const char *) careless_callback;
};

/* Returns the hash that names a log in message headers, or 0 for the log without a name. */
static inline uint64_t zn_actor_name_hash(const char *name)
{
    return *name ? zn_name_hash(name, 0) : 0;
}

/* Returns the program that this replica runs, with the highest version that it supports. Any thread
 * may call it. */
struct zn_program zn_actor_program(const struct zn_actor *actor);

/* Calls the program's `query`, through the extension if there is one. */
int zn_actor_query(struct zn_actor *actor, const struct zmqnet_query *query, const void **reply,
                   size_t *reply_bytes);

/* At the leader: returns whether a planned transfer of leadership may begin now. */
static inline bool zn_actor_may_hand_over(const struct zn_actor *actor)
{
    const struct zn_extension *extension = actor->extension;
    return !extension || extension->may_hand_over(actor->now_us, extension->arg);
}

/* Writes a log line of the node (docs/reference/events.md), with the actor's name in front. */
void zn_actor_log(const struct zn_actor *actor, enum zmqnet_level level, const char *id,
                  const char *format, ...) __attribute__((format(printf, 4, 5)));

/* ---- threads: any thread may call these ---- */

/* Marks a thread as running the program's callbacks. A frame is on the stack of that thread. Frames
 * nest if a callback drives another node. */
struct zn_callback_frame {
    const struct zn_actor *actor;
    const struct zn_callback_frame *outer;
    /* The callback is `save`, which runs concurrently with the other callbacks. */
    bool is_concurrent;
};

void zn_actor_enter_callback(const struct zn_actor *actor, struct zn_callback_frame *frame);
void zn_actor_leave_callback(const struct zn_callback_frame *frame);

/* Checks whether this thread may wait for a log of the node. `log` is the log's name, or NULL for
 * any log. Returns 0 if it may, ZMQNET_EDEADLK if the thread is in a callback, or ZMQNET_ESTATE if
 * no other thread drives the node. */
int zn_actor_may_block(const zmqnet_node *node, const char *log);

static inline bool zn_actor_is_in_loop(const struct zn_actor *actor)
{
    return zn_this_thread.node == actor->node;
}

/* Returns whether the caller is in a callback that has the actor's state to itself. Such a callback
 * runs in the loop or in the actor's worker. */
static inline bool zn_actor_is_in_callback(const struct zn_actor *actor)
{
    const struct zn_callback_frame *frame = zn_this_thread.log;
    return frame && frame->actor == actor && !frame->is_concurrent;
}

/* Returns whether the calling thread is the actor's worker. After the loop has ended, the worker
 * runs the loop's code to finish the actor's calls. The workers of other actors do the same
 * concurrently, so that code must then not touch anything that the actors share. */
static inline bool zn_actor_is_in_worker(const struct zn_actor *actor)
{
    return zn_worker_is_this_thread(actor->worker);
}

#endif
