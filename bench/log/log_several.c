/* SPDX-License-Identifier: MIT */
/*
 * Clients append to one log or to several on the same mesh:
 *
 *     log_several PEERS NAME DATA_DIR LOGS
 *     log_several PEERS OPEN MS LOGS
 *
 * A replica with so many logs in one directory; and a process with the clients, which keep OPEN appends open, spread over the logs, for MS.
 * This one counts the commits, and prints a line of JSON. With an MS of 0 it goes on for ever, with a line for each second, and
 * reads the peers file again and again, unless that file has keys. It ends if an append fails.
 * ZMQNET_KEY names its key file.
 */
#include <stdlib.h>
#include <unistd.h>

#include "base/limits.h"
#include "log.h"
#include "zmqnet_raft.h"

static const struct zmqnet_raft_call call = {.timeout_ms = 10000};
static zmqnet_node *node;
static struct log_load load;

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)entry, (void)reply, (void)reply_bytes, (void)arg;
    return 0;
}

static int save(FILE *to, void *arg)
{
    (void)to, (void)arg;
    return 0;
}

static int restore(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from, (void)snapshot, (void)arg;
    return 0;
}

static void open_logs(const char *data_dir, unsigned logs)
{
    char name[12];
    struct zmqnet_diag diag;
    for (unsigned i = 1; i <= logs; i++) {
        snprintf(name, sizeof name, "%u", i);
        const struct zmqnet_raft_options log = {.data_dir = data_dir,
                                                .name = name,
                                                .apply = apply,
                                                .save = save,
                                                .load = restore,
                                                .apply_in_loop = true,
                                                .clients = true};
        zmqnet_raft *raft;
        if (zmqnet_raft_open(&raft, node, &log, &diag) != 0)
            log_fail(name, diag.text);
    }
}

static void append(void *log_name);

static void done(const zmqnet_result *result, void *log_name)
{
    if (result->status != 0)
        log_fail("an append", zmqnet_error_text(result->status));
    log_committed(&load);
    append(log_name);
}

static void append(void *log_name)
{
    static const char body[LOG_ENTRY_BYTES];
    int rc = zmqnet_raft_submit_async(node, log_name, body, sizeof body, &call, done, log_name);
    if (rc != 0)
        log_fail("an append", zmqnet_error_text(rc));
}

/* Once each log has a leader. */
static void run_clients(unsigned open, unsigned ms, unsigned logs)
{
    static char names[ZN_RAFT_LOGS_MAX][12];
    char *log_names[ZN_RAFT_LOGS_MAX] = {NULL}; /* a single log may have any name */
    for (unsigned i = 0; i < logs && logs > 1; i++) {
        snprintf(names[i], sizeof names[i], "%u", i + 1);
        log_names[i] = names[i];
    }
    for (unsigned i = 0; i < logs; i++)
        while (zmqnet_raft_submit(node, log_names[i], NULL, 0, &call, NULL) != 0)
            usleep(10000);
    log_begin(&load, ms);
    for (unsigned i = 0; i < open; i++)
        append(log_names[i % logs]);
}

int main(int argc, char **argv)
{
    struct zmqnet_diag diag = {0};
    zmqnet_peers *peers;
    if (argc != 5)
        return 2;
    bool is_client = argv[2][0] >= '0' && argv[2][0] <= '9';
    unsigned logs = log_number(argv[4]);
    if (logs == 0 || logs > ZN_RAFT_LOGS_MAX)
        return 2;
    const struct zmqnet_options options = {.name = is_client ? NULL : argv[2],
                                           .key = getenv("ZMQNET_KEY")};
    if (zmqnet_peers_load(argv[1], &peers, &diag, 1, NULL) != 0 ||
        zmqnet_open(&node, peers, &options, &diag) != 0)
        log_fail(argv[2], diag.text);
    if (!is_client)
        open_logs(argv[3], logs);
    if (zmqnet_start(node) != 0)
        log_fail(argv[2], "zmqnet_start");
    if (is_client)
        run_clients(log_number(argv[2]), log_number(argv[3]), logs);
    bool has_keys = zmqnet_peers_security(peers) != ZMQNET_SECURITY_NONE;
    while (!is_client || has_keys || zmqnet_reload_file(node, false, &diag, argv[1]) == 0)
        sleep(1);
    log_fail(argv[1], diag.text);
}
