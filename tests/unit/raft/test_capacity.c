/* SPDX-License-Identifier: MIT */
/* The log of an idle replica. */
#include "unit.h"

#include <stdlib.h>

#include "raft/internal.h"

#define ENTRY_BYTES (1u << 20)

static struct zn_raft *open_raft(void)
{
    struct zn_raft *r;
    assert_int_equal(zn_raft_open(&r, &(struct zn_raft_options){.state.member_id = 1}), 0);
    return r;
}

static void apply_entry(struct zn_raft *r)
{
    struct zn_raft_command *command =
        zn_raft_command_new((struct zmqnet_id){1, 1}, 0, NULL, ENTRY_BYTES);
    assert_true(zn_raft_make_cell(r));
    zn_raft_log_append(&r->log, (struct zn_raft_entry){.term = 1, .command = command});
    zn_raft_command_drop(&command);
    zn_raft_log_cover(&r->log, r->log.last);
    r->last_applied = r->log.last;
}

TEST(only_entries_that_are_applied_and_durable_leave)
{
    struct zn_raft *r = open_raft();
    for (int i = 0; i < 10; i++)
        apply_entry(r);
    r->last_applied = 6;
    r->log.persisted = 8;
    assert_int_equal(zn_raft_shrink(r, 5 * ENTRY_BYTES / 2) / ENTRY_BYTES, 4);
    r->last_applied = 10;
    zn_raft_shrink(r, 0);
    assert_int_equal(r->log.base, 8);
    zn_raft_close(&r);
}

TEST(a_shared_limit_counts_no_uncommitted_entries)
{
    struct zn_raft *r = open_raft();
    for (int i = 0; i < 10; i++)
        apply_entry(r);
    assert_int_equal(zn_raft_memory_bytes(r) / ENTRY_BYTES, 10);
    r->last_applied = 2;
    r->commit_index = 5;
    assert_false(zn_raft_has_full_backlog(r));
    zn_raft_limit_backlog(r, 3 * ENTRY_BYTES);
    assert_true(zn_raft_has_full_backlog(r));
    r->last_applied = 3; /* the five that are not committed stay */
    assert_false(zn_raft_has_full_backlog(r));
    zn_raft_close(&r);
}

TEST(entries_that_wait_for_the_disk_count_as_backlog)
{
    struct zn_raft *r = open_raft();
    for (int i = 0; i < 10; i++)
        apply_entry(r);
    r->commit_index = 10;
    zn_raft_limit_backlog(r, 3 * ENTRY_BYTES);
    assert_false(zn_raft_has_full_backlog(r));
    r->log.persisted = 7;
    assert_true(zn_raft_has_full_backlog(r));
    zn_raft_close(&r);
}

TEST(entries_without_a_body_take_memory_too)
{
    struct zn_raft *r = open_raft();
    for (int i = 0; i < 1000; i++) {
        assert_true(zn_raft_make_cell(r));
        zn_raft_log_append(&r->log, (struct zn_raft_entry){.term = 1});
    }
    zn_raft_log_cover(&r->log, 1000);
    r->last_applied = 1000;
    zn_raft_shrink(r, 100 * sizeof(struct zn_raft_entry));
    assert_in_range(r->log.base, 900, 999);
    zn_raft_close(&r);
}
