/* SPDX-License-Identifier: MIT */
/*
 * A recovery collects a verified backup of each log in ZN_RECOVERY_DIR. Up to that point it changes
 * nothing, so a failure or a crash cancels it. One write of the machine's file then adds the new
 * epoch. The next open sets the old data aside and restores the logs, and repeats both after a
 * crash.
 */
#include <inttypes.h>

#include "base/errors.h"
#include "cluster/recovery.h"
#include "log/actor/extension.h"
#include "os/clock.h"
#include "os/entropy.h"

#define ELECTION_US (5 * ZN_SECOND) /* for which a recovery waits for a change of leader */

/* ---- whether to recover ---- */

static bool misses_any_log(const struct zn_recovery *r)
{
    ZN_EACH_LOG (row, &r->cluster->state.catalog)
        if (row->open && zn_recovery_misses_log(r, row))
            return true;
    return false;
}

/* For a cluster in which every log has a leader. */
static int refuse_without_backup(const struct zn_recovery *r)
{
    const struct zn_cluster_view *view = &r->cluster->view;
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++)
        if (log->data_version != 0 && !log->executing)
            return zn_error_set(r->diag, ZMQNET_ESTATE,
                                "no machine executes %s, but a recovery without a backup would "
                                "continue with the same data. Start a release that fits the data. "
                                "To undo a migration, pass the directory `" ZN_UPGRADES_DIR "`",
                                log->name);
    return zn_error_set(r->diag, ZMQNET_ESTATE,
                        "the cluster still has a majority, so it needs no recovery. To replace a "
                        "dead machine, remove it. To return to older data, pass a backup");
}

/* Also fetches the newest document that a machine still has. */
static int check_need(struct zn_recovery *r)
{
    struct zn_cluster *cluster = r->cluster;
    uint64_t until_us = zn_clock_us() + ELECTION_US;
    for (;;) {
        zn_system_log_follow(cluster);
        (void)zn_sync(cluster, ZN_SYNC_ALL);
        if (cluster->state.standing != ZN_JOINED)
            return zn_error_set(r->diag, ZMQNET_ESTATE,
                                "the cluster continues without this machine. Join it with a new "
                                "token");
        if (cluster->view.answered == 0 || zn_recovery_is_cancelled(r))
            return zn_error_set(r->diag, ZMQNET_ESYSTEM,
                                "the machines could not be asked in time. Nothing was changed");
        if (zn_sync_check_clash(cluster, r->until_us, r->diag) != 0)
            return r->diag->code;
        if (r->backup || misses_any_log(r))
            return 0;
        /* A majority needs a moment to elect a leader, and a leader needs a moment to notice that
         * it has lost its majority. */
        bool has_leaders = zn_view_has_leaders(&cluster->view);
        bool is_settled =
            has_leaders == zn_view_has_majorities(&cluster->view) || zn_clock_us() >= until_us;
        if (is_settled)
            return has_leaders ? refuse_without_backup(r) : 0;
        (void)zn_cluster_pause(cluster, 4 * ZN_REPEAT_US);
    }
}

/* ---- the new epoch ---- */

static void drop_other_machines(struct zn_recovery *r)
{
    struct zn_machine_state *state = &r->cluster->state;
    const struct zn_document *document = &state->document;
    const struct zn_machine *self = zn_state_self(state);
    char names[ZN_NAME_LIST_MAX + 1] = "";
    if (document->machines_n > 1)
        state->dropped_n = 0;
    for (size_t i = 0; i < document->machines_n; i++) {
        const struct zn_machine *machine = &document->machines[i];
        if (machine == self || machine->phase == ZN_MACHINE_STOLEN)
            continue;
        struct zn_dropped_machine *dropped = &state->dropped[state->dropped_n++];
        stpcpy(dropped->name, machine->name);
        stpcpy(dropped->address, machine->address);
        memcpy(dropped->key, machine->keys.bytes[0], ZN_KEY_BYTES);
        const size_t used = strlen(names);
        snprintf(names + used, sizeof names - used, "%s%s", used > 0 ? ", " : "", machine->name);
        r->report.dropped_n++;
    }
    uint64_t others = ~zn_machine_bit((size_t)(self - document->machines));
    bool are_majority =
        zn_machine_is_leaving(self) ||
        zn_is_majority(others, zn_document_with_role(document, ZMQNET_ROLE_MEMBER) |
                                   zn_document_with_role(document, ZMQNET_ROLE_WITNESS));
    if (r->report.dropped_n == 0) {
        zn_recovery_say(r, ZN_TO_OPERATOR,
                        "This machine was alone, so the recovery fences nobody.");
        zn_recovery_say(r, ZN_TO_ALL,
                        "If other machines still serve this data, stop them yourself.");
        return;
    }
    zn_recovery_say(
        r, ZN_TO_ALL,
        "These machines were dropped: %s. Each stops serving when it reaches this "
        "machine, and must then join again.%s",
        names,
        are_majority ? " Until then, they may keep serving the old data among themselves." : "");
    zn_recovery_say(r, ZN_TO_OPERATOR,
                    "Each join needs a new token. If machines were reverted to snapshots, repeat "
                    "your latest revocations.");
}

/* The open logs start again. Any other log that has existed keeps waiting for its data. */
static void restart_logs(struct zn_recovery *r)
{
    struct zn_machine_state *state = &r->cluster->state;
    struct zn_listed_logs *listed = &state->document.logs;
    ZN_EACH_LOG (row, &state->catalog) {
        row->is_known = false;
        if (!row->open)
            continue;
        row->data = ZN_DATA_NONE;
        zn_listed_logs_erase(listed, row->name);
    }
    for (struct zn_listed_log *log = listed->at; log < listed->at + listed->n; log++) {
        if (!log->is_orphan)
            zn_recovery_say(r, ZN_TO_ALL,
                            "No running machine has the data of %s, so all of its writes are lost.",
                            zn_name_phrase("log", log->name).text);
        r->report.may_have_lost_writes |= !log->is_orphan;
        log->is_orphan = true;
    }
}

static int begin_epoch(struct zn_recovery *r)
{
    struct zn_cluster *cluster = r->cluster;
    struct zn_machine_state *state = &cluster->state;
    assert(cluster->life == ZN_LIFE_RECOVERING);
    restart_logs(r);
    drop_other_machines(r);
    zn_edit_recover(&state->document, (size_t)zn_document_find(&state->document, state->name),
                    zn_rand_incarnation());
    memset(&cluster->view, 0, sizeof cluster->view);
    state->aside_id = zn_rand_incarnation();
    state->awaits_set_up = false;
    state->restores = true;
    state->restores_as_copy = r->makes_copy;
    zn_recovery_say(r, ZN_TO_USERS, "The previous data is kept until you delete it.");
    zn_recovery_say(r, ZN_TO_OPERATOR,
                    "The previous data is kept as the old copy %s, until you delete it.",
                    zn_aside_name(state->aside_id).text);
    zn_cluster_log(cluster, ZMQNET_LEVEL_WARN, "cluster.recovered",
                   "dropped=%" PRIu32 " may_have_lost_writes=%s directory=%s", r->report.dropped_n,
                   r->report.may_have_lost_writes ? "yes" : "no",
                   zn_aside_name(state->aside_id).text);
    /* The thread repeats a failed write, so the recovery will still finish. */
    return zn_cluster_commit(cluster, r->diag) == 0 ? 0 : (r->diag->code = ZMQNET_EUNKNOWN);
}

void zn_recover(struct zn_cluster *cluster, const char *backup, bool sets_aside, uint64_t until_us,
                struct zn_answer *answer)
{
    struct zn_recovery r = {.cluster = cluster,
                            .backup = backup,
                            .sets_aside = sets_aside,
                            .until_us = until_us,
                            .diag = &answer->diag};
    int rc = zn_inventory_check(cluster, ZN_OPERATION_EDIT, r.diag);
    if (rc == 0 && cluster->life == ZN_LIFE_RESTORING)
        rc = zn_error_set(r.diag, ZMQNET_ESTATE, "the last recovery has not finished yet");
    if (rc == 0)
        rc = check_need(&r);
    if (rc == 0)
        rc = zn_inventory_check(cluster, ZN_OPERATION_RECOVER, r.diag);
    if (rc == 0 && (rc = zn_recovery_collect(&r)) != 0)
        (void)zn_aside_delete_backups(cluster->dir_fd, ZN_RECOVERY_DIR);
    if (rc == 0)
        rc = begin_epoch(&r);
    answer->verdict = rc == 0 ? ZN_VERDICT_DONE : ZN_VERDICT_REFUSED;
    zn_json_put(&answer->json, "may_have_lost_writes", json_boolean(r.report.may_have_lost_writes));
    zn_json_put(&answer->json, "dropped_n", json_integer(r.report.dropped_n));
    zn_json_put(&answer->json, "report", json_string(r.report.details));
    zn_json_put(&answer->json, "summary", json_string(r.report.text));
}

/* ---- afterwards ---- */

/* A lost log needs another recovery, which cannot start before this one has ended. */
static void check_restored(struct zn_cluster *cluster, void *are_restored)
{
    const zmqnet_status *status = zn_node_own_status(cluster->node);
    for (const struct zmqnet_raft_status *log = status->logs; log < status->logs + status->logs_n;
         log++)
        if ((log->term == 0 || log->commit_index == 0) &&
            zn_catalog_find(&cluster->state.catalog, log->name)->data != ZN_DATA_LOST)
            *(bool *)are_restored = false;
}

/* The program that restarts after a crash may open fewer logs than the program that has recovered.
 * The backup of such a log may be the only copy of its data. */
void zn_recover_finish(struct zn_cluster *cluster)
{
    const struct zn_catalog *catalog = &cluster->state.catalog;
    struct zmqnet_diag unread;
    bool are_restored = true;
    assert(cluster->life == ZN_LIFE_RESTORING);
    if (zn_inventory_take(cluster, &unread) != 0 ||
        !zn_cluster_in_loop(cluster, check_restored, &are_restored) || !are_restored)
        return;
    /* A log that has started ignores a missing backup, so the order does not matter to a crash. */
    ZN_EACH_LOG (row, catalog)
        if (row->open && row->has_backup)
            (void)zn_fs_unlink(AT_FDCWD, zn_recovery_path(cluster->dir, row->name).text);
    if (zn_catalog_check(catalog, ZN_OPERATION_EDIT, &unread) != 0 ||
        zn_aside_delete_backups(cluster->dir_fd, ZN_RECOVERY_DIR) != 0)
        return;
    ZN_EACH_LOG (row, &cluster->state.catalog)
        row->has_backup = false;
    cluster->state.restores = false;
    (void)zn_cluster_commit(cluster, &unread);
}
