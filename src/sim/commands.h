/* SPDX-License-Identifier: MIT */
/*
 * The operator's commands. They use the same code in src/log as the verbs of src/tools/cli.
 * Each command opens a new client at the console, and is repeated until it succeeds. The check of
 * liveness requires it to succeed once the faults have stopped.
 */
#ifndef ZN_SIM_COMMANDS_H
#define ZN_SIM_COMMANDS_H

#include "sim/report.h"
#include "sim/world.h"

/* Runs `zmqnet reload` for one replica, until that replica uses the operator's peers file. */
void sim_command_reload(const struct sim_host *replica);
/* Runs `zmqnet wait --log`. Returns when every replica is ready and reaches all other replicas, and
 * each log has committed the members of the peers file. */
void sim_command_wait(void);
/* Runs `zmqnet status`, as a sim_reader of report.h. */
bool sim_command_read_health(struct sim_reading *reading);
/* Waits until no listed replica has a quarantined file, as an operator would with `zmqnet
 * inspect`. */
void sim_command_await_no_quarantine(void);
/* Makes one poll of `zmqnet wait --log`, and returns whether the command would finish. */
bool sim_command_is_complete(void);
/* Runs `zmqnet backup -n`, and writes the backup to sim_path_of_backup() at the console. Returns
 * how many appends the backup must contain. */
uint64_t sim_command_backup(const struct sim_host *replica, unsigned log, bool has_leader);
/* Starts a backup from this replica, and requests other backups while the first one is in progress.
 * Fails the run unless the first backup succeeds without starting again. The nemesis must be
 * suspended. */
void sim_command_overlapping_backups(const struct sim_host *replica);
/* Starts a backup, and injects a fault at the replica that serves it, while a majority remains. The
 * backup must succeed at the first attempt. The nemesis must be suspended. */
void sim_command_backup_failover(void);
/* Makes one attempt to back up the first log without -n, with a client that happens to reach this
 * replica. Returns whether the backup succeeded. */
bool sim_command_gets_backup(const struct sim_host *replica);
/* Runs `zmqnet diff` once, for the entry that the replica has applied last. */
void sim_command_diff(const struct sim_host *replica, unsigned log);
/* Runs `zmqnet backup --survivors` until it has chosen a source, and returns that source. Waits
 * until the given survivors answer. */
const struct sim_host *sim_command_choose_survivor(struct sim_host *const *survivors, int n,
                                                   unsigned log);
/* Runs `zmqnet diff --accept` for the first log, until it succeeds. */
void sim_command_accept(void);
/* Runs `zmqnet status -n` for the first log, until the replica answers and has a Raft instance.
 * Returns the replica's alarm, and sets *leads to whether the replica leads. */
struct sim_alarm sim_command_status(const struct sim_host *replica, bool *leads);

#endif
