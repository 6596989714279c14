/* SPDX-License-Identifier: MIT */
#ifndef ZN_SERVICE_EXPLAIN_H
#define ZN_SERVICE_EXPLAIN_H

#include "zmqnet.h"

/* Carries out ZN_HOST_EXPLAIN (host.h) for a running replica, through its node's logger. Not in a
 * callback. Blocks for up to a second. */
void zn_service_explain_wait(zmqnet_node *node);

#endif
