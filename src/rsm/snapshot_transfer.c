/* SPDX-License-Identifier: MIT */
/* Snapshots to and from other replicas, part by part, and the removal of old ones. */
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"
#include "storage/compaction.h"

/* False: out of memory, as if the message were lost. */
static bool start(struct zmqnet_raft *r, uint64_t whom, const struct zn_raft_message *m,
                  const void *bytes, void (*work)(struct zn_job *job),
                  void (*done)(struct zn_job *job))
{
    struct zn_part *p = malloc(sizeof *p + (size_t)m->install_snapshot.chunk_bytes);
    if (!p)
        return false;
    *p = (struct zn_part){.whom = whom, .message = *m};
    if (bytes)
        memcpy(p->bytes, bytes, (size_t)m->install_snapshot.chunk_bytes);
    zn_worker_put(&r->files, &p->job, r, work, done);
    return true;
}

/* ---- a part for another replica, or for a client ---- */

static void read_part(struct zn_job *job)
{
    struct zn_part *p = (struct zn_part *)job;
    const struct zn_raft_message *m = &p->message;
    struct zn_snapshot_reader reader;
    size_t bytes = (size_t)m->install_snapshot.chunk_bytes;
    const uint8_t *chunk;
    job->rc = zn_snapshot_open(&reader, job->raft->dir.fd, zn_datafile_snapshot(m->install_snapshot.last_index),
                               ZN_IO_CACHED, &job->fault);
    if (job->rc == 0)
        job->rc = zn_snapshot_read_chunk(&reader, m->install_snapshot.offset, &bytes, &chunk, &job->fault);
    if (job->rc == 0 && bytes > 0) {
        memcpy(p->bytes, chunk, bytes);
        p->got = bytes;
    }
    zn_snapshot_close(&reader);
}

bool zn_snapshots_read(struct zmqnet_raft *r, uint64_t whom, const struct zn_raft_message *m,
                       void (*done)(struct zn_job *job))
{
    return start(r, whom, m, NULL, read_part, done);
}

static void send_part(struct zn_job *job)
{
    struct zn_part *p = (struct zn_part *)job;
    struct zmqnet_raft *r = job->raft;
    if (!r->stopped) {
        zn_ordered_set_line(r, (int)p->whom, 0);
        if (job->rc != 0)
            zn_bad_file_note(r, &job->fault);
        else if (p->got == p->message.install_snapshot.chunk_bytes)
            zn_ordered_send_core(r, &p->message, p->bytes);
    }
    free(p);
}

void zn_snapshots_send_part(struct zmqnet_raft *r, const struct zn_raft_message *m)
{
    int to = zn_ordered_find(r, m->to);
    if (to >= 0 && m->install_snapshot.last_index != r->bad.snapshot && zn_snapshots_read(r, (uint64_t)to, m, send_part))
        zn_ordered_set_line(r, to, ZN_LINE_READS);
}

/* ---- a part from the leader ---- */

static void write_part(struct zn_job *job)
{
    const struct zn_part *p = (struct zn_part *)job;
    zn_snapshot_receive(&job->raft->dir, p->message.install_snapshot.offset, p->bytes, (size_t)p->message.install_snapshot.chunk_bytes);
}

static void free_job(struct zn_job *job) { free(job); }

void zn_snapshots_take_part(struct zmqnet_raft *r, const struct zn_raft_message *m,
                            const void *part)
{
    (void)start(r, 0, m, part, write_part, free_job);
}

/* ---- all parts have come ---- */

static void check(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    job->rc = zn_snapshot_install(&r->dir, &r->install.snapshot, &job->fault);
}

static void load(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    if (job->rc == 0) {
        r->load_due = true;
        r->to_load = r->install.snapshot;
        return;
    }
    if (job->rc == ZMQNET_EPROTO)
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ESYSTEM,
                       "the snapshot from the leader did not arrive whole (%s), and comes again",
                       job->fault.what);
    else
        zn_ordered_fault(r, ZN_GOES_ON, &job->fault, NULL);
    r->install_retry_us = r->now_us + ZN_RAFT_RETRY_US;
}

void zn_snapshots_install(struct zmqnet_raft *r, const struct zn_raft_snapshot *s)
{
    r->install.snapshot = *s;
    zn_worker_put(&r->files, &r->install.job, r, check, load);
}

/* ---- what is no longer needed ---- */

struct prune_job {
    struct zn_job job;
    struct zn_compaction compaction;
};

static void remove_some(struct zn_job *job)
{
    struct prune_job *j = (struct prune_job *)job;
    struct zmqnet_raft *r = job->raft;
    job->rc = zn_compact(&r->dir, &j->compaction, &job->fault);
    atomic_store(&r->disk_bytes, zn_datadir_used_bytes(&r->dir));
}

/* Room for the log is made in between. */
static void removed(struct zn_job *job)
{
    struct zn_compaction *compaction = &((struct prune_job *)job)->compaction;
    struct zmqnet_raft *r = job->raft;
    if (job->rc != 0)
        zn_ordered_fault(r, ZN_GOES_ON, &job->fault, NULL);
    else
        zn_bad_file_compacted(r, compaction->oldest_segment);
    if (compaction->has_more && !r->stopped) {
        zn_worker_put(&r->files, job, r, remove_some, removed);
    } else {
        r->compactions_n--;
        free(job);
    }
}

void zn_snapshots_prune(struct zmqnet_raft *r, const struct zn_raft_snapshot *latest)
{
    struct prune_job *j = calloc(1, sizeof *j);
    r->latest = latest->index;
    if (!j)
        return; /* the next snapshot removes more */
    /* The entries that come while the state travels have fewer bytes, if the line is faster than they come. */
    uint64_t old_bytes = latest->bytes > r->whole.bytes ? latest->bytes : r->whole.bytes;
    struct zn_compaction *c = &j->compaction;
    c->oldest_segment = zn_wal_compact(&r->wal, latest->index, old_bytes);
    c->checkpoint = zn_wal_checkpoint(&r->wal);
    c->snapshot_index = latest->index;
    c->bad_snapshot = r->bad.last_snapshot;
    zn_raft_snapshots_in_use(r->core, c->in_use);
    c->in_use_n = ZN_RAFT_PEERS_MAX;
    if (r->now_us < r->copied_us + ZN_RAFT_BACKUP_IDLE_US)
        c->in_use[c->in_use_n++] = r->copied;
    r->compactions_n++;
    r->unapplied_backup.index = 0; /* no other client begins with it */
    zn_worker_put(&r->files, &j->job, r, remove_some, removed);
}
