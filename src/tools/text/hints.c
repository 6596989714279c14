/* SPDX-License-Identifier: MIT */
#include "tools/text/hints.h"

#include <stdio.h>
#include <string.h>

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
