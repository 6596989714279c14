/* SPDX-License-Identifier: MIT */
/* Opening and closing a log, and its status. */
#include <assert.h>
#include <string.h>

#include "base/abi.h"
#include "base/errors.h"
#include "base/limits.h"
#include "base/names.h"
#include "disk/files/creation.h"
#include "log/api/server.h"
#include "log/host/log.h"
#include "mesh/loop/manager.h"
#include "mesh/peers/placement.h"

#define MESSAGE_BYTES_MIN (4u << 20) /* with less, a leader's longest messages would be dropped */

/* Returns which options are missing or in conflict, or NULL. */
static const char *check_options(const zmqnet_node *node, const struct zmqnet_raft_options *options)
{
    bool is_replica = zmqnet_node_name(node)[0] != '\0';
    if (!is_replica || !options->data_dir)
        return "a log requires a replica name and a data directory";
    bool has_own_state = options->apply || options->save || options->save_begin || options->sync ||
                         options->load || options->digest;
    if (options->execute && has_own_state)
        return "zmqnet_raft_open: with execute, the library keeps the state, so apply, save, "
               "save_begin, sync, load and digest must be NULL";
    if (!options->execute && (!options->apply || !options->save || !options->load))
        return "zmqnet_raft_open: a log needs either execute, or all of apply, save and load";
    if (!options->execute && options->records_bytes_max != 0)
        return "zmqnet_raft_open: records_bytes_max needs execute, because only a transactional "
               "log has records";
    if (options->sync && !options->save_begin)
        return "zmqnet_raft_open: sync requires save_begin";
    if (!options->create_shard != !options->drop_shard)
        return "zmqnet_raft_open: create_shard and drop_shard must be set together";
    return NULL;
}

static int refuse_name(const char *kind, const char *name, struct zmqnet_diag *diag)
{
    return zn_error_set(
        diag, ZMQNET_EINVAL,
        "the %s name \"%.80s\" is not valid. Use at most %d characters from A-Z a-z 0-9 . _ -",
        kind, name, ZN_NAME_MAX);
}

/* The packages pass these values on from their users, so the messages name nothing of the C API. */
static int check_values(const zmqnet_node *node, const struct zmqnet_raft_options *options,
                        struct zmqnet_diag *diag)
{
    size_t message_max = zn_node_message_max(node);
    if (message_max < MESSAGE_BYTES_MIN)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the message size limit (`message_max`) is %zu bytes, but a replica "
                            "with a log requires at least 4 MiB",
                            message_max);
    if (options->name && !zn_name_is_valid(options->name))
        return refuse_name("log", options->name, diag);
    if (options->name && zn_name_is_system_log(options->name))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the log name \"%s\" is reserved. Use another name", options->name);
    struct zn_shard_name shard;
    if (options->name && zn_shard_name_parse(options->name, &shard))
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "%s is the name of a shard, which cannot be opened on its own. Open "
                            "the sharded log %s instead",
                            options->name, shard.log);
    if (options->program && !zn_name_is_valid(options->program))
        return refuse_name("program", options->program, diag);
    if (options->announced_version > 1 && options->announced_version > options->version)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the announced version is %u, but it must not be higher than the "
                            "program's version, which is %u",
                            options->announced_version,
                            options->version > 0 ? options->version : 1);
    return 0;
}

static int check_shards(const struct zmqnet_raft_options *options, uint32_t shards_n,
                        struct zmqnet_diag *diag)
{
    if (shards_n > 0 && !options->create_shard && !options->execute)
        return zn_error_set(
            diag, ZMQNET_ECONFIG,
            "the peers file splits the log %s into %u shards, but the program opens it without "
            "`create_shard` (in Python and Node.js: `Shards`). Open the log as a sharded log, or "
            "remove \"shards\" from the peers file",
            options->name, shards_n);
    if (shards_n > 0 && options->backups.dir)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "the log %s is sharded, and scheduled backups do not support shards. "
                            "Remove the option `backups`, and run `zmqnet backup --all` regularly",
                            options->name);
    if (shards_n == 0 && options->create_shard)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "the program opens a sharded log, but the peers file lists no sharded "
                            "log with that name. Correct the name in the program, or add this to "
                            "the peers file: \"logs\": [{\"name\": \"%s\", \"shards\": 256}]",
                            options->name && *options->name ? options->name : "NAME");
    return 0;
}

int zmqnet_raft_open_node(zmqnet_node **node, const zmqnet_peers *peers,
                          const struct zmqnet_options *options, const char *data_dir,
                          struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    struct zn_contact contact;
    int rc = zmqnet_open(node, peers, options, diag);
    if (rc != ZMQNET_ENOPEER || !options->name || !data_dir)
        return rc;
    if (zmqnet_peers_find(peers, options->name) >= 0 ||
        !zn_log_find_contact(data_dir, options->name, &contact))
        return rc;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    struct zmqnet_options own;
    rc = zn_abi_copy_in(&own, sizeof own, options);
    assert(rc == 0); /* zmqnet_open() has taken them */
    return zn_node_open_unlisted(node, peers, &contact, &own, diag);
}

int zmqnet_raft_open(zmqnet_raft **raft, zmqnet_node *node,
                     const struct zmqnet_raft_options *options, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *raft = NULL;
    *diag = (struct zmqnet_diag){0};
    struct zmqnet_raft_options own;
    if (zn_abi_copy_in(&own, sizeof own, options) != 0)
        return zn_error_set(diag, ZMQNET_EINVAL, "zmqnet_raft_open: " ZN_ABI_PROBLEM);
    const struct zn_manager *manager = zn_node_manager(node);
    enum zn_log_past past = ZN_PAST_UNKNOWN;
    if (manager && manager->prepare_log(manager->arg, &own, &past, diag) != 0)
        return diag->code;
    const char *problem = check_options(node, &own);
    if (problem)
        return zn_error_set(diag, ZMQNET_EINVAL, "%s", problem);
    if (check_values(node, &own, diag) != 0)
        return ZMQNET_EINVAL;
    /* Before anything is read: the loop of a running node may replace its peers at any moment. */
    if (zn_node_runs(node))
        return zn_error_set_for_path(
            diag, ZMQNET_ESTATE, own.data_dir,
            ": the node is already running. Open each log before zmqnet_start()");

    zmqnet_peers *file = zmqnet_node_peers(node);
    uint32_t shards_n = zmqnet_peers_shards(file, own.name);
    zmqnet_peers_free(&file);
    int rc = check_shards(&own, shards_n, diag);
    const struct zn_log_server server = {zn_server_handle, zn_server_handle_long_poll};
    if (rc == 0 && !own.create && !own.replace)
        rc = zn_creation_check_parent(own.data_dir, diag);
    if (rc == 0)
        rc = zn_log_open(raft, node, &own, shards_n, server, diag);
    if (rc == 0)
        zn_log_take_stance(*raft, &own, past);
    return rc;
}

void zmqnet_raft_status_get(zmqnet_raft *raft, struct zmqnet_raft_status *status, size_t size)
{
    struct zmqnet_raft_status own;
    zn_log_status_get(raft, &own);
    zn_abi_copy_out(status, size, &own, sizeof own);
}

int zmqnet_raft_timings_get(zmqnet_node *node, const char *log, struct zmqnet_raft_timings *timings,
                            size_t size)
{
    struct zmqnet_raft_timings own = {0};
    int rc = zn_log_timings_get(node, log, &own);
    if (rc == 0)
        zn_abi_copy_out(timings, size, &own, sizeof own);
    return rc;
}

void zmqnet_raft_close(zmqnet_raft **raft)
{
    if (*raft)
        zn_log_close(*raft);
    *raft = NULL; /* only now: the last callbacks may have used the variable */
}
