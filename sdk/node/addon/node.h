/* SPDX-License-Identifier: MIT */
/* Opening a node in two steps, so that a job can take the step that blocks. */
#ifndef ZN_ADDON_NODE_H
#define ZN_ADDON_NODE_H

#include <zmqnet_cluster.h>

#include "handle.h"

/* A copy of the options from JavaScript. */
struct opening {
    struct handle *handle;
    struct zmqnet_options options;
    struct zmqnet_cluster_options cluster; /* `dir` is NULL outside of a managed cluster */
    bool is_replica;
    const char *data_dir;
    struct {
        char name[PATH_MAX], via[PATH_MAX], key[PATH_MAX], local_replica[PATH_MAX];
        char listen[PATH_MAX], data_dir[PATH_MAX];
        char dir[PATH_MAX], join[PATH_MAX], advertise[PATH_MAX];
    } texts;
    struct zmqnet_diag diag;
};

/* In the JavaScript thread. Returns NULL if memory is short. */
struct opening *opening_new(struct handle *handle, napi_value given);
/* Opens the handle's node, and sets `diag` on failure. `peers` may be NULL. Any thread. */
int opening_run(struct opening *opening, const zmqnet_peers *peers);
void opening_free(void *opening);

#endif
