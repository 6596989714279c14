/* SPDX-License-Identifier: MIT */
/* Shows the checks of a managed cluster what each machine stores, and what its node uses. */
#include "base/units.h"
#include "cluster/internal.h"
#include "cluster/state.h"
#include "mesh/loop/manager.h"
#include "sim/managed/admission.h"
#include "sim/managed/documents.h"
#include "sim/whitebox/wrap.h"

static struct sim_key *learn(const struct zn_key_pair *pair)
{
    struct sim_key *key = sim_keyring_learn(pair->secret_key);
    if (!sim_site_of(sim_this_host())->original)
        key->host = sim_this_host();
    return key;
}

/* The files are not enough, because a machine may recover from a version that no disk has taken. */
SIM_WRAP(zn_state_store);
int __wrap_zn_state_store(const struct zn_machine_state *state, const char *dir)
{
    learn(state->keys)->was_used = true;
    if (state->next_keys)
        learn(state->next_keys);
    if (state->join_keys)
        learn(state->join_keys)->invitation = sim_keyring_find(state->join_invitation);
    if (state->standing != ZN_UNJOINED)
        sim_admission_check_store(sim_this_host(), &state->document);
    return __real_zn_state_store(state, dir);
}

SIM_WRAP(zn_node_install);
int __wrap_zn_node_install(zmqnet_node *node, const zmqnet_peers *file,
                           const struct zn_key_pair *keys, struct zmqnet_diag *diag)
{
    sim_documents_check_in_use(file->managed.lineage.version, sim_keyring_find(keys->public_key));
    return __real_zn_node_install(node, file, keys, diag);
}

/* A join reads the logs, and then suspends them. The first write of an idle machine would rarely
 * fall between those steps by itself. */
SIM_WRAP(zn_cluster_move);
void __wrap_zn_cluster_move(struct zn_cluster *cluster, enum zn_life life)
{
    struct sim_host *host = sim_this_host();
    struct sim_site *site = sim_site_of(host);
    if (life == ZN_LIFE_MOVING && site->is_joining && !site->makes_calls && sim_one_in(2)) {
        site->makes_calls = true;
        host->now.burst += 4;
        sim_wake(sim_this_process(), host);
        sim_sleep((10 * ZN_MS) + (4 * (uint64_t)sim_world.plan->sync_us));
    }
    __real_zn_cluster_move(cluster, life);
}
