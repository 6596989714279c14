/* SPDX-License-Identifier: MIT */
/* All that belongs to one Client or Replica. JavaScript holds it as an opaque value. */
#ifndef ZN_ADDON_HANDLE_H
#define ZN_ADDON_HANDLE_H

#include <stdatomic.h>

#include <zmqnet_http.h>

#include "batches.h"
#include "core.h"
#include "mailbox.h"

/* Shard i of the log n has the number n * SHARD_NUMBERS + i, as in log.js. */
#define SHARD_NUMBERS 1024

struct log {
    struct log *next;
    struct mailbox *mailbox;
    uint64_t number; /* JavaScript's name for it, from 1 */
    zmqnet_raft *raft;
    struct answer last;  /* of `apply` or `query`, whose reply the library may still use */
    struct answer saved; /* from save_begin until save returns */
    bool is_torn; /* `apply` has stopped, perhaps halfway: a snapshot would make that permanent */
    zmqnet_txn *txn; /* while JavaScript runs `execute`, or `query` of a transactional log */
    struct zn_service_driver *driver; /* of a transactional log */
    atomic_bool is_woken;             /* JavaScript has been told to take the driver's orders */
    struct core_rollout rollout;
    zmqnet_txn
        *rollout_txn; /* of the last callback of the rollout; only for the JavaScript thread */
    bool avoids_javascript; /* in the present series of callbacks: see driver.c */
    /* Of a sharded log. JavaScript uses one only between its `createShard` and `dropShard`. */
    struct log **shards;
};

/* The argument of a channel's handler, since a message does not name its channel. */
struct channel {
    struct handle *handle;
    unsigned number;
};

struct handle {
    struct mailbox mailbox; /* first, so that an event leads to its handle */
    struct quota messages;
    struct quota notices; /* log lines, and changes of peers */
    zmqnet_node *node;
    struct batches batches;
    zmqnet_http *http; /* may be NULL */
    struct log *logs;
    pthread_mutex_t rollout_lock; /* see driver.c */
    pthread_t backup;             /* see backup.c */
    bool has_backup;
    atomic_bool is_backup_cancelled;
    struct channel channels[ZMQNET_CHANNEL_MAX + 1];
    char *peers_path; /* for reloads; NULL: the peers are no file */
    char *key_path;   /* for reloads; NULL: the key lies beside the peers file, if anywhere */

    /* Only for the JavaScript thread. */
    pthread_t job; /* see jobs.c */
    bool has_job;
    bool is_closed;    /* `node`, `http`, `logs` and `backup` are gone, or belong to the job */
    unsigned owners_n; /* the JavaScript value, and the mailbox */
};

/* A handle without a node. Returns its value, or throws and returns NULL. */
napi_value handle_new(napi_env env, napi_value handlers, struct handle **handle);

/* The handle may be closed. */
struct handle *handle_unwrap(napi_env env, napi_value value);

/* Throws and returns NULL if the handle is closed. */
struct handle *handle_of(napi_env env, napi_value value);

/* NULL if there is none, as for undefined. */
zmqnet_raft *handle_find_log(const struct handle *handle, napi_value number);

void handle_join_job(struct handle *handle);
void handle_join_backup(struct handle *handle);

/* Closes the logs, the node and the HTTP server. Blocks, and needs the JavaScript thread to answer,
 * unless the mailbox is shut. */
void handle_close_library(struct handle *handle);

/* Closes everything at once, without running JavaScript. May be repeated. Inside of
 * mailbox_work(), it only stops the node. The rest is closed when the JavaScript thread ends. */
void handle_destroy(struct handle *handle);

/* destroy(handle), keepAlive(handle, keeps), work(handle). They also accept a closed handle. */
napi_value addon_destroy(napi_env env, napi_callback_info info);
napi_value addon_keep_alive(napi_env env, napi_callback_info info);
napi_value addon_work(napi_env env, napi_callback_info info);

#endif
