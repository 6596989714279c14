/* SPDX-License-Identifier: MIT */
/* Saves and messages of the ordered log as bytes: numbers are little-endian and have a fixed length. */
#ifndef ZN_RAFT_CODEC_H
#define ZN_RAFT_CODEC_H

#include "base/buffer.h"
#include "raft/raft.h"

/* Appends. Returns 0 or ZMQNET_ENOMEM, which leaves the buffer as before. */
int zn_raft_record_encode(struct zn_bytes *b, const struct zn_raft_record *save);

/* How long the message is; and the message itself. `part` has m->bytes bytes of a snapshot. */
size_t zn_raft_message_bytes(const struct zn_raft_message *m);
void zn_raft_message_encode(uint8_t *at, const struct zn_raft_message *m, const void *part);

/* The entries of what was read last, with a reference to each command. All zero: none. */
struct zn_entries {
    struct zn_raft_entry *at;
    uint32_t n;
};
void zn_entries_free(struct zn_entries *e);

/* Each returns 0, ZMQNET_EPROTO (bytes that no writer makes) or ZMQNET_ENOMEM. A save leaves the reader behind
 * itself; a message and the part of a snapshot take all bytes. zn_entries_free() in any case. */
int zn_raft_record_decode(struct zn_reader *r, struct zn_raft_record *save, struct zn_entries *entries,
                 struct zn_raft_promise *promises /* ZN_RAFT_PEERS_MAX */);
int zn_raft_message_decode(struct zn_reader *r, struct zn_raft_message *m, struct zn_entries *entries,
                    const void **part);

#endif
