/* SPDX-License-Identifier: MIT */
/*
 * Which log this is, and how a log is formed.
 *
 * A log is known by a random number. The first replica by name forms the log when all other replicas have reported new
 * folders: its first entry is the list of all. The others join when they hear of the log from a replica that has them in the
 * list. A new folder joins later when a majority remembers the same log. With fewer, as in a log that grows, it waits until
 * a leader must have noticed that it has lost its followers.
 *
 * A log that begins with a backup is formed in the same way, when all replicas have the same copy on their disks. So
 * nobody votes without the copy, and members of the old log are members of another log.
 */
#include <string.h>

#include "rsm/group.h"
#include "os/entropy.h"

/* ---- the beginning of core ---- */

static void form(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    job->rc = zn_recover_core(r, &job->fault);
    if (job->rc == 0)
        job->rc = zn_datadir_set_origin(&r->dir, &r->origin, &job->fault);
}

static void formed(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_forming *f = &r->forming;
    f->goes_on = false;
    if (job->rc != 0) { /* if the disk is full or fails, the next answer of the others begins anew */
        if (job->rc != ZMQNET_ESYSTEM || !f->has_failed)
            zn_ordered_fault(r, job->rc == ZMQNET_ESYSTEM ? ZN_GOES_ON : ZN_STOPS, &job->fault,
                             NULL);
        f->has_failed = true;
        zn_raft_close(&r->recovery.core);
    } else {
        r->log_id = r->origin.log_id;
        zn_recover_adopt(r);
        (void)zn_raft_read_index(r->core, r->now_us); /* for the reads that wait */
        if (r->origin.members || r->founds)
            zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ESTATE,
                           r->origin.backup_id != 0
                               ? "a new log begins with the state of the copy"
                               : "a new log begins, since the folders of all replicas are new");
        else
            zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                           "the folder is new, and the others have a log: they send it, and until "
                           "then this replica neither votes nor counts");
    }
}

/* Notes on disk which log this is, and begins to take part. log_id 0: forms a new log. */
static void begin(struct zmqnet_raft *r, uint64_t log_id)
{
    struct zn_origin *f = &r->origin;
    f->log_id = log_id != 0 ? log_id : zn_rand_incarnation();
    zn_raft_command_drop(&f->members);
    f->members = log_id != 0 ? NULL : zn_ordered_first_list(r);
    if (log_id == 0 && !f->members) {
        zn_ordered_say(r, ZN_STOPS, ZMQNET_ENOMEM, "out of memory: start the replica again");
        return;
    }
    r->forming.goes_on = true;
    zn_worker_put(&r->files, &r->forming.job, r, form, formed);
}

/* ---- which folders ---- */

void zn_ordered_ask(struct zmqnet_raft *r, int to)
{
    uint64_t number = r->core ? zn_ordered_state(r).member_id : r->storage_id;
    for (int i = 0; i < r->n; i++)
        if (i != r->self && (to < 0 || to == i))
            zn_ordered_send(r, i, ZN_ORDERED_ASK, &number, 1);
}

void zn_ordered_tell(struct zmqnet_raft *r, int to, uint64_t asked)
{
    struct zn_raft_status s = zn_ordered_state(r);
    bool begins = s.configuration_index == r->origin.backup_index + 1 && zn_raft_configuration_has(s.configuration, asked);
    const uint64_t numbers[] = {asked, r->peers[r->self].folder, r->origin.backup_id,
                                begins          ? ZN_JOINS_AS_FOUNDER
                                : s.leader_id != 0 ? ZN_JOINS_BY_LEADER
                                                : ZN_JOINS_NOT};
    zn_ordered_send(r, to, ZN_ORDERED_TELL, numbers, 4);
}

/* Only a majority knows what was committed. */
static bool majority_remembers(const struct zmqnet_raft *r, uint64_t log_id)
{
    int n = 0, members = 0;
    for (int i = 0; i < r->n; i++) {
        bool is_member = zn_raft_is_voter(r->peers[i].wanted);
        members += is_member;
        n += is_member && r->peers[i].log_id == log_id;
    }
    return n > members / 2;
}

/* All folders are new, and have the same copy of an earlier state, or none. The first member begins. */
static bool may_begin(const struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n; i++) {
        const struct zn_ordered_peer *p = &r->peers[i];
        bool is_first =
            p->wanted != ZMQNET_ROLE_MEMBER || strcmp(r->peers[r->self].name, p->name) <= 0;
        if (p->wanted != ZMQNET_ROLE_NONE &&
            (p->folder == 0 || p->log_id != 0 || p->copy != r->origin.backup_id || !is_first))
            return false;
    }
    return r->peers[r->self].wanted == ZMQNET_ROLE_MEMBER;
}

void zn_ordered_look_for_log(struct zmqnet_raft *r)
{
    zn_ordered_ask(r, -1);
    if (!r->forming.goes_on && may_begin(r))
        begin(r, 0);
}

/* All others have answered, and some remember a log that cannot go on. A log that begins looks like that for a moment. */
static void report_lost_majority(struct zmqnet_raft *r)
{
    bool any = false;
    for (int i = 0; i < r->n; i++) {
        if (i != r->self && r->peers[i].wanted != ZMQNET_ROLE_NONE &&
            (!r->peers[i].heard || r->peers[i].joins != ZN_JOINS_NOT))
            return;
        any = any || r->peers[i].log_id != 0;
    }
    if (any)
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "the folder is new, and most other replicas have lost theirs, too: start "
                       "them with the folders that they had, or restore a backup");
}

void zn_ordered_told(struct zmqnet_raft *r, int from, uint64_t log_id, struct zn_reader in)
{
    struct zn_ordered_peer *p = &r->peers[from];
    uint64_t n[4], own = r->origin.backup_id;
    if (!zn_get_all(&in, n, 4) || r->log_id != 0 || r->forming.goes_on ||
        r->peers[r->self].wanted == ZMQNET_ROLE_NONE || n[0] != r->storage_id)
        return;
    uint64_t copy = n[2], how = n[3];
    p->folder = n[1];
    bool is_news = !p->heard || p->log_id != log_id || p->copy != copy || p->joins != how;
    if (is_news)
        r->lost_us = r->now_us + 2 * ZN_RAFT_ELECTION_US;
    p->heard = true;
    p->joins = how;
    p->log_id = log_id;
    bool joins = how == ZN_JOINS_AS_FOUNDER || majority_remembers(r, log_id) ||
                 (how == ZN_JOINS_BY_LEADER && r->now_us >= r->asked_us + 2 * ZN_RAFT_ELECTION_US);
    p->copy = copy;
    if (log_id != 0 && own != 0 && copy != own) {
        zn_ordered_say(
            r, ZN_STOPS, ZMQNET_ECONFIG,
            "another replica still has a log: stop all replicas, keep their directories, "
            "and start each with a new one and --restore");
    } else if (log_id != 0 ? joins : may_begin(r)) {
        r->founds = how == ZN_JOINS_AS_FOUNDER;
        begin(r, log_id);
    } else if (is_news && log_id == 0 && copy != own) {
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "%s %s: start all replicas with --restore and the same copy", p->name,
                       own == 0    ? "begins with a copy of the state, and this replica with none"
                       : copy == 0 ? "begins with no copy of the state"
                                   : "begins with a different copy of the state");
    } else if (r->now_us >= r->lost_us) {
        r->lost_us = UINT64_MAX;
        report_lost_majority(r);
    }
}

/* ---- another log ---- */

/* The folder of another mesh may stand in the place of a replica's own. The replica that differs from a majority stops,
 * and the others ignore its messages. */
bool zn_ordered_is_ours(struct zmqnet_raft *r, int from, enum zn_ordered_message type,
                        uint64_t log_id)
{
    struct zn_ordered_peer *p = &r->peers[from];
    int others = 0;
    if (log_id == r->log_id || log_id == 0 || r->log_id == 0) {
        p->is_other = false;
        return true;
    }
    if (type != ZN_ORDERED_OTHER)
        zn_ordered_send(r, from, ZN_ORDERED_OTHER, NULL, 0);
    bool is_known = p->is_other;
    p->is_other = true;
    for (int i = 0; i < r->n; i++)
        others += r->peers[i].is_other;
    if (others > r->n / 2) {
        zn_ordered_say(
            r, ZN_STOPS, ZMQNET_ECONFIG,
            "the folder belongs to a different log (%016llx) than those of the others (%016llx), "
            "and is left alone: keep it until you know which log you need",
            (unsigned long long)r->log_id, (unsigned long long)log_id);
    } else if (!is_known) {
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "%s has the folder of a different log (%016llx), and is ignored", p->name,
                       (unsigned long long)log_id);
    }
    return false;
}
