/* SPDX-License-Identifier: MIT */
/*
 * No clock decides what `apply` does. The leader's monotonic clock only decides when it proposes to
 * expire a lock, and that entry names the renewal that has run out. If another renewal gets into
 * the log first, the expiry does nothing.
 */
#include "locks.h"

#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define LOCKS_MAX 256
#define LINE_MAX_BYTES 128
#define EXPIRE_AGAIN_MS 1000
#define JOB_PERIOD_MS 1000

struct token {
    uint64_t term, index;
};

/* All zero: the slot is free. */
struct lock {
    char name[LOCKS_NAME_MAX];
    struct token token;
    uint64_t renewed_index; /* of the entry with which the time to live began */
    uint64_t ttl_ms;
};

struct locks {
    struct {
        struct lock locks[LOCKS_MAX];
        uint64_t jobs_accepted;
    } replicated;

    /* Of this replica alone, and by its own clock. */
    uint64_t expires_ms[LOCKS_MAX];
    uint64_t job_due_ms;
    _Atomic uint64_t term; /* in which it leads, or 0. locks_tick() reads it, too */
    zmqnet_raft *raft;
    locks_job *job;
    void *job_arg;
    char reply[LINE_MAX_BYTES];
};

struct locks *locks_new(locks_job *job, void *job_arg)
{
    struct locks *table = calloc(1, sizeof *table);
    if (!table)
        return NULL;
    table->job = job;
    table->job_arg = job_arg;
    return table;
}

void locks_attach(struct locks *table, zmqnet_raft *raft) { table->raft = raft; }

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* ---- entries and queries ---- */

/* The name "" finds a free slot. NULL: there is none. */
static struct lock *find(struct locks *table, const char *name)
{
    for (size_t i = 0; i < LOCKS_MAX; i++)
        if (strcmp(table->replicated.locks[i].name, name) == 0)
            return &table->replicated.locks[i];
    return NULL;
}

static void renew(struct locks *table, struct lock *lock, uint64_t index)
{
    lock->renewed_index = index;
    table->expires_ms[lock - table->replicated.locks] = now_ms() + lock->ttl_ms;
}

static int reply_with_token(struct locks *table, const struct lock *lock)
{
    snprintf(table->reply, sizeof table->reply, "%" PRIu64 ".%" PRIu64, lock->token.term,
             lock->token.index);
    return LOCKS_OK;
}

static int acquire(struct locks *table, const char *name, uint64_t ttl_ms,
                   const struct zmqnet_entry *entry)
{
    if (ttl_ms == 0 || ttl_ms > LOCKS_TTL_MAX_MS)
        return LOCKS_INVALID;
    if (find(table, name))
        return LOCKS_HELD;
    struct lock *lock = find(table, "");
    if (!lock)
        return LOCKS_FULL;
    snprintf(lock->name, sizeof lock->name, "%s", name);
    lock->token = (struct token){entry->term, entry->index};
    lock->ttl_ms = ttl_ms;
    renew(table, lock, entry->index);
    return reply_with_token(table, lock);
}

static int expire(struct lock *lock, uint64_t renewed_index)
{
    if (!lock || lock->renewed_index != renewed_index)
        return LOCKS_NOT_HELD;
    *lock = (struct lock){0};
    return LOCKS_OK;
}

static bool is_held_with(const struct lock *lock, struct token token)
{
    return lock && lock->token.term == token.term && lock->token.index == token.index;
}

static int run_command(struct locks *table, const char *line, const struct zmqnet_entry *entry)
{
    char name[LOCKS_NAME_MAX], verb[8];
    uint64_t number;
    struct token token;
    if (sscanf(line, "acquire %31s %" SCNu64, name, &number) == 2)
        return acquire(table, name, number, entry);
    if (sscanf(line, "expire %31s %" SCNu64, name, &number) == 2)
        return expire(find(table, name), number);
    if (sscanf(line, "%7s %31s %" SCNu64 ".%" SCNu64, verb, name, &token.term, &token.index) != 4)
        return LOCKS_INVALID;

    struct lock *lock = find(table, name);
    if (!is_held_with(lock, token))
        return LOCKS_NOT_HELD;
    if (strcmp(verb, "renew") == 0)
        renew(table, lock, entry->index);
    else if (strcmp(verb, "release") == 0)
        *lock = (struct lock){0};
    else if (strcmp(verb, "work") == 0)
        snprintf(table->reply, sizeof table->reply, "%" PRIu64, ++table->replicated.jobs_accepted);
    else
        return LOCKS_INVALID;
    return LOCKS_OK;
}

/* A body that is too long counts as empty. */
static void copy_line(char line[LINE_MAX_BYTES], const void *body, size_t body_bytes)
{
    memset(line, 0, LINE_MAX_BYTES);
    if (body_bytes > 0 && body_bytes < LINE_MAX_BYTES)
        memcpy(line, body, body_bytes);
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct locks *table = arg;
    char line[LINE_MAX_BYTES];
    copy_line(line, entry->body, entry->body_bytes);
    table->reply[0] = '\0';
    int code = run_command(table, line, entry);
    *reply = table->reply;
    *reply_bytes = strlen(table->reply);
    return code;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct locks *table = arg;
    char line[LINE_MAX_BYTES], name[LOCKS_NAME_MAX];
    copy_line(line, asked->body, asked->body_bytes);
    if (sscanf(line, "holder %31s", name) != 1)
        return LOCKS_INVALID;
    const struct lock *lock = find(table, name);
    if (!lock)
        return LOCKS_NOT_HELD;
    int code = reply_with_token(table, lock);
    *reply = table->reply;
    *reply_bytes = strlen(table->reply);
    return code;
}

/* ---- the leader ---- */

static void restart_timers(struct locks *table)
{
    for (size_t i = 0; i < LOCKS_MAX; i++)
        table->expires_ms[i] = now_ms() + table->replicated.locks[i].ttl_ms;
}

/* Nobody could renew while there was no leader, so each lock gets its whole time again. */
static void on_leadership(uint64_t term, void *arg)
{
    struct locks *table = arg;
    table->term = term;
    restart_timers(table);
}

/* A lock that is still there after EXPIRE_AGAIN_MS gets another entry, whatever the reason. */
static void ignore_result(const zmqnet_result *result, void *arg)
{
    (void)result;
    (void)arg;
}

static void propose_expiries(struct locks *table, uint64_t now)
{
    for (size_t i = 0; i < LOCKS_MAX; i++) {
        const struct lock *lock = &table->replicated.locks[i];
        char line[LINE_MAX_BYTES];
        if (lock->name[0] == '\0' || now <= table->expires_ms[i])
            continue;
        snprintf(line, sizeof line, "expire %s %" PRIu64, lock->name, lock->renewed_index);
        if (zmqnet_raft_append_async(table->raft, line, strlen(line), NULL, ignore_result, NULL) ==
            0)
            table->expires_ms[i] = now + EXPIRE_AGAIN_MS;
    }
}

static void do_leader_duties(int status, void *arg)
{
    struct locks *table = arg;
    uint64_t now = now_ms();
    if (status != 0 || table->term == 0)
        return;
    propose_expiries(table, now);
    if (now >= table->job_due_ms) {
        table->job_due_ms = now + JOB_PERIOD_MS;
        table->job(table->term, table->job_arg);
    }
}

/* A read runs as a callback of the log, in order with `apply`: so the table needs no mutex. If it
 * is not accepted, the next tick tries again. */
void locks_tick(struct locks *table)
{
    if (table->term != 0)
        (void)!zmqnet_raft_read_async(table->raft, NULL, do_leader_duties, table);
}

/* ---- snapshots ---- */

static int save(FILE *to, void *arg)
{
    const struct locks *table = arg;
    return fwrite(&table->replicated, sizeof table->replicated, 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    struct locks *table = arg;
    (void)snapshot;
    if (fread(&table->replicated, sizeof table->replicated, 1, from) != 1)
        return -1;
    restart_timers(table);
    return 0;
}

const struct zmqnet_raft_options locks_callbacks = {
    .program = "locks",
    .apply = apply,
    .query = query,
    .save = save,
    .load = load,
    .on_leadership = on_leadership,
};
