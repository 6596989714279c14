/* SPDX-License-Identifier: MIT */
/*
 * Flow control by disk space. A leader must stop appending commands before a majority of the voters
 * has used up its room (disk/driver/budget.h). Otherwise the group could neither compact its log
 * nor change its members.
 *
 *   1. A follower reports its room to the leader ahead of an acknowledgement, if the room has
 *      changed notably, and once a second in any case. So the leader knows the effect of all the
 *      entries that the follower has acknowledged. After a change of the connection, the
 *      follower reports again, because the peer may have restarted or missed the last report.
 *   2. The leader appends a command only if it fits into the room of a majority of the voters that
 *      are up. Otherwise the command waits for compaction. If a majority has been short of space
 *      for some seconds, the command is refused at once, so that its caller gets a definite answer.
 *   3. The effect of uncommitted entries is not known yet, and other leaders write to the same
 *      disks. So uncommitted entries may take only a fraction of that room.
 *   4. A new leader has no recent reports, and its backlog of commands could fill the followers'
 *      disks. Until a follower reports, the leader therefore presumes little room there, and no
 *      more than in the follower's last report or, without a report, than on its own disk.
 *   5. The majority that commits need not be the majority that has room. So the leader subtracts
 *      from each voter's room the committed entries that this voter has yet to store. That includes
 *      the leader itself, because the followers can commit while the leader's disk stalls. It also
 *      includes a presumed room, which a silent follower would otherwise keep for ever.
 *
 * The groups of a data directory share one disk. They therefore share the reports and the sum of
 * their uncommitted entries, in a struct zn_room_ledger.
 */
#ifndef ZN_LOG_GROUP_ROOM_H
#define ZN_LOG_GROUP_ROOM_H

#include "disk/driver/room_ledger.h"

struct zn_group;

/* These exchange a follower's free disk space (rule 1). A follower calls zn_room_report_if_due()
 * before each AppendEntries response. zn_room_receive() handles a report that arrives. */
void zn_room_report_if_due(struct zn_group *group, int leader);
void zn_room_receive(struct zn_group *group, int from, struct zn_room_report report);
/* Makes the next report to this replica due (rule 1). Call it when the connection changes. */
void zn_room_peer_changed(struct zn_group *group, int slot);

/* At the leader: returns the room, in bytes, of a majority of the voters that are up (rule 2). */
uint64_t zn_room_of_majority(const struct zn_group *group);
/* Returns whether rules 2 and 3 allow a command of this length to be appended now. */
bool zn_room_admit(struct zn_group *group, uint64_t room_bytes, uint64_t command_bytes);
/* Rule 2: returns whether a command of this length should be refused instead of waiting. */
bool zn_room_refuses(const struct zn_group *group, uint64_t command_bytes);
/* Releases the disk's reserve if the group cannot continue without this disk. Every replica calls
 * it in each tick. */
void zn_room_tick(struct zn_group *group);
/* At the end of each turn: records the size of the group's uncommitted entries in the ledger that
 * the groups of the disk share (rule 3). */
void zn_room_end_turn(struct zn_group *group);

#endif
