/* SPDX-License-Identifier: MIT */
/* Random schedules for the replicas of this store: docs/testing.md. */
#include <stdlib.h>

#include <zmqnet_test.h>

#include "store.h"

static void *open_store(void) { return store_new(); }

/* Few names and values, so that entries often meet the same ones. */
static size_t random_entry(char *body, size_t capacity)
{
    unsigned name = zmqnet_test_random(8);
    unsigned a = zmqnet_test_random(3);
    unsigned b = zmqnet_test_random(3);
    switch (zmqnet_test_random(4)) {
    case 0: return (size_t)snprintf(body, capacity, "delete n%u", name);
    case 1: return (size_t)snprintf(body, capacity, "swap n%u %u %u", name, a, b);
    default: return (size_t)snprintf(body, capacity, "put n%u %u", name, a);
    }
}

int main(int argc, char **argv)
{
    static const struct zmqnet_test test = {
        .log = {.apply = store_apply, .save = store_save, .load = store_load},
        .open = open_store,
        .close = free,
        .entry = random_entry};
    return zmqnet_test_main(argc, argv, &test);
}
