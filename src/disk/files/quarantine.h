/* SPDX-License-Identifier: MIT */
/*
 * Sets files aside that recovery cannot use. They may hold the last copy of an entry, so they are
 * renamed and not deleted. In three steps, after each of which the process may crash:
 *
 *   1. A data-loss epoch starts for each log that may have had a record there. From then on such a
 *      log takes a new member id at startup: it may have forgotten a vote, and must not vote twice.
 *   2. The files are renamed. Until step 3, a recovery misses them, and begins at 1 again.
 *   3. The manifest, or the metadata, no longer names them.
 *
 * If only one log cannot use a segment, the others keep their records there. The manifest then
 * holds it, and compaction renames it where it would have deleted it.
 */
#ifndef ZN_DISK_FILES_QUARANTINE_H
#define ZN_DISK_FILES_QUARANTINE_H

#include "disk/files/logdir.h"

/* `name` is the segment at which zn_wal_scan() has failed. All later ones go with it. Scan again
 * afterwards. */
int zn_quarantine_wal(struct zn_datadir *dir, const char *name, struct zn_fault *fault);
/* `name` is the file at which the recovery of one log has failed. All obsolete files go with a
 * snapshot. With a file of records go the later ones, and all that the log has in the WAL before
 * `first_new`. Admit and recover the log again afterwards. */
int zn_quarantine_log(struct zn_logdir *log, const char *name, uint64_t first_new,
                      struct zn_fault *fault);

/* Whether the log may have files in quarantine, or keeps those of the WAL from being deleted. */
bool zn_quarantine_exists(struct zn_logdir *log);
/* The log needs no file in quarantine any more. Deletes its own, and those of the WAL unless
 * another log needs them. Adds their number to *files_n. */
int zn_quarantine_release(struct zn_logdir *log, size_t *files_n, struct zn_fault *fault);
/* Deletes the quarantined segments if no log needs them, and adds their number to *files_n. The
 * last log that needed them may have been deleted, or may have turned out to have no records. Call
 * this with the directory's mutex. */
int zn_quarantine_release_wal(struct zn_datadir *dir, size_t *files_n, struct zn_fault *fault);

#endif
