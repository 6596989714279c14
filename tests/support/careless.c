/* SPDX-License-Identifier: MIT */
/*
 * A program that makes the mistakes that a request names. The ZMQNET_* variables configure it.
 *
 * KIND is "plain" for a service without the core, "core" or "periodic" for a service that declares
 * an internal or a periodic command, and "hand" for a hand-written state machine. With IN_LOOP, the
 * callbacks run in the loop. A query without a mistake returns the number of writes.
 */
#define _GNU_SOURCE
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <zmqnet_service.h>
#include <zmqnet_txn.h>

static unsigned applied_n;

static bool has_word(const void *body, size_t bytes, const char *word)
{
    return bytes > 0 && memmem(body, bytes, word, strlen(word));
}

/* The reply "SECRET" may not reach the caller. `outer` is in the frame of main(). */
static void answer(const void *body, size_t bytes, const void **reply, size_t *reply_bytes,
                   const char *outer)
{
    char deep[2 << 20];
    const char *volatile chosen = outer; /* or the compiler would warn, and store NULL */
    if (has_word(body, bytes, "local"))
        chosen = memcpy(deep + sizeof deep - sizeof "SECRET", "SECRET", sizeof "SECRET");
    if (has_word(body, bytes, "deep"))
        chosen = memcpy(deep, "SECRET", sizeof "SECRET");
    *reply = chosen;
    /* NOLINTNEXTLINE(clang-analyzer-core.StackAddressEscape): this is the mistake under test */
    *reply_bytes = strlen(chosen);
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *outer)
{
    const void *body = request->body;
    const size_t bytes = request->body_bytes;
    if (has_word(body, bytes, "later")) {
        const struct zmqnet_timer timer = {
            .command = "expire", .body = (const char *)body + 6, .body_bytes = bytes - 6};
        return zmqnet_txn_enter(txn, "later") || zmqnet_timer_set(txn, &timer);
    }
    if (!has_word(body, bytes, "forget")) {
        int code = zmqnet_txn_enter(txn, has_word(body, bytes, "expire") ? "expire" : "other");
        if (code != 0 && !has_word(body, bytes, "ignore"))
            return code;
    }
    if (has_word(body, bytes, "keyed") && zmqnet_txn_is_repeat(txn, request, body, bytes))
        return 0;
    zmqnet_txn_put(txn, &request->index, sizeof request->index, "", 0);
    if (has_word(body, bytes, "insist"))
        zmqnet_txn_commit_on_refusal(txn);
    answer(body, bytes, reply, reply_bytes, outer);
    return has_word(body, bytes, "refuse") ? 409 : 0;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *outer)
{
    answer(entry->body, entry->body_bytes, reply, reply_bytes, outer);
    if (has_word(entry->body, entry->body_bytes, "cannot"))
        return ZMQNET_CANNOT_APPLY;
    applied_n++;
    return 0;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *outer)
{
    if (!has_word(asked->body, asked->body_bytes, "count")) {
        answer(asked->body, asked->body_bytes, reply, reply_bytes, outer);
        return 0;
    }
    unsigned n = applied_n;
    const struct zmqnet_key_range all = {};
    for (struct zmqnet_record record = {};
         asked->txn && zmqnet_txn_next(asked->txn, &all, &record);)
        n++;
    char text[16];
    return zmqnet_raft_copy_reply(text, (size_t)snprintf(text, sizeof text, "%u", n), reply,
                                  reply_bytes);
}

static int save(FILE *out, void *)
{
    return fwrite(&applied_n, sizeof applied_n, 1, out) == 1 ? 0 : -1;
}

static int load(FILE *in, const struct zmqnet_snapshot *, void *)
{
    return fread(&applied_n, sizeof applied_n, 1, in) == 1 ? 0 : -1;
}

int main()
{
    char outer[] = "fine";
    const char *kind = getenv("KIND");
    assert(kind);
    struct zmqnet_raft_options log = {
        .program = "careless",
        .query = query,
        .apply_in_loop = getenv("IN_LOOP"),
        .arg = outer,
    };
    if (strcmp(kind, "hand") == 0) {
        log.apply = apply;
        log.save = save;
        log.load = load;
    } else {
        log.execute = execute;
    }
    const bool is_periodic = strcmp(kind, "periodic") == 0;
    const struct zmqnet_function expire = {
        .name = "expire",
        .attempts = 1,
        .is_internal = !is_periodic,
        .interval_ms = is_periodic ? 86'400'000 : 0,
    };
    const struct zmqnet_core_options core = {.functions = &expire, .functions_n = 1};
    const struct zmqnet_service_options options = {
        .core = is_periodic || strcmp(kind, "core") == 0 ? &core : nullptr,
    };
    struct zmqnet_diag diag;
    zmqnet_service *service;
    int rc = zmqnet_service_open(&service, &log, &options, &diag);
    if (rc == 0)
        rc = zmqnet_service_run(service, &diag);
    if (rc != 0)
        fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text);
    zmqnet_service_close(&service);
    return rc == 0 ? 0 : 1;
}
