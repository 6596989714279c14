/* SPDX-License-Identifier: MIT */
/*
 * Two tables: results in the order in which they were added, and sessions in LRU order. When a
 * result is evicted, its session remembers the sequence number. There are as many slots for
 * sessions as for results, so a session that is evicted has no results left. `horizon` covers all
 * evicted sessions: a call that began after the horizon was not applied before it.
 */
#include "raft/sessions.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/index.h"
#include "base/le64.h"
#include "base/list.h"
#include "zmqnet_raft.h"

struct session {
    uint64_t origin;
    uint64_t evicted_seq; /* results up to this sequence number are gone */
    uint64_t horizon;     /* of the table when this session began */
    uint64_t last_index;  /* of its last entry */
    struct zn_links lru;
};

struct cached_result {
    struct zmqnet_id id;
    struct zn_session_result result; /* owns its reply */
};

struct zn_sessions {
    uint32_t capacity;
    uint64_t reply_bytes, reply_bytes_max;
    uint64_t horizon; /* the last index of any evicted session */

    struct cached_result *results; /* a ring: number i is in slot i % capacity */
    uint64_t first, end;           /* numbers */
    uint64_t first_with_reply;     /* earlier results have lost theirs */
    struct zn_index by_id;

    struct session *sessions;
    uint32_t sessions_n;
    struct zn_list lru; /* the head has been idle longest */
    struct zn_index by_origin;
};

/* ---- eviction ---- */

static void evict_reply(struct zn_sessions *table)
{
    assert(table->first_with_reply < table->end);
    struct zn_session_result *result =
        &table->results[table->first_with_reply % table->capacity].result;
    table->first_with_reply++;
    if (result->bytes > 0)
        result->is_lost = true;
    table->reply_bytes -= result->bytes;
    free((void *)(uintptr_t)result->reply);
    result->reply = NULL;
    result->bytes = 0;
}

static void evict_result(struct zn_sessions *table)
{
    assert(table->first < table->end);
    if (table->first_with_reply == table->first)
        evict_reply(table);
    uint32_t slot = (uint32_t)(table->first % table->capacity);
    const struct zmqnet_id id = table->results[slot].id;
    table->first++;
    zn_index_del(&table->by_id, slot);

    /* The session is missing if a faulty leader's snapshot had them in a wrong order. */
    uint32_t session = zn_index_find(&table->by_origin, id.origin, 0);
    if (session != ZN_INDEX_NONE && table->sessions[session].evicted_seq < id.seq)
        table->sessions[session].evicted_seq = id.seq;
}

static void clear(struct zn_sessions *table)
{
    while (table->first < table->end)
        evict_result(table);
    for (uint32_t i = 0; i < table->sessions_n; i++)
        zn_index_del(&table->by_origin, i);
    table->sessions_n = 0;
    table->horizon = 0;
    zn_list_init(&table->lru);
}

/* ---- open and close ---- */

int zn_sessions_open(struct zn_sessions **out, uint32_t results_max, uint64_t reply_bytes_max,
                     uint64_t seed)
{
    assert(results_max > 0);
    struct zn_sessions *table = calloc(1, sizeof *table);
    if (!table)
        return ZMQNET_ENOMEM;
    table->capacity = results_max;
    table->reply_bytes_max = reply_bytes_max;
    table->results = calloc(results_max, sizeof *table->results);
    table->sessions = calloc(results_max, sizeof *table->sessions);
    zn_list_init(&table->lru);
    if (!table->results || !table->sessions ||
        zn_index_init(&table->by_id, results_max, seed) != 0 ||
        zn_index_init(&table->by_origin, results_max, seed + 1) != 0) {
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
    free(table);
    *sessions = NULL;
}

/* ---- results ---- */

enum zn_session_verdict zn_sessions_find(const struct zn_sessions *table, struct zmqnet_id id,
                                         uint64_t since, struct zn_session_result *result)
{
    uint32_t slot = zn_index_find(&table->by_id, id.origin, id.seq);
    if (slot != ZN_INDEX_NONE) {
        *result = table->results[slot].result;
        return result->is_lost ? ZN_SESSION_EXPIRED : ZN_SESSION_APPLIED;
    }
    slot = zn_index_find(&table->by_origin, id.origin, 0);
    const struct session *session = slot == ZN_INDEX_NONE ? NULL : &table->sessions[slot];
    uint64_t horizon = session ? session->horizon : table->horizon;
    bool is_evicted = session && id.seq <= session->evicted_seq;
    bool is_before_horizon = since != 0 && since < horizon;
    return is_evicted || is_before_horizon ? ZN_SESSION_EXPIRED : ZN_SESSION_NEW;
}

/* Finds or begins the session, and makes it the most recently used. */
static struct session *touch_session(struct zn_sessions *table, uint64_t origin)
{
    struct zn_chain chain = ZN_CHAIN(table->sessions, lru);
    uint32_t slot = zn_index_find(&table->by_origin, origin, 0);
    if (slot != ZN_INDEX_NONE) {
        zn_list_remove(&table->lru, chain, slot);
    } else {
        if (table->sessions_n == table->capacity) {
            slot = table->lru.head;
            table->horizon = table->sessions[slot].last_index;
            zn_list_remove(&table->lru, chain, slot);
            zn_index_del(&table->by_origin, slot);
        } else {
            slot = table->sessions_n++;
        }
        table->sessions[slot] = (struct session){.origin = origin, .horizon = table->horizon};
        zn_index_put(&table->by_origin, slot, origin, 0);
    }
    zn_list_append(&table->lru, chain, slot);
    return &table->sessions[slot];
}

int zn_sessions_add(struct zn_sessions *table, struct zmqnet_id id,
                    const struct zn_session_result *result)
{
    assert(result->bytes <= table->reply_bytes_max);
    void *reply = NULL;
    if (result->bytes > 0) {
        reply = malloc(result->bytes);
        if (!reply)
            return ZMQNET_ENOMEM;
        memcpy(reply, result->reply, result->bytes);
    }
    if (table->end - table->first == table->capacity)
        evict_result(table);
    while (table->reply_bytes + result->bytes > table->reply_bytes_max)
        evict_reply(table);
    touch_session(table, id.origin)->last_index = result->index;

    uint32_t slot = (uint32_t)(table->end % table->capacity);
    table->end++;
    table->results[slot] = (struct cached_result){.id = id, .result = *result};
    table->results[slot].result.reply = reply;
    table->reply_bytes += result->bytes;
    zn_index_put(&table->by_id, slot, id.origin, id.seq);
    return 0;
}

uint64_t zn_sessions_last_index(const struct zn_sessions *table)
{
    if (table->first == table->end)
        return 0;
    return table->results[(table->end - 1) % table->capacity].result.index;
}

const void *zn_sessions_last_reply(const struct zn_sessions *table)
{
    assert(table->first < table->end);
    return table->results[(table->end - 1) % table->capacity].result.reply;
}

/* ---- in a snapshot: a header, the sessions, then each result with its reply ---- */

/* Each is a row of little-endian 64-bit words. */
enum { HEADER_SESSIONS_N, HEADER_RESULTS_N, HEADER_HORIZON, HEADER_WORDS };
enum { SESSION_ORIGIN, SESSION_EVICTED_SEQ, SESSION_HORIZON, SESSION_LAST_INDEX, SESSION_WORDS };
enum { RESULT_ORIGIN, RESULT_SEQ, RESULT_INDEX, RESULT_CODE, RESULT_BYTES, RESULT_WORDS };
#define LOST_SHIFT 32 /* is_lost, in the word of the code */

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

static int save_result(const struct cached_result *cached, zn_sessions_write_fn *write, void *arg)
{
    const struct zn_session_result *result = &cached->result;
    const uint64_t words[RESULT_WORDS] = {
        [RESULT_ORIGIN] = cached->id.origin,
        [RESULT_SEQ] = cached->id.seq,
        [RESULT_INDEX] = result->index,
        [RESULT_CODE] = (uint32_t)result->code | (uint64_t)result->is_lost << LOST_SHIFT,
        [RESULT_BYTES] = result->bytes,
    };
    int rc = write_words(write, arg, words, RESULT_WORDS);
    if (rc == 0 && result->bytes > 0)
        rc = write(result->reply, result->bytes, arg);
    return rc;
}

int zn_sessions_save(const struct zn_sessions *table, zn_sessions_write_fn *write, void *arg)
{
    const uint64_t header[HEADER_WORDS] = {
        [HEADER_SESSIONS_N] = table->sessions_n,
        [HEADER_RESULTS_N] = table->end - table->first,
        [HEADER_HORIZON] = table->horizon,
    };
    int rc = write_words(write, arg, header, HEADER_WORDS);
    for (uint32_t i = table->lru.head; rc == 0 && i != ZN_LIST_NONE;
         i = table->sessions[i].lru.next)
        rc = save_session(&table->sessions[i], write, arg);
    for (uint64_t i = table->first; rc == 0 && i < table->end; i++)
        rc = save_result(&table->results[i % table->capacity], write, arg);
    return rc;
}

static bool has_session(const struct zn_sessions *table, uint64_t origin)
{
    return zn_index_find(&table->by_origin, origin, 0) != ZN_INDEX_NONE;
}

static int load_session(struct zn_sessions *table, zn_sessions_read_fn *read, void *arg)
{
    uint64_t words[SESSION_WORDS];
    int rc = read_words(read, arg, words, SESSION_WORDS);
    if (rc != 0)
        return rc;
    if (words[SESSION_ORIGIN] == 0 || has_session(table, words[SESSION_ORIGIN]))
        return ZMQNET_EINVAL;
    struct session *session = touch_session(table, words[SESSION_ORIGIN]);
    session->evicted_seq = words[SESSION_EVICTED_SEQ];
    session->horizon = words[SESSION_HORIZON];
    session->last_index = words[SESSION_LAST_INDEX];
    return 0;
}

static bool is_result_valid(const struct zn_sessions *table, const uint64_t words[RESULT_WORDS])
{
    uint64_t origin = words[RESULT_ORIGIN];
    uint64_t bytes = words[RESULT_BYTES];
    uint64_t is_lost = words[RESULT_CODE] >> LOST_SHIFT;
    int32_t code = (int32_t)words[RESULT_CODE];
    if (!has_session(table, origin) ||
        zn_index_find(&table->by_id, origin, words[RESULT_SEQ]) != ZN_INDEX_NONE)
        return false;
    if (words[RESULT_INDEX] == 0 || is_lost > 1)
        return false;
    if (code != ZN_SESSION_REPLY_TOO_LONG && (code < 0 || code > ZMQNET_CODE_MAX))
        return false;
    if (is_lost || code == ZN_SESSION_REPLY_TOO_LONG)
        return bytes == 0;
    return bytes <= ZMQNET_ENTRY_MAX && bytes <= table->reply_bytes_max - table->reply_bytes;
}

static int load_result(struct zn_sessions *table, zn_sessions_read_fn *read, void *arg)
{
    uint64_t words[RESULT_WORDS];
    int rc = read_words(read, arg, words, RESULT_WORDS);
    if (rc != 0)
        return rc;
    if (!is_result_valid(table, words))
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
    if (rc == 0)
        rc = zn_sessions_add(table, id, &result);
    free(reply);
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
    if (header[HEADER_SESSIONS_N] > table->capacity || header[HEADER_RESULTS_N] > table->capacity)
        return ZMQNET_EINVAL;
    for (uint64_t i = 0; rc == 0 && i < header[HEADER_SESSIONS_N]; i++)
        rc = load_session(table, read, arg);
    for (uint64_t i = 0; rc == 0 && i < header[HEADER_RESULTS_N]; i++)
        rc = load_result(table, read, arg);
    if (rc != 0) {
        clear(table);
        return rc;
    }
    table->horizon = header[HEADER_HORIZON];
    return 0;
}

static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

uint64_t zn_sessions_highest_index(const struct zn_sessions *table)
{
    uint64_t highest = table->horizon;
    for (uint32_t i = 0; i < table->sessions_n; i++)
        highest = max(highest, max(table->sessions[i].horizon, table->sessions[i].last_index));
    for (uint64_t i = table->first; i < table->end; i++)
        highest = max(highest, table->results[i % table->capacity].result.index);
    return highest;
}
