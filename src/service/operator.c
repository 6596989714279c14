/* SPDX-License-Identifier: MIT */
/* Sends the requests that core/requests.c answers, and repeats them through elections. */
#include "service/operator.h"

#include <jansson.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/parse.h"
#include "base/remedy.h"
#include "os/latch.h"
#include "service/core/limits.h"

#define TIMEOUT_MS 10000
#define PAUSE_US (100 * ZN_MS)

static const char *const state_names[] = {
    [ZMQNET_WORK_FAILING] = "failing", [ZMQNET_WORK_SUSPENDED] = "suspended",
    [ZMQNET_WORK_PENDING] = "pending", [ZMQNET_WORK_RUNNING] = "running",
    [ZMQNET_WORK_FUTURE] = "future",   [ZMQNET_WORK_ANY] = "any",
};

const char *zn_operator_state_name(enum zmqnet_work_state state) { return state_names[state]; }

bool zn_operator_parse_state(const char *name, enum zmqnet_work_state *state)
{
    for (*state = 0; *state <= ZMQNET_WORK_ANY; (*state)++)
        if (strcmp(name, state_names[*state]) == 0)
            return true;
    return false;
}

static int fail(struct zmqnet_diag *diag, int rc)
{
    return zn_error_set(diag, rc, "%s", zmqnet_error_text(rc));
}

/* ---- one request ---- */

static bool is_transient(const zmqnet_result *result)
{
    switch (result->status) {
    case 0: return result->code == ZMQNET_CODE_NOT_YET;
    case ZMQNET_ENEVERSENT: return !zn_cause_is_security(result->cause);
    case ZMQNET_EUNKNOWN:
        return result->cause != ZMQNET_CAUSE_TOO_OLD && result->cause != ZMQNET_CAUSE_CRASHED;
    case ZMQNET_ENOLEADER:
    case ZMQNET_EFULL: return true;
    default: return false;
    }
}

static void sleep_until(uint64_t until_us)
{
    struct zn_latch never = {.lock = PTHREAD_MUTEX_INITIALIZER};
    zn_cond_init(&never.opened);
    zn_latch_wait_until(&never, until_us);
    pthread_cond_destroy(&never.opened);
}

/* Returns 0 with the last attempt's result, or the error of a call that was not accepted. */
static int send_until_answered(const struct zmqnet_operator *op, const char *body, bool is_append,
                               zmqnet_result **result)
{
    uint64_t end_us = zn_clock_us() + (op->timeout_ms ? op->timeout_ms : TIMEOUT_MS) * ZN_MS;
    struct zmqnet_raft_call call = {.size = sizeof call, .authority = ZMQNET_AUTHORITY_OPERATOR};
    for (;;) {
        int left_ms = zn_clock_left_ms(end_us);
        call.timeout_ms = left_ms > 0 ? (uint32_t)left_ms : 1;
        int rc = (is_append ? zmqnet_raft_submit : zmqnet_raft_query)(op->client, op->log, body,
                                                                      strlen(body), &call, result);
        if (!*result)
            return rc;
        /* An attempt with almost no time left would replace a precise error by a timeout. */
        if (!is_transient(*result) || zn_clock_us() + 2 * PAUSE_US >= end_us)
            return 0;
        call.retry = (*result)->retry_token;
        zmqnet_result_free(result);
        sleep_until(zn_clock_us() + PAUSE_US);
    }
}

static int explain(const zmqnet_result *result, bool is_append, struct zmqnet_diag *diag)
{
    const char *cause = result->cause != ZMQNET_CAUSE_NONE ? zmqnet_cause_text(result->cause) : "";
    int rc = result->status != 0 ? result->status : ZMQNET_EREFUSED;
    if (rc == ZMQNET_ESECURITY || result->cause == ZMQNET_CAUSE_NO_RIGHT)
        return zn_error_set(
            diag, ZMQNET_ESECURITY,
            "the key does not have the right \"operate\", which this request needs");
    if (result->cause == ZMQNET_CAUSE_STRANGER)
        return zn_error_set(diag, ZMQNET_ESECURITY, ZN_STRANGER_TEXT);
    if (rc == ZMQNET_ENEVERSENT && zn_cause_is_security(result->cause))
        return zn_error_set(diag, ZMQNET_ESECURITY, "no replica was reached (%s)", cause);
    if (rc == ZMQNET_ECLUSTER && result->cause == ZMQNET_CAUSE_REMOVED)
        return zn_error_set(diag, rc, ZN_FENCED_TEXT);
    if (rc == ZMQNET_ENOLOG)
        return zn_error_set(diag, rc, "there is no such log, or it does not use the service core");
    if (result->reply_bytes > 0) {
        char why[400] = "";
        memcpy(why, result->reply,
               result->reply_bytes < sizeof why ? result->reply_bytes : sizeof why - 1);
        zn_make_printable(why);
        return zn_error_set(diag, rc, "%s", why);
    }
    const char *what = zmqnet_error_text(rc);
    if (rc == ZMQNET_EUNKNOWN && !is_append)
        what = "the query was not answered";
    return zn_error_set(diag, rc, *cause ? "%s (%s)" : "%s%s", what, cause);
}

/* `request` is NULL after a lack of memory. The caller frees *reply, which is NULL on error. */
static int ask(const struct zmqnet_operator *op, const json_t *request, bool is_append,
               json_t **reply, struct zmqnet_diag *diag)
{
    *reply = NULL;
    if (!op || !op->client || op->timeout_ms > ZMQNET_TIMEOUT_MAX_MS)
        return fail(diag, ZMQNET_EINVAL);
    zmqnet_result *result = NULL;
    char *body = json_dumps(request, JSON_COMPACT);
    int rc = body ? send_until_answered(op, body, is_append, &result) : ZMQNET_ENOMEM;
    free(body);
    if (rc != 0)
        return fail(diag, rc);
    if (result->status != 0 || result->code != 0)
        rc = explain(result, is_append, diag);
    else if (!(*reply = json_loadb(result->reply, result->reply_bytes, JSON_ALLOW_NUL, NULL)))
        rc = fail(diag, ZMQNET_EPROTO);
    zmqnet_result_free(&result);
    return rc;
}

/* ---- JSON ---- */

static uint64_t number_of(const json_t *object, const char *name)
{
    json_int_t value = json_integer_value(json_object_get(object, name));
    return value > 0 ? (uint64_t)value : 0;
}

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text ? text : "";
}

/* The bytes of the member NAME, or of NAME_hex, followed by a NUL. */
struct bytes {
    const char *at;
    size_t n;
    char *decoded; /* the caller frees this */
};

static int read_bytes(const json_t *object, const char *name, const char *hex_name,
                      struct bytes *bytes)
{
    const char *digits = text_of(object, hex_name);
    size_t digits_n = strlen(digits);
    *bytes = (struct bytes){text_of(object, name),
                            json_string_length(json_object_get(object, name)), NULL};
    if (digits_n == 0)
        return 0;
    bytes->at = bytes->decoded = calloc(digits_n / 2 + 1, 1);
    if (!bytes->decoded)
        return ZMQNET_ENOMEM;
    int rc = sodium_hex2bin((unsigned char *)bytes->decoded, digits_n / 2, digits, digits_n, NULL,
                            &bytes->n, NULL);
    return rc == 0 ? 0 : ZMQNET_EPROTO;
}

/* ---- selections and pages ---- */

static bool is_text(const char *text) { return text && zn_utf8_valid(text, strlen(text)); }

static int check_selection(const struct zmqnet_work_selection *selection, struct zmqnet_diag *diag)
{
    if (!selection || (unsigned)selection->state > ZMQNET_WORK_ANY)
        return fail(diag, ZMQNET_EINVAL);
    bool is_valid = !selection->function || (is_text(selection->function) && *selection->function);
    for (size_t i = 0; selection->ids && i < selection->ids_n; i++)
        is_valid = is_valid && is_text(selection->ids[i]);
    if (!is_valid)
        return zn_error_set(diag, ZMQNET_EINVAL, "ids and function names must be valid UTF-8");
    return 0;
}

/* Returns 0 to continue, 1 to stop, or an error. */
typedef int on_page(const json_t *reply, void *arg);

/* Repeats a request until its last page, and frees it. */
static int ask_for_pages(const struct zmqnet_operator *op, json_t *request, bool is_append,
                         on_page *on, void *arg, struct zmqnet_diag *diag)
{
    int rc = 0;
    for (bool has_more = true; rc == 0 && has_more;) {
        json_t *reply;
        rc = ask(op, request, is_append, &reply, diag);
        if (rc != 0)
            break;
        json_t *after = json_object_get(reply, "after");
        has_more = json_is_string(after);
        rc = on(reply, arg);
        if (rc == 0 && has_more && json_object_set(request, "after", after) != 0)
            rc = ZMQNET_ENOMEM;
        if (rc < 0)
            fail(diag, rc);
        json_decref(reply);
    }
    json_decref(request);
    return rc;
}

static json_t *request_by_state(const char *name, const struct zmqnet_work_selection *selection)
{
    return json_pack("{ssssss?}", "admin", name, "state", state_names[selection->state], "call",
                     selection->function);
}

/* ---- queries ---- */

/* Keeps the rows if the leader cannot execute, because the operator then needs them most. */
static void ask_leader(const struct zmqnet_operator *op, const json_t *request, json_t **rows)
{
    struct zmqnet_diag unread;
    json_t *of_leader;
    if (ask(op, request, true, &of_leader, &unread) != 0)
        return;
    json_decref(*rows);
    *rows = of_leader;
}

int zn_operator_backlog(const struct zmqnet_operator *op, zn_operator_on_row *on_row, void *arg,
                        struct zmqnet_diag *diag)
{
    json_t *rows, *request = json_pack("{ss}", "admin", "backlog");
    int rc = ask(op, request, false, &rows, diag);
    if (json_is_true(json_object_get(json_array_get(rows, 0), "is_tentative")))
        ask_leader(op, request, &rows);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const struct zmqnet_function_status counts = {
            .kind = text_of(row, "kind"),
            .name = text_of(row, "call"),
            .pending = number_of(row, "pending"),
            .due = number_of(row, "due"),
            .running = number_of(row, "running"),
            .failing = number_of(row, "failing"),
            .waiting = number_of(row, "waiting"),
            .suspended = number_of(row, "suspended"),
            .late_us = number_of(row, "late_us"),
        };
        on_row(&counts, json_is_true(json_object_get(row, "is_missing")), arg);
    }
    json_decref(rows);
    json_decref(request);
    return rc;
}

struct visitor {
    zmqnet_work_visitor *visit;
    void *arg;
};

static int visit_item(const struct visitor *visitor, const json_t *json)
{
    struct bytes id, body = {0};
    int rc = read_bytes(json, "id", "id_hex", &id);
    if (rc == 0)
        rc = read_bytes(json, "body", "body_hex", &body);
    const struct zmqnet_work_item item = {
        .id = id.at,
        .id_bytes = id.n,
        .kind = text_of(json, "kind"),
        .function = text_of(json, "call"),
        .state = text_of(json, "state"),
        .due_us = number_of(json, "due_us"),
        .failures = number_of(json, "failures"),
        .error = text_of(json, "error"),
        .body = body.at,
        .body_bytes = body.n,
    };
    if (rc == 0 && !visitor->visit(&item, visitor->arg))
        rc = 1;
    free(body.decoded);
    free(id.decoded);
    return rc;
}

static int visit_page(const json_t *reply, void *visitor)
{
    const json_t *items = json_object_get(reply, "items");
    int rc = json_is_array(items) ? 0 : ZMQNET_EPROTO;
    for (size_t i = 0; rc == 0 && i < json_array_size(items); i++)
        rc = visit_item(visitor, json_array_get(items, i));
    return rc;
}

int zmqnet_service_list_work(const struct zmqnet_operator *op,
                             const struct zmqnet_work_selection *selection,
                             zmqnet_work_visitor *visit, void *arg, struct zmqnet_diag *diag)
{
    struct visitor visitor = {visit, arg};
    int rc = visit ? check_selection(selection, diag) : fail(diag, ZMQNET_EINVAL);
    if (rc == 0 && !selection->ids)
        rc = ask_for_pages(op, request_by_state("list", selection), false, visit_page, &visitor,
                           diag);
    for (size_t i = 0; rc == 0 && selection->ids && i < selection->ids_n; i++)
        rc = ask_for_pages(op, json_pack("{ssss}", "admin", "list", "id", selection->ids[i]), false,
                           visit_page, &visitor, diag);
    return rc < 0 ? rc : 0;
}

/* ---- changes ---- */

static int count_page(const json_t *reply, void *changed_n)
{
    *(uint64_t *)changed_n += number_of(reply, "changed");
    return 0;
}

static json_t *request_by_ids(const char *name, const char *const *ids, size_t n)
{
    json_t *array = json_array();
    for (size_t i = 0; i < n; i++)
        if (json_array_append_new(array, json_string(ids[i])) != 0) {
            json_decref(array);
            return NULL;
        }
    return json_pack("{ssso}", "admin", name, "ids", array);
}

static int change(const struct zmqnet_operator *op, const char *name,
                  const struct zmqnet_work_selection *selection, uint64_t *changed_n,
                  struct zmqnet_diag *diag)
{
    const size_t batch_max = ZN_CORE_LIMITS.batch_max;
    uint64_t n = 0;
    int rc = check_selection(selection, diag);
    if (rc == 0 && !selection->ids)
        rc = ask_for_pages(op, request_by_state(name, selection), true, count_page, &n, diag);
    for (size_t i = 0; rc == 0 && selection->ids && i < selection->ids_n; i += batch_max) {
        size_t left = selection->ids_n - i;
        json_t *request =
            request_by_ids(name, selection->ids + i, left < batch_max ? left : batch_max);
        rc = ask_for_pages(op, request, true, count_page, &n, diag);
    }
    if (changed_n)
        *changed_n = n;
    return rc;
}

int zmqnet_service_retry_work(const struct zmqnet_operator *op,
                              const struct zmqnet_work_selection *selection, uint64_t *changed_n,
                              struct zmqnet_diag *diag)
{
    return change(op, "retry", selection, changed_n, diag);
}

int zmqnet_service_discard_work(const struct zmqnet_operator *op,
                                const struct zmqnet_work_selection *selection, uint64_t *changed_n,
                                struct zmqnet_diag *diag)
{
    return change(op, "discard", selection, changed_n, diag);
}

int zmqnet_service_reset_clock(const struct zmqnet_operator *op, uint64_t *from_us, uint64_t *to_us,
                               struct zmqnet_diag *diag)
{
    json_t *reply, *request = json_pack("{ss}", "admin", "reset_clock");
    int rc = ask(op, request, true, &reply, diag);
    if (from_us)
        *from_us = number_of(reply, "from_us");
    if (to_us)
        *to_us = number_of(reply, "to_us");
    json_decref(reply);
    json_decref(request);
    return rc;
}

int zmqnet_service_resume(const struct zmqnet_operator *op, bool *was_paused,
                          struct zmqnet_diag *diag)
{
    json_t *reply, *request = json_pack("{ss}", "admin", "resume");
    const int rc = ask(op, request, true, &reply, diag);
    if (was_paused)
        *was_paused = json_is_true(json_object_get(reply, "was_paused"));
    json_decref(reply);
    json_decref(request);
    return rc;
}

int zmqnet_service_shorten_keys(const struct zmqnet_operator *op, uint64_t lifetime_ms,
                                uint64_t *new_lifetime_ms, struct zmqnet_diag *diag)
{
    if (lifetime_ms > ZN_KEY_LIFETIME_MAX_US / ZN_MS)
        return zn_error_set(diag, ZMQNET_EINVAL, "the lifetime must be at most 10 years");
    json_t *reply, *request = lifetime_ms == 0
                                  ? json_pack("{ss}", "admin", "shorten_keys")
                                  : json_pack("{sssI}", "admin", "shorten_keys", "lifetime_us",
                                              (json_int_t)(lifetime_ms * ZN_MS));
    int rc = ask(op, request, true, &reply, diag);
    if (new_lifetime_ms)
        *new_lifetime_ms = number_of(reply, "lifetime_us") / ZN_MS;
    json_decref(reply);
    json_decref(request);
    return rc;
}
