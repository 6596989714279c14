/* SPDX-License-Identifier: MIT */
/* `zmqnet cluster`: the operations of zmqnet_cluster.h, for the running machine in --data. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/units.h"
#include "disk/files/creation.h"
#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
#include "zmqnet_cluster.h"

struct invocation {
    const struct zn_options *o;
    char **args; /* after the name of the operation */
    int args_n;
    uint32_t timeout_ms;
    struct zmqnet_diag diag;
    struct zn_text out; /* the result; with --json, the members after "ok" */
};

/* Adds a line that is printed only if the operation succeeds. */
#define TELL(call, ...)                                                                            \
    do {                                                                                           \
        if (!(call)->o->json && !(call)->o->quiet)                                                 \
            zn_text_printf(&(call)->out, __VA_ARGS__);                                             \
    } while (0)

static int create(struct invocation *call)
{
    int rc = zmqnet_cluster_create(call->o->data, call->timeout_ms, &call->diag);
    char dir[PATH_MAX];
    if (rc == 0 && zn_creation_is_requested(call->o->data) && realpath(call->o->data, dir))
        TELL(call, "the installation will be created in %s, when all of its members are running\n",
             dir);
    else
        TELL(call, "this machine is set up, and any data that it had is unchanged\n");
    return rc;
}

static int invite(struct invocation *call)
{
    char token[ZMQNET_TOKEN_MAX];
    int rc =
        zmqnet_cluster_invite(call->o->data, call->o->role, token, call->timeout_ms, &call->diag);
    if (call->o->json)
        zn_json_add(&call->out, "'token':%s", token);
    else
        zn_text_printf(&call->out, "%s\n", token);
    return rc;
}

/* The change has committed by now, so the error must not suggest that it has failed. */
static int await_machine(struct invocation *call, const char *what)
{
    struct zmqnet_diag why;
    if (zmqnet_cluster_wait(call->o->data, call->timeout_ms, &why) == 0)
        return 0;
    snprintf(call->diag.text, sizeof call->diag.text,
             "the %s has committed, and continues by itself, but %.400s", what, why.text);
    return ZMQNET_EUNKNOWN;
}

static int join(struct invocation *call)
{
    const struct zn_options *o = call->o;
    const struct zn_given_token *given =
        zn_command_token(o, call->args_n > 0 ? call->args[0] : o->join);
    const char *token = given->text;
    if (token[0] == '\0')
        zn_command_fail(o, ZN_PROBLEM_USAGE,
                        "pipe it into `zmqnet cluster join -`, or use --join-file or ZMQNET_JOIN",
                        "join needs a token from `zmqnet cluster invite`%s%s",
                        given->absence[0] != '\0' ? ", but " : "", given->absence);
    int rc =
        zmqnet_cluster_join(o->data, token, o->name, o->set_aside, call->timeout_ms, &call->diag);
    TELL(call, "this machine has joined the cluster\n");
    return rc != 0 ? rc : await_machine(call, "join");
}

static int remove_machine(struct invocation *call)
{
    TELL(call, "%s is removed, and its key is retired%s\n", call->args[0],
         call->o->stolen ? " at every machine. All invitations are cancelled" : "");
    return zmqnet_cluster_remove(call->o->data, call->args[0], call->o->stolen, call->timeout_ms,
                                 &call->diag);
}

static int meet(struct invocation *call)
{
    TELL(call, "a machine of the cluster has answered at each address\n");
    return zmqnet_cluster_meet(call->o->data, (const char *const *)call->args, (size_t)call->args_n,
                               call->timeout_ms, &call->diag);
}

static int rotate(struct invocation *call)
{
    TELL(call, "this machine has a new key, and its old key is retired\n");
    return zmqnet_cluster_rotate(call->o->data, call->timeout_ms, &call->diag);
}

static int grant(struct invocation *call)
{
    enum zmqnet_right right = ZMQNET_RIGHT_OPERATE;
    while (right > ZMQNET_RIGHT_NONE && strcmp(call->o->may, zmqnet_right_name(right)) != 0)
        right--;
    TELL(call, "%s may %s. Use %s as its peers file, and keep that file secret\n", call->args[0],
         call->o->may, call->args[1]);
    return zmqnet_cluster_grant(call->o->data, call->args[0], right, call->args[1],
                                call->timeout_ms, &call->diag);
}

static int revoke_client(struct invocation *call)
{
    TELL(call, "%s is revoked at every machine\n", call->args[0]);
    return zmqnet_cluster_revoke(call->o->data, call->args[0], call->timeout_ms, &call->diag);
}

static int recover(struct invocation *call)
{
    static struct zmqnet_recovery recovery;
    int rc =
        zmqnet_cluster_recover_with(call->o->data, call->args_n > 0 ? call->args[0] : NULL,
                                    call->o->set_aside, call->timeout_ms, &recovery, &call->diag);
    if (rc != 0)
        return rc;
    rc = await_machine(call, "recovery");
    if (rc != 0)
        zn_output_warn("%s", recovery.details);
    if (call->o->json)
        zn_json_add(&call->out, "'may_have_lost_writes':%hhd,'dropped':%u,'text':%s,'details':%s",
                    recovery.may_have_lost_writes, recovery.dropped_n, recovery.text,
                    recovery.details);
    else
        zn_text_printf(&call->out, "%s\n", recovery.details);
    return rc;
}

static void put_old_copy(const struct zmqnet_old_copy *copy, void *arg)
{
    struct invocation *call = arg;
    const time_t at = (time_t)(copy->time_us / ZN_SECOND);
    struct tm tm;
    char utc[32];
    strftime(utc, sizeof utc, "%Y-%m-%dT%H:%M:%SZ", gmtime_r(&at, &tm));
    if (call->o->json)
        zn_json_add(&call->out, "{'path':%s,'bytes':%ju,'time_us':%ju}", copy->path,
                    (uintmax_t)copy->bytes, (uintmax_t)copy->time_us);
    else
        zn_text_printf(&call->out, "%s%s  %8.1f MiB  %s\n", call->args_n > 0 ? "deleted  " : "",
                       utc, (double)copy->bytes / (1 << 20), copy->path);
}

static int old_copies(struct invocation *call)
{
    const bool deletes = call->args_n > 0;
    if (deletes && (call->args_n != 2 || strcmp(call->args[0], "delete") != 0))
        zn_command_fail(call->o, ZN_PROBLEM_USAGE, "to list the copies, omit the arguments",
                        "the usage is: zmqnet cluster old-copies delete all|PATH --data DIR");
    if (call->o->json)
        zn_json_add(&call->out, "%s:[", deletes ? "deleted" : "copies");
    int rc = zmqnet_cluster_old_copies(call->o->data, deletes ? call->args[1] : nullptr,
                                       put_old_copy, call, &call->diag);
    if (call->o->json)
        zn_json_add(&call->out, "]");
    if (call->out.n == 0)
        TELL(call, "there are no old copies\n");
    return rc;
}

static const struct operation {
    const char *name, *args;
    int args_min, args_max;
    int (*run)(struct invocation *call);
} operations[] = {
    {"create", "", 0, 0, create},
    {"invite", "", 0, 0, invite},
    {"join", " [-|TOKEN]", 0, 1, join},
    {"remove", " NAME", 1, 1, remove_machine},
    {"meet", " ADDRESS...", 1, INT_MAX, meet},
    {"rotate", "", 0, 0, rotate},
    {"grant", " NAME FILE", 2, 2, grant},
    {"revoke", " NAME", 1, 1, revoke_client},
    {"recover", " [BACKUP]", 0, 1, recover},
    {"old-copies", " [delete all|PATH]", 0, 2, old_copies},
};

#define OPERATIONS_N (sizeof operations / sizeof *operations)

/* The messages do not cite the arguments, because one of them may be a token. */
static const struct operation *find_operation(const struct zn_options *o)
{
    struct zn_text usages = {0};
    for (const struct operation *op = operations; op < operations + OPERATIONS_N; op++) {
        zn_text_printf(&usages, "%s%s%s", op > operations ? ", " : "", op->name, op->args);
        if (strcmp(op->name, o->args[0]) != 0)
            continue;
        zn_text_free(&usages);
        if (o->args_n - 1 < op->args_min || o->args_n - 1 > op->args_max || o->data == NULL)
            zn_command_fail(o, ZN_PROBLEM_USAGE, "to list the options, run: zmqnet help cluster",
                            "the usage is: zmqnet cluster %s%s --data DIR", op->name, op->args);
        return op;
    }
    zn_command_fail(o, ZN_PROBLEM_USAGE, "to list the options, run: zmqnet help cluster",
                    "cluster must be followed by one of: %s", zn_text_string(&usages));
}

int zn_cmd_cluster(const struct zn_options *o)
{
    struct invocation call = {o,   o->args + 1, o->args_n - 1, (uint32_t)(o->timeout_us / ZN_MS),
                              {0}, {0}};
    if (o->json)
        zn_json_add(&call.out, "{'v':1,'ok':true");
    int rc = find_operation(o)->run(&call);
    if (o->json)
        zn_json_add(&call.out, "}\n");
    if (rc == 0) {
        zn_output_text(&call.out);
        return 0;
    }
    zn_text_free(&call.out);
    const char *hint = rc == ZMQNET_EHASDATA ? "in this command, that option is --set-aside" : "";
    return zn_command_problem(o, zn_problem_kind_of(rc), hint, "%s", zn_diag_text(&call.diag, rc));
}
