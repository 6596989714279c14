/* SPDX-License-Identifier: MIT */
/* The settings and the directory of a service. */
#include <stdlib.h>
#include <string.h>

#include <zmqnet_service.h>

#include "addon.h"
#include "cluster/directory.h"
#include "log/backup/overwrite.h"
#include "service/settings.h"

/* Turns a Buffer of NUL-terminated "NAME=VALUE" into an environ(7), which the caller frees. Returns
 * NULL if memory is short. */
static char **to_variables(napi_env env, napi_value buffer)
{
    const struct js_span span = js_to_span(env, buffer);
    char *text = (char *)span.data;
    size_t n = 0;
    for (size_t i = 0; i < span.bytes; i++)
        n += text[i] == '\0';
    char **variables = calloc(n + 1, sizeof *variables);
    for (size_t i = 0; variables && i < n; i++, text += strlen(text) + 1)
        variables[i] = text;
    return variables;
}

static napi_value text_or_undefined(napi_env env, const char *text)
{
    return text && text[0] ? js_text(env, text) : js_undefined(env);
}

int js_to_services(napi_env env, napi_value array, struct zn_service_names *names,
                   struct zmqnet_diag *diag)
{
    uint32_t n = 0;
    napi_get_array_length(env, array, &n);
    int rc = n > 0 ? 0 : ZMQNET_EINVAL;
    names->n = 0;
    for (uint32_t i = 0; i < n && rc == 0; i++) {
        napi_value element = NULL;
        napi_get_element(env, array, i, &element);
        const char *name = JS_TO_TEXT(env, element);
        rc = name ? zn_service_names_add(names, name, diag) : ZMQNET_EINVAL;
    }
    return rc;
}

napi_value addon_find_settings(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct zn_service_names services;
    struct zn_service_settings found;
    struct zmqnet_diag diag = {0};
    napi_value options = arguments.at[1];
    const struct zn_service_options given = {
        .peers = JS_TO_TEXT(env, js_get(env, options, "peers")),
        .name = JS_TO_TEXT(env, js_get(env, options, "name")),
        .data_dir = JS_TO_TEXT(env, js_get(env, options, "dataDir")),
        .key = JS_TO_TEXT(env, js_get(env, options, "keyFile")),
        .listen = JS_TO_TEXT(env, js_get(env, options, "listen")),
        .http = JS_TO_TEXT(env, js_get(env, options, "http")),
        .http_token = JS_TO_TEXT(env, js_get(env, options, "httpToken")),
        .http_write_token = JS_TO_TEXT(env, js_get(env, options, "httpWriteToken")),
        .join = JS_TO_TEXT(env, js_get(env, options, "join")),
        .advertise = JS_TO_TEXT(env, js_get(env, options, "advertise")),
        .set_aside = js_to_bool(env, js_get(env, options, "setAside")),
        .is_client = js_to_bool(env, js_get(env, options, "isClient")),
        .services = &services,
    };
    char **variables = to_variables(env, arguments.at[2]);
    int rc = variables ? js_to_services(env, arguments.at[0], &services, &diag) : ZMQNET_ENOMEM;
    if (rc == 0)
        rc = zn_service_find_settings(&found, &given, variables, &diag);
    free(variables);
    if (rc != 0)
        return js_check(env, rc, diag.text);
    napi_value settings = js_object(env);
    js_set(env, settings, "peers", js_text(env, found.peers));
    js_set(env, settings, "name", text_or_undefined(env, found.name));
    js_set(env, settings, "directory", js_text(env, found.dir));
    js_set(env, settings, "keyFile", text_or_undefined(env, found.key));
    js_set(env, settings, "listen", text_or_undefined(env, found.listen));
    js_set(env, settings, "http", text_or_undefined(env, found.http));
    js_set(env, settings, "httpToken", text_or_undefined(env, found.http_token));
    js_set(env, settings, "httpWriteToken", text_or_undefined(env, found.http_write_token));
    js_set(env, settings, "isManaged", js_bool(env, found.is_managed));
    js_set(env, settings, "join", text_or_undefined(env, found.join));
    js_set(env, settings, "advertise", text_or_undefined(env, found.advertise));
    js_set(env, settings, "setAside", js_bool(env, found.set_aside));
    js_set(env, settings, "create", js_bool(env, found.create));
    js_set(env, settings, "awaitSetUp", js_bool(env, found.await_set_up));
    js_set(env, settings, "warning", text_or_undefined(env, found.warning.text));
    js_set(env, settings, "namesOnlyDir", js_bool(env, found.names_only_dir));
    js_set(env, settings, "ignoresPeers", js_bool(env, found.ignores_peers));
    js_set(env, settings, "isClient", js_bool(env, found.is_client));
    js_set(env, settings, "usesSocket", js_bool(env, found.uses_socket));
    js_set(env, settings, "asksForPeers", js_bool(env, found.asks_for_peers));
    return settings;
}

napi_value addon_find_log_defaults(napi_env env, napi_callback_info info)
{
    char **variables = to_variables(env, js_arguments(env, info).at[0]);
    struct zn_log_defaults found;
    struct zmqnet_diag diag = {0};
    int rc = variables ? zn_service_find_log_defaults(&found, variables, &diag) : ZMQNET_ENOMEM;
    free(variables);
    if (rc != 0)
        return js_check(env, rc, diag.text);
    napi_value defaults = js_object(env);
    napi_value backups = js_undefined(env);
    if (found.backups.dir) {
        backups = js_object(env);
        js_set(env, backups, "dir", js_text(env, found.backups.dir));
        if (found.backups.interval_s != 0)
            js_set(env, backups, "every", js_number(env, 1000.0 * found.backups.interval_s));
        if (found.backups.keep != 0)
            js_set(env, backups, "keep", js_number(env, found.backups.keep));
    }
    js_set(env, defaults, "replace", js_bool(env, found.replace));
    js_set(env, defaults, "restore", text_or_undefined(env, found.restore));
    js_set(env, defaults, "restoreAsCopy", js_bool(env, found.restore_as_copy));
    js_set(env, defaults, "paused", js_bool(env, found.is_paused));
    js_set(env, defaults, "backups", backups);
    return defaults;
}

napi_value addon_check_directory(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct zn_service_names services;
    struct zmqnet_diag diag = {0};
    const char *dir = JS_TO_TEXT(env, arguments.at[0]);
    int rc = dir ? js_to_services(env, arguments.at[1], &services, &diag) : ZMQNET_EINVAL;
    if (rc == 0)
        rc = zn_service_check_directory(dir, &services, &diag);
    return js_check(env, rc, diag.text);
}

napi_value addon_dissolve_machine(napi_env env, napi_callback_info info)
{
    const char *dir = JS_TO_TEXT(env, js_arguments(env, info).at[0]);
    if (dir)
        zn_machine_dissolve(dir);
    return NULL;
}

napi_value addon_stored_services(napi_env env, napi_callback_info info)
{
    struct zn_service_names stored = {};
    const char *dir = JS_TO_TEXT(env, js_arguments(env, info).at[0]);
    if (dir)
        zn_service_list_stored(dir, &stored);
    napi_value names = js_array(env);
    for (size_t i = 0; i < stored.n; i++)
        js_set_at(env, names, i, js_text(env, stored.at[i]));
    return names;
}

napi_value addon_check_export_path(napi_env env, napi_callback_info info)
{
    struct zmqnet_diag diag = {0};
    const char *path = JS_TO_TEXT(env, js_arguments(env, info).at[0]);
    int rc = zn_overwrite_check_jsonl(path, &diag);
    return js_check(env, rc, diag.text);
}
