/* SPDX-License-Identifier: MIT */
/*
 * Checks that zmqnet_test.h runs timers and tasks. Each order sets a timer, whose command enqueues
 * a task, which calls an internal command. The record of an order holds the last of these steps.
 *
 * With "--no-key" as its first argument, the task forgets its idempotency key, and the test must
 * fail. That also proves that tasks have run, and have been repeated.
 */
#include <string.h>

#include <zmqnet_test.h>

#define TEXT_MAX 64

static bool uses_key = true;

static int advance(zmqnet_txn *txn, const char *order, char from, char to)
{
    struct zmqnet_record record;
    if (!zmqnet_txn_get(txn, order, strlen(order), &record) || *(const char *)record.value != from)
        to = '!';
    return zmqnet_txn_put(txn, order, strlen(order), &to, 1);
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    char line[TEXT_MAX], verb[TEXT_MAX] = "", order[TEXT_MAX] = "", key[TEXT_MAX] = "";
    (void)reply, (void)reply_bytes, (void)arg;
    snprintf(line, sizeof line, "%.*s", (int)request->body_bytes, (const char *)request->body);
    sscanf(line, "%s %s %s", verb, order, key);
    int code = zmqnet_txn_enter(txn, verb);
    if (code != 0 || (key[0] && zmqnet_txn_is_repeat(txn, request, key, strlen(key))))
        return code;
    if (strcmp(verb, "pack") == 0) {
        zmqnet_task_enqueue(txn, "ship", order, strlen(order), NULL);
        return advance(txn, order, 'o', 'p');
    }
    if (strcmp(verb, "shipped") == 0)
        return advance(txn, order, 'p', 's');

    snprintf(order, sizeof order, "%llu", (unsigned long long)request->index);
    int n = snprintf(line, sizeof line, "pack %s", order);
    zmqnet_timer_set(txn, &(struct zmqnet_timer){.delay_us = zmqnet_test_random(300000),
                                                 .command = "pack",
                                                 .body = line,
                                                 .body_bytes = (size_t)n});
    return zmqnet_txn_put(txn, order, strlen(order), "o", 1);
}

static int ship(zmqnet_task *task, void *arg)
{
    const struct zmqnet_raft_call call = {.authority = ZMQNET_AUTHORITY_TASK};
    char line[TEXT_MAX];
    (void)arg;
    int n = snprintf(line, sizeof line, "shipped %s %s", (const char *)task->body,
                     uses_key ? task->id : "");
    int rc = zmqnet_raft_append(task->raft, line, (size_t)n, &call, NULL);
    zmqnet_task_wait(task, zmqnet_test_random(100));
    return rc;
}

static size_t random_entry(char *body, size_t capacity)
{
    return (size_t)snprintf(body, capacity, zmqnet_test_random(4) ? "order" : "shipped forged");
}

static const char *check_records(zmqnet_txn *txn)
{
    const struct zmqnet_key_range all = {0};
    for (struct zmqnet_record record = {0}; zmqnet_txn_next(txn, &all, &record);) {
        if (record.value_bytes != 1)
            return "a record of the core is visible";
        if (*(const char *)record.value == '!')
            return "a step has run twice, or too early";
    }
    return NULL;
}

int main(int argc, char **argv)
{
    static const struct zmqnet_function functions[] = {
        {.name = "pack", .is_internal = true},
        {.name = "shipped", .is_internal = true},
        {.name = "ship", .kind = ZMQNET_FUNCTION_TASK, .run = ship},
    };
    const struct zmqnet_core_options core = {.functions = functions, .functions_n = 3};
    const struct zmqnet_raft_options log = {.execute = execute};
    const struct zmqnet_test test = {
        .log = &log, .entry = random_entry, .check_records = check_records, .core = &core};
    uses_key = argc < 2 || strcmp(argv[1], "--no-key") != 0;
    return zmqnet_test_main(argc - !uses_key, argv + !uses_key, &test);
}
