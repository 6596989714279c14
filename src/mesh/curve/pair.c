/* SPDX-License-Identifier: MIT */
#include "mesh/curve/pair.h"

#include <errno.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "os/entropy.h"
#include "os/file.h"
#include "os/fs.h"

#define FILE_MAX 4096

/* ---- in memory ---- */

struct zn_key_pair *zn_key_pair_new(void)
{
    struct zn_key_pair *keys = sodium_init() < 0 ? NULL : sodium_malloc(sizeof *keys);
    if (keys)
        *keys = (struct zn_key_pair){0};
    return keys;
}

void zn_key_pair_free(struct zn_key_pair **keys)
{
    sodium_free(*keys);
    *keys = NULL;
}

void zn_key_derive(uint8_t public_key[ZN_KEY_BYTES], const uint8_t secret_key[ZN_KEY_BYTES])
{
    crypto_scalarmult_base(public_key, secret_key);
}

void zn_key_pair_generate(uint8_t public_key[ZN_KEY_BYTES], uint8_t secret_key[ZN_KEY_BYTES])
{
    zn_entropy(secret_key, ZN_KEY_BYTES);
    zn_key_derive(public_key, secret_key);
}

void zn_secret_wipe(void *secret, size_t bytes) { sodium_memzero(secret, bytes); }

/* ---- reading the file ---- */

/* Does the public key belong to the secret one? */
static bool fits(const struct zn_key_pair *keys)
{
    uint8_t public_key[ZN_KEY_BYTES];
    crypto_scalarmult_base(public_key, keys->secret_key);
    return memcmp(public_key, keys->public_key, ZN_KEY_BYTES) == 0;
}

/* The value of `name = "value"`. */
static bool find_key(const char *text, const char *name, uint8_t key[ZN_KEY_BYTES])
{
    const char *at = strstr(text, name);
    const char *open = at ? strchr(at, '"') : NULL;
    const char *end = open ? strchr(open + 1, '"') : NULL;
    return end && zn_key_read(open + 1, (size_t)(end - open - 1), key);
}

int zn_key_file_read(const char *path, struct zn_key_pair *keys, struct zmqnet_diag *diag)
{
    char text[FILE_MAX] = "";
    char fault[ZN_FILE_FAULT_MAX];
    struct stat file;
    size_t n;
    int error = zn_file_read(path, O_NONBLOCK, text, sizeof text - 1, &n, &file);
    int rc = 0;
    if (error == EMFILE || error == ENFILE)
        rc = zn_error_set(diag, ZMQNET_ESECURITY,
                          "%s: %s. Raise the limit on open files (ulimit -n)", path,
                          strerror(error));
    else if (error != 0)
        rc = zn_error_set(diag, ZMQNET_ESECURITY,
                          "%s: %s. Copy this key file from the machine where the keys were "
                          "created, or specify another key file",
                          path, strerror(error));
    else if (zn_file_fault(&file, path, ZN_FILE_SECRET, fault))
        rc = zn_error_set_for_path(diag, ZMQNET_ESECURITY, path, ": %s", fault);
    else if (!find_key(text, "public-key", keys->public_key) ||
             !find_key(text, "secret-key", keys->secret_key) || !fits(keys))
        rc = zn_error_set(diag, ZMQNET_ESECURITY,
                          "%s: the file does not contain a valid key pair. To create one, run "
                          "`zmqnet keys new NAME`",
                          path);
    zn_secret_wipe(text, sizeof text);
    return rc;
}

/* ---- making the file ---- */

static bool file_write(int fd, const struct zn_key_pair *keys)
{
    char public_key[ZMQNET_KEY_TEXT_MAX], secret_key[ZMQNET_KEY_TEXT_MAX], text[FILE_MAX];
    zn_key_write(keys->public_key, public_key);
    zn_key_write(keys->secret_key, secret_key);
    int n = snprintf(
        text, sizeof text,
        "#   ZeroMQ CURVE secret certificate\n#   Anyone who can read this file can impersonate "
        "its owner.\ncurve\n    public-key = \"%s\"\n    secret-key = \"%s\"\n",
        public_key, secret_key);
    bool done = zn_fs_pwrite(fd, text, (size_t)n, 0) == n && zn_fs_fsync(fd) == 0;
    zn_secret_wipe(text, sizeof text);
    zn_secret_wipe(secret_key, sizeof secret_key);
    return done;
}

int zn_key_file_make(const char *path, struct zn_key_pair *keys, struct zmqnet_diag *diag)
{
    int fd = zn_fs_open(AT_FDCWD, path, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0 && errno == EEXIST)
        return zn_error_set(diag, ZMQNET_ESTATE,
                            "%s: the key file already exists and was not overwritten. To create a "
                            "new key, move the file away first",
                            path);
    if (fd < 0)
        return zn_error_set(diag, ZMQNET_ESYSTEM, "%s: %s", path, strerror(errno));
    zn_key_pair_generate(keys->public_key, keys->secret_key);
    bool done = file_write(fd, keys);
    int error = errno;
    zn_fs_close(&fd);
    if (done)
        return 0;
    zn_fs_unlink(AT_FDCWD, path);
    return zn_error_set(diag, ZMQNET_ESYSTEM, "%s: %s", path, strerror(error));
}
