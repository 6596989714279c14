/* SPDX-License-Identifier: MIT */
/*
 * Each lock has a timer, which fires when its time to live has passed by the log's time. That time
 * jumps if the clocks are set forward. So the timer's command also asks the leader's monotonic
 * clock, which it may do because only the leader executes a request.
 *
 * A reading of that clock means nothing at another replica. So each lock also has the term in which
 * the reading was taken, and a later leader counts from the moment at which it began to lead.
 */
#include "locks.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define LINE_MAX_BYTES 128
#define JOB_PERIOD_MS 1000

/* The records are "lock/NAME", with a struct lock, and "jobs", with a number. */
#define LOCK_PREFIX "lock/"
#define JOBS_KEY "jobs"

struct token {
    uint64_t term, index;
};

struct lock {
    struct token token;
    uint64_t ttl_ms;
    uint64_t renewed_term, renewed_ms; /* when the time to live began */
};

/* Nothing in here is replicated. */
struct locks {
    _Atomic uint64_t term; /* in which this replica leads, or 0. locks_tick() reads it, too */
    uint64_t leading_since_ms;
    uint64_t job_due_ms; /* belongs to locks_tick() */
    locks_job *job;
    void *job_arg;
    char reply[LINE_MAX_BYTES];
};

struct locks *locks_new(locks_job *job, void *job_arg)
{
    struct locks *service = calloc(1, sizeof *service);
    if (!service)
        return NULL;
    service->job = job;
    service->job_arg = job_arg;
    return service;
}

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* ---- records ---- */

struct key {
    char text[sizeof LOCK_PREFIX + LOCKS_NAME_MAX];
};

static struct key key_of(const char *name)
{
    struct key key;
    snprintf(key.text, sizeof key.text, LOCK_PREFIX "%s", name);
    return key;
}

/* Copies the value, because the store does not align it. Returns false if there is no such
 * record. */
static bool get(zmqnet_txn *txn, const char *key, void *value, size_t bytes)
{
    struct zmqnet_record record;
    if (!zmqnet_txn_get(txn, key, strlen(key), &record))
        return false;
    memcpy(value, record.value, bytes);
    return true;
}

/* If a write fails, the library aborts the transaction. */
static void put(zmqnet_txn *txn, const char *key, const void *value, size_t bytes)
{
    zmqnet_txn_put(txn, key, strlen(key), value, bytes);
}

/* ---- requests ---- */

/* Nobody could renew while there was no leader, so a new leader gives each lock its whole time. */
static uint64_t time_left_ms(const struct locks *service, const struct lock *lock, uint64_t term)
{
    if (service->term != term) /* on_leadership() has not run yet */
        return lock->ttl_ms;
    uint64_t since_ms = lock->renewed_term == term ? lock->renewed_ms : service->leading_since_ms;
    uint64_t end_ms = since_ms + lock->ttl_ms + 1; /* the readings are rounded down */
    uint64_t reading_ms = now_ms();
    return end_ms > reading_ms ? end_ms - reading_ms : 0;
}

/* The timer has the key of the lock's record, so it replaces the lock's previous timer. */
static int expire_after(zmqnet_txn *txn, const char *key, uint64_t delay_ms)
{
    char line[LINE_MAX_BYTES];
    snprintf(line, sizeof line, "expire %s", key + strlen(LOCK_PREFIX));
    const struct zmqnet_timer timer = {
        .key = key,
        .key_bytes = strlen(key),
        .delay_us = delay_ms * 1000,
        .command = "expire",
        .body = line,
        .body_bytes = strlen(line),
    };
    return zmqnet_timer_set(txn, &timer);
}

static int renew(zmqnet_txn *txn, const char *key, struct lock lock, uint64_t term)
{
    lock.renewed_term = term;
    lock.renewed_ms = now_ms();
    put(txn, key, &lock, sizeof lock);
    return expire_after(txn, key, lock.ttl_ms);
}

static void reply_with_token(struct locks *service, struct token token)
{
    snprintf(service->reply, sizeof service->reply, "%" PRIu64 ".%" PRIu64, token.term,
             token.index);
}

static int acquire(struct locks *service, zmqnet_txn *txn, const char *key, uint64_t ttl_ms,
                   const struct zmqnet_request *request)
{
    if (ttl_ms == 0 || ttl_ms > LOCKS_TTL_MAX_MS)
        return LOCKS_INVALID;
    if (zmqnet_txn_get(txn, key, strlen(key), NULL))
        return LOCKS_HELD;
    const struct lock lock = {.token = {request->term, request->index}, .ttl_ms = ttl_ms};
    reply_with_token(service, lock.token);
    return renew(txn, key, lock, request->term);
}

static int release(zmqnet_txn *txn, const char *key)
{
    zmqnet_txn_delete(txn, key, strlen(key));
    zmqnet_timer_cancel(txn, key, strlen(key));
    return LOCKS_OK;
}

static int expire(struct locks *service, zmqnet_txn *txn, const char *key, uint64_t term)
{
    struct lock lock;
    if (!get(txn, key, &lock, sizeof lock))
        return LOCKS_NOT_HELD;
    uint64_t left_ms = time_left_ms(service, &lock, term);
    return left_ms == 0 ? release(txn, key) : expire_after(txn, key, left_ms);
}

static int work(struct locks *service, zmqnet_txn *txn)
{
    uint64_t jobs_n = 0;
    get(txn, JOBS_KEY, &jobs_n, sizeof jobs_n);
    jobs_n++;
    put(txn, JOBS_KEY, &jobs_n, sizeof jobs_n);
    snprintf(service->reply, sizeof service->reply, "%" PRIu64, jobs_n);
    return LOCKS_OK;
}

static bool is_same_token(struct token a, struct token b)
{
    return a.term == b.term && a.index == b.index;
}

static int run_command(struct locks *service, zmqnet_txn *txn, const char *line,
                       const struct zmqnet_request *request)
{
    char name[LOCKS_NAME_MAX], verb[8];
    uint64_t ttl_ms;
    struct token token;
    if (sscanf(line, "%7s", verb) != 1)
        return LOCKS_INVALID;
    int refusal = zmqnet_txn_enter(txn, verb);
    if (refusal != 0)
        return refusal;
    if (sscanf(line, "acquire %31s %" SCNu64, name, &ttl_ms) == 2)
        return acquire(service, txn, key_of(name).text, ttl_ms, request);
    if (strcmp(verb, "expire") == 0 && sscanf(line, "%*s %31s", name) == 1)
        return expire(service, txn, key_of(name).text, request->term);
    if (sscanf(line, "%7s %31s %" SCNu64 ".%" SCNu64, verb, name, &token.term, &token.index) != 4)
        return LOCKS_INVALID;

    const struct key key = key_of(name);
    struct lock lock;
    if (!get(txn, key.text, &lock, sizeof lock) || !is_same_token(lock.token, token))
        return LOCKS_NOT_HELD;
    if (strcmp(verb, "renew") == 0)
        return renew(txn, key.text, lock, request->term);
    if (strcmp(verb, "release") == 0)
        return release(txn, key.text);
    return strcmp(verb, "work") == 0 ? work(service, txn) : LOCKS_INVALID;
}

/* A body that is too long counts as empty. */
static void copy_line(char line[LINE_MAX_BYTES], const void *body, size_t body_bytes)
{
    memset(line, 0, LINE_MAX_BYTES);
    if (body_bytes > 0 && body_bytes < LINE_MAX_BYTES)
        memcpy(line, body, body_bytes);
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    struct locks *service = arg;
    char line[LINE_MAX_BYTES];
    copy_line(line, request->body, request->body_bytes);
    service->reply[0] = '\0';
    int code = run_command(service, txn, line, request);
    *reply = service->reply;
    *reply_bytes = strlen(service->reply);
    return code;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct locks *service = arg;
    char line[LINE_MAX_BYTES], name[LOCKS_NAME_MAX];
    struct lock lock;
    copy_line(line, asked->body, asked->body_bytes);
    if (sscanf(line, "holder %31s", name) != 1)
        return LOCKS_INVALID;
    if (!get(asked->txn, key_of(name).text, &lock, sizeof lock))
        return LOCKS_NOT_HELD;
    reply_with_token(service, lock.token);
    *reply = service->reply;
    *reply_bytes = strlen(service->reply);
    return LOCKS_OK;
}

/* ---- the leader ---- */

static void on_leadership(uint64_t term, void *arg)
{
    struct locks *service = arg;
    service->term = term;
    service->leading_since_ms = now_ms();
}

void locks_tick(struct locks *service)
{
    uint64_t term = service->term;
    if (term == 0 || now_ms() < service->job_due_ms)
        return;
    service->job_due_ms = now_ms() + JOB_PERIOD_MS;
    service->job(term, service->job_arg);
}

/* Only its timer may call `expire`. The other commands are declared to get their metrics. */
static const struct zmqnet_function functions[] = {
    {.name = "acquire"},
    {.name = "renew"},
    {.name = "release"},
    {.name = "work"},
    {.name = "expire", .is_internal = true},
};

const struct zmqnet_core_options locks_core = {
    .functions = functions,
    .functions_n = sizeof functions / sizeof *functions,
};

const struct zmqnet_raft_options locks_callbacks = {
    .program = "locks",
    .execute = execute,
    .query = query,
    .on_leadership = on_leadership,
};
