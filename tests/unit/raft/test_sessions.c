/* SPDX-License-Identifier: MIT */
/* Client sessions: a retry gets the first result, old results are evicted, and a snapshot has everything. */
#include "unit.h"

#include <string.h>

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
    unsigned char data[4096];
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
