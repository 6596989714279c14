/* SPDX-License-Identifier: MIT */
/* What a node remembers as a client of logs: hints about each log, and what it can confirm. */
#include "mesh/loop/node.h"

#include "base/array.h"
#include "base/shard_name.h"
#include "mesh/loop/limits.h"
#include "mesh/peers/placement.h"
#include "os/clock.h"

/* ---- the table: with the lock ---- */

/* NULL: the log is not in the table. */
static struct zn_heard_hint *find(const zmqnet_node *node, uint64_t key)
{
    uint32_t slot = node->heard_n > 0 ? zn_index_find(&node->heard_by_key, key, 0) : ZN_INDEX_NONE;
    return slot != ZN_INDEX_NONE ? &node->heard[slot] : NULL;
}

/* A full table forgets some other log. NULL: out of memory. */
static struct zn_heard_hint *find_or_add(zmqnet_node *node, uint64_t key)
{
    struct zn_heard_hint *found = find(node, key);
    if (found)
        return found;
    struct zn_index *index = &node->heard_by_key;
    uint32_t slot = node->heard_n;
    if (slot == ZN_LOG_HINTS_MAX) {
        slot = (uint32_t)(key % ZN_LOG_HINTS_MAX);
        zn_index_del(index, slot);
    } else if (slot == index->slots_max) {
        uint32_t n = zn_array_capacity(slot, slot + 1, ZN_LOG_HINTS_MAX);
        if (!ZN_ARRAY_RESIZE(node->heard, slot, n) ||
            !(slot == 0 ? zn_index_init(index, n, key) == 0 : zn_index_resize(index, n)))
            return NULL;
    }
    node->heard_n += slot == node->heard_n;
    zn_index_put(index, slot, key, 0);
    node->heard[slot] = (struct zn_heard_hint){.hint.leader = -1};
    return &node->heard[slot];
}

/* ---- hints ---- */

uint64_t zn_node_log_key(const char *log) { return zn_placement_score(log, ""); }

struct zn_log_hint zn_node_log_hint(zmqnet_node *node, uint64_t key)
{
    zn_mutex_lock(&node->lock);
    const struct zn_heard_hint *heard = find(node, key);
    struct zn_log_hint hint = heard ? heard->hint : (struct zn_log_hint){.leader = -1};
    uint64_t at_us = heard ? heard->at_us : 0;
    zn_mutex_unlock(&node->lock);
    if (zn_clock_us() >= at_us + ZN_HEARD_INDEX_US)
        hint.index = 0;
    return hint;
}

void zn_node_set_log_hint(zmqnet_node *node, uint64_t key, uint64_t index, const char *leader)
{
    const struct zn_log_hint hint = {index, *leader ? zmqnet_peers_find(node->peers, leader) : -1};
    zn_mutex_lock(&node->lock);
    struct zn_heard_hint *heard = find_or_add(node, key);
    if (heard) {
        heard->at_us = node->now_us;
        heard->hint = hint;
    }
    zn_mutex_unlock(&node->lock);
}

/* ---- confirmations ---- */

uint64_t zn_node_shard_key(const char *log)
{
    struct zn_shard_name shard;
    return zn_shard_name_parse(log, &shard) ? zn_node_log_key(log) : 0;
}

/* With the lock. NULL: the shard has been forgotten, so its replicas keep some replies longer. */
static struct zn_confirmations *confirmations_of(zmqnet_node *node, uint64_t shard_key)
{
    if (shard_key == 0)
        return &node->confirmations;
    struct zn_heard_hint *heard = find(node, shard_key);
    return heard ? &heard->confirmations : NULL;
}

void zn_node_confirm(zmqnet_node *node, uint64_t shard_key, struct zn_range finished)
{
    if (zn_range_is_empty(finished))
        return;
    zn_mutex_lock(&node->lock);
    struct zn_confirmations *confirmations = confirmations_of(node, shard_key);
    if (confirmations)
        zn_confirmations_add(confirmations, finished);
    zn_mutex_unlock(&node->lock);
}

struct zn_range zn_node_next_confirmed(zmqnet_node *node, uint64_t shard_key)
{
    struct zn_range confirmed = {0};
    zn_mutex_lock(&node->lock);
    struct zn_confirmations *confirmations = confirmations_of(node, shard_key);
    if (confirmations)
        confirmed = zn_confirmations_next(confirmations);
    zn_mutex_unlock(&node->lock);
    return confirmed;
}

uint64_t zn_node_last_append_seq(zmqnet_node *node, uint64_t shard_key)
{
    if (shard_key == 0)
        return node->last_append_seq;
    zn_mutex_lock(&node->lock);
    const struct zn_heard_hint *heard = find(node, shard_key);
    uint64_t seq = heard ? heard->last_append_seq : 0;
    zn_mutex_unlock(&node->lock);
    /* If the shard has been forgotten, any earlier call may be an append to it that is open. */
    return seq != 0 ? seq : zn_mesh_last_seq(node->mesh);
}

void zn_node_set_last_append_seq(zmqnet_node *node, uint64_t shard_key, uint64_t seq)
{
    if (shard_key == 0) {
        node->last_append_seq = seq;
        return;
    }
    zn_mutex_lock(&node->lock);
    struct zn_heard_hint *heard = find_or_add(node, shard_key);
    if (heard)
        heard->last_append_seq = seq;
    zn_mutex_unlock(&node->lock);
}

void zn_node_reset_confirmations(zmqnet_node *node)
{
    node->confirmations = (struct zn_confirmations){0};
    node->last_append_seq = 0;
    for (uint32_t i = 0; i < node->heard_n; i++) {
        node->heard[i].confirmations = (struct zn_confirmations){0};
        node->heard[i].last_append_seq = 0;
    }
}
