/* SPDX-License-Identifier: MIT */
/*
 * The counters of a replica: name, unit, help. `status --json` shows the names, and
 * docs/reference/events.md lists the counters; `make tidy` compares the two lists.
 */
#ifndef ZN_MESH_CORE_COUNTERS_H
#define ZN_MESH_CORE_COUNTERS_H

#include "base/refusal.h"

/* clang-format off */
#define ZN_COUNTERS(X)                                                                             \
    ZN_REFUSALS(X)                                                                                 \
    X(messages_in, "messages", "messages understood")                                              \
    X(messages_out, "messages", "messages sent")                                                   \
    X(delivered, "messages", "messages handed to the handler")                                     \
    X(broadcasts, "requests", "broadcasts coordinated here")                                       \
    X(requests, "requests", "requests to a single replica that started here")                      \
    X(no_hello, "requests", "requests on a connection that has not said hello")                    \
    X(without_key, "messages",                                                                     \
      "messages from connections without a key, while the mesh moves to keys")                     \
    X(no_right, "messages", "messages that the sender's key does not permit")                      \
    X(forged_sender, "requests", "requests under an id that belongs to another replica")           \
    X(hello_refused, "hellos", "hellos with a wrong name or version, or from this replica")        \
    X(name_clash, "hellos", "hellos from a second replica under a name that is in use")            \
    X(config_differs, "hellos", "hellos from a replica with a different peers file")               \
    X(unasked_reply, "replies", "replies that match no request")                                   \
    X(stale_reply, "replies", "replies from an incarnation that was not asked")                    \
    X(late_reply, "replies", "replies that came after their delivery was settled")                 \
    X(duplicate, "requests", "repeats of a request, answered from the dedup table")                \
    X(too_old, "requests", "requests older than the dedup table, refused")                         \
    X(wrong_incarnation, "requests",                                                               \
      "requests meant for another incarnation of this replica, refused")                           \
    X(dedup_full, "requests", "requests refused because the dedup table was full")                \
    X(calls_full, "requests", "requests refused because the request table was full")               \
    X(queue_full, "deliveries", "deliveries never sent because the peer's queue was full")         \
    X(closing, "requests", "requests refused because the replica is closing")                      \
    X(retries, "messages", "requests sent again to a replica")                                     \
    X(answers_lost, "answers", "answers that could not be handed to their connection")             \
    X(answer_unasked, "answers", "handler answers with a token that matches no pending request")
/* clang-format on */

enum zn_counter {
#define ZN_COUNTER_ENUM(name, unit, help) ZN_COUNT_##name,
    ZN_COUNTERS(ZN_COUNTER_ENUM)
#undef ZN_COUNTER_ENUM
        ZN_COUNTERS_N
};

/* Returns the counter for a reason of refusal. The refusals come first in ZN_COUNTERS. */
static inline enum zn_counter zn_counter_of(enum zn_refusal why)
{
    return (enum zn_counter)(why - 1);
}

#endif
