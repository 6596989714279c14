/* SPDX-License-Identifier: MIT */
/* The library's structs as the objects that index.d.ts describes. */
#ifndef ZN_ADDON_STRUCTS_H
#define ZN_ADDON_STRUCTS_H

#include "values.h"

/* Ids and retry tokens are strings, which survive JSON. Any other value gives zero. */
struct zmqnet_id js_to_id(napi_env env, napi_value value);
struct zmqnet_retry_token js_to_retry_token(napi_env env, napi_value value);

/* {-1: {name: "EINVAL", text: "invalid argument"}, ...} */
napi_value js_errors(napi_env env);
/* Sets `cause`, the name of the constant, and `why`, its text. */
void js_set_cause(napi_env env, napi_value object, enum zmqnet_cause cause);

/* log: for the roles; may be NULL. */
napi_value js_peers(napi_env env, const zmqnet_peers *peers, const char *log);

napi_value js_delivery(napi_env env, const struct zmqnet_delivery *delivery);
napi_value js_receipt(napi_env env, const zmqnet_receipt *receipt);
napi_value js_result(napi_env env, const zmqnet_result *result);
napi_value js_message(napi_env env, const struct zmqnet_message *message);
napi_value js_peer_event(napi_env env, const struct zmqnet_event *event);

napi_value js_entry(napi_env env, const struct zmqnet_entry *entry);
napi_value js_query(napi_env env, const struct zmqnet_query *query);
napi_value js_snapshot(napi_env env, const struct zmqnet_snapshot *snapshot);
napi_value js_shard(napi_env env, const struct zmqnet_shard *shard);
napi_value js_log_event(napi_env env, const struct zmqnet_raft_event *event);

napi_value js_health(napi_env env, const zmqnet_health *health);
napi_value js_status(napi_env env, const zmqnet_status *status);
napi_value js_log_status(napi_env env, const struct zmqnet_raft_status *log);
napi_value js_timings(napi_env env, const struct zmqnet_raft_timings *timings);

#endif
