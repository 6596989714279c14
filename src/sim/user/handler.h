/* SPDX-License-Identifier: MIT */
/* The program's handler. Its `check` is told which messages have run, and what their senders
 * know. */
#ifndef ZN_SIM_USER_HANDLER_H
#define ZN_SIM_USER_HANDLER_H

#include "sim/user/replica.h"

/* A zmqnet_handler, whose `arg` is the host. */
int sim_user_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host);
/* A zmqnet_done. */
void sim_user_on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *unused);

/* Both run in the process of the replica: at its start, and now and then. */
void sim_user_handler_begin(struct sim_replica *replica);
void sim_user_handler_check_receipts(struct sim_replica *replica);

#endif
