/* SPDX-License-Identifier: MIT */
/* delivery_hooks.c reports messages through these functions to the checks of the setting
 * `checks_costs`. */
#ifndef ZN_SIM_WHITEBOX_COST_HOOKS_H
#define ZN_SIM_WHITEBOX_COST_HOOKS_H

#include "log/protocols/message.h"

/* A group of this host has sent the message. */
void sim_costs_sent(const struct zn_protocol_message *m);
/* A message from another replica has arrived at this host. */
void sim_costs_arrived(size_t bytes, uint64_t sent_us);

#endif
