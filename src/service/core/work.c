/* SPDX-License-Identifier: MIT */
#include "service/core/work.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/simulation.h"

#define FAILURES_MAX 9999 /* the widths of their fields */
#define LOSSES_MAX 9
#define SHOWN_ID_BYTES 80

static uint64_t earlier(uint64_t a, uint64_t b) { return a < b ? a : b; }

static uint64_t later(uint64_t a, uint64_t b) { return a > b ? a : b; }

static uint64_t after(const struct zn_work *work, uint64_t delay_us)
{
    return earlier(work->now_us + earlier(delay_us, ZN_WORK_TIME_MAX_US), ZN_WORK_TIME_MAX_US);
}

void zn_work_note(const struct zn_work *work, enum zmqnet_level level, const char *id,
                  const char *format, ...)
{
    char text[512];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (work->notes->write)
        work->notes->write(level, id, text, work->notes->arg);
}

/* `what` completes the sentence. */
static void note_item(const struct zn_work *work, enum zmqnet_level level, const char *id,
                      const struct zn_item *item, const char *what, struct zn_slice why_json)
{
    zn_work_note(work, level, id, "the %s %.*s (%.*s) %s: %.*s", zn_work_kind_noun(item->kind),
                 ZN_SLICE_SHOWN(item->function), (int)earlier(item->id.n, SHOWN_ID_BYTES),
                 item->id.at, what, (int)why_json.n - 2, why_json.at + 1);
}

/* ---- the ledger ---- */

void zn_work_begin(struct zn_work *work)
{
    struct zn_ledger *ledger = &work->ledger;
    struct zn_store_key key;
    struct zn_slice value;
    *ledger = (struct zn_ledger){0};
    work->has_ledger_changed = false;
    zn_store_key(&work->store, &key, ZN_RECORD_LEDGER);
    if (!zn_store_get(&work->store, &key, &value))
        return;
    struct zn_slice header = zn_slice_take_until(&value, '\n');
    uint64_t is_held = 0, is_sweeping = 0;
    if (!zn_slice_take_field(&header, &ledger->last_serial))
        ledger->last_serial = 0;
    bool is_whole = zn_slice_take_field(&header, &ledger->latest_us) &&
                    zn_slice_take_field(&header, &ledger->excused_term) &&
                    zn_slice_take_field(&header, &is_held) &&
                    zn_slice_take_field(&header, &is_sweeping);
    if (!is_whole) /* release 0.4 stored only the serial, so its items need a sweep */
        ledger->latest_us = ZN_WORK_TIME_MAX_US;
    ledger->is_held = is_whole && is_held;
    ledger->is_sweeping = is_whole && is_sweeping;
    if (!zn_slice_take_field(&header, &ledger->resumed_copy))
        ledger->resumed_copy = 0;
    ledger->swept = value;
}

void zn_work_end(struct zn_work *work)
{
    const struct zn_ledger *ledger = &work->ledger;
    struct zn_writer *out = work->store.scratch;
    if (!work->has_ledger_changed)
        return;
    zn_writer_reset(out);
    zn_writer_add_field(out, ledger->last_serial, 16, ' ');
    zn_writer_add_field(out, ledger->latest_us, 16, ' ');
    zn_writer_add_field(out, ledger->excused_term, 16, ' ');
    zn_writer_add_field(out, ledger->is_held, 1, ' ');
    zn_writer_add_field(out, ledger->is_sweeping, 1, ledger->resumed_copy != 0 ? ' ' : '\n');
    if (ledger->resumed_copy != 0)
        zn_writer_add_field(out, ledger->resumed_copy, 1, '\n');
    zn_writer_add(out, ledger->swept);
    struct zn_store_key key;
    zn_store_key(&work->store, &key, ZN_RECORD_LEDGER);
    zn_store_put_scratch(&work->store, &key);
}

void zn_work_set_held(struct zn_work *work, bool is_held)
{
    work->has_ledger_changed |= work->ledger.is_held != is_held;
    work->ledger.is_held = is_held;
}

/* A field has too few digits for the whole id. */
static uint64_t copy_field(const struct zn_work *work) { return work->copy_id >> 16 | 1; }

bool zn_work_is_paused(const struct zn_work *work)
{
    return work->copy_id != 0 && work->ledger.resumed_copy != copy_field(work);
}

void zn_work_resume(struct zn_work *work)
{
    work->ledger.resumed_copy = copy_field(work);
    work->has_ledger_changed = true;
}

void zn_work_excuse(struct zn_work *work)
{
    work->has_ledger_changed |= work->ledger.excused_term != work->term;
    work->ledger.excused_term = work->term;
}

/* ---- writing items ---- */

static enum zn_item_state pending_state(const struct zn_item *item)
{
    if (item->losses >= ZN_LOSSES_OF_SUSPECT)
        return ZN_ITEM_SUSPECT;
    return item->failures >= ZN_FAILURES_OF_FAILING ? ZN_ITEM_FAILING : ZN_ITEM_PENDING;
}

/* For the state PENDING, it chooses the queue that suits the item's history. */
static void write_as(struct zn_work *work, struct zn_item *item, enum zn_item_state state)
{
    item->state = state == ZN_ITEM_PENDING ? pending_state(item) : state;
    zn_item_write(&work->store, item);
    if (state != ZN_ITEM_RUNNING && state != ZN_ITEM_SUSPENDED)
        work->first_due_us = earlier(work->first_due_us, item->due_us);
}

static void set_due(struct zn_work *work, struct zn_item *item, uint64_t due_us)
{
    item->due_us = due_us;
    item->set_us = work->now_us;
    work->has_ledger_changed |= work->ledger.latest_us < work->now_us;
    work->ledger.latest_us = later(work->ledger.latest_us, work->now_us);
}

static void move(struct zn_work *work, struct zn_item *item, enum zn_item_state state,
                 uint64_t due_us)
{
    zn_item_unqueue(&work->store, item);
    set_due(work, item, due_us);
    write_as(work, item, state);
}

/* Keeps the due time, and therefore the order of the timers. */
static void change_state(struct zn_work *work, struct zn_item *item, enum zn_item_state state)
{
    zn_item_unqueue(&work->store, item);
    write_as(work, item, state);
}

static void suspend(struct zn_work *work, struct zn_item *item)
{
    ZN_SOMETIMES(true, "an item of work is suspended");
    move(work, item, ZN_ITEM_SUSPENDED, work->now_us);
    note_item(work, ZMQNET_LEVEL_ERROR, "work.suspended", item, "is suspended", zn_item_why(item));
}

void zn_work_add(struct zn_work *work, struct zn_item *item)
{
    struct zn_item old;
    if (zn_item_find(&work->store, item->id, &old))
        zn_item_unqueue(&work->store, &old);
    item->serial = ++work->ledger.last_serial;
    work->has_ledger_changed = true;
    set_due(work, item, item->due_us);
    write_as(work, item, item->state);
}

void zn_work_retry(struct zn_work *work, struct zn_item *item)
{
    item->failures = item->named_retries = item->losses = 0;
    item->error_json = (struct zn_slice){0};
    uint64_t not_before_us = zn_item_is_absolute(item) ? item->planned_us : 0;
    move(work, item, ZN_ITEM_PENDING, later(work->now_us, not_before_us));
}

/* ---- periodic commands ---- */

/* Returns the time of the run after the one that was planned for `planned_us`. A periodic command
 * does not make up for missed runs. */
static uint64_t next_run_us(struct zn_work *work, const struct zn_function *function,
                            uint64_t planned_us)
{
    const struct zn_release *release = work->release;
    if (function->interval_us != 0) {
        uint64_t next_us = earlier(planned_us, work->now_us) + function->interval_us;
        return next_us > work->now_us ? earlier(next_us, ZN_WORK_TIME_MAX_US)
                                      : after(work, function->interval_us);
    }
    uint64_t next_us =
        release->next_time(zn_release_number(release, function), work->now_us, release->arg);
    if (next_us <= work->now_us)
        return after(work, release->limits.backoff_max_us);
    return earlier(next_us, ZN_WORK_TIME_MAX_US);
}

struct periodic_id {
    char text[sizeof ZN_PERIODIC_ID_PREFIX + ZN_FUNCTION_NAME_MAX];
};

static struct zn_slice periodic_id(struct periodic_id *id, const struct zn_function *function)
{
    stpcpy(stpcpy(id->text, ZN_PERIODIC_ID_PREFIX), function->name);
    return zn_slice_of(id->text);
}

static void add_periodic(struct zn_work *work, const struct zn_function *function, uint64_t due_us)
{
    struct periodic_id id;
    char call[ZN_FUNCTION_NAME_MAX + 32];
    snprintf(call, sizeof call, "{\"call\":\"%s\",\"args\":{}}", function->name);
    struct zn_item item = {
        .id = periodic_id(&id, function),
        .kind = ZN_WORK_PERIODIC,
        .function = zn_slice_of(function->name),
        .state = ZN_ITEM_PENDING,
        .due_us = due_us,
        .planned_us = due_us,
        .body = zn_slice_of(work->release->is_of_package ? call : function->name),
    };
    zn_work_add(work, &item);
}

static const struct zn_function *periodic_of(const struct zn_work *work, const struct zn_item *item)
{
    if (item->kind != ZN_WORK_PERIODIC)
        return NULL;
    return zn_release_find_runnable(work->release, item->kind, item->function);
}

void zn_work_finish(struct zn_work *work, const struct zn_item *item)
{
    const struct zn_function *periodic = periodic_of(work, item);
    zn_item_delete(&work->store, item);
    if (periodic)
        add_periodic(work, periodic, next_run_us(work, periodic, item->planned_us));
}

/* A longer interval does not move the run that is already planned. Otherwise frequent deploys could
 * postpone that run for ever. */
static void check_schedule(struct zn_work *work, const struct zn_function *function,
                           struct zn_item *item)
{
    if (item->state == ZN_ITEM_SUSPENDED) { /* by release 0.4 */
        zn_work_retry(work, item);
        return;
    }
    if (item->state == ZN_ITEM_RUNNING || item->planned_us <= work->now_us || item->losses > 0)
        return;
    uint64_t next_us = next_run_us(work, function, work->now_us);
    if (next_us < item->planned_us || (next_us > item->planned_us && function->interval_us == 0)) {
        item->planned_us = next_us;
        move(work, item, ZN_ITEM_PENDING, next_us);
    }
}

void zn_work_declare(struct zn_work *work, bool checks_schedules)
{
    for (uint32_t i = 0; i < work->release->functions_n; i++) {
        const struct zn_function *function = &work->release->functions[i];
        struct periodic_id id;
        struct zn_item item;
        if (!function->is_periodic)
            continue;
        if (!zn_item_find(&work->store, periodic_id(&id, function), &item))
            add_periodic(work, function, next_run_us(work, function, work->now_us));
        else if (checks_schedules)
            check_schedule(work, function, &item);
    }
}

/* ---- the end of an attempt ---- */

/* The pause doubles with each failure. It is shortened by up to a half, so that items that have
 * failed together do not retry together. The item's numbers serve as the source of that jitter,
 * which keeps a sandbox reproducible. */
static uint64_t backoff_us(const struct zn_work *work, const struct zn_item *item)
{
    uint64_t pause_us = ZN_SECOND << earlier(item->failures - item->named_retries - 1, 32);
    pause_us = earlier(pause_us, work->release->limits.backoff_max_us);
    uint64_t mixed = (item->serial * (FAILURES_MAX + 1) + item->failures) * 0x9e3779b97f4a7c15u;
    mixed = (mixed ^ mixed >> 32) * 0xd6e8feb86659fd93u;
    return pause_us - (mixed ^ mixed >> 32) % (pause_us / 2 + 1);
}

/* Rule 4: the next run of a periodic command takes the place of a later retry. */
static void retry_at(struct zn_work *work, struct zn_item *item, enum zn_item_state state,
                     uint64_t due_us)
{
    const struct zn_function *periodic = periodic_of(work, item);
    uint64_t next_us = periodic ? next_run_us(work, periodic, item->planned_us) : UINT64_MAX;
    if (next_us <= due_us)
        item->planned_us = due_us = next_us;
    if (zn_item_is_absolute(item))
        due_us = later(due_us, item->planned_us);
    move(work, item, state, due_us);
}

static void fail(struct zn_work *work, struct zn_item *item,
                 const struct zn_attempt_outcome *outcome)
{
    const struct zn_function *function = zn_release_find(work->release, item->function);
    uint64_t attempts = function ? function->attempts : ZN_WORK_ATTEMPTS;
    bool names_retry = outcome->retry_at_us != 0 || outcome->retry_delay_us != 0;
    uint64_t ordinary_n =
        earlier(item->failures - item->named_retries + !names_retry, FAILURES_MAX);
    item->failures = earlier(item->failures + 1, FAILURES_MAX);
    item->named_retries = item->failures - ordinary_n;
    /* The default stands for three days. A task that asks for short delays would use it up in
     * minutes, for example while a provider keeps answering with a Retry-After header. */
    bool is_exhausted = (attempts == ZN_WORK_ATTEMPTS ? ordinary_n : item->failures) >= attempts;
    bool is_final = outcome->result == ZN_ATTEMPT_FAILED_FOR_GOOD || is_exhausted;
    if (is_final && item->kind != ZN_WORK_PERIODIC)
        suspend(work, item);
    else if (outcome->retry_at_us != 0)
        retry_at(work, item, ZN_ITEM_PENDING,
                 later(earlier(outcome->retry_at_us, ZN_WORK_TIME_MAX_US), work->now_us));
    else if (outcome->retry_delay_us != 0)
        retry_at(work, item, ZN_ITEM_PENDING, after(work, outcome->retry_delay_us));
    else
        retry_at(work, item, ZN_ITEM_PENDING, after(work, backoff_us(work, item)));
}

/* Rule 3, for the report of a former leader. Its process did not die after all. */
static void clear_suspicion(struct zn_work *work, struct zn_item *item)
{
    if (item->losses == 0 || item->state == ZN_ITEM_SUSPENDED)
        return;
    ZN_SOMETIMES(true, "a former leader reports that a lost attempt has ended");
    item->losses = 0;
    change_state(work, item, item->state == ZN_ITEM_SUSPECT ? ZN_ITEM_PENDING : item->state);
}

void zn_work_settle(struct zn_work *work, const struct zn_item_claim *claim,
                    const struct zn_attempt_outcome *outcome)
{
    struct zn_item item;
    if (!zn_item_find(&work->store, claim->id, &item) || item.serial != claim->serial)
        return;
    if (outcome->result == ZN_ATTEMPT_DONE) {
        zn_item_delete(&work->store, &item);
        return;
    }
    if (item.state != ZN_ITEM_RUNNING || item.term != claim->term ||
        item.failures != claim->failures) {
        clear_suspicion(work, &item);
        return;
    }
    if (outcome->result == ZN_ATTEMPT_CANCELLED) {
        change_state(work, &item, ZN_ITEM_PENDING);
        return;
    }
    struct zn_item_error error;
    const struct zn_slice error_json = zn_item_error(&error, outcome->error);
    if (error_json.n > 0 && zn_txn_excess_bytes(work->store.txn) < ZN_CORE_RESERVE_BYTES)
        item.error_json = error_json;
    item.losses = 0;
    if (outcome->result == ZN_ATTEMPT_POSTPONED) {
        retry_at(work, &item, ZN_ITEM_WAITING, after(work, work->release->limits.postponement_us));
        return;
    }
    /* A package logs the failure of a task itself, but it does not know the id of a timer. */
    if ((!work->release->is_of_package || item.kind != ZN_WORK_TASK) && error_json.n > 0)
        note_item(work, ZMQNET_LEVEL_WARN, "work.failed", &item, "has failed", error_json);
    fail(work, &item, outcome);
}

void zn_work_recover(struct zn_work *work, struct zn_item *item)
{
    /* An item of the leader's own term was never started, because a reply was lost. */
    bool is_excused = item->term == work->term || item->term == work->ledger.excused_term;
    ZN_SOMETIMES(is_excused && item->term != work->term,
                 "the attempt of a former leader is excused");
    item->losses = earlier(item->losses + !is_excused, LOSSES_MAX);
    bool is_culprit = !is_excused && item->losses >= ZN_LOSSES_OF_CULPRIT;
    if (is_culprit && item->kind != ZN_WORK_PERIODIC) {
        suspend(work, item);
    } else if (is_culprit) {
        /* Even a short interval must leave the service running for most of the time. */
        uint64_t pause_us = ZN_MINUTE << (item->losses - ZN_LOSSES_OF_CULPRIT);
        move(work, item, ZN_ITEM_PENDING,
             after(work, earlier(pause_us, work->release->limits.backoff_max_us)));
    } else if (!is_excused &&
               (item->kind == ZN_WORK_TASK || item->losses >= ZN_LOSSES_OF_SUSPECT)) {
        /* A former leader that is still alive cancels its attempt during this pause. */
        uint64_t not_before_us = zn_item_is_absolute(item) ? item->planned_us : 0;
        uint64_t due_us = after(work, ZN_SECOND << (item->losses - 1));
        move(work, item, ZN_ITEM_PENDING, later(due_us, not_before_us));
    } else {
        change_state(work, item, ZN_ITEM_PENDING);
    }
}

void zn_work_claim(struct zn_work *work, struct zn_item *item)
{
    item->term = work->term;
    change_state(work, item, ZN_ITEM_RUNNING);
}

/* ---- rule 6 ---- */

/* Returns whether the item is a timer that stays although it was set in the future. */
static bool sweep_item(struct zn_work *work, struct zn_item *item)
{
    bool is_absolute = zn_item_is_absolute(item);
    if (item->set_us == 0) {
        /* Release 0.4 did not store the start of a delay, so a retry is simply due now. */
        if (item->due_us > work->now_us && item->planned_us == 0)
            move(work, item, item->state, work->now_us);
        return false;
    }
    if (item->set_us <= work->now_us)
        return false;
    if (is_absolute && item->due_us == item->planned_us)
        return true;
    ZN_SOMETIMES(true, "a delay from the future starts again");
    uint64_t due_us = after(work, item->due_us - earlier(item->set_us, item->due_us));
    if (item->kind == ZN_WORK_PERIODIC)
        zn_item_delete(&work->store, item); /* zn_work_declare() plans its next run */
    else
        move(work, item, item->state, is_absolute ? later(due_us, item->planned_us) : due_us);
    return false;
}

bool zn_work_sweep(struct zn_work *work)
{
    struct zn_ledger *ledger = &work->ledger;
    if (ledger->latest_us > work->now_us) {
        ledger->latest_us = work->now_us;
        ledger->is_sweeping = true;
        ledger->swept = (struct zn_slice){0};
    }
    if (!ledger->is_sweeping)
        return false;
    work->has_ledger_changed = true;
    uint32_t staying_n = 0;
    size_t bytes = 0;
    for (uint32_t n = 0; n < work->release->limits.scan_max && bytes < ZN_BATCH_BODY_BYTES; n++) {
        struct zn_item item;
        if (!zn_item_next(&work->store, "", ledger->swept, &item)) {
            ledger->is_sweeping = false;
            ledger->swept = (struct zn_slice){0};
            break;
        }
        ledger->swept = item.id;
        bytes += item.body.n;
        staying_n += sweep_item(work, &item);
    }
    if (staying_n > 0)
        zn_work_note(work, ZMQNET_LEVEL_WARN, "work.future",
                     "%" PRIu32 " timers were set for absolute times while the clock was in the "
                     "future, and keep those times. To list them, run: zmqnet work --state future",
                     staying_n);
    ZN_SOMETIMES(ledger->is_sweeping, "a sweep needs another batch");
    return ledger->is_sweeping;
}
