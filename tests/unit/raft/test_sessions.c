/* SPDX-License-Identifier: MIT */
/* Client sessions: a retry gets the first result, old results are evicted, and a snapshot has everything. */
#include "unit.h"

#include <string.h>

#include "allocs.h"
#include "base/limits.h"
#include "base/rand.h"
#include "raft/sessions.h"

#define ANSWERS_MAX 4
#define REPLY_BYTES_MAX 100

/* The seeds of two tables differ, and their results do not. */
static struct zn_sessions *make(void)
{
    static uint64_t seed;
    struct zn_sessions *c = NULL;
    assert_int_equal(zn_sessions_open(&c, ANSWERS_MAX, REPLY_BYTES_MAX, ++seed), 0);
    return c;
}

static void add(struct zn_sessions *c, uint64_t origin, uint64_t seq, uint64_t index,
                const char *reply)
{
    struct zn_session_result a = {
        .index = index, .code = 7, .reply = reply, .bytes = (uint32_t)strlen(reply)};
    assert_int_equal(zn_sessions_add(c, (struct zmqnet_id){origin, seq}, &a), 0);
}

static enum zn_session_verdict find(struct zn_sessions *c, uint64_t origin, uint64_t seq,
                                    uint64_t since)
{
    struct zn_session_result a;
    return zn_sessions_find(c, (struct zmqnet_id){origin, seq}, since, &a);
}

TEST(retry_gets_the_same_result)
{
    struct zn_sessions *c = make();
    struct zn_session_result a;
    assert_int_equal(find(c, 1, 5, 1), ZN_SESSION_NEW);
    add(c, 1, 5, 10, "ok");
    assert_int_equal(zn_sessions_find(c, (struct zmqnet_id){1, 5}, 1, &a), ZN_SESSION_APPLIED);
    assert_int_equal(a.index, 10);
    assert_int_equal(a.code, 7);
    assert_int_equal(a.bytes, 2);
    assert_memory_equal(a.reply, "ok", 2);
    zn_sessions_close(&c);
}

TEST(retry_without_result_is_not_applied)
{
    struct zn_sessions *c = make();
    for (uint64_t seq = 1; seq <= ANSWERS_MAX + 1; seq++)
        add(c, 1, seq, 10 + seq, "");
    assert_int_equal(find(c, 1, 1, 1), ZN_SESSION_EXPIRED);
    assert_int_equal(find(c, 1, 2, 1), ZN_SESSION_APPLIED);
    assert_int_equal(find(c, 1, 9, 1), ZN_SESSION_NEW);
    zn_sessions_close(&c);
}

TEST(long_replies_evict_too)
{
    struct zn_sessions *c = make();
    char reply[REPLY_BYTES_MAX];
    memset(reply, 'x', sizeof reply);
    reply[sizeof reply - 1] = '\0';
    add(c, 1, 1, 10, "short");
    add(c, 2, 1, 11, reply);
    assert_int_equal(find(c, 1, 1, 1), ZN_SESSION_EXPIRED);
    assert_int_equal(find(c, 2, 1, 1), ZN_SESSION_APPLIED);
    zn_sessions_close(&c);
}

/* Another replica may know the replies, and has to apply the same. */
TEST(lost_replies_change_nothing_else)
{
    struct zn_sessions *c = make(), *other = make();
    for (uint64_t seq = 2; seq <= 2 * ANSWERS_MAX; seq += 2) {
        const struct zn_session_result lost = {.index = 10 + seq, .is_lost = true};
        assert_int_equal(zn_sessions_add(c, (struct zmqnet_id){1, seq}, &lost), 0);
        add(other, 1, seq, 10 + seq, "thirty bytes and some more of them");
    }
    for (uint64_t seq = 1; seq <= 2 * ANSWERS_MAX + 1; seq++) {
        bool is_new = find(c, 1, seq, 1) == ZN_SESSION_NEW;
        assert_int_equal(is_new, seq % 2 == 1);
        assert_int_equal(is_new, find(other, 1, seq, 1) == ZN_SESSION_NEW);
    }
    zn_sessions_close(&c);
    zn_sessions_close(&other);
}

/* Session 1 is evicted. A call that began before that may be a retry, a later one is new. */
TEST(evicted_session_is_told_from_a_new_one)
{
    struct zn_sessions *c = make();
    for (uint64_t origin = 1; origin <= ANSWERS_MAX + 1; origin++)
        add(c, origin, 1, 10 + origin, "");
    assert_int_equal(find(c, 1, 1, 5), ZN_SESSION_EXPIRED);
    assert_int_equal(find(c, 1, 2, 12), ZN_SESSION_NEW);
    add(c, 1, 2, 20, "");
    assert_int_equal(find(c, 1, 1, 5), ZN_SESSION_EXPIRED);
    zn_sessions_close(&c);
}

struct file {
    unsigned char data[32768];
    size_t n, at;
};

static int write_file(const void *data, size_t bytes, void *arg)
{
    struct file *f = arg;
    memcpy(f->data + f->n, data, bytes);
    f->n += bytes;
    return 0;
}

static int read_file(void *data, size_t bytes, void *arg)
{
    struct file *f = arg;
    if (bytes > f->n - f->at)
        return ZMQNET_ESYSTEM;
    memcpy(data, f->data + f->at, bytes);
    f->at += bytes;
    return 0;
}

TEST(snapshot_has_everything)
{
    struct zn_sessions *c = make(), *copy = make();
    struct file f = {.n = 0}, again = {.n = 0};
    for (uint64_t i = 1; i <= 3 * ANSWERS_MAX; i++)
        add(c, 1 + i % 6, i, 10 + i, i % 2 ? "reply" : "one of thirty-seven bytes, and so lost");
    add(copy, 77, 1, 1, "is replaced");
    assert_int_equal(zn_sessions_save(c, write_file, &f), 0);
    assert_int_equal(zn_sessions_load(copy, read_file, &f), 0);
    assert_int_equal(zn_sessions_save(copy, write_file, &again), 0);
    assert_int_equal(f.n, again.n);
    assert_memory_equal(f.data, again.data, f.n);
    zn_sessions_close(&c);
    zn_sessions_close(&copy);
}

/* A snapshot that ends too early, at any byte, leaves an empty table. */
TEST(short_snapshot_is_refused)
{
    struct zn_sessions *c = make();
    struct file f = {.n = 0};
    add(c, 1, 1, 10, "reply");
    assert_int_equal(zn_sessions_save(c, write_file, &f), 0);
    for (size_t all = f.n--; f.n < all; f.n--) {
        f.at = 0;
        assert_int_equal(zn_sessions_load(c, read_file, &f), ZMQNET_ESYSTEM);
        assert_int_equal(find(c, 1, 1, 1), ZN_SESSION_NEW);
    }
    zn_sessions_close(&c);
}

/* The first session has a result, and is said to have been idle longest. */
TEST(snapshot_in_a_false_order_does_no_harm)
{
    const uint64_t numbers[] = {ANSWERS_MAX, 1, 0, /* head */
                                1,           0, 0, 1, 2, 0, 0, 2,
                                3,           0, 0, 3, 4, 0, 0, 4, /* sessions */
                                1,           1, 9, 0, 0};         /* an answer */
    struct zn_sessions *c = make();
    struct file f = {.n = 0};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++, f.n += 8)
        f.data[f.n] = (unsigned char)numbers[i];
    assert_int_equal(zn_sessions_load(c, read_file, &f), 0);
    for (uint64_t origin = 5; origin < 15; origin++)
        add(c, origin, 1, 10 + origin, "");
    assert_int_equal(find(c, 14, 1, 1), ZN_SESSION_APPLIED);
    zn_sessions_close(&c);
}

/* ---- a full table ---- */

#define FULL 64
#define FULL_BYTES 4000
#define FLOOD (10 * FULL)

enum { BUSY = 1, QUIET, OTHERS };

static struct zn_sessions *table;
static uint64_t last_index;
static uint32_t reply_bytes;

static int with_table(void **state)
{
    (void)state;
    last_index = 0;
    reply_bytes = 8;
    return zn_sessions_open(&table, FULL, FULL_BYTES, 1);
}

/* The bytes run out before the results do. */
static int with_long_replies(void **state)
{
    int rc = with_table(state);
    reply_bytes = FULL_BYTES / 40;
    return rc;
}

static int close_table(void **state)
{
    (void)state;
    zn_sessions_close(&table);
    return 0;
}

#define CASE(name)                                                                                 \
    static void name(void);                                                                        \
    TEST_WITH(name##_by_count, with_table, close_table) { name(); }                                \
    TEST_WITH(name##_by_bytes, with_long_replies, close_table) { name(); }                         \
    static void name(void)

/* The command confirms all from `first` up to its predecessor; 0: nothing. */
static void apply(uint64_t origin, uint64_t seq, uint64_t first)
{
    static const char reply[2 * FULL_BYTES];
    assert_int_equal(find(table, origin, seq, last_index), ZN_SESSION_NEW);
    const struct zn_session_result result = {
        .index = ++last_index, .reply = reply, .bytes = reply_bytes};
    assert_int_equal(zn_sessions_add(table, (struct zmqnet_id){origin, seq}, &result), 0);
    assert_int_equal(zn_sessions_confirm(table, origin, (struct zn_range){first, seq - 1}), 0);
}

static void apply_all(uint64_t origin, uint64_t first, uint64_t last, bool confirms)
{
    for (uint64_t seq = first; seq <= last; seq++)
        apply(origin, seq, confirms ? first : 0);
}

static void assert_all(uint64_t origin, uint64_t first, uint64_t last,
                       enum zn_session_verdict verdict)
{
    for (uint64_t seq = first; seq <= last; seq++)
        assert_int_equal(find(table, origin, seq, 1), verdict);
}

CASE(confirmed_results_go_first)
{
    apply_all(QUIET, 1, 28, false);
    apply_all(BUSY, 1, FLOOD, true);
    assert_all(QUIET, 1, 28, ZN_SESSION_APPLIED);
    assert_all(BUSY, 1, FLOOD - FULL, ZN_SESSION_EXPIRED);
}

CASE(then_the_session_that_holds_most)
{
    apply_all(QUIET, 1, 9, false);
    apply(OTHERS, 1, 0);
    apply_all(BUSY, 1, FLOOD, false);
    assert_all(QUIET, 1, 9, ZN_SESSION_APPLIED);
    assert_all(OTHERS, 1, 1, ZN_SESSION_APPLIED);
    assert_all(BUSY, 1, FLOOD - FULL, ZN_SESSION_EXPIRED);
}

/* The outcomes of 11 and 12 are unknown, and only the first was applied. */
CASE(a_gap_outlasts_its_own_session)
{
    apply_all(BUSY, 1, 11, true);
    apply_all(BUSY, 13, FLOOD, true);
    assert_all(BUSY, 1, 10, ZN_SESSION_EXPIRED);
    assert_all(BUSY, 11, 11, ZN_SESSION_APPLIED);
    apply(BUSY, 12, 0);
    assert_all(BUSY, 12, 12, ZN_SESSION_APPLIED); /* its first try, after the retry */
}

CASE(results_outlast_the_ranges_around_them)
{
    for (uint64_t gap = 1; gap <= 2 * ZN_RANGES_MAX; gap++)
        apply_all(BUSY, (gap - 1) * FULL + 1, gap * FULL, true);
    for (uint64_t gap = 1; gap <= 2 * ZN_RANGES_MAX; gap++)
        assert_all(BUSY, gap * FULL, gap * FULL, ZN_SESSION_APPLIED);
    assert_all(BUSY, 1, FULL - 1, ZN_SESSION_EXPIRED);
}

/* After a failover, many of a client's open appends have not reached the log. */
CASE(more_gaps_than_ranges_outlast_the_flood_of_another)
{
    enum { GAPS = ZN_RANGES_MAX + 3 };
    for (uint64_t gap = 1; gap <= GAPS; gap++) {
        apply_all(QUIET, 3 * gap - 2, 3 * gap - 1, true);
        apply_all(BUSY, (gap - 1) * FLOOD + 1, gap * FLOOD, true);
    }
    for (uint64_t gap = 1; gap <= GAPS; gap++)
        assert_all(QUIET, 3 * gap, 3 * gap, ZN_SESSION_NEW);
}

/* Each has left one result, so a client with two open appends would be the one that holds most. */
CASE(clients_that_have_gone_crowd_nobody_out)
{
    for (uint64_t i = 0; i < FLOOD; i++)
        apply(OTHERS + i, 1, 0);
    apply_all(BUSY, 1, 20, false);
    for (uint64_t seq = 21; seq < FLOOD; seq++) {
        assert_all(BUSY, seq - 20, seq - 1, ZN_SESSION_APPLIED);
        apply(BUSY, seq, 0);
    }
}

TEST_WITH(a_reply_is_dropped_as_soon_as_it_is_confirmed, with_long_replies, close_table)
{
    const uint64_t late[] = {4, 2, 6, 1, 3, 5};
    apply_all(QUIET, 1, 3, false);
    for (size_t i = 0; i < sizeof late / sizeof *late; i++)
        apply(BUSY, late[i], 0);
    apply(BUSY, 7, 5);
    assert_all(BUSY, 1, 4, ZN_SESSION_APPLIED);
    assert_all(BUSY, 5, 6, ZN_SESSION_EXPIRED);
    assert_int_equal(zn_sessions_confirm(table, BUSY, (struct zn_range){2, 7}), 0);
    assert_all(BUSY, 1, 1, ZN_SESSION_APPLIED);
    assert_all(BUSY, 2, 6, ZN_SESSION_EXPIRED);
    assert_all(BUSY, 7, 7, ZN_SESSION_APPLIED); /* the newest reply has yet to be sent */
    assert_all(QUIET, 1, 3, ZN_SESSION_APPLIED);
}

TEST_WITH(one_reply_may_be_longer_than_the_limit, with_table, close_table)
{
    apply(QUIET, 1, 0);
    reply_bytes = 2 * FULL_BYTES;
    apply_all(BUSY, 1, 2, false);
    reply_bytes = FULL_BYTES / 4;
    apply_all(OTHERS, 1, 8, false);
    assert_all(QUIET, 1, 1, ZN_SESSION_APPLIED);
    assert_all(BUSY, 1, 1, ZN_SESSION_EXPIRED);
    assert_all(BUSY, 2, 2, ZN_SESSION_APPLIED);
}

/* A restore copies the table of the backup, so a shard that zmqnet 0.4.0 restored from an earlier
 * format can have a snapshot whose table exceeds the limits of the shard. */
TEST_WITH(a_smaller_table_loads_the_newest_results, with_long_replies, close_table)
{
    static struct file f;
    struct zn_sessions *small = make();
    enum { CLIENTS = 3 * ANSWERS_MAX };
    for (uint64_t origin = 1; origin <= CLIENTS; origin++)
        apply_all(origin, 1, 2, origin % 2);
    assert_int_equal(zn_sessions_save(table, write_file, &f), 0);
    assert_int_equal(zn_sessions_load(small, read_file, &f), 0);
    assert_int_equal(f.at, f.n);
    for (uint64_t origin = 1; origin < CLIENTS; origin++)
        for (uint64_t seq = 1; seq <= 2; seq++)
            assert_int_equal(find(small, origin, seq, 1), ZN_SESSION_EXPIRED);
    assert_int_equal(find(small, CLIENTS, 2, 1), ZN_SESSION_APPLIED);
    assert_int_equal(find(small, 1, 3, last_index), ZN_SESSION_NEW);
    zn_sessions_close(&small);
}

TEST_WITH(short_replies_need_no_allocation, with_table, close_table)
{
    apply_all(BUSY, 1, FLOOD, true); /* the table grows */
    size_t before = allocs_calls();
    apply_all(BUSY, FLOOD + 1, 2 * FLOOD, true);
    assert_int_equal(allocs_calls(), before);
}

static void reload(struct zn_sessions *sessions)
{
    static struct file f;
    f.n = f.at = 0;
    assert_int_equal(zn_sessions_save(sessions, write_file, &f), 0);
    assert_int_equal(zn_sessions_load(sessions, read_file, &f), 0);
}

/* Commands come in any order, repeat, and confirm anything. A second replica, which knows no
 * replies and keeps loading snapshots, has to apply the same ones. */
static void run_at_random(uint64_t seed)
{
    enum { ORIGINS = 100, SEQS = 400 };
    static struct {
        uint64_t since, index;
    } calls[ORIGINS][SEQS];
    struct zn_sessions *replicas[2];
    struct zn_rand rand;
    memset(calls, 0, sizeof calls);
    zn_rand_seed(&rand, seed);
    uint32_t capacity = 1 + (uint32_t)zn_rand_below(&rand, FULL);
    for (uint64_t i = 0; i < 2; i++)
        assert_int_equal(zn_sessions_open(&replicas[i], capacity, 800, seed + i), 0);
    for (uint64_t index = 2; index < 4 * SEQS; index++) {
        uint64_t origin = zn_rand_below(&rand, index % 4 < seed % 5 ? ORIGINS : 2);
        uint64_t seq = index / 5 + zn_rand_below(&rand, 40);
        if (index % 7 == 0)
            seq = zn_rand_below(&rand, (uint32_t)seq);
        if (calls[origin][seq].since == 0)
            calls[origin][seq].since = index - 1;
        uint64_t since = calls[origin][seq].since;
        const struct zmqnet_id id = {1 + origin, seq};
        struct zn_session_result found;
        enum zn_session_verdict verdict = zn_sessions_find(replicas[0], id, since, &found);
        assert_int_equal(verdict == ZN_SESSION_NEW,
                         find(replicas[1], id.origin, seq, since) == ZN_SESSION_NEW);
        if (verdict == ZN_SESSION_APPLIED) {
            assert_int_equal(found.index, calls[origin][seq].index);
            assert_memory_equal(found.reply, &found.index, sizeof found.index);
        }
        if (verdict != ZN_SESSION_NEW)
            continue;
        assert_int_equal(calls[origin][seq].index, 0);
        calls[origin][seq].index = index;

        const uint64_t reply[5] = {index};
        const struct zn_session_result results[] = {
            {.index = index, .reply = reply, .bytes = 8 + (uint32_t)zn_rand_below(&rand, 33)},
            {.index = index, .is_lost = true},
        };
        struct zn_range confirmed = {.first = index / 5 + zn_rand_below(&rand, 40)};
        confirmed.last = confirmed.first + zn_rand_below(&rand, 1u << seed % 7);
        for (int i = 0; i < 2; i++) {
            assert_int_equal(zn_sessions_add(replicas[i], id, &results[i]), 0);
            assert_int_equal(zn_sessions_confirm(replicas[i], id.origin, confirmed), 0);
        }
        if (index % 16 == 0)
            reload(replicas[1]);
    }
    zn_sessions_close(&replicas[0]);
    zn_sessions_close(&replicas[1]);
}

TEST(nothing_is_applied_twice_and_replicas_agree)
{
    for (uint64_t seed = 0; seed < 200; seed++)
        run_at_random(seed);
}

TEST(forged_ranges_are_refused)
{
    struct zn_sessions *c = make();
    struct file sound = {.n = 0};
    add(c, 1, 5, 10, "");
    assert_int_equal(zn_sessions_confirm(c, 1, (struct zn_range){1, 4}), 0);
    assert_int_equal(zn_sessions_save(c, write_file, &sound), 0);
    const size_t offsets[] = {4, sound.n - 32, sound.n - 24}; /* their number, origin, first */
    for (size_t i = 0; i < 3; i++) {
        struct file f = sound;
        f.data[offsets[i]] = 99;
        assert_int_equal(zn_sessions_load(c, read_file, &f), ZMQNET_EINVAL);
    }
    zn_sessions_close(&c);
}
