/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "store/internal.h"
#include "store/wal_ring.h"

struct zn_store *zn_store_open(const struct zn_store_options *options)
{
    struct zn_store *store = calloc(1, sizeof *store);
    if (!store)
        return NULL;
    store->options = *options;
    store->dir = ZN_DATADIR_CLOSED;
    store->wal = ZN_WAL_CLOSED;
    store->opener.job.wal = ZN_WAL_CLOSED;
    zn_worker_open(&store->worker, NULL, options->wake, options->arg);
    zn_worker_open(&store->appender.worker, NULL, options->wake, options->arg);
    return store;
}

void zn_store_attach(struct zn_store *store, struct zn_wal_ring *ring)
{
    assert(!store->ring);
    store->ring = ring;
    ring->stores_n++;
}

void zn_store_set_clofork(const struct zn_store *store, bool clofork)
{
    zn_datadir_set_clofork(&store->dir, clofork);
    zn_wal_set_clofork(&store->wal, clofork);
}

/* ---- the turn ---- */

/* A job ends only when the caller has all that came before, and has acted on it. */
const struct zn_store_completion *zn_store_next(struct zn_store *store, uint64_t now_us)
{
    struct zn_completions *completions = &store->completions;
    store->now_us = now_us;
    while (completions->taken_n == completions->n) {
        completions->taken_n = 0;
        completions->n = 0;
        struct zn_file_job *job = (struct zn_file_job *)zn_worker_take(&store->worker);
        if (job)
            job->end(store, job);
        else if (store->state == ZN_STORE_DRAINED || !zn_appender_poll(store))
            return NULL;
    }
    return &completions->at[completions->taken_n++];
}

bool zn_store_is_due(const struct zn_store *store)
{
    return store->completions.taken_n < store->completions.n ||
           store->appender.state == ZN_APPENDER_COMPLETED;
}

void zn_store_tick(struct zn_store *store, uint64_t now_us)
{
    struct zn_scrubber *scrubber = &store->scrubber;
    store->now_us = now_us;
    if (zn_store_awaits_file(store)) {
        zn_opener_retry_if_due(store);
        return;
    }
    if (!store->has_ticked) { /* recovery has just read everything */
        store->has_ticked = true;
        scrubber->next_light_us = now_us + ZN_SCRUB_PAUSE_US;
        scrubber->schedule.next_step_us = now_us + ZN_SCRUB_PAUSE_US;
        store->manifest.next_checkpoint_us = now_us + ZN_CHECKPOINT_US;
    }
    zn_bad_files_check_directory(store);
    /* One of these at a time, since the next segment waits behind them. */
    if (scrubber->is_busy)
        return;
    zn_manifest_writer_checkpoint_if_due(store);
    if (!zn_manifest_writer_has_checkpoint(&store->manifest))
        zn_scrubber_tick(store);
}

/* ---- how things stand ---- */

struct zn_store_status zn_store_status(const struct zn_store *store)
{
    return (struct zn_store_status){
        .snapshot_bytes = store->snapshots.latest_bytes,
        .used_bytes = atomic_load(&store->dir.used_bytes),
        .free_bytes = store->wal.free_bytes,
        .is_appending = store->appender.record.bytes.n > 0,
        .is_compacting = store->snapshots.compactions_n > 0,
        .has_quarantine = store->opener.has_quarantine,
    };
}

int zn_store_error(const struct zn_store *store, uint64_t now_us)
{
    const struct zn_appender *appender = &store->appender;
    const struct zn_wal_ring *ring = store->ring;
    if (zn_store_awaits_file(store))
        return store->opener.unreadable.error;
    if (store->bad.directory)
        return ENOENT;
    if (appender->record.bytes.n > 0 && now_us >= appender->record_us + ZN_RAFT_ELECTION_US)
        return appender->last_error != 0 ? appender->last_error : ETIMEDOUT;
    /* The write of another store holds up the next batch. */
    if (store->has_wal && ring->writes_n > 0 && now_us >= ring->last_write_us + ZN_RAFT_ELECTION_US)
        return ETIMEDOUT;
    return 0;
}

int zn_store_explain(const struct zn_store *store, const struct zn_fault *fault, const char *then,
                     struct zmqnet_diag *diag)
{
    return zn_datadir_explain(&store->dir, fault, then, diag);
}

void zn_store_assert_invariants(const struct zn_store *store)
{
    const struct zn_appender *appender = &store->appender;
    const struct zn_wal *wal = &store->wal;
    assert(wal->recyclable_n <= wal->covered_n && wal->covered_n <= wal->closed_n);
    assert(wal->next.fd < 0 || wal->next.segment.number == wal->current.segment.number + 1);
    assert(!store->has_wal || !zn_store_awaits_file(store));

    /* A write has a record, and goes to the end of the current segment. */
    if (appender->state != ZN_APPENDER_IDLE) {
        assert(appender->record.bytes.n > 0);
        assert(appender->write.write.fd == wal->current.fd);
        assert(appender->write.write.offset == wal->current.segment.bytes);
    }

    /* What the manifest should say waits only behind a job. */
    assert(store->manifest.wanted.parts == 0 || store->manifest.job.change.parts != 0);
}

/* ---- the end ---- */

void zn_store_stop(struct zn_store *store)
{
    if (store->state == ZN_STORE_RUNNING)
        store->state = ZN_STORE_STOPPED;
}

bool zn_store_is_idle(const struct zn_store *store)
{
    return store->appender.state != ZN_APPENDER_WRITING && zn_worker_is_idle(&store->worker);
}

/* A record that was still being written does not count: nobody is left to act on it. */
void zn_store_drain(struct zn_store *store)
{
    store->state = ZN_STORE_DRAINED;
    zn_worker_join(&store->worker);
}

void zn_store_finish(struct zn_store *store)
{
    struct zn_fault fault;
    assert(zn_worker_is_idle(&store->worker));
    zn_worker_join(&store->appender.worker);
    (void)zn_worker_take(&store->appender.worker);
    /* If this fails, the next start is one after a crash. */
    (void)zn_wal_finish(&store->wal, &store->dir, &fault);
    zn_wal_close(&store->wal);
    zn_wal_close(&store->opener.job.wal);
    zn_datadir_close(&store->dir);
    zn_bytes_free(&store->appender.record.bytes);
}

void zn_store_close(struct zn_store **store)
{
    assert((*store)->dir.fd < 0);
    zn_worker_close(&(*store)->worker);
    zn_worker_close(&(*store)->appender.worker);
    free(*store);
    *store = NULL;
}
