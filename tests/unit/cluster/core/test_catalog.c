/* SPDX-License-Identifier: MIT */
/* The catalog of logs. The two decisions are checked for every combination of their inputs. */
#include "unit.h"

#include "cluster/core/catalog.h"
#include "cluster_driver.h"

static struct zn_catalog catalog;
static char handle;

/* ---- rows ---- */

TEST(each_log_has_one_row_and_the_rows_are_sorted)
{
    catalog.n = 0;
    zn_catalog_add(&catalog, "b")->data = ZN_DATA_LOST;
    assert_non_null(zn_catalog_add(&catalog, ""));
    assert_non_null(zn_catalog_add(&catalog, "a"));
    assert_int_equal(zn_catalog_add(&catalog, "b")->data, ZN_DATA_LOST);
    assert_int_equal(catalog.n, 3);
    assert_string_equal(catalog.rows[0].name, "");
    assert_ptr_equal(zn_catalog_find(&catalog, "a"), &catalog.rows[1]);
    assert_null(zn_catalog_find(&catalog, "c"));
    assert_true(zn_catalog_has(&catalog, ZN_DATA_LOST));
    assert_false(zn_catalog_has(&catalog, ZN_DATA_STORED));
}

TEST(a_full_catalog_refuses_only_new_logs)
{
    char name[ZN_NAME_MAX + 1];
    catalog.n = 0;
    for (size_t i = 0; i < ZN_CATALOG_MAX; i++) {
        write_longest_name(name, i);
        assert_non_null(zn_catalog_add(&catalog, name));
    }
    assert_non_null(zn_catalog_add(&catalog, name));
    assert_null(zn_catalog_add(&catalog, "another"));
}

/* ---- how a log opens ---- */

static void check_source(struct zn_opening_facts facts, struct zn_opening_plan plan)
{
    const bool is_lost = facts.data == ZN_DATA_LOST;
    const bool is_joiner = facts.life == ZN_LIFE_APPLYING || facts.life == ZN_LIFE_CATCHING_UP;
    const bool recovers = facts.life == ZN_LIFE_RESTORING && facts.has_backup && !is_lost;
    const bool is_outlived =
        facts.was_replaced && (facts.data == ZN_DATA_STORED || !facts.has_role);
    assert_int_equal(plan.restore == ZN_RESTORE_RECOVERY, recovers);
    assert_int_equal(plan.restore == ZN_RESTORE_AS_GIVEN,
                     !recovers && !is_lost && !is_joiner && !is_outlived);
}

static void check_start(struct zn_opening_facts facts, struct zn_opening_plan plan)
{
    enum zn_start expected = ZN_START_AS_ADDED;
    /* Each rule overrides the rules above it. */
    if (facts.life == ZN_LIFE_NOT_SET_UP)
        expected = facts.is_networked ? ZN_START_ON_REQUEST : ZN_START_AS_FIRST;
    if (facts.is_requested || facts.life == ZN_LIFE_RESTORING)
        expected = ZN_START_NOW;
    if (facts.is_listed || facts.life == ZN_LIFE_APPLYING)
        expected = ZN_START_ON_REQUEST;
    if (plan.restore == ZN_RESTORE_RECOVERY)
        expected = ZN_START_NOW;
    if (facts.data == ZN_DATA_LOST)
        expected = ZN_START_NEVER;
    assert_int_equal(plan.start, expected);
}

TEST(every_combination_of_facts_has_the_right_plan)
{
    for (enum zn_life life = 0; life < ZN_LIVES_N; life++) {
        for (enum zn_log_data data = ZN_DATA_NONE; data <= ZN_DATA_LOST; data++) {
            for (unsigned bits = 0; bits < 64; bits++) {
                const struct zn_opening_facts facts = {
                    .life = life,
                    .data = data,
                    .has_backup = bits & 1,
                    .was_replaced = bits & 2,
                    .has_role = bits & 4,
                    .is_listed = bits & 8,
                    .is_requested = bits & 16,
                    .is_networked = bits & 32,
                };
                check_source(facts, zn_catalog_plan_opening(facts));
                check_start(facts, zn_catalog_plan_opening(facts));
            }
        }
    }
}

/* ---- what blocks an operation ---- */

/* Each letter is the obstacle to one operation, in the order of enum zn_operation: -, U(nrestored),
 * C(losed) or L(ost). */
static const char *expected_obstacles(const struct zn_catalog_row *row)
{
    if (row->open)
        return row->data == ZN_DATA_LOST ? "-L---" : "-----";
    if (row->has_backup)
        return "UUUUU";
    if (row->data == ZN_DATA_STORED)
        return "--C-C";
    return row->is_at_others ? "----C" : "-----";
}

static void check_obstacles(const struct zn_catalog_row *row)
{
    for (enum zn_operation operation = 0; operation <= ZN_OPERATION_RECOVER; operation++) {
        struct zmqnet_diag diag = {};
        const enum zn_obstacle obstacle = zn_catalog_judge(row, operation);
        assert_int_equal("-UCL"[obstacle], expected_obstacles(row)[operation]);
        assert_int_equal(zn_catalog_check(&catalog, operation, &diag) != 0,
                         obstacle != ZN_OBSTACLE_NONE);
        if (obstacle != ZN_OBSTACLE_NONE)
            assert_contains(diag.text, "Rota");
    }
}

TEST(every_kind_of_row_blocks_the_right_operations)
{
    catalog.n = 0;
    assert_non_null(zn_catalog_add(&catalog, "Desk"));
    assert_non_null(zn_catalog_add(&catalog, "Shop"));
    struct zn_catalog_row *row = zn_catalog_add(&catalog, "Rota");
    for (row->data = ZN_DATA_NONE; row->data <= ZN_DATA_LOST; row->data++) {
        for (unsigned bits = 0; bits < 16; bits++) {
            row->is_known = bits & 1;
            row->has_backup = bits & 2;
            row->is_at_others = bits & 4;
            row->open = bits & 8 ? (zmqnet_raft *)&handle : nullptr;
            check_obstacles(row);
        }
    }
}
