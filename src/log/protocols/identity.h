/* SPDX-License-Identifier: MIT */
/*
 * What happens when replicas with different logs of the same name meet, as when repaired machines
 * return after a restore. Their entries never mix, because each Raft group ignores the messages of
 * any other group. These rules decide which log continues. They compare whole logs, so all shards
 * of a log get the same verdict.
 *
 *   1. A restored log supersedes its ancestors. A replica yields when a participant (bootstrap.h)
 *      reports a descendant of the replica's log. The replica then records that it has yielded, and
 *      stops. It deletes nothing.
 *
 * Two logs are unrelated unless one is an ancestor of the other. Only a person knows which of two
 * unrelated logs has the right data, so neither yields.
 *
 *   2. A replica is in conflict while a listed peer reports an unrelated log that has a leader. It
 *      then refuses calls. It still votes and replicates, so two logs that each have a majority
 *      both refuse calls, whichever started first. Nothing is recorded, so the conflict ends when
 *      the replicas of the other log stop.
 *   3. A log is stray if it has a sole voter, although the peers file lists other voters. That is
 *      typically a machine that once ran alone. Its leader proves nothing, because a sole voter
 *      always elects itself. So a stray log causes no conflict for other logs, and is itself in
 *      conflict with any unrelated log.
 *   4. A replica is also in conflict while a listed peer with the same log reports a conflict by
 *      rule 2 or 3, because the unrelated log may be connected to only some of the replicas.
 *   5. A replica without a log joins neither of two unrelated logs, nor a superseded log. While
 *      a participant is silent, the replica joins a log only if that log has a leader or is stored
 *      at a majority of the voters. It joins a stray log only if a majority of the voters runs.
 *   6. A former member never yields and is never in conflict, because it neither serves nor votes.
 *
 * Two kinds of copies are held back. They do not campaign, nobody joins them, and rules 1 to 5
 * ignore their reports. A copy is released when all participants have reported that they have its
 * log, or no log.
 *
 *   7. A copy that has yielded is held back after a restart, and also neither serves nor votes. Its
 *      release lets an operator return to the old log, by starting all replicas without the new
 *      one.
 *   8. A renamed sole member is held back while its configuration has its former name, because it
 *      brings a log to which the others have never agreed. Two such members cannot both be
 *      released, because each has its log before it asks. It does not yield while it is held back,
 *      because any of the logs may be the wrong one.
 *
 * Within one log, each restore of a shard raises that shard's generation.
 * log/host/shards/generations.h spreads the generations, and a copy with a lower generation yields
 * permanently.
 */
#ifndef ZN_LOG_PROTOCOLS_IDENTITY_H
#define ZN_LOG_PROTOCOLS_IDENTITY_H

#include "base/limits.h"
#include "log/protocols/bootstrap.h"

/* What a replica knows about the leader of its own log. */
enum zn_leadership {
    ZN_LEADERSHIP_NONE,
    ZN_LEADERSHIP_ELECTED, /* for a sharded log: a shard at this replica has a leader */
    ZN_LEADERSHIP_STRAY,   /* rule 3, whether or not the sole voter leads at present */
};

/* Returns whether rule 3 applies to the Raft group with this roster. */
bool zn_identity_is_stray(const struct zn_roster *roster);

/* Applies rules 7 and 8, and sets standing.is_held. Returns the peer for which this copy is
 * waiting, and the reason. */
struct zn_blocked zn_identity_update_hold(struct zn_bootstrap *bootstrap,
                                          const struct zn_roster *roster);

/* Applies rules 1 to 4 and 6. It may call zn_identity_yield(), and it sets `is_in_conflict`. Call
 * it after each report, and about once per heartbeat interval. Returns whether the standing has
 * changed in a way that the peers should hear of at once. */
bool zn_identity_judge(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       enum zn_leadership leadership, uint64_t now_us);

/* Returns whether rule 5 lets this replica join the log that the peer has reported. */
bool zn_identity_may_join(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                          int slot, uint64_t now_us);

/* Lists the peers that report a log that is unrelated to this replica's log, for the status. */
void zn_identity_list_unrelated(const struct zn_bootstrap *bootstrap,
                                const struct zn_roster *roster, uint64_t now_us,
                                char names[ZN_NAME_LIST_MAX + 1]);

/* Makes this copy of the log yield. After this call, the driver stops serving and voting at once,
 * and writes the record. The driver reports the fatal event only when zn_identity_may_stop()
 * returns true, because the program may exit on that event. */
void zn_identity_yield(struct zn_bootstrap *bootstrap, struct zn_yield yield);
bool zn_identity_may_stop(const struct zn_bootstrap *bootstrap);

static inline bool zn_identity_is_yielding(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->yield.reason != ZN_YIELD_NONE;
}

/* Returns whether this copy must neither serve nor vote, by rule 1 or 7. */
static inline bool zn_identity_has_yielded(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->wanted.has_yielded || bootstrap->durable.has_yielded;
}

/* Returns whether this replica and the peer both have a log, and not the same one. */
bool zn_identity_is_foreign(const struct zn_bootstrap *bootstrap, int slot);

/* Returns the generation for a shard that is being restored. It is higher than the highest one that
 * is known and than that of the backup. It is also at least the Unix time in seconds, because all
 * replicas may have forgotten an earlier restore of the same backup. */
uint64_t zn_identity_next_generation(uint64_t known, uint64_t of_backup, uint64_t unix_us);

#endif
