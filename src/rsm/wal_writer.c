/* SPDX-License-Identifier: MIT */
#include "rsm/wal_writer.h"

#include <assert.h>
#include <errno.h>

#include "os/clock.h"
#include "rsm/group.h"
#include "rsm/groups.h"
#include "storage/io.h"

#define TOO_SLOW_US (5 * ZN_SECOND)
/* For a record that takes checksums along. A heartbeat and the write make it less than a second. */
#define CHECKSUMS_WAIT_US (700 * ZN_MS)

/* The first failure of a kind is reported. */
static void back_off(struct zmqnet_raft *group, uint64_t *retry_us, const struct zn_fault *fault)
{
    if (*retry_us == 0 || group->wal_writer.last_error != fault->error)
        zn_events_report_fault(group, ZN_CONTINUE, fault, NULL);
    group->wal_writer.last_error = fault->error;
    *retry_us = group->now_us + ZN_RAFT_RETRY_US;
}

/* ---- preallocation ---- */

static void preallocate(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_group_is_in_file_worker(group));
    struct zn_preallocation *plan = &group->wal_writer.preallocation.plan;
    job->rc = zn_wal_preallocate(&group->dir, plan, &job->fault);
    if (job->rc != 0 || plan->made.fd >= 0)
        zn_group_measure_disk(group);
}

static void preallocated(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    struct zn_wal_writer *writer = &group->wal_writer;
    writer->preallocation.is_running = false;
    if (job->rc != 0) {
        back_off(group, &writer->preallocation.retry_us, &job->fault);
        return;
    }
    writer->preallocation.retry_us = 0;
    zn_wal_preallocated(&group->wal, &writer->preallocation.plan);
}

static void preallocate_if_due(struct zmqnet_raft *group)
{
    struct zn_wal_writer *writer = &group->wal_writer;
    if (writer->preallocation.is_running || group->now_us < writer->preallocation.retry_us)
        return;
    if (!zn_wal_plan_segment(&group->wal, writer->record.bytes.n, &writer->preallocation.plan)) {
        writer->preallocation.retry_us = 0; /* a step that has failed is no longer needed */
        return;
    }
    writer->preallocation.is_running = true;
    zn_worker_submit(&group->file_worker, &writer->preallocation.job, preallocate, preallocated);
}

/* ---- records ---- */

static void write_in_thread(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(zn_worker_is_this_thread(&group->wal_writer.worker));
    const struct zn_wal_write *write = &group->wal_writer.write;
    int rc = zn_io_write(write->fd, write->data, write->bytes, write->offset);
    group->wal_writer.error = rc == 0 ? 0 : errno;
}

static void written_in_thread(struct zn_job *job)
{
    struct zmqnet_raft *group = job->arg;
    assert(group->wal_writer.state == ZN_WRITER_WRITING);
    group->wal_writer.state = ZN_WRITER_COMPLETED;
}

void zn_wal_writer_completed(struct zmqnet_raft *group, int result)
{
    assert(zn_group_is_in_loop(group));
    struct zn_wal_writer *writer = &group->wal_writer;
    assert(writer->state == ZN_WRITER_WRITING);
    if (result == -EINVAL) {
        ZN_SOMETIMES(true, "the file system refuses a direct write of the ring");
        group->wal.current.is_direct = false; /* by zn_io_write() */
        zn_worker_submit(&writer->worker, &writer->job, write_in_thread, written_in_thread);
        return;
    }
    if (result < 0)
        writer->error = -result;
    else if ((size_t)result < writer->write.bytes)
        writer->error = ENOSPC;
    else
        writer->error = 0;
    writer->state = ZN_WRITER_COMPLETED;
    group->next_turn_us = 0;
}

bool zn_wal_writer_has_unrecorded(const struct zmqnet_raft *group)
{
    const struct zn_divergence *divergence = &group->divergence;
    return zn_replay_check_has_unrecorded(&divergence->replay, &divergence->chain) &&
           !zn_group_has_unproven_replay(group);
}

static void encode(struct zmqnet_raft *group, struct zn_raft_record *record)
{
    struct zn_divergence *divergence = &group->divergence;
    uint8_t words[8 * ZN_RECORD_CHECKSUMS_MAX];
    if (zn_wal_writer_has_unrecorded(group))
        record->checksums = zn_replay_check_record(&divergence->replay, &divergence->chain, words);
    group->wal_writer.has_checksums = record->checksums.n > 0;
    group->wal_writer.checksums_due_us = 0;
    if (zn_record_encode(&group->wal_writer.record, record) != 0)
        zn_events_out_of_memory(group);
}

static void record_checksums_if_idle(struct zmqnet_raft *group)
{
    struct zn_wal_writer *writer = &group->wal_writer;
    if (!zn_group_is_running(group) || !zn_wal_writer_has_unrecorded(group))
        return;
    if (writer->checksums_due_us == 0)
        writer->checksums_due_us = group->now_us + CHECKSUMS_WAIT_US;
    if (group->now_us >= writer->checksums_due_us)
        zn_raft_force_record(group->raft);
}

void zn_wal_writer_start(struct zmqnet_raft *group)
{
    assert(zn_group_is_in_loop(group));
    struct zn_wal_writer *writer = &group->wal_writer;
    struct zn_raft_record record;
    record_checksums_if_idle(group);
    if (zn_group_is_running(group) && zn_raft_next_record(group->raft, &record)) {
        assert(writer->state == ZN_WRITER_IDLE);
        assert(writer->record.bytes.n == 0);
        writer->record_us = zn_clock_us();
        encode(group, &record);
    }
    if (!zn_group_is_running(group) || writer->state != ZN_WRITER_IDLE)
        return;
    if (writer->record.bytes.n == 0 || group->now_us < writer->retry_us)
        return;

    if (zn_wal_place(&group->wal, &writer->record, &writer->write)) {
        writer->state = ZN_WRITER_WRITING;
        bool is_in_ring =
            writer->write.is_direct &&
            zn_wal_ring_write(&group->groups->wal_ring, group->node, &writer->write, group);
        if (!is_in_ring)
            zn_worker_submit(&writer->worker, &writer->job, write_in_thread, written_in_thread);
    }
    preallocate_if_due(group);
}

/* A full disk reports itself, a hanging one never does. */
static void report_if_too_slow(struct zmqnet_raft *group)
{
    struct zn_wal_writer *writer = &group->wal_writer;
    if (writer->last_error == ENOENT)
        return; /* the record has waited for a directory */
    if (writer->was_too_slow || group->now_us < writer->record_us + TOO_SLOW_US)
        return;
    writer->was_too_slow = true;
    zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DISK_ERROR,
                     "a write takes longer than 5 s: check the disk");
}

static void finish_write(struct zmqnet_raft *group)
{
    struct zn_wal_writer *writer = &group->wal_writer;
    writer->state = ZN_WRITER_IDLE;
    if (writer->was_too_slow && writer->error == 0 && writer->last_error == 0)
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED, "the disk works again");
    writer->was_too_slow = false;
    if (writer->error != 0) {
        struct zn_fault fault;
        const struct zn_datafile file = zn_datafile_segment(group->wal.current.segment.number);
        zn_fault_io(&fault, file.name, writer->error);
        back_off(group, &writer->retry_us, &fault);
        return;
    }
    ZN_SOMETIMES(writer->retry_us != 0, "a record is written again after a failure");
    writer->retry_us = 0;
    if (writer->last_error != 0 && writer->preallocation.retry_us == 0) {
        writer->last_error = 0;
        zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED, "the disk works again");
    }
    uint64_t took_us = zn_clock_us() - writer->record_us;
    zn_status_record_sync(group, took_us);
    zn_admission_time_write(&group->intake.queue, writer->record.bytes.n, took_us);
    /* A single block is mostly padding. */
    if (writer->record.bytes.n > ZN_BLOCK_BYTES)
        zn_node_add_load(group->node, writer->record.bytes.n);
    zn_wal_written(&group->wal, &writer->record);
    writer->record.bytes.n = 0;
    if (!zn_group_is_stopped(group))
        zn_raft_persisted(group->raft, group->now_us);
}

void zn_wal_writer_poll(struct zmqnet_raft *group)
{
    zn_worker_poll(&group->wal_writer.worker);
    if (group->wal_writer.state == ZN_WRITER_WRITING)
        report_if_too_slow(group);
    else if (group->wal_writer.state == ZN_WRITER_COMPLETED)
        finish_write(group);
}

size_t zn_wal_writer_shrink(struct zn_wal_writer *writer, size_t kept_bytes)
{
    size_t capacity = writer->record.bytes.max;
    if (writer->record.bytes.n > 0 || capacity <= kept_bytes)
        return 0;
    assert(writer->state == ZN_WRITER_IDLE);
    zn_bytes_free(&writer->record.bytes);
    return capacity;
}

void zn_wal_writer_close(struct zmqnet_raft *group)
{
    struct zn_wal_writer *writer = &group->wal_writer;
    zn_worker_close(&writer->worker);
    zn_bytes_free(&writer->record.bytes);
}
