/* SPDX-License-Identifier: MIT */
/*
 * The steps of opening a data directory that all actors share. These functions block, and run
 * before the loop does.
 */
#ifndef ZN_LOG_ACTOR_DATADIR_H
#define ZN_LOG_ACTOR_DATADIR_H

#include <limits.h>

#include "disk/driver/logstore.h"
#include "log/actor/actor.h"
#include "log/protocols/contact.h"

/* Allocates the actor's log store, whose jobs then wake the actor. Touches no file. `pool` is as in
 * struct zn_logstore_options. Returns NULL if memory is short. */
struct zn_logstore *zn_actor_open_store(struct zn_actor *actor, struct zn_pool *pool);

/* Returns the claim with which this replica locks the directory. */
struct zn_claim zn_actor_claim(const struct zn_actor *actor, bool may_lose);
/* Returns whether this is a program's log in a managed cluster. Such a log starts even if it has
 * lost data that no other member has, because a recovery needs a running machine. */
bool zn_actor_is_recoverable(const struct zn_actor *actor);
/* Returns whether the directory belongs to a replica of another name. */
bool zn_actor_has_other_name(const struct zn_actor *actor);

/* Both write to `diag` why the startup is refused, and return the code of `diag`.
 * zn_actor_refuse_corrupt() is for corruption that a quarantine could not handle, and chooses the
 * remedy itself. */
int zn_actor_refuse_start(const struct zn_actor *actor, const struct zn_fault *fault,
                          const char *remedy_if_corrupt, struct zmqnet_diag *diag);
int zn_actor_refuse_corrupt(const struct zn_actor *actor, const struct zn_fault *fault,
                            bool has_other_members, struct zmqnet_diag *diag);

/* Returns whether options.restore names a directory of backups, rather than one backup. */
bool zn_restore_is_directory(const char *restore);
/* Writes the path of the backup file that options.restore means for this log or shard. */
void zn_restore_path(const char *restore, const char *log, char path[PATH_MAX]);

#endif
