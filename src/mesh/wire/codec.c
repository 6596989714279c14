/* SPDX-License-Identifier: MIT */
/*
 * Messages <-> bytes, by the lists of mesh/wire/schema.h. A decoder is used by one thread.
 *
 * Nothing is allocated for a message but its body, as a blob. The body of a REQUEST or PART, the
 * replies of a receipt and all connections stay in the frame: the handler, or the caller's
 * callback, runs before the next message is read.
 *
 * Reading ends with the first error, and after ZN_MESSAGE_FIELDS_MAX fields, nested and unknown
 * ones included. So the cost of a message is bounded, however many empty deliveries it has.
 */
#include "mesh/wire/codec.h"

#include <assert.h>
#include <stdlib.h>

#include "base/limits.h"
#include "base/parse.h"
#include "mesh/wire/function_quota.h"
#include "mesh/wire/limits.h"
#include "mesh/wire/protobuf.h"
#include "mesh/wire/schema.h"
#include "mesh/wire/status_fields.h"

static_assert(sizeof(struct zmqnet_connection) == 2, "a connection is two bytes, as on the wire");

/* ---- size bounds ---- */

#define NUMBERS_MAX 192 /* bytes of all numbers of a message, each with its tag */

/* The bytes of all strings in a table of mesh/wire/status_fields.h. */
#define STRINGS_MAX(FIELDS) (0 FIELDS(STRING_MAX))
#define STRING_MAX(type, ...) +STRING_MAX_##type
#define STRING_MAX_NAME ZN_NAME_MAX
#define STRING_MAX_NAMES ZN_NAME_LIST_MAX
#define STRING_MAX_LONG_TEXT ZN_SHARDS_MAX
#define STRING_MAX_NUMBER 0
#define STRING_MAX_BOOL 0
#define STRING_MAX_ERRNO 0
#define STRING_MAX_CHANGE 0
#define STRING_MAX_CONDITION 0
#define STRING_MAX_ROLE 0
#define STRING_MAX_MEMBERS 0
#define STRING_MAX_FUNCTIONS 0

/* The numbers of a status take at most twice as much as in memory, each with its tag. */
static size_t status_size_max(const zmqnet_status *s)
{
    size_t members_n = 0;
    size_t functions_n = 0;
    for (size_t i = 0; i < s->logs_n; i++) {
        members_n += s->logs[i].members_n;
        functions_n += s->logs[i].functions_n;
    }
    if (functions_n > ZN_STATUS_FUNCTIONS_MAX)
        functions_n = ZN_STATUS_FUNCTIONS_MAX;
    return 2 * sizeof *s + ZN_NAME_MAX + ZN_NAME_LIST_MAX + STRING_MAX_LONG_TEXT +
           s->logs_n * (2 * sizeof *s->logs + STRINGS_MAX(ZN_LOG_FIELDS)) +
           members_n * (2 * sizeof *s->logs->members + STRINGS_MAX(ZN_MEMBER_FIELDS)) +
           functions_n * (2 * sizeof *s->logs->functions + STRINGS_MAX(ZN_FUNCTION_FIELDS)) +
           s->peers_n * (2 * sizeof *s->peers + ZN_NAME_MAX + ZN_ENDPOINT_MAX) +
           s->counters_n * (2 * sizeof *s->counters + ZN_NAME_MAX) +
           s->heard_n * (2 * sizeof *s->heard + ZN_NAME_MAX + 2 * s->peers_n) +
           s->steps_n * 2 * sizeof *s->steps;
}

size_t zn_wire_size_max(const struct zn_msg *msg)
{
    size_t bytes =
        NUMBERS_MAX + 2 * ZN_NAME_MAX + 2 * msg->connections_n + zn_blob_bytes(msg->body);
    for (size_t i = 0; i < msg->deliveries_n; i++)
        bytes += ZN_DELIVERY_HEAD_MAX + msg->deliveries[i].reply_bytes;
    if (msg->status)
        bytes += status_size_max(msg->status);
    return bytes;
}

/* ---- encoding: a value that decoders would refuse is our own bug, and asserted ---- */

/* NULL is an empty text. */
ZN_PROTO_INLINE void put_text(struct zn_out *o, unsigned field, const char *s, size_t max)
{
    if (!s || !*s)
        return;
    size_t n = strlen(s);
    assert(n <= max);
    zn_proto_put_bytes(o, field, s, n);
}

/* A status has hundreds of fields, and is rare. Inline code for each field would multiply the
 * compile time of this file, so the functions for a status call these instead. */
static __attribute__((noinline)) void put_status_number(struct zn_out *o, unsigned field,
                                                        uint64_t value)
{
    zn_proto_put_number(o, field, value);
}

static __attribute__((noinline)) void put_status_text(struct zn_out *o, unsigned field,
                                                      const char *s, size_t max)
{
    put_text(o, field, s, max);
}

/* Calls `macro` without the columns that a table may have after the member. */
#define WITH_MEMBER(macro, number, member, ...) macro(number, member)

/* Each writes a member of *m to *o. PUT_VARINT and PUT_TEXT are defined below. */
#define PUT(type, ...) WITH_MEMBER(PUT_##type, __VA_ARGS__, );
#define PUT_NUMBER(number, member) PUT_VARINT(o, number, (uint64_t)m->member)
#define PUT_BOOL PUT_NUMBER
#define PUT_ERRNO PUT_NUMBER
#define PUT_CHANGE PUT_NUMBER
#define PUT_CONDITION PUT_NUMBER
#define PUT_ROLE PUT_NUMBER
#define PUT_ENUM(number, member) PUT_VARINT(o, number, (uint64_t)(int32_t)m->member)
#define PUT_PEER(number, member) PUT_VARINT(o, number, (uint64_t)(m->member + 1))
#define PUT_SIGNED(number, member) zn_proto_put_sint32(o, number, m->member)
#define PUT_FIXED64(number, member) zn_proto_put_fixed64(o, number, m->member)
#define PUT_NAME(number, member) PUT_TEXT(o, number, m->member, ZN_NAME_MAX)
#define PUT_NAMES(number, member) PUT_TEXT(o, number, m->member, ZN_NAME_LIST_MAX)
#define PUT_LONG_TEXT(number, member) PUT_TEXT(o, number, m->member, ZN_SHARDS_MAX)
#define PUT_ENDPOINT(number, member) PUT_TEXT(o, number, m->member, ZN_ENDPOINT_MAX)
#define PUT_BODY(number, member)                                                                   \
    zn_proto_put_bytes(o, number, zn_blob_data(m->member), zn_blob_bytes(m->member))
#define PUT_REPLY(number, member) zn_proto_put_bytes(o, number, m->member, m->member##_bytes)
#define PUT_CONNECTIONS(number, member) zn_proto_put_bytes(o, number, m->member, 2 * connections_n)
#define PUT_LIST(number, member) put_##member(o, number, m->member, m->member##_n)
#define PUT_MEMBERS PUT_LIST
#define PUT_FUNCTIONS(number, member) put_functions(o, number, m, quota)
#define PUT_HEARD(number, member) put_heard(o, number, m->member, m->member##_n, m->peers_n)
#define PUT_MESSAGE(number, member) put_##member(o, number, m->member, m->member != NULL)

/* Each writes n nested messages. */
#define PUT_INSIDE(number, FIELDS)                                                                 \
    {                                                                                              \
        uint8_t *fields = zn_proto_put_begin(o, number);                                           \
        FIELDS(PUT)                                                                                \
        zn_proto_put_end(o, fields);                                                               \
    }

#define WRITER(name, type, FIELDS)                                                                 \
    static __attribute__((cold)) void put_##name(struct zn_out *o, unsigned number,                \
                                                 const type *all, size_t n)                        \
    {                                                                                              \
        for (size_t i = 0; i < n; i++) {                                                           \
            const type *m = &all[i];                                                               \
            PUT_INSIDE(number, FIELDS)                                                             \
        }                                                                                          \
    }

#define PUT_VARINT put_status_number
#define PUT_TEXT put_status_text

static void put_heard(struct zn_out *o, unsigned number, const struct zmqnet_heard *all, size_t n,
                      size_t connections_n)
{
    for (size_t i = 0; i < n; i++) {
        const struct zmqnet_heard *m = &all[i];
        PUT_INSIDE(number, ZN_HEARD_FIELDS)
    }
}

WRITER(peers, struct zmqnet_peer_status, ZN_PEER_FIELDS)
WRITER(counters, struct zmqnet_counter, ZN_COUNTER_FIELDS)
WRITER(steps, struct zmqnet_step, ZN_STEP_FIELDS)
WRITER(members, struct zmqnet_raft_member, ZN_MEMBER_FIELDS)

static __attribute__((cold)) void put_functions(struct zn_out *o, unsigned number,
                                                const struct zmqnet_raft_status *log,
                                                struct zn_function_quota *quota)
{
    for (size_t i = 0; i < log->functions_n; i++) {
        struct zmqnet_function_status function = log->functions[i];
        const struct zmqnet_function_status *m = &function;
        if (!zn_function_quota_take(quota, m))
            continue;
        /* The name of stored work may come from an import, and a decoder accepts only UTF-8. */
        if (!zn_utf8_valid(m->name, strlen(m->name)))
            function.name = "?";
        PUT_INSIDE(number, ZN_FUNCTION_FIELDS)
    }
}

static __attribute__((cold)) void put_logs(struct zn_out *o, unsigned number,
                                           const struct zmqnet_raft_status *all, size_t n)
{
    struct zn_function_quota quotas[ZN_RAFT_LOGS_MAX];
    zn_function_quota_share(all, n, quotas);
    for (size_t i = 0; i < n; i++) {
        const struct zmqnet_raft_status *m = &all[i];
        struct zn_function_quota *quota = &quotas[i];
        PUT_INSIDE(number, ZN_LOG_FIELDS)
    }
}

WRITER(status_fields, zmqnet_status, ZN_STATUS_FIELDS)

#undef PUT_VARINT
#undef PUT_TEXT
#define PUT_VARINT zn_proto_put_number
#define PUT_TEXT put_text

/* Passes on a copy of *o, so that the caller can keep *o in a register. */
ZN_PROTO_INLINE void put_status(struct zn_out *o, unsigned number, const zmqnet_status *status,
                                size_t n)
{
    if (n == 0)
        return;
    struct zn_out copy = *o;
    put_status_fields(&copy, number, status, n);
    *o = copy;
}

static void put_deliveries(struct zn_out *o, unsigned number, const struct zmqnet_delivery *all,
                           size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct zmqnet_delivery *m = &all[i];
        if (m->name)
            PUT_INSIDE(number, ZN_DELIVERY_FIELDS)
    }
}

size_t zn_wire_write(const struct zn_msg *m, uint8_t *out)
{
    struct zn_out all = {out};
    struct zn_out *o = &all;
    size_t connections_n = m->connections_n;
    assert((unsigned)m->type <= ZN_ERROR && m->kind < ZN_KINDS && connections_n <= ZN_REPLICAS_MAX);
    ZN_BODY_FIELDS(PUT)
    return (size_t)(o->at - out);
}

size_t zn_wire_begin_body(size_t n, uint8_t *out)
{
    struct zn_out o = {out};
    zn_proto_put_tag(&o, 3, ZN_PROTO_BYTES);
    zn_proto_put_varint(&o, n);
    return (size_t)(o.at - out);
}

/* ---- decoding ---- */

#define MEMBERS_MAX (ZN_RAFT_LOGS_MAX * ZN_RAFT_MEMBERS_MAX) /* of all logs */
/* Enough for all strings of the largest message. */
#define TEXTS_MAX                                                                                  \
    (4 * ZN_REPLICAS_MAX * (ZN_ENDPOINT_MAX + 1) + MEMBERS_MAX * (ZN_NAME_MAX + 1) +               \
     ZN_RAFT_LOGS_MAX * STRINGS_MAX(ZN_LOG_FIELDS) +                                               \
     ZN_STATUS_FUNCTIONS_MAX * (STRINGS_MAX(ZN_FUNCTION_FIELDS) + 2))

/* Unused parts of the arrays are never touched. */
struct zn_decoder {
    zmqnet_status status; /* first: zn_status_copy() */
    size_t body_max;
    /* A body that stays in the frame; one reference is the decoder's. */
    struct zn_blob borrowed;

    /* Of the current message: */
    enum zn_refusal error; /* the first one */
    long fields_left;      /* below 0: decoding has stopped */
    size_t texts_n;
    size_t functions_n;         /* of all logs */
    size_t heard_connections_n; /* of each struct zmqnet_heard */
    struct zn_span body;
    struct zn_msg *msg;
    struct zmqnet_delivery deliveries[ZN_REPLICAS_MAX];
    struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX];
    struct zmqnet_raft_member members[ZN_RAFT_LOGS_MAX][ZN_RAFT_MEMBERS_MAX];
    struct zmqnet_function_status functions[ZN_STATUS_FUNCTIONS_MAX];
    struct zmqnet_peer_status peers[ZN_REPLICAS_MAX];
    struct zmqnet_counter counters[ZN_STATUS_COUNTERS_MAX];
    struct zmqnet_heard heard[ZN_REPLICAS_MAX];
    struct zmqnet_step steps[ZN_STEPS_MAX];
    char texts[TEXTS_MAX];
};

static const struct zn_msg nothing = {.sender = "", .target = ""};

/* Records the first error, and stops decoding. */
static void check(struct zn_decoder *d, bool good, enum zn_refusal error)
{
    if (good || d->error)
        return;
    d->error = error;
    d->fields_left = 0;
}

static const char *take_text(struct zn_decoder *d, struct zn_span text, size_t max)
{
    size_t n = zn_span_bytes(text);
    char *copy = d->texts + d->texts_n;
    if (n == 0)
        return "";
    check(d, n <= max && n < TEXTS_MAX - d->texts_n, ZN_REFUSED_over_limit);
    if (d->error)
        return "";
    unsigned bits = 0; /* bit 7 stays clear if all bytes are ASCII and none is NUL */
    for (size_t i = 0; i < n; i++)
        bits |= text.at[i] | (text.at[i] - 1u);
    memcpy(copy, text.at, n);
    copy[n] = '\0';
    d->texts_n += n + 1;
    check(d, !(bits & 0x80) || (strlen(copy) == n && zn_utf8_valid(copy, n)),
          ZN_REFUSED_bad_protobuf);
    return copy;
}

static const void *take_reply(struct zn_decoder *d, struct zn_span reply, size_t *bytes)
{
    *bytes = zn_span_bytes(reply);
    check(d, *bytes <= d->body_max, ZN_REFUSED_oversize);
    return *bytes > 0 ? reply.at : NULL;
}

static const struct zmqnet_connection *take_connections(struct zn_decoder *d, struct zn_span all,
                                                        size_t *n)
{
    *n = zn_span_bytes(all) / 2;
    check(d, zn_span_bytes(all) % 2 == 0 && *n <= ZN_REPLICAS_MAX, ZN_REFUSED_over_limit);
    return *n > 0 ? (const struct zmqnet_connection *)all.at : NULL;
}

/* The index for the next element of a list. An overflow is an error, and reuses index 0. */
static size_t next_index(struct zn_decoder *d, size_t *n, size_t max)
{
    check(d, *n < max, ZN_REFUSED_over_limit);
    if (*n >= max)
        return 0;
    return (*n)++;
}

/* Takes the tag of the next field. False: there is none, or an error. */
ZN_PROTO_INLINE bool next_field(struct zn_decoder *d, struct zn_span *in, uint64_t *tag)
{
    if (in->at == in->end || --d->fields_left < 0) {
        check(d, in->at, ZN_REFUSED_bad_protobuf);
        check(d, in->at == in->end, ZN_REFUSED_over_limit);
        return false;
    }
    if (*in->at < 0x80)
        *tag = *in->at++;
    else
        *tag = zn_proto_take_varint(in, ZN_TAG_BYTES_MAX);
    return true;
}

/* Skips a field of a later version. A number up to n is known, so its wire type is wrong: an
 * error. */
static struct zn_span skip_unknown(struct zn_span in, uint64_t tag, unsigned n)
{
    return tag >> 3 > n ? zn_proto_skip(in, tag) : (struct zn_span){0};
}

/* Not inline, for the same reason as put_status_number(). */
static __attribute__((noinline)) uint64_t take_status_number(struct zn_span *in)
{
    return zn_proto_take_number(in);
}

static __attribute__((noinline)) struct zn_span take_status_bytes(struct zn_span *in)
{
    return zn_proto_take_bytes(in);
}

/* Each reads a member of *m from `in`. TAKE_NUMBER and TAKE_BYTES are defined below. */
#define READ(type, ...) WITH_MEMBER(READ_##type, __VA_ARGS__, );
#define READ_VARINT(number, member, value)                                                         \
    case ZN_PROTO_TAG(number, ZN_PROTO_VARINT):                                                    \
        m->member = (typeof(m->member))(value);                                                    \
        break
#define READ_BYTES(number, read)                                                                   \
    case ZN_PROTO_TAG(number, ZN_PROTO_BYTES):                                                     \
        read;                                                                                      \
        break
#define READ_NUMBER(number, member) READ_VARINT(number, member, TAKE_NUMBER(&in))
#define READ_BOOL READ_NUMBER
#define READ_ERRNO READ_NUMBER
#define READ_CHANGE READ_NUMBER
#define READ_CONDITION READ_NUMBER
#define READ_ROLE READ_NUMBER
#define READ_ENUM(number, member) READ_VARINT(number, member, TAKE_NUMBER(&in))
#define READ_PEER(number, member) READ_VARINT(number, member, TAKE_NUMBER(&in) - 1)
#define READ_SIGNED(number, member) READ_VARINT(number, member, zn_proto_take_sint32(&in))
#define READ_FIXED64(number, member)                                                               \
    case ZN_PROTO_TAG(number, ZN_PROTO_FIXED64):                                                   \
        m->member = zn_proto_take_fixed64(&in);                                                    \
        break
#define READ_NAME(number, member)                                                                  \
    READ_BYTES(number, m->member = take_text(d, TAKE_BYTES(&in), ZN_NAME_MAX))
#define READ_NAMES(number, member)                                                                 \
    READ_BYTES(number, m->member = take_text(d, TAKE_BYTES(&in), ZN_NAME_LIST_MAX))
#define READ_LONG_TEXT(number, member)                                                             \
    READ_BYTES(number, m->member = take_text(d, TAKE_BYTES(&in), ZN_SHARDS_MAX))
#define READ_ENDPOINT(number, member)                                                              \
    READ_BYTES(number, m->member = take_text(d, TAKE_BYTES(&in), ZN_ENDPOINT_MAX))
#define READ_BODY(number, member) READ_BYTES(number, d->member = zn_proto_take_bytes(&in))
#define READ_REPLY(number, member)                                                                 \
    READ_BYTES(number, m->member = take_reply(d, zn_proto_take_bytes(&in), &m->member##_bytes))
#define READ_CONNECTIONS(number, member)                                                           \
    READ_BYTES(number, m->member = take_connections(d, zn_proto_take_bytes(&in), &connections_n))
#define READ_LIST(number, member) READ_BYTES(number, read_##member(d, zn_proto_take_bytes(&in)))
#define READ_MEMBERS(number, member)                                                               \
    READ_BYTES(number, read_members(d, zn_proto_take_bytes(&in), m))
#define READ_FUNCTIONS(number, member)                                                             \
    READ_BYTES(number, read_functions(d, zn_proto_take_bytes(&in), m))
#define READ_HEARD READ_LIST
#define READ_MESSAGE READ_LIST

#define ONE(...) +1
#define COUNT(FIELDS) (1 FIELDS(ONE)) /* the message itself is a field, too */
static_assert(ZN_MESSAGE_FIELDS_MAX >
                  2 * (COUNT(ZN_BODY_FIELDS) + COUNT(ZN_STATUS_FIELDS) +
                       ZN_REPLICAS_MAX * (COUNT(ZN_DELIVERY_FIELDS) + COUNT(ZN_PEER_FIELDS) +
                                          COUNT(ZN_HEARD_FIELDS)) +
                       ZN_STATUS_COUNTERS_MAX * COUNT(ZN_COUNTER_FIELDS) +
                       ZN_STEPS_MAX * COUNT(ZN_STEP_FIELDS) +
                       ZN_RAFT_LOGS_MAX * COUNT(ZN_LOG_FIELDS) +
                       ZN_STATUS_FUNCTIONS_MAX * COUNT(ZN_FUNCTION_FIELDS) +
                       MEMBERS_MAX * COUNT(ZN_MEMBER_FIELDS)),
              "twice what a message has if it has everything");

#define READ_ALL(FIELDS)                                                                           \
    for (uint64_t tag; next_field(d, &in, &tag);)                                                  \
        switch (tag) {                                                                             \
            FIELDS(READ)                                                                           \
        default: in = skip_unknown(in, tag, 0 FIELDS(ONE));                                        \
        }

#define TAKE_NUMBER take_status_number
#define TAKE_BYTES take_status_bytes

static void read_members(struct zn_decoder *d, struct zn_span in, struct zmqnet_raft_status *log)
{
    struct zmqnet_raft_member *all = d->members[log - d->logs];
    struct zmqnet_raft_member *m = &all[next_index(d, &log->members_n, ZN_RAFT_MEMBERS_MAX)];
    log->members = all;
    *m = (struct zmqnet_raft_member){.name = ""};
    READ_ALL(ZN_MEMBER_FIELDS)
}

/* The rows of one log are adjacent in the shared array, because logs are read one at a time. */
static void read_functions(struct zn_decoder *d, struct zn_span in, struct zmqnet_raft_status *log)
{
    struct zmqnet_function_status *m =
        &d->functions[next_index(d, &d->functions_n, ZN_STATUS_FUNCTIONS_MAX)];
    if (log->functions_n++ == 0)
        log->functions = m;
    *m = (struct zmqnet_function_status){.kind = "", .name = ""};
    READ_ALL(ZN_FUNCTION_FIELDS)
}

/* Reads one element of a list in the status. The variadic arguments are its non-zero defaults. */
#define READER(list, type, max, FIELDS, ...)                                                       \
    static void read_##list(struct zn_decoder *d, struct zn_span in)                               \
    {                                                                                              \
        type *m = &d->list[next_index(d, &d->status.list##_n, max)];                               \
        *m = (type){__VA_ARGS__};                                                                  \
        READ_ALL(FIELDS)                                                                           \
    }

READER(peers, struct zmqnet_peer_status, ZN_REPLICAS_MAX, ZN_PEER_FIELDS, .name = "",
       .endpoint = "")
READER(counters, struct zmqnet_counter, ZN_STATUS_COUNTERS_MAX, ZN_COUNTER_FIELDS, .name = "")
READER(steps, struct zmqnet_step, ZN_STEPS_MAX, ZN_STEP_FIELDS, .peer = -1)

static void read_logs(struct zn_decoder *d, struct zn_span in)
{
    struct zmqnet_raft_status *m = &d->logs[next_index(d, &d->status.logs_n, ZN_RAFT_LOGS_MAX)];
    *m = (struct zmqnet_raft_status){0};
    zn_status_default_strings(m);
    READ_ALL(ZN_LOG_FIELDS)
}

static void read_heard(struct zn_decoder *d, struct zn_span in)
{
    struct zmqnet_heard *m = &d->heard[next_index(d, &d->status.heard_n, ZN_REPLICAS_MAX)];
    size_t connections_n = 0;
    *m = (struct zmqnet_heard){.name = ""};
    READ_ALL(ZN_HEARD_FIELDS)
    check(d, d->status.heard_n == 1 || connections_n == d->heard_connections_n,
          ZN_REFUSED_over_limit);
    d->heard_connections_n = connections_n;
}

/* The lists of a repeated status add up; of other fields the last counts. */
static __attribute__((cold, noinline)) void read_status(struct zn_decoder *d, struct zn_span in)
{
    zmqnet_status *m = &d->status;
    if (!d->msg->status)
        *m = (zmqnet_status){.name = "",
                             .unlisted = "",
                             .cluster_problem = "",
                             .peers = d->peers,
                             .counters = d->counters,
                             .heard = d->heard,
                             .steps = d->steps,
                             .logs = d->logs};
    d->msg->status = m;
    READ_ALL(ZN_STATUS_FIELDS)
}

#undef TAKE_NUMBER
#undef TAKE_BYTES
#define TAKE_NUMBER zn_proto_take_number
#define TAKE_BYTES zn_proto_take_bytes

static void read_deliveries(struct zn_decoder *d, struct zn_span in)
{
    struct zmqnet_delivery *m =
        &d->deliveries[next_index(d, &d->msg->deliveries_n, ZN_REPLICAS_MAX)];
    *m = (struct zmqnet_delivery){.name = ""};
    READ_ALL(ZN_DELIVERY_FIELDS)
    check(d, m->outcome >= ZMQNET_OUTCOME_SELF && m->outcome <= ZMQNET_OUTCOME_NEVER_SENT,
          ZN_REFUSED_over_limit);
}

static void read_body(struct zn_decoder *d, struct zn_span in, struct zn_msg *m)
{
    size_t connections_n = 0;
    READ_ALL(ZN_BODY_FIELDS)
    m->connections_n = connections_n;
}

/* Checked last, since fields that refer to the peers may precede them. */
static void check_status(struct zn_decoder *d, const zmqnet_status *s)
{
    check(d, s->heard_n == 0 || d->heard_connections_n == s->peers_n, ZN_REFUSED_over_limit);
    for (size_t i = 0; i < s->steps_n; i++)
        check(d, s->steps[i].peer >= -1 && s->steps[i].peer < (int)s->peers_n,
              ZN_REFUSED_over_limit);
}

static void check_message(struct zn_decoder *d, struct zn_msg *m)
{
    check(d, (uint32_t)m->type <= ZN_ERROR, ZN_REFUSED_unknown_type);
    check(d, (uint32_t)m->kind < ZN_KINDS, ZN_REFUSED_unknown_kind);
    check(d, m->channel <= ZMQNET_CHANNEL_MAX, ZN_REFUSED_over_limit);
    check(d, m->kind == ZN_PART || m->body_bytes > 0 || zn_span_bytes(d->body) <= d->body_max,
          ZN_REFUSED_oversize);
    if ((uint32_t)m->reload > ZN_RELOAD_FORCED) /* a later version; no reason to use force */
        m->reload = ZN_RELOAD_CHECKED;
    if (m->status)
        check_status(d, m->status);
}

static void take_body(struct zn_decoder *d, struct zn_msg *m)
{
    size_t n = zn_span_bytes(d->body);
    /* A LONG_POLL is sent once, so it must not get lost for lack of memory. */
    if (n > 0 && (m->kind == ZN_REQUEST || m->kind == ZN_PART || m->kind == ZN_LONG_POLL)) {
        d->borrowed = (struct zn_blob){.refs = 2, .bytes = n, .data = (uint8_t *)d->body.at};
        m->body = &d->borrowed;
    } else {
        check(d, zn_blob_copy(d->body.at, n, &m->body) == 0, ZN_REFUSED_over_limit);
    }
}

enum zn_refusal zn_wire_read(struct zn_decoder *d, const void *bytes, size_t n, struct zn_msg *msg)
{
    const uint8_t *at = bytes;
    assert(d->borrowed.refs == 1); /* the caller has dropped the previous body */
    *msg = nothing;
    if (n == 0)
        return ZN_REFUSED_empty_message;
    d->error = ZN_REFUSED_NOT;
    d->fields_left = ZN_MESSAGE_FIELDS_MAX;
    d->texts_n = 0;
    d->functions_n = 0;
    d->body = (struct zn_span){0};
    d->msg = msg;
    msg->deliveries = d->deliveries;
    read_body(d, (struct zn_span){at, at + n}, msg);
    check_message(d, msg);
    if (!d->error)
        take_body(d, msg);
    if (d->error)
        *msg = nothing;
    return d->error;
}

int zn_decoder_new(size_t body_max, struct zn_decoder **out)
{
    struct zn_decoder *d = malloc(sizeof *d);
    if (!d)
        return ZMQNET_ENOMEM;
    d->body_max = body_max;
    d->borrowed.refs = 1;
    *out = d;
    return 0;
}

zmqnet_status *zn_status_copy(const zmqnet_status *from)
{
    static_assert(offsetof(struct zn_decoder, status) == 0, "freed with its decoder");
    struct zn_msg msg = {.status = from};
    struct zn_decoder *d = malloc(sizeof *d + zn_wire_size_max(&msg));
    if (!d)
        return NULL;
    d->borrowed.refs = 1;
    d->body_max = 0;
    uint8_t *bytes = (uint8_t *)(d + 1);
    size_t n = zn_wire_write(&msg, bytes);
    enum zn_refusal error = zn_wire_read(d, bytes, n, &msg);
    assert(!error);
    return &d->status;
}
