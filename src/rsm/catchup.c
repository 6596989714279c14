/* SPDX-License-Identifier: MIT */
/*
 * Entries that core has no longer in memory, from the files of the log to late replicas.
 *
 * A worker reads a whole file, and its entries stay in memory until the replica has been sent them all, or until the next
 * snapshot. They outlive terms, so they are committed ones only.
 */
#include <stdlib.h>

#include "rsm/group.h"

struct zn_old {
    struct zn_job job;
    bool is_read; /* until then, all this belongs to the worker */
    int to;
    struct zn_raft_message message;
    struct zn_segment file;
    struct zn_wal_entries old;
};

static void forget(struct zmqnet_raft *r, int to)
{
    struct zn_old *o = r->peers[to].old;
    if (o)
        zn_entries_free(&o->old.entries);
    free(o);
    r->peers[to].old = NULL;
}

/* The entries behind m->index, as many as a message may have. */
static void send_some(struct zmqnet_raft *r, int to, struct zn_raft_message m)
{
    const struct zn_wal_entries *old = &r->peers[to].old->old;
    uint64_t skipped = m.append_entries.prev_log_index + 1 - old->first, left = old->entries.n - skipped, bytes = 0;
    const struct zn_raft_entry *e = old->entries.at + skipped;
    m.append_entries.prev_log_term = skipped > 0 ? e[-1].term : old->before_term;
    m.append_entries.entries = e;
    while (m.append_entries.entries_n < left && m.append_entries.entries_n < ZN_RAFT_MESSAGE_ENTRIES_MAX &&
           bytes < ZN_RAFT_MESSAGE_BYTES_MAX) {
        const struct zn_raft_command *c = e[m.append_entries.entries_n++].command;
        bytes += c ? c->bytes : 0;
    }
    zn_ordered_send_core(r, &m, NULL);
    zn_raft_sent_from_wal(r->core, r->now_us, m.to, m.append_entries.prev_log_index, m.append_entries.entries_n);
    if (m.append_entries.entries_n == left)
        forget(r, to);
}

static void read_file(struct zn_job *job)
{
    struct zn_old *o = (struct zn_old *)job;
    job->rc = zn_wal_read(&job->raft->dir, &o->file, &o->old, &job->fault);
}

static void was_read(struct zn_job *job)
{
    struct zn_old *o = (struct zn_old *)job;
    struct zmqnet_raft *r = job->raft;
    o->is_read = true;
    if (r->stopped)
        return;
    zn_ordered_set_line(r, o->to, 0);
    if (job->rc != 0)
        zn_bad_file_note(r, &job->fault);
    if (o->old.entries.n > 0) {
        send_some(r, o->to, o->message);
    } else {
        zn_raft_sent_from_wal(r->core, r->now_us, o->message.to, o->message.append_entries.prev_log_index, 0);
        forget(r, o->to);
    }
}

void zn_old_send(struct zmqnet_raft *r, const struct zn_raft_action *a)
{
    int to = zn_ordered_find(r, a->message.to);
    struct zn_old *o = to < 0 ? NULL : r->peers[to].old;
    if (to < 0 || (o && !o->is_read))
        return; /* as if the message were lost */
    uint64_t first = a->message.append_entries.prev_log_index + 1;
    if (o && first >= o->old.first && first < o->old.first + o->old.entries.n) {
        send_some(r, to, a->message);
        return;
    }
    forget(r, to);
    struct zn_segment file;
    uint64_t committed = zn_ordered_state(r).commit_index;
    o = zn_wal_find(&r->wal, first, committed, &file) ? malloc(sizeof *o) : NULL;
    if (!o) {
        zn_raft_sent_from_wal(r->core, r->now_us, a->message.to, a->message.append_entries.prev_log_index, 0);
        return;
    }
    *o = (struct zn_old){.to = to, .message = a->message, .file = file, .old.first = first};
    r->peers[to].old = o;
    zn_ordered_set_line(r, to, ZN_LINE_READS);
    zn_worker_put(&r->files, &o->job, r, read_file, was_read);
}

void zn_old_forget(struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n; i++)
        if (r->peers[i].old && r->peers[i].old->is_read)
            forget(r, i);
}
