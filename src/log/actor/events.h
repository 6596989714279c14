/* SPDX-License-Identifier: MIT */
/*
 * Events for the operator. An actor reports an event to its owner. The event then waits in the
 * queue of the log until an applier passes it to options.on_event.
 */
#ifndef ZN_LOG_ACTOR_EVENTS_H
#define ZN_LOG_ACTOR_EVENTS_H

#include "base/limits.h"
#include "disk/driver/logstore.h"
#include "log/actor/actor.h"

#define ZN_EVENT_TEXT_MAX 512

struct zn_raft_event {
    enum zmqnet_raft_event_kind kind; /* 0 means that there is no event */
    bool is_fatal;
    /* Every group of the log may report this same event, so the owner may skip repetitions. */
    bool is_about_log;
    uint64_t index;
    char text[ZN_EVENT_TEXT_MAX];
    /* The length of the path at the start of `text`, or 0 if the path is part of the sentence. */
    uint32_t prefix_bytes;
    char log[ZN_NAME_MAX + 1];
};

/* ---- the queue of a log ---- */

#define ZN_EVENTS_EMBEDDED 8

struct zn_queued_event {
    struct zn_queued_event *next;
    struct zn_raft_event event;
    uint64_t dropped_n; /* the number of events that were dropped after this one */
};

/* The caller sets the first three members, and zeroes the others. */
struct zn_events {
    /* If this is NULL, each event is discarded when it would have been delivered. */
    void (*on_event)(const struct zmqnet_raft_event *event, void *arg);
    void *arg;
    const char *log; /* the log's name */

    /* The next four fields are in the order in which their events are taken. */
    uint64_t dropped_n; /* the number of events that were dropped before `head` */
    struct zn_queued_event *head, *tail;
    /* The fatal event is stored here without an allocation, because it may report a lack of
     * memory. */
    struct zn_raft_event fatal;

    struct zn_queued_event embedded[ZN_EVENTS_EMBEDDED]; /* an element is free if its kind is 0 */
    size_t queued_n;                                     /* the length of the list at `head` */
    bool has_ended;                                      /* a fatal event has ended the queue */
};

/* Copies the event into the queue. If ZN_RAFT_EVENTS_MAX events are waiting, or memory is short,
 * the event is dropped, and an event of the kind DROPPED reports the number of dropped events at
 * that position. A fatal event is never dropped, and ends the queue. */
void zn_events_push(struct zn_events *events, const struct zn_raft_event *event);
/* Takes the oldest event. Returns false, with a kind of 0, if there is none. */
bool zn_events_take(struct zn_events *events, struct zn_raft_event *event);
bool zn_events_is_empty(const struct zn_events *events);
/* Frees the events that nobody has taken. */
void zn_events_close(struct zn_events *events);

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
/* Like zn_events_report(), for an event that is about the entry at `index`. */
void zn_events_report_entry(struct zn_actor *actor, enum zn_consequence consequence,
                            enum zmqnet_raft_event_kind kind, uint64_t index, const char *format,
                            ...) __attribute__((format(printf, 5, 6)));
/* Like zn_events_report(), for an event that concerns the whole log. It does not stop the actor. */
void zn_events_report_about_log(struct zn_actor *actor, enum zmqnet_raft_event_kind kind,
                                const char *format, ...) __attribute__((format(printf, 3, 4)));
/* Reports that memory has run out, which stops the actor. */
void zn_events_out_of_memory(struct zn_actor *actor);

/* Reports a fault of the log store. A NULL `remedy` selects the default remedy for the fault's
 * errno. */
void zn_events_report_fault(struct zn_actor *actor, enum zn_consequence consequence,
                            const struct zn_fault *fault, const char *remedy);
/* Only updates actor->was_disk_full, for a fault that another actor reports. */
void zn_events_note_fault(struct zn_actor *actor, const struct zn_fault *fault);
/* Turns a notice of the log store into an event or a log line. It handles every notice except
 * ZN_LOGSTORE_UNREADABLE. */
void zn_events_report_notice(struct zn_actor *actor, const struct zn_logstore_completion *notice);

#endif
