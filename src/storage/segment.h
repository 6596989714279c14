/* SPDX-License-Identifier: MIT */
/*
 * One file of the WAL: a header block, then records, each in blocks of its own
 * (docs/internals/storage.md).
 *
 * A record names its data directory, its segment and its offset. So no old or misdirected bytes
 * pass for a record, and a segment can be recycled without being cleared. Each record is durable
 * before the next one is written, so only the last one of the WAL can be torn.
 */
#ifndef ZN_STORAGE_SEGMENT_H
#define ZN_STORAGE_SEGMENT_H

#include "raft/codec.h"
#include "storage/io.h"
#include "storage/manifest.h"
#include "storage/names.h"

#define ZN_SEGMENT_HEADER_BYTES ZN_BLOCK_BYTES
#define ZN_RECORD_HEADER_BYTES 56u

struct zn_segment {
    uint64_t storage_id, number;
    uint64_t capacity; /* the length of the file, which never changes */
    uint64_t bytes;    /* where its records end */
    /* The lowest index that a record replaces, and the one after the highest entry.
     * UINT64_MAX and 0: there is no record. */
    uint64_t first, end;
};

struct zn_segment zn_segment_empty(uint64_t storage_id, uint64_t number, uint64_t capacity);

static inline bool zn_segment_has_records(const struct zn_segment *segment)
{
    return segment->bytes > ZN_SEGMENT_HEADER_BYTES;
}

/* ---- writing: no I/O ---- */

void zn_segment_encode_header(const struct zn_segment *segment,
                              uint8_t header[ZN_SEGMENT_HEADER_BYTES]);

/* A struct zn_raft_record on its way to the disk. All zero: none. */
struct zn_record {
    struct zn_bytes bytes;
    uint64_t first, end; /* as in struct zn_segment */
};

/* Uses the memory of the last record. Returns 0 or ZMQNET_ENOMEM. */
int zn_record_encode(struct zn_record *record, const struct zn_raft_record *contents);
/* Completes the record as the next one of this segment, and pads it to whole blocks.
 * previous_bytes: where the records of the segment before end; 0: there is none. */
void zn_record_seal(struct zn_record *record, const struct zn_segment *segment,
                    uint64_t previous_bytes);
/* The record is durable. */
void zn_segment_add(struct zn_segment *segment, const struct zn_record *record);

/* ---- reading ---- */

/* Gets each record, in order. `take` returns 0, ZMQNET_ENOMEM or ZMQNET_EPROTO (invalid). */
struct zn_replay {
    int (*take)(const struct zn_raft_record *record, void *arg);
    void *arg;
};

struct zn_segment_reader {
    struct zn_datafile file;
    struct zn_input input;
    struct zn_segment segment; /* as far as it is read */
    uint64_t last_offset;      /* of the last record that was read */
    bool is_torn;              /* a record begins at segment.bytes, and is not whole */
};

/* Both check the header. The second one takes any segment, under any name, which it keeps.
 * zn_segment_close() in any case. */
int zn_segment_open(struct zn_segment_reader *reader, int dir, uint64_t storage_id, uint64_t number,
                    enum zn_io_mode mode, struct zn_fault *fault);
int zn_segment_open_path(struct zn_segment_reader *reader, const char *path,
                         struct zn_fault *fault);
void zn_segment_close(struct zn_segment_reader *reader);
/* Whether a file is a segment of this data directory, as far as its header can be read. */
bool zn_segment_is_ours(int dir, uint64_t storage_id, const struct zn_datafile *file);

/* Reads the records that begin before `until`, of those that are known to end at `end`, and no
 * byte after `end`. replay NULL: only verifies and validates them. */
int zn_segment_read_known(struct zn_segment_reader *reader, uint64_t until, uint64_t end,
                          const struct zn_replay *replay, struct zn_fault *fault);
/* Reads the remaining records, where nobody knows their end. */
int zn_segment_read_tail(struct zn_segment_reader *reader, const struct zn_replay *replay,
                         struct zn_fault *fault);
/* After corruption, for `inspect`: reads whichever later records are still whole. */
void zn_segment_salvage(struct zn_segment_reader *reader, const struct zn_replay *replay);
/* Reads all records, and checks them against what the manifest and the next segment know of their
 * end. A fault may be that of the next segment. */
int zn_segment_read_all(struct zn_segment_reader *reader, int dir,
                        const struct zn_checkpoint *checkpoint, const struct zn_replay *replay,
                        struct zn_fault *fault);

#endif
