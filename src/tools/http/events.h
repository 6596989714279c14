/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_HTTP_EVENTS_H
#define ZN_TOOLS_HTTP_EVENTS_H

#include <pthread.h>

#include "tools/http/limits.h"
#include "tools/http/stream.h"
#include "zmqnet.h"

#define ZN_HTTP_KIND_MAX 32

/* The most recent events of a replica, in the format of server-sent events. */
struct zn_http_events {
    pthread_mutex_t lock;
    pthread_cond_t changed; /* signalled when an event is added, or `ended` is set */
    struct zn_http_event {
        uint64_t id;                 /* strictly increasing */
        uint64_t number;             /* how many events were added before this one */
        char kind[ZN_HTTP_KIND_MAX]; /* the id of a log line, or "state" */
        struct zn_text text;
    } at[ZN_HTTP_EVENTS_MAX]; /* the oldest first */
    size_t n;
    uint64_t added_n;
    bool ended;
};

void zn_http_events_open(struct zn_http_events *e);
/* Add a log message, or a state change of a peer. Any thread. */
void zn_http_events_log(struct zn_http_events *e, enum zmqnet_level level, const char *id,
                        const char *text);
void zn_http_events_state(struct zn_http_events *e, const struct zmqnet_event *event);

/* A reader's position in the stream of events. */
struct zn_http_cursor {
    uint64_t last; /* the id of the last event that was read */
    /* The `number` of the next new event that the reader should receive. If the next buffered event
     * has a higher number, the reader has missed events, and is told how many. */
    uint64_t expected;
};

/* Returns a cursor for a reader that has already received all events up to the id `last`. */
struct zn_http_cursor zn_http_events_begin(struct zn_http_events *e, uint64_t last);
/* Appends the reader's next event to `chunk`. If the reader has missed events, their count comes
 * first. Waits up to a second for an event, and appends a comment if none arrives. Appends nothing
 * after zn_http_events_end(). */
void zn_http_events_next(struct zn_http_events *e, struct zn_http_cursor *cursor,
                         struct zn_text *chunk);
/* Appends the buffered events after the id `last` (0: all), and does not wait for more. */
void zn_http_events_stored(struct zn_http_events *e, uint64_t last, struct zn_text *out);
/* Stream the buffered events after the id `last` (0: all), then all new ones. A slow client
 * misses the events that are evicted meanwhile, and is told how many. */
enum MHD_Result zn_http_events_read(struct zn_http_events *e, struct MHD_Connection *connection,
                                    uint64_t last);
/* End all streams, including any opened later. */
void zn_http_events_end(struct zn_http_events *e);
void zn_http_events_close(struct zn_http_events *e);

#endif
