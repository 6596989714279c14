/* SPDX-License-Identifier: MIT */
/*
 * Why a function of storage has failed. The difference between the codes decides whether data is
 * kept:
 *
 *   ZMQNET_ESYSTEM  a call has failed. That says nothing about the file: try again later
 *   ZMQNET_ENOMEM   the same, for lack of memory
 *   ZMQNET_EPROTO   corruption: every call has worked, and the bytes are not those written
 *   ZMQNET_ECONFIG  refused: the file may be valid, but is not for this version or replica
 *
 * Every function of this layer that takes a struct zn_fault returns 0, or fills it in and returns
 * its code.
 */
#ifndef ZN_DISK_FILES_FAULT_H
#define ZN_DISK_FILES_FAULT_H

#include <errno.h>
#include <stdbool.h>

#include "zmqnet.h"

struct zn_fault {
    int code;
    int error;          /* the errno of a call that has failed; else 0 */
    bool is_unreadable; /* the device could not deliver this file, as opposed to EMFILE, say */
    bool is_invalid;    /* corruption behind valid checksums: the writer's fault, not the disk's */
    char file[200];     /* "": the directory itself */
    char what[400];     /* for a person */
};

/* A call has failed with this errno. zn_fault_read() is for those that open to read, or read. */
int zn_fault_io(struct zn_fault *fault, const char *file, int error);
int zn_fault_read(struct zn_fault *fault, const char *file, int error);

int zn_fault_corrupt(struct zn_fault *fault, const char *file, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* `part` of the file has values that no correct replica writes. */
int zn_fault_invalid(struct zn_fault *fault, const char *file, const char *part);
int zn_fault_refused(struct zn_fault *fault, const char *file, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* What helps against this errno. */
const char *zn_fault_remedy(int error);

/* Whether the disk, or the user's quota on it, had no room. */
static inline bool zn_fault_is_full_disk(const struct zn_fault *fault)
{
    return fault->error == ENOSPC || fault->error == EDQUOT;
}

#endif
