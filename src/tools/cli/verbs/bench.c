/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet bench`: put load on the mesh and measure the answers (bench.c). Each client of the load
 * is a node.
 */
#include <string.h>

#include "tools/cli/bench/bench.h"
#include "tools/cli/verbs/verbs.h"
#include "tools/cli/views/views.h"

#define QUERY_MS 1000 /* for the answers of the targets */

/* If no target answers, there is nothing to measure. */
static void check_targets(const struct zn_bench *b)
{
    struct zn_views *v = zn_views_open(b->o);
    const struct zn_view *silent = NULL;
    bool answers = false;
    zn_views_query(v, QUERY_MS, UINT64_MAX);
    for (size_t i = 0; i < v->n; i++)
        for (size_t k = 0; k < b->targets_n; k++)
            if (strcmp(b->targets[k], v->views[i].replica->name) == 0) {
                answers |= v->views[i].code == 0;
                silent = &v->views[i];
            }
    if (!answers)
        zn_command_exit(zn_view_report(v, silent));
    if (zn_command_signal(0) != 0)
        zn_command_exit(0);
    zn_command_close_client();
}

static zmqnet_node *open_client(const struct zn_options *o, const zmqnet_peers *peers,
                                size_t target)
{
    return zn_command_client(o, peers, zmqnet_peers_get(peers, target)->name, false);
}

int zn_cmd_bench(const struct zn_options *o)
{
    static const struct zn_bench_system zmqnet = {
        .check_targets = check_targets,
        .open = open_client,
        .fd = zmqnet_fd,
        .broadcast_async = zmqnet_broadcast_async,
        .process = zmqnet_process,
        .close = zmqnet_close,
    };
    return zn_bench(o, &zmqnet);
}
