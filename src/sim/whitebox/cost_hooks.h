/* SPDX-License-Identifier: MIT */
/* delivery_hooks.c reports messages through these functions to the checks of the setting
 * `checks_costs`. */
#ifndef ZN_SIM_WHITEBOX_COST_HOOKS_H
#define ZN_SIM_WHITEBOX_COST_HOOKS_H

#include "log/protocols/message.h"

/* Counts a protocol message that a log of the current host has sent. */
void sim_costs_sent(const struct zn_protocol_message *m);
/* Reports that a message from another replica, which sent it at `sent_us`, has arrived at the
 * current host. */
void sim_costs_arrived(size_t bytes, uint64_t sent_us);

#endif
