/* SPDX-License-Identifier: MIT */
#include "log/apply/capture.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "log/actor/limits.h"
#include "raft/codec.h"

int zn_capture_add_to_tail(struct zn_bytes *tail, uint64_t index, const struct zn_raft_entry *entry)
{
    const struct zn_raft_record record = {
        .state.member_id = 1, /* unused, but a valid record has one */
        .state.term = entry->term,
        .first_index = index,
        .entries = entry,
        .entries_n = 1,
    };
    return zn_raft_record_encode(tail, &record);
}

/* ---- writing: in the child, or in the thread ---- */

static int write_stream(const void *data, size_t bytes, void *stream)
{
    return fwrite(data, bytes, 1, stream) == 1 ? 0 : ZMQNET_ESYSTEM;
}

static bool includes_program_state(const struct zn_capture *capture)
{
    return !capture->machine->options->sync || capture->is_full;
}

uint32_t zmqnet_raft_save_version(void) { return zn_this_thread.save_version; }

static bool save_program_state(struct zn_capture *capture, FILE *to)
{
    const struct zmqnet_raft_options *options = capture->machine->options;
    if (!capture->machine->program.is_transactional)
        return options->save(to, options->arg) == 0;
    int rc = zn_records_save(&capture->records, to);
    capture->is_corrupt = rc == ZMQNET_EDIVERGED;
    return rc == 0;
}

static int write_payload(FILE *to, void *arg)
{
    struct zn_capture *capture = arg;
    int rc;
    if (capture->sessions)
        rc = write_stream(capture->sessions, capture->sessions_bytes, to);
    else
        rc = zn_sessions_save(capture->machine->sessions, write_stream, to);
    zn_this_thread.save_version = capture->saved.version;
    /* Even after an error: only `save` releases what `save_begin` holds. */
    if (includes_program_state(capture) && !save_program_state(capture, to))
        rc = ZMQNET_ESYSTEM;
    zn_this_thread.save_version = 0;
    return rc;
}

/* Returns 0 or an errno. */
static int write_file(void *arg)
{
    struct zn_capture *capture = arg;
    struct zn_snapshot_contents contents = {
        .index = capture->snapshot.index,
        .term = capture->snapshot.term,
        .group_id = capture->machine->group_id,
        .members = capture->configuration,
        .label.time_us = capture->time_us,
        .label.identity = capture->machine->identity,
        .unapplied = &capture->log_tail,
        .results = capture->results,
        .is_cancelled = &capture->is_cancelled,
        .save = write_payload,
        .arg = capture,
    };
    memcpy(contents.label.log, capture->machine->options->name,
           strlen(capture->machine->options->name));
    if (capture->saved.version > 1)
        contents.label.state = capture->saved;
    return zn_snapshot_write(&capture->writer, &contents);
}

static void write_in_thread(void *arg)
{
    struct zn_capture *capture = arg;
    assert(zn_worker_is_this_thread(&capture->worker));
    struct zn_callback_frame frame;
    zn_actor_enter_callback(capture->machine->actor, &frame);
    frame.is_concurrent = true;
    capture->error = write_file(capture);
    zn_snapshot_writer_close(&capture->writer);
    /* Here, because freeing what `apply` has replaced meanwhile can take a quarter of a second. */
    zn_records_image_free(&capture->records);
    zn_actor_leave_callback(&frame);
}

static int write_in_child(uint32_t task, void *captures)
{
    struct zn_capture *capture = ((struct zn_capture **)captures)[task];
    struct zn_callback_frame frame;
    zn_actor_enter_callback(capture->machine->actor, &frame);
    int error = write_file(capture);
    zn_actor_leave_callback(&frame);
    return error;
}

/* ---- capturing: in a run of the applier ---- */

/* `apply` will change the sessions while the thread writes. */
static bool copy_sessions(struct zn_capture *capture)
{
    FILE *copy = open_memstream(&capture->sessions, &capture->sessions_bytes);
    if (!copy)
        return false;
    int rc = zn_sessions_save(capture->machine->sessions, write_stream, copy);
    return fclose(copy) == 0 && rc == 0;
}

static bool hold_program_state(struct zn_capture *capture)
{
    const struct zmqnet_raft_options *options = capture->machine->options;
    if (capture->machine->program.is_transactional) {
        capture->records = zn_records_capture(&capture->machine->records);
        return true;
    }
    if (options->sync) {
        /* Compaction may drop only entries that the state has durably. */
        struct zmqnet_position durable = {0};
        if (options->sync(&durable, options->arg) != 0 ||
            durable.index < zn_sessions_last_index(capture->machine->sessions))
            return false;
    }
    if (!includes_program_state(capture))
        return true;
    zn_this_thread.save_version = capture->saved.version;
    int rc = options->save_begin(options->arg);
    zn_this_thread.save_version = 0;
    return rc == 0;
}

static int capture_for_thread(struct zn_capture *capture)
{
    bool has_sessions = copy_sessions(capture);
    capture->is_held = has_sessions && hold_program_state(capture);
    if (!capture->is_held)
        zn_snapshot_writer_close(&capture->writer);
    return has_sessions ? 0 : ENOMEM;
}

/* Prepends the saved state's configuration to the tail, for set_saved_version() in state_machine.c.
 * Returns false if memory is short. */
static bool begin_tail_with_configuration(struct zn_capture *capture)
{
    const struct zn_state_machine *machine = capture->machine;
    const struct zn_raft_entry first = {machine->applied_term, machine->configuration, 0};
    if (capture->log_tail.n == 0 || !first.command)
        return true;
    struct zn_bytes tail = {0};
    uint8_t *rest = NULL;
    if (zn_capture_add_to_tail(&tail, zn_state_machine_applied_index(machine), &first) == 0)
        rest = zn_bytes_add(&tail, capture->log_tail.n);
    if (rest)
        memcpy(rest, capture->log_tail.data, capture->log_tail.n);
    zn_bytes_free(&capture->log_tail);
    capture->log_tail = tail;
    return rest != NULL;
}

/* Notes which state this is. Returns false if it cannot be saved. */
static bool describe_state(struct zn_capture *capture)
{
    const struct zn_state_machine *machine = capture->machine;
    uint64_t applied_index = zn_state_machine_applied_index(machine);
    capture->time_us = atomic_load(&machine->time_us);
    if (capture->is_leaderless_backup) {
        /* The state may be ahead of the WAL. A restored log has to go on behind both, or a state
         * on disk would take new entries for those that it has. */
        if (capture->snapshot.index < applied_index)
            capture->snapshot.index = applied_index;
        if (capture->snapshot.index < machine->on_disk_index)
            capture->snapshot.index = machine->on_disk_index;
    } else {
        capture->snapshot =
            (struct zn_raft_snapshot){.index = applied_index, .term = machine->applied_term};
        capture->configuration = zn_raft_command_ref(machine->configuration);
    }
    /* After a rollback that came too late, the program does not understand its state. */
    bool is_too_new = includes_program_state(capture) &&
                      capture->saved.version > capture->machine->options->version;
    if (is_too_new || !begin_tail_with_configuration(capture)) {
        zn_snapshot_writer_close(&capture->writer);
        capture->is_held = false;
        capture->error = is_too_new ? 0 : ENOMEM;
        return false;
    }
    return true;
}

/* The child is killed when the forking thread exits, but that lives as long as the appliers. */
struct zn_child *zn_capture_by_fork(struct zn_capture *const *captures, uint32_t n)
{
    struct zn_capture *tasks[ZN_FORK_SHARDS_MAX];
    int fds[ZN_FORK_SHARDS_MAX];
    uint32_t tasks_n = 0;
    assert(n <= ZN_FORK_SHARDS_MAX);
    for (uint32_t i = 0; i < n; i++) {
        if (!describe_state(captures[i]))
            continue;
        fds[tasks_n] = captures[i]->writer.fd;
        tasks[tasks_n++] = captures[i];
    }
    struct zn_child *child = NULL;
    int error = tasks_n > 0 ? zn_child_start(&child, write_in_child, tasks, fds, tasks_n) : 0;
    for (uint32_t i = 0; i < tasks_n; i++) {
        zn_snapshot_writer_close(&tasks[i]->writer);
        tasks[i]->error = error;
        tasks[i]->child = child ? zn_child_ref(child) : NULL;
        tasks[i]->task = i;
    }
    return child;
}

void zn_capture_state(struct zn_capture *capture)
{
    assert(zn_actor_is_in_worker(capture->machine->actor));
    assert(!zn_capture_forks(capture->machine->options));
    if (describe_state(capture))
        capture->error = capture_for_thread(capture);
}

/* ---- in the loop ---- */

bool zn_capture_begin_writing(struct zn_capture *capture)
{
    if (capture->is_held)
        zn_worker_submit(&capture->worker, &capture->job, write_in_thread, capture);
    return capture->is_held || capture->child;
}

/* Without an exit status, the file alone tells whether the snapshot is complete. */
enum zn_child_task_state zn_capture_poll_child(struct zn_capture *capture)
{
    /* The last reference waits for the child, which the loop must not do. The forker keeps its own
     * reference until the child has exited. */
    const struct zn_child_task_status status = zn_child_status(capture->child, capture->task);
    if (status.state == ZN_TASK_DONE || status.state == ZN_TASK_WITHDRAWN) {
        capture->error = status.error;
        capture->signal = status.signal;
        zn_child_drop(&capture->child);
    }
    return status.state;
}

void zn_capture_cancel_child(struct zn_capture *capture)
{
    if (capture->child)
        zn_child_cancel(capture->child, capture->task);
    zn_child_drop(&capture->child);
}

void zn_capture_release(struct zn_capture *capture)
{
    zn_records_image_free(&capture->records); /* if the thread has never begun */
    free(capture->sessions);
    capture->sessions = NULL;
    free(capture->checksum_words);
    capture->checksum_words = NULL;
    capture->results = (struct zn_snapshot_results){0};
    zn_raft_command_drop(&capture->configuration);
    zn_bytes_free(&capture->log_tail);
}
