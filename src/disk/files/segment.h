/* SPDX-License-Identifier: MIT */
/*
 * A file of records: a segment of the WAL, or the records of one log that were moved out of the WAL
 * (docs/internals/storage.md). A header block is followed by batches, and each batch occupies whole
 * blocks:
 *
 *     | header | record of one log | record of another | ... | padding |
 *
 * A batch is one write. It names its file and its offset, and the checksum of each record covers
 * these, too. So old or misdirected bytes cannot be mistaken for a batch or a record, a segment can
 * be recycled without being cleared, and a record can be verified without its neighbours. Each
 * batch is durable before the next one is written, so only the last one of the WAL can be torn.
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
    uint64_t owner_id; /* the id of the WAL; for moved records, the storage id of their log */
    uint64_t number;
    uint64_t capacity; /* the length of the file, which never changes */
    uint64_t bytes;    /* the offset at which the last batch ends */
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

/* The position and length of a record in its file, including the record's header. */
struct zn_extent {
    uint32_t offset, bytes;
};

/* A struct zn_raft_record, still encoded. */
struct zn_record {
    uint64_t storage_id; /* identifies the record's log */
    /* The lowest index that the record replaces, and the index after its last entry. */
    uint64_t first, end;
    struct zn_reader body;
    struct zn_extent extent;
    /* The record's length, plus its share of the batch's header and padding. */
    uint32_t charged_bytes;
};

/* A visitor receives each record in order. In this struct and in struct zn_replay, `take` returns
 * 0, ZMQNET_ENOMEM, or ZMQNET_EPROTO if the record is invalid. */
struct zn_record_visitor {
    int (*take)(const struct zn_record *record, void *arg);
    void *arg;
};

struct zn_replay {
    int (*take)(const struct zn_raft_record *record, void *arg);
    void *arg;
};

/* A `take` function for a visitor. Decodes and validates the record, and passes it to `replay`,
 * which is a struct zn_replay or NULL. */
int zn_record_replay(const struct zn_record *record, void *replay);

/* ---- writing: no I/O ---- */

void zn_segment_encode_header(const struct zn_segment *segment,
                              uint8_t header[ZN_SEGMENT_HEADER_BYTES]);

/* Records that will be written together. A zeroed struct is an empty batch. */
struct zn_batch {
    struct zn_bytes bytes;
    uint32_t records_n;
};

/* Both functions add a record to the batch. They return 0, or ZMQNET_ENOMEM with the batch
 * unchanged. */
int zn_batch_add(struct zn_batch *batch, uint64_t storage_id, const struct zn_raft_record *record);
int zn_batch_add_copy(struct zn_batch *batch, const struct zn_record *record);
/* Completes the batch as the next one of this segment, and pads it to whole blocks.
 * `previous_bytes` is the offset at which the batches of the previous segment end, or 0 if there is
 * no previous segment. */
void zn_batch_seal(struct zn_batch *batch, const struct zn_segment *segment,
                   uint64_t previous_bytes);
/* Call this after the batch was written. Passes its records to the visitor, adds the batch to the
 * segment, and empties the batch. Returns the visitor's result. */
int zn_batch_written(struct zn_batch *batch, struct zn_segment *segment,
                     const struct zn_record_visitor *visitor);

/* ---- reading ---- */

struct zn_segment_reader {
    struct zn_datafile file;
    struct zn_input input;
    struct zn_segment segment; /* segment.bytes is how far the file has been read */
    uint64_t last_offset;      /* the offset of the last batch that was read */
    bool is_torn;              /* an incomplete batch starts at segment.bytes */
};

/* Both functions open a segment and check its header. zn_segment_open_path() accepts any segment
 * under any name, and does not copy `path`. Call zn_segment_close() even after an error. */
int zn_segment_open(struct zn_segment_reader *reader, int dir, struct zn_datafile file,
                    uint64_t owner_id, enum zn_io_mode mode, struct zn_fault *fault);
int zn_segment_open_path(struct zn_segment_reader *reader, const char *path,
                         struct zn_fault *fault);
void zn_segment_close(struct zn_segment_reader *reader);
/* Whether a file is a segment of this WAL, as far as its header can be read. */
bool zn_segment_is_ours(int dir, uint64_t wal_id, const struct zn_datafile *file);

/* Reads the record at extents[0]. Reads ahead only into blocks that contain one of the `n` extents,
 * which must be in ascending order. */
int zn_segment_read_record(struct zn_segment_reader *reader, const struct zn_extent *extents,
                           size_t n, const struct zn_record_visitor *visitor,
                           struct zn_fault *fault);
/* Reads the batches that start before `until`. The batches are known to end at `end`, and no byte
 * after `end` is read. If `visitor` is NULL, the batches are only verified. */
int zn_segment_read_known(struct zn_segment_reader *reader, uint64_t until, uint64_t end,
                          const struct zn_record_visitor *visitor, struct zn_fault *fault);
/* Reads the remaining batches of a segment whose end is not known. */
int zn_segment_read_tail(struct zn_segment_reader *reader, const struct zn_record_visitor *visitor,
                         struct zn_fault *fault);
/* After corruption, for `inspect`: reads whichever later batches are still whole. */
void zn_segment_salvage(struct zn_segment_reader *reader, const struct zn_record_visitor *visitor);
/* Reads all batches of a WAL segment, and checks where they end against the manifest and the next
 * segment. A returned fault may concern the next segment. */
int zn_segment_read_all(struct zn_segment_reader *reader, int dir,
                        const struct zn_checkpoint *checkpoint,
                        const struct zn_record_visitor *visitor, struct zn_fault *fault);
/* Opens a WAL segment that a scan has rejected, and reads up to its first damage. Afterwards
 * reader->segment ends with the last whole batch. It has no records if the file is missing, or is
 * undamaged and so was rejected because it belongs elsewhere. Corruption is not an error here. Call
 * zn_segment_close() even after an error. */
int zn_segment_read_intact(struct zn_segment_reader *reader, int dir, struct zn_datafile file,
                           const struct zn_manifest *manifest, struct zn_fault *fault);

#endif
