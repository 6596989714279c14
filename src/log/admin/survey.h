/* SPDX-License-Identifier: MIT */
/*
 * Evaluates the statuses of all replicas together: whether a change of members or keys is complete,
 * and whether the logs can tolerate the loss of a replica. `zmqnet wait`, `reload` and `status` use
 * these functions, and so does the simulator's operator. They do no I/O.
 */
#ifndef ZN_LOG_ADMIN_SURVEY_H
#define ZN_LOG_ADMIN_SURVEY_H

#include "base/limits.h"
#include "zmqnet.h"

#define ZN_SURVEY_TEXT_MAX 512

/* One round of status queries. Everything is borrowed. */
struct zn_survey {
    const zmqnet_peers *peers; /* the operator's file, with which the replicas are compared */
    size_t n;
    struct zn_survey_answer {
        const char *name;
        const zmqnet_status *status; /* NULL if the replica has not answered */
    } asked[ZN_REPLICAS_MAX];
};

/* One log, as the replica that knows best reports it. */
struct zn_survey_log {
    const struct zn_survey *survey;
    const zmqnet_status *status; /* the status of the reporting replica */
    const struct zmqnet_raft_status *log;
};

bool zn_survey_has_asked(const struct zn_survey *survey, const char *name);
/* Returns the status of the named replica, or NULL if that replica has not answered. */
const zmqnet_status *zn_survey_status(const struct zn_survey *survey, const char *name);
/* Writes a report for each log that an answering replica has opened. Returns the number of
 * reports. */
size_t zn_survey_logs(const struct zn_survey *survey,
                      struct zn_survey_log reports[ZN_RAFT_LOGS_MAX]);
/* Returns the log of `r` as the named replica reports it. Returns NULL if that replica has not
 * answered, or does not have the log. */
const struct zmqnet_raft_status *zn_survey_log_at(const struct zn_survey_log *r, const char *name);

/* Returns whether a replica with this role votes, or is going to vote. */
static inline bool zn_survey_is_voter(enum zmqnet_role role)
{
    return role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_OBSERVER;
}

/* Returns the number of the log's voters. Before bootstrap, it counts all replicas of the peers
 * file. */
size_t zn_survey_voters_n(const struct zn_survey_log *r);
/* Returns static text, such as "is joining", that says what the replica named in the log's
 * `changing` field is doing or lacks. */
const char *zn_survey_change_text(const struct zn_survey_log *r);
/* Appends the catch-up progress of a learner to a string. */
void zn_survey_add_progress(struct zmqnet_raft_member member, char text[ZN_SURVEY_TEXT_MAX]);

/* Returns how many shards of a sharded log the survey's peers file places at this replica. */
uint32_t zn_survey_placed_n(const struct zn_survey_log *r, const char *name);
/* Returns whether some replica reports that the move or the restore of a shard waits for the
 * operator. If so, sets *blocked to its report. */
bool zn_survey_find_blocked_shard(const struct zn_survey_log *r, struct zn_survey_log *blocked);

struct zn_fragile_log {
    char name[ZN_NAME_MAX + 1];
    size_t ready_n; /* the number of the log's members that are ready */
};

/* Returns whether every log survives the failure of any one replica. Also true without a log, and
 * for fewer than three members that are all ready. If not, sets *first to the first log that does
 * not. */
bool zn_survey_tolerates_failure(const struct zn_survey *survey, struct zn_fragile_log *first);
/* Returns whether the replica asked[i] may accept a key that is not in the peers file. Sets `why`
 * to the reason, or to "" if the result is false. */
bool zn_survey_has_other_keys(const struct zn_survey *survey, size_t i,
                              char why[ZN_SURVEY_TEXT_MAX]);
/* Returns whether every log matches the peers file, and is up to date at every replica. Sets `why`
 * to what is missing, or to "" if the result is true. */
bool zn_survey_is_complete(const struct zn_survey *survey, char why[ZN_SURVEY_TEXT_MAX]);

#endif
