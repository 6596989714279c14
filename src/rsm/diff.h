/* SPDX-License-Identifier: MIT */
/* Entries with this replica's replies, for `zmqnet diff`. */
#ifndef ZN_RSM_DIFF_H
#define ZN_RSM_DIFF_H

#include "base/buffer.h"
#include "rsm/requests.h"

struct zmqnet_raft;

/* The first divergent entry, which a busy log would forget within seconds. Belongs to the
 * callbacks, as the client sessions do. */
struct zn_diff {
    uint64_t kept_index;  /* 0: there is none */
    struct zn_bytes kept; /* an encoded response */
};

void zn_diff_close(struct zn_diff *diff);

/* Keeps this entry, if memory allows. */
void zn_diff_keep(struct zmqnet_raft *group, uint64_t index);

/* Answers the client's message, later, with the first applied entry from `index` on. Returns false
 * if it cannot, as above the owner's quota of open calls. */
bool zn_diff_answer(struct zmqnet_raft *group, uint64_t token, uint64_t index,
                    struct zn_charge charge);

#endif
