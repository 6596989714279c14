/* SPDX-License-Identifier: MIT */
/*
 * A recipe is a procedure from docs/guides/, or a mistake that operators make while they follow it.
 * operator.c chooses the recipe for a step of the plan, and runs it in a thread at the console.
 * Each recipe is described where it is defined.
 *
 *   mishaps.c      damage that is left to the operator of report.h
 *   first_start.c  a cluster starts while two different peers files are in use
 *   disks.c        files are lost, corrupt or stale
 *   divergence.c   one replica applies an entry wrongly
 *   backups.c      backups and restores
 *   keys.c         keys are rotated and revoked
 *   redeploy.c     a changed program gives an entry another result
 *   upgrades.c     versions, rollbacks, and programs that do not fit the log
 *   rollouts.c     a service gets a release with migrations or indexes
 *   idle_shards.c  shards fail over while they are idle, or hang
 *   readiness.c    shards break, and their replicas must not report that they are ready
 *   shards.c       machines of a sharded log come and go
 *   members.c      the members of a log change
 *   common.c       the parts that several recipes share
 */
#ifndef ZN_SIM_RECIPES_RECIPES_H
#define ZN_SIM_RECIPES_RECIPES_H

#include "sim/world.h"

/* ---- mishaps.c ---- */

void sim_recipe_mishap(struct sim_host *host, enum sim_mishap wanted);
void sim_recipe_follow_report(void);

/* ---- members.c ---- */

void sim_recipe_add(enum zmqnet_role role);
void sim_wait_for_move(uint64_t edited_us);
void sim_recipe_remove_replica(struct sim_host *host, bool with_successor);
void sim_recipe_replace_stolen(struct sim_host *host);
void sim_recipe_set_role(struct sim_host *host, enum zmqnet_role role);
void sim_recipe_retire(struct sim_host *host);
void sim_recipe_take_back(struct sim_host *host, enum zmqnet_role role);
void sim_recipe_move(struct sim_host *host);
void sim_recipe_rename_sole_member(struct sim_host *host, bool starts_alone);
void sim_recipe_make_sole_member(struct sim_host *host);
void sim_recipe_outlast_dns_outage(void);

/* ---- shards.c ---- */

void sim_recipe_reshuffle(const struct sim_host *stays);
void sim_recipe_drop_all_but_partitioned(struct sim_host *stays);
void sim_recipe_return_after_missed_removal(struct sim_host *host);
void sim_recipe_add_small_machine(uint32_t disk_mib);
void sim_recipe_take_back_behind_leader(struct sim_host *host);
void sim_recipe_start_newcomers_alone(const struct sim_host *stays);

/* ---- upgrades.c ---- */

void sim_recipe_upgrade(void);
void sim_recipe_begin_upgrade(struct sim_host *host);
void sim_recipe_install_newest_version(struct sim_host *host);
void sim_recipe_roll_back(struct sim_host *host);
void sim_recipe_roll_back_and_lead(struct sim_host *host);
void sim_recipe_start_other_program(struct sim_host *host);
void sim_recipe_start_with_foreign_state(struct sim_host *host);

/* ---- rollouts.c ---- */

void sim_recipe_roll_out(struct sim_host *target, const struct sim_step *step);
void sim_recipe_start_canary(struct sim_host *host);
void sim_recipe_begin_rollout(struct sim_host *host);
void sim_recipe_install_newest_release(struct sim_host *host);

/* ---- keys.c ---- */

void sim_recipe_rotate_key(struct sim_host *host);
void sim_recipe_revoke_key(struct sim_host *host);
void sim_recipe_revoke_while_down(struct sim_host *host);
void sim_recipe_flood(const struct sim_host *via, bool has_queries);

/* ---- backups.c ---- */

void sim_recipe_back_up(const struct sim_host *host);
void sim_recipe_restore(const struct sim_host *source, enum sim_action how);
void sim_recipe_back_up_without(const struct sim_host *absent);
void sim_recipe_restore_last_log(const struct sim_host *source);
void sim_recipe_restart_last_shard_empty(void);
void sim_recipe_restore_survivors(struct sim_host *first);
void sim_recipe_restore_remaining(void);
void sim_recipe_restore_backups(const uint64_t floors[SIM_LOGS_MAX]);
void sim_recipe_bring_back_old_machines(const struct sim_host *stays, uint32_t variant);

/* ---- divergence.c ---- */

void sim_recipe_diverge(struct sim_host *host);
void sim_recipe_outvote(struct sim_host *host);
void sim_recipe_outvote_compacted_leader(struct sim_host *host);

/* ---- disks.c ---- */

void sim_recipe_try_data_of_other_member(struct sim_host *host);
void sim_recipe_corrupt(struct sim_host *host, bool is_one_bit);
void sim_recipe_omit_log(struct sim_host *host, uint32_t damage);
void sim_recipe_put_back_image(struct sim_host *host);
void sim_recipe_revert_all(struct sim_host *latest, bool stops_cleanly);
void sim_recipe_unmount_all(void);

/* ---- first_start.c ---- */

void *sim_recipe_start_with_rival_file(void *unused);
void *sim_recipe_start_without_prepared_member(void *unused);

/* ---- redeploy.c ---- */

void sim_recipe_redeploy(struct sim_host *host, enum sim_redeploy how);

/* ---- idle_shards.c ---- */

void sim_recipe_idle_failover(const struct sim_host *host);
void sim_recipe_hang_other_shards(void);

/* ---- readiness.c ---- */

void sim_recipe_break_shards(struct sim_host *host);

#endif
