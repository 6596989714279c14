/* SPDX-License-Identifier: MIT */
/*
 * What happens when replicas with different logs of the same name meet, as when repaired machines
 * return after a restore. Their entries never mix, because each Raft group ignores the messages of
 * any other group. These rules decide which log continues. They compare whole logs, so all shards
 * of a log get the same verdict. Only the reports of participants (bootstrap.h) count.
 *
 *   1. A restored log supersedes the log from which its backup was taken.
 *   2. Between unrelated logs, the log that has been serving for longer wins. So machines that
 *      return yield to the log that is serving, even if they outnumber it. Each side underestimates
 *      the other by the delay of its reports, so in a close race both may think that they have won.
 *      If both logs are still there after a while, the log with the higher id yields.
 *   3. If neither log is serving, a replica yields when most participants have other logs.
 *   4. Rules 2 and 3 apply only when all participants have reported, or after an election timeout.
 *      A replica that has just restarted first needs to hear how long its own log has been serving.
 *      Its groups ignore their peers in the meantime, so that they neither vote nor commit.
 *   5. A replica that yields records that it has yielded, and stops. It deletes nothing.
 *   6. A former member never yields, because it neither serves nor votes.
 *
 * Two kinds of copies are held back. They do not campaign, nobody joins them, and nobody yields to
 * them. A copy is released when all participants have reported that they have its log, or no log.
 *
 *   7. A copy that has yielded is held back after a restart, and also neither serves nor votes. Its
 *      release lets an operator return to the old log, by starting all replicas without the new
 *      one.
 *   8. A renamed sole member is held back while its configuration has its former name, because it
 *      brings a log to which the others have never agreed. Two such members cannot both be
 *      released, because each has its log before it asks. It does not yield while it is held back,
 *      because any of the logs may be the stray one.
 *
 * Within one log, each restore of a shard raises that shard's generation. log/generations.h spreads
 * the generations, and a copy with a lower generation yields for good.
 */
#ifndef ZN_CLUSTER_IDENTITY_H
#define ZN_CLUSTER_IDENTITY_H

#include "cluster/bootstrap.h"

/* Notes whether the log is serving now, as far as this replica can see. Call it about once per
 * heartbeat interval. Gaps as short as an election do not count. `last_index` is that of a plain
 * log, and 0 for a sharded one. */
void zn_identity_track_serving(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                               bool is_serving, uint64_t last_index, uint64_t now_us);

/* Applies rules 7 and 8, and sets standing.is_held. Returns for which peer the copy waits. */
struct zn_blocked zn_identity_update_hold(struct zn_bootstrap *bootstrap,
                                          const struct zn_roster *roster);

/* Applies rules 1 to 4 and 6, and calls zn_identity_yield() if they say so. */
void zn_identity_judge(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                       uint64_t now_us);

/* Starts rule 5. The driver stops serving and voting at once, and writes the record. It reports the
 * fatal event only when zn_identity_may_stop(), because the program may exit on that event. */
void zn_identity_yield(struct zn_bootstrap *bootstrap, struct zn_yield yield);
bool zn_identity_may_stop(const struct zn_bootstrap *bootstrap);

static inline bool zn_identity_is_yielding(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->yield.reason != ZN_YIELD_NONE;
}

/* Whether this copy must neither serve nor vote, by rule 5 or 7. */
static inline bool zn_identity_has_yielded(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->wanted.has_yielded || bootstrap->durable.has_yielded;
}

/* Whether the groups of this copy must ignore their peers, by rule 4, 5 or 7. */
static inline bool zn_identity_is_suspended(const struct zn_bootstrap *bootstrap)
{
    return bootstrap->losing_since_us != 0 || zn_identity_has_yielded(bootstrap);
}

/* Whether this replica and the peer both have a log, and not the same one. */
bool zn_identity_is_foreign(const struct zn_bootstrap *bootstrap, int slot);

/* Returns the generation for a shard that is being restored. It is higher than the highest one that
 * is known and than that of the backup. It is also at least the Unix time in seconds, because all
 * replicas may have forgotten an earlier restore of the same backup. */
uint64_t zn_identity_next_generation(uint64_t known, uint64_t of_backup, uint64_t unix_us);

#endif
