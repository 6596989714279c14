/* SPDX-License-Identifier: MIT */
/*
 * Commands, a line each. REPLICA is a name, or `leader` for the last one that was elected.
 *
 *     cluster N [seed=S] [log=ENTRIES] [message=ENTRIES] [bytes=BYTES] [memory=BYTES] [answers=N]
 *               [replay=ENTRIES]
 *               [on_disk=1] [old=ENTRIES]
 *               [leases=1]           and clocks of different speeds
 *               [members=N]          the first N replicas bootstrap the log; left out: all
 *               [witness=1]          the last one of them is a witness
 *               [shared=1]           WAL writes wait for those of other logs
 *               [save_hangs=1]       no snapshot is ever finished
 *     members REPLICA...           the log shall have these members from now on
 *     observers REPLICA...         and these observers
 *     witness REPLICA              this member shall be the witness
 *     run TIME                     250us, 20ms, 3s
 *     lead                         run until a new term has a leader
 *     has REPLICA N                run until its disk has entry N, and no later one
 *     write [N], write REPLICA     by clients that ask again until they have an answer; once, at a
 *                                  replica
 *     read REPLICA
 *     reads TIME                   at every replica, again and again
 *     kill, start REPLICA
 *     lose, damage REPLICA         the data directory; or the end of its log, or its snapshots; not
 *                                  if a majority would have forgotten
 *     copy REPLICA [voteless]      its data directory; as if the term had come to the disk before
 *                                  the vote
 *     restore REPLICA [outage]     the stale copy takes the place of the data directory while all
 *                                  others run, or restart
 *     pause REPLICA TIME           the process is paused
 *     disk REPLICA TIME            how long a sync takes
 *     backlog REPLICA TIME         those that run hear how long it needs to apply its entries
 *     hang REPLICA                 its disk is full, or hangs
 *     cut FROM TO, join FROM TO    a one-way partition, and its end
 *     gone REPLICA                 the others take its process for dead, right or wrong: their
 *                                  connections were closed
 *     lie REPLICA [N]              forged messages in its name, but none that Raft has to believe
 *     betray REPLICA [N]           all forged messages; from then on only assertions count
 *     only REPLICA...              these reach each other, and nobody else
 *     heal                         everything but the processes
 *     loss PPM, dup PPM, delay TIME, reorder
 *     far TIME                     the way of each message; no fault, so `heal` leaves it
 *     line BYTES                   each link carries so many a second; short messages pass; the
 *                                  trace has the long ones
 *     transfer                     the leader transfers leadership
 *     expect                       the replicas of `only`, or all, commit something within some
 *                                  seconds
 *     end                          heal, start all, and compare them
 *     status
 *     show                         messages in the trace
 */
#include "sim.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/parse.h"
#include "base/units.h"
#include "raft/internal.h"

#define WORDS_MAX 32
#define ALL ((1ull << SIM_REPLICAS_MAX) - 1)
#define LEAD_US (5 * ZN_SECOND)
#define WAIT_US (20 * ZN_SECOND)

static bool read_time(const char *text, uint64_t *us)
{
    return text && zn_parse_duration_us(text, us) == 0;
}

static int find_replica(const struct sim *s, const char *name)
{
    if (name && strcmp(name, "leader") == 0)
        return s->latest_leader.node;
    for (int i = 0; name && i < s->n; i++)
        if (strcmp(name, sim_names[i]) == 0)
            return i;
    return -1;
}

static const char *open_cluster(struct sim *s, char **words, int n)
{
    uint64_t seed = 1, log = 0, message = 0, answers = 0, on_disk = 0, leases = 0, members = 0,
             witness = 0, replay = 0;
    const struct {
        const char *name;
        uint64_t *value;
    } options[] = {{"seed", &seed},
                   {"log", &log},
                   {"replay", &replay},
                   {"message", &message},
                   {"bytes", &s->limits.message_bytes},
                   {"memory", &s->limits.log_bytes},
                   {"answers", &answers},
                   {"on_disk", &on_disk},
                   {"old", &s->old_entries},
                   {"leases", &leases},
                   {"members", &members},
                   {"witness", &witness},
                   {"save_hangs", &s->save_hangs},
                   {"shared", &s->shares_disk}};
    const size_t options_n = sizeof options / sizeof *options;
    uint64_t replicas = n > 1 ? strtoull(words[1], NULL, 10) : 0;
    if (replicas < 1 || replicas > SIM_REPLICAS_MAX)
        return "how many replicas?";
    for (int i = 2; i < n; i++) {
        size_t o = 0, length = strcspn(words[i], "=");
        while (o < options_n &&
               (strncmp(options[o].name, words[i], length) != 0 || options[o].name[length]))
            o++;
        if (o == options_n || !words[i][length])
            return "unknown option";
        *options[o].value = strtoull(words[i] + length + 1, NULL, 10);
    }
    s->limits.log_entries = (uint32_t)log;
    s->limits.replay_entries = (uint32_t)replay;
    s->limits.message_entries = (uint32_t)message;
    s->answers_max = (uint32_t)answers;
    s->on_disk = on_disk;
    s->leases = leases;
    members = members ? members : replicas;
    log_open(s, (int)replicas, (1ull << members) - 1, witness << (members - 1), seed);
    return NULL;
}

/* These replicas reach each other, without any fault. */
static void only(struct sim *s, uint64_t set)
{
    s->loss_ppm = s->dup_ppm = 0;
    s->reorder = false;
    s->link_bytes = 0;
    s->delay_us = ZN_MS;
    bool was_partitioned[SIM_REPLICAS_MAX] = {false};
    for (int i = 0; i < s->n; i++) {
        s->nodes[i].sync_us = ZN_MS;
        s->nodes[i].hangs = false;
        for (int j = 0; j < s->n; j++) {
            was_partitioned[i] = was_partitioned[i] || s->partitioned[i][j];
            was_partitioned[j] = was_partitioned[j] || s->partitioned[i][j];
            s->partitioned[i][j] = !(set >> i & set >> j & 1);
            s->link_us[i][j] = 0;
            if (s->nodes[i].up)
                zn_raft_set_backpressure(s->nodes[i].raft, log_clock(s, i), s->nodes[j].member_id,
                                         false);
        }
    }
    for (int i = 0; i < s->n; i++)
        if (was_partitioned[i])
            sim_notify_peers(s, i, SIM_CONNECTED);
}

/* The set that `only` made, or all. */
static uint64_t connected(const struct sim *s)
{
    uint64_t set = 0;
    for (int i = 0; i < s->n; i++)
        if (!s->partitioned[i][i])
            set |= 1ull << i;
    return set;
}

static void lose(struct sim *s, int node, bool all)
{
    if (sim_may_lose(s, node)) {
        sim_trace(s, "%s has lost %s", sim_names[node], all ? "its data directory" : "some files");
        sim_lose(s, node, all);
    }
}

/* The leader knows the last promises of its followers, if they have made one in its term. */
static bool is_known(const struct sim *s, int node)
{
    const struct zn_raft *leader = NULL, *r = s->nodes[node].raft;
    if (!r)
        return false;
    for (int i = 0; i < s->n; i++) {
        const struct sim_node *n = &s->nodes[i];
        if (!n->up || n->paused_us > s->now_us)
            return false;
        if (i != node && n->raft->role == ZN_RAFT_ROLE_LEADER &&
            n->raft->state.term == r->state.term)
            leader = n->raft;
    }
    int slot = leader ? zn_raft_find(leader, r->state.member_id) : -1;
    return slot >= 0 && leader->tracker.promises[slot].term == r->state.term;
}

/* A stale copy is noticed by the others, so they are there until the disk has noted that. outage:
 * all those restart whose disks have everything that they know. */
static void restore(struct sim *s, int node, bool outage)
{
    uint64_t until_us = s->now_us + 3 * ZN_SECOND;
    if (s->copies[node].records_n == 0 || s->betrayed || !sim_may_lose(s, node) ||
        !is_known(s, node) || !sim_is_configuration_final(s))
        return;
    s->loss_ppm = 0;
    for (int i = 0; i < s->n; i++) {
        const struct sim_node *n = &s->nodes[i];
        s->partitioned[i][node] = s->partitioned[node][i] = false;
        if (outage && n->raft->wal.flush_us == 0 && n->synced_n == n->records_n)
            log_kill(s, i), log_start(s, i);
    }
    sim_trace(s, "%s starts with a stale data directory", sim_names[node]);
    sim_restore(s, node);
    log_start(s, node);
    /* A replica that knows no members has nobody to ask. A witness is the exception, because the
     * leader repeats its last request when the witness connects again. */
    s->betrayed = !sim_knows_members(s, node) && !sim_has(s->witnesses, node);
    if (sim_has(s->witnesses, node))
        sim_notify_peers(s, node, SIM_CONNECTED);
    const struct zn_raft *r = s->nodes[node].raft;
    while (!s->failed && (r->recovery.nonce || !zn_raft_state_is_persisted(r)) &&
           s->now_us < until_us)
        sim_step(s, until_us);
}

static void transfer(struct sim *s)
{
    struct zn_raft_status status;
    for (int i = 0; i < s->n; i++) {
        struct sim_node *n = &s->nodes[i];
        if (!n->up || n->paused_us > s->now_us)
            continue;
        zn_raft_status(n->raft, &status);
        if (status.leader_id == status.member_id &&
            zn_raft_transfer_leadership(n->raft, log_clock(s, i), 0) == 0)
            sim_trace(s, "%s transfers leadership", sim_names[i]);
        sim_act(s, i);
    }
}

static void print_status(struct sim *s)
{
    static const char *const roles[] = {"no member", "votes", "observes", "learns", "witness"};
    for (int i = 0; s->out && i < s->n; i++) {
        struct zn_raft_status t;
        if (!s->nodes[i].up) {
            fprintf(s->out, "             %-8s down\n", sim_names[i]);
            continue;
        }
        zn_raft_status(s->nodes[i].raft, &t);
        fprintf(s->out,
                "             %-8s leader=%s term=%" PRIu64 " last=%" PRIu64 " committed=%" PRIu64
                " snapshot=%" PRIu64 " %s",
                sim_names[i], t.leader_id ? sim_names[log_find(s, t.leader_id)] : "-", t.term,
                t.last_index, t.commit_index, t.snapshot_index,
                s->nodes[i].raft->recovery.removed ? "removed" : roles[t.role]);
        if (t.missing_index)
            fprintf(s->out, ", misses entries up to %" PRIu64, t.missing_index);
        fputc('\n', s->out);
    }
}

static void end(struct sim *s)
{
    only(s, ALL);
    for (int i = 0; i < s->n; i++) {
        s->nodes[i].paused_us = 0;
        log_start(s, i);
    }
    log_check_end(s);
}

static uint64_t last_term(const struct sim *s) { return s->latest_leader.term; }

/* Runs until a leader has a higher term than all leaders before. */
static void lead(struct sim *s)
{
    uint64_t until_us = s->now_us + LEAD_US, term = last_term(s);
    while (!s->failed && last_term(s) == term && s->now_us < until_us)
        sim_step(s, until_us);
}

static void has(struct sim *s, int node, uint64_t index)
{
    uint64_t until_us = s->now_us + WAIT_US;
    const struct sim_node *n = &s->nodes[node];
    while (!s->failed && s->now_us < until_us && !(n->up && n->raft->log.persisted == index))
        sim_step(s, until_us);
}

/* Commands of one replica. */
static const char *obey_replica(struct sim *s, char **words, int node)
{
    uint64_t us;
    const char *verb = words[0];
    struct sim_node *n = &s->nodes[node];
    if (strcmp(verb, "write") == 0) {
        sim_write(s, node);
    } else if (strcmp(verb, "read") == 0) {
        sim_later(s, 0, (struct sim_event){.what = SIM_READ, .node = node, .number = s->acked});
    } else if (strcmp(verb, "kill") == 0) {
        log_kill(s, node);
    } else if (strcmp(verb, "start") == 0) {
        if (!n->up)
            sim_trace(s, "%s starts", sim_names[node]);
        log_start(s, node);
        sim_notify_peers(s, node, SIM_CONNECTED);
    } else if (strcmp(verb, "has") == 0 && words[2]) {
        has(s, node, strtoull(words[2], NULL, 10));
    } else if (strcmp(verb, "gone") == 0) {
        sim_notify_peers(s, node, SIM_DISCONNECTED);
    } else if (strcmp(verb, "lie") == 0 || strcmp(verb, "betray") == 0) {
        log_lie(s, node, words[2] ? strtoull(words[2], NULL, 10) : 1, verb[0] == 'b');
    } else if (strcmp(verb, "backlog") == 0) {
        if (!read_time(words[2], &us))
            return "how long?";
        for (int i = 0; i < s->n; i++)
            if (s->nodes[i].up)
                zn_raft_set_health(s->nodes[i].raft, n->member_id,
                                   (struct zn_health_report){.backlog_us = us});
    } else if (strcmp(verb, "hang") == 0) {
        n->hangs = true;
    } else if (strcmp(verb, "lose") == 0 || strcmp(verb, "damage") == 0) {
        lose(s, node, verb[0] == 'l');
    } else if (strcmp(verb, "copy") == 0) {
        sim_copy(s, node, words[2] != NULL);
    } else if (strcmp(verb, "restore") == 0) {
        restore(s, node, words[2] != NULL);
    } else if (strcmp(verb, "pause") == 0 || strcmp(verb, "disk") == 0) {
        if (!read_time(words[2], &us))
            return "how long?";
        if (verb[0] == 'p')
            n->paused_us = s->now_us + us, n->cached_us = log_clock(s, node);
        else
            n->sync_us = us;
    } else if (strcmp(verb, "cut") == 0 || strcmp(verb, "join") == 0) {
        int to = find_replica(s, words[2]);
        if (to < 0)
            return "from whom, to whom?";
        if (to != node)
            s->partitioned[node][to] = verb[0] == 'c';
    } else {
        return "unknown command";
    }
    return NULL;
}

static bool takes_set(const char *verb)
{
    return strcmp(verb, "only") == 0 || strcmp(verb, "members") == 0 ||
           strcmp(verb, "observers") == 0 || strcmp(verb, "witness") == 0;
}

static const char *obey_all(struct sim *s, char **words, int n)
{
    uint64_t us, number = n > 1 ? strtoull(words[1], NULL, 10) : 1;
    const char *verb = words[0];
    if (strcmp(verb, "run") == 0) {
        if (!read_time(words[1], &us))
            return "how long?";
        log_run(s, s->now_us + us);
    } else if (strcmp(verb, "reads") == 0) {
        if (!read_time(words[1], &us))
            return "how long?";
        for (uint64_t end_us = s->now_us + us; s->now_us < end_us && !s->failed;) {
            for (int i = 0; i < s->n; i++)
                obey_replica(s, (char *[]){"read"}, i);
            log_run(s, s->now_us + 3 * ZN_MS);
        }
    } else if (strcmp(verb, "lead") == 0) {
        lead(s);
    } else if (strcmp(verb, "write") == 0) {
        for (; number > 0 && !s->failed; number--)
            sim_write(s, -1);
    } else if (takes_set(verb)) {
        uint64_t set = 0;
        for (int i = 1; i < n; i++)
            if (find_replica(s, words[i]) >= 0)
                set |= 1ull << find_replica(s, words[i]);
        if (verb[0] == 'o' && verb[1] == 'n')
            only(s, set);
        else if (verb[0] == 'o')
            s->observers = set & ~s->voters;
        else if (verb[0] == 'w' && !sim_has_lost(s))
            s->witnesses = set & s->voters;
        else if (set && !sim_has_lost(s)) /* else the log might stop half-way */
            s->voters = set, s->observers &= ~set, s->witnesses &= set;
        if (__builtin_popcountll(s->voters & ~s->witnesses) < 2)
            s->witnesses = 0; /* as in a peers file */
    } else if (strcmp(verb, "heal") == 0) {
        only(s, ALL);
    } else if (strcmp(verb, "loss") == 0) {
        s->loss_ppm = (uint32_t)number;
    } else if (strcmp(verb, "dup") == 0) {
        s->dup_ppm = (uint32_t)number;
    } else if (strcmp(verb, "line") == 0) {
        s->link_bytes = number;
    } else if (strcmp(verb, "delay") == 0) {
        if (!read_time(words[1], &s->delay_us))
            return "how long?";
    } else if (strcmp(verb, "far") == 0) {
        if (!read_time(words[1], &s->far_us))
            return "how far?";
    } else if (strcmp(verb, "reorder") == 0) {
        s->reorder = true;
    } else if (strcmp(verb, "transfer") == 0) {
        transfer(s);
    } else if (strcmp(verb, "expect") == 0) {
        sim_expect(s, connected(s));
    } else if (strcmp(verb, "end") == 0) {
        end(s);
    } else if (strcmp(verb, "show") == 0) {
        s->show_messages = true;
    } else if (strcmp(verb, "status") == 0) {
        print_status(s);
    } else {
        return "unknown command";
    }
    return NULL;
}

const char *log_obey(struct sim *s, const char *line)
{
    char text[256], *words[WORDS_MAX + 1] = {0}, *rest = NULL;
    int n = 0;
    snprintf(text, sizeof text, "%s", line);
    for (char *w = strtok_r(text, " ", &rest); w && n < WORDS_MAX; w = strtok_r(NULL, " ", &rest))
        words[n++] = w;
    /* No mere refusal: a random schedule ignores those, and would pass without its cluster. */
    assert(n < WORDS_MAX);
    if (n == 0)
        return NULL;
    if (strcmp(words[0], "cluster") == 0)
        return s->n ? "there is one" : open_cluster(s, words, n);
    if (s->n == 0)
        return "first comes: cluster N";
    int node = find_replica(s, words[1]);
    bool of_one = node >= 0 && !takes_set(words[0]);
    const char *wrong = of_one ? obey_replica(s, words, node) : obey_all(s, words, n);
    sim_say_acks(s);
    return wrong;
}
