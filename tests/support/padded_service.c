/* SPDX-License-Identifier: MIT */
/*
 * usage: padded_service BYTES [drive]
 * A service whose first request writes so many bytes of records, and whose other requests count.
 * With "drive", it drives its node itself, until the end of its input.
 */
#include <poll.h>
#include <stdlib.h>

#include <zmqnet_service.h>

#define RECORD_BYTES 65536

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *bytes)
{
    static const char padding[RECORD_BYTES];
    (void)reply, (void)reply_bytes;
    if (!zmqnet_txn_get(txn, "index", 5, NULL))
        for (long at = 0; at < *(long *)bytes; at += RECORD_BYTES)
            zmqnet_txn_put(txn, &at, sizeof at, padding, sizeof padding);
    return zmqnet_txn_put(txn, "index", 5, &request->index, sizeof request->index);
}

static void drive(zmqnet_node *node)
{
    struct pollfd fds[] = {{0, POLLIN, 0}, {zmqnet_fd(node), POLLIN, 0}};
    while (fds[0].revents == 0 && zmqnet_process(node) == 0)
        poll(fds, 2, -1);
}

int main(int argc, char **argv)
{
    long bytes = strtol(argv[1], NULL, 10);
    const struct zmqnet_raft_options log = {.program = "padded", .execute = execute, .arg = &bytes};
    struct zmqnet_diag diag;
    zmqnet_service *service;
    int rc = zmqnet_service_open(&service, &log, NULL, &diag);
    if (rc == 0 && argc > 2)
        drive(service->node);
    else if (rc != 0 || zmqnet_service_run(service, &diag) != 0)
        fprintf(stderr, "%s\n", diag.text);
    zmqnet_service_close(&service);
    return diag.code != 0;
}
