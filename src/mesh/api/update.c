/* SPDX-License-Identifier: MIT */
/*
 * Gives a running node a new peers file. The caller's thread reads the key; the loop accepts or
 * rejects the change.
 */
#include "mesh/api/update.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "mesh/loop/node.h"
#include "os/fs.h"
#include "os/latch.h"
#include "os/thread.h"

/* Exists until the loop has answered. */
struct change {
    struct zn_task task; /* first */
    zmqnet_node *node;
    struct zn_update_request request;
    struct zn_waiter waiter;
};

static void change(struct zn_task *task)
{
    struct change *c = (struct change *)task;
    zn_waiter_end(&c->waiter, zn_node_update(c->node, &c->request), NULL);
}

int zmqnet_peers_update(zmqnet_node *node, const zmqnet_peers *peers, const char *key, bool force,
                        struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    struct change c = {
        .task.run = change,
        .node = node,
        .request = {.file = peers, .force = force, .diag = diag ? diag : &unread},
        .waiter = ZN_WAITER_INITIALIZER,
    };
    bool inside = zn_node_in_callback(node);
    *c.request.diag = (struct zmqnet_diag){0};
    int rc = zn_node_enter(node);
    if (rc != 0)
        return rc;
    if (atomic_load(&node->owner) == 0)
        return ZMQNET_ESTATE;
    if (inside && !node->reloading)
        return ZMQNET_EDEADLK;
    if (node->manager || node->follow.is_on || peers->managed.path[0])
        return zn_error_set(c.request.diag, ZMQNET_ECONFIG,
                            "a managed cluster has no peers file to reload, because its machines "
                            "and clients follow all changes by themselves");
    rc = zn_node_read_keys(node, peers, key, &c.request.keys, c.request.diag);
    if (rc != 0)
        return rc;
    if (inside) {
        rc = zn_node_update(node, &c.request);
    } else {
        rc = zn_node_run_and_wait(node, &c.task, &c.waiter.latch);
        if (rc == 0)
            rc = c.waiter.rc;
    }
    if (rc != 0)
        zn_key_pair_free(&c.request.keys);
    return rc;
}

int zn_reload_files(zmqnet_node *node, bool force, struct zmqnet_diag *diag, const char *peers_path,
                    const char *key_path)
{
    const char *slash = strrchr(peers_path, '/');
    int dir_bytes = slash ? (int)(slash + 1 - peers_path) : 0;
    char beside[PATH_MAX];
    if (!key_path &&
        snprintf(beside, sizeof beside, "%.*skeys/%s.key", dir_bytes, peers_path, node->name) <
            PATH_MAX &&
        zn_fs_access(beside) == 0)
        key_path = beside;
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_load(peers_path, &peers, diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_peers_update(node, peers, key_path, force, diag);
    zmqnet_peers_free(&peers);
    return rc;
}

int zmqnet_reload_file(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *path)
{
    return zn_reload_files(node, force, diag, path, NULL);
}

/* Only the number of references changes, so the cast is allowed. */
zmqnet_peers *zmqnet_node_peers(zmqnet_node *node)
{
    zn_mutex_lock(&node->lock);
    const zmqnet_peers *file = zn_peers_ref(node->file);
    zn_mutex_unlock(&node->lock);
    return (zmqnet_peers *)file;
}
