/* SPDX-License-Identifier: MIT */
/*
 * The caller's side of blocking queries; log/calls/watches.h is the server's side.
 *
 * Blocking queries are numerous, last for minutes, and may safely run more than once. As ordinary
 * calls they would fill the mesh's tables and hold back its low watermarks, for a deduplication
 * that they do not need. So each query is sent as a LONG_POLL, which the mesh only authorizes, and
 * which lives as long as its connection.
 *
 *   1. A poll is at one replica at a time. It moves to the next replica after a refusal, or when
 *      the connection is lost; the failure detector closes a silent connection.
 *   2. After trying all replicas, the poll backs off. It fails if no replica has held it for
 *      `leader_wait_ms`, or at once if each replica has diverged, is fenced, or lacks the log.
 *   3. A replica confirms in an interim reply that the known answer is still valid. The poll can
 *      therefore end as "unchanged" at its deadline, without waiting for a message that might be
 *      late.
 *   4. A poll follows mesh/core/crashes.h. Most polls in a crashed process were idle, and should
 *      not be in the next crash too. So each pauses for a random time before it goes to the next
 *      process, and is cleared of suspicion when that process holds it.
 */
#ifndef ZN_MESH_LOOP_LONG_POLLS_H
#define ZN_MESH_LOOP_LONG_POLLS_H

#include <stdatomic.h>

#include "base/heap.h"
#include "base/limits.h"
#include "mesh/core/mesh.h"

struct zn_long_polls {
    /* Bytes charged for all polls, including polls that still wait for the loop; any thread. */
    atomic_ullong charged_bytes;
    /* One timer for each poll. The heap and both tables are allocated with the first poll. */
    struct zn_heap timers;
    /* The polls that are at a replica, indexed by the low bits of their seq. */
    struct zn_long_poll **by_seq;
    /* The polls that zn_node_interrupt_long_poll() can cancel, in a chained hash table keyed by
     * their cancel_id. */
    struct zn_long_poll **by_cancel_id;
    uint64_t last_seq;
    uint32_t preferred; /* the index of the replica that last served a poll, plus 1; 0: none */
    /* Each replica's connection as of the last turn; 0: the replica was not up. A change shows that
     * the polls at that replica are lost. */
    zn_connection connections[ZN_REPLICAS_MAX];
    /* The number of entries of `connections` in use: the most replica slots in any peers file so
     * far. */
    size_t connections_n;
    /* The replicas from which an undecodable message has arrived since the last turn. It may have
     * been an answer, so the polls at these replicas are restarted. */
    struct zn_set lossy;
};

/* Handles a reply to a long poll. Returns false if the message is not such a reply. */
bool zn_long_polls_receive(zmqnet_node *node, zn_connection from, const struct zn_msg *msg);
/* Reports that a message from this connection could not be decoded. It may have been an answer, so
 * the polls on the connection are restarted. */
void zn_long_polls_lose_message(zmqnet_node *node, zn_connection from);
/* Executes a ZN_ACT_LONG_POLL action. */
void zn_long_polls_serve(zmqnet_node *node, const struct zn_action *action);
/* Advances the polls, or ends them all if the node is no longer running. Must not be called inside
 * a step of the mesh. */
void zn_long_polls_turn(zmqnet_node *node);
void zn_long_polls_close(struct zn_long_polls *polls);

#endif
