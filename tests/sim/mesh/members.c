/* SPDX-License-Identifier: MIT */
/*
 * Peers files that change: which replicas a process knows, and where it looks for them.
 *
 * The simulation numbers replicas by their nodes. The mesh has its own index for each replica,
 * which is translated here. A status and a receipt get the order of the nodes, and a replica
 * outside of the peers file is an entry without a name, so that the rules of the other files need
 * not know about the change.
 */
#include "sim.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/limits.h"
#include "base/units.h"
#include "mesh/core/internal.h"

#define FILE_TEXT_MAX 8192
#define SHUTDOWN_ACK_US (2 * ZN_SECOND) /* a process has told all connected peers of its new file */

/* ---- numbers ---- */

int sim_slot(const struct sim *s, int node, int replica)
{
    const struct zn_mesh *m = s->nodes[node].mesh;
    for (uint32_t p = 0; m && replica >= 0 && p < m->n; p++)
        if (m->peers[p].name && strcmp(m->peers[p].name, sim_replica_names[replica]) == 0)
            return (int)p;
    return -1;
}

int sim_replica(const struct sim *s, int node, int slot)
{
    const struct sim_node *n = &s->nodes[node];
    const char *name = slot >= 0 ? n->mesh->peers[slot].name : NULL;
    return name ? sim_find(s, name) : slot >= 0 ? n->slots[slot] : -1;
}

void sim_learn_slots(struct sim *s, int node)
{
    struct sim_node *n = &s->nodes[node];
    for (int slot = 0; slot < ZN_REPLICAS_MAX; slot++)
        if (n->mesh->peers[slot].name)
            n->slots[slot] = sim_find(s, n->mesh->peers[slot].name);
}

const zmqnet_status *sim_view(struct sim *s, int node, const zmqnet_status *from)
{
    struct sim_view *v = &s->nodes[node].view;
    v->status = *from;
    v->status.peers_n = (size_t)s->replicas_n;
    v->status.peers = v->peers;
    v->status.heard = v->heard;
    memset(v->peers, 0, v->status.peers_n * sizeof *v->peers);
    memset(v->connections, 0, v->status.peers_n * sizeof *v->connections);
    memcpy(v->heard, from->heard, from->heard_n * sizeof *v->heard);
    for (int i = 0; i < s->replicas_n; i++)
        v->peers[i].name = "";
    for (size_t p = 0; p < from->peers_n; p++) {
        int i = sim_find(s, from->peers[p].name);
        v->peers[i] = from->peers[p];
        for (size_t h = 0; h < from->heard_n; h++)
            v->connections[h][i] = from->heard[h].connections[p];
    }
    for (size_t h = 0; h < from->heard_n; h++)
        v->heard[h].connections = v->connections[h];
    return &v->status;
}

void sim_order_deliveries(const struct sim *s, zmqnet_receipt *d)
{
    static struct zmqnet_delivery ordered[SIM_REPLICAS_MAX];
    size_t n = 0;
    for (int i = 0; i < s->replicas_n; i++)
        for (size_t k = 0; k < d->deliveries_n; k++)
            if (d->deliveries[k].name && strcmp(d->deliveries[k].name, sim_replica_names[i]) == 0)
                ordered[n++] = d->deliveries[k];
    d->deliveries = ordered;
    d->deliveries_n = n;
}

/* ---- files ---- */

uint64_t sim_members(const struct sim *s, int node)
{
    return ((1ull << s->replicas_n) - 1) & ~s->nodes[node].without;
}

uint32_t sim_quorum_need(const struct sim *s, int node, int32_t quorum)
{
    return zn_call_table_quorum_size(s->nodes[node].mesh, quorum);
}

/* Does each list the other? */
bool sim_are_members(const struct sim *s, int a, int b)
{
    return (a >= s->replicas_n || (sim_members(s, b) >> a & 1)) &&
           (b >= s->replicas_n || (sim_members(s, a) >> b & 1));
}

zmqnet_peers *sim_file_make(const struct sim *s, uint64_t without, int first_port)
{
    char text[FILE_TEXT_MAX];
    size_t end = (size_t)snprintf(text, sizeof text, "{\"replicas\":[");
    const char *between = "";
    for (int i = 0; i < s->replicas_n; i++) {
        if (without >> i & 1)
            continue;
        end += (size_t)snprintf(
            text + end, sizeof text - end,
            "%s{\"pid\":%d,\"name\":\"%s\",\"address\":\"10.0.%" PRIu32 ".%d:%d\"}", between, i + 1,
            sim_replica_names[i], s->moves[i], i + 1, first_port + i);
        between = ",";
    }
    end += (size_t)snprintf(text + end, sizeof text - end, "]}");
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_parse(text, end, &peers, NULL, 0, NULL);
    assert(rc == 0);
    return peers;
}

/* The process has taken the file, or will read it when it starts. */
static void took(struct sim *s, int node, uint64_t without, zmqnet_peers *file)
{
    struct sim_node *n = &s->nodes[node];
    uint64_t changed = n->without ^ without;
    zn_peers_drop(&n->file);
    n->file = file;
    n->without = without;
    for (int p = 0; p < s->replicas_n; p++) {
        bool moved = n->moves[p] != s->moves[p], listed = changed >> p & 1;
        n->where[p] = moved ? p : n->where[p];
        n->moves[p] = s->moves[p];
        if (moved || listed)
            /* The two are no quiet pair. */
            s->partition_us[node][p] = s->partition_us[p][node] = s->now_us;
        if (!listed)
            continue;
        n->filed_us = s->now_us;
        n->left_n[p] = n->acked_n[p] = n->refused_n[p] = 0;
    }
}

static int count(uint64_t replicas) { return __builtin_popcountll(replicas); }

/* Can a majority of the new file, at this node, and one of the last file be without a common
 * replica? */
static bool may_miss(const struct sim *s, int node, uint64_t last, uint64_t now)
{
    int need = (int)zn_call_table_quorum_size(s->nodes[node].mesh, ZMQNET_QUORUM_MAJORITY);
    int last_need = count(last) / 2 + 1;
    int shared = need - count(now & ~last), last_shared = last_need - count(last & ~now);
    return (shared > 0 ? shared : 0) + (last_shared > 0 ? last_shared : 0) <= count(last & now);
}

/* Without force, the majorities of any two connected members have to meet. */
static void check_taken(struct sim *s, int node, uint64_t without)
{
    const struct sim_node *n = &s->nodes[node];
    uint64_t all = (1ull << s->replicas_n) - 1, last = all & ~n->without, now = all & ~without;
    uint64_t since_us = s->now_us - SHUTDOWN_ACK_US;
    if (node >= s->replicas_n || last == now || s->now_us <= SHUTDOWN_ACK_US ||
        n->changed_us >= since_us)
        return;
    for (int p = 0; p < s->replicas_n; p++) {
        const struct sim_node *peer = &s->nodes[p];
        if (p == node || !(now >> p & 1) || !sim_has_mesh(s, p) || peer->filed_us >= since_us ||
            peer->without == without || !sim_is_quiet(s, node, p, since_us))
            continue;
        if (peer->without != n->without)
            sim_fail(s, "%s has taken a file that %s cannot have next", n->name, peer->name);
        else if (count(last & ~now) <= count(last) / 2 && may_miss(s, node, last, now))
            sim_fail(s, "majorities of %s and %s may have no common replica", n->name, peer->name);
    }
}

static const char *text_of(enum zn_update_fault fault)
{
    static const char *const texts[] = {
        [ZN_UPDATE_TAKEN] = "is taken",
        [ZN_UPDATE_NOT_SELF] = "does not list ",
        [ZN_UPDATE_OTHER_FILE] = "has to wait for the file of ",
        [ZN_UPDATE_FULL] = "finds no room for ",
    };
    return texts[fault];
}

void sim_reload(struct sim *s, int node, uint64_t without, bool force)
{
    struct sim_node *n = &s->nodes[node];
    zmqnet_peers *file = sim_file_make(s, without, SIM_PORT);
    if (n->stopped || (!n->mesh && n->self >= 0 && (without >> n->self & 1))) {
        zmqnet_peers_free(&file);
        return;
    }
    s->faults++;
    if (!n->mesh) {
        took(s, node, without, file);
        return;
    }
    struct zn_update u = {.file = file, .force = force};
    enum zn_update_fault fault = zn_mesh_update(n->mesh, sim_clock(s, node), &u, &n->out);
    sim_share(s, n->name, "reloads: the file", text_of(fault), fault ? u.name : "");
    if (fault != ZN_UPDATE_TAKEN) {
        zmqnet_peers_free(&file);
        sim_updated(s, node); /* the first step of the mesh dials the peers */
        return;
    }
    if (!force)
        check_taken(s, node, without);
    took(s, node, without, file);
    sim_updated(s, node);
    sim_learn_slots(s, node);
}

/* A new process at another address. The other files have the old address. */
void sim_move(struct sim *s, int replica)
{
    struct sim_node *n = &s->nodes[replica];
    sim_kill(s, replica);
    s->moves[replica]++;
    for (int i = 0; i < s->nodes_n; i++)
        s->nodes[i].where[replica] = -1;
    took(s, replica, n->without, sim_file_make(s, n->without, SIM_PORT));
    sim_start(s, replica);
}
