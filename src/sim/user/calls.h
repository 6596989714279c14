/* SPDX-License-Identifier: MIT */
/* The load on the program of a user, from its generators. */
#ifndef ZN_SIM_USER_CALLS_H
#define ZN_SIM_USER_CALLS_H

/* A thread of the host's process, until that is told to terminate. */
void *sim_user_calls_main(void *host);

#endif
