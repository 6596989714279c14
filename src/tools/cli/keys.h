/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_KEYS_H
#define ZN_TOOLS_CLI_KEYS_H

#include "tools/cli/options.h"
#include "zmqnet.h"

#define ZN_KEY_PATH_MAX 4096

/* The key directory: --dir, or "keys" beside the peers file. */
void zn_keys_dir(const struct zn_options *o, char out[ZN_KEY_PATH_MAX]);
/* Where the key of a replica, or of "client", is read from: --key, the credentials of systemd, the
 * directory "keys" beside the peers file. Returns NULL if the mesh has no keys, or if it is being
 * converted and there is no such file yet. */
const char *zn_keys_path(const struct zn_options *o, const zmqnet_peers *peers, const char *name,
                         char out[ZN_KEY_PATH_MAX]);
/* A line about the protection of the mesh, with the rights of clients. */
void zn_keys_explain(const struct zn_options *o, const zmqnet_peers *peers, struct zn_text *out);

#endif
