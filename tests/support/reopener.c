/* SPDX-License-Identifier: MIT */
/*
 * A counter with its own loop around ZMQNET_EREOPEN. It prints "opened" in each round of that loop.
 * Each argument adds something that a reopening inside zmqnet_service_run() must respect.
 */
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <zmqnet_http.h>
#include <zmqnet_service.h>

static char **arguments;
static zmqnet_http *http;
static zmqnet_raft *saved_raft, *second_log;
static zmqnet_node *saved_node;
static unsigned long own_count; /* the state of the hand-written machine */

static bool has(const char *feature)
{
    for (char **argument = arguments; *argument; argument++)
        if (strcmp(*argument, feature) == 0)
            return true;
    return false;
}

static int reply_with(unsigned long count, const void **reply, size_t *reply_bytes)
{
    char text[24];
    const int bytes = snprintf(text, sizeof text, "%lu", count);
    return zmqnet_raft_copy_reply(text, (size_t)bytes, reply, reply_bytes);
}

/* Refuses the request unless the pointers that the program has saved refer to this replica. */
static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)request;
    const zmqnet_service *service = *(zmqnet_service **)arg;
    if (saved_node != service->node || saved_raft != service->raft)
        return 1;
    struct zmqnet_record record;
    unsigned long count = 0;
    if (zmqnet_txn_get(txn, "count", strlen("count"), &record))
        memcpy(&count, record.value, sizeof count);
    count++;
    zmqnet_txn_put(txn, "count", strlen("count"), &count, sizeof count);
    return reply_with(count, reply, reply_bytes);
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)entry;
    (void)arg;
    return reply_with(++own_count, reply, reply_bytes);
}

static int save(FILE *to, void *arg)
{
    (void)arg;
    return fwrite(&own_count, sizeof own_count, 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot;
    (void)arg;
    return fread(&own_count, sizeof own_count, 1, from) == 1 ? 0 : -1;
}

static int handle(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    (void)node;
    (void)message;
    (void)arg;
    return 0;
}

static void *idle(void *unused)
{
    for (;;)
        pause();
    return unused;
}

static void start_thread(uint64_t term, void *arg)
{
    (void)arg;
    pthread_t thread;
    if (term != 0 && pthread_create(&thread, nullptr, idle, nullptr) == 0)
        pthread_detach(thread);
}

static int add_to_node(zmqnet_service *service, struct zmqnet_diag *diag)
{
    const struct zmqnet_raft_options second = {.name = "second", .execute = execute};
    const struct zmqnet_channel_options channel = {.handler = handle};
    saved_node = service->node;
    saved_raft = service->raft;
    if (has("http"))
        return zmqnet_http_open(&http, service->node, service->raft, service->http, nullptr, diag);
    if (has("log"))
        return zmqnet_raft_open(&second_log, service->node, &second, diag);
    if (has("channel"))
        return zmqnet_open_channel(service->node, 1, &channel);
    return has("start") ? zmqnet_start(service->node) : 0;
}

static void discard()
{
    zmqnet_raft_close(&second_log);
    zmqnet_http_close(&http);
    own_count = 0;
}

static int on_reopen(zmqnet_service *service, enum zmqnet_reopen_step step,
                     struct zmqnet_diag *diag, void *arg)
{
    (void)arg;
    printf("step %d %s\n", step, service->node ? "open" : "closed");
    if (step == ZMQNET_REOPEN_CLOSED)
        discard();
    return step == ZMQNET_REOPEN_OPENED ? add_to_node(service, diag) : 0;
}

/* The options are overwritten after the call, because the library promises to copy them. */
static int open_service(zmqnet_service **service, struct zmqnet_diag *diag)
{
    static char name[sizeof "reopener"];
    static struct zmqnet_function function;
    memcpy(name, "reopener", sizeof name);
    function = (struct zmqnet_function){.name = name};
    struct zmqnet_raft_options log = {.program = name, .execute = execute, .arg = (void *)service};
    if (has("machine"))
        log = (struct zmqnet_raft_options){
            .program = name, .apply = apply, .save = save, .load = load};
    log.on_leadership = has("job") ? start_thread : nullptr;
    const struct zmqnet_core_options core = {
        .functions = &function, .functions_n = 1, .release = name};
    const struct zmqnet_service_options options = {
        .core = has("core") ? &core : nullptr,
        .keep_running = has("keep_running"),
        .on_reopen = has("on_reopen") ? on_reopen : nullptr,
    };
    const int rc = zmqnet_service_open(service, &log, &options, diag);
    name[0] = '"';
    function.name = nullptr;
    return rc;
}

int main(int argc, char **argv)
{
    (void)argc;
    arguments = argv + 1;
    if (setvbuf(stdout, nullptr, _IOLBF, 0) != 0)
        return 1;
    if (has("thread"))
        start_thread(1, nullptr);
    struct zmqnet_diag diag = {};
    int rc = ZMQNET_EREOPEN;
    while (rc == ZMQNET_EREOPEN) {
        zmqnet_service *service = nullptr;
        rc = open_service(&service, &diag);
        puts("opened");
        if (rc == 0)
            rc = add_to_node(service, &diag);
        if (rc == 0)
            rc = zmqnet_service_run(service, &diag);
        zmqnet_service_close(&service);
        discard();
    }
    if (rc != 0)
        (void)fprintf(stderr, "%s\n", diag.text);
    return rc != 0;
}
