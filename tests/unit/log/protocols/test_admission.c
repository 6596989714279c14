/* SPDX-License-Identifier: MIT */
/* The rules of log/protocols/admission.h. */
#include "unit.h"

#include <stdlib.h>

#include "base/units.h"
#include "log/calls/limits.h"
#include "log/protocols/admission.h"
#include "log/protocols/limits.h"

#define NOW_US (100 * ZN_SECOND)
#define LATE_US (NOW_US + 60 * ZN_SECOND)

static struct zn_admission_queue queue;
static uint64_t owner; /* of the next offers */

static void begin(void)
{
    queue = (struct zn_admission_queue){.term = 1};
    owner = 1;
    assert_int_equal(zn_admission_open(&queue, 7), 0);
}

static bool offer_bytes(uint64_t seq, uint32_t bytes, int from, uint64_t deadline_us)
{
    static const uint8_t zeros[1 << 20];
    struct zn_raft_command *command =
        zn_raft_command_new((struct zmqnet_id){9, seq}, 1, zeros, bytes);
    const struct zn_admission_offer offer = {command, {.owner = owner}, from, deadline_us};
    bool is_taken = zn_admission_offer(&queue, &offer, NOW_US);
    zn_raft_command_drop(&command);
    return is_taken;
}

static bool offer(uint64_t seq) { return offer_bytes(seq, 1, 0, LATE_US); }

static void append(uint64_t seq, uint64_t index)
{
    assert_int_equal(zn_admission_judge(&queue, 0, NOW_US), ZN_ADMISSION_APPEND);
    assert_int_equal(zn_admission_head(&queue)->command->id.seq, seq);
    zn_admission_pop(&queue, zn_admission_head(&queue), index);
}

TEST(a_retry_is_no_second_entry_until_the_first_is_applied)
{
    begin();
    assert_true(offer(1));
    assert_true(offer(1));
    append(1, 10);
    assert_true(offer(1));
    zn_admission_applied(&queue, 9);
    assert_true(offer(1));
    assert_false(zn_admission_has_waiting(&queue));

    /* Whoever asks now has missed the entry, and needs another. */
    zn_admission_applied(&queue, 10);
    assert_true(offer(1));
    append(1, 11);
    zn_admission_close(&queue);
}

TEST(a_refused_command_may_come_again)
{
    begin();
    assert_true(offer(1));
    zn_admission_remove(&queue, zn_admission_head(&queue));
    assert_true(offer(1));
    append(1, 10);
    zn_admission_close(&queue);
}

TEST(a_new_leader_knows_the_unapplied_entries_of_its_log)
{
    begin();
    struct zn_raft_command *command = zn_raft_command_new((struct zmqnet_id){9, 1}, 1, "x", 1);
    zn_admission_adopt(&queue, command, 10);
    zn_raft_command_drop(&command);
    assert_true(offer(1));
    assert_false(zn_admission_has_waiting(&queue));
    zn_admission_close(&queue);
}

/* Returns how many fit. */
static uint64_t fill(uint32_t bytes)
{
    uint64_t n = 0;
    while (offer_bytes(owner << 32 | n, bytes, 0, LATE_US))
        n++;
    return n;
}

TEST(the_queue_is_bounded_in_number_and_no_owner_has_it_all)
{
    begin();
    uint64_t n = fill(1);
    assert_int_equal(n, ZN_RAFT_APPENDS_MAX);
    for (owner = 2; owner < 20; owner++)
        n += fill(1);
    assert_int_equal(n, ZN_ADMISSION_ITEMS_MAX);
    zn_admission_pop(&queue, zn_admission_head(&queue), 1);
    assert_int_equal(fill(1), 1);
    for (uint64_t index = 2; index <= n + 1; index++)
        zn_admission_pop(&queue, zn_admission_head(&queue), index);
    zn_admission_applied(&queue, UINT64_MAX);
    assert_int_equal(queue.unapplied_bytes, 0);
    zn_admission_close(&queue);
}

TEST(the_queue_is_bounded_in_bytes_and_no_owner_has_it_all)
{
    begin();
    uint64_t n = fill(1 << 20);
    assert_int_equal(n, (ZN_ADMISSION_BYTES_MAX >> 20) / 4 * 3);
    for (owner = 2; owner < 20; owner++)
        n += fill(1 << 20);
    assert_int_equal(n, ZN_ADMISSION_BYTES_MAX >> 20);
    zn_admission_close(&queue);
}

TEST(a_flood_makes_only_its_owner_late)
{
    begin();
    zn_admission_time_apply(&queue, 1, 10 * ZN_MS);
    for (uint64_t seq = 1; seq <= 3000; seq++)
        assert_true(offer(seq));
    assert_false(offer_bytes(3001, 1, 0, NOW_US + ZN_SECOND));
    owner = 2;
    assert_true(offer_bytes(3001, 1, 0, NOW_US + ZN_SECOND));
    append(1, 1);
    append(2, 2);
    append(3001, 3);
    append(3, 4);
    zn_admission_close(&queue);
}

TEST(each_burst_begins_with_a_small_window)
{
    const uint32_t least = ZN_ADMISSION_WINDOW_MIN;
    begin();
    zn_admission_time_apply(&queue, 1000, 1); /* a trickle opens no window */
    assert_true(offer(1));
    assert_int_equal(zn_admission_judge(&queue, least, NOW_US), ZN_ADMISSION_WAIT);
    zn_admission_time_apply(&queue, least, 1);
    assert_int_equal(zn_admission_judge(&queue, 2 * least - 1, NOW_US), ZN_ADMISSION_APPEND);
    assert_int_equal(zn_admission_judge(&queue, 2 * least, NOW_US), ZN_ADMISSION_WAIT);

    uint64_t later_us = NOW_US + 10 * ZN_SECOND;
    assert_int_equal(zn_admission_judge(&queue, 0, later_us), ZN_ADMISSION_APPEND);
    assert_int_equal(zn_admission_judge(&queue, least, later_us), ZN_ADMISSION_WAIT);
    zn_admission_close(&queue);
}

TEST(a_slow_apply_keeps_the_log_short)
{
    begin();
    zn_admission_time_apply(&queue, 1, 10 * ZN_MS);
    assert_true(offer(1));
    assert_int_equal(zn_admission_judge(&queue, 24, NOW_US), ZN_ADMISSION_APPEND);
    assert_int_equal(zn_admission_judge(&queue, 25, NOW_US), ZN_ADMISSION_WAIT);
    zn_admission_close(&queue);
}

TEST(a_slow_disk_keeps_the_log_short)
{
    begin();
    zn_admission_time_write(&queue, 128 << 10, ZN_SECOND);
    for (uint64_t seq = 1; seq <= 5; seq++)
        assert_true(offer_bytes(seq, 128 << 10, 0, LATE_US));
    for (uint64_t seq = 1; seq <= 4; seq++)
        append(seq, seq);
    assert_int_equal(zn_admission_judge(&queue, 4, NOW_US), ZN_ADMISSION_WAIT);
    zn_admission_applied(&queue, 1);
    append(5, 5);
    zn_admission_close(&queue);
}

TEST(a_write_that_has_stalled_counts_for_a_while)
{
    begin();
    assert_true(offer_bytes(1, 1 << 20, 0, LATE_US));
    append(1, 1);
    assert_true(offer_bytes(2, 1, 0, NOW_US + 100 * ZN_MS));
    zn_admission_time_write(&queue, 1 << 20, ZN_SECOND);
    for (int i = 0; i < 9; i++)
        zn_admission_time_write(&queue, 1 << 20, 10 * ZN_MS);
    assert_int_equal(zn_admission_judge(&queue, 1, NOW_US), ZN_ADMISSION_REFUSE);
    for (int i = 0; i < 100; i++)
        zn_admission_time_write(&queue, 1 << 20, 10 * ZN_MS);
    append(2, 2);
    zn_admission_close(&queue);
}

TEST(a_command_that_would_be_late_is_refused_with_all_its_tries)
{
    begin();
    zn_admission_time_apply(&queue, 1, 10 * ZN_MS);
    assert_true(offer_bytes(1, 1, 0, NOW_US + 100 * ZN_MS));
    assert_int_equal(zn_admission_judge(&queue, 0, NOW_US), ZN_ADMISSION_APPEND);
    assert_int_equal(zn_admission_judge(&queue, 20, NOW_US), ZN_ADMISSION_REFUSE);
    for (int from = 0; from < ZN_ADMISSION_PROPOSERS_MAX; from++)
        assert_true(offer_bytes(1, 1, from, LATE_US));
    assert_false(offer_bytes(1, 1, ZN_ADMISSION_PROPOSERS_MAX, LATE_US));
    assert_int_equal(zn_admission_judge(&queue, 20, NOW_US), ZN_ADMISSION_REFUSE);
    assert_int_equal(zn_admission_head(&queue)->proposers[0].tries_n, 2);
    assert_int_equal(zn_admission_head(&queue)->proposers[1].slot, 1);
    assert_int_equal(zn_admission_head(&queue)->proposers[1].tries_n, 1);
    zn_admission_close(&queue);
}

/* Else all would wait until just before their deadlines, and the least delay would waste them. */
TEST(the_queue_holds_only_what_can_be_done_in_time)
{
    begin();
    zn_admission_time_apply(&queue, 1, 10 * ZN_MS);
    uint64_t seq = 1;
    while (offer_bytes(seq, 1, 0, NOW_US + 900 * ZN_MS))
        seq++;
    assert_int_equal(seq - 1, 60);
    assert_true(offer_bytes(1, 1, 0, NOW_US + 900 * ZN_MS)); /* it is here already */
    assert_true(offer(seq));                                 /* this caller has more time */
    zn_admission_close(&queue);
}

TEST(a_former_leader_refuses_all)
{
    begin();
    assert_true(offer(1));
    queue.term = 0;
    assert_int_equal(zn_admission_judge(&queue, 0, NOW_US), ZN_ADMISSION_REFUSE);
    assert_false(offer(2));
    zn_admission_close(&queue);
}
