/* SPDX-License-Identifier: MIT */
/*
 * whitebox/ has the parts of zmqnet-system-sim that look inside the library:
 *
 *   raft_checker.c     the invariants of Raft; raft_hooks.c shows it each step
 *   storage_hooks.c    what storage takes for durable is on the device
 *   old_messages.c     repeats messages that have arrived before
 */
#ifndef ZN_SIM_WHITEBOX_WRAP_H
#define ZN_SIM_WHITEBOX_WRAP_H

/* Begins a function that gets the calls of `name` from other files of the library, and passes them
 * on to __real_name(). ../meson.build has to list it. A changed signature does not compile. */
#define SIM_WRAP(result, name, parameters)                                                         \
    __typeof__(name) __real_##name, __wrap_##name;                                                 \
    result __wrap_##name parameters

#endif
