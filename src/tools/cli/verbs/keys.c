/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet keys init`, `keys new NAME`, `keys show`: makes keys, and shows the public keys of the
 * peers file with their owners. Secret keys stay in their files and are never printed.
 */
#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "base/limits.h"
#include "mesh/api/keys.h"
#include "os/fs.h"
#include "tools/cli/command.h"
#include "tools/cli/keys.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

/* Exits if a library call has failed. */
static void check(const struct zn_options *o, int rc, const struct zmqnet_diag *diag)
{
    if (rc != 0)
        zn_command_fail(o, zn_problem_kind_of(rc), "", "%s", zn_diag_text(diag, rc));
}

/* added: what `init` has to say, as lines or as the elements of a JSON array; or NULL. */
static int show(const struct zn_options *o, const char *added)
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
        zn_json_add(&out, "]");
        if (added != NULL)
            zn_text_printf(&out, ",\"new\":[%s]", added);
        zn_json_add(&out, "}\n");
    } else {
        zn_text_columns(&out, 0);
        zn_keys_explain(o, peers, &out);
        if (added != NULL)
            zn_text_add(
                &out,
                added[0] != '\0'
                    ? added
                    : "no keys were created, because every replica and client already has one\n");
    }
    zn_output_text(&out);
    return 0;
}

static void put_added(const char *owner, const char *path, bool is_reused, void *out)
{
    if (is_reused)
        zn_text_printf(out, "added the key of %s to the peers file, from the existing %s\n", owner,
                       path);
    else
        zn_text_printf(out, "created the key of %s in %s\n", owner, path);
}

static void put_added_json(const char *owner, const char *path, bool is_reused, void *out)
{
    zn_json_add(out, "{'name':%s,'file':%s,'reused':%hhd}", owner, path, is_reused);
}

static int init(const struct zn_options *o)
{
    char dir[ZN_KEY_PATH_MAX];
    struct zmqnet_diag diag;
    struct zn_text added = {0};
    const struct zn_keys_observer observer = {o->json ? put_added_json : put_added, &added};
    zn_keys_dir(o, dir);
    check(o, zn_keys_init(o->peers, dir, &observer, &diag), &diag);
    int code = show(o, zn_text_string(&added));
    zn_text_free(&added);
    return code;
}

static int make(const struct zn_options *o, const char *name)
{
    char path[ZN_KEY_PATH_MAX + 80], dir[ZN_KEY_PATH_MAX], key[ZMQNET_KEY_TEXT_MAX];
    struct zmqnet_diag diag = {0};
    struct zn_text out = {0};
    zn_keys_dir(o, dir);
    snprintf(path, sizeof path, "%s/%s.key", dir, name);
    if (zn_fs_mkdir(AT_FDCWD, dir) != 0 && errno != EEXIST)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "", "%s: %s", dir, strerror(errno));
    check(o, zmqnet_key_new(path, key, &diag), &diag);
    if (o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'name':%s,'key':%s,'file':%s}\n", name, key, path);
    else
        zn_text_printf(&out, "%s\n", key);
    zn_output_text(&out);
    if (!o->quiet)
        zn_output_warn("the secret key is in %s. Add the printed public key to the peers file, as "
                       "the \"key\" of %s",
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
        return show(o, NULL);
    if (o->args_n == 2 && strcmp(what, "new") == 0 && is_name(o->args[1]))
        return make(o, o->args[1]);
    zn_command_fail(o, ZN_PROBLEM_USAGE, "to list the options, run: zmqnet help keys",
                    "keys must be followed by init, new NAME or show");
}
