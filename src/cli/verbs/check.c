/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet check`: read the peers file and list its errors and warnings, without opening a socket.
 *
 * Exit 2: there are errors. Warnings do not change the exit code.
 */
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "cli/command.h"
#include "cli/keys.h"
#include "cli/output.h"
#include "cli/verbs/verbs.h"

/* An outgoing connection may take a port in the ephemeral range before the replica starts. Returns
 * the new number of diagnostics. */
static size_t warn_ephemeral_ports(const struct zn_options *o, const zmqnet_peers *peers,
                                   struct zmqnet_diag *diags, size_t n)
{
    unsigned low, high;
    FILE *f = fopen("/proc/sys/net/ipv4/ip_local_port_range", "re");
    if (f == NULL)
        return n;
    int got = fscanf(f, "%u %u", &low, &high);
    fclose(f);
    for (size_t i = 0; got == 2 && i < zmqnet_peers_count(peers) && n < ZN_DIAGS_MAX; i++) {
        const struct zmqnet_replica *r = zmqnet_peers_get(peers, i);
        if (r->port < low || r->port > high)
            continue;
        zn_error_set(&diags[n++], 0,
                     "%.200s: warning: replica %s: port %u is in the range of outgoing connections "
                     "(%u..%u), and one of these may take the port; choose a lower port",
                     o->peers, r->name, r->port, low, high);
    }
    return n;
}

/* `peers` is NULL if the file has errors. */
static void put_text(const struct zn_options *o, const zmqnet_peers *peers,
                     const struct zmqnet_diag *diags, size_t n, struct zn_text *out)
{
    size_t count = peers != NULL ? zmqnet_peers_count(peers) : 0;
    for (size_t i = 0; i < n; i++)
        zn_text_printf(out, "%s\n", diags[i].text);
    if (peers == NULL)
        return;
    zn_text_printf(out, "%s: %zu replica%s:", o->peers, count, zn_text_s(count));
    for (size_t i = 0; i < count; i++) {
        const struct zmqnet_replica *r = zmqnet_peers_get(peers, i);
        zn_text_printf(out, "%s %s %s", i > 0 ? "," : "", r->name, r->endpoint + strlen("tcp://"));
        if (r->role == ZMQNET_ROLE_WITNESS || r->role == ZMQNET_ROLE_OBSERVER)
            zn_text_printf(out, " (%s)", zmqnet_role_name(r->role));
    }
    zn_text_printf(out, "; hash %s\n", ZN_HASH(zmqnet_peers_hash(peers)));
    zn_keys_explain(o, peers, out);
}

static void put_json(const struct zn_options *o, const zmqnet_peers *peers,
                     const struct zmqnet_diag *diags, size_t n, struct zn_text *out)
{
    zn_json_add(out, "{'v':1,'ok':%hhd,'file':%s", (bool)(peers != NULL), o->peers);
    if (peers != NULL)
        zn_json_add(out, "'peers_hash':%s", ZN_HASH(zmqnet_peers_hash(peers)));
    zn_json_add(out, "'replicas':[");
    for (size_t i = 0; peers != NULL && i < zmqnet_peers_count(peers); i++) {
        const struct zmqnet_replica *r = zmqnet_peers_get(peers, i);
        zn_json_add(out, "{'name':%s,'endpoint':%s", r->name, r->endpoint);
        if (r->pid >= 0)
            zn_json_add(out, "'pid':%jd", (intmax_t)r->pid);
        zn_json_add(out, "}");
    }
    zn_json_add(out, "],'findings':[");
    for (size_t i = 0; i < n; i++) {
        zn_json_add(out, "{'level':%s", diags[i].code != 0 ? "error" : "warning");
        if (diags[i].line > 0)
            zn_json_add(out, "'line':%d,'column':%d", diags[i].line, diags[i].column);
        zn_json_add(out, "'text':%s}", diags[i].text);
    }
    zn_json_add(out, "]");
}

int zn_cmd_check(const struct zn_options *o)
{
    static struct zmqnet_diag diags[ZN_DIAGS_MAX];
    struct zn_problem problem = {.exit = 0};
    struct zn_text out = {0};
    size_t n;
    zmqnet_peers *peers = zn_command_read_peers(o, diags, &n);
    if (peers != NULL)
        n = warn_ephemeral_ports(o, peers, diags, n);
    else
        zn_problem_set(&problem, ZN_PROBLEM_CONFIG, "correct the file and check it again",
                       "%s has errors", o->peers);
    if (o->json) {
        put_json(o, peers, diags, n, &out);
        zn_problem_json_end(peers == NULL ? &problem : NULL, &out);
    } else {
        put_text(o, peers, diags, n, &out);
    }
    zn_output_text(&out);
    if (peers == NULL)
        zn_output_problem(&problem);
    return problem.exit;
}
