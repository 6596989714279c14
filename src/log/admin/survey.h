/* SPDX-License-Identifier: MIT */
/*
 * Evaluates the statuses of all replicas together: whether a change of members or keys is complete,
 * and whether the logs can tolerate the loss of a replica. `zmqnet wait` and `reload` use these
 * functions, and so do the diagnosis (diagnosis.h) and the simulator's operator. They do no I/O.
 */
#ifndef ZN_LOG_ADMIN_SURVEY_H
#define ZN_LOG_ADMIN_SURVEY_H

#include <string.h>

#include "base/limits.h"
#include "mesh/wire/condition.h"
#include "zmqnet_health.h"

#define ZN_SURVEY_TEXT_MAX 512

/* One round of status queries. Everything is borrowed. */
struct zn_survey {
    const zmqnet_peers *peers; /* the operator's file, with which the replicas are compared */
    size_t n;
    struct zn_survey_answer {
        const char *name;
        const zmqnet_status *status; /* NULL if the replica has not answered */
        enum zmqnet_cause cause;     /* why the replica has not answered, if that is known */
    } asked[ZN_REPLICAS_MAX];
};

/* One log, as the replica that knows best reports it. */
struct zn_survey_log {
    const struct zn_survey *survey;
    const zmqnet_status *status; /* the status of the reporting replica */
    const struct zmqnet_raft_status *log;
};

bool zn_survey_has_asked(const struct zn_survey *survey, const char *name);
/* Returns whether another replica that has answered is connected to the named replica. */
bool zn_survey_is_reached(const struct zn_survey *survey, const char *name);
/* Returns the status of the named replica, or NULL if that replica has not answered. */
const zmqnet_status *zn_survey_status(const struct zn_survey *survey, const char *name);
static inline bool zn_survey_is_up(const struct zn_survey *survey, const char *name)
{
    return zn_survey_status(survey, name) || zn_survey_is_reached(survey, name);
}
/* Writes a report for each log that an answering replica has opened. Returns the number of
 * reports. */
size_t zn_survey_logs(const struct zn_survey *survey,
                      struct zn_survey_log reports[ZN_RAFT_LOGS_MAX]);
/* Returns the log of `r` as the named replica reports it. Returns NULL if that replica has not
 * answered, or does not have the log. */
const struct zmqnet_raft_status *zn_survey_log_at(const struct zn_survey_log *r, const char *name);

/* Runs the body for each replica that has answered and has opened the log of `r`, with the
 * replica's `name` and its `own` status of that log. */
#define ZN_SURVEY_EACH(r, name, own)                                                               \
    for (size_t i_ = 0; i_ < (r)->survey->n; i_++)                                                 \
        for (const char *name = (r)->survey->asked[i_].name; name; name = NULL)                    \
            for (const struct zmqnet_raft_status *own = zn_survey_log_at(r, name); own; own = NULL)

/* Returns the name of the i-th replica of the peers file. */
const char *zn_survey_name(const struct zn_survey *survey, size_t i);
/* Returns whether the replica was not asked, and another replica reaches it. */
bool zn_survey_is_presumed_ready(const struct zn_survey *survey, const char *name);
/* Returns the role in the configuration. The peers file stands in for a configuration that no
 * answer shows. A replica on which shards are placed counts as a member. */
enum zmqnet_role zn_survey_role(const struct zn_survey_log *r, const char *name);
/* Returns whether the replica must open the log, by the configuration or by the peers file. */
bool zn_survey_should_keep(const struct zn_survey_log *r, const char *name);
/* Returns whether the replica does the work of its role, in all of its shards. */
bool zn_survey_is_ready(const struct zn_survey_log *r, const char *name);
/* Returns whether a plain log has a leader that is running. A follower still names its leader for a
 * while after that leader has stopped. */
bool zn_survey_has_leader(const struct zn_survey_log *r);

/* Returns whether a replica with this role votes, or is going to vote. */
static inline bool zn_survey_is_voter(enum zmqnet_role role)
{
    return role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_OBSERVER;
}

/* Returns static text, such as "is joining", that says what the replica named in the log's
 * `changing` field is doing or lacks. */
const char *zn_survey_change_text(const struct zn_survey_log *r);
/* Returns the share of its size limit that a record store has reached. It must have a limit. */
static inline double zn_records_percent(const struct zmqnet_raft_status *log)
{
    return 100 * (double)log->records_bytes / (double)log->records_bytes_max;
}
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
 * to what is missing, or to "" if the result is true. A failed or refused release no longer counts
 * once another replica has been started later, and executes. So such a release stops its own
 * rolling deploy, but not the deploy that corrects it. */
bool zn_survey_is_complete(const struct zn_survey *survey, char why[ZN_SURVEY_TEXT_MAX]);

#endif
