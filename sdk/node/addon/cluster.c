/* SPDX-License-Identifier: MIT */
/*
 * The operations of a managed cluster, and the listing of backups. They block, and belong to no
 * handle, so each operation has its own detached thread. The pool of libuv will not do, because
 * Node.js waits for that pool before a worker thread or the process ends. A recovery has no time
 * limit, and the backups may be on a share that hangs.
 */
#include <pthread.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <zmqnet_cluster.h>
#include <zmqnet_service.h>

#include "addon.h"

#define ADDRESSES_MAX 16 /* of zmqnet_cluster_meet() */

struct text {
    const char *value; /* NULL, or `buffer` */
    char buffer[PATH_MAX];
};

/* A backup, or an old copy. */
struct listed_file {
    struct listed_file *next;
    uint64_t bytes, time_us, index;
    bool is_foreign;
    char name[];
};

struct operation {
    const struct kind *kind;
    struct text dir, role, token, name, path, to_delete;
    char addresses[ADDRESSES_MAX][PATH_MAX];
    size_t addresses_n;
    enum zmqnet_right right;
    bool set_aside, is_stolen;
    uint32_t timeout_ms;

    int status;
    struct zmqnet_diag diag;
    char new_token[ZMQNET_TOKEN_MAX];
    struct zmqnet_recovery recovery;
    struct listed_file *files;

    /* The thread and `queue` own the operation together, because either may end first. */
    pthread_mutex_t lock;
    napi_threadsafe_function queue; /* NULL after Node.js has finalized it */
    unsigned owners_n;
};

struct kind {
    const char *name;
    int (*run)(struct operation *op);
    napi_value (*result)(napi_env env, const struct operation *op); /* NULL: undefined */
};

/* ---- the operations ---- */

static int run_create(struct operation *op)
{
    return zmqnet_cluster_create(op->dir.value, op->timeout_ms, &op->diag);
}

static int run_invite(struct operation *op)
{
    return zmqnet_cluster_invite(op->dir.value, op->role.value, op->new_token, op->timeout_ms,
                                 &op->diag);
}

static int run_join(struct operation *op)
{
    return zmqnet_cluster_join(op->dir.value, op->token.value, op->name.value, op->set_aside,
                               op->timeout_ms, &op->diag);
}

static int run_wait(struct operation *op)
{
    return zmqnet_cluster_wait(op->dir.value, op->timeout_ms, &op->diag);
}

static int run_remove(struct operation *op)
{
    return zmqnet_cluster_remove(op->dir.value, op->name.value, op->is_stolen, op->timeout_ms,
                                 &op->diag);
}

static int run_meet(struct operation *op)
{
    const char *addresses[ADDRESSES_MAX] = {0};
    for (size_t i = 0; i < op->addresses_n; i++)
        addresses[i] = op->addresses[i];
    return zmqnet_cluster_meet(op->dir.value, addresses, op->addresses_n, op->timeout_ms,
                               &op->diag);
}

static int run_rotate(struct operation *op)
{
    return zmqnet_cluster_rotate(op->dir.value, op->timeout_ms, &op->diag);
}

static int run_grant(struct operation *op)
{
    return zmqnet_cluster_grant(op->dir.value, op->name.value, op->right, op->path.value,
                                op->timeout_ms, &op->diag);
}

static int run_revoke(struct operation *op)
{
    return zmqnet_cluster_revoke(op->dir.value, op->name.value, op->timeout_ms, &op->diag);
}

static int run_recover(struct operation *op)
{
    return zmqnet_cluster_recover_with(op->dir.value, op->path.value, op->set_aside, op->timeout_ms,
                                       &op->recovery, &op->diag);
}

static napi_value token_to_js(napi_env env, const struct operation *op)
{
    return js_text(env, op->new_token);
}

static napi_value recovery_to_js(napi_env env, const struct operation *op)
{
    napi_value o = js_object(env);
    js_set(env, o, "mayHaveLostWrites", js_bool(env, op->recovery.may_have_lost_writes));
    js_set(env, o, "dropped", js_count(env, op->recovery.dropped_n));
    js_set(env, o, "text", js_text(env, op->recovery.text));
    js_set(env, o, "details", js_text(env, op->recovery.details));
    return o;
}

static void add_file(struct operation *op, const char *name, const struct listed_file *numbers)
{
    struct listed_file *file = malloc(sizeof *file + strlen(name) + 1);
    if (!file) {
        op->status = ZMQNET_ENOMEM;
        return;
    }
    *file = *numbers;
    file->next = op->files;
    stpcpy(file->name, name);
    op->files = file;
}

static void add_backup(const struct zmqnet_backup_file *file, void *op)
{
    add_file(op, file->name,
             &(struct listed_file){.bytes = file->bytes,
                                   .time_us = file->time_us,
                                   .index = file->index,
                                   .is_foreign = file->is_foreign});
}

static void add_old_copy(const struct zmqnet_old_copy *copy, void *op)
{
    add_file(op, copy->path, &(struct listed_file){.bytes = copy->bytes, .time_us = copy->time_us});
}

static int run_old_copies(struct operation *op)
{
    int rc =
        zmqnet_cluster_old_copies(op->dir.value, op->to_delete.value, add_old_copy, op, &op->diag);
    return rc != 0 ? rc : op->status;
}

static int run_list_backups(struct operation *op)
{
    int rc = zmqnet_backup_list_with(op->path.value, op->name.value, op->dir.value, add_backup, op,
                                     &op->diag);
    return rc != 0 ? rc : op->status;
}

static napi_value files_to_js(napi_env env, const struct operation *op)
{
    napi_value files = js_array(env);
    size_t n = 0;
    for (const struct listed_file *listed = op->files; listed; listed = listed->next) {
        napi_value file = js_object(env);
        js_set(env, file, "name", js_text(env, listed->name));
        js_set(env, file, "size", js_count(env, listed->bytes));
        js_set(env, file, "timeUs", js_count(env, listed->time_us));
        js_set(env, file, "index", js_count(env, listed->index));
        js_set(env, file, "isForeign", js_bool(env, listed->is_foreign));
        js_set_at(env, files, n++, file);
    }
    return files;
}

static const struct kind kinds[] = {
    {"create", run_create, NULL},
    {"invite", run_invite, token_to_js},
    {"join", run_join, NULL},
    {"wait", run_wait, NULL},
    {"remove", run_remove, NULL},
    {"meet", run_meet, NULL},
    {"rotate", run_rotate, NULL},
    {"grant", run_grant, NULL},
    {"revoke", run_revoke, NULL},
    {"recover", run_recover, recovery_to_js},
    {"oldCopies", run_old_copies, files_to_js},
    {"listBackups", run_list_backups, files_to_js},
};

/* ---- an operation's thread ---- */

static void free_operation(struct operation *op)
{
    while (op->files) {
        struct listed_file *listed = op->files;
        op->files = listed->next;
        free(listed);
    }
    sodium_memzero(op, sizeof *op); /* it may contain a token */
    free(op);
}

/* Requires the lock, and releases it. */
static void drop_owner(struct operation *op)
{
    bool is_last = --op->owners_n == 0;
    pthread_mutex_unlock(&op->lock);
    if (is_last)
        free_operation(op);
}

static void *run_operation(void *arg)
{
    struct operation *op = arg;
    op->status = op->kind->run(op);
    pthread_mutex_lock(&op->lock);
    /* The call fails only while the JavaScript thread ends, and then releases the queue itself. */
    if (op->queue && napi_call_threadsafe_function(op->queue, op, napi_tsfn_nonblocking) == napi_ok)
        napi_release_threadsafe_function(op->queue, napi_tsfn_release);
    drop_owner(op);
    return NULL;
}

/* ---- in the JavaScript thread ---- */

/* Without `env`, Node.js only empties the queue, and the operation may be freed already. */
static void complete(napi_env env, napi_value done, void *context, void *data)
{
    const struct operation *op = data;
    (void)context;
    if (!env)
        return;
    napi_value arguments[] = {js_number(env, op->status), js_undefined(env)};
    if (op->status != 0)
        arguments[1] = js_text(env, op->diag.text);
    else if (op->kind->result)
        arguments[1] = op->kind->result(env, op);
    napi_call_function(env, js_undefined(env), done, 2, arguments, NULL);
}

static void forget_queue(napi_env env, void *data, void *hint)
{
    struct operation *op = data;
    (void)env;
    (void)hint;
    pthread_mutex_lock(&op->lock);
    op->queue = NULL;
    drop_owner(op);
}

static void read_text(napi_env env, napi_value given, const char *name, struct text *text)
{
    text->value = js_to_text(env, js_get(env, given, name), text->buffer);
}

static void read_addresses(napi_env env, napi_value given, struct operation *op)
{
    napi_value array = js_get(env, given, "addresses");
    uint32_t n = 0;
    napi_get_array_length(env, array, &n);
    for (uint32_t i = 0; i < n && i < ADDRESSES_MAX; i++) {
        napi_value address = NULL;
        napi_get_element(env, array, i, &address);
        js_to_text(env, address, op->addresses[op->addresses_n++]);
    }
}

static void read_operation(napi_env env, const char *name, napi_value given, struct operation *op)
{
    for (size_t i = 0; name && i < sizeof kinds / sizeof kinds[0]; i++)
        if (strcmp(kinds[i].name, name) == 0)
            op->kind = &kinds[i];
    read_text(env, given, "dataDir", &op->dir);
    read_text(env, given, "role", &op->role);
    read_text(env, given, "token", &op->token);
    read_text(env, given, "name", &op->name);
    read_text(env, given, "path", &op->path);
    read_text(env, given, "delete", &op->to_delete);
    read_addresses(env, given, op);
    const char *right = JS_TO_TEXT(env, js_get(env, given, "right"));
#define MATCH_RIGHT(constant, value, text)                                                         \
    if (right && strcmp(right, text) == 0)                                                         \
        op->right = value;
    ZMQNET_RIGHTS(MATCH_RIGHT)
#undef MATCH_RIGHT
    op->set_aside = js_to_bool(env, js_get(env, given, "setAside"));
    op->is_stolen = js_to_bool(env, js_get(env, given, "stolen"));
    op->timeout_ms = js_to_uint32(env, js_get(env, given, "timeout"));
}

napi_value addon_operate(napi_env env, napi_callback_info info)
{
    struct js_arguments arguments = js_arguments(env, info);
    struct operation *op = calloc(1, sizeof *op);
    if (!op)
        return js_check(env, ZMQNET_ENOMEM, NULL);
    op->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    read_operation(env, JS_TO_TEXT(env, arguments.at[0]), arguments.at[1], op);
    if (!op->kind ||
        napi_create_threadsafe_function(env, arguments.at[2], NULL, js_text(env, "zmqnet"), 0, 1,
                                        op, forget_queue, NULL, complete, &op->queue) != napi_ok) {
        free_operation(op);
        return js_check(env, ZMQNET_EINVAL, NULL);
    }
    pthread_t thread;
    op->owners_n = 2;
    if (pthread_create(&thread, NULL, run_operation, op) != 0) {
        op->owners_n = 1;
        napi_release_threadsafe_function(op->queue, napi_tsfn_release);
        return js_check(env, ZMQNET_ESYSTEM, "a thread cannot be started");
    }
    pthread_detach(thread);
    return NULL;
}
