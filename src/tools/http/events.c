/* SPDX-License-Identifier: MIT */
/*
 * GET /events: the recent events of a replica, as server-sent events.
 *
 * An event's id is its time in microseconds. So the ids of a replica's next incarnation are larger,
 * and a browser that connects again gets each event once.
 */
#include "tools/http/events.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/logger.h"
#include "base/units.h"
#include "os/clock.h"
#include "os/thread.h"
#include "tools/text/json.h"

#define HEADING ": events of this replica\n\n" /* a comment */

void zn_http_events_open(struct zn_http_events *e)
{
    pthread_mutex_init(&e->lock, NULL);
    zn_cond_init(&e->changed);
}

/* Evicts the oldest event of the most frequent kind, so that a flood of failed deliveries cannot
 * push out the event that explains them. */
static void evict(struct zn_http_events *e)
{
    size_t most = 0;
    size_t oldest = 0;
    for (size_t i = 0; i < e->n; i++) {
        size_t same = 0;
        for (size_t k = i; k < e->n; k++)
            same += strcmp(e->at[i].kind, e->at[k].kind) == 0;
        if (same > most) {
            most = same;
            oldest = i;
        }
    }
    assert(oldest < e->n);
    zn_text_free(&e->at[oldest].text);
    e->n--;
    memmove(&e->at[oldest], &e->at[oldest + 1], (e->n - oldest) * sizeof e->at[0]);
}

/* `members` holds the JSON members that follow the timestamp, and is freed. */
static void add(struct zn_http_events *e, const char *kind, const char *event,
                struct zn_text *members)
{
    uint64_t id = zn_clock_read_us(CLOCK_REALTIME);
    pthread_mutex_lock(&e->lock);
    if (e->n > 0 && id <= e->at[e->n - 1].id)
        id = e->at[e->n - 1].id + 1;
    if (e->n == ZN_HTTP_EVENTS_MAX)
        evict(e);
    struct zn_http_event *new = &e->at[e->n++];
    *new = (struct zn_http_event){.id = id, .number = e->added_n++};
    snprintf(new->kind, sizeof new->kind, "%s", kind);
    zn_text_printf(&new->text, "id: %ju\ndata: ", id);
    zn_json_add(&new->text, "{'v':1,'event':%s,'at_us':%ju,", event, id);
    zn_text_bytes(&new->text, members->bytes, members->n);
    zn_text_add(&new->text, "}\n\n");
    pthread_cond_broadcast(&e->changed);
    pthread_mutex_unlock(&e->lock);
    zn_text_free(members);
}

void zn_http_events_log(struct zn_http_events *e, enum zmqnet_level level, const char *id,
                        const char *line)
{
    struct zn_text members = {0};
    zn_json_add(&members, "'level':%s,'id':%s,'text':%s", zn_level_name(level), id, line);
    add(e, id, "log", &members);
}

void zn_http_events_state(struct zn_http_events *e, const struct zmqnet_event *event)
{
    struct zn_text members = {0};
    zn_json_add(&members, "'peer':%s,'state':%s,'cause':%s", event->peer,
                zmqnet_state_name(event->state), zmqnet_cause_text(event->cause));
    add(e, "state", "state", &members);
}

struct zn_http_cursor zn_http_events_begin(struct zn_http_events *e, uint64_t last)
{
    pthread_mutex_lock(&e->lock);
    const struct zn_http_cursor cursor = {last, e->added_n};
    pthread_mutex_unlock(&e->lock);
    return cursor;
}

/* It has no id of its own, so a client that reconnects continues after the last real event. */
static void put_dropped(uint64_t dropped_n, uint64_t at_us, struct zn_text *chunk)
{
    char line[32];
    snprintf(line, sizeof line, "count=%ju", (uintmax_t)dropped_n);
    zn_text_add(chunk, "data: ");
    zn_json_add(chunk,
                "{'v':1,'event':'log','at_us':%ju,'level':'warn','id':'http.dropped','text':%s}",
                at_us, line);
    zn_text_add(chunk, "\n\n");
}

/* An idle stream gets a keep-alive comment every second, which detects a client that has gone. */
void zn_http_events_next(struct zn_http_events *e, struct zn_http_cursor *cursor,
                         struct zn_text *chunk)
{
    const struct timespec until = zn_cond_deadline(ZN_SECOND);
    size_t i = 0;
    int rc = 0;
    pthread_mutex_lock(&e->lock);
    while (!e->ended && rc == 0 && (e->n == 0 || e->at[e->n - 1].id <= cursor->last))
        rc = pthread_cond_timedwait(&e->changed, &e->lock, &until);
    while (i < e->n && e->at[i].id <= cursor->last)
        i++;
    if (!e->ended && i == e->n) {
        zn_text_add(chunk, ":\n");
    } else if (!e->ended) {
        if (e->at[i].number > cursor->expected)
            put_dropped(e->at[i].number - cursor->expected, e->at[i].id, chunk);
        if (e->at[i].number >= cursor->expected)
            cursor->expected = e->at[i].number + 1;
        zn_text_bytes(chunk, e->at[i].text.bytes, e->at[i].text.n);
        cursor->last = e->at[i].id;
    }
    pthread_mutex_unlock(&e->lock);
}

struct reader {
    struct zn_http_stream stream;
    struct zn_http_events *e;
    struct zn_http_cursor cursor;
};

static void next_event(void *stream, struct zn_text *chunk)
{
    struct reader *r = stream;
    zn_http_events_next(r->e, &r->cursor, chunk);
}

void zn_http_events_stored(struct zn_http_events *e, uint64_t last, struct zn_text *out)
{
    zn_text_add(out, HEADING);
    pthread_mutex_lock(&e->lock);
    for (size_t i = 0; i < e->n; i++)
        if (e->at[i].id > last)
            zn_text_bytes(out, e->at[i].text.bytes, e->at[i].text.n);
    pthread_mutex_unlock(&e->lock);
}

enum MHD_Result zn_http_events_read(struct zn_http_events *e, struct MHD_Connection *connection,
                                    uint64_t last)
{
    struct reader *r = calloc(1, sizeof *r);
    if (r == NULL)
        return MHD_NO;
    *r = (struct reader){.stream = {.next = next_event, .close = free}, .e = e};
    r->cursor = zn_http_events_begin(e, last);
    zn_text_add(&r->stream.chunk, HEADING); /* flushes the headers */
    return zn_http_stream_open(&r->stream, connection, "text/event-stream");
}

void zn_http_events_end(struct zn_http_events *e)
{
    pthread_mutex_lock(&e->lock);
    e->ended = true;
    pthread_cond_broadcast(&e->changed);
    pthread_mutex_unlock(&e->lock);
}

void zn_http_events_close(struct zn_http_events *e)
{
    for (size_t i = 0; i < e->n; i++)
        zn_text_free(&e->at[i].text);
    pthread_mutex_destroy(&e->lock);
    pthread_cond_destroy(&e->changed);
}
