/* SPDX-License-Identifier: MIT */
/*
 * Lets the simulator intercept a function of the library (docs/internals/simulator.md). The file
 * that defines the function says, before its first function:
 *
 *     ZN_HOOKED(zn_raft_open);
 *
 * This does nothing in libzmqnet. When the file is compiled for the simulator, the definition is
 * renamed to real_zn_raft_open(). The simulator defines zn_raft_open() itself, and so receives the
 * calls from all other files. If either half is missing, the simulator fails to link.
 *
 * The linker's --wrap is no substitute, because link-time optimisation silently bypasses it.
 */
#ifndef ZN_BASE_HOOK_H
#define ZN_BASE_HOOK_H

#if defined(ZN_SIMULATION) || defined(ZN_TEST_LIBRARY)
#define ZN_HOOKED(name) typeof(name) name __asm__("real_" #name)
#else
#define ZN_HOOKED(name) typeof(name) name
#endif

/* In the simulator: declares the library's definition of a hooked function. */
#define ZN_DECLARE_REAL(name) typeof(name) real_##name

#endif
