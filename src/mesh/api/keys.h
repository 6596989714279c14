/* SPDX-License-Identifier: MIT */
/* A variant of zmqnet_keys_init() for the command-line tool, which tells the operator what has
 * changed. */
#ifndef ZN_MESH_API_KEYS_H
#define ZN_MESH_API_KEYS_H

#include "zmqnet.h"

/* `added` is called for each key that is added to the peers file, before the file is written.
 * `is_reused` means that the key file at `path` already existed. */
struct zn_keys_observer {
    void (*added)(const char *owner, const char *path, bool is_reused, void *arg);
    void *arg;
};

/* `observer` may be NULL. */
int zn_keys_init(const char *peers_path, const char *dir, const struct zn_keys_observer *observer,
                 struct zmqnet_diag *diag);

/* Returns whether the file says "security": "none". zmqnet_peers_security() does not tell that
 * from the mere absence of keys. */
[[nodiscard]] bool zn_keys_are_waived(const zmqnet_peers *peers);

#endif
