/* SPDX-License-Identifier: MIT */
/*
 * Four releases of a service with migrations. The ZMQNET_* variables configure it, and so do:
 *
 *   VERSION    1 keeps euros in the record "balance", 2 keeps cents there, 3 renames the record,
 *              and 4 only rewrites the rows
 *   FORGOTTEN  how many of the first migrations the release no longer has
 *   RELEASE    the name of the release
 *   FAULT      what the last migration does wrong until the file `fixed` exists: "fail", "crash",
 *              "hold" (waits for the lock of the file `gate`), "grow" or "forget" (the timers)
 *   NO_BACKUP  opts out of the backup before a publication
 *   STAYS      keeps running if the release cannot run on the data
 *   KEEPS_RUNNING  does the same through the option `keep_running`
 *   BYTES_MAX  the size limit of the store
 *
 * A call begins with the version of its caller, as in "1 deposit 20":
 *
 *   deposit AMOUNT [KEY]   in the caller's unit; replies with the balance. KEY is an idempotency key
 *   later AMOUNT           sets a timer for a deposit, which is due at once
 *   fill N, purge          add N rows of a kilobyte, and delete all rows
 *
 * Any query returns the balance.
 */
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include <zmqnet_http.h>
#include <zmqnet_service.h>
#include <zmqnet_txn.h>

static const struct zmqnet_key_range rows = {.prefix = "row/", .prefix_bytes = 4};
static uint32_t version;

static long long setting(const char *name)
{
    return strtoll(getenv(name) ? getenv(name) : "0", NULL, 10);
}

static long long get_number(zmqnet_txn *txn, const char *key)
{
    struct zmqnet_record record;
    char text[32] = "";
    if (zmqnet_txn_get(txn, key, strlen(key), &record))
        snprintf(text, sizeof text, "%.*s", (int)record.value_bytes, (const char *)record.value);
    return strtoll(text, NULL, 10);
}

static int put_number(zmqnet_txn *txn, const char *key, long long number)
{
    char text[32];
    return zmqnet_txn_put(txn, key, strlen(key), text,
                          (size_t)snprintf(text, sizeof text, "%lld", number));
}

static void add_rows(zmqnet_txn *txn, long long n)
{
    static const char value[1000];
    char key[32];
    for (long long i = (long long)zmqnet_txn_count(txn, &rows); n > 0; n--, i++)
        zmqnet_txn_put(txn, key, (size_t)snprintf(key, sizeof key, "row/%08lld", i), value,
                       sizeof value);
}

/* ---- calls ---- */

static const char *balance_key(void) { return version >= 3 ? "cents" : "balance"; }

static int reply_balance(zmqnet_txn *txn, const void **reply, size_t *reply_bytes)
{
    char text[64];
    int n = snprintf(text, sizeof text, "%lld %s", get_number(txn, balance_key()),
                     version > 1 ? "ct" : "EUR");
    return zmqnet_raft_copy_reply(text, (size_t)n, reply, reply_bytes);
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    char line[128], verb[16] = "", key[32] = "";
    unsigned caller = 0;
    long long number = 0;
    (void)arg;
    snprintf(line, sizeof line, "%.*s", (int)request->body_bytes, (const char *)request->body);
    sscanf(line, "%u %15s %lld %31s", &caller, verb, &number, key);
    bool is_deposit = strcmp(verb, "deposit") == 0;
    int code = zmqnet_txn_enter_versioned(txn, verb, caller, is_deposit && caller >= 2 ? 2 : 0);
    if (code != 0 || (key[0] && zmqnet_txn_is_repeat(txn, request, key, strlen(key))))
        return code;

    if (is_deposit) {
        put_number(txn, balance_key(), get_number(txn, balance_key()) + number);
    } else if (strcmp(verb, "later") == 0) {
        size_t n = (size_t)snprintf(line, sizeof line, "0 deposit %lld", number);
        zmqnet_timer_set(
            txn, &(struct zmqnet_timer){.command = "deposit", .body = line, .body_bytes = n});
    } else if (strcmp(verb, "fill") == 0) {
        add_rows(txn, number);
    } else {
        for (struct zmqnet_record row = {0}; zmqnet_txn_next(txn, &rows, &row);)
            zmqnet_txn_delete(txn, row.key, row.key_bytes);
    }
    return reply_balance(txn, reply, reply_bytes);
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)arg;
    return reply_balance(asked->txn, reply, reply_bytes);
}

/* ---- migrations ---- */

static bool has_fault(uint32_t migration, const char *fault)
{
    return migration == version && getenv("FAULT") && strcmp(getenv("FAULT"), fault) == 0 &&
           access("fixed", F_OK) != 0;
}

/* Each migration ends here, so a fault strikes after its writes. */
static int finish(zmqnet_txn *txn, uint32_t migration, struct zmqnet_diag *diag)
{
    for (struct zmqnet_record row = {0}; zmqnet_txn_next(txn, &rows, &row);) {
        char value[1000];
        memset(value, (int)migration, sizeof value);
        zmqnet_txn_put(txn, row.key, row.key_bytes, value, sizeof value);
    }
    printf("migration %u\n", migration);
    fflush(stdout);
    if (has_fault(migration, "crash"))
        raise(SIGKILL);
    if (has_fault(migration, "grow"))
        add_rows(txn, 100);
    if (has_fault(migration, "hold")) {
        int gate = open("gate", O_RDONLY);
        flock(gate, LOCK_SH);
        close(gate);
    }
    if (!has_fault(migration, "fail"))
        return 0;
    snprintf(diag->text, sizeof diag->text, "the exchange rate is missing");
    return -1;
}

static bool convert_deposit(struct zmqnet_stored_work *work, void *body)
{
    work->body_bytes =
        (size_t)snprintf(body, 64, "%.*s00", (int)work->body_bytes, (const char *)work->body);
    work->body = body;
    return true;
}

[[gnu::no_sanitize_address]] static bool convert_carelessly(struct zmqnet_stored_work *work, void *)
{
    char body[64];
    char *volatile local = body; /* or the compiler would warn */
    return convert_deposit(work, local);
}

static int to_cents(zmqnet_txn *txn, struct zmqnet_diag *diag, void *arg)
{
    char body[64];
    (void)arg;
    put_number(txn, "balance", 100 * get_number(txn, "balance"));
    if (!has_fault(2, "forget"))
        zmqnet_migrate_work(txn, "deposit",
                            has_fault(2, "local") ? convert_carelessly : convert_deposit, body);
    return finish(txn, 2, diag);
}

static int rename_balance(zmqnet_txn *txn, struct zmqnet_diag *diag, void *arg)
{
    (void)arg;
    put_number(txn, "cents", get_number(txn, "balance"));
    zmqnet_txn_delete(txn, "balance", 7);
    return finish(txn, 3, diag);
}

static int rewrite_rows(zmqnet_txn *txn, struct zmqnet_diag *diag, void *arg)
{
    (void)arg;
    return finish(txn, 4, diag);
}

int main(void)
{
    static const struct zmqnet_migration migrations[] = {
        {2, to_cents}, {3, rename_balance}, {4, rewrite_rows}};
    version = (uint32_t)setting("VERSION");
    size_t forgotten_n = (size_t)setting("FORGOTTEN");
    const struct zmqnet_function functions[] = {
        {.name = "deposit", .since = version >= 2 ? 2 : 0},
        {.name = "later"},
        {.name = "fill"},
        {.name = "purge"},
    };
    const struct zmqnet_core_options core = {
        .functions = functions,
        .functions_n = sizeof functions / sizeof *functions,
        .migrations = migrations + forgotten_n,
        .migrations_n = version - 1 - forgotten_n,
        .release = getenv("RELEASE"),
        .skips_upgrade_backup = setting("NO_BACKUP") != 0,
    };
    const struct zmqnet_raft_options log = {
        .program = "purse",
        .execute = execute,
        .query = query,
        .records_bytes_max = (uint64_t)setting("BYTES_MAX"),
    };
    const struct zmqnet_service_options options = {.core = setting("NO_CORE") ? NULL : &core,
                                                   .keep_running = setting("KEEPS_RUNNING") != 0};
    int rc;
    do {
        zmqnet_service *service = NULL;
        zmqnet_http *http = NULL;
        struct zmqnet_diag diag;
        rc = zmqnet_service_open(&service, &log, &options, &diag);
        if (rc == 0 && service->http)
            rc = zmqnet_http_open(&http, service->node, service->raft, service->http, NULL, &diag);
        if (rc == 0 && (rc = zmqnet_service_run(service, &diag)) == ZMQNET_ECONFIG &&
            setting("STAYS"))
            rc = zmqnet_service_run(service, &diag);
        if (rc != 0)
            fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text);
        zmqnet_service_close(&service);
        zmqnet_http_close(&http);
    } while (rc == ZMQNET_EREOPEN);
    return rc == 0 ? 0 : 1;
}
