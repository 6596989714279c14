/* SPDX-License-Identifier: MIT */
/* The rules of cluster/founding.h, among three replicas whose disks and messages the test moves. */
#include "unit.h"

#include <string.h>

#include "cluster/founding.h"

enum { ALPHA, BRAVO, CHARLIE, N };

#define FILE_TEXT(shards)                                                                          \
    "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"h:1\"}, {\"name\": \"bravo\", "          \
    "\"address\": "                                                                                \
    "\"h:2\"}, {\"name\": \"charlie\", \"address\": \"h:3\"}], \"logs\": [{\"name\": \"a\", "      \
    "\"shards\": " #shards "}]}"

static zmqnet_peers *file, *other_file;
static struct replica {
    struct zn_replica slots[N];
    struct zn_roster roster;
    struct zn_founding founding;
    bool is_silent, has_slow_disk;
} all[N];

static void start(int i, struct zn_founding_record on_disk, uint64_t storage_id)
{
    static const char *const names[N] = {"alpha", "bravo", "charlie"};
    static uint64_t seed;
    struct replica *r = &all[i];
    memset(r, 0, sizeof *r);
    for (int slot = 0; slot < N; slot++) {
        r->slots[slot].is_listed = r->slots[slot].is_up = true;
        stpcpy(r->slots[slot].name, names[slot]);
    }
    r->roster = (struct zn_roster){.self = i, .n = N, .replicas = r->slots, .file = file};
    r->founding.durable = on_disk;
    r->founding.storage_id = storage_id;
    r->founding.consents = true;
    r->founding.program.version = 1;
    zn_founding_start(&r->founding, &r->roster, false, ++seed);
}

static void start_empty(int i, uint64_t storage_id)
{
    start(i, (struct zn_founding_record){0}, storage_id);
}

static void restart(int i) { start(i, all[i].founding.durable, all[i].founding.storage_id); }

static void run(void)
{
    for (int round = 0; round < 8; round++) {
        for (struct replica *r = all; r < all + N; r++) {
            zn_founding_step(&r->founding, &r->roster);
            if (!r->has_slow_disk)
                r->founding.durable = r->founding.goal;
            for (int to = 0; to < N && !r->is_silent; to++) {
                const struct zn_founding_report report =
                    zn_founding_report_for(&r->founding, &r->roster, to);
                if (to != r->roster.self && !all[to].is_silent)
                    zn_founding_receive(&all[to].founding, &all[to].roster, r->roster.self,
                                        &report);
            }
        }
    }
}

static uint64_t attempt_at(int i) { return all[i].founding.durable.pledge.attempt; }

static int count_founded(void)
{
    int n = 0;
    for (int i = 0; i < N; i++)
        n += all[i].founding.durable.has_heard && attempt_at(i) == attempt_at(BRAVO);
    return n;
}

static int set_up(void **state)
{
    (void)state;
    int rc = zmqnet_peers_parse(FILE_TEXT(4), strlen(FILE_TEXT(4)), &file, NULL, 0, NULL) |
             zmqnet_peers_parse(FILE_TEXT(8), strlen(FILE_TEXT(8)), &other_file, NULL, 0, NULL);
    for (int i = 0; i < N; i++)
        start_empty(i, 100 + (uint64_t)i);
    return rc;
}

static int tear_down(void **state)
{
    (void)state;
    zmqnet_peers_free(&file);
    zmqnet_peers_free(&other_file);
    return 0;
}

#define CASE(name) TEST_WITH(name, set_up, tear_down)

CASE(a_majority_is_not_enough)
{
    all[CHARLIE].is_silent = true;
    run();
    assert_true(count_founded() == 0 && attempt_at(ALPHA) == 0);
    all[CHARLIE].is_silent = false;
    run();
    assert_int_equal(count_founded(), N);
}

CASE(all_need_the_same_file)
{
    all[CHARLIE].roster.file = other_file;
    run();
    assert_true(count_founded() == 0 && attempt_at(BRAVO) == 0);
    const struct zn_obstacle found = zn_founding_obstacle(&all[ALPHA].founding, &all[ALPHA].roster);
    assert_true(found.kind == ZN_OBSTACLE_PEER_OTHER_MEMBERS && found.slot == CHARLIE);
}

CASE(each_pledge_has_to_be_on_a_disk)
{
    all[CHARLIE].has_slow_disk = true;
    run();
    assert_true(count_founded() == 0 && attempt_at(BRAVO) != 0);
    all[CHARLIE].has_slow_disk = false;
    run();
    assert_int_equal(count_founded(), N);
}

CASE(a_founder_that_restarts_begins_another_attempt)
{
    all[CHARLIE].has_slow_disk = true;
    run();
    uint64_t first = attempt_at(BRAVO);
    restart(ALPHA);
    restart(CHARLIE);
    run();
    assert_true(count_founded() == N && attempt_at(BRAVO) != first);
}

CASE(another_data_directory_needs_another_attempt)
{
    all[CHARLIE].has_slow_disk = true;
    run();
    uint64_t first = attempt_at(BRAVO);
    start_empty(BRAVO, 200);
    all[CHARLIE].has_slow_disk = false;
    run();
    assert_true(count_founded() == N && attempt_at(BRAVO) != first);
}

CASE(a_founder_without_its_disk_hears_of_its_own_founding)
{
    run();
    uint64_t first = attempt_at(BRAVO);
    start_empty(ALPHA, 200);
    start_empty(CHARLIE, 201);
    all[BRAVO].is_silent = true;
    run();
    assert_int_equal(attempt_at(ALPHA), 0);
    all[BRAVO].is_silent = false;
    run();
    assert_true(count_founded() == N && attempt_at(ALPHA) == first);
}
