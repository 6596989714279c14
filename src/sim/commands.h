/* SPDX-License-Identifier: MIT */
/*
 * The operator's commands, on the same code of src/log/api as the verbs of src/tools/cli. Each is a new
 * client at the console, and is repeated until it succeeds: that it does, once faults have stopped,
 * is the check of liveness.
 */
#ifndef ZN_SIM_COMMANDS_H
#define ZN_SIM_COMMANDS_H

#include "sim/world.h"

/* `zmqnet reload`, of one replica: until it runs with the operator's peers file. */
void sim_command_reload(const struct sim_host *replica);
/* `zmqnet wait --log`: until every replica is ready and reaches all others, and each log has
 * committed the members of the peers file. */
void sim_command_wait(void);
/* `zmqnet inspect` at each listed replica, until none has a file in quarantine. */
void sim_command_await_no_quarantine(void);
/* One poll of `zmqnet wait --log`: whether it would return. */
bool sim_command_is_complete(void);
/* `zmqnet backup -n`, to sim_path_of_backup() at the console. Returns how many appends it must
 * have. */
uint64_t sim_command_backup(const struct sim_host *replica, unsigned log, bool has_leader);
/* These two need a suspended nemesis, and have to succeed at the first try. Other backups overtake
 * one from this replica; and the source of one fails, while a majority is left. */
void sim_command_overlapping_backups(const struct sim_host *replica);
void sim_command_backup_failover(void);
/* One try of a backup of the first log that happens to reach this replica, without -n. */
bool sim_command_gets_backup(const struct sim_host *replica);
/* `zmqnet diff`, once: of the entry that the replica has applied last. */
void sim_command_diff(const struct sim_host *replica, unsigned log);
/* `zmqnet backup --survivors`, up to its choice. Waits until these replicas answer. */
const struct sim_host *sim_command_choose_survivor(struct sim_host *const *survivors, int n,
                                                   unsigned log);
/* `zmqnet diff --accept`, for the first log, until it succeeds. */
void sim_command_accept(void);
/* `zmqnet status -n`, of the first log: once the replica answers, and has a Raft instance. */
struct sim_alarm sim_command_status(const struct sim_host *replica, bool *leads);

#endif
