/* SPDX-License-Identifier: MIT */
/*
 * The turn of a log.
 *
 * Messages, events and calls of the user change the state of core. In each turn core's actions follow, then callbacks,
 * which may append more. When the messages have left, the saves go to the disk, so that the other replicas write at the
 * same time.
 */
#include "rsm/group.h"
#include "os/clock.h"

#define ASK_US (100 * ZN_MS)     /* between questions whether there is a log */
#define CALLBACKS_US (5 * ZN_MS) /* in the loop; then the next turn goes on */
#define FILES_MAX 32             /* of the log; then it needs a snapshot, however short it is */
#define WITNESS_FILES_MAX 2

/* ---- messages ---- */

/* Names the sender of messages that core has refused. */
static void report_refused(struct zmqnet_raft *r)
{
    static const char *const reasons[] = {
#define REASON(name, text) [ZN_RAFT_REFUSED_##name] = text,
        ZN_RAFT_REFUSALS(REASON)
#undef REASON
    };
    struct zn_raft_refused refused;
    if (!zn_raft_refused(r->core, &refused))
        return;
    int from = zn_ordered_find(r, refused.from);
    const char *name = from < 0 ? "?" : r->peers[from].name;
    zn_ordered_say(
        r, ZN_GOES_ON, ZMQNET_EREFUSED,
        "refused %llu messages that no correct replica sends, the last one from %s: %s. If %s "
        "runs the right program, somebody else has its key: give it a new one",
        (unsigned long long)refused.count, name, reasons[refused.why], name);
}

static void receive_core(struct zmqnet_raft *r, int from, struct zn_reader in)
{
    struct zn_raft_message m;
    struct zn_entries entries = {0};
    const void *part;
    if (r->core && zn_raft_message_decode(&in, &m, &entries, &part) == 0 &&
        zn_ordered_hear_number(r, from, m.from) && zn_raft_receive(r->core, r->now_us, &m))
        zn_snapshots_take_part(r, &m, part);
    zn_entries_free(&entries);
    if (r->core)
        report_refused(r);
}

static void receive_append(struct zmqnet_raft *r, struct zn_reader in)
{
    uint64_t n[3]; /* an origin of 0 would be a list of members, which only a leader makes */
    if (!r->core || !zn_get_all(&in, n, 3) || n[0] == 0 ||
        in.end - in.at > (ptrdiff_t)ZMQNET_ENTRY_MAX)
        return;
    struct zn_raft_command *c = zn_raft_command_new((struct zmqnet_id){n[0], n[1]}, n[2], in.at,
                                                    (uint32_t)(in.end - in.at));
    if (c)
        (void)!zn_raft_propose(r->core, c); /* the other replica offers the command again */
    zn_raft_command_drop(&c);
}

static int find_peer(const struct zmqnet_raft *r, int number)
{
    for (int i = 0; i < r->n; i++)
        if (r->peers[i].number == number)
            return i;
    return -1;
}

/* Core must not get messages of an earlier process after messages of a later process. */
static bool is_stale(struct zn_ordered_peer *p, uint64_t run)
{
    if (run == p->former)
        return true;
    if (run != p->run) {
        p->former = p->run;
        p->run = run;
    }
    return false;
}

static bool is_outdated(struct zmqnet_raft *r, int from, enum zn_ordered_message type)
{
    struct zn_ordered_peer *p = &r->peers[from];
    if (type < ZN_ORDERED_CORE && !p->is_outdated)
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "%s runs the log of zmqnet 0.1.0, and is ignored: take a backup with that "
                       "version, and restore it with this one at all replicas",
                       p->name);
    p->is_outdated = type < ZN_ORDERED_CORE;
    return p->is_outdated;
}

void zn_ordered_receive(struct zmqnet_raft *r, int peer, uint64_t incarnation, struct zn_reader in)
{
    int from = find_peer(r, peer);
    r->next_us = 0;
    if (from < 0 || from == r->self || r->stopped || is_stale(&r->peers[from], incarnation))
        return;
    enum zn_ordered_message type = *in.at++;
    uint64_t log_id, folder;
    if (is_outdated(r, from, type) || !zn_get_all(&in, &log_id, 1) ||
        !zn_ordered_is_ours(r, from, type, log_id))
        return;
    switch (type) {
    case ZN_ORDERED_CORE: receive_core(r, from, in); break;
    case ZN_ORDERED_APPEND: receive_append(r, in); break;
    case ZN_ORDERED_TELL: zn_ordered_told(r, from, log_id, in); break;
    case ZN_ORDERED_REPORT: zn_ordered_reported(r, from, in); break;
    case ZN_ORDERED_COMPARE: zn_compare_asked(r, from, in); break;
    case ZN_ORDERED_COMPARED: zn_compare_answered(r, from, in); break;
    case ZN_ORDERED_ASK:
        if (zn_get_all(&in, &folder, 1)) {
            zn_ordered_tell(r, from, folder);
            (void)!zn_ordered_hear_number(r, from, folder);
        }
        break;
    case ZN_ORDERED_ASK_QUORUM: zn_recover_asked(r, from, in); break;
    case ZN_ORDERED_TELL_QUORUM: zn_recover_told(r, in); break;
    case ZN_ORDERED_REMOVED: zn_node_request_reload(r->node); break;
    case ZN_ORDERED_OTHER: break;
    }
}

/* ---- events ---- */

void zn_ordered_see(struct zmqnet_raft *r, const struct zmqnet_event *event)
{
    int peer = zn_ordered_find_name(r, event->peer);
    r->next_us = 0;
    if (peer < 0 || peer == r->self || r->stopped)
        return;
    /* So a replica with a wrong folder learns that at once, not from the messages of an election. The HELLO leaves
     * first. */
    r->peers[peer].is_up = event->state == ZMQNET_STATE_UP || event->state == ZMQNET_STATE_SUSPECT;
    if (event->state == ZMQNET_STATE_UP)
        r->peers[peer].is_new = true;
    if (!r->core)
        return;
    if (event->state == ZMQNET_STATE_UP)
        zn_raft_connected(r->core, r->now_us, r->peers[peer].member);
    else if (event->state == ZMQNET_STATE_CONNECTING || event->cause == ZMQNET_CAUSE_LEFT)
        zn_raft_disconnected(r->core, r->now_us, r->peers[peer].member);
}

/* ---- actions ---- */

/* For the callbacks. */
static void commit(struct zn_callbacks *k, const struct zn_raft_action *a)
{
    k->first = a->index;
    k->given = a->entries_n;
    for (uint32_t i = 0; i < k->given; i++) {
        const struct zn_raft_entry *e = &a->entries[i];
        k->entries[i] = (struct zn_committed){e->term, zn_raft_command_ref(e->command), NULL, 0};
    }
}

static void act(struct zmqnet_raft *r, const struct zn_raft_action *a)
{
    switch (a->type) {
    case ZN_RAFT_ACT_SEND:
        if (a->message.type != ZN_RAFT_MSG_INSTALL_SNAPSHOT || a->message.install_snapshot.chunk_bytes == 0)
            zn_ordered_send_core(r, &a->message, NULL);
        else if (a->message.install_snapshot.offset > 0 || zn_save_ensure_state(r, a->message.install_snapshot.last_index))
            zn_snapshots_send_part(r, &a->message);
        return;
    case ZN_RAFT_ACT_SEND_FROM_WAL: zn_old_send(r, a); return;
    case ZN_RAFT_ACT_APPLY: commit(&r->callbacks, a); return;
    case ZN_RAFT_ACT_READ: zn_reads_confirm(r, a->read_id, a->index); return;
    case ZN_RAFT_ACT_TAKE_SNAPSHOT:
        zn_old_forget(r);
        zn_save_prepare(r, a->index);
        return;
    case ZN_RAFT_ACT_INSTALL_SNAPSHOT: zn_snapshots_install(r, &a->snapshot); return;
    }
}

/* Carries out what core wants. */
static void act_all(struct zmqnet_raft *r)
{
    struct zn_raft_action a;
    if (r->core && !r->stopped)
        zn_ordered_follow_list(r);
    while (r->core && !r->stopped && zn_raft_next(r->core, zn_clock_us(), &a))
        act(r, &a);
}

/* ---- time ---- */

/* A replica with a new folder asks the others for their log, if the peers file wants it to keep one. */
static void ask_if_due(struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n; i++) {
        if (r->peers[i].is_new) {
            zn_ordered_ask(r, i);
            zn_ordered_tell_if_removed(r, i); /* it may have been away during the reload */
        } else if (r->peers[i].remind_us != 0 && r->now_us >= r->peers[i].remind_us) {
            zn_ordered_tell_if_removed(r, i);
        }
        r->peers[i].is_new = false;
    }
    if (r->now_us < r->ask_us || r->peers[r->self].wanted == ZMQNET_ROLE_NONE)
        return;
    if (r->log_id != 0) {
        /* The question carries our member id, which a leader needs to add us, and may have missed. */
        r->ask_us = r->now_us + ZN_RAFT_ELECTION_US;
        if (r->core && zn_ordered_state(r).role == ZMQNET_ROLE_NONE)
            zn_ordered_ask(r, -1);
        return;
    }
    r->ask_us = r->now_us + ASK_US;
    r->asked_us = r->asked_us ? r->asked_us : r->now_us;
    zn_ordered_look_for_log(r);
}

static void core_tick(struct zmqnet_raft *r)
{
    for (int i = 0; i < r->n; i++)
        zn_raft_set_rtt(r->core, r->peers[i].member, zn_node_rtt_us(r->node, r->peers[i].number));
    if (r->save_retry_us <= r->now_us) {
        r->save_retry_us = UINT64_MAX;
        zn_raft_snapshot_taken(r->core, &(struct zn_raft_snapshot){0});
    }
    if (r->install_retry_us <= r->now_us) {
        r->install_retry_us = UINT64_MAX;
        zn_raft_snapshot_installed(r->core, r->now_us, NULL);
    }
    if (r->save_retry_us == UINT64_MAX && atomic_load(&r->applied) > r->latest &&
        zn_wal_wants_snapshot(&r->wal, FILES_MAX))
        zn_save_prepare(r, r->latest + 1);
    /* Each save of a witness replaces all that came before. */
    struct zn_raft_status s = zn_ordered_state(r);
    if (s.role == ZMQNET_ROLE_WITNESS && s.last_index == s.snapshot_index &&
        zn_wal_wants_snapshot(&r->wal, WITNESS_FILES_MAX))
        zn_snapshots_prune(r, &(struct zn_raft_snapshot){.index = r->latest});
    if (zn_raft_next_us(r->core) <= r->now_us)
        zn_raft_tick(r->core, r->now_us);
    zn_ordered_change(r);
    zn_ordered_report(r);
    zn_compare_tick(r);
    zn_repair_tick(r);
}

/* A turn for each heartbeat is enough for all that is tried again. */
static uint64_t next_us(const struct zmqnet_raft *r)
{
    uint64_t next_us = zn_earlier(r->appends.next_us, zn_reads_next_us(r));
    if (r->stopped)
        return UINT64_MAX;
    if (r->callbacks.running && next_us <= r->now_us)
        next_us = UINT64_MAX; /* late calls end after these callbacks */
    if (r->core)
        next_us = zn_earlier(next_us, zn_raft_next_us(r->core));
    return zn_earlier(next_us, r->now_us + ZN_RAFT_HEARTBEAT_US);
}

/* Core has found that others know more of this replica than its folder. The leader has to hear the new number. */
static void look_at_number(struct zmqnet_raft *r)
{
    uint64_t number = zn_ordered_state(r).member_id;
    if (r->number != 0 && number != r->number) {
        zn_ordered_ask(r, -1);
        zn_ordered_say(r, ZN_GOES_ON, ZMQNET_ECONFIG,
                       "the folder is an old copy: the other replicas send what is missing, and "
                       "until then this replica neither votes nor counts");
    }
    r->number = number;
}

void zn_ordered_turn(struct zmqnet_raft *r)
{
    atomic_store(&r->jobs_ended, false);
    zn_worker_turn(&r->files);
    zn_worker_turn(&r->callbacks_thread);
    zn_save_turn(r);
    zn_write_turn(r);
    if (!r->stopped) {
        zn_recover_tick(r);
        if (!zn_recover_waits(r))
            ask_if_due(r);
        if (r->core)
            core_tick(r);
    }
    bool more;
    do {
        zn_appends_tick(r); /* what has waited for a leader leaves with its first entry */
        act_all(r);
        look_at_number(r);
        zn_ordered_publish(r);
        more = zn_callbacks_turn(r);
    } while (more && zn_clock_us() < r->now_us + CALLBACKS_US);
    zn_waits_turn(r, false);
    r->next_us = more ? r->now_us : next_us(r);
}

void zn_ordered_end(struct zmqnet_raft *r)
{
    r->stopped = true;
    atomic_store(&r->closed, true);
    zn_waits_turn(r, true);
    zn_callbacks_end(r);
}
