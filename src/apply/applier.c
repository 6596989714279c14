/* SPDX-License-Identifier: MIT */
#include "apply/applier.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "group/internal.h"

/* ---- a run: in the loop or in the thread ---- */

static bool is_batched(const struct zn_applier *applier)
{
    return atomic_load(&applier->batch_end_us) != 0;
}

/* Publishes which callback is about to run, so that the loop can report one that hangs. Returns
 * whether the run has time left. */
static bool announce(struct zmqnet_raft *group, const char *callback)
{
    const struct zn_applier_run *run = &group->applier.run;
    if (!run->is_in_thread)
        return true;
    atomic_store_explicit(&group->shared.callback, callback, memory_order_relaxed);
    if (is_batched(&group->applier))
        return !ZN_BUGGIFY(SMALLEST_BATCH);
    uint64_t now_us = zn_clock_us();
    atomic_store_explicit(&group->shared.callback_us, now_us, memory_order_release);
    return now_us < run->slice_end_us && !ZN_BUGGIFY(SMALLEST_BATCH);
}

static void tell_leadership(struct zmqnet_raft *group)
{
    bool has_left_loop = group->options.apply_in_loop && group->applier.run.is_in_thread;
    if (has_left_loop || !zn_leadership_is_due(group))
        return;
    (void)announce(group, "on_leadership");
    zn_leadership_tell(group);
}

static void complete_proposal(struct zmqnet_raft *group, struct zn_committed_entry *entry,
                              const zmqnet_result *result)
{
    if (!atomic_load_explicit(&entry->proposal, memory_order_relaxed))
        return;
    struct zn_proposal *proposal = atomic_exchange(&entry->proposal, NULL);
    if (!proposal)
        return;
    if (proposal->kind == ZN_COMPLETION_CALLBACK)
        (void)announce(group, "done");
    entry->is_answered = result->status != ZMQNET_EUNKNOWN;
    /* By now the status shows the entry, so its caller cannot find it missing there. */
    zn_proposal_complete(proposal, result);
    tell_leadership(group);
}

/* Applies entries until the time slice is used up; at least one if `must_progress`. */
static void apply_entries(struct zmqnet_raft *group, bool must_progress)
{
    struct zn_applier *applier = &group->applier;
    struct zn_applier_run *run = &applier->run;
    if (run->entries_n == 0)
        return;
    uint64_t start_us = zn_clock_us();
    while (run->applied_n < run->entries_n && (announce(group, "apply") || must_progress)) {
        struct zn_committed_entry *entry = &applier->queue[run->applied_n];
        const struct zn_raft_entry committed = {entry->term, entry->command, entry->time_us};
        zmqnet_result result;
        must_progress = false;
        run->rc = zn_state_machine_apply(group, applier->first_index + run->applied_n, &committed,
                                         &result);
        tell_leadership(group);
        if (run->rc != 0)
            break;
        entry->checksum = group->state_machine.checksum;
        run->applied_n++;
        complete_proposal(group, entry, &result);
    }
    run->apply_us = zn_clock_us() - start_us;
}

static void call_on_event(const struct zmqnet_raft *group, const struct zn_raft_event *event)
{
    assert(zn_group_is_in_applier(group));
    const struct zmqnet_raft_event shown = {
        .kind = event->kind,
        .fatal = event->is_fatal,
        .index = event->index,
        .text = event->text,
        .log = event->log,
    };
    if (group->options.on_event)
        group->options.on_event(&shown, group->options.arg);
}

static void run_callbacks(struct zmqnet_raft *group)
{
    struct zn_applier_run *run = &group->applier.run;
    if (run->event.kind != 0) {
        (void)announce(group, "on_event");
        call_on_event(group, &run->event);
        tell_leadership(group);
    }
    while (run->ended) {
        (void)announce(group, "done");
        zn_proposals_complete_first(&run->ended);
        tell_leadership(group);
    }
    /* When time is short, reads and entries take turns, and watches get a run of their own. */
    bool is_for_watches = run->were_watches_skipped && run->watches;
    bool must_progress = true;
    bool skips_reads = is_for_watches || (run->are_entries_first && run->entries_n > 0);
    while (run->reads) {
        bool has_time = announce(group, "query");
        if (zn_reads_is_success(run->reads)) {
            if (skips_reads || (!has_time && !must_progress))
                break;
            must_progress = false;
        }
        zn_reads_complete_first(&run->reads);
        tell_leadership(group);
    }
    if (!is_for_watches) {
        apply_entries(group, must_progress);
        run->are_entries_first = run->entries_n > 0 && run->applied_n == 0;
    }
    run->were_watches_skipped = run->watches && !is_for_watches && !announce(group, "query");
    if (run->were_watches_skipped)
        return;
    for (struct zn_watch *watch = run->watches; watch && run->rc == 0;) {
        (void)announce(group, "query");
        watch = zn_watches_run(group, watch);
        tell_leadership(group);
    }
}

static void load_snapshot(struct zmqnet_raft *group)
{
    struct zn_applier_run *run = &group->applier.run;
    run->rc = group->applier.open_rc;
    if (run->rc != 0)
        return;
    (void)announce(group, "load");
    run->rc =
        zn_state_machine_load(group, &run->snapshot, run->must_replace, &group->applier.fault);
}

static void apply_tail(struct zmqnet_raft *group)
{
    struct zn_applier_run *run = &group->applier.run;
    (void)announce(group, "apply");
    do {
        run->rc = zn_state_machine_apply_tail(group, &group->applier.fault);
    } while (run->rc == 0 && zn_state_machine_has_tail(&group->state_machine) &&
             announce(group, "apply"));
}

static void do_run(struct zmqnet_raft *group)
{
    struct zn_applier_run *run = &group->applier.run;
    if (run->is_in_thread)
        run->slice_end_us = zn_clock_us() + ZN_APPLIER_SLICE_US;
    struct zn_callback_frame frame;
    zn_requests_enter_callback(&frame, group);
    tell_leadership(group);
    switch (run->kind) {
    case ZN_RUN_CALLBACKS: run_callbacks(group); break;
    case ZN_RUN_TAKE_SNAPSHOT:
        (void)announce(group, group->options.sync ? "sync" : "save_begin");
        zn_snapshot_take_capture(group);
        break;
    case ZN_RUN_LOAD_SNAPSHOT: load_snapshot(group); break;
    case ZN_RUN_APPLY_TAIL: apply_tail(group); break;
    case ZN_RUN_LAST_SYNC:
        (void)announce(group, "sync");
        run->rc = group->options.sync(&(struct zmqnet_position){0}, group->options.arg);
        break;
    }
    zn_requests_leave_callback(&frame);
    atomic_store_explicit(&group->shared.callback_us, 0, memory_order_relaxed);
}

/* ---- in the loop: batches ---- */

static void begin_batch_if_quick(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    if (applier->run.entries_n < ZN_APPLIER_BATCH_ENTRIES_MIN ||
        group->admission_driver.queue.apply_ns > ZN_APPLIER_BATCH_ENTRY_NS_MAX)
        return;
    atomic_store(&group->shared.callback, "apply"); /* in case the thread starts late */
    atomic_store(&applier->batch_end_us, zn_clock_us() + ZN_APPLIER_SLICE_US);
    zn_proposals_begin_batch(group);
}

static void end_batch(struct zmqnet_raft *group)
{
    if (!is_batched(&group->applier))
        return;
    atomic_store(&group->applier.batch_end_us, 0);
    zn_proposals_end_batch(group);
}

/* ---- in the loop: the results ---- */

static void stop_before(struct zmqnet_raft *group, uint64_t index, const char *what)
{
    group->applier.stopped_index = index;
    zn_leadership_publish(group);
    /* Also at a replica that is to keep no state, but is still a member. */
    const struct zn_program *other = &group->state_machine.other_program;
    if (zn_program_is_other(other, group->options.program)) {
        zn_events_report(group, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, ZN_OTHER_PROGRAM_TEXT,
                         zn_program_text(other->name), zn_program_text(group->options.program));
        return;
    }
    /* The scrubber may not have found a bad file yet. */
    const char *remedy =
        "remove the cause, and if `zmqnet inspect` finds its files sound, start it again";
    if (zn_bad_files_any(zn_store_bad_files(group->store)))
        remedy = "its files are damaged, too, so keep it running until you have a backup";
    zn_events_report_entry(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_CANNOT_APPLY, index,
                           "%s %" PRIu64 " cannot be applied: %s. The replica still votes, but "
                           "serves nobody: %s",
                           what, index, group->state_machine.refusal, remedy);
}

static bool is_from_leader(const struct zmqnet_raft *group, const struct zn_raft_snapshot *snapshot)
{
    return snapshot->index > group->startup.found.snapshot.index;
}

static void resume_checksums(struct zmqnet_raft *group)
{
    struct zn_state_machine *machine = &group->state_machine;
    struct zn_divergence *divergence = &group->divergence;
    const struct zn_raft_snapshot *snapshot = &group->applier.run.snapshot;
    const struct zn_snapshot_results *results = &machine->results;
    bool is_own = results->checksums.n > 0;
    if (is_own)
        zn_chain_restore(&divergence->chain, &results->checksums, results->version_index);
    else
        zn_chain_reset(&divergence->chain, snapshot->index);
    zn_bytes_free(&machine->results_section);
    zn_divergence_begin(divergence, zn_rand_incarnation(), machine->on_disk_index);

    /* The last process may have stored a leader's snapshot, and never loaded it. */
    uint64_t alarm_index = zn_alarm_index(&divergence->alarm);
    bool was_stored =
        !is_own && results->storage_id != 0 && 0 < alarm_index && alarm_index <= snapshot->index;
    if (machine->was_replaced && (is_from_leader(group, snapshot) || was_stored))
        zn_divergence_clear(divergence, zn_rand_incarnation(), ZN_ALARM_END_STATE_REPLACED);
}

static void snapshot_loaded(struct zmqnet_raft *group, const struct zn_fault *fault)
{
    const struct zn_applier_run *run = &group->applier.run;
    const struct zn_state_machine *machine = &group->state_machine;
    if (run->kind == ZN_RUN_LOAD_SNAPSHOT)
        zn_snapshots_end_load(group);
    if (run->rc == ZMQNET_EAPPLY) {
        stop_before(group, run->snapshot.index, "the snapshot at entry");
        ZN_SOMETIMES(true, "the program cannot load a snapshot");
        if (!group->snapshots.is_load_due)
            /* The load stays due for good, though may_load() never allows it again. */
            zn_snapshots_request_load(&group->snapshots, &run->snapshot);
        return;
    }
    if (run->rc != 0) {
        /* The state may be half loaded, so only a new start can try again. */
        char remedy[128];
        snprintf(remedy, sizeof remedy, "%s, and start the replica again",
                 zn_fault_remedy(fault->error));
        zn_events_report_fault(group, ZN_STOP, fault,
                               fault->code == ZMQNET_ECONFIG ? NULL : remedy);
        return;
    }
    if (zn_state_machine_has_tail(machine))
        return;
    resume_checksums(group);
    /* No checksums are recorded for the tail, so only a snapshot keeps a changed program from
     * replaying it with other results. */
    if (run->kind == ZN_RUN_APPLY_TAIL && !group->options.sync)
        group->snapshot_policy.wanted_index = run->snapshot.index + 1;
    if (!is_from_leader(group, &run->snapshot))
        return;
    zn_logging_installed(group, &run->snapshot);
    zn_proposals_find_results(group);
}

/* Takes the applied entries off the queue, and gives the proposals of the others back. */
static void dequeue(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    const struct zn_applier_run *run = &applier->run;
    assert(run->entries_n == applier->queued_n);
    assert(applier->first_index == group->divergence.chain.last_index + 1);
    for (uint32_t i = 0; i < run->applied_n; i++) {
        struct zn_committed_entry *entry = &applier->queue[i];
        zn_divergence_applied(&group->divergence, entry->checksum);
        if (entry->is_answered)
            zn_proposals_confirm(&group->proposals, entry->command->id);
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

static void callbacks_ended(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    struct zn_applier_run *run = &applier->run;
    if (run->entries_n == 0)
        return;
    dequeue(group);
    run->entries_n = 0;
    if (zn_group_is_stopped(group))
        return;
    if (run->applied_n > 0) {
        zn_status_record_time(group, ZN_TIMING_APPLY, run->apply_us);
        zn_snapshot_policy_time_apply(&group->snapshot_policy, run->apply_us);
        zn_admission_time_apply(&group->admission_driver.queue, run->applied_n, run->apply_us);
    }
    if (applier->queued_n == 0)
        zn_raft_applied(group->raft);
    else
        zn_raft_applied_part(group->raft, run->applied_n);
    switch (run->rc) {
    case 0: break;
    case ZMQNET_EAPPLY: stop_before(group, applier->first_index, "entry"); break;
    case ZMQNET_ECONFIG:
        zn_events_report(group, ZN_STOP, ZMQNET_RAFT_EVENT_MISMATCH, ZN_FOREIGN_STATE_TEXT);
        break;
    default: zn_events_out_of_memory(group);
    }
}

static void end_run(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    applier->is_running = false;
    /* zn_applier_poll() may have set it just after the run. */
    atomic_store_explicit(&group->shared.callback_us, 0, memory_order_relaxed);
    switch (applier->run.kind) {
    case ZN_RUN_CALLBACKS: callbacks_ended(group); break;
    case ZN_RUN_TAKE_SNAPSHOT: zn_snapshot_take_captured(group); break;
    case ZN_RUN_LAST_SYNC:
        applier->last_sync = applier->run.rc == 0 ? ZN_LAST_SYNC_DONE : ZN_LAST_SYNC_NONE;
        break;
    case ZN_RUN_LOAD_SNAPSHOT:
    case ZN_RUN_APPLY_TAIL:
        if (!zn_group_is_stopped(group))
            snapshot_loaded(group, &applier->fault);
        break;
    }
    if (applier->run.watches)
        zn_watches_end_run(group, applier->run.watches);
    applier->run.watches = NULL;
    end_batch(group); /* last, so that its appends confirm the results of this run */
}

static void end_finished_run(struct zmqnet_raft *group)
{
    while (zn_worker_take(&group->applier.worker))
        if (group->applier.is_running) /* otherwise drain() has ended the run */
            end_run(group);
}

void zn_applier_poll(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    end_finished_run(group);
    if (!is_batched(applier) || group->now_us < atomic_load(&applier->batch_end_us))
        return;
    ZN_SOMETIMES(true, "a batched run outlasts its slice");
    /* For the running callback, which has not noted when it began. */
    atomic_store(&group->shared.callback_us, group->now_us);
    end_batch(group);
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

static void clear_queue(struct zn_applier *applier)
{
    for (uint32_t i = 0; i < applier->queued_n; i++)
        zn_raft_command_drop(&applier->queue[i].command);
    applier->queued_n = 0;
}

/* Drops the queued entries if a snapshot has overtaken them. Their callers get the results from the
 * snapshot's client sessions. */
static void skip_covered_entries(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    if (applier->queued_n == 0 || applier->first_index > zn_store_snapshot_index(group->store))
        return;
    clear_queue(applier);
    zn_raft_applied(group->raft);
}

/* A role without a state has a snapshot from a restore or an earlier role, and may run another
 * program. If it gets entries, the configuration has not followed its peers file yet. */
static bool needs_state(const struct zmqnet_raft *group)
{
    return zn_group_keeps_state(group) || group->applier.queued_n > 0;
}

static bool may_load(const struct zmqnet_raft *group)
{
    const struct zn_applier *applier = &group->applier;
    if (applier->stopped_index != 0 || zn_group_is_frozen(group))
        return false;
    if (!needs_state(group))
        return false;
    /* `save` may still be reading the state. */
    return !zn_snapshot_take_has_captured(&group->snapshot_take);
}

void zn_applier_snapshot_opened(struct zmqnet_raft *group, const struct zn_store_completion *opened)
{
    struct zn_applier *applier = &group->applier;
    assert(applier->load_state == ZN_LOAD_OPENING);
    applier->load_state = ZN_LOAD_OPENED;
    applier->open_rc = opened->rc;
    applier->fault = opened->fault;
}

/* Between two runs: whether a snapshot is partly loaded. */
static bool is_loading(const struct zmqnet_raft *group)
{
    return group->applier.load_state != ZN_LOAD_IDLE ||
           zn_state_machine_has_tail(&group->state_machine);
}

static void open_due_snapshot(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    if (!group->snapshots.is_load_due || !zn_group_is_running(group))
        return;
    skip_covered_entries(group);
    if (is_loading(group) || !may_load(group) || !zn_schedule_enter(group, ZN_GATE_LOAD))
        return;
    applier->run.snapshot = zn_snapshots_take_due_load(&group->snapshots);
    applier->load_state = ZN_LOAD_OPENING;
    zn_state_machine_open_snapshot(&group->state_machine, group->store,
                                   applier->run.snapshot.index);
}

static enum zn_applier_run_kind next_kind(const struct zmqnet_raft *group)
{
    if (!zn_group_is_running(group))
        return ZN_RUN_CALLBACKS;
    if (group->options.apply_in_loop && zn_leadership_is_due(group))
        return ZN_RUN_CALLBACKS;
    /* The tail takes turns with the calls that fail meanwhile. */
    if (zn_state_machine_has_tail(&group->state_machine))
        return group->applier.run.kind == ZN_RUN_CALLBACKS ? ZN_RUN_APPLY_TAIL : ZN_RUN_CALLBACKS;
    if (group->applier.load_state == ZN_LOAD_OPENED)
        return ZN_RUN_LOAD_SNAPSHOT;
    if (group->applier.load_state == ZN_LOAD_OPENING || group->snapshots.is_load_due)
        return ZN_RUN_CALLBACKS;
    if (group->applier.last_sync == ZN_LAST_SYNC_DUE)
        return ZN_RUN_LAST_SYNC;
    return zn_snapshot_take_is_due(group) ? ZN_RUN_TAKE_SNAPSHOT : ZN_RUN_CALLBACKS;
}

static bool gather_callbacks(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    struct zn_applier_run *run = &applier->run;
    bool has_event = zn_events_take(&group->events, &run->event);
    run->ended = zn_proposals_take_ended(group);
    run->is_state_whole = !is_loading(group);
    run->reads = zn_reads_gather(group, run->is_state_whole);
    /* With a tail, even an empty run is due, since the tail goes on after it. */
    bool has_tail = zn_group_is_running(group) && zn_state_machine_has_tail(&group->state_machine);
    bool may_apply = !zn_group_is_stopped(group) && applier->stopped_index == 0 &&
                     run->is_state_whole && !group->snapshots.is_load_due &&
                     !zn_group_is_frozen(group);
    /* A retry of an old entry goes to the leader once the replay is checked. */
    bool may_answer =
        !zn_divergence_is_replaying(&group->divergence) && !zn_group_is_diverged(group);
    run->entries_n = may_apply ? applier->queued_n : 0;
    run->applied_n = 0;
    run->watches = may_apply ? zn_watches_gather(group) : NULL;
    for (uint32_t i = 0; i < run->entries_n; i++) {
        struct zn_committed_entry *entry = &applier->queue[i];
        struct zn_proposal *proposal = NULL;
        if (may_answer && entry->command && !zn_raft_is_configuration(entry->command))
            proposal = zn_proposals_take(group, entry->command->id);
        bool is_direct = proposal && proposal->kind == ZN_COMPLETION_DIRECT;
        entry->deadline_us = is_direct ? proposal->deadline_us : UINT64_MAX;
        entry->needs_serving = is_direct && proposal->needs_serving;
        applier->next_deadline_us = zn_earlier(applier->next_deadline_us, entry->deadline_us);
        atomic_store_explicit(&entry->proposal, proposal, memory_order_relaxed);
    }
    return has_event || run->ended || run->reads || run->entries_n > 0 || run->watches ||
           zn_leadership_is_due(group) || has_tail;
}

/* Returns false if nothing is due. */
static bool prepare_run(struct zmqnet_raft *group)
{
    struct zn_applier_run *run = &group->applier.run;
    assert(!group->applier.is_running);
    open_due_snapshot(group);
    run->kind = next_kind(group);
    run->rc = 0;
    run->is_in_thread = !group->options.apply_in_loop || run->kind != ZN_RUN_CALLBACKS;
    group->applier.next_deadline_us = UINT64_MAX;
    if (run->kind == ZN_RUN_TAKE_SNAPSHOT)
        zn_snapshot_take_prepare(group);
    if (run->kind == ZN_RUN_LOAD_SNAPSHOT) {
        group->applier.load_state = ZN_LOAD_IDLE;
        run->must_replace = zn_group_is_diverged(group) && is_from_leader(group, &run->snapshot);
    }
    return run->kind != ZN_RUN_CALLBACKS || gather_callbacks(group);
}

static void work(void *group) { do_run(group); }

/* Fails the run's direct calls that are due by this time. `entries_n` and the deadlines do not
 * change while the run is under way. */
static void watch_run(struct zmqnet_raft *group, uint64_t due_us)
{
    struct zn_applier *applier = &group->applier;
    if (applier->next_deadline_us == UINT64_MAX)
        return;
    bool is_stuck = zn_group_stuck_us(group) != 0; /* then clients go elsewhere */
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

bool zn_applier_turn(struct zmqnet_raft *group)
{
    assert(zn_group_is_in_loop(group));
    struct zn_applier *applier = &group->applier;
    zn_watches_turn(group);
    zn_reads_expire(group);
    if (applier->is_running)
        watch_run(group, group->now_us);
    if (applier->is_running || !prepare_run(group))
        return false;
    begin_batch_if_quick(group);
    if (!applier->run.is_in_thread) {
        do_run(group);
        end_run(group);
        return true;
    }
    applier->is_running = true;
    zn_worker_submit(&applier->worker, &applier->job, work, group);
    return false;
}

uint64_t zn_applier_next_us(const struct zn_applier *applier)
{
    if (is_batched(applier))
        return zn_earlier(applier->next_deadline_us, atomic_load(&applier->batch_end_us));
    return applier->is_running ? applier->next_deadline_us : UINT64_MAX;
}

/* ---- the end ---- */

static void run_last_callbacks(struct zmqnet_raft *group)
{
    assert(zn_group_is_stopped(group));
    if (group->applier.is_running)
        end_run(group);
    while (prepare_run(group)) {
        do_run(group);
        end_run(group);
    }
}

/* In the thread, behind any run that the loop had started. */
static void drain(void *group) { run_last_callbacks(group); }

void zn_applier_end(struct zmqnet_raft *group)
{
    end_batch(group);
    /* A callback may hang, and no turn is left in which direct calls could time out. */
    zn_proposals_end_all(group);
    zn_watches_turn(group);
    zn_reads_expire(group);
    if (group->applier.is_running)
        watch_run(group, UINT64_MAX);
    if (!group->options.apply_in_loop)
        zn_worker_submit(&group->applier.worker, &group->applier.last_job, drain, group);
    else if (!group->applier.is_running)
        run_last_callbacks(group);
}

void zn_applier_drain(struct zmqnet_raft *group)
{
    if (!group->options.apply_in_loop || !group->applier.is_running)
        return;
    ZN_SOMETIMES(true, "the last callbacks of the loop wait for one of a snapshot");
    zn_worker_join(&group->applier.worker);
    end_finished_run(group);
    run_last_callbacks(group);
}

void zn_applier_close(struct zmqnet_raft *group)
{
    struct zn_applier *applier = &group->applier;
    zn_worker_join(&applier->worker);
    end_finished_run(group);
    zn_worker_close(&applier->worker);
    clear_queue(applier);
}
