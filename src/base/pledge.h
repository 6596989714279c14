/* SPDX-License-Identifier: MIT */
/* The founding that a replica takes part in: cluster/bootstrap.h decides, the manifest keeps it. */
#ifndef ZN_BASE_PLEDGE_H
#define ZN_BASE_PLEDGE_H

#include <stdint.h>

/* All zero: none. */
struct zn_pledge {
    uint64_t founder; /* the hash of its name */
    uint64_t attempt; /* random; a founder that starts over takes another */
};

#endif
