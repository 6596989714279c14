/* SPDX-License-Identifier: MIT */
#include "disk/files/names.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "base/remedy.h"
#include "os/fs.h"

#define SUBDIRECTORY_PREFIX "raft"
#define DELETED_PREFIX "deleted-" SUBDIRECTORY_PREFIX

static struct zn_datafile numbered(enum zn_datafile_kind kind, const char *prefix, uint64_t number)
{
    struct zn_datafile file = {.kind = kind, .number = number};
    snprintf(file.name, sizeof file.name, "%s-%" PRIu64, prefix, number);
    return file;
}

struct zn_datafile zn_datafile_segment(uint64_t number)
{
    return numbered(ZN_DATAFILE_SEGMENT, "wal", number);
}

struct zn_datafile zn_datafile_snapshot(uint64_t index)
{
    return numbered(ZN_DATAFILE_SNAPSHOT, "snapshot", index);
}

struct zn_datafile zn_datafile_moved(uint64_t number)
{
    return numbered(ZN_DATAFILE_MOVED, "moved", number);
}

static const char *prefix_of(enum zn_datafile_kind kind)
{
    assert(kind == ZN_DATAFILE_SUBDIRECTORY || kind == ZN_DATAFILE_DELETED);
    return kind == ZN_DATAFILE_DELETED ? DELETED_PREFIX : SUBDIRECTORY_PREFIX;
}

static struct zn_datafile of_log(enum zn_datafile_kind kind, const char *log)
{
    assert(zn_name_is_valid(log));
    struct zn_datafile file = {.kind = kind};
    snprintf(file.name, sizeof file.name, "%s%s%s", prefix_of(kind), *log ? "-" : "", log);
    return file;
}

struct zn_datafile zn_datafile_subdirectory(const char *log)
{
    return of_log(ZN_DATAFILE_SUBDIRECTORY, log);
}

struct zn_datafile zn_datafile_deleted(const char *log) { return of_log(ZN_DATAFILE_DELETED, log); }

const char *zn_datafile_log(const struct zn_datafile *file)
{
    const char *rest = file->name + strlen(prefix_of(file->kind));
    return *rest ? rest + 1 : rest;
}

struct zn_datafile zn_datafile_quarantined(const struct zn_datafile *of, uint64_t loss_epoch)
{
    assert(of->kind == ZN_DATAFILE_SEGMENT || of->kind == ZN_DATAFILE_SNAPSHOT ||
           of->kind == ZN_DATAFILE_MOVED);
    struct zn_datafile file = {.kind = ZN_DATAFILE_QUARANTINED, .number = loss_epoch};
    snprintf(file.name, sizeof file.name, "quarantine-%" PRIu64 "-%.29s", loss_epoch, of->name);
    return file;
}

struct zn_remove_command zn_remove_command(const char *path, const char *log)
{
    struct zn_remove_command command;
    char quoted[ZN_QUOTED_MAX];
    bool fits = path && zn_quote(path, true, nullptr, quoted) && strlen(quoted) <= ZN_NAME_MAX;
    snprintf(command.text, sizeof command.text, "`zmqnet remove %.*s%s%s`", ZN_NAME_MAX,
             fits ? quoted : "DATA_DIR", *log ? " --log-name " : "", log);
    return command;
}

/* A name is ours if we would have written it just so: "wal-007" is not. */
static bool parse_numbered(const char *name, enum zn_location location, struct zn_datafile *file)
{
    static const struct {
        enum zn_location location;
        enum zn_datafile_kind kind;
        const char *prefix;
    } forms[] = {
        {ZN_IN_DATADIR, ZN_DATAFILE_SEGMENT, "wal"},
        {ZN_IN_DATADIR, ZN_DATAFILE_FORMER, "log"},
        {ZN_IN_DATADIR, ZN_DATAFILE_FORMER, "snapshot"},
        {ZN_IN_SUBDIRECTORY, ZN_DATAFILE_SNAPSHOT, "snapshot"},
        {ZN_IN_SUBDIRECTORY, ZN_DATAFILE_MOVED, "moved"},
    };
    const char *dash = strchr(name, '-');
    for (size_t i = 0; dash && i < sizeof forms / sizeof *forms; i++) {
        if (forms[i].location != location || name[0] != forms[i].prefix[0])
            continue;
        *file = numbered(forms[i].kind, forms[i].prefix, strtoull(dash + 1, NULL, 10));
        if (strcmp(name, file->name) == 0)
            return true;
    }
    return false;
}

static bool parse_quarantined(const char *name, enum zn_location location, struct zn_datafile *file)
{
    const char *dash = strchr(name, '-');
    if (!dash)
        return false;
    char *rest;
    uint64_t loss_epoch = strtoull(dash + 1, &rest, 10);
    struct zn_datafile original;
    if (rest[0] != '-' || !parse_numbered(rest + 1, location, &original) ||
        original.kind == ZN_DATAFILE_FORMER)
        return false;
    *file = zn_datafile_quarantined(&original, loss_epoch);
    return strcmp(name, file->name) == 0;
}

static bool parse_of_log(const char *name, enum zn_datafile_kind kind, struct zn_datafile *file)
{
    size_t n = strlen(prefix_of(kind));
    if (strncmp(name, prefix_of(kind), n) != 0)
        return false;
    const char *log = name[n] != '\0' ? name + n + 1 : "";
    if (!zn_name_is_valid(log))
        return false;
    *file = of_log(kind, log);
    return strcmp(name, file->name) == 0;
}

bool zn_datafile_parse(const char *name, enum zn_location location, struct zn_datafile *file)
{
    static const struct {
        enum zn_location location;
        struct zn_datafile file;
    } fixed[] = {
        {ZN_IN_DATADIR, {ZN_DATAFILE_MANIFEST, 0, ZN_MANIFEST_NAME}},
        {ZN_IN_DATADIR, {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_MANIFEST_NAME}},
        {ZN_IN_DATADIR, {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_SEGMENT_NAME}},
        {ZN_IN_DATADIR, {ZN_DATAFILE_FORMER, 0, "owner"}},
        {ZN_IN_SUBDIRECTORY, {ZN_DATAFILE_METADATA, 0, ZN_METADATA_NAME}},
        {ZN_IN_SUBDIRECTORY, {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_METADATA_NAME}},
        {ZN_IN_SUBDIRECTORY, {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_MOVED_NAME}},
        {ZN_IN_SUBDIRECTORY, {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_SNAPSHOT_NAME}},
        {ZN_IN_SUBDIRECTORY, {ZN_DATAFILE_UNFINISHED, 0, ZN_INCOMING_NAME}},
    };
    for (size_t i = 0; i < sizeof fixed / sizeof *fixed; i++) {
        if (fixed[i].location == location && strcmp(name, fixed[i].file.name) == 0) {
            *file = fixed[i].file;
            return true;
        }
    }
    if (parse_numbered(name, location, file) || parse_quarantined(name, location, file))
        return true;
    return location == ZN_IN_DATADIR && (parse_of_log(name, ZN_DATAFILE_SUBDIRECTORY, file) ||
                                         parse_of_log(name, ZN_DATAFILE_DELETED, file));
}

static void add_name(const char *name, void *arg)
{
    struct zn_listing *listing = arg;
    struct zn_datafile file;
    if (!zn_datafile_parse(name, listing->location, &file))
        return;
    if (listing->n == listing->max) {
        size_t max = 2 * listing->max + 16;
        struct zn_datafile *files = realloc(listing->files, max * sizeof *files);
        if (!files) {
            listing->is_incomplete = true;
            return;
        }
        listing->files = files;
        listing->max = max;
    }
    listing->files[listing->n++] = file;
}

static int compare_files(const void *left, const void *right)
{
    const struct zn_datafile *a = left, *b = right;
    if (a->kind != b->kind)
        return a->kind < b->kind ? -1 : 1;
    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    return strcmp(a->name, b->name);
}

int zn_listing_read(struct zn_listing *listing, int dir, enum zn_location location,
                    struct zn_fault *fault)
{
    int rc = 0;
    *listing = (struct zn_listing){.location = location};
    if (zn_fs_list(dir, add_name, listing) != 0)
        rc = zn_fault_io(fault, "", errno);
    else if (listing->is_incomplete)
        rc = zn_fault_io(fault, "", ENOMEM);
    if (rc != 0)
        zn_listing_free(listing);
    if (listing->n > 1)
        qsort(listing->files, listing->n, sizeof *listing->files, compare_files);
    return rc;
}

const struct zn_datafile *zn_listing_find(const struct zn_listing *listing,
                                          enum zn_datafile_kind kind)
{
    for (size_t i = 0; i < listing->n; i++)
        if (listing->files[i].kind == kind)
            return &listing->files[i];
    return NULL;
}

void zn_listing_free(struct zn_listing *listing)
{
    free(listing->files);
    *listing = (struct zn_listing){0};
}
