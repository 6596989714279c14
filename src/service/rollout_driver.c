/* SPDX-License-Identifier: MIT */
#include "service/rollout_driver.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/errors.h"
#include "base/parse.h"
#include "log/actor/schedule.h"
#include "log/backup/schedule.h"
#include "log/calls/proposals.h"
#include "log/calls/reads.h"
#include "log/host/log.h"
#include "os/clock.h"
#include "os/file.h"
#include "os/fork.h"
#include "os/memory.h"
#include "os/worker.h"
#include "service/core/scheduler.h"

/* While nothing happens, most turns of the log skip the rollout. */
#define TURN_US (50 * ZN_MS)
#define TRIM_US (250 * ZN_MS)
#define CLONE_TIMEOUT_MS 2000
#define REHEARSAL_POLL_US (100 * ZN_MS)
#define REHEARSAL_START_US (10 * ZN_SECOND)
#define BACKUPS_KEPT 2

/* The services of a node that migrate together. Only the loop uses the arrays. */
struct cohort {
    atomic_uint refs;
    uint32_t n;
    enum zn_stage stages[ZN_RAFT_LOGS_MAX];
    bool has_failed[ZN_RAFT_LOGS_MAX];
};

/* What a job needs. It belongs to the job while that runs. */
struct job {
    struct zn_job queued;
    enum zn_job_kind kind;
    struct zn_tree records;
    struct zn_backup_facts backup;
    struct zn_tree_diff *diff; /* the result of a migration, or a result that is no longer needed */
    struct zn_writer why;
};

/* A trial of the release on a backup's records. It runs in the thread of the jobs, because a
 * release's callbacks must not run concurrently. While it runs, only its progress may be read. */
struct rehearsal {
    enum { REHEARSAL_NONE, REHEARSAL_WANTED, REHEARSAL_RUNNING } state;
    struct zn_migration migration;
    struct zn_tree records;
    bool needs_migration; /* otherwise only the schemas are compared */
    bool has_passed;
    struct zn_writer why; /* unless it has passed */
};

struct zn_rollout_driver {
    struct zn_rollout_driver_options options;
    char member[ZN_NAME_MAX + 1];
    unsigned fork_generation;
    struct cohort *cohort;
    uint32_t position;                  /* in the cohort */
    struct zn_backup_schedule *backups; /* NULL if the release writes no backup */

    /* These belong to the log's callbacks. */
    char revision[ZN_REVISION_BYTES_MAX];
    size_t revision_bytes;
    struct zn_writer encoded;

    /* These belong to the loop. */
    struct zn_worker worker;
    struct job job;
    struct zn_writer step;
    struct zn_rollout_report logged;
    uint64_t next_turn_us, next_trim_us;
    bool was_closing, has_failed;

    pthread_mutex_t lock;   /* protects the remaining members */
    pthread_cond_t changed; /* the job has ended */
    struct zn_rollout rollout;
    uint64_t applied_index, applied_term;
    bool has_news; /* the rollout needs a turn */
    enum { JOB_IDLE, JOB_CLONING, JOB_READY, JOB_RUNNING } job_state;
    struct zn_tree_diff *result;
    struct rehearsal rehearsal;
    bool is_detached;
};

/* The caller holds the lock, so the node is still open. */
static void announce_news(struct zn_rollout_driver *driver)
{
    driver->has_news = true;
    if (!driver->is_detached)
        zn_schedule_signal(driver->options.raft->actor);
}

/* ---- the log's callbacks ---- */

void zn_rollout_driver_observe(struct zn_rollout_driver *driver, zmqnet_txn *txn, uint64_t index,
                               uint64_t term)
{
    struct zn_core *core = driver->options.core;
    const struct zn_store store = zn_core_store(core, txn);
    const struct zn_slice revision = zn_core_manifest_revision(&store);
    bool is_new =
        revision.n == 0 ||
        !zn_slice_equals(revision, (struct zn_slice){driver->revision, driver->revision_bytes});
    if (is_new) {
        zn_core_manifest_read(&core->manifest, &store);
        zn_core_manifest_encode(&core->manifest, &driver->encoded);
        if (driver->encoded.has_failed) /* the next entry brings another try */
            return;
        driver->revision_bytes = revision.n;
        if (revision.n > 0)
            memcpy(driver->revision, revision.at, revision.n);
    }
    zn_mutex_lock(&driver->lock);
    if (is_new)
        zn_rollout_show(&driver->rollout, &driver->encoded);
    driver->has_news |= is_new || term != driver->applied_term ||
                        driver->applied_index < driver->rollout.awaited_index;
    driver->applied_index = index;
    driver->applied_term = term;
    zn_mutex_unlock(&driver->lock);
}

struct zn_tree_diff *zn_rollout_driver_take_result(struct zn_rollout_driver *driver,
                                                   const struct zmqnet_request *step)
{
    struct zn_slice in = {step->body, step->body_bytes};
    struct zn_step_head head;
    if (!zn_step_take_head(&in, &head) || head.kind != ZN_STEP_PUBLISH || head.term != step->term)
        return NULL;
    struct zn_tree_diff *result = NULL;
    zn_mutex_lock(&driver->lock);
    if (driver->rollout.attempt.stage == ZN_STAGE_BACKED_UP) {
        result = driver->result;
        driver->result = NULL;
    }
    zn_mutex_unlock(&driver->lock);
    return result;
}

static void on_step_ended(const zmqnet_result *result, void *arg)
{
    struct zn_rollout_driver *driver = arg;
    zn_mutex_lock(&driver->lock);
    zn_rollout_step_ended(&driver->rollout, result);
    driver->has_news = true;
    zn_mutex_unlock(&driver->lock);
}

static void on_read(int status, void *arg)
{
    struct zn_rollout_driver *driver = arg;
    const zmqnet_txn *txn = status == 0 ? zn_log_txn(driver->options.raft) : NULL;
    zn_mutex_lock(&driver->lock);
    if (txn)
        driver->job.records = zn_tree_clone(txn->tree);
    else
        zn_rollout_job_ended(&driver->rollout, ZMQNET_CODE_NOT_YET, (struct zn_slice){0});
    driver->job_state = txn ? JOB_READY : JOB_IDLE;
    driver->has_news = true;
    zn_mutex_unlock(&driver->lock);
}

/* ---- the thread of the jobs ---- */

static void call_as_release(const struct zn_rollout_driver *driver, void (*work)(void *arg),
                            void *arg)
{
    const struct zn_runner_hook *runner = &driver->options.runner;
    if (runner->run)
        runner->run(work, arg, runner->arg);
    else
        work(arg);
}

static void compare_or_migrate(void *arg)
{
    struct zn_rollout_driver *driver = arg;
    struct zn_rollout *rollout = &driver->rollout;
    struct job *job = &driver->job;
    if (job->kind == ZN_JOB_COMPARE)
        zn_migration_compare(rollout->release, job->records, &rollout->comparison);
    else
        job->diff = zn_migration_run(&rollout->migration, job->records, &job->why);
    job->records = (struct zn_tree){0};
}

/* Returns the arguments for zn_rollout_job_ended(). */
static int do_job(struct zn_rollout_driver *driver, struct zmqnet_diag *diag, struct zn_slice *why)
{
    struct job *job = &driver->job;
    if (job->kind == ZN_JOB_BACK_UP) {
        int rc = zn_backup_schedule_take(driver->backups, &job->backup, diag);
        *why = zn_slice_of(diag->text);
        return rc;
    }
    call_as_release(driver, compare_or_migrate, driver);
    if (job->kind == ZN_JOB_COMPARE) {
        *why = zn_writer_slice(&driver->rollout.comparison.text);
        return driver->rollout.comparison.code;
    }
    *why = zn_writer_slice(&job->why);
    return job->diff ? 0 : ZMQNET_CODE_FAILED;
}

/* Freeing a large result takes seconds, so that is a job too, of the kind NONE. */
static void run_job(void *arg)
{
    struct zn_rollout_driver *driver = arg;
    struct job *job = &driver->job;
    struct zmqnet_diag diag = {0};
    struct zn_slice why = {0};
    zn_tree_diff_free(&job->diff);
    int code = job->kind != ZN_JOB_NONE ? do_job(driver, &diag, &why) : 0;
    zn_mutex_lock(&driver->lock);
    if (job->kind != ZN_JOB_NONE)
        zn_rollout_job_ended(&driver->rollout, code, why);
    if (job->diff)
        driver->result = job->diff;
    job->diff = NULL;
    driver->job_state = JOB_IDLE;
    zn_cond_broadcast(&driver->changed);
    zn_mutex_unlock(&driver->lock);
}

static void rehearse(void *arg)
{
    struct rehearsal *rehearsal = arg;
    if (rehearsal->needs_migration) {
        struct zn_tree_diff *diff =
            zn_migration_run(&rehearsal->migration, rehearsal->records, &rehearsal->why);
        rehearsal->has_passed = diff != NULL;
        zn_tree_diff_free(&diff);
    } else {
        struct zn_comparison result = {.text = rehearsal->why};
        zn_migration_compare(&rehearsal->migration.core->release, rehearsal->records, &result);
        rehearsal->has_passed = result.code == 0 || result.code == ZMQNET_CODE_NOT_YET;
        rehearsal->why = result.text;
    }
    rehearsal->records = (struct zn_tree){0};
}

static void run_rehearsal(void *arg)
{
    struct zn_rollout_driver *driver = arg;
    call_as_release(driver, rehearse, &driver->rehearsal);
    zn_mutex_lock(&driver->lock);
    driver->rehearsal.state = REHEARSAL_NONE;
    driver->job_state = JOB_IDLE;
    zn_cond_broadcast(&driver->changed);
    zn_mutex_unlock(&driver->lock);
}

static void on_job_ended(void *arg)
{
    struct zn_rollout_driver *driver = arg;
    zn_mutex_lock(&driver->lock);
    announce_news(driver);
    zn_mutex_unlock(&driver->lock);
}

/* ---- the loop, which holds the lock ---- */

static bool is_member(struct zn_slice name, const void *arg)
{
    const struct zn_roster *roster = arg;
    for (int slot = 0; slot < roster->n; slot++) {
        enum zmqnet_role role = roster->replicas[slot].member.role;
        if (zn_slice_is(name, roster->replicas[slot].name))
            return role != ZMQNET_ROLE_NONE && role != ZMQNET_ROLE_WITNESS;
    }
    return false;
}

static struct zn_rollout_facts gather_facts(const struct zn_rollout_driver *driver,
                                            const struct zn_extension_facts *log, bool is_closing)
{
    const struct zn_roster *roster = log->roster;
    const struct zn_replica *self = zn_roster_self(roster);
    struct zn_rollout_facts facts = {
        .now_us = log->now_us,
        .term = driver->applied_term == log->term ? log->term : 0,
        .clock_us = log->term != 0 ? log->clock_us : zn_clock_read_us(CLOCK_REALTIME),
        .applied_index = driver->applied_index,
        .has_log = log->log_id != 0,
        .keeps_state = self->wanted != ZMQNET_ROLE_NONE && self->wanted != ZMQNET_ROLE_WITNESS,
        /* The log may have counted entries that the callbacks have not shown yet. */
        .is_caught_up = log->is_caught_up && (driver->rollout.has_caught_up ||
                                              driver->applied_index >= log->applied_index),
        .is_stopping = log->is_stopping || is_closing,
        .is_full_member = self->member.role == ZMQNET_ROLE_MEMBER,
        .is_leaving = self->wanted != ZMQNET_ROLE_MEMBER,
        .does_leader_execute = log->does_leader_execute,
        .room_bytes = log->room_bytes,
        .voters_n = (uint32_t)zn_roster_voters_n(roster),
        .is_member = is_member,
        .arg = roster,
        .siblings = ZN_STAGE_DONE,
    };
    for (int slot = 0; slot < roster->n; slot++) {
        const struct zn_replica *other = &roster->replicas[slot];
        enum zmqnet_role role = other->member.role;
        facts.name_rank += role != ZMQNET_ROLE_NONE && strcmp(other->name, self->name) < 0;
        facts.down_voters_n += zn_raft_is_voter(role) && other != self && !other->is_up;
    }
    for (uint32_t i = 0; i < driver->cohort->n; i++) {
        if (i == driver->position)
            continue;
        if (driver->cohort->stages[i] < facts.siblings)
            facts.siblings = driver->cohort->stages[i];
        facts.has_failed_sibling |= driver->cohort->has_failed[i];
    }
    return facts;
}

static void send_step(struct zn_rollout_driver *driver)
{
    struct zn_rollout *rollout = &driver->rollout;
    if (!zn_rollout_take_step(rollout, &driver->step))
        return;
    const struct zn_own_append append = {
        .body = driver->step.bytes.data,
        .body_bytes = (uint32_t)driver->step.bytes.n,
        .authority = ZMQNET_AUTHORITY_TIMER,
        .timeout_us =
            rollout->sent == ZN_STEP_PUBLISH ? ZMQNET_TIMEOUT_MAX_MS * ZN_MS : ZN_STEP_TIMEOUT_US,
        .done = on_step_ended,
        .kind = ZN_COMPLETION_DIRECT,
        .arg = driver,
    };
    int rc = driver->step.has_failed ? ZMQNET_ENOMEM
                                     : zn_proposal_start_own(driver->options.raft->calls, &append);
    if (rc != 0)
        zn_rollout_step_ended(rollout, &(zmqnet_result){.status = rc});
}

static void prepare_job(struct zn_rollout_driver *driver, const struct zn_extension_facts *log)
{
    struct zn_rollout *rollout = &driver->rollout;
    struct job *job = &driver->job;
    if (driver->result && !zn_rollout_needs_result(rollout)) {
        job->kind = ZN_JOB_NONE;
        job->diff = driver->result;
        driver->result = NULL;
        driver->job_state = JOB_READY;
        return;
    }
    if (driver->rehearsal.state == REHEARSAL_WANTED) {
        driver->rehearsal.state = REHEARSAL_RUNNING;
        driver->rehearsal.migration.bytes_max = log->records_bytes_max;
        driver->job_state = JOB_READY;
        return;
    }
    job->kind = zn_rollout_take_job(rollout);
    if (job->kind == ZN_JOB_BACK_UP) {
        job->backup =
            (struct zn_backup_facts){.log_id = log->log_id,
                                     .applied_index = log->applied_index,
                                     .needed_bytes = zn_log_needed_bytes(driver->options.raft) +
                                                     zn_rollout_needed_bytes(rollout)};
        driver->job_state = JOB_READY;
    } else if (job->kind != ZN_JOB_NONE) {
        rollout->migration.time_us = log->time_us;
        rollout->migration.bytes_max = log->records_bytes_max;
        if (zn_reads_start(driver->options.raft->calls, CLONE_TIMEOUT_MS, on_read, driver,
                           ZN_COMPLETION_DIRECT, ZN_NO_CHARGE) == 0)
            driver->job_state = JOB_CLONING;
        else
            zn_rollout_job_ended(rollout, ZMQNET_CODE_NOT_YET, (struct zn_slice){0});
    }
}

/* The logger is the program's, so the caller does not hold the lock. */
static void log_change(struct zn_rollout_driver *driver, const struct zn_rollout_report *report)
{
    const struct zn_actor *actor = driver->options.raft->actor;
    enum zn_release_standing was = driver->logged.standing, is = report->standing;
    driver->logged = *report;
    if (is == was)
        return;
    if (is == ZN_STANDING_EXECUTING && was == ZN_STANDING_MIGRATING)
        zn_actor_log(actor, ZMQNET_LEVEL_WARN, "migration.done",
                     "the data now has version %" PRIu32, report->data_version);
    else if (is == ZN_STANDING_MIGRATING)
        zn_actor_log(actor, ZMQNET_LEVEL_WARN, "migration.started", "%s", report->why);
    else if (is == ZN_STANDING_FAILED && (report->is_fatal || report->retry_us == 0))
        zn_actor_log(actor, ZMQNET_LEVEL_ERROR, "migration.failed", "%s", report->why);
    else if (is == ZN_STANDING_FAILED)
        zn_actor_log(actor, ZMQNET_LEVEL_ERROR, "migration.failed",
                     "%s. This release tries again in %" PRIu64 " s", report->why,
                     (uint64_t)((report->retry_us + ZN_SECOND - 1) / ZN_SECOND));
    else if (is == ZN_STANDING_OUTDATED)
        zn_actor_log(actor, ZMQNET_LEVEL_WARN, "release.outdated", "%s", report->why);
    else if (is == ZN_STANDING_REFUSED)
        zn_actor_log(actor, ZMQNET_LEVEL_ERROR, "release.refused", "%s", report->why);
}

/* The clone shrinks while the staged records grow. But other threads allocate those records, so
 * glibc does not reuse the clone's pages for them, and the process would pay for both copies. */
static void return_freed_pages(struct zn_rollout_driver *driver, uint64_t now_us)
{
    if (driver->rollout.sent != ZN_STEP_PUBLISH || now_us < driver->next_trim_us)
        return;
    zn_memory_trim();
    /* The time of a trim grows with the heap, and the loop must mostly be free for the log. */
    driver->next_trim_us = now_us + TRIM_US + 10 * (zn_clock_us() - now_us);
}

static void take_turn(struct zn_rollout_driver *driver, const struct zn_extension_facts *log,
                      bool is_closing)
{
    struct zn_rollout *rollout = &driver->rollout;
    const struct zn_rollout_facts facts = gather_facts(driver, log, is_closing);
    zn_rollout_turn(rollout, &facts);
    driver->cohort->stages[driver->position] = rollout->stage;
    driver->cohort->has_failed[driver->position] = rollout->report.standing == ZN_STANDING_FAILED ||
                                                   rollout->report.standing == ZN_STANDING_REFUSED;
    driver->has_news = false;
    driver->next_turn_us = log->now_us + TURN_US;
    driver->was_closing = is_closing;
    if (driver->is_detached || atomic_load(&driver->options.raft->calls->is_closed))
        return;
    send_step(driver);
    return_freed_pages(driver, log->now_us);
    (void)zn_worker_take(&driver->worker);
    if (driver->job_state == JOB_IDLE && zn_worker_is_idle(&driver->worker))
        prepare_job(driver, log);
}

bool zn_rollout_driver_turn(struct zn_rollout_driver *driver,
                            const struct zn_extension_facts *facts, bool is_closing,
                            struct zn_extension_state *state)
{
    struct zn_rollout *rollout = &driver->rollout;
    zn_mutex_lock(&driver->lock);
    bool is_settled = rollout->report.standing == ZN_STANDING_EXECUTING && !driver->has_news &&
                      rollout->facts.term == facts->term && is_closing == driver->was_closing &&
                      (rollout->has_caught_up || !facts->is_caught_up) &&
                      facts->now_us < driver->next_turn_us;
    if (is_settled) {
        zn_mutex_unlock(&driver->lock);
        return false;
    }
    take_turn(driver, facts, is_closing);
    bool starts_job = driver->job_state == JOB_READY && !driver->is_detached;
    if (starts_job)
        driver->job_state = JOB_RUNNING;
    bool is_rehearsal = driver->rehearsal.state == REHEARSAL_RUNNING;
    const struct zn_rollout_report report = rollout->report;
    bool executes = report.standing == ZN_STANDING_EXECUTING;
    *state = (struct zn_extension_state){
        .preference = rollout->preference,
        .is_ready = report.is_ready,
        .causes = zn_standing_causes(report.standing),
        .executing_term = executes ? rollout->facts.term : 0,
    };
    bool has_attempt = rollout->attempt.term != 0;
    bool fails = report.is_fatal && !driver->has_failed && !driver->is_detached;
    zn_mutex_unlock(&driver->lock);

    if (starts_job)
        zn_worker_submit(&driver->worker, &driver->job.queued,
                         is_rehearsal ? run_rehearsal : run_job, driver);
    log_change(driver, &report);
    driver->has_failed |= fails;
    if (fails && driver->options.fail)
        driver->options.fail(report.why, driver->options.arg);
    return has_attempt;
}

/* ---- for the owner ---- */

static int open_backups(struct zn_rollout_driver *driver, struct zmqnet_diag *diag)
{
    const struct zn_actor *actor = driver->options.raft->actor;
    struct zmqnet_raft_options options = *actor->options;
    char dir[PATH_MAX + sizeof ZN_UPGRADES_DIR];
    if (zn_file_absolute(options.data_dir, dir) != 0)
        return zn_error_set_for_path(diag, ZMQNET_ESYSTEM, options.data_dir, ": %s",
                                     strerror(errno));
    stpcpy(strrchr(dir, '/') + 1, ZN_UPGRADES_DIR);
    options.backups = (struct zmqnet_backup_schedule){.dir = dir, .keep = BACKUPS_KEPT};
    return zn_backup_schedule_open(&driver->backups, actor->node, &options, diag);
}

int zn_rollout_driver_open(struct zn_rollout_driver **opened,
                           const struct zn_rollout_driver_options *options,
                           struct zmqnet_diag *diag)
{
    struct zn_rollout_driver *driver = calloc(1, sizeof *driver);
    struct cohort *cohort = options->sibling ? options->sibling->cohort : calloc(1, sizeof *cohort);
    if (!driver || !cohort || cohort->n == ZN_RAFT_LOGS_MAX) {
        free(driver);
        if (!options->sibling)
            free(cohort);
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    }
    zmqnet_node *node = options->raft->actor->node;
    *opened = driver;
    driver->options = *options;
    driver->fork_generation = zn_fork_generation();
    driver->cohort = cohort;
    driver->position = cohort->n++;
    cohort->refs++;
    snprintf(driver->member, sizeof driver->member, "%s", zmqnet_node_name(node));
    pthread_mutex_init(&driver->lock, NULL);
    zn_cond_init(&driver->changed);
    zn_worker_open(&driver->worker, zn_node_signal_mask(node), on_job_ended, driver);
    zn_rollout_open(&driver->rollout, options->core, driver->member);
    driver->rehearsal.migration.core = options->core;
    driver->rehearsal.migration.member = driver->member;
    const struct zn_release_options *release = &options->core->release.options;
    bool writes_backups = release->oldest_version < release->version && !release->skips_backup;
    int rc = writes_backups ? open_backups(driver, diag) : 0;
    if (rc != 0)
        zn_rollout_driver_close(opened);
    return rc;
}

void zn_rollout_driver_report(struct zn_rollout_driver *driver, struct zn_rollout_report *report)
{
    zn_mutex_lock(&driver->lock);
    *report = driver->rollout.report;
    zn_mutex_unlock(&driver->lock);
}

/* The caller holds the lock. Returns 0 once the rehearsal has ended, or the code of `diag`. */
static int await_rehearsal(struct zn_rollout_driver *driver, uint32_t version,
                           bool (*is_cancelled)(void *arg), void *arg, struct zmqnet_diag *diag)
{
    const struct rehearsal *rehearsal = &driver->rehearsal;
    struct zn_migration_watch watch = {0};
    char error[ZN_ROLLOUT_TEXT_BYTES] = "";
    for (uint64_t us = 0; rehearsal->state != REHEARSAL_NONE; us += REHEARSAL_POLL_US) {
        /* A log that has stopped starts no job, and must not prevent its own recovery. */
        if (rehearsal->state == REHEARSAL_WANTED && us >= REHEARSAL_START_US)
            return 0;
        zn_mutex_unlock(&driver->lock);
        bool must_end = is_cancelled(arg);
        zn_mutex_lock(&driver->lock);
        if (must_end || driver->is_detached)
            return zn_error_set(diag, ZMQNET_ECLOSED,
                                "the check has timed out, or was interrupted");
        if (error[0])
            return zn_error_set(diag, ZMQNET_ECONFIG, "%s", error);
        zn_cond_wait_for(&driver->changed, &driver->lock, REHEARSAL_POLL_US);
        zn_migration_watch(&rehearsal->migration, &watch, version, REHEARSAL_POLL_US, error);
    }
    if (rehearsal->has_passed)
        return 0;
    const struct zn_slice why = zn_writer_slice(&rehearsal->why);
    zn_error_set(diag, ZMQNET_ECONFIG, "%.*s", (int)why.n, why.n > 0 ? why.at : "");
    zn_make_printable(diag->text);
    return diag->code;
}

int zn_rollout_driver_rehearse(struct zn_rollout_driver *driver, const struct zn_tree *records,
                               uint32_t version, bool (*is_cancelled)(void *arg), void *arg,
                               struct zmqnet_diag *diag)
{
    struct rehearsal *rehearsal = &driver->rehearsal;
    const struct zn_release_options *release = &driver->options.core->release.options;
    if (version == 0 || (version == release->version && !release->compare))
        return 0;
    zn_mutex_lock(&driver->lock);
    /* Such a migration may never return, and the rehearsal would wait for its thread. */
    if (rehearsal->state != REHEARSAL_NONE || driver->rollout.job == ZN_JOB_MIGRATE) {
        zn_mutex_unlock(&driver->lock);
        return zn_error_set(diag, ZMQNET_ESTATE,
                            "another migration is still running at this machine");
    }
    rehearsal->state = REHEARSAL_WANTED;
    rehearsal->records = zn_tree_clone(records);
    rehearsal->needs_migration = version < release->version;
    rehearsal->migration.time_us = zn_clock_read_us(CLOCK_REALTIME);
    rehearsal->migration.version = 0;
    rehearsal->migration.draft.is_cancelled = false;
    announce_news(driver);
    int rc = await_rehearsal(driver, version, is_cancelled, arg, diag);
    rehearsal->migration.draft.is_cancelled = true;
    if (rehearsal->state == REHEARSAL_WANTED) {
        rehearsal->state = REHEARSAL_NONE;
        zn_tree_free(&rehearsal->records); /* quick, because the caller still shares all nodes */
    }
    zn_mutex_unlock(&driver->lock);
    return rc;
}

/* A child of fork() does not have the worker's thread, and the lock may be held for ever. */
static bool is_inherited(const struct zn_rollout_driver *driver)
{
    return driver->fork_generation != zn_fork_generation();
}

void zn_rollout_driver_detach(struct zn_rollout_driver *driver)
{
    if (is_inherited(driver))
        return;
    zn_mutex_lock(&driver->lock);
    bool was_detached = driver->is_detached;
    driver->is_detached = true;
    driver->rollout.migration.draft.is_cancelled = true;
    driver->rehearsal.migration.draft.is_cancelled = true;
    zn_mutex_unlock(&driver->lock);
    if (driver->backups && !was_detached)
        zn_backup_schedule_stop(driver->backups);
    zn_mutex_lock(&driver->lock);
    while (driver->job_state == JOB_RUNNING)
        zn_cond_wait(&driver->changed, &driver->lock);
    zn_mutex_unlock(&driver->lock);
}

void zn_rollout_driver_close(struct zn_rollout_driver **opened)
{
    struct zn_rollout_driver *driver = *opened;
    *opened = NULL;
    if (!driver || is_inherited(driver))
        return;
    zn_rollout_driver_detach(driver);
    zn_worker_join(&driver->worker);
    (void)zn_worker_take(&driver->worker);
    zn_worker_close(&driver->worker);
    if (driver->backups)
        zn_backup_schedule_free(driver->backups);
    if (--driver->cohort->refs == 0)
        free(driver->cohort);
    zn_rollout_close(&driver->rollout);
    zn_tree_free(&driver->job.records);
    zn_tree_diff_free(&driver->job.diff);
    zn_tree_diff_free(&driver->result);
    zn_tree_free(&driver->rehearsal.records);
    zn_bytes_free(&driver->rehearsal.why.bytes);
    zn_bytes_free(&driver->job.why.bytes);
    zn_bytes_free(&driver->encoded.bytes);
    zn_bytes_free(&driver->step.bytes);
    pthread_cond_destroy(&driver->changed);
    pthread_mutex_destroy(&driver->lock);
    free(driver);
}
