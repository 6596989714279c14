/* SPDX-License-Identifier: MIT */
#include "sim/kernel/disk.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "sim/kernel/event.h"
#include "sim/kernel/memory.h"

#define HEADER_BYTES 64 /* where formats keep what matters most */

/* NULL is all zero, which keeps preallocated files cheap. The sector is dirty if the two differ.
 * After the end of the file, `cached` is all zero. */
struct sim_sector {
    uint8_t *cached, *durable;
    bool is_dropped; /* they differ after a failed sync, and the kernel takes it for clean */
};

static const uint8_t zeros[SIM_SECTOR_BYTES];

static bool survives(uint32_t percent) { return percent == 100 || sim_random_below(100) < percent; }

/* ---- files ---- */

static size_t sectors_for(uint64_t bytes)
{
    return (size_t)((bytes + SIM_SECTOR_BYTES - 1) / SIM_SECTOR_BYTES);
}

static void sector_write(struct sim_sector *sector, size_t at, const uint8_t *data, size_t bytes)
{
    const uint8_t *before = sector->cached ? sector->cached : zeros;
    sector->is_dropped = false;
    if (memcmp(before + at, data, bytes) == 0)
        return;
    if (!sector->cached || sector->cached == sector->durable)
        sector->cached = memcpy(sim_alloc(SIM_SECTOR_BYTES), before, SIM_SECTOR_BYTES);
    memcpy(sector->cached + at, data, bytes);
}

static void sector_settle(struct sim_sector *sector, bool becomes_durable)
{
    assert(sector->cached != sector->durable);
    if (becomes_durable) {
        sim_free(sector->durable);
        sector->durable = sector->cached;
    } else {
        sim_free(sector->cached);
        sector->cached = sector->durable;
    }
    sector->is_dropped = false;
}

static bool is_dirty(const struct sim_sector *sector)
{
    return sector->cached != sector->durable && !sector->is_dropped;
}

/* The numbers of those that touch [from, to). */
#define EACH_SECTOR(i, file, from, to)                                                             \
    for (size_t i = (size_t)((from) / SIM_SECTOR_BYTES);                                           \
         i < (file)->sectors_n && (uint64_t)i * SIM_SECTOR_BYTES < (to); i++)

/* Each dirty sector becomes durable, or falls back to what is. */
static void settle(struct sim_inode *file, uint64_t from, uint64_t to, uint32_t survival_percent)
{
    EACH_SECTOR (i, file, from, to)
        if (is_dirty(&file->sectors[i]))
            sector_settle(&file->sectors[i], survives(survival_percent));
}

static void zero_past_end(struct sim_inode *file)
{
    size_t end = sectors_for(file->bytes);
    size_t used = (size_t)(file->bytes % SIM_SECTOR_BYTES);
    if (used > 0)
        sector_write(&file->sectors[end - 1], used, zeros, SIM_SECTOR_BYTES - used);
    for (size_t i = end; i < file->sectors_n; i++) {
        if (file->sectors[i].cached != file->sectors[i].durable)
            sim_free(file->sectors[i].cached);
        file->sectors[i].cached = NULL;
        file->sectors[i].is_dropped = false;
    }
}

void sim_file_truncate(struct sim_inode *file, uint64_t bytes)
{
    assert(!file->is_directory);
    bool shrinks = bytes < file->bytes;
    file->bytes = bytes;
    file->sectors =
        sim_grow(file->sectors, &file->sectors_n, sectors_for(bytes), sizeof *file->sectors);
    if (shrinks)
        zero_past_end(file);
}

size_t sim_file_read(const struct sim_inode *file, void *data, size_t bytes, uint64_t offset)
{
    uint64_t end = sim_min(offset + bytes, file->bytes);
    uint64_t at = offset;
    while (at < end) {
        const uint8_t *cached = file->sectors[at / SIM_SECTOR_BYTES].cached;
        size_t within = (size_t)(at % SIM_SECTOR_BYTES);
        size_t n = (size_t)sim_min(end - at, SIM_SECTOR_BYTES - within);
        memmove((uint8_t *)data + (at - offset), (cached ? cached : zeros) + within, n);
        at += n;
    }
    return (size_t)(at - offset);
}

void sim_file_write(struct sim_inode *file, const void *data, size_t bytes, uint64_t offset)
{
    uint64_t end = offset + bytes;
    if (end > file->bytes)
        sim_file_truncate(file, end);
    for (uint64_t at = offset; at < end;) {
        size_t within = (size_t)(at % SIM_SECTOR_BYTES);
        size_t n = (size_t)sim_min(end - at, SIM_SECTOR_BYTES - within);
        sector_write(&file->sectors[at / SIM_SECTOR_BYTES], within,
                     (const uint8_t *)data + (at - offset), n);
        at += n;
    }
}

void sim_file_sync(struct sim_inode *file, uint64_t from, uint64_t to)
{
    settle(file, from, to, 100);
    file->durable_bytes = file->bytes;
}

void sim_file_fail_sync(struct sim_inode *file, uint64_t from, uint64_t to)
{
    EACH_SECTOR (i, file, from, sim_min(to, file->bytes)) {
        if (!is_dirty(&file->sectors[i]))
            continue;
        if (sim_one_in(2))
            sector_settle(&file->sectors[i], true);
        else
            file->sectors[i].is_dropped = true;
    }
    if (sim_one_in(3))
        sim_file_evict(file, from, to);
}

void sim_file_evict(struct sim_inode *file, uint64_t from, uint64_t to)
{
    EACH_SECTOR (i, file, from, to) {
        if (!file->sectors[i].is_dropped)
            continue;
        sector_settle(&file->sectors[i], false);
        if (i + 1 == sectors_for(file->bytes))
            zero_past_end(file);
    }
}

bool sim_file_is_durable(const struct sim_inode *file, uint64_t from, uint64_t to)
{
    to = sim_min(to, file->bytes);
    EACH_SECTOR (i, file, from, to)
        if (file->sectors[i].cached != file->sectors[i].durable)
            return false;
    return to <= file->durable_bytes;
}

static void file_lose_power(struct sim_inode *file, uint32_t survival_percent)
{
    sim_file_evict(file, 0, UINT64_MAX);
    if (file->bytes != file->durable_bytes && !survives(survival_percent)) {
        if (file->bytes < file->durable_bytes)
            settle(file, file->bytes, UINT64_MAX, 0); /* a lost truncation has freed nothing */
        file->bytes = file->durable_bytes;
    }
    settle(file, 0, file->bytes, survival_percent);
    zero_past_end(file);
    sim_file_sync(file, 0, UINT64_MAX);
}

uint64_t sim_file_flip_bit(struct sim_inode *file)
{
    uint64_t offset = sim_random_below((size_t)sim_min(file->bytes, HEADER_BYTES));
    if (file->appended_us != 0 && sim_one_in(2)) {
        uint64_t back = sim_min(sim_random_below(4) * SIM_BLOCK_BYTES, file->appended_offset);
        offset = file->appended_offset - back + sim_random_below(4 * HEADER_BYTES);
        offset = sim_min(offset, file->bytes - 1);
    } else if (sim_one_in(2)) {
        for (int tries = 0; tries < 1000; tries++) {
            offset = sim_random_below((size_t)file->bytes);
            if (file->sectors[offset / SIM_SECTOR_BYTES].cached)
                break;
        }
    }
    uint8_t byte = 0;
    sim_file_read(file, &byte, 1, offset);
    byte ^= (uint8_t)(1u << sim_random_below(8));
    sim_file_write(file, &byte, 1, offset);
    settle(file, offset, offset + 1, 100);
    return offset;
}

/* ---- directories ---- */

static struct sim_link *links_find(const struct sim_links *links, const char *name)
{
    for (size_t i = 0; i < links->n; i++)
        if (strcmp(links->at[i].name, name) == 0)
            return &links->at[i];
    return NULL;
}

static void links_put(struct sim_links *links, const struct sim_link *link)
{
    struct sim_link *slot = links_find(links, link->name);
    if (!slot) {
        links->at = sim_grow(links->at, &links->capacity, links->n + 1, sizeof *links->at);
        slot = &links->at[links->n++];
    }
    *slot = *link;
}

/* Goes by the inode, not by its old name: the change that gave it that name may have been lost. */
static void links_apply(struct sim_links *links, const struct sim_link *change)
{
    for (size_t i = 0; i < links->n; i++)
        if (links->at[i].inode == change->inode)
            links->at[i] = links->at[--links->n];
    if (change->name[0] != '\0')
        links_put(links, change);
}

static void set_name(struct sim_inode *directory, struct sim_inode *inode, const char *name)
{
    assert(directory->is_directory && inode);
    assert(strlen(name) <= SIM_FILE_NAME_MAX);
    struct sim_links *changes = &directory->changes;
    changes->at = sim_grow(changes->at, &changes->capacity, changes->n + 1, sizeof *changes->at);
    struct sim_link *change = &changes->at[changes->n++];
    change->inode = inode;
    snprintf(change->name, sizeof change->name, "%s", name);
    links_apply(&directory->links, change);
}

static void directory_settle(struct sim_inode *directory, uint32_t survival_percent)
{
    for (size_t i = 0; i < directory->changes.n; i++)
        if (survives(survival_percent))
            links_apply(&directory->durable_links, &directory->changes.at[i]);
    directory->changes.n = 0;
    directory->links.n = 0;
    for (size_t i = 0; i < directory->durable_links.n; i++)
        links_put(&directory->links, &directory->durable_links.at[i]);
}

void sim_directory_sync(struct sim_inode *directory) { directory_settle(directory, 100); }

struct sim_inode *sim_directory_find(struct sim_inode *directory, const char *name)
{
    if (strcmp(name, ".") == 0 || name[0] == '\0')
        return directory;
    if (strcmp(name, "..") == 0)
        return directory->parent;
    const struct sim_link *link = links_find(&directory->links, name);
    return link ? link->inode : NULL;
}

struct sim_inode *sim_directory_create(struct sim_disk *disk, struct sim_inode *directory,
                                       const char *name, bool is_directory)
{
    struct sim_inode *inode = sim_alloc(sizeof *inode);
    *inode = (struct sim_inode){
        .next = disk->inodes,
        .parent = directory,
        .number = disk->inodes->number + 1,
        .is_directory = is_directory,
        .is_reliable = directory->is_reliable,
    };
    disk->inodes = inode;
    set_name(directory, inode, name);
    return inode;
}

void sim_directory_rename(struct sim_inode *directory, const char *from, const char *to)
{
    set_name(directory, sim_directory_find(directory, from), to);
}

void sim_directory_move(struct sim_inode *source, const char *from, struct sim_inode *target,
                        const char *to)
{
    struct sim_inode *inode = sim_directory_find(source, from);
    set_name(source, inode, "");
    set_name(target, inode, to);
    inode->parent = target;
    sim_directory_sync(source);
    sim_directory_sync(target);
}

uint64_t sim_directory_bytes(const struct sim_inode *directory)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < directory->links.n; i++) {
        const struct sim_inode *inode = directory->links.at[i].inode;
        bytes += inode->is_directory ? sim_directory_bytes(inode) : inode->bytes;
    }
    return bytes;
}

/* Whether none of the changes from the `first` one on renames or unlinks the file. */
static bool stays(const struct sim_inode *file, size_t first)
{
    const struct sim_links *changes = &file->parent->changes;
    for (size_t i = first; i < changes->n; i++)
        if (changes->at[i].inode == file)
            return false;
    return true;
}

bool sim_inode_has_durable_path(const struct sim_inode *inode)
{
    return inode->parent == inode || (stays(inode, 0) && sim_inode_has_durable_path(inode->parent));
}

bool sim_directory_keeps_name(const struct sim_inode *directory, const char *name)
{
    for (size_t i = 0; i < directory->changes.n; i++) {
        const struct sim_link *change = &directory->changes.at[i];
        if (strcmp(change->name, name) != 0)
            continue;
        if (!stays(change->inode, i + 1) || !sim_file_is_durable(change->inode, 0, UINT64_MAX))
            return false;
    }
    const struct sim_link *synced = links_find(&directory->durable_links, name);
    return synced && sim_inode_has_durable_path(synced->inode) &&
           sim_file_is_durable(synced->inode, 0, UINT64_MAX);
}

void sim_directory_copy(struct sim_disk *disk, const struct sim_inode *from, struct sim_inode *to)
{
    for (size_t i = 0; i < from->links.n; i++) {
        const struct sim_inode *original = from->links.at[i].inode;
        struct sim_inode *copy =
            sim_directory_create(disk, to, from->links.at[i].name, original->is_directory);
        if (original->is_directory) {
            sim_directory_copy(disk, original, copy);
            continue;
        }
        sim_file_truncate(copy, original->bytes);
        EACH_SECTOR (k, original, 0, original->bytes)
            if (original->sectors[k].cached)
                sector_write(&copy->sectors[k], 0, original->sectors[k].cached, SIM_SECTOR_BYTES);
        sim_file_sync(copy, 0, UINT64_MAX);
    }
    sim_directory_sync(to);
}

/* ---- the disk ---- */

struct sim_inode *sim_disk_walk(struct sim_disk *disk, struct sim_inode *from, const char *path,
                                const char **name)
{
    struct sim_inode *directory = path[0] == '/' ? disk->root : from;
    for (const char *slash; (slash = strchr(path, '/')) != NULL; path = slash + 1) {
        char component[SIM_FILE_NAME_MAX + 1];
        snprintf(component, sizeof component, "%.*s", (int)(slash - path), path);
        directory = sim_directory_find(directory, component);
        if (!directory || !directory->is_directory)
            return NULL;
    }
    *name = path;
    return directory;
}

struct sim_inode *sim_disk_find(struct sim_disk *disk, const char *path)
{
    const char *name;
    struct sim_inode *directory = sim_disk_walk(disk, disk->root, path, &name);
    return directory ? sim_directory_find(directory, name) : NULL;
}

struct sim_inode *sim_disk_replace(struct sim_disk *disk, const char *path, bool is_directory)
{
    const char *name;
    struct sim_inode *directory = sim_disk_walk(disk, disk->root, path, &name);
    assert(directory);
    struct sim_inode *inode = sim_directory_create(disk, directory, name, is_directory);
    sim_directory_sync(directory);
    return inode;
}

static void delete_tree(struct sim_inode *directory, const char *name)
{
    struct sim_inode *inode = sim_directory_find(directory, name);
    while (inode->links.n > 0) {
        const struct sim_link child = inode->links.at[0];
        delete_tree(inode, child.name);
    }
    inode->is_deleted = true;
    sim_directory_rename(directory, name, "");
    sim_directory_sync(directory);
}

void sim_disk_delete(struct sim_disk *disk, const char *path)
{
    const char *name;
    struct sim_inode *directory = sim_disk_walk(disk, disk->root, path, &name);
    assert(directory);
    delete_tree(directory, name);
}

struct sim_disk *sim_disk_new(void)
{
    struct sim_disk *disk = sim_alloc(sizeof *disk);
    struct sim_inode *root = sim_alloc(sizeof *root);
    *root = (struct sim_inode){.parent = root, .number = 1, .is_directory = true};
    *disk = (struct sim_disk){.root = root, .inodes = root};
    sim_disk_replace(disk, "/etc", true)->is_reliable = true;
    sim_disk_replace(disk, "/data", true);
    return disk;
}

void sim_disk_lose_power(struct sim_disk *disk)
{
    static const uint32_t survival_percents[] = {0, 0, 50, 50, 90, 100};
    for (struct sim_inode *inode = disk->inodes; inode; inode = inode->next) {
        if (inode->is_reliable)
            continue;
        uint32_t percent = survival_percents[sim_random_below(SIM_COUNT(survival_percents))];
        if (inode->is_directory)
            directory_settle(inode, percent);
        else
            file_lose_power(inode, percent);
    }
}
