/* SPDX-License-Identifier: MIT */
#include "log/backup/rotation.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/calendar.h"
#include "disk/files/header.h"
#include "disk/files/snapshot_file.h"
#include "log/backup/limits.h"
#include "os/entropy.h"
#include "os/fs.h"

#define DAY_S 86400u
#define YEAR_MAX 9999u

/* ---- names ---- */

/* gmtime_r() reads the files of the time zone, which only src/os may do. */
static void format_time(uint64_t time_s, char text[32])
{
    unsigned year = 1970, month = 1;
    uint64_t days = time_s / DAY_S;
    unsigned seconds = (unsigned)(time_s % DAY_S);
    while (days >= zn_days_in_month(year, month) && year <= YEAR_MAX) {
        days -= zn_days_in_month(year, month);
        year += month == 12;
        month = month % 12 + 1;
    }
    snprintf(text, 32, "%04u%02u%02uT%02u%02u%02uZ", year, month, (unsigned)days + 1,
             seconds / 3600, seconds / 60 % 60, seconds % 60);
}

/* Accepts more than format_time() writes, so the caller must compare the whole name. */
static bool parse_time(const char *text, uint64_t *time_s)
{
    unsigned year, month, day, hour, minute, second;
    if (sscanf(text, "%4u%2u%2uT%2u%2u%2u", &year, &month, &day, &hour, &minute, &second) != 6 ||
        year > YEAR_MAX || month > 12)
        return false;
    uint64_t days = day - 1;
    for (unsigned i = 1970 * 12; i + 1 < year * 12 + month; i++)
        days += zn_days_in_month(i / 12, i % 12 + 1);
    *time_s = days * DAY_S + hour * 3600 + minute * 60 + second;
    return true;
}

static size_t format_prefix(const struct zn_rotation *rotation, char name[NAME_MAX + 1])
{
    return (size_t)snprintf(name, NAME_MAX + 1, "%s-%s-%016" PRIx64 "-",
                            rotation->log[0] ? rotation->log : "log", rotation->replica,
                            rotation->log_id);
}

void zn_rotation_name(const struct zn_rotation *rotation, struct zn_rotated_file file,
                      char name[NAME_MAX + 1])
{
    char time[32];
    size_t n = format_prefix(rotation, name);
    format_time(file.time_s, time);
    snprintf(name + n, NAME_MAX + 1 - n, "%012" PRIu64 "-%s.backup", file.index, time);
}

static bool parse_name(const struct zn_rotation *rotation, const char *name,
                       struct zn_rotated_file *file)
{
    char expected[NAME_MAX + 1];
    char *end;
    size_t n = format_prefix(rotation, expected);
    if (strncmp(name, expected, n) != 0)
        return false;
    file->index = strtoull(name + n, &end, 10);
    if (*end != '-' || !parse_time(end + 1, &file->time_s))
        return false;
    zn_rotation_name(rotation, *file, expected);
    return strcmp(name, expected) == 0;
}

/* ---- listing ---- */

/* The rotation's files up to `index_max`, with the lowest index first. */
struct listing {
    const struct zn_rotation *rotation;
    uint64_t index_max;
    size_t n;
    struct zn_rotated_file files[ZN_BACKUPS_LISTED_MAX];
};

/* Sets file->term. A file that cannot be read is not counted, so that it displaces no good file. */
static bool has_matching_header(const struct zn_rotation *rotation, const char *name,
                                struct zn_rotated_file *file)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    bool matches = zn_snapshot_open_named(&reader, rotation->directory_fd, name, &fault) == 0 &&
                   zn_snapshot_begin_payload(&reader, &fault) == 0 &&
                   reader.label.identity.log_id == rotation->log_id &&
                   reader.header.of.index == file->index;
    file->term = reader.header.of.term;
    zn_snapshot_close(&reader);
    return matches;
}

static void add_if_own(const char *name, void *arg)
{
    struct listing *listing = arg;
    struct zn_rotated_file file;
    if (listing->n < ZN_BACKUPS_LISTED_MAX && parse_name(listing->rotation, name, &file) &&
        file.index <= listing->index_max && has_matching_header(listing->rotation, name, &file))
        listing->files[listing->n++] = file;
}

static int compare_files(const void *left, const void *right)
{
    const struct zn_rotated_file *a = left, *b = right;
    if (a->index != b->index)
        return a->index < b->index ? -1 : 1;
    return (a->time_s > b->time_s) - (a->time_s < b->time_s);
}

/* Returns a listing that the caller frees, or NULL with errno. */
static struct listing *list_files(const struct zn_rotation *rotation, uint64_t index_max)
{
    struct listing *listing = malloc(sizeof *listing);
    if (!listing) {
        errno = ENOMEM;
        return NULL;
    }
    listing->rotation = rotation;
    listing->index_max = index_max;
    listing->n = 0;
    if (zn_fs_list(rotation->directory_fd, add_if_own, listing) != 0) {
        free(listing);
        return NULL;
    }
    qsort(listing->files, listing->n, sizeof *listing->files, compare_files);
    return listing;
}

int zn_rotation_find_newest(const struct zn_rotation *rotation, uint64_t index_max,
                            struct zn_rotated_file *newest)
{
    struct listing *listing = list_files(rotation, index_max);
    if (!listing)
        return -1;
    *newest = listing->n > 0 ? listing->files[listing->n - 1] : (struct zn_rotated_file){0};
    free(listing);
    return 0;
}

/* ---- removing ---- */

static int remove_file(const struct zn_rotation *rotation, const char *name)
{
    if (rotation->is_cancelled) {
        errno = ECANCELED;
        return -1;
    }
    return zn_fs_unlink(rotation->directory_fd, name) == 0 || errno == ENOENT ? 0 : -1;
}

struct leftover {
    char prefix[32];
    char name[NAME_MAX + 1];
};

static void note_if_leftover(const char *name, void *arg)
{
    struct leftover *leftover = arg;
    if (strncmp(name, leftover->prefix, strlen(leftover->prefix)) == 0)
        snprintf(leftover->name, sizeof leftover->name, "%s", name);
}

/* The replica's name is hashed, because the whole name must fit into a struct zn_datafile. */
int zn_rotation_begin(const struct zn_rotation *rotation, char temporary[NAME_MAX + 1])
{
    struct leftover leftover = {};
    snprintf(leftover.prefix, sizeof leftover.prefix, ".unfinished-%016" PRIx64 "-",
             zn_checksum(rotation->replica, strlen(rotation->replica), rotation->log_id));
    snprintf(temporary, NAME_MAX + 1, "%s%016" PRIx64, leftover.prefix, zn_rand_incarnation());
    if (zn_fs_list(rotation->directory_fd, note_if_leftover, &leftover) != 0)
        return -1;
    return leftover.name[0] ? remove_file(rotation, leftover.name) : 0;
}

static void forget(struct listing *listing, size_t i)
{
    listing->n--;
    memmove(&listing->files[i], &listing->files[i + 1], (listing->n - i) * sizeof *listing->files);
}

/* Returns the position of the next file to remove, or listing->n if there is none. The listing does
 * not contain `added`. */
static size_t choose_victim(const struct listing *listing, struct zn_rotated_file added,
                            bool is_timed_by_clock)
{
    const struct zn_rotation *rotation = listing->rotation;
    for (size_t i = 0; i < listing->n; i++)
        if (listing->files[i].index == added.index && listing->files[i].term == added.term)
            return i;
    if (listing->n < rotation->keep)
        return listing->n;
    if (!is_timed_by_clock)
        return 0;
    const struct zn_rotated_file *files = listing->files;
    for (size_t i = listing->n; i-- > 0;)
        if (files[i].time_s < added.time_s + rotation->interval_s &&
            added.time_s < files[i].time_s + rotation->interval_s)
            return i;
    for (size_t i = listing->n; i-- > 1;)
        if (files[i].time_s > added.time_s || files[i].time_s < files[i - 1].time_s)
            return i;
    return 0;
}

/* The removals are not synced, because a file that returns after a power loss does no harm. */
int zn_rotation_prune(const struct zn_rotation *rotation, struct zn_rotated_file added,
                      bool is_timed_by_clock)
{
    struct listing *listing = list_files(rotation, added.index);
    if (!listing)
        return -1;
    for (size_t i = listing->n; i-- > 0;)
        if (compare_files(&listing->files[i], &added) == 0)
            forget(listing, i);
    int rc = 0;
    while (rc == 0) {
        size_t victim = choose_victim(listing, added, is_timed_by_clock);
        if (victim == listing->n)
            break;
        char name[NAME_MAX + 1];
        zn_rotation_name(rotation, listing->files[victim], name);
        rc = remove_file(rotation, name);
        forget(listing, victim);
    }
    free(listing);
    return rc;
}
