/* SPDX-License-Identifier: MIT */
/* Events for the operator. They wait here until the applier passes them to options.on_event.
 * Those of a shard wait at its parent, for which none of them is fatal. */
#ifndef ZN_RUNTIME_EVENTS_H
#define ZN_RUNTIME_EVENTS_H

#include "store/store.h"
#include "zmqnet_raft.h"

struct zmqnet_raft;

#define ZN_EVENTS_MAX 8 /* in a full queue, a new event replaces the newest */

struct zn_raft_event {
    enum zmqnet_raft_event_kind kind; /* 0: there is none */
    bool is_fatal;
    uint64_t index;
    char text[512];
    char log[ZN_NAME_MAX + 1];
};

struct zn_events {
    struct zn_raft_event queue[ZN_EVENTS_MAX];
    size_t n;
    bool was_disk_full; /* at any time since the group was opened */
};

enum zn_consequence {
    ZN_CONTINUE,
    ZN_STOP, /* the group stops, and this is its last event */
};

/* Queues an event, whose text is prefixed with the path of the data directory. A stopped group
 * reports nothing. */
void zn_events_report(struct zmqnet_raft *group, enum zn_consequence consequence,
                      enum zmqnet_raft_event_kind kind, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for an event that is about an entry. */
void zn_events_report_entry(struct zmqnet_raft *group, enum zn_consequence consequence,
                            enum zmqnet_raft_event_kind kind, uint64_t index, const char *format,
                            ...) __attribute__((format(printf, 5, 6)));
/* Only updates `was_disk_full`. A shard calls it for a fault that its parent reports. */
void zn_events_note_fault(struct zmqnet_raft *group, const struct zn_fault *fault);
/* Reports a fault of the store. A NULL `remedy` selects the default for the fault's errno. */
void zn_events_report_fault(struct zmqnet_raft *group, enum zn_consequence consequence,
                            const struct zn_fault *fault, const char *remedy);
/* For ZN_STORE_FAILING and ZN_STORE_WORKING. */
void zn_events_report_failing(struct zmqnet_raft *group, enum zn_store_work work,
                              const struct zn_fault *fault);
void zn_events_report_working(struct zmqnet_raft *group, enum zn_store_work work);
/* Reports that memory has run out, and stops the group. */
void zn_events_out_of_memory(struct zmqnet_raft *group);

/* Takes the oldest event. Returns false, with a kind of 0, if there is none. */
bool zn_events_take(struct zn_events *events, struct zn_raft_event *event);

#endif
