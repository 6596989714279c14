/* SPDX-License-Identifier: MIT */
/*
 * Saves the replicated state while entries are applied.
 *
 * Only a short part runs in order with `apply`: fork(), or `save_begin` or `sync` of the user. Then the child, or a
 * thread, writes the state as it was after that entry. A worker makes the file before, and gives it its name later.
 *
 * A state on disk needs no copy. The file then has only the answers to callers, until a replica needs the whole state.
 */
#include <errno.h>
#include <stdlib.h>

#include "rsm/group.h"

/* ---- before and after: in the worker for files, then in the loop ---- */

static void create(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    job->rc = zn_snapshot_writer_open(&r->save.writer, r->dir.fd, &job->fault);
}

static void failed(struct zmqnet_raft *r)
{
    r->save.job.fault.code = ZMQNET_ESYSTEM; /* whatever it was, it is tried again */
    zn_ordered_fault(r, ZN_GOES_ON, &r->save.job.fault, NULL);
    r->save_retry_us = r->now_us + ZN_RAFT_RETRY_US;
}

/* For a copy that is made without a leader: also the entries that are not applied, acknowledged or not. */
static void add_unapplied(struct zmqnet_raft *r)
{
    struct zn_save *s = &r->save;
    struct zn_raft_status state = zn_ordered_state(r);
    struct zn_raft_entry e = {0};
    s->snapshot = (struct zn_raft_snapshot){.index = state.last_index, .term = state.term};
    s->members = zn_raft_command_ref(r->list);
    for (uint64_t i = atomic_load(&r->applied) + 1; (e.command = zn_raft_next_command(r->core, &i));
         i++)
        if (zn_raft_record_encode(&s->unapplied,
                          &(struct zn_raft_record){
                              .state.member_id = 1, .first_index = i, .entries = &e, .entries_n = 1}) != 0)
            zn_ordered_say(r, ZN_STOPS, ZMQNET_ENOMEM, "out of memory: start the replica again");
}

static void created(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    if (job->rc == 0 && !r->stopped && r->save.has_all)
        add_unapplied(r);
    bool is_due = job->rc == 0 && !r->stopped;
    r->save.state = is_due ? ZN_SAVE_DUE : ZN_SAVE_NOT;
    if (job->rc != 0 && !r->stopped)
        failed(r);
    else if (!is_due && job->rc == 0)
        zn_snapshot_writer_close(&r->save.writer);
}

void zn_save_prepare(struct zmqnet_raft *r, uint64_t index)
{
    if (r->save.state != ZN_SAVE_NOT)
        return;
    r->save.state = ZN_SAVE_CREATES;
    r->save.is_late = false;
    r->save.snapshot = (struct zn_raft_snapshot){.index = index};
    zn_worker_put(&r->files, &r->save.job, r, create, created);
}

bool zn_save_ensure_state(struct zmqnet_raft *r, uint64_t index)
{
    struct zn_raft_status s = zn_ordered_state(r);
    bool has_all = r->unapplied_backup.index >= s.last_index && r->unapplied_backup.term == s.term;
    if (index != 0 && index == r->bad.snapshot)
        return false; /* repair.c saves it */
    if (index == 0 ? has_all : !r->options.sync || index == r->whole.index)
        return true;
    if (r->save.state == ZN_SAVE_NOT && r->save_retry_us == UINT64_MAX) {
        r->save.whole = true;
        r->save.has_all = index == 0;
        zn_save_prepare(r, index);
    }
    return false;
}

/* The state of the latest snapshot on disk needs no other one, unless that is bad. */
bool zn_save_is_due(const struct zmqnet_raft *r)
{
    uint64_t applied = atomic_load(&r->applied);
    bool is_news = applied > r->latest || r->bad.snapshot != 0;
    return r->save.state == ZN_SAVE_DUE && /* until then `snapshot` belongs to the worker */
           (r->save.whole || (applied >= r->save.snapshot.index && is_news));
}

static void publish(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_save *s = &r->save;
    job->rc = zn_snapshot_publish(&r->dir, s->purpose, s->error, &s->snapshot, &job->fault);
}

static void published(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_save *s = &r->save;
    bool has_all = s->has_all;
    s->state = ZN_SAVE_NOT;
    s->has_all = false;
    if (r->stopped)
        return;
    if (job->rc != 0) {
        failed(r);
        return;
    }
    if (has_all) {
        r->unapplied_backup = s->snapshot;
        s->whole = false;
        zn_raft_snapshot_taken(r->core, &(struct zn_raft_snapshot){0}); /* core may wait for one */
        return;
    }
    if (s->whole)
        r->whole = s->snapshot;
    else if (r->whole.index == s->snapshot.index)
        r->whole.index = 0; /* a repair has replaced that file */
    s->whole = false;
    zn_raft_snapshot_taken(r->core, &s->snapshot);
    zn_bad_file_new_snapshot(r);
    zn_snapshots_prune(r, &s->snapshot);
}

static void written(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    r->save.state = ZN_SAVE_PUBLISHES;
    if (r->save.has_all)
        r->save.purpose = ZN_SNAPSHOT_FOR_BACKUP;
    else if (r->bad.snapshot != 0 || r->bad.segment != 0)
        r->save.purpose = ZN_SNAPSHOT_FOR_REPAIR;
    else
        r->save.purpose = ZN_SNAPSHOT_FOR_COMPACTION;
    free(r->save.callers);
    r->save.callers = NULL;
    zn_raft_command_drop(&r->save.members);
    zn_bytes_free(&r->save.unapplied);
    zn_worker_put(&r->files, &r->save.job, r, publish, published);
}

/* ---- the state: in a child process, or in a thread ---- */

static int put(const void *data, size_t bytes, void *file)
{
    return fwrite(data, bytes, 1, file) == 1 ? 0 : ZMQNET_ESYSTEM;
}

static int save(FILE *to, void *arg)
{
    struct zmqnet_raft *r = arg;
    const struct zn_save *s = &r->save;
    int rc = s->callers ? put(s->callers, s->callers_bytes, to)
                        : zn_raft_callers_save(r->callbacks.callers, put, to);
    bool has_state = !r->options.sync || s->whole;
    return rc == 0 && has_state ? r->options.save(to, r->options.arg) : rc;
}

/* Returns 0 or an errno. */
static int write_file(void *arg)
{
    struct zmqnet_raft *r = arg;
    struct zn_save *s = &r->save;
    const struct zn_snapshot_contents contents = {.index = s->snapshot.index,
                                                  .term = s->snapshot.term,
                                                  .log_id = r->log_id,
                                                  .members = s->members,
                                                  .unapplied = &s->unapplied,
                                                  .save = save,
                                                  .arg = r};
    return zn_snapshot_write(&s->writer, &contents);
}

/* The child is killed when this thread exits, which lives as long as the log. */
static int begin_child(struct zmqnet_raft *r)
{
    int error = zn_process_start(&r->save.child, write_file, r, r->save.writer.fd);
    zn_snapshot_writer_close(&r->save.writer);
    return error;
}

/* Once the state is on disk, the log may forget its entries. */
static bool hold(struct zmqnet_raft *r)
{
    const struct zmqnet_raft_options *o = &r->options;
    uint64_t index, needed = zn_raft_callers_last(r->callbacks.callers);
    if (o->sync && (o->sync(&index, o->arg) != 0 || index < needed))
        return false;
    return (o->sync && !r->save.whole) || o->save_begin(o->arg) == 0;
}

/* `apply` will change the answers to callers while the thread writes. */
static int begin_thread(struct zmqnet_raft *r)
{
    struct zn_save *s = &r->save;
    FILE *copy = open_memstream(&s->callers, &s->callers_bytes);
    int rc = copy ? zn_raft_callers_save(r->callbacks.callers, put, copy) : ZMQNET_ENOMEM;
    if (copy && fclose(copy) != 0)
        rc = ZMQNET_ENOMEM;
    s->held = rc == 0 && hold(r);
    if (!s->held)
        zn_snapshot_writer_close(&s->writer);
    return rc == 0 ? 0 : ENOMEM;
}

void zn_save_begin(struct zmqnet_raft *r, uint64_t index, uint64_t term)
{
    if (!r->save.has_all) {
        r->save.snapshot = (struct zn_raft_snapshot){.index = index, .term = term};
        r->save.members = zn_raft_command_ref(r->callbacks.members);
    } else {
        /* The state may be ahead of the WAL. A restored log has to go on behind both, or a state
         * on disk would take new entries for those that it has. */
        uint64_t of_state = index > r->callbacks.on_disk ? index : r->callbacks.on_disk;
        if (r->save.snapshot.index < of_state)
            r->save.snapshot.index = of_state;
    }
    r->save.error = r->options.save_begin ? begin_thread(r) : begin_child(r);
}

static void write_held(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    zn_ordered_call_back(r);
    r->save.error = write_file(r);
    zn_snapshot_writer_close(&r->save.writer);
    zn_ordered_call_back(NULL);
}

void zn_save_begun(struct zmqnet_raft *r)
{
    struct zn_save *s = &r->save;
    s->state = ZN_SAVE_WRITES;
    if (s->held) {
        zn_worker_put(&s->thread, &s->job, r, write_held, written);
    } else if (!s->child) {
        written(&s->job); /* nothing: a failure */
    } else {
        /* After a failure, the next heartbeat looks. */
        (void)!zn_node_watch(r->node, zn_process_fd(s->child));
    }
}

/* Without an exit status, the file alone tells whether the snapshot is complete. */
static bool collect_child(struct zn_save *s)
{
    int status;
    if (!zn_process_has_exited(s->child, &status))
        return false;
    s->error = status > 0 ? status : 0;
    zn_process_close(&s->child);
    return true;
}

/* Perhaps for ever: a child waits in vain for a lock that another thread held during fork(). */
static void report_late(struct zmqnet_raft *r)
{
    r->save.is_late = true;
    zn_ordered_say(
        r, ZN_GOES_ON, ZMQNET_ESYSTEM,
        "the log gets longer until `save` has ended: check the disk, or whether `save` waits for a "
        "lock (save_begin in zmqnet_raft.h)");
}

void zn_save_turn(struct zmqnet_raft *r)
{
    struct zn_save *s = &r->save;
    zn_worker_turn(&s->thread);
    if (s->state != ZN_SAVE_WRITES || r->stopped)
        return;
    if (s->child && collect_child(s))
        written(&s->job);
    else if (!s->is_late && !s->has_all && zn_raft_is_snapshot_due(r->core, s->snapshot.index))
        report_late(r);
}

/* ---- the end ---- */

void zn_save_close(struct zmqnet_raft *r)
{
    struct zn_save *s = &r->save;
    zn_worker_close(&s->thread);
    zn_process_close(&s->child);
    if (s->state == ZN_SAVE_DUE)
        zn_snapshot_writer_close(&s->writer);
    zn_raft_command_drop(&s->members);
    zn_bytes_free(&s->unapplied);
}
