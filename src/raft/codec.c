/* SPDX-License-Identifier: MIT */
#include "raft/codec.h"

#include <stdlib.h>
#include <string.h>

#include "base/le64.h"
#include "zmqnet_raft.h"

enum { STATE_NUMBERS = 7, SAVE_NUMBERS = 3, PROMISE_NUMBERS = 5, ENTRY_NUMBERS = 5 };
static_assert(sizeof(struct zn_raft_hard_state) == 8 * STATE_NUMBERS, "nothing but numbers");
static_assert(sizeof(struct zn_raft_promise) == 8 * PROMISE_NUMBERS, "nothing but numbers");
enum { HEAD_NUMBERS = 4, MESSAGE_NUMBERS = 12 }; /* of a message */
static_assert(sizeof((struct zn_raft_message *)0)->numbers == 8 * MESSAGE_NUMBERS, "all of them");
#define NO_COMMAND UINT64_MAX /* in place of the length */

/* ---- entries ---- */

static size_t entries_bytes(const struct zn_raft_entry *entries, uint32_t n)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < n; i++)
        bytes += 8 * ENTRY_NUMBERS + (entries[i].command ? entries[i].command->bytes : 0);
    return bytes;
}

static void put_entries(uint8_t **at, const struct zn_raft_entry *entries, uint32_t n)
{
    static const struct zn_raft_command none = {0};
    for (uint32_t i = 0; i < n; i++) {
        const struct zn_raft_command *c = entries[i].command ? entries[i].command : &none;
        uint64_t bytes = c == &none ? NO_COMMAND : c->bytes;
        zn_put_all(at, (uint64_t[]){entries[i].term, bytes, c->id.origin, c->id.seq, c->since},
                   ENTRY_NUMBERS);
        memcpy(*at, c->body, c->bytes);
        *at += c->bytes;
    }
}

static int get_entries(struct zn_reader *r, uint64_t n, struct zn_entries *entries)
{
    uint64_t e[ENTRY_NUMBERS];
    if (n > zn_reader_left(r) / sizeof e)
        return ZMQNET_EPROTO;
    entries->at = n > 0 ? calloc((size_t)n, sizeof *entries->at) : NULL;
    if (n > 0 && !entries->at)
        return ZMQNET_ENOMEM;
    for (; entries->n < n; entries->n++) {
        struct zn_raft_entry *entry = &entries->at[entries->n];
        if (!zn_get_all(r, e, ENTRY_NUMBERS))
            return ZMQNET_EPROTO;
        entry->term = e[0];
        if (e[1] == NO_COMMAND && e[2] == 0 && e[3] == 0 && e[4] == 0)
            continue;
        if (e[1] > zn_reader_left(r) || e[1] > ZMQNET_ENTRY_MAX)
            return ZMQNET_EPROTO;
        entry->command =
            zn_raft_command_new((struct zmqnet_id){e[2], e[3]}, e[4], r->at, (uint32_t)e[1]);
        if (!entry->command)
            return ZMQNET_ENOMEM;
        r->at += e[1];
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

/* ---- saves ---- */

int zn_raft_record_encode(struct zn_bytes *b, const struct zn_raft_record *s)
{
    uint64_t counts = s->entries_n | (uint64_t)s->promises_n << 32;
    uint8_t *at =
        zn_bytes_add(b, sizeof s->state + 8 * SAVE_NUMBERS + s->promises_n * sizeof *s->promises +
                            entries_bytes(s->entries, s->entries_n));
    if (!at)
        return ZMQNET_ENOMEM;
    zn_put_all(&at, (const uint64_t *)&s->state, STATE_NUMBERS);
    zn_put_all(&at, (uint64_t[]){s->first, s->before_term, counts}, SAVE_NUMBERS);
    zn_put_all(&at, (const uint64_t *)s->promises, s->promises_n * PROMISE_NUMBERS);
    put_entries(&at, s->entries, s->entries_n);
    return 0;
}

int zn_raft_record_decode(struct zn_reader *r, struct zn_raft_record *s, struct zn_entries *entries,
                 struct zn_raft_promise *promises)
{
    uint64_t n[SAVE_NUMBERS];
    *s = (struct zn_raft_record){.promises = promises};
    if (!zn_get_all(r, (uint64_t *)&s->state, STATE_NUMBERS) || !zn_get_all(r, n, SAVE_NUMBERS) ||
        s->state.number == 0 || s->state.leases > 1 || n[2] >> 32 > ZN_RAFT_PEERS_MAX)
        return ZMQNET_EPROTO;
    s->first = n[0];
    s->before_term = n[1];
    s->promises_n = (uint32_t)(n[2] >> 32);
    if (!zn_get_all(r, (uint64_t *)promises, s->promises_n * PROMISE_NUMBERS))
        return ZMQNET_EPROTO;
    int rc = get_entries(r, (uint32_t)n[2], entries);
    s->entries = entries->at;
    s->entries_n = entries->n;
    return rc;
}

/* ---- messages ---- */

static bool has_part(const struct zn_raft_message *m)
{
    return m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT && m->bytes > 0;
}

size_t zn_raft_message_bytes(const struct zn_raft_message *m)
{
    return 8 * (HEAD_NUMBERS + MESSAGE_NUMBERS) +
           (has_part(m) ? (size_t)m->bytes : entries_bytes(m->entries, m->entries_n));
}

void zn_raft_message_encode(uint8_t *at, const struct zn_raft_message *m, const void *part)
{
    zn_put_all(&at, (uint64_t[]){m->kind, m->refused, m->leases, m->entries_n}, HEAD_NUMBERS);
    zn_put_all(&at, m->numbers, MESSAGE_NUMBERS);
    if (has_part(m))
        memcpy(at, part, (size_t)m->bytes);
    else
        put_entries(&at, m->entries, m->entries_n);
}

/* Whether the message has what its kind has. Core checks the numbers: raft/validate.c. */
static bool is_whole(const struct zn_raft_message *m, uint64_t entries_n, size_t bytes)
{
    if (m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        return entries_n == 0 && m->bytes == bytes;
    return m->bytes == 0 && (entries_n == 0 || m->kind == ZN_RAFT_MSG_APPEND_ENTRIES ||
                             (entries_n == 1 &&
                              (m->kind == ZN_RAFT_MSG_RECOVERY_RESPONSE || m->kind == ZN_RAFT_MSG_WITNESS)));
}

int zn_raft_message_decode(struct zn_reader *r, struct zn_raft_message *m, struct zn_entries *entries,
                    const void **part)
{
    uint64_t head[HEAD_NUMBERS]; /* kind, refused, leases, entries_n */
    *part = NULL;
    *m = (struct zn_raft_message){0};
    if (!zn_get_all(r, head, HEAD_NUMBERS) || !zn_get_all(r, m->numbers, MESSAGE_NUMBERS) ||
        head[0] > ZN_RAFT_MSG_TIMEOUT_NOW || head[1] > 1 || head[2] > 1 || head[3] > UINT32_MAX)
        return ZMQNET_EPROTO;
    m->kind = (enum zn_raft_message_type)head[0];
    m->refused = head[1] == 1;
    m->leases = head[2] == 1;
    if (!is_whole(m, head[3], zn_reader_left(r)))
        return ZMQNET_EPROTO;
    if (m->kind == ZN_RAFT_MSG_INSTALL_SNAPSHOT) {
        *part = r->at;
        r->at = r->end;
        return 0;
    }
    int rc = get_entries(r, head[3], entries);
    m->entries = entries->at;
    m->entries_n = entries->n;
    return rc != 0 ? rc : zn_reader_left(r) == 0 ? 0 : ZMQNET_EPROTO;
}
