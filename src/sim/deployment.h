/* SPDX-License-Identifier: MIT */
/*
 * The files of a mesh. The operator's peers file consists of the `listing` of all hosts. Each host
 * has the version of that file that was last copied to it. Copying takes no time, and works even
 * while a machine is down. All functions run at the console.
 */
#ifndef ZN_SIM_DEPLOYMENT_H
#define ZN_SIM_DEPLOYMENT_H

#include "sim/world.h"

#define SIM_PEERS_PATH "/etc/peers.json"

struct sim_path {
    char text[64];
};

/* These functions return the paths, on a simulated machine, of a key file, of the data directory
 * that contains a log, of the log's subdirectory in it, and of the log's backup. */
struct sim_path sim_path_of_key(const char *owner);
struct sim_path sim_path_of_data(unsigned log);
struct sim_path sim_path_of_subdirectory(unsigned log);
struct sim_path sim_path_of_backup(unsigned log);
/* Returns the directory that the operator has given to the program for its first log. */
struct sim_path sim_path_of_top_directory(void);

/* Lists the hosts of the plan in the peers file, and gives each host its files. */
void sim_deploy_first(void);
/* Adds the host to the operator's peers file with a new key, and gives that key to the host. */
void sim_deploy_list(struct sim_host *host, enum zmqnet_role role);

/* Creates a key, and returns the number by which the simulator refers to it. Returns 0 in a mesh
 * without keys. */
unsigned sim_deploy_new_key(void);
/* Writes the secret key to sim_path_of_key(owner) on the machine `to`. */
void sim_deploy_key(struct sim_machine *to, const char *owner, unsigned key);
/* Lists the client "batch" with this key, and gives the key to the console. The key 0 removes the
 * client from the peers file. */
void sim_deploy_batch_key(unsigned key);
/* Lowers the right of "batch" from `send` to `read`, until its key changes. */
void sim_deploy_batch_may_only_read(void);
void sim_deploy_peers(struct sim_machine *to);
/* Copies the console's file `from` to `path` on the machine `to`. */
void sim_deploy_copy(const char *from, struct sim_machine *to, const char *path);
/* Deletes the data directories and the state on disk of a stopped host. */
void sim_deploy_empty_disk(struct sim_host *host);
/* Removes one log from a stopped host. If `is_meant` is set, the operator removes the log on
 * purpose, as with `zmqnet remove`. Otherwise the log's subdirectory just disappears, as in an
 * accident. */
void sim_deploy_remove_log(struct sim_host *host, unsigned log, bool is_meant);
/* Runs `zmqnet remove --restart-empty` for a shard. */
void sim_deploy_restart_empty(struct sim_host *host, unsigned log);
/* Deletes only the program's state of this log. */
void sim_deploy_forget_state(struct sim_host_log *log);
/* Loads and returns the operator's current peers file. */
zmqnet_peers *sim_deploy_load_peers(void);

#endif
