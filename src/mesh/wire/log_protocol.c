/* SPDX-License-Identifier: MIT */
#include "mesh/wire/log_protocol.h"

#include <assert.h>
#include <string.h>

#include "base/names.h"
#include "mesh/wire/protobuf.h"

#define FIELD_BYTES_MAX (2 + ZN_VARINT_BYTES_MAX) /* a tag, and a number or a length */

#define VARINT(field) ZN_PROTO_TAG(field, ZN_PROTO_VARINT)
#define FIXED64(field) ZN_PROTO_TAG(field, ZN_PROTO_FIXED64)
#define BYTES(field) ZN_PROTO_TAG(field, ZN_PROTO_BYTES)

/* A reader needs a span that is not NULL. */
static struct zn_span span_of(const void *message, size_t bytes)
{
    const uint8_t *at = bytes > 0 ? message : (const void *)"";
    return (struct zn_span){at, at + bytes};
}

static void take_bytes(struct zn_span *in, const void **data, size_t *bytes)
{
    const struct zn_span value = zn_proto_take_bytes(in);
    *bytes = zn_span_bytes(value);
    *data = *bytes > 0 ? value.at : NULL;
}

/* These two fail as a malformed field does. */
static void take_name(struct zn_span *in, char name[ZN_NAME_MAX + 1])
{
    const struct zn_span value = zn_proto_take_bytes(in);
    if (!zn_name_copy(name, value.at, zn_span_bytes(value)))
        *in = (struct zn_span){0};
}

static uint32_t take_at_most(struct zn_span *in, uint32_t most)
{
    uint64_t value = zn_proto_take_number(in);
    if (value <= most)
        return (uint32_t)value;
    *in = (struct zn_span){0};
    return 0;
}

/* ---- batches ---- */

enum { LIST_ELEMENT = 1 };
enum {
    RESULT_POSITION = 1,
    RESULT_STATUS,
    RESULT_INDEX,
    RESULT_CODE,
    RESULT_EXPIRED,
    RESULT_REPLY
};

size_t zn_log_body_encode(const void *body, size_t body_bytes, uint8_t *to)
{
    struct zn_out out = {to};
    zn_proto_put_tag(&out, LIST_ELEMENT, ZN_PROTO_BYTES);
    zn_proto_put_varint(&out, body_bytes);
    if (body_bytes > 0)
        memcpy(out.at, body, body_bytes);
    return (size_t)(out.at - to) + body_bytes;
}

size_t zn_log_result_encode(uint32_t position, const struct zn_log_response *result, uint8_t *to)
{
    struct zn_out out = {to};
    uint8_t *fields = zn_proto_put_begin(&out, LIST_ELEMENT);
    zn_proto_put_number(&out, RESULT_POSITION, position);
    zn_proto_put_sint32(&out, RESULT_STATUS, result->status);
    zn_proto_put_number(&out, RESULT_INDEX, result->index);
    zn_proto_put_number(&out, RESULT_CODE, (uint64_t)result->code);
    zn_proto_put_number(&out, RESULT_EXPIRED, result->is_expired);
    zn_proto_put_bytes(&out, RESULT_REPLY, result->reply, result->reply_bytes);
    zn_proto_put_end(&out, fields);
    return (size_t)(out.at - to);
}

bool zn_log_take_body(struct zn_log_list *batch, const void **body, size_t *body_bytes)
{
    struct zn_span in = span_of(batch->data, batch->bytes);
    if (zn_proto_take_varint(&in, ZN_TAG_BYTES_MAX) != BYTES(LIST_ELEMENT))
        return false;
    take_bytes(&in, body, body_bytes);
    if (!in.at)
        return false;
    *batch = (struct zn_log_list){in.at, zn_span_bytes(in)};
    return true;
}

bool zn_log_take_result(struct zn_log_list *results, uint32_t *position,
                        struct zn_log_response *result)
{
    const void *fields;
    size_t bytes;
    if (!zn_log_take_body(results, &fields, &bytes))
        return false;
    *position = 0;
    *result = (struct zn_log_response){.operation = ZN_LOG_APPEND};
    struct zn_span in = span_of(fields, bytes);
    while (in.at != in.end) {
        uint64_t tag = zn_proto_take_varint(&in, ZN_TAG_BYTES_MAX);
        switch (tag) {
        case VARINT(RESULT_POSITION):
            *position = take_at_most(&in, ZN_BATCH_APPENDS_MAX - 1);
            break;
        case VARINT(RESULT_STATUS): result->status = zn_proto_take_sint32(&in); break;
        case VARINT(RESULT_INDEX): result->index = zn_proto_take_number(&in); break;
        case VARINT(RESULT_CODE): result->code = (int)take_at_most(&in, ZMQNET_CODE_MAX); break;
        case VARINT(RESULT_EXPIRED): result->is_expired = zn_proto_take_number(&in) != 0; break;
        case BYTES(RESULT_REPLY): take_bytes(&in, &result->reply, &result->reply_bytes); break;
        default: in = zn_proto_skip(in, tag);
        }
    }
    if (!in.at)
        return false;
    return result->is_expired ? result->status == ZMQNET_EUNKNOWN : zn_log_is_done(result->status);
}

/* Fails as a malformed field does. */
static void take_batch(struct zn_span *in, struct zn_log_request *request)
{
    bool is_repeated = request->batch_n > 0;
    take_bytes(in, &request->batch.data, &request->batch.bytes);
    struct zn_log_list rest = request->batch;
    const void *body;
    size_t body_bytes;
    while (request->batch_n < ZN_BATCH_APPENDS_MAX && zn_log_take_body(&rest, &body, &body_bytes))
        request->batch_n++;
    if (is_repeated || request->batch_n == 0 || rest.bytes > 0)
        *in = (struct zn_span){0};
}

/* ---- requests ---- */

enum {
    REQUEST_OPERATION = 1,
    REQUEST_LOG,
    REQUEST_TIMEOUT_MS,
    REQUEST_LEADER_WAIT_MS,
    REQUEST_SINCE,
    REQUEST_SEQ,
    REQUEST_ORIGIN,
    REQUEST_FOR_CLIENT,
    REQUEST_INDEX,
    REQUEST_LAST_INDEX,
    REQUEST_OFFSET,
    REQUEST_BODY,
    REQUEST_OWNER,
    REQUEST_KEY,
    REQUEST_BACKUP_ID,
    REQUEST_CONFIRMED_FIRST,
    REQUEST_CONFIRMED_LAST,
    REQUEST_BATCH,
    REQUEST_KNOWN_HASH,
    REQUEST_INTERIM,
    REQUEST_RESPONSE_MAX,
    REQUEST_LOG_ID,
    REQUEST_GENERATION,
    REQUEST_AUTHORITY,
    REQUEST_COUNTS_CRASHES,
    REQUEST_FIELDS = REQUEST_COUNTS_CRASHES,
};

static_assert(REQUEST_FIELDS * FIELD_BYTES_MAX + ZN_NAME_MAX <= ZN_LOG_REQUEST_HEAD_BYTES,
              "callers encode into so many bytes");

void zn_log_request_set_name(struct zn_log_request *request, const char *name)
{
    request->has_name = name != NULL;
    if (!name)
        return;
    assert(strlen(name) <= ZN_NAME_MAX);
    memcpy(request->name, name, strlen(name) + 1);
}

size_t zn_log_request_bytes_max(const struct zn_log_request *request)
{
    return REQUEST_FIELDS * FIELD_BYTES_MAX + ZN_NAME_MAX + request->body_bytes +
           request->batch.bytes;
}

size_t zn_log_request_encode(const struct zn_log_request *request, uint8_t *to)
{
    struct zn_out out = {to};
    zn_proto_put_number(&out, REQUEST_OPERATION, request->operation);
    if (request->has_name && request->name[0] == '\0') { /* present, though empty */
        zn_proto_put_tag(&out, REQUEST_LOG, ZN_PROTO_BYTES);
        zn_proto_put_varint(&out, 0);
    } else if (request->has_name) {
        zn_proto_put_bytes(&out, REQUEST_LOG, request->name, strlen(request->name));
    }
    zn_proto_put_number(&out, REQUEST_TIMEOUT_MS, request->timeout_ms);
    zn_proto_put_number(&out, REQUEST_LEADER_WAIT_MS, request->leader_wait_ms);
    zn_proto_put_number(&out, REQUEST_SINCE, request->since);
    zn_proto_put_number(&out, REQUEST_SEQ, request->id.seq);
    zn_proto_put_fixed64(&out, REQUEST_ORIGIN, request->id.origin);
    zn_proto_put_number(&out, REQUEST_FOR_CLIENT, request->is_for_client);
    zn_proto_put_number(&out, REQUEST_INDEX, request->index);
    zn_proto_put_number(&out, REQUEST_LAST_INDEX, request->last_index);
    zn_proto_put_number(&out, REQUEST_OFFSET, request->offset);
    zn_proto_put_bytes(&out, REQUEST_BODY, request->body, request->body_bytes);
    zn_proto_put_fixed64(&out, REQUEST_OWNER, request->caller.owner);
    zn_proto_put_fixed64(&out, REQUEST_KEY, request->caller.key);
    zn_proto_put_number(&out, REQUEST_BACKUP_ID, request->backup_id);
    zn_proto_put_number(&out, REQUEST_CONFIRMED_FIRST, request->confirmed.first);
    zn_proto_put_number(&out, REQUEST_CONFIRMED_LAST, request->confirmed.last);
    zn_proto_put_bytes(&out, REQUEST_BATCH, request->batch.data, request->batch.bytes);
    zn_proto_put_fixed64(&out, REQUEST_KNOWN_HASH, request->known_hash);
    zn_proto_put_number(&out, REQUEST_INTERIM, request->wants_interim);
    zn_proto_put_number(&out, REQUEST_RESPONSE_MAX, request->response_max);
    zn_proto_put_fixed64(&out, REQUEST_LOG_ID, request->log_id);
    zn_proto_put_number(&out, REQUEST_GENERATION, request->generation);
    zn_proto_put_number(&out, REQUEST_AUTHORITY, request->authority);
    zn_proto_put_number(&out, REQUEST_COUNTS_CRASHES, request->counts_crashes);
    return (size_t)(out.at - to);
}

static void take_request_field(struct zn_span *in, struct zn_log_request *r)
{
    uint64_t tag = zn_proto_take_varint(in, ZN_TAG_BYTES_MAX);
    switch (tag) {
    case VARINT(REQUEST_OPERATION): r->operation = take_at_most(in, ZN_LOG_POSITION); break;
    case BYTES(REQUEST_LOG):
        r->has_name = true;
        take_name(in, r->name);
        break;
    case VARINT(REQUEST_TIMEOUT_MS): r->timeout_ms = take_at_most(in, ZMQNET_TIMEOUT_MAX_MS); break;
    case VARINT(REQUEST_LEADER_WAIT_MS): r->leader_wait_ms = take_at_most(in, UINT32_MAX); break;
    case VARINT(REQUEST_SINCE): r->since = zn_proto_take_number(in); break;
    case VARINT(REQUEST_SEQ): r->id.seq = zn_proto_take_number(in); break;
    case FIXED64(REQUEST_ORIGIN): r->id.origin = zn_proto_take_fixed64(in); break;
    case VARINT(REQUEST_FOR_CLIENT): r->is_for_client = zn_proto_take_number(in) != 0; break;
    case VARINT(REQUEST_INDEX): r->index = zn_proto_take_number(in); break;
    case VARINT(REQUEST_LAST_INDEX): r->last_index = zn_proto_take_number(in); break;
    case VARINT(REQUEST_OFFSET): r->offset = zn_proto_take_number(in); break;
    case VARINT(REQUEST_BACKUP_ID): r->backup_id = zn_proto_take_number(in); break;
    case VARINT(REQUEST_CONFIRMED_FIRST): r->confirmed.first = zn_proto_take_number(in); break;
    case VARINT(REQUEST_CONFIRMED_LAST): r->confirmed.last = zn_proto_take_number(in); break;
    case BYTES(REQUEST_BODY): take_bytes(in, &r->body, &r->body_bytes); break;
    case BYTES(REQUEST_BATCH): take_batch(in, r); break;
    case FIXED64(REQUEST_OWNER): r->caller.owner = zn_proto_take_fixed64(in); break;
    case FIXED64(REQUEST_KEY): r->caller.key = zn_proto_take_fixed64(in); break;
    case FIXED64(REQUEST_KNOWN_HASH): r->known_hash = zn_proto_take_fixed64(in); break;
    case VARINT(REQUEST_INTERIM): r->wants_interim = zn_proto_take_number(in) != 0; break;
    case VARINT(REQUEST_RESPONSE_MAX): r->response_max = take_at_most(in, UINT32_MAX); break;
    case FIXED64(REQUEST_LOG_ID): r->log_id = zn_proto_take_fixed64(in); break;
    case VARINT(REQUEST_GENERATION): r->generation = zn_proto_take_number(in); break;
    case VARINT(REQUEST_AUTHORITY): r->authority = take_at_most(in, ZMQNET_AUTHORITY_TIMER); break;
    case VARINT(REQUEST_COUNTS_CRASHES): r->counts_crashes = zn_proto_take_number(in) != 0; break;
    default: *in = zn_proto_skip(*in, tag);
    }
}

bool zn_log_request_decode(const void *message, size_t bytes, struct zn_log_request *request)
{
    *request = (struct zn_log_request){0};
    struct zn_span in = span_of(message, bytes);
    while (in.at != in.end)
        take_request_field(&in, request);
    if (!in.at || request->operation == ZN_LOG_NONE)
        return false;
    if (request->leader_wait_ms > request->timeout_ms)
        request->leader_wait_ms = request->timeout_ms;
    if (request->operation == ZN_LOG_APPEND && request->since == 0)
        return false;
    if (request->batch_n > 0 && (request->operation != ZN_LOG_APPEND || request->body_bytes > 0))
        return false;
    return request->operation > ZN_LOG_READ_INDEX || request->timeout_ms > 0;
}

/* ---- responses ---- */

enum {
    RESPONSE_OPERATION = 1,
    RESPONSE_STATUS,
    RESPONSE_TEXT,
    RESPONSE_INDEX,
    RESPONSE_CODE,
    RESPONSE_LEADER,
    RESPONSE_RETRY,
    RESPONSE_HOLDS,
    RESPONSE_LOG_ID,
    RESPONSE_TERM,
    RESPONSE_ORIGIN,
    RESPONSE_SEQ,
    RESPONSE_ENTRY_BYTES,
    RESPONSE_ENTRY,
    RESPONSE_HAS_RESULT,
    RESPONSE_REPLY_BYTES,
    RESPONSE_REPLY_HASH,
    RESPONSE_REPLY,
    RESPONSE_EXPIRED,
    RESPONSE_RESULTS,
    RESPONSE_MAYBE_APPLIED,
    RESPONSE_HASH,
    RESPONSE_CRASHED,
    RESPONSE_ALSO_CRASHED,
    RESPONSE_RUNNING,
    RESPONSE_FENCED,
    RESPONSE_FIELDS = RESPONSE_FENCED,
};

static size_t sent_text_bytes(const struct zn_log_response *response)
{
    return response->text_bytes < ZN_LOG_TEXT_MAX ? response->text_bytes : ZN_LOG_TEXT_MAX;
}

size_t zn_log_response_bytes_max(const struct zn_log_response *response)
{
    return RESPONSE_FIELDS * FIELD_BYTES_MAX + ZN_NAME_MAX + sent_text_bytes(response) +
           response->entry.beginning_bytes + response->reply_bytes + response->results.bytes;
}

size_t zn_log_response_encode(const struct zn_log_response *response, uint8_t *to)
{
    const struct zn_log_entry *entry = &response->entry;
    struct zn_out out = {to};
    assert(response->status <= 0 && response->code >= 0);
    zn_proto_put_number(&out, RESPONSE_OPERATION, response->operation);
    zn_proto_put_sint32(&out, RESPONSE_STATUS, response->status);
    zn_proto_put_bytes(&out, RESPONSE_TEXT, response->text, sent_text_bytes(response));
    zn_proto_put_number(&out, RESPONSE_INDEX, response->index);
    zn_proto_put_number(&out, RESPONSE_CODE, (uint64_t)response->code);
    zn_proto_put_bytes(&out, RESPONSE_LEADER, response->leader, strlen(response->leader));
    zn_proto_put_number(&out, RESPONSE_RETRY, response->may_retry);
    zn_proto_put_number(&out, RESPONSE_HOLDS, response->holds);
    zn_proto_put_fixed64(&out, RESPONSE_LOG_ID, response->log_id);
    zn_proto_put_number(&out, RESPONSE_TERM, response->term);
    zn_proto_put_fixed64(&out, RESPONSE_ORIGIN, entry->id.origin);
    zn_proto_put_number(&out, RESPONSE_SEQ, entry->id.seq);
    zn_proto_put_number(&out, RESPONSE_ENTRY_BYTES, entry->bytes);
    zn_proto_put_bytes(&out, RESPONSE_ENTRY, entry->beginning, entry->beginning_bytes);
    zn_proto_put_number(&out, RESPONSE_HAS_RESULT, entry->has_result);
    zn_proto_put_number(&out, RESPONSE_REPLY_BYTES, entry->reply_bytes);
    zn_proto_put_fixed64(&out, RESPONSE_REPLY_HASH, entry->reply_hash);
    zn_proto_put_bytes(&out, RESPONSE_REPLY, response->reply, response->reply_bytes);
    zn_proto_put_number(&out, RESPONSE_EXPIRED, response->is_expired);
    zn_proto_put_bytes(&out, RESPONSE_RESULTS, response->results.data, response->results.bytes);
    zn_proto_put_fixed64(&out, RESPONSE_MAYBE_APPLIED, response->maybe_applied);
    zn_proto_put_fixed64(&out, RESPONSE_HASH, response->hash);
    zn_proto_put_fixed64(&out, RESPONSE_CRASHED, response->crashed.processes[0]);
    zn_proto_put_fixed64(&out, RESPONSE_ALSO_CRASHED, response->crashed.processes[1]);
    zn_proto_put_number(&out, RESPONSE_RUNNING, response->is_running);
    zn_proto_put_number(&out, RESPONSE_FENCED, response->is_fenced);
    return (size_t)(out.at - to);
}

static void take_response_field(struct zn_span *in, struct zn_log_response *r)
{
    struct zn_log_entry *entry = &r->entry;
    const void *text;
    uint64_t tag = zn_proto_take_varint(in, ZN_TAG_BYTES_MAX);
    switch (tag) {
    case VARINT(RESPONSE_OPERATION): r->operation = take_at_most(in, ZN_LOG_POSITION); break;
    case VARINT(RESPONSE_STATUS): r->status = zn_proto_take_sint32(in); break;
    case BYTES(RESPONSE_TEXT):
        take_bytes(in, &text, &r->text_bytes);
        r->text = text;
        break;
    case VARINT(RESPONSE_INDEX): r->index = zn_proto_take_number(in); break;
    case VARINT(RESPONSE_CODE): r->code = (int)take_at_most(in, ZMQNET_CODE_MAX); break;
    case BYTES(RESPONSE_LEADER): take_name(in, r->leader); break;
    case VARINT(RESPONSE_RETRY): r->may_retry = zn_proto_take_number(in) != 0; break;
    case VARINT(RESPONSE_HOLDS): r->holds = take_at_most(in, ZN_LOG_HOLDS_STOPPED_STATE); break;
    case FIXED64(RESPONSE_LOG_ID): r->log_id = zn_proto_take_fixed64(in); break;
    case VARINT(RESPONSE_TERM): r->term = zn_proto_take_number(in); break;
    case FIXED64(RESPONSE_ORIGIN): entry->id.origin = zn_proto_take_fixed64(in); break;
    case VARINT(RESPONSE_SEQ): entry->id.seq = zn_proto_take_number(in); break;
    case VARINT(RESPONSE_ENTRY_BYTES): entry->bytes = zn_proto_take_number(in); break;
    case BYTES(RESPONSE_ENTRY): take_bytes(in, &entry->beginning, &entry->beginning_bytes); break;
    case VARINT(RESPONSE_HAS_RESULT): entry->has_result = zn_proto_take_number(in) != 0; break;
    case VARINT(RESPONSE_REPLY_BYTES): entry->reply_bytes = zn_proto_take_number(in); break;
    case FIXED64(RESPONSE_REPLY_HASH): entry->reply_hash = zn_proto_take_fixed64(in); break;
    case BYTES(RESPONSE_REPLY): take_bytes(in, &r->reply, &r->reply_bytes); break;
    case VARINT(RESPONSE_EXPIRED): r->is_expired = zn_proto_take_number(in) != 0; break;
    case BYTES(RESPONSE_RESULTS): take_bytes(in, &r->results.data, &r->results.bytes); break;
    case FIXED64(RESPONSE_MAYBE_APPLIED): r->maybe_applied = zn_proto_take_fixed64(in); break;
    case FIXED64(RESPONSE_HASH): r->hash = zn_proto_take_fixed64(in); break;
    case FIXED64(RESPONSE_CRASHED): r->crashed.processes[0] = zn_proto_take_fixed64(in); break;
    case FIXED64(RESPONSE_ALSO_CRASHED): r->crashed.processes[1] = zn_proto_take_fixed64(in); break;
    case VARINT(RESPONSE_FENCED): r->is_fenced = zn_proto_take_number(in) != 0; break;
    case VARINT(RESPONSE_RUNNING): r->is_running = zn_proto_take_number(in) != 0; break;
    default: *in = zn_proto_skip(*in, tag);
    }
}

bool zn_log_response_decode(const void *message, size_t bytes, struct zn_log_response *response)
{
    *response = (struct zn_log_response){0};
    struct zn_span in = span_of(message, bytes);
    while (in.at != in.end)
        take_response_field(&in, response);
    return in.at != NULL && response->status <= 0;
}

/* ---- receipts ---- */

bool zn_log_is_shed(const struct zmqnet_delivery *answer)
{
    struct zn_log_response response;
    return answer->code == ZN_LOG_REFUSED &&
           zn_log_response_decode(answer->reply, answer->reply_bytes, &response) &&
           response.status == ZMQNET_EFULL;
}

bool zn_log_is_lasting(const struct zmqnet_delivery *answer)
{
    struct zn_log_response response;
    if (!zn_log_response_decode(answer->reply, answer->reply_bytes, &response))
        return false;
    if (answer->code == ZN_LOG_REFUSED)
        return response.status == ZMQNET_ENOLOG;
    return answer->code == ZMQNET_CODE_TRY_ANOTHER &&
           (response.status == ZMQNET_EDIVERGED || response.status == ZMQNET_ECONFLICT ||
            (response.status == ZMQNET_ECLUSTER && response.text_bytes > 0));
}

static int status_of_answer(const struct zmqnet_delivery *answer, enum zn_log_operation operation,
                            struct zn_log_response *response)
{
    if (!zn_log_response_decode(answer->reply, answer->reply_bytes, response))
        *response = (struct zn_log_response){0};
    if (answer->code == 0 && response->operation == operation)
        return response->status;
    if (answer->code == 0 || answer->code == ZMQNET_CODE_MAYBE_DONE)
        return ZMQNET_EUNKNOWN; /* the first: its reply was dropped, or is none of ours */
    if (!zn_log_is_done(response->status))
        return response->status;
    if (answer->code == ZMQNET_CODE_TRY_ANOTHER)
        return ZMQNET_ENOLEADER;
    return answer->code == ZMQNET_CODE_MAX ? ZMQNET_ENOLOG : ZMQNET_EPROTO;
}

struct zn_log_response zn_log_response_of(const zmqnet_receipt *receipt,
                                          enum zn_log_operation operation)
{
    struct zn_log_response response = {0};
    int status = receipt->status == 0 ? ZMQNET_EUNKNOWN : receipt->status;
    bool may_have_run = status == ZMQNET_ENOMEM; /* there is none for the deliveries */
    bool is_answered = receipt->status == 0 || receipt->status == ZMQNET_EREFUSED;
    if (is_answered && receipt->deliveries_n == 1) {
        status = status_of_answer(receipt->deliveries, operation, &response);
        /* A replica that had the message earlier may have given it to a leader. */
        may_have_run = receipt->deliveries->cause == ZMQNET_CAUSE_EARLIER;
        response.is_shed = zn_log_is_shed(receipt->deliveries);
    }
    bool had_no_room =
        receipt->cause == ZMQNET_CAUSE_PEER_FULL || receipt->cause == ZMQNET_CAUSE_NO_TURN;
    if (status == ZMQNET_ENEVERSENT && had_no_room && operation <= ZN_LOG_QUERY)
        status = ZMQNET_EFULL;
    if (operation == ZN_LOG_APPEND && may_have_run && !zn_log_is_done(status))
        status = ZMQNET_EUNKNOWN;
    response.operation = operation;
    response.status = status;
    return response;
}
