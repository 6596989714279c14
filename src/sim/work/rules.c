/* SPDX-License-Identifier: MIT */
#include "sim/work/rules.h"

#include <inttypes.h>
#include <stdio.h>

#include "sim/verdict.h"
#include "sim/work/stops.h"

/* The documented numbers. They are repeated here, so that a change of the core's is noticed. */
static constexpr uint64_t DEFAULT_ATTEMPTS = 110;
static constexpr uint64_t FAILURES_OF_FAILING = 5;
static constexpr uint64_t LOSSES_OF_SUSPECT = 2;
static constexpr uint64_t LOSSES_OF_CULPRIT = 5;
static constexpr uint64_t LOSSES_MAX = 9;
static constexpr uint32_t TIMER_MS = 5000;

static uint64_t now_us(const struct sim_execution *x) { return x->request.time_us; }

static uint64_t interval_us(void) { return sim_world.plan->periodic_ms * ZN_MS; }

static unsigned slot_of(const struct sim_execution *x, const struct sim_item *item)
{
    return (unsigned)(item - x->expected.at);
}

static const struct sim_item *actual_of(const struct sim_execution *x, const struct sim_item *item)
{
    return &x->actual.at[slot_of(x, item)];
}

/* ---- changes of one item ---- */

static void make_pending(struct sim_item *item)
{
    item->state = item->failures >= FAILURES_OF_FAILING ? ZN_ITEM_FAILING : ZN_ITEM_PENDING;
    if (item->losses >= LOSSES_OF_SUSPECT)
        item->state = ZN_ITEM_SUSPECT;
}

/* A timer for an absolute time is never due before that time. */
static void set_due(const struct sim_execution *x, struct sim_item *item, uint64_t due_us)
{
    item->due_us = sim_item_is_absolute(item) ? sim_max(due_us, item->planned_us) : due_us;
    item->set_us = now_us(x);
}

static void suspend(const struct sim_execution *x, struct sim_item *item)
{
    item->state = ZN_ITEM_SUSPENDED;
    item->due_us = item->set_us = now_us(x);
}

/* The core chooses the serial number, and the id of a timer without a key. */
static void add(struct sim_execution *x, struct sim_item *item, struct sim_item added)
{
    *item = added;
    const struct sim_item *actual = actual_of(x, item);
    item->exists = true;
    item->set_us = now_us(x);
    item->serial = actual->serial;
    if (item->id[0] == '\0')
        memcpy(item->id, actual->id, sizeof item->id);
    if (actual->exists && actual->serial <= x->before.ledger.last_serial)
        SIM_WORK_FAIL(x->log, "the new item %s has an old serial number", actual->id);
}

void sim_rules_end(struct sim_execution *x, struct sim_item *item)
{
    item->exists = false;
    if (item->function != SIM_TICK)
        sim_booking_put(x->txn, slot_of(x, item), nullptr);
}

void sim_rules_retry(const struct sim_execution *x, struct sim_item *item)
{
    item->failures = item->named_retries = item->losses = item->error_hash = 0;
    make_pending(item);
    set_due(x, item, now_us(x));
}

/* ---- the periodic command ---- */

/* A late run keeps the rhythm, unless it has missed a whole interval. */
static uint64_t next_run_us(const struct sim_execution *x, uint64_t planned_us)
{
    const bool is_in_rhythm = planned_us <= now_us(x) && now_us(x) < planned_us + interval_us();
    return (is_in_rhythm ? planned_us : now_us(x)) + interval_us();
}

static void add_periodic(struct sim_execution *x, uint64_t due_us)
{
    add(x, &x->expected.at[SIM_PERIODIC_SLOT],
        (struct sim_item){.id = "periodic:tick",
                          .function = SIM_TICK,
                          .state = ZN_ITEM_PENDING,
                          .planned_us = due_us,
                          .due_us = due_us});
}

static void declare_periodic(struct sim_execution *x, bool checks_schedule)
{
    struct sim_item *item = &x->expected.at[SIM_PERIODIC_SLOT];
    const uint64_t next_us = now_us(x) + interval_us();
    if (!item->exists) {
        add_periodic(x, next_us);
    } else if (checks_schedule && sim_item_is_pending(item) && item->losses == 0 &&
               item->planned_us > next_us) {
        item->planned_us = next_us;
        make_pending(item);
        set_due(x, item, next_us);
    }
}

/* ---- the end of an attempt ---- */

/* The next run of the periodic command takes the place of a later retry. */
static void retry_after(const struct sim_execution *x, struct sim_item *item, uint64_t pause_us)
{
    uint64_t due_us = now_us(x) + pause_us;
    if (item->function == SIM_TICK && next_run_us(x, item->planned_us) <= due_us)
        item->planned_us = due_us = next_run_us(x, item->planned_us);
    set_due(x, item, due_us);
}

/* The pause starts at a second, doubles with each failure that has named no delay, and is shortened
 * by up to a half. Returns the pause in that range which is closest to the core's choice. */
static uint64_t backoff_us(const struct sim_execution *x, const struct sim_item *item)
{
    uint64_t longest_us = ZN_SECOND;
    for (uint64_t n = item->failures - item->named_retries; n > 1; n--)
        longest_us = sim_min(2 * longest_us, SIM_BACKOFF_MAX_US);
    const uint64_t chosen_us = sim_max(actual_of(x, item)->due_us, now_us(x)) - now_us(x);
    return sim_min(sim_max(chosen_us, longest_us / 2), longest_us);
}

static void fail(const struct sim_execution *x, struct sim_item *item,
                 const struct zn_attempt_outcome *outcome)
{
    const uint32_t attempts = sim_functions[item->function].attempts;
    item->failures++;
    item->named_retries += outcome->retry_delay_us != 0;
    const bool is_exhausted = attempts != 0
                                  ? item->failures >= attempts
                                  : item->failures - item->named_retries >= DEFAULT_ATTEMPTS;
    if (item->function != SIM_TICK &&
        (is_exhausted || outcome->result == ZN_ATTEMPT_FAILED_FOR_GOOD)) {
        ZN_SOMETIMES(is_exhausted && attempts == 0, "a task uses up the default of its attempts");
        suspend(x, item);
        return;
    }
    make_pending(item);
    retry_after(x, item,
                outcome->retry_delay_us != 0 ? outcome->retry_delay_us : backoff_us(x, item));
}

static void settle(struct sim_execution *x, const struct sim_report *report)
{
    const struct zn_attempt_outcome *outcome = &report->outcome;
    struct sim_item *item = sim_items_find(&x->expected, report->claim.id);
    ZN_SOMETIMES(item && item->serial != report->claim.serial && outcome->result == ZN_ATTEMPT_DONE,
                 "a task succeeds after another task has taken its id");
    if (!item || item->serial != report->claim.serial)
        return;
    if (outcome->result == ZN_ATTEMPT_DONE) {
        sim_rules_end(x, item);
        return;
    }
    if (item->state != ZN_ITEM_RUNNING || item->term != report->claim.term ||
        item->failures != report->claim.failures) {
        /* The report of an earlier attempt shows only that its process has survived. */
        if (item->state != ZN_ITEM_SUSPENDED)
            item->losses = 0;
        if (item->state == ZN_ITEM_SUSPECT)
            make_pending(item);
        return;
    }
    if (outcome->result == ZN_ATTEMPT_CANCELLED) {
        make_pending(item);
        return;
    }
    struct zn_item_error error;
    if (outcome->error.n > 0)
        item->error_hash = zn_slice_hash(zn_item_error(&error, outcome->error));
    item->losses = 0;
    if (outcome->result != ZN_ATTEMPT_POSTPONED) {
        fail(x, item, outcome);
        return;
    }
    item->state = ZN_ITEM_WAITING;
    retry_after(x, item, SIM_POSTPONEMENT_US);
}

/* For a running item that the leader's scheduler does not hold. */
static void recover(const struct sim_execution *x, struct sim_item *item)
{
    if (item->term == x->request.term || item->term == x->before.ledger.excused_term) {
        make_pending(item);
        return;
    }
    sim_stops_check_loss(x, item->term);
    item->losses = sim_min(item->losses + 1, LOSSES_MAX);
    make_pending(item);
    if (item->losses >= LOSSES_OF_CULPRIT && item->function != SIM_TICK) {
        ZN_SOMETIMES(true, "an item is suspended because its attempts were lost");
        suspend(x, item);
    } else if (item->losses >= LOSSES_OF_CULPRIT) {
        set_due(x, item, now_us(x) + SIM_BACKOFF_MAX_US);
    } else if (sim_function_is_task(item->function) || item->losses >= LOSSES_OF_SUSPECT) {
        set_due(x, item, now_us(x) + (ZN_SECOND << (item->losses - 1)));
    }
}

/* ---- a dispatch ---- */

/* Each delay that began in the future starts again. The core chooses the items of each batch. */
static void sweep(struct sim_execution *x)
{
    SIM_EACH_ITEM (item, &x->expected) {
        const bool stays = sim_item_is_absolute(item) && item->due_us == item->planned_us;
        const bool may_wait =
            x->actual.ledger.is_sweeping &&
            (actual_of(x, item)->set_us == item->set_us ||
             (item->function == SIM_TICK && actual_of(x, item)->serial == item->serial));
        if (item->set_us <= now_us(x) || stays || may_wait)
            continue;
        if (item->function == SIM_TICK)
            sim_rules_end(x, item);
        else
            set_due(x, item, now_us(x) + sim_max(item->due_us, item->set_us) - item->set_us);
    }
}

/* What a dispatch may still claim. */
struct room {
    uint64_t slots[SIM_FUNCTIONS];
    bool takes_suspect;
};

static bool has_room(const struct room *room, const struct sim_item *item)
{
    return sim_item_is_pending(item) && room->slots[item->function] > 0 &&
           (item->state != ZN_ITEM_SUSPECT || room->takes_suspect);
}

/* All timers share one order. The tasks of each function have their own. */
static void check_turn(const struct sim_execution *x, const struct room *room,
                       const struct sim_item *claimed)
{
    SIM_EACH_ITEM (item, &x->expected) {
        const bool competes =
            sim_function_is_task(claimed->function)
                ? item->function == claimed->function && item->state != ZN_ITEM_SUSPECT
                : !sim_function_is_task(item->function);
        const bool is_earlier = item->due_us < claimed->due_us ||
                                (item->due_us == claimed->due_us && item->serial < claimed->serial);
        if (competes && is_earlier && has_room(room, item))
            SIM_WORK_FAIL(x->log, "claims %s before %s, which was due first", claimed->id,
                          item->id);
    }
}

static void claim(struct sim_execution *x, struct room *room, const struct zn_grant *grant)
{
    struct sim_item *item = sim_items_find(&x->expected, grant->claim.id);
    if (!item || !has_room(room, item))
        SIM_WORK_FAIL(x->log, "claims %.*s, which must be %s, after %" PRIu64 " failures",
                      ZN_SLICE_SHOWN(grant->claim.id),
                      item ? zn_item_state_name(item->state) : "gone", grant->claim.failures);
    if (item->due_us > now_us(x))
        SIM_WORK_FAIL(x->log, "claims %s %" PRIu64 " us early", item->id, item->due_us - now_us(x));
    check_turn(x, room, item);
    const struct zn_slice body = {(const char *)&item->ticket,
                                  sim_function_is_task(item->function) ? sizeof item->ticket : 0};
    if (grant->claim.serial != item->serial || grant->claim.term != x->request.term ||
        grant->claim.failures != item->failures || grant->function != item->function ||
        grant->is_suspect != (item->state == ZN_ITEM_SUSPECT) ||
        !zn_slice_equals(grant->body, body))
        SIM_WORK_FAIL(x->log, "the grant of %s differs from that item", item->id);
    room->slots[item->function]--;
    room->takes_suspect &= !grant->is_suspect;
    item->state = ZN_ITEM_RUNNING;
    item->term = x->request.term;
}

static void claim_all(struct sim_execution *x, const struct sim_dispatch *step)
{
    struct room room = {.takes_suspect = step->head.flags & ZN_STEP_TAKES_SUSPECT};
    if (!x->is_paused)
        memcpy(room.slots, step->slots, sizeof room.slots);
    struct zn_slice reply = x->reply;
    uint64_t next_us;
    if (!zn_slice_take_words(&reply, &next_us, 1))
        SIM_WORK_FAIL(x->log, "a dispatch has no reply");
    uint32_t grants_n = 0;
    bool has_suspect = false;
    for (struct zn_grant grant; zn_step_take_grant(&reply, &grant); grants_n++) {
        claim(x, &room, &grant);
        has_suspect |= grant.is_suspect;
    }
    const uint32_t batch_max = sim_world.plan->work_batch;
    if ((has_suspect && grants_n > 1) || (batch_max != 0 && grants_n > batch_max))
        SIM_WORK_FAIL(x->log, "claims %u items in one batch%s", grants_n,
                      has_suspect ? ", although one of them is a suspect" : "");
    if (x->actual.ledger.is_sweeping && next_us > now_us(x))
        SIM_WORK_FAIL(x->log, "a dispatch does not ask for the next batch of its sweep");
    SIM_EACH_ITEM (item, &x->expected) {
        const bool is_due = item->due_us <= now_us(x);
        if (has_room(&room, item) &&
            (next_us > sim_max(item->due_us, now_us(x)) || (is_due && grants_n == 0)))
            SIM_WORK_FAIL(x->log, "a dispatch overlooks %s", item->id);
    }
}

static void dispatch(struct sim_execution *x, const struct sim_dispatch *step)
{
    SIM_EACH_ITEM (item, &x->expected)
        if (item->state == ZN_ITEM_RUNNING && !zn_slice_has_word(step->held, item->serial))
            recover(x, item);
    if (step->head.flags & ZN_STEP_EXCUSES)
        x->expected.ledger.excused_term = x->request.term;
    sweep(x);
    if (interval_us() != 0)
        declare_periodic(x, step->head.flags & ZN_STEP_CHECKS_SCHEDULES);
    claim_all(x, step);
}

static bool take_report(struct zn_slice *in, struct sim_report *report)
{
    uint64_t words[3];
    if (!zn_step_take_claim(in, &report->claim) || !zn_slice_take_words(in, words, 3))
        return false;
    report->outcome =
        (struct zn_attempt_outcome){(enum zn_attempt_result)words[0], {}, words[1], words[2]};
    return zn_slice_take_sized(in, &report->outcome.error);
}

static bool take_room(struct zn_slice *in, struct sim_dispatch *step)
{
    uint64_t held_n;
    if (!zn_slice_take_words(in, &held_n, 1) || held_n > in->n / 8)
        return false;
    step->held = (struct zn_slice){in->at, 8 * (size_t)held_n};
    *in = zn_slice_after(*in, step->held.n);
    for (enum sim_function function = 0; function < SIM_FUNCTIONS; function++) {
        step->slots[function] = step->head.flags & ZN_STEP_TAKES_TIMERS ? UINT64_MAX : 0;
        if (sim_function_is_task(function) && !zn_slice_take_words(in, &step->slots[function], 1))
            return false;
    }
    return true;
}

const struct sim_dispatch *sim_dispatch_parse(const struct sim_host_log *log, struct zn_slice step)
{
    static struct sim_dispatch parsed;
    bool is_valid = zn_step_take_head(&step, &parsed.head) &&
                    zn_slice_take_words(&step, &parsed.reports_n, 1) &&
                    parsed.reports_n <= SIM_COUNT(parsed.reports);
    for (size_t i = 0; is_valid && i < parsed.reports_n; i++)
        is_valid = take_report(&step, &parsed.reports[i]);
    if (!is_valid || (parsed.head.kind == ZN_STEP_DISPATCH && !take_room(&step, &parsed)))
        SIM_WORK_FAIL(log, "a step is malformed");
    return &parsed;
}

/* ---- commands ---- */

/* The command has changed the bookings, and the items must follow. */
void sim_rules_command(struct sim_execution *x)
{
    for (unsigned slot = 0; slot < SIM_PERIODIC_SLOT; slot++) {
        struct sim_item *item = &x->expected.at[slot];
        struct sim_booking booking;
        if (!sim_booking_get(x->txn, slot, &booking)) {
            item->exists = false;
        } else if (!item->exists || sim_ticket_number(&item->ticket) != booking.number) {
            struct sim_item added = {
                .function = booking.function,
                .ticket = sim_ticket_of(x->log, SIM_TICKET_OF_ITEM, slot, booking.number),
                .state = ZN_ITEM_SUSPENDED,
                .failures = booking.failures,
                .planned_us = booking.absolute_us,
                .due_us =
                    booking.absolute_us != 0 ? booking.absolute_us : now_us(x) + booking.delay_us,
            };
            memcpy(added.id, booking.id, sizeof added.id);
            if (!booking.is_suspended)
                make_pending(&added);
            add(x, item, added);
        }
    }
}

/* A refusal ends a timer, unless it would undo the next timer of a chain. */
static enum zn_attempt_result result_of(const struct sim_command_run *command)
{
    if (!command->has_run)
        return ZN_ATTEMPT_CANCELLED;
    if (command->code == ZMQNET_CODE_NOT_YET)
        return ZN_ATTEMPT_POSTPONED;
    const bool breaks_chain =
        command->code > 0 && !command->commits_on_refusal && command->has_set_timer;
    const bool has_failed = command->code < 0 || command->code >= ZMQNET_CODE_FAILED;
    return has_failed || breaks_chain ? ZN_ATTEMPT_FAILED : ZN_ATTEMPT_DONE;
}

static void fire(struct sim_execution *x, const struct zn_item_claim *claim)
{
    struct sim_item *item = sim_items_find(&x->expected, claim->id);
    const bool may_run = item && item->serial == claim->serial && item->state == ZN_ITEM_RUNNING &&
                         claim->term == x->request.term && item->due_us <= now_us(x);
    const bool must_run = may_run && !x->declines_timers && x->request.timeout_ms >= TIMER_MS;
    if (x->command.has_run ? !may_run : must_run)
        SIM_WORK_FAIL(x->log, "the timer %.*s %s", ZN_SLICE_SHOWN(claim->id),
                      may_run ? "does not fire" : "fires, but it is not claimed, or not due");
    const enum zn_attempt_result result = result_of(&x->command);
    uint64_t replied = UINT64_MAX;
    if (!zn_slice_take_words(&(struct zn_slice){x->reply.at, x->reply.n}, &replied, 1) ||
        replied != result)
        SIM_WORK_FAIL(x->log, "the timer %.*s returns %d, and gets the result %" PRIu64 ", not %d",
                      ZN_SLICE_SHOWN(claim->id), x->command.code, replied, result);
    if (!item || result != ZN_ATTEMPT_DONE)
        return;
    if (item->function == SIM_TICK)
        add_periodic(x, next_run_us(x, item->planned_us));
    else if (x->command.code == 0 || x->command.commits_on_refusal)
        sim_rules_command(x);
    else
        sim_rules_end(x, item);
}

void sim_rules_step(struct sim_execution *x)
{
    const struct zn_slice body = {x->request.body, x->request.body_bytes};
    struct zn_slice rest = body;
    struct zn_step_head head;
    struct zn_item_claim claim;
    if (!zn_step_take_head(&rest, &head) || zn_step_is_of_rollout(head.kind))
        return;
    if (head.kind == ZN_STEP_FIRE && zn_step_take_claim(&rest, &claim)) {
        fire(x, &claim);
        return;
    }
    const struct sim_dispatch *step = sim_dispatch_parse(x->log, body);
    for (size_t i = 0; i < step->reports_n; i++)
        settle(x, &step->reports[i]);
    if (head.kind == ZN_STEP_DISPATCH && head.term == x->request.term)
        dispatch(x, step);
    else if (x->reply.n > 0)
        SIM_WORK_FAIL(x->log, "answers a dispatch of the term %" PRIu64, head.term);
}

/* ---- the comparison ---- */

static void compare(const struct sim_execution *x, const struct sim_item *expected,
                    const struct sim_item *actual)
{
    if (expected->exists != actual->exists)
        SIM_WORK_FAIL(x->log, "the item %s %s", actual->exists ? actual->id : expected->id,
                      actual->exists ? "exists, but it must be gone" : "is gone, but must exist");
    if (!actual->exists)
        return;
    if (strcmp(expected->id, actual->id) != 0 || expected->function != actual->function ||
        memcmp(&expected->ticket, &actual->ticket, sizeof actual->ticket) != 0)
        SIM_WORK_FAIL(x->log, "the item %s has another id, function or body", expected->id);
    if (expected->state != actual->state)
        SIM_WORK_FAIL(x->log,
                      "the item %s has the state '%c' instead of '%c', after %" PRIu64
                      " failures and %" PRIu64 " lost attempts",
                      actual->id, actual->state, expected->state, expected->failures,
                      expected->losses);
#define X(name)                                                                                    \
    if (expected->name != actual->name)                                                            \
        SIM_WORK_FAIL(x->log, "the item %s has " #name " = %" PRIu64 " instead of %" PRIu64,       \
                      actual->id, actual->name, expected->name);
    SIM_ITEM_NUMBERS(X)
#undef X
    if (expected->error_hash != actual->error_hash)
        SIM_WORK_FAIL(x->log, "the item %s has another error than its last attempt", actual->id);
    if (actual->serial > x->actual.ledger.last_serial)
        SIM_WORK_FAIL(x->log, "the serial number of %s will be used again", actual->id);
}

void sim_rules_compare(const struct sim_execution *x)
{
    for (unsigned slot = 0; slot < SIM_SLOTS; slot++)
        compare(x, &x->expected.at[slot], &x->actual.at[slot]);
    if (x->actual.ledger.excused_term != x->expected.ledger.excused_term)
        SIM_WORK_FAIL(x->log, "excuses the term %" PRIu64 " instead of %" PRIu64,
                      x->actual.ledger.excused_term, x->expected.ledger.excused_term);
}
