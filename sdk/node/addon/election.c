/* SPDX-License-Identifier: MIT */
/* The host of a worker (service/election.h). service/host.js uses this. */
#include "service/election.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "addon.h"
#include "os/clock.h"

static struct zn_election *to_election(napi_env env, napi_value external)
{
    void *election = nullptr;
    napi_get_value_external(env, external, &election);
    return election;
}

static bool flag(napi_env env, napi_value object, const char *name)
{
    return js_to_bool(env, js_get(env, object, name));
}

static void copy_text(napi_env env, napi_value object, const char *name, char *to, size_t size)
{
    const char *text = JS_TO_TEXT(env, js_get(env, object, name));
    snprintf(to, size, "%s", text ? text : "");
}

/* A worker thread may be terminated before it has left. Its replica has been destroyed by now. */
static void free_election(napi_env, void *election, void *)
{
    zn_election_leave(election);
    free(election);
}

napi_value addon_new_election(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct zn_election *election = malloc(sizeof *election);
    napi_value external = nullptr;
    if (!election)
        return js_check(env, ZMQNET_ENOMEM, nullptr);
    const struct zn_host_options options = {.waits = js_to_bool(env, arguments.at[0]),
                                            .has_token = js_to_bool(env, arguments.at[1])};
    zn_election_init(election, options, zn_clock_us());
    if (napi_create_external(env, election, free_election, nullptr, &external) != napi_ok)
        free(election);
    return external;
}

napi_value addon_stand(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct zn_election *election = to_election(env, arguments.at[0]);
    napi_value given = arguments.at[1];
    struct zmqnet_diag diag = {};
    struct zn_candidate candidate = {
        .loaded_ns = js_to_count(env, js_get(env, given, "loadedNs")),
        .is_thread = flag(env, given, "isThread"),
        .data_option = "dataDir",
        .open_all = "openAll([Jobs, Rota])",
    };
    copy_text(env, given, "directory", candidate.dir, sizeof candidate.dir);
    copy_text(env, given, "name", candidate.replica, sizeof candidate.replica);
    copy_text(env, given, "hash", candidate.code, sizeof candidate.code);
    const int parent_pid = flag(env, given, "isOfCluster") ? getppid() : 0;
    int rc = js_to_services(env, js_get(env, given, "services"), &candidate.services, &diag);
    if (rc == 0 && election)
        rc = zn_election_stand(election, &candidate, getpid(), parent_pid, &diag);
    return js_check(env, rc, diag.text);
}

napi_value addon_has_predecessor(napi_env env, napi_callback_info info)
{
    struct zn_election *election = to_election(env, js_arguments(env, info).at[0]);
    return js_bool(env, election && zn_election_has_predecessor(election));
}

napi_value addon_step(napi_env env, napi_callback_info info)
{
#define ACTION_NAME(name) #name,
    static const char *const actions[] = {ZN_HOST_ACTIONS(ACTION_NAME)};
#undef ACTION_NAME
    struct js_arguments arguments = js_arguments(env, info);
    struct zn_election *election = to_election(env, arguments.at[0]);
    napi_value given = arguments.at[1];
    const struct zn_worker_facts facts = {
        .error = js_to_int(env, js_get(env, given, "status")),
        .is_superseded = flag(env, given, "isSuperseded"),
        .supersedes = flag(env, given, "supersedes"),
        .is_served = flag(env, given, "isServed"),
        .is_open = flag(env, given, "isOpen"),
        .is_ready = flag(env, given, "isReady"),
        .is_unfit = flag(env, given, "isUnfit"),
        .is_fatal = flag(env, given, "isFatal"),
        .state = JS_TO_TEXT(env, js_get(env, given, "state")),
        .name = JS_TO_TEXT(env, js_get(env, given, "name")),
        .schemas = js_to_span(env, js_get(env, given, "schemas")).data,
        .program = JS_TO_TEXT(env, js_get(env, given, "program")),
    };
    if (!election || !facts.program) /* the thread is being terminated */
        return nullptr;
    napi_value turn = js_object(env);
    js_set(env, turn, "action",
           js_text(env, actions[zn_election_step(election, &facts, zn_clock_us())]));
    js_set(env, turn, "status", js_number(env, election->error.code));
    js_set(env, turn, "text", js_text(env, election->error.code ? election->error.text : ""));
    js_set(env, turn, "whyNot", js_text(env, election->why_not));
    js_set(env, turn, "mustWarn", js_bool(env, election->must_warn));
    js_set(env, turn, "isStarting", js_bool(env, election->is_starting));
    js_set(env, turn, "isReady", js_bool(env, election->host.is_ready));
    js_set(env, turn, "usesToken", js_bool(env, election->host.uses_token));
    js_set(env, turn, "usesName", js_bool(env, election->host.uses_name));
    return turn;
}

napi_value addon_withdraw(napi_env env, napi_callback_info info)
{
    struct zn_election *election = to_election(env, js_arguments(env, info).at[0]);
    if (election)
        zn_election_withdraw(election);
    return nullptr;
}

napi_value addon_leave(napi_env env, napi_callback_info info)
{
    struct zn_election *election = to_election(env, js_arguments(env, info).at[0]);
    if (election)
        zn_election_leave(election);
    return nullptr;
}
