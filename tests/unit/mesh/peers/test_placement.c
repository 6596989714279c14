/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "base/limits.h"
#include "mesh/peers/placement.h"

#define SHARDS 256

/* The replicas r<first> to r<end - 1>, in so many zones; 0: in none. */
static zmqnet_peers *file_of(int first, int end, int zones)
{
    char text[4096];
    char *at = stpcpy(text, "{\"logs\": [{\"name\": \"users\", \"shards\": 256}], \"replicas\": [");
    for (int i = first; i < end; i++) {
        at += snprintf(at, 80, "{\"name\": \"r%d\", \"address\": \"h:%d\"", i, i + 1);
        if (zones > 0)
            at += snprintf(at, 20, ", \"zone\": \"z%d\"", i % zones);
        at = stpcpy(at, i + 1 < end ? "}," : "}]}");
    }
    zmqnet_peers *file;
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &file, NULL, 0, NULL), 0);
    return file;
}

static struct zn_bitmap shards_at(const zmqnet_peers *file, int replica)
{
    char name[16];
    snprintf(name, sizeof name, "r%d", replica);
    return zn_placement_shards_at(file, "users", name);
}

/* Whoever changes these has moved the data of every sharded log. */
TEST(the_hash_is_that_of_the_wire_format)
{
    assert_int_equal(zmqnet_shard_of("ada", 3, 256), 29);
    assert_int_equal(zmqnet_shard_of(NULL, 0, 256), 155);
}

TEST(only_what_we_would_write_is_the_name_of_a_shard)
{
    static const char *const others[] = {
        "users",        ".0-of-1",      "a.1-of-1",  "a.01-of-2", "a.1-of-02", "a.+1-of-2",
        "a.1-of-2x",    "a.0-of-1025",  "a.-of-2",   "a.0-of-",   "a.00-of-2", "a.0-of-0",
        "a.0-of-10000", "a.10000-of-2", "a. 1-of-2", "a.1of2",
    };
    struct zn_shard_name shard;
    for (size_t i = 0; i < sizeof others / sizeof *others; i++)
        assert_false(zn_shard_name_parse(others[i], &shard));
    assert_true(zn_shard_name_parse("a.b.1023-of-1024", &shard));
    assert_string_equal(shard.log, "a.b");
    assert_true(shard.number == 1023 && shard.count == 1024);
}

TEST(a_machine_that_comes_only_takes_its_share)
{
    for (int n = 3; n < 24; n++) {
        zmqnet_peers *before = file_of(0, n, 0);
        zmqnet_peers *after = file_of(0, n + 1, 0);
        for (int i = 0; i < n; i++) {
            const struct zn_bitmap had = shards_at(before, i), has = shards_at(after, i);
            const struct zn_bitmap gained = zn_bitmap_minus(&has, &had);
            assert_true(zn_bitmap_is_empty(&gained));
        }
        const struct zn_bitmap taken = shards_at(after, n);
        unsigned share = 3 * SHARDS / (unsigned)(n + 1);
        assert_in_range(zn_bitmap_count(&taken), share / 2, share * 3 / 2);
        zmqnet_peers_free(&before);
        zmqnet_peers_free(&after);
    }
}

TEST(members_are_in_as_many_zones_as_there_are)
{
    for (int zones = 2; zones <= 4; zones++) {
        zmqnet_peers *file = file_of(0, 12, zones);
        for (uint32_t number = 0; number < SHARDS; number++) {
            char name[ZN_NAME_MAX + 1];
            unsigned used = 0;
            zn_shard_name_write(name, "users", number, SHARDS);
            const struct zn_placement placement = zn_placement_of(file, name);
            assert_int_equal(placement.n, 3);
            for (int i = 0; i < placement.n; i++)
                used |= 1u << placement.replicas[i] % zones;
            assert_int_equal(__builtin_popcount(used), zones < 3 ? zones : 3);
        }
        zmqnet_peers_free(&file);
    }
}

TEST(a_shard_of_another_count_is_placed_nowhere)
{
    zmqnet_peers *file = file_of(0, 3, 0);
    assert_int_equal(zmqnet_peers_role(file, "users.0-of-256", "r0"), ZMQNET_ROLE_MEMBER);
    assert_int_equal(zmqnet_peers_role(file, "users.0-of-128", "r0"), ZMQNET_ROLE_NONE);
    assert_int_equal(zmqnet_peers_role(file, "users", "r0"), ZMQNET_ROLE_NONE);
    zmqnet_peers_free(&file);
}
