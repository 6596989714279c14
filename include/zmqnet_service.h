/* SPDX-License-Identifier: MIT */
/*
 * Opens a replica and its log with one call, and reads the backups of a service.
 *
 *     const struct zmqnet_raft_options log = {.program = "counter", .execute = execute};
 *     zmqnet_service_open(&service, &log, NULL, &diag);
 *     zmqnet_service_run(service, &diag);                  until SIGINT or SIGTERM
 *     zmqnet_service_close(&service);
 *
 * The defaults, the environment variables and the layout of the directory are the same as for
 * open() in Python and Node.js. Without any of them, the service runs as a single replica, and
 * keeps its data in ./counter.data.
 */
#ifndef ZMQNET_SERVICE_H
#define ZMQNET_SERVICE_H

#include <zmqnet_raft.h>

#ifdef __cplusplus
extern "C" {
#endif

/* Where a replica runs. A string that is NULL is taken from the environment variable in its
 * comment, if that variable is set and not empty. */
struct zmqnet_service_options {
    size_t size; /* 0, or sizeof this struct */
    /* The peers file (ZMQNET_PEERS, or else PEERS_PATH). If the replica has a name, the default is
     * ./peers.json. If there is neither a name nor a peers file, the service runs as a single
     * replica named "solo", with a loopback port and its own keys. */
    const char *peers;
    /* The options of the node, or NULL. These members have defaults:
     * name       ZMQNET_NAME.
     * key        ZMQNET_KEY, or else keys/NAME.key beside the peers file, if that key file exists.
     * listen     ZMQNET_LISTEN.
     * on_reload  reads the peers file and the key again.
     * logger     writes warnings and errors to standard error, unless `queued` is set. */
    const struct zmqnet_options *node;
    const char *http;       /* ZMQNET_HTTP; see struct zmqnet_service */
    const char *http_token; /* ZMQNET_HTTP_TOKEN */
};

/* An open service. Read only. */
typedef struct zmqnet_service {
    zmqnet_node *node;
    zmqnet_raft *raft;
    /* The address and the token file for HTTP, or NULL. The HTTP server is a separate library, so
     * the program passes these to zmqnet_http_open() itself, before it runs the service. */
    const char *http, *http_token;
} zmqnet_service;

/* Open a replica and its log, without starting them. Before zmqnet_service_run(), the program may
 * open the HTTP server, channels or further logs. A program with its own main loop calls
 * zmqnet_start(service->node) instead of zmqnet_service_run().
 * service    on success, receives the service. Free it with zmqnet_service_close().
 * log        the options of a service or of a hand-written state machine, which are copied.
 *            `program` is required, and `clients` is always true. These members have defaults:
 *            data_dir  ZMQNET_DATA, or else PROGRAM.data in lower case. The log is stored in the
 *                      subdirectory `log` of this directory.
 *            name      the same as `program`.
 *            on_event  writes the events that need attention to standard error.
 *            replace, restore, restore_as_copy and backups
 *                      ZMQNET_REPLACE, ZMQNET_RESTORE, ZMQNET_RESTORE_AS_COPY and ZMQNET_BACKUPS.
 * options    further options, which are copied. May be NULL.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, or an error of zmqnet_peers_load(), zmqnet_raft_open_node() or zmqnet_raft_open().
 * ZMQNET_ECONFIG also means that the directory contains the data of another service.
 * Any thread, while no thread changes the environment. Blocks while the data directory is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_service_open(zmqnet_service **service,
                                                  const struct zmqnet_raft_options *log,
                                                  const struct zmqnet_service_options *options,
                                                  struct zmqnet_diag *diag);

/* Start the service unless it is running, and wait until it should be closed. During the call,
 * SIGINT and SIGTERM end the wait, SIGHUP reloads the peers file and the key, and SIGPIPE is
 * ignored. A signal that was already ignored stays ignored. The previous handlers are restored
 * afterwards, so a second SIGTERM ends the process without a clean stop. Until the service is
 * ready, the call logs the summary of the health report as a warning.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0 after SIGINT or SIGTERM. Otherwise returns an error of zmqnet_start(), or:
 * ZMQNET_ECLOSED  a fatal event has stopped the log
 * ZMQNET_ECLASH   another replica runs under the same name
 * ZMQNET_ESTATE   another thread of the process is in this function
 * ZMQNET_ESYSTEM  the process has no free descriptors
 * Any thread, but not a callback. Blocks. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_service_run(zmqnet_service *service, struct zmqnet_diag *diag);

/* Stop the service cleanly, close its log and its node, and set *service to NULL. Does nothing if
 * *service is NULL. Close the HTTP server afterwards.
 * Any thread, but not a callback, and not during zmqnet_service_run(). Blocks like
 * zmqnet_raft_close(). */
ZMQNET_API void zmqnet_service_close(zmqnet_service **service);

/* ---- reading a backup ----------------------------------------------------------------------- */

/* The records of a service's backup, in memory. Read only. */
typedef struct zmqnet_backup {
    const char *program; /* the program that the log belongs to */
    uint32_t version;    /* the program version that is needed to read the records */
    uint64_t index;      /* the last entry that the backup contains */
    /* A read-only transaction, which one thread at a time may use until the backup is closed. */
    zmqnet_txn *txn;
} zmqnet_backup;

/* Verify a service's backup, and load its records. No replica is involved, and no callback runs.
 * backup     on success, receives the records. Free them with zmqnet_backup_close().
 * path       the backup file.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_ENOMEM, or ZMQNET_ECONFIG if the file is missing, unreadable or corrupt, or is
 * the backup of a hand-written state machine.
 * Any thread. Blocks while the file is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_backup_open(zmqnet_backup **backup, const char *path,
                                                 struct zmqnet_diag *diag);

/* Free *backup and set it to NULL. Does nothing if *backup is NULL.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_backup_close(zmqnet_backup **backup);

#ifdef __cplusplus
}
#endif
#endif
