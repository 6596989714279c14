/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_PEERS_PARSE_H
#define ZN_MESH_PEERS_PARSE_H

#include <jansson.h>

#include "base/limits.h"
#include "mesh/peers/diagnostics.h"
#include "zmqnet.h"

/* Parses the text of a peers file as JSON. Free *root with json_decref(). Returns 0, ZMQNET_ECONFIG
 * or ZMQNET_ENOMEM. */
int zn_peers_json(const char *text, size_t text_bytes, struct zn_diagnostics *diags, json_t **root);

/* Parses and validates a peers file into `peers`, which must be all zero. Errors are added to
 * `diags`. Returns 0, ZMQNET_ECONFIG (`peers` is then unusable) or ZMQNET_ENOMEM. */
int zn_peers_read(const char *text, size_t text_bytes, zmqnet_peers *peers,
                  struct zn_diagnostics *diags);

/* Is this a valid name for a replica, a client or a mesh? */
bool zn_name_valid(const char *name);

#endif
