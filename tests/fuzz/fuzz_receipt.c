/* SPDX-License-Identifier: MIT */
/*
 * Receipts as `send` shows them: made up from the input within what replicas may put into them. The lines
 * for people must be UTF-8 without a control byte, the one for programs JSON that holds what was
 * shown.
 */
#include "fuzz.h"

#include <jansson.h>

#include "base/parse.h"
#include "tools/text/receipt.h"

#define REPLY_MAX 300u
#define DELIVERIES 6

static void make_delivery(struct fuzz_in *in, struct zmqnet_delivery *delivery)
{
    *delivery = (struct zmqnet_delivery){
        .name = fuzz_u8(in) % 2 ? "alpha" : "bravo", /* the names of a peers file are plain */
        .outcome = ZMQNET_OUTCOME_SELF + fuzz_u8(in) % ZMQNET_OUTCOME_NEVER_SENT,
        .rtt_us = (uint32_t)fuzz_number(in),
        .code = (int32_t)fuzz_number(in),
        .cause = (enum zmqnet_cause)fuzz_u8(in),
    };
    uint8_t *reply;
    delivery->reply_bytes = fuzz_bytes(in, REPLY_MAX, &reply);
    delivery->reply = reply;
}

/* ---- showing ---- */

/* One line each, that steers no terminal. */
static void lines_check(const struct zn_text *t)
{
    assert(!t->failed && t->n > 0 && zn_utf8_valid(t->bytes, t->n));
    for (size_t i = 0; i < t->n; i++) {
        unsigned char c = (unsigned char)t->bytes[i];
        assert(c == '\n' || (c >= 0x20 && c != 0x7f));
    }
}

static void object_check(const struct zn_text *t, const zmqnet_receipt *r)
{
    assert(!t->failed && t->n > 0 && memchr(t->bytes, '\n', t->n) == t->bytes + t->n - 1);
    json_t *object = json_loadb(
        t->bytes, t->n, JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, NULL);
    assert(object);
    assert(json_array_size(json_object_get(object, "peers")) == r->deliveries_n);
    assert(json_is_true(json_object_get(object, "ok")) == (r->status == 0));
    json_decref(object);
}

static void show(const zmqnet_receipt *r, const zmqnet_peers *peers)
{
    struct zn_problem problem = {.message = ""};
    struct zn_text lines = {0}, object = {0};
    int code = zn_receipt_problem(r, "alpha", peers, &problem);
    assert((code == 0) == (r->status == 0) && (code == 0 || problem.message[0]));
    zn_receipt_text(r, "alpha", peers, &lines);
    lines_check(&lines);
    zn_receipt_json(r, "alpha", &problem, &object);
    object_check(&object, r);
    zn_text_free(&lines);
    zn_text_free(&object);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    static const char text[] = "{\"replicas\":[{\"name\":\"alpha\",\"address\":\"[::1]:3264\"},"
                               "{\"name\":\"bravo\",\"address\":\"localhost:3265\"}]}";
    struct fuzz_in in = {data, data + n};
    struct zmqnet_delivery deliveries[DELIVERIES];
    zmqnet_peers *peers;
    int rc = zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL);
    assert(rc == 0);
    zmqnet_receipt receipt = {
        .status = -(int)fuzz_u8(&in),
        .id = {fuzz_number(&in), fuzz_number(&in)},
        .via = fuzz_u8(&in) % 2 ? "alpha" : "",
        .need = (uint32_t)fuzz_number(&in),
        .have = (uint32_t)fuzz_number(&in),
        .elapsed_us = fuzz_number(&in),
        .attempts = (uint32_t)fuzz_number(&in),
        .deliveries_n = fuzz_u8(&in) % (DELIVERIES + 1),
        .deliveries = deliveries,
    };
    receipt.of = (uint32_t)receipt.deliveries_n;
    receipt.cause = receipt.status ? (enum zmqnet_cause)fuzz_u8(&in) : ZMQNET_CAUSE_NONE;
    for (size_t i = 0; i < receipt.deliveries_n; i++)
        make_delivery(&in, &deliveries[i]);
    show(&receipt, peers);
    for (size_t i = 0; i < receipt.deliveries_n; i++)
        free((void *)deliveries[i].reply);
    zmqnet_peers_free(&peers);
    return 0;
}
