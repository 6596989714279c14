/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet keys init`, `keys new NAME`, `keys show`: makes keys, and shows the public keys of the
 * peers file with their owners. Secret keys stay in their files and are never printed.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/command.h"
#include "cli/keys.h"
#include "cli/output.h"
#include "cli/verbs/verbs.h"

/* Exits if a library call has failed. */
static void check(const struct zn_options *o, int rc, const struct zmqnet_diag *diag)
{
    if (rc != 0)
        zn_command_fail(o, zn_problem_kind_of(rc), "", "%s", zn_diag_text(diag, rc));
}

static int show(const struct zn_options *o)
{
    struct zn_text out = {0};
    struct zmqnet_key_owner owner;
    zmqnet_peers *peers = zn_command_peers(o, true);
    if (o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'owners':[");
    for (size_t i = 0; zmqnet_peers_owner(peers, i, &owner, sizeof owner); i++) {
        const char *role =
            owner.may == ZMQNET_RIGHT_NONE ? "replica" : zmqnet_right_name(owner.may);
        if (o->json)
            zn_json_add(&out, "{'name':%s,'may':%s,'keys':[", owner.name, role);
        else if (owner.keys[0][0] == '\0')
            zn_text_printf(&out, "%s\t%s\tno key\n", owner.name, role);
        for (int k = 0; k < ZMQNET_KEYS_MAX && owner.keys[k][0] != '\0'; k++)
            if (o->json)
                zn_json_add(&out, "%s", owner.keys[k]);
            else
                zn_text_printf(&out, "%s\t%s\t%s\n", owner.name, role, owner.keys[k]);
        if (o->json)
            zn_json_add(&out, "]}");
    }
    if (o->json) {
        zn_json_add(&out, "]}\n");
    } else {
        zn_text_columns(&out, 0);
        zn_keys_explain(o, peers, &out);
    }
    zn_output_text(&out);
    return 0;
}

static int init(const struct zn_options *o)
{
    char dir[ZN_KEY_PATH_MAX];
    struct zmqnet_diag diag;
    zn_keys_dir(o, dir);
    check(o, zmqnet_keys_init(o->peers, dir, &diag), &diag);
    return show(o);
}

static int make(const struct zn_options *o, const char *name)
{
    char path[ZN_KEY_PATH_MAX + 80], dir[ZN_KEY_PATH_MAX], key[ZMQNET_KEY_TEXT_MAX];
    struct zmqnet_diag diag = {0};
    struct zn_text out = {0};
    zn_keys_dir(o, dir);
    snprintf(path, sizeof path, "%s/%s.key", dir, name);
    if (mkdir(dir, 0700) != 0 && errno != EEXIST)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "", "%s: %s", dir, strerror(errno));
    check(o, zmqnet_key_new(path, key, &diag), &diag);
    if (o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'name':%s,'key':%s,'file':%s}\n", name, key, path);
    else
        zn_text_printf(&out, "%s\n", key);
    zn_output_text(&out);
    if (!o->quiet)
        zn_output_warn("%s has the secret key; put the printed public key into the peers file, "
                       "as \"key\" of %s",
                       path, name);
    return 0;
}

/* Names become names of files. */
static bool is_name(const char *name)
{
    return name[0] != '\0' && name[0] != '.' && strchr(name, '/') == NULL &&
           strlen(name) <= ZN_NAME_MAX;
}

int zn_cmd_keys(const struct zn_options *o)
{
    const char *what = o->args[0];
    if (o->args_n == 1 && strcmp(what, "init") == 0)
        return init(o);
    if (o->args_n == 1 && strcmp(what, "show") == 0)
        return show(o);
    if (o->args_n == 2 && strcmp(what, "new") == 0 && is_name(o->args[1]))
        return make(o, o->args[1]);
    zn_command_fail(o, ZN_PROBLEM_USAGE, "zmqnet help keys shows the options",
                    "keys takes init, new NAME or show");
}
