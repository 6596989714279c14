/* SPDX-License-Identifier: MIT */
/* The document: roles, its JSON, address hints, and the peers file that follows from it. */
#include "unit.h"

#include "allocs.h"
#include "cluster/core/view.h"
#include "cluster_driver.h"
#include "mesh/transport/limits.h"
#include "zmqnet_raft.h"

static struct zn_document document, other;

/* Has an entry of every kind. */
static void make_sample(void)
{
    make_document(&document, "dmwondd");
    document.machines[4].phase = ZN_MACHINE_JOINING;
    document.machines[5].phase = ZN_MACHINE_LEAVING;
    document.machines[6].phase = ZN_MACHINE_STOLEN;
    memcpy(document.machines[1].keys.bytes[1], key(SECOND_KEY), ZN_KEY_BYTES);
    document.machines[1].keys.n = 2;
    for (int may = ZMQNET_RIGHT_STATUS; may <= ZMQNET_RIGHT_OPERATE; may++) {
        add_client(&document);
        document.clients[document.clients_n - 1].may = (enum zmqnet_right)may;
    }
    add_invitation(&document, ZN_ROLE_DEFAULT);
    add_invitation(&document, ZMQNET_ROLE_NONE);
    document.invitations[1].is_used = true;
    memcpy(document.invitations[1].admitted, key(MACHINE_KEY + 4), ZN_KEY_BYTES);
    add_retired(&document, false);
    add_retired(&document, true);
}

/* ---- lookups ---- */

TEST(names_and_keys_are_found_only_in_their_own_lists)
{
    make_sample();
    assert_int_equal(zn_document_find(&document, "m6"), 6);
    assert_int_equal(zn_document_find(&document, "c0"), -1);
    assert_int_equal(zn_document_find_client(&document, "c3"), 3);
    assert_int_equal(zn_document_find_client(&document, "m0"), -1);
    assert_int_equal(zn_document_find_key(&document, key(SECOND_KEY)), 1);
    assert_int_equal(zn_document_find_key(&document, key(CLIENT_KEY)), -1);
    assert_int_equal(zn_document_find_invitation(&document, key(INVITATION_KEY + 1)), 1);
    assert_int_equal(zn_document_find_invitation(&document, key(MACHINE_KEY + 4)), -1);
    assert_int_equal(zn_document_count_key(&document, key(1)), 0);
}

/* ---- roles ---- */

/* `roles` has the first letter of each machine's present role. */
static void assert_roles(const char *roles)
{
    char found[ZN_MACHINES_MAX + 1] = "";
    for (size_t i = 0; i < document.machines_n; i++) {
        enum zmqnet_role role = zn_document_role(&document, i);
        found[i] = zmqnet_role_name(role)[0];
        assert_true(zn_document_with_role(&document, role) & zn_machine_bit(i));
    }
    assert_string_equal(found, roles);
    check_document(&document);
}

TEST(the_first_seven_machines_vote)
{
    make_document(&document, "dd");
    assert_roles("mm");
    make_document(&document, "ddddddddd");
    assert_roles("mmmmmmmnn");
}

TEST(only_members_count_towards_the_first_seven)
{
    make_document(&document, "donwmddddddm");
    assert_roles("monwmmmmmmnm");
}

TEST(the_eighth_machine_takes_the_vote_of_a_leaving_machine)
{
    make_document(&document, "ddddddddd");
    document.machines[2].phase = ZN_MACHINE_LEAVING;
    assert_roles("mmnmmmmmn");
    document.machines[0].phase = ZN_MACHINE_STOLEN;
    assert_roles("nmnmmmmmm");
}

TEST(a_joiner_at_most_observes_but_reserves_its_vote)
{
    make_document(&document, "ddmown");
    for (size_t i = 1; i < document.machines_n; i++)
        document.machines[i].phase = ZN_MACHINE_JOINING;
    assert_roles("mooonn");
    make_document(&document, "ddddddddd");
    document.machines[6].phase = document.machines[8].phase = ZN_MACHINE_JOINING;
    assert_roles("mmmmmmonn");
}

TEST(a_witness_votes_only_beside_two_settled_members)
{
    make_document(&document, "dwo");
    assert_roles("mno");
    make_document(&document, "dwd");
    assert_roles("mwm");
    document.machines[2].phase = ZN_MACHINE_JOINING;
    assert_roles("mno");
    document.machines[2].phase = ZN_MACHINE_LEAVING;
    assert_roles("mnn");
}

TEST(an_invitation_may_name_any_role_but_learner)
{
    enum zmqnet_role role;
    assert_true(zn_role_parse("", &role) && role == ZN_ROLE_DEFAULT);
    assert_true(zn_role_parse("none", &role) && role == ZMQNET_ROLE_NONE);
    assert_true(zn_role_parse("member", &role) && role == ZMQNET_ROLE_MEMBER);
    assert_true(zn_role_parse("observer", &role) && role == ZMQNET_ROLE_OBSERVER);
    assert_true(zn_role_parse("witness", &role) && role == ZMQNET_ROLE_WITNESS);
    assert_false(zn_role_parse("learner", &role));
    assert_false(zn_role_parse("Member", &role));
    assert_false(zn_role_parse(NULL, &role));
}

/* ---- JSON ---- */

TEST(every_kind_of_entry_survives_a_round_trip)
{
    make_sample();
    check_document(&document);
}

TEST(the_format_of_a_document_is_stable)
{
    json_t *wanted = parse_json(
        "{'format': 1, 'id': 'fedcba9876543210', 'epochs': ['00000000000000e1'], 'version': 100,"
        " 'machines': [{'name': 'm0', 'keys': ['>Mp!+00000yINZ3yINZ3yINZ3yINZ3yINZ3yINZ3'],"
        "   'since': 1, 'role': '', 'phase': 'settled', 'first_address': '10.0.0.0:3264'}],"
        " 'clients': [{'name': 'c0', 'may': 'operate',"
        "   'key': '=<6KJ00000yINZ3yINZ3yINZ3yINZ3yINZ3yINZ3'}],"
        " 'invitations': [{'key': 'UMK}a00000yINZ3yINZ3yINZ3yINZ3yINZ3yINZ3', 'role': 'witness',"
        "   'issued_s': 1800000000, 'admitted': '0000000000000000000000000000000000000000'}],"
        " 'retired': [{'name': 'r0', 'is_of_client': true,"
        "   'key': 'Xc&op00000yINZ3yINZ3yINZ3yINZ3yINZ3yINZ3'}]}");
    make_document(&document, "d");
    add_client(&document);
    add_invitation(&document, ZMQNET_ROLE_WITNESS);
    document.invitations[0].is_used = true;
    add_retired(&document, true);
    json_t *json = zn_document_to_json(&document);
    assert_true(json_equal(json, wanted));
    json_decref(json);
    json_decref(wanted);
}

static bool is_accepted(json_t *json)
{
    bool is_valid = zn_document_from_json(json, &other);
    json_decref(json);
    return is_valid;
}

TEST(an_invalid_member_makes_the_document_invalid)
{
    static const struct {
        const char *list; /* whose first entry is changed; NULL: the root is changed */
        const char *member;
        const char *values[6];
        bool is_optional;
    } rows[] = {
        {NULL, "format", {"2", "'1'", "-1"}, false},
        {NULL, "id", {"'0000000000000000'", "'FEDCBA9876543210'", "'1'", "1"}, false},
        {NULL, "epochs", {"[]", "[1]", "'00000000000000e1'"}, false},
        {NULL, "version", {"-1", "4503599627370497", "1.0"}, false},
        {NULL, "machines", {"[]", "[1]", "{}"}, false},
        {"machines", "name", {"''", "'a b'", "'m1'", "'c0'", "1"}, false},
        {"machines", "keys", {"[]", "['short']", "[1]"}, false},
        {"machines", "since", {"-1", "4503599627370497"}, false},
        {"machines", "role", {"'learner'", "'witness'", "1"}, false},
        {"machines", "phase", {"''", "'a phase with a long name'", "1"}, false},
        {"machines", "first_address", {"''", "'host'", "'0.0.0.0:1'", "'h:65536'"}, false},
        {"clients", "name", {"''", "'c1'", "'m0'"}, false},
        {"clients", "key", {"'short'", "[]"}, false},
        {"clients", "may", {"''", "'none'", "4"}, false},
        {"invitations", "key", {"'short'"}, false},
        {"invitations", "role", {"'learner'"}, false},
        {"invitations", "issued_s", {"-1", "9223372036854775807"}, false},
        {"invitations", "admitted", {"'short'", "null"}, true},
        {"retired", "key", {"'short'"}, false},
        {"retired", "name", {"''", "'a b'"}, false},
    };
    make_sample();
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        /* After its last value, the member is deleted. */
        for (size_t k = 0; k == 0 || rows[i].values[k - 1]; k++) {
            const char *value = rows[i].values[k];
            json_t *json = zn_document_to_json(&document), *object = json;
            if (rows[i].list)
                object = json_array_get(json_object_get(json, rows[i].list), 0);
            json_object_del(object, rows[i].member);
            if (value)
                json_object_set_new(object, rows[i].member, parse_json(value));
            if (is_accepted(json) != (!value && rows[i].is_optional))
                fail_msg("row %zu is misjudged for %s", i, value ? value : "a missing member");
        }
    }
    assert_false(is_accepted(NULL));
    assert_false(is_accepted(json_array()));
}

TEST(no_key_may_appear_twice)
{
    uint8_t *const places[] = {
        document.machines[0].keys.bytes[0],
        document.machines[1].keys.bytes[0],
        document.machines[1].keys.bytes[1],
        document.clients[0].keys.bytes[0],
        document.clients[1].keys.bytes[0],
        document.invitations[0].key,
        document.invitations[1].key,
        document.retired[0].key,
        document.retired[1].key,
    };
    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        for (size_t k = 0; k < i; k++) {
            make_sample();
            memcpy(places[i], places[k], ZN_KEY_BYTES);
            if (is_accepted(zn_document_to_json(&document)))
                fail_msg("the keys %zu and %zu may be equal", k, i);
        }
    }
}

TEST(a_document_needs_a_settled_member)
{
    make_document(&document, "own");
    assert_false(is_accepted(zn_document_to_json(&document)));
    make_document(&document, "dd");
    document.machines[0].phase = ZN_MACHINE_LEAVING;
    document.machines[1].phase = ZN_MACHINE_JOINING;
    assert_false(is_accepted(zn_document_to_json(&document)));
}

TEST(a_second_witness_is_valid_only_while_the_first_is_leaving)
{
    make_document(&document, "ddww");
    assert_false(is_accepted(zn_document_to_json(&document)));
    document.machines[2].phase = ZN_MACHINE_LEAVING;
    assert_roles("mmnw");
}

TEST(a_list_beyond_its_limit_is_refused)
{
    static const char *const lists[] = {"epochs", "machines", "clients", "invitations", "retired"};
    make_largest_document(&document);
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++) {
        json_t *json = zn_document_to_json(&document), *list = json_object_get(json, lists[i]);
        json_t *entry = json_deep_copy(json_array_get(list, 0));
        json_object_set_new(entry, "name", json_string("new"));
        json_object_set_new(entry, "key", zn_json_key(key(1)));
        json_object_set_new(entry, "keys", json_pack("[o]", zn_json_key(key(1))));
        json_array_append_new(list, entry);
        assert_false(is_accepted(json));
    }
    json_t *json = zn_document_to_json(&document);
    json_t *machine = json_array_get(json_object_get(json, "machines"), 0);
    json_array_append_new(json_object_get(machine, "keys"), zn_json_key(key(1)));
    assert_false(is_accepted(json));
}

static void *allocate(size_t bytes) { return malloc(bytes); }

static json_t *write_json(int which)
{
    const struct zn_audience audience = {0};
    if (which == 0)
        return zn_document_to_json(&document);
    return which == 1 ? zn_document_addresses(&document, audience)
                      : zn_document_to_peers(&document, audience, true);
}

/* A document that lacks one retired key or one client would still be valid. */
TEST(a_failed_allocation_never_gives_an_incomplete_text)
{
    make_sample();
    json_set_alloc_funcs(allocate, free);
    for (int which = 0; which < 3; which++) {
        char *whole = zn_json_to_text(write_json(which));
        bool has_failed = true;
        for (size_t n = 0; has_failed; n++) {
            allocs_fail(n, ALLOCS_OF_THIS_THREAD);
            char *text = zn_json_to_text(write_json(which));
            has_failed = allocs_end();
            if (text || !has_failed)
                assert_string_equal(text, whole);
            free(text);
        }
        free(whole);
    }
}

/* ---- the largest document ---- */

static size_t bytes_of(json_t *json)
{
    char *text = zn_json_to_text(json);
    assert_non_null(text);
    size_t bytes = strlen(text);
    free(text);
    return bytes;
}

TEST(the_largest_document_fits_into_a_log_entry_and_a_peers_file)
{
    make_largest_document(&document);
    check_document(&document);
    assert_true(sizeof(uint64_t) + bytes_of(zn_document_to_json(&document)) <= ZMQNET_ENTRY_MAX);
    assert_true(bytes_of(zn_document_to_peers(&document, (struct zn_audience){0}, true)) <=
                ZN_PEERS_FILE_MAX);
}

/* Returns the longest reports of a machine with the most logs. */
static json_t *largest_reports(void)
{
    struct zmqnet_raft_member members[ZN_MACHINES_MAX];
    json_t *reports = json_array();
    for (size_t i = 0; i < ZN_MACHINES_MAX; i++)
        members[i] = (struct zmqnet_raft_member){.name = document.machines[i].name,
                                                 .role = ZMQNET_ROLE_OBSERVER};
    for (size_t i = 0; i < ZN_RAFT_LOGS_MAX; i++) {
        char name[ZN_NAME_MAX + 1];
        write_longest_name(name, i);
        const struct zmqnet_raft_status log = {.name = name,
                                               .program = name,
                                               .leader = "",
                                               .standing = "",
                                               .term = INT64_MAX,
                                               .version = UINT32_MAX,
                                               .data_version = UINT32_MAX,
                                               .release_version = UINT32_MAX,
                                               .members = members,
                                               .members_n = ZN_MACHINES_MAX};
        zn_json_append(&reports, zn_view_write_report("m", &log, UINT32_MAX, 7));
    }
    return reports;
}

/* An exchange accepts an answer of the size of a peers file. */
TEST(the_largest_sync_fits_into_a_request_and_an_answer)
{
    make_largest_document(&document);
    json_t *request = zn_lineage_to_json(&document.lineage);
    zn_json_put(&request, "op", json_string("sync"));
    zn_json_put(&request, "address", json_string(document.machines[0].address));
    assert_true(bytes_of(request) <= ZN_CLUSTER_REQUEST_MAX);

    json_t *answer = zn_lineage_to_json(&document.lineage);
    zn_json_put(&answer, "since", json_integer(ZN_DOCUMENT_VERSION_MAX));
    zn_json_put(&answer, "logs", largest_reports());
    zn_json_put(&answer, "addresses", zn_document_addresses(&document, (struct zn_audience){0}));
    zn_json_put(&answer, "document", zn_document_to_json(&document));
    assert_true(bytes_of(answer) <= ZN_PEERS_FILE_MAX);
}

/* A machine that has left a large cluster still reports the members of that cluster. */
TEST(the_largest_join_fits_into_a_forwarded_request)
{
    make_largest_document(&document);
    json_t *edit = json_object(), *request = json_object(), *reports = largest_reports();
    zn_view_shorten_reports(reports);
    zn_json_put(&edit, "op", json_string("admit"));
    zn_json_put(&edit, "name", json_string(document.machines[0].name));
    zn_json_put(&edit, "key", zn_json_key(key(1)));
    zn_json_put(&edit, "logs", reports);
    zn_json_put(&edit, "port", json_integer(UINT16_MAX));
    zn_json_put(&edit, "address", json_string(document.machines[0].address));
    zn_json_put(&edit, "invitation", zn_json_key(key(2)));
    zn_json_put(&request, "op", json_string("forward"));
    zn_json_put(&request, "edit", edit);
    assert_in_range(bytes_of(request), 1, ZN_CLUSTER_REQUEST_MAX);
}

/* ---- addresses ---- */

TEST(address_hints_are_not_part_of_the_document)
{
    make_sample();
    json_t *before = zn_document_to_json(&document);
    stpcpy(document.machines[0].address, "elsewhere:1");
    json_t *after = zn_document_to_json(&document);
    assert_true(json_equal(before, after));
    json_decref(before);
    assert_true(is_accepted(after));
    assert_string_equal(other.machines[0].address, "10.0.0.0:3264");
}

TEST(a_successor_with_the_same_name_does_not_inherit_the_hint)
{
    make_document(&other, "dd");
    stpcpy(other.machines[0].address, "moved:1");
    stpcpy(other.machines[1].address, "moved:2");
    make_document(&document, "ddd");
    document.machines[1].since = 50;
    zn_document_keep_addresses(&document, &other);
    assert_string_equal(document.machines[0].address, "moved:1");
    assert_string_equal(document.machines[1].address, "10.0.0.1:3264");
    assert_string_equal(document.machines[2].address, "10.0.0.2:3264");
}

TEST(invalid_hints_are_ignored)
{
    json_t *hints = parse_json("{'m0': '[::1]:07', 'm1': 'no port', 'm2': 5, 'stranger': 'h:1'}");
    make_document(&document, "ddd");
    zn_document_set_addresses(&document, hints);
    zn_document_set_addresses(&document, NULL);
    assert_string_equal(document.machines[0].address, "[::1]:7");
    assert_string_equal(document.machines[1].address, "10.0.0.1:3264");
    assert_string_equal(document.machines[2].address, "10.0.0.2:3264");
    json_decref(hints);
}

static void assert_addresses(struct zn_audience audience, const char *text)
{
    json_t *wanted = parse_json(text), *found = zn_document_addresses(&document, audience);
    assert_true(json_equal(found, wanted));
    json_decref(found);
    json_decref(wanted);
}

TEST(another_host_gets_no_loopback_address)
{
    make_document(&document, "ddd");
    stpcpy(document.machines[0].address, "127.0.0.1:1");
    stpcpy(document.machines[1].address, "[::1]:2");
    assert_addresses((struct zn_audience){"m0", "", "127.0.0.9"},
                     "{'m0': '127.0.0.1:1', 'm1': '[::1]:2', 'm2': '10.0.0.2:3264'}");
    assert_addresses((struct zn_audience){"m0", NULL, "192.0.2.1"},
                     "{'m0': '192.0.2.1:1', 'm1': '192.0.2.1:2', 'm2': '10.0.0.2:3264'}");
    assert_addresses((struct zn_audience){"m0", "public:9", "fd00::1"},
                     "{'m0': 'public:9', 'm1': '[fd00::1]:2', 'm2': '10.0.0.2:3264'}");
}

TEST(a_new_machine_may_have_the_address_of_a_dead_machine)
{
    make_document(&document, "ddd");
    stpcpy(document.machines[2].address, document.machines[1].address);
    check_document(&document);
}
