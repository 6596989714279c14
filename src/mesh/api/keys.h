/* SPDX-License-Identifier: MIT */
/* zmqnet_keys_init() for the command, which tells the operator what has changed. */
#ifndef ZN_MESH_API_KEYS_H
#define ZN_MESH_API_KEYS_H

#include "zmqnet.h"

/* Hears of each key that goes into the peers file, before that is written. is_reused: the key file
 * at `path` was there already. */
struct zn_keys_observer {
    void (*added)(const char *owner, const char *path, bool is_reused, void *arg);
    void *arg;
};

/* `observer` may be NULL. */
int zn_keys_init(const char *peers_path, const char *dir, const struct zn_keys_observer *observer,
                 struct zmqnet_diag *diag);

#endif
