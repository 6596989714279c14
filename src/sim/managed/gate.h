/* SPDX-License-Identifier: MIT */
/*
 * Checks who may ask what of the cluster module. The console connects to one machine with each key
 * that the run has made, valid or not, and sends random requests. The machine's roster says which
 * of them it may serve (see the table in cluster/server.c). No request here can change the document
 * of a correct machine.
 */
#ifndef ZN_SIM_MANAGED_GATE_H
#define ZN_SIM_MANAGED_GATE_H

/* Call it at the console, when the cluster has settled. */
void sim_gate_try_all_keys(void);

#endif
