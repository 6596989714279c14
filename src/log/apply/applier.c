/* SPDX-License-Identifier: MIT */
#include "log/apply/applier.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/simulation.h"
#include "log/actor/schedule.h"
#include "log/apply/limits.h"
#include "log/calls/proposals.h"
#include "log/calls/reads.h"
#include "log/calls/result.h"
#include "log/calls/watches.h"
#include "log/protocols/limits.h"
#include "os/clock.h"
#include "raft/limits.h"

/* In a worker's thread. */
static void on_job_ended(void *actor) { zn_schedule_signal(actor); }

static void open_worker(struct zn_worker *worker, struct zn_actor *actor, struct zn_pool *pool)
{
    if (pool)
        zn_worker_open_in(worker, pool, on_job_ended, actor);
    else
        zn_worker_open(worker, zn_node_signal_mask(actor->node), on_job_ended, actor);
}

void zn_applier_open(struct zn_applier *applier, struct zn_actor *actor,
                     const struct zn_applier_options *options)
{
    applier->options = *options;
    applier->actor = actor;
    applier->capture.machine = &applier->machine;
    open_worker(&applier->worker, actor, options->pool);
    open_worker(&applier->capture.worker, actor, options->pool);
    actor->worker = &applier->worker;
}

/* ---- leadership ---- */

/* What the program should have been told last. */
static uint64_t due_term(const struct zn_applier *applier)
{
    uint64_t term = atomic_load(&applier->leader_term);
    bool has_applied_own_entry = applier->machine.applied_term == term;
    return has_applied_own_entry && applier->run.rc == 0 ? term : 0;
}

bool zn_applier_is_leadership_due(const struct zn_applier *applier)
{
    return due_term(applier) != applier->told_term;
}

/* ---- a run: in the loop or in the thread ---- */

static uint64_t applied_index(const struct zn_applier *applier)
{
    return zn_state_machine_applied_index(&applier->machine);
}

static bool is_batched(const struct zn_applier *applier)
{
    return atomic_load(&applier->batch_end_us) != 0;
}

/* Publishes which callback is about to run, so that the loop can report one that hangs. Returns
 * whether the run has time left. */
static bool announce(struct zn_applier *applier, const char *callback)
{
    const struct zn_applier_run *run = &applier->run;
    if (!run->is_in_thread)
        return true;
    atomic_store_explicit(&applier->callback, callback, memory_order_relaxed);
    if (is_batched(applier))
        return !ZN_BUGGIFY(SMALLEST_BATCH);
    uint64_t now_us = zn_clock_us();
    atomic_store_explicit(&applier->callback_us, now_us, memory_order_release);
    return now_us < run->slice_end_us && !ZN_BUGGIFY(SMALLEST_BATCH);
}

static void tell_leadership(struct zn_applier *applier)
{
    bool has_left_loop = applier->actor->options->apply_in_loop && applier->run.is_in_thread;
    if (has_left_loop || !zn_applier_is_leadership_due(applier))
        return;
    (void)announce(applier, "on_leadership");
    assert(zn_actor_is_in_callback(applier->actor));
    while (zn_applier_is_leadership_due(applier)) { /* it may change while the callback runs */
        uint64_t term = applier->told_term != 0 ? 0 : due_term(applier);
        if (term == applier->told_term)
            return;
        applier->told_term = term;
        applier->actor->options->on_leadership(term, applier->actor->options->arg);
    }
}

static void complete_proposal(struct zn_applier *applier, struct zn_committed_entry *entry,
                              const zmqnet_result *result)
{
    if (!atomic_load_explicit(&entry->proposal, memory_order_relaxed))
        return;
    struct zn_proposal *proposal = atomic_exchange(&entry->proposal, NULL);
    if (!proposal)
        return;
    if (proposal->kind == ZN_COMPLETION_CALLBACK)
        (void)announce(applier, "done");
    entry->is_answered = result->status != ZMQNET_EUNKNOWN;
    /* By now the status shows the entry, so its caller cannot find it missing there. */
    zn_proposal_complete(proposal, result);
    tell_leadership(applier);
}

/* Applies entries until the time slice is used up; at least one if `must_progress`. */
static void apply_entries(struct zn_applier *applier, bool must_progress)
{
    struct zn_applier_run *run = &applier->run;
    if (run->entries_n == 0)
        return;
    uint64_t start_us = zn_clock_us();
    while (run->applied_n < run->entries_n && (announce(applier, "apply") || must_progress)) {
        struct zn_committed_entry *entry = &applier->queue[run->applied_n];
        const struct zn_raft_entry committed = {entry->term, entry->command, entry->time_us};
        zmqnet_result result;
        must_progress = false;
        run->rc = zn_state_machine_apply(&applier->machine, applier->first_index + run->applied_n,
                                         &committed, &result);
        tell_leadership(applier);
        if (run->rc != 0)
            break;
        entry->checksum = applier->machine.checksum;
        run->applied_n++;
        complete_proposal(applier, entry, &result);
    }
    run->apply_us = zn_clock_us() - start_us;
}

/* The store has writes of the round until its end, so no other callback may run in between. */
static void run_round(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    struct zn_round *round = run->plan.round;
    uint64_t start_us = zn_clock_us();
    uint64_t now_us = start_us;
    const struct zn_round_request *request;
    while (run->rc == 0 && now_us < start_us + round->slice_us &&
           (request = zn_round_take_request(round)) != NULL) {
        atomic_store_explicit(&applier->patience_us, request->abandoned_us, memory_order_relaxed);
        atomic_store_explicit(&applier->callback_us, now_us, memory_order_release);
        run->rc = zn_round_execute(round, &applier->machine, request, now_us);
        run->executed_n++;
        now_us = ZN_BUGGIFY(SMALLEST_BATCH) ? UINT64_MAX : zn_clock_us();
    }
    if (zn_round_end(round) != 0)
        run->rc = ZMQNET_ENOMEM;
    run->apply_us = zn_clock_us() - start_us;
    atomic_store_explicit(&applier->callback_us, 0, memory_order_relaxed);
    atomic_store_explicit(&applier->patience_us, 0, memory_order_release);
}

static void call_on_event(const struct zn_applier *applier, const struct zn_raft_event *event)
{
    assert(zn_actor_is_in_callback(applier->actor));
    const struct zmqnet_raft_event shown = {
        .kind = event->kind,
        .fatal = event->is_fatal,
        .index = event->index,
        .text = event->text,
        .log = event->log,
    };
    const struct zn_events *events = applier->options.events;
    if (events->on_event)
        events->on_event(&shown, events->arg);
}

zmqnet_txn *zn_applier_txn(struct zn_applier *applier)
{
    if (!zn_actor_is_in_callback(applier->actor) || !applier->run.plan.is_state_whole)
        return NULL;
    return zn_state_machine_txn(&applier->machine);
}

/* ---- the runner ---- */

struct hand_off {
    struct zn_applier *applier;
    void (*rest)(struct zn_applier *applier);
    uint64_t begun_us;
};

/* Whether the run must go to the runner before it calls `execute`, `query` or `apply`. */
static bool needs_runner(const struct zn_applier *applier)
{
    const struct zn_runner_hook *runner = applier->options.runner;
    return runner && runner->run && applier->run.is_in_thread && !applier->run.is_in_runner;
}

/* In the runner's thread, which stands in for the applier's thread. */
static void continue_in_runner(void *arg)
{
    const struct hand_off *hand_off = arg;
    struct zn_applier *applier = hand_off->applier;
    struct zn_applier_run *run = &applier->run;
    uint64_t now_us = zn_clock_us();
    run->waited_us = now_us - hand_off->begun_us;
    run->slice_end_us = now_us + ZN_APPLIER_SLICE_US;
    ZN_SOMETIMES(run->waited_us > ZN_APPLIER_SLICE_US, "a run waits a whole slice for its runner");

    const void *outer_worker = zn_this_thread.worker;
    zn_this_thread.worker = &applier->worker;
    struct zn_callback_frame frame;
    zn_actor_enter_callback(applier->actor, &frame);
    hand_off->rest(applier);
    zn_actor_leave_callback(&frame);
    zn_this_thread.worker = outer_worker;
}

/* Lets the runner call `rest`, which must finish the run. The loop blames the wait on `callback`,
 * so a runner that hangs has the same effects as a callback that hangs. */
static void hand_to_runner(struct zn_applier *applier, const char *callback,
                           void (*rest)(struct zn_applier *applier))
{
    const struct zn_runner_hook *runner = applier->options.runner;
    struct hand_off hand_off = {applier, rest, zn_clock_us()};
    (void)announce(applier, callback);
    applier->run.is_in_runner = true;
    runner->run(continue_in_runner, &hand_off, runner->arg);
    applier->run.is_in_runner = false;
}

/* ---- the parts of ZN_RUN_CALLBACKS, from the last to the first; each continues the run ---- */

static void run_watches(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    if (run->rc == 0 && needs_runner(applier) &&
        zn_watches_calls_query(run->watches, applier->machine.version, zn_applier_txn(applier))) {
        hand_to_runner(applier, "query", run_watches);
        return;
    }
    for (struct zn_watch *watch = run->watches; watch && run->rc == 0;) {
        (void)announce(applier, "query");
        watch = zn_watches_run(applier->options.calls, watch, applied_index(applier),
                               applier->machine.version, zn_applier_txn(applier));
        tell_leadership(applier);
    }
}

/* When time is short, reads and entries take turns, and watches get a run of their own. */
static bool is_for_watches(const struct zn_applier_run *run)
{
    return run->were_watches_skipped && run->watches;
}

static bool skips_reads(const struct zn_applier_run *run)
{
    return is_for_watches(run) ||
           (run->are_entries_first && (run->entries_n > 0 || run->plan.round));
}

/* Whether any entry of the run is for the program's `apply`. */
static bool calls_apply(const struct zn_applier *applier)
{
    if (applier->machine.program.is_transactional)
        return false;
    for (uint32_t i = 0; i < applier->run.entries_n; i++) {
        const struct zn_raft_command *command = applier->queue[i].command;
        if (command && !zn_raft_is_configuration(command))
            return true;
    }
    return false;
}

static void run_from_entries(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    if (is_for_watches(run)) {
        run->were_watches_skipped = false;
        run_watches(applier);
        return;
    }
    if (needs_runner(applier) && calls_apply(applier)) {
        hand_to_runner(applier, "apply", run_from_entries);
        return;
    }
    apply_entries(applier, run->must_progress);
    run->are_entries_first = run->entries_n > 0 && run->applied_n == 0;
    run->were_watches_skipped = run->watches && !announce(applier, "query");
    if (!run->were_watches_skipped)
        run_watches(applier);
}

static void run_from_round(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    bool may_begin = announce(applier, "execute") || run->must_progress;
    if (may_begin && needs_runner(applier)) {
        /* The wait counts as a part of the first transaction. run_round() resets the patience. */
        atomic_store(&applier->patience_us, run->plan.round->requests[0].abandoned_us);
        hand_to_runner(applier, "execute", run_round);
    } else if (may_begin) {
        run_round(applier);
    }
    run->are_entries_first = run->executed_n == 0;
}

static void run_from_reads(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    while (run->reads) {
        bool has_time = announce(applier, "query");
        if (zn_reads_is_success(run->reads)) {
            if (skips_reads(run) || (!has_time && !run->must_progress))
                break;
            if (needs_runner(applier) && zn_reads_calls_query(run->reads)) {
                hand_to_runner(applier, "query", run_from_reads);
                return;
            }
            run->must_progress = false;
        }
        zn_reads_complete_first(&run->reads);
        tell_leadership(applier);
    }
    if (run->plan.round)
        run_from_round(applier);
    else
        run_from_entries(applier);
}

static void run_callbacks(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    if (run->event.kind != 0) {
        (void)announce(applier, "on_event");
        call_on_event(applier, &run->event);
        tell_leadership(applier);
    }
    while (run->ended) {
        (void)announce(applier, "done");
        zn_proposals_complete_first(&run->ended);
        tell_leadership(applier);
    }
    run->must_progress = true;
    run->waited_us = 0;
    run_from_reads(applier);
}

/* ---- the other kinds of runs ---- */

static void load_snapshot(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    run->rc = run->plan.open_rc;
    if (run->rc != 0)
        return;
    (void)announce(applier, "load");
    run->rc = zn_state_machine_load(&applier->machine, &run->plan.snapshot, run->plan.must_replace,
                                    &run->fault);
}

static void apply_tail(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    (void)announce(applier, "apply");
    do {
        run->rc = zn_state_machine_apply_tail(&applier->machine, &run->fault);
    } while (run->rc == 0 && zn_state_machine_has_tail(&applier->machine) &&
             announce(applier, "apply"));
}

static void show_extension(struct zn_applier *applier)
{
    const struct zn_applier_run *run = &applier->run;
    const struct zn_extension *extension = applier->actor->extension;
    struct zn_state_machine *machine = &applier->machine;
    bool has_loaded =
        (run->plan.kind == ZN_RUN_LOAD_SNAPSHOT || run->plan.kind == ZN_RUN_APPLY_TAIL) &&
        run->rc == 0 && !zn_state_machine_has_tail(machine);
    bool has_applied = run->plan.kind == ZN_RUN_CALLBACKS && run->applied_n > 0;
    if (extension && (has_loaded || has_applied))
        extension->observe(&machine->records.view, applied_index(applier), machine->applied_term,
                           extension->arg);
}

static void do_run(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    if (run->is_in_thread)
        run->slice_end_us = zn_clock_us() + ZN_APPLIER_SLICE_US;
    struct zn_callback_frame frame;
    zn_actor_enter_callback(applier->actor, &frame);
    tell_leadership(applier);
    switch (run->plan.kind) {
    case ZN_RUN_CALLBACKS: run_callbacks(applier); break;
    case ZN_RUN_TAKE_SNAPSHOT:
        (void)announce(applier, applier->actor->options->sync ? "sync" : "save_begin");
        zn_capture_state(&applier->capture);
        break;
    case ZN_RUN_LOAD_SNAPSHOT: load_snapshot(applier); break;
    case ZN_RUN_APPLY_TAIL: apply_tail(applier); break;
    case ZN_RUN_LAST_SYNC:
        (void)announce(applier, "sync");
        run->rc = applier->actor->options->sync(&(struct zmqnet_position){0},
                                                applier->actor->options->arg);
        break;
    }
    show_extension(applier);
    zn_actor_leave_callback(&frame);
    atomic_store_explicit(&applier->callback_us, 0, memory_order_relaxed);
}

/* ---- in the loop: batches ---- */

static void begin_batch_if_quick(struct zn_applier *applier)
{
    if (applier->run.entries_n < ZN_APPLIER_BATCH_ENTRIES_MIN || !applier->run.plan.is_quick)
        return;
    atomic_store(&applier->callback, "apply"); /* in case the thread starts late */
    atomic_store(&applier->batch_end_us, zn_clock_us() + ZN_APPLIER_SLICE_US);
    zn_proposals_begin_batch(applier->options.calls);
}

static void end_batch(struct zn_applier *applier)
{
    if (!is_batched(applier))
        return;
    atomic_store(&applier->batch_end_us, 0);
    zn_proposals_end_batch(applier->options.calls);
}

/* ---- in the loop: the end of a run ---- */

/* Takes the applied entries off the queue, and gives the proposals of the others back. */
static void dequeue(struct zn_applier *applier)
{
    const struct zn_applier_run *run = &applier->run;
    assert(run->entries_n == applier->queued_n);
    for (uint32_t i = 0; i < run->applied_n; i++) {
        struct zn_committed_entry *entry = &applier->queue[i];
        if (entry->is_answered)
            zn_proposals_confirm(&applier->options.calls->proposals, entry->command->id);
        entry->is_answered = false;
        zn_raft_command_drop(&entry->command);
    }
    for (uint32_t i = run->applied_n; i < run->entries_n; i++) {
        struct zn_committed_entry *entry = &applier->queue[i];
        struct zn_proposal *proposal = atomic_exchange(&entry->proposal, NULL);
        if (proposal)
            zn_proposals_put_back(proposal);
        applier->queue[i - run->applied_n].term = entry->term;
        applier->queue[i - run->applied_n].command = entry->command;
        applier->queue[i - run->applied_n].time_us = entry->time_us;
    }
    applier->first_index += run->applied_n;
    applier->queued_n -= run->applied_n;
}

static void end_run(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    applier->is_running = false;
    applier->capture.has_forked = false;
    /* zn_applier_poll() may have set it just after the run. */
    atomic_store_explicit(&applier->callback_us, 0, memory_order_relaxed);
    if (applier->options.ended)
        applier->options.ended(applier->options.arg, run);
    if (run->entries_n > 0)
        dequeue(applier);
    run->entries_n = 0;
    if (run->watches)
        zn_watches_end_run(applier->options.calls, run->watches);
    run->watches = NULL;
    end_batch(applier); /* last, so that its appends confirm the results of this run */
}

static void end_finished_run(struct zn_applier *applier)
{
    while (zn_worker_take(&applier->worker))
        if (applier->is_running) /* otherwise drain() has ended the run */
            end_run(applier);
}

void zn_applier_poll(struct zn_applier *applier)
{
    end_finished_run(applier);
    if (applier->capture.has_forked)
        end_run(applier);
    if (!is_batched(applier) || applier->actor->now_us < atomic_load(&applier->batch_end_us))
        return;
    ZN_SOMETIMES(true, "a batched run outlasts its slice");
    /* For the running callback, which has not noted when it began. */
    atomic_store(&applier->callback_us, applier->actor->now_us);
    end_batch(applier);
}

/* ---- in the loop: what is due ---- */

bool zn_applier_enqueue(struct zn_applier *applier, uint64_t first_index,
                        const struct zn_raft_entry *entries, uint32_t entries_n)
{
    assert(applier->queued_n == 0);
    assert(0 < entries_n && entries_n <= ZN_RAFT_MESSAGE_ENTRIES_MAX);
    if (entries_n > applier->queued_max) {
        uint32_t max = zn_array_capacity(0, entries_n, ZN_RAFT_MESSAGE_ENTRIES_MAX);
        if (!ZN_ARRAY_RESIZE(applier->queue, applier->queued_max, max))
            return false;
        applier->queued_max = max;
    }
    applier->first_index = first_index;
    applier->queued_n = entries_n;
    zn_raft_entries_ref(entries, entries_n);
    for (uint32_t i = 0; i < entries_n; i++) {
        applier->queue[i] = (struct zn_committed_entry){
            .term = entries[i].term,
            .command = entries[i].command,
            .time_us = entries[i].time_us,
        };
    }
    return true;
}

void zn_applier_shrink(struct zn_applier *applier)
{
    if (applier->queued_n > 0)
        return;
    free(applier->queue);
    applier->queue = NULL;
    applier->queued_max = 0;
}

void zn_applier_clear_queue(struct zn_applier *applier)
{
    for (uint32_t i = 0; i < applier->queued_n; i++)
        zn_raft_command_drop(&applier->queue[i].command);
    applier->queued_n = 0;
}

static bool gather_callbacks(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    const struct zn_run_plan *plan = &run->plan;
    struct zn_calls *calls = applier->options.calls;
    bool has_event =
        applier->options.events && zn_events_take(applier->options.events, &run->event);
    run->ended = zn_proposals_take_ended(calls);
    run->reads = zn_reads_gather(calls, applied_index(applier), plan->is_state_whole);
    run->entries_n = plan->may_apply ? applier->queued_n : 0;
    run->applied_n = 0;
    run->executed_n = 0;
    run->watches = plan->may_apply ? zn_watches_gather(calls, applied_index(applier)) : NULL;
    for (uint32_t i = 0; i < run->entries_n; i++) {
        struct zn_committed_entry *entry = &applier->queue[i];
        struct zn_proposal *proposal = NULL;
        if (plan->may_answer && entry->command && !zn_raft_is_configuration(entry->command))
            proposal = zn_proposals_take(calls, entry->command->id);
        bool is_direct = proposal && proposal->kind == ZN_COMPLETION_DIRECT;
        entry->deadline_us = is_direct ? proposal->deadline_us : UINT64_MAX;
        entry->needs_serving = is_direct && proposal->needs_serving;
        applier->next_deadline_us = zn_earlier(applier->next_deadline_us, entry->deadline_us);
        atomic_store_explicit(&entry->proposal, proposal, memory_order_relaxed);
    }
    return has_event || run->ended || run->reads || run->entries_n > 0 || run->watches ||
           plan->round || zn_applier_is_leadership_due(applier) || plan->is_forced;
}

/* Returns false if nothing is due. */
static bool prepare_run(struct zn_applier *applier)
{
    struct zn_applier_run *run = &applier->run;
    assert(!applier->is_running);
    struct zn_run_plan plan = {0};
    if (applier->options.plan)
        applier->options.plan(applier->options.arg, &plan);
    run->plan = plan;
    run->rc = 0;
    run->is_in_thread = !applier->actor->options->apply_in_loop || plan.kind != ZN_RUN_CALLBACKS;
    applier->next_deadline_us = UINT64_MAX;
    return plan.kind != ZN_RUN_CALLBACKS || gather_callbacks(applier);
}

static void work(void *applier) { do_run(applier); }

/* Fails the run's direct calls that are due by this time. `entries_n` and the deadlines do not
 * change while the run is under way. */
static void watch_run(struct zn_applier *applier, uint64_t due_us)
{
    if (applier->next_deadline_us == UINT64_MAX)
        return;
    bool is_stuck = zn_applier_stuck_us(applier) != 0; /* then clients go elsewhere */
    if (!is_stuck && due_us < applier->next_deadline_us)
        return;
    applier->next_deadline_us = UINT64_MAX;
    for (uint32_t i = 0; i < applier->run.entries_n; i++) {
        struct zn_committed_entry *entry = &applier->queue[i];
        if (entry->deadline_us == UINT64_MAX)
            continue;
        if (entry->deadline_us > due_us && !(is_stuck && entry->needs_serving)) {
            applier->next_deadline_us = zn_earlier(applier->next_deadline_us, entry->deadline_us);
            continue;
        }
        entry->deadline_us = UINT64_MAX;
        struct zn_proposal *proposal = atomic_exchange(&entry->proposal, NULL);
        ZN_SOMETIMES(proposal != NULL, "an append times out while its entry waits for `apply`");
        const zmqnet_result unknown =
            zn_result_failure(zn_retry_token_of(entry->command), ZMQNET_EUNKNOWN);
        if (proposal)
            zn_proposal_complete(proposal, &unknown);
    }
}

bool zn_applier_turn(struct zn_applier *applier)
{
    assert(zn_actor_is_in_loop(applier->actor));
    zn_watches_turn(applier->options.calls);
    zn_reads_expire(applier->options.calls, zn_applier_busy_us(applier) != 0);
    if (applier->is_running)
        watch_run(applier, applier->actor->now_us);
    if (applier->is_running || !prepare_run(applier))
        return false;
    begin_batch_if_quick(applier);
    if (!applier->run.is_in_thread) {
        do_run(applier);
        end_run(applier);
        return true;
    }
    applier->is_running = true;
    if (applier->run.plan.kind == ZN_RUN_TAKE_SNAPSHOT && applier->capture.forker)
        zn_forker_join(applier->capture.forker, &applier->capture);
    else
        zn_worker_submit(&applier->worker, &applier->job, work, applier);
    return false;
}

uint64_t zn_applier_next_us(const struct zn_applier *applier)
{
    uint64_t next_us = zn_reads_next_us(applier->options.calls);
    if (applier->is_running)
        next_us = zn_earlier(next_us, applier->next_deadline_us);
    if (is_batched(applier))
        next_us = zn_earlier(next_us, atomic_load(&applier->batch_end_us));
    return next_us;
}

bool zn_applier_is_idle(const struct zn_applier *applier)
{
    const struct zn_calls *calls = applier->options.calls;
    const struct zn_events *events = applier->options.events;
    if (!zn_calls_is_idle(calls) || calls->reads.head || (events && !zn_events_is_empty(events)))
        return false;
    return !applier->is_running && !zn_applier_is_leadership_due(applier) &&
           zn_worker_is_idle(&applier->capture.worker);
}

/* ---- the end ---- */

static void run_last_callbacks(struct zn_applier *applier)
{
    assert(applier->options.calls->view.is_stopped);
    if (applier->is_running)
        end_run(applier);
    while (prepare_run(applier)) {
        do_run(applier);
        end_run(applier);
    }
}

/* In the thread, behind any run that the loop had started. */
static void drain(void *applier) { run_last_callbacks(applier); }

void zn_applier_end(struct zn_applier *applier)
{
    end_batch(applier);
    /* A callback may hang, and no turn is left in which direct calls could time out. */
    zn_proposals_end_all(applier->options.calls);
    zn_watches_turn(applier->options.calls);
    zn_reads_expire(applier->options.calls, zn_applier_busy_us(applier) != 0);
    if (applier->is_running)
        watch_run(applier, UINT64_MAX);
    if (!applier->actor->options->apply_in_loop)
        zn_worker_submit(&applier->worker, &applier->last_job, drain, applier);
    else if (!applier->is_running)
        run_last_callbacks(applier);
}

void zn_applier_drain(struct zn_applier *applier)
{
    if (!applier->actor->options->apply_in_loop || !applier->is_running)
        return;
    ZN_SOMETIMES(true, "the last callbacks of the loop wait for one of a snapshot");
    zn_worker_join(&applier->worker);
    end_finished_run(applier);
    run_last_callbacks(applier);
}

void zn_applier_join(struct zn_applier *applier)
{
    zn_worker_join(&applier->worker);
    end_finished_run(applier);
    zn_worker_close(&applier->worker);
    zn_applier_clear_queue(applier);
}

void zn_applier_close(struct zn_applier *applier)
{
    struct zn_capture *capture = &applier->capture;
    zn_worker_join(&capture->worker);
    zn_worker_close(&capture->worker);
    zn_capture_cancel_child(capture);
    zn_capture_release(capture);
    zn_applier_shrink(applier);
}
