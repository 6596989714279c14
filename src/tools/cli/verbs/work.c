/* SPDX-License-Identifier: MIT */
/* `zmqnet work`, `retry` and `discard`: show and repair the timers and tasks of a service. */
#include "tools/cli/operate.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

struct table {
    const struct zmqnet_work_selection *selection;
    struct zn_text rows, notes;
    uint64_t selected_n; /* 0 if the counts do not tell */
};

static uint64_t count_state(const struct zmqnet_function_status *c, enum zmqnet_work_state state)
{
    switch (state) {
    case ZMQNET_WORK_FAILING: return c->failing + c->suspended;
    case ZMQNET_WORK_SUSPENDED: return c->suspended;
    case ZMQNET_WORK_PENDING: return c->pending;
    case ZMQNET_WORK_RUNNING: return c->running;
    case ZMQNET_WORK_ANY: return c->pending + c->running + c->suspended;
    case ZMQNET_WORK_FUTURE: break;
    }
    return 0;
}

static void add_row(const struct zmqnet_function_status *c, bool is_missing, void *arg)
{
    struct table *table = arg;
    const char *function = table->selection->function;
    if (function && strcmp(function, c->name) != 0)
        return;
    zn_text_printf(&table->rows, "%s\t%s\t%7ju\t%7ju\t%7ju\t%7ju\t%9ju\n", c->kind, c->name,
                   (uintmax_t)c->pending, (uintmax_t)c->due, (uintmax_t)c->running,
                   (uintmax_t)c->failing, (uintmax_t)c->suspended);
    if (is_missing)
        zn_text_printf(&table->notes, "%s waits for a release that has it\n", c->name);
    else if (c->waiting > 0)
        zn_text_printf(&table->notes, "%s has %s item%s that only another release can run\n",
                       c->name, ZN_GROUPED(c->waiting), zn_text_s(c->waiting));
    table->selected_n += count_state(c, table->selection->state);
}

static void print_overview(const struct zn_options *o, const struct zmqnet_operator *op,
                           const struct zmqnet_work_selection *selection)
{
    struct table table = {.selection = selection};
    struct zn_text out = {0}, items = {0}, paused = {0};
    struct zmqnet_diag diag = {0};
    zn_operate_check(o, zn_operator_backlog(op, add_row, &table, &diag), &diag);
    bool has_more = zn_operate_put_items(o, op, selection, &items);
    zn_operate_paused(o, &paused);

    if (table.rows.n > 0) {
        zn_text_add(&out, "kind\tcall\tpending\t    due\trunning\tfailing\tsuspended\n");
        zn_text_bytes(&out, table.rows.bytes, table.rows.n);
        zn_text_columns(&out, 0);
    } else {
        const char *service = o->log_name ? o->log_name : "the service";
        zn_text_printf(&out, "%s has no timers or tasks\n", o->call ? o->call : service);
    }
    if (paused.n > 0)
        zn_text_printf(&table.notes, "timers and tasks are paused at %s\n",
                       zn_text_string(&paused));
    if (has_more && table.selected_n > ZN_OPERATE_ITEMS_SHOWN)
        zn_text_printf(&items, "\n%s more", ZN_GROUPED(table.selected_n - ZN_OPERATE_ITEMS_SHOWN));
    else if (has_more)
        zn_text_add(&items, "\nMore");
    if (has_more)
        zn_text_add(&items, " are not shown. The option --json lists all of them\n");
    out.failed |= table.rows.failed;
    zn_output_text(&out);
    zn_output_text(&table.notes);
    zn_output_text(&items);
    zn_text_free(&table.rows);
    zn_text_free(&paused);
}

static bool print_json(const struct zmqnet_work_item *item, void *arg)
{
    struct zn_text line = {0};
    (void)arg;
    zn_operate_put_json(item, &line);
    zn_output_text(&line);
    return !zn_output_gone();
}

int zn_cmd_work(const struct zn_options *o)
{
    const struct zmqnet_work_selection selection = zn_operate_selection(o);
    const struct zmqnet_operator op = zn_operate_open(o);
    struct zmqnet_diag diag = {0};
    if (o->json)
        zn_operate_check(o, zmqnet_service_list_work(&op, &selection, print_json, NULL, &diag),
                         &diag);
    else
        print_overview(o, &op, &selection);
    return 0;
}

int zn_cmd_retry(const struct zn_options *o) { return zn_operate_change(o); }

int zn_cmd_discard(const struct zn_options *o) { return zn_operate_change(o); }
