/* SPDX-License-Identifier: MIT */
/* The rules of log/backup/choice.h. */
#include <string.h>
#include <unistd.h>

#include "base/errors.h"
#include "disk/files/snapshot_file.h"
#include "log/backup/choice.h"
#include "unit/disk/files/storage_driver.h"

static const struct zn_identity FIRST = {.log_id = 50};
static const struct zn_identity RESTORED = {.log_id = 20, .ancestors = {{50}}};
static const struct zn_identity SIBLING = {.log_id = 70, .ancestors = {{50}}};
static const struct zn_identity FOREIGN = {.log_id = 90};

static struct zn_choice choice;
static struct zmqnet_diag diag;
static int skipped_n;

static int save_nothing(FILE *, void *) { return 0; }

static void put(const char *name, const char *log, struct zn_identity identity, uint64_t index)
{
    struct zn_snapshot_writer writer;
    struct zn_fault fault;
    struct zn_raft_command *members = one_member();
    struct zn_snapshot_contents contents = {
        .index = index,
        .term = 1,
        .group_id = identity.log_id,
        .members = members,
        .label = {.identity = identity, .time_us = 1000 - index}, /* the clock runs backwards */
        .save = save_nothing};
    stpcpy(contents.label.log, log);
    int dir = zn_fs_open(AT_FDCWD, directory, O_RDONLY | O_DIRECTORY);
    assert_int_equal(zn_snapshot_writer_open(&writer, dir, &fault), 0);
    assert_int_equal(zn_snapshot_write(&writer, &contents), 0);
    zn_snapshot_writer_close(&writer);
    zn_raft_command_drop(&members);
    assert_int_equal(zn_fs_rename(dir, ZN_NEW_SNAPSHOT_NAME, name), 0);
    zn_fs_close(&dir);
}

static int use(const char *path, struct zmqnet_diag *why, void *)
{
    if (strstr(path, "/full"))
        return zn_error_set(why, ZMQNET_ENOSPACE, "no room");
    return strstr(path, "/new") ? zn_error_set(why, ZMQNET_ECONFIG, "too new") : 0;
}

static void count_skip(const char *, const char *, void *) { skipped_n++; }

static int choose(struct zn_choice_options options)
{
    options.dir = directory;
    options.log = "Shop";
    options.use = use;
    options.on_skip = count_skip;
    skipped_n = 0;
    return zn_choice_make(&choice, &options, &diag);
}

static void assert_chooses(struct zn_choice_options options, const char *name)
{
    assert_int_equal(choose(options), 0);
    assert_string_equal(choice.name, name);
}

static void assert_fails(struct zn_choice_options options, int code, const char *part)
{
    assert_int_equal(choose(options), code);
    if (!strstr(diag.text, part))
        fail_msg("%s", diag.text);
}

CASE(the_label_decides_and_not_the_name_or_the_time)
{
    put_file("notes.txt", "text", 4);
    put_file("raft-Rota.backup", "text", 4);
    put("raft-Shop.backup", "Rota", FIRST, 90);
    put(".unfinished-1", "Shop", FIRST, 80);
    assert_chooses((struct zn_choice_options){.present = FIRST}, "");
    put("a", "Shop", FIRST, 7);
    put("b", "Shop", FIRST, 9);
    put("c", "Shop", FIRST, 8);
    put("d", "Shop", FOREIGN, 99);
    assert_chooses((struct zn_choice_options){.present = FIRST}, "b");
    assert_string_equal(choice.skipped, "");
}

CASE(a_damaged_or_rejected_backup_is_skipped_and_named)
{
    put("new1", "Shop", FIRST, 8);
    put("new2", "Shop", FIRST, 9);
    put_file("monday.backup", "", 0);
    const char *list = "new2 and 1 more (too new); monday.backup (it is empty)";
    assert_fails((struct zn_choice_options){.present = FIRST}, ZMQNET_ECONFIG, list);
    put("old", "Shop", FIRST, 7);
    assert_chooses((struct zn_choice_options){.present = FIRST}, "old");
    assert_string_equal(choice.skipped, list);
    assert_int_equal(skipped_n, 3);
    put("full", "Shop", FIRST, 10);
    assert_fails((struct zn_choice_options){.present = FIRST}, ZMQNET_ENOSPACE, "no room");
}

CASE(a_long_list_ends_with_a_count)
{
    for (unsigned i = 1; i <= 40; i++) {
        char name[64];
        (void)snprintf(name, sizeof name, "Shop-%u-20270101T000000Z.backup", i);
        put(name, "Shop", FIRST, i);
        cut(name, i);
    }
    assert_fails((struct zn_choice_options){}, ZMQNET_ECONFIG, " more. Nothing was changed. Pass");
    assert_int_equal(skipped_n, 40);
}

CASE(an_ancestor_counts_up_to_the_restore)
{
    const struct zn_choice_options options = {.present = RESTORED, .restored_index = 7};
    put("abandoned", "Shop", FIRST, 30);
    assert_chooses(options, "abandoned");
    put("source", "Shop", FIRST, 7);
    put("sibling", "Shop", SIBLING, 40);
    assert_chooses(options, "source");
    put("own", "Shop", RESTORED, 8);
    assert_chooses(options, "own");
}

CASE(without_a_present_log_the_last_descendant_wins_unless_it_has_a_rival)
{
    put("first", "Shop", FIRST, 30);
    put("restored", "Shop", RESTORED, 8);
    assert_chooses((struct zn_choice_options){}, "restored");
    put("sibling", "Shop", SIBLING, 9);
    assert_fails((struct zn_choice_options){}, ZMQNET_ECONFIG, "sibling and restored");
    put("sibling", "Shop", FOREIGN, 9);
    assert_fails((struct zn_choice_options){}, ZMQNET_ECONFIG, "unrelated");
}

CASE(another_installation_needs_consent_and_never_stands_in)
{
    const struct zn_choice_options consent = {.present = FIRST, .takes_other_installation = true};
    put("foreign", "Shop", FOREIGN, 30);
    assert_fails((struct zn_choice_options){.present = FIRST}, ZMQNET_EHASDATA, "installation");
    assert_chooses(consent, "foreign");
    put("new", "Shop", FIRST, 8);
    assert_fails((struct zn_choice_options){.present = FIRST}, ZMQNET_ECONFIG, "too new");
    assert_fails(consent, ZMQNET_ECONFIG, "foreign and new");
}
