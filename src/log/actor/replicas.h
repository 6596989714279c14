/* SPDX-License-Identifier: MIT */
/*
 * An actor's view of the other replicas: keeps its roster in step with the peers file and with the
 * node's connections, and sends its messages.
 *
 * The owner of the actor allocates the roster's slots, because it has tables of the same size. When
 * a function marks a slot in `is_new`, the slot belongs to another replica than before, and the
 * owner must reset that slot in its own tables.
 */
#ifndef ZN_LOG_ACTOR_REPLICAS_H
#define ZN_LOG_ACTOR_REPLICAS_H

#include "base/limits.h"
#include "log/actor/actor.h"
#include "log/protocols/message.h"

/* ---- the roster ---- */

/* Gives the roster this peers file, and takes over the reference. The roster must have the slots
 * that zn_roster_slots_needed() asks for. Returns whether the file replaces a different one. */
bool zn_replicas_set_file(struct zn_actor *actor, zmqnet_peers *file, bool is_new[ZN_REPLICAS_MAX]);
/* Looks up each replica of the roster in the node. Call it after any change of the roster. */
void zn_replicas_roster_changed(struct zn_actor *actor, const bool is_new[ZN_REPLICAS_MAX]);
/* Notes that the set of replicas to which the actor needs connections has changed. The node's
 * connections are updated later. */
void zn_replicas_pin_later(struct zn_actor *actor);
/* Handles an event of the node about the connection to the replica in `slot`. */
void zn_replicas_peer_changed(struct zn_actor *actor, int slot, enum zmqnet_state state);

/* ---- messages: any of them may be lost ---- */

/* Writes the header into a bundle or into the connection's buffer, and returns where the body goes.
 * zn_replicas_end_message() must follow. Returns NULL if the message cannot be sent. */
uint8_t *zn_replicas_begin_message(struct zn_actor *actor, int to, uint64_t group_id,
                                   enum zn_protocol_message_type type, size_t body_bytes);
/* Finishes the message, and returns the connection on which it is sent. */
uint64_t zn_replicas_end_message(struct zn_actor *actor);
/* Sends a message. Returns false if the message has certainly not been sent. */
bool zn_replicas_send(struct zn_actor *actor, int to, uint64_t group_id,
                      const struct zn_protocol_message *m);
/* Tells the operator of a message that could not be decoded, at most once a second. */
void zn_replicas_report_malformed(struct zn_actor *actor, int from,
                                  enum zn_protocol_message_type type);

/* If the peers file has removed the replica in `slot`, asks that replica to reload its peers file,
 * because `zmqnet reload` does not contact it. The reload may fail, so call this function again
 * when zn_replicas_is_reminder_due() returns true. If `is_needed` is false, the replica gets no
 * more reminders. */
void zn_replicas_remind_if_removed(struct zn_actor *actor, int slot, uint64_t group_id,
                                   bool is_needed);

static inline bool zn_replicas_is_reminder_due(const struct zn_actor *actor, int slot)
{
    return actor->peers[slot].remind_us != 0 && actor->now_us >= actor->peers[slot].remind_us;
}

#endif
