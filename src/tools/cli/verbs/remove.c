/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet remove DATA_DIR`: removes a log, or one shard, from the data directory of a stopped
 * replica. disk/files/removal.h does that; here are the messages. It needs no peers file.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/names.h"
#include "base/remedy.h"
#include "base/shard_name.h"
#include "disk/files/names.h"
#include "disk/files/removal.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

static int report_fault(const struct zn_options *o, const struct zn_fault *fault)
{
    enum zn_problem_kind kind = ZN_PROBLEM_FAILED;
    char hint[ZN_HINT_MAX] = "";
    if (fault->code == ZMQNET_ECONFIG)
        kind = ZN_PROBLEM_CONFIG;
    else if (fault->code == ZMQNET_EPROTO)
        snprintf(hint, sizeof hint, "that file is corrupt. For details, run: zmqnet inspect %s",
                 ZN_QUOTED_PATH(o->args[0]));
    else
        snprintf(hint, sizeof hint,
                 "%s. Then run the command again, because the removal may be incomplete",
                 zn_fault_remedy(fault->error));
    return zn_command_problem(o, kind, hint, "%s: %s%s%s", o->args[0], fault->file,
                              fault->file[0] ? ": " : "", fault->what);
}

static void put_result(const struct zn_log_removal *removal, bool is_shard, struct zn_text *out)
{
    const struct zn_name_phrase what = zn_name_phrase(is_shard ? "shard" : "log", removal->log);
    if (!removal->was_found && removal->restarts_empty) {
        zn_text_printf(out,
                       "%s: recorded that %s will restart empty. This directory contained no copy "
                       "of the shard",
                       removal->path, removal->log);
    } else if (!removal->was_found) {
        zn_text_printf(out, "%s: nothing was removed, because it does not contain %s",
                       removal->path, what.text);
        if (!is_shard && removal->others[0] != '\0')
            zn_text_printf(out, ". It contains: %s", removal->others);
    } else {
        zn_text_printf(out, "%s: removed %s", removal->path, what.text);
        if (!is_shard && removal->shards_n > 0)
            zn_text_printf(out, " and %u shard%s", removal->shards_n, zn_text_s(removal->shards_n));
    }
    zn_text_add(out, "\n");
    if (removal->aside_id != 0)
        zn_text_printf(out,
                       "Its files are now in %s/removed-%" PRIu64
                       "-*. To list or delete them, run: "
                       "zmqnet cluster old-copies --data %s\n",
                       removal->path, removal->aside_id, ZN_QUOTED_PATH(removal->path));
}

static void put_next_step(const struct zn_log_removal *removal, bool is_shard, struct zn_text *out)
{
    if (!removal->was_found && !removal->restarts_empty)
        return;
    zn_text_add(out, "If your program stores this state in its own files, move them aside too. "
                     "Then start the replica.\n");
    if (removal->restarts_empty)
        zn_text_add(out, "The shard restarts empty once you have run this command at every replica "
                         "and all replicas are running.\n");
    else if (is_shard)
        zn_text_add(
            out, "If the shard is placed on this replica, its leader sends a new copy.\n"
                 "If the shard is lost everywhere, either run this command with --restart-empty, "
                 "or start the replicas with the option `restore` and without `replace`.\n");
    else
        zn_text_add(out, "If the program still opens the log, the other replicas send a new copy.\n"
                         "To restart the log empty, first remove it at every replica, and then "
                         "start the replicas without the option `replace`.\n");
}

static void put_json(const struct zn_log_removal *removal, struct zn_text *out)
{
    char prefix[40];
    zn_json_add(out, "{'v':1,'ok':true,'log':%s,'removed':%hhd,'shards':%ju,'restart_empty':%hhd",
                removal->log, removal->was_found, (uintmax_t)removal->shards_n,
                removal->restarts_empty);
    snprintf(prefix, sizeof prefix, "removed-%" PRIu64 "-", removal->aside_id);
    if (removal->aside_id != 0)
        zn_json_add(out, "'kept_prefix':%s", prefix);
    zn_json_add(out, "}\n");
}

/* Whether the name ends like that of a shard, as "users.40-of-32" does. */
static bool resembles_shard(const char *name)
{
    const char *dot = strrchr(name, '.');
    int end = 0;
    if (dot)
        (void)sscanf(dot, ".%*[0-9]-of-%*[0-9]%n", &end);
    return end > 0 && dot[end] == '\0';
}

static int refuse_impossible_shard(const struct zn_options *o)
{
    return zn_command_problem(o, ZN_PROBLEM_USAGE,
                              "shards are numbered from 0, as in users.0-of-32 to users.31-of-32",
                              "--log-name: no shard can have the name %s", o->log_name);
}

int zn_cmd_remove(const struct zn_options *o)
{
    struct zn_log_removal removal = {
        .path = o->args[0],
        .log = o->log_name != NULL ? o->log_name : "",
        .restarts_empty = o->restart_empty,
    };
    struct zn_shard_name shard;
    struct zn_fault fault;
    struct zn_text out = {0};
    zn_command_check_log_name(o);
    bool is_shard = zn_shard_name_parse(removal.log, &shard);
    bool is_impossible_shard = !is_shard && resembles_shard(removal.log);
    if (removal.restarts_empty && is_impossible_shard)
        return refuse_impossible_shard(o);
    if (removal.restarts_empty && !is_shard)
        return zn_command_problem(o, ZN_PROBLEM_USAGE,
                                  "name a shard, as in --log-name users.17-of-256",
                                  "--restart-empty applies only to a single shard, because a whole "
                                  "log starts empty by itself once it is removed at every replica");
    if (zn_remove_log(&removal, &fault) != 0)
        return report_fault(o, &fault);
    if (!removal.was_found && is_impossible_shard) /* a plain log may have such a name */
        return refuse_impossible_shard(o);
    if (!removal.was_found && o->log_name == NULL && removal.others[0] != '\0')
        return zn_command_problem(
            o, ZN_PROBLEM_USAGE, "choose one with --log-name",
            "%s: nothing was removed, because it contains only named logs: %s", removal.path,
            removal.others);
    if (o->json) {
        put_json(&removal, &out);
    } else {
        put_result(&removal, is_shard, &out);
        put_next_step(&removal, is_shard, &out);
    }
    zn_output_text(&out);
    return 0;
}
