/* SPDX-License-Identifier: MIT */
#include "batches.h"

#include <stdlib.h>
#include <string.h>

#include "addon.h"
#include "calls.h"
#include "mesh/loop/module.h"

/* ---- results ---- */

struct results {
    struct zn_task task;
    struct batches *batches;
    struct event *first;
    struct event *last;
};

static void post_results(struct zn_task *task)
{
    struct results *results = (struct results *)task;
    results->batches->results = NULL;
    event_post(results->first);
    free(results);
}

/* Returns false if memory is short, or if the loop takes no more tasks. */
static bool begin_results(struct batches *batches, struct event *first)
{
    struct results *results = malloc(sizeof *results);
    if (!results)
        return false;
    *results = (struct results){
        .task = {.run = post_results, .is_cleanup = true},
        .batches = batches,
        .first = first,
        .last = first,
    };
    if (zn_node_run(batches->node, &results->task) != 0) {
        free(results);
        return false;
    }
    batches->results = results;
    return true;
}

void batches_add_result(const zmqnet_result *result, void *arg)
{
    struct event *completion = arg;
    struct batches *batches = &((struct handle *)completion->mailbox)->batches;
    call_set_result(completion, result);
    if (batches->results) {
        batches->results->last->next = completion;
        batches->results->last = completion;
    } else if (!begin_results(batches, completion)) {
        event_post(completion);
    }
}

/* ---- appends ---- */

struct append {
    struct append *next;
    struct event *completion;
    struct zmqnet_raft_call options;
    const char *log; /* may be NULL */
    size_t body_bytes;
    char bytes[]; /* the body, the shard key, and the name of the log */
};

struct appends {
    struct zn_task task;
    zmqnet_node *node;
    struct append *first;
    struct append **end;
};

/* Frees the appends. Unless `rc` is 0, they are not submitted, and complete with that error. */
static void submit(struct appends *appends, int rc)
{
    while (appends->first) {
        struct append *append = appends->first;
        appends->first = append->next;
        int status = rc;
        if (status == 0)
            status = zmqnet_raft_submit_async(appends->node, append->log, append->bytes,
                                              append->body_bytes, &append->options,
                                              batches_add_result, append->completion);
        if (status != 0) {
            append->completion->status = status;
            event_post(append->completion);
        }
        free(append);
    }
    free(appends);
}

static void submit_in_loop(struct zn_task *task) { submit((struct appends *)task, 0); }

int batches_add_append(struct batches *batches, const char *log, struct js_span body,
                       const struct zmqnet_raft_call *options, struct event *completion)
{
    if (!batches->appends) {
        struct appends *appends = malloc(sizeof *appends);
        if (!appends)
            return ZMQNET_ENOMEM;
        *appends = (struct appends){
            .task.run = submit_in_loop, .node = batches->node, .end = &appends->first};
        batches->appends = appends;
    }
    size_t log_bytes = log ? strlen(log) + 1 : 0;
    struct append *append = malloc(sizeof *append + body.bytes + options->key_bytes + log_bytes);
    if (!append)
        return ZMQNET_ENOMEM;
    *append =
        (struct append){.completion = completion, .options = *options, .body_bytes = body.bytes};
    char *key = append->bytes + body.bytes;
    if (body.bytes > 0)
        memcpy(append->bytes, body.data, body.bytes);
    if (options->key)
        append->options.key = memcpy(key, options->key, options->key_bytes);
    if (log)
        append->log = memcpy(key + options->key_bytes, log, log_bytes);
    *batches->appends->end = append;
    batches->appends->end = &append->next;
    return 0;
}

void batches_submit_appends(struct batches *batches)
{
    struct appends *appends = batches->appends;
    if (!appends)
        return;
    batches->appends = NULL;
    int rc = zn_node_run(batches->node, &appends->task);
    if (rc != 0)
        submit(appends, rc);
}

struct marker {
    struct zn_task task;
    struct zn_latch latch;
};

static void open_latch(struct zn_task *task) { zn_latch_open(&((struct marker *)task)->latch); }

void batches_wait_for_appends(const struct batches *batches)
{
    struct marker marker = {.task.run = open_latch, .latch = ZN_LATCH_INITIALIZER};
    (void)zn_node_run_and_wait(batches->node, &marker.task, &marker.latch);
}

napi_value addon_submit_appends(napi_env env, napi_callback_info info)
{
    struct handle *handle = handle_of(env, js_arguments(env, info).at[0]);
    if (handle)
        batches_submit_appends(&handle->batches);
    return NULL;
}
