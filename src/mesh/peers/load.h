/* SPDX-License-Identifier: MIT */
/* Reading a peers file. */
#ifndef ZN_MESH_PEERS_LOAD_H
#define ZN_MESH_PEERS_LOAD_H

#include "mesh/peers/diagnostics.h"

struct stat;

/* Reads a peers file. The caller frees *text, also after an error. Returns 0, ZMQNET_ECONFIG,
 * ZMQNET_ENOMEM. */
int zn_peers_text(const char *path, char **text, size_t *text_bytes, struct stat *file,
                  struct zn_diagnostics *diags);

#endif
