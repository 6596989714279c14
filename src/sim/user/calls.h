/* SPDX-License-Identifier: MIT */
/* Makes the calls to a user's program, with bodies from the user's generators. */
#ifndef ZN_SIM_USER_CALLS_H
#define ZN_SIM_USER_CALLS_H

/* Runs as a thread of the host's process, until that process is told to terminate. */
void *sim_user_calls_main(void *host);

#endif
