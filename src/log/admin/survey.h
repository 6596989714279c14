/* SPDX-License-Identifier: MIT */
/*
 * What the statuses of all replicas say together: whether a change of members or keys is complete,
 * and whether the logs can spare a replica. `zmqnet wait`, `reload` and `status` judge by these
 * functions, and so does the simulator's operator. No I/O.
 */
#ifndef ZN_LOG_ADMIN_SURVEY_H
#define ZN_LOG_ADMIN_SURVEY_H

#include "base/limits.h"
#include "zmqnet.h"

#define ZN_SURVEY_TEXT_MAX 512

/* One round of status queries. Everything is borrowed. */
struct zn_survey {
    const zmqnet_peers *peers; /* the operator's file, which the replicas are held against */
    size_t n;
    struct zn_survey_answer {
        const char *name;
        const zmqnet_status *status; /* NULL: it has not answered */
    } asked[ZN_REPLICAS_MAX];
};

/* One log, as the replica that knows best reports it. */
struct zn_survey_log {
    const struct zn_survey *survey;
    const zmqnet_status *status; /* of that replica */
    const struct zmqnet_raft_status *log;
};

bool zn_survey_has_asked(const struct zn_survey *survey, const char *name);
/* NULL: that replica has not answered. */
const zmqnet_status *zn_survey_status(const struct zn_survey *survey, const char *name);
/* A report for each log that an answering replica has opened. Returns their number. */
size_t zn_survey_logs(const struct zn_survey *survey,
                      struct zn_survey_log reports[ZN_RAFT_LOGS_MAX]);
/* The same log, as that replica reports it. NULL: it does not answer, or lacks the log. */
const struct zmqnet_raft_status *zn_survey_log_at(const struct zn_survey_log *r, const char *name);

/* Votes, or will. */
static inline bool zn_survey_is_voter(enum zmqnet_role role)
{
    return role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_OBSERVER;
}

/* Before bootstrap, all replicas of the peers file. */
size_t zn_survey_voters_n(const struct zn_survey_log *r);
/* What the replica `changing` of the log does, or lacks: "is joining". Static text. */
const char *zn_survey_change_text(const struct zn_survey_log *r);
/* Appends the catch-up progress of a learner to a string. */
void zn_survey_add_progress(struct zmqnet_raft_member member, char text[ZN_SURVEY_TEXT_MAX]);

/* How many shards of a sharded log the survey's peers file places at this replica. */
uint32_t zn_survey_placed_n(const struct zn_survey_log *r, const char *name);
/* Whether some replica reports that the move or the restore of a shard waits for the operator. If
 * so, sets *blocked to its report. */
bool zn_survey_find_blocked_shard(const struct zn_survey_log *r, struct zn_survey_log *blocked);

struct zn_fragile_log {
    char name[ZN_NAME_MAX + 1];
    size_t ready_n; /* of its members */
};

/* Whether every log survives the failure of any one replica. Also true without a log, and for fewer
 * than three members that are all ready. If not, sets *first to the first log that does not. */
bool zn_survey_tolerates_failure(const struct zn_survey *survey, struct zn_fragile_log *first);
/* Whether asked[i] may accept a key that the peers file does not have. Sets `why`, to "" if not. */
bool zn_survey_has_other_keys(const struct zn_survey *survey, size_t i,
                              char why[ZN_SURVEY_TEXT_MAX]);
/* Whether every log has followed the peers file, and is up to date everywhere. Sets `why`, to ""
 * if so. */
bool zn_survey_is_complete(const struct zn_survey *survey, char why[ZN_SURVEY_TEXT_MAX]);

#endif
