/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_RECEIPT_H
#define ZN_TOOLS_TEXT_RECEIPT_H

#include "tools/text/problem.h"
#include "zmqnet.h"

/* `via` is the replica that was asked; "" if no replica was reached, and any would do. */

/* Describes a failed receipt in *problem. Returns the exit code; on success 0, with *problem
 * untouched. */
int zn_receipt_problem(const zmqnet_receipt *receipt, const char *via, const zmqnet_peers *peers,
                       struct zn_problem *problem);
/* The receipt as lines for people. */
void zn_receipt_text(const zmqnet_receipt *receipt, const char *via, const zmqnet_peers *peers,
                     struct zn_text *out);
/* The receipt as a line of JSON; `problem` is used if the receipt failed. */
void zn_receipt_json(const zmqnet_receipt *receipt, const char *via,
                     const struct zn_problem *problem, struct zn_text *out);
/* The result of an append to the replicated log. */
struct zn_appended {
    struct zmqnet_id id;
    const char *via;    /* the replica that was asked */
    const char *leader; /* on success only, like `index` */
    uint64_t index, elapsed_us;
    int code;          /* of the program's refusal; or 0 */
    const void *reply; /* of `execute` or `apply`; shown unless it is empty */
    size_t reply_bytes;
    bool is_reply_lost; /* ZMQNET_EREPLY */
};
/* The problem of an append with this status of a zmqnet_result. */
void zn_append_problem(const char *via, int status, struct zn_problem *problem);
/* For a transaction that the library has aborted, with the reply that explains it. */
void zn_abort_problem(const char *via, const void *reply, size_t reply_bytes,
                      struct zn_problem *problem);
/* For an append whose `code` is not 0. */
void zn_refusal_problem(const struct zn_appended *append, struct zn_problem *problem);
/* A successful append as lines for people. */
void zn_append_text(const struct zn_appended *append, struct zn_text *out);
/* The append as a line of JSON; `problem` NULL: a success. */
void zn_append_json(const struct zn_appended *append, const struct zn_problem *problem,
                    struct zn_text *out);
/* A delivery as an object. */
void zn_delivery_json(const struct zmqnet_delivery *delivery, struct zn_text *out);

#endif
