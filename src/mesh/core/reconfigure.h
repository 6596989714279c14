/* SPDX-License-Identifier: MIT */
/* Switching to a different peers file. */
#ifndef ZN_MESH_CORE_RECONFIGURE_H
#define ZN_MESH_CORE_RECONFIGURE_H

#include "base/limits.h"
#include "mesh/core/mesh.h"

/* An interned replica name. It lives while a peer or a call refers to it. */
struct zn_name {
    char text[ZN_NAME_MAX + 1]; /* first, so that the text's address is the struct's */
    /* Set while unused names are being collected, if a peer or a call still refers to this name. */
    bool used;
    struct zn_name *next;
};

/* Returns the interned copy of a name, or NULL if out of memory. */
const char *zn_reconfigure_intern_name(struct zn_mesh *m, const char *text);
/* Allocates zn_peer.sendings for each of the first n peers that lacks it. Returns false if out of
 * memory. */
bool zn_reconfigure_alloc_sendings(struct zn_mesh *m, uint32_t n);
void zn_reconfigure_close(struct zn_mesh *m);
/* Dials the peers that this node wants connections with. */
void zn_reconfigure_dial(struct zn_mesh *m);
/* Does the work of zn_mesh_update(). Must be called inside a step. */
enum zn_update_fault zn_reconfigure_apply(struct zn_mesh *m, struct zn_update *u);

#endif
