/* SPDX-License-Identifier: MIT */
/* Generates a single key, or the keys of a whole mesh, whose peers file is replaced atomically. */
#include "mesh/api/keys.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "mesh/curve/pair.h"
#include "mesh/peers/load.h"
#include "mesh/peers/parse.h"
#include "mesh/peers/peers.h"
#include "os/entropy.h"
#include "os/fs.h"

static int fail(struct zmqnet_diag *diag, const char *path)
{
    return zn_error_set(diag, ZMQNET_ESYSTEM, "%s: %s", path, strerror(errno));
}

int zmqnet_key_new(const char *path, char public_key[ZMQNET_KEY_TEXT_MAX], struct zmqnet_diag *diag)
{
    struct zn_key_pair keys;
    struct zmqnet_diag unread;
    int rc = zn_key_file_make(path, &keys, diag ? diag : &unread);
    if (rc == 0)
        zn_key_write(keys.public_key, public_key);
    zn_secret_wipe(&keys, sizeof keys);
    return rc;
}

/* ---- keys of a mesh ---- */

/* Gives the owner a key unless it has one, reusing an existing key file. The file is named after
 * the owner, so the name must be valid. */
static int add_key(json_t *owner, const char *dir, const struct zn_keys_observer *observer,
                   struct zmqnet_diag *diag)
{
    const char *name = json_string_value(json_object_get(owner, "name"));
    char path[PATH_MAX], text[ZMQNET_KEY_TEXT_MAX];
    struct zn_key_pair keys;
    if (json_object_get(owner, "key") || !zn_name_valid(name))
        return 0;
    snprintf(path, sizeof path, "%s/%s.key", dir, name);
    bool is_reused = zn_fs_access(path) == 0;
    int rc;
    if (is_reused)
        rc = zn_key_file_read(path, &keys, diag);
    else
        rc = zn_key_file_make(path, &keys, diag);
    if (rc == 0)
        zn_key_write(keys.public_key, text);
    zn_secret_wipe(&keys, sizeof keys);
    if (rc == 0 && json_object_set_new(owner, "key", json_string(text)) != 0)
        rc = ZMQNET_ENOMEM;
    if (rc == 0 && observer)
        observer->added(name, path, is_reused, observer->arg);
    return rc;
}

/* Preserves the order of the file, and fields that only other programs know. */
static int add_keys(json_t *root, const char *dir, const struct zn_keys_observer *observer,
                    struct zmqnet_diag *diag)
{
    static const char *const lists[] = {"replicas", "clients"};
    const char *security = json_string_value(json_object_get(root, "security"));
    int rc = 0;
    if (security && strcmp(security, "none") == 0) /* it would contradict the keys */
        json_object_del(root, "security");
    if (!json_object_get(root, "clients") &&
        json_object_set_new(root, "clients",
                            json_pack("[{s:s,s:s}]", "name", "client", "may", "operate")) != 0)
        return ZMQNET_ENOMEM;
    for (int k = 0; k < 2; k++) {
        const json_t *list = json_object_get(root, lists[k]);
        for (size_t i = 0; rc == 0 && i < json_array_size(list); i++)
            rc = add_key(json_array_get(list, i), dir, observer, diag);
    }
    return rc;
}

/* A reader sees the old text or the new text, never a mixture. */
static int replace(const char *path, const char *text, const struct stat *before,
                   struct zmqnet_diag *diag)
{
    char real[PATH_MAX], temporary[PATH_MAX + 16];
    if (!zn_fs_realpath(path, real))
        return fail(diag, path);
    /* A fixed name, such as peers.json.new, could be that of the user's own draft. */
    snprintf(temporary, sizeof temporary, "%s.%08x.new", real, (unsigned)zn_rand_incarnation());
    int fd = zn_fs_open(AT_FDCWD, temporary, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0)
        return fail(diag, temporary);
    size_t n = strlen(text);
    bool done = zn_fs_pwrite(fd, text, n, 0) == (ssize_t)n && zn_fs_pwrite(fd, "\n", 1, n) == 1;
    if (zn_fs_user() == 0)
        done = done && zn_fs_fchown(fd, before->st_uid, before->st_gid) == 0;
    done = done && zn_fs_fchmod(fd, before->st_mode & 0755) == 0 && zn_fs_fsync(fd) == 0;
    done = done && zn_fs_rename(AT_FDCWD, temporary, real) == 0;
    int rc = done ? 0 : fail(diag, temporary);
    zn_fs_close(&fd);
    if (rc != 0)
        zn_fs_unlink(AT_FDCWD, temporary);
    return rc;
}

/* Validates the new text before it replaces the peers file. */
static int check(const char *path, const char *text, struct zmqnet_diag *diag)
{
    zmqnet_peers *peers;
    struct zmqnet_diag found = {0};
    int rc = zmqnet_peers_parse(text, strlen(text), &peers, &found, 1, NULL);
    if (rc != 0)
        zn_error_set(diag, rc, "%.100s: %.400s", path, found.text);
    zmqnet_peers_free(&peers);
    return rc;
}

int zn_keys_init(const char *peers_path, const char *dir, const struct zn_keys_observer *observer,
                 struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    struct zn_diagnostics diags = {.out = diag, .max = 1, .path = peers_path};
    struct stat file;
    size_t n;
    json_t *root = NULL;
    char *text;
    char *with_keys = NULL;
    int rc = zn_peers_text(peers_path, &text, &n, &file, &diags);
    if (rc == 0 && zn_fs_mkdir(AT_FDCWD, dir) != 0 && errno != EEXIST)
        rc = fail(diag, dir);
    if (rc == 0)
        rc = zn_peers_json(text, n, &diags, &root);
    if (rc == 0)
        rc = add_keys(root, dir, observer, diag);
    if (rc == 0) {
        with_keys = json_dumps(root, JSON_INDENT(2));
        if (!with_keys)
            rc = ZMQNET_ENOMEM;
    }
    if (rc == 0)
        rc = check(peers_path, with_keys, diag);
    if (rc == 0)
        rc = replace(peers_path, with_keys, &file, diag);
    json_decref(root);
    free(with_keys);
    free(text);
    return rc;
}

int zmqnet_keys_init(const char *peers_path, const char *dir, struct zmqnet_diag *diag)
{
    return zn_keys_init(peers_path, dir, NULL, diag);
}

bool zn_keys_are_waived(const zmqnet_peers *peers) { return peers->admits_all; }
