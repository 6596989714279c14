/* SPDX-License-Identifier: MIT */
/* This store in the simulator (docs/guides/testing.md), and a check that watches miss nothing. */
#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <zmqnet_test.h>

#include "store.h"

#define NAMES 8          /* few, so that entries often meet the same ones */
#define SHORT_HISTORY 16 /* so that watches are compacted */
#define CHANGES_MAX 100000

/* Every change since the log began, as the first replica to apply it has seen it. */
static struct {
    uint64_t log_id, index, revision;
    bool exists[NAMES];
    struct change {
        unsigned name;
        char value[WORD_MAX];
    } changes[CHANGES_MAX]; /* by revision */
} model;

static void *open_store(void) { return store_new(SHORT_HISTORY); }

static void remember(const char *line)
{
    struct change change = {0};
    bool is_deletion = sscanf(line, "delete n%u", &change.name) == 1;
    if (is_deletion && !model.exists[change.name])
        return;
    if (sscanf(line, "put n%u %31s", &change.name, change.value) != 2)
        sscanf(line, "swap n%u %*s %31s", &change.name, change.value);
    assert(model.revision + 1 < CHANGES_MAX);
    model.exists[change.name] = !is_deletion;
    model.changes[++model.revision] = change;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *store)
{
    char line[128];
    snprintf(line, sizeof line, "%.*s", (int)entry->body_bytes, (const char *)entry->body);
    int code = store_callbacks.apply(entry, reply, reply_bytes, store);
    if (entry->index > model.index) {
        model.index = entry->index;
        model.log_id = entry->log_id;
        if (code == STORE_OK)
            remember(line);
    }
    return code;
}

static size_t random_entry(char *body, size_t capacity)
{
    unsigned name = zmqnet_test_random(NAMES);
    unsigned a = zmqnet_test_random(3);
    unsigned b = zmqnet_test_random(3);
    switch (zmqnet_test_random(4)) {
    case 0: return (size_t)snprintf(body, capacity, "delete n%u", name);
    case 1: return (size_t)snprintf(body, capacity, "swap n%u %u %u", name, a, b);
    default: return (size_t)snprintf(body, capacity, "put n%u %u", name, a);
    }
}

static size_t random_query(char *body, size_t capacity)
{
    unsigned name = zmqnet_test_random(NAMES);
    uint64_t behind = zmqnet_test_random(2) ? 0 : zmqnet_test_random(SHORT_HISTORY + 4);
    if (behind > model.revision || zmqnet_test_random(4) == 0)
        return (size_t)snprintf(body, capacity, "get n%u", name);
    /* The store ignores the last word: a revision that the answer has to know of. */
    return (size_t)snprintf(body, capacity, "watch n%u %" PRIx64 ":%" PRIu64 " %" PRIu64, name,
                            model.log_id, model.revision - behind, model.revision);
}

static const char *check_watch(const void *body, size_t body_bytes, const zmqnet_result *result)
{
    char line[128], value[WORD_MAX] = "";
    unsigned name;
    uint64_t from, to;
    snprintf(line, sizeof line, "%.*s", (int)body_bytes, (const char *)body);
    int words = sscanf(line, "watch n%u %*[^:]:%" SCNu64 " %" SCNu64, &name, &from, &to);
    if (result->status != 0 || words != 3)
        return NULL;
    if (result->code != STORE_UNCHANGED || result->reply_bytes > 0) {
        snprintf(line, sizeof line, "%.*s", (int)result->reply_bytes, (const char *)result->reply);
        if (sscanf(line, "%*[^:]:%" SCNu64 " %31s", &to, value) < 1 || to > model.revision)
            return "the reply has no cursor";
    }
    if (result->code == STORE_COMPACTED)
        return to > from + SHORT_HISTORY ? NULL : "the history should still have that revision";

    uint64_t next = from + 1;
    while (next <= to && model.changes[next].name != name)
        next++;
    if (result->code == STORE_UNCHANGED)
        return next > to ? NULL : "the watch misses a change";
    if (next != to)
        return "the watch misses a change, or invents one";
    return strcmp(value, model.changes[to].value) == 0 ? NULL : "the watch has another value";
}

int main(int argc, char **argv)
{
    struct zmqnet_raft_options log = store_callbacks;
    log.apply = apply;
    const struct zmqnet_test test = {
        .open = open_store,
        .close = free,
        .log = &log,
        .entry = random_entry,
        .query = random_query,
        .check_result = check_watch,
    };
    return zmqnet_test_main(argc, argv, &test);
}
