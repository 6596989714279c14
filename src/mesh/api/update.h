/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_API_UPDATE_H
#define ZN_MESH_API_UPDATE_H

#include "zmqnet.h"

/* Like zmqnet_reload_file(), but reads the key from `key_path` unless that is NULL. */
int zn_reload_files(zmqnet_node *node, bool force, struct zmqnet_diag *diag, const char *peers_path,
                    const char *key_path);

#endif
