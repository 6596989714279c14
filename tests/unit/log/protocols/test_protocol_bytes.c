/* SPDX-License-Identifier: MIT */
/* The golden bytes of each message in log/protocols/message.h. Replicas of other versions rely on them.
 * Raft's own messages are in unit/raft/test_raft_fields.c. */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "log/protocols/message.h"
#include "log/protocols/roster.h"

enum { BYTES_MAX = 4096 };

static FILE *file;
static bool is_recording, is_checked[ZN_PROTOCOL_MSG_LAST + 1];

static uint8_t *put_header(uint8_t *at, enum zn_protocol_message_type type)
{
    const struct zn_protocol_header header = {zn_name_hash("log", 0), type, 99};
    is_checked[type] = true;
    return zn_protocol_header_encode(at, &header);
}

/* Compares the bytes with the next line of the file, or records that line. */
static void check_line(const char *name, const uint8_t *at, const uint8_t *end)
{
    char made[3 * BYTES_MAX], recorded[sizeof made];
    char *to = made + snprintf(made, sizeof made, "%s ", name);
    while (at < end)
        to += snprintf(to, sizeof "00", "%02x", *at++);
    memcpy(to, "\n", sizeof "\n");
    if (is_recording)
        fputs(made, file);
    else if (!fgets(recorded, sizeof recorded, file) || strcmp(made, recorded) != 0)
        fail_msg("see \"What a release promises\" in CONTRIBUTING.md. The bytes are now\n%s", made);
}

static void check(const char *name, struct zn_protocol_message m)
{
    uint8_t wire[BYTES_MAX], again[BYTES_MAX];
    uint8_t *body = put_header(wire, m.type);
    size_t bytes = zn_protocol_message_bytes(&m);
    zn_protocol_message_encode(body, &m);
    check_line(name, wire, body + bytes);

    struct zn_match matches[ZN_RAFT_MEMBERS_MAX];
    struct zn_protocol_message decoded = {0};
    const struct zn_reader in = {body, body + bytes};
    assert_true(zn_protocol_message_decode(in, m.type, &decoded, matches));
    assert_int_equal(zn_protocol_message_bytes(&decoded), bytes);
    zn_protocol_message_encode(again, &decoded);
    assert_memory_equal(again, body, bytes);
}

#define CHECK(name, ...)                                                                           \
    check(#name, (struct zn_protocol_message){.type = ZN_PROTOCOL_MSG_##name, __VA_ARGS__})

/* Nearby flags are set in different subsets of the variants 0 to 2, so a swap changes the bytes. */
static struct zn_bootstrap_report report(int variant)
{
    return (struct zn_bootstrap_report){
        .identity = {21, {{22, 27, [ZN_ANCESTORS_MAX - 1] = 35}}, 23},
        .backup_id = 24,
        .vote = {25, 26},
        .log_exists = variant == 0,
        .has_run = variant == 1,
        .standing = {.has_leader = variant != 2,
                     .is_stray = variant != 1,
                     .sees_unrelated = variant == 0,
                     .sees_conflict = variant == 1,
                     .is_held = variant == 2,
                     .is_removed = variant != 0},
        .storage_id = 28,
        .peers_hash = 29,
        .consents = variant != 1,
        .is_rival = variant != 2,
        .restores_as_copy = variant == 2,
        .asked_attempt = 30,
        .asked_storage_id = 31,
        .asked_version = 32,
        .aborted_attempt = 33,
        .program = {"program", 34, variant == 0},
    };
}

static struct zn_shard_report shard_report(void)
{
    static const uint8_t words[5 * 8] = {[0] = 12, [8] = 13, [16] = 14, [24] = 15, [32] = 16};
    static const uint8_t contact[] = "\6\0\0\0\0\0\0\0\1a\1h\xc0\x0c";
    return (struct zn_shard_report){
        .shards_n = 4,
        .bootstrap = report(2),
        .sets = {[ZN_SHARDS_STORED] = {{1}},
                 [ZN_SHARDS_HELD] = {{2}},
                 [ZN_SHARDS_UNCONFIRMED] = {{3}},
                 [ZN_SHARDS_IMPAIRED] = {{4}},
                 [ZN_SHARDS_WORKING] = {{5}},
                 [ZN_SHARDS_AWAITING_SPACE] = {{6}},
                 [ZN_SHARDS_LED] = {{8}},
                 [ZN_SHARDS_MOVING] = {{9}},
                 [ZN_SHARDS_DEGRADED] = {{10}}},
        .generations_hash = 11,
        .generations = {words, words + 32},
        .sizes = {words + 32, words + 40},
        .unlisted = {contact, contact + sizeof contact - 1},
    };
}

TEST(bytes_are_those_recorded)
{
    is_recording = getenv("ZN_RECORD") != NULL;
    file = fopen("tests/recorded/protocols.txt", is_recording ? "w" : "r");
    assert_non_null(file);

    const struct zn_checksum_sender sender = {21, true, 22, 23, 24, false, ZN_REPLAY_CORRECTING};
    const struct zn_match matches[] = {{11, 12}, {13, 14}};
    uint8_t wire[BYTES_MAX];
    check_line("RAFT", wire, put_header(wire, ZN_PROTOCOL_MSG_RAFT));
    CHECK(DISCOVER, .discover = {11, report(0)});
    CHECK(DISCOVER_RESPONSE, .discover_response = {11, 12, ZN_JOIN_AS_INITIAL_MEMBER, report(1)});
    CHECK(PROPOSE,
          .propose = {
              11, {12, 13}, 14, {15, 16}, 17, {18, 19}, ZMQNET_AUTHORITY_OPERATOR, "body", 4});
    CHECK(REMOVED, );
    CHECK(PROGRESS, .progress = {matches, 2});
    CHECK(CHECKSUM, .checksum = {sender, 11, {12, 13, 14, 15, 16, 1}});
    CHECK(CHECKSUM_RESPONSE, .checksum_response = {sender, 11, 12, 13, {14, 15, 16}});
    CHECK(QUORUM, .quorum = {11});
    CHECK(QUORUM_RESPONSE, .quorum_response = {11, true, false});
    CHECK(HEALTH_REPORT, .health_report = {true, 11, -2});
    CHECK(PROPOSE_REFUSED, .propose_refused = {{11, 12}, ZN_REFUSAL_NO_SPACE, 13});
    CHECK(SNAPSHOTTING, );
    CHECK(QUIESCE, .quiesce = {11, 12});
    CHECK(ROOM, .room = {11, true});
    CHECK(SHARD_REPORT, .shard_report = shard_report());
    CHECK(HEARTBEAT, .heartbeat = {11, {{12, 13}}});
    CHECK(HEARTBEAT_RESPONSE, .heartbeat_response = {11, {{12, 13}}});
    CHECK(REMOVAL, .removal = {11, 12, 13, 14});
    CHECK(REMOVAL_RESPONSE, .removal = {11, 12, 13, 14});

    const struct zn_protocol_header bundle = {.type = ZN_PROTOCOL_MSG_BUNDLE};
    uint8_t *at = zn_protocol_header_encode(wire, &bundle);
    for (int i = 0; i < 2; i++) {
        at = zn_protocol_bundle_put_length(at, ZN_PROTOCOL_HEADER_BYTES);
        at = put_header(at, ZN_PROTOCOL_MSG_SNAPSHOTTING);
    }
    check_line("BUNDLE", wire, at);
    is_checked[bundle.type] = true;

    fclose(file);
    for (int type = ZN_PROTOCOL_MSG_RAFT; type <= ZN_PROTOCOL_MSG_LAST; type++)
        assert_true(is_checked[type]);
}
