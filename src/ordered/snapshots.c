/* SPDX-License-Identifier: MIT */
/* Snapshots to and from other replicas, part by part, and the removal of old ones. The files are those of disk_state.c. */
#include <stdlib.h>
#include <string.h>

#include "ordered/replica.h"

/* False: out of memory, as if the message were lost. */
static bool start(struct zmqnet_raft *r, uint64_t whom, const struct zn_raft_message *m,
                  const void *bytes, void (*work)(struct zn_job *job),
                  void (*done)(struct zn_job *job))
{
    struct zn_part *p = malloc(sizeof *p + (size_t)m->bytes);
    if (!p)
        return false;
    *p = (struct zn_part){.whom = whom, .message = *m};
    if (bytes)
        memcpy(p->bytes, bytes, (size_t)m->bytes);
    zn_worker_put(&r->files, &p->job, r, work, done);
    return true;
}

/* ---- a part for another replica, or for a client ---- */

static void read_part(struct zn_job *job)
{
    struct zn_part *p = (struct zn_part *)job;
    const struct zn_raft_message *m = &p->message;
    p->got =
        zn_snapshot_read_part(job->raft->disk, m->index, m->offset, p->bytes, (size_t)m->bytes);
}

bool zn_snapshots_read(struct zmqnet_raft *r, uint64_t whom, const struct zn_raft_message *m,
                       void (*done)(struct zn_job *job))
{
    return start(r, whom, m, NULL, read_part, done);
}

static void send_part(struct zn_job *job)
{
    struct zn_part *p = (struct zn_part *)job;
    if (!job->raft->stopped)
        zn_ordered_set_line(job->raft, (int)p->whom, 0);
    if (!job->raft->stopped && p->got == (ssize_t)p->message.bytes)
        zn_ordered_send_core(job->raft, &p->message, p->bytes);
    free(p);
}

void zn_snapshots_send_part(struct zmqnet_raft *r, const struct zn_raft_message *m)
{
    int to = zn_ordered_find(r, m->to);
    if (to >= 0 && zn_snapshots_read(r, (uint64_t)to, m, send_part))
        zn_ordered_set_line(r, to, ZN_LINE_READS);
}

/* ---- a part from the leader ---- */

static void write_part(struct zn_job *job)
{
    const struct zn_part *p = (struct zn_part *)job;
    zn_snapshot_take_part(job->raft->disk, p->message.offset, p->bytes, (size_t)p->message.bytes);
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
    job->rc = zn_snapshot_install(r->disk, &r->install.snapshot, &job->diag);
}

static void load(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    if (job->rc == 0) {
        r->load_due = true;
        r->to_load = r->install.snapshot;
    } else {
        zn_ordered_trouble(r, &job->diag, false);
        r->install_retry_us = r->now_us + ZN_RAFT_RETRY_US;
    }
}

void zn_snapshots_install(struct zmqnet_raft *r, const struct zn_raft_snapshot *s)
{
    r->install.snapshot = *s;
    zn_worker_put(&r->files, &r->install.job, r, check, load);
}

/* ---- what is no longer needed ---- */

struct prune_job {
    struct zn_job job;
    uint64_t first_file, files_n;
    uint64_t kept[ZN_RAFT_PEERS_MAX + 1]; /* snapshots: those of core, and one for a client */
};

static void remove_some(struct zn_job *job)
{
    struct prune_job *j = (struct prune_job *)job;
    struct zn_disk *d = job->raft->disk;
    zn_disk_remove(d, j->first_file, j->files_n);
    job->rc = zn_snapshot_remove_older(d, j->kept, ZN_RAFT_PEERS_MAX + 1);
    atomic_store(&job->raft->disk_bytes, zn_disk_bytes(d));
}

/* Room for the log is made in between. */
static void removed(struct zn_job *job)
{
    if (job->rc && !job->raft->stopped)
        zn_worker_put(&job->raft->files, job, job->raft, remove_some, removed);
    else
        free(job);
}

void zn_snapshots_prune(struct zmqnet_raft *r, const struct zn_raft_snapshot *latest)
{
    struct prune_job *j = calloc(1, sizeof *j);
    r->latest = latest->index;
    if (!j)
        return; /* the next snapshot removes more */
    /* The entries that come while the state travels have fewer bytes, if the line is faster than they come. */
    uint64_t old_bytes = latest->bytes > r->whole.bytes ? latest->bytes : r->whole.bytes;
    j->files_n = zn_disk_prune(r->disk, latest->index, old_bytes, &j->first_file);
    zn_raft_used_snapshots(r->core, j->kept);
    j->kept[ZN_RAFT_PEERS_MAX] = r->now_us < r->copied_us + ZN_RAFT_COPY_US ? r->copied : r->latest;
    r->unapplied_backup.index = 0; /* no other client begins with it */
    zn_worker_put(&r->files, &j->job, r, remove_some, removed);
}
