/* SPDX-License-Identifier: MIT */
/* What the peers file of a managed cluster adds, and the addresses that its machines exchange. */
#include "unit.h"

#include "base/host_port.h"
#include "mesh/peers/json.h"
#include "mesh/peers/peers.h"

/* ---- addresses ---- */

TEST(an_address_needs_a_reachable_host_and_a_port)
{
    static const struct {
        const char *text;
        /* What is written back without a default port, and with the default 9. NULL: invalid. */
        const char *strict, *with_default;
    } rows[] = {
        {"alpha:1", "alpha:1", "alpha:1"},
        {"10.0.0.1:65535", "10.0.0.1:65535", "10.0.0.1:65535"},
        {"[::1]:2", "[::1]:2", "[::1]:2"},
        {"[fe80::1%eth0]:2", "[fe80::1%eth0]:2", "[fe80::1%eth0]:2"},
        {"[alpha]:007", "alpha:7", "alpha:7"},
        {"alpha", NULL, "alpha:9"},
        {"10.0.0.1", NULL, "10.0.0.1:9"},
        {"[::1]", NULL, "[::1]:9"},
        {"::1", NULL, "[::1]:9"},
        {"fd00::1:2", NULL, "[fd00::1:2]:9"},
    };
    static const char *const invalid[] = {
        "",        ":",      ":1",    "alpha:",    "alpha:0",   "alpha:65536", "alpha:-1",
        "alpha:x", "a b:1",  "a/b",   "a%b:1",     "0.0.0.0",   "0.0.0.0:1",   "::",
        "[::]",    "[::]:1", "[",     "[]",        "[]:1",      "[::1",        "::1]",
        "[::1]:",  "[::1]2", "1.2.3", "1.2.3.256", "tcp://a:1", "alpha:1 ",    "[::1]:1:2",
    };
    struct zn_host_port address;
    char text[ZN_ENDPOINT_MAX + 1];
    for (uint16_t port = 0; port <= 9; port += 9) {
        for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
            const char *wanted = port ? rows[i].with_default : rows[i].strict;
            assert_int_equal(zn_host_port_parse(rows[i].text, port, &address), wanted != NULL);
            if (!wanted)
                continue;
            zn_host_port_write(&address, text);
            assert_string_equal(text, wanted);
        }
        for (size_t i = 0; i < sizeof invalid / sizeof *invalid; i++)
            if (zn_host_port_parse(invalid[i], port, &address))
                fail_msg("\"%s\" is accepted with the default port %d", invalid[i], port);
    }
}

TEST(the_longest_host_is_accepted_and_written_in_full)
{
    struct zn_host_port address;
    char text[2 * ZN_HOST_MAX], written[ZN_ENDPOINT_MAX + 1];
    for (int bytes = ZN_HOST_MAX; bytes <= ZN_HOST_MAX + 1; bytes++) {
        snprintf(text, sizeof text, "h%0*d", bytes - 1, 0);
        assert_int_equal(zn_host_port_parse(text, 9, &address), bytes == ZN_HOST_MAX);
        snprintf(text, sizeof text, "[f:%0*d]:65535", bytes - 2, 0);
        assert_int_equal(zn_host_port_parse(text, 0, &address), bytes == ZN_HOST_MAX);
        zn_host_port_write(&address, written);
        assert_true(bytes > ZN_HOST_MAX || strcmp(written, text) == 0);
    }
}

/* ---- lineages ---- */

TEST(a_lineage_survives_a_round_trip)
{
    struct zn_lineage lineage = {0}, back;
    for (size_t n = 0; n <= ZN_EPOCHS_MAX; n++) {
        json_t *json = zn_lineage_to_json(&lineage);
        assert_true(zn_lineage_from_json(json, &back));
        assert_memory_equal(&back, &lineage, sizeof back);
        json_decref(json);
        lineage.cluster_id = UINT64_MAX;
        lineage.version = ZN_DOCUMENT_VERSION_MAX;
        if (n < ZN_EPOCHS_MAX)
            lineage.epochs[lineage.epochs_n++] = UINT64_MAX - n;
    }
}

TEST(machines_without_a_cluster_are_unrelated)
{
    const struct zn_lineage none = {0}, some = {1, {1}, 1, 1};
    assert_int_equal(zn_lineage_compare(&none, &none), ZN_KIN_UNRELATED);
    assert_int_equal(zn_lineage_compare(&some, &none), ZN_KIN_UNRELATED);
    assert_int_equal(zn_lineage_compare(&none, &some), ZN_KIN_UNRELATED);
}

/* ---- the file ---- */

#define ID "00000000000000ab"

enum { ALPHA_KEY = 1, BRAVO_KEY, INVITED_KEY, RETIRED_KEY, UNKNOWN_KEY };

static const uint8_t *key(size_t number)
{
    static uint8_t bytes[ZN_KEY_BYTES];
    memcpy(bytes, &number, sizeof number);
    return bytes;
}

static json_t *replica(const char *name, const char *address, size_t key_number)
{
    return json_pack("{ss ss so}", "name", name, "address", address, "key",
                     zn_json_key(key(key_number)));
}

static json_t *sample(const char *bravo_address)
{
    return json_pack("{s[oo] s{ss s[s] si s[s] s[o] s[o] ss}}", "replicas",
                     replica("alpha", "a:1", ALPHA_KEY), replica("bravo", bravo_address, BRAVO_KEY),
                     ZN_MANAGED_MEMBER, "id", ID, "epochs", ID, "version", 7, "joining", "bravo",
                     "invited", zn_json_key(key(INVITED_KEY)), "retired",
                     zn_json_key(key(RETIRED_KEY)), "machine", "alpha");
}

/* Returns the sample with another value for one member of the cluster. */
static json_t *sample_with(const char *member, const char *value)
{
    json_t *root = sample("b:1"), *parsed = json_loads(value, JSON_DECODE_ANY, NULL);
    assert_int_equal(json_object_set_new(json_object_get(root, ZN_MANAGED_MEMBER), member, parsed),
                     0);
    return root;
}

static struct zmqnet_diag diag;

/* Takes over `root`. Returns NULL if the file is refused. */
static zmqnet_peers *parse(json_t *root)
{
    zmqnet_peers *peers;
    size_t diags_n;
    char *text = zn_json_to_text(root);
    int rc = zmqnet_peers_parse(text, strlen(text), &peers, &diag, 1, &diags_n);
    assert_int_equal(rc, peers ? 0 : ZMQNET_ECONFIG);
    assert_int_equal(diags_n, peers ? 0 : 1);
    free(text);
    return peers;
}

static void assert_damaged(json_t *root)
{
    assert_null(parse(root));
    assert_string_equal(diag.text, "zmqnet_cluster: damaged. Use the file as the cluster wrote it");
}

TEST(a_managed_file_names_its_lineage_its_machine_and_the_joiners)
{
    zmqnet_peers *peers = parse(sample("b:1"));
    const struct zn_lineage wanted = {0xab, {0xab}, 1, 7};
    assert_true(peers->managed.is_on);
    assert_memory_equal(&peers->managed.lineage, &wanted, sizeof wanted);
    assert_string_equal(peers->managed.machine, "alpha");
    assert_string_equal(peers->managed.path, "");
    assert_true(!peers->replicas[0].is_joining && peers->replicas[1].is_joining);
    assert_int_equal(peers->joining_n, 1);
    zmqnet_peers_free(&peers);
}

TEST(a_guest_has_its_own_proof_and_no_rights)
{
    zmqnet_peers *peers = parse(sample("b:1"));
    struct zn_principal invited, retired, who;
    assert_true(zn_peers_owner(peers, key(INVITED_KEY), &invited));
    assert_true(zn_peers_owner(peers, key(RETIRED_KEY), &retired));
    assert_true(invited.proof == ZN_PROOF_INVITED && invited.may == ZMQNET_RIGHT_NONE);
    assert_true(retired.proof == ZN_PROOF_RETIRED && retired.may == ZMQNET_RIGHT_NONE);
    assert_int_not_equal(invited.owner, retired.owner);
    assert_true(zn_peers_owner(peers, key(BRAVO_KEY), &who) && who.proof == ZN_PROOF_REPLICA);
    assert_false(zn_peers_owner(peers, key(UNKNOWN_KEY), &who));
    assert_false(zn_peers_owner(peers, NULL, &who));
    zmqnet_peers_free(&peers);
}

TEST(an_invalid_member_of_the_cluster_is_refused)
{
    static const char *const rows[][2] = {
        {"id", "\"ab\""},           {"id", "171"},         {"id", "\"0000000000000000\""},
        {"epochs", "[]"},           {"epochs", "[171]"},   {"version", "-1"},
        {"version", "\"7\""},       {"joining", "[1]"},    {"version", "4503599627370497"},
        {"joining", "[\"delta\"]"}, {"machine", "1"},      {"machine", "\"a b\""},
        {"invited", "[\"short\"]"}, {"retired", "[null]"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        assert_damaged(sample_with(rows[i][0], rows[i][1]));
    json_t *root = sample("b:1");
    json_object_set_new(root, ZN_MANAGED_MEMBER, json_true());
    assert_damaged(root);
}

/* Such a file would admit connections without a key, and nothing would check who can change it. */
TEST(a_managed_file_cannot_be_moving_to_keys)
{
    json_t *root = sample("b:1");
    json_object_set_new(root, "security", json_string("moving"));
    assert_damaged(root);
}

TEST(the_lists_of_a_cluster_are_limited)
{
    static const char *const lists[] = {"epochs", "invited", "retired"};
    static const size_t limits[] = {ZN_EPOCHS_MAX, ZN_INVITATIONS_MAX, ZN_RETIRED_KEYS_MAX};
    json_t *full = sample("b:1");
    for (size_t i = 0; i < 3; i++) {
        json_t *list = json_object_get(json_object_get(full, ZN_MANAGED_MEMBER), lists[i]);
        while (json_array_size(list) <= limits[i])
            json_array_append(list, json_array_get(list, 0));
        assert_damaged(json_incref(full));
        json_array_remove(list, 0);
    }
    zmqnet_peers *peers = parse(full);
    assert_int_equal(peers->managed.guests_n, ZN_INVITATIONS_MAX + ZN_RETIRED_KEYS_MAX);
    zmqnet_peers_free(&peers);
}

TEST(only_a_managed_file_may_list_an_address_twice)
{
    json_t *root = sample("a:1");
    zmqnet_peers *peers = parse(json_incref(root));
    assert_non_null(peers);
    zmqnet_peers_free(&peers);
    json_object_del(root, ZN_MANAGED_MEMBER);
    assert_null(parse(root));
}

/* Takes over `root`. */
static bool has_hash_of_sample(json_t *root)
{
    zmqnet_peers *first = parse(sample("b:1")), *second = parse(root);
    bool is_same = first->hash == second->hash;
    assert_int_equal(first->names_hash, second->names_hash);
    zmqnet_peers_free(&first);
    zmqnet_peers_free(&second);
    return is_same;
}

TEST(the_hash_covers_the_epoch_and_the_version_but_no_address)
{
    assert_true(has_hash_of_sample(sample("elsewhere:2")));
    assert_true(has_hash_of_sample(sample_with("invited", "[]")));
    assert_true(has_hash_of_sample(sample_with("machine", "\"bravo\"")));
    assert_false(has_hash_of_sample(sample_with("version", "8")));
    assert_false(has_hash_of_sample(sample_with("epochs", "[\"" ID "\", \"00000000000000ac\"]")));
}

TEST(a_promotion_is_a_change_of_names)
{
    zmqnet_peers *joining = parse(sample("b:1")), *promoted = parse(sample_with("joining", "[]"));
    assert_int_not_equal(joining->names_hash, promoted->names_hash);
    zmqnet_peers_free(&joining);
    zmqnet_peers_free(&promoted);
}
