/* SPDX-License-Identifier: MIT */
/*
 * Opens and closes the services of a replica, under a peers file or in a managed cluster.
 *
 * With the setting `service_open`, the node and the first log come from zmqnet_service_open(), as
 * in a user's program, and the settings come from the environment. The program opens its other
 * logs beside that service. Without the setting, the caller opens the node itself.
 */
#ifndef ZN_SIM_PRODUCT_H
#define ZN_SIM_PRODUCT_H

#include "sim/world.h"
#include "zmqnet_service.h"

/* Opens the node and the first log. The caller has set the variables for its kind of membership.
 * The options of `log` that have a variable are passed through that variable. */
int sim_product_open(struct sim_host *host, struct zmqnet_service_options options,
                     struct zmqnet_raft_options log, struct zmqnet_diag *diag);
/* Opens a log on the host's node, with the service core if the plan has it. */
int sim_product_open_log(struct sim_host_log *log, const struct zmqnet_raft_options *options,
                         struct zmqnet_diag *diag);

/* Drains the tasks of the logs of sim_product_open_log(). */
void sim_product_drain(struct sim_host *host);
/* Closes those logs. sim_product_free_logs() follows when the node has been closed. */
void sim_product_close_logs(struct sim_host *host);
void sim_product_free_logs(struct sim_host *host);
/* Closes whatever is open, including the node. Call sim_product_drain() first. */
void sim_product_close(struct sim_host *host);

#endif
