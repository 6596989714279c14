/* SPDX-License-Identifier: MIT */
/* The workload for a user's program. The bodies of its calls come from the generators that the user
 * provides. */
#ifndef ZN_SIM_USER_CALLS_H
#define ZN_SIM_USER_CALLS_H

/* Runs as a thread of the host's process, until that process is told to terminate. */
void *sim_user_calls_main(void *host);

#endif
