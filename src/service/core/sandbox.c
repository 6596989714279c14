/* SPDX-License-Identifier: MIT */
#include "service/core/sandbox.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/errors.h"

/* At one instant: how often work may add further work, and how many items it may add in all. */
#define GENERATIONS_MAX 10000
#define OFFSPRING_MAX 1000000
#define MEMBER "sandbox"
#define STAGED_ENTRY_BYTES (1u << 20)

void zn_sandbox_open(struct zn_sandbox *sandbox, uint64_t time_us, const zmqnet_txn *from)
{
    sandbox->quota.bytes_max = UINT64_MAX / 2;
    sandbox->time_us = time_us;
    sandbox->term = 1;
    zn_records_open(&sandbox->records, &sandbox->quota, ZMQNET_TXN_MAX);
    if (from)
        sandbox->records.now.published = zn_tree_clone(from->tree);
    sandbox->txn.tree = &sandbox->records.now.published;
    sandbox->txn.hides_reserved = sandbox->records.view.hides_reserved = true;
}

void zn_sandbox_close(struct zn_sandbox *sandbox)
{
    zn_txn_shrink(&sandbox->txn);
    zn_records_clear(&sandbox->records);
    zn_bytes_free(&sandbox->entry);
}

int zn_sandbox_join(struct zn_sandbox_release *release, struct zn_sandbox *sandbox)
{
    release->sandbox = sandbox;
    release->instant_us = UINT64_MAX;
    /* So no item is left running when a failure ends zn_sandbox_advance(). */
    release->core.release.limits.batch_max = 1;
    return zn_scheduler_open(&release->scheduler, &release->core.release);
}

void zn_sandbox_leave(struct zn_sandbox_release *release)
{
    zn_scheduler_close(&release->scheduler);
    zn_core_close(&release->core);
    zn_bytes_free(&release->step.bytes);
}

/* ---- calls ---- */

/* Takes the same path as an entry of a log. */
static zmqnet_result commit(struct zn_sandbox *sandbox, struct zn_effects effects)
{
    size_t bytes = zn_effects_bytes(&effects);
    sandbox->entry.n = 0;
    uint8_t *entry = zn_bytes_add(&sandbox->entry, bytes);
    if (entry)
        zn_effects_encode(&effects, entry);
    if (!zn_txn_undo_all(&sandbox->txn) || !entry || !zn_effects_decode(entry, bytes, &effects) ||
        zn_records_apply(&sandbox->records, &effects) != 0) {
        sandbox->txn.is_damaged = true;
        return (zmqnet_result){.status = ZMQNET_ENOMEM};
    }
    bool is_aborted = zn_error_is_abort(effects.outcome.code);
    return (zmqnet_result){
        .status = is_aborted ? effects.outcome.code : 0,
        .code = is_aborted ? 0 : effects.outcome.code,
        .reply = effects.outcome.reply,
        .reply_bytes = effects.outcome.reply_bytes,
    };
}

static zmqnet_result publish(struct zn_sandbox *sandbox)
{
    struct zn_effects entry = {0};
    while (!sandbox->txn.is_damaged && !(entry.flags & ZN_EFFECTS_LAST))
        sandbox->txn.is_damaged =
            !zn_tree_diff_take_entry(sandbox->txn.publication, STAGED_ENTRY_BYTES, &entry) ||
            zn_records_apply(&sandbox->records, &entry) != 0;
    zn_tree_diff_free(&sandbox->txn.publication);
    return (zmqnet_result){.status = sandbox->txn.is_damaged ? ZMQNET_ENOMEM : 0};
}

static int check_call(const struct zn_sandbox *sandbox, struct zn_slice body)
{
    if (sandbox->is_in_call)
        return ZMQNET_EDEADLK;
    if (sandbox->txn.is_damaged)
        return ZMQNET_ENOMEM;
    return body.n > ZMQNET_ENTRY_MAX ? ZMQNET_ETOOBIG : 0;
}

zmqnet_result zn_sandbox_execute(struct zn_sandbox_release *release, struct zn_slice body,
                                 enum zmqnet_authority authority)
{
    struct zn_sandbox *sandbox = release->sandbox;
    int rc = check_call(sandbox, body);
    if (rc != 0)
        return (zmqnet_result){.status = rc};
    const struct zmqnet_request request = {
        .body = body.n > 0 ? body.at : NULL,
        .body_bytes = body.n,
        .term = sandbox->term,
        .index = ++sandbox->index,
        .log_id = 1,
        .time_us = sandbox->time_us,
        .version = 1,
        .timeout_ms = ZMQNET_TIMEOUT_MAX_MS,
        .authority = authority,
    };
    const void *reply;
    size_t reply_bytes;
    sandbox->is_in_call = true;
    sandbox->txn.clock_us = sandbox->time_us;
    zn_txn_begin(&sandbox->txn, &sandbox->records.share);
    int code = zn_core_execute(&release->core, &request, &sandbox->txn, &reply, &reply_bytes);
    sandbox->is_in_call = false;
    zn_scheduler_wake(&release->scheduler, release->core.call.work.first_due_us);
    const struct zn_effects effects = zn_txn_end(&sandbox->txn, code, reply, reply_bytes);
    return sandbox->txn.publication ? publish(sandbox) : commit(sandbox, effects);
}

zmqnet_result zn_sandbox_query(struct zn_sandbox_release *release, struct zn_slice body,
                               enum zmqnet_authority authority)
{
    struct zn_sandbox *sandbox = release->sandbox;
    zmqnet_result result = {.status = check_call(sandbox, body)};
    if (result.status != 0)
        return result;
    const struct zmqnet_query query = {
        .body = body.n > 0 ? body.at : NULL,
        .body_bytes = body.n,
        .version = 1,
        .txn = &sandbox->records.view,
        .authority = authority,
    };
    /* The small batches are meant only for the scheduler. */
    struct zn_core_limits *limits = &release->core.release.limits;
    limits->batch_max = ZN_CORE_LIMITS.batch_max;
    sandbox->is_in_call = true;
    int code =
        zn_core_query(&release->core, &query, sandbox->time_us, &result.reply, &result.reply_bytes);
    sandbox->is_in_call = false;
    limits->batch_max = 1;
    result.status = code < 0 ? ZMQNET_EAPPLY : 0;
    result.code = code < 0 ? 0 : code;
    return result;
}

/* ---- deploys ---- */

static bool is_member(struct zn_slice name, const void *arg)
{
    (void)arg;
    return zn_slice_is(name, MEMBER);
}

static bool turn_rollout(struct zn_sandbox_release *release, struct zn_rollout *rollout)
{
    struct zn_sandbox *sandbox = release->sandbox;
    const struct zn_store store = zn_core_store(&release->core, &sandbox->records.view);
    zn_core_manifest_read(&release->core.manifest, &store);
    zn_core_manifest_encode(&release->core.manifest, &release->step);
    if (release->step.has_failed)
        return false;
    zn_rollout_show(rollout, &release->step);
    const struct zn_rollout_facts facts = {
        .now_us = 1,
        .term = sandbox->term,
        .has_log = true,
        .keeps_state = true,
        .is_caught_up = true,
        .is_full_member = true,
        .room_bytes = UINT64_MAX,
        .voters_n = 1,
        .is_member = is_member,
        .siblings = ZN_STAGE_DONE,
    };
    zn_rollout_turn(rollout, &facts);
    return true;
}

static void run_job(struct zn_sandbox_release *release, struct zn_rollout *rollout,
                    enum zn_job_kind job)
{
    struct zn_sandbox *sandbox = release->sandbox;
    const struct zn_tree records = zn_tree_clone(&sandbox->records.now.published);
    struct zn_writer *why = job == ZN_JOB_COMPARE ? &rollout->comparison.text : &release->step;
    int code;
    sandbox->is_in_call = true;
    if (job == ZN_JOB_COMPARE) {
        zn_migration_compare(rollout->release, records, &rollout->comparison);
        code = rollout->comparison.code;
    } else {
        rollout->migration.time_us = sandbox->time_us;
        rollout->migration.bytes_max = sandbox->quota.bytes_max;
        release->core.publication = zn_migration_run(&rollout->migration, records, why);
        code = release->core.publication ? 0 : ZMQNET_CODE_FAILED;
    }
    sandbox->is_in_call = false;
    zn_rollout_job_ended(rollout, code, zn_writer_slice(why));
}

/* Returns whether there was anything to do. */
static bool advance_rollout(struct zn_sandbox_release *release, struct zn_rollout *rollout)
{
    if (zn_rollout_take_step(rollout, &release->step)) {
        zmqnet_result result = {.status = ZMQNET_ENOMEM};
        if (!release->step.has_failed)
            result = zn_sandbox_execute(release, zn_writer_slice(&release->step),
                                        ZMQNET_AUTHORITY_TIMER);
        zn_rollout_step_ended(rollout, &result);
        return true;
    }
    enum zn_job_kind job = zn_rollout_take_job(rollout);
    if (job != ZN_JOB_NONE)
        run_job(release, rollout, job);
    return job != ZN_JOB_NONE;
}

void zn_sandbox_deploy(struct zn_sandbox_release *release, struct zn_rollout_report *report)
{
    struct zn_core *core = &release->core;
    *report = (struct zn_rollout_report){
        .standing = ZN_STANDING_STARTING,
        .why = "a command or a query is running, or memory is short",
    };
    struct zn_rollout *rollout = calloc(1, sizeof *rollout);
    if (!rollout || check_call(release->sandbox, (struct zn_slice){0}) != 0) {
        free(rollout);
        return;
    }
    core->release.options.skips_backup = true;
    core->release.limits.batch_max = ZN_CORE_LIMITS.batch_max;
    (void)zn_sandbox_execute(release, zn_slice_of("{\"admin\":\"retry\",\"ids\":[\"migration\"]}"),
                             ZMQNET_AUTHORITY_OPERATOR);
    zn_rollout_open(rollout, core, MEMBER);
    while (turn_rollout(release, rollout) && advance_rollout(release, rollout))
        continue;
    *report = rollout->report;
    core->release.limits.batch_max = 1;
    zn_tree_diff_free(&core->publication);
    zn_rollout_close(rollout);
    free(rollout);
}

/* ---- time ---- */

/* The scheduler's monotonic time is the sandbox's clock, but it must not be 0. */
static void turn(struct zn_sandbox_release *release)
{
    uint64_t time_us = release->sandbox->time_us;
    const struct zn_scheduler_facts facts = {.now_us = time_us + 1,
                                             .term = release->sandbox->term,
                                             .clock_us = time_us,
                                             .time_us = time_us};
    zn_scheduler_turn(&release->scheduler, &facts);
}

static void store_outcomes(struct zn_sandbox_release *release)
{
    struct zn_scheduler *scheduler = &release->scheduler;
    struct zn_attempt *timer = NULL;
    scheduler->is_started = false; /* so the step is a report, which claims nothing */
    turn(release);
    if (!zn_scheduler_take_step(scheduler, &release->step, &timer))
        return;
    zmqnet_result result = {.status = ZMQNET_ENOMEM};
    if (!release->step.has_failed)
        result =
            zn_sandbox_execute(release, zn_writer_slice(&release->step), ZMQNET_AUTHORITY_TIMER);
    zn_scheduler_step_ended(scheduler, timer, &result);
}

void zn_sandbox_finish(struct zn_sandbox_release *release, uint64_t number,
                       const struct zn_attempt_outcome *outcome)
{
    zn_scheduler_finish(&release->scheduler, number, release->sandbox->time_us + 1, outcome);
    store_outcomes(release);
}

/* An item belongs to a later generation than the items that existed when it was added. Call this
 * function after each dispatch that has granted an item. */
static bool is_endless(struct zn_sandbox_release *release, uint64_t serial)
{
    uint64_t last_serial = release->core.call.work.ledger.last_serial;
    if (release->instant_us != release->sandbox->time_us) {
        release->instant_us = release->sandbox->time_us;
        release->first_serial = release->last_serial = last_serial;
        release->generations_n = 0;
    } else if (serial > release->last_serial) {
        release->last_serial = last_serial;
        release->generations_n++;
    }
    return release->generations_n > GENERATIONS_MAX ||
           last_serial - release->first_serial > OFFSPRING_MAX;
}

/* Returns whether the result of a step FIRE is a failure, and then describes that failure. */
static bool has_timer_failed(const struct zn_sandbox_release *release, const zmqnet_result *result,
                             struct zn_sandbox_event *event)
{
    const struct zn_function *function = release->core.call.function;
    struct zn_slice why = {result->reply, result->reply_bytes};
    uint64_t outcome = ZN_ATTEMPT_FAILED;
    if (result->status == 0)
        (void)zn_slice_take_words(&why, &outcome, 1);
    if (outcome != ZN_ATTEMPT_FAILED || !function)
        return false;
    event->kind = ZN_SANDBOX_TIMER_FAILED;
    snprintf(event->text, sizeof event->text, "the %s %s: %.*s",
             zn_work_kind_noun(function->is_periodic ? ZN_WORK_PERIODIC : ZN_WORK_TIMER),
             function->name, (int)why.n, why.n > 0 ? why.at : "");
    return true;
}

/* Returns whether the step has caused an event. */
static bool run_step(struct zn_sandbox_release *release, struct zn_attempt *timer,
                     struct zn_sandbox_event *event)
{
    zmqnet_result result = {.status = ZMQNET_ENOMEM};
    if (!release->step.has_failed)
        result =
            zn_sandbox_execute(release, zn_writer_slice(&release->step), ZMQNET_AUTHORITY_TIMER);
    zn_scheduler_step_ended(&release->scheduler, timer, &result);
    if (timer && (result.status == 0 || zn_error_is_abort(result.status))) {
        bool has_failed = has_timer_failed(release, &result, event);
        if (has_failed)
            store_outcomes(release);
        return has_failed;
    }
    if (result.status != 0) {
        event->kind = ZN_SANDBOX_BROKEN;
        snprintf(event->text, sizeof event->text, "no timer or task can run: %s",
                 result.status == ZMQNET_EDEADLK ? "a command or a query is running"
                                                 : "out of memory");
        return true;
    }
    struct zn_slice reply = {result.reply, result.reply_bytes};
    struct zn_grant grant;
    uint64_t next_us;
    if (!zn_slice_take_words(&reply, &next_us, 1) || !zn_step_take_grant(&reply, &grant) ||
        !is_endless(release, grant.claim.serial))
        return false;
    release->instant_us = UINT64_MAX;
    event->kind = ZN_SANDBOX_ENDLESS;
    snprintf(event->text, sizeof event->text,
             "%s keeps adding work without a delay, so no time can pass",
             release->core.release.functions[grant.function].name);
    return true;
}

void zn_sandbox_advance(struct zn_sandbox_release *release, uint64_t end_us,
                        struct zn_sandbox_event *event)
{
    struct zn_scheduler *scheduler = &release->scheduler;
    /* Another release may have changed the work, and the schedules. */
    scheduler->is_started = scheduler->is_dispatch_due = true;
    scheduler->retry_us = 0;
    for (;;) {
        struct zn_attempt *timer = NULL;
        turn(release);
        if (zn_scheduler_take_order(scheduler, scheduler->facts.now_us, &event->order)) {
            event->kind = ZN_SANDBOX_TASK;
            return;
        }
        if (zn_scheduler_take_step(scheduler, &release->step, &timer)) {
            if (run_step(release, timer, event))
                return;
            continue;
        }
        uint64_t next_us = zn_scheduler_next_us(scheduler) - 1;
        if (next_us > end_us || next_us <= release->sandbox->time_us)
            break;
        release->sandbox->time_us = next_us;
    }
    if (end_us > release->sandbox->time_us)
        release->sandbox->time_us = end_us;
    release->instant_us = UINT64_MAX;
    event->kind = ZN_SANDBOX_ARRIVED;
}
