/* SPDX-License-Identifier: MIT */
/* The threads of the program that wait for a leadership transfer, or for a log to close. */
#ifndef ZN_LOG_HOST_WAITERS_H
#define ZN_LOG_HOST_WAITERS_H

#include "zmqnet_raft.h"

/* Stops the log cleanly, and waits until its calls and jobs have ended. The loop then detaches it,
 * unless the loop itself ends first. Any thread but the loop's. Does nothing if the loop does not
 * run. */
void zn_waiters_close(zmqnet_raft *handle);

/* Wakes the threads whose wait is over. Call it after each turn of the handle's actor. A woken
 * thread may then close the log. */
void zn_waiters_turn(zmqnet_raft *handle);
/* Wakes all waiting threads, because the actor gets no more turns. */
void zn_waiters_release_all(zmqnet_raft *handle);

#endif
