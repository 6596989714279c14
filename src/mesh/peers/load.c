/* SPDX-License-Identifier: MIT */
/* From a path or a text to a zmqnet_peers. */
#include "mesh/peers/load.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "mesh/peers/limits.h"
#include "mesh/peers/parse.h"
#include "mesh/peers/peers.h"
#include "os/file.h"

static int parse(const char *text, size_t n, zmqnet_peers **out, struct zn_diagnostics *diags)
{
    if (n > ZN_PEERS_FILE_MAX) {
        zn_diagnostics_add(diags, ZMQNET_ECONFIG, 0, 0,
                           "the peers file exceeds the limit of %u bytes", ZN_PEERS_FILE_MAX);
        return ZMQNET_ECONFIG;
    }
    zmqnet_peers *peers = calloc(1, sizeof *peers + n);
    if (!peers)
        return ZMQNET_ENOMEM;
    int rc = zn_peers_read(text, n, peers, diags);
    if (rc != 0) {
        free(peers);
        return rc;
    }
    peers->text = memcpy(peers + 1, text, n);
    peers->text_bytes = n;
    zn_peers_complete(peers);
    *out = peers;
    return 0;
}

/* ---- the file ---- */

int zn_peers_text(const char *path, char **text, size_t *text_bytes, struct stat *file,
                  struct zn_diagnostics *diags)
{
    *text = malloc(ZN_PEERS_FILE_MAX + 1);
    if (!*text)
        return ZMQNET_ENOMEM;
    int error = zn_file_read(path, 0, *text, ZN_PEERS_FILE_MAX + 1, text_bytes, file);
    const char *remedy = "Check the file and its file system";
    if (error == 0) {
        /* Shrink before freeing: freeing a large block raises glibc's mmap threshold. The mesh's
         * tables would then come from the heap and be cleared, which doubles a replica's memory. */
        char *fits = realloc(*text, *text_bytes + 1);
        if (!fits)
            return ZMQNET_ENOMEM;
        *text = fits;
        return 0;
    }
    if (error == ENOENT || error == ENOTDIR)
        remedy = "Give the path of a peers file, or create one. On a replica's own machine, a "
                 "tool can use the data directory instead (--data DIR)";
    if (error == EACCES || error == EPERM)
        remedy = "Make the file readable by this user";
    if (error == EMFILE || error == ENFILE)
        remedy = "Raise the limit on open files (ulimit -n)";
    if (error == EISDIR || error == EFBIG)
        remedy = "Give the path of a peers file";
    zn_diagnostics_add(diags, ZMQNET_ECONFIG, 0, 0, "%s. %s", strerror(error), remedy);
    return ZMQNET_ECONFIG;
}

/* The node reads the secret key from the file, and then checks who else can read the file. */
static int keep_path(const char *path, zmqnet_peers **peers, struct zn_diagnostics *diags)
{
    memset(*peers + 1, 0, (*peers)->text_bytes);
    (*peers)->text_bytes = 0;
    if (zn_file_absolute(path, (*peers)->managed.path) == 0)
        return 0;
    zmqnet_peers_free(peers);
    zn_diagnostics_add(diags, ZMQNET_ECONFIG, 0, 0, "%s. Use an absolute path", strerror(errno));
    return ZMQNET_ECONFIG;
}

static int load(const char *path, zmqnet_peers **peers, struct zn_diagnostics *diags)
{
    struct stat file;
    char *text, fault[ZN_FILE_FAULT_MAX];
    size_t n;
    int rc = zn_peers_text(path, &text, &n, &file, diags);
    if (rc == 0)
        rc = parse(text, n, peers, diags);
    free(text);
    if (rc == 0 && (*peers)->managed.is_on)
        return keep_path(path, peers, diags);
    /* Without keys nothing in the file is trusted. */
    if (rc != 0 || (*peers)->security == ZMQNET_SECURITY_NONE ||
        !zn_file_fault(&file, path, ZN_FILE_SETTINGS, fault))
        return rc;
    zmqnet_peers_free(peers);
    zn_diagnostics_add(diags, ZMQNET_ECONFIG, 0, 0, "%s", fault);
    return ZMQNET_ECONFIG;
}

/* ---- public ---- */

/* Ensures that a failure has a diagnostic, and reports their number. */
static int report(struct zn_diagnostics *found, int rc, size_t *diags_n)
{
    if (rc != 0 && found->errors_n == 0)
        zn_diagnostics_add(found, rc, 0, 0, "%s", zmqnet_error_text(rc));
    if (diags_n)
        *diags_n = found->n;
    return rc;
}

int zmqnet_peers_parse(const char *text, size_t text_bytes, zmqnet_peers **peers,
                       struct zmqnet_diag *diags, size_t diags_max, size_t *diags_n)
{
    struct zn_diagnostics found = {.out = diags, .max = diags ? diags_max : 0};
    if (peers)
        *peers = NULL;
    if (!text || !peers)
        return report(&found, ZMQNET_EINVAL, diags_n);
    return report(&found, parse(text, text_bytes, peers, &found), diags_n);
}

int zmqnet_peers_load(const char *path, zmqnet_peers **peers, struct zmqnet_diag *diags,
                      size_t diags_max, size_t *diags_n)
{
    struct zn_diagnostics found = {.out = diags, .max = diags ? diags_max : 0, .path = path};
    if (peers)
        *peers = NULL;
    if (!path || !peers)
        return report(&found, ZMQNET_EINVAL, diags_n);
    return report(&found, load(path, peers, &found), diags_n);
}
