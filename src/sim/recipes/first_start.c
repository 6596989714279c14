/* SPDX-License-Identifier: MIT */
/* The first startup of a cluster, while two different peers files are in use. */
#include "base/units.h"
#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/nemesis.h"
#include "sim/recipes/common.h"
#include "sim/recipes/recipes.h"
#include "sim/service.h"

#define RIVAL_ROUNDS 8

/* In the rival file the first member keeps no log, so the second one is the coordinator. */
static void copy_either_file(struct sim_host *host, bool is_rival)
{
    struct sim_listing *first = &sim_world.hosts[0].listing;
    sim_note(SIM_STORY, host->name, "gets the %s peers file", is_rival ? "rival" : "first");
    first->role = is_rival ? ZMQNET_ROLE_NONE : ZMQNET_ROLE_MEMBER;
    first->listed = !is_rival || !sim_is_sharded(); /* or it would coordinate all the same */
    sim_deploy_peers(host->machine);
    first->listed = true;
    first->role = ZMQNET_ROLE_MEMBER;
    sim_service_hang_up(host);
}

/* The first member keeps its file, and the others change theirs back and forth. */
void *sim_recipe_start_with_rival_file(void *unused)
{
    if (sim_world.plan->rival_file == 2) {
        copy_either_file(&sim_world.hosts[1], true);
        sim_sleep(SIM_MISTAKE_US);
    }
    bool is_rival = sim_one_in(2);
    for (unsigned n = 0; n < RIVAL_ROUNDS && sim_world.log_ids[0] == 0; n++) {
        SIM_EACH_REPLICA (host) {
            if (host->number == 0 || !host->listing.listed || sim_one_in(8))
                continue;
            copy_either_file(host, is_rival);
            if (sim_one_in(8))
                sim_process_kill(host->now.process);
        }
        uint64_t until_us = sim_now_us() + sim_random_below(SIM_MISTAKE_US >> sim_random_below(6));
        while (sim_now_us() < until_us && sim_world.log_ids[0] == 0)
            sim_sleep(ZN_MS);
        is_rival = !is_rival;
    }
    /* At the worst moment: there is a log, and only its coordinator knows. */
    sim_nemesis_strike(&(struct sim_step){
        .action = SIM_DO_PARTITION, .for_ms = SIM_MISTAKE_US / ZN_MS, .role = ZMQNET_ROLE_MEMBER});
    SIM_EACH_REPLICA (host)
        if (host->number != 0 && host->listing.listed)
            copy_either_file(host, true);
    sim_sleep(SIM_MISTAKE_US);
    sim_publish_edit();
    return sim_finish_recipe(unused);
}

/* The last member of a sharded log prepares its shards, and dies before the bootstrap commits. The
 * others bootstrap without it. When it returns, it must delete the shards that it had prepared. */
void *sim_recipe_start_without_prepared_member(void *unused)
{
    struct sim_host *last = &sim_world.hosts[sim_world.plan->members - 1];
    const struct sim_path shard = sim_path_of_subdirectory(0);
    while (sim_now_us() < SIM_MISTAKE_US && !sim_disk_find(last->machine->disk, shard.text))
        sim_sleep(100);
    sim_nemesis_strike(&(struct sim_step){
        .action = SIM_DO_HUNG_DISK, .target = 1, .for_ms = 2000, .role = ZMQNET_ROLE_MEMBER});
    sim_sleep(ZN_SECOND);
    sim_service_kill(last);

    last->listing.listed = false;
    sim_publish_edit();
    sim_sleep(SIM_MISTAKE_US);
    last->listing.listed = true;
    sim_for_each_replica(sim_copy_file);
    sim_service_start(last);
    /* The coordinator would release the old vote before the member joins the log. */
    if (sim_one_in(2)) {
        sim_service_kill(&sim_world.hosts[0]);
        sim_service_hang_up(&sim_world.hosts[1]);
        sim_sleep(SIM_MISTAKE_US);
        sim_service_start(&sim_world.hosts[0]);
    }
    sim_reload_all();
    return sim_finish_recipe(unused);
}
