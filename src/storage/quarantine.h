/* SPDX-License-Identifier: MIT */
/*
 * Sets files aside that recovery cannot use. They may hold the last copy of an entry, so they are
 * renamed and not deleted. In three steps, after each of which the process may crash:
 *
 *   1. The manifest notes a loss. From then on the replica takes a new member id at its start: it
 *      may have forgotten a vote, and must not vote twice.
 *   2. The files are renamed. Until step 3, a recovery misses them, and begins at 1 again.
 *   3. The manifest no longer names them.
 */
#ifndef ZN_STORAGE_QUARANTINE_H
#define ZN_STORAGE_QUARANTINE_H

#include "storage/datadir.h"

/* `name` is the snapshot or the segment at which a recovery has failed. All later segments go with
 * a segment, and all obsolete files with a snapshot. Recover again afterwards. */
int zn_quarantine(struct zn_datadir *dir, const char *name, struct zn_fault *fault);

/* Deletes the files in quarantine, and adds their number to *files_n. */
int zn_quarantine_release(struct zn_datadir *dir, size_t *files_n, struct zn_fault *fault);

#endif
