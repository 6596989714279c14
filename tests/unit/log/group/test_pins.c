/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include "disk/files/limits.h"
#include "log/group/limits.h"
#include "log/group/pins.h"

/* As many as the owner gets. */
static uint64_t fill(struct zn_pins *pins, uint32_t bucket, uint64_t now_us)
{
    struct zn_pin_holder holder = {.bucket = bucket};
    for (; zn_pins_admit(pins, holder, now_us); holder.backup_id++)
        zn_pins_set(pins, holder, 100 + holder.backup_id, now_us);
    return holder.backup_id;
}

TEST(an_owner_leaves_room_for_others)
{
    struct zn_pins pins = {0};
    assert_int_equal(fill(&pins, 1, 0), ZN_RAFT_BACKUPS_MAX / 2);
    assert_int_equal(fill(&pins, 2, 0), ZN_RAFT_BACKUPS_MAX / 4);
    assert_int_equal(fill(&pins, 1, 0), ZN_RAFT_BACKUPS_MAX / 2); /* these go on */
    assert_int_equal(fill(&pins, 3, ZN_RAFT_BACKUP_IDLE_US), ZN_RAFT_BACKUPS_MAX / 2);
}

TEST(a_snapshot_stays_until_its_last_reader_is_done_or_idle)
{
    const struct zn_pin_holder first = {.bucket = 1, .backup_id = 7};
    const struct zn_pin_holder second = {.bucket = 2, .backup_id = 7};
    struct zn_pins pins = {0};
    zn_pins_set(&pins, first, 5, 0);
    zn_pins_set(&pins, second, 5, 0);
    zn_pins_release(&pins, first);
    assert_true(zn_pins_has(&pins, 5, 0));
    assert_false(zn_pins_has(&pins, 5, ZN_RAFT_BACKUP_IDLE_US));
    zn_pins_set(&pins, second, 6, 0);
    assert_false(zn_pins_has(&pins, 5, 0));
}
