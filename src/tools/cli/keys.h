/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_KEYS_H
#define ZN_TOOLS_CLI_KEYS_H

#include "tools/cli/options.h"
#include "zmqnet.h"

#define ZN_KEY_PATH_MAX 4096

/* Writes the path of the key directory to `out`. It is --dir, or else "keys" beside the peers
 * file. */
void zn_keys_dir(const struct zn_options *o, char out[ZN_KEY_PATH_MAX]);
/* Returns the path of the key of a replica, or of "client". The sources are, in order, --key,
 * systemd's credentials, and the directory "keys" beside the peers file. Returns NULL if the mesh
 * has no keys, or if the mesh is being converted to keys and the file does not exist yet. */
const char *zn_keys_path(const struct zn_options *o, const zmqnet_peers *peers, const char *name,
                         char out[ZN_KEY_PATH_MAX]);
/* Appends a line that describes how the mesh is protected, and what clients may do. */
void zn_keys_explain(const struct zn_options *o, const zmqnet_peers *peers, struct zn_text *out);

#endif
