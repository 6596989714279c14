/* SPDX-License-Identifier: MIT */
/* Takes the place of functions of the library, so that tests need fewer entries to fill a log. */
#include "small_log.h"

#include "log/protocols/snapshot_policy.h"
#include "raft/raft.h"

int __wrap_zn_raft_open(struct zn_raft **r, const struct zn_raft_options *options);
int __real_zn_raft_open(struct zn_raft **r, const struct zn_raft_options *options);

int __wrap_zn_raft_open(struct zn_raft **r, const struct zn_raft_options *options)
{
    struct zn_raft_options small = *options;
    small.limits.log_entries = SMALL_LOG_ENTRIES;
    return __real_zn_raft_open(r, &small);
}

enum zn_snapshot_cause __real_zn_snapshot_policy_due(const struct zn_snapshot_policy *policy,
                                                     const struct zn_snapshot_facts *facts);
enum zn_snapshot_cause __wrap_zn_snapshot_policy_due(const struct zn_snapshot_policy *policy,
                                                     const struct zn_snapshot_facts *facts);

/* Also a snapshot for each quarter of that log, at indexes that a test can foresee. */
enum zn_snapshot_cause __wrap_zn_snapshot_policy_due(const struct zn_snapshot_policy *policy,
                                                     const struct zn_snapshot_facts *facts)
{
    uint64_t interval = SMALL_LOG_ENTRIES / 4;
    uint64_t phase = interval * facts->rank / facts->members_n;
    struct zn_snapshot_facts longer = *facts;
    if ((facts->applied_index + phase) / interval > (facts->snapshot_index + phase) / interval)
        longer.wal_bytes = UINT64_MAX;
    return __real_zn_snapshot_policy_due(policy, &longer);
}
