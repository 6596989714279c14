/* SPDX-License-Identifier: MIT */
#include "service/core/census.h"

#include <stdlib.h>

#include "base/array.h"

/* Functions of other releases may have work too, so there may be more rows than functions. */
#define ROWS_MAX (3 * ZMQNET_FUNCTIONS_MAX)

/* Returns NULL if there is no room for another row. */
static struct zn_census_row *row_of(struct zn_census *census, const struct zn_queue_entry *queue)
{
    for (struct zn_census_row *row = census->rows; row && row < census->rows + census->n; row++)
        if (row->kind == queue->kind && zn_slice_is(queue->function, row->function))
            return row;
    if (census->n == ROWS_MAX)
        return NULL;
    if (census->n == census->max) {
        uint32_t max = zn_array_capacity(census->max, census->n + 1, ROWS_MAX);
        if (!ZN_ARRAY_RESIZE(census->rows, census->max, max))
            return NULL;
        census->max = max;
    }
    struct zn_census_row *row = &census->rows[census->n++];
    *row = (struct zn_census_row){.kind = queue->kind};
    memcpy(row->function, queue->function.at, queue->function.n);
    return row;
}

/* For the states whose queues mix failing items with others. */
static uint64_t count_failing(const struct zn_store *store, struct zn_queue_entry entry)
{
    uint64_t failing_n = 0;
    uint32_t examined_n = 0;
    do {
        struct zn_item item;
        failing_n += zn_queue_item(store, &entry, &item) && zn_item_is_failing(&item);
    } while (++examined_n < ZN_TASK_CONCURRENCY_MAX && zn_queue_next_in(store, &entry));
    return failing_n;
}

static void count_queue(struct zn_census_row *row, const struct zn_store *store,
                        const struct zn_queue_entry *head, uint64_t now_us)
{
    struct zmqnet_function_status *counts = &row->counts;
    uint64_t n = zn_queue_count(store, head, ZN_WORK_TIME_MAX_US);
    if (head->state == ZN_ITEM_SUSPENDED) {
        counts->suspended += n;
        return;
    }
    if (head->state == ZN_ITEM_RUNNING || head->state == ZN_ITEM_SUSPECT)
        counts->failing += count_failing(store, *head);
    if (head->state == ZN_ITEM_RUNNING) {
        counts->running += n;
        return;
    }
    uint64_t due_n = zn_queue_count(store, head, now_us);
    counts->pending += n;
    counts->due += due_n;
    counts->failing += head->state == ZN_ITEM_FAILING ? n : 0;
    if (head->state == ZN_ITEM_WAITING)
        counts->waiting += n;
    else if (row->is_missing)
        counts->waiting += due_n;
    if (head->due_us < now_us && now_us - head->due_us > counts->late_us)
        counts->late_us = now_us - head->due_us;
}

static int compare_rows(const void *a, const void *b)
{
    const struct zn_census_row *first = a, *second = b;
    if (first->kind != second->kind)
        return first->kind < second->kind ? -1 : 1;
    return strcmp(first->function, second->function);
}

bool zn_census_take(struct zn_census *census, const struct zn_store *store,
                    const struct zn_release *release, uint64_t now_us)
{
    census->n = 0;
    for (const char *state = ZN_ITEM_STATES; *state; state++) {
        struct zn_queue_entry head = {.state = (enum zn_item_state)(*state)};
        while (zn_queue_next_queue(store, &head)) {
            struct zn_census_row *row = row_of(census, &head);
            if (!row && census->n < ROWS_MAX)
                return false;
            if (!row)
                continue;
            row->is_missing = !zn_release_find_runnable(release, head.kind, head.function);
            count_queue(row, store, &head, now_us);
        }
    }
    if (census->n > 0)
        qsort(census->rows, census->n, sizeof *census->rows, compare_rows);
    return true;
}

void zn_census_free(struct zn_census *census)
{
    free(census->rows);
    *census = (struct zn_census){0};
}

bool zn_census_finds_data(const struct zn_store *store)
{
    static const enum zn_record_kind kinds[] = {
        ZN_RECORD_OUTCOME_BYTES, ZN_RECORD_CURSOR,  ZN_RECORD_OUTCOME_BY_TIME,
        ZN_RECORD_INDEX,         ZN_RECORD_OUTCOME, ZN_RECORD_MANIFEST,
        ZN_RECORD_LEDGER,        ZN_RECORD_QUEUE,   ZN_RECORD_REVISION,
        ZN_RECORD_SCHEMA,        ZN_RECORD_ITEM,    ZN_RECORD_HOLD,
        ZN_RECORD_LIFETIMES,
    };
    uint64_t n = zn_store_count(store, &(struct zmqnet_key_range){0});
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        n -= zn_store_count_kind(store, kinds[i]);
    struct zn_item item = {0};
    while (n == 0 && zn_item_next(store, "", item.id, &item))
        n = item.kind != ZN_WORK_PERIODIC;
    return n > 0;
}
