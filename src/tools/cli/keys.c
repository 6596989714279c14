/* SPDX-License-Identifier: MIT */
/* Locates key files, and describes the security mode of a mesh. */
#include "tools/cli/keys.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "mesh/api/keys.h"

const char *zn_keys_path(const struct zn_options *o, const zmqnet_peers *peers, const char *name,
                         char out[ZN_KEY_PATH_MAX])
{
    enum zmqnet_security security = zmqnet_peers_security(peers);
    if (o->key != NULL)
        return o->key;
    if (security == ZMQNET_SECURITY_NONE)
        return NULL;
    const char *credentials = getenv("CREDENTIALS_DIRECTORY");
    if (credentials != NULL) {
        snprintf(out, ZN_KEY_PATH_MAX, "%s/%s.key", credentials, name);
        if (access(out, F_OK) == 0)
            return out;
    }
    zn_keys_dir(o, out);
    size_t n = strlen(out);
    snprintf(out + n, ZN_KEY_PATH_MAX - n, "/%s.key", name);
    if (security == ZMQNET_SECURITY_MOVING && access(out, F_OK) != 0)
        return NULL;
    return out;
}

void zn_keys_dir(const struct zn_options *o, char out[ZN_KEY_PATH_MAX])
{
    const char *slash = strrchr(o->peers, '/');
    int n = slash != NULL ? (int)(slash + 1 - o->peers) : 0;
    if (o->dir != NULL)
        snprintf(out, ZN_KEY_PATH_MAX, "%s", o->dir);
    else
        snprintf(out, ZN_KEY_PATH_MAX, "%.*skeys", n, o->peers);
}

void zn_keys_explain(const struct zn_options *o, const zmqnet_peers *peers, struct zn_text *out)
{
    static const char *const words[] = {
        [ZMQNET_SECURITY_NONE] = "no keys, so a replica admits only the clients on its own "
                                 "machine and on the hosts of this file. For other clients, run "
                                 "`zmqnet keys init`, or set \"security\": \"none\"",
        [ZMQNET_SECURITY_MOVING] = ("keys are used if both sides have one, but connections without "
                                    "a key are still accepted from the hosts of this file"),
        [ZMQNET_SECURITY_REQUIRED] = "keys are required, so connections without a key are refused",
    };
    static const char admits_all[] = "no keys, and \"security\" is \"none\", so anyone who can "
                                     "reach a replica can read and send messages. To create keys, "
                                     "run: zmqnet keys init";
    enum zmqnet_security security = zmqnet_peers_security(peers);
    size_t replicas = zmqnet_peers_count(peers);
    size_t without = 0;
    struct zmqnet_key_owner owner;
    zn_text_printf(out, "%s: %s", o->peers,
                   zn_keys_are_waived(peers) ? admits_all : words[security]);
    for (size_t i = 0;
         security != ZMQNET_SECURITY_NONE && zmqnet_peers_owner(peers, i, &owner, sizeof owner);
         i++) {
        if (i >= replicas) {
            zn_text_printf(out, "%s%s may %s", i > replicas ? ", " : ". Clients: ", owner.name,
                           zmqnet_right_name(owner.may));
        } else if (owner.keys[0][0] == '\0') {
            zn_text_printf(out, "%s%s",
                           without > 0 ? ", " : ". Replicas without a key: ", owner.name);
            without++;
        }
    }
    zn_text_add(out, "\n");
}
