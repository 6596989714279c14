/* SPDX-License-Identifier: MIT */
/*
 * A recovery collects a verified backup of each log in ZN_RECOVERY_DIR. Up to that point it changes
 * nothing, so a failure or a crash cancels it. One write of the machine's file then adds the new
 * epoch. The next open sets the old data aside and restores the logs, and repeats both after a
 * crash.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>

#include "base/errors.h"
#include "cluster/internal.h"
#include "disk/files/inspect.h"
#include "disk/files/names.h"
#include "log/actor/actor.h"
#include "log/actor/extension.h"
#include "log/backup/client.h"
#include "os/clock.h"
#include "os/entropy.h"

#define CHUNK_BYTES (1u << 20)
#define ELECTION_US (5 * ZN_SECOND) /* for which a recovery waits for a change of leader */

struct recovering {
    struct zn_cluster *cluster;
    const char *backup;
    uint64_t until_us;
    struct zmqnet_diag *diag;

    /* The rows of the catalog that the recovery replaces. No other row has data. */
    size_t logs_n;
    const struct zn_catalog_row *logs[ZN_RAFT_LOGS_MAX];
    struct zn_identity identities[ZN_RAFT_LOGS_MAX];
    bool has_source[ZN_RAFT_LOGS_MAX];
    uint64_t needed_bytes; /* the free space that the restored logs will need */
    struct zmqnet_recovery report;
    bool makes_copy;
};

__attribute__((format(printf, 2, 3))) static void say(struct recovering *r, const char *format, ...)
{
    char *text = r->report.text;
    size_t used = strlen(text);
    va_list args;
    if (used > 0 && used + 1 < sizeof r->report.text)
        text[used++] = ' ';
    va_start(args, format);
    vsnprintf(text + used, sizeof r->report.text - used, format, args);
    va_end(args);
}

static const char *name_of(const struct zn_catalog_row *log) { return log->name; }

static const char *title_of(const struct zn_catalog_row *log)
{
    return log->name[0] ? log->name : "the log";
}

static bool is_cancelled(void *arg)
{
    const struct recovering *r = arg;
    return zn_cluster_is_closing(r->cluster) || zn_clock_us() >= r->until_us;
}

static int fail_to_write(const struct recovering *r, int error)
{
    bool is_full = error == ENOSPC || error == EDQUOT;
    return zn_error_set_for_path(
        r->diag, is_full ? ZMQNET_ENOSPACE : ZMQNET_ESYSTEM, r->cluster->recovery_dir.text,
        ": %s. Nothing was changed. Make room, or repair the disk", strerror(error));
}

/* ---- whether to recover ---- */

static void describe_logs(struct zn_cluster *cluster, void *arg)
{
    struct recovering *r = arg;
    ZN_EACH_LOG (row, &cluster->state.catalog) {
        if (!row->open)
            continue;
        if (row->open->actor->is_detached) {
            zn_error_set(r->diag, ZMQNET_ECLOSED, "the program is closing its logs");
            return;
        }
        r->identities[r->logs_n] = zn_log_identity(row->open);
        r->logs[r->logs_n++] = row;
        r->needed_bytes = zn_log_needed_bytes(row->open); /* the logs share their directory */
    }
}

/* Also fetches the newest document that a machine still has. */
static int check_need(struct recovering *r)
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
        if (cluster->view.answered == 0 || is_cancelled(r))
            return zn_error_set(r->diag, ZMQNET_ESYSTEM,
                                "the machines could not be asked in time. Nothing was changed");
        if (zn_sync_check_clash(cluster, r->until_us, r->diag) != 0)
            return r->diag->code;
        if (r->backup)
            return 0;
        /* A majority needs a moment to elect a leader, and a leader needs a moment to notice that
         * it has lost its majority. */
        bool has_leaders = zn_view_has_leaders(&cluster->view);
        bool is_settled =
            has_leaders == zn_view_has_majorities(&cluster->view) || zn_clock_us() >= until_us;
        if (is_settled && has_leaders)
            return zn_error_set(r->diag, ZMQNET_ESTATE,
                                "the cluster still has a majority, so it needs no recovery. To "
                                "replace a dead machine, remove it. To return to older data, pass "
                                "a backup");
        if (is_settled)
            return 0;
        (void)zn_cluster_pause(cluster, 4 * ZN_REPEAT_US);
    }
}

/* ---- the sources ---- */

static int refuse_file(const struct recovering *r, const char *path, const struct zn_fault *fault)
{
    return zn_error_set_for_path(r->diag, ZMQNET_ECONFIG, path,
                                 " cannot be used: %s. Nothing was changed. Use another backup",
                                 fault->what);
}

/* Verifies a backup in the recovery directory. `origin` is its name in messages. */
static int check_source(struct recovering *r, size_t log, const char *origin, uint64_t *index)
{
    const struct zn_actor *actor = r->logs[log]->open->actor;
    const struct zn_path path = zn_recovery_path(r->cluster->dir, name_of(r->logs[log]));
    const struct zn_program own = zn_actor_program(actor);
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    int rc = 0;
    if (zn_snapshot_open_backup(&reader, path.text, &fault) != 0 ||
        zn_snapshot_validate(&reader, &fault) != 0)
        rc = refuse_file(r, origin, &fault);
    else if (zn_program_is_other(&reader.needed, &own))
        rc = zn_error_set_for_path(
            r->diag, ZMQNET_ECONFIG, origin, " has the data of %s, but this machine runs %s",
            zn_program_phrase(&reader.needed).text, zn_program_phrase(&own).text);
    else if (reader.needed.version > actor->options->version)
        rc =
            zn_error_set_for_path(r->diag, ZMQNET_ECONFIG, origin,
                                  " needs version %u of the program, but this machine runs version "
                                  "%u. Upgrade this machine first",
                                  reader.needed.version, actor->options->version);
    r->needed_bytes += rc == 0 ? reader.header.of.bytes : 0; /* a restore copies the file */
    *index = rc == 0 ? reader.header.of.index : 0;
    zn_snapshot_close(&reader);
    if (rc == 0 && actor->extension)
        rc = actor->extension->check_backup(path.text, is_cancelled, r, r->diag,
                                            actor->extension->arg);
    r->has_source[log] = rc == 0;
    return rc;
}

static int open_destination(const struct recovering *r, size_t log, struct zn_destination *to)
{
    const struct zn_path path = zn_recovery_path(r->cluster->dir, name_of(r->logs[log]));
    if (zn_destination_find(to, path.text) != 0 || zn_destination_open(to) != 0)
        return fail_to_write(r, errno);
    return 0;
}

/* The copy keeps the recovery independent of a medium that may be gone after a crash. */
static int copy_backup(struct recovering *r, size_t log, const char *from)
{
    struct zn_snapshot_reader reader;
    struct zn_destination to;
    struct zn_fault fault;
    int rc = open_destination(r, log, &to);
    if (zn_snapshot_open_backup(&reader, from, &fault) != 0 && rc == 0)
        rc = refuse_file(r, from, &fault);
    for (uint64_t offset = 0; rc == 0 && offset < reader.header.of.bytes && !is_cancelled(r);) {
        const uint8_t *data;
        size_t bytes = CHUNK_BYTES;
        if (zn_snapshot_read_chunk(&reader, offset, &bytes, &data, &fault) != 0)
            rc = refuse_file(r, from, &fault);
        else if (zn_destination_write(&to, data, bytes, offset) != 0)
            rc = fail_to_write(r, errno);
        offset += bytes;
    }
    if (rc == 0 && is_cancelled(r))
        rc = zn_error_set(r->diag, ZMQNET_ECLOSED, "the recovery was interrupted");
    if (rc == 0 && (zn_destination_sync(&to) != 0 || zn_destination_publish(&to) != 0))
        rc = fail_to_write(r, errno);
    zn_snapshot_close(&reader);
    zn_destination_close(&to);
    return rc;
}

/* A machine that has joined may still have the backups of its former log, which are often empty.
 * A sole machine accepts any backup, because it may be replacing a cluster that was lost. */
static int use_backup(struct recovering *r, size_t log, const char *path,
                      const struct zn_identity *source)
{
    const struct zn_identity *own = &r->identities[log];
    bool is_foreign =
        own->log_id != 0 && source->log_id != 0 && !zn_identity_shares_history(own, source);
    if (is_foreign && r->cluster->state.document.machines_n > 1)
        return zn_error_set_for_path(r->diag, ZMQNET_ECONFIG, path,
                                     " is the backup of another installation, or of this machine "
                                     "before it joined. Nothing was changed. Use another backup, "
                                     "or recover at a machine that is alone");
    uint64_t index;
    int rc = copy_backup(r, log, path);
    if (rc == 0)
        rc = check_source(r, log, path, &index);
    if (rc != 0)
        return rc;
    say(r,
        "The data of %s comes from the backup, which ends at entry %" PRIu64
        ". All later writes are lost.",
        title_of(r->logs[log]), index);
    if (is_foreign)
        say(r, "That backup is of another installation, so it has none of this one's writes.");
    if (is_foreign && zn_identity_copy_id(own) != 0) {
        r->makes_copy = true;
        say(r, "This machine has held a copy, so the new data is a copy too, and starts paused.");
    }
    r->report.may_have_lost_writes = true;
    return 0;
}

static int use_given_backups(struct recovering *r)
{
    struct zn_snapshot_label label = {0};
    struct zn_fault fault;
    uint64_t id;
    int dir = zn_fs_open(AT_FDCWD, r->backup, O_RDONLY | O_DIRECTORY);
    bool is_directory = dir >= 0;
    bool is_used = false;
    zn_fs_close(&dir);
    if (!is_directory && zn_inspect_label(r->backup, &id, &label, &fault) != 0)
        return refuse_file(r, r->backup, &fault);
    for (size_t i = 0; i < r->logs_n; i++) {
        const char *log = name_of(r->logs[i]);
        char name[ZN_DATAFILE_NAME_MAX + sizeof ZN_BACKUP_SUFFIX];
        snprintf(name, sizeof name, "%s" ZN_BACKUP_SUFFIX, zn_datafile_subdirectory(log).name);
        const struct zn_path path = zn_path_in(r->backup, name);
        if (is_directory && zn_fs_access(path.text) != 0 && errno == ENOENT)
            continue;
        if (is_directory && zn_inspect_label(path.text, &id, &label, &fault) != 0)
            return refuse_file(r, path.text, &fault);
        if (strcmp(label.log, log) != 0 && is_directory)
            return zn_error_set_for_path(r->diag, ZMQNET_ECONFIG, path.text,
                                         " is the backup of another log. Nothing was changed");
        if (strcmp(label.log, log) != 0)
            continue;
        if (use_backup(r, i, is_directory ? path.text : r->backup, &label.identity) != 0)
            return r->diag->code;
        is_used = true;
    }
    if (is_used)
        return 0;
    return zn_error_set_for_path(r->diag, ZMQNET_ECONFIG, r->backup,
                                 " has no backup of a service that this machine runs. Pass one "
                                 "backup file, or a directory with the backups of all services");
}

static int fetch_from_survivors(struct recovering *r, size_t log, zmqnet_node *client,
                                char via[ZN_NAME_MAX + 1])
{
    const struct zn_log_view *view = zn_view_find(&r->cluster->view, name_of(r->logs[log]));
    struct zn_backup b = {.options = {.node = client,
                                      .log = name_of(r->logs[log]),
                                      .survivors = true,
                                      .is_leaderless = view && view->leader < 0,
                                      .is_cancelled = is_cancelled,
                                      .arg = r}};
    struct zn_destination to;
    int rc = open_destination(r, log, &to);
    if (rc == 0 && (zn_backup_choose(&b) != 0 || zn_backup_fetch(&b, &to) != 0 ||
                    zn_backup_publish(&b, &to) != 0)) {
        if (b.failure == ZN_BACKUP_WRITE)
            rc = fail_to_write(r, b.error);
        else
            rc = zn_error_set(r->diag, ZMQNET_ECONFIG,
                              "no running machine can supply the data of %s: %.300s. Nothing was "
                              "changed. Remove that cause and repeat the call, or pass a backup",
                              title_of(r->logs[log]), b.diag.text);
    }
    stpcpy(via, b.via);
    zn_backup_close(&b);
    zn_destination_close(&to);
    return rc;
}

static int use_survivors(struct recovering *r, size_t log)
{
    struct zn_cluster *cluster = r->cluster;
    const struct zn_document *document = &cluster->state.document;
    const struct zn_log_view *view = zn_view_find(&cluster->view, name_of(r->logs[log]));
    char via[ZN_NAME_MAX + 1];
    zmqnet_node *client = NULL;
    uint64_t index;
    int rc = zn_node_open_sibling(&client, cluster->node, (struct zmqnet_options){0}, r->diag);
    if (rc == 0)
        rc = fetch_from_survivors(r, log, client, via);
    zmqnet_close(&client);
    if (rc == 0)
        rc = check_source(r, log, via, &index);
    if (rc != 0)
        return rc;
    size_t self = (size_t)zn_document_find(document, cluster->state.name);
    bool is_complete = view && zn_view_has_all_writes(document, view, self);
    const char *loss = "The last writes are lost if only the missing machines had stored them.";
    if (is_complete)
        loss = "No acknowledged write is lost, unless this machine was reverted to an older state.";
    else if (view && zn_is_majority(cluster->view.answered & ~zn_machine_bit(self), view->voters))
        loss = "The other machines are still serving it, and all writes that they have "
               "acknowledged since the recovery began are lost.";
    say(r, "The data of %s comes from %s. %s", title_of(r->logs[log]), via, loss);
    r->report.may_have_lost_writes |= !is_complete;
    return 0;
}

/* Returns whether the log has no data anywhere, like a service that the latest release has added.
 * A log begins only with the consent of every member, so one member can tell that. */
static bool is_new(const struct recovering *r, size_t log)
{
    struct zn_cluster *cluster = r->cluster;
    const struct zn_document *document = &cluster->state.document;
    const struct zn_log_view *view = zn_view_find(&cluster->view, name_of(r->logs[log]));
    uint64_t self = zn_machine_bit((size_t)zn_document_find(document, cluster->state.name));
    return view && view->term == 0 && !view->dormant &&
           (view->intact & zn_document_with_role(document, ZMQNET_ROLE_MEMBER) & self);
}

static int use_all_survivors(struct recovering *r)
{
    bool has_any_source = false;
    for (size_t i = 0; i < r->logs_n; i++) {
        if (!r->has_source[i] && !is_new(r, i) && use_survivors(r, i) != 0)
            return r->diag->code;
        has_any_source |= r->has_source[i];
    }
    for (size_t i = 0; i < r->logs_n; i++) {
        if (r->has_source[i])
            continue;
        /* If all logs seem to be new, the machine has probably lost its data. */
        if (!has_any_source)
            return zn_error_set(r->diag, ZMQNET_ECONFIG,
                                "no running machine has the data of %s. Nothing was changed. Pass "
                                "a backup",
                                title_of(r->logs[i]));
        if (r->logs[i]->data == ZN_DATA_LOST)
            say(r,
                "The data of %s is lost, so it starts empty. If you have a backup of it, "
                "recover again with that backup.",
                title_of(r->logs[i]));
        else
            say(r, "No running machine has ever had data of %s, so it starts empty.",
                title_of(r->logs[i]));
        r->report.may_have_lost_writes = true;
    }
    return 0;
}

static int collect_sources(struct recovering *r)
{
    struct zn_cluster *cluster = r->cluster;
    uint64_t free_bytes;
    int rc = zn_aside_delete_backups(cluster->dir_fd, ZN_RECOVERY_DIR);
    if (rc != 0 || zn_destination_make_directory(cluster->recovery_dir.text) != 0)
        return fail_to_write(r, rc != 0 ? rc : errno);
    /* A bad backup must not disturb a cluster that works. */
    if (r->backup && use_given_backups(r) != 0)
        return r->diag->code;
    zn_cluster_move(cluster, ZN_LIFE_RECOVERING);
    if (use_all_survivors(r) != 0)
        return r->diag->code;
    if (zn_machine_check_switch(cluster->dir_fd, cluster->dir, r->diag) != 0)
        return r->diag->code;
    /* The logs may have a disk of their own. */
    int logs = zn_fs_open(cluster->dir_fd, ZN_MACHINE_LOGS, O_RDONLY | O_DIRECTORY);
    rc = zn_fs_free_bytes(logs >= 0 ? logs : cluster->dir_fd, &free_bytes);
    zn_fs_close(&logs);
    if (rc == 0 && free_bytes < r->needed_bytes)
        return zn_error_set_for_path(r->diag, ZMQNET_ENOSPACE, cluster->log_dir.text,
                                     ": the recovery needs %" PRIu64
                                     " MiB more free space, because "
                                     "the previous data is kept. Nothing was changed",
                                     ((r->needed_bytes - free_bytes) >> 20) + 1);
    return is_cancelled(r) ? zn_error_set(r->diag, ZMQNET_ECLOSED, "the recovery was interrupted")
                           : 0;
}

/* ---- the new epoch ---- */

static void drop_other_machines(struct recovering *r)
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
        zn_names_add(names, machine->name);
        r->report.dropped_n++;
    }
    uint64_t others = ~zn_machine_bit((size_t)(self - document->machines));
    bool are_majority =
        zn_machine_is_leaving(self) ||
        zn_is_majority(others, zn_document_with_role(document, ZMQNET_ROLE_MEMBER) |
                                   zn_document_with_role(document, ZMQNET_ROLE_WITNESS));
    if (r->report.dropped_n == 0)
        say(r, "This machine was alone, so the recovery fences nobody. If other machines still "
               "serve this data, stop them yourself.");
    else
        say(r,
            "These machines were dropped: %s. Each stops serving when it reaches this machine, and "
            "then needs a new token.%s If machines were reverted to snapshots, repeat your latest "
            "revocations.",
            names,
            are_majority ? " Until then, they may keep serving the old data among themselves."
                         : "");
}

/* The open logs start again. Any other log that has existed keeps waiting for its data. */
static void restart_logs(struct recovering *r)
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
            say(r, "No running machine has the data of %s, so all of its writes are lost.",
                zn_name_phrase("log", log->name).text);
        r->report.may_have_lost_writes |= !log->is_orphan;
        log->is_orphan = true;
    }
}

static int begin_epoch(struct recovering *r)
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
    say(r, "The previous data is kept as %s, until you delete it with `zmqnet cluster old-copies`.",
        zn_aside_name(state->aside_id).text);
    zn_cluster_log(cluster, ZMQNET_LEVEL_WARN, "cluster.recovered",
                   "dropped=%" PRIu32 " may_have_lost_writes=%s directory=%s", r->report.dropped_n,
                   r->report.may_have_lost_writes ? "yes" : "no",
                   zn_aside_name(state->aside_id).text);
    /* The thread repeats a failed write, so the recovery will still finish. */
    return zn_cluster_commit(cluster, r->diag) == 0 ? 0 : (r->diag->code = ZMQNET_EUNKNOWN);
}

void zn_recover(struct zn_cluster *cluster, const char *backup, uint64_t until_us,
                struct zn_answer *answer)
{
    struct recovering r = {
        .cluster = cluster, .backup = backup, .until_us = until_us, .diag = &answer->diag};
    int rc = zn_inventory_check(cluster, ZN_OPERATION_EDIT, r.diag);
    if (rc == 0 && cluster->life == ZN_LIFE_RESTORING)
        rc = zn_error_set(r.diag, ZMQNET_ESTATE, "the last recovery has not finished yet");
    if (rc == 0)
        rc = check_need(&r);
    if (rc == 0)
        rc = zn_inventory_check(cluster, ZN_OPERATION_RECOVER, r.diag);
    if (rc == 0 && !zn_cluster_in_loop(cluster, describe_logs, &r))
        zn_error_set(r.diag, ZMQNET_ECLOSED, "the machine is stopping");
    rc = r.diag->code;
    if (rc == 0 && (rc = collect_sources(&r)) != 0)
        (void)zn_aside_delete_backups(cluster->dir_fd, ZN_RECOVERY_DIR);
    if (rc == 0)
        rc = begin_epoch(&r);
    answer->verdict = rc == 0 ? ZN_VERDICT_DONE : ZN_VERDICT_REFUSED;
    zn_json_put(&answer->json, "may_have_lost_writes", json_boolean(r.report.may_have_lost_writes));
    zn_json_put(&answer->json, "dropped_n", json_integer(r.report.dropped_n));
    zn_json_put(&answer->json, "report", json_string(r.report.text));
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
