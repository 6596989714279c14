/* SPDX-License-Identifier: MIT */
/*
 * Random schedules. A seed makes the size of the cluster, its tables, its network, and a sequence
 * of calls and faults, each a command of commands.c; then all faults are healed. After a while
 * nothing may be open, and a broadcast from each process must reach all. The invariants apply all
 * the time.
 *
 * A schedule is made before the run, so that any part of a schedule is a schedule too. The maker
 * knows the processes only by the commands so far; a command without effect does no harm.
 */
#include "sim.h"

#include <inttypes.h>
#include <string.h>

#include "base/units.h"

#define STEPS 120
#define HOUR_US (3600 * ZN_SECOND)
#define REST_EVERY_US (600 * ZN_SECOND) /* of an hour: a rest shows the faults so far */
#define CLIENTS 3
#define MORE_MAX 300 /* bytes of a body */
#define LARGE 20000  /* of one that others overtake */
#define CHECK_EVERY 4
#define MANY_EVERY 50 /* schedules with a large mesh, where not all ping all */
#define LIARS_EVERY 4 /* schedules with a malicious replica */
#define ORIGINS 512   /* callers are remembered for longer than a schedule lasts */

static const char *const *const names = sim_replica_names;
static const char *const clients[CLIENTS] = {"c1", "c2", "c3"};

struct maker {
    struct zn_rand rand;
    struct schedule *lines;
    uint64_t replicas_n, at_us;
    uint64_t down, still; /* processes: ended, stopped */
    uint64_t legacy;      /* replicas */
    uint64_t without;     /* replicas that the newest peers file does not have */
    bool tiny, hour;
    uint64_t liar; /* a malicious replica; replicas_n and above: none */
};

static uint64_t below(struct maker *k, uint64_t n) { return zn_rand_below(&k->rand, n); }
static bool chance(struct maker *k, unsigned percent) { return below(k, 100) < percent; }
static uint64_t any_replica(struct maker *k) { return below(k, k->replicas_n); }
static uint64_t any_node(struct maker *k) { return below(k, k->replicas_n + CLIENTS); }

static const char *name_of(const struct maker *k, uint64_t node)
{
    return node < k->replicas_n ? names[node] : clients[node - k->replicas_n];
}

#define add(k, ...) schedule_add((k)->lines, __VA_ARGS__)

static void pass(struct maker *k, uint64_t us)
{
    k->at_us += us;
    add(k, "run %" PRIu64 "us", us);
}

/* ---- what can happen ---- */

static const char *quorum_any(struct maker *k, char *out, size_t n)
{
    if (chance(k, 10))
        snprintf(out, n, "%" PRIu64, 1 + any_replica(k));
    else
        snprintf(out, n, "%s", chance(k, 60) ? "majority" : "all");
    return out;
}

/* `verb` is call or flood; `tail` has the options of a flood. */
static void one_call(struct maker *k, const char *verb, const char *tail)
{
    uint64_t node = any_node(k), target = any_replica(k);
    bool client = node >= k->replicas_n;
    char quorum[16];
    if (client && chance(k, 5)) {
        add(k, "view %s %s", name_of(k, node), names[target]);
        return;
    }
    const char *whom = chance(k, 75) ? "all" : client && chance(k, 10) ? "self" : names[target];
    bool text = !k->legacy || chance(k, 90);
    uint64_t timeout_ms = chance(k, 50) ? 20 + below(k, 500) : 500 + below(k, 3500);
    timeout_ms += chance(k, 10) ? below(k, 8000) : 0;
    uint64_t more = below(k, chance(k, 80) ? 12 : MORE_MAX);
    more += chance(k, 3) ? LARGE + below(k, LARGE) : 0;
    add(k,
        "%s %s %s \"%s%c\" more=%" PRIu64 " quorum=%s timeout=%" PRIu64 "ms attempts=%" PRIu64
        "%s%s%s",
        verb, name_of(k, node), whom, text ? "" : "\\xff", (char)('a' + below(k, 26)), more,
        quorum_any(k, quorum, sizeof quorum), timeout_ms, 1 + below(k, 5),
        chance(k, 20) ? " idempotent" : "", !client && chance(k, 30) ? " progress" : "", tail);
}

static void calls(struct maker *k)
{
    for (uint64_t n = chance(k, 70) ? 1 : 1 + below(k, 8); n; n--)
        one_call(k, "call", "");
}

/* More at once than the queue of a peer holds. */
static void flood(struct maker *k)
{
    char tail[32];
    snprintf(tail, sizeof tail, " count=%" PRIu64, 2 + below(k, k->tiny ? 12 : 120));
    one_call(k, "flood", tail);
}

static void posts(struct maker *k)
{
    uint64_t from = any_replica(k), to = any_replica(k);
    for (uint64_t n = 1 + below(k, chance(k, 80) ? 4 : 60); n; n--)
        add(k, "post %s %s", names[from], names[to]);
}

/* Many calls in a row, each in a separate frame, perhaps while a peer is stopped. */
static void burst(struct maker *k)
{
    uint64_t victim = any_replica(k), node = any_replica(k);
    if (chance(k, 60) && victim != node) {
        k->still |= 1ull << victim;
        add(k, "stop %s", names[victim]);
    }
    for (uint64_t n = 8 + below(k, 24); n; n--) {
        add(k, "call %s all \"%c\" quorum=majority timeout=800ms", names[node],
            (char)('a' + below(k, 26)));
        pass(k, 1 + below(k, 4 * ZN_MS));
    }
}

/* An answer on the way is lost. */
static void lose_answer(struct maker *k)
{
    uint64_t a = any_replica(k), b = any_replica(k);
    if (a == b)
        return;
    add(k, "handler %s later %" PRIu64 "ms", names[b], 1 + below(k, 200));
    add(k, "call %s %s \"x\" quorum=all timeout=%" PRIu64 "ms attempts=%" PRIu64, names[a],
        chance(k, 50) ? names[b] : "all", 3000 + below(k, 4000), 1 + below(k, 2));
    pass(k, ZN_MS + below(k, 100 * ZN_MS));
    add(k, "break %s %s", names[a], names[b]);
}

static void crash(struct maker *k)
{
    uint64_t node = any_node(k);
    k->down |= 1ull << node;
    k->still &= ~(1ull << node);
    add(k, "kill %s", name_of(k, node));
}

static void start_one(struct maker *k, uint64_t node)
{
    k->down &= ~(1ull << node);
    add(k, "start %s", name_of(k, node));
}

static void start(struct maker *k)
{
    uint64_t node = any_node(k);
    if (k->down >> node & 1)
        start_one(k, node);
}

static void restart(struct maker *k)
{
    uint64_t node = any_node(k);
    k->still &= ~(1ull << node);
    if (k->down >> node & 1)
        start_one(k, node);
    else
        add(k, "restart %s", name_of(k, node));
}

static void end(struct maker *k)
{
    uint64_t node = any_node(k);
    if (k->still >> node & 1)
        return;
    k->down |= 1ull << node;
    add(k, "end %s grace=%" PRIu64 "ms", name_of(k, node), below(k, 500));
}

static void stop(struct maker *k)
{
    uint64_t node = any_node(k), die = below(k, 100);
    k->still |= 1ull << node;
    add(k, "%s %s%s", die < 30 ? "pause" : "stop", name_of(k, node), die % 2 ? " midway" : "");
}

static void cont(struct maker *k)
{
    uint64_t node = any_node(k);
    if (!(k->still >> node & 1))
        return;
    k->still &= ~(1ull << node);
    add(k, "cont %s", name_of(k, node));
}

static void slow(struct maker *k)
{
    uint64_t gap_us = chance(k, 30) ? 0 : below(k, chance(k, 60) ? 5 * ZN_MS : 100 * ZN_MS);
    add(k, "slow %s %" PRIu64 "us", name_of(k, any_node(k)), gap_us);
}

static void cut(struct maker *k)
{
    uint64_t a = any_node(k), b = any_replica(k);
    if (a != b)
        add(k, "cut %s %s%s", name_of(k, a), names[b], chance(k, 30) ? " oneway" : "");
}

static void break_connection(struct maker *k)
{
    uint64_t a = any_node(k), b = any_replica(k);
    if (a != b)
        add(k, "break %s %s", name_of(k, a), names[b]);
}

static void split(struct maker *k)
{
    char some[SIM_LINE_MAX];
    uint64_t n = chance(k, 50) ? 1 : 1 + below(k, k->replicas_n - 1), first = any_replica(k);
    size_t end = 0;
    for (uint64_t i = 0; i < n; i++)
        end += (size_t)snprintf(some + end, sizeof some - end, " %s",
                                names[(first + i) % k->replicas_n]);
    add(k, "split%s", some);
}

static void heal(struct maker *k) { add(k, "heal"); }

static void lag(struct maker *k)
{
    uint64_t from = any_node(k), to = any_node(k);
    uint64_t us = chance(k, 40) ? 0 : below(k, chance(k, 60) ? 20 * ZN_MS : 400 * ZN_MS);
    if (from != to)
        add(k, "lag %s %s %" PRIu64 "us", name_of(k, from), name_of(k, to), us);
}

/* No request may be repeated to the legacy program, so the program always answers. */
static void handler(struct maker *k)
{
    uint64_t node = any_replica(k), delay_ms;
    const char *text = chance(k, 50) ? " done" : "";
    switch (below(k, 4)) {
    case 0: add(k, "handler %s ack%s", names[node], text); return;
    case 1: {
        uint64_t code = 1 + below(k, 99); /* or one that sends clients to another replica */
        code = code <= 80 ? code : ZMQNET_CODE_TRY_ANOTHER - code % 2;
        add(k, "handler %s refuse %" PRIu64 "%s", names[node], code, text);
        return;
    }
    case 2:
        if (!(k->legacy >> node & 1)) {
            add(k, "handler %s never", names[node]);
            return;
        }
        break;
    default: break;
    }
    delay_ms = below(k, chance(k, 45) ? 20 : chance(k, 70) ? 800 : 4000);
    add(k, "handler %s later %" PRIu64 "ms%s%s", names[node], delay_ms, text,
        chance(k, 20) ? " code=7" : "");
}

static void network(struct maker *k, bool hostile)
{
    uint64_t jitter_us = below(k, chance(k, 80) ? 2000 : 40000);
    char faults[SIM_TEXT_MAX] = "";
    if (hostile)
        snprintf(faults, sizeof faults, " loss=%" PRIu64 " dup=%" PRIu64 " replay=%" PRIu64 "%s",
                 below(k, 150000), below(k, 150000), chance(k, 50) ? below(k, 300000) : 0,
                 chance(k, 50) ? " reorder" : "");
    add(k, "network delay=%" PRIu64 "us jitter=%" PRIu64 "us%s", 50 + below(k, 500), jitter_us,
        faults);
}

/* A new peers file; the processes get it one after the other, or never. */
static void edit(struct maker *k)
{
    uint64_t out = k->without ^ 1ull << any_replica(k);
    if ((uint64_t)__builtin_popcountll(out) < k->replicas_n / 2)
        k->without = out;
}

static void set_names(char *out, size_t n, const char *key, uint64_t set, uint64_t of);

static void reload(struct maker *k)
{
    char without[SIM_TEXT_MAX] = "";
    if (chance(k, 40))
        edit(k);
    if (k->without)
        set_names(without, sizeof without, "without", k->without, k->replicas_n);
    for (uint64_t n = 1 + below(k, k->replicas_n), first = any_node(k); n; n--) {
        uint64_t node = (first + n) % (k->replicas_n + CLIENTS);
        add(k, "reload %s%s%s", name_of(k, node), without, chance(k, 20) ? " force" : "");
        if (chance(k, 50))
            pass(k, below(k, 20 * ZN_MS));
    }
}

static void move(struct maker *k)
{
    uint64_t node = any_replica(k);
    k->still &= ~(1ull << node);
    k->down &= ~(1ull << node);
    add(k, "move %s", names[node]);
}

static void change_network(struct maker *k) { network(k, chance(k, 40)); }

static void lies(struct maker *k)
{
    add(k, "lie %s count=%" PRIu64, names[k->liar], 1 + below(k, chance(k, 70) ? 8 : 120));
}

struct thing {
    unsigned weight;
    void (*make)(struct maker *k);
};

static const struct thing things[] = {
    {50, calls}, {1, flood}, {2, burst},          {1, lose_answer}, {2, break_connection},
    {3, crash},  {2, end},   {6, start},          {4, restart},     {4, stop},
    {6, cont},   {2, cut},   {1, split},          {3, heal},        {6, handler},
    {2, slow},   {2, lag},   {2, change_network}, {5, reload},      {1, move},
    {6, posts},  {0, NULL},
};

static void one_thing(struct maker *k, const struct thing *of)
{
    unsigned sum = 0;
    for (const struct thing *t = of; t->make; t++)
        sum += t->weight;
    for (uint64_t at = below(k, sum); at >= of->weight; of++)
        at -= of->weight;
    of->make(k);
}

/* ---- how it begins ---- */

static void tables_make(struct maker *k, char *out, size_t n)
{
    k->tiny = below(k, 3) == 0;
    if (k->tiny)
        snprintf(out, n,
                 " calls=%" PRIu64 " served=%" PRIu64 " origins=%d queue=%" PRIu64
                 " inflight=%" PRIu64 " queue_bytes=400 served_bytes=200 call_bytes=1000",
                 2 + below(k, 8), 4 + below(k, 16), ORIGINS, 1 + below(k, 6), 1 + below(k, 4));
    else
        snprintf(out, n, " calls=256 served=%d origins=2048 queue=64 inflight=32",
                 k->hour ? 8192 : 1024);
}

/* " key=name,name" */
static void set_names(char *out, size_t n, const char *key, uint64_t set, uint64_t of)
{
    size_t end = (size_t)snprintf(out, n, " %s", key);
    const char *between = "=";
    for (uint64_t i = 0; i < of; i++) {
        if (!(set >> i & 1))
            continue;
        end += (size_t)snprintf(out + end, n - end, "%s%s", between, names[i]);
        between = ",";
    }
}

static void cluster_make(struct maker *k, const char *tables)
{
    char legacy[64] = "";
    if (chance(k, 15))
        k->legacy = 1ull << any_replica(k);
    if (k->legacy)
        set_names(legacy, sizeof legacy, "legacy", k->legacy, k->replicas_n);
    add(k, "cluster %" PRIu64 " cold seed=%" PRIu64 "%s%s message_max=262144 check_every=%d",
        k->replicas_n, below(k, UINT32_MAX), legacy, tables, k->tiny ? 0 : CHECK_EVERY);
}

static void clients_make(struct maker *k, const char *tables)
{
    for (size_t i = 0; i < CLIENTS; i++) {
        uint64_t via = any_replica(k);
        bool fixed = chance(k, 50) && !(k->legacy >> via & 1);
        add(k, "client %s%s%s%s", clients[i], fixed ? " via=" : "", fixed ? names[via] : "",
            tables);
    }
}

/* ---- the whole ---- */

static uint64_t pause_us(struct maker *k)
{
    if (!k->hour)
        return below(k, chance(k, 90) ? 60 * ZN_MS : 2 * ZN_SECOND);
    return below(k, chance(k, 60) ? 60 * ZN_MS : chance(k, 75) ? 2 * ZN_SECOND : 10 * ZN_SECOND);
}

static void things_make(struct maker *k)
{
    uint64_t rest_us = REST_EVERY_US;
    for (int i = 0; k->hour ? k->at_us < HOUR_US : i < STEPS; i++) {
        one_thing(k, things);
        if (k->liar < k->replicas_n && chance(k, 15))
            lies(k);
        pass(k, pause_us(k));
        if (k->at_us < rest_us)
            continue;
        add(k, "rest");
        k->down = k->still = k->without = 0;
        rest_us += REST_EVERY_US;
    }
    add(k, "rest");
}

struct schedule sim_schedule(uint64_t seed, bool hour)
{
    struct schedule lines = {0};
    struct maker k = {.lines = &lines, .hour = hour};
    char tables[SIM_TEXT_MAX];
    zn_rand_seed(&k.rand, seed);
    k.replicas_n = 3 + below(&k, 7);
    if (seed % MANY_EVERY == 0 && !hour)
        k.replicas_n = 11 + below(&k, 25);
    tables_make(&k, tables, sizeof tables);
    cluster_make(&k, tables);
    network(&k, chance(&k, 20));
    clients_make(&k, tables);
    pass(&k, 50 * ZN_MS);
    /* A number of its own: the other schedules stay as they are. */
    struct zn_rand rand;
    zn_rand_seed(&rand, ~seed);
    k.liar = zn_rand_below(&rand, LIARS_EVERY * k.replicas_n);
    if (k.liar < k.replicas_n && (k.legacy >> k.liar & 1))
        k.liar = k.replicas_n;
    things_make(&k);
    return lines;
}
