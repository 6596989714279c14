/* SPDX-License-Identifier: MIT */
/*
 * What a replicated log reads besides Raft's messages. The first byte chooses: 0 a message from the
 * driver of another replica, 1 a client's request, 2 a replica's response.
 *
 * What can be decoded stays within the input, and means the same when it is encoded again.
 */
#include "fuzz.h"

#include "base/limits.h"
#include "log/protocols/message.h"
#include "mesh/wire/limits.h"
#include "mesh/wire/log_protocol.h"

/* To be freed. */
static uint8_t *encode(const struct zn_protocol_message *m)
{
    uint8_t *body = malloc(zn_protocol_message_bytes(m) + 1);
    assert(body);
    zn_protocol_message_encode(body, m);
    return body;
}

static void read_message(const uint8_t *data, size_t n)
{
    struct zn_reader in = {data, data + n};
    struct zn_protocol_header header;
    struct zn_protocol_message m;
    struct zn_match matches[ZN_RAFT_MEMBERS_MAX];
    if (!zn_protocol_header_decode(&in, &header))
        return;
    for (struct zn_reader part;
         header.type == ZN_PROTOCOL_MSG_BUNDLE && zn_protocol_bundle_take(&in, &part);) {
        assert(data < part.at && part.at <= part.end && part.end <= data + n);
        read_message(part.at, zn_reader_left(&part));
    }
    if (!zn_protocol_message_decode(in, header.type, &m, matches))
        return;
    size_t bytes = zn_protocol_message_bytes(&m);
    assert(bytes <= (size_t)(in.end - in.at));

    /* Not compared with the input, which may have any nonzero word for `true`. */
    uint8_t *first = encode(&m);
    const struct zn_reader again = {first, first + bytes};
    assert(zn_protocol_message_decode(again, header.type, &m, matches));
    assert(zn_protocol_message_bytes(&m) == bytes);
    uint8_t *second = encode(&m);
    assert(memcmp(first, second, bytes) == 0);
    free(first);
    free(second);
}

static bool is_within(const void *part, size_t bytes, const uint8_t *data, size_t n)
{
    const uint8_t *at = part;
    return bytes == 0 || (at >= data && bytes <= n && (size_t)(at - data) <= n - bytes);
}

static void read_request(const uint8_t *data, size_t n)
{
    struct zn_log_request request, again;
    if (!zn_log_request_decode(data, n, &request))
        return;
    assert(request.operation != ZN_LOG_NONE && request.operation <= ZN_LOG_POSITION);
    assert(request.operation != ZN_LOG_APPEND || request.since != 0);
    assert(request.operation > ZN_LOG_READ_INDEX || request.timeout_ms > 0);
    assert(request.leader_wait_ms <= request.timeout_ms);
    assert(request.timeout_ms <= ZMQNET_TIMEOUT_MAX_MS);
    assert(is_within(request.body, request.body_bytes, data, n));
    struct zn_log_list rest = request.batch;
    uint32_t bodies_n = 0;
    for (; zn_log_take_body(&rest, &again.body, &again.body_bytes); bodies_n++)
        assert(is_within(again.body, again.body_bytes, data, n));
    assert(bodies_n == request.batch_n && bodies_n <= ZN_BATCH_APPENDS_MAX);

    uint8_t *first = malloc(zn_log_request_bytes_max(&request));
    uint8_t *second = malloc(zn_log_request_bytes_max(&request));
    assert(first && second);
    size_t bytes = zn_log_request_encode(&request, first);
    assert(zn_log_request_decode(first, bytes, &again));
    assert(again.has_name == request.has_name && again.body_bytes == request.body_bytes);
    assert(zn_log_request_encode(&again, second) == bytes && memcmp(first, second, bytes) == 0);
    free(first);
    free(second);
}

static void read_response(const uint8_t *data, size_t n)
{
    struct zn_log_response response, again;
    if (!zn_log_response_decode(data, n, &response))
        return;
    assert(response.status <= 0 && response.code >= 0 && response.code <= ZMQNET_CODE_MAX);
    assert(response.holds <= ZN_LOG_HOLDS_STOPPED_STATE);
    assert(is_within(response.text, response.text_bytes, data, n));
    assert(is_within(response.reply, response.reply_bytes, data, n));
    assert(is_within(response.entry.beginning, response.entry.beginning_bytes, data, n));
    struct zn_log_list rest = response.results;
    for (uint32_t position; zn_log_take_result(&rest, &position, &again);) {
        assert(position < ZN_BATCH_APPENDS_MAX && again.status <= 0 && again.code >= 0);
        assert(is_within(again.reply, again.reply_bytes, data, n));
    }

    uint8_t *first = malloc(zn_log_response_bytes_max(&response));
    uint8_t *second = malloc(zn_log_response_bytes_max(&response));
    assert(first && second);
    size_t bytes = zn_log_response_encode(&response, first);
    assert(zn_log_response_decode(first, bytes, &again));
    assert(again.status == response.status && again.reply_bytes == response.reply_bytes);
    assert(zn_log_response_encode(&again, second) == bytes && memcmp(first, second, bytes) == 0);
    free(first);
    free(second);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    if (n == 0)
        return 0;
    switch (data[0] % 3) {
    case 0: read_message(data + 1, n - 1); break;
    case 1: read_request(data + 1, n - 1); break;
    case 2: read_response(data + 1, n - 1); break;
    }
    return 0;
}
