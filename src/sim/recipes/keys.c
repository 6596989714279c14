/* SPDX-License-Identifier: MIT */
/* The recipes of docs/guides/keys.md: keys are rotated and revoked. */
#include "base/units.h"
#include "sim/commands.h"
#include "sim/deployment.h"
#include "sim/neighbours.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"
#include "sim/thief.h"

void sim_recipe_rotate_key(struct sim_host *host)
{
    struct sim_loot loot = sim_thief_steal(host);
    unsigned *keys = host->listing.keys;
    keys[1] = sim_deploy_new_key();
    sim_publish_edit();
    sim_deploy_key(host->machine, host->name, keys[1]);
    sim_restart(host);
    keys[0] = keys[1];
    keys[1] = 0;
    sim_publish_edit();
    sim_thief_attack(&loot);
}

void sim_recipe_revoke_key(struct sim_host *host)
{
    struct sim_loot loot = sim_thief_steal(host);
    host->listing.keys[0] = sim_deploy_new_key();
    host->misses_reloads = true;
    sim_excuse(SIM_REASON_REVOKED_KEY, host, SIM_UNTIL_ENDED);
    sim_publish_edit();
    sim_service_stop(host); /* it has not taken the file that lacks its key */
    sim_thief_attack(&loot);
    sim_deploy_key(host->machine, host->name, host->listing.keys[0]);
    host->misses_reloads = false;
    sim_excuse_end(SIM_REASON_REVOKED_KEY, host);
    sim_service_start(host);
}

/* A coordinator has a request for this replica, whose next process has never known the key. */
void sim_recipe_revoke_while_down(struct sim_host *host)
{
    sim_deploy_batch_key(sim_deploy_new_key());
    sim_publish_edit();
    sim_wait_for_calm();
    sim_nemesis_strike_now(
        &(struct sim_step){.action = SIM_DO_PAUSE, .target = host->number, .for_ms = 2000});
    sim_sleep(ZN_MS);
    zmqnet_node *client = sim_neighbours_doomed_request(sim_other_member(host), host);
    sim_sleep(ZN_SECOND);
    sim_service_kill(host);

    host->misses_reloads = true;
    sim_deploy_batch_key(0);
    sim_publish_edit();
    host->misses_reloads = false;
    sim_service_start(host);
    sim_command_wait();
    zmqnet_close(&client);
    sim_nemesis_resume();
}

/* A batch job gets a key, floods the log, and loses the key or the right to append. */
void sim_recipe_flood(const struct sim_host *via, bool has_queries)
{
    sim_deploy_batch_key(sim_deploy_new_key());
    sim_publish_edit();
    sim_wait_for_calm();
    sim_neighbours_slow_query(via);
    sim_neighbours_begin_flood(via, has_queries);
    if (!has_queries && sim_one_in(2))
        sim_deploy_batch_may_only_read();
    else
        sim_deploy_batch_key(0);
    sim_publish_edit();
    sim_neighbours_end_flood();
    sim_nemesis_resume();
}
