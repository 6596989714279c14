/* SPDX-License-Identifier: MIT */
/*
 * Why a function of this layer has failed. The difference between the codes decides whether data is
 * kept:
 *
 *   ZMQNET_ESYSTEM  a system call failed. The file may be intact, so try again later
 *   ZMQNET_ENOMEM   memory was short. The file may be intact, so try again later
 *   ZMQNET_EPROTO   corruption: all calls succeeded, but the bytes differ from those written
 *   ZMQNET_ECONFIG  refused: the file may be valid, but is not for this version or replica
 *
 * Every function of this layer that takes a struct zn_fault returns 0, or fills it in and returns
 * its code.
 */
#ifndef ZN_DISK_FILES_FAULT_H
#define ZN_DISK_FILES_FAULT_H

#include <errno.h>

#include "zmqnet.h"

struct zn_fault {
    int code;
    int error; /* the errno of a call that has failed; else 0 */
    /* The device failed to read this file. Errors such as EMFILE do not set this flag. */
    bool is_unreadable;
    /* The contents are invalid although the checksums match, so the writer is at fault, not the
     * disk. */
    bool is_invalid;
    char file[200]; /* the name of the file; "": the directory itself */
    char what[400]; /* a human-readable description */
};

/* Both functions record that a system call failed with this errno. Use zn_fault_read() if the call
 * was a read, or an open for reading. */
int zn_fault_io(struct zn_fault *fault, const char *file, int error);
int zn_fault_read(struct zn_fault *fault, const char *file, int error);

int zn_fault_corrupt(struct zn_fault *fault, const char *file, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Records that `part` of the file contains values that no correct replica writes. */
int zn_fault_invalid(struct zn_fault *fault, const char *file, const char *part);
int zn_fault_refused(struct zn_fault *fault, const char *file, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Returns advice for the operator on how to fix this errno. */
const char *zn_fault_remedy(int error);

/* Whether the disk, or the user's quota on it, had no room. */
static inline bool zn_fault_is_full_disk(const struct zn_fault *fault)
{
    return fault->error == ENOSPC || fault->error == EDQUOT;
}

#endif
