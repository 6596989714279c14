/* SPDX-License-Identifier: MIT */
/*
 * What a replicated log reads besides Raft's messages. The first byte chooses: 0 a message from the
 * driver of another replica, 1 a client's request, 2 a replica's reply.
 *
 * What can be decoded stays within the input, and means the same when it is encoded again.
 */
#include "fuzz.h"

#include "cluster/message.h"
#include "wire/log_protocol.h"

/* To be freed. */
static uint8_t *encode(const struct zn_cluster_message *m)
{
    uint8_t *body = malloc(zn_cluster_message_bytes(m) + 1);
    assert(body);
    zn_cluster_message_encode(body, m);
    return body;
}

static void read_message(const uint8_t *data, size_t n)
{
    struct zn_reader in = {data, data + n};
    struct zn_cluster_header header;
    struct zn_cluster_message m;
    struct zn_match matches[ZN_RAFT_MEMBERS_MAX];
    if (!zn_cluster_header_decode(&in, &header))
        return;
    if (!zn_cluster_message_decode(in, header.type, &m, matches))
        return;
    size_t bytes = zn_cluster_message_bytes(&m);
    assert(bytes <= (size_t)(in.end - in.at));

    /* Not compared with the input, which may have any nonzero word for `true`. */
    uint8_t *first = encode(&m);
    const struct zn_reader again = {first, first + bytes};
    assert(zn_cluster_message_decode(again, header.type, &m, matches));
    assert(zn_cluster_message_bytes(&m) == bytes);
    uint8_t *second = encode(&m);
    assert(memcmp(first, second, bytes) == 0);
    free(first);
    free(second);
}

static void read_request(const uint8_t *data, size_t n)
{
    struct zmqnet_id id;
    size_t forwarded_bytes = zn_log_forwarded_decode(data, n, &id);
    assert(forwarded_bytes <= n);
    struct zn_log_request request;
    if (!zn_log_request_decode(data + forwarded_bytes, n - forwarded_bytes, &request))
        return;
    if (request.type != ZN_LOG_REQUEST_APPEND && request.type != ZN_LOG_REQUEST_QUERY)
        return;
    assert(request.body_bytes < n);
    assert((const uint8_t *)request.body + request.body_bytes == data + n);
    assert(0 < request.timeout_ms && request.timeout_ms <= ZMQNET_TIMEOUT_MAX_MS);

    char head[ZN_LOG_HEAD_MAX];
    struct zn_log_request again;
    assert(zn_log_request_decode(head, zn_log_request_encode(&request, head), &again));
    assert(again.type == request.type);
    assert(again.since == request.since);
    assert(again.retry_of == request.retry_of);
    assert(again.timeout_ms == request.timeout_ms);
    assert(again.leader_wait_ms == request.leader_wait_ms);
}

static void read_reply(const uint8_t *data, size_t n)
{
    uint64_t index;
    struct zn_log_position position;
    assert(zn_log_refusal_decode(data, n) <= 0);
    if (zn_log_position_decode(data, n, &position))
        assert(position.holds <= ZN_LOG_HOLDS_POSITION);
    size_t head_bytes = zn_log_reply_decode(data, n, &index);
    assert(head_bytes <= n);
    assert(head_bytes == 0 || data[head_bytes - 1] == '\n');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    if (n == 0)
        return 0;
    switch (data[0] % 3) {
    case 0: read_message(data + 1, n - 1); break;
    case 1: read_request(data + 1, n - 1); break;
    case 2: read_reply(data + 1, n - 1); break;
    }
    return 0;
}
