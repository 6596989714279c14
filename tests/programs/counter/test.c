/* SPDX-License-Identifier: MIT */
/* examples/log_counter.c in the simulator. The example is one file, so it is included. */
#include <zmqnet_test.h>

int example_main(int argc, char **argv);
#define main example_main
#include "../../../examples/log_counter.c"
#undef main

static void *open_counter(void) { return calloc(1, sizeof(struct counter)); }

static size_t random_entry(char *body, size_t capacity)
{
    static const char *const entries[] = {
        "1", "7", "-5", "", "many", "9223372036854775807", "-9223372036854775807",
    };
    return (size_t)snprintf(body, capacity, "%s",
                            entries[zmqnet_test_random(sizeof entries / sizeof *entries)]);
}

int main(int argc, char **argv)
{
    static const struct zmqnet_raft_options log = {.apply = apply, .save = save, .load = load};
    static const struct zmqnet_test test = {
        .open = open_counter, .close = free, .log = &log, .entry = random_entry};
    return zmqnet_test_main(argc, argv, &test);
}
