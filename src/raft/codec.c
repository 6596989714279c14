/* SPDX-License-Identifier: MIT */
#include "raft/codec.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/le64.h"
#include "zmqnet_raft.h"

enum {
    WORD_BYTES = 8,
    ENTRY_HEADER_BYTES = 5 * WORD_BYTES,
    RECORD_HEADER_BYTES = 10 * WORD_BYTES,
    PROMISE_BYTES = 5 * WORD_BYTES,
    FRAME_HEADER_BYTES = 16 * WORD_BYTES,
};

/* In place of the length of a command. */
#define NO_COMMAND UINT64_MAX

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

/* ---- entries ---- */

static size_t entries_bytes(const struct zn_raft_entry *entries, uint32_t n)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < n; i++)
        bytes += ENTRY_HEADER_BYTES + zn_raft_entry_bytes(&entries[i]);
    return bytes;
}

static void put_entries(uint8_t **at, const struct zn_raft_entry *entries, uint32_t n)
{
    static const struct zn_raft_command none = {0};
    for (uint32_t i = 0; i < n; i++) {
        const struct zn_raft_command *c = entries[i].command;
        put_word(at, entries[i].term);
        put_word(at, c ? c->bytes : NO_COMMAND);
        if (!c)
            c = &none;
        put_word(at, c->id.origin);
        put_word(at, c->id.seq);
        put_word(at, c->since);
        memcpy(*at, c->body, c->bytes);
        *at += c->bytes;
    }
}

static int get_entry(struct zn_reader *r, struct zn_raft_entry *entry)
{
    if (zn_reader_left(r) < ENTRY_HEADER_BYTES)
        return ZMQNET_EPROTO;
    struct zmqnet_id id;
    entry->term = get_word(r);
    uint64_t bytes = get_word(r);
    id.origin = get_word(r);
    id.seq = get_word(r);
    uint64_t since = get_word(r);
    if (bytes == NO_COMMAND && id.origin == 0 && id.seq == 0 && since == 0)
        return 0;
    if (bytes > zn_reader_left(r) || bytes > ZMQNET_ENTRY_MAX)
        return ZMQNET_EPROTO;
    entry->command = zn_raft_command_new(id, since, r->at, (uint32_t)bytes);
    if (!entry->command)
        return ZMQNET_ENOMEM;
    r->at += bytes;
    return 0;
}

static int get_entries(struct zn_reader *r, uint32_t n, struct zn_entries *entries)
{
    assert(entries->n == 0);
    if (n == 0)
        return 0;
    if (n > zn_reader_left(r) / ENTRY_HEADER_BYTES)
        return ZMQNET_EPROTO;
    entries->at = calloc(n, sizeof *entries->at);
    if (!entries->at)
        return ZMQNET_ENOMEM;
    for (; entries->n < n; entries->n++) {
        int rc = get_entry(r, &entries->at[entries->n]);
        if (rc != 0)
            return rc;
    }
    return 0;
}

void zn_entries_free(struct zn_entries *e)
{
    for (uint32_t i = 0; i < e->n; i++)
        zn_raft_command_drop(&e->at[i].command);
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
    /* One word, so that the records in backups of 0.2.0 have the same header. */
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

/* ---- frames ---- */

size_t zn_raft_frame_bytes(const struct zn_raft_frame *f)
{
    return FRAME_HEADER_BYTES + (size_t)f->bytes + entries_bytes(f->entries, f->entries_n);
}

void zn_raft_frame_encode(uint8_t *at, const struct zn_raft_frame *f, const void *chunk)
{
    assert(f->bytes == 0 || f->entries_n == 0);
    put_word(&at, f->type);
    put_word(&at, f->reject);
    put_word(&at, f->leases);
    put_word(&at, f->entries_n);
    put_word(&at, f->from);
    put_word(&at, f->to);
    put_word(&at, f->term);
    put_word(&at, f->index);
    put_word(&at, f->log_term);
    put_word(&at, f->hint);
    put_word(&at, f->commit);
    put_word(&at, f->round);
    put_word(&at, f->request_id);
    put_word(&at, f->offset);
    put_word(&at, f->bytes);
    put_word(&at, f->total);
    if (f->bytes > 0)
        memcpy(at, chunk, (size_t)f->bytes);
    else
        put_entries(&at, f->entries, f->entries_n);
}

static uint32_t entries_max(enum zn_raft_message_type type)
{
    switch (type) {
    case ZN_RAFT_MSG_APPEND_ENTRIES: return UINT32_MAX;
    case ZN_RAFT_MSG_RECOVERY_RESPONSE:
    case ZN_RAFT_MSG_WITNESS: return 1; /* a configuration */
    default: return 0;
    }
}

static bool get_frame_header(struct zn_reader *r, struct zn_raft_frame *f)
{
    if (zn_reader_left(r) < FRAME_HEADER_BYTES)
        return false;
    uint64_t type = get_word(r);
    uint64_t reject = get_word(r);
    uint64_t leases = get_word(r);
    uint64_t entries_n = get_word(r);
    if (type > ZN_RAFT_MSG_TIMEOUT_NOW || reject > 1 || leases > 1)
        return false;
    f->type = (enum zn_raft_message_type)type;
    if (entries_n > entries_max(f->type))
        return false;
    f->reject = reject == 1;
    f->leases = leases == 1;
    f->entries_n = (uint32_t)entries_n;
    f->from = get_word(r);
    f->to = get_word(r);
    f->term = get_word(r);
    f->index = get_word(r);
    f->log_term = get_word(r);
    f->hint = get_word(r);
    f->commit = get_word(r);
    f->round = get_word(r);
    f->request_id = get_word(r);
    f->offset = get_word(r);
    f->bytes = get_word(r);
    f->total = get_word(r);
    return f->bytes == 0 || f->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT;
}

/* Checks the form only; validate.c checks the values. */
int zn_raft_frame_decode(struct zn_reader *r, struct zn_raft_frame *f, struct zn_entries *entries,
                         const void **chunk)
{
    *chunk = NULL;
    if (!get_frame_header(r, f))
        return ZMQNET_EPROTO;
    int rc = get_entries(r, f->entries_n, entries);
    if (rc != 0)
        return rc;
    f->entries = entries->at;
    if (zn_reader_left(r) != f->bytes)
        return ZMQNET_EPROTO;
    if (f->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        *chunk = r->at;
    r->at = r->end;
    return 0;
}

/* ---- messages ---- */

size_t zn_raft_message_bytes(const struct zn_raft_message *m)
{
    const struct zn_raft_frame f = zn_raft_frame_pack(m);
    return zn_raft_frame_bytes(&f);
}

void zn_raft_message_encode(uint8_t *at, const struct zn_raft_message *m, const void *chunk)
{
    const struct zn_raft_frame f = zn_raft_frame_pack(m);
    zn_raft_frame_encode(at, &f, chunk);
}

int zn_raft_message_decode(struct zn_reader *r, struct zn_raft_message *m,
                           struct zn_entries *entries, const void **chunk)
{
    struct zn_raft_frame f;
    int rc = zn_raft_frame_decode(r, &f, entries, chunk);
    if (rc == 0)
        *m = zn_raft_frame_unpack(&f);
    return rc;
}
