/* SPDX-License-Identifier: MIT */
/*
 * A service that uses the service core, and does what its requests say.
 *
 *   appends  note NAME                 counts NAME, and replies with the count
 *            secret NAME               the same, as an internal command
 *            broken NAME               the same, but fails until the file "repaired" exists
 *            after KEY MS APPEND       sets a timer; the key "-" stands for none
 *            at KEY SECONDS APPEND     sets a timer for an absolute time
 *            cancel KEY
 *            task FUNCTION N ORDER     enqueues N tasks, and replies with the last id
 *            once KEY APPEND           with an idempotency key
 *            put KEY BYTES
 *   queries  count NAME
 *            keys                      replies with all keys
 *   orders   note NAME                 appends "secret NAME"
 *            fail N MS                 fails N times, and asks for a retry after MS
 *            refuse TEXT               fails permanently until the file "repaired" exists
 *            hang                      waits until the attempt is cancelled
 *            die, or anything else, which succeeds
 *
 * $PERIODIC declares the periodic command "tick", and $LIMIT limits the store. With $PLAIN, the
 * program does not handle SIGTERM. With $NO_CORE, it does not use the core.
 */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <zmqnet_service.h>

#define TEXT_MAX 512
#define INVALID 400

static char answer[4096];

static bool is_repaired(void) { return access("repaired", F_OK) == 0; }

static uint64_t count_of(zmqnet_txn *txn, const char *name)
{
    struct zmqnet_record record;
    uint64_t n = 0;
    if (zmqnet_txn_get(txn, name, strlen(name), &record))
        memcpy(&n, record.value, sizeof n);
    return n;
}

static int note(zmqnet_txn *txn, const char *name)
{
    uint64_t n = count_of(txn, name) + 1;
    snprintf(answer, sizeof answer, "%" PRIu64, n);
    return zmqnet_txn_put(txn, name, strlen(name), &n, sizeof n);
}

static int set_timer(zmqnet_txn *txn, const char *key, struct zmqnet_timer timer, const char *body)
{
    char command[TEXT_MAX] = "";
    sscanf(body, "%s", command);
    timer.key = strcmp(key, "-") != 0 ? key : NULL;
    timer.key_bytes = timer.key ? strlen(key) : 0;
    timer.command = command;
    timer.body = body;
    timer.body_bytes = strlen(body);
    return zmqnet_timer_set(txn, &timer);
}

static int run(const struct zmqnet_request *request, zmqnet_txn *txn, const char *line)
{
    static const char padding[65536];
    char verb[TEXT_MAX] = "", word[TEXT_MAX] = "";
    int word_end = 0;
    sscanf(line, "%s %s %n", verb, word, &word_end);
    char *rest;
    uint64_t number = strtoull(line + word_end, &rest, 10);
    rest += *rest == ' ';
    int code = zmqnet_txn_enter(txn, verb);
    if (code != 0)
        return code;

    if (strcmp(verb, "note") == 0 || strcmp(verb, "secret") == 0)
        return note(txn, word);
    if (strcmp(verb, "tick") == 0)
        return note(txn, verb);
    if (strcmp(verb, "broken") == 0)
        return is_repaired() ? note(txn, word) : -1;
    if (strcmp(verb, "after") == 0)
        return set_timer(txn, word, (struct zmqnet_timer){.delay_us = number * 1000}, rest);
    if (strcmp(verb, "at") == 0)
        return set_timer(txn, word, (struct zmqnet_timer){.time_us = number * 1000000}, rest);
    if (strcmp(verb, "cancel") == 0)
        return zmqnet_timer_cancel(txn, word, strlen(word)) ? 0 : INVALID;
    if (strcmp(verb, "put") == 0)
        return zmqnet_txn_put(txn, word, strlen(word), padding, number % sizeof padding);
    if (strcmp(verb, "once") == 0)
        return zmqnet_txn_is_repeat(txn, request, word, strlen(word))
                   ? 0
                   : run(request, txn, line + word_end);
    if (strcmp(verb, "task") != 0)
        return INVALID;
    while (code == 0 && number-- > 0)
        code = zmqnet_task_enqueue(txn, word, rest, strlen(rest), answer);
    return code;
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    char line[TEXT_MAX];
    (void)arg;
    snprintf(line, sizeof line, "%.*s", (int)request->body_bytes, (const char *)request->body);
    answer[0] = '\0';
    int code = run(request, txn, line);
    *reply = answer;
    *reply_bytes = strlen(answer);
    return code;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    char line[TEXT_MAX], name[TEXT_MAX];
    (void)arg;
    snprintf(line, sizeof line, "%.*s", (int)asked->body_bytes, (const char *)asked->body);
    answer[0] = '\0';
    if (sscanf(line, "count %s", name) == 1) {
        snprintf(answer, sizeof answer, "%" PRIu64, count_of(asked->txn, name));
    } else {
        const struct zmqnet_key_range all = {0};
        for (struct zmqnet_record record = {0}; zmqnet_txn_next(asked->txn, &all, &record);)
            snprintf(answer + strlen(answer), sizeof answer - strlen(answer), "%.*s ",
                     (int)record.key_bytes, (const char *)record.key);
    }
    *reply = answer;
    *reply_bytes = strlen(answer);
    return 0;
}

static int call_secret(const zmqnet_task *task, const char *name)
{
    const struct zmqnet_raft_call call = {.authority = ZMQNET_AUTHORITY_TASK};
    char line[2 * TEXT_MAX];
    zmqnet_result *result;
    int n = snprintf(line, sizeof line, "once %s secret %s", task->id, name);
    int rc = zmqnet_raft_append(task->raft, line, (size_t)n, &call, &result);
    rc = rc != 0 ? rc : result->code;
    zmqnet_result_free(&result);
    return rc;
}

static int obey(zmqnet_task *task, void *arg)
{
    const char *order = task->body;
    char word[TEXT_MAX];
    uint32_t failures_n;
    (void)arg;
    printf("attempt %s %" PRIu32 " %.4s\n", task->id, task->attempt, order);
    fflush(stdout);
    if (sscanf(order, "note %s", word) == 1)
        return call_secret(task, word);
    if (sscanf(order, "fail %" SCNu32 " %" SCNu64, &failures_n, &task->retry_ms) == 2)
        return task->attempt <= failures_n ? 7 : 0;
    if (sscanf(order, "refuse %255[^|]", task->error) == 1) {
        task->is_permanent = true;
        return is_repaired() ? 0 : 1;
    }
    if (strcmp(order, "die") == 0)
        raise(SIGKILL);
    if (strcmp(order, "hang") == 0)
        while (!zmqnet_task_wait(task, 1000))
            continue;
    return 0;
}

static const struct zmqnet_function functions[] = {
    {.name = "note"},
    {.name = "secret", .is_internal = true},
    {.name = "broken", .attempts = 1},
    {.name = "chore", .kind = ZMQNET_FUNCTION_TASK, .run = obey, .timeout_ms = 3600000},
    {.name = "hasty", .kind = ZMQNET_FUNCTION_TASK, .run = obey, .timeout_ms = 50, .attempts = 1},
    {.name = "rare", .kind = ZMQNET_FUNCTION_TASK, .run = obey, .rate = 0.001},
    {.name = "tick", .interval_ms = 20}, /* must be the last */
};

int main(void)
{
    const struct zmqnet_raft_options log = {
        .program = "errands",
        .execute = execute,
        .query = query,
        .records_bytes_max = getenv("LIMIT") ? strtoull(getenv("LIMIT"), NULL, 10) : 0,
    };
    const struct zmqnet_core_options core = {
        .functions = functions,
        .functions_n = sizeof functions / sizeof *functions - !getenv("PERIODIC"),
    };
    const struct zmqnet_service_options options = {.core = getenv("NO_CORE") ? NULL : &core};
    struct zmqnet_diag diag;
    zmqnet_service *service;
    int rc = zmqnet_service_open(&service, &log, &options, &diag);
    if (rc == 0 && getenv("PLAIN") && zmqnet_start(service->node) == 0)
        for (;;)
            pause();
    if (rc != 0 || zmqnet_service_run(service, &diag) != 0)
        fprintf(stderr, "%s\n", diag.text);
    zmqnet_service_close(&service);
    return diag.code != 0;
}
