/* SPDX-License-Identifier: MIT */
#include "service/driver.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/errors.h"
#include "log/actor/schedule.h"
#include "log/calls/proposals.h"
#include "log/calls/reads.h"
#include "log/host/log.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/sigterm.h"
#include "service/core/census.h"
#include "service/rollout_driver.h"
#include "service/suspect.h"

#define CENSUS_US ZN_SECOND
#define STOP_US (10 * ZN_SECOND) /* longer than any drain, for a loop that no longer runs */
#define NOTES_MAX 20             /* that wait for their commit */

/* A signal handler cannot safely wake the loop, so the loop looks for SIGTERM while tasks run. */
#define SIGTERM_POLL_US (25 * ZN_MS)
#define SIGTERM_DELAY_MAX_US ZN_SECOND
#define INTERCEPT_US (100 * ZN_MS) /* between two checks of the program's handler */

/* A line for the log, which is written once its transaction has been applied. */
struct note {
    uint64_t index;
    enum zmqnet_level level;
    const char *id;
    char text[448];
};

struct zn_service_driver {
    struct zn_extension extension;
    struct zn_service_owner owner;
    zmqnet_raft *raft;                 /* NULL until it is attached */
    struct zn_rollout_driver *rollout; /* likewise */
    struct zn_suspect suspect;         /* constant once it is attached */

    /* These belong to the log's callbacks. */
    struct zn_core core;
    uint64_t executing_index;

    /* These belong to the loop. */
    struct zn_writer step;
    struct {
        bool is_held;
        uint64_t intercept_us; /* when to check the program's handler again */
        uint64_t seen_us;      /* when the pending signal was noticed, or 0 */
    } sigterm;
    uint64_t next_census_us, census_index;
    struct zn_census shown; /* `rows` points into it */
    struct zmqnet_function_status *rows;
    struct zn_rollout_report report; /* the last status points into it */

    atomic_bool is_closing; /* the owner has begun to stop */
    atomic_ullong copy_id;  /* the loop sets it before the replica can lead */

    pthread_mutex_t lock;   /* protects the remaining members */
    pthread_cond_t changed; /* there are orders, or the driver has stopped or is detached */
    struct zn_scheduler scheduler;
    bool is_stopped, is_detached;
    struct note notes[NOTES_MAX];
    uint32_t notes_n, dropped_notes_n;
    bool is_counting;       /* a read is taking the census, and owns `census` */
    bool has_fresh_census;  /* `census` is newer than `shown` */
    bool has_pending_items; /* so the census changes as time passes */
    bool is_paused_copy;    /* at the last census */
    struct zn_census census;
    uint64_t records_bytes_max; /* of the store, for the read that takes the census */
    struct zn_key_usage keys;   /* from the last census */
};

/* Gives the scheduler a turn. The caller holds the lock, so the node is still open. */
static void signal_loop(struct zn_service_driver *driver)
{
    if (driver->raft && !driver->is_detached && !zn_node_is_inherited(driver->raft->actor->node))
        zn_schedule_signal(driver->raft->actor);
}

/* A query has no time of its own. Only the leader knows the log's time. */
static uint64_t guess_time_us(struct zn_service_driver *driver)
{
    zn_mutex_lock(&driver->lock);
    uint64_t time_us = driver->scheduler.facts.time_us;
    zn_mutex_unlock(&driver->lock);
    uint64_t clock_us = zn_clock_read_us(CLOCK_REALTIME);
    return time_us > clock_us ? time_us : clock_us;
}

/* ---- the log's callbacks ---- */

static int on_execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                      size_t *reply_bytes, void *arg)
{
    struct zn_service_driver *driver = arg;
    driver->executing_index = request->index;
    driver->core.copy_id = atomic_load(&driver->copy_id);
    if (request->authority == ZMQNET_AUTHORITY_TIMER) {
        zn_mutex_lock(&driver->lock);
        driver->core.declines_timers =
            !zn_scheduler_takes_timers(&driver->scheduler) || zn_sigterm_is_pending();
        zn_mutex_unlock(&driver->lock);
        driver->core.publication = zn_rollout_driver_take_result(driver->rollout, request);
    }
    int code = zn_core_execute(&driver->core, request, txn, reply, reply_bytes);
    zn_tree_diff_free(&driver->core.publication);
    uint64_t due_us = driver->core.call.work.first_due_us;
    if (due_us != UINT64_MAX) { /* the loop has a turn after this round, so it needs no signal */
        zn_mutex_lock(&driver->lock);
        zn_scheduler_wake(&driver->scheduler, due_us);
        zn_mutex_unlock(&driver->lock);
    }
    return code;
}

static int on_query(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                    void *arg)
{
    struct zn_service_driver *driver = arg;
    uint64_t now_us = query->authority == ZMQNET_AUTHORITY_OPERATOR ? guess_time_us(driver) : 0;
    return zn_core_query(&driver->core, query, now_us, reply, reply_bytes);
}

static void on_applied(zmqnet_txn *txn, uint64_t index, uint64_t term, void *arg)
{
    zn_rollout_driver_observe(((struct zn_service_driver *)arg)->rollout, txn, index, term);
}

static bool admits(zmqnet_txn *txn, void *arg)
{
    return zn_core_admits(&((struct zn_service_driver *)arg)->core, txn);
}

static bool has_data(zmqnet_txn *txn, void *arg)
{
    const struct zn_store store = zn_core_store(&((struct zn_service_driver *)arg)->core, txn);
    return zn_census_finds_data(&store);
}

static int check_version(struct zn_service_driver *driver, uint32_t version,
                         struct zmqnet_diag *diag)
{
    const struct zn_release_options *release = &driver->core.release.options;
    if (version > release->version)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "its data has version %u, but this release runs only on version %u",
                            version, release->version);
    if (version != 0 && version < release->oldest_version)
        return zn_error_set(
            diag, ZMQNET_ECONFIG,
            "its data has version %u, but this release can migrate only from version %u", version,
            release->oldest_version);
    return 0;
}

static int check_backup(const char *path, bool (*is_cancelled)(void *arg), void *cancel_arg,
                        struct zmqnet_diag *diag, void *arg)
{
    struct zn_service_driver *driver = arg;
    struct zmqnet_diag why;
    zmqnet_backup *backup;
    int rc = zmqnet_backup_open(&backup, path, diag);
    if (rc != 0)
        return rc;
    const struct zn_store store = zn_core_store(&driver->core, backup->txn);
    uint32_t version = zn_core_manifest_version(&store);
    rc = check_version(driver, version, diag);
    if (rc == 0 && zn_rollout_driver_rehearse(driver->rollout, backup->txn->tree, version,
                                              is_cancelled, cancel_arg, &why) != 0)
        rc = zn_error_set(
            diag, why.code, "this release cannot use that data of %s: %.300s%s",
            driver->raft->actor->options->name, why.text,
            why.code == ZMQNET_ECONFIG ? "" : ". Nothing was changed. Repeat the call later");
    zmqnet_backup_close(&backup);
    return rc;
}

static void on_note(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    struct zn_service_driver *driver = arg;
    zn_mutex_lock(&driver->lock);
    /* Failures must not crowd out the rarer lines, such as those about an operator's changes. */
    bool is_frequent = strcmp(id, "work.failed") == 0 || strcmp(id, "work.refused") == 0 ||
                       strcmp(id, "work.suspended") == 0;
    if (driver->notes_n < (is_frequent ? NOTES_MAX / 2 : NOTES_MAX)) {
        struct note *note = &driver->notes[driver->notes_n++];
        *note = (struct note){.index = driver->executing_index, .level = level, .id = id};
        snprintf(note->text, sizeof note->text, "%s", text);
    } else {
        driver->dropped_notes_n++;
    }
    zn_mutex_unlock(&driver->lock);
}

static void on_census_read(int status, void *arg)
{
    struct zn_service_driver *driver = arg;
    const struct zn_store store =
        zn_core_store(&driver->core, status == 0 ? zn_log_txn(driver->raft) : NULL);
    const struct zn_key_table keys = {&store, &driver->core.release.limits, guess_time_us(driver)};
    bool is_taken =
        store.txn && zn_census_take(&driver->census, &store, &driver->core.release, keys.now_us);
    const struct zn_key_usage usage =
        is_taken ? zn_keys_usage(&keys, driver->records_bytes_max) : (struct zn_key_usage){};
    struct zn_work work = {.store = store, .copy_id = atomic_load(&driver->copy_id)};
    if (store.txn)
        zn_work_begin(&work);
    zn_mutex_lock(&driver->lock);
    if (store.txn)
        driver->is_paused_copy = zn_work_is_paused(&work);
    if (is_taken)
        driver->keys = usage;
    driver->is_counting = false;
    driver->has_fresh_census = is_taken;
    driver->has_pending_items = !is_taken || driver->census.n > 0 || usage.fitting_us != 0;
    zn_mutex_unlock(&driver->lock);
}

static void end_step(struct zn_service_driver *driver, struct zn_attempt *timer,
                     const zmqnet_result *result)
{
    zn_mutex_lock(&driver->lock);
    zn_scheduler_step_ended(&driver->scheduler, timer, result);
    zn_mutex_unlock(&driver->lock);
}

static void on_step_ended(const zmqnet_result *result, void *driver)
{
    end_step(driver, NULL, result);
}

static void on_timer_fired(const zmqnet_result *result, void *timer)
{
    char *scheduler = (char *)zn_scheduler_of(timer);
    end_step((void *)(scheduler - offsetof(struct zn_service_driver, scheduler)), timer, result);
}

/* ---- the loop, which holds the lock ---- */

/* No completion runs before the append has returned, so the lock may stay held. */
static void send_steps(struct zn_service_driver *driver)
{
    struct zn_attempt *timer = NULL;
    while (zn_scheduler_take_step(&driver->scheduler, &driver->step, &timer)) {
        const struct zn_own_append append = {
            .body = driver->step.bytes.data,
            .body_bytes = (uint32_t)driver->step.bytes.n,
            .authority = ZMQNET_AUTHORITY_TIMER,
            .timeout_us = ZN_STEP_TIMEOUT_US,
            .done = timer ? on_timer_fired : on_step_ended,
            .kind = ZN_COMPLETION_DIRECT,
            .arg = timer ? (void *)timer : driver,
        };
        int rc = driver->step.has_failed ? ZMQNET_ENOMEM
                                         : zn_proposal_start_own(driver->raft->calls, &append);
        if (rc != 0)
            zn_scheduler_step_ended(&driver->scheduler, timer, &(zmqnet_result){.status = rc});
    }
}

static bool has_tasks(const struct zn_release *release)
{
    for (uint32_t i = 0; i < release->functions_n; i++)
        if (release->functions[i].kind == ZMQNET_FUNCTION_TASK)
            return true;
    return false;
}

/* Holds SIGTERM back for as long as it would count against a task. */
static void follow_sigterm(struct zn_service_driver *driver, const struct zn_extension_facts *facts)
{
    if (!driver->scheduler.facts.has_sigterm)
        driver->sigterm.seen_us = 0;
    else if (driver->sigterm.seen_us == 0)
        driver->sigterm.seen_us = facts->now_us;
    bool is_overdue = driver->sigterm.seen_us != 0 &&
                      facts->now_us >= driver->sigterm.seen_us + SIGTERM_DELAY_MAX_US;
    bool holds = zn_scheduler_needs_excuse(&driver->scheduler) && !facts->is_stopping &&
                 !driver->is_detached && !is_overdue &&
                 zn_node_has_thread(driver->raft->actor->node) &&
                 (driver->sigterm.is_held || has_tasks(&driver->core.release));
    if (holds && facts->now_us >= driver->sigterm.intercept_us) {
        driver->sigterm.intercept_us = facts->now_us + INTERCEPT_US;
        zn_sigterm_intercept();
    }
    if (holds && !driver->sigterm.is_held)
        zn_sigterm_hold();
    if (!holds && driver->sigterm.is_held)
        zn_sigterm_release();
    driver->sigterm.is_held = holds;
}

/* Makes the last census the one that the status shows. */
static void show_census(struct zn_service_driver *driver)
{
    if (!driver->has_fresh_census)
        return;
    const struct zn_census old = driver->shown;
    driver->shown = driver->census;
    driver->census = old;
    driver->has_fresh_census = false;
}

static void start_census(struct zn_service_driver *driver, const struct zn_extension_facts *facts)
{
    bool may_have_changed =
        driver->has_pending_items || facts->applied_index != driver->census_index;
    if (facts->now_us < driver->next_census_us || !may_have_changed || driver->is_counting ||
        !facts->keeps_state || facts->is_stopping)
        return;
    show_census(driver);
    driver->next_census_us = facts->now_us + CENSUS_US;
    driver->census_index = facts->applied_index;
    driver->records_bytes_max = facts->records_bytes_max;
    driver->is_counting = zn_reads_start(driver->raft->calls, CENSUS_US / ZN_MS, on_census_read,
                                         driver, ZN_COMPLETION_DIRECT, ZN_NO_CHARGE) == 0;
    driver->has_pending_items = true;
}

/* The logger is the program's, and may call the driver. So the lock is released meanwhile. */
static void write_notes(struct zn_service_driver *driver, uint64_t applied_index)
{
    while (driver->notes_n > 0 && driver->notes[0].index <= applied_index) {
        const struct note note = driver->notes[0];
        uint32_t dropped_n = driver->dropped_notes_n;
        memmove(driver->notes, driver->notes + 1, --driver->notes_n * sizeof note);
        driver->dropped_notes_n = driver->notes_n > 0 ? dropped_n : 0;
        bool reports_dropped = dropped_n > 0 && driver->notes_n == 0;
        zn_mutex_unlock(&driver->lock);
        zn_actor_log(driver->raft->actor, note.level, note.id, "%s", note.text);
        if (reports_dropped)
            zn_actor_log(driver->raft->actor, ZMQNET_LEVEL_WARN, "work.omitted",
                         "%u further lines about timers and tasks were omitted. To list the work "
                         "that is failing or suspended, run: zmqnet work",
                         dropped_n);
        zn_mutex_lock(&driver->lock);
    }
}

static uint64_t on_turn(const struct zn_extension_facts *facts, struct zn_extension_state *state,
                        void *arg)
{
    struct zn_service_driver *driver = arg;
    struct zn_scheduler *scheduler = &driver->scheduler;
    atomic_store_explicit(&driver->copy_id, facts->copy_id, memory_order_release);
    bool has_attempt = zn_rollout_driver_turn(driver->rollout, facts, driver->is_closing, state);
    const struct zn_scheduler_facts seen = {
        .now_us = facts->now_us,
        .term = state->executing_term,
        .clock_us = facts->clock_us,
        .time_us = facts->term != 0 ? facts->time_us : 0,
        .has_sigterm = zn_sigterm_is_pending(),
    };
    zn_mutex_lock(&driver->lock);
    write_notes(driver, facts->applied_index);
    if (facts->is_stopping)
        zn_scheduler_begin_close(scheduler);
    zn_scheduler_turn(scheduler, &seen);
    if (!driver->is_detached && !atomic_load(&driver->raft->calls->is_closed))
        send_steps(driver);
    follow_sigterm(driver, facts);
    start_census(driver, facts);

    bool has_stopped = !driver->is_stopped && scheduler->is_closing &&
                       (facts->is_stopping || (zn_scheduler_is_drained(scheduler) && !has_attempt));
    driver->is_stopped |= has_stopped;
    bool wakes = (has_stopped || scheduler->orders_n > 0) && !driver->is_detached;
    uint64_t next_us = facts->is_stopping ? UINT64_MAX : zn_scheduler_next_us(scheduler);
    if (wakes)
        zn_cond_broadcast(&driver->changed);
    zn_mutex_unlock(&driver->lock);

    if (wakes && driver->owner.wake)
        driver->owner.wake(driver->owner.arg);
    return driver->sigterm.is_held ? zn_earlier(next_us, facts->now_us + SIGTERM_POLL_US) : next_us;
}

static bool may_hand_over(uint64_t now_us, void *arg)
{
    struct zn_service_driver *driver = arg;
    zn_mutex_lock(&driver->lock);
    bool is_drained = driver->is_detached || zn_scheduler_hand_over(&driver->scheduler, now_us);
    zn_mutex_unlock(&driver->lock);
    return is_drained;
}

/* ---- the status ---- */

static struct zmqnet_function_status row_of(const struct zn_function *function)
{
    static const char *const kinds[] = {"command", "query", "task"};
    return (struct zmqnet_function_status){.kind = kinds[function->kind], .name = function->name};
}

static void describe_rollout(struct zmqnet_raft_status *status,
                             const struct zn_rollout_report *report)
{
    status->standing = zn_standing_name(report->standing);
    status->standing_reason = report->why;
    status->data_version = report->data_version;
    status->release_version = report->release_version;
    status->migration_retry_us = report->retry_us;
    if (report->standing != ZN_STANDING_MIGRATING)
        return;
    status->migration_phase = zn_migration_phase_name(report->phase);
    status->migration = report->migration;
    status->migration_rows = report->rows_n;
}

static void describe(struct zmqnet_raft_status *status, void *arg)
{
    struct zn_service_driver *driver = arg;
    const struct zn_release *release = &driver->core.release;
    status->uses_core = true;
    status->crash_suspect = zn_suspect_text(&driver->suspect);
    zn_service_driver_report(driver, &driver->report);
    describe_rollout(status, &driver->report);
    zn_mutex_lock(&driver->lock);
    show_census(driver);
    status->paused = driver->owner.is_paused || driver->is_paused_copy;
    uint32_t counted_n = driver->raft->calls->view.keeps_state ? driver->shown.n : 0;
    if (driver->raft->calls->view.keeps_state) {
        status->keys_bytes = driver->keys.bytes;
        status->key_lifetime_us = driver->keys.lifetime_us;
        status->fitting_key_lifetime_us = driver->keys.fitting_us;
    }
    free(driver->rows);
    driver->rows = calloc(release->functions_n + counted_n + 1, sizeof *driver->rows);
    size_t n = release->functions_n;
    for (size_t i = 0; driver->rows && i < n; i++)
        driver->rows[i] = row_of(&release->functions[i]);
    for (uint32_t i = 0; driver->rows && i < counted_n; i++) {
        const struct zn_census_row *counted = &driver->shown.rows[i];
        const struct zn_function *task = NULL;
        if (counted->kind == ZN_WORK_TASK)
            task = zn_release_find_runnable(release, ZN_WORK_TASK, zn_slice_of(counted->function));
        struct zmqnet_function_status *row =
            &driver->rows[task ? zn_release_number(release, task) : n++];
        *row = counted->counts;
        row->kind = zn_work_kind_name(counted->kind);
        row->name = counted->function;
    }
    for (uint32_t i = 0; driver->rows && i < release->functions_n; i++) {
        const struct zn_function_counters *counters = &release->functions[i].counters;
        driver->rows[i].calls = atomic_load(&counters->calls);
        driver->rows[i].refusals = atomic_load(&counters->refusals);
        driver->rows[i].failures = atomic_load(&counters->failures);
        driver->rows[i].duration_us = atomic_load(&counters->duration_us);
        driver->rows[i].overdue = driver->scheduler.tasks[i].overdue_n;
    }
    zn_mutex_unlock(&driver->lock);
    status->functions = driver->rows;
    status->functions_n = driver->rows ? n : 0;
}

/* ---- for the owner ---- */

int zn_service_driver_open(struct zn_service_driver **opened,
                           const struct zmqnet_function *functions, size_t functions_n,
                           struct zmqnet_diag *diag)
{
    struct zn_service_driver *driver = *opened = calloc(1, sizeof *driver);
    if (!driver)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    pthread_mutex_init(&driver->lock, NULL);
    zn_cond_init(&driver->changed);
    int rc = zn_core_open(&driver->core, functions, functions_n, diag);
    if (rc == 0 && zn_scheduler_open(&driver->scheduler, &driver->core.release) != 0)
        rc = zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    if (rc != 0)
        zn_service_driver_close(opened);
    return rc;
}

struct zn_release *zn_service_driver_release(struct zn_service_driver *driver)
{
    return &driver->core.release;
}

int zn_service_driver_attach(struct zn_service_driver *driver, zmqnet_raft *raft,
                             struct zn_service_owner owner, struct zmqnet_diag *diag)
{
    const struct zmqnet_raft_options *options = raft->actor->options;
    if (!raft->group)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "the log %s is sharded, and timers, tasks and idempotency keys do not "
                            "support shards. Remove \"shards\" from the peers file",
                            options->name);
    if (!options->execute)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "timers, tasks and idempotency keys need `execute`, because they are "
                            "stored in the records of a service");
    struct zn_core *core = &driver->core;
    core->execute = options->execute;
    core->query = options->query;
    core->release.arg = options->arg;
    core->release.records_bytes_max = options->records_bytes_max;
    core->clock_us = zn_clock_us;
    core->stack_has_below = zn_stack_has_below;
    core->notes = (struct zn_notes){on_note, driver};
    zn_entropy(core->secret, sizeof core->secret);
    const struct zn_rollout_driver_options rollout = {
        .raft = raft,
        .core = core,
        .runner = owner.runner,
        .sibling = owner.sibling ? owner.sibling->rollout : NULL,
        .fail = owner.fail,
        .arg = owner.arg,
    };
    int rc = zn_rollout_driver_open(&driver->rollout, &rollout, diag);
    if (rc != 0)
        return rc;
    zn_suspect_open(&driver->suspect, raft->actor);
    core->running = driver->suspect.running;
    driver->raft = raft;
    driver->owner = owner;
    driver->extension = (struct zn_extension){
        .execute = on_execute,
        .query = on_query,
        .observe = on_applied,
        .admits = admits,
        .has_data = has_data,
        .check_backup = check_backup,
        .turn = on_turn,
        .may_hand_over = may_hand_over,
        .describe = describe,
        .arg = driver,
    };
    zn_log_extend(raft, &driver->extension);
    return 0;
}

void zn_service_driver_start_work(struct zn_service_driver *driver)
{
    zn_mutex_lock(&driver->lock);
    if (!driver->scheduler.is_started && !driver->owner.is_paused) {
        driver->scheduler.is_started = true;
        if (zn_node_runs(driver->raft->actor->node))
            signal_loop(driver);
    }
    zn_mutex_unlock(&driver->lock);
}

void zn_service_driver_report(struct zn_service_driver *driver, struct zn_rollout_report *report)
{
    *report = (struct zn_rollout_report){.standing = ZN_STANDING_STARTING};
    if (driver->rollout)
        zn_rollout_driver_report(driver->rollout, report);
}

bool zn_service_driver_take_order(struct zn_service_driver *driver, bool waits,
                                  struct zn_order *order)
{
    zn_mutex_lock(&driver->lock);
    while (waits && driver->scheduler.orders_n == 0 && !driver->is_detached)
        zn_cond_wait(&driver->changed, &driver->lock);
    bool is_taken =
        !driver->is_detached && zn_scheduler_take_order(&driver->scheduler, zn_clock_us(), order);
    zn_mutex_unlock(&driver->lock);
    return is_taken;
}

void zn_service_driver_finish(struct zn_service_driver *driver, uint64_t number,
                              const struct zn_attempt_outcome *outcome)
{
    zn_mutex_lock(&driver->lock);
    zn_scheduler_finish(&driver->scheduler, number, zn_clock_us(), outcome);
    signal_loop(driver);
    zn_mutex_unlock(&driver->lock);
}

void zn_service_driver_begin_stop(struct zn_service_driver *driver)
{
    driver->is_closing = true;
    zn_mutex_lock(&driver->lock);
    zn_scheduler_begin_close(&driver->scheduler);
    if (driver->raft && !driver->is_detached && zn_node_has_thread(driver->raft->actor->node))
        signal_loop(driver);
    else
        driver->is_stopped = true; /* nobody drives the loop while the caller waits */
    zn_mutex_unlock(&driver->lock);
}

bool zn_service_driver_await_stop(struct zn_service_driver *driver, bool waits)
{
    uint64_t end_us = zn_clock_us() + STOP_US;
    zn_mutex_lock(&driver->lock);
    for (uint64_t now_us; waits && !driver->is_stopped && (now_us = zn_clock_us()) < end_us;)
        zn_cond_wait_for(&driver->changed, &driver->lock, end_us - now_us);
    bool is_stopped = driver->is_stopped;
    zn_mutex_unlock(&driver->lock);
    return is_stopped;
}

void zn_service_driver_detach(struct zn_service_driver *driver)
{
    zn_mutex_lock(&driver->lock);
    driver->is_detached = driver->is_stopped = true;
    zn_cond_broadcast(&driver->changed);
    zn_mutex_unlock(&driver->lock);
    if (driver->rollout)
        zn_rollout_driver_detach(driver->rollout);
}

void zn_service_driver_close(struct zn_service_driver **opened)
{
    struct zn_service_driver *driver = *opened;
    if (!driver)
        return;
    if (driver->sigterm.is_held)
        zn_sigterm_release();
    if (driver->sigterm.intercept_us != 0)
        zn_sigterm_restore();
    zn_rollout_driver_close(&driver->rollout);
    zn_scheduler_close(&driver->scheduler);
    zn_core_close(&driver->core);
    zn_suspect_close(&driver->suspect);
    zn_census_free(&driver->census);
    zn_census_free(&driver->shown);
    zn_bytes_free(&driver->step.bytes);
    free(driver->rows);
    pthread_cond_destroy(&driver->changed);
    pthread_mutex_destroy(&driver->lock);
    free(driver);
    *opened = NULL;
}
