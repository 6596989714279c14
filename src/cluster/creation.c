/* SPDX-License-Identifier: MIT */
/*
 * A machine gets its key and its document at its first start, because only a running machine can be
 * told to create, to join or to recover. Its logs wait (log/protocols/creation.h). The machine is
 * set up as soon as one of them may start, and from then on it accepts a new service by itself.
 */
#include "disk/files/creation.h"

#include "base/errors.h"
#include "cluster/internal.h"
#include "log/actor/actor.h"
#include "log/host/log.h"

static void request_logs(struct zn_cluster *cluster, void *)
{
    ZN_EACH_LOG (row, &cluster->state.catalog)
        if (row->open && !row->open->actor->is_detached)
            zn_log_request_creation(row->open);
}

/* A program without logs has nothing to wait for. */
static bool do_all_logs_wait(const struct zn_catalog *catalog)
{
    bool has_open_log = false;
    ZN_EACH_LOG (row, catalog) {
        if (row->data == ZN_DATA_STORED)
            return false;
        if (row->open && !zn_log_awaits_creation(row->open) && !row->open->actor->options->replace)
            return false;
        has_open_log |= row->open != nullptr;
    }
    return has_open_log;
}

static int set_up(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    cluster->is_stored &= !cluster->state.awaits_set_up;
    cluster->state.awaits_set_up = false;
    zn_damage_note_logs(cluster);
    return zn_cluster_install(cluster, diag);
}

void zn_creation_begin(struct zn_cluster *cluster)
{
    struct zmqnet_diag unread;
    if (zn_creation_is_requested(cluster->dir) && !cluster->first_join.token)
        request_logs(cluster, nullptr);
    if (cluster->state.awaits_set_up && do_all_logs_wait(&cluster->state.catalog))
        return;
    /* If the write fails, the thread repeats it, and the request stays for the next start. */
    if (set_up(cluster, &unread) == 0)
        (void)zn_creation_withdraw(cluster->dir);
    if (cluster->life == ZN_LIFE_NOT_SET_UP)
        zn_cluster_settle(cluster);
}

static bool may_only_join(const struct zn_catalog *catalog)
{
    ZN_EACH_LOG (row, catalog)
        if (row->open && row->data == ZN_DATA_NONE && row->open->actor->options->replace)
            return true;
    return false;
}

void zn_creation_serve(struct zn_cluster *cluster, struct zn_answer *answer)
{
    assert(zn_life_traits(cluster->life)->takes_calls);
    if (zn_inventory_check(cluster, ZN_OPERATION_CREATE, &answer->diag) != 0) {
        answer->verdict = ZN_VERDICT_BLOCKED; /* a lost log may be about to return from a peer */
    } else if (may_only_join(&cluster->state.catalog)) {
        answer->verdict = ZN_VERDICT_REFUSED;
        zn_error_set(&answer->diag, ZMQNET_ECONFIG,
                     "this machine may only join an existing log, because the option `replace` is "
                     "set. Start it without that option, and repeat this");
    } else if (set_up(cluster, &answer->diag) != 0 ||
               !zn_cluster_in_loop(cluster, request_logs, nullptr)) {
        answer->verdict = ZN_VERDICT_WAITS;
        answer->diag.code = ZMQNET_EUNKNOWN;
    }
}
