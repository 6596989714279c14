/* SPDX-License-Identifier: MIT */
#include "log/group/room.h"

#include <errno.h>

#include "base/limits.h"
#include "base/units.h"
#include "log/group/internal.h"
#include "log/group/outbox.h"
#include "raft/configuration.h"

#define UNCOMMITTED_DIVISOR 4 /* rule 3 */
#define NOTABLE_DIVISOR 8     /* a change by this fraction is reported at once */
#define REPEAT_US ZN_SECOND
/* A replica that has spent its reserve may never compact again. So it first gives the other members
 * time for an ordinary election, or for the restart of their leader. */
#define STALLED_US (4 * ZN_SECOND)
#define OUTDATED_US (2 * REPEAT_US)
#define PRESUMED_BYTES_MAX (2 * (uint64_t)ZN_RAFT_ENTRY_BYTES_MAX) /* rule 4 */

/* NULL: the node has no connection to that replica. */
static struct zn_peer_room *peer_room(const struct zn_group *group, int slot)
{
    int index = group->roster.replicas[slot].node_index;
    return index < 0 ? NULL : &zn_logstore_room_ledger(group->store)->peers[index];
}

/* ---- reports ---- */

static struct zn_room_report own_report(const struct zn_group *group)
{
    return (struct zn_room_report){zn_logstore_room_bytes(group->store),
                                   zn_logstore_is_out_of_room(group->store)};
}

void zn_room_report_if_due(struct zn_group *group, int leader)
{
    struct zn_peer_room *peer = peer_room(group, leader);
    if (!peer)
        return;
    uint64_t room_bytes = zn_logstore_room_bytes(group->store);
    uint64_t told_bytes = peer->told_bytes;
    uint64_t change = room_bytes > told_bytes ? room_bytes - told_bytes : told_bytes - room_bytes;
    if (change <= told_bytes / NOTABLE_DIVISOR && group->actor.now_us < peer->repeat_us)
        return;
    const struct zn_protocol_message m = {.type = ZN_PROTOCOL_MSG_ROOM, .room = own_report(group)};
    if (!zn_outbox_send(group, leader, &m))
        return;
    peer->told_bytes = room_bytes;
    peer->repeat_us = group->actor.now_us + REPEAT_US;
}

void zn_room_peer_changed(struct zn_group *group, int slot)
{
    struct zn_peer_room *peer = peer_room(group, slot);
    if (peer)
        peer->repeat_us = 0;
}

void zn_room_receive(struct zn_group *group, int from, struct zn_room_report report)
{
    struct zn_peer_room *peer = peer_room(group, from);
    if (!peer)
        return;
    peer->reported_us = group->actor.now_us;
    peer->report = report;
}

/* ---- at the leader ---- */

/* Rule 5. An entry takes room twice, because it also raises the reserve. */
static struct zn_room_report once_caught_up(const struct zn_group *group, int slot,
                                            struct zn_room_report report)
{
    uint64_t member_id = group->roster.replicas[slot].member.id;
    uint64_t match_index = zn_raft_member_status(group->raft, member_id).match_index;
    uint64_t needed_bytes = 2 * zn_raft_committed_bytes_after(group->raft, match_index);
    report.bytes -= needed_bytes < report.bytes ? needed_bytes : report.bytes;
    return report;
}

/* A witness stores no entries. */
static struct zn_room_report report_of_voter(const struct zn_group *group, int slot)
{
    if (slot == group->roster.self)
        return once_caught_up(group, slot, own_report(group));
    const struct zn_peer_room *peer = peer_room(group, slot);
    bool is_witness = group->roster.replicas[slot].member.role == ZMQNET_ROLE_WITNESS;
    if (!peer || is_witness)
        return (struct zn_room_report){.bytes = UINT64_MAX};
    bool has_reported = peer->reported_us != 0;
    if (has_reported && group->actor.now_us < peer->reported_us + OUTDATED_US)
        return once_caught_up(group, slot, peer->report);
    struct zn_room_report presumed = peer->report;
    if (!has_reported)
        presumed = (struct zn_room_report){.bytes = zn_logstore_room_bytes(group->store)};
    if (presumed.bytes > PRESUMED_BYTES_MAX)
        presumed.bytes = PRESUMED_BYTES_MAX;
    return once_caught_up(group, slot, presumed);
}

/* Returns the report of the voter that completes the majority with the most room. */
static struct zn_room_report report_of_majority(const struct zn_group *group)
{
    const struct zn_roster *roster = &group->roster;
    struct zn_room_report sorted[ZN_RAFT_MEMBERS_MAX]; /* of the voters that are up, descending */
    int voters_n = 0, up_n = 0;
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *replica = &roster->replicas[slot];
        if (!zn_raft_is_voter(replica->member.role))
            continue;
        voters_n++;
        if (slot != roster->self && !replica->is_up)
            continue;
        const struct zn_room_report report = report_of_voter(group, slot);
        int i = up_n++;
        for (; i > 0 && sorted[i - 1].bytes < report.bytes; i--)
            sorted[i] = sorted[i - 1];
        sorted[i] = report;
    }
    /* Without a majority nothing commits, and the leader is about to step down. */
    return up_n > voters_n / 2 ? sorted[voters_n / 2] : own_report(group);
}

uint64_t zn_room_of_majority(const struct zn_group *group)
{
    return report_of_majority(group).bytes;
}

bool zn_room_refuses(const struct zn_group *group, uint64_t command_bytes)
{
    const struct zn_room_report report = report_of_majority(group);
    return report.is_short && command_bytes >= report.bytes;
}

static void set_uncommitted(struct zn_group *group, uint64_t bytes)
{
    if (bytes == group->room.uncommitted_bytes)
        return;
    struct zn_room_ledger *ledger = zn_logstore_room_ledger(group->store);
    ledger->uncommitted_bytes = ledger->uncommitted_bytes - group->room.uncommitted_bytes + bytes;
    group->room.uncommitted_bytes = bytes;
}

bool zn_room_admit(struct zn_group *group, uint64_t room_bytes, uint64_t command_bytes)
{
    set_uncommitted(group, zn_raft_uncommitted_bytes(group->raft));
    uint64_t uncommitted_bytes = zn_logstore_room_ledger(group->store)->uncommitted_bytes;
    ZN_SOMETIMES(room_bytes == 0, "a command waits, because a majority has no room");
    group->room.is_waiting =
        command_bytes >= room_bytes || uncommitted_bytes > room_bytes / UNCOMMITTED_DIVISOR;
    return !group->room.is_waiting;
}

/* A replica that is merely left behind has only entries that are committed without it. Under load,
 * its last entries are always uncommitted for a moment, so only a stalled commit index counts. */
void zn_room_tick(struct zn_group *group)
{
    struct zn_room *room = &group->room;
    uint64_t now_us = group->actor.now_us;
    const struct zn_raft_status raft = zn_group_raft_status(group);
    bool has_uncommitted =
        raft.catch_up_index <= raft.last_index && raft.commit_index < raft.last_index;
    bool is_stalled = raft.leader_id == 0 || has_uncommitted;
    if (!is_stalled || raft.commit_index != room->commit_index || room->committed_us == 0)
        room->committed_us = now_us;
    room->commit_index = raft.commit_index;
    bool is_needed = now_us >= room->committed_us + STALLED_US;
    if (is_needed && zn_logstore_error(group->store, now_us) == ENOSPC)
        zn_logstore_spend_reserve(group->store);
}

void zn_room_end_turn(struct zn_group *group)
{
    bool leads = zn_group_is_running(group) && group->leader == group->roster.self;
    set_uncommitted(group, leads ? zn_raft_uncommitted_bytes(group->raft) : 0);
}
