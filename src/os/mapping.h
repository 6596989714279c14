/* SPDX-License-Identifier: MIT */
/*
 * A small file that is shared with memory, so that a store needs no system call, and still outlives
 * a crash of the process.
 *
 * Linux answers an access with SIGBUS if the file has been truncated, if the disk has failed, or if
 * a copy-on-write file system is full. So while a mapping exists, this module handles SIGBUS. It
 * replaces the faulting mapping by ordinary memory, which is all zero, and passes every other
 * SIGBUS on to the disposition that it has found.
 */
#ifndef ZN_OS_MAPPING_H
#define ZN_OS_MAPPING_H

#include <stddef.h>

constexpr size_t ZN_MAPPING_BYTES = 512;

/* Maps the file, and creates it like zn_fs_open() and zn_volume_share() if it is missing. Bytes
 * that the file lacks are zero. Returns nullptr, with errno set, after a failure. May block. */
[[nodiscard]] void *zn_mapping_open(const char *directory, const char *name);
/* Does nothing for nullptr. */
void zn_mapping_close(void *mapping);

#endif
