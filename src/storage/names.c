/* SPDX-License-Identifier: MIT */
#include "storage/names.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "os/fs.h"

struct zn_datafile zn_datafile_segment(uint64_t number)
{
    struct zn_datafile file = {.kind = ZN_DATAFILE_SEGMENT, .number = number};
    snprintf(file.name, sizeof file.name, "log-%" PRIu64, number);
    return file;
}

struct zn_datafile zn_datafile_snapshot(uint64_t index)
{
    struct zn_datafile file = {.kind = ZN_DATAFILE_SNAPSHOT, .number = index};
    snprintf(file.name, sizeof file.name, "snapshot-%" PRIu64, index);
    return file;
}

struct zn_datafile zn_datafile_quarantined(const struct zn_datafile *of, uint64_t loss)
{
    assert(of->kind == ZN_DATAFILE_SEGMENT || of->kind == ZN_DATAFILE_SNAPSHOT);
    struct zn_datafile file = {.kind = ZN_DATAFILE_QUARANTINED, .number = loss};
    snprintf(file.name, sizeof file.name, "quarantine-%" PRIu64 "-%s", loss, of->name);
    return file;
}

/* A name is ours if we would have written it just so: "log-007" is not. */
static bool parse_numbered(const char *name, struct zn_datafile *file)
{
    const char *dash = strchr(name, '-');
    if (!dash)
        return false;
    char *rest;
    uint64_t number = strtoull(dash + 1, &rest, 10);
    struct zn_datafile original;
    if (name[0] == 'l')
        *file = zn_datafile_segment(number);
    else if (name[0] == 's')
        *file = zn_datafile_snapshot(number);
    else if (rest[0] == '-' && rest[1] != 'q' && parse_numbered(rest + 1, &original))
        *file = zn_datafile_quarantined(&original, number);
    else
        return false;
    return strcmp(name, file->name) == 0;
}

bool zn_datafile_parse(const char *name, struct zn_datafile *file)
{
    static const struct zn_datafile fixed[] = {
        {ZN_DATAFILE_MANIFEST, 0, ZN_MANIFEST_NAME},
        {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_MANIFEST_NAME},
        {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_SEGMENT_NAME},
        {ZN_DATAFILE_UNFINISHED, 0, ZN_NEW_SNAPSHOT_NAME},
        {ZN_DATAFILE_UNFINISHED, 0, ZN_INCOMING_NAME},
    };
    for (size_t i = 0; i < sizeof fixed / sizeof *fixed; i++) {
        if (strcmp(name, fixed[i].name) == 0) {
            *file = fixed[i];
            return true;
        }
    }
    return parse_numbered(name, file);
}

static void add_name(const char *name, void *arg)
{
    struct zn_listing *listing = arg;
    struct zn_datafile file;
    if (!zn_datafile_parse(name, &file))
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

int zn_listing_read(struct zn_listing *listing, int dir, struct zn_fault *fault)
{
    int rc = 0;
    *listing = (struct zn_listing){0};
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

void zn_listing_free(struct zn_listing *listing)
{
    free(listing->files);
    *listing = (struct zn_listing){0};
}
