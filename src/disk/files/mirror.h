/* SPDX-License-Identifier: MIT */
/*
 * A small file that is updated in place: the manifest, and the metadata of a log.
 *
 * It has two slots with a copy each, which are overwritten one after the other, each with a sync.
 * So an update needs no free space, a crash tears one copy at most, and one corrupt copy costs
 * nothing. Nothing relies on an update until both copies contain it, so recovery may safely use
 * either copy.
 *
 *     | stamp | length | sequence | fields ... | checksum | unused |
 *
 * A process that opens the file cannot see whether its predecessor was killed before a sync. It
 * must therefore sync the file and write it again. A format can avoid that with a *completion
 * mark*: after the last sync of an update, the checksum of the copy is written to the last block
 * of the file. A mark that matches both copies proves that they and the file's name are durable.
 * The mark itself is never synced, because a lost mark only makes the next startup slower.
 */
#ifndef ZN_DISK_FILES_MIRROR_H
#define ZN_DISK_FILES_MIRROR_H

#include "base/buffer.h"
#include "disk/files/fault.h"

#define ZN_MIRROR_OVERHEAD_BYTES 48u /* the size of a copy without its fields */

struct zn_mirror_format {
    const char *name, *new_name, *magic;
    uint32_t slot_bytes; /* a multiple of the block size */
    /* The file has a completion mark, so a copy must not extend into the last block of its slot. */
    bool has_mark;
};

/* What this process knows about the state of a mirror file. */
struct zn_mirror {
    uint64_t sequence; /* counts the updates, including failed updates */
    int other_copy;    /* the copy that may be torn or old, and is therefore written first */
    /* The disk may differ from memory: an update has failed, or the last update was made by an
     * earlier process and has no completion mark. */
    bool is_unsure;
    bool has_durable_name; /* the file's directory entry is known to be durable */
};

/* Reads the fields of the newest valid copy, bypassing the page cache. The caller frees the fields.
 * On success, `fault` describes what is wrong with the other copy, or has code 0. */
int zn_mirror_read(int dir, const struct zn_mirror_format *format, struct zn_mirror *mirror,
                   struct zn_bytes *fields, struct zn_fault *fault);
/* Overwrites both copies, or creates the file if it is missing. After an error the disk has the old
 * fields or the new ones. */
int zn_mirror_write(int dir, const struct zn_mirror_format *format, struct zn_mirror *mirror,
                    const struct zn_bytes *fields, struct zn_fault *fault);
/* Erases the file's completion mark, so that the next startup syncs the directory, unless an update
 * completes first. Erasing needs no sync, because whatever survives a power loss is durable. */
int zn_mirror_erase_mark(int dir, const struct zn_mirror_format *format, struct zn_fault *fault);
/* Verifies that both copies are valid and match the last update. The scrubber calls this. */
int zn_mirror_verify(int dir, const struct zn_mirror_format *format, struct zn_mirror *mirror,
                     const struct zn_bytes *fields, struct zn_fault *fault);

#endif
