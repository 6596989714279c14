/* SPDX-License-Identifier: MIT */
/*
 * A service whose timers and tasks go wrong on request. The ZMQNET_* variables configure it.
 *
 * The body of a call is the name of a function. A command is run, a task is enqueued, and "later"
 * sets a timer for tomorrow. With SWEEP=1, the periodic command `sweep` runs too.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include <zmqnet_http.h>
#include <zmqnet_service.h>
#include <zmqnet_txn.h>

/* The test creates this file to remove the cause of all failures. */
static bool is_fixed(void) { return access("fixed", F_OK) == 0; }

static int flaky(zmqnet_task *task, void *arg)
{
    (void)arg;
    task->retry_ms = 10;
    return is_fixed() ? 0 : -1;
}

static int doomed(zmqnet_task *task, void *arg)
{
    (void)arg;
    task->is_permanent = true;
    return is_fixed() ? 0 : -1;
}

static int unreadable(zmqnet_task *task, void *arg)
{
    (void)task;
    (void)arg;
    return ZMQNET_CODE_NOT_YET;
}

/* Blocks until the test unlocks the file `gate`, and so does not notice that it is cancelled. */
static int hang(zmqnet_task *task, void *arg)
{
    (void)task;
    (void)arg;
    int gate = open("gate", O_RDONLY);
    int rc = flock(gate, LOCK_SH);
    close(gate);
    return rc;
}

static const struct zmqnet_function functions[] = {
    {.name = "work"},
    {.name = "refuse"},
    {.name = "fail"},
    {.name = "later"},
    {.name = "flaky", .kind = ZMQNET_FUNCTION_TASK, .run = flaky, .attempts = 1000},
    {.name = "doomed", .kind = ZMQNET_FUNCTION_TASK, .run = doomed},
    {.name = "unreadable", .kind = ZMQNET_FUNCTION_TASK, .run = unreadable},
    {.name = "hang", .kind = ZMQNET_FUNCTION_TASK, .run = hang, .timeout_ms = 50, .concurrency = 1},
    {.name = "sweep", .interval_ms = 20}, /* last, so that it can be left out */
};

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    char name[32];
    (void)reply;
    (void)reply_bytes;
    (void)arg;
    snprintf(name, sizeof name, "%.*s", (int)request->body_bytes, (const char *)request->body);
    int code = zmqnet_txn_enter(txn, name);
    if (code != 0)
        return code;
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++)
        if (functions[i].run && strcmp(functions[i].name, name) == 0)
            return zmqnet_task_enqueue(txn, name, NULL, 0, NULL);
    if (strcmp(name, "later") == 0)
        return zmqnet_timer_set(
            txn, &(struct zmqnet_timer){
                     .delay_us = 86400000000, .command = "work", .body = "work", .body_bytes = 4});
    if (strcmp(name, "refuse") == 0)
        return 1;
    if (strcmp(name, "work") == 0 || is_fixed())
        return zmqnet_txn_put(txn, "last", 4, name, strlen(name));
    return -1;
}

int main(void)
{
    const struct zmqnet_raft_options log = {.program = "chores", .execute = execute};
    const struct zmqnet_core_options core = {
        .functions = functions,
        .functions_n = sizeof functions / sizeof *functions - (getenv("SWEEP") == NULL),
    };
    zmqnet_service *service = NULL;
    zmqnet_http *http = NULL;
    struct zmqnet_diag diag;
    int rc =
        zmqnet_service_open(&service, &log, &(struct zmqnet_service_options){.core = &core}, &diag);
    if (rc == 0)
        rc = zmqnet_http_open(&http, service->node, service->raft, service->http, NULL, &diag);
    if (rc == 0)
        rc = zmqnet_service_run(service, &diag);
    if (rc != 0)
        fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text);
    zmqnet_service_close(&service);
    zmqnet_http_close(&http);
    return rc == 0 ? 0 : 1;
}
