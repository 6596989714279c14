/* SPDX-License-Identifier: MIT */
/* The headers of entries, which messages and WAL records encode alike. */
#include "unit.h"

#include <string.h>

#include "base/le64.h"
#include "base/rand.h"
#include "base/units.h"
#include "raft/codec.h"
#include "raft/limits.h"

#define N 100
#define FIXED_BYTES 96 /* of AppendEntries, up to and including the number of entries */

static uint8_t message[FIXED_BYTES + 128 * N];

static int decode(size_t bytes, struct zn_entries *entries)
{
    struct zn_reader in = {message, message + bytes};
    const void *chunk;
    zn_entries_free(entries);
    return zn_raft_message_decode(&in, &(struct zn_raft_message){0}, entries, &chunk);
}

/* Drops the commands, and returns the length of the entries. */
static size_t round_trip(struct zn_raft_entry entries[N])
{
    const struct zn_raft_message append = {.type = ZN_RAFT_MSG_APPEND_ENTRIES,
                                           .append_entries = {.entries = entries, .entries_n = N}};
    struct zn_entries decoded = {0};
    size_t bytes = zn_raft_message_bytes(&append);
    zn_raft_message_encode(message, &append, NULL);
    for (size_t part = 0; part < bytes; part++)
        assert_int_equal(decode(part, &decoded), ZMQNET_EPROTO);
    assert_int_equal(decode(bytes, &decoded), 0);
    for (int i = 0; i < N; i++) {
        const struct zn_raft_command *a = entries[i].command, *b = decoded.at[i].command;
        assert_int_equal(entries[i].term, decoded.at[i].term);
        assert_int_equal(entries[i].time_us, decoded.at[i].time_us);
        assert_int_equal(a == NULL, b == NULL);
        if (!a)
            continue;
        assert_memory_equal(&a->id, &b->id, sizeof a->id);
        assert_memory_equal(&a->confirmed, &b->confirmed, sizeof a->confirmed);
        assert_int_equal(a->since, b->since);
        assert_int_equal(a->bytes, b->bytes);
        assert_memory_equal(a->body, b->body, a->bytes);
        zn_raft_command_drop(&entries[i].command);
    }
    zn_entries_free(&decoded);
    return bytes - FIXED_BYTES;
}

TEST(a_run_of_one_caller_has_short_headers)
{
    struct zn_raft_entry entries[N];
    for (uint64_t i = 0; i < N; i++) {
        const struct zmqnet_id id = {UINT64_MAX / 3, 1000000 + i};
        entries[i] = (struct zn_raft_entry){7, zn_raft_command_new(id, 5000000, NULL, 0),
                                            1800000000 * ZN_SECOND};
        entries[i].command->confirmed = (struct zn_range){1, id.seq - 4000};
    }
    assert_int_equal(round_trip(entries), 32 + 2 * (N - 1));
}

TEST(any_numbers_come_back)
{
    static const uint64_t edges[] = {0, 1, 63, 64, 65, INT64_MAX, UINT64_C(1) << 63, UINT64_MAX};
    struct zn_raft_entry entries[N];
    struct zn_rand rand;
    zn_rand_seed(&rand, 1);
    for (uint32_t i = 0; i < N; i++) {
        uint64_t n[7];
        for (int k = 0; k < 7; k++)
            n[k] = edges[zn_rand_below(&rand, 8)];
        entries[i] = (struct zn_raft_entry){.term = n[0]};
        if (i % 10 < 2)
            continue;
        entries[i].command = zn_raft_command_new((struct zmqnet_id){n[1], n[2]}, n[3], "ab", i % 3);
        entries[i].command->confirmed = (struct zn_range){n[4], n[5]};
        entries[i].time_us = n[6];
    }
    (void)round_trip(entries);
}

static int decode_entries(uint64_t n, const void *data, size_t bytes)
{
    struct zn_entries decoded = {0};
    zn_raft_message_encode(
        message,
        &(struct zn_raft_message){.type = ZN_RAFT_MSG_APPEND_ENTRIES, .append_entries = {0}}, NULL);
    zn_le64_put(message + FIXED_BYTES - 8, n);
    memcpy(message + FIXED_BYTES, data, bytes);
    int rc = decode(FIXED_BYTES + bytes, &decoded);
    zn_entries_free(&decoded);
    return rc;
}

#define REFUSED(text) assert_int_equal(decode_entries(1, text, sizeof(text) - 1), ZMQNET_EPROTO)

TEST(malformed_headers_are_refused)
{
    assert_int_equal(decode_entries(1, "\x01\x02", 2), 0);
    REFUSED("\x88\x01\x02");                                     /* a no-op with a time */
    REFUSED("\x03\x02\x00");                                     /* no difference */
    REFUSED("\x01\x82\x00");                                     /* padded */
    REFUSED("\x01\x01");                                         /* a negative length */
    REFUSED("\x00");                                             /* a no-op with an id */
    REFUSED("\x03\x02\xff\xff\xff\xff\xff\xff\xff\xff\xff\x02"); /* 65 bits */
}

/* Each byte would become a command in memory. */
TEST(the_entries_of_a_message_are_bounded)
{
    enum { MAX = ZN_RAFT_MESSAGE_ENTRIES_MAX };
    const uint8_t data[MAX + 2] = {1, 2};
    assert_int_equal(decode_entries(MAX, data, MAX + 1), 0);
    assert_int_equal(decode_entries(MAX + 1, data, MAX + 2), ZMQNET_EPROTO);
}
