/* SPDX-License-Identifier: MIT */
/*
 * Commands of other threads for the loop: a bounded ring behind a mutex, and an eventfd that wakes
 * the loop. If the ring is full, the call fails at once.
 */
#ifndef ZN_MESH_LOOP_COMMANDS_H
#define ZN_MESH_LOOP_COMMANDS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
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
    int code;                    /* ANSWER */
    bool force;                  /* RELOAD */
    struct zn_pending *pending;  /* CALL, SNAPSHOT; RELOAD: NULL if a client asks */
    uint64_t token;              /* ANSWER, INTERIM; RELOAD: the return address of the client */
    struct zmqnet_id request_id; /* RELOAD: of the client */
    struct zn_task *task;        /* TASK */
    /* ANSWER, INTERIM: the reply. Other commands: the body of `pending`, if there is one. The loop
     * takes over this reference. */
    struct zn_blob *body;
};

/* Every message that a handler can have open. */
#define ZN_ANSWERS_MAX (ZN_CALLS_MAX + ZN_SERVED_MAX)
#define ZN_RING_MAX (ZN_COMMANDS_MAX + ZN_ANSWERS_MAX)

struct zn_commands {
    pthread_mutex_t lock;
    struct zn_command *ring; /* ZN_RING_MAX */
    uint32_t head;
    atomic_uint n; /* changed under the lock; the loop reads it without the lock */
    size_t bytes, bytes_max;
    atomic_bool stopping; /* takes only what finishes open work; read like n */
    bool closed;          /* takes no commands: the loop has ended */
    uint32_t grace_ms;    /* of the stop, constant from then on */
    /* By join_key modulo its length: where in the ring such a task was last put. That slot may have
     * been taken or reused since. */
    uint32_t keyed_slots[ZN_SHARDS_MAX];
    int wake_fd; /* eventfd, closed by node.c with the loop; -1: no loop to wake */
};

/* Returns 0, ZMQNET_ENOMEM. */
int zn_commands_open(struct zn_commands *c);
/* Makes the eventfd, readable at once, so that the first turn comes by itself. Returns 0,
 * ZMQNET_ESYSTEM. */
int zn_commands_begin(struct zn_commands *c);
void zn_commands_close(struct zn_commands *c);

/* From any thread. `quiet`: no wake-up, because the loop checks the ring before it sleeps. After an
 * error the caller keeps the references of the command. Returns 0, ZMQNET_EFULL, ZMQNET_ECLOSED. */
int zn_commands_push(struct zn_commands *c, const struct zn_command *command, bool quiet);

/* As zn_node_join(). */
bool zn_commands_join(struct zn_commands *c, uint64_t join_key,
                      bool (*join)(struct zn_task *, const void *), const void *arg);

/* From the loop. Takes the oldest commands, at most `max`, and returns how many. */
size_t zn_commands_take(struct zn_commands *c, struct zn_command *out, size_t max);
static inline bool zn_commands_waiting(struct zn_commands *c) { return atomic_load(&c->n) > 0; }
/* From the loop: every later push fails. */
void zn_commands_shut(struct zn_commands *c);
/* From any thread: take no new calls from now on. Only the first stop counts. */
void zn_commands_stop(struct zn_commands *c, uint32_t grace_ms);
static inline bool zn_commands_stopping(struct zn_commands *c) { return atomic_load(&c->stopping); }
/* Makes the next turn come at once. -1: there is no loop. */
void zn_commands_wake(int wake_fd);

#endif
