/* SPDX-License-Identifier: MIT */
/* The limits of this layer. */
#ifndef ZN_LOG_BACKUP_LIMITS_H
#define ZN_LOG_BACKUP_LIMITS_H

#include "base/units.h"

#define ZN_BACKUPS_INTERVAL_S_MAX (366u * 24 * 3600)
#define ZN_BACKUPS_KEEP_MAX 1000
/* A rotation looks at this many of the replica's files. It leaves any further files to the next
 * rotation. */
#define ZN_BACKUPS_LISTED_MAX (4 * ZN_BACKUPS_KEEP_MAX)

/* Backups on the disk of the log leave this multiple of the free space that the log needs now. So
 * the data can still grow while the health report calls for a person. */
#define ZN_BACKUP_HEADROOM_FACTOR 2

/* The pause after a failed backup doubles from the first value to the second. It is never longer
 * than the interval of the schedule. */
#define ZN_BACKUP_RETRY_US (10 * ZN_SECOND)
#define ZN_BACKUP_RETRY_US_MAX (600 * ZN_SECOND)

/* Between two backups, a replica checks this often that their disk is still mounted. */
#define ZN_BACKUP_MOUNT_CHECK_US (10 * ZN_SECOND)

/* A backup is overdue after this many failures in a row. */
#define ZN_BACKUP_FAILURES_MAX 4
/* A backup is also overdue when it is late by one interval, within these bounds. */
#define ZN_BACKUP_LATE_US_MIN (60 * ZN_SECOND)
#define ZN_BACKUP_LATE_US_MAX (3600 * ZN_SECOND)
/* It is overdue at once if the directory has not responded for this long. Syncing a backup and
 * reading it back may take one more second for each MiB. */
#define ZN_BACKUP_SILENCE_US (30 * ZN_SECOND)

/* When a log is closed, a backup in progress gets this long to remove its unfinished file. The time
 * counts from the backup's last progress, so a directory that already hangs is not waited for. */
#define ZN_BACKUP_CLEANUP_US (2 * ZN_SECOND)

/* A replica without data waits this long for the directory to say whether it has backups. */
#define ZN_BACKUP_SEARCH_US (5 * ZN_SECOND)

#endif
