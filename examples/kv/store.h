/* SPDX-License-Identifier: MIT */
/*
 * The table of a replica, and its recent changes. Clients send lines:
 *
 *     entries    put NAME VALUE      swap NAME OLD NEW      delete NAME
 *     queries    get NAME            replies VALUE
 *                watch NAME          replies CURSOR VALUE
 *                watch NAME CURSOR   the same, for the first change after CURSOR
 *
 * Each change has the next revision, as in etcd. A cursor is the id of the log and a revision, as
 * in "9f3c:41": a log that is restored from a backup uses revisions again.
 */
#ifndef KV_STORE_H
#define KV_STORE_H

#include <zmqnet_raft.h>

#define WORD_MAX 32 /* of a name, and of a value */
#define HISTORY_MAX 1024
#define SHARDED_LOG "kv" /* if the peers file gives this log shards, the store uses it */

enum store_code {
    STORE_OK,
    STORE_REFUSED,
    STORE_COMPACTED, /* of a watch: the changes after its cursor are not known any more */
    STORE_UNCHANGED, /* of a watch: there is no such change. Replies nothing, or a later cursor */
};

/* Their `arg` is the store. */
extern const struct zmqnet_raft_options store_callbacks;

/* It remembers so many changes: 2..HISTORY_MAX, the same at all replicas. Free it with free().
 * NULL: no memory. */
struct store *store_new(unsigned history_max);

#endif
