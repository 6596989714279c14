/* SPDX-License-Identifier: MIT */
/*
 * WAL records and messages as bytes. Every number is a little-endian 64-bit word, except in the
 * headers of entries, which are delta-encoded (docs/internals/storage.md).
 *
 * Decoders return 0, ZMQNET_EPROTO (malformed) or ZMQNET_ENOMEM. Their result points into
 * `entries`, which starts zeroed and must be freed with zn_entries_free() even after an error.
 */
#ifndef ZN_RAFT_CODEC_H
#define ZN_RAFT_CODEC_H

#include "base/buffer.h"
#include "raft/raft.h"

/* Decoded entries, with a reference to each command. */
struct zn_entries {
    struct zn_raft_entry *at;
    uint32_t n;
};
void zn_entries_free(struct zn_entries *e);

/* Encodes a WAL record, and appends it to the buffer. Returns 0, or ZMQNET_ENOMEM with the buffer
 * unchanged. */
int zn_raft_record_encode(struct zn_bytes *b, const struct zn_raft_record *record);
/* Decodes and validates one record, and advances the reader past it. `promises` must have room for
 * ZN_RAFT_PEERS_MAX elements. */
int zn_raft_record_decode(struct zn_reader *r, struct zn_raft_record *record,
                          struct zn_entries *entries, struct zn_raft_promise *promises);
/* Reads only the range of indexes [first, end) that a record writes to the log. Returns false if
 * the range is invalid. */
bool zn_raft_record_peek(struct zn_reader r, uint64_t *first, uint64_t *end);

/* These functions measure, encode and decode a message. `chunk` is the data of an InstallSnapshot.
 * When decoding, the message must fill the whole reader. */
size_t zn_raft_message_bytes(const struct zn_raft_message *m);
void zn_raft_message_encode(uint8_t *at, const struct zn_raft_message *m, const void *chunk);
int zn_raft_message_decode(struct zn_reader *r, struct zn_raft_message *m,
                           struct zn_entries *entries, const void **chunk);

#endif
