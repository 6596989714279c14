/* SPDX-License-Identifier: MIT */
#include "log/calls/query.h"

#include "log/calls/respond.h"

uint64_t zn_query_key(const struct zn_log_request *request)
{
    uint64_t log_hash = request->has_name ? zn_actor_name_hash(request->name) : 0;
    return zn_respond_hash(0, request->body, request->body_bytes) + log_hash;
}

int zn_query_run(struct zn_calls *calls, const struct zmqnet_query *query, const void **reply,
                 size_t *reply_bytes)
{
    uint64_t hash = zn_respond_hash(0, query->body, query->body_bytes);
    atomic_store_explicit(&calls->running_query_hash, hash, memory_order_relaxed);
    int code = zn_actor_query(calls->actor, query, reply, reply_bytes);
    atomic_store_explicit(&calls->running_query_hash, 0, memory_order_relaxed);
    return code;
}

bool zn_query_is_running(const struct zn_calls *calls, const void *body, size_t body_bytes)
{
    uint64_t hash = atomic_load_explicit(&calls->running_query_hash, memory_order_relaxed);
    return hash != 0 && hash == zn_respond_hash(0, body, body_bytes);
}
