/* SPDX-License-Identifier: MIT */
/*
 * A broken service, which every build of libzmqnet-test must reject. All of its replicas agree, so
 * only `check_records` can find the bug.
 */
#include <zmqnet_test.h>

/* Sells the only seat, without looking whether it is free. */
static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *arg)
{
    (void)reply, (void)reply_bytes, (void)arg;
    return zmqnet_txn_put(txn, request->body, request->body_bytes, "seat", 4) == 0 ? 0 : 1;
}

static size_t random_buyer(char *body, size_t capacity)
{
    return (size_t)snprintf(body, capacity, "buyer %u", zmqnet_test_random(100));
}

static const char *check_records(zmqnet_txn *txn)
{
    const struct zmqnet_key_range buyers = {.prefix = "buyer", .prefix_bytes = 5};
    return zmqnet_txn_count(txn, &buyers) > 1 ? "the seat is sold twice" : NULL;
}

int main(int argc, char **argv)
{
    const struct zmqnet_raft_options log = {.execute = execute};
    const struct zmqnet_test test = {
        .log = &log, .entry = random_buyer, .check_records = check_records};
    return zmqnet_test_main(argc, argv, &test);
}
