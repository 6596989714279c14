/* SPDX-License-Identifier: MIT */
#include "sim/work/requests.h"

#include <jansson.h>
#include <stdio.h>

#include "sim/verdict.h"
#include "sim/work/rules.h"

static constexpr int NOT_FOUND = 404;
static constexpr int CONFLICT = 409;

/* A page ends at an id, which the requests write in hexadecimal digits. They sort as ids do. */
struct cursor {
    char hex[2 * ZMQNET_TASK_ID_BYTES];
};

static struct cursor cursor_of(const char *id)
{
    struct cursor cursor = {};
    for (size_t i = 0; id[i] != '\0'; i++)
        snprintf(cursor.hex + 2 * i, 3, "%02x", (unsigned char)id[i]);
    return cursor;
}

/* Only what has failed is retried, because a timer must not fire early. */
static bool may_retry(const struct sim_item *item)
{
    if (item->state == ZN_ITEM_SUSPENDED || item->state == ZN_ITEM_WAITING)
        return true;
    return item->state != ZN_ITEM_RUNNING && item->failures + item->losses > 0;
}

/* ---- the load ---- */

/* Prefers an item that has been tried. */
static const char *draw_id(const struct sim_items *items)
{
    const char *id = "timer:a";
    for (int i = 0; i < 8; i++) {
        const struct sim_item *item = &items->at[sim_random_below(SIM_SLOTS)];
        if (item->exists)
            id = item->id;
        if (item->exists && item->term != 0)
            break;
    }
    return id;
}

struct sim_request sim_requests_for_id(const char *verb, const char *id)
{
    struct sim_request request;
    snprintf(request.json, sizeof request.json, "{\"admin\":\"%s\",\"ids\":[\"%s\"]}", verb, id);
    return request;
}

struct sim_request sim_requests_draw(const struct sim_items *items)
{
    static const char *const states[] = {"suspended", "suspended", "failing", "pending",
                                         "running",   "future",    "any"};
    const char *verb = sim_one_in(4) ? "discard" : "retry";
    struct sim_request request;
    const char *id = draw_id(items);
    if (sim_one_in(4))
        return sim_requests_for_id(verb, id);
    if (sim_one_in(4)) {
        snprintf(request.json, sizeof request.json, "{\"admin\":\"%s\",\"ids\":[\"%s\",\"%s\"]}",
                 verb, id, draw_id(items));
        return request;
    }
    const bool is_list = sim_one_in(4);
    const char *state = states[sim_random_below(SIM_COUNT(states))];
    const char *function = sim_one_in(2) ? "" : sim_functions[sim_random_below(SIM_FUNCTIONS)].name;
    const struct cursor after = cursor_of(!is_list && sim_one_in(3) ? id : "");
    snprintf(request.json, sizeof request.json,
             "{\"admin\":\"%s\",\"state\":\"%s\",\"call\":\"%s\",\"after\":\"%s\"}",
             is_list ? "list" : verb, state, function, after.hex);
    return request;
}

/* ---- the model ---- */

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text ? text : "";
}

static bool has_text(const json_t *object, const char *name, const char *text)
{
    return strcmp(text_of(object, name), text) == 0;
}

static uint64_t number_of(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static bool is_selected(const struct sim_execution *x, const json_t *request,
                        const struct sim_item *item)
{
    if (!has_text(request, "call", "") &&
        !has_text(request, "call", sim_functions[item->function].name))
        return false;
    if (has_text(request, "state", "failing"))
        return item->state == ZN_ITEM_SUSPENDED ||
               (item->state != ZN_ITEM_WAITING && (item->failures >= 5 || item->losses >= 5));
    if (has_text(request, "state", "future"))
        return item->state == ZN_ITEM_PENDING && sim_item_is_absolute(item) &&
               item->set_us > x->request.time_us;
    return has_text(request, "state", "any") ||
           has_text(request, "state", zn_item_state_name(item->state));
}

static void check_list(struct sim_execution *x, const json_t *request, const json_t *reply)
{
    const json_t *rows = json_object_get(reply, "items");
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const struct sim_item *item = sim_items_find(&x->before, zn_slice_of(text_of(row, "id")));
        if (!item || !is_selected(x, request, item) || number_of(row, "due_us") != item->due_us ||
            number_of(row, "failures") != item->failures ||
            !has_text(row, "state", zn_item_state_name(item->state)))
            SIM_WORK_FAIL(x->log, "lists %s wrongly", text_of(row, "id"));
    }
    size_t selected_n = 0;
    SIM_EACH_ITEM (item, &x->before)
        selected_n += is_selected(x, request, item);
    if (has_text(reply, "after", "") && json_array_size(rows) != selected_n)
        SIM_WORK_FAIL(x->log, "lists %zu %s items instead of %zu", json_array_size(rows),
                      text_of(request, "state"), selected_n);
}

static struct sim_item *item_at(struct sim_execution *x, const json_t *ids, size_t i)
{
    return sim_items_find(&x->expected, zn_slice_of(json_string_value(json_array_get(ids, i))));
}

/* One wrong id refuses the whole request. */
static int code_for_ids(struct sim_execution *x, const json_t *ids, bool is_retry)
{
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const struct sim_item *item = item_at(x, ids, i);
        if (!item || (is_retry && !may_retry(item)))
            return item ? CONFLICT : NOT_FOUND;
    }
    return 0;
}

static bool is_on_page(const json_t *request, const json_t *reply, const struct sim_item *item)
{
    const struct cursor cursor = cursor_of(item->id);
    return strcmp(cursor.hex, text_of(request, "after")) > 0 &&
           (has_text(reply, "after", "") || strcmp(cursor.hex, text_of(reply, "after")) <= 0);
}

static void change(struct sim_execution *x, const json_t *request, const json_t *reply)
{
    const bool is_retry = has_text(request, "admin", "retry");
    const json_t *ids = json_object_get(request, "ids");
    const int code = code_for_ids(x, ids, is_retry);
    if (x->code != code)
        SIM_WORK_FAIL(x->log, "answers %.*s with the code %d instead of %d",
                      (int)x->request.body_bytes, (const char *)x->request.body, x->code, code);
    if (code != 0)
        return;
    unsigned changed_n = 0;
    SIM_EACH_ITEM (item, &x->expected) {
        bool is_meant = !ids && is_selected(x, request, item) && is_on_page(request, reply, item);
        for (size_t i = 0; i < json_array_size(ids); i++)
            is_meant |= item == item_at(x, ids, i);
        if (!is_meant || (is_retry && !may_retry(item)))
            continue;
        ZN_SOMETIMES(!is_retry && item->state == ZN_ITEM_RUNNING,
                     "an operator discards an item that is running");
        changed_n++;
        if (is_retry)
            sim_rules_retry(x, item);
        else
            sim_rules_end(x, item);
    }
    if (number_of(reply, "changed") != changed_n)
        SIM_WORK_FAIL(x->log, "says that %.*s has changed another number of items than %u",
                      (int)x->request.body_bytes, (const char *)x->request.body, changed_n);
}

void sim_requests_follow(struct sim_execution *x)
{
    json_t *request = json_loadb(x->request.body, x->request.body_bytes, 0, nullptr);
    json_t *reply = json_loadb(x->reply.at, x->reply.n, JSON_ALLOW_NUL, nullptr);
    if (has_text(request, "admin", "retry") || has_text(request, "admin", "discard"))
        change(x, request, reply);
    else if (has_text(request, "admin", "list"))
        check_list(x, request, reply);
    json_decref(request);
    json_decref(reply);
}
