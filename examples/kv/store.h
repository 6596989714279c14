/* SPDX-License-Identifier: MIT */
/* The table of a replica, and its callbacks for the replicated log, whose `arg` is the table. */
#ifndef KV_STORE_H
#define KV_STORE_H

#include <stdio.h>

#include <zmqnet_raft.h>

#define WORD_MAX 32 /* of a name, and of a value */

struct store *store_new(void); /* NULL: no memory */
/* "" if there is none. */
const char *store_value(const struct store *s, const char *name);

int store_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                void *store);
int store_save(FILE *to, void *store);
int store_load(FILE *from, const struct zmqnet_snapshot *snapshot, void *store);

#endif
