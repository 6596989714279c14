/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_RECEIPT_H
#define ZN_TOOLS_TEXT_RECEIPT_H

#include "tools/text/problem.h"
#include "zmqnet.h"

/* In this header, `via` is the replica that was asked. It is "" if any replica would have done, and
 * none was reached. */

/* Describes a failed receipt in *problem. Returns the exit code. If the receipt is a success,
 * returns 0 and leaves *problem unchanged. */
int zn_receipt_problem(const zmqnet_receipt *receipt, const char *via, const zmqnet_peers *peers,
                       struct zn_problem *problem);
/* Appends the receipt as human-readable lines. */
void zn_receipt_text(const zmqnet_receipt *receipt, const char *via, const zmqnet_peers *peers,
                     struct zn_text *out);
/* Appends the receipt as a line of JSON. `problem` is used only if the receipt is a failure. */
void zn_receipt_json(const zmqnet_receipt *receipt, const char *via,
                     const struct zn_problem *problem, struct zn_text *out);
/* The result of an append to the replicated log. */
struct zn_appended {
    struct zmqnet_id id;
    const char *via;    /* the replica that was asked */
    const char *leader; /* `leader` and `index` are set only on success */
    uint64_t index, elapsed_us;
    int code;          /* the code with which the program refused the command, or 0 */
    const void *reply; /* the reply of `execute` or `apply`; shown unless it is empty */
    size_t reply_bytes;
    bool is_reply_lost; /* the append was applied, but its reply is not available (ZMQNET_EREPLY) */
};
/* Describes in *problem an append that failed. `status` comes from its zmqnet_result. */
void zn_append_problem(const char *via, int status, struct zn_problem *problem);
/* Describes in *problem a transaction that the library aborted. `reply` explains the abort. */
void zn_abort_problem(const char *via, const void *reply, size_t reply_bytes,
                      struct zn_problem *problem);
/* Describes in *problem an append that the program refused, so that its `code` is not 0. */
void zn_refusal_problem(const struct zn_appended *append, struct zn_problem *problem);
/* Formats a successful append as human-readable lines. */
void zn_append_text(const struct zn_appended *append, struct zn_text *out);
/* Formats an append as a line of JSON. `problem` is NULL for a success. */
void zn_append_json(const struct zn_appended *append, const struct zn_problem *problem,
                    struct zn_text *out);
/* Formats a delivery as a JSON object. */
void zn_delivery_json(const struct zmqnet_delivery *delivery, struct zn_text *out);

#endif
