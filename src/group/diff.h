/* SPDX-License-Identifier: MIT */
/* Entries with this replica's replies, for `zmqnet diff`. */
#ifndef ZN_GROUP_DIFF_H
#define ZN_GROUP_DIFF_H

#include "base/buffer.h"
#include "calls/requests.h"

struct zmqnet_raft;

/* A copy of the first divergent entry, which a busy log would evict within seconds. Like the client
 * sessions, it belongs to the applier's run. */
struct zn_diff {
    uint64_t kept_index;  /* 0: there is none */
    struct zn_bytes kept; /* an encoded response */
};

void zn_diff_close(struct zn_diff *diff);

/* Keeps this entry, if memory allows. */
void zn_diff_keep(struct zmqnet_raft *group, uint64_t index);

/* Answers the client's message, later, with the first applied entry from `index` on. Returns false
 * if it cannot, for example because the owner's quota of open calls is used up. */
bool zn_diff_answer(struct zmqnet_raft *group, uint64_t token, uint64_t index,
                    struct zn_charge charge);

#endif
