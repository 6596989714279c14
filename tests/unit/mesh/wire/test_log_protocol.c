/* SPDX-License-Identifier: MIT */
/* proto/zmqnet_log.proto: golden bytes, the same from protobuf-c, and what a receipt means. */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "mesh/wire/limits.h"
#include "mesh/wire/log_protocol.h"
#include "zmqnet_log.pb-c.h"

#define BYTES(text) ((ProtobufCBinaryData){strlen(text), (uint8_t *)(uintptr_t)(text)})

static void assert_hex(const uint8_t *bytes, size_t n, const char *expected)
{
    char hex[512] = "";
    for (size_t i = 0; i < n; i++)
        snprintf(hex + 2 * i, 3, "%02x", bytes[i]);
    assert_string_equal(hex, expected);
}

static void assert_request(const struct zn_log_request *ours, const Zmqnet__Log__Request *theirs,
                           const char *golden)
{
    uint8_t bytes[256], again[256];
    struct zn_log_request decoded;
    assert_hex(bytes, zn_log_request_encode(ours, bytes), golden);
    size_t n = zmqnet__log__request__pack(theirs, bytes);
    assert_hex(bytes, n, golden);
    assert_true(zn_log_request_decode(bytes, n, &decoded));
    assert_hex(again, zn_log_request_encode(&decoded, again), golden);
}

TEST(a_request_with_every_field)
{
    const struct zn_log_request ours = {.operation = ZN_LOG_APPEND,
                                        .has_name = true,
                                        .name = "kv",
                                        .timeout_ms = 2000,
                                        .leader_wait_ms = 100,
                                        .since = 5,
                                        .id = {0x0807060504030201, 6},
                                        .is_for_client = true,
                                        .caller = {13, 14},
                                        .index = 9,
                                        .last_index = 10,
                                        .offset = 11,
                                        .body = "hi",
                                        .body_bytes = 2};
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__APPEND;
    theirs.named_case = ZMQNET__LOG__REQUEST__NAMED_LOG;
    theirs.log = (char[]){"kv"};
    theirs.timeout_ms = 2000;
    theirs.leader_wait_ms = 100;
    theirs.since = 5;
    theirs.seq = 6;
    theirs.origin = 0x0807060504030201;
    theirs.for_client = true;
    theirs.owner = 13;
    theirs.key = 14;
    theirs.index = 9;
    theirs.last_index = 10;
    theirs.offset = 11;
    theirs.body = BYTES("hi");
    assert_int_equal(zmqnet__log__request__descriptor.n_fields, 25);
    assert_request(&ours, &theirs,
                   "080212026b7618d00f20642805300639010203040506070840014809500a580b62026869"
                   "690d00000000000000710e00000000000000");
}

TEST(a_forwarded_request_names_its_log)
{
    const struct zn_log_request ours = {
        .operation = ZN_LOG_QUERY, .timeout_ms = 1, .log_id = 2, .generation = 3};
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__QUERY;
    theirs.timeout_ms = 1;
    theirs.log_id = 2;
    theirs.generation = 3;
    assert_request(&ours, &theirs, "08031801b1010200000000000000b80103");
}

TEST(crashes_are_counted_across_replicas)
{
    const struct zn_log_request request = {
        .operation = ZN_LOG_QUERY, .timeout_ms = 1, .counts_crashes = true};
    Zmqnet__Log__Request their_request = ZMQNET__LOG__REQUEST__INIT;
    their_request.operation = ZMQNET__LOG__OPERATION__QUERY;
    their_request.timeout_ms = 1;
    their_request.counts_crashes = true;
    assert_request(&request, &their_request, "08031801c80101");

    const char *golden = "b9010100000000000000c1010200000000000000c80101";
    struct zn_log_response ours = {.crashed = {{1, 2}}, .is_running = true};
    Zmqnet__Log__Response theirs = ZMQNET__LOG__RESPONSE__INIT;
    theirs.crashed = 1;
    theirs.also_crashed = 2;
    theirs.running = true;
    uint8_t bytes[256];
    assert_hex(bytes, zn_log_response_encode(&ours, bytes), golden);
    size_t n = zmqnet__log__response__pack(&theirs, bytes);
    assert_hex(bytes, n, golden);
    assert_true(zn_log_response_decode(bytes, n, &ours));
    assert_true(ours.crashed.processes[0] == 1 && ours.crashed.processes[1] == 2);
    assert_true(ours.is_running);
}

TEST(a_request_carries_its_authority)
{
    const struct zn_log_request ours = {
        .operation = ZN_LOG_QUERY, .timeout_ms = 1, .authority = ZMQNET_AUTHORITY_OPERATOR};
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__QUERY;
    theirs.timeout_ms = 1;
    theirs.authority = 2;
    assert_request(&ours, &theirs, "08031801c00102");

    struct zn_log_request unknown;
    assert_false(zn_log_request_decode("\x08\x03\x18\x01\xc0\x01\x04", 7, &unknown));
}

TEST(what_an_append_confirms)
{
    const struct zn_log_request ours = {
        .operation = ZN_LOG_APPEND, .timeout_ms = 1, .since = 2, .confirmed = {3, 4}};
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__APPEND;
    theirs.timeout_ms = 1;
    theirs.since = 2;
    theirs.confirmed_first = 3;
    theirs.confirmed_last = 4;
    assert_request(&ours, &theirs, "080218012802800103880104");
}

TEST(a_blocking_query_and_its_answer)
{
    const struct zn_log_request ours = {.operation = ZN_LOG_QUERY,
                                        .timeout_ms = 1,
                                        .known_hash = 2,
                                        .wants_interim = true,
                                        .response_max = 3};
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__QUERY;
    theirs.timeout_ms = 1;
    theirs.known_hash = 2;
    theirs.interim = true;
    theirs.response_max = 3;
    assert_request(&ours, &theirs, "0803180199010200000000000000a00101a80103");

    uint8_t bytes[256];
    struct zn_log_response response = {.operation = ZN_LOG_QUERY, .hash = 4};
    size_t n = zn_log_response_encode(&response, bytes);
    assert_hex(bytes, n, "0803b1010400000000000000");
    assert_true(zn_log_response_decode(bytes, n, &response));
    assert_int_equal(response.hash, 4);
}

TEST(the_refusal_of_a_fenced_machine)
{
    uint8_t bytes[1024];
    struct zn_log_response response = {.operation = ZN_LOG_QUERY, .is_fenced = true};
    assert_hex(bytes, zn_log_response_encode(&response, bytes), "0803d00101");
    Zmqnet__Log__Response theirs = ZMQNET__LOG__RESPONSE__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__QUERY;
    theirs.fenced = true;
    assert_true(
        zn_log_response_decode(bytes, zmqnet__log__response__pack(&theirs, bytes), &response));
    assert_true(response.is_fenced);
}

TEST(the_id_of_a_backup)
{
    const struct zn_log_request ours = {.operation = ZN_LOG_BACKUP_CHUNK, .backup_id = 7};
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__BACKUP_CHUNK;
    theirs.backup_id = 7;
    assert_request(&ours, &theirs, "08057807");
}

TEST(the_empty_name_is_not_the_absent_one)
{
    struct zn_log_request ours = {.operation = ZN_LOG_POSITION};
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__POSITION;
    assert_request(&ours, &theirs, "0808");
    zn_log_request_set_name(&ours, "");
    theirs.named_case = ZMQNET__LOG__REQUEST__NAMED_LOG;
    theirs.log = (char[]){""};
    assert_request(&ours, &theirs, "08081200");
}

TEST(a_response_with_every_field)
{
    static const char golden[] =
        "0806101d1a026e6f2004280532016138014002490900000000000000500a590b00000000000000"
        "600c680d72016578018001108901110000000000000092010172980101";
    const struct zn_log_response ours = {.operation = ZN_LOG_ENTRY,
                                         .status = ZMQNET_EUNKNOWN,
                                         .text = "no",
                                         .text_bytes = 2,
                                         .index = 4,
                                         .code = 5,
                                         .leader = "a",
                                         .may_retry = true,
                                         .holds = ZN_LOG_HOLDS_DISPUTED_STATE,
                                         .log_id = 9,
                                         .term = 10,
                                         .entry = {{11, 12}, 13, "e", 1, true, 16, 17},
                                         .reply = "r",
                                         .reply_bytes = 1,
                                         .is_expired = true};
    Zmqnet__Log__Response theirs = ZMQNET__LOG__RESPONSE__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__ENTRY;
    theirs.status = ZMQNET_EUNKNOWN;
    theirs.text = (char[]){"no"};
    theirs.index = 4;
    theirs.code = 5;
    theirs.leader = (char[]){"a"};
    theirs.retry = true;
    theirs.holds = ZMQNET__LOG__RESPONSE__HOLDING__DISPUTED_STATE;
    theirs.log_id = 9;
    theirs.term = 10;
    theirs.origin = 11;
    theirs.seq = 12;
    theirs.entry_bytes = 13;
    theirs.entry = BYTES("e");
    theirs.has_result = true;
    theirs.reply_bytes = 16;
    theirs.reply_hash = 17;
    theirs.reply = BYTES("r");
    theirs.expired = true;
    assert_int_equal(zmqnet__log__response__descriptor.n_fields, 26);

    uint8_t bytes[256], again[256];
    struct zn_log_response decoded;
    assert_hex(bytes, zn_log_response_encode(&ours, bytes), golden);
    size_t n = zmqnet__log__response__pack(&theirs, bytes);
    assert_hex(bytes, n, golden);
    assert_true(zn_log_response_decode(bytes, n, &decoded));
    assert_hex(again, zn_log_response_encode(&decoded, again), golden);
}

#define SAME_OPERATION(name) assert_int_equal(ZMQNET__LOG__OPERATION__##name, ZN_LOG_##name)
#define SAME_HOLDING(theirs, ours)                                                                 \
    assert_int_equal(ZMQNET__LOG__RESPONSE__HOLDING__##theirs, ZN_LOG_HOLDS_##ours)

TEST(enums_have_the_numbers_of_the_proto)
{
    SAME_OPERATION(COMMIT_INDEX);
    SAME_OPERATION(APPEND);
    SAME_OPERATION(QUERY);
    SAME_OPERATION(READ_INDEX);
    SAME_OPERATION(BACKUP_CHUNK);
    SAME_OPERATION(ENTRY);
    SAME_OPERATION(ACCEPT);
    SAME_OPERATION(POSITION);
    SAME_HOLDING(STATE, STATE);
    SAME_HOLDING(DISPUTED_STATE, DISPUTED_STATE);
    SAME_HOLDING(DIVERGED_STATE, DIVERGED_STATE);
    SAME_HOLDING(POSITION_ONLY, POSITION);
    SAME_HOLDING(STOPPED_STATE, STOPPED_STATE);
}

#define IS_REQUEST(text) zn_log_request_decode(text, sizeof(text) - 1, &(struct zn_log_request){0})

TEST(a_request_has_to_keep_the_rules)
{
    assert_true(IS_REQUEST("\x08\x02\x18\x01\x28\x01"));
    assert_true(IS_REQUEST("\x08\x02\x18\x01\x28\x01\x78\x01")); /* a field of a later version */
    assert_false(IS_REQUEST(""));
    assert_false(IS_REQUEST("\x08\x09\x18\x01\x28\x01"));          /* a later operation */
    assert_false(IS_REQUEST("\x08\x02\x18\x01"));                  /* no since */
    assert_false(IS_REQUEST("\x08\x02\x28\x01"));                  /* no timeout */
    assert_false(IS_REQUEST("\x08\x02\x18\xe1\xa7\x12\x28\x01"));  /* 300001 ms */
    assert_false(IS_REQUEST("\x08\x02\x18\x01\x28\x01\x12\x01 ")); /* no name */
    assert_false(IS_REQUEST("\x08\x02\x18\x01\x28\x01\x62\x02x")); /* cut off */
}

/* Of an append that a handler has answered with this code and response. */
static int status_of(int code, enum zn_log_operation operation, int status, enum zmqnet_cause cause)
{
    uint8_t bytes[512];
    const struct zn_log_response response = {.operation = operation, .status = status};
    const struct zmqnet_delivery delivery = {.code = code,
                                             .cause = cause,
                                             .reply = bytes,
                                             .reply_bytes =
                                                 zn_log_response_encode(&response, bytes)};
    const zmqnet_receipt receipt = {
        .status = code == 0 ? 0 : ZMQNET_EREFUSED, .deliveries_n = 1, .deliveries = &delivery};
    return zn_log_response_of(&receipt, ZN_LOG_APPEND).status;
}

TEST(an_append_is_unknown_unless_it_is_certain)
{
    const enum zmqnet_cause none = ZMQNET_CAUSE_NONE;
    const int another = ZMQNET_CODE_TRY_ANOTHER;
    assert_int_equal(status_of(0, ZN_LOG_APPEND, 0, none), 0);
    assert_int_equal(status_of(0, ZN_LOG_APPEND, ZMQNET_EREPLY, none), ZMQNET_EREPLY);
    assert_int_equal(status_of(0, ZN_LOG_NONE, 0, none), ZMQNET_EUNKNOWN); /* an empty ack */
    assert_int_equal(status_of(ZMQNET_CODE_MAYBE_DONE, ZN_LOG_NONE, 0, none), ZMQNET_EUNKNOWN);
    assert_int_equal(status_of(ZMQNET_CODE_MAX, ZN_LOG_NONE, 0, none), ZMQNET_ENOLOG);
    assert_int_equal(status_of(another, ZN_LOG_NONE, 0, none), ZMQNET_ENOLEADER);
    assert_int_equal(status_of(another, ZN_LOG_APPEND, ZMQNET_EAPPLY, none), ZMQNET_EAPPLY);
    assert_int_equal(status_of(another, ZN_LOG_APPEND, ZMQNET_ENOLEADER, ZMQNET_CAUSE_EARLIER),
                     ZMQNET_EUNKNOWN);
}

/* ---- batches ---- */

TEST(a_batch_is_encoded_as_protobuf_encodes_it)
{
    uint8_t list[32];
    size_t bytes = zn_log_body_encode("hi", 2, list);
    bytes += zn_log_body_encode(NULL, 0, list + bytes);
    const struct zn_log_request ours = {
        .operation = ZN_LOG_APPEND, .timeout_ms = 1, .since = 5, .batch = {list, bytes}};
    Zmqnet__Log__Batch batch = ZMQNET__LOG__BATCH__INIT;
    batch.bodies = (ProtobufCBinaryData[]){BYTES("hi"), BYTES("")};
    batch.n_bodies = 2;
    Zmqnet__Log__Request theirs = ZMQNET__LOG__REQUEST__INIT;
    theirs.operation = ZMQNET__LOG__OPERATION__APPEND;
    theirs.timeout_ms = 1;
    theirs.since = 5;
    theirs.batch = &batch;
    assert_request(&ours, &theirs, "0802180128059201060a0268690a00");
}

#define AN_APPEND "\x08\x02\x18\x01\x28\x05"
#define A_BATCH "\x92\x01\x02\x0a\x00"

TEST(malformed_batches_are_refused)
{
    assert_true(IS_REQUEST(AN_APPEND A_BATCH));
    assert_false(IS_REQUEST(AN_APPEND A_BATCH A_BATCH));
    assert_false(IS_REQUEST(AN_APPEND A_BATCH "\x62\x01x")); /* beside a body */
    assert_false(IS_REQUEST(AN_APPEND A_BATCH "\x08\x03"));  /* of queries */
    assert_false(IS_REQUEST(AN_APPEND "\x92\x01\x00"));
    assert_false(IS_REQUEST(AN_APPEND "\x92\x01\x04\x0a\x00\x0a\x01"));

    uint8_t list[256], message[1024];
    struct zn_log_request request = {
        .operation = ZN_LOG_APPEND, .timeout_ms = 1, .since = 5, .batch.data = list};
    for (int n = 1; n <= ZN_BATCH_APPENDS_MAX + 1; n++) {
        request.batch.bytes += zn_log_body_encode(NULL, 0, list + request.batch.bytes);
        size_t bytes = zn_log_request_encode(&request, message);
        assert_int_equal(zn_log_request_decode(message, bytes, &(struct zn_log_request){0}),
                         n <= ZN_BATCH_APPENDS_MAX);
    }
}

TEST(the_results_of_a_batch)
{
    const char *golden = "a2010c0a0a083f1809200432026f6ba9010500000000000000";
    uint8_t list[64], bytes[1024];
    struct zn_log_response one = {.index = 9, .code = 4, .reply = "ok", .reply_bytes = 2};
    struct zn_log_response ours = {.results = {list, zn_log_result_encode(63, &one, list)},
                                   .maybe_applied = 5};
    size_t n = zn_log_response_encode(&ours, bytes);
    assert_hex(bytes, n, golden);

    Zmqnet__Log__Response *theirs = zmqnet__log__response__unpack(NULL, n, bytes);
    const Zmqnet__Log__Result *result = theirs->results->results[0];
    assert_true(theirs->maybe_applied == 5 && result->position == 63 && result->index == 9);
    assert_true(result->code == 4 && result->reply.len == 2);
    zmqnet__log__response__free_unpacked(theirs, NULL);

    uint32_t position;
    assert_true(zn_log_response_decode(bytes, n, &ours));
    assert_true(zn_log_take_result(&ours.results, &position, &one));
    assert_true(position == 63 && one.index == 9 && one.code == 4 && one.reply_bytes == 2);
    ours.results = (struct zn_log_list){list, zn_log_result_encode(64, &one, list)};
    assert_false(zn_log_take_result(&ours.results, &position, &one));
}
