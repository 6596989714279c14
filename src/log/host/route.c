/* SPDX-License-Identifier: MIT */
#include "log/host/route.h"

#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "log/calls/watches.h"
#include "log/host/internal.h"
#include "log/host/logs.h"
#include "mesh/peers/placement.h"

/* NULL: there is none, or more than one. */
static zmqnet_raft *only_log(const struct zn_logs *logs)
{
    zmqnet_raft *found = NULL;
    for (int i = 0; i < logs->n; i++) {
        if (logs->at[i]->handle.actor->is_detached || logs->at[i]->is_system)
            continue;
        if (found)
            return NULL;
        found = &logs->at[i]->handle;
    }
    return found;
}

/* A shard that is leaving may already have been removed, and would never apply the entry. */
static bool serves_here(const zmqnet_raft *shard, const struct zn_log_request *request,
                        bool was_forwarded)
{
    const struct zn_roster *roster = shard->actor->roster;
    if (zn_group_phase_of(shard->group) != ZN_GROUP_OPEN)
        return false;
    zn_group_touch(shard->group);
    if (request->operation >= ZN_LOG_READ_INDEX)
        return true;
    bool stays = zn_roster_self(roster)->wanted != ZMQNET_ROLE_NONE;
    return zn_group_is_serving(shard->group) &&
           (stays || was_forwarded || zn_group_summarize(shard->group).leader == roster->self);
}

static zmqnet_raft *find_by_name(const struct zn_logs *logs, const struct zn_log_request *request,
                                 bool was_forwarded)
{
    zmqnet_raft *named = request->has_name ? zn_logs_find(logs, request->name) : only_log(logs);
    if (named && named->log->is_system) /* only the cluster module may use it */
        return NULL;
    if (named && !zn_shard_of(named))
        return named->group ? named : NULL; /* a request for a sharded log must name a shard */
    if (named && serves_here(named, request, was_forwarded))
        return named;
    struct zn_shard_name name;
    if (!request->has_name || !zn_shard_name_parse(request->name, &name))
        return NULL;
    zmqnet_raft *sharded = zn_logs_find(logs, name.log);
    return sharded && !sharded->group && sharded->log->groups_n == name.count ? sharded : NULL;
}

/* Rule 5 of log/calls/forward.h. */
static bool is_requested_copy(const struct zn_group *group, const struct zn_log_request *request)
{
    const struct zn_identity own = zn_group_identity(group);
    return own.log_id == request->log_id && own.generation >= request->generation;
}

zmqnet_raft *zn_route(const struct zn_logs *logs, const struct zn_log_request *request,
                      bool was_forwarded)
{
    zmqnet_raft *raft = find_by_name(logs, request, was_forwarded);
    if (!raft || request->log_id == 0)
        return raft;
    return raft->group && is_requested_copy(raft->group, request) ? raft : NULL;
}

static bool explain_shards(const struct zn_logs *logs, const struct zn_log_request *request,
                           char why[ZN_LOG_TEXT_MAX])
{
    struct zn_shard_name name;
    bool is_shard = request->has_name && zn_shard_name_parse(request->name, &name);
    const zmqnet_raft *found = only_log(logs);
    if (request->has_name)
        found = zn_logs_find(logs, is_shard ? name.log : request->name);
    if (!found || found->group)
        return false;
    const char *log = found->log->options.name;
    uint32_t n = found->log->groups_n;
    if (is_shard)
        snprintf(
            why, ZN_LOG_TEXT_MAX,
            "the log %s has %u shards, but the caller expects %u. Correct the caller's peers file",
            log, n, name.count);
    else
        snprintf(
            why, ZN_LOG_TEXT_MAX,
            "the log %s has %u shards. Specify a key, or the name of a shard such as %s.0-of-%u",
            log, n, log, n);
    return true;
}

bool zn_route_explain(const struct zn_logs *logs, const struct zn_log_request *request,
                      char why[ZN_LOG_TEXT_MAX])
{
    char names[ZN_NAME_LIST_MAX + 1] = "";
    struct zn_shard_name shard;
    if (request->log_id != 0) /* the forwarder has this log, so the name is right */
        return false;
    if (explain_shards(logs, request, why))
        return true;
    bool is_shard = request->has_name && zn_shard_name_parse(request->name, &shard);
    int first = logs->at[0]->is_system; /* it is opened before the program's logs */
    for (int i = first; i < logs->n; i++) {
        const char *name = logs->at[i]->options.name;
        const char *wanted = is_shard && logs->at[i]->shards ? shard.log : request->name;
        bool is_meant = request->has_name ? strcmp(name, wanted) == 0 : logs->n == first + 1;
        if (is_meant) /* and closed: the other replicas go on */
            return false;
        if (!logs->at[i]->handle.actor->is_detached)
            zn_names_add(names, *name ? name : "(unnamed)");
    }
    if (names[0] == '\0' && logs->n > first)
        return false;
    if (names[0] == '\0')
        snprintf(why, ZN_LOG_TEXT_MAX, "the replica has no log");
    else if (request->has_name && request->name[0] == '\0')
        snprintf(why, ZN_LOG_TEXT_MAX, "the replica has no unnamed log. Its logs are: %.400s",
                 names);
    else if (request->has_name)
        snprintf(why, ZN_LOG_TEXT_MAX, "the replica has no log \"%s\". Its logs are: %.400s",
                 request->name, names);
    else
        snprintf(why, ZN_LOG_TEXT_MAX,
                 "the replica has several logs, so the call must name one of them: %.400s", names);
    return true;
}

void zn_route_cancel(const struct zn_logs *logs, struct zn_poller from)
{
    zn_watches_cancel(&logs->calls.pollers, from);
}
