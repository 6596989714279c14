/* SPDX-License-Identifier: MIT */
/*
 * Commands that other threads send to the loop: a bounded ring behind a mutex, and an eventfd that
 * wakes the loop. If the ring is full, the call fails at once.
 */
#ifndef ZN_MESH_LOOP_COMMANDS_H
#define ZN_MESH_LOOP_COMMANDS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "mesh/core/limits.h"
#include "mesh/core/mesh.h"
#include "mesh/loop/limits.h"

enum zn_command_type {
    ZN_CMD_CALL = 1,
    ZN_CMD_ANSWER,
    ZN_CMD_INTERIM,
    ZN_CMD_STATUS,
    ZN_CMD_RELOAD,
    ZN_CMD_TASK,
};

struct zn_command {
    enum zn_command_type type;
    int code; /* for ANSWER: the handler's result code */
    /* for RELOAD: accept the new peers file even if connected peers have another */
    bool force;
    /* The program's open call, for CALL, STATUS and RELOAD. NULL for a RELOAD that a remote client
     * has requested. */
    struct zn_pending *pending;
    /* For ANSWER and INTERIM, the handler's token; for RELOAD, the client's return address. */
    uint64_t token;
    struct zmqnet_id request_id; /* RELOAD: the id of the client's request */
    struct zn_task *task;        /* for TASK: the task to run */
    /* ANSWER, INTERIM: the reply. Other commands: the body of `pending`, if there is one. The loop
     * takes over this reference. */
    struct zn_blob *body;
};

/* Ring slots reserved for answers: one for each message that a handler can have open. */
#define ZN_ANSWERS_MAX (ZN_CALLS_MAX + ZN_SERVED_MAX)
#define ZN_RING_MAX (ZN_COMMANDS_MAX + ZN_ANSWERS_MAX)

struct zn_commands {
    pthread_mutex_t lock;
    struct zn_command *ring; /* ZN_RING_MAX elements */
    uint32_t head;
    atomic_uint n; /* changed under the lock; the loop reads it without the lock */
    size_t bytes, bytes_max;
    /* The node is stopping, so only commands that finish open work are accepted. The flag is
     * changed under the lock, and read without it. */
    atomic_bool stopping;
    bool closed;       /* the loop has ended, so no command is accepted */
    uint32_t grace_ms; /* the grace period of the stop; constant once `stopping` is set */
    /* The ring position of the last task with each join_key, indexed by join_key modulo the length
     * of this array. The loop may have taken the task since, and the position may have been
     * reused. */
    uint32_t keyed_slots[ZN_SHARDS_MAX];
    int wake_fd; /* eventfd, closed by node.c with the loop; -1: no loop to wake */
};

/* Initializes an empty ring. Returns 0 or ZMQNET_ENOMEM. */
int zn_commands_open(struct zn_commands *c);
/* Creates the eventfd. It starts out readable, so that the first turn runs without a wake-up.
 * Returns 0 or ZMQNET_ESYSTEM. */
int zn_commands_begin(struct zn_commands *c);
void zn_commands_close(struct zn_commands *c);

/* Queues a command. Any thread. Set `quiet` to skip the wake-up when the loop is certain to check
 * the ring before it sleeps. Returns 0, ZMQNET_EFULL or ZMQNET_ECLOSED. After an error, the caller
 * still owns the command's references. */
int zn_commands_push(struct zn_commands *c, const struct zn_command *command, bool quiet);

/* Implements zn_node_join(); see module.h. */
bool zn_commands_join(struct zn_commands *c, uint64_t join_key,
                      bool (*join)(struct zn_task *, const void *), const void *arg);

/* Moves the oldest commands, at most `max`, to `out`, and returns how many. Only the loop may call
 * this function. */
size_t zn_commands_take(struct zn_commands *c, struct zn_command *out, size_t max);
static inline bool zn_commands_waiting(struct zn_commands *c) { return atomic_load(&c->n) > 0; }
/* Closes the ring, so that every later push fails. Called from the loop. */
void zn_commands_shut(struct zn_commands *c);
/* Refuses new calls from now on. Only the first stop has an effect. Any thread. */
void zn_commands_stop(struct zn_commands *c, uint32_t grace_ms);
static inline bool zn_commands_stopping(struct zn_commands *c) { return atomic_load(&c->stopping); }
/* Wakes the loop, so that the next turn starts at once. `wake_fd` is -1 if there is no loop. */
void zn_commands_wake(int wake_fd);

#endif
