/* SPDX-License-Identifier: MIT */
#include "unit.h"

#include <string.h>

#include "base/fair_queue.h"
#include "base/limits.h"

#define ITEMS (2 * ZN_FAIR_OWNERS_MAX)

static struct zn_fair_queue queue;
static struct zn_fair_item items[ITEMS];

/* An item is a character. The small letters have one owner, the capitals another, and the digits. */
static void push(const char *names)
{
    for (; *names; names++)
        zn_fair_queue_push(&queue, &items[(int)*names], (uint64_t)*names / 32, 10);
}

static void take(const char *names)
{
    for (; *names; names++)
        zn_fair_queue_remove(&queue, &items[(int)*names]);
}

static void assert_order(const char *expected)
{
    char names[16] = "";
    for (const struct zn_fair_item *item = queue.head; item; item = item->next)
        names[strlen(names)] = (char)(item - items);
    assert_string_equal(names, expected);
    assert_int_equal(queue.bytes, 10 * strlen(expected));
}

TEST(owners_take_turns_and_items_leave_from_anywhere)
{
    assert_int_equal(zn_fair_queue_open(&queue, 7), 0);
    push("abcdAB1");
    assert_order("abA1cBd");
    take("Bad");
    push("Ce2");
    assert_order("bA1cC2e");
    take("bA1cC2e");
    assert_int_equal(queue.flows_n, 0);
    zn_fair_queue_close(&queue);
}

TEST(owners_that_come_and_go_starve_no_other)
{
    assert_int_equal(zn_fair_queue_open(&queue, 7), 0);
    push("abcA1");
    take("abA");
    push("B");
    assert_order("1cB");
    zn_fair_queue_close(&queue);
}

TEST(owners_beyond_the_limit_share_turns)
{
    assert_int_equal(zn_fair_queue_open(&queue, 7), 0);
    for (int pass = 0; pass < 2; pass++) {
        for (uint64_t i = 0; i < ITEMS; i++)
            zn_fair_queue_push(&queue, &items[i], i, 1);
        assert_int_equal(queue.flows_n, ZN_FAIR_OWNERS_MAX);
        for (int i = ITEMS; i-- > 0;)
            zn_fair_queue_remove(&queue, &items[i]);
        assert_order("");
    }
    zn_fair_queue_close(&queue);
}
