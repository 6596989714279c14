/* SPDX-License-Identifier: MIT */
/*
 * Recovery: from the data directory to a Raft core, and what becomes of files that are no use.
 *
 *   corrupt      is quarantined at once, and the replica takes a new member id. Without another
 *                member to send the rest, the log does not open and nothing changes.
 *   unreadable   may be sound. The replica runs without a core, and tries again each second. Only
 *                a leader that has a majority without this replica lets it quarantine the file.
 *   quarantined  is deleted when the replica is a caught-up member again. On a full disk also
 *                earlier, if a leader says that a majority of full members has all that is
 *                committed.
 */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "rsm/group.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "storage/compaction.h"
#include "storage/quarantine.h"

/* ---- in zmqnet_raft_open(), or in the worker for files ---- */

static int replay_into(const struct zn_raft_record *save, void *core)
{
    return zn_raft_replay(core, save);
}

static int open_core(struct zmqnet_raft *r, struct zn_raft_command *members, struct zn_fault *fault)
{
    struct zn_recovery *recovery = &r->recovery;
    const struct zn_manifest *manifest = &r->dir.manifest;
    const struct zn_raft_options o = {
        .seed = zn_rand_incarnation(),
        .now_us = zn_clock_us(),
        .unix_us = zn_clock_read_us(CLOCK_REALTIME),
        .leases = r->options.leases,
        .state = {.term = recovery->snapshot.term, .member_id = manifest->storage_id},
        .snapshot = recovery->snapshot,
        .configuration = members,
        .partial = zn_snapshot_resume(&r->dir),
    };
    if (zn_raft_open(&recovery->core, &o) != 0)
        return zn_fault_io(fault, "", ENOMEM);
    /* A directory without records may be stale, too. After this empty one, core asks the others. */
    (void)!zn_raft_replay(recovery->core, &(struct zn_raft_record){.state = o.state});
    const struct zn_replay replay = {replay_into, recovery->core};
    int rc = zn_wal_recover(&r->wal, &r->dir, &replay, fault);
    if (rc != 0)
        return rc;

    /* The first entry may never have reached the WAL. In a later term, the founder has no entries
     * because it has become the witness. */
    struct zn_raft_status s;
    zn_raft_status(recovery->core, &s);
    if (r->origin.members && manifest->loss == 0 && s.last_index == r->origin.backup_index &&
        s.term == o.snapshot.term)
        zn_raft_bootstrap(recovery->core, r->origin.members);
    zn_raft_repair(recovery->core, manifest->loss);
    return 0;
}

int zn_recover_core(struct zmqnet_raft *r, struct zn_fault *fault)
{
    struct zn_recovery *recovery = &r->recovery;
    struct zn_snapshot_reader snapshot = {.input.fd = -1};
    int rc = 0;
    if (r->dir.manifest.snapshot_index > 0)
        rc = zn_snapshot_recover(&snapshot, r->dir.fd, &r->dir.manifest, fault);
    recovery->snapshot = snapshot.header.of;
    if (rc == 0)
        rc = open_core(r, snapshot.members, fault);
    zn_snapshot_close(&snapshot);
    if (rc != 0)
        zn_raft_close(&recovery->core);
    return rc;
}

/* Each start writes a segment of its own, and without new entries no snapshot comes. */
static void clean_up(struct zmqnet_raft *r)
{
    struct zn_recovery *recovery = &r->recovery;
    struct zn_compaction compaction = {0};
    struct zn_fault fault;
    recovery->has_quarantine = zn_compact_leftovers(&r->dir);
    compaction.oldest_segment = zn_wal_compact(&r->wal, recovery->snapshot.index, 0);
    compaction.checkpoint = zn_wal_checkpoint(&r->wal);
    (void)zn_compact(&r->dir, &compaction, &fault); /* or with the next snapshot */
    atomic_store(&r->disk_bytes, zn_datadir_used_bytes(&r->dir));
}

static bool may_quarantine(const struct zn_recovery *recovery, const struct zn_fault *fault,
                           bool gives_up)
{
    if (fault->code == ZMQNET_EPROTO)
        return recovery->has_helpers;
    return fault->is_unreadable && gives_up && strcmp(fault->file, recovery->unreadable.file) == 0;
}

/* Each round leaves fewer files to read. */
static int recover(struct zmqnet_raft *r, struct zn_fault *fault)
{
    struct zn_recovery *recovery = &r->recovery;
    bool gives_up = recovery->is_dispensable; /* on one file */
    while (zn_recover_core(r, fault) != 0) {
        if (!may_quarantine(recovery, fault, gives_up))
            return fault->code;
        const struct zn_fault cause = *fault;
        gives_up = false;
        int rc = zn_quarantine(&r->dir, cause.file, fault);
        if (rc != 0) {
            size_t n = strlen(fault->what);
            snprintf(fault->what + n, sizeof fault->what - n, ", while %s was quarantined (%s)",
                     cause.file, cause.what);
            return rc;
        }
        if (recovery->quarantined.code == 0)
            recovery->quarantined = cause;
    }
    clean_up(r);
    return 0;
}

/* ---- the result ---- */

static void report_quarantine(struct zmqnet_raft *r)
{
    struct zn_fault *cause = &r->recovery.quarantined;
    if (cause->code != 0)
        zn_ordered_fault(r, ZN_GOES_ON, cause,
                         "what is left of it and of the WAL behind it is quarantined, and the "
                         "other replicas send what is missing if a majority is intact");
    cause->code = 0;
}

void zn_recover_adopt(struct zmqnet_raft *r)
{
    struct zn_recovery *recovery = &r->recovery;
    r->core = recovery->core;
    recovery->core = NULL;
    r->load_due = recovery->snapshot.index > 0;
    r->to_load = recovery->snapshot;
    r->latest = recovery->snapshot.index;
    if (r->wal.torn != 0)
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "%s: the last record is torn, as after a power loss, and is left out",
                       zn_datafile_segment(r->wal.torn).name);
}

static void ask_leader(struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n; i++)
        if (i != r->self)
            zn_ordered_send(r, i, ZN_ORDERED_ASK_QUORUM, &r->now_us, 1);
}

static void note_unreadable(struct zmqnet_raft *r, const struct zn_fault *fault)
{
    struct zn_recovery *recovery = &r->recovery;
    bool was_dispensable = recovery->is_dispensable; /* and yet it has failed: not again at once */
    if (fault->error != recovery->unreadable.error ||
        strcmp(fault->file, recovery->unreadable.file) != 0) {
        recovery->failures_n = 0;
        zn_ordered_fault(r, ZN_GOES_ON, fault,
                         fault->is_unreadable ? "check the disk; the replica tries again" : NULL);
    }
    recovery->unreadable = *fault;
    recovery->is_dispensable = false;
    recovery->next_us = r->now_us + ZN_RAFT_RETRY_US;
    if (++recovery->failures_n >= ZN_UNREADABLE_TRIES && !was_dispensable)
        ask_leader(r);
}

/* ---- the start ---- */

static bool has_other_member(const struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n; i++)
        if (i != r->self && r->peers[i].wanted == ZMQNET_ROLE_MEMBER)
            return true;
    return false;
}

static int refuse(const struct zmqnet_raft *r, const struct zn_fault *fault, const char *if_corrupt,
                  struct zmqnet_diag *diag)
{
    const char *then = fault->code == ZMQNET_EPROTO ? if_corrupt : NULL;
    return zn_datadir_explain(&r->dir, fault, then, diag);
}

static int restore(struct zmqnet_raft *r, struct zmqnet_diag *diag)
{
    const char *path = r->options.restore;
    struct zn_fault fault;
    bool is_format_1;
    if (zn_snapshot_restore(&r->dir, path, &is_format_1, &fault) != 0) {
        bool is_of_backup = strncmp(fault.file, path, sizeof fault.file - 1) == 0;
        if (!is_of_backup || (fault.error != ENOENT && fault.error != EACCES))
            return refuse(r, &fault, "restore another backup", diag);
        fault.code = ZMQNET_ECONFIG;
        return zn_datadir_explain(&r->dir, &fault,
                                  "name a file of `zmqnet backup` that this user can read", diag);
    }
    if (is_format_1)
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "%.200s is a backup of zmqnet 0.1.0: its state is verified, but its header "
                       "is unchecked, which says that it ends with entry %" PRIu64,
                       path, r->dir.manifest.snapshot_index);
    return 0;
}

int zn_recover_open(struct zmqnet_raft *r, struct zmqnet_diag *diag)
{
    static const char alone[] = "no other member has the log: keep this directory, and restore a "
                                "backup into a new one";
    static const char rejoin[] = "keep this directory, and start with a new one and --replace: "
                                 "the other replicas send the log";
    struct zn_recovery *recovery = &r->recovery;
    struct zn_fault fault;
    if (zn_datadir_open(&r->dir, r->options.folder, r->peers[r->self].name, &fault) != 0)
        return refuse(r, &fault, has_other_member(r) ? rejoin : alone, diag);
    if (fault.code != 0)
        zn_ordered_fault(r, ZN_GOES_ON, &fault, "its other copy is sound, and replaces this one");
    if (r->options.restore && restore(r, diag) != 0)
        return diag->code;
    r->storage_id = r->dir.manifest.storage_id;
    r->origin = r->dir.manifest.origin;
    zn_raft_command_ref(r->origin.members);
    r->log_id = r->origin.log_id;

    recovery->has_helpers = r->log_id != 0 && has_other_member(r);
    int rc = recover(r, &fault);
    report_quarantine(r);
    if (rc != 0 && fault.is_unreadable && recovery->has_helpers)
        note_unreadable(r, &fault);
    else if (rc != 0)
        return refuse(r, &fault, r->log_id != 0 ? alone : "start with --restore again", diag);
    else if (r->log_id != 0)
        zn_recover_adopt(r);
    else
        zn_raft_close(&recovery->core); /* form.c makes one when the log is known */
    return 0;
}

void zn_recover_close(struct zmqnet_raft *r)
{
    struct zn_fault fault;
    /* If this fails, the next start is one after a crash. */
    (void)zn_wal_finish(&r->wal, &r->dir, &fault);
    zn_wal_close(&r->wal);
    zn_datadir_close(&r->dir);
    zn_raft_close(&r->recovery.core);
    zn_raft_command_drop(&r->origin.members);
}

/* ---- jobs ---- */

static void retry(struct zn_job *job) { job->rc = recover(job->raft, &job->fault); }

static void retried(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    bool has_lost = r->recovery.quarantined.code != 0;
    r->recovery.is_busy = false;
    if (r->stopped)
        return;
    report_quarantine(r);
    if (job->rc != 0 && job->fault.error == 0) {
        zn_ordered_fault(r, ZN_STOPS, &job->fault, NULL);
    } else if (job->rc != 0) {
        note_unreadable(r, &job->fault);
    } else {
        r->recovery.unreadable = (struct zn_fault){0};
        zn_recover_adopt(r);
        (void)zn_raft_read_index(r->core, r->now_us); /* for the reads that wait */
        if (!has_lost)
            zn_ordered_say(r, ZN_GOES_ON, 0, "the disk works again");
    }
}

static void release(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    job->rc = zn_quarantine_release(&r->dir, &r->recovery.released_n, &job->fault);
    atomic_store(&r->disk_bytes, zn_datadir_used_bytes(&r->dir));
}

static void released(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_recovery *recovery = &r->recovery;
    recovery->is_busy = false;
    recovery->has_quarantine = job->rc != 0;
    if (job->rc != 0) {
        zn_ordered_fault(r, ZN_GOES_ON, &job->fault, NULL);
        recovery->next_us = r->now_us + ZN_SCRUB_PAUSE_US;
    } else if (recovery->released_n > 0) {
        zn_ordered_say(r, ZN_GOES_ON, 0, "the quarantined files are no longer needed, and deleted");
    }
}

static void start(struct zmqnet_raft *r, void (*work)(struct zn_job *job),
                  void (*done)(struct zn_job *job))
{
    r->recovery.is_busy = true;
    zn_worker_put(&r->files, &r->recovery.job, r, work, done);
}

/* ---- whether the log can do without these files ---- */

void zn_recover_asked(struct zmqnet_raft *r, int from, struct zn_reader in)
{
    const struct zn_raft_status s = zn_ordered_state(r);
    uint64_t asked_us;
    /* A leader knows what is committed only after an entry of its term (dissertation, 6.4). */
    if (!zn_get_all(&in, &asked_us, 1) || zn_ordered_leader(r) != r->self ||
        s.catch_up_index != s.commit_index)
        return;
    int voters_n = 0, heard_n = 0, complete_n = 0;
    for (int i = 0; i < r->n; i++) {
        const struct zn_raft_member *member = &r->peers[i].listed;
        if (!zn_raft_is_voter(member->role))
            continue;
        voters_n++;
        const struct zn_raft_member_status progress = zn_raft_member_status(r->core, member->id);
        if (i == from || (i != r->self && !(progress.is_active && r->peers[i].is_up)))
            continue;
        heard_n++;
        if (member->role == ZMQNET_ROLE_MEMBER && progress.match_index >= s.commit_index)
            complete_n++;
    }
    const uint64_t answer[] = {asked_us, heard_n > voters_n / 2, complete_n > voters_n / 2};
    zn_ordered_send(r, from, ZN_ORDERED_TELL_QUORUM, answer, 3);
}

void zn_recover_told(struct zmqnet_raft *r, struct zn_reader in)
{
    struct zn_recovery *recovery = &r->recovery;
    uint64_t asked_us, has_majority, has_copies;
    if (!zn_get_all(&in, &asked_us, 1) || !zn_get_all(&in, &has_majority, 1) ||
        !zn_get_all(&in, &has_copies, 1) || r->now_us - asked_us > ZN_RAFT_ELECTION_US)
        return;
    if (recovery->is_busy)
        return;
    if (zn_recover_waits(r) && has_majority && recovery->failures_n >= ZN_UNREADABLE_TRIES) {
        recovery->is_dispensable = true;
        start(r, retry, retried);
    } else if (r->core && recovery->has_quarantine && r->was_disk_full && has_copies) {
        start(r, release, released);
    }
}

/* The configuration that has the new member id comes behind every entry that the old one has
 * acknowledged. So a disk that has this configuration has all that the quarantine could give. */
static bool has_caught_up(const struct zmqnet_raft *r)
{
    const struct zn_raft_status s = zn_ordered_state(r);
    if (s.role == ZMQNET_ROLE_WITNESS)
        return true;
    return (s.role == ZMQNET_ROLE_MEMBER || s.role == ZMQNET_ROLE_OBSERVER) && r->catch_up.done &&
           s.configuration_index <= s.commit_index &&
           s.configuration_index <= zn_raft_member_status(r->core, s.member_id).match_index;
}

void zn_recover_tick(struct zmqnet_raft *r)
{
    struct zn_recovery *recovery = &r->recovery;
    if (recovery->is_busy || r->now_us < recovery->next_us)
        return;
    recovery->next_us = r->now_us + ZN_RAFT_RETRY_US;
    if (zn_recover_waits(r)) {
        start(r, retry, retried);
    } else if (r->core && recovery->has_quarantine) {
        if (has_caught_up(r))
            start(r, release, released);
        else if (r->was_disk_full)
            ask_leader(r);
    }
}
