/* SPDX-License-Identifier: MIT */
/* A seed becomes a schedule of calls and faults. */
#include "sim.h"

#include <inttypes.h>
#include <string.h>

#define LINE_BYTES 120
#define add schedule_add

static void add_set(struct schedule *l, const char *verb, uint64_t set)
{
    char line[LINE_BYTES];
    size_t bytes = (size_t)snprintf(line, sizeof line, "%s", verb);
    for (int i = 0; i < SIM_REPLICAS_MAX; i++)
        if (sim_has(set, i))
            bytes += (size_t)snprintf(line + bytes, sizeof line - bytes, " %s", sim_names[i]);
    add(l, "%s", line);
}

/* A majority, or one more. */
static void add_only(struct schedule *l, struct zn_rand *r, int n)
{
    uint64_t set = 0, left = (uint64_t)n / 2 + 1 + zn_rand_below(r, 2);
    for (int i = 0; i < n; i++)
        if (zn_rand_below(r, (uint64_t)(n - i)) < left)
            set |= 1ull << i, left--;
    add_set(l, "only", set);
}

static const char *any(struct zn_rand *r, int n)
{
    return zn_rand_below(r, 3) ? sim_names[zn_rand_below(r, (uint64_t)n)] : "leader";
}

/* The others hear this replica, which hears nobody. */
static void add_deaf(struct schedule *l, struct zn_rand *r, int n, const char *name)
{
    add_only(l, r, n);
    for (int i = 0; i < n; i++)
        if (strcmp(sim_names[i], name) != 0)
            add(l, "join %s %s", name, sim_names[i]);
    add(l, "expect");
}

/* Some replicas crash at the same moment. */
static void add_restart(struct schedule *l, struct zn_rand *r, int n, int some)
{
    int first = (int)zn_rand_below(r, (uint64_t)n);
    for (int i = 0; i < some; i++)
        add(l, "kill %s", sim_names[(first + i) % n]);
    for (int i = 0; i < some; i++)
        add(l, "start %s", sim_names[(first + i) % n]);
}

/* Something is committed by a few, and one of them loses its data directory. */
static void add_loss(struct schedule *l, struct zn_rand *r, int n, const char *name)
{
    if (zn_rand_below(r, 2))
        add(l, "gone leader");
    add_only(l, r, n);
    add(l, zn_rand_below(r, 2) ? "lead" : "write 2");
    if (zn_rand_below(r, 2))
        add(l, "run %dms", (int)zn_rand_below(r, 50));
    add(l, "%s %s", zn_rand_below(r, 3) ? "lose" : "damage", name);
    add(l, "start %s", name);
    add_only(l, r, n);
    for (int i = 0; i < n; i++)
        add(l, "write %s", sim_names[i]);
    add(l, "run %dms", (int)zn_rand_below(r, 200));
}

/* What was promised after the copy was made is lost with the data directory. */
static void add_copy(struct schedule *l, struct zn_rand *r, int n, const char *name)
{
    add(l, "copy %s", name);
    if (zn_rand_below(r, 2))
        add(l, "gone leader");
    add_only(l, r, n);
    add(l, zn_rand_below(r, 2) ? "lead" : "write 2");
    if (zn_rand_below(r, 2))
        add(l, "run %dms", (int)zn_rand_below(r, 200));
    if (zn_rand_below(r, 4) == 0) {
        add(l, "lose %s", name);
        add(l, "start %s", name);
        add(l, "run 500ms");
        add(l, "write 2");
        add(l, "run %dms", (int)zn_rand_below(r, 500));
    }
    bool outage = zn_rand_below(r, 3) == 0;
    if (outage)
        add(l, "run 2s");
    add(l, "restore %s%s", name, outage ? " outage" : "");
    add_only(l, r, n);
    add(l, "gone leader");
    for (int i = 0; i < n; i++)
        add(l, "write %s", sim_names[i]);
    add(l, "run %dms", (int)zn_rand_below(r, 2000));
}

/* A copy has the term and all entries, and lacks only the vote. */
static void add_voteless(struct schedule *l, const char *name)
{
    add(l, "heal");
    add(l, "run 2s"); /* those that know the vote answer in time */
    add(l, "copy %s voteless", name);
    add(l, "restore %s", name);
}

/* The leader is partitioned, and does not know yet that the others elect another one at once. */
static void add_deposed(struct schedule *l, int n)
{
    add(l, "gone leader");
    for (int i = 0; i < n; i++) {
        add(l, "cut %s leader", sim_names[i]);
        add(l, "cut leader %s", sim_names[i]);
    }
}

/* A leader is paused while others write. Then it is the first thing for it to take old answers, or
 * a read. */
static void add_late_read(struct schedule *l, struct zn_rand *r, int n)
{
    add(l, "pause leader 3s");
    add(l, "run 150ms");
    add_deposed(l, n);
    add(l, "write 4");
    add(l, "run 2849ms");
    add(l, zn_rand_below(r, 2) ? "heal" : "write");
    add(l, "reads 20ms");
}

static void add_deposed_read(struct schedule *l, struct zn_rand *r, int n, const char *liar)
{
    if (zn_rand_below(r, 2))
        add(l, "lie %s 20", liar);
    add_deposed(l, n);
    add(l, "write 8");
    add(l, "run %dms", 100 + (int)zn_rand_below(r, 600));
    add(l, "reads 10ms");
    add(l, "heal");
}

/* Leaders follow each other within the time of a lease. The first one may not have reached all
 * others yet. */
static void add_successors(struct schedule *l, struct zn_rand *r, int n)
{
    static const char *const steps[] = {"lead", "transfer", "gone leader", "pause %s 250ms"};
    add(l, "heal");
    add(l, "run 2s");
    if (zn_rand_below(r, 2)) {
        add(l, "line 10");
        add(l, "gone leader");
        add(l, "run 150ms");
    }
    add_deposed(l, n);
    for (int i = 0; i < 5; i++) {
        const char *name = any(r, n);
        add(l, "run %dms", 1 << zn_rand_below(r, 5));
        add(l, steps[zn_rand_below(r, 4)], name);
    }
    add(l, "run 600ms");
}

/* Replicas elect another leader at once, while the last one may have a lease, and perhaps one of
 * them is paused. */
static void add_lease(struct schedule *l, struct zn_rand *r, int n)
{
    add(l, "delay %dms", 1 << zn_rand_below(r, 10));
    add(l, "run %dms", 300 + (int)zn_rand_below(r, 1000));
    add(l, zn_rand_below(r, 4) ? "gone leader" : "transfer");
    add(l, "write %d", 1 + (int)zn_rand_below(r, 20));
    add(l, "run %dms", 1 << zn_rand_below(r, 11));
    if (zn_rand_below(r, 2))
        add(l, "pause %s %dms", sim_names[zn_rand_below(r, (uint64_t)n)],
            200 + (int)zn_rand_below(r, 1500));
    add(l, "reads %dms", 100 + (int)zn_rand_below(r, 2000));
}

/* Candidates of the same term, and a voter that crashes between their messages. */
static void add_race(struct schedule *l, struct zn_rand *r, int n, const char *name)
{
    add(l, "delay %dms", 50 + (int)zn_rand_below(r, 200));
    add(l, "gone leader");
    add(l, "run %dms", 50 + (int)zn_rand_below(r, 500));
    add(l, "kill %s", name);
    add(l, "start %s", name);
    add(l, "run %dms", (int)zn_rand_below(r, 500));
    add_only(l, r, n);
}

/* A leader alone appends entries that are replaced, and then covered by a snapshot, which may be
 * corrupted later. */
static void add_stale(struct schedule *l, struct zn_rand *r, int n, const char *name)
{
    add(l, "only leader");
    for (int i = 0; i < 12; i++)
        add(l, "write leader");
    add_only(l, r, n);
    add(l, "lead");
    add(l, "write %d", 4 + (int)zn_rand_below(r, 8));
    add(l, "run 500ms");
    add_restart(l, r, n, n);
    add(l, "heal");
    add(l, "run 2s");
    add(l, "damage %s", name);
    add(l, "start %s", name);
}

/* One leader after the other, each partitioned soon. */
static void add_contest(struct schedule *l, struct zn_rand *r, int n)
{
    for (int i = 0; i < 5; i++) {
        add(l, "write leader");
        add_only(l, r, n);
        add(l, "lead");
        if (zn_rand_below(r, 2))
            add(l, "run %dus", (int)zn_rand_below(r, 4000));
    }
}

/* The disk of the leader hangs, or a leader has to be elected while disks are slow. */
static void add_failing_disks(struct schedule *l, struct zn_rand *r, int n)
{
    if (zn_rand_below(r, 2)) {
        add(l, "heal");
        add(l, "run 5s"); /* nobody needs a state that only this disk can give */
        add(l, "hang leader");
    } else {
        add_only(l, r, n);
        for (int i = 0; i < n; i++)
            add(l, "disk %s %dms", sim_names[i], (int)zn_rand_below(r, 4000));
        add(l, "gone leader");
    }
    add(l, "expect");
}

/* The log gets other members, and perhaps observers, or a witness. */
static void add_members(struct schedule *l, struct zn_rand *r, int n)
{
    for (int role = 0; role < 1 + (zn_rand_below(r, 4) == 0); role++)
        add_set(l, role ? "observers" : "members", 1 + zn_rand_below(r, (1ull << n) - 1));
    if (zn_rand_below(r, 4) == 0)
        add(l, "witness %s", sim_names[zn_rand_below(r, (uint64_t)n)]);
}

/* One leader after the other begins a change, and is partitioned before it is committed. */
static void add_half_changes(struct schedule *l, struct zn_rand *r, int n)
{
    for (int i = 0; i < 5; i++) {
        add_members(l, r, n);
        add(l, zn_rand_below(r, 2) ? "only leader" : "gone leader");
        add(l, "run %dms", (int)zn_rand_below(r, 40));
        add_only(l, r, n);
        add(l, "lead");
        add(l, "run %dus", 1 << zn_rand_below(r, 17));
    }
}

/* A replica is removed and added again while it is down, and another one has missed the second
 * change. */
static void add_return(struct schedule *l, struct zn_rand *r, int n)
{
    uint64_t away = zn_rand_below(r, (uint64_t)n), all = (1ull << n) - 1;
    add(l, "kill %s", sim_names[away]);
    add_set(l, "members", all & ~(1ull << away));
    add(l, "run 1s");
    add_only(l, r, n);
    add_set(l, "members", all);
    add(l, "run 1s");
    add(l, "heal");
    add(l, "start %s", sim_names[away]);
}

/* More entries than the memory holds, with a disk that hangs; then the leader crashes, or all
 * replicas. */
static void add_backlog(struct schedule *l, struct zn_rand *r, int n, const char *name)
{
    add(l, "hang %s", name);
    add(l, "write %d", 40 + (int)zn_rand_below(r, 30));
    add(l, "run 1s");
    add(l, "cut leader %s", any(r, n));
    add(l, "write 30");
    add(l, "run 800ms");
    zn_rand_below(r, 2) ? add(l, "kill leader") : add_restart(l, r, n, n);
    add(l, "heal");
    add(l, "expect");
}

#define FAULTS 50
#define BETRAYAL 29 /* this fault and the next one */
#define COPY 33     /* this fault and the next one */
#define VOTELESS_COPY 47

static void add_fault(struct schedule *l, struct zn_rand *r, int n, uint64_t which)
{
    const char *a = any(r, n);
    const char *b = sim_names[zn_rand_below(r, (uint64_t)n)];
    switch (which) {
    case 0:
    case 1: add(l, "kill %s", a); break;
    case 2: add(l, "start %s", a); break;
    case 3: add_restart(l, r, n, 1); break;
    case 4: add_restart(l, r, n, n); break;
    case 5: add(l, "disk %s %dms", a, (int)zn_rand_below(r, 400)); break;
    case 6:
    case 7: add(l, "pause %s %dms", a, (int)zn_rand_below(r, 4000)); break;
    case 8:
    case 9: add(l, "cut %s %s", a, b); break;
    case 10: add(l, "join %s %s", a, b); break;
    case 11: add(l, "heal"); break;
    case 12: add(l, "loss %d", (int)zn_rand_below(r, 300000)); break;
    case 13: add(l, "dup %d", (int)zn_rand_below(r, 300000)); break;
    case 14: add(l, "delay %dms", (int)zn_rand_below(r, 200)); break;
    case 15: add(l, "reorder"); break;
    case 16: add(l, "transfer"); break;
    case 17:
    case 18: add_only(l, r, n); break;
    case 19: add_deaf(l, r, n, a); break;
    case 20:
    case 21: add_loss(l, r, n, a); break;
    case 22: add_contest(l, r, n); break;
    case 23: add_late_read(l, r, n); break;
    case 24: add_race(l, r, n, a); break;
    case 25: add_stale(l, r, n, b); break;
    case 26: add(l, "far %dms", (int)zn_rand_below(r, 150)); break;
    case 27: add(l, "lie %s %d", b, 1 + (int)zn_rand_below(r, 100)); break;
    case 31: add(l, "line %d", 100 + (int)zn_rand_below(r, 20000)); break;
    case 28: add_deposed_read(l, r, n, b); break;
    case COPY:
    case COPY + 1: add_copy(l, r, n, b); break;
    case BETRAYAL:
    case BETRAYAL + 1: add(l, "betray %s %d", b, 1 + (int)zn_rand_below(r, 100)); break;
    case 32:
    case 35: add_failing_disks(l, r, n); break;
    case 36:
    case 37:
    case 44: add_lease(l, r, n); break;
    case 45:
    case 46: add_successors(l, r, n); break;
    case 39:
    case 40:
    case 41: add_members(l, r, n); break;
    case 42:
    case 43: add_half_changes(l, r, n); break;
    case VOTELESS_COPY: add_voteless(l, b); break;
    case 48: add_return(l, r, n); break;
    case 49: add_backlog(l, r, n, b); break;
    default: add(l, "gone %s", a);
    }
}

/* Writes without faults, so that every schedule reaches SIM_ACKS_MIN. */
static void add_progress(struct schedule *l)
{
    add(l, "write %d", 2 * SIM_ACKS_MIN);
    add(l, "end");
}

/* Each seed has some kinds of faults and not the others, so that each meets each alone. */
struct schedule log_schedule(uint64_t seed, bool hour)
{
    struct schedule lines = {0}, *l = &lines;
    (void)hour;
    static const int sizes[] = {1, 2, 3, 3, 3, 3, 4, 5, 5, 7};
    struct zn_rand r;
    zn_rand_seed(&r, seed);
    int n = sizes[zn_rand_below(&r, 10)], log = 64 << zn_rand_below(&r, 2);
    uint64_t faults[FAULTS], faults_n = 1 + zn_rand_below(&r, 6);
    bool may_betray = false; /* then the rules are off, so progress must come first */
    for (uint64_t i = 0; i < faults_n; i++) {
        faults[i] = zn_rand_below(&r, FAULTS);
        may_betray |= faults[i] == BETRAYAL || faults[i] == BETRAYAL + 1;
        /* A stale copy that knows no members cannot be detected, so it counts as a betrayal. */
        may_betray |= faults[i] == COPY || faults[i] == COPY + 1 || faults[i] == VOTELESS_COPY;
    }
    int members = zn_rand_below(&r, 4) ? n : 1 + (int)zn_rand_below(&r, (uint64_t)n);
    add(l,
        "cluster %d seed=%" PRIu64 " log=%d message=%d bytes=%d answers=%d on_disk=%d old=%d "
        "leases=%d members=%d witness=%d shared=%d memory=%d save_hangs=%d replay=%d",
        n, seed, log, 1 << zn_rand_below(&r, 4), 64 << zn_rand_below(&r, 4),
        4 << zn_rand_below(&r, 5), zn_rand_below(&r, 4) == 0, (int)zn_rand_below(&r, 200),
        (int)(seed % 2), members, members > 1 && seed % 8 < 2, seed % 5 == 0, seed % 3 ? 0 : 32 * n,
        seed % 7 == 0, seed % 11 < 4);
    if (may_betray)
        add_progress(l);
    for (int steps = 5 + (int)zn_rand_below(&r, 25); steps > 0; steps--) {
        const char *name = any(&r, n);
        switch (zn_rand_below(&r, 8)) {
        case 0: add(l, "write %d", 1 + (int)zn_rand_below(&r, 24)); break;
        case 1: add(l, "write %s", name); break;
        case 2: add(l, "read %s", name); break;
        case 3: add(l, "lead"); break;
        default: add_fault(l, &r, n, faults[zn_rand_below(&r, faults_n)]);
        }
        if (zn_rand_below(&r, 2))
            add(l, "run %" PRIu64 "us", 1 + zn_rand_below(&r, 1u << (4 + zn_rand_below(&r, 18))));
    }
    add(l, "end");
    add_progress(l);
    return lines;
}
