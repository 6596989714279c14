/* SPDX-License-Identifier: MIT */
#include "runtime/events.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "group/internal.h"

static void enqueue(struct zmqnet_raft *group, enum zn_consequence consequence,
                    const struct zn_raft_event *event)
{
    struct zmqnet_raft *teller = group->shard.parent ? group->shard.parent : group;
    struct zn_events *events = &teller->events;
    bool is_routine = teller != group && (event->kind == ZMQNET_RAFT_EVENT_BOOTSTRAPPED ||
                                          event->kind == ZMQNET_RAFT_EVENT_JOINING);
    bool is_deleting = teller != group && group->shard.phase == ZN_SHARD_DELETING;
    if ((zn_group_is_stopped(group) && !is_deleting) || is_routine)
        return;
    if (!zn_group_is_stopped(teller)) {
        if (events->n < ZN_EVENTS_MAX)
            events->n++;
        struct zn_raft_event *queued = &events->queue[events->n - 1];
        *queued = *event;
        queued->is_fatal = consequence == ZN_STOP && teller == group;
        snprintf(queued->log, sizeof queued->log, "%s", group->options.name);
        size_t n = strlen(queued->text);
        if (consequence == ZN_STOP && teller != group)
            snprintf(queued->text + n, sizeof queued->text - n, " (this shard has stopped here)");
    }
    if (teller != group)
        zn_schedule_turn(teller);
    if (consequence == ZN_STOP)
        zn_group_stop(group);
}

__attribute__((format(printf, 4, 0))) static void report(struct zmqnet_raft *group,
                                                         enum zn_consequence consequence,
                                                         struct zn_raft_event *event,
                                                         const char *format, va_list args)
{
    const struct zn_datafile place = zn_store_place(group->store);
    int n = snprintf(event->text, sizeof event->text, "%.200s%s%s: ", group->options.data_dir,
                     place.name[0] ? "/" : "", place.name);
    vsnprintf(event->text + n, sizeof event->text - (size_t)n, format, args);
    enqueue(group, consequence, event);
}

void zn_events_report(struct zmqnet_raft *group, enum zn_consequence consequence,
                      enum zmqnet_raft_event_kind kind, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    report(group, consequence, &(struct zn_raft_event){.kind = kind}, format, args);
    va_end(args);
}

void zn_events_report_entry(struct zmqnet_raft *group, enum zn_consequence consequence,
                            enum zmqnet_raft_event_kind kind, uint64_t index, const char *format,
                            ...)
{
    va_list args;
    va_start(args, format);
    report(group, consequence, &(struct zn_raft_event){.kind = kind, .index = index}, format, args);
    va_end(args);
}

static enum zmqnet_raft_event_kind kind_of(const struct zn_fault *fault)
{
    switch (fault->code) {
    case ZMQNET_EPROTO: return ZMQNET_RAFT_EVENT_CORRUPTION;
    case ZMQNET_ECONFIG: return ZMQNET_RAFT_EVENT_MISMATCH;
    default: return ZMQNET_RAFT_EVENT_DISK_ERROR;
    }
}

void zn_events_note_fault(struct zmqnet_raft *group, const struct zn_fault *fault)
{
    if (fault->error == ENOSPC || fault->error == EDQUOT)
        group->events.was_disk_full = true;
}

void zn_events_report_fault(struct zmqnet_raft *group, enum zn_consequence consequence,
                            const struct zn_fault *fault, const char *remedy)
{
    zn_events_note_fault(group, fault);
    struct zmqnet_diag diag;
    struct zn_raft_event event = {.kind = kind_of(fault)};
    zn_store_explain(group->store, fault, remedy, &diag);
    snprintf(event.text, sizeof event.text, "%s", diag.text);
    enqueue(group, consequence, &event);
}

void zn_events_report_failing(struct zmqnet_raft *group, enum zn_store_work work,
                              const struct zn_fault *fault)
{
    const char *remedy = NULL;
    if (work == ZN_WORK_RECOVERY && fault->is_unreadable)
        remedy = "check the disk; the replica tries again";
    if (work == ZN_WORK_MOVE && fault->error != ENOSPC && fault->error != EDQUOT)
        remedy = "fix that, or remove that log: until then the WAL grows";
    zn_events_report_fault(group, ZN_CONTINUE, fault, remedy);
}

void zn_events_report_working(struct zmqnet_raft *group, enum zn_store_work work)
{
    static const char *const texts[ZN_WORKS_N] = {
        [ZN_WORK_APPEND] = "the disk works again",
        [ZN_WORK_MANIFEST] = "the manifest can be written again",
        [ZN_WORK_METADATA] = "the log's metadata can be written again",
        [ZN_WORK_MOVE] = "records can be moved out of old segments again",
        [ZN_WORK_INSTALL] = "the snapshot from the leader is stored",
        [ZN_WORK_COMPACTION] = "old files can be deleted again",
        [ZN_WORK_RECOVERY] = "the disk works again",
    };
    assert(texts[work]);
    zn_events_report(group, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED, "%s", texts[work]);
}

void zn_events_out_of_memory(struct zmqnet_raft *group)
{
    zn_events_report(group, ZN_STOP, ZMQNET_RAFT_EVENT_NO_MEMORY,
                     "out of memory: start the replica again");
}

bool zn_events_take(struct zn_events *events, struct zn_raft_event *event)
{
    if (events->n == 0) {
        event->kind = 0;
        return false;
    }
    *event = events->queue[0];
    events->n--;
    memmove(events->queue, events->queue + 1, events->n * sizeof *events->queue);
    return true;
}
