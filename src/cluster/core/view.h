/* SPDX-License-Identifier: MIT */
/*
 * A machine's view of the cluster at one moment, which it builds from the reports of all machines
 * that answer. Sets of machines refer to the document with which the view was built.
 */
#ifndef ZN_CLUSTER_CORE_VIEW_H
#define ZN_CLUSTER_CORE_VIEW_H

#include "cluster/core/document.h"

/* One log, which may be the system log. */
struct zn_log_view {
    char name[ZN_NAME_MAX + 1];
    uint64_t caught_up; /* the machines that have all that they know to be committed */
    uint64_t executing; /* the machines whose release can execute the service */
    uint64_t running;   /* the machines whose program has opened the log */
    uint64_t dormant;   /* the machines that have its files, but whose program has not opened it */
    uint64_t closed;    /* the dormant machines whose program has opened it, and closed it since */
    uint64_t lost;      /* the machines that have lost its files, and have not opened it */
    uint64_t stored;    /* the machines at which it has begun, unless they have closed it */
    uint64_t intact;    /* the machines that do not know of having lost entries */

    /* The remaining members are from the leader, or else from the machine with the latest term. */
    int leader;    /* -1 if no machine that has answered leads */
    uint64_t term; /* 0 if the log has been bootstrapped at no machine that has answered */
    uint64_t members, voters; /* of the Raft configuration, in any role and with a vote */
    bool has_unlisted_voter;  /* a configuration has a voter that the document lacks */
    bool is_committed;        /* the leader's configuration is committed */
    char program[ZN_NAME_MAX + 1];
    uint64_t version, data_version; /* in effect; `data_version` is 0 without the service core */
};

struct zn_cluster_view {
    uint64_t answered;
    uint64_t
        current; /* the machines that have stored our version of the document, or a later one */
    uint64_t cataloguing; /* the machines that also report lost logs, which 0.5.0 does not */
    /* The machines that refuse our link, because another process uses this machine's name. */
    uint64_t refusing;
    uint64_t deferred; /* the machines whose notice is neither obeyed nor rejected yet */
    size_t logs_n;
    struct zn_log_view logs[ZN_RAFT_LOGS_MAX];
};

/* Returns a machine's report about one of its logs, or NULL if memory is short. `version` is the
 * highest program version that the machine supports. `voters_n` counts all voters of the log's
 * configuration, whereas the status lists only the members that are in the document. */
json_t *zn_view_write_report(const char *machine, const struct zmqnet_raft_status *log,
                             uint32_t version, unsigned voters_n);

/* Drops the lists of members from an array of reports. A join does not need them, and they could
 * make its request too long. */
void zn_view_shorten_reports(json_t *reports);

/* Returns the report about a log that is not open, or NULL if memory is short. */
json_t *zn_view_write_dormant(const char *log, bool was_closed, bool is_lost);

/* Adds what a machine has answered: its lineage, and the array of its reports. */
void zn_view_add(struct zn_cluster_view *view, const struct zn_document *document, size_t machine,
                 const struct zn_lineage *lineage, const json_t *reports);

/* Returns NULL if no machine that has answered has the log. */
const struct zn_log_view *zn_view_find(const struct zn_cluster_view *view, const char *log);

static inline bool zn_is_majority(uint64_t set, uint64_t voters)
{
    return 2 * __builtin_popcountll(set & voters) > __builtin_popcountll(voters);
}

/* Returns whether a majority of the voters has answered, in every log that has been
 * bootstrapped. */
bool zn_view_has_majorities(const struct zn_cluster_view *view);
/* Returns whether, in addition, each of these logs has a leader, and there is such a log. */
bool zn_view_has_leaders(const struct zn_cluster_view *view);

/* Returns whether the machine `self` is sure to have stored every acknowledged write of the log,
 * and whether no further write can commit without it. */
bool zn_view_has_all_writes(const struct zn_document *document, const struct zn_log_view *log,
                            size_t self);

/* What the answer of a machine means for the machine that has dialled it. */
enum zn_news {
    ZN_NEWS_NONE,
    ZN_NEWS_DOCUMENT,   /* the other machine has a later version */
    ZN_NEWS_REMOVED,    /* this and the next fence the machine */
    ZN_NEWS_SUPERSEDED, /* the cluster has recovered without it */
    ZN_NEWS_SPLIT,      /* the other machine serves other data, and neither side fences the other */
};

/* `is_notice` means that the other machine has retired our key. The caller must have dialled the
 * machine itself, by a key in its own document. A removed machine therefore cannot fence a machine
 * that knows of the removal, whatever it claims. */
enum zn_news zn_view_judge(const struct zn_lineage *theirs, const struct zn_lineage *ours,
                           bool is_notice);

/* ---- clones ---- */

/* The epochs that clones have begun, oldest first. */
struct zn_rejected_epochs {
    size_t n;
    uint64_t at[ZN_REJECTED_EPOCHS_MAX];
};

/* Returns the epoch that follows the present epoch of `ancestor` in `lineage`, or 0. That epoch is
 * the same for all later recoveries of one branch, so rejecting it rejects the whole branch. */
[[nodiscard]] uint64_t zn_view_branch(const struct zn_lineage *lineage,
                                      const struct zn_lineage *ancestor);

[[nodiscard]] bool zn_rejected_has(const struct zn_rejected_epochs *rejected, uint64_t epoch);
/* Forgets the oldest epoch if the list is full. Returns whether the list has changed. */
bool zn_rejected_add(struct zn_rejected_epochs *rejected, uint64_t epoch);
/* Returns NULL if memory is short. */
[[nodiscard]] json_t *zn_rejected_to_json(const struct zn_rejected_epochs *rejected);
/* Adds the epochs of an array, which may be NULL, while the list has room. Machines with different
 * full lists would otherwise exchange epochs without end. Returns whether the list has changed. */
bool zn_rejected_merge(struct zn_rejected_epochs *rejected, const json_t *epochs);

struct zn_notice_facts {
    enum zn_news news;
    bool is_rejected; /* the notice's branch was rejected earlier, here or at another machine */
    /* This machine or another one has a link to the sender's key. That is no proof of a clone,
     * because the link may lead to a process that has died. */
    bool is_linked;
    /* The sender's key has answered with our epoch, to a request that was made after the notice had
     * arrived. No single machine does that, because it never returns to an earlier epoch. */
    bool has_duplicate;
};

enum zn_obedience : uint8_t {
    ZN_NOTICE_IGNORE,
    ZN_NOTICE_OBEY,
    ZN_NOTICE_DEFER,  /* ask again at the next sync */
    ZN_NOTICE_REJECT, /* never obey this branch */
};

[[nodiscard]] enum zn_obedience zn_view_weigh_notice(struct zn_notice_facts facts);

#endif
