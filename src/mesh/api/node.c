/* SPDX-License-Identifier: MIT */
/*
 * A node as the user sees it: open, start or drive, stop, close. Any thread; zmqnet_stop()
 * and zmqnet_close() may block until the loop has ended.
 */
#include <assert.h>

#include "base/abi.h"
#include "base/errors.h"
#include "mesh/loop/limits.h"
#include "mesh/loop/node.h"
#include "mesh/transport/local.h"
#include "os/thread.h"

#define LOG_GRACE_MS 100 /* for the last answers of a replicated log */

int zmqnet_open(zmqnet_node **node, const zmqnet_peers *peers, const struct zmqnet_options *options,
                struct zmqnet_diag *diag)
{
    struct zmqnet_options own;
    struct zmqnet_diag unread;
    struct zmqnet_diag *d = diag ? diag : &unread;
    *d = (struct zmqnet_diag){0};
    if (!node)
        return zn_error_set(d, ZMQNET_EINVAL, "zmqnet_open: node must not be NULL");
    *node = NULL;
    if (zn_abi_copy_in(&own, sizeof own, options) != 0)
        return zn_error_set(d, ZMQNET_EINVAL, "zmqnet_open: " ZN_ABI_PROBLEM);
    if (peers)
        return zn_node_open(node, peers, &own, d);
    if (!own.data_dir || own.name)
        return zn_error_set(d, ZMQNET_EINVAL,
                            "zmqnet_open: peers must not be NULL, except for a client with "
                            "options.data_dir");
    struct zn_local_replica replica;
    int rc = zn_local_ask(own.data_dir, &replica, d);
    if (rc == 0)
        rc = zn_node_open(node, replica.peers, &own, d);
    zmqnet_peers_free(&replica.peers);
    return rc;
}

int zmqnet_open_channel(zmqnet_node *node, unsigned channel,
                        const struct zmqnet_channel_options *options)
{
    struct zmqnet_channel_options own;
    if (zn_abi_copy_in(&own, sizeof own, options) != 0)
        return ZMQNET_EINVAL;
    if (channel == 0 || channel > ZMQNET_CHANNEL_MAX || (options && !own.handler))
        return ZMQNET_EINVAL;
    if (node->self < 0 || atomic_load(&node->owner) != 0)
        return ZMQNET_ESTATE;
    size_t i = 0;
    while (i < node->channels_n && node->channels[i].number != channel)
        i++;
    bool is_open = i < node->channels_n;
    bool opens = options != NULL;
    if (is_open == opens)
        return ZMQNET_ESTATE;
    if (!options) {
        node->channels[i] = node->channels[--node->channels_n];
        return 0;
    }
    if (node->channels_n == ZN_CHANNELS_MAX)
        return ZMQNET_EFULL;
    node->channels[node->channels_n++] = (struct zn_channel){channel, own};
    node->was_used = true;
    return 0;
}

int zmqnet_observe(zmqnet_node *node, const struct zmqnet_callbacks *callbacks)
{
    struct zmqnet_callbacks own;
    if (zn_abi_copy_in(&own, sizeof own, callbacks) != 0)
        return ZMQNET_EINVAL;
    if (atomic_load(&node->owner) != 0 || (node->logger.next != NULL) == (callbacks != NULL))
        return ZMQNET_ESTATE;
    node->callbacks = own;
    node->was_used = true;
    node->callbacks_logger = (struct zn_logger){node->callbacks.logger, node->callbacks.arg,
                                                node->callbacks.log_level, NULL};
    node->logger.next = callbacks ? &node->callbacks_logger : NULL;
    return 0;
}

const char *zmqnet_node_name(const zmqnet_node *node) { return node->name; }

bool zmqnet_in_callback(void) { return zn_this_thread.node || zn_this_thread.log; }

int zmqnet_start(zmqnet_node *node)
{
    int rc = zn_node_enter(node);
    if (rc != 0)
        return rc;
    if (zn_commands_stopping(&node->commands) || zn_node_in_callback(node))
        return ZMQNET_ESTATE;
    return zn_node_begin(node, true);
}

/* For a node that the caller drives. */
static int begin(zmqnet_node *node)
{
    int rc = zn_node_enter(node);
    if (rc != 0)
        return rc;
    if (atomic_load(&node->threaded))
        return ZMQNET_ESTATE;
    return zn_node_begin(node, false);
}

int zmqnet_fd(zmqnet_node *node) { return begin(node) == 0 ? node->epoll_fd : -1; }

int zmqnet_process(zmqnet_node *node)
{
    int rc = begin(node);
    if (rc == 0 && zn_node_in_callback(node))
        rc = ZMQNET_EDEADLK;
    return rc == 0 ? zn_node_turn(node, false) : rc;
}

int zmqnet_stop(zmqnet_node *node, uint32_t grace_ms)
{
    if (grace_ms > 60000)
        return ZMQNET_EINVAL;
    if (zn_node_is_inherited(node))
        return ZMQNET_ESTATE;
    zn_mutex_lock(&node->lock); /* the thread may just be starting */
    bool threaded = atomic_load(&node->threaded);
    zn_mutex_unlock(&node->lock);
    if (threaded && zn_node_in_callback(node))
        return ZMQNET_EDEADLK;
    int rc = zn_node_hold(node);
    if (rc != 0)
        return rc;
    zn_commands_stop(&node->commands, grace_ms);
    if (threaded)
        zn_latch_wait(&node->left);
    zn_node_release(node);
    return 0;
}

void zmqnet_close(zmqnet_node **handle)
{
    zmqnet_node *node = *handle;
    if (!node)
        return;
    if (zn_node_is_inherited(node)) {
        *handle = NULL; /* fork() has closed the descriptors, and the memory may be inconsistent */
        return;
    }
    assert(!zn_node_in_callback(node));
    const struct zn_module *module = node->module;
    int rc = zmqnet_stop(node, module ? LOG_GRACE_MS : 0);
    assert(rc == 0);
    zn_node_finish(node);
    const struct zn_manager *manager = node->manager;
    if (manager)
        manager->stop(manager->arg);
    if (module)
        module->close(module->arg);
    if (node->callbacks.on_close)
        node->callbacks.on_close(node->callbacks.arg);
    zn_node_free(handle);
    if (module)
        module->free(module->arg);
    if (manager)
        manager->free(manager->arg);
}

/* Not in base/, of which libzmqnet-http has a copy. */
const char *zmqnet_version(void) { return ZMQNET_VERSION; }
