/* SPDX-License-Identifier: MIT */
#include "raft/codec.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/le64.h"
#include "base/limits.h"
#include "raft/fields.h"
#include "raft/limits.h"
#include "zmqnet_raft.h"

enum {
    WORD_BYTES = 8,
    RECORD_HEADER_BYTES = 10 * WORD_BYTES,
    PROMISE_BYTES = 5 * WORD_BYTES,
    MESSAGE_HEADER_BYTES = 5 * WORD_BYTES,
};

static void put_word(uint8_t **at, uint64_t word)
{
    zn_le64_put(*at, word);
    *at += WORD_BYTES;
}

/* The caller has checked the length. */
static uint64_t get_word(struct zn_reader *r)
{
    assert(r->end - r->at >= WORD_BYTES);
    uint64_t word = zn_le64_get(r->at);
    r->at += WORD_BYTES;
    return word;
}

/* ---- differences: modulo 2^64, as the zigzag varints of protobuf ---- */

static uint64_t zigzag(uint64_t difference) { return difference << 1 ^ -(difference >> 63); }

static size_t difference_bytes(uint64_t difference)
{
    size_t bytes = 1;
    for (uint64_t rest = zigzag(difference); rest >= 0x80; rest >>= 7)
        bytes++;
    return bytes;
}

static uint8_t *put_difference(uint8_t *at, uint64_t difference)
{
    uint64_t rest = zigzag(difference);
    for (; rest >= 0x80; rest >>= 7)
        *at++ = (uint8_t)(rest | 0x80);
    *at++ = (uint8_t)rest;
    return at;
}

/* Returns 0, which is never written, if it is malformed or longer than it has to be. */
static uint64_t get_difference(struct zn_reader *r)
{
    uint64_t value = 0;
    for (unsigned shift = 0; r->at < r->end; shift += 7) {
        uint64_t byte = *r->at++;
        if (byte == 0 || (shift == 63 && byte > 1))
            return 0;
        value |= (byte & 0x7f) << shift;
        if (byte < 0x80)
            return value >> 1 ^ -(value & 1);
    }
    return 0;
}

/* ---- entries ---- */

/* An entry's header is expected to be that of the entry before it in its record or message, with
 * the next sequence number. One byte has a bit for each field that is not, and their differences
 * follow. Before the first entry, all fields are 0. */
enum { LENGTH, CONFIRMED_LAST, SINCE, SEQ, ORIGIN, CONFIRMED_FIRST, TERM, TIME, FIELDS };
static_assert(FIELDS == 8, "each bit of the first byte stands for a field");

struct entry_header {
    uint64_t fields[FIELDS]; /* LENGTH is that of the body plus 1. A no-op has only TERM */
};

static inline struct entry_header header_of(const struct zn_raft_entry *entry)
{
    const struct zn_raft_command *c = entry->command;
    if (!c)
        return (struct entry_header){{[TERM] = entry->term}};
    return (struct entry_header){{
        [LENGTH] = (uint64_t)c->bytes + 1,
        [CONFIRMED_LAST] = c->confirmed.last,
        [SINCE] = c->since,
        [SEQ] = c->id.seq,
        [ORIGIN] = c->id.origin,
        [CONFIRMED_FIRST] = c->confirmed.first,
        [TERM] = entry->term,
        [TIME] = entry->time_us,
    }};
}

static size_t entries_bytes(const struct zn_raft_entry *entries, uint32_t n)
{
    struct entry_header expected = {0};
    size_t bytes = 0;
    for (uint32_t i = 0; i < n; i++) {
        const struct entry_header header = header_of(&entries[i]);
        expected.fields[SEQ]++;
#pragma GCC unroll 8 /* keeps the headers in registers */
        for (int f = 0; f < FIELDS; f++)
            if (header.fields[f] != expected.fields[f])
                bytes += difference_bytes(header.fields[f] - expected.fields[f]);
        expected = header;
        bytes += 1 + zn_raft_entry_bytes(&entries[i]);
    }
    return bytes;
}

static void put_entries(uint8_t **to, const struct zn_raft_entry *entries, uint32_t n)
{
    struct entry_header expected = {0};
    uint8_t *at = *to;
    for (uint32_t i = 0; i < n; i++) {
        const struct zn_raft_command *c = entries[i].command;
        const struct entry_header header = header_of(&entries[i]);
        uint8_t *first = at++;
        unsigned differing = 0;
        expected.fields[SEQ]++;
#pragma GCC unroll 8
        for (int f = 0; f < FIELDS; f++) {
            if (header.fields[f] == expected.fields[f])
                continue;
            differing |= 1u << f;
            at = put_difference(at, header.fields[f] - expected.fields[f]);
        }
        *first = (uint8_t)differing;
        expected = header;
        if (c) {
            memcpy(at, c->body, c->bytes);
            at += c->bytes;
        }
    }
    *to = at;
}

/* Turns the header of one entry into that of the next, whose body is then known to follow. */
static bool get_header(struct zn_reader *r, struct entry_header *header)
{
    uint64_t *fields = header->fields;
    if (zn_reader_left(r) == 0)
        return false;
    fields[SEQ]++;
    for (unsigned differing = *r->at++; differing != 0; differing &= differing - 1) {
        uint64_t difference = get_difference(r);
        if (difference == 0)
            return false;
        fields[__builtin_ctz(differing)] += difference;
    }
    if (fields[LENGTH] > 0)
        return fields[LENGTH] - 1 <= ZN_RAFT_ENTRY_BYTES_MAX &&
               fields[LENGTH] - 1 <= zn_reader_left(r);
    const struct entry_header no_op = {{[TERM] = fields[TERM]}};
    return memcmp(header, &no_op, sizeof no_op) == 0;
}

static int get_entry(struct zn_reader *r, struct entry_header *header, struct zn_raft_arena *arena,
                     uint32_t left_n, struct zn_raft_entry *entry)
{
    if (!get_header(r, header))
        return ZMQNET_EPROTO;
    const uint64_t *fields = header->fields;
    entry->term = fields[TERM];
    entry->time_us = fields[TIME];
    if (fields[LENGTH] == 0)
        return 0;
    const struct zmqnet_id id = {fields[ORIGIN], fields[SEQ]};
    uint32_t bytes = (uint32_t)fields[LENGTH] - 1;
    entry->command = zn_raft_arena_command(arena, left_n, id, fields[SINCE], r->at, bytes);
    if (!entry->command)
        return ZMQNET_ENOMEM;
    entry->command->confirmed = (struct zn_range){fields[CONFIRMED_FIRST], fields[CONFIRMED_LAST]};
    r->at += bytes;
    return 0;
}

static int get_entries(struct zn_reader *r, uint32_t n, struct zn_entries *entries)
{
    assert(entries->n == 0);
    if (n == 0)
        return 0;
    if (n > zn_reader_left(r) || n > ZN_RAFT_LOG_CELLS_MAX)
        return ZMQNET_EPROTO;
    entries->at = calloc(n, sizeof *entries->at);
    if (!entries->at)
        return ZMQNET_ENOMEM;
    struct entry_header header = {0};
    struct zn_raft_arena arena = {0};
    int rc = 0;
    for (; entries->n < n; entries->n++) {
        rc = get_entry(r, &header, &arena, n - entries->n, &entries->at[entries->n]);
        if (rc != 0)
            break;
    }
    zn_raft_arena_close(&arena);
    return rc;
}

void zn_entries_free(struct zn_entries *e)
{
    zn_raft_entries_drop(e->at, e->n);
    free(e->at);
    *e = (struct zn_entries){0};
}

/* ---- WAL records ---- */

int zn_raft_record_encode(struct zn_bytes *b, const struct zn_raft_record *record)
{
    assert(record->promises_n <= ZN_RAFT_PEERS_MAX);
    size_t bytes = RECORD_HEADER_BYTES + record->promises_n * PROMISE_BYTES +
                   entries_bytes(record->entries, record->entries_n);
    uint8_t *at = zn_bytes_add(b, bytes);
    if (!at)
        return ZMQNET_ENOMEM;
    const uint8_t *end = at + bytes;
    put_word(&at, record->state.term);
    put_word(&at, record->state.voted_for);
    put_word(&at, record->state.member_id);
    put_word(&at, record->commit_index << 1 | record->state.leases);
    put_word(&at, record->state.loss);
    put_word(&at, record->state.witnessed_index);
    put_word(&at, record->state.witnessed_term);
    put_word(&at, record->first_index);
    put_word(&at, record->prev_term);
    put_word(&at, (uint64_t)record->promises_n << 32 | record->entries_n);
    for (uint32_t i = 0; i < record->promises_n; i++) {
        put_word(&at, record->promises[i].member_id);
        put_word(&at, record->promises[i].term);
        put_word(&at, record->promises[i].voted_for);
        put_word(&at, record->promises[i].log_index);
        put_word(&at, record->promises[i].log_term);
    }
    put_entries(&at, record->entries, record->entries_n);
    assert(at == end);
    return 0;
}

/* The indexes of promises and of a witness are a peer's word, and are only ever compared. */
static bool is_state_valid(const struct zn_raft_record *record)
{
    const struct zn_raft_hard_state *state = &record->state;
    if (state->member_id == 0 || state->member_id > ZN_RAFT_MEMBER_ID_MAX)
        return false;
    for (uint32_t i = 0; i < record->promises_n; i++)
        if (record->promises[i].term > state->term || record->promises[i].log_term > state->term)
            return false;
    return state->term <= ZN_RAFT_TERM_MAX && state->witnessed_term <= state->term;
}

static bool is_position_valid(const struct zn_raft_record *record)
{
    bool begins_with_configuration =
        record->entries_n > 0 && zn_raft_is_configuration(record->entries[0].command);
    if (record->first_index > ZN_RAFT_INDEX_MAX)
        return false;
    if (record->commit_index >= record->first_index + record->entries_n)
        return false;
    if (record->prev_term == ZN_RAFT_NO_TERM) /* of a witness */
        return record->entries_n == 1 && begins_with_configuration;
    if (record->first_index == 1 && record->entries_n > 0 && !begins_with_configuration)
        return false; /* every log starts with one */
    return record->first_index > 0;
}

static bool are_entries_valid(const struct zn_raft_record *record)
{
    uint64_t term = record->prev_term == ZN_RAFT_NO_TERM ? 0 : record->prev_term;
    for (uint32_t i = 0; i < record->entries_n; i++) {
        const struct zn_raft_entry *entry = &record->entries[i];
        if (entry->term < term)
            return false;
        if (zn_raft_is_configuration(entry->command) &&
            !zn_raft_configuration_is_valid(entry->command))
            return false;
        term = entry->term;
    }
    return term <= record->state.term;
}

/* A checksum says that the disk has kept a record, not that a correct program wrote it. */
static bool is_record_valid(const struct zn_raft_record *record)
{
    return is_state_valid(record) && is_position_valid(record) && are_entries_valid(record);
}

int zn_raft_record_decode(struct zn_reader *r, struct zn_raft_record *record,
                          struct zn_entries *entries, struct zn_raft_promise *promises)
{
    *record = (struct zn_raft_record){.promises = promises};
    if (zn_reader_left(r) < RECORD_HEADER_BYTES)
        return ZMQNET_EPROTO;
    record->state.term = get_word(r);
    record->state.voted_for = get_word(r);
    record->state.member_id = get_word(r);
    uint64_t commit_and_leases = get_word(r);
    record->commit_index = commit_and_leases >> 1;
    record->state.leases = commit_and_leases & 1;
    record->state.loss = get_word(r);
    record->state.witnessed_index = get_word(r);
    record->state.witnessed_term = get_word(r);
    record->first_index = get_word(r);
    record->prev_term = get_word(r);
    uint64_t counts = get_word(r);
    uint32_t promises_n = (uint32_t)(counts >> 32);
    uint32_t entries_n = (uint32_t)counts;
    if (promises_n > ZN_RAFT_PEERS_MAX || zn_reader_left(r) < promises_n * PROMISE_BYTES)
        return ZMQNET_EPROTO;
    for (uint32_t i = 0; i < promises_n; i++) {
        promises[i].member_id = get_word(r);
        promises[i].term = get_word(r);
        promises[i].voted_for = get_word(r);
        promises[i].log_index = get_word(r);
        promises[i].log_term = get_word(r);
    }
    record->promises_n = promises_n;
    int rc = get_entries(r, entries_n, entries);
    record->entries = entries->at;
    record->entries_n = entries->n;
    if (rc == 0 && !is_record_valid(record))
        return ZMQNET_EPROTO;
    return rc;
}

bool zn_raft_record_peek(struct zn_reader r, uint64_t *first, uint64_t *end)
{
    if (zn_reader_left(&r) < RECORD_HEADER_BYTES)
        return false;
    r.at += RECORD_HEADER_BYTES - 3 * WORD_BYTES;
    *first = get_word(&r);
    r.at += WORD_BYTES;
    *end = *first + (uint32_t)get_word(&r);
    return *first <= ZN_RAFT_INDEX_MAX;
}

/* ---- messages: a header, the fields of the type, and then entries or a snapshot chunk ---- */

static bool has_entries(enum zn_raft_message_type type)
{
    return zn_raft_message_entries_max(type) > 0;
}

static uint64_t chunk_bytes(const struct zn_raft_message *m)
{
    return m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT ? m->install_snapshot.chunk_bytes : 0;
}

size_t zn_raft_message_bytes(const struct zn_raft_message *m)
{
    size_t bytes = MESSAGE_HEADER_BYTES + (size_t)chunk_bytes(m);
    for (const struct zn_raft_field *field = zn_raft_fields(m->type); field->name; field++)
        bytes += WORD_BYTES;
    if (has_entries(m->type)) {
        const struct zn_raft_entry *entries;
        uint32_t n = zn_raft_message_entries(m, &entries);
        bytes += WORD_BYTES + entries_bytes(entries, n);
    }
    return bytes;
}

void zn_raft_message_encode(uint8_t *at, const struct zn_raft_message *m, const void *chunk)
{
    put_word(&at, m->type);
    put_word(&at, m->from);
    put_word(&at, m->to);
    put_word(&at, m->term);
    put_word(&at, m->leases);
    for (const struct zn_raft_field *field = zn_raft_fields(m->type); field->name; field++)
        put_word(&at, zn_raft_field_get(m, field));
    if (has_entries(m->type)) {
        const struct zn_raft_entry *entries;
        uint32_t n = zn_raft_message_entries(m, &entries);
        put_word(&at, n);
        put_entries(&at, entries, n);
    }
    if (chunk_bytes(m) > 0)
        memcpy(at, chunk, (size_t)chunk_bytes(m));
}

static bool get_message_header(struct zn_reader *r, struct zn_raft_message *m)
{
    if (zn_reader_left(r) < MESSAGE_HEADER_BYTES)
        return false;
    uint64_t type = get_word(r);
    m->from = get_word(r);
    m->to = get_word(r);
    m->term = get_word(r);
    uint64_t leases = get_word(r);
    if (type > ZN_RAFT_MSG_CLOCK || leases > 1)
        return false;
    m->type = (enum zn_raft_message_type)type;
    m->leases = leases == 1;
    return true;
}

static bool get_fields(struct zn_reader *r, struct zn_raft_message *m)
{
    for (const struct zn_raft_field *field = zn_raft_fields(m->type); field->name; field++) {
        if (zn_reader_left(r) < WORD_BYTES)
            return false;
        uint64_t word = get_word(r);
        if (field->is_flag && word > 1)
            return false;
        zn_raft_field_set(m, field, word);
    }
    return true;
}

/* validate.c bounds only the fields that `success` selects, so the others have to be 0. */
static bool has_one_outcome(const struct zn_raft_append_entries_response *response)
{
    static const struct zn_raft_rejection none;
    if (response->success)
        return memcmp(&response->rejection, &none, sizeof none) == 0;
    return response->match_index == 0;
}

static int get_message_entries(struct zn_reader *r, struct zn_raft_message *m,
                               struct zn_entries *entries)
{
    if (zn_reader_left(r) < WORD_BYTES)
        return ZMQNET_EPROTO;
    uint64_t n = get_word(r);
    if (n > zn_raft_message_entries_max(m->type))
        return ZMQNET_EPROTO;
    int rc = get_entries(r, (uint32_t)n, entries);
    zn_raft_message_set_entries(m, entries->at, entries->n);
    return rc;
}

/* Checks the form only; validate.c checks the values. */
int zn_raft_message_decode(struct zn_reader *r, struct zn_raft_message *m,
                           struct zn_entries *entries, const void **chunk)
{
    memset(m, 0, sizeof *m); /* an initializer need only clear the union's first member */
    *chunk = NULL;
    if (!get_message_header(r, m) || !get_fields(r, m))
        return ZMQNET_EPROTO;
    if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE &&
        !has_one_outcome(&m->append_entries_response))
        return ZMQNET_EPROTO;
    int rc = has_entries(m->type) ? get_message_entries(r, m, entries) : 0;
    if (rc != 0)
        return rc;
    if (zn_reader_left(r) != chunk_bytes(m))
        return ZMQNET_EPROTO;
    if (m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        *chunk = r->at;
    r->at = r->end;
    return 0;
}
