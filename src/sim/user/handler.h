/* SPDX-License-Identifier: MIT */
/* Wraps the message handler of a user's program. The program's `check` is told which messages have
 * run, and what their senders know. */
#ifndef ZN_SIM_USER_HANDLER_H
#define ZN_SIM_USER_HANDLER_H

#include "sim/user/replica.h"

/* The zmqnet_handler that wraps the handler of the user's program. Its `arg` is the host. */
int sim_user_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host);
/* The completion callback (a zmqnet_done) for messages that are sent to the user's program. */
void sim_user_on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *unused);

/* Both functions run in the process of the replica. sim_user_handler_begin() runs when the process
 * starts, and sim_user_handler_check_receipts() runs periodically. */
void sim_user_handler_begin(struct sim_replica *replica);
void sim_user_handler_check_receipts(struct sim_replica *replica);

#endif
