/* SPDX-License-Identifier: MIT */
#include "mesh/peers/keyed.h"

#include <errno.h>

#include "base/errors.h"
#include "mesh/peers/parse.h"
#include "mesh/peers/peers.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/fs.h"
#include "os/volume.h"

/* Frees a text that contains a secret key. */
static void free_secret(char *text, size_t bytes)
{
    for (volatile char *at = text; text && at < text + bytes; at++)
        *at = '\0';
    free(text);
}

/* Covers the values and their order, but not the layout of the text. Returns false if memory is
 * short. */
static bool compute_checksum(json_t *root, uint64_t *checksum)
{
    json_object_del(json_object_get(root, ZN_MANAGED_MEMBER), "checksum");
    char *text = zn_json_to_text(json_incref(root));
    size_t bytes = 0;
    for (*checksum = ZN_FNV_START; text && text[bytes]; bytes++)
        *checksum = (*checksum ^ (unsigned char)text[bytes]) * ZN_FNV_PRIME;
    free_secret(text, bytes);
    return bytes > 0;
}

/* ---- reading ---- */

static int read_text(const char *path, int fd, char **text, size_t *bytes, struct zmqnet_diag *diag)
{
    char fault[ZN_FILE_FAULT_MAX];
    struct stat file;
    if (fd < 0 || zn_fs_fstat(fd, &file) != 0)
        return ZMQNET_ESYSTEM;
    if (zn_file_fault(&file, path, ZN_FILE_SECRET, fault) && !zn_volume_has_path(path, fd))
        return zn_error_set_for_path(diag, ZMQNET_ESECURITY, path, ": %s", fault);
    if (file.st_size > (off_t)ZN_PEERS_FILE_MAX)
        return ZMQNET_ECONFIG;
    *text = malloc((size_t)file.st_size + 1);
    if (!*text)
        return ZMQNET_ENOMEM;
    ssize_t n;
    while ((n = zn_fs_read(fd, *text + *bytes, (size_t)file.st_size + 1 - *bytes)) > 0)
        *bytes += (size_t)n;
    return n < 0 ? ZMQNET_ESYSTEM : 0;
}

static int decode(const char *text, size_t bytes, json_t **root, uint8_t secret_key[ZN_KEY_BYTES])
{
    struct zn_diagnostics unread = {0};
    uint64_t stored, computed;
    int rc = zn_peers_json(text, bytes, &unread, root);
    if (rc != 0)
        return rc;
    const json_t *managed = json_object_get(*root, ZN_MANAGED_MEMBER);
    if (!zn_json_read_key(json_object_get(managed, "secret_key"), secret_key) ||
        !zn_json_read_id(json_object_get(managed, "checksum"), &stored))
        return ZMQNET_ECONFIG;
    if (!compute_checksum(*root, &computed))
        return ZMQNET_ENOMEM;
    return stored == computed ? 0 : ZMQNET_ECONFIG;
}

int zn_keyed_peers_read(const char *path, json_t **root, uint8_t secret_key[ZN_KEY_BYTES],
                        struct zmqnet_diag *diag)
{
    char *text = NULL;
    size_t bytes = 0;
    *root = NULL;
    int fd = zn_fs_open(AT_FDCWD, path, O_RDONLY | O_NONBLOCK);
    int rc = read_text(path, fd, &text, &bytes, diag);
    int error = errno;
    zn_fs_close(&fd);
    if (rc == 0)
        rc = decode(text, bytes, root, secret_key);
    free_secret(text, bytes);
    if (rc == 0)
        return 0;
    json_decref(*root);
    *root = NULL;
    if (rc == ZMQNET_ESYSTEM)
        zn_error_set_for_path(diag, rc, path, ": %s", strerror(error));
    else if (rc == ZMQNET_ENOMEM)
        zn_error_set(diag, rc, "out of memory");
    else if (rc == ZMQNET_ECONFIG)
        zn_error_set_for_path(diag, rc, path,
                              " is damaged, or was edited. Use the file as the cluster wrote it");
    errno = error;
    return rc;
}

/* ---- writing ---- */

static bool write_draft(int dir, const char *name, const char *text, bool is_shared)
{
    int fd = zn_fs_open(dir, name, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0)
        return false;
    if (is_shared)
        zn_volume_share(dir, fd, 0060);
    size_t bytes = strlen(text), written = 0;
    for (ssize_t n = 1; n > 0 && written<bytes; written += n> 0 ? (size_t)n : 0)
        n = zn_fs_pwrite(fd, text + written, bytes - written, written);
    bool is_durable = written == bytes && zn_fs_fsync(fd) == 0;
    zn_fs_close(&fd);
    return is_durable;
}

/* Only one process writes the file of a machine, so its draft has a fixed name, and a crash leaves
 * no more than one draft. Several processes may write the file of a client. */
static int replace(const char *path, const char *text, bool is_of_machine)
{
    char parent[PATH_MAX], draft[NAME_MAX + 1];
    const char *name = strrchr(path, '/') + 1;
    snprintf(parent, sizeof parent, "%.*s", (int)(name - path), path);
    if (is_of_machine)
        snprintf(draft, sizeof draft, "%.200s.new", name);
    else
        snprintf(draft, sizeof draft, "%.200s.%08x.new", name, (unsigned)zn_rand_incarnation());
    int dir = zn_fs_open(AT_FDCWD, parent, O_RDONLY | O_DIRECTORY);
    if (dir < 0)
        return errno;
    (void)zn_fs_unlink(dir, draft);
    errno = EIO; /* for a write that makes no progress */
    bool is_replaced = write_draft(dir, draft, text, is_of_machine) &&
                       zn_fs_rename(dir, draft, name) == 0 && zn_fs_fsync(dir) == 0;
    int error = is_replaced ? 0 : errno;
    if (!is_replaced)
        (void)zn_fs_unlink(dir, draft);
    zn_fs_close(&dir);
    return error;
}

int zn_keyed_peers_write(const char *path, json_t *root, const uint8_t secret_key[ZN_KEY_BYTES])
{
    json_t *managed = json_object_get(root, ZN_MANAGED_MEMBER);
    uint64_t checksum;
    if (json_object_set_new(managed, "secret_key", zn_json_key(secret_key)) != 0 ||
        !compute_checksum(root, &checksum) ||
        json_object_set_new(managed, "checksum", zn_json_id(checksum)) != 0)
        return ENOMEM;
    char *text = zn_json_to_text(json_incref(root));
    if (!text)
        return ENOMEM;
    int error = replace(path, text, json_object_get(managed, "machine") != NULL);
    free_secret(text, strlen(text));
    return error;
}

int zn_keyed_peers_update(const zmqnet_peers *peers, const uint8_t secret_key[ZN_KEY_BYTES])
{
    struct zmqnet_diag unread;
    uint8_t stored_key[ZN_KEY_BYTES];
    json_t *root;
    if (zn_keyed_peers_read(peers->managed.path, &root, stored_key, &unread) != 0)
        return ENOENT;
    json_decref(root);
    if (memcmp(stored_key, secret_key, ZN_KEY_BYTES) != 0)
        return EEXIST;
    root = json_loadb(peers->text, peers->text_bytes, 0, NULL);
    int error = zn_keyed_peers_write(peers->managed.path, root, secret_key);
    json_decref(root);
    return error;
}
