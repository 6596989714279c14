/* SPDX-License-Identifier: MIT */
/*
 * One message and its answer, over a connection of their own, and without a node. That suits a
 * caller which has no peers file yet, or which the mesh would not admit. Several exchanges run at
 * the same time, so a dead machine delays no other one. Any thread; the functions block.
 */
#ifndef ZN_MESH_TRANSPORT_EXCHANGE_H
#define ZN_MESH_TRANSPORT_EXCHANGE_H

#include "base/limits.h"
#include "mesh/curve/pair.h"
#include "mesh/wire/message.h"

struct zn_exchange {
    /* The caller sets either `data_dir`, or `address` and `key`. It zeroes all other members. */
    const char *data_dir;              /* connect to the local socket of this directory */
    char address[ZN_ENDPOINT_MAX + 1]; /* "HOST:PORT" */
    uint8_t key[ZN_KEY_BYTES];         /* the public key that the other side must prove */

    /* 0 if an answer has arrived. Otherwise an errno, of which two have a particular meaning:
     * EKEYREJECTED  the other side does not know our key
     * ENOKEY        the other side does not have `key` */
    int error;
    bool was_sent; /* the other side may have received the message */
    char sender[ZN_NAME_MAX + 1];
    struct zn_blob *answer; /* the body of the answer; the caller drops it */
};

struct zn_exchange_options {
    const struct zn_key_pair *keys; /* ours; NULL if only local sockets are used */
    /* The message for all exchanges. An answer must have the same kind, and a body. */
    const struct zn_msg *message;
    uint64_t until_us;
    /* Polled after each answer, and at least every 50 ms. If it returns true, the open exchanges
     * end with ECANCELED. May be NULL. */
    bool (*is_over)(const struct zn_exchange *all, size_t n, void *arg);
    void *arg;
};

/* Runs the exchanges until each has ended. */
void zn_exchange_run(struct zn_exchange *all, size_t n, const struct zn_exchange_options *options);

/* Returns a descriptor that is connected to the local socket, or -1 with errno. `data_dir` may also
 * be the directory of a service, or of a machine in a managed cluster. Never waits. */
int zn_local_connect(const char *data_dir);

#endif
