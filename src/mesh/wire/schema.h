/* SPDX-License-Identifier: MIT */
/*
 * The fields of all messages of proto/zmqnet.proto: FIELD(type, number, member of the struct).
 * codec.c writes and reads by these lists. The numbers begin with 1 and have no gap. The lists
 * of LogView and LogMember have more users and more columns, and are in mesh/wire/status_fields.h.
 *
 * NUMBER, ENUM     any integer, bool or enum; an enum that protobuf sees as signed
 * SIGNED, FIXED64  as in protobuf
 * NAME, ENDPOINT   texts with the limits of base/limits.h
 * NAMES            a text of names with commas between them
 * LIST, MESSAGE    nested messages: LIST is an array of `member`_n elements, and MESSAGE is a
 *                  pointer that may be NULL
 */
#ifndef ZN_MESH_WIRE_SCHEMA_H
#define ZN_MESH_WIRE_SCHEMA_H

/* clang-format off */
#define ZN_BODY_FIELDS(FIELD)               \
    FIELD(NUMBER,       1, type)            \
    FIELD(NAME,         2, sender)          \
    FIELD(BODY,         3, body)            \
    FIELD(NUMBER,       4, kind)            \
    FIELD(FIXED64,      5, id.origin)       \
    FIELD(NUMBER,       6, id.seq)          \
    FIELD(FIXED64,      7, to_incarnation)  \
    FIELD(NUMBER,       8, budget_ms)       \
    FIELD(NUMBER,       9, channel)         \
    FIELD(SIGNED,      10, quorum)          \
    FIELD(NUMBER,      11, low_watermark)   \
    FIELD(NUMBER,      12, idempotent)      \
    FIELD(SIGNED,      13, code)            \
    FIELD(LIST,        14, deliveries)      \
    FIELD(FIXED64,     15, secret)          \
    FIELD(NAME,        16, target)          \
    FIELD(FIXED64,     17, incarnation)     \
    FIELD(NUMBER,      18, version)         \
    FIELD(FIXED64,     19, peers_hash)      \
    FIELD(FIXED64,     20, secret_heard)    \
    FIELD(NUMBER,      21, need)            \
    FIELD(NUMBER,      22, have)            \
    FIELD(MESSAGE,     23, status)          \
    FIELD(CONNECTIONS, 24, connections)     \
    FIELD(FIXED64,     25, names_hash)      \
    FIELD(NUMBER,      26, attempts)        \
    FIELD(NUMBER,      27, body_bytes)      \
    FIELD(FIXED64,     28, mesh_hash)       \
    FIELD(NUMBER,      29, reload)          \
    FIELD(NUMBER,      30, abilities)       \
    FIELD(NUMBER,      31, closing)         \
    FIELD(FIXED64,     32, owner)           \
    FIELD(NUMBER,      33, rerun)           \
    FIELD(FIXED64,     34, key)             \
    FIELD(NUMBER,      35, interim)

#define ZN_DELIVERY_FIELDS(FIELD)           \
    FIELD(NAME,         1, name)            \
    FIELD(NUMBER,       2, outcome)         \
    FIELD(NUMBER,       3, rtt_us)          \
    FIELD(SIGNED,       4, code)            \
    FIELD(ENUM,         5, cause)           \
    FIELD(REPLY,        6, reply)

#define ZN_STATUS_FIELDS(FIELD)             \
    FIELD(NAME,         1, name)            \
    FIELD(FIXED64,      2, incarnation)     \
    FIELD(NUMBER,       3, uptime_us)       \
    FIELD(LIST,         4, peers)           \
    FIELD(LIST,         5, counters)        \
    FIELD(HEARD,        6, heard)           \
    FIELD(LIST,         7, steps)           \
    FIELD(NUMBER,       8, steps_age_us)    \
    FIELD(LIST,         9, logs)            \
    FIELD(FIXED64,     10, peers_hash)      \
    FIELD(FIXED64,     11, keys_hash)       \
    FIELD(NAMES,       12, unlisted)        \
    FIELD(NUMBER,      13, cluster_problem_code) \
    FIELD(LONG_TEXT,   14, cluster_problem) \
    FIELD(NUMBER,      15, cluster_condition) \
    FIELD(NUMBER,      16, cluster_condition_s)

#define ZN_PEER_FIELDS(FIELD)               \
    FIELD(NAME,         1, name)            \
    FIELD(ENDPOINT,     2, endpoint)        \
    FIELD(NUMBER,       3, state)           \
    FIELD(NUMBER,       4, since_us)        \
    FIELD(ENUM,         5, cause)           \
    FIELD(NUMBER,       6, rtt_us)          \
    FIELD(NUMBER,       7, queue_messages)  \
    FIELD(NUMBER,       8, queue_bytes)     \
    FIELD(NUMBER,       9, inflight)        \
    FIELD(NUMBER,      10, sent)            \
    FIELD(NUMBER,      11, acked)           \
    FIELD(NUMBER,      12, refused)         \
    FIELD(NUMBER,      13, unknown)         \
    FIELD(NUMBER,      14, never_sent)      \
    FIELD(NUMBER,      15, retries)         \
    FIELD(NUMBER,      16, late)            \
    FIELD(NUMBER,      17, config_differs)  \
    FIELD(NUMBER,      18, without_key)

#define ZN_COUNTER_FIELDS(FIELD)            \
    FIELD(NAME,         1, name)            \
    FIELD(NUMBER,       2, value)

#define ZN_HEARD_FIELDS(FIELD)              \
    FIELD(NAME,         1, name)            \
    FIELD(NUMBER,       2, age_us)          \
    FIELD(CONNECTIONS,  3, connections)

#define ZN_STEP_FIELDS(FIELD)               \
    FIELD(NUMBER,       1, kind)            \
    FIELD(PEER,         2, peer)            \
    FIELD(NUMBER,       3, age_us)          \
    FIELD(NUMBER,       4, took_us)         \
    FIELD(ENUM,         5, outcome)         \
    FIELD(ENUM,         6, cause)           \
    FIELD(SIGNED,       7, code)
/* clang-format on */

#endif
