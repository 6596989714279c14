/* SPDX-License-Identifier: MIT */
/*
 * The rollout of a release at one replica. It is a pure state machine. Its owner shows it the
 * manifest, appends its steps (deploy.h), and runs its jobs (migration.h).
 *
 *   1. Code runs only on data of its own version. core.c enforces that in each call. A replica with
 *      another version still stores entries, votes, and forwards the calls of its program.
 *   2. A release of the data's version compares its schema, has its new indexes built, and then
 *      announces itself. The previous release keeps serving meanwhile.
 *   3. A full member that has the pending migrations, and has caught up, wants to migrate. It does
 *      not wait for the other members, because one of them may never return.
 *   4. Leadership is a preference, and never a ban, because the only electable member may have the
 *      wrong release. Members that want to migrate come first, ordered by name. Then come the
 *      members that can execute, and then those that can only vote.
 *   5. The start of an attempt is committed first, so that the next leader can count an attempt
 *      that has killed its process. After a failure, or two lost attempts, that release backs off.
 *      The back-off always ends, and does not delay any other release.
 *   6. An attempt fails if it stops making progress. It also fails if the disks have no room for
 *      its result, because a part of that result would fill them and stop the previous release.
 *   7. The services of one process migrate together. None is cloned until this replica leads all of
 *      them, and none is published until all are validated and backed up. A service that only adds
 *      fields or indexes announces them at that same point. A process with a failed service never
 *      becomes ready, and so runs no timers. It therefore prefers not to lead its other services.
 *   8. A replica that cannot execute keeps running if another replica may need its vote.
 */
#ifndef ZN_SERVICE_CORE_ROLLOUT_H
#define ZN_SERVICE_CORE_ROLLOUT_H

#include "service/core/deploy.h"
#include "service/core/migration.h"

/* How the release at this replica stands to the data, as X(name, text).
 * STATELESS  the replica keeps no records, so its release does not matter
 * STARTING   the replica has not caught up, or the release is not accepted yet
 * INDEXING   the release is waiting for a new index
 * EXECUTING  the release runs calls
 * WAITING    the release needs a migration, and waits for the leadership or for another member
 * MIGRATING  this replica is running an attempt
 * FAILED     the release's migration has failed, and will be tried again later, or it hangs
 * OUTDATED   the data has a later version than the release
 * REFUSED    the release does not fit the data, and this process will not try again */
#define ZN_STANDINGS(X)                                                                            \
    X(STATELESS, "stateless")                                                                      \
    X(STARTING, "starting")                                                                        \
    X(INDEXING, "indexing")                                                                        \
    X(EXECUTING, "executing")                                                                      \
    X(WAITING, "waiting")                                                                          \
    X(MIGRATING, "migrating")                                                                      \
    X(FAILED, "failed")                                                                            \
    X(OUTDATED, "outdated")                                                                        \
    X(REFUSED, "refused")

enum zn_release_standing {
#define ZN_STANDING_ENUM(name, text) ZN_STANDING_##name,
    ZN_STANDINGS(ZN_STANDING_ENUM)
#undef ZN_STANDING_ENUM
};

const char *zn_standing_name(enum zn_release_standing standing);
/* Returns what the standing adds to the condition of the replica (mesh/wire/condition.h). */
uint64_t zn_standing_causes(enum zn_release_standing standing);
/* Returns whether waiting may not help such a release. */
bool zn_standing_is_misfit(enum zn_release_standing standing);

/* What the owner and the health report need to know. */
struct zn_rollout_report {
    enum zn_release_standing standing;
    uint32_t data_version; /* 0 if it is unknown */
    uint32_t release_version;
    /* The release executes, or does not matter, or is outdated while the leader executes. */
    bool is_ready;
    /* The release cannot start, and no other replica needs this one to keep running (rule 8). */
    bool is_fatal;

    /* While MIGRATING. */
    enum zn_migration_phase phase;
    uint32_t migration; /* the number of the migration that is running, or that ran last */
    uint64_t rows_n;    /* the records that this migration, or this later phase, has handled */

    uint64_t retry_us; /* while FAILED: about how long the back-off lasts; 0 if that is unknown */
    /* Why the release does not execute, and what to do. It is "" if the release executes. */
    char why[ZN_ROLLOUT_TEXT_BYTES + 256];
};

/* How far a service has come towards its migration (rule 7). The order matters. */
enum zn_stage {
    ZN_STAGE_BLOCKED, /* it cannot migrate or execute now, so no other service may migrate */
    ZN_STAGE_WANTED,
    ZN_STAGE_LEADING,
    ZN_STAGE_VALIDATED,
    ZN_STAGE_BACKED_UP, /* or it needs no migration, and only its announcement is missing */
    ZN_STAGE_DONE,      /* it needs no migration */
};

/* The preferences of rule 4. The member with the highest one should lead. */
enum zn_preference {
    ZN_PREFERENCE_VOTES = -2,
    ZN_PREFERENCE_INDEXES = -1, /* or it waits for another service */
    ZN_PREFERENCE_EXECUTES = 0,
    ZN_PREFERENCE_WANTS = 1, /* and up to ZN_REPLICAS_MAX more, for an earlier name */
    ZN_PREFERENCE_MIGRATES = 2 + ZN_REPLICAS_MAX,
};

struct zn_rollout_facts {
    uint64_t now_us;        /* a monotonic time */
    uint64_t term;          /* in which this replica leads and has applied an entry, or 0 */
    uint64_t clock_us;      /* the clocks of the majority at the leader, or else the wall clock */
    uint64_t applied_index; /* at which the manifest was last shown */
    bool has_log;           /* false while a new service waits for the other replicas */
    bool keeps_state, is_caught_up, is_stopping;
    bool is_full_member;
    bool is_leaving;          /* the peers file no longer lists it as a full member */
    bool does_leader_execute; /* another replica leads, and does not say that it cannot execute */
    uint64_t room_bytes;      /* at the leader, as in struct zn_extension_facts */
    uint32_t voters_n;
    uint32_t down_voters_n; /* to which this replica is not connected */
    uint32_t name_rank;     /* the number of members whose names sort before that of this replica */
    /* Returns whether the replica is a member that keeps the state. */
    bool (*is_member)(struct zn_slice name, const void *arg);
    const void *arg;
    enum zn_stage siblings;  /* the lowest stage of the process's other services, or DONE */
    bool has_failed_sibling; /* one of those services is FAILED or REFUSED */
};

/* At most one job runs at a time. */
enum zn_job_kind { ZN_JOB_NONE, ZN_JOB_COMPARE, ZN_JOB_MIGRATE, ZN_JOB_BACK_UP };

/* The owner zeroes it, and calls zn_rollout_open(). */
struct zn_rollout {
    const struct zn_release *release;
    const char *member;
    struct zn_rollout_facts facts; /* of the last turn */
    bool has_caught_up;            /* at any time since the replica keeps the state */

    /* The results of the last turn. */
    struct zn_rollout_report report;
    enum zn_stage stage;
    int preference;

    struct zn_writer view;            /* the encoded manifest; empty until it is first shown */
    struct zn_core_manifest manifest; /* points into `view` */

    uint64_t sent;          /* the kind of the step that is in flight, or 0 */
    uint64_t awaited_index; /* the manifest is out of date until this entry has been applied */
    uint64_t retry_us;      /* after a step or a job without a result, nothing starts until then */
    uint64_t backoff_seen_us; /* when this replica last learned that an attempt had ended */
    enum zn_job_kind job;

    /* Rule 2. */
    struct zn_comparison comparison;
    bool has_compared, has_proposed;
    bool extends_schema; /* by the last comparison */
    bool is_proposing;   /* the step PROPOSE that was sent last is not a withdrawal */
    char refusal[ZN_ROLLOUT_TEXT_BYTES]; /* "" unless the release is refused */

    /* The attempt that this replica is running. Its term is 0 if there is none. */
    struct zn_own_attempt {
        uint64_t term;
        enum zn_stage stage; /* LEADING, VALIDATED or BACKED_UP */
        bool must_end;
        char error[ZN_ROLLOUT_TEXT_BYTES]; /* why it must end; "" if that is not its own fault */
        struct zn_migration_watch watch;   /* rule 6 */
        uint64_t room_wait_us;
        bool has_room;
    } attempt;
    bool has_attempted;
    uint64_t job_term; /* the term of the attempt to which the job belongs; 0 once it is unwanted */
    uint64_t cancelled_us;         /* when the job became unwanted */
    struct zn_migration migration; /* for ZN_JOB_MIGRATE */
};

/* `member` is the name of this replica. Both arguments must outlive the rollout. */
void zn_rollout_open(struct zn_rollout *r, const struct zn_core *core, const char *member);
void zn_rollout_close(struct zn_rollout *r);

/* Shows the rollout a new manifest, from zn_core_manifest_encode(). Swaps *encoded with the old
 * one. */
void zn_rollout_show(struct zn_rollout *r, struct zn_writer *encoded);
/* A turn consists of this function, and then of taking a step and a job. A turn is due after each
 * event, and several times a second. */
void zn_rollout_turn(struct zn_rollout *r, const struct zn_rollout_facts *facts);

/* Writes the next step to `out`, or returns false if there is none. The owner must report the
 * result of each step, even if out->has_failed. */
bool zn_rollout_take_step(struct zn_rollout *r, struct zn_writer *out);
void zn_rollout_step_ended(struct zn_rollout *r, const zmqnet_result *result);

/* COMPARE  clone the records, and call zn_migration_compare() with r->comparison
 * MIGRATE  clone the records, set the time and the limit of r->migration, and run it
 * BACK_UP  write a backup of the records
 * While a job runs, it owns the member of the rollout that it uses. */
enum zn_job_kind zn_rollout_take_job(struct zn_rollout *r);
/* `code` is 0, ZMQNET_CODE_NOT_YET if the job could not start, or else a failure with its
 * reason. */
void zn_rollout_job_ended(struct zn_rollout *r, int code, struct zn_slice why);
/* Returns the disk space that the publication of a validated result needs. */
uint64_t zn_rollout_needed_bytes(const struct zn_rollout *r);
/* Returns whether the owner must keep the result of the migration for the step PUBLISH. */
bool zn_rollout_needs_result(const struct zn_rollout *r);

#endif
