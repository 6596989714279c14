/* SPDX-License-Identifier: MIT */
/*
 * The caller's side of blocking queries; log/calls/watches.h is the other one.
 *
 * They are many, last for minutes, and may run any number of times. As calls of the mesh they would
 * fill its tables and hold back its low watermarks, for a deduplication that they do not need. So
 * each is a LONG_POLL, which the mesh only authorizes, and which lives as long as its connection.
 *
 *   1. A poll is at one replica at a time. It goes on to the next one after a refusal, or when the
 *      connection is lost; the failure detector ends one that is silent.
 *   2. When it has tried all, it backs off. It fails if none has held it for its `leader_wait_ms`.
 *   3. A replica says in an interim reply that the known answer holds. So the poll is "unchanged"
 *      at its deadline without a message, which might be late.
 */
#ifndef ZN_MESH_LOOP_LONG_POLLS_H
#define ZN_MESH_LOOP_LONG_POLLS_H

#include <stdatomic.h>

#include "base/heap.h"
#include "base/limits.h"
#include "mesh/core/mesh.h"

struct zn_long_polls {
    atomic_ullong charged_bytes;  /* also of those that wait for the loop; any thread */
    struct zn_heap timers;        /* one for each poll. It and the tables come with the first */
    struct zn_long_poll **by_seq; /* those that are at a replica, by the low bits of their seq */
    struct zn_long_poll **by_cancel_id; /* a hash table with chaining */
    uint64_t last_seq;
    uint32_t preferred; /* the replica that has last served one, plus 1; 0: none has */
    zn_connection connections[ZN_REPLICAS_MAX]; /* as of the last turn; 0: it is not up */
    size_t connections_n;                       /* the most that a peers file has had */
    struct zn_set lossy; /* replicas of which a message was lost since then */
};

/* Returns false if the message is no reply to a long poll. */
bool zn_long_polls_receive(zmqnet_node *node, zn_connection from, const struct zn_msg *msg);
/* A message could not be read. It may have been an answer, so the polls there begin again. */
void zn_long_polls_lose_message(zmqnet_node *node, zn_connection from);
/* For ZN_ACT_LONG_POLL. */
void zn_long_polls_serve(zmqnet_node *node, const struct zn_action *action);
/* Outside of a step of the mesh. In a node that no longer runs, it ends all polls. */
void zn_long_polls_turn(zmqnet_node *node);
void zn_long_polls_close(struct zn_long_polls *polls);

#endif
