/* SPDX-License-Identifier: MIT */
/*
 * Events for the operator. An actor reports an event to its owner. The event then waits in the
 * queue of the log until an applier passes it to options.on_event.
 */
#ifndef ZN_RUNTIME_EVENTS_H
#define ZN_RUNTIME_EVENTS_H

#include "runtime/actor.h"
#include "store/store.h"

#define ZN_EVENTS_MAX 8

struct zn_raft_event {
    enum zmqnet_raft_event_kind kind; /* 0: there is none */
    bool is_fatal;
    bool is_once_per_log; /* every group of the log may report it, and the first report is enough */
    uint64_t index;
    char text[512];
    char log[ZN_NAME_MAX + 1];
};

/* ---- the queue of a log ---- */

struct zn_events {
    /* NULL: events are dropped when their turn comes. */
    void (*on_event)(const struct zmqnet_raft_event *event, void *arg);
    void *arg;
    struct zn_raft_event queue[ZN_EVENTS_MAX];
    size_t n;
};

/* Copies the event into the queue. In a full queue it replaces the newest event. */
void zn_events_push(struct zn_events *events, const struct zn_raft_event *event);
/* Takes the oldest event. Returns false, with a kind of 0, if there is none. */
bool zn_events_take(struct zn_events *events, struct zn_raft_event *event);

/* ---- reporting ---- */

enum zn_consequence {
    ZN_CONTINUE,
    ZN_STOP, /* the actor stops, and this is its last event */
};

/* Reports an event, whose text is prefixed with the path of the data directory. A stopped actor
 * reports nothing. */
void zn_events_report(struct zn_actor *actor, enum zn_consequence consequence,
                      enum zmqnet_raft_event_kind kind, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for an event that is about an entry. */
void zn_events_report_entry(struct zn_actor *actor, enum zn_consequence consequence,
                            enum zmqnet_raft_event_kind kind, uint64_t index, const char *format,
                            ...) __attribute__((format(printf, 5, 6)));
/* The same for an event that is true of the whole log, and stops nothing. */
void zn_events_report_once(struct zn_actor *actor, enum zmqnet_raft_event_kind kind,
                           const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Reports that memory has run out, which stops the actor. */
void zn_events_out_of_memory(struct zn_actor *actor);

/* Reports a fault of the store. A NULL `remedy` selects the default for the fault's errno. */
void zn_events_report_fault(struct zn_actor *actor, enum zn_consequence consequence,
                            const struct zn_fault *fault, const char *remedy);
/* Only updates actor->was_disk_full, for a fault that another actor reports. */
void zn_events_note_fault(struct zn_actor *actor, const struct zn_fault *fault);
/* Turns a notice of the store into an event or a log line. Any notice but ZN_STORE_UNREADABLE. */
void zn_events_report_notice(struct zn_actor *actor, const struct zn_store_completion *notice);

#endif
