/* SPDX-License-Identifier: MIT */
/* An operator's requests about items, and their model. docs/reference/service-protocol.md
 * specifies the requests. */
#ifndef ZN_SIM_WORK_REQUESTS_H
#define ZN_SIM_WORK_REQUESTS_H

#include "sim/work/items.h"

struct sim_request {
    char json[256];
};

/* Returns a request that lists, retries or discards some of these items. */
struct sim_request sim_requests_draw(const struct sim_items *items);
struct sim_request sim_requests_for_id(const char *verb, const char *id);

/* Checks the answer to any request of an operator, and changes `expected` if it commits. */
void sim_requests_follow(struct sim_execution *x);

#endif
