/* SPDX-License-Identifier: MIT */
/* Opening and closing a log, and its status. */
#include <assert.h>
#include <string.h>

#include "base/abi.h"
#include "base/errors.h"
#include "base/names.h"
#include "config/placement.h"
#include "log/log.h"
#include "service/server.h"

#define MESSAGE_BYTES_MIN (4u << 20) /* with less, a leader's longest messages would be dropped */

/* What is wrong with the options; NULL: nothing. */
static const char *check_options(const zmqnet_node *node, const struct zmqnet_raft_options *options)
{
    static_assert(ZN_NAME_MAX == 64, "the sentences");
    bool is_replica = zmqnet_node_name(node)[0] != '\0';
    if (!is_replica || !options->data_dir)
        return "zmqnet_raft_open: a log needs a node with a replica's name, and the option "
               "data_dir";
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
    if (zn_node_message_max(node) < MESSAGE_BYTES_MIN)
        return "zmqnet_raft_open: the node's options.message_max has to be 4 MiB at least";
    if (options->sync && !options->save_begin)
        return "zmqnet_raft_open: sync needs save_begin";
    if (options->name && !zn_name_is_valid(options->name))
        return "zmqnet_raft_open: the name of a log has at most 64 of A-Z a-z 0-9 . _ -";
    struct zn_shard_name shard;
    if (options->name && zn_shard_name_parse(options->name, &shard))
        return "zmqnet_raft_open: that is the name of a shard: open its log, with create_shard";
    if (!options->create_shard != !options->drop_shard)
        return "zmqnet_raft_open: create_shard and drop_shard need each other";
    if (options->program && !zn_name_is_valid(options->program))
        return "zmqnet_raft_open: the name of a program has at most 64 of A-Z a-z 0-9 . _ -";
    if (options->announced_version > 1 && options->announced_version > options->version)
        return "zmqnet_raft_open: announced_version is above version";
    return NULL;
}

static int check_shards(const struct zmqnet_raft_options *options, uint32_t shards_n,
                        struct zmqnet_diag *diag)
{
    if (shards_n > 0 && !options->create_shard && !options->execute)
        return zn_error_set(
            diag, ZMQNET_ECONFIG,
            "the peers file gives the log %s %u shards, and the program opens it "
            "without `create_shard` (in Python and Node.js: `Shards`): add that, or "
            "remove \"shards\"",
            options->name, shards_n);
    if (shards_n == 0 && options->create_shard)
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "the program opens a sharded log, and the peers file has none of its "
                            "name: give the program the name in the file, or add \"logs\": "
                            "[{\"name\": \"%s\", \"shards\": 256}]",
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
    rc = zn_abi_copy_in(&own, sizeof own, options, ZN_OPTIONS_SIZE_0_4);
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
    if (zn_abi_copy_in(&own, sizeof own, options, ZN_RAFT_OPTIONS_SIZE_0_4) != 0)
        return zn_error_set(diag, ZMQNET_EINVAL, "zmqnet_raft_open: " ZN_ABI_PROBLEM);
    const char *problem = check_options(node, &own);
    if (problem)
        return zn_error_set(diag, ZMQNET_EINVAL, "%s", problem);
    /* Before anything is read: the loop of a running node may replace its peers at any moment. */
    if (zn_node_runs(node))
        return zn_error_set(diag, ZMQNET_ESTATE, "%.200s: open each log before zmqnet_start()",
                            own.data_dir);

    zmqnet_peers *file = zmqnet_node_peers(node);
    uint32_t shards_n = zmqnet_peers_shards(file, own.name);
    zmqnet_peers_free(&file);
    int rc = check_shards(&own, shards_n, diag);
    const struct zn_log_server server = {zn_server_handle, zn_server_handle_long_poll};
    return rc != 0 ? rc : zn_log_open(raft, node, &own, shards_n, server, diag);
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
