/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet check`: read the peers file and list its errors and warnings, without opening a socket.
 * It also shows how many shards the file places on each machine.
 *
 * Exit 2: there are errors. Warnings do not change the exit code.
 */
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "mesh/peers/placement.h"
#include "mesh/peers/zones.h"
#include "tools/cli/command.h"
#include "tools/cli/keys.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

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
        zn_error_set_for_path(
            &diags[n++], 0, o->peers,
            ": warning: replica %s: port %u is in the ephemeral range (%u..%u), so an "
            "outgoing connection may take it before the replica starts. Choose a lower port",
            r->name, r->port, low, high);
    }
    return n;
}

static uint32_t count_placed(const zmqnet_peers *peers, const char *log, size_t i)
{
    const struct zn_bitmap placed =
        zn_placement_shards_at(peers, log, zmqnet_peers_get(peers, i)->name);
    return zn_bitmap_count(&placed);
}

static void put_placement_text(const zmqnet_peers *peers, const char *log, struct zn_text *out)
{
    uint32_t shards = zmqnet_peers_shards(peers, log);
    bool has_zones = false;
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++)
        has_zones |= zn_zone_of(peers, i)[0] != '\0';
    zn_text_printf(out, "log %s: %u shard%s\n", log, shards, zn_text_s(shards));
    size_t table = out->n;
    zn_text_add(out, has_zones ? "  name\tplaced\tzone\n" : "  name\tplaced\n");
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++) {
        const char *zone = zn_zone_of(peers, i);
        zn_text_printf(out, "  %s\t%u", zmqnet_peers_get(peers, i)->name,
                       count_placed(peers, log, i));
        if (has_zones)
            zn_text_printf(out, "\t%s", zone[0] != '\0' ? zone : "-");
        zn_text_add(out, "\n");
    }
    zn_text_columns(out, table);
}

static void put_placement_json(const zmqnet_peers *peers, const char *log, struct zn_text *out)
{
    zn_json_add(out, "{'name':%s,'shards':%ju,'placed':[", log,
                (uintmax_t)zmqnet_peers_shards(peers, log));
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++) {
        zn_json_add(out, "{'name':%s,'shards':%ju", zmqnet_peers_get(peers, i)->name,
                    (uintmax_t)count_placed(peers, log, i));
        if (zn_zone_of(peers, i)[0] != '\0')
            zn_json_add(out, "'zone':%s", zn_zone_of(peers, i));
        zn_json_add(out, "}");
    }
    zn_json_add(out, "]}");
}

/* The name of the n-th log that has shards; NULL behind the last. */
static const char *find_sharded_log(const zmqnet_peers *peers, size_t n)
{
    const char *log;
    for (size_t i = 0; (log = zn_placement_log(peers, i)) != NULL; i++)
        if (zmqnet_peers_shards(peers, log) > 0 && n-- == 0)
            break;
    return log;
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
    for (size_t i = 0; find_sharded_log(peers, i) != NULL; i++)
        put_placement_text(peers, find_sharded_log(peers, i), out);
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
    if (peers == NULL || find_sharded_log(peers, 0) == NULL)
        return;
    zn_json_add(out, "'sharded_logs':[");
    for (size_t i = 0; find_sharded_log(peers, i) != NULL; i++)
        put_placement_json(peers, find_sharded_log(peers, i), out);
    zn_json_add(out, "]");
}

int zn_cmd_check(const struct zn_options *o)
{
    static struct zmqnet_diag diags[ZN_DIAGS_MAX];
    struct zn_problem problem = {.exit = 0};
    struct zn_text out = {0};
    size_t n;
    zmqnet_peers *peers = zn_command_read_peers(o, diags, &n);
    if (peers != NULL) {
        n += zn_zones_warn(peers, o->peers, diags + n, ZN_DIAGS_MAX - n);
        n = warn_ephemeral_ports(o, peers, diags, n);
    } else {
        zn_problem_set(&problem, ZN_PROBLEM_CONFIG, "correct the file and check it again",
                       "%s has errors", o->peers);
    }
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
