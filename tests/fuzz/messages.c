/* SPDX-License-Identifier: MIT */
/*
 * Compares messages, and sends them to bytes and back. No state.
 *
 * Bytes alone would not do: a field that neither the encoder nor the decoder knows would be missing
 * in both. So the messages are compared field by field, and the bytes as well.
 */
#include "messages.h"

#include "mesh/wire/status_fields.h"

#include "fuzz.h"

static void same_text(const char *a, const char *b) { assert(strcmp(a ? a : "", b ? b : "") == 0); }

static void same_blob(const struct zn_blob *a, const struct zn_blob *b)
{
    size_t n = zn_blob_bytes(a);
    assert(n == zn_blob_bytes(b));
    assert(n == 0 || memcmp(zn_blob_data(a), zn_blob_data(b), n) == 0);
}

static void same_delivery(const struct zmqnet_delivery *a, const struct zmqnet_delivery *b)
{
    same_text(a->name, b->name);
    assert(a->reply_bytes == b->reply_bytes);
    assert(a->reply_bytes == 0 || memcmp(a->reply, b->reply, a->reply_bytes) == 0);
    assert(a->outcome == b->outcome && a->cause == b->cause);
    assert(a->rtt_us == b->rtt_us && a->code == b->code);
}

static void same_peer(const struct zmqnet_peer_status *a, const struct zmqnet_peer_status *b)
{
    same_text(a->name, b->name);
    same_text(a->endpoint, b->endpoint);
    assert(a->state == b->state && a->cause == b->cause);
    assert(a->since_us == b->since_us && a->rtt_us == b->rtt_us);
    assert(a->queue_messages == b->queue_messages && a->queue_bytes == b->queue_bytes);
    assert(a->inflight == b->inflight && a->sent == b->sent && a->acked == b->acked);
    assert(a->refused == b->refused && a->unknown == b->unknown);
    assert(a->never_sent == b->never_sent && a->retries == b->retries && a->late == b->late);
    assert(a->config_differs == b->config_differs && a->without_key == b->without_key);
}

static void same_connections(const struct zmqnet_connection *a, const struct zmqnet_connection *b,
                             size_t n)
{
    for (size_t i = 0; i < n; i++)
        assert(a[i].state == b[i].state && a[i].cause == b[i].cause);
}

#define SAME(type, number, member, ...) SAME_##type(member);
#define SAME_NUMBER(member) assert(a->member == b->member)
#define SAME_BOOL SAME_NUMBER
#define SAME_ERRNO SAME_NUMBER
#define SAME_CHANGE SAME_NUMBER
#define SAME_CONDITION SAME_NUMBER
#define SAME_ROLE SAME_NUMBER
#define SAME_NAME(member) same_text(a->member, b->member)
#define SAME_NAMES SAME_NAME
#define SAME_LONG_TEXT SAME_NAME
#define SAME_MEMBERS(member) SAME_NUMBER(member##_n)
#define SAME_FUNCTIONS SAME_MEMBERS

static void same_function(const struct zmqnet_function_status *a,
                          const struct zmqnet_function_status *b)
{
    ZN_FUNCTION_FIELDS(SAME)
}

static void same_member(const struct zmqnet_raft_member *a, const struct zmqnet_raft_member *b)
{
    ZN_MEMBER_FIELDS(SAME)
}

static void same_log(const struct zmqnet_raft_status *a, const struct zmqnet_raft_status *b)
{
    ZN_LOG_FIELDS(SAME)
    for (size_t i = 0; i < a->members_n; i++)
        same_member(&a->members[i], &b->members[i]);
    for (size_t i = 0; i < a->functions_n; i++)
        same_function(&a->functions[i], &b->functions[i]);
}

static void same_status(const zmqnet_status *a, const zmqnet_status *b)
{
    assert(!a == !b);
    if (!a)
        return;
    same_text(a->name, b->name);
    assert(a->incarnation == b->incarnation && a->uptime_us == b->uptime_us);
    assert(a->peers_hash == b->peers_hash && a->keys_hash == b->keys_hash);
    same_text(a->unlisted, b->unlisted);
    assert(a->cluster_problem_code == b->cluster_problem_code);
    assert(a->cluster_condition == b->cluster_condition);
    assert(a->cluster_condition_s == b->cluster_condition_s);
    same_text(a->cluster_problem, b->cluster_problem);
    assert(a->peers_n == b->peers_n && a->counters_n == b->counters_n);
    for (size_t i = 0; i < a->peers_n; i++)
        same_peer(&a->peers[i], &b->peers[i]);
    for (size_t i = 0; i < a->counters_n; i++) {
        same_text(a->counters[i].name, b->counters[i].name);
        assert(a->counters[i].value == b->counters[i].value);
    }
    assert(a->logs_n == b->logs_n && a->heard_n == b->heard_n);
    for (size_t i = 0; i < a->logs_n; i++)
        same_log(&a->logs[i], &b->logs[i]);
    for (size_t i = 0; i < a->heard_n; i++) {
        same_text(a->heard[i].name, b->heard[i].name);
        assert(a->heard[i].age_us == b->heard[i].age_us);
        same_connections(a->heard[i].connections, b->heard[i].connections, a->peers_n);
    }
    assert(a->steps_n == b->steps_n && a->steps_age_us == b->steps_age_us);
    for (size_t i = 0; i < a->steps_n; i++) {
        const struct zmqnet_step *x = &a->steps[i], *y = &b->steps[i];
        assert(x->kind == y->kind && x->peer == y->peer && x->age_us == y->age_us);
        assert(x->took_us == y->took_us && x->outcome == y->outcome);
        assert(x->cause == y->cause && x->code == y->code);
    }
}

void same_msg(const struct zn_msg *a, const struct zn_msg *b)
{
    assert(a->type == b->type && a->kind == b->kind);
    same_text(a->sender, b->sender);
    same_text(a->target, b->target);
    same_blob(a->body, b->body);
    assert(a->id.origin == b->id.origin && a->id.seq == b->id.seq);
    assert(a->to_incarnation == b->to_incarnation);
    assert(a->budget_ms == b->budget_ms && a->quorum == b->quorum);
    assert(a->low_watermark == b->low_watermark && a->idempotent == b->idempotent &&
           a->code == b->code);
    assert(a->need == b->need && a->have == b->have && a->incarnation == b->incarnation);
    assert(a->version == b->version && a->peers_hash == b->peers_hash);
    assert(a->secret == b->secret && a->secret_heard == b->secret_heard);
    assert(a->attempts == b->attempts && a->body_bytes == b->body_bytes);
    assert(a->channel == b->channel);
    assert(a->mesh_hash == b->mesh_hash && a->reload == b->reload);
    assert(a->abilities == b->abilities && a->closing == b->closing);
    assert(a->owner == b->owner && a->key == b->key && a->rerun == b->rerun);
    assert(a->interim == b->interim);
    assert(a->connections_n == b->connections_n && a->names_hash == b->names_hash);
    same_connections(a->connections, b->connections, a->connections_n);
    assert(a->deliveries_n == b->deliveries_n);
    for (size_t i = 0; i < a->deliveries_n; i++)
        same_delivery(&a->deliveries[i], &b->deliveries[i]);
    same_status(a->status, b->status);
}

static uint8_t *encoded(const struct zn_msg *msg, size_t *n)
{
    uint8_t *bytes = malloc(zn_wire_size_max(msg));
    assert(bytes);
    *n = zn_wire_write(msg, bytes);
    return bytes;
}

uint8_t *there_and_back(const struct zn_msg *msg, struct zn_decoder *d, size_t *n)
{
    struct zn_msg back;
    size_t again_n;
    uint8_t *bytes = encoded(msg, n);
    enum zn_refusal error = zn_wire_read(d, bytes, *n, &back);
    if (*n == 0) {
        assert(error == ZN_REFUSED_empty_message);
        free(bytes);
        return NULL;
    }
    assert(error == ZN_REFUSED_NOT);
    same_msg(msg, &back);
    uint8_t *again = encoded(&back, &again_n);
    assert(again_n == *n && memcmp(bytes, again, *n) == 0);
    free(again);
    zn_blob_drop(&back.body);
    return bytes;
}
