/* SPDX-License-Identifier: MIT */
/*
 * Bytes put together field by field, since the encoder asserts its limits and makes nothing bad;
 * and messages to make others from: the golden ones, and one with all that a message can hold.
 *
 * The golden bytes were made by another implementation (protoc --encode) from the text beside them;
 * docs/reference/wire.md shows the same ones.
 */
#include "wire_driver.h"

#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "mesh/wire/limits.h"

/* ---- bytes put together by hand ---- */

void put(struct buf *b, const void *bytes, size_t n)
{
    if (b->n + n > b->room) {
        b->room = 2 * (b->n + n) + 64;
        b->at = realloc(b->at, b->room);
        assert_non_null(b->at);
    }
    if (n > 0)
        memcpy(b->at + b->n, bytes, n);
    b->n += n;
}

void put_varint(struct buf *b, uint64_t v)
{
    uint8_t byte;
    for (; v >= 0x80; v >>= 7) {
        byte = (uint8_t)(v | 0x80);
        put(b, &byte, 1);
    }
    byte = (uint8_t)v;
    put(b, &byte, 1);
}

void put_number(struct buf *b, unsigned field, uint64_t v)
{
    put_varint(b, field << 3);
    put_varint(b, v);
}

void put_bytes(struct buf *b, unsigned field, const void *bytes, size_t n)
{
    put_varint(b, field << 3 | 2);
    put_varint(b, n);
    put(b, bytes, n);
}

void put_letters(struct buf *b, unsigned field, size_t n)
{
    uint8_t *letters = malloc(n + 1);
    assert_non_null(letters);
    memset(letters, 'x', n);
    put_bytes(b, field, letters, n);
    free(letters);
}

void put_buf(struct buf *b, unsigned field, struct buf *inner)
{
    put_bytes(b, field, inner->at, inner->n);
    free(inner->at);
    *inner = (struct buf){0};
}

void put_hex(struct buf *b, const char *hex)
{
    unsigned byte;
    for (; *hex; hex += 2) {
        assert_int_equal(sscanf(hex, "%2x", &byte), 1);
        uint8_t one = (uint8_t)byte;
        put(b, &one, 1);
    }
}

void pack(struct buf *b, const struct zn_msg *msg)
{
    size_t room = zn_wire_size_max(msg);
    uint8_t *bytes = malloc(room); /* the sanitizers see a byte behind it */
    assert_non_null(bytes);
    size_t n = zn_wire_write(msg, bytes);
    assert_true(n <= room);
    put(b, bytes, n);
    free(bytes);
}

struct zn_decoder *decoder(void)
{
    struct zn_decoder *d;
    assert_int_equal(zn_decoder_new(BODY_MAX, &d), 0);
    return d;
}

enum zn_refusal decode_all(struct zn_decoder *d, const void *bytes, size_t n)
{
    struct zn_msg msg;
    uint8_t *copy = malloc(n ? n : 1);
    assert_non_null(copy);
    if (n > 0)
        memcpy(copy, bytes, n);
    enum zn_refusal error = zn_wire_read(d, copy, n, &msg);
    zn_blob_drop(&msg.body);
    free(copy);
    return error;
}

void expect(struct buf *b, enum zn_refusal wanted)
{
    struct zn_decoder *d = decoder();
    assert_int_equal(decode_all(d, b->at, b->n), wanted);
    free(d);
    free(b->at);
    *b = (struct buf){0};
}

/* ---- samples ---- */

struct zn_blob *blob(const char *text)
{
    struct zn_blob *b;
    assert_int_equal(zn_blob_copy(text, strlen(text), &b), 0);
    return b;
}

/* clang-format off */
static const struct zmqnet_peer_status golden_peers[] = {
    {.name = "alpha", .endpoint = "tcp://localhost:3264", .state = ZMQNET_STATE_UP, .since_us = 1400000,
     .rtt_us = 180, .sent = 5, .acked = 4, .unknown = 1},
    {.name = "bravo", .endpoint = "tcp://localhost:3265", .state = ZMQNET_STATE_SELF,
     .since_us = 1500000},
    {.name = "charlie", .endpoint = "tcp://localhost:3266", .state = ZMQNET_STATE_DOWN,
     .since_us = 900000, .cause = ZMQNET_CAUSE_REFUSED, .never_sent = 1},
};
static const struct zmqnet_counter golden_counters[] = {{"frames_in", 1000}, {"oversize", 0}};
static const zmqnet_status golden_status = {
    .name = "bravo", .incarnation = INCARNATION_B, .uptime_us = 1500000,
    .peers_n = 3, .peers = golden_peers, .counters_n = 2, .counters = golden_counters,
};

/* alpha's delivery: itself, bravo is up, charlie down for the cause REFUSED. */
static const struct zmqnet_connection golden_connections[] = {
    {ZMQNET_STATE_SELF, 0}, {ZMQNET_STATE_UP, 0}, {ZMQNET_STATE_DOWN, ZMQNET_CAUSE_REFUSED},
};
static const struct zmqnet_heard golden_heard[] = {{"alpha", 250000, golden_connections}};
static const struct zmqnet_peer_status golden_short_peers[] = {
    {.name = "alpha", .state = ZMQNET_STATE_UP},
    {.name = "bravo", .state = ZMQNET_STATE_SELF},
    {.name = "charlie", .state = ZMQNET_STATE_DOWN},
};
static const zmqnet_status golden_heard_status = {
    .name = "bravo", .incarnation = INCARNATION_B, .uptime_us = 1500000,
    .peers_hash = PEERS_HASH, .peers_n = 3, .peers = golden_short_peers, .heard_n = 1, .heard = golden_heard,
};

/* What a replica remembers of a message: charlie did not get it, and alpha answered. */
static const struct zmqnet_step golden_steps[] = {
    {.kind = ZMQNET_STEP_OUTCOME, .peer = 2, .age_us = 1000000, .took_us = 300,
     .outcome = ZMQNET_OUTCOME_NEVER_SENT, .cause = ZMQNET_CAUSE_REFUSED},
    {.kind = ZMQNET_STEP_HANDLED, .peer = 0, .age_us = 1000200, .code = 7},
};
static const zmqnet_status golden_steps_status = {
    .name = "bravo", .incarnation = INCARNATION_B, .uptime_us = 1500000, .peers_n = 3,
    .peers = golden_short_peers, .steps_n = 2, .steps = golden_steps, .steps_age_us = 1500000,
};

/* alpha leads the replicated log, and charlie is behind. */
static const struct zmqnet_raft_member golden_members[] = {
    {.name = "alpha", .role = ZMQNET_ROLE_MEMBER, .match_index = 300},
    {.name = "bravo", .role = ZMQNET_ROLE_MEMBER, .match_index = 300},
    {.name = "charlie", .role = ZMQNET_ROLE_LEARNER, .match_index = 299, .catch_up_percent = 99, .catch_up_eta_s = 1,
     .clock_skew_s = 7},
};
static const struct zmqnet_raft_status golden_log = {
    .members_n = 3, .members = golden_members,
    .leader = "alpha", .term = 2, .last_index = 300, .commit_index = 300, .applied_index = 299, .disk_bytes = 65536,
    .sync_p99_us = 1500, .ready = true, .recovering = true, .diverged_index = 299, .disk_error = 28,
    .time_ahead_s = 8,
};
static const zmqnet_status golden_log_status = {
    .name = "bravo", .incarnation = INCARNATION_B, .uptime_us = 1500000,
    .peers_n = 3, .peers = golden_short_peers, .logs_n = 1, .logs = &golden_log,
    .keys_hash = 0x0807060504030201, .unlisted = "delta",
};

/* A machine of a managed cluster that has a problem. */
static const zmqnet_status golden_cluster_status = {
    .name = "bravo", .cluster_problem_code = 300, .cluster_problem = "alpha has also recovered",
};
static const zmqnet_status golden_condition_status = {
    .name = "bravo", .cluster_condition = UINT64_C(1) << 36, .cluster_condition_s = 31,
};

/* `body` is the text of the body. */
static struct zmqnet_delivery golden_deliveries[] = {
    {.name = "alpha", .outcome = ZMQNET_OUTCOME_ACKED, .rtt_us = 812},
    {.name = "bravo", .outcome = ZMQNET_OUTCOME_SELF, .rtt_us = 9, .reply = "ok", .reply_bytes = 2},
    {.name = "charlie", .outcome = ZMQNET_OUTCOME_NEVER_SENT, .cause = ZMQNET_CAUSE_REFUSED},
};

const struct golden goldens[GOLDENS] = {
    /* sender:"bravo" message:"this is a test message" */
    {"this is a test message",
     {.sender = "bravo"},
     "1205627261766f1a167468697320697320612074657374206d657373616765"},
    /* type:BOUNCE sender:"charlie" message:"this is a test message" */
    {"this is a test message",
     {.type = ZN_BOUNCE, .sender = "charlie"},
     "08011207636861726c69651a167468697320697320612074657374206d657373616765"},
    /* type:BOUNCE sender:"charlie" message:"ACK" */
    {"ACK", {.type = ZN_BOUNCE, .sender = "charlie"}, "08011207636861726c69651a0341434b"},
    /* type:BOUNCE sender:"alpha" kind:HELLO seq:3 secret:0x0123456789abcdef target:"bravo"
     * incarnation:0x8f3c21d09ab4e671 version:1 peers_hash:0x609d819aef0a8f4a
     * secret_heard:0xfedcba9876543210 */
    {"",
     {.type = ZN_BOUNCE, .sender = "alpha", .kind = ZN_HELLO, .id = {0, 3}, .secret = 0x0123456789abcdef,
      .target = "bravo", .incarnation = INCARNATION_A, .version = 1, .peers_hash = PEERS_HASH,
      .secret_heard = 0xfedcba9876543210},
     "08011205616c7068612001300379efcdab8967452301820105627261766f890171e6b49ad0213c8f9001019901"
     "4a8f0aef9a819d60a1011032547698badcfe"},
    /* type:ERROR sender:"bravo" message:"this is bravo, not charlie" kind:HELLO seq:4 code:12
     * target:"alpha" incarnation:0x2b7e151628aed2a6 version:1 peers_hash:0x609d819aef0a8f4a */
    {"this is bravo, not charlie",
     {.type = ZN_ERROR, .sender = "bravo", .kind = ZN_HELLO, .id = {0, 4},
      .code = ZMQNET_CAUSE_NAME, .target = "alpha", .incarnation = INCARNATION_B, .version = 1,
      .peers_hash = PEERS_HASH},
     "08021205627261766f1a1a7468697320697320627261766f2c206e6f7420636861726c69652001300468188201"
     "05616c7068618901a6d2ae2816157e2b90010199014a8f0aef9a819d60"},
    /* type:BOUNCE kind:HELLO seq:1 target:"bravo" incarnation:0xc0ffee00c0ffee version:1
     * peers_hash:0x609d819aef0a8f4a */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_HELLO, .id = {0, 1}, .target = "bravo", .incarnation = INCARNATION_C,
      .version = 1, .peers_hash = PEERS_HASH},
     "080120013001820105627261766f8901eeffc000eeffc00090010199014a8f0aef9a819d60"},
    /* type:BOUNCE sender:"alpha" kind:PING incarnation:0x8f3c21d09ab4e671 */
    {"",
     {.type = ZN_BOUNCE, .sender = "alpha", .kind = ZN_PING, .incarnation = INCARNATION_A},
     "08011205616c7068612002890171e6b49ad0213c8f"},
    /* type:BOUNCE message:"hello" kind:REQUEST origin:0x8f3c21d09ab4e671 seq:300
     * budget_ms:2000 low watermark:299 idempotent:true */
    {"hello",
     {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .id = {INCARNATION_A, 300},
      .budget_ms = 2000, .low_watermark = 299, .idempotent = true},
     "08011a0568656c6c6f20042971e6b49ad0213c8f30ac0240d00f58ab026001"},
    /* message:"this is a test message" kind:SUBMIT origin:0xc0ffee00c0ffee seq:1
     * to_incarnation:0x2b7e151628aed2a6 budget_ms:6000 quorum:-1 */
    {"this is a test message",
     {.kind = ZN_SUBMIT, .id = {INCARNATION_C, 1}, .to_incarnation = INCARNATION_B, .budget_ms = 6000,
      .quorum = -1},
     "1a167468697320697320612074657374206d657373616765200529eeffc000eeffc000300139a6d2ae2816157e"
     "2b40f02e5001"},
    /* type:BOUNCE message:"done" kind:REPLY origin:0x8f3c21d09ab4e671 seq:300 */
    {"done",
     {.type = ZN_BOUNCE, .kind = ZN_REPLY, .id = {INCARNATION_A, 300}},
     "08011a04646f6e6520062971e6b49ad0213c8f30ac02"},
    /* kind:REPLY origin:0xc0ffee00c0ffee seq:1
     * deliveries{name:"alpha" outcome:ACKED rtt_us:812} deliveries{name:"bravo" outcome:SELF
     * rtt_us:9 reply:"ok"} deliveries{name:"charlie" outcome:NEVER_SENT cause:REFUSED}
     * peers_hash:0x609d819aef0a8f4a need:2 have:2 */
    {"",
     {.kind = ZN_REPLY, .id = {INCARNATION_C, 1},
      .deliveries = golden_deliveries, .deliveries_n = 3, .peers_hash = PEERS_HASH, .need = 2, .have = 2},
     "200629eeffc000eeffc0003001720c0a05616c706861100218ac06720f0a05627261766f1001"
     "180932026f6b720d0a07636861726c69651005280299014a8f0aef9a819d60a80102b00102"},
    /* type:ERROR message:"older than the dedup table: not run" kind:REPLY
     * origin:0x8f3c21d09ab4e671 seq:300 code:-19 */
    {"older than the dedup table: not run",
     {.type = ZN_ERROR, .kind = ZN_REPLY, .id = {INCARNATION_A, 300},
      .code = ZMQNET_ETOOOLD},
     "08021a236f6c646572207468616e20746865206465647570207461626c653a206e6f74207275"
     "6e20062971e6b49ad0213c8f30ac026825"},
    /* type:BOUNCE kind:STATUS origin:0xc0ffee00c0ffee seq:2 budget_ms:1000 */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_STATUS, .id = {INCARNATION_C, 2}, .budget_ms = 1000},
     "0801200729eeffc000eeffc000300240e807"},
    /* kind:REPLY origin:0xc0ffee00c0ffee seq:2
     * status{name:"bravo" incarnation:0x2b7e151628aed2a6 uptime_us:1500000
     *   peers{name:"alpha" endpoint:"tcp://localhost:3264" state:2 since_us:1400000 rtt_us:180
     *     sent:5 acked:4 unknown:1}
     *   peers{name:"bravo" endpoint:"tcp://localhost:3265" state:4 since_us:1500000}
     *   peers{name:"charlie" endpoint:"tcp://localhost:3266" state:3 since_us:900000
     *     cause:REFUSED never_sent:1}
     *   counters{name:"frames_in" value:1000} counters{name:"oversize"}} */
    {"",
     {.kind = ZN_REPLY, .id = {INCARNATION_C, 2},
      .status = &golden_status},
     "200629eeffc000eeffc0003002ba01ae010a05627261766f11a6d2ae2816157e2b18e0c65b22"
     "2c0a05616c70686112147463703a2f2f6c6f63616c686f73743a33323634180220c0b95530b401500558046801"
     "22230a05627261766f12147463703a2f2f6c6f63616c686f73743a33323635180420e0c65b22290a0763686172"
     "6c696512147463703a2f2f6c6f63616c686f73743a33323636180320a0f736280270012a0e0a096672616d6573"
     "5f696e10e8072a0a0a086f76657273697a65"},
    /* type:BOUNCE sender:"alpha" kind:BYE incarnation:0x8f3c21d09ab4e671 */
    {"",
     {.type = ZN_BOUNCE, .sender = "alpha", .kind = ZN_BYE, .incarnation = INCARNATION_A},
     "08011205616c7068612008890171e6b49ad0213c8f"},
    /* type:BOUNCE sender:"alpha" kind:PING seq:7 incarnation:0x8f3c21d09ab4e671
     * peers_hash:0x609d819aef0a8f4a connections:"\4\0\2\0\3\2" names_hash:0x78f3b2a2c05924d1 */
    {"",
     {.type = ZN_BOUNCE, .sender = "alpha", .kind = ZN_PING, .id = {0, 7}, .incarnation = INCARNATION_A,
      .peers_hash = PEERS_HASH, .connections = golden_connections, .connections_n = 3, .names_hash = 0x78f3b2a2c05924d1},
     "08011205616c70686120023007890171e6b49ad0213c8f99014a8f0aef9a819d60"
     "c20106040002000302c901d12459c0a2b2f378"},
    /* kind:REPLY origin:0xc0ffee00c0ffee seq:3
     * status{name:"bravo" incarnation:0x2b7e151628aed2a6 uptime_us:1500000
     *   peers{name:"alpha" state:2} peers{name:"bravo" state:4} peers{name:"charlie" state:3}
     *   heard{name:"alpha" age_us:250000 connections:"\4\0\2\0\3\2"}
     *   peers_hash:0x609d819aef0a8f4a} */
    {"",
     {.kind = ZN_REPLY, .id = {INCARNATION_C, 3}, .status = &golden_heard_status},
     "200629eeffc000eeffc0003003ba01550a05627261766f11a6d2ae2816157e2b18e0c65b2209"
     "0a05616c706861180222090a05627261766f1804220b0a07636861726c6965180332130a05616c7068611090a1"
     "0f1a06040002000302514a8f0aef9a819d60"},
    /* type:BOUNCE kind:STATUS origin:0xc0ffee00c0ffee seq:4 budget_ms:1000 reload:2 */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_STATUS, .id = {INCARNATION_C, 4}, .budget_ms = 1000,
      .reload = ZN_RELOAD_FORCED},
     "0801200729eeffc000eeffc000300440e807e80102"},
    /* message:"once" kind:SUBMIT origin:0xc0ffee00c0ffee seq:2 budget_ms:2000
     * attempts:1 */
    {"once",
     {.kind = ZN_SUBMIT, .id = {INCARNATION_C, 2}, .budget_ms = 2000, .attempts = 1},
     "1a046f6e6365200529eeffc000eeffc000300240d00fd00101"},
    /* type:BOUNCE kind:HELLO seq:1 target:"bravo" incarnation:0xc0ffee00c0ffee version:1
     * peers_hash:0x609d819aef0a8f4a mesh_hash:0x1c5045646dd57137 */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_HELLO, .id = {0, 1}, .target = "bravo", .incarnation = INCARNATION_C,
      .version = 1, .peers_hash = PEERS_HASH, .mesh_hash = MESH_HASH},
     "080120013001820105627261766f8901eeffc000eeffc0009001019901"
     "4a8f0aef9a819d60e1013771d56d6445501c"},
    /* type:BOUNCE message:"the rest" kind:PART */
    {"the rest", {.type = ZN_BOUNCE, .kind = ZN_PART}, "08011a08746865207265737420" "09"},
    /* message:"query" kind:LONG_POLL seq:7 */
    {"query", {.kind = ZN_LONG_POLL, .id.seq = 7}, "1a057175657279200a3007"},
    /* type:BOUNCE kind:REQUEST origin:0x8f3c21d09ab4e671 seq:301 budget_ms:2000
     * body_bytes:100000 */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .id = {INCARNATION_A, 301},
      .budget_ms = 2000, .body_bytes = 100000},
     "080120042971e6b49ad0213c8f30ad0240d00fd801a08d06"},
    /* type:BOUNCE kind:REQUEST origin:0x8f3c21d09ab4e671 seq:301 channel:200 */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .id = {INCARNATION_A, 301}, .channel = 200},
     "080120042971e6b49ad0213c8f30ad0248c801"},
    /* type:BOUNCE kind:HELLO seq:1 target:"bravo" incarnation:0xc0ffee00c0ffee version:1
     * peers_hash:0x609d819aef0a8f4a abilities:1 */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_HELLO, .id = {0, 1}, .target = "bravo", .incarnation = INCARNATION_C,
      .version = 1, .peers_hash = PEERS_HASH, .abilities = ZN_ABILITY_PINGED},
     "080120013001820105627261766f8901eeffc000eeffc0009001019901"
     "4a8f0aef9a819d60f00101"},
    /* type:BOUNCE sender:"alpha" kind:PING incarnation:0x8f3c21d09ab4e671 closing:true */
    {"",
     {.type = ZN_BOUNCE, .sender = "alpha", .kind = ZN_PING, .incarnation = INCARNATION_A, .closing = true},
     "08011205616c7068612002890171e6b49ad0213c8ff80101"},
    /* type:BOUNCE message:"8f3c21d09ab4e671-300" kind:STATUS origin:0xc0ffee00c0ffee seq:4
     * budget_ms:1000 */
    {"8f3c21d09ab4e671-300",
     {.type = ZN_BOUNCE, .kind = ZN_STATUS, .id = {INCARNATION_C, 4}, .budget_ms = 1000},
     "08011a14386633633231643039616234653637312d333030200729eeffc000eeffc000300440e807"},
    /* kind:REPLY origin:0xc0ffee00c0ffee seq:4
     * status{name:"bravo" incarnation:0x2b7e151628aed2a6 uptime_us:1500000
     *   peers{name:"alpha" state:2} peers{name:"bravo" state:4} peers{name:"charlie" state:3}
     *   steps{kind:1 peer:3 age_us:1000000 took_us:300 outcome:NEVER_SENT cause:REFUSED}
     *   steps{kind:3 peer:1 age_us:1000200 code:7} steps_age_us:1500000} */
    {"",
     {.kind = ZN_REPLY, .id = {INCARNATION_C, 4}, .status = &golden_steps_status},
     "200629eeffc000eeffc0003004ba01580a05627261766f11a6d2ae2816157e2b18e0c65b2209"
     "0a05616c706861180222090a05627261766f1804220b0a07636861726c696518033a0f0801100318c0843d20ac"
     "02280530023a0a080310011888863d380e40e0c65b"},
    /* kind:REPLY origin:0xc0ffee00c0ffee seq:4
     * status{name:"bravo" incarnation:0x2b7e151628aed2a6 uptime_us:1500000
     *   peers{name:"alpha" state:2} peers{name:"bravo" state:4}
     *   peers{name:"charlie" state:3} log{leader:"alpha" term:2 last_index:300 commit_index:300
     *   applied_index:299 disk_bytes:65536 sync_p99_us:1500 ready:true recovering:true diverged_index:299
     *   disk_error:28 members{name:"alpha" role:1 match_index:300} members{name:"bravo" role:1 match_index:300}
     *   members{name:"charlie" role:3 match_index:299 catch_up_percent:99 catch_up_eta_s:1 clock_skew_s:7} time_ahead_s:8}
     *   keys_hash:0x807060504030201 unlisted:"delta"} */
    {"",
     {.kind = ZN_REPLY, .id = {INCARNATION_C, 4}, .status = &golden_log_status},
     "200629eeffc000eeffc0003004ba01a3010a05627261766f11a6d2ae2816157e2b18e0c65b22090a05616c70"
     "6861180222090a05627261766f1804220b0a07636861726c696518034a5a0a05616c706861100218ac0220ac"
     "0228ab023080800438dc0b4001480168ab02781cba010c0a05616c706861100118ac02ba010c0a0562726176"
     "6f100118ac02ba01140a07636861726c6965100318ab02206328013007900208"
     "590102030405060708620564656c7461"},
    /* type:BOUNCE kind:HELLO seq:1 secret:0x0123456789abcdef target:"bravo"
     * incarnation:0xdcd06162b3a25ba8 version:1 peers_hash:0x609d819aef0a8f4a abilities:1 */
    {"",
     {.type = ZN_BOUNCE, .kind = ZN_HELLO, .id = {0, 1}, .secret = 0x0123456789abcdef, .target = "bravo",
      .incarnation = 0xdcd06162b3a25ba8, .version = 1, .peers_hash = PEERS_HASH, .abilities = ZN_ABILITY_PINGED},
     "08012001300179efcdab8967452301820105627261766f8901a85ba2b3"
     "6261d0dc90010199014a8f0aef9a819d60f00101"},
    /* type:BOUNCE message:"x" kind:REQUEST origin:0xdcd06162b3a25ba8 seq:1 budget_ms:2000
     * owner:0xc0000201 */
    {"x",
     {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .id = {0xdcd06162b3a25ba8, 1}, .budget_ms = 2000,
      .owner = 0xc0000201},
     "08011a0178200429a85ba2b36261d0dc300140d00f8102010200c000000000"},
    /* type:BOUNCE message:"x" kind:REQUEST origin:0xdcd06162b3a25ba8 seq:1 channel:127 owner:1
     * key:2 */
    {"x",
     {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .id = {0xdcd06162b3a25ba8, 1}, .channel = 127,
      .owner = 1, .key = 2},
     "08011a0178200429a85ba2b36261d0dc3001487f8102010000000000000091020200000000000000"},
    /* message:"x" kind:SUBMIT origin:0xdcd06162b3a25ba8 seq:1 idempotent:true rerun:1 */
    {"x",
     {.kind = ZN_SUBMIT, .id = {0xdcd06162b3a25ba8, 1}, .idempotent = true, .rerun = 1},
     "1a0178200529a85ba2b36261d0dc30016001880201"},
    /* type:BOUNCE sender:"alpha" kind:BYE origin:0xdcd06162b3a25ba8 */
    {"",
     {.type = ZN_BOUNCE, .sender = "alpha", .kind = ZN_BYE, .id = {0xdcd06162b3a25ba8, 0}},
     "08011205616c706861200829a85ba2b36261d0dc"},
    /* type:BOUNCE message:"x" kind:REQUEST channel:200, which wants no answer */
    {"x", {.type = ZN_BOUNCE, .kind = ZN_REQUEST, .channel = 200}, "08011a0178200448c801"},
    /* message:"x" kind:REPLY origin:0xdcd06162b3a25ba8 seq:1 interim:true */
    {"x",
     {.kind = ZN_REPLY, .id = {0xdcd06162b3a25ba8, 1}, .interim = true},
     "1a0178200629a85ba2b36261d0dc3001980201"},
    /* message:'{"op":"peers"}' kind:CLUSTER */
    {"{\"op\":\"peers\"}", {.kind = ZN_CLUSTER}, "1a0e7b226f70223a227065657273227d200b"},
    /* kind:REPLY origin:0xc0ffee00c0ffee seq:5
     * status{name:"bravo" cluster_problem_code:300 cluster_problem:"alpha has also recovered"} */
    {"",
     {.kind = ZN_REPLY, .id = {INCARNATION_C, 5}, .status = &golden_cluster_status},
     "200629eeffc000eeffc0003005ba01240a05627261766f68ac027218616c7068612068617320616c736f207265"
     "636f7665726564"},
    /* kind:REPLY origin:0xc0ffee00c0ffee seq:5
     * status{name:"bravo" cluster_condition:0x1000000000 cluster_condition_s:31} */
    {"",
     {.kind = ZN_REPLY, .id = {INCARNATION_C, 5}, .status = &golden_condition_status},
     "200629eeffc000eeffc0003005ba01110a05627261766f7880808080800280011f"},
};
/* clang-format on */

struct zn_msg golden_msg(size_t i)
{
    struct zn_msg msg = goldens[i].msg;
    msg.body = blob(goldens[i].body);
    return msg;
}

static char long_name[ZN_NAME_MAX + 1];
static char long_endpoint[ZN_HOST_MAX + 16];
static struct zmqnet_delivery deliveries[ZN_REPLICAS_MAX];
static struct zmqnet_peer_status peers[ZN_REPLICAS_MAX];
static struct zmqnet_counter counters[256];
static struct zmqnet_connection connections[ZN_REPLICAS_MAX];
static struct zmqnet_heard heard[ZN_REPLICAS_MAX];
static struct zmqnet_step steps[ZN_STEPS_MAX];
static struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX];
static struct zmqnet_raft_member members[ZN_RAFT_MEMBERS_MAX];
static struct zmqnet_function_status functions[ZN_STATUS_FUNCTIONS_MAX / ZN_RAFT_LOGS_MAX];
static char long_function[ZN_NAME_LIST_MAX + 1];
static char long_problem[ZN_SHARDS_MAX + 1];
static zmqnet_status status;

void widest(struct zn_msg *msg, enum zn_type type, enum zn_kind kind, struct zn_blob *body)
{
    memset(long_name, 'n', ZN_NAME_MAX);
    memset(long_endpoint, 'e', sizeof long_endpoint - 1);
    for (size_t i = 0; i < ZN_REPLICAS_MAX; i++) {
        deliveries[i] = (struct zmqnet_delivery){long_name,
                                                 (enum zmqnet_outcome)(1 + i % 5),
                                                 UINT32_MAX,
                                                 i % 2 ? INT32_MAX : INT32_MIN,
                                                 (enum zmqnet_cause)INT32_MAX,
                                                 zn_blob_data(body),
                                                 zn_blob_bytes(body)};
        peers[i] = (struct zmqnet_peer_status){
            .name = long_name,
            .endpoint = long_endpoint,
            .state = (enum zmqnet_state)(1 + i % 6),
            .since_us = UINT64_MAX,
            .cause = (enum zmqnet_cause)INT32_MAX,
            .rtt_us = UINT32_MAX,
            .queue_messages = 1,
            .queue_bytes = 2,
            .inflight = 3,
            .sent = 4,
            .acked = 5,
            .refused = 6,
            .unknown = 7,
            .never_sent = 8,
            .retries = 9,
            .late = UINT64_MAX,
            .config_differs = i % 2,
            .without_key = i % 3 == 0,
        };
        connections[i] = (struct zmqnet_connection){(uint8_t)(255 - i), (uint8_t)(i % 2 * 255)};
        heard[i] = (struct zmqnet_heard){long_name, UINT64_MAX - i, connections};
    }
    for (size_t i = 0; i < 256; i++)
        counters[i] = (struct zmqnet_counter){long_name, UINT64_MAX - i};
    for (size_t i = 0; i < ZN_RAFT_LOGS_MAX; i++)
        logs[i] = (struct zmqnet_raft_status){
            .name = long_name,
            .leader = long_name,
            .changing = long_name,
            .absent = long_name,
            .program = long_name,
            .outdated = long_name,
            .stuck = long_name,
            .lagging = long_name,
            .stuck_s = UINT32_MAX,
            .throttled = true,
            .one_disk = true,
            .snapshot_failures = UINT32_MAX,
            .snapshot_error = UINT32_MAX,
            .snapshot_signal = UINT32_MAX,
            .snapshot_index = UINT64_MAX,
            .held_queries = UINT32_MAX,
            .time_ahead_s = UINT32_MAX,
            .replay_diverged_to = UINT64_MAX,
            .shards.count = UINT32_MAX,
            .shards.held_n = UINT32_MAX,
            .shards.led_n = UINT32_MAX,
            .shards.moving_n = UINT32_MAX,
            .shards.leaderless_n = UINT32_MAX,
            .shards.degraded_n = UINT32_MAX,
            .shards.impaired_n = UINT32_MAX,
            .shards.leaderless = long_name,
            .shards.degraded = long_name,
            .shards.impaired = long_name,
            .yielded = true,
            .records = 47,
            .records_bytes = 48,
            .records_bytes_max = 49,
            .problem = "a migration has failed",
            .short_of_space = true,
            .shards.awaiting_space_n = 52,
            .shards.without_room = "alpha,bravo",
            .term = UINT64_MAX,
            .unrelated = "charlie",
            .conflict = true,
            .problem_code = UINT32_MAX,
            .waiting_s = UINT32_MAX,
            .blocker = "the restore is waiting for bravo",
            .backup_index = 70,
            .backup_overdue = true,
            .backup_error = "the disk is full",
            .executing_s = UINT32_MAX,
            .uses_core = true,
            .paused = true,
            .standing = "migrating",
            .standing_reason = "migration 3 is running",
            .data_version = 1,
            .release_version = UINT32_MAX,
            .migration_phase = "validating",
            .migration = 3,
            .migration_rows = UINT64_MAX,
            .migration_retry_us = 84,
            .keys_bytes = 85,
            .key_lifetime_us = 86,
            .fitting_key_lifetime_us = 87,
            .crash_suspect = "command sell",
            .awaits_set_up = true,
            .can = UINT32_MAX,
            .condition = UINT64_MAX,
            .condition_s = UINT32_MAX,
            .functions = functions,
            .functions_n = sizeof functions / sizeof *functions,
            .last_index = UINT64_MAX,
            .commit_index = UINT64_MAX,
            .applied_index = UINT64_MAX,
            .disk_bytes = UINT64_MAX,
            .diverged_index = UINT64_MAX,
            .witness_index = UINT64_MAX,
            .stopped_index = UINT64_MAX,
            .sync_p99_us = UINT32_MAX,
            .disk_error = UINT32_MAX,
            .version = UINT32_MAX,
            .announced_version = UINT32_MAX,
            .ready = true,
            .recovering = true,
            .diverged = true,
            .change = ZMQNET_CHANGE_NONE_STAYS,
            .members_n = ZN_RAFT_MEMBERS_MAX,
            .members = members,
        };
    for (size_t i = 0; i < ZN_RAFT_MEMBERS_MAX; i++)
        members[i] = (struct zmqnet_raft_member){long_name, ZMQNET_ROLE_LEARNER, UINT64_MAX,
                                                 99,        UINT32_MAX,          UINT32_MAX};
    memset(long_function, 'f', ZN_NAME_LIST_MAX);
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++)
        functions[i] = (struct zmqnet_function_status){
            .kind = long_name,
            .name = long_function,
            .calls = UINT64_MAX - 1,
            .refusals = UINT64_MAX - 2,
            .failures = UINT64_MAX - 3,
            .duration_us = UINT64_MAX - 4,
            .pending = UINT64_MAX - 5,
            .due = UINT64_MAX - 6,
            .running = UINT64_MAX - 7,
            .failing = UINT64_MAX - 8,
            .waiting = UINT64_MAX - 9,
            .suspended = UINT64_MAX - 10,
            .late_us = UINT64_MAX - 11,
            .overdue = UINT64_MAX - 12,
        };
    for (size_t i = 0; i < ZN_STEPS_MAX; i++)
        steps[i] = (struct zmqnet_step){
            .kind = (enum zmqnet_step_kind)INT32_MAX,
            .peer = (int)(i % (ZN_REPLICAS_MAX + 1)) - 1,
            .age_us = UINT64_MAX,
            .took_us = UINT32_MAX,
            .outcome = (enum zmqnet_outcome)(i % 6),
            .cause = (enum zmqnet_cause)INT32_MAX,
            .code = i % 2 ? INT32_MAX : INT32_MIN,
        };
    memset(long_problem, 'p', ZN_SHARDS_MAX);
    status = (zmqnet_status){
        .name = long_name,
        .incarnation = UINT64_MAX,
        .uptime_us = UINT64_MAX,
        .peers_hash = UINT64_MAX,
        .peers_n = ZN_REPLICAS_MAX,
        .peers = peers,
        .counters_n = 256,
        .counters = counters,
        .heard_n = ZN_REPLICAS_MAX,
        .heard = heard,
        .steps_n = ZN_STEPS_MAX,
        .steps = steps,
        .steps_age_us = UINT64_MAX,
        .logs_n = ZN_RAFT_LOGS_MAX,
        .logs = logs,
        .cluster_problem_code = UINT32_MAX,
        .cluster_condition = UINT64_MAX,
        .cluster_condition_s = UINT32_MAX,
        .cluster_problem = long_problem,
    };
    *msg = (struct zn_msg){
        .type = type,
        .kind = kind,
        .sender = long_name,
        .id = {UINT64_MAX, UINT64_MAX},
        .body = body,
        .to_incarnation = UINT64_MAX,
        .budget_ms = UINT32_MAX,
        .quorum = INT32_MIN,
        .low_watermark = UINT64_MAX,
        .idempotent = true,
        .code = INT32_MIN,
        .deliveries = deliveries,
        .deliveries_n = ZN_REPLICAS_MAX,
        .need = UINT32_MAX,
        .have = UINT32_MAX,
        .target = long_name,
        .incarnation = UINT64_MAX,
        .version = UINT32_MAX,
        .peers_hash = UINT64_MAX,
        .secret = UINT64_MAX,
        .secret_heard = UINT64_MAX - 1,
        .status = &status,
        .connections = connections,
        .connections_n = ZN_REPLICAS_MAX,
        .names_hash = UINT64_MAX,
        .attempts = UINT32_MAX,
        .channel = 255,
        .body_bytes = UINT64_MAX,
        .mesh_hash = UINT64_MAX,
        .reload = ZN_RELOAD_FORCED,
        .abilities = UINT32_MAX,
        .closing = true,
        .owner = UINT64_MAX,
        .key = UINT64_MAX,
        .rerun = UINT32_MAX,
        .interim = true,
    };
}
