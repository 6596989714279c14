/* SPDX-License-Identifier: MIT */
#ifndef ZN_LOG_BACKUP_SEARCH_H
#define ZN_LOG_BACKUP_SEARCH_H

/* Returns whether the directory has a backup of the log with this name, from any replica and with
 * any log id. A directory that is missing or unreadable has none. A directory that hangs may have
 * one, so the result is true after ZN_BACKUP_SEARCH_US. */
[[nodiscard]] bool zn_backup_search(const char *dir, const char *log);

#endif
