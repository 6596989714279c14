/* SPDX-License-Identifier: MIT */
/* The file in which a machine stores its state, and the copy of that file. */
#include "unit.h"

#include <errno.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "allocs.h"
#include "cluster/state.h"
#include "core/cluster_driver.h"
#include "files.h"
#include "mesh/peers/keyed.h"

#define STATE_TEST(name) TEST_WITH(name, set_up, tear_down)

static char dir[32], original[64], copy[64];
static struct zn_machine_state stored, loaded;
static struct zmqnet_diag diag;

static struct zn_key_pair *new_keys(void)
{
    struct zn_key_pair *keys = zn_key_pair_new();
    assert_non_null(keys);
    zn_key_pair_generate(keys->public_key, keys->secret_key);
    return keys;
}

static void become_machine(size_t index)
{
    stpcpy(stored.name, stored.document.machines[index].name);
    memcpy(stored.document.machines[index].keys.bytes[0], stored.keys->public_key, ZN_KEY_BYTES);
}

/* The machine is m1 of three. */
static int set_up(void **state)
{
    (void)state;
    stpcpy(dir, "/tmp/zmqnet-state-XXXXXX");
    assert_non_null(mkdtemp(dir));
    snprintf(original, sizeof original, "%s/" ZN_MACHINE_FILE, dir);
    snprintf(copy, sizeof copy, "%s/cluster.copy.json", dir);
    memset(&stored, 0, sizeof stored);
    stored.standing = ZN_JOINED;
    stored.keys = new_keys();
    stpcpy(stored.address, "127.0.0.1:3264");
    make_document(&stored.document, "ddd");
    become_machine(1);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    files_end();
    zn_state_clear(&stored);
    zn_state_clear(&loaded);
    return files_remove_directory(dir);
}

static void store(void) { assert_int_equal(zn_state_store(&stored, dir), 0); }

static int load(void)
{
    zn_state_clear(&loaded);
    memset(&loaded, 0, sizeof loaded);
    int rc = zn_state_load(&loaded, dir, &diag);
    assert_true(rc == 0 || (!loaded.keys && !loaded.next_keys && !loaded.join_keys));
    return rc;
}

static void assert_same_keys(const struct zn_key_pair *a, const struct zn_key_pair *b)
{
    assert_int_equal(!a, !b);
    if (a)
        assert_memory_equal(a, b, sizeof *a);
}

static void assert_loads(void)
{
    assert_int_equal(load(), 0);
    assert_int_equal(loaded.standing, stored.standing);
    assert_string_equal(loaded.name, stored.name);
    assert_string_equal(loaded.given_name, stored.given_name);
    assert_string_equal(loaded.listen_host, stored.listen_host);
    assert_string_equal(loaded.address, stored.address);
    assert_same_keys(loaded.keys, stored.keys);
    assert_same_keys(loaded.next_keys, stored.next_keys);
    assert_same_keys(loaded.join_keys, stored.join_keys);
    assert_memory_equal(loaded.join_invitation, stored.join_invitation, ZN_KEY_BYTES);
    assert_memory_equal(loaded.used_invitation, stored.used_invitation, ZN_KEY_BYTES);
    assert_int_equal(loaded.aside_id, stored.aside_id);
    assert_int_equal(loaded.resets_system_log, stored.resets_system_log);
    assert_int_equal(loaded.restores, stored.restores);
    assert_int_equal(loaded.dropped_n, stored.dropped_n);
    assert_memory_equal(loaded.dropped, stored.dropped, sizeof loaded.dropped);
    assert_memory_equal(&loaded.rejected, &stored.rejected, sizeof loaded.rejected);
    same_document(&loaded.document, &stored.document);
}

static void damage(const char *path)
{
    FILE *file = fopen(path, "r+");
    assert_non_null(file);
    assert_int_equal(fseek(file, 100, SEEK_SET), 0);
    assert_true(fputs("damage", file) >= 0);
    assert_int_equal(fclose(file), 0);
}

/* ---- round trips ---- */

STATE_TEST(rejected_epochs_are_stored)
{
    for (uint64_t i = 0; i < ZN_REJECTED_EPOCHS_MAX; i++)
        zn_rejected_add(&stored.rejected, UINT64_MAX - i);
    store();
    assert_loads();
}

STATE_TEST(an_empty_or_missing_directory_has_no_state)
{
    assert_int_equal(load(), 1);
    assert_int_equal(zn_state_load(&loaded, "/nonexistent/directory", &diag), 1);
}

STATE_TEST(each_standing_survives_a_restart)
{
    stpcpy(stored.document.machines[2].address, "moved:1");
    for (int standing = ZN_SUPERSEDED; standing >= ZN_UNJOINED; standing--) {
        stored.standing = (enum zn_standing_in_cluster)standing;
        stored.restores = standing == ZN_JOINED;
        stored.resets_system_log = standing == ZN_REMOVED;
        if (standing == ZN_UNJOINED)
            memset(&stored.document, 0, sizeof stored.document);
        store();
        assert_loads();
    }
}

STATE_TEST(the_largest_state_survives_a_restart_and_is_a_peers_file)
{
    make_largest_document(&stored.document);
    become_machine(0);
    for (size_t i = 0; i < ZN_MACHINES_MAX; i++) {
        struct zn_dropped_machine *machine = &stored.dropped[stored.dropped_n++];
        write_longest_name(machine->name, i);
        write_longest_address(machine->address, i);
        memcpy(machine->key, key(i), ZN_KEY_BYTES);
        /* A hint is stored without leading zeros in its port. */
        stpcpy(stored.document.machines[i].address + ZN_HOST_MAX, ":65535");
    }
    for (; stored.keys->former_n < ZN_FORMER_KEYS_MAX; stored.keys->former_n++)
        memcpy(stored.keys->former[stored.keys->former_n], key(stored.keys->former_n),
               ZN_KEY_BYTES);
    stored.next_keys = new_keys();
    stored.join_keys = new_keys();
    stored.aside_id = UINT64_MAX;
    memcpy(stored.join_invitation, key(1), ZN_KEY_BYTES);
    memcpy(stored.used_invitation, key(2), ZN_KEY_BYTES);
    write_longest_name(stored.given_name, 1);
    write_longest_address(stored.address, 1);
    memset(stored.listen_host, 'h', ZN_HOST_MAX);
    store();
    assert_loads();

    zmqnet_peers *peers;
    assert_int_equal(zmqnet_peers_load(original, &peers, NULL, 0, NULL), 0);
    assert_int_equal(peers->n, ZN_MACHINES_MAX);
    assert_string_equal(peers->managed.machine, stored.name);
    zmqnet_peers_free(&peers);
}

STATE_TEST(a_machine_outside_of_its_cluster_admits_nobody_else)
{
    add_client(&stored.document);
    add_invitation(&stored.document, ZN_ROLE_DEFAULT);
    for (int standing = ZN_UNJOINED; standing <= ZN_SUPERSEDED; standing++) {
        bool is_joined = standing == ZN_JOINED;
        zmqnet_peers *peers;
        stored.standing = (enum zn_standing_in_cluster)standing;
        assert_int_equal(zn_state_peers(&stored, &peers), 0);
        assert_int_equal(peers->n, is_joined ? 3 : 1);
        size_t admitted_n = peers->clients_n;
        for (size_t i = 0; i < peers->managed.guests_n; i++)
            admitted_n += peers->managed.guests[i].kind != ZN_GUEST_REVOKED;
        assert_int_equal(admitted_n, is_joined ? 2 : 0);
        assert_int_equal(peers->replicas[zmqnet_peers_find(peers, "m1")].shown.role,
                         is_joined || standing == ZN_SUPERSEDED ? ZMQNET_ROLE_MEMBER
                                                                : ZMQNET_ROLE_NONE);
        assert_int_equal(peers->security, ZMQNET_SECURITY_REQUIRED);
        assert_null(memmem(peers->text, peers->text_bytes, "secret", 6));
        zmqnet_peers_free(&peers);
    }
}

STATE_TEST(a_cluster_is_new_until_it_has_known_another_key)
{
    struct zn_document *document = &stored.document;
    size_t *counts[] = {&document->machines_n, &document->clients_n, &document->invitations_n,
                        &document->retired_n};
    make_document(document, "d");
    assert_true(zn_state_is_new_cluster(&stored));
    for (size_t i = 0; i < 4; i++) {
        ++*counts[i];
        assert_false(zn_state_is_new_cluster(&stored));
        --*counts[i];
    }
    stored.standing = ZN_REMOVED;
    assert_false(zn_state_is_new_cluster(&stored));
}

/* ---- damage ---- */

STATE_TEST(a_damaged_or_missing_file_is_restored_from_the_copy)
{
    store();
    assert_false(zn_state_needs_repair(dir));
    damage(original);
    assert_loads();
    assert_true(zn_state_needs_repair(dir));
    assert_int_equal(unlink(original), 0);
    assert_loads();
    assert_true(zn_state_needs_repair(dir));
    store();
    assert_false(zn_state_needs_repair(dir));
    assert_int_equal(unlink(copy), 0);
    assert_loads();
}

/* A read error may make the next start use the copy, which is then ahead of the file. */
STATE_TEST(a_file_that_is_behind_its_copy_needs_repair)
{
    char previous[sizeof original + 8];
    snprintf(previous, sizeof previous, "%s.old", original);
    store();
    assert_int_equal(rename(original, previous), 0);
    stored.document.lineage.version++;
    store();
    assert_int_equal(rename(previous, original), 0);
    assert_true(zn_state_needs_repair(dir));
}

STATE_TEST(a_damaged_copy_does_no_harm)
{
    store();
    damage(copy);
    assert_loads();
    assert_true(zn_state_needs_repair(dir));
}

/* A machine without a state would create a new cluster. */
STATE_TEST(a_state_without_an_intact_file_is_an_error)
{
    store();
    damage(original);
    damage(copy);
    assert_int_equal(load(), ZMQNET_ECONFIG);
    assert_contains(diag.text, "/cluster.json is damaged, or is from a later release");
    assert_int_equal(unlink(original), 0);
    assert_int_equal(load(), ZMQNET_ECONFIG);
    assert_contains(diag.text, "/cluster.copy.json is damaged");
    assert_int_equal(rename(copy, original), 0);
    assert_int_equal(load(), ZMQNET_ECONFIG);
}

STATE_TEST(the_copy_does_not_hide_that_others_can_read_the_key)
{
    store();
    assert_int_equal(chmod(original, 0644), 0);
    assert_int_equal(load(), ZMQNET_ESECURITY);
    assert_contains(diag.text, "chmod 600");
}

STATE_TEST(a_document_must_list_the_machine_with_its_key)
{
    stpcpy(stored.name, "m0");
    store();
    assert_int_equal(load(), ZMQNET_ECONFIG);
    stpcpy(stored.name, "stranger");
    store();
    assert_int_equal(load(), ZMQNET_ECONFIG);
}

STATE_TEST(an_invalid_member_behind_a_valid_checksum_is_refused)
{
    static const char *const rows[][2] = {
        {"standing", "'unknown'"},     {"standing", "1"},        {"given_name", "'a b'"},
        {"listen_host", "1"},          {"address", "'no port'"}, {"former_secret_keys", "[1]"},
        {"next_secret_key", "'x'"},    {"join_secret_key", "1"}, {"join_invitation", "null"},
        {"used_invitation", "null"},   {"aside_id", "1"},        {"dropped", "[{'name': 'a'}]"},
        {"document", "{'format': 2}"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        uint8_t secret_key[ZN_KEY_BYTES];
        json_t *root;
        store();
        assert_int_equal(unlink(copy), 0);
        assert_int_equal(zn_keyed_peers_read(original, &root, secret_key, &diag), 0);
        json_object_set_new(json_object_get(json_object_get(root, ZN_MANAGED_MEMBER), "state"),
                            rows[i][0], parse_json(rows[i][1]));
        assert_int_equal(zn_keyed_peers_write(original, root, secret_key), 0);
        json_decref(root);
        assert_int_equal(load(), ZMQNET_ECONFIG);
    }
}

/* ---- faults ---- */

/* Asserts that a restart finds `version` or the next version, and that the copy is never older. */
static void assert_old_or_new(uint64_t version)
{
    assert_int_equal(load(), 0);
    uint64_t found = loaded.document.lineage.version;
    assert_in_range(found, version, version + 1);
    damage(original);
    assert_int_equal(load(), 0);
    assert_in_range(loaded.document.lineage.version, found, version + 1);
}

STATE_TEST(a_failed_store_leaves_the_old_or_the_new_state)
{
    bool has_failed = true;
    for (int n = 0; has_failed; n++) {
        store();
        uint64_t version = stored.document.lineage.version++;
        files_fail(n, 1, ENOSPC);
        int error = zn_state_store(&stored, dir);
        has_failed = files_end();
        if (error == 0)
            assert_loads();
        assert_old_or_new(version);
    }
}

STATE_TEST(a_crash_during_a_store_leaves_the_old_or_the_new_state)
{
    enum { CRASHED, STORED, FAILED };
    int status = CRASHED;
    for (int n = 0; WEXITSTATUS(status) == CRASHED; n++) {
        store();
        uint64_t version = stored.document.lineage.version++;
        pid_t child = fork();
        if (child == 0) {
            files_exit(n);
            _exit(zn_state_store(&stored, dir) == 0 ? STORED : FAILED);
        }
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFEXITED(status) && WEXITSTATUS(status) != FAILED);
        assert_old_or_new(version);
    }
}

static void *allocate(size_t bytes) { return malloc(bytes); }

STATE_TEST(a_failed_allocation_stores_no_incomplete_state)
{
    bool has_failed = true;
    stored.next_keys = new_keys();
    store();
    json_set_alloc_funcs(allocate, free);
    for (size_t n = 0; has_failed; n++) {
        allocs_fail(n, ALLOCS_OF_THIS_THREAD);
        int error = zn_state_store(&stored, dir);
        has_failed = allocs_end();
        assert_true(error == 0 || (error == ENOMEM && has_failed));
        assert_loads();
    }
}
