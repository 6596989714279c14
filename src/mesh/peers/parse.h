/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_PEERS_PARSE_H
#define ZN_MESH_PEERS_PARSE_H

#include <jansson.h>

#include "mesh/peers/diagnostics.h"
#include "zmqnet.h"

/* The JSON value of a peers file, to be freed with json_decref(). Returns 0, ZMQNET_ECONFIG,
 * ZMQNET_ENOMEM. */
int zn_peers_json(const char *text, size_t text_bytes, struct zn_diagnostics *diags, json_t **root);

/* The values of a peers file into `peers`, which is all zero. Errors go to `diags`. Returns 0,
 * ZMQNET_ECONFIG (`peers` is of no use then), ZMQNET_ENOMEM. */
int zn_peers_read(const char *text, size_t text_bytes, zmqnet_peers *peers,
                  struct zn_diagnostics *diags);

/* Is this a valid name for a replica, a client or a mesh? */
bool zn_name_valid(const char *name);
/* A name, an IPv4 address, or, with colons, an IPv6 address with or without a zone. */
bool zn_host_valid(const char *host);

#endif
