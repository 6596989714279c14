/* SPDX-License-Identifier: MIT */
/*
 * Two tables: results in the order in which they were added, and sessions in LRU order.
 *
 * When a result is dropped, its session remembers that: see was_dropped(). Sessions lose their last
 * results in LRU order, and there are as many slots for sessions as for results. So a session that
 * is evicted has no results left. `horizon` covers all evicted sessions: a call that began after
 * the horizon was not applied before it.
 *
 * The long replies of a session are also linked in the order of their sequence numbers. A client
 * adds at the top of that list, and confirms from where it has stopped the last time. So both take
 * constant time for each reply, however many results the table has.
 */
#include "raft/sessions.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/errors.h"
#include "base/hook.h"
#include "base/index.h"
#include "base/le64.h"
#include "base/limits.h"
#include "base/list.h"
#include "base/simulation.h"
#include "raft/limits.h"
#include "zmqnet_raft.h"

ZN_HOOKED(zn_sessions_open);

#define SHORT_REPLY_BYTES 16 /* need no allocation */

struct confirmed {
    struct zn_ranges ranges;
    uint64_t dropped_seq; /* results in the ranges may be gone up to this sequence number */
};

struct long_reply {
    struct long_reply *lower, *higher; /* of the same session */
    uint64_t seq;
    uint32_t result; /* its position in the table */
    max_align_t data[];
};

struct session {
    uint64_t origin;
    uint64_t highest_seq;        /* it has no result above this one */
    uint64_t evicted_seq;        /* any result up to this sequence number may be gone */
    uint64_t horizon;            /* of the table when this session began */
    uint64_t last_index;         /* of its last entry */
    struct confirmed *confirmed; /* NULL: nothing yet */
    struct long_reply *highest;  /* NULL: it has no long reply */
    struct long_reply *cursor;   /* where the next confirmation begins its search; or NULL */
    struct zn_links lru;
};

struct cached_result {
    uint64_t seq, index;
    uint32_t session; /* its slot */
    int32_t code;
    uint32_t bytes;
    bool is_lost;
    bool is_dropped; /* only within make_room() */
    union {
        uint8_t short_reply[SHORT_REPLY_BYTES];
        struct long_reply *long_reply;
    };
};

/* What the table can run out of. Replicas may differ in the replies that they know, so these must
 * have no say in which results are kept. */
enum resource { RESULTS, REPLY_BYTES, RESOURCES };

/* Of one session, in one resource. */
struct share {
    uint32_t held;
    uint32_t spared; /* of that, in the newest half of the table */
};

struct zn_sessions {
    uint32_t used[RESOURCES], capacity[RESOURCES];
    uint64_t horizon;             /* the last index of any evicted session */
    struct long_reply *oversized; /* longer than the capacity, and not part of `used`; or NULL */

    struct cached_result *results;
    uint32_t results_n;
    struct zn_index by_id;
    uint32_t indexed_n; /* by_id has the first so many: it catches up only for a search */

    struct session *sessions;
    uint32_t sessions_n;
    struct zn_list lru; /* the head has been idle longest */
    struct zn_index by_origin;
    struct share *shares; /* by slot; only within make_room() */
};

static uint64_t min(uint64_t a, uint64_t b) { return a < b ? a : b; }
static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

static const void *reply_of(const struct cached_result *result)
{
    if (result->bytes == 0)
        return NULL;
    if (result->bytes > SHORT_REPLY_BYTES)
        return result->long_reply->data;
    return result->short_reply;
}

/* ---- long replies ---- */

static bool is_oversized(const struct zn_sessions *table, uint32_t bytes)
{
    return bytes > SHORT_REPLY_BYTES && bytes > table->capacity[REPLY_BYTES];
}

static void link_reply(struct session *session, struct long_reply *reply)
{
    reply->lower = session->highest;
    reply->higher = NULL;
    while (reply->lower && reply->lower->seq > reply->seq) {
        reply->higher = reply->lower;
        reply->lower = reply->lower->lower;
    }
    if (reply->lower)
        reply->lower->higher = reply;
    if (reply->higher)
        reply->higher->lower = reply;
    else
        session->highest = reply;
}

static void unlink_reply(struct session *session, const struct long_reply *reply)
{
    if (session->cursor == reply)
        session->cursor = reply->higher;
    if (reply->lower)
        reply->lower->higher = reply->higher;
    if (reply->higher)
        reply->higher->lower = reply->lower;
    else
        session->highest = reply->lower;
}

/* Returns the session's first long reply from this sequence number on; or NULL. */
static struct long_reply *seek_reply(const struct session *session, uint64_t seq)
{
    struct long_reply *reply = session->cursor ? session->cursor : session->highest;
    while (reply && reply->lower && reply->lower->seq >= seq)
        reply = reply->lower;
    while (reply && reply->seq < seq)
        reply = reply->higher;
    return reply;
}

/* ---- making room ---- */

static uint32_t cost(const struct zn_sessions *table, const struct cached_result *result,
                     enum resource resource)
{
    if (resource == RESULTS)
        return !result->is_dropped;
    return is_oversized(table, result->bytes) ? 0 : result->bytes;
}

/* Never the last result of a session: no later command has come to confirm it. */
static bool is_confirmed(const struct session *session, const struct cached_result *result)
{
    return session->confirmed && result->index != session->last_index &&
           zn_ranges_has(&session->confirmed->ranges, result->seq);
}

/* Whether it may have been. Dropping confirmed results says nothing about the gaps between them, so
 * a command that they have overtaken is still known to be new. */
static bool was_dropped(const struct session *session, uint64_t seq)
{
    const struct confirmed *confirmed = session->confirmed;
    if (seq <= session->evicted_seq)
        return true;
    return confirmed && seq <= confirmed->dropped_seq && zn_ranges_has(&confirmed->ranges, seq);
}

static void free_long_reply(struct zn_sessions *table, const struct cached_result *result)
{
    if (table->oversized == result->long_reply)
        table->oversized = NULL;
    else
        table->used[REPLY_BYTES] -= result->bytes;
    unlink_reply(&table->sessions[result->session], result->long_reply);
    free(result->long_reply);
}

static inline void drop_reply(struct zn_sessions *table, struct cached_result *result)
{
    if (result->bytes == 0)
        return;
    if (result->bytes > SHORT_REPLY_BYTES)
        free_long_reply(table, result);
    else
        table->used[REPLY_BYTES] -= result->bytes;
    result->bytes = 0;
    result->is_lost = true;
}

/* If more than the reply goes, raises the session's watermark to cover it. */
static inline void drop(struct zn_sessions *table, struct cached_result *result,
                        enum resource resource, uint64_t *watermark)
{
    drop_reply(table, result);
    if (resource == REPLY_BYTES)
        return;
    *watermark = max(*watermark, result->seq);
    result->is_dropped = true;
    table->used[RESULTS]--;
}

static void drop_confirmed(struct zn_sessions *table, enum resource resource, uint32_t goal)
{
    for (uint32_t i = 0; i < table->results_n && table->used[resource] > goal; i++) {
        struct cached_result *result = &table->results[i];
        struct session *session = &table->sessions[result->session];
        if (is_confirmed(session, result))
            drop(table, result, resource, &session->confirmed->dropped_seq);
    }
}

static void count_shares(struct zn_sessions *table, enum resource resource, uint32_t spared_max)
{
    uint32_t total = 0;
    memset(table->shares, 0, table->sessions_n * sizeof *table->shares);
    for (uint32_t i = table->results_n; i-- > 0;) {
        const struct cached_result *result = &table->results[i];
        struct share *share = &table->shares[result->session];
        share->held += cost(table, result, resource);
        total += cost(table, result, resource);
        if (total <= spared_max)
            share->spared = share->held;
    }
}

/* The highest quota for each session with which all together meet the goal: max-min fairness. */
static uint32_t fair_quota(const struct zn_sessions *table, uint32_t goal)
{
    uint32_t fits = 0, too_high = goal + 1;
    while (too_high - fits > 1) {
        uint32_t quota = fits + (too_high - fits) / 2;
        uint64_t total = 0;
        for (uint32_t i = 0; i < table->sessions_n; i++)
            total += max(table->shares[i].spared, min(table->shares[i].held, quota));
        if (total <= goal)
            fits = quota;
        else
            too_high = quota;
    }
    return fits;
}

static void drop_above_quota(struct zn_sessions *table, enum resource resource, uint32_t goal,
                             uint32_t quota)
{
    for (uint32_t i = 0; i < table->results_n && table->used[resource] > goal; i++) {
        struct cached_result *result = &table->results[i];
        struct share *share = &table->shares[result->session];
        if (cost(table, result, resource) == 0 || share->held <= max(quota, share->spared))
            continue;
        share->held -= cost(table, result, resource);
        drop(table, result, resource, &table->sessions[result->session].evicted_seq);
    }
}

static void clear_index(struct zn_sessions *table)
{
    while (table->indexed_n > 0)
        zn_index_del(&table->by_id, --table->indexed_n);
}

static void compact(struct zn_sessions *table)
{
    struct cached_result *results = table->results;
    uint32_t kept_n = 0;
    clear_index(table);
    for (uint32_t i = 0; i < table->results_n; i++) {
        if (results[i].is_dropped)
            continue;
        if (results[i].bytes > SHORT_REPLY_BYTES)
            results[i].long_reply->result = kept_n;
        results[kept_n++] = results[i];
    }
    assert(kept_n == table->used[RESULTS]);
    table->results_n = kept_n;
}

/* A few passes over the table free a quarter of it, so the cost for each command is constant. */
static void make_room(struct zn_sessions *table, enum resource resource, uint32_t needed)
{
    uint32_t capacity = table->capacity[resource];
    assert(needed <= capacity);
    uint32_t goal = capacity - (uint32_t)max(capacity / 4, needed);
    uint32_t half = (uint32_t)min(capacity / 2, goal);
    drop_confirmed(table, resource, half);
    ZN_SOMETIMES(table->used[resource] <= goal, "client sessions drop only confirmed results");
    if (table->used[resource] > goal) {
        ZN_SOMETIMES(true, "the client session that holds most loses results");
        count_shares(table, resource, half);
        uint32_t quota = fair_quota(table, goal);
        drop_above_quota(table, resource, goal, quota + 1);
        drop_above_quota(table, resource, goal, quota); /* among equals, the oldest */
    }
    assert(table->used[resource] <= goal);
    if (resource == RESULTS)
        compact(table);
}

/* ---- open and close ---- */

static void clear(struct zn_sessions *table)
{
    clear_index(table);
    for (uint32_t i = 0; i < table->results_n; i++)
        drop_reply(table, &table->results[i]);
    for (uint32_t i = 0; i < table->sessions_n; i++) {
        free(table->sessions[i].confirmed);
        zn_index_del(&table->by_origin, i);
    }
    table->used[RESULTS] = 0;
    table->results_n = 0;
    table->sessions_n = 0;
    table->horizon = 0;
    zn_list_init(&table->lru);
}

/* Both make memory for one more, unless the table is full, and so evicts one. */
static bool reserve_result(struct zn_sessions *table)
{
    uint32_t n = table->results_n;
    if (n < table->by_id.slots_max || n == table->capacity[RESULTS])
        return true;
    uint32_t new_n = zn_array_capacity(n, n + 1, table->capacity[RESULTS]);
    return ZN_ARRAY_RESIZE(table->results, n, new_n) && zn_index_resize(&table->by_id, new_n);
}

static bool reserve_session(struct zn_sessions *table)
{
    uint32_t n = table->sessions_n;
    if (n < table->by_origin.slots_max || n == table->capacity[RESULTS])
        return true;
    uint32_t new_n = zn_array_capacity(n, n + 1, table->capacity[RESULTS]);
    return ZN_ARRAY_RESIZE(table->sessions, n, new_n) && ZN_ARRAY_RESIZE(table->shares, n, new_n) &&
           zn_index_resize(&table->by_origin, new_n);
}

int zn_sessions_open(struct zn_sessions **out, uint32_t results_max, uint64_t reply_bytes_max,
                     uint64_t seed)
{
    assert(results_max > 0);
    assert(reply_bytes_max <= UINT32_MAX);
    struct zn_sessions *table = calloc(1, sizeof *table);
    if (!table)
        return ZMQNET_ENOMEM;
    table->capacity[RESULTS] = results_max;
    table->capacity[REPLY_BYTES] = (uint32_t)reply_bytes_max;
    uint32_t n = zn_array_capacity(0, 1, results_max);
    table->results = calloc(n, sizeof *table->results);
    table->sessions = calloc(n, sizeof *table->sessions);
    table->shares = calloc(n, sizeof *table->shares);
    zn_list_init(&table->lru);
    if (!table->results || !table->sessions || !table->shares ||
        zn_index_init(&table->by_id, n, seed) != 0 ||
        zn_index_init(&table->by_origin, n, seed + 1) != 0) {
        zn_sessions_close(&table);
        return ZMQNET_ENOMEM;
    }
    *out = table;
    return 0;
}

void zn_sessions_close(struct zn_sessions **sessions)
{
    struct zn_sessions *table = *sessions;
    if (!table)
        return;
    clear(table);
    zn_index_free(&table->by_id);
    zn_index_free(&table->by_origin);
    free(table->results);
    free(table->sessions);
    free(table->shares);
    free(table);
    *sessions = NULL;
}

void zn_sessions_limit_replies(struct zn_sessions *table, uint64_t reply_bytes_max)
{
    assert(table->results_n == 0);
    uint64_t bytes = max(reply_bytes_max, (uint64_t)table->capacity[RESULTS] * SHORT_REPLY_BYTES);
    table->capacity[REPLY_BYTES] = (uint32_t)min(table->capacity[REPLY_BYTES], bytes);
}

uint64_t zn_sessions_reply_bytes_max(const struct zn_sessions *table)
{
    return table->capacity[REPLY_BYTES];
}

/* ---- sessions ---- */

/* NULL: there is none. A run of one client's commands needs no hash. */
static inline struct session *find_session(const struct zn_sessions *table, uint64_t origin)
{
    uint32_t slot = table->lru.tail;
    if (slot != ZN_LIST_NONE && table->sessions[slot].origin == origin)
        return &table->sessions[slot];
    slot = zn_index_find(&table->by_origin, origin, 0);
    return slot == ZN_INDEX_NONE ? NULL : &table->sessions[slot];
}

static uint32_t begin_session(struct zn_sessions *table, uint64_t origin)
{
    struct zn_chain chain = ZN_CHAIN(table->sessions, lru);
    uint32_t slot;
    if (table->sessions_n == table->capacity[RESULTS]) {
        slot = table->lru.head;
        assert(!table->sessions[slot].highest);
        table->horizon = table->sessions[slot].last_index;
        free(table->sessions[slot].confirmed);
        zn_list_remove(&table->lru, chain, slot);
        zn_index_del(&table->by_origin, slot);
    } else {
        slot = table->sessions_n++;
    }
    table->sessions[slot] = (struct session){.origin = origin, .horizon = table->horizon};
    zn_index_put(&table->by_origin, slot, origin, 0);
    zn_list_append(&table->lru, chain, slot);
    return slot;
}

/* Finds or begins the session, makes it the most recently used, and returns its slot. */
static uint32_t touch_session(struct zn_sessions *table, uint64_t origin)
{
    const struct session *session = find_session(table, origin);
    if (!session)
        return begin_session(table, origin);
    uint32_t slot = (uint32_t)(session - table->sessions);
    if (slot != table->lru.tail) {
        zn_list_remove(&table->lru, ZN_CHAIN(table->sessions, lru), slot);
        zn_list_append(&table->lru, ZN_CHAIN(table->sessions, lru), slot);
    }
    return slot;
}

/* Which range to forget, after `added` has made one too many. Its results count as unconfirmed
 * again. If some are dropped already, the gaps below it expire as well, and in those are appends
 * that are being retried. That is worse, until a range has much to confirm. */
static uint32_t choose_range(const struct zn_sessions *table, const struct session *session,
                             uint32_t added)
{
    const struct confirmed *confirmed = session->confirmed;
    const struct zn_range *at = confirmed->ranges.at;
    bool has_gap_below = at[0].first - 1 > session->evicted_seq;
    if (!has_gap_below && at[0].last <= max(confirmed->dropped_seq, session->evicted_seq))
        return 0;
    uint32_t shortest = added;
    for (uint32_t i = 0; i < confirmed->ranges.n; i++)
        if (at[i].first > confirmed->dropped_seq &&
            at[i].last - at[i].first < at[shortest].last - at[shortest].first)
            shortest = i;
    bool is_long =
        at[shortest].last - at[shortest].first >= table->capacity[RESULTS] / ZN_RANGES_MAX;
    return is_long ? 0 : shortest;
}

static void forget_range(const struct zn_sessions *table, struct session *session, uint32_t added)
{
    struct confirmed *confirmed = session->confirmed;
    uint32_t chosen = choose_range(table, session, added);
    const struct zn_range range = confirmed->ranges.at[chosen];
    uint64_t dropped_seq = min(range.last, confirmed->dropped_seq);
    if (chosen != added && dropped_seq >= range.first)
        session->evicted_seq = max(session->evicted_seq, dropped_seq);
    zn_ranges_remove(&confirmed->ranges, chosen);
}

static inline int add_range(const struct zn_sessions *table, struct session *session,
                            struct zn_range confirmed)
{
    if (!session->confirmed)
        session->confirmed = calloc(1, sizeof *session->confirmed);
    if (!session->confirmed)
        return ZMQNET_ENOMEM;
    uint32_t added = zn_ranges_add(&session->confirmed->ranges, confirmed);
    if (session->confirmed->ranges.n > ZN_RANGES_MAX)
        forget_range(table, session, added);
    return 0;
}

/* The newest reply stays even if its own command confirms it, because it has yet to be sent. */
static void drop_long_replies(struct zn_sessions *table, struct session *session,
                              struct zn_range confirmed)
{
    struct long_reply *reply = seek_reply(session, confirmed.first);
    while (reply && reply->seq <= confirmed.last) {
        struct cached_result *result = &table->results[reply->result];
        reply = reply->higher;
        if (result != &table->results[table->results_n - 1])
            drop_reply(table, result);
    }
    session->cursor = reply;
}

int zn_sessions_confirm(struct zn_sessions *table, uint64_t origin, struct zn_range confirmed)
{
    if (zn_range_is_empty(confirmed))
        return 0;
    struct session *session = find_session(table, origin);
    assert(session);
    if (session->highest)
        drop_long_replies(table, session, confirmed);
    return add_range(table, session, confirmed);
}

/* ---- results ---- */

/* NULL: there is none. Not only retries need the search: a first try can arrive after its retry. */
static inline const struct cached_result *find_result(struct zn_sessions *table,
                                                      const struct session *session, uint64_t seq)
{
    if (seq > session->highest_seq)
        return NULL;
    for (; table->indexed_n < table->results_n; table->indexed_n++) {
        const struct cached_result *result = &table->results[table->indexed_n];
        zn_index_put(&table->by_id, table->indexed_n, result->session, result->seq);
    }
    uint32_t slot = zn_index_find(&table->by_id, (uint64_t)(session - table->sessions), seq);
    return slot == ZN_INDEX_NONE ? NULL : &table->results[slot];
}

enum zn_session_verdict zn_sessions_find(struct zn_sessions *table, struct zmqnet_id id,
                                         uint64_t since, struct zn_session_result *result)
{
    const struct session *session = find_session(table, id.origin);
    const struct cached_result *cached = session ? find_result(table, session, id.seq) : NULL;
    if (cached) {
        *result = (struct zn_session_result){
            .index = cached->index,
            .code = cached->code,
            .reply = reply_of(cached),
            .bytes = cached->bytes,
            .is_lost = cached->is_lost,
        };
        return result->is_lost ? ZN_SESSION_EXPIRED : ZN_SESSION_APPLIED;
    }
    uint64_t horizon = session ? session->horizon : table->horizon;
    bool is_evicted = session && was_dropped(session, id.seq);
    bool is_before_horizon = since != 0 && since < horizon;
    return is_evicted || is_before_horizon ? ZN_SESSION_EXPIRED : ZN_SESSION_NEW;
}

static uint32_t room(const struct zn_sessions *table, enum resource resource)
{
    return table->capacity[resource] - table->used[resource];
}

/* Copies the long reply of the newest result. Returns 0 or ZMQNET_ENOMEM. */
static int add_long_reply(struct zn_sessions *table, const void *data, uint32_t bytes)
{
    struct cached_result *cached = &table->results[table->results_n - 1];
    if (is_oversized(table, bytes) && table->oversized)
        drop_reply(table, &table->results[table->oversized->result]);
    struct long_reply *reply = malloc(sizeof *reply + bytes);
    if (!reply) {
        cached->is_lost = true;
        return ZMQNET_ENOMEM;
    }
    reply->seq = cached->seq;
    reply->result = table->results_n - 1;
    memcpy(reply->data, data, bytes);
    link_reply(&table->sessions[cached->session], reply);
    cached->long_reply = reply;
    cached->bytes = bytes;
    if (is_oversized(table, bytes))
        table->oversized = reply;
    else
        table->used[REPLY_BYTES] += bytes;
    return 0;
}

int zn_sessions_add(struct zn_sessions *table, struct zmqnet_id id,
                    const struct zn_session_result *result)
{
    if (!reserve_result(table) || !reserve_session(table))
        return ZMQNET_ENOMEM;
    if (room(table, RESULTS) == 0)
        make_room(table, RESULTS, 1);
    if (room(table, REPLY_BYTES) < result->bytes && !is_oversized(table, result->bytes))
        make_room(table, REPLY_BYTES, result->bytes);

    struct cached_result *cached = &table->results[table->results_n++];
    *cached = (struct cached_result){
        .seq = id.seq,
        .index = result->index,
        .code = result->code,
        .is_lost = result->is_lost,
    };
    table->used[RESULTS]++;
    cached->session = touch_session(table, id.origin);
    struct session *session = &table->sessions[cached->session];
    session->last_index = result->index;
    session->highest_seq = max(session->highest_seq, id.seq);

    if (result->bytes > SHORT_REPLY_BYTES)
        return add_long_reply(table, result->reply, result->bytes);
    if (result->bytes > 0)
        memcpy(cached->short_reply, result->reply, result->bytes);
    cached->bytes = result->bytes;
    table->used[REPLY_BYTES] += result->bytes;
    return 0;
}

uint64_t zn_sessions_last_index(const struct zn_sessions *table)
{
    return table->results_n > 0 ? table->results[table->results_n - 1].index : 0;
}

const void *zn_sessions_last_reply(const struct zn_sessions *table)
{
    assert(table->results_n > 0);
    return reply_of(&table->results[table->results_n - 1]);
}

/* ---- in a snapshot: a header, sessions, results with their replies, confirmed ranges ---- */

/* Each is a row of little-endian 64-bit words. */
enum { HEADER_SESSIONS_N, HEADER_RESULTS_N, HEADER_HORIZON, HEADER_WORDS };
enum { SESSION_ORIGIN, SESSION_EVICTED_SEQ, SESSION_HORIZON, SESSION_LAST_INDEX, SESSION_WORDS };
enum { RESULT_ORIGIN, RESULT_SEQ, RESULT_INDEX, RESULT_CODE, RESULT_BYTES, RESULT_WORDS };
enum { RANGE_ORIGIN, RANGE_FIRST, RANGE_LAST, RANGE_DROPPED_SEQ, RANGE_WORDS };
#define LOST_SHIFT 32   /* is_lost, in the word of the code */
#define RANGES_SHIFT 32 /* the number of ranges, in the word with the number of sessions */

static int write_words(zn_sessions_write_fn *write, void *arg, const uint64_t *words, size_t n)
{
    uint8_t bytes[8 * RESULT_WORDS];
    assert(n <= RESULT_WORDS);
    for (size_t i = 0; i < n; i++)
        zn_le64_put(bytes + 8 * i, words[i]);
    return write(bytes, 8 * n, arg);
}

static int read_words(zn_sessions_read_fn *read, void *arg, uint64_t *words, size_t n)
{
    uint8_t bytes[8 * RESULT_WORDS];
    assert(n <= RESULT_WORDS);
    int rc = read(bytes, 8 * n, arg);
    if (rc != 0)
        return rc;
    for (size_t i = 0; i < n; i++)
        words[i] = zn_le64_get(bytes + 8 * i);
    return 0;
}

static int save_session(const struct session *session, zn_sessions_write_fn *write, void *arg)
{
    const uint64_t words[SESSION_WORDS] = {
        [SESSION_ORIGIN] = session->origin,
        [SESSION_EVICTED_SEQ] = session->evicted_seq,
        [SESSION_HORIZON] = session->horizon,
        [SESSION_LAST_INDEX] = session->last_index,
    };
    return write_words(write, arg, words, SESSION_WORDS);
}

static int save_result(uint64_t origin, const struct cached_result *result,
                       zn_sessions_write_fn *write, void *arg)
{
    const uint64_t words[RESULT_WORDS] = {
        [RESULT_ORIGIN] = origin,
        [RESULT_SEQ] = result->seq,
        [RESULT_INDEX] = result->index,
        [RESULT_CODE] = (uint32_t)result->code | (uint64_t)result->is_lost << LOST_SHIFT,
        [RESULT_BYTES] = result->bytes,
    };
    int rc = write_words(write, arg, words, RESULT_WORDS);
    if (rc == 0 && result->bytes > 0)
        rc = write(reply_of(result), result->bytes, arg);
    return rc;
}

static uint32_t ranges_n(const struct session *session)
{
    return session->confirmed ? session->confirmed->ranges.n : 0;
}

static int save_ranges(const struct session *session, zn_sessions_write_fn *write, void *arg)
{
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < ranges_n(session); i++) {
        const uint64_t words[RANGE_WORDS] = {
            [RANGE_ORIGIN] = session->origin,
            [RANGE_FIRST] = session->confirmed->ranges.at[i].first,
            [RANGE_LAST] = session->confirmed->ranges.at[i].last,
            [RANGE_DROPPED_SEQ] = session->confirmed->dropped_seq,
        };
        rc = write_words(write, arg, words, RANGE_WORDS);
    }
    return rc;
}

int zn_sessions_save(const struct zn_sessions *table, zn_sessions_write_fn *write, void *arg)
{
    const struct session *sessions = table->sessions;
    uint64_t all_ranges_n = 0;
    for (uint32_t i = 0; i < table->sessions_n; i++)
        all_ranges_n += ranges_n(&sessions[i]);
    const uint64_t header[HEADER_WORDS] = {
        [HEADER_SESSIONS_N] = table->sessions_n | all_ranges_n << RANGES_SHIFT,
        [HEADER_RESULTS_N] = table->results_n,
        [HEADER_HORIZON] = table->horizon,
    };
    int rc = write_words(write, arg, header, HEADER_WORDS);
    for (uint32_t i = table->lru.head; rc == 0 && i != ZN_LIST_NONE; i = sessions[i].lru.next)
        rc = save_session(&sessions[i], write, arg);
    for (uint32_t i = 0; rc == 0 && i < table->results_n; i++) {
        const struct cached_result *result = &table->results[i];
        rc = save_result(sessions[result->session].origin, result, write, arg);
    }
    for (uint32_t i = table->lru.head; rc == 0 && i != ZN_LIST_NONE; i = sessions[i].lru.next)
        rc = save_ranges(&sessions[i], write, arg);
    return rc;
}

static int load_session(struct zn_sessions *table, zn_sessions_read_fn *read, void *arg)
{
    uint64_t words[SESSION_WORDS];
    int rc = read_words(read, arg, words, SESSION_WORDS);
    if (rc != 0)
        return rc;
    if (words[SESSION_ORIGIN] == 0 || find_session(table, words[SESSION_ORIGIN]))
        return ZMQNET_EINVAL;
    if (!reserve_session(table))
        return ZMQNET_ENOMEM;
    struct session *session = &table->sessions[begin_session(table, words[SESSION_ORIGIN])];
    session->evicted_seq = words[SESSION_EVICTED_SEQ];
    session->horizon = words[SESSION_HORIZON];
    session->last_index = words[SESSION_LAST_INDEX];
    return 0;
}

static bool is_result_valid(const uint64_t words[RESULT_WORDS])
{
    uint64_t bytes = words[RESULT_BYTES];
    uint64_t is_lost = words[RESULT_CODE] >> LOST_SHIFT;
    int32_t code = (int32_t)words[RESULT_CODE];
    if (words[RESULT_INDEX] == 0 || is_lost > 1)
        return false;
    if (code != ZN_SESSION_REPLY_TOO_LONG && !zn_error_is_abort(code) &&
        (code < 0 || code > ZMQNET_CODE_MAX))
        return false;
    if (is_lost || code == ZN_SESSION_REPLY_TOO_LONG)
        return bytes == 0;
    return bytes <= ZMQNET_ENTRY_MAX;
}

/* `fits` is false for the oldest results of a table with higher limits, which expire. */
static int load_result(struct zn_sessions *table, bool fits, zn_sessions_read_fn *read, void *arg)
{
    uint64_t words[RESULT_WORDS];
    int rc = read_words(read, arg, words, RESULT_WORDS);
    if (rc != 0)
        return rc;
    struct session *session = find_session(table, words[RESULT_ORIGIN]);
    if (!is_result_valid(words))
        return ZMQNET_EINVAL;
    if (fits && (!session || find_result(table, session, words[RESULT_SEQ])))
        return ZMQNET_EINVAL;
    size_t reply_bytes = (size_t)words[RESULT_BYTES];
    void *reply = malloc(reply_bytes + 1);
    if (!reply)
        return ZMQNET_ENOMEM;

    const struct zmqnet_id id = {words[RESULT_ORIGIN], words[RESULT_SEQ]};
    const struct zn_session_result result = {
        .index = words[RESULT_INDEX],
        .code = (int32_t)words[RESULT_CODE],
        .reply = reply,
        .bytes = (uint32_t)reply_bytes,
        .is_lost = words[RESULT_CODE] >> LOST_SHIFT != 0,
    };
    if (reply_bytes > 0)
        rc = read(reply, reply_bytes, arg);
    if (rc == 0 && fits)
        rc = zn_sessions_add(table, id, &result);
    else if (session)
        session->evicted_seq = max(session->evicted_seq, id.seq);
    free(reply);
    return rc;
}

static int load_range(struct zn_sessions *table, bool has_all_sessions, zn_sessions_read_fn *read,
                      void *arg)
{
    uint64_t words[RANGE_WORDS];
    int rc = read_words(read, arg, words, RANGE_WORDS);
    if (rc != 0)
        return rc;
    const struct zn_range range = {words[RANGE_FIRST], words[RANGE_LAST]};
    struct session *session = find_session(table, words[RANGE_ORIGIN]);
    if (!session && !has_all_sessions)
        return 0;
    if (!session || zn_range_is_empty(range) || ranges_n(session) == ZN_RANGES_MAX)
        return ZMQNET_EINVAL;
    rc = add_range(table, session, range);
    if (rc == 0)
        session->confirmed->dropped_seq = words[RANGE_DROPPED_SEQ];
    return rc;
}

/* The sessions are in the order of their last results, so adding the results keeps that order. */
int zn_sessions_load(struct zn_sessions *table, zn_sessions_read_fn *read, void *arg)
{
    uint64_t header[HEADER_WORDS];
    clear(table);
    int rc = read_words(read, arg, header, HEADER_WORDS);
    if (rc != 0)
        return rc;
    uint64_t sessions_n = (uint32_t)header[HEADER_SESSIONS_N];
    uint64_t all_ranges_n = header[HEADER_SESSIONS_N] >> RANGES_SHIFT;
    uint64_t results_n = header[HEADER_RESULTS_N];
    uint32_t capacity = table->capacity[RESULTS];
    if (max(sessions_n, results_n) > ZN_RAFT_ANSWERS_MAX ||
        all_ranges_n > sessions_n * ZN_RANGES_MAX)
        return ZMQNET_EINVAL;
    for (uint64_t i = 0; rc == 0 && i < sessions_n; i++)
        rc = load_session(table, read, arg);
    for (uint64_t i = 0; rc == 0 && i < results_n; i++)
        rc = load_result(table, results_n - i <= capacity, read, arg);
    for (uint64_t i = 0; rc == 0 && i < all_ranges_n; i++)
        rc = load_range(table, sessions_n <= capacity, read, arg);
    if (rc != 0) {
        clear(table);
        return rc;
    }
    table->horizon = max(table->horizon, header[HEADER_HORIZON]);
    return 0;
}

uint64_t zn_sessions_highest_index(const struct zn_sessions *table)
{
    uint64_t highest = table->horizon;
    for (uint32_t i = 0; i < table->sessions_n; i++)
        highest = max(highest, max(table->sessions[i].horizon, table->sessions[i].last_index));
    for (uint32_t i = 0; i < table->results_n; i++)
        highest = max(highest, table->results[i].index);
    return highest;
}
