/* SPDX-License-Identifier: MIT */
/*
 * whitebox/ contains the parts of the simulator that look inside the library. Of these files,
 * libzmqnet-test includes only record_hooks.c.
 *
 *   record_hooks.c   shows the subject each state of a record store
 *   delivery_hooks.c no message between replicas is lost without a fault
 *   cost_hooks.c     counts forwarded appends, messages, turns and proposals
 *   cluster_hooks.c  shows managed/ each state that a machine stores or uses
 *   curve_hooks.c    replaces X25519 with a cheap function
 *   old_messages.c   repeats messages that have arrived before
 *   session_hooks.c  checks the client sessions against a model
 *   transaction_hooks.c checks aborts for lack of memory, and the read sets of blocking queries
 *   scheduler_hooks.c shows the model of a scheduler each of its steps and orders
 *   space_hooks.c    the disk budget leaves space for a snapshot of each state
 *   backup_hooks.c   a power loss at any step of a rotation leaves enough scheduled backups
 *   storage_hooks.c  data that the library considers durable is on the device
 *   raft_hooks.c     shows the checker each step of each Raft instance
 *   raft_checker.c   the invariants of Raft
 */
#ifndef ZN_SIM_WHITEBOX_WRAP_H
#define ZN_SIM_WHITEBOX_WRAP_H

/* Declares a linker wrapper. __wrap_name() receives the calls of `name` from other files of the
 * library, and passes them on to __real_name(). ../meson.build must list `name`. If the signature
 * of `name` changes, the wrapper no longer compiles. Link-time optimisation bypasses these
 * wrappers, so code that ships must use base/hook.h. */
#define SIM_WRAP(name) typeof(name) __real_##name, __wrap_##name

#endif
