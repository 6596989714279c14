/* SPDX-License-Identifier: MIT */
#include "log/actor/events.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/shard_name.h"
#include "base/units.h"
#include "log/actor/limits.h"

/* ---- the queue ---- */

/* The first events need no memory, because they may be about the lack of it. Returns NULL if the
 * event must be left out. */
static struct zn_queued_event *new_node(struct zn_events *events)
{
    if (events->queued_n == ZN_RAFT_EVENTS_MAX)
        return NULL;
    for (size_t i = 0; i < ZN_EVENTS_EMBEDDED; i++)
        if (events->embedded[i].event.kind == 0)
            return &events->embedded[i];
    return malloc(sizeof(struct zn_queued_event));
}

static void free_node(struct zn_events *events, struct zn_queued_event *node)
{
    node->event.kind = 0;
    for (size_t i = 0; i < ZN_EVENTS_EMBEDDED; i++)
        if (node == &events->embedded[i])
            return;
    free(node);
}

void zn_events_push(struct zn_events *events, const struct zn_raft_event *event)
{
    if (events->has_ended)
        return;
    if (event->is_fatal) {
        events->fatal = *event;
        events->has_ended = true;
        return;
    }
    struct zn_queued_event *queued = new_node(events);
    if (!queued) {
        uint64_t *dropped_n = events->tail ? &events->tail->dropped_n : &events->dropped_n;
        *dropped_n += 1;
        return;
    }
    *queued = (struct zn_queued_event){.event = *event};
    if (events->tail)
        events->tail->next = queued;
    else
        events->head = queued;
    events->tail = queued;
    events->queued_n++;
}

static void take_dropped(struct zn_events *events, struct zn_raft_event *event)
{
    *event = (struct zn_raft_event){.kind = ZMQNET_RAFT_EVENT_DROPPED, .index = events->dropped_n};
    snprintf(event->log, sizeof event->log, "%s", events->log);
    snprintf(event->text, sizeof event->text,
             "%" PRIu64
             " events were dropped here, because the program's event callback did not keep up or "
             "memory ran out. The health report lists the current problems",
             events->dropped_n);
    events->dropped_n = 0;
}

static void take_head(struct zn_events *events, struct zn_raft_event *event)
{
    struct zn_queued_event *head = events->head;
    *event = head->event;
    events->dropped_n = head->dropped_n;
    events->head = head->next;
    if (!events->head)
        events->tail = NULL;
    events->queued_n--;
    free_node(events, head);
}

bool zn_events_take(struct zn_events *events, struct zn_raft_event *event)
{
    event->kind = 0;
    if (events->dropped_n > 0) {
        take_dropped(events, event);
    } else if (events->head) {
        take_head(events, event);
    } else if (events->fatal.kind != 0) {
        *event = events->fatal;
        events->fatal.kind = 0;
    }
    return event->kind != 0;
}

bool zn_events_is_empty(const struct zn_events *events)
{
    return events->dropped_n == 0 && !events->head && events->fatal.kind == 0;
}

void zn_events_close(struct zn_events *events)
{
    for (struct zn_raft_event event; events->head;)
        take_head(events, &event);
}

/* ---- reporting ---- */

static void pass_to_owner(struct zn_actor *actor, enum zn_consequence consequence,
                          struct zn_raft_event *event)
{
    event->is_fatal = consequence == ZN_STOP;
    snprintf(event->log, sizeof event->log, "%s", actor->options->name);
    actor->report(actor, event);
}

__attribute__((format(printf, 4, 0))) static void report(struct zn_actor *actor,
                                                         enum zn_consequence consequence,
                                                         struct zn_raft_event *event,
                                                         const char *format, va_list args)
{
    const struct zn_datafile place = zn_logstore_place(actor->store);
    struct zmqnet_diag diag;
    char rest[sizeof diag.text - sizeof "..."];
    int n = snprintf(rest, sizeof rest, "%s%s: ", place.name[0] ? "/" : "", place.name);
    vsnprintf(rest + n, sizeof rest - (size_t)n, format, args);
    /* A log that starts by accident has usually been given the wrong working directory. */
    const char *dir = event->kind == ZMQNET_RAFT_EVENT_BOOTSTRAPPED
                          ? zn_logstore_real_path(actor->store)
                          : actor->options->data_dir;
    zn_error_set_for_path(&diag, 0, dir, "%s", rest);
    snprintf(event->text, sizeof event->text, "%s", diag.text);
    event->prefix_bytes = (uint32_t)(strlen(diag.text) - strlen(rest + n));
    pass_to_owner(actor, consequence, event);
}

void zn_events_report(struct zn_actor *actor, enum zn_consequence consequence,
                      enum zmqnet_raft_event_kind kind, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    report(actor, consequence, &(struct zn_raft_event){.kind = kind}, format, args);
    va_end(args);
}

void zn_events_report_entry(struct zn_actor *actor, enum zn_consequence consequence,
                            enum zmqnet_raft_event_kind kind, uint64_t index, const char *format,
                            ...)
{
    va_list args;
    va_start(args, format);
    report(actor, consequence, &(struct zn_raft_event){.kind = kind, .index = index}, format, args);
    va_end(args);
}

void zn_events_report_about_log(struct zn_actor *actor, enum zmqnet_raft_event_kind kind,
                                const char *format, ...)
{
    struct zn_raft_event event = {.kind = kind, .is_about_log = true};
    va_list args;
    va_start(args, format);
    report(actor, ZN_CONTINUE, &event, format, args);
    va_end(args);
}

void zn_events_out_of_memory(struct zn_actor *actor)
{
    zn_events_report(actor, ZN_STOP, ZMQNET_RAFT_EVENT_NO_MEMORY,
                     "out of memory. Make more memory available, and restart the replica");
}

/* ---- what the store has found ---- */

static enum zmqnet_raft_event_kind kind_of(const struct zn_fault *fault)
{
    switch (fault->code) {
    case ZMQNET_EPROTO: return ZMQNET_RAFT_EVENT_CORRUPTION;
    case ZMQNET_ECONFIG: return ZMQNET_RAFT_EVENT_MISMATCH;
    default: return ZMQNET_RAFT_EVENT_DISK_ERROR;
    }
}

void zn_events_note_fault(struct zn_actor *actor, const struct zn_fault *fault)
{
    if (zn_fault_is_full_disk(fault))
        actor->was_disk_full = true;
}

void zn_events_report_fault(struct zn_actor *actor, enum zn_consequence consequence,
                            const struct zn_fault *fault, const char *remedy)
{
    zn_events_note_fault(actor, fault);
    struct zmqnet_diag diag;
    struct zn_raft_event event = {.kind = kind_of(fault)};
    zn_logstore_explain(actor->store, fault, remedy, &diag);
    snprintf(event.text, sizeof event.text, "%s", diag.text);
    pass_to_owner(actor, consequence, &event);
}

static void report_failing(struct zn_actor *actor, enum zn_logstore_work work,
                           const struct zn_fault *fault)
{
    const char *remedy = NULL;
    if (work == ZN_WORK_RECOVERY && fault->is_unreadable)
        remedy = "check the disk. The replica will retry the read";
    if (work == ZN_WORK_RESERVE)
        remedy = "enlarge the disk, delete old copies with `zmqnet cluster old-copies`, or free "
                 "space on it outside of the data directory. Appends "
                 "fail if a majority of the members runs out of space";
    if (work == ZN_WORK_MOVE && !zn_fault_is_full_disk(fault))
        remedy = "the WAL keeps growing until you fix this error or remove the affected log";
    zn_events_report_fault(actor, ZN_CONTINUE, fault, remedy);
}

static void report_working(struct zn_actor *actor, enum zn_logstore_work work)
{
    static const char *const texts[ZN_WORKS_N] = {
        [ZN_WORK_APPEND] = "the disk works again",
        [ZN_WORK_MANIFEST] = "the manifest can be written again",
        [ZN_WORK_METADATA] = "the log's metadata can be written again",
        [ZN_WORK_MOVE] = "records can be moved out of old WAL segments again",
        [ZN_WORK_INSTALL] = "the snapshot from the leader is now stored",
        [ZN_WORK_COMPACTION] = "old files can be deleted again",
        [ZN_WORK_RESERVE] = "the disk has room for entries again",
        [ZN_WORK_RECOVERY] = "the disk works again",
    };
    assert(texts[work]);
    zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED, "%s", texts[work]);
}

static void report_repaired(struct zn_actor *actor, const struct zn_datafile *file)
{
    bool is_shared = file->kind == ZN_DATAFILE_MANIFEST || file->kind == ZN_DATAFILE_SEGMENT;
    const char *how = "";
    if (file->kind == ZN_DATAFILE_SNAPSHOT && zn_logstore_snapshot_index(actor->store) == 0)
        how = ". It was deleted, because a witness needs no snapshot";
    else if (file->kind == ZN_DATAFILE_SNAPSHOT)
        how = ". A new snapshot has replaced it";
    else if (file->kind == ZN_DATAFILE_SEGMENT || file->kind == ZN_DATAFILE_MOVED)
        how = ". Its contents are now stored in other files";
    zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED, "%s%s%s is repaired%s",
                     is_shared ? "" : zn_datafile_subdirectory(actor->options->name).name,
                     is_shared ? "" : "/", file->name, how);
}

static void report_unopened(struct zn_actor *actor, const struct zn_fault *fault)
{
    struct zn_datafile subdirectory;
    struct zn_shard_name shard;
    bool is_parsed = zn_datafile_parse(fault->file, ZN_IN_DATADIR, &subdirectory);
    assert(is_parsed);
    const char *log = zn_datafile_log(&subdirectory);
    if (zn_shard_name_parse(log, &shard))
        log = shard.log;
    char remedy[160 + sizeof(struct zn_remove_command)];
    snprintf(remedy, sizeof remedy,
             "its files are kept. Check whether the program misspells the name of the log, or "
             "failed to open the log. To remove the log, stop the replica and run %s",
             zn_remove_command(actor->options->data_dir, log).text);
    zn_events_report_fault(actor, ZN_CONTINUE, fault, remedy);
}

void zn_events_report_notice(struct zn_actor *actor, const struct zn_logstore_completion *notice)
{
    switch (notice->type) {
    case ZN_LOGSTORE_FAILING: report_failing(actor, notice->work, &notice->fault); break;
    case ZN_LOGSTORE_WORKING: report_working(actor, notice->work); break;
    case ZN_LOGSTORE_SLOW:
        zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_DISK_ERROR,
                         "a write is taking longer than 5 s. Check the disk");
        break;
    case ZN_LOGSTORE_READ_FAILING:
        zn_events_report_fault(actor, ZN_CONTINUE, &notice->fault, NULL);
        break;
    case ZN_LOGSTORE_DAMAGED_FILE:
        zn_events_report_fault(
            actor, ZN_CONTINUE, &notice->fault,
            "the replica will repair the file from memory. Keep the replica running until `zmqnet "
            "inspect` reports that every file is valid, and check the disk");
        break;
    case ZN_LOGSTORE_REPAIRED: report_repaired(actor, &notice->file); break;
    case ZN_LOGSTORE_SCRUBBED:
        zn_actor_log(actor, notice->scrubbed.is_first ? ZMQNET_LEVEL_DEBUG : ZMQNET_LEVEL_INFO,
                     "log.scrubbed", "took_ms=%" PRIu64,
                     (uint64_t)(notice->scrubbed.took_us / ZN_MS));
        break;
    case ZN_LOGSTORE_DAMAGED_BACKUP:
        zn_events_report_fault(
            actor, ZN_CONTINUE, &notice->fault,
            "this copy of the backup is not in use. Check the disk, and restart the replica. If "
            "the replica is meant to store the log, restart it with the option `restore`");
        break;
    case ZN_LOGSTORE_DAMAGED_COPY:
        zn_events_report_fault(actor, ZN_CONTINUE, &notice->fault,
                               "the second copy is valid, and replaces the damaged copy");
        break;
    case ZN_LOGSTORE_LOSS:
        zn_events_report_fault(
            actor, ZN_CONTINUE, &notice->fault,
            "this replica may have lost entries and votes, so it takes a new member id. If a "
            "majority of the members is intact, they will send the missing data");
        break;
    case ZN_LOGSTORE_UNOPENED: report_unopened(actor, &notice->fault); break;
    case ZN_LOGSTORE_UNOPENED_IS_DAMAGED:
        zn_events_report_fault(
            actor, ZN_CONTINUE, &notice->fault,
            "the file cannot be repaired, because its log is not open. Check the disk");
        break;
    case ZN_LOGSTORE_ABANDONED:
        zn_events_report_fault(
            actor, ZN_CONTINUE, &notice->fault,
            "as a result, that log loses its records in the WAL. The remains of those records are "
            "quarantined until the log has caught up or is removed");
        break;
    case ZN_LOGSTORE_TORN:
        zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_CORRUPTION,
                         "%s: the last record is torn (incompletely written), and was discarded. "
                         "This can happen after a power loss",
                         notice->file.name);
        break;
    case ZN_LOGSTORE_QUARANTINED:
        zn_events_report_fault(
            actor, ZN_CONTINUE, &notice->fault,
            "the remains of this file and all later parts of the WAL are quarantined. If a "
            "majority of the members is intact, they will send the missing data");
        break;
    default:
        assert(notice->type == ZN_LOGSTORE_RELEASED);
        zn_events_report(actor, ZN_CONTINUE, ZMQNET_RAFT_EVENT_RECOVERED,
                         "the quarantined files are no longer needed, and have been deleted");
    }
}
