/* SPDX-License-Identifier: MIT */
/*
 * A file of records: a segment of the WAL, or what was moved out of it for one log
 * (docs/internals/storage.md). Behind a header block come batches, each in blocks of its own:
 *
 *     | header | record of one log | record of another | ... | padding |
 *
 * A batch is one write. It names its file and its offset, and the checksum of each record covers
 * these, too. So no old or misdirected bytes pass for either, a segment can be recycled without
 * being cleared, and a record can be verified without its neighbours. Each batch is durable before
 * the next one is written, so only the last one of the WAL can be torn.
 */
#ifndef ZN_DISK_FILES_SEGMENT_H
#define ZN_DISK_FILES_SEGMENT_H

#include "disk/files/io.h"
#include "disk/files/manifest.h"
#include "disk/files/names.h"
#include "raft/codec.h"

#define ZN_SEGMENT_HEADER_BYTES ZN_BLOCK_BYTES
#define ZN_BATCH_HEADER_BYTES 56u
#define ZN_RECORD_HEADER_BYTES 24u

struct zn_segment {
    uint64_t owner_id; /* that of the WAL; for moved records, the storage id of their log */
    uint64_t number;
    uint64_t capacity; /* the length of the file, which never changes */
    uint64_t bytes;    /* where its batches end */
};

static inline struct zn_segment zn_segment_empty(uint64_t owner_id, uint64_t number,
                                                 uint64_t capacity)
{
    return (struct zn_segment){owner_id, number, capacity, ZN_SEGMENT_HEADER_BYTES};
}

static inline bool zn_segment_has_records(const struct zn_segment *segment)
{
    return segment->bytes > ZN_SEGMENT_HEADER_BYTES;
}

/* Where a record is in its file, with its header. */
struct zn_extent {
    uint32_t offset, bytes;
};

/* A struct zn_raft_record, still encoded. */
struct zn_record {
    uint64_t storage_id; /* of its log */
    uint64_t first, end; /* the lowest index that it replaces, and the one after its last entry */
    struct zn_reader body;
    struct zn_extent extent;
    uint32_t charged_bytes; /* with its share of the batch's header and padding */
};

/* Gets each record, in order. Both `take` return 0, ZMQNET_ENOMEM or ZMQNET_EPROTO (invalid). */
struct zn_record_visitor {
    int (*take)(const struct zn_record *record, void *arg);
    void *arg;
};

struct zn_replay {
    int (*take)(const struct zn_raft_record *record, void *arg);
    void *arg;
};

/* A `take` that decodes and validates, for the struct zn_replay that is its `arg`; or for none. */
int zn_record_replay(const struct zn_record *record, void *replay);

/* ---- writing: no I/O ---- */

void zn_segment_encode_header(const struct zn_segment *segment,
                              uint8_t header[ZN_SEGMENT_HEADER_BYTES]);

/* Records on their way to the disk. All zero is empty. */
struct zn_batch {
    struct zn_bytes bytes;
    uint32_t records_n;
};

/* Both return 0, or ZMQNET_ENOMEM with the batch unchanged. */
int zn_batch_add(struct zn_batch *batch, uint64_t storage_id, const struct zn_raft_record *record);
int zn_batch_add_copy(struct zn_batch *batch, const struct zn_record *record);
/* Completes the batch as the next one of this segment, and pads it to whole blocks.
 * previous_bytes: where the batches of the segment before end; 0: there is none. */
void zn_batch_seal(struct zn_batch *batch, const struct zn_segment *segment,
                   uint64_t previous_bytes);
/* The batch is written: hands over its records, adds it to the segment, and empties it. Returns
 * what the visitor has. */
int zn_batch_written(struct zn_batch *batch, struct zn_segment *segment,
                     const struct zn_record_visitor *visitor);

/* ---- reading ---- */

struct zn_segment_reader {
    struct zn_datafile file;
    struct zn_input input;
    struct zn_segment segment; /* as far as it is read */
    uint64_t last_offset;      /* of the last batch that was read */
    bool is_torn;              /* a batch begins at segment.bytes, and is not whole */
};

/* Both check the header. The second one takes any segment, under any name, which it keeps.
 * zn_segment_close() in any case. */
int zn_segment_open(struct zn_segment_reader *reader, int dir, struct zn_datafile file,
                    uint64_t owner_id, enum zn_io_mode mode, struct zn_fault *fault);
int zn_segment_open_path(struct zn_segment_reader *reader, const char *path,
                         struct zn_fault *fault);
void zn_segment_close(struct zn_segment_reader *reader);
/* Whether a file is a segment of this WAL, as far as its header can be read. */
bool zn_segment_is_ours(int dir, uint64_t wal_id, const struct zn_datafile *file);

/* Reads extents[0], and no block without one of the `n` records. These ascend. */
int zn_segment_read_record(struct zn_segment_reader *reader, const struct zn_extent *extents,
                           size_t n, const struct zn_record_visitor *visitor,
                           struct zn_fault *fault);
/* Reads the batches that begin before `until`, of those that are known to end at `end`, and no
 * byte after `end`. visitor NULL: only verifies them. */
int zn_segment_read_known(struct zn_segment_reader *reader, uint64_t until, uint64_t end,
                          const struct zn_record_visitor *visitor, struct zn_fault *fault);
/* Reads the remaining batches, where nobody knows their end. */
int zn_segment_read_tail(struct zn_segment_reader *reader, const struct zn_record_visitor *visitor,
                         struct zn_fault *fault);
/* After corruption, for `inspect`: reads whichever later batches are still whole. */
void zn_segment_salvage(struct zn_segment_reader *reader, const struct zn_record_visitor *visitor);
/* Reads all batches of a WAL segment, and checks them against what the manifest and the next
 * segment know of their end. A fault may be that of the next segment. */
int zn_segment_read_all(struct zn_segment_reader *reader, int dir,
                        const struct zn_checkpoint *checkpoint,
                        const struct zn_record_visitor *visitor, struct zn_fault *fault);

#endif
