/* SPDX-License-Identifier: MIT */
#include "log/backup/overwrite.h"

#include <errno.h>
#include <limits.h>
#include <string.h>

#include "base/errors.h"
#include "disk/files/header.h"
#include "disk/files/io.h"
#include "disk/files/names.h"
#include "os/fs.h"

static const struct {
    const char *start, *noun;
} kinds[] = {
    [ZN_OUTPUT_BACKUP] = {ZN_MAGIC_SNAPSHOT, "a backup"},
    /* A file that was written for an import has no such line, or has it with other spacing. */
    [ZN_OUTPUT_JSONL] = {"{\"type\":\"schema\",\"format\":", "an export in JSON Lines"},
    [ZN_OUTPUT_SQLITE] = {"SQLite format 3", "a SQLite database"},
};
constexpr size_t START_BYTES_MAX = 32;

static bool starts_like(const uint8_t *start, size_t bytes, size_t kind)
{
    return memcmp(start, kinds[kind].start, strnlen(kinds[kind].start, bytes)) == 0;
}

/* A snapshot has the format of a backup, but its replica needs it. */
static bool is_snapshot(int dir, const char *name)
{
    struct zn_datafile file;
    struct stat metadata;
    return zn_datafile_parse(name, ZN_IN_SUBDIRECTORY, &file) &&
           zn_fs_lstat(dir, ZN_METADATA_NAME, &metadata) == 0;
}

/* A lock file is empty, but a second process could lock the file that replaces it. */
static bool is_lock(int dir, const char *name)
{
    struct stat manifest;
    return strcmp(name, ZN_WORKERS_LOCK) == 0 ||
           (strcmp(name, ZN_LOCK_NAME) == 0 && zn_fs_lstat(dir, ZN_MANIFEST_NAME, &manifest) == 0);
}

static int fail_to_read(struct zmqnet_diag *why, const char *cause)
{
    return zn_error_set(why, ZMQNET_ESYSTEM, "it cannot be read: %s", cause);
}

static int check_start(const uint8_t *start, size_t bytes, enum zn_output_kind kind,
                       struct zmqnet_diag *why)
{
    if (starts_like(start, bytes, kind))
        return 0;
    for (size_t other = 0; other < sizeof kinds / sizeof *kinds; other++)
        if (starts_like(start, bytes, other))
            return zn_error_set(why, ZMQNET_ESTATE, "it is %s, and not %s", kinds[other].noun,
                                kinds[kind].noun);
    return zn_error_set(why, ZMQNET_ESTATE, "it is not %s", kinds[kind].noun);
}

int zn_overwrite_check(int dir, const char *name, enum zn_output_kind kind, struct zmqnet_diag *why)
{
    struct stat file;
    if (zn_fs_lstat(dir, name, &file) != 0)
        return errno == ENOENT ? 0 : fail_to_read(why, strerror(errno));
    if (S_ISFIFO(file.st_mode) || S_ISCHR(file.st_mode))
        return 0;
    if (S_ISBLK(file.st_mode))
        return zn_error_set(why, ZMQNET_ESTATE, "it is a block device");
    if (is_snapshot(dir, name) || is_lock(dir, name))
        return zn_error_set(why, ZMQNET_ESTATE, "it is a part of a data directory");

    struct zn_input input;
    struct zn_fault fault;
    const uint8_t *start;
    int rc = zn_input_open(&input, dir, name, ZN_IO_CACHED, &fault);
    size_t bytes = input.bytes < START_BYTES_MAX ? (size_t)input.bytes : START_BYTES_MAX;
    if (rc == 0 && bytes > 0)
        rc = zn_input_read(&input, 0, bytes, &start, &fault);
    if (rc == 0 && bytes > 0)
        rc = check_start(start, bytes, kind, why);
    else if (rc != 0)
        rc = fail_to_read(why, fault.what);
    zn_input_close(&input);
    return rc;
}

int zn_overwrite_check_jsonl(const char *path, struct zmqnet_diag *diag)
{
    char real[PATH_MAX];
    struct zmqnet_diag why;
    /* If the path cannot be resolved, the file is new, or opening it will report the cause. */
    if (!zn_fs_realpath(path, real) ||
        zn_overwrite_check(AT_FDCWD, real, ZN_OUTPUT_JSONL, &why) == 0)
        return 0;
    return zn_error_set_for_path(
        diag, why.code, path,
        " was not replaced, because %s. Name another file, or remove this file first", why.text);
}
