/* SPDX-License-Identifier: MIT */
/* The parts that several recipes share. All functions run at the console. */
#ifndef ZN_SIM_RECIPES_COMMON_H
#define ZN_SIM_RECIPES_COMMON_H

#include "base/units.h"
#include "log/group/limits.h"
#include "sim/world.h"

/* A wait that is long enough for replicas to record each other's progress, which they do within a
 * second. */
#define SIM_SETTLE_US (3 * ZN_SECOND)
#define SIM_MISTAKE_US (4 * ZN_SECOND) /* time until the operator notices a mistake */
/* After this time, an idle shard has quiesced even on a slow clock. */
#define SIM_QUIESCED_US (3 * ZN_QUIESCE_US / 2)

/* Returns a machine that was never listed, or NULL. */
struct sim_host *sim_spare_machine(void);
/* Returns a listed member other than this host, or NULL. */
struct sim_host *sim_other_member(const struct sim_host *than);
/* Returns a member of log 0 other than this host, or NULL. */
struct sim_host *sim_other_log_member(const struct sim_host *than);
/* Returns whether the host is a member, and each log or shard has three members and no witness. */
bool sim_is_one_of_three_members(const struct sim_host *host);

/* With `checks_health`, calls sim_report_watch(), unless the recipe wants no appends. */
void sim_watch_health(void);
/* Sometimes sleeps for a random time between two steps of a recipe, as if the operator were called
 * away. Faults continue meanwhile. */
void sim_take_break(void);
/* Calls `act` for each replica that is listed or enabled, in a random order. The operator may take
 * a break between two replicas. */
void sim_for_each_replica(void (*act)(struct sim_host *host));

/* Gives the operator's peers file to the host, which does not reload it yet. */
void sim_copy_file(struct sim_host *host);
void sim_reload(struct sim_host *host);
/* Reloads all replicas. Then gives the file to the clients, and reloads the clients. */
void sim_reload_all(void);
/* Copies the file to all replicas, and then calls sim_reload_all(). */
void sim_publish_edit(void);

void sim_restart(struct sim_host *host);
void sim_restart_and_wait(struct sim_host *host);
/* Suspends the nemesis, and waits until the cluster is healthy. The caller resumes the nemesis. */
void sim_wait_for_calm(void);
/* Kills the replica and empties its disk, at a moment when the log can survive that. */
void sim_lose_machine(struct sim_host *host);
void sim_copy_data(const struct sim_host *from, struct sim_host *to);

/* Remembers a hash of the operator's backup files, for sim_have_backups_changed(). Call this when
 * all logs are restored from these files. */
void sim_note_restored_backups(void);
/* Returns whether the operator's backups differ from those that sim_note_restored_backups() has
 * recorded. */
bool sim_have_backups_changed(void);

/* Ends a recipe by waiting until the cluster is healthy. Returns its argument. */
void *sim_finish_recipe(void *unused);

#endif
