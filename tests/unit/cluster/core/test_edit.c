/* SPDX-License-Identifier: MIT */
/*
 * The rules of edit.h, each at its boundary. Every edit is parsed from a request, and every changed
 * document is checked with check_document(). The view changes only where a test says so.
 */
#include "unit.h"

#include "cluster/core/edit.h"
#include "cluster_driver.h"

#define DONE ZN_VERDICT_DONE
#define CHANGED ZN_VERDICT_CHANGED
#define BIT zn_machine_bit
#define UNUSABLE_KEY 900

static struct zn_document document, next;
static struct zn_cluster_view view;
static struct zn_log_view *const seats = &view.logs[0], *const system_log = &view.logs[1];
static struct zn_edit_facts facts;
static struct zmqnet_diag diag;
static const char *joiner_logs;

#define SEATS(more)                                                                                \
    "{'name': 'seats', 'program': 'licences', 'highest_version': 2, 'release_version': 3" more "}"

/* Makes a view in which all machines run, and every log agrees with the document. */
static void settle(void)
{
    uint64_t all = BIT(document.machines_n) - 1;
    uint64_t members = zn_document_with_role(&document, ZMQNET_ROLE_MEMBER);
    view = (struct zn_cluster_view){.answered = all, .current = all, .logs_n = 2};
    *system_log = (struct zn_log_view){
        .name = ZN_SYSTEM_LOG,
        .caught_up = all,
        .running = all,
        .stored = all,
        .intact = all,
        .leader = __builtin_ctzll(members),
        .term = 1,
        .members = all & ~zn_document_with_role(&document, ZMQNET_ROLE_NONE),
        .voters = members | zn_document_with_role(&document, ZMQNET_ROLE_WITNESS),
        .is_committed = true,
        .version = 1,
    };
    *seats = *system_log;
    stpcpy(seats->name, "seats");
    stpcpy(seats->program, "licences");
    seats->executing = members;
    seats->version = 2;
    seats->data_version = 3;
}

static void begin(const char *roles)
{
    make_document(&document, roles);
    facts = (struct zn_edit_facts){.view = &view, .wall_s = NOW_S};
    memcpy(facts.unusable_key, key(UNUSABLE_KEY), ZN_KEY_BYTES);
    joiner_logs = "[" SEATS("") ", {'name': '.cluster'}]";
    settle();
}

static void stop(uint64_t machines)
{
    view.answered &= ~machines;
    view.current &= ~machines;
    seats->executing &= ~machines;
}

static void commit(void)
{
    assert_int_equal(next.lineage.version, document.lineage.version + 1);
    check_document(&next);
    document = next;
}

/* Takes over the request. */
static enum zn_edit_verdict apply(json_t *request)
{
    struct zn_edit edit;
    assert_true(zn_edit_from_json(request, &edit));
    next = document;
    diag = (struct zmqnet_diag){0};
    enum zn_edit_verdict verdict = zn_edit_apply(&next, &edit, &facts, &diag);
    json_decref(request);
    if (verdict == CHANGED)
        commit();
    return verdict;
}

static bool step(void)
{
    next = document;
    if (!zn_edit_take_step(&next, &facts)) {
        same_document(&next, &document);
        return false;
    }
    assert_true(zn_edit_has_open_step(&document, facts.view, facts.wall_s));
    commit();
    return true;
}

static enum zn_edit_verdict invite(size_t key_number, const char *role)
{
    return apply(
        json_pack("{ss ss so}", "op", "invite", "role", role, "key", zn_json_key(key(key_number))));
}

static enum zn_edit_verdict admit(size_t invitation, const char *name, size_t key_number)
{
    return apply(json_pack("{ss ss ss so so so}", "op", "admit", "name", name, "address",
                           "joiner:1", "invitation", zn_json_key(key(invitation)), "key",
                           zn_json_key(key(key_number)), "logs", parse_json(joiner_logs)));
}

static enum zn_edit_verdict remove_as(const char *name, bool is_stolen, uint64_t since)
{
    return apply(json_pack("{ss ss sb sI}", "op", "remove", "name", name, "is_stolen", is_stolen,
                           "resume", (json_int_t)since));
}

static enum zn_edit_verdict remove_machine(const char *name) { return remove_as(name, false, 0); }
static enum zn_edit_verdict remove_stolen(const char *name) { return remove_as(name, true, 0); }

static enum zn_edit_verdict with_key(const char *op, const char *name, size_t key_number)
{
    return apply(json_pack("{ss ss si so}", "op", op, "name", name, "may", ZMQNET_RIGHT_READ, "key",
                           zn_json_key(key(key_number))));
}

static enum zn_edit_verdict revoke_client(const char *name)
{
    return apply(json_pack("{ss ss}", "op", "revoke", "name", name));
}

static bool is_retired(size_t key_number)
{
    for (size_t i = 0; i < document.retired_n; i++)
        if (memcmp(document.retired[i].key, key(key_number), ZN_KEY_BYTES) == 0)
            return true;
    return false;
}

#define assert_verdict(call, verdict, error, part)                                                 \
    do {                                                                                           \
        assert_int_equal(call, ZN_VERDICT_##verdict);                                              \
        assert_int_equal(diag.code, ZMQNET_##error);                                               \
        assert_contains(diag.text, part);                                                          \
    } while (0)
#define assert_changes(call) assert_int_equal(call, CHANGED)
#define assert_done(call) assert_int_equal(call, DONE)
#define assert_waits(call, part) assert_verdict(call, WAITS, EUNKNOWN, part)
#define assert_refused(call, error, part) assert_verdict(call, REFUSED, error, part)
#define assert_no_majority(call, part) assert_verdict(call, BLOCKED, ENOQUORUM, part)

/* Returns the verdict on a new machine with a new invitation. */
static enum zn_edit_verdict join(const char *name, enum zmqnet_role role)
{
    document.invitations_n = 0;
    add_invitation(&document, role);
    return admit(INVITATION_KEY, name, 100 + document.lineage.version % 500);
}

/* ---- requests ---- */

#define KEY "'0000000000000000000000000000000000000000'"

TEST(a_request_needs_each_of_its_members)
{
    static const char *const requests[] = {
        "{'op': 'invite', 'role': '', 'key': " KEY "}",
        "{'op': 'admit', 'name': 'a', 'address': 'h:1', 'invitation': " KEY ", 'key': " KEY "}",
        "{'op': 'remove', 'name': 'a'}",
        "{'op': 'add_key', 'name': 'a', 'key': " KEY "}",
        "{'op': 'retire_key', 'name': 'a', 'key': " KEY "}",
        "{'op': 'grant', 'name': 'a', 'may': 4, 'key': " KEY "}",
        "{'op': 'revoke', 'name': 'a'}",
    };
    for (size_t kind = 0; kind < sizeof requests / sizeof *requests; kind++) {
        json_t *request = parse_json(requests[kind]), *value;
        struct zn_edit edit;
        const char *member;
        assert_true(zn_edit_from_json(request, &edit) && edit.kind == kind);
        json_object_foreach(request, member, value)
        {
            json_t *changed = json_deep_copy(request);
            json_object_set_new(changed, member, json_string("not valid"));
            assert_false(zn_edit_from_json(changed, &edit));
            json_object_del(changed, member);
            assert_false(zn_edit_from_json(changed, &edit));
            json_decref(changed);
        }
        json_decref(request);
    }
}

TEST(a_value_outside_of_its_range_makes_a_request_invalid)
{
    static const char *const requests[] = {
        "[]",
        "{'op': 'recover'}",
        "{'op': 'remove', 'name': ''}",
        "{'op': 'revoke', 'name': "
        "'12345678901234567890123456789012345678901234567890123456789012345'}",
        "{'op': 'invite', 'role': 'learner', 'key': " KEY "}",
        "{'op': 'grant', 'name': 'a', 'may': 0, 'key': " KEY "}",
        "{'op': 'grant', 'name': 'a', 'may': 5, 'key': " KEY "}",
        "{'op': 'admit', 'name': 'a', 'address': '[::]:1', 'invitation': " KEY ", 'key': " KEY "}",
    };
    for (size_t i = 0; i < sizeof requests / sizeof *requests; i++) {
        json_t *request = parse_json(requests[i]);
        struct zn_edit edit;
        assert_false(zn_edit_from_json(request, &edit));
        json_decref(request);
    }
}

/* ---- rules 1 and 2, for every kind of edit ---- */

/* Three machines, of which m1 is rotating its key, with a client and an invitation. */
static void begin_with_everything(void)
{
    begin("ddd");
    add_client(&document);
    add_invitation(&document, ZN_ROLE_DEFAULT);
    memcpy(document.machines[1].keys.bytes[1], key(SECOND_KEY), ZN_KEY_BYTES);
    document.machines[1].keys.n = 2;
}

static enum zn_edit_verdict apply_kind(int kind)
{
    switch ((enum zn_edit_kind)kind) {
    case ZN_EDIT_INVITE: return invite(1, "");
    case ZN_EDIT_ADMIT: return admit(INVITATION_KEY, "new", 1);
    case ZN_EDIT_REMOVE: return remove_machine("m2");
    case ZN_EDIT_ADD_KEY: return with_key("add_key", "m0", 1);
    case ZN_EDIT_RETIRE_KEY: return with_key("retire_key", "m1", SECOND_KEY);
    case ZN_EDIT_GRANT: return with_key("grant", "new", 1);
    case ZN_EDIT_REVOKE: break;
    }
    return revoke_client("c0");
}

TEST(a_repeated_edit_changes_nothing_and_ends_as_done)
{
    for (int kind = 0; kind <= ZN_EDIT_REVOKE; kind++) {
        begin_with_everything();
        assert_changes(apply_kind(kind));
        assert_int_equal(apply_kind(kind), kind == ZN_EDIT_REMOVE ? ZN_VERDICT_WAITS : DONE);
        settle();
        assert_int_equal(step(), kind == ZN_EDIT_ADMIT || kind == ZN_EDIT_REMOVE);
        settle();
        assert_done(apply_kind(kind));
        assert_false(zn_edit_has_open_step(&document, facts.view, NOW_S));
    }
}

TEST(every_edit_needs_a_running_majority)
{
    for (int kind = 0; kind <= ZN_EDIT_REVOKE; kind++) {
        begin_with_everything();
        stop(BIT(1) | BIT(2));
        assert_no_majority(apply_kind(kind), "cannot take part: m1,m2. Start them");
        settle();
        stop(BIT(2));
        assert_changes(apply_kind(kind));
    }
}

TEST(every_edit_needs_a_majority_in_each_log)
{
    for (int kind = 0; kind <= ZN_EDIT_REVOKE; kind++) {
        for (size_t log = 0; log < 2; log++) {
            begin_with_everything();
            stop(BIT(2));
            view.logs[log].voters = BIT(0) | BIT(2);
            assert_no_majority(apply_kind(kind), "m2");
        }
    }
}

TEST(a_log_that_is_not_bootstrapped_needs_no_majority)
{
    begin("d");
    *seats = (struct zn_log_view){.name = "seats", .leader = -1};
    assert_changes(invite(1, ""));
}

TEST(observers_do_not_count_towards_a_majority_but_a_witness_does)
{
    begin("ddooo");
    stop(BIT(1));
    assert_no_majority(invite(1, ""), "take part: m1.");
    begin("ddw");
    stop(BIT(1));
    assert_changes(invite(1, ""));
}

TEST(a_removal_needs_a_majority_of_the_remaining_voters)
{
    begin("ddd");
    stop(BIT(2));
    assert_no_majority(remove_machine("m1"), "take part: m2.");
    assert_changes(remove_machine("m2"));
    begin("ddddd");
    stop(BIT(4));
    assert_changes(remove_machine("m0"));
    begin("ddddd");
    stop(BIT(3) | BIT(4));
    assert_no_majority(remove_machine("m0"), "m3,m4");
}

TEST(one_of_two_machines_can_be_removed_only_while_it_runs)
{
    begin("dd");
    stop(BIT(1));
    assert_no_majority(remove_machine("m1"), "use `recover`");
    settle();
    assert_changes(remove_machine("m1"));
    stop(BIT(1));
    assert_no_majority(remove_machine("m1"), "use `recover`");
}

/* The witness loses its vote together with the second member. */
TEST(a_dead_witness_does_not_prevent_shrinking_to_one_member)
{
    begin("ddw");
    stop(BIT(2));
    assert_changes(remove_machine("m1"));
}

TEST(a_removal_waits_until_a_remaining_machine_has_its_vote)
{
    begin("dd");
    seats->voters = BIT(0);
    assert_waits(remove_machine("m0"), "has a vote yet");
}

/* ---- rule 3 ---- */

TEST(a_change_of_machines_waits_for_connected_machines_that_are_behind)
{
    begin_with_everything();
    view.current &= ~BIT(1);
    assert_waits(apply_kind(ZN_EDIT_ADMIT), "previous change yet: m1.");
    assert_waits(remove_machine("m2"), "previous change yet: m1.");
    stop(BIT(1));
    assert_changes(apply_kind(ZN_EDIT_ADMIT));
}

TEST(a_joiner_waits_until_the_connected_machines_know_its_key)
{
    begin_with_everything();
    assert_changes(apply_kind(ZN_EDIT_ADMIT));
    view.current &= ~BIT(1);
    assert_waits(apply_kind(ZN_EDIT_ADMIT), "previous change yet: m1.");
    stop(BIT(1));
    assert_done(apply_kind(ZN_EDIT_ADMIT));
}

TEST(a_machine_that_is_behind_cannot_delay_its_own_removal)
{
    begin("ddddd");
    view.current &= ~BIT(4);
    assert_changes(remove_machine("m4"));
    assert_changes(remove_machine("m3"));
    for (size_t n = 5; n > 3; n--) {
        settle();
        view.current &= ~BIT(n - 1);
        assert_true(step());
    }
}

TEST(a_revocation_does_not_wait_for_machines_that_are_behind)
{
    begin_with_everything();
    view.current = BIT(0);
    assert_changes(revoke_client("c0"));
    assert_changes(apply_kind(ZN_EDIT_RETIRE_KEY));
    assert_changes(remove_stolen("m2"));
}

/* ---- rule 4 ---- */

TEST(an_invitation_stores_its_role_and_the_time_of_the_leader)
{
    begin("d");
    assert_changes(invite(1, "observer"));
    assert_int_equal(document.invitations[0].issued_s, NOW_S);
    facts.wall_s += 10;
    assert_done(invite(1, "observer"));
    assert_changes(admit(1, "new", 2));
    const struct zn_machine *machine = &document.machines[1];
    assert_string_equal(machine->name, "new");
    assert_string_equal(machine->first_address, "joiner:1");
    assert_int_equal(machine->role, ZMQNET_ROLE_OBSERVER);
    assert_int_equal(machine->since, document.lineage.version);
    assert_int_equal(zn_document_find_key(&document, key(2)), 1);
}

TEST(a_token_is_valid_for_an_hour_before_and_after_its_time_of_issue)
{
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        begin_with_everything();
        facts.wall_s = (uint64_t)(NOW_S + sign * (ZN_TOKEN_WINDOW_S + 1));
        assert_refused(apply_kind(ZN_EDIT_ADMIT), ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
        facts.wall_s = (uint64_t)(NOW_S + sign * ZN_TOKEN_WINDOW_S);
        assert_changes(apply_kind(ZN_EDIT_ADMIT));
    }
}

TEST(a_clock_near_zero_does_not_expire_a_token)
{
    begin("d");
    facts.wall_s = 2;
    assert_changes(invite(1, ""));
    facts.wall_s = 1;
    assert_changes(admit(1, "new", 2));
}

TEST(only_the_leader_judges_the_age_of_a_token)
{
    begin_with_everything();
    facts.wall_s = 0;
    assert_false(step());
    assert_changes(apply_kind(ZN_EDIT_ADMIT));
}

TEST(invitations_outside_of_the_window_are_deleted)
{
    static const int offsets_s[] = {-ZN_TOKEN_WINDOW_S - 1, ZN_TOKEN_WINDOW_S + 1,
                                    -ZN_TOKEN_WINDOW_S, ZN_TOKEN_WINDOW_S};
    begin("d");
    for (size_t i = 0; i < 4; i++) {
        add_invitation(&document, ZN_ROLE_DEFAULT);
        document.invitations[i].issued_s = (uint64_t)((int64_t)NOW_S + offsets_s[i]);
    }
    assert_true(step());
    assert_int_equal(document.invitations_n, 2);
    assert_int_equal(zn_document_find_invitation(&document, key(INVITATION_KEY + 2)), 0);
    assert_int_equal(zn_document_find_invitation(&document, key(INVITATION_KEY + 3)), 1);
    assert_false(zn_edit_has_open_step(&document, facts.view, NOW_S) || step());
    facts.wall_s -= 2; /* setting the clock back does not revive the token */
    assert_refused(admit(INVITATION_KEY, "new", 1), ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
}

TEST(only_the_key_of_an_invitation_admits)
{
    begin_with_everything();
    assert_refused(admit(5, "new", 1), ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
    assert_refused(admit(MACHINE_KEY, "new", 1), ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
    assert_refused(admit(CLIENT_KEY, "new", 1), ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
}

TEST(a_token_admits_one_key_under_one_name)
{
    begin_with_everything();
    assert_changes(admit(INVITATION_KEY, "new", 1));
    assert_refused(admit(INVITATION_KEY, "new", 2), ESECURITY, "already been used");
    assert_refused(admit(INVITATION_KEY, "other", 2), ESECURITY, "already been used");
    assert_refused(admit(INVITATION_KEY, "m0", MACHINE_KEY), ESECURITY, "already been used");
    assert_refused(admit(INVITATION_KEY, "other", 1), ECONFIG, "has begun to join as new");
    facts.wall_s += ZN_TOKEN_WINDOW_S + 1;
    assert_done(admit(INVITATION_KEY, "new", 1));
}

TEST(a_removed_machine_cannot_return_with_its_token)
{
    begin_with_everything();
    assert_changes(admit(INVITATION_KEY, "new", 1));
    assert_changes(remove_machine("new"));
    assert_refused(admit(INVITATION_KEY, "new", 1), ESECURITY, "already been used");
    settle();
    assert_true(step());
    assert_refused(admit(INVITATION_KEY, "new", 1), ESECURITY, "already been used");
    assert_refused(admit(INVITATION_KEY, "new", 2), ESECURITY, "already been used");
}

TEST(a_taken_name_is_refused_and_the_token_remains_valid)
{
    begin_with_everything();
    assert_refused(admit(INVITATION_KEY, "m1", 1), ECONFIG, "m1 is taken by a machine");
    assert_refused(admit(INVITATION_KEY, "c0", 1), ECONFIG, "c0 is taken by a client");
    assert_refused(with_key("grant", "m1", 1), ECONFIG, "m1 is taken by a machine");
    assert_refused(with_key("grant", "c0", 1), ECONFIG, "c0 is taken by a client");
    assert_changes(admit(INVITATION_KEY, "new", 1));
}

TEST(the_name_of_a_removed_machine_can_be_used_again)
{
    begin_with_everything();
    assert_changes(remove_machine("m2"));
    assert_waits(admit(INVITATION_KEY, "m2", 1), "still being removed");
    settle();
    assert_true(step());
    settle();
    assert_changes(admit(INVITATION_KEY, "m2", 1));
}

TEST(a_key_is_never_used_twice)
{
    static const size_t used[] = {MACHINE_KEY + 2, SECOND_KEY, CLIENT_KEY, RETIRED_KEY,
                                  INVITATION_KEY};
    begin_with_everything();
    add_retired(&document, false);
    for (size_t i = 0; i < sizeof used / sizeof *used; i++) {
        assert_refused(admit(INVITATION_KEY, "new", used[i]), ESECURITY, "used before");
        assert_refused(with_key("add_key", "m0", used[i]), ESECURITY, "used before");
        assert_refused(with_key("grant", "new", used[i]), ESECURITY, "used before");
        if (used[i] != INVITATION_KEY)
            assert_refused(invite(used[i], ""), ESECURITY, "used before");
    }
}

TEST(only_a_used_invitation_makes_room_for_a_new_one)
{
    begin("d");
    for (size_t i = 0; i < ZN_INVITATIONS_MAX; i++)
        assert_changes(invite(INVITATION_KEY + i, ""));
    assert_refused(invite(1, ""), EFULL, "32 invitations are open");
    assert_changes(admit(INVITATION_KEY + ZN_INVITATIONS_MAX - 1, "new", 2));
    assert_changes(invite(1, ""));
    assert_int_equal(document.invitations_n, ZN_INVITATIONS_MAX);
    assert_int_equal(zn_document_find_invitation(&document, key(INVITATION_KEY)), 0);
    assert_refused(admit(INVITATION_KEY + ZN_INVITATIONS_MAX - 1, "other", 3), ESECURITY, "token");
}

TEST(a_cluster_grows_to_its_limit_and_its_first_seven_machines_vote)
{
    begin("d");
    for (size_t i = 1; i < ZN_MACHINES_MAX; i++) {
        char name[ZN_NAME_MAX + 1];
        write_longest_name(name, i);
        assert_changes(join(name, ZN_ROLE_DEFAULT));
        settle();
        assert_true(step());
        settle();
    }
    assert_int_equal(zn_document_with_role(&document, ZMQNET_ROLE_MEMBER), 0x7f);
    assert_refused(invite(1, ""), ECONFIG, "48 machines");
    assert_refused(join("new", ZN_ROLE_DEFAULT), ECONFIG, "48 machines");
}

TEST(a_cluster_has_one_witness)
{
    begin("dd");
    assert_changes(invite(1, "witness"));
    assert_changes(invite(2, "witness"));
    assert_changes(admit(1, "first", 3));
    assert_refused(admit(2, "second", 4), ECONFIG, "first is already the witness");
    assert_refused(invite(5, "witness"), ECONFIG, "first is already the witness");
    assert_changes(remove_machine("first"));
    assert_changes(admit(2, "second", 4));
}

/* ---- rule 5 ---- */

TEST(a_joiner_needs_the_services_of_the_cluster_at_their_versions)
{
    /* In these objects, a later member replaces an earlier one. */
    static const struct {
        const char *logs, *why;
    } rows[] = {
        {"[]", "the cluster runs seats, but this machine does not"},
        {"null", "the cluster runs seats, but this machine does not"},
        {"[" SEATS(", 'program': 'other'") "]", "this machine runs another program"},
        {"[" SEATS(", 'release_version': 4") "]", "version 3 in the cluster, but this machine's "
                                                  "release is for version 4"},
        {"[" SEATS(", 'release_version': 2") "]", "is for version 2"},
        {"[" SEATS(", 'release_version': 0") "]", "is for version 0"},
        {"[" SEATS(", 'highest_version': 1") "]", "version 2 in the cluster"},
        {"[" SEATS("") ", {'name': 'jobs'}]", "this machine runs jobs, but the cluster does not"},
        {"[" SEATS("") ", {'name': ''}]", "this machine runs an unnamed log"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        begin("d");
        joiner_logs = rows[i].logs;
        assert_refused(join("new", ZN_ROLE_DEFAULT), ECONFIG, rows[i].why);
        assert_refused(join("new", ZMQNET_ROLE_OBSERVER), ECONFIG, "The token remains valid");
        assert_changes(join("new", ZMQNET_ROLE_NONE));
    }
}

TEST(a_joiner_may_support_later_versions_of_a_hand_written_state_machine)
{
    begin("d");
    seats->data_version = 0;
    joiner_logs = "[" SEATS(", 'release_version': 0, 'highest_version': 9") "]";
    assert_changes(join("new", ZN_ROLE_DEFAULT));
}

TEST(a_witness_needs_the_logs_but_not_the_program)
{
    begin("dd");
    joiner_logs = "[]";
    assert_refused(join("new", ZMQNET_ROLE_WITNESS), ECONFIG, "the cluster runs seats");
    joiner_logs = "[{'name': 'seats'}]";
    assert_changes(join("new", ZMQNET_ROLE_WITNESS));
}

TEST(a_join_waits_while_the_versions_of_a_service_are_unknown)
{
    begin("d");
    seats->leader = -1;
    assert_waits(join("new", ZN_ROLE_DEFAULT), "seats has no leader");
    settle();
    seats->version = 0;
    assert_waits(join("new", ZN_ROLE_DEFAULT), "seats has no leader");
    settle();
    seats->data_version = 0;
    assert_waits(join("new", ZN_ROLE_DEFAULT), "seats is still starting");
    settle();
    seats->term = 0;
    assert_waits(join("new", ZN_ROLE_DEFAULT), "seats has not been set up");
}

/* ---- rule 6 ---- */

static void begin_with_joiner(void)
{
    begin("ddd");
    assert_changes(join("new", ZN_ROLE_DEFAULT));
    settle();
}

TEST(a_joiner_observes_until_it_has_caught_up_in_every_log)
{
    for (size_t log = 0; log < 2; log++) {
        begin_with_joiner();
        assert_int_equal(zn_document_role(&document, 3), ZMQNET_ROLE_OBSERVER);
        view.logs[log].caught_up &= ~BIT(3);
        assert_false(step());
        settle();
        view.logs[log].members &= ~BIT(3);
        assert_false(step());
        settle();
        assert_true(step());
        assert_int_equal(zn_document_role(&document, 3), ZMQNET_ROLE_MEMBER);
    }
}

TEST(a_promotion_needs_leaders_and_current_machines)
{
    begin_with_joiner();
    view.current &= ~BIT(1);
    assert_false(step());
    settle();
    seats->leader = -1;
    assert_false(step());
    settle();
    stop(BIT(1) | BIT(2));
    assert_false(step());
    settle();
    stop(BIT(2));
    assert_true(step());
}

TEST(a_joiner_without_a_role_needs_only_the_document)
{
    begin("d");
    assert_changes(join("new", ZMQNET_ROLE_NONE));
    assert_false(step());
    settle();
    seats->caught_up = system_log->caught_up = BIT(0);
    assert_true(step());
}

TEST(a_dead_joiner_stops_nothing)
{
    begin("d");
    assert_changes(join("dead", ZN_ROLE_DEFAULT));
    assert_changes(join("alive", ZN_ROLE_DEFAULT));
    settle();
    stop(BIT(1));
    assert_true(step());
    assert_int_equal(zn_document_with_role(&document, ZMQNET_ROLE_MEMBER), BIT(0) | BIT(2));
    assert_false(step());
    assert_changes(remove_machine("dead"));
}

TEST(a_step_changes_one_machine)
{
    begin("d");
    assert_changes(join("first", ZN_ROLE_DEFAULT));
    assert_changes(join("second", ZN_ROLE_DEFAULT));
    settle();
    assert_true(step());
    assert_int_equal(document.machines[2].phase, ZN_MACHINE_JOINING);
    assert_true(step());
    assert_false(step());
}

/* ---- rule 7 ---- */

TEST(a_leaving_machine_stays_listed_until_every_log_has_committed_its_removal)
{
    for (size_t log = 0; log < 2; log++) {
        begin("ddd");
        assert_changes(remove_machine("m1"));
        assert_int_equal(zn_document_role(&document, 1), ZMQNET_ROLE_NONE);
        assert_int_equal(zn_document_find_key(&document, key(MACHINE_KEY + 1)), 1);
        settle();
        view.logs[log].members |= BIT(1);
        assert_false(step());
        settle();
        view.logs[log].is_committed = false;
        assert_false(step());
        settle();
        view.logs[log].leader = -1;
        assert_false(step());
        settle();
        view.logs[log].leader = 1; /* it is behind, and might add itself again */
        view.current &= ~BIT(1);
        assert_false(step());
        settle();
        assert_true(step());
        assert_int_equal(document.machines_n, 2);
        assert_string_equal(document.machines[1].name, "m2");
        assert_true(is_retired(MACHINE_KEY + 1));
    }
}

TEST(a_removal_during_a_rotation_retires_both_keys)
{
    begin_with_everything();
    assert_changes(remove_machine("m1"));
    assert_refused(apply_kind(ZN_EDIT_RETIRE_KEY), ESTATE, "m1 is being removed");
    assert_refused(with_key("add_key", "m1", 1), ESTATE, "m1 is being removed");
    settle();
    assert_true(step());
    assert_true(is_retired(MACHINE_KEY + 1) && is_retired(SECOND_KEY));
}

TEST(a_repeated_removal_spares_a_successor_with_the_same_name)
{
    begin("ddd");
    uint64_t since = document.machines[2].since;
    assert_changes(remove_as("m2", false, since));
    settle();
    assert_true(step());
    settle();
    assert_changes(join("m2", ZN_ROLE_DEFAULT));
    settle();
    assert_done(remove_as("m2", false, since));
    assert_done(remove_as("m2", true, since));
    assert_changes(remove_machine("m2"));
}

TEST(an_unknown_name_is_refused)
{
    begin_with_everything();
    add_retired(&document, true);
    add_retired(&document, false);
    assert_refused(remove_machine("x"), ENOPEER, "no machine x. Its machines are: m0,m1,m2");
    assert_refused(remove_machine("c0"), ENOPEER, "no machine c0");
    assert_refused(remove_machine("r0"), ENOPEER, "no machine r0");
    assert_refused(revoke_client("x"), ENOPEER, "no client x. Check the name");
    assert_refused(revoke_client("r1"), ENOPEER, "no client r1");
    assert_refused(revoke_client("m0"), ENOPEER, "use `remove`");
}

TEST(the_last_member_stays)
{
    begin("down");
    assert_refused(remove_machine("m0"), ESTATE, "m0 is the last member. Add another");
    assert_refused(remove_stolen("m0"), ESTATE, "m0 is the last member. Add another");
    assert_changes(join("new", ZN_ROLE_DEFAULT));
    assert_refused(remove_machine("m0"), ESTATE, "Add another"); /* the joiner is down */
    settle();
    assert_verdict(remove_machine("m0"), BLOCKED, ESTATE, "until the joining machine");
    assert_true(step());
    settle();
    assert_changes(remove_machine("m0"));
    assert_refused(remove_machine("new"), ESTATE, "new is the last member");
}

/* ---- rule 8 ---- */

TEST(a_stolen_key_is_retired_at_once_and_cancels_all_invitations)
{
    begin_with_everything();
    assert_changes(remove_stolen("m1"));
    assert_true(is_retired(MACHINE_KEY + 1) && is_retired(SECOND_KEY));
    assert_int_equal(zn_document_find_key(&document, key(UNUSABLE_KEY)), 1);
    assert_refused(admit(INVITATION_KEY, "new", 1), ESECURITY, ZN_TOKEN_EXPIRED_TEXT);

    assert_changes(invite(2, ""));
    assert_waits(remove_stolen("m1"), "m1 is being removed");
    assert_waits(remove_machine("m1"), "m1 is being removed");
    settle();
    assert_true(step());
    assert_int_equal(document.retired_n, 2);
    assert_int_equal(document.invitations_n, 1);
}

TEST(a_machine_with_a_stolen_key_counts_as_down)
{
    begin("dd");
    assert_no_majority(remove_stolen("m1"), "use `recover`");
    begin("ddd");
    stop(BIT(2));
    assert_no_majority(remove_stolen("m1"), "m1,m2");
    settle();
    assert_changes(remove_stolen("m1"));
    stop(BIT(2));
    assert_no_majority(invite(1, ""), "m1,m2");
}

TEST(the_key_of_a_leaving_machine_can_still_be_reported_as_stolen)
{
    begin("ddd");
    assert_changes(remove_machine("m2"));
    assert_false(is_retired(MACHINE_KEY + 2));
    assert_changes(remove_stolen("m2"));
    assert_true(is_retired(MACHINE_KEY + 2));
}

TEST(a_theft_that_is_reported_after_the_removal_still_cancels_all_invitations)
{
    begin("ddd");
    uint64_t since = document.machines[2].since;
    assert_changes(invite(1, ""));
    assert_changes(remove_machine("m2"));
    settle();
    assert_true(step());
    settle();
    assert_done(remove_as("m2", true, since)); /* a repetition has cancelled them already */
    assert_changes(remove_stolen("m2"));
    assert_refused(admit(1, "new", 2), ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
    settle();
    assert_done(remove_stolen("m2"));
}

/* ---- rule 9 ---- */

TEST(the_last_running_member_that_can_execute_a_service_stays_unless_it_is_stolen)
{
    begin("dddo");
    seats->executing = BIT(0) | BIT(3);
    assert_verdict(remove_machine("m0"), BLOCKED, ESTATE,
                   "m0 is the last running member whose release can execute seats");
    assert_changes(remove_stolen("m0"));
}

TEST(a_member_can_leave_if_the_service_does_not_depend_on_it)
{
    static const uint64_t executing[] = {0, 0x2, 0x3};
    for (size_t i = 0; i < 3; i++) {
        begin("ddd");
        seats->executing = executing[i];
        assert_changes(remove_machine("m0"));
    }
}

TEST(a_leaving_member_does_not_count_as_an_executor)
{
    begin("ddd");
    seats->executing = BIT(0) | BIT(1);
    assert_changes(remove_machine("m1"));
    assert_verdict(remove_machine("m0"), BLOCKED, ESTATE, "can execute seats");
}

TEST(a_member_with_a_log_that_does_not_run_stays_unless_it_is_stolen)
{
    begin("ddd");
    struct zn_log_view *closed = &view.logs[view.logs_n++];
    *closed = (struct zn_log_view){.name = "rota", .leader = -1, .dormant = BIT(0)};
    assert_verdict(remove_machine("m0"), BLOCKED, ESTATE, "m0 has data of the log \"rota\"");
    assert_changes(remove_stolen("m0"));

    begin("ddd");
    closed = &view.logs[view.logs_n++];
    *closed = (struct zn_log_view){.name = "rota", .leader = -1, .dormant = BIT(0) | BIT(1)};
    /* m1 may lack writes that m0 and m2 have acknowledged. */
    assert_verdict(remove_machine("m0"), BLOCKED, ESTATE, "m0 has data of the log \"rota\"");

    *closed = view.logs[0];
    closed->leader = 1;
    closed->dormant = BIT(0);
    assert_changes(remove_machine("m0"));
}

TEST(a_join_waits_while_the_program_of_the_cluster_is_closing_its_logs)
{
    begin("d");
    assert_changes(invite(1, ""));
    *seats = (struct zn_log_view){.name = "seats", .leader = -1, .dormant = 1, .closed = 1};
    assert_waits(admit(1, "new", 2), "has closed seats");
    seats->closed = 0;
    assert_verdict(admit(1, "new", 2), REFUSED, ECONFIG, "runs seats, but the cluster does not");
}

/* ---- rule 12 ---- */

/* Makes a cluster of three that lists "seats", and "rota", which only m0 has. */
static struct zn_log_view *begin_with_closed_log(void)
{
    begin("ddd");
    view.cataloguing = view.answered;
    struct zn_log_view *rota = &view.logs[view.logs_n++];
    *rota = (struct zn_log_view){.name = "rota", .leader = -1, .dormant = 1, .stored = 1};
    assert_true(step());
    assert_false(step());
    assert_int_equal(document.logs.n, 2);
    return rota;
}

static void stop_with_closed_log(void)
{
    stop(BIT(0));
    view.cataloguing = view.answered;
    view.logs_n--;
    seats->leader = system_log->leader = 1;
}

TEST(the_last_copy_of_a_log_stays_even_if_its_machine_is_down)
{
    struct zn_log_view *rota = begin_with_closed_log();
    stop_with_closed_log();
    assert_false(step());
    assert_verdict(remove_machine("m0"), BLOCKED, ESTATE, "last copy of the log \"rota\"");
    assert_changes(invite(1, ""));
    view.logs_n++;
    rota->dormant = rota->stored = BIT(1);
    assert_changes(remove_machine("m0"));
    assert_false(document.logs.at[1].is_orphan);
}

TEST(a_log_that_has_left_with_a_stolen_machine_stays_listed_until_it_has_begun_again)
{
    struct zn_log_view *rota = begin_with_closed_log();
    stop_with_closed_log();
    assert_changes(remove_stolen("m0"));
    assert_false(document.logs.at[0].is_orphan);
    assert_true(document.logs.at[1].is_orphan);
    view.answered = view.cataloguing = view.current = 7;
    assert_false(step());
    view.logs_n++;
    rota->stored = BIT(1);
    assert_true(step());
    assert_false(document.logs.at[1].is_orphan);
}

TEST(a_log_is_listed_until_no_machine_reports_it)
{
    struct zn_log_view *rota = begin_with_closed_log();
    *rota = (struct zn_log_view){.name = "rota", .leader = -1, .lost = BIT(0)};
    assert_false(step());
    view.logs_n--;
    assert_true(step());
    assert_int_equal(zn_listed_logs_find(&document.logs, "rota"), -1);
}

TEST(no_log_is_listed_while_a_machine_lacks_a_catalog_or_the_machine_is_alone)
{
    begin("ddd");
    view.cataloguing = BIT(0) | BIT(1);
    assert_false(step());
    begin("d");
    view.cataloguing = BIT(0);
    assert_false(step());
    assert_changes(invite(1, ""));
    assert_changes(admit(1, "new", 2));
    assert_int_equal(zn_listed_logs_find(&document.logs, "seats"), 0);
}

/* ---- rule 10 ---- */

TEST(a_revocation_is_done_when_every_listed_machine_has_stored_it)
{
    begin("dddn");
    add_client(&document);
    add_client(&document);
    assert_changes(revoke_client("c0"));
    assert_true(is_retired(CLIENT_KEY));
    assert_int_equal(zn_document_find_client(&document, "c1"), 0);
    view.current = BIT(0) | BIT(2);
    assert_waits(revoke_client("c0"), "may still accept the key: m1,m3.");
    settle();
    stop(BIT(3));
    assert_verdict(revoke_client("c0"), BLOCKED, EUNKNOWN, "may still accept the key: m3.");
    assert_changes(remove_machine("m3"));
    assert_verdict(revoke_client("c0"), BLOCKED, EUNKNOWN, "m3.");
    assert_changes(remove_stolen("m3"));
    assert_done(revoke_client("c0"));
}

TEST(only_the_removal_of_a_stolen_machine_waits_for_every_machine)
{
    begin("dddn");
    stop(BIT(3));
    assert_changes(remove_stolen("m2"));
    settle();
    assert_true(step());
    settle();
    stop(BIT(2));
    assert_verdict(remove_stolen("m2"), BLOCKED, EUNKNOWN, "may still accept the key: m3.");
    assert_done(remove_machine("m2"));
    settle();
    assert_done(remove_stolen("m2"));
}

/* ---- keys ---- */

TEST(a_rotation_lists_both_keys_and_then_retires_one)
{
    for (int keeps_old = 0; keeps_old < 2; keeps_old++) {
        size_t staying = keeps_old ? MACHINE_KEY : 1, retired = keeps_old ? 1 : MACHINE_KEY;
        begin("dd");
        assert_changes(with_key("add_key", "m0", 1));
        assert_memory_equal(document.machines[0].keys.bytes[0], key(MACHINE_KEY), ZN_KEY_BYTES);
        assert_memory_equal(document.machines[0].keys.bytes[1], key(1), ZN_KEY_BYTES);
        assert_waits(with_key("add_key", "m0", 2), "has not been retired yet");
        assert_refused(with_key("retire_key", "m0", MACHINE_KEY + 1), ESECURITY, "does not belong");
        assert_changes(with_key("retire_key", "m0", staying));
        assert_true(is_retired(retired) && !is_retired(staying));
        assert_refused(with_key("retire_key", "m0", retired), ESECURITY, "does not belong");
        assert_refused(with_key("add_key", "m0", retired), ESECURITY, "used before");
        assert_changes(with_key("add_key", "m0", 2));
    }
}

TEST(a_grant_is_done_when_the_connected_machines_have_stored_it)
{
    begin("ddd");
    assert_changes(with_key("grant", "reader", 1));
    assert_int_equal(document.clients[0].may, ZMQNET_RIGHT_READ);
    view.current &= ~BIT(2);
    assert_waits(with_key("grant", "reader", 1), "m2");
    stop(BIT(2));
    assert_done(with_key("grant", "reader", 1));
}

TEST(a_revoked_client_can_return_only_with_a_new_key)
{
    begin_with_everything();
    assert_changes(revoke_client("c0"));
    assert_refused(with_key("grant", "c0", CLIENT_KEY), ESECURITY, "used before");
    assert_changes(with_key("grant", "c0", 1));
}

TEST(the_number_of_clients_is_limited)
{
    begin("d");
    while (document.clients_n < ZN_KEYED_CLIENTS_MAX - 1)
        add_client(&document);
    assert_changes(with_key("grant", "last", 1));
    assert_refused(with_key("grant", "new", 2), EFULL, "256 clients");
    assert_changes(revoke_client("last"));
    assert_changes(with_key("grant", "new", 2));
}

static void rotate(size_t key_number)
{
    assert_changes(with_key("add_key", "m0", key_number));
    assert_changes(with_key("retire_key", "m0", key_number));
}

TEST(a_full_list_of_retired_keys_forgets_clients_first_and_then_the_oldest)
{
    begin("d");
    for (size_t i = 0; i < ZN_RETIRED_KEYS_MAX - 1; i++)
        add_retired(&document, i == 7 || i == ZN_RETIRED_KEYS_MAX - 2);
    rotate(1);
    assert_true(is_retired(RETIRED_KEY + 7));
    rotate(2);
    assert_true(!is_retired(RETIRED_KEY + 7) && is_retired(RETIRED_KEY + ZN_RETIRED_KEYS_MAX - 2));
    rotate(3);
    assert_true(!is_retired(RETIRED_KEY + ZN_RETIRED_KEYS_MAX - 2) && is_retired(RETIRED_KEY));
    rotate(4);
    assert_true(!is_retired(RETIRED_KEY) && is_retired(RETIRED_KEY + 1) && is_retired(3));
    assert_int_equal(document.retired_n, ZN_RETIRED_KEYS_MAX);

    add_client(&document);
    assert_changes(revoke_client("c0"));
    assert_done(revoke_client("c0"));
}

/* ---- epochs ---- */

static void recover(size_t self, uint64_t epoch)
{
    const struct zn_lineage before = document.lineage;
    zn_edit_recover(&document, self, epoch);
    assert_int_equal(zn_lineage_compare(&document.lineage, &before), ZN_KIN_DESCENDANT);
    check_document(&document);
    settle();
}

TEST(a_new_cluster_has_one_voting_machine)
{
    struct zn_machine machine = {.name = "alpha", .keys.n = 1, .address = "alpha:1"};
    make_largest_document(&document);
    zn_edit_create(&document, &machine, CLUSTER_ID, FIRST_EPOCH);
    check_document(&document);
    assert_true(document.lineage.version == 1 && document.lineage.epochs_n == 1);
    assert_int_equal(document.clients_n + document.invitations_n + document.retired_n, 0);
    assert_int_equal(zn_document_with_role(&document, ZMQNET_ROLE_MEMBER), 1);
    assert_false(zn_edit_has_open_step(&document, facts.view, NOW_S));
}

TEST(a_recovery_retires_the_other_machines_and_keeps_clients_and_revocations)
{
    begin_with_everything();
    add_client(&document);
    assert_changes(revoke_client("c0"));
    stpcpy(document.machines[2].address, "moved:1");
    recover(2, 0xe2);
    assert_int_equal(document.machines_n, 1);
    assert_string_equal(document.machines[0].name, "m2");
    assert_string_equal(document.machines[0].first_address, "moved:1");
    assert_true(is_retired(MACHINE_KEY) && is_retired(MACHINE_KEY + 1) && is_retired(SECOND_KEY));
    assert_true(is_retired(CLIENT_KEY));
    assert_int_equal(zn_document_find_client(&document, "c1"), 0);
    assert_int_equal(document.invitations_n, 0);
}

TEST(the_survivor_votes_whatever_it_was_before)
{
    for (size_t self = 1; self < 6; self++) {
        begin("downddd");
        document.machines[4].phase = ZN_MACHINE_JOINING;
        document.machines[5].phase = ZN_MACHINE_LEAVING;
        document.machines[6].phase = ZN_MACHINE_STOLEN;
        recover(self, 0xe2);
        assert_int_equal(zn_document_role(&document, 0), ZMQNET_ROLE_MEMBER);
        assert_int_equal(document.retired_n, 5);
        assert_false(zn_edit_has_open_step(&document, facts.view, NOW_S));
    }
}

TEST(two_recoveries_from_one_document_are_siblings)
{
    begin("dd");
    next = document;
    zn_edit_recover(&next, 1, 0xe3);
    recover(0, 0xe2);
    assert_int_equal(zn_lineage_compare(&document.lineage, &next.lineage), ZN_KIN_SIBLING);
}

/* A machine that is too old to be recognized is not fenced. */
TEST(the_oldest_epoch_is_forgotten_when_the_list_is_full)
{
    begin("d");
    const struct zn_lineage first = document.lineage;
    for (uint64_t epoch = 1; epoch < ZN_EPOCHS_MAX; epoch++)
        recover(0, epoch);
    assert_int_equal(zn_lineage_compare(&document.lineage, &first), ZN_KIN_DESCENDANT);
    recover(0, ZN_EPOCHS_MAX);
    assert_int_equal(document.lineage.epochs_n, ZN_EPOCHS_MAX);
    for (size_t i = 0; i < ZN_EPOCHS_MAX; i++)
        assert_int_equal(document.lineage.epochs[i], i + 1);
    assert_int_equal(zn_lineage_compare(&document.lineage, &first), ZN_KIN_SIBLING);
}

/* The thief of a machine's key can hand out a document with any version. */
TEST(the_highest_version_stops_all_edits_until_a_recovery)
{
    begin_with_everything();
    document.lineage.version = ZN_DOCUMENT_VERSION_MAX - 1;
    assert_changes(apply_kind(ZN_EDIT_ADMIT));
    settle();
    assert_false(step());
    assert_refused(invite(2, ""), ESTATE, "`recover`");
    recover(0, 0xe2);
    assert_changes(invite(2, ""));
}

TEST(a_recovery_retires_every_machine_of_the_largest_document)
{
    make_largest_document(&document);
    recover(0, 0xe2);
    for (size_t i = 1; i < ZN_MACHINES_MAX; i++)
        assert_true(is_retired(MACHINE_KEY + i) && is_retired(SECOND_KEY + i));
}
