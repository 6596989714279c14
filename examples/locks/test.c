/* SPDX-License-Identifier: MIT */
/*
 * The lock service in the simulator (docs/guides/testing.md). An observer follows the replies, and
 * knows the true time. It keeps what it knows of each lock in the store, inside the service's
 * transaction. So its knowledge is rolled back whenever that transaction is.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <zmqnet_test.h>

#include "locks.h"

#define NAMES 3
#define DRIFT_PERCENT_MAX 2 /* of the simulated clocks */

struct token {
    uint64_t term, index;
};

struct observed_lock {
    bool is_held;
    struct token token, previous;
    uint64_t ttl_us, renewed_us;
};

static struct {
    struct observed_lock hints[NAMES]; /* as last executed; only to choose tokens for requests */
    uint64_t leader_term, leading_since_us; /* of the latest leader */
    uint64_t job_term;
    uintptr_t job_process;
    const char *wrong;
} observer;

static bool is_below(struct token a, struct token b)
{
    return a.term < b.term || (a.term == b.term && a.index < b.index);
}

static void require(bool holds, const char *wrong)
{
    if (!holds && !observer.wrong)
        observer.wrong = wrong;
}

/* A request that has succeeded. */
static void observe(zmqnet_txn *txn, uint64_t term, const char *line, const char *reply)
{
    char verb[8];
    unsigned name;
    struct token token = {0}; /* or the time to live, in `term` */
    sscanf(line, "%7s n%u %" SCNu64 ".%" SCNu64, verb, &name, &token.term, &token.index);
    const char key[] = {'~', (char)name};
    struct observed_lock *lock = &observer.hints[name];
    struct zmqnet_record record;
    *lock = (struct observed_lock){0};
    if (zmqnet_txn_get(txn, key, sizeof key, &record))
        memcpy(lock, record.value, sizeof *lock);
    uint64_t now_us = zmqnet_test_now_us();

    if (strcmp(verb, "acquire") == 0) {
        require(!lock->is_held, "a lock has two holders");
        *lock = (struct observed_lock){.is_held = true,
                                       .previous = lock->token,
                                       .ttl_us = token.term * 1000,
                                       .renewed_us = now_us};
        sscanf(reply, "%" SCNu64 ".%" SCNu64, &lock->token.term, &lock->token.index);
        require(is_below(lock->previous, lock->token), "a fencing token does not grow");
    } else if (strcmp(verb, "expire") == 0) {
        char lock_key[32];
        int n = snprintf(lock_key, sizeof lock_key, "lock/n%u", name);
        if (zmqnet_txn_get(txn, lock_key, (size_t)n, NULL))
            return; /* the timer was early, and has been set again */
        uint64_t least_us = lock->ttl_us * (100 - DRIFT_PERCENT_MAX) / 100;
        require(now_us - lock->renewed_us >= least_us,
                "a lock expires before its time to live has passed");
        require(term != observer.leader_term || now_us - observer.leading_since_us >= least_us,
                "a new leader does not give a lock its whole time to live");
        lock->is_held = false;
    } else {
        require(lock->is_held && !is_below(token, lock->token),
                "a job, a renewal or a release is accepted under a superseded lock");
        if (strcmp(verb, "renew") == 0)
            lock->renewed_us = now_us;
        lock->is_held = strcmp(verb, "release") != 0;
    }
    zmqnet_txn_put(txn, key, sizeof key, lock, sizeof *lock);
}

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *service)
{
    char line[128], text[128];
    int code = locks_callbacks.execute(request, txn, reply, reply_bytes, service);
    snprintf(line, sizeof line, "%.*s", (int)request->body_bytes, (const char *)request->body);
    snprintf(text, sizeof text, "%.*s", (int)*reply_bytes, (const char *)*reply);
    if (code == LOCKS_OK)
        observe(txn, request->term, line, text);
    return code;
}

/* As a resource that fences: it refuses lower terms, and then has one writer in each. */
static void job(uint64_t term, void *process)
{
    if (term < observer.job_term)
        return;
    require(term != 0, "a replica that does not lead runs the job");
    require(term > observer.job_term || (uintptr_t)process == observer.job_process,
            "two replicas run the job in one term");
    observer.job_term = term;
    observer.job_process = (uintptr_t)process;
}

static void on_leadership(uint64_t term, void *service)
{
    if (term > observer.leader_term) {
        observer.leader_term = term;
        observer.leading_since_us = zmqnet_test_now_us();
    }
    locks_callbacks.on_leadership(term, service);
}

static const char *invariant(void *service)
{
    (void)service;
    return observer.wrong;
}

static void *open_service(void)
{
    static uintptr_t processes;
    return locks_new(job, (void *)++processes);
}

static void tick(void *service) { locks_tick(service); }

/* From the holder of a lock, or from one that has lost it without noticing. */
static size_t random_entry(char *body, size_t capacity)
{
    static const char *const verbs[] = {"work", "work", "work", "renew", "renew", "release"};
    unsigned name = zmqnet_test_random(NAMES);
    const struct observed_lock *lock = &observer.hints[name];
    const struct token token = zmqnet_test_random(3) == 0 ? lock->previous : lock->token;
    if (zmqnet_test_random(3) == 0)
        return (size_t)snprintf(body, capacity, "acquire n%u %u", name,
                                50 + zmqnet_test_random(700));
    return (size_t)snprintf(body, capacity, "%s n%u %" PRIu64 ".%" PRIu64,
                            verbs[zmqnet_test_random(sizeof verbs / sizeof *verbs)], name,
                            token.term, token.index);
}

static size_t random_query(char *body, size_t capacity)
{
    return (size_t)snprintf(body, capacity, "holder n%u", zmqnet_test_random(NAMES));
}

int main(int argc, char **argv)
{
    struct zmqnet_raft_options log = locks_callbacks;
    log.execute = execute;
    log.on_leadership = on_leadership;
    const struct zmqnet_test test = {
        .open = open_service,
        .tick = tick,
        .close = free,
        .invariant = invariant,
        .log = &log,
        .entry = random_entry,
        .query = random_query,
        .core = &locks_core,
    };
    return zmqnet_test_main(argc, argv, &test);
}
