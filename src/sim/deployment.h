/* SPDX-License-Identifier: MIT */
/*
 * The files of a mesh. The operator's peers file is the `listing` of all hosts; a host has
 * whichever version was last copied to it. Copying takes no time, and works also while a machine is
 * down. All functions run at the console.
 */
#ifndef ZN_SIM_DEPLOYMENT_H
#define ZN_SIM_DEPLOYMENT_H

#include "sim/world.h"

#define SIM_PEERS_PATH "/etc/peers.json"

struct sim_path {
    char text[64];
};

/* On a host's machine. */
struct sim_path sim_path_of_key(const char *owner);
struct sim_path sim_path_of_data(unsigned log);
struct sim_path sim_path_of_subdirectory(unsigned log);
struct sim_path sim_path_of_backup(unsigned log);

/* Lists the hosts of the plan, and gives each its files. */
void sim_deploy_first(void);
/* Adds a line for the host, with a new key, which the host gets. */
void sim_deploy_list(struct sim_host *host, enum zmqnet_role role);

/* Returns the number of a new key; 0 in a mesh without keys. */
unsigned sim_deploy_new_key(void);
/* The secret key, to sim_path_of_key(owner). */
void sim_deploy_key(struct sim_machine *to, const char *owner, unsigned key);
/* Lists the client "batch" with this key, which the console gets; 0: no longer. */
void sim_deploy_batch_key(unsigned key);
void sim_deploy_peers(struct sim_machine *to);
/* A file of the console. */
void sim_deploy_copy(const char *from, struct sim_machine *to, const char *path);
/* Of a host that is stopped: the data directories, and the state on disk. */
void sim_deploy_empty_disk(struct sim_host *host);
/* Likewise, only of one log: as the operator asks for it, or by the loss of its subdirectory. */
void sim_deploy_remove_log(struct sim_host *host, unsigned log, bool is_meant);
/* `zmqnet remove --restart-empty`, of a shard. */
void sim_deploy_restart_empty(struct sim_host *host, unsigned log);
/* The same for a state alone. */
void sim_deploy_forget_state(struct sim_host_log *log);
/* The operator's file as it is now. */
zmqnet_peers *sim_deploy_load_peers(void);

#endif
