/* SPDX-License-Identifier: MIT */
/*
 * The decoder, fed with bytes: whatever it takes must be encoded and decoded to the same message, and
 * must be one for protobuf-c too, which must write the same bytes for what it has read.
 *
 * The first byte of the input chooses the largest body, so that both sides of the limit are near;
 * the rest is the message.
 */
#include "fuzz.h"
#include "messages.h"

#include "base/limits.h"
#include "zmqnet.pb-c.h"

/* What a decoder promises about a message that it lets pass. */
static void limits_check(const struct zn_msg *msg, size_t most)
{
    assert(msg->type <= ZN_ERROR && msg->kind < ZN_KINDS);
    assert(strlen(msg->sender) <= ZN_NAME_MAX && strlen(msg->target) <= ZN_NAME_MAX);
    assert(msg->deliveries_n <= ZN_REPLICAS_MAX);
    assert(zn_blob_bytes(msg->body) <= most || msg->kind == ZN_PART || msg->body_bytes > 0);
    for (size_t i = 0; i < msg->deliveries_n; i++) {
        const struct zmqnet_delivery *r = &msg->deliveries[i];
        assert(r->reply_bytes <= most);
        assert(r->outcome >= ZMQNET_OUTCOME_SELF && r->outcome <= ZMQNET_OUTCOME_NEVER_SENT);
    }
}

/* ---- beside protobuf-c ---- */

/* We skip the fields of a later version; it would keep them. */
static void forget_unknown(ProtobufCMessage *m)
{
    for (unsigned i = 0; i < m->n_unknown_fields; i++)
        free(m->unknown_fields[i].data);
    free(m->unknown_fields);
    m->unknown_fields = NULL;
    m->n_unknown_fields = 0;
}

/* Its bools are numbers here (tests/meson.build), and any that is not 0 is a 1. */
static void make_plain(Zmqnet__Wire__Body *b)
{
    Zmqnet__Wire__StatusView *v = b->status;
    forget_unknown(&b->base);
    b->idempotent = b->idempotent != 0;
    b->reload = b->reload > ZN_RELOAD_FORCED ? ZN_RELOAD_CHECKED : b->reload;
    b->closing = b->closing != 0;
    b->interim = b->interim != 0;
    for (size_t i = 0; i < b->n_deliveries; i++)
        forget_unknown(&b->deliveries[i]->base);
    if (!v)
        return;
    forget_unknown(&v->base);
    for (size_t i = 0; i < v->n_logs; i++) {
        forget_unknown(&v->logs[i]->base);
        for (size_t k = 0; k < v->logs[i]->n_members; k++)
            forget_unknown(&v->logs[i]->members[k]->base);
        for (size_t k = 0; k < v->logs[i]->n_functions; k++)
            forget_unknown(&v->logs[i]->functions[k]->base);
        v->logs[i]->ready = v->logs[i]->ready != 0;
        v->logs[i]->recovering = v->logs[i]->recovering != 0;
        v->logs[i]->diverged = v->logs[i]->diverged != 0;
        v->logs[i]->throttled = v->logs[i]->throttled != 0;
        v->logs[i]->one_disk = v->logs[i]->one_disk != 0;
        v->logs[i]->yielded = v->logs[i]->yielded != 0;
        v->logs[i]->short_of_space = v->logs[i]->short_of_space != 0;
        v->logs[i]->conflict = v->logs[i]->conflict != 0;
        v->logs[i]->backup_overdue = v->logs[i]->backup_overdue != 0;
        v->logs[i]->uses_core = v->logs[i]->uses_core != 0;
        v->logs[i]->paused = v->logs[i]->paused != 0;
    }
    for (size_t i = 0; i < v->n_counters; i++)
        forget_unknown(&v->counters[i]->base);
    for (size_t i = 0; i < v->n_heard; i++)
        forget_unknown(&v->heard[i]->base);
    for (size_t i = 0; i < v->n_steps; i++)
        forget_unknown(&v->steps[i]->base);
    for (size_t i = 0; i < v->n_peers; i++) {
        forget_unknown(&v->peers[i]->base);
        v->peers[i]->config_differs = v->peers[i]->config_differs != 0;
        v->peers[i]->without_key = v->peers[i]->without_key != 0;
    }
}

/* Of two statuses in one message, protobuf-c forgets the numbers of the first. We add them up. */
static bool may_have_two(const uint8_t *frame, size_t n)
{
    int statuses = 0;
    for (size_t i = 0; i + 1 < n; i++)
        statuses += (frame[i] & 0x7f) == 0x3a && (frame[i + 1] & 0x7f) == 0x01;
    return statuses > 1;
}

/* The frame was taken as one message, which we write as these bytes. */
static void protobuf_c_agrees(const uint8_t *frame, size_t n, const uint8_t *ours, size_t ours_n)
{
    Zmqnet__Wire__Body *b = zmqnet__wire__body__unpack(NULL, n, frame);
    assert(b);
    make_plain(b);
    size_t theirs_n = zmqnet__wire__body__get_packed_size(b);
    uint8_t *theirs = malloc(theirs_n ? theirs_n : 1);
    assert(theirs);
    zmqnet__wire__body__pack(b, theirs);
    if (!may_have_two(frame, n))
        assert(theirs_n == ours_n && (!ours_n || memcmp(theirs, ours, ours_n) == 0));
    free(theirs);
    zmqnet__wire__body__free_unpacked(b, NULL);
}

/* ---- the target ---- */

/* Decoders are large, so they are kept: one for each limit, and one for the way back. */
static const size_t body_max[] = {0, 40, 1000, 4096};
#define LIMITS (sizeof body_max / sizeof body_max[0])
static struct zn_decoder *there[LIMITS], *back;

static void decoders_open(void)
{
    int rc = zn_decoder_new(body_max[LIMITS - 1], &back);
    for (size_t i = 0; i < LIMITS; i++)
        rc |= zn_decoder_new(body_max[i], &there[i]);
    assert(rc == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct fuzz_in in = {data, data + n};
    size_t which = fuzz_u8(&in) % LIMITS;
    struct zn_msg msg;
    if (!back)
        decoders_open();
    if (zn_wire_read(there[which], in.at, fuzz_left(&in), &msg) != ZN_REFUSED_NOT)
        return 0;
    size_t bytes_n;
    limits_check(&msg, body_max[which]);
    uint8_t *bytes = there_and_back(&msg, back, &bytes_n);
    protobuf_c_agrees(in.at, fuzz_left(&in), bytes, bytes_n);
    free(bytes);
    zn_blob_drop(&msg.body);
    return 0;
}
