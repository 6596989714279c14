/* SPDX-License-Identifier: MIT */
/*
 * Sets files aside that recovery cannot use. They may hold the last copy of an entry, so they are
 * renamed and not deleted. There are three steps, and a crash after any step is safe:
 *
 *   1. A data-loss epoch starts for each log that may have had a record there. From then on such a
 *      log takes a new member id at startup: it may have forgotten a vote, and must not vote twice.
 *   2. The files are renamed. Until step 3, a recovery finds them missing, and restarts at step 1.
 *   3. The manifest, or the metadata, no longer names them.
 *
 * A corrupt segment is replaced in step 2 by a copy of its batches before the first damage, because
 * no other replica may have them. The WAL is then exactly what it was at an earlier moment.
 *
 * If only one log cannot use a segment, the others keep their records there. The manifest then
 * marks the segment as held, and compaction later renames the segment instead of deleting it.
 */
#ifndef ZN_DISK_FILES_QUARANTINE_H
#define ZN_DISK_FILES_QUARANTINE_H

#include "disk/files/logdir.h"

/* Quarantines the segment at which zn_wal_scan() has failed with `cause`, and all later segments.
 * Scan the WAL again afterwards. */
int zn_quarantine_wal(struct zn_datadir *dir, const struct zn_fault *cause, struct zn_fault *fault);
/* Quarantines the file `name`, at which the recovery of one log has failed. If the file is a
 * snapshot, all obsolete files are quarantined too. If the file contains records, the later files
 * of records are quarantined too, and so are the log's records in the WAL before `first_new`. Admit
 * and recover the log again afterwards. */
int zn_quarantine_log(struct zn_logdir *log, const char *name, uint64_t first_new,
                      struct zn_fault *fault);

/* Whether the log may have files in quarantine, or prevents the deletion of quarantined WAL
 * segments. */
bool zn_quarantine_exists(struct zn_logdir *log);
/* Deletes the log's quarantined files once the log no longer needs them. Also deletes the
 * quarantined WAL segments, unless another log needs them. Adds the number of deleted files to
 * *files_n. */
int zn_quarantine_release(struct zn_logdir *log, size_t *files_n, struct zn_fault *fault);
/* Deletes the quarantined segments if no log needs them, and adds their number to *files_n. The
 * last log that needed them may have been deleted, or may have turned out to have no records. Call
 * this with the directory's mutex. */
int zn_quarantine_release_wal(struct zn_datadir *dir, size_t *files_n, struct zn_fault *fault);

#endif
