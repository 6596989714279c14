/* SPDX-License-Identifier: MIT */
/*
 * Messages to other replicas, encoded straight into the connection's buffer. Any may be lost.
 *
 * Backpressure: Raft sends a peer no entries or chunks while its link is not IDLE.
 */
#ifndef ZN_GROUP_OUTBOX_H
#define ZN_GROUP_OUTBOX_H

#include "cluster/message.h"
#include "raft/message.h"

struct zmqnet_raft;

struct zn_outbox {
    struct zn_outbox_link {
        enum zn_outbox_link_state {
            ZN_OUTBOX_IDLE,
            ZN_OUTBOX_BACKLOG, /* messages are queued on `connection` */
            ZN_OUTBOX_READING, /* the store reads what comes next */
        } state;
        uint64_t connection;
    } links[ZN_REPLICAS_MAX];
    bool had_backlog[ZN_REPLICAS_MAX];
};

/* Returns false if the message has certainly not left. */
bool zn_outbox_send(struct zmqnet_raft *group, int to, const struct zn_cluster_message *m);
/* `chunk` is the data of an InstallSnapshot. */
void zn_outbox_send_raft(struct zmqnet_raft *group, const struct zn_raft_message *m,
                         const void *chunk);

/* Hold back entries and chunks for this peer while the store reads the next ones from the disk. */
void zn_outbox_pause_for_disk(struct zmqnet_raft *group, int to);
void zn_outbox_resume(struct zmqnet_raft *group, int to);
/* After the loop has flushed. Asks for another turn if a backlog has drained. Returns whether
 * any is left. */
bool zn_outbox_poll_backlogs(struct zmqnet_raft *group);

static inline bool zn_outbox_has_backlog(const struct zn_outbox *outbox, int slot)
{
    return outbox->links[slot].state == ZN_OUTBOX_BACKLOG;
}

/* Whether messages to this peer have been queued since the last call. */
static inline bool zn_outbox_take_had_backlog(struct zn_outbox *outbox, int slot)
{
    bool had_backlog = outbox->had_backlog[slot];
    outbox->had_backlog[slot] = zn_outbox_has_backlog(outbox, slot);
    return had_backlog;
}

/* Resets a roster slot that now belongs to another replica. */
static inline void zn_outbox_forget(struct zn_outbox *outbox, int slot)
{
    outbox->links[slot] = (struct zn_outbox_link){0};
}

#endif
