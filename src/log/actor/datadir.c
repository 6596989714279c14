/* SPDX-License-Identifier: MIT */
#include "log/actor/datadir.h"

#include <stdio.h>
#include <string.h>

#include "base/names.h"
#include "log/actor/schedule.h"
#include "os/fs.h"

/* In the store's thread. */
static void on_job_ended(void *actor) { zn_schedule_signal(actor); }

struct zn_logstore *zn_actor_open_store(struct zn_actor *actor, struct zn_pool *pool)
{
    const struct zn_logstore_options options = {
        .path = actor->options->data_dir,
        .log = actor->options->name,
        .wake = on_job_ended,
        .arg = actor,
        .pool = pool,
        .has_state_on_disk = actor->options->sync != NULL,
    };
    struct zn_logstore *store = zn_logstore_open(&options);
    actor->store = store;
    return store;
}

struct zn_claim zn_actor_claim(const struct zn_actor *actor, bool may_lose)
{
    const struct zn_replica *self = zn_roster_self(actor->roster);
    return (struct zn_claim){
        .replica = self->name,
        .may_lose = may_lose,
        .restores = actor->options->restore != NULL,
        .keeps_log = self->wanted != ZMQNET_ROLE_NONE,
    };
}

bool zn_actor_is_recoverable(const struct zn_actor *actor)
{
    return zn_node_is_managed(actor->node) && !zn_name_is_system_log(actor->options->name);
}

bool zn_actor_has_other_name(const struct zn_actor *actor)
{
    const char *owner = zn_logstore_metadata(actor->store)->replica;
    return *owner && strcmp(owner, zn_roster_self(actor->roster)->name) != 0;
}

int zn_actor_refuse_start(const struct zn_actor *actor, const struct zn_fault *fault,
                          const char *remedy_if_corrupt, struct zmqnet_diag *diag)
{
    const char *remedy = fault->code == ZMQNET_EPROTO ? remedy_if_corrupt : NULL;
    return zn_logstore_explain(actor->store, fault, remedy, diag);
}

/* Whether the fault is in this log's own files, rather than in the shared WAL. */
static bool is_of_log(const struct zn_fault *fault)
{
    struct zn_datafile file;
    return zn_datafile_parse(fault->file, ZN_IN_SUBDIRECTORY, &file) ||
           !zn_datafile_parse(fault->file, ZN_IN_DATADIR, &file) ||
           file.kind == ZN_DATAFILE_SUBDIRECTORY;
}

int zn_actor_refuse_corrupt(const struct zn_actor *actor, const struct zn_fault *fault,
                            bool has_other_members, struct zmqnet_diag *diag)
{
    char steps[64 + sizeof(struct zn_remove_command)] =
        "keep this directory, and restart the replica with a new data directory";
    char remedy[128 + sizeof steps];
    if (is_of_log(fault))
        snprintf(steps, sizeof steps,
                 "keep a copy of this directory, run %s, and restart the replica",
                 zn_remove_command(actor->options->data_dir, actor->options->name).text);
    if (has_other_members && !zn_actor_has_other_name(actor))
        snprintf(remedy, sizeof remedy,
                 "%s, using the option `replace`. The other replicas will then send the log",
                 steps);
    else
        snprintf(remedy, sizeof remedy,
                 "no other member has the log, so you must restore a backup. To do so, %s, using "
                 "the option `restore`",
                 steps);
    return zn_actor_refuse_start(actor, fault, remedy, diag);
}

bool zn_restore_is_directory(const char *restore)
{
    int fd = zn_fs_open(AT_FDCWD, restore, O_RDONLY | O_DIRECTORY);
    bool is_directory = fd >= 0;
    zn_fs_close(&fd);
    return is_directory;
}

void zn_restore_path(const char *restore, const char *log, char path[PATH_MAX])
{
    if (zn_restore_is_directory(restore))
        snprintf(path, PATH_MAX, "%s/%s" ZN_BACKUP_SUFFIX, restore,
                 zn_datafile_subdirectory(log).name);
    else
        snprintf(path, PATH_MAX, "%s", restore);
}
