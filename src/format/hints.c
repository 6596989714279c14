/* SPDX-License-Identifier: MIT */
#include "format/hints.h"

#include <stdio.h>
#include <string.h>

/* A stopped process still accepts TCP connections, like a host behind a firewall. So does a proxy
 * with nobody behind it. */
#define NO_ANSWER                                                                                  \
    "is %s stopped (kill -CONT), another program at its address (ss -ltnp), or a firewall "        \
    "between? If it is down behind a proxy, start it"

static const char *const remedies[] = {
    [ZMQNET_CAUSE_CONNECTING] = NO_ANSWER,
    [ZMQNET_CAUSE_TIMEOUT] = NO_ANSWER,
    [ZMQNET_CAUSE_HANDSHAKE] = NO_ANSWER,
    [ZMQNET_CAUSE_NO_HELLO] = NO_ANSWER,
    [ZMQNET_CAUSE_SILENT] = NO_ANSWER,
    [ZMQNET_CAUSE_REFUSED] = "start it with zmqnet serve -n %s and its usual options",
    [ZMQNET_CAUSE_UNRESOLVED] = "check the address in the peers file",
    [ZMQNET_CAUSE_UNLISTED] = "give all replicas the same peers file, then zmqnet reload",
    [ZMQNET_CAUSE_MESH] = "check its address, and `mesh` in its peers file",
    [ZMQNET_CAUSE_SECURITY] = "use the peers file that %s uses",
    [ZMQNET_CAUSE_ITS_KEY] = "if you have revoked that key, give %s the new one; otherwise use its "
                             "peers file",
    [ZMQNET_CAUSE_OUR_KEY] = "give --key; or, unless you have revoked this key, put its public key "
                             "into the peers file of %s",
};

const char *zn_hint_endpoint(const zmqnet_peers *peers, const char *name)
{
    int i = zmqnet_peers_find(peers, name);
    return i >= 0 ? zmqnet_peers_get(peers, (size_t)i)->endpoint : "";
}

const char *zn_hint_cause(const char *endpoint, enum zmqnet_cause cause, char out[ZN_CAUSE_MAX])
{
    const char *scheme_end = strstr(endpoint, "://");
    bool concerns_address = (cause >= ZMQNET_CAUSE_CONNECTING && cause <= ZMQNET_CAUSE_SILENT) ||
                            cause == ZMQNET_CAUSE_NAME || cause == ZMQNET_CAUSE_OURSELVES ||
                            cause == ZMQNET_CAUSE_LEGACY;
    if (concerns_address && scheme_end != NULL)
        snprintf(out, ZN_CAUSE_MAX, "%s, %s", zmqnet_cause_text(cause), scheme_end + 3);
    else
        snprintf(out, ZN_CAUSE_MAX, "%s", zmqnet_cause_text(cause));
    return out;
}

const char *zn_hint_remedy(const char *name, enum zmqnet_cause cause, char out[ZN_REMEDY_MAX])
{
    out[0] = '\0';
    if ((size_t)cause < sizeof remedies / sizeof *remedies && remedies[cause] != NULL)
        snprintf(out, ZN_REMEDY_MAX, remedies[cause], name);
    return out;
}
