/* SPDX-License-Identifier: MIT */
/*
 * A program in two releases, with the bug that $BUG names, or none. It shows that zmqnet_test.h
 * finds each kind of bug that it claims to: tests/process/simulator/test_planted.py has the list.
 */
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <zmqnet_test.h>

struct state {
    long sum;   /* in the replies */
    long count; /* only a query shows it */
    long held[2];
    long answer[2];
    uint64_t term;
};

static bool has_bug(const char *name) { return getenv("BUG") && strcmp(getenv("BUG"), name) == 0; }

static long what_the_machine_says(void)
{
    const time_t day = 86400;
    struct tm local;
    char host[64];
    if (has_bug("clock"))
        return (long)(time(NULL) % 1000000);
    if (has_bug("zone"))
        return localtime_r(&day, &local)->tm_hour;
    if (has_bug("environment"))
        return getenv("USER")[0];
    if (has_bug("pid"))
        return getpid() % 1000;
    if (has_bug("host") && gethostname(host, sizeof host) == 0)
        return host[0];
    return has_bug("random") ? random() % 1000 : 1;
}

static int apply_old(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                     void *arg)
{
    struct state *s = arg;
    if (*(const char *)entry->body != '+')
        return 1;
    if (has_bug("exit") && s->count == 5)
        exit(0);
    if (has_bug("cannot_apply") && s->count == 5)
        return ZMQNET_CANNOT_APPLY;
    s->sum += what_the_machine_says();
    s->count++;
    *reply = &s->sum;
    *reply_bytes = sizeof s->sum;
    return 0;
}

/* Version 2 has the entry "-". */
static int apply_new(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                     void *arg)
{
    struct state *s = arg;
    if (*(const char *)entry->body != '-' || (entry->version < 2 && !has_bug("version")))
        return apply_old(entry, reply, reply_bytes, arg);
    s->sum--;
    return 0;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct state *s = arg;
    (void)asked;
    s->sum += has_bug("query");
    s->answer[0] = s->sum;
    s->answer[1] = s->count;
    *reply = s->answer;
    *reply_bytes = sizeof s->answer;
    return 0;
}

static int save_begin(void *arg)
{
    struct state *s = arg;
    s->held[0] = s->sum;
    s->held[1] = has_bug("save") ? 0 : s->count;
    return 0;
}

static int save(FILE *to, void *arg)
{
    if (has_bug("save_begin"))
        save_begin(arg);
    const struct state *s = arg;
    return fwrite(s->held, sizeof s->held, 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    struct state *s = arg;
    long saved[2];
    (void)snapshot;
    if (fread(saved, sizeof saved, 1, from) != 1)
        return -1;
    s->sum = saved[0] + (has_bug("load") ? s->sum : 0);
    s->count = saved[1];
    return 0;
}

static void on_leadership(uint64_t term, void *arg)
{
    struct state *s = arg;
    s->sum += has_bug("leadership");
    s->term = term;
}

static const char *invariant(void *arg)
{
    const struct state *s = arg;
    return has_bug("invariant") && s->term != 0 && s->count > 5 ? "a leader counts to six" : NULL;
}

static void *open_state(void) { return calloc(1, sizeof(struct state)); }

static size_t random_entry(char *body, size_t capacity)
{
    return (size_t)snprintf(body, capacity, zmqnet_test_random(4) == 0 ? "-" : "+");
}

int main(int argc, char **argv)
{
    const struct zmqnet_raft_options old_log = {
        .apply = apply_old,
        .query = query,
        .save_begin = save_begin,
        .save = save,
        .load = load,
        .on_leadership = on_leadership,
    };
    struct zmqnet_raft_options new_log = old_log;
    new_log.version = 2;
    new_log.apply = apply_new;

    struct zmqnet_test old_test = {
        .open = open_state,
        .close = free,
        .invariant = invariant,
        .log = &old_log,
        .entry = random_entry,
    };
    struct zmqnet_test new_test = old_test;
    new_test.log = &new_log;
    new_test.previous = &old_test;
    if (getenv("ONLY_NEW_INVARIANT"))
        old_test.invariant = NULL;
    return zmqnet_test_main(argc, argv,
                            getenv("BUG") && !has_bug("version") ? &old_test : &new_test);
}
