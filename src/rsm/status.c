/* SPDX-License-Identifier: MIT */
/* The status of the log. Only the leader knows how far the other replicas are, and reports that to them. */
#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"
#include "os/thread.h"

/* ---- trouble ---- */

void zn_ordered_trouble(struct zmqnet_raft *r, const struct zmqnet_diag *diag, bool stops)
{
    if (r->stopped)
        return;
    r->troubles_n += r->troubles_n < ZN_RAFT_TROUBLES_MAX;
    r->troubles[r->troubles_n - 1] = *diag;
    r->stopped = stops; /* the open calls end with the next callbacks */
    if (stops)
        atomic_store(&r->closed, true);
}

void zn_ordered_say(struct zmqnet_raft *r, enum zn_then then, int code, const char *format, ...)
{
    struct zmqnet_diag diag = {.code = code};
    int n = snprintf(diag.text, sizeof diag.text, "%.200s: ", r->options.folder);
    va_list args;
    va_start(args, format);
    vsnprintf(diag.text + n, sizeof diag.text - (size_t)n, format, args);
    va_end(args);
    zn_ordered_trouble(r, &diag, then == ZN_STOPS);
}

void zn_ordered_fault(struct zmqnet_raft *r, enum zn_then then, const struct zn_fault *fault,
                      const char *remedy)
{
    struct zmqnet_diag diag;
    if (fault->error == ENOSPC || fault->error == EDQUOT)
        r->was_disk_full = true;
    zn_datadir_explain(&r->dir, fault, remedy, &diag);
    zn_ordered_trouble(r, &diag, then == ZN_STOPS);
}

/* ---- how far each replica is ---- */

void zn_ordered_report(struct zmqnet_raft *r)
{
    uint64_t numbers[2 * ZN_RAFT_MEMBERS_MAX];
    size_t n = 0;
    if (r->appends.leader != r->self || r->now_us < r->report_us)
        return;
    r->report_us = r->now_us + ZN_RAFT_REPORT_US;
    for (int i = 0; i < r->n; i++) {
        uint64_t member = r->peers[i].listed.id;
        if (member == 0)
            continue;
        numbers[n++] = member;
        numbers[n++] = zn_raft_member_status(r->core, member).match_index;
    }
    for (int to = 0; to < r->n; to++)
        if (to != r->self && r->peers[to].wanted != ZMQNET_ROLE_WITNESS)
            zn_ordered_send(r, to, ZN_ORDERED_REPORT, numbers, n);
}

void zn_ordered_reported(struct zmqnet_raft *r, int from, struct zn_reader in)
{
    uint64_t n[2];
    r->reporter = from;
    while (zn_get_all(&in, n, 2)) {
        int i = zn_ordered_find(r, n[0]);
        if (i >= 0)
            r->peers[i].reported = n[1];
    }
}

uint64_t zn_ordered_synced_at(const struct zmqnet_raft *r, int i)
{
    int leader = r->appends.leader;
    if (!r->core)
        return 0;
    if (i == r->self || leader == r->self)
        return zn_raft_member_status(r->core, r->peers[i].member).match_index;
    return leader >= 0 && leader == r->reporter ? r->peers[i].reported : 0;
}

/* ---- for other threads ---- */

/* A replica whose disk is full, fails or hangs neither votes nor counts. Returns an errno; 0: the disk works. */
static int disk_error(const struct zmqnet_raft *r)
{
    const struct zn_writer *w = &r->writer;
    const struct zn_ring *ring = &r->logs->ring; /* the writes of other logs hold up this one */
    if (zn_recover_waits(r))
        return r->recovery.unreadable.error;
    if (w->record.bytes.n > 0 && r->now_us >= w->begun_us + ZN_RAFT_ELECTION_US)
        return w->failed != 0 ? w->failed : ETIMEDOUT;
    bool waits = r->core && ring->writes_n > 0;
    return waits && r->now_us >= ring->begun_us + ZN_RAFT_ELECTION_US ? ETIMEDOUT : 0;
}

/* An election is no reason to send clients elsewhere. */
static bool knows_leader(const struct zmqnet_raft *r)
{
    return r->now_us < r->catch_up.led_us + 2 * ZN_RAFT_ELECTION_US;
}

/* Another disk has entries that did not even reach this replica. */
static bool is_behind(const struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n; i++)
        if (i != r->self && zn_ordered_synced_at(r, i) > atomic_load(&r->applied))
            return true;
    return false;
}

/* A member or an observer whose state is not known to be wrong. */
static bool has_good_state(const struct zmqnet_raft *r)
{
    enum zmqnet_role role = zn_ordered_state(r).role;
    return (role == ZMQNET_ROLE_MEMBER || role == ZMQNET_ROLE_OBSERVER) && !r->stopped &&
           r->comparison.differs != ZN_DIFFERS_ALONE;
}

static bool reaches_most_voters(const struct zmqnet_raft *r)
{
    int voters = 0, up = 0;
    for (int i = 0; i < r->n; i++) {
        voters += zn_raft_is_voter(r->peers[i].wanted);
        up += zn_raft_is_voter(r->peers[i].wanted) && r->peers[i].is_up;
    }
    return up > voters / 2;
}

/* In each turn. A new leader may not know yet what is committed: then the last round counts. */
static void look_at_round(struct zmqnet_raft *r, const struct zn_raft_status *s)
{
    struct zn_catch_up *c = &r->catch_up;
    uint64_t applied = atomic_load(&r->applied);
    if (s->leader_id == 0)
        return;
    c->led_us = r->now_us;
    if (applied < s->catch_up_index && r->now_us < c->begun_us + 2 * ZN_RAFT_ELECTION_US)
        return;
    c->done = applied >= s->catch_up_index || applied >= c->index;
    c->was_done |= c->done;
    c->index = s->catch_up_index;
    c->begun_us = r->now_us;
}

/* Whether this replica does what its role is for. One that keeps no log only passes messages on. */
static bool is_ready(const struct zmqnet_raft *r)
{
    enum zmqnet_role role = zn_ordered_state(r).role;
    if (r->stopped || disk_error(r))
        return false;
    bool is_out = role == ZMQNET_ROLE_NONE || !knows_leader(r); /* a removed member hears none */
    if (is_out && r->peers[r->self].wanted == ZMQNET_ROLE_NONE)
        return reaches_most_voters(r);
    return role == ZMQNET_ROLE_WITNESS ||
           (has_good_state(r) && r->catch_up.done && knows_leader(r));
}

bool zn_ordered_is_useful(const struct zmqnet_raft *r)
{
    const struct zn_catch_up *c = &r->catch_up;
    return has_good_state(r) && c->was_done && knows_leader(r) &&
           (!disk_error(r) || zn_ordered_leader(r) == r->self || !is_behind(r));
}

/* The replica should keep the log, and the members do not rely on it yet: its folder is new, or has lost something. */
static bool is_healing(const struct zmqnet_raft *r)
{
    enum zmqnet_role role = zn_ordered_state(r).role;
    bool others_remember = false;
    for (int i = 0; i < r->n; i++)
        others_remember = others_remember || r->peers[i].log_id != 0;
    if (r->peers[r->self].wanted == ZMQNET_ROLE_NONE)
        return false;
    return r->core ? role == ZMQNET_ROLE_NONE || role == ZMQNET_ROLE_LEARNER : others_remember;
}

void zn_ordered_publish(struct zmqnet_raft *r)
{
    const struct zn_raft_status s = zn_ordered_state(r);
    int leader = zn_ordered_leader(r);
    look_at_round(r, &s);
    const struct zmqnet_raft_status status = {
        .name = r->options.name,
        .leader = leader < 0 ? "" : r->peers[leader].name,
        .term = s.term,
        .last = s.last_index,
        .committed = s.commit_index,
        .disk_bytes = r->disk_bytes,
        .ready = is_ready(r),
        .healing = is_healing(r),
        .changing = "",
        .differs_since = r->comparison.differs != ZN_DIFFERS_NOT ? r->comparison.different : 0,
        .missing = s.missing_index,
        .disk_error = (uint32_t)disk_error(r),
    };
    /* Only the loop writes. */
    if (memcmp(&status, &r->view.status, sizeof status) == 0)
        return;
    zn_mutex_lock(&r->view.lock);
    r->view.status = status;
    zn_mutex_unlock(&r->view.lock);
}

const char *zn_ordered_leader_name(struct zmqnet_raft *r)
{
    zn_mutex_lock(&r->view.lock);
    const char *name = r->view.status.leader;
    zn_mutex_unlock(&r->view.lock);
    return name;
}

void zn_ordered_synced(struct zmqnet_raft *r, uint64_t took_us)
{
    zn_mutex_lock(&r->view.lock);
    r->view.syncs_us[r->view.syncs_n++ % ZN_RAFT_SYNCS_KEPT] =
        took_us < UINT32_MAX ? (uint32_t)took_us : UINT32_MAX;
    zn_mutex_unlock(&r->view.lock);
}

static int by_length(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

void zmqnet_raft_status_get(zmqnet_raft *r, struct zmqnet_raft_status *status)
{
    uint32_t syncs_us[ZN_RAFT_SYNCS_KEPT];
    zn_mutex_lock(&r->view.lock);
    *status = r->view.status;
    size_t n = r->view.syncs_n < ZN_RAFT_SYNCS_KEPT ? (size_t)r->view.syncs_n : ZN_RAFT_SYNCS_KEPT;
    memcpy(syncs_us, r->view.syncs_us, n * sizeof *syncs_us);
    zn_mutex_unlock(&r->view.lock);
    status->applied = atomic_load(&r->applied);
    qsort(syncs_us, n, sizeof *syncs_us, by_length);
    status->sync_p99_us = n == 0 ? 0 : syncs_us[(n * 99 + 99) / 100 - 1];
}
