/* SPDX-License-Identifier: MIT */
/*
 * The file of a machine or a client of a managed cluster: a peers file that also contains its
 * owner's secret key. Any thread; the functions block.
 */
#ifndef ZN_MESH_PEERS_KEYED_H
#define ZN_MESH_PEERS_KEYED_H

#include "mesh/peers/json.h"
#include "zmqnet.h"

/* Reads such a file, and refuses it if other users can read it. Free *root with json_decref().
 * Returns 0, ZMQNET_ENOMEM, or:
 * ZMQNET_ESYSTEM    the file cannot be read, and errno says why
 * ZMQNET_ESECURITY  the file is not safe from other users
 * ZMQNET_ECONFIG    the file is not such a file, or is damaged */
int zn_keyed_peers_read(const char *path, json_t **root, uint8_t secret_key[ZN_KEY_BYTES],
                        struct zmqnet_diag *diag);

/* Adds the key and a checksum to `root`, and durably replaces the file at `path`, which must be
 * absolute. A crash leaves either the old file or the new one. Returns 0, or an errno. */
int zn_keyed_peers_write(const char *path, json_t *root, const uint8_t secret_key[ZN_KEY_BYTES]);

/* Writes the text of `peers` to peers->managed.path, unless the file there belongs to another key,
 * or is gone. Returns 0, or an errno. */
int zn_keyed_peers_update(const zmqnet_peers *peers, const uint8_t secret_key[ZN_KEY_BYTES]);

#endif
