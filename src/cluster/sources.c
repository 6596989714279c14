/* SPDX-License-Identifier: MIT */
/* Finds the data from which each log continues, and puts a verified copy into ZN_RECOVERY_DIR. */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>

#include "base/errors.h"
#include "base/parse.h"
#include "cluster/recovery.h"
#include "disk/files/inspect.h"
#include "log/actor/actor.h"
#include "log/actor/extension.h"
#include "log/backup/choice.h"
#include "log/backup/client.h"
#include "log/group/group.h"
#include "os/clock.h"

constexpr size_t CHUNK_BYTES = 1U << 20;

static void add_sentences(char *text, size_t size, const char *sentences)
{
    const size_t used = strlen(text);
    (void)snprintf(text + used, size - used, "%s%s", used > 0 ? " " : "", sentences);
    zn_make_printable(text + used); /* the answer is JSON, and a file may have any name */
}

void zn_recovery_say(struct zn_recovery *r, enum zn_readers readers, const char *format, ...)
{
    char sentences[sizeof r->report.details];
    va_list args;
    va_start(args, format);
    /* NOLINTNEXTLINE(clang-analyzer-security.VAList): the analyzer misses the va_start of C23 */
    (void)vsnprintf(sentences, sizeof sentences, format, args);
    va_end(args);
    if (readers & ZN_TO_USERS)
        add_sentences(r->report.text, sizeof r->report.text, sentences);
    if (readers & ZN_TO_OPERATOR)
        add_sentences(r->report.details, sizeof r->report.details, sentences);
}

bool zn_recovery_is_cancelled(void *recovery)
{
    const struct zn_recovery *r = recovery;
    return zn_cluster_is_closing(r->cluster) || zn_clock_us() >= r->until_us;
}

/* One open log, and what has been found for it. */
struct source {
    struct zn_recovery *recovery;
    const struct zn_catalog_row *row;
    const char *title; /* for messages */
    struct zn_log_view view;
    struct zn_identity identity;
    uint64_t restored_index;
    bool is_too_new; /* a later release has migrated its data */
    bool is_damaged; /* this machine has lost entries */
    uint64_t index;  /* the last entry of the verified copy; 0: there is no copy */
    uint64_t bytes;
};

struct sources {
    struct zn_recovery *recovery;
    size_t n;
    struct source at[ZN_RAFT_LOGS_MAX];
    uint64_t needed_bytes; /* the free space that the logs need besides their backups */
};

#define EACH_SOURCE(s, all) for (auto(s) = (all)->at; (s) < (all)->at + (all)->n; (s)++)

static uint64_t own_bit(const struct zn_cluster *cluster)
{
    return zn_machine_bit((size_t)zn_document_find(&cluster->state.document, cluster->state.name));
}

static bool is_too_new(const zmqnet_status *status, const char *log)
{
    for (size_t i = 0; i < status->logs_n; i++)
        if (strcmp(status->logs[i].name, log) == 0)
            return status->logs[i].data_version > status->logs[i].release_version;
    return false;
}

static void describe_logs(struct zn_cluster *cluster, void *arg)
{
    const zmqnet_status *status = zn_node_own_status(cluster->node);
    struct sources *all = arg;
    ZN_EACH_LOG (row, &cluster->state.catalog) {
        if (!row->open)
            continue;
        if (row->open->actor->is_detached) {
            zn_error_set(all->recovery->diag, ZMQNET_ECLOSED, "the program is closing its logs");
            return;
        }
        const struct zn_log_view *view = zn_view_find(&cluster->view, row->name);
        all->at[all->n++] = (struct source){
            .recovery = all->recovery,
            .row = row,
            .title = row->name[0] ? row->name : "the log",
            .view = view ? *view : (struct zn_log_view){.leader = -1},
            .identity = zn_log_identity(row->open),
            .restored_index = zn_group_restored_index(row->open->group),
            .is_too_new = is_too_new(status, row->name),
            .is_damaged = view && !(view->intact & own_bit(cluster)),
        };
        all->needed_bytes = zn_log_needed_bytes(row->open); /* the logs share their directory */
    }
}

/* ---- the copy. ZMQNET_ECONFIG means that the data is unfit, and its text is the reason ---- */

static int fail_to_write(const struct zn_cluster *cluster, int error, struct zmqnet_diag *diag)
{
    const bool is_full = error == ENOSPC || error == EDQUOT;
    return zn_error_set_for_path(
        diag, is_full ? ZMQNET_ENOSPACE : ZMQNET_ESYSTEM, cluster->recovery_dir.text,
        ": %s. Nothing was changed. Make room, or repair the disk", strerror(error));
}

/* A call that has failed says nothing about the file, so no older backup may take its place. */
static int fail_to_read(const char *path, const struct zn_fault *fault, struct zmqnet_diag *why)
{
    if (fault->error == 0 || fault->error == ENOENT)
        return zn_error_set(why, ZMQNET_ECONFIG, "%s", fault->what);
    return zn_error_set_for_path(why, fault->code, path, ZN_UNREADABLE_BACKUP_FORMAT, fault->what);
}

static int open_copy(const struct source *s, struct zn_destination *to, struct zmqnet_diag *diag)
{
    const struct zn_cluster *cluster = s->recovery->cluster;
    if (zn_destination_find(to, zn_recovery_path(cluster->dir, s->row->name).text) != 0 ||
        zn_destination_open(to) != 0)
        return fail_to_write(cluster, errno, diag);
    return 0;
}

static int check_copy(struct source *s, struct zmqnet_diag *why)
{
    const struct zn_cluster *cluster = s->recovery->cluster;
    const struct zn_actor *actor = s->row->open->actor;
    const struct zn_path path = zn_recovery_path(cluster->dir, s->row->name);
    const struct zn_program own = zn_actor_program(actor);
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    int rc = 0;
    if (zn_snapshot_open_backup(&reader, path.text, &fault) != 0 ||
        zn_snapshot_validate(&reader, &fault) != 0)
        rc = fail_to_read(path.text, &fault, why);
    else if (zn_program_is_other(&reader.needed, &own))
        rc = zn_error_set(why, ZMQNET_ECONFIG, "it has the data of %s, but this machine runs %s",
                          zn_program_phrase(&reader.needed).text, zn_program_phrase(&own).text);
    else if (reader.needed.version > actor->options->version)
        rc = zn_error_set(why, ZMQNET_ECONFIG,
                          "it needs version %u of the program, but this machine runs version %u",
                          reader.needed.version, actor->options->version);
    const struct zn_raft_snapshot found = reader.header.of;
    zn_snapshot_close(&reader);
    if (rc == 0 && actor->extension)
        rc = actor->extension->check_backup(path.text, zn_recovery_is_cancelled, s->recovery, why,
                                            actor->extension->arg);
    s->index = rc == 0 ? found.index : 0;
    s->bytes = found.bytes;
    return rc;
}

/* The copy keeps the recovery independent of a medium that may be gone after a crash. */
static int copy_backup(const char *path, struct zmqnet_diag *why, void *source)
{
    struct source *s = source;
    struct zn_snapshot_reader reader;
    struct zn_destination to;
    struct zn_fault fault;
    int rc = open_copy(s, &to, why);
    if (zn_snapshot_open_backup(&reader, path, &fault) != 0 && rc == 0)
        rc = fail_to_read(path, &fault, why);
    for (uint64_t offset = 0; rc == 0 && offset < reader.header.of.bytes; offset += CHUNK_BYTES) {
        const uint8_t *data;
        size_t bytes = CHUNK_BYTES;
        if (zn_recovery_is_cancelled(s->recovery))
            rc = zn_error_set(why, ZMQNET_ECLOSED, "the recovery was interrupted");
        else if (zn_snapshot_read_chunk(&reader, offset, &bytes, &data, &fault) != 0)
            rc = fail_to_read(path, &fault, why);
        else if (zn_destination_write(&to, data, bytes, offset) != 0)
            rc = fail_to_write(s->recovery->cluster, errno, why);
    }
    if (rc == 0 && (zn_destination_sync(&to) != 0 || zn_destination_publish(&to) != 0))
        rc = fail_to_write(s->recovery->cluster, errno, why);
    zn_snapshot_close(&reader);
    zn_destination_close(&to);
    return rc != 0 ? rc : check_copy(s, why);
}

/* ---- the backups of another installation ---- */

/* Returns whether another installation may replace the log, or every log if `only` is nullptr. A
 * machine that has joined may still have the backups of its former log, which are often empty. */
static bool takes_other_installation(const struct sources *all, const struct source *only)
{
    const struct zn_recovery *r = all->recovery;
    struct zn_contents contents;
    if (r->cluster->state.document.machines_n > 1)
        return false;
    bool has_log = false;
    EACH_SOURCE (s, all) {
        if (r->sets_aside || s->identity.log_id == 0 || (only && only != s))
            continue;
        if (s->is_damaged || s->is_too_new)
            return false;
        has_log = true;
    }
    if (has_log && !zn_inventory_read_contents(r->cluster, &contents))
        return false;
    for (size_t i = 0; has_log && i < contents.n; i++)
        if ((!only || only->row->open == contents.logs[i].raft) &&
            (contents.logs[i].has_data || contents.logs[i].waiter.rc != 0))
            return false;
    return true;
}

static int refuse_other_installation(const struct source *s)
{
    const struct zn_recovery *r = s->recovery;
    if (r->cluster->state.document.machines_n > 1)
        return zn_error_set_for_path(r->diag, ZMQNET_ECONFIG, r->backup,
                                     " has the data of %s from another installation, or from this "
                                     "machine before it joined. Nothing was changed. Use another "
                                     "backup, or recover at a machine that is alone",
                                     s->title);
    return zn_error_set_for_path(r->diag, ZMQNET_EHASDATA, r->backup,
                                 " has the data of %s from another installation, and this machine "
                                 "has data of its own. Nothing was changed. To replace that data, "
                                 "and to keep it in another directory, set the option `set_aside`",
                                 s->title);
}

/* ---- the backups that the caller has passed ---- */

static void report_backup(const struct source *s, const struct zn_choice *choice)
{
    struct zn_recovery *r = s->recovery;
    const bool is_foreign = zn_choice_is_foreign(&s->identity, &choice->identity);
    zn_recovery_say(r, ZN_TO_USERS, "The data%s%s comes from a backup. All later writes are lost.",
                    s->row->name[0] ? " of " : "", s->row->name);
    if (choice->skipped[0])
        zn_recovery_say(r, ZN_TO_USERS, "Backups that may be newer could not be used.");
    zn_recovery_say(r, ZN_TO_OPERATOR,
                    "The data of %s comes from the backup%s%s, which ends at entry %" PRIu64
                    ". All later writes are lost.",
                    s->title, choice->name[0] ? " " : "", choice->name, s->index);
    /* The end of the report must still fit. */
    if (choice->skipped[0])
        zn_recovery_say(r, ZN_TO_OPERATOR, "Backups that may be newer were skipped: %s.",
                        strlen(r->report.details) < sizeof r->report.details / 3
                            ? choice->skipped
                            : "the machine's messages list them");
    if (is_foreign)
        zn_recovery_say(
            r, ZN_TO_ALL,
            "That backup is of another installation, so it has none of this one's writes.");
    if (is_foreign && zn_identity_copy_id(&s->identity) != 0) {
        r->makes_copy = true;
        zn_recovery_say(
            r, ZN_TO_ALL,
            "This machine has held a copy, so the new data is a copy too, and starts paused.");
    }
    r->report.may_have_lost_writes = true;
}

static int use_file(struct sources *all)
{
    struct zn_recovery *r = all->recovery;
    struct zn_snapshot_label label;
    struct zn_fault fault;
    struct zmqnet_diag why = {};
    uint64_t id;
    int rc = zn_inspect_label(r->backup, &id, &label, &fault) != 0
                 ? zn_error_set(&why, ZMQNET_ECONFIG, "%s", fault.what)
                 : 0;
    EACH_SOURCE (s, all) {
        if (rc != 0 || strcmp(label.log, s->row->name) != 0)
            continue;
        if (zn_choice_is_foreign(&s->identity, &label.identity) &&
            !takes_other_installation(all, s))
            return refuse_other_installation(s);
        rc = copy_backup(r->backup, &why, s);
        if (rc == 0)
            report_backup(s, &(struct zn_choice){.identity = label.identity});
    }
    if (rc != ZMQNET_ECONFIG) {
        *r->diag = why;
        return rc;
    }
    return zn_error_set_for_path(r->diag, rc, r->backup,
                                 " cannot be used: %.340s. Nothing was changed. Use another "
                                 "backup, or a release that fits this one",
                                 why.text);
}

static void log_skipped(const char *name, const char *why, void *source)
{
    const struct source *s = source;
    zn_cluster_log(s->recovery->cluster, ZMQNET_LEVEL_WARN, "cluster.backup_skipped",
                   "%s is not used for %s, because %s", name, s->title, why);
}

/* The backups of migrations stay for years. So when they undo a migration, a service that was not
 * migrated must keep its data. */
static bool undoes_migration(const struct sources *all)
{
    char real[PATH_MAX];
    bool has_too_new = false;
    EACH_SOURCE (s, all)
        has_too_new |= s->is_too_new;
    return has_too_new && zn_fs_realpath(all->recovery->backup, real) &&
           strcmp(strrchr(real, '/') + 1, ZN_UPGRADES_DIR) == 0;
}

static int use_directory(struct sources *all)
{
    struct zn_recovery *r = all->recovery;
    const bool takes_other = takes_other_installation(all, nullptr);
    const bool is_undo = undoes_migration(all);
    EACH_SOURCE (s, all) {
        const struct zn_choice_options options = {.dir = r->backup,
                                                  .log = s->row->name,
                                                  .present = s->identity,
                                                  .restored_index = s->restored_index,
                                                  .takes_other_installation = takes_other,
                                                  .use = copy_backup,
                                                  .on_skip = log_skipped,
                                                  .arg = s};
        struct zn_choice choice;
        if (is_undo && !s->is_too_new && !s->is_damaged && s->identity.log_id != 0)
            continue;
        const int rc = zn_choice_make(&choice, &options, r->diag);
        if (rc != 0)
            return rc == ZMQNET_EHASDATA ? refuse_other_installation(s) : rc;
        if (choice.name[0])
            report_backup(s, &choice);
    }
    return 0;
}

static bool has_any_copy(const struct sources *all)
{
    EACH_SOURCE (s, all)
        if (s->index != 0)
            return true;
    return false;
}

static int use_given_backups(struct sources *all)
{
    const struct zn_recovery *r = all->recovery;
    int dir = zn_fs_open(AT_FDCWD, r->backup, O_RDONLY | O_DIRECTORY);
    const bool is_directory = dir >= 0;
    zn_fs_close(&dir);
    const int rc = is_directory ? use_directory(all) : use_file(all);
    if (rc != 0 || has_any_copy(all))
        return rc;
    return zn_error_set_for_path(r->diag, ZMQNET_ECONFIG, r->backup,
                                 " has no backup of a service that this machine runs. Pass one "
                                 "backup file, or a directory with the backups of all services");
}

/* ---- the survivors ---- */

/* Returns whether the damage has left no entry at any machine that runs. */
static bool has_nothing_left(const struct source *s, const struct zn_backup *b)
{
    const struct zn_backup_survivors *survivors = &b->survivors;
    int empty_n = 0;
    for (int i = 0; i < survivors->n; i++)
        empty_n +=
            survivors->has_answered[i] && (survivors->positions[i].index == 0 ||
                                           survivors->positions[i].holds == ZN_LOG_HOLDS_POSITION);
    return s->is_damaged && b->failure == ZN_BACKUP_NO_SURVIVOR &&
           empty_n >= __builtin_popcountll(s->view.running);
}

/* Leaves `via` empty if nothing is left of the log. */
static int fetch_copy(const struct source *s, char via[ZN_NAME_MAX + 1])
{
    struct zn_recovery *r = s->recovery;
    struct zn_backup b = {.options = {.log = s->row->name,
                                      .survivors = true,
                                      .is_leaderless = s->view.leader < 0,
                                      .is_cancelled = zn_recovery_is_cancelled,
                                      .arg = r}};
    struct zn_destination to;
    int rc = open_copy(s, &to, r->diag);
    if (rc == 0)
        rc = zn_node_open_sibling(&b.options.node, r->cluster->node, (struct zmqnet_options){},
                                  r->diag);
    if (rc == 0 && zn_backup_choose(&b) == 0 && zn_backup_fetch(&b, &to) == 0 &&
        zn_backup_publish(&b, &to) == 0)
        stpcpy(via, b.via);
    else if (rc == 0 && b.failure == ZN_BACKUP_WRITE)
        rc = fail_to_write(r->cluster, b.error, r->diag);
    else if (rc == 0 && !has_nothing_left(s, &b))
        rc = zn_error_set(r->diag, ZMQNET_ECONFIG,
                          "no running machine can supply the data of %s: %.300s. Nothing was "
                          "changed. Remove that cause and repeat the call, or pass a backup",
                          s->title, b.diag.text);
    zn_backup_close(&b);
    zmqnet_close(&b.options.node);
    zn_destination_close(&to);
    return rc;
}

static void report_survivor(const struct source *s, const char *via)
{
    struct zn_recovery *r = s->recovery;
    const struct zn_document *document = &r->cluster->state.document;
    const struct zn_log_view *view = &s->view;
    const size_t self = (size_t)zn_document_find(document, r->cluster->state.name);
    const int source = zn_document_find(document, via);
    const bool is_complete = zn_view_has_all_writes(document, view, self);
    const char *loss = "The last writes may be lost.";
    if (is_complete)
        loss = "No acknowledged write is lost, unless this machine was reverted to an older state.";
    else if (source >= 0 && !(view->intact & zn_machine_bit((size_t)source)))
        loss = "That copy is damaged or incomplete, and no running machine has more, so all later "
               "writes are lost.";
    else if (zn_is_majority(view->intact & ~zn_machine_bit(self), view->voters))
        loss = "The other machines are still serving it, and all writes that they have "
               "acknowledged since the recovery began are lost.";
    else if (view->voters & ~r->cluster->view.answered)
        loss = view->running & ~view->intact
                   ? "The last writes are lost if only missing or damaged machines had stored them."
                   : "The last writes are lost if only the missing machines had stored them.";
    else if (view->running & ~view->intact)
        loss = "The last writes are lost if only the damaged machines had stored them.";
    zn_recovery_say(r, ZN_TO_USERS, "The data%s%s comes from %s. %s", s->row->name[0] ? " of " : "",
                    s->row->name, via, loss);
    if (is_complete)
        zn_recovery_say(r, ZN_TO_OPERATOR, "The data of %s comes from %s. %s", s->title, via, loss);
    else
        zn_recovery_say(r, ZN_TO_OPERATOR,
                        "The data of %s comes from %s, and ends at entry %" PRIu64 ". %s", s->title,
                        via, s->index, loss);
    r->report.may_have_lost_writes |= !is_complete;
}

static int use_survivors(struct source *s)
{
    struct zn_recovery *r = s->recovery;
    char via[ZN_NAME_MAX + 1] = "";
    struct zmqnet_diag why = {};
    const int rc = fetch_copy(s, via);
    if (rc != 0 || !via[0])
        return rc;
    if (check_copy(s, &why) == 0) {
        report_survivor(s, via);
        return 0;
    }
    if (why.code != ZMQNET_ECONFIG)
        return zn_error_set(r->diag, why.code, "%s", why.text);
    return zn_error_set(
        r->diag, why.code,
        "%s cannot continue from its copy at %s: %.200s. Nothing was changed. Run a "
        "release that fits the data, or pass a directory with a backup of each "
        "service, such as `" ZN_UPGRADES_DIR "`",
        s->title, via, why.text);
}

/* Returns whether the log has no data anywhere, like a service that the latest release has added.
 * A log begins only with the consent of every member, so one member can tell that. */
static bool is_new(const struct source *s)
{
    const struct zn_cluster *cluster = s->recovery->cluster;
    const uint64_t members = zn_document_with_role(&cluster->state.document, ZMQNET_ROLE_MEMBER);
    return s->view.term == 0 && !s->view.dormant && (s->view.intact & members & own_bit(cluster));
}

static int use_all_survivors(struct sources *all)
{
    struct zn_recovery *r = all->recovery;
    EACH_SOURCE (s, all)
        if (s->index == 0 && !is_new(s) && use_survivors(s) != 0)
            return r->diag->code;
    EACH_SOURCE (s, all) {
        if (s->index != 0)
            continue;
        /* The machine's disk may just not be mounted. */
        if (!has_any_copy(all))
            return zn_error_set(r->diag, ZMQNET_ECONFIG,
                                "no running machine has the data of %s. Nothing was changed. Pass "
                                "a backup",
                                s->title);
        if (s->is_damaged || zn_recovery_misses_log(r, s->row))
            zn_recovery_say(r, ZN_TO_ALL,
                            "The data of %s is lost, so it starts empty. If you have a backup of "
                            "it, recover again with that backup.",
                            s->title);
        else
            zn_recovery_say(r, ZN_TO_ALL,
                            "No running machine has ever had data of %s, so it starts empty.",
                            s->title);
        r->report.may_have_lost_writes = true;
    }
    return 0;
}

/* ---- all logs ---- */

bool zn_recovery_misses_log(const struct zn_recovery *r, const struct zn_catalog_row *row)
{
    const struct zn_log_view *view = zn_view_find(&r->cluster->view, row->name);
    return view && view->term == 0 &&
           (row->data == ZN_DATA_LOST || (view->running & ~view->intact) ||
            zn_listed_logs_find(&r->cluster->state.document.logs, row->name) >= 0);
}

static int check_space(const struct sources *all)
{
    const struct zn_recovery *r = all->recovery;
    uint64_t needed_bytes = all->needed_bytes;
    uint64_t free_bytes;
    EACH_SOURCE (s, all)
        needed_bytes += s->bytes; /* a restore copies the file */
    /* The logs may have a disk of their own. */
    int logs = zn_fs_open(r->cluster->dir_fd, ZN_MACHINE_LOGS, O_RDONLY | O_DIRECTORY);
    const int rc = zn_fs_free_bytes(logs >= 0 ? logs : r->cluster->dir_fd, &free_bytes);
    zn_fs_close(&logs);
    if (rc != 0 || free_bytes >= needed_bytes)
        return 0;
    return zn_error_set_for_path(r->diag, ZMQNET_ENOSPACE, r->cluster->log_dir.text,
                                 ": the recovery needs %" PRIu64 " MiB more free space, because "
                                 "the previous data is kept. Nothing was changed",
                                 ((needed_bytes - free_bytes) >> 20) + 1);
}

int zn_recovery_collect(struct zn_recovery *r)
{
    struct zn_cluster *cluster = r->cluster;
    struct sources all = {.recovery = r};
    if (!zn_cluster_in_loop(cluster, describe_logs, &all))
        zn_error_set(r->diag, ZMQNET_ECLOSED, "the machine is stopping");
    if (r->diag->code != 0)
        return r->diag->code;
    const int error = zn_aside_delete_backups(cluster->dir_fd, ZN_RECOVERY_DIR);
    if (error != 0 || zn_destination_make_directory(cluster->recovery_dir.text) != 0)
        return fail_to_write(cluster, error != 0 ? error : errno, r->diag);
    /* A bad backup must not disturb a cluster that works. */
    if (r->backup && use_given_backups(&all) != 0)
        return r->diag->code;
    zn_cluster_move(cluster, ZN_LIFE_RECOVERING);
    if (use_all_survivors(&all) != 0 ||
        zn_machine_check_switch(cluster->dir_fd, cluster->dir, r->diag) != 0 ||
        check_space(&all) != 0)
        return r->diag->code;
    if (zn_recovery_is_cancelled(r))
        return zn_error_set(r->diag, ZMQNET_ECLOSED, "the recovery was interrupted");
    return 0;
}
