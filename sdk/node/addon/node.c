/* SPDX-License-Identifier: MIT */
/* Peers and keys; opening a node, and what its loop reports; its HTTP server. */
#include "node.h"

#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "addon.h"
#include "mesh/api/update.h"
#include "structs.h"

#define WARNINGS_MAX 64

/* ---- peers and keys ---- */

static int load_peers(napi_env env, napi_value source, zmqnet_peers **peers,
                      struct zmqnet_diag *diags, size_t diags_max, size_t *diags_n)
{
    const char *path = JS_TO_TEXT(env, source);
    if (path)
        return zmqnet_peers_load(path, peers, diags, diags_max, diags_n);
    struct js_span json = js_to_span(env, source);
    return zmqnet_peers_parse(json.data, json.bytes, peers, diags, diags_max, diags_n);
}

napi_value addon_read_peers(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct zmqnet_diag diags[WARNINGS_MAX];
    size_t diags_n = 0;
    zmqnet_peers *peers = NULL;
    int rc = load_peers(env, arguments.at[0], &peers, diags, WARNINGS_MAX, &diags_n);

    napi_value warnings = js_array(env);
    for (size_t i = 0; i < diags_n && i < WARNINGS_MAX; i++) {
        if (diags[i].code != 0)
            return js_check(env, rc, diags[i].text);
        js_set_at(env, warnings, i, js_text(env, diags[i].text));
    }
    if (rc != 0)
        return js_check(env, rc, NULL);
    napi_value result = js_peers(env, peers, JS_TO_TEXT(env, arguments.at[1]));
    js_set(env, result, "warnings", warnings);
    zmqnet_peers_free(&peers);
    return result;
}

napi_value addon_init_keys(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct zmqnet_diag diag = {0};
    const char *peers_path = JS_TO_TEXT(env, arguments.at[0]);
    const char *dir = JS_TO_TEXT(env, arguments.at[1]);
    return js_check(env, zmqnet_keys_init(peers_path, dir, &diag), diag.text);
}

napi_value addon_new_key(napi_env env, napi_callback_info info)
{
    struct zmqnet_diag diag = {0};
    char public_key[ZMQNET_KEY_TEXT_MAX];
    int rc = zmqnet_key_new(JS_TO_TEXT(env, js_arguments(env, info).at[0]), public_key, &diag);
    return rc == 0 ? js_text(env, public_key) : js_check(env, rc, diag.text);
}

/* ---- in the node's loop ---- */

static napi_value message_to_js(napi_env env, const void *message)
{
    return js_message(env, message);
}

static int on_message(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    const struct channel *channel = arg;
    struct handle *handle = channel->handle;
    (void)node;
    size_t from_bytes = strlen(message->from) + 1;
    struct event *event = event_new(&handle->mailbox, "message", channel->number, &handle->messages,
                                    sizeof *message + from_bytes + message->body_bytes);
    if (!event)
        return ZMQNET_CODE_TRY_ANOTHER;
    struct zmqnet_message *copy = memcpy(event->extra, message, sizeof *message);
    char *from = event->extra + sizeof *message;
    copy->from = memcpy(from, message->from, from_bytes);
    if (message->body_bytes > 0)
        copy->body = memcpy(from + from_bytes, message->body, message->body_bytes);
    event->to_js = message_to_js;
    event->data = copy;
    event_post(event);
    return ZMQNET_LATER;
}

/* `data` is two strings, one behind the other. */
static napi_value line_to_js(napi_env env, const void *data)
{
    const char *id = data;
    napi_value line = js_object(env);
    js_set(env, line, "id", js_text(env, id));
    js_set(env, line, "text", js_text(env, id + strlen(id) + 1));
    return line;
}

static void on_log_line(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    struct handle *handle = arg;
    size_t id_bytes = strlen(id) + 1;
    size_t text_bytes = strlen(text) + 1;
    struct event *event =
        event_new(&handle->mailbox, "logLine", level, &handle->notices, id_bytes + text_bytes);
    if (!event)
        return;
    event->to_js = line_to_js;
    event->data = memcpy(event->extra, id, id_bytes);
    memcpy(event->extra + id_bytes, text, text_bytes);
    event_post(event);
}

static napi_value peer_event_to_js(napi_env env, const void *change)
{
    return js_peer_event(env, change);
}

static void on_peer_event(zmqnet_node *node, const struct zmqnet_event *change, void *arg)
{
    struct handle *handle = arg;
    const char *peer = change->peer ? change->peer : "";
    size_t peer_bytes = strlen(peer) + 1;
    /* An error has to arrive, and the node reports it only once. */
    struct quota *quota = change->code == 0 ? &handle->notices : NULL;
    struct event *event =
        event_new(&handle->mailbox, "peer", 0, quota, sizeof *change + peer_bytes);
    (void)node;
    if (!event)
        return;
    struct zmqnet_event *copy = memcpy(event->extra, change, sizeof *change);
    copy->peer = memcpy(copy + 1, peer, peer_bytes);
    event->status = change->code;
    event->to_js = peer_event_to_js;
    event->data = copy;
    event_post(event);
}

static int on_reload(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    const struct handle *handle = arg;
    return zn_reload_files(node, force, diag, handle->peers_path, handle->key_path);
}

static napi_value text_to_js(napi_env env, const void *text) { return js_text(env, text); }

static void on_end(const struct zmqnet_diag *why, void *arg)
{
    struct handle *handle = arg;
    size_t text_bytes = strlen(why->text) + 1;
    struct event *event = event_new(&handle->mailbox, "end", 0, NULL, text_bytes);
    if (!event)
        return;
    event->status = why->code;
    event->to_js = text_to_js;
    event->data = memcpy(event->extra, why->text, text_bytes);
    event_post(event);
}

/* ---- a node ---- */

/* Copies a string, if the value is one. Returns false if memory is short. */
static bool keep_text(napi_env env, napi_value value, char **copy)
{
    const char *text = JS_TO_TEXT(env, value);
    *copy = text ? strdup(text) : NULL;
    return !text || *copy;
}

struct opening *opening_new(struct handle *handle, napi_value given)
{
    napi_env env = handle->mailbox.env;
    struct opening *o = calloc(1, sizeof *o);
    if (!o || !keep_text(env, js_get(env, given, "reloadPeers"), &handle->peers_path) ||
        !keep_text(env, js_get(env, given, "reloadKey"), &handle->key_path)) {
        free(o);
        return NULL;
    }
    handle->channels[0] = (struct channel){handle, 0};
    o->handle = handle;
    o->is_replica = js_to_bool(env, js_get(env, given, "isReplica"));
    o->data_dir = js_to_text(env, js_get(env, given, "dataDir"), o->texts.data_dir);
    o->options = (struct zmqnet_options){
        .name = js_to_text(env, js_get(env, given, "name"), o->texts.name),
        .via = js_to_text(env, js_get(env, given, "via"), o->texts.via),
        .key = js_to_text(env, js_get(env, given, "key"), o->texts.key),
        .data_dir = o->is_replica ? NULL : o->data_dir,
        .local_replica =
            js_to_text(env, js_get(env, given, "localReplica"), o->texts.local_replica),
        .listen = js_to_text(env, js_get(env, given, "listen"), o->texts.listen),
        .message_max = js_to_uint32(env, js_get(env, given, "messageMax")),
        .stop_snapshot_ms = js_to_uint32(env, js_get(env, given, "stopSnapshotMs")),
        .handler = on_message,
        .handler_arg = &handle->channels[0],
        .logger = on_log_line,
        .logger_arg = handle,
        .log_level = js_to_uint32(env, js_get(env, given, "logLevel")),
        .on_event = on_peer_event,
        .event_arg = handle,
        .on_reload = handle->peers_path ? on_reload : NULL,
        .reload_arg = handle,
    };
    o->cluster = (struct zmqnet_cluster_options){
        .dir = js_to_text(env, js_get(env, given, "machineDir"), o->texts.dir),
        .create = js_to_bool(env, js_get(env, given, "create")),
        .await_set_up = js_to_bool(env, js_get(env, given, "awaitSetUp")),
        .join = js_to_text(env, js_get(env, given, "join"), o->texts.join),
        .set_aside = js_to_bool(env, js_get(env, given, "setAside")),
        .advertise = js_to_text(env, js_get(env, given, "advertise"), o->texts.advertise),
        .on_end = on_end,
        .arg = handle,
    };
    return o;
}

int opening_run(struct opening *o, const zmqnet_peers *peers)
{
    zmqnet_node *node = NULL;
    int rc;
    if (!o->cluster.dir)
        rc = zmqnet_raft_open_node(&node, peers, &o->options, o->data_dir, &o->diag);
    else if (o->is_replica)
        rc = zmqnet_cluster_open(&node, &o->cluster, &o->options, &o->diag);
    else
        rc = zmqnet_cluster_connect(&node, o->cluster.dir, &o->options, &o->diag);
    o->handle->node = node;
    o->handle->batches.node = node;
    return rc;
}

void opening_free(void *opening)
{
    sodium_memzero(opening, sizeof(struct opening)); /* it may contain a token */
    free(opening);
}

napi_value addon_open(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle;
    napi_value value = handle_new(env, arguments.at[2], &handle);
    if (!value || js_to_bool(env, js_get(env, arguments.at[1], "isDeferred")))
        return value;
    struct opening *opening = opening_new(handle, arguments.at[1]);
    if (!opening) {
        handle_destroy(handle);
        return js_check(env, ZMQNET_ENOMEM, NULL);
    }
    zmqnet_peers *peers = NULL;
    napi_valuetype source;
    bool has_peers = napi_typeof(env, arguments.at[0], &source) != napi_ok || source != napi_null;
    int rc = has_peers ? load_peers(env, arguments.at[0], &peers, &opening->diag, 1, NULL) : 0;
    if (rc == 0)
        rc = opening_run(opening, peers);
    zmqnet_peers_free(&peers);
    if (rc != 0) {
        handle_destroy(handle);
        value = js_check(env, rc, opening->diag.text);
    }
    opening_free(opening);
    return value;
}

napi_value addon_node_name(napi_env env, napi_callback_info info)
{
    struct handle *handle = handle_of(env, js_arguments(env, info).at[0]);
    return handle ? js_text(env, zmqnet_node_name(handle->node)) : NULL;
}

/* Returns the name of the machine's state. */
napi_value addon_check_cluster(napi_env env, napi_callback_info info)
{
#define STATE_TEXT(name, value, text) [value] = text,
    static const char *const texts[] = {ZMQNET_CLUSTER_STATES(STATE_TEXT)};
#undef STATE_TEXT
    struct handle *handle = handle_of(env, js_arguments(env, info).at[0]);
    if (!handle)
        return NULL;
    enum zmqnet_cluster_state state = ZMQNET_CLUSTER_UNMANAGED;
    struct zmqnet_diag diag = {0};
    int rc = zmqnet_cluster_check(handle->node, &state, &diag);
    return rc == 0 ? js_text(env, texts[state]) : js_check(env, rc, diag.text);
}

napi_value addon_open_channel(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    uint32_t number = js_to_uint32(env, arguments.at[1]);
    if (number > ZMQNET_CHANNEL_MAX)
        return js_check(env, ZMQNET_EINVAL, NULL);
    handle->channels[number] = (struct channel){handle, number};
    const struct zmqnet_channel_options options = {.handler = on_message,
                                                   .arg = &handle->channels[number]};
    int rc = zmqnet_open_channel(handle->node, number, &options);
    return js_checkf(env, rc,
                     "channel %u cannot be opened. A replica can open at most 64 channels, each "
                     "only once, and replicated logs use 127 and 255",
                     number);
}

napi_value addon_start(napi_env env, napi_callback_info info)
{
    struct handle *handle = handle_of(env, js_arguments(env, info).at[0]);
    return handle ? js_check(env, zmqnet_start(handle->node), NULL) : NULL;
}

napi_value addon_peers(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    zmqnet_peers *peers = zmqnet_node_peers(handle->node);
    napi_value result = js_peers(env, peers, JS_TO_TEXT(env, arguments.at[1]));
    zmqnet_peers_free(&peers);
    return result;
}

/* Blocks for one turn of the loop, which never waits for JavaScript. */
napi_value addon_update_peers(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    const char *key = JS_TO_TEXT(env, arguments.at[2]);
    bool force = js_to_bool(env, arguments.at[3]);
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers = NULL;
    int rc = load_peers(env, arguments.at[1], &peers, &diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_peers_update(handle->node, peers, key, force, &diag);
    zmqnet_peers_free(&peers);
    return js_check(env, rc, diag.text);
}

napi_value addon_answer(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    uint64_t token = js_to_uint64(env, arguments.at[1]);
    int code = js_to_int(env, arguments.at[2]);
    struct js_span reply = js_to_span(env, arguments.at[3]);
    return js_check(env, zmqnet_answer(handle->node, token, code, reply.data, reply.bytes), NULL);
}

/* ---- HTTP: without a server, all but the first do nothing ---- */

napi_value addon_open_http(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle)
        return NULL;
    zmqnet_raft *raft = handle_find_log(handle, arguments.at[1]);
    const char *address = JS_TO_TEXT(env, arguments.at[2]);
    const char *token_file = JS_TO_TEXT(env, arguments.at[3]);
    const char *write_token_file = JS_TO_TEXT(env, arguments.at[4]);
    struct zmqnet_diag diag = {0};
    int rc = zmqnet_http_open(&handle->http, handle->node, raft, address, token_file, &diag);
    if (rc == 0)
        rc = zmqnet_http_admit_writers(handle->http, write_token_file, &diag);
    return js_check(env, rc, diag.text);
}

napi_value addon_http_ready(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (handle && handle->http)
        zmqnet_http_ready(handle->http, js_to_bool(env, arguments.at[1]));
    return NULL;
}

napi_value addon_http_number(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle || !handle->http)
        return NULL;
    const char *name = JS_TO_TEXT(env, arguments.at[1]);
    const char *help = JS_TO_TEXT(env, arguments.at[2]);
    double value = 0;
    napi_get_value_double(env, arguments.at[3], &value);
    int rc = zmqnet_http_number(handle->http, name, help, value);
    if (rc == ZMQNET_EFULL)
        return js_checkf(env, rc,
                         "the metric \"%s\" cannot be added, because the limit is 64 names. Use "
                         "setMetrics() for more",
                         name);
    return js_checkf(env, rc,
                     "\"%.100s\" is not a valid metric name. Use 1 to 63 characters of a-z0-9_, "
                     "and do not start with a digit or \"zmqnet_\"",
                     name);
}

napi_value addon_http_metrics(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (!handle || !handle->http)
        return NULL;
    struct js_span text = js_to_span(env, arguments.at[1]);
    int rc = zmqnet_http_metrics(handle->http, text.data);
    if (rc == ZMQNET_ETOOBIG)
        return js_checkf(env, rc, "the metrics text is %zu bytes, but the limit is 16 MiB",
                         text.bytes - 1);
    return js_check(env, rc,
                    rc == ZMQNET_EINVAL ? "the metrics text must end with a newline" : NULL);
}

napi_value addon_http_log(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct handle *handle = handle_of(env, arguments.at[0]);
    if (handle && handle->http)
        zmqnet_http_log(handle->http, js_to_uint32(env, arguments.at[1]),
                        JS_TO_TEXT(env, arguments.at[2]), JS_TO_TEXT(env, arguments.at[3]));
    return NULL;
}
