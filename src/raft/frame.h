/* SPDX-License-Identifier: MIT */
/*
 * On the wire, all messages have the same header: sixteen words, in the order of this struct.
 * Entries or a snapshot chunk follow. frame.c says which word carries which argument of each type
 * of message. Unused words are sent as 0, and ignored on receipt.
 */
#ifndef ZN_RAFT_FRAME_H
#define ZN_RAFT_FRAME_H

#include "raft/message.h"

struct zn_raft_frame {
    enum zn_raft_message_type type;
    bool reject;
    bool leases;
    uint32_t entries_n;
    uint64_t from, to;
    uint64_t term;
    uint64_t index, log_term, hint;
    uint64_t commit;
    uint64_t round;
    uint64_t request_id;
    uint64_t offset, bytes, total;

    const struct zn_raft_entry *entries;
};

/* The result of each points to the same entries as the argument. */
struct zn_raft_frame zn_raft_frame_pack(const struct zn_raft_message *m);
struct zn_raft_message zn_raft_frame_unpack(const struct zn_raft_frame *f);

#endif
