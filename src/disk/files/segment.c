/* SPDX-License-Identifier: MIT */
#include "disk/files/segment.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "base/limits.h"
#include "disk/files/header.h"
#include "disk/files/limits.h"

#define READ_AHEAD_BYTES (256u << 10)

struct batch_header {
    uint64_t payload_bytes, previous_bytes;
    uint64_t checksums; /* the sum of those of its records */
};

/* ---- one record ---- */

/* `data`: the record, with its header. */
static uint64_t record_checksum(const struct zn_segment *segment, struct zn_extent extent,
                                const uint8_t *data)
{
    uint64_t seed = segment->owner_id + (segment->number << 32) + extent.offset;
    return zn_checksum(data + ZN_CHECKSUM_BYTES, extent.bytes - ZN_CHECKSUM_BYTES, seed);
}

/* Of the record that begins here, with its header; 0: none does. */
static uint32_t record_bytes(const uint8_t *data, uint64_t left_bytes)
{
    if (left_bytes < ZN_RECORD_HEADER_BYTES)
        return 0;
    uint64_t body_bytes = zn_le64_get(data + ZN_RECORD_HEADER_BYTES - 8);
    if (body_bytes > left_bytes - ZN_RECORD_HEADER_BYTES)
        return 0;
    return (uint32_t)(ZN_RECORD_HEADER_BYTES + body_bytes);
}

static int visit_record(const uint8_t *data, struct zn_extent extent, uint32_t charged_bytes,
                        const struct zn_record_visitor *visitor)
{
    struct zn_record record = {
        .storage_id = zn_le64_get(data + ZN_CHECKSUM_BYTES),
        .body = {data + ZN_RECORD_HEADER_BYTES, data + extent.bytes},
        .extent = extent,
        .charged_bytes = charged_bytes,
    };
    if (!zn_raft_record_peek(record.body, &record.first, &record.end))
        return ZMQNET_EPROTO;
    return visitor ? visitor->take(&record, visitor->arg) : 0;
}

/* Of a valid batch at this offset. */
static int visit_records(struct zn_reader payload, uint64_t offset, uint32_t records_n,
                         const struct zn_record_visitor *visitor)
{
    size_t payload_bytes = zn_reader_left(&payload);
    uint32_t overhead_bytes =
        (uint32_t)(zn_whole_blocks(ZN_BATCH_HEADER_BYTES + payload_bytes) - payload_bytes);
    struct zn_extent extent = {(uint32_t)offset + ZN_BATCH_HEADER_BYTES, 0};
    int rc = 0;
    for (uint32_t left_n = records_n; rc == 0 && left_n > 0; left_n--) {
        uint32_t share_bytes = overhead_bytes / left_n;
        extent.bytes = record_bytes(payload.at, zn_reader_left(&payload));
        rc = visit_record(payload.at, extent, extent.bytes + share_bytes, visitor);
        overhead_bytes -= share_bytes;
        payload.at += extent.bytes;
        extent.offset += extent.bytes;
    }
    return rc;
}

static bool decode_checksums(struct zn_reader rest, struct zn_raft_record *record)
{
    return zn_checksum_list_decode(rest, ZN_RECORD_CHECKSUMS_MAX, &record->checksums) &&
           record->checksums.last_index <= record->commit_index;
}

int zn_record_replay(const struct zn_record *encoded, void *arg)
{
    const struct zn_replay *replay = arg;
    struct zn_reader body = encoded->body;
    struct zn_raft_record record;
    struct zn_entries entries = {0};
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
    int rc = zn_raft_record_decode(&body, &record, &entries, promises);
    if (rc == 0 && zn_reader_left(&body) != 0 && !decode_checksums(body, &record))
        rc = ZMQNET_EPROTO;
    if (rc == 0 && replay)
        rc = replay->take(&record, replay->arg);
    zn_entries_free(&entries);
    return rc;
}

/* ---- writing ---- */

void zn_segment_encode_header(const struct zn_segment *segment,
                              uint8_t header[ZN_SEGMENT_HEADER_BYTES])
{
    uint8_t *at = header + ZN_STAMP_BYTES;
    memset(header, 0, ZN_SEGMENT_HEADER_BYTES);
    zn_field_put(&at, segment->owner_id);
    zn_field_put(&at, segment->number);
    zn_field_put(&at, segment->capacity);
    zn_header_seal(header, ZN_SEGMENT_HEADER_BYTES, ZN_MAGIC_SEGMENT);
}

static bool begin_record(struct zn_batch *batch)
{
    size_t before_bytes = batch->records_n == 0 ? ZN_BATCH_HEADER_BYTES : 0;
    return zn_bytes_add(&batch->bytes, before_bytes + ZN_RECORD_HEADER_BYTES) != NULL;
}

/* `before_bytes`: the length of the batch before begin_record(). */
static int end_record(struct zn_batch *batch, size_t before_bytes, uint64_t storage_id,
                      bool is_whole)
{
    if (!is_whole) {
        batch->bytes.n = before_bytes;
        return ZMQNET_ENOMEM;
    }
    size_t begin = batch->records_n == 0 ? ZN_BATCH_HEADER_BYTES : before_bytes;
    uint8_t *at = batch->bytes.data + begin + ZN_CHECKSUM_BYTES;
    zn_field_put(&at, storage_id);
    zn_field_put(&at, batch->bytes.n - begin - ZN_RECORD_HEADER_BYTES);
    batch->records_n++;
    return 0;
}

static bool add_checksums(struct zn_bytes *bytes, const struct zn_raft_record *record)
{
    const struct zn_checksum_list *checksums = &record->checksums;
    if (checksums->n == 0)
        return true;
    assert(checksums->last_index <= record->commit_index);
    uint8_t *at = zn_bytes_add(bytes, ZN_CHECKSUM_LIST_HEADER_BYTES + 8 * checksums->n);
    if (!at)
        return false;
    zn_checksum_list_encode_header(checksums, at);
    memcpy(at + ZN_CHECKSUM_LIST_HEADER_BYTES, checksums->words, 8 * checksums->n);
    return true;
}

int zn_batch_add(struct zn_batch *batch, uint64_t storage_id, const struct zn_raft_record *record)
{
    size_t before_bytes = batch->bytes.n;
    bool is_whole = begin_record(batch) && zn_raft_record_encode(&batch->bytes, record) == 0 &&
                    add_checksums(&batch->bytes, record);
    return end_record(batch, before_bytes, storage_id, is_whole);
}

int zn_batch_add_copy(struct zn_batch *batch, const struct zn_record *record)
{
    size_t before_bytes = batch->bytes.n;
    size_t body_bytes = zn_reader_left(&record->body);
    uint8_t *body = begin_record(batch) ? zn_bytes_add(&batch->bytes, body_bytes) : NULL;
    if (body)
        memcpy(body, record->body.at, body_bytes);
    return end_record(batch, before_bytes, record->storage_id, body != NULL);
}

void zn_batch_seal(struct zn_batch *batch, const struct zn_segment *segment,
                   uint64_t previous_bytes)
{
    uint8_t *header = batch->bytes.data;
    size_t padded = (size_t)zn_whole_blocks(batch->bytes.n);
    assert(batch->records_n > 0);
    assert(padded <= batch->bytes.max);
    assert(segment->bytes + padded <= UINT32_MAX);

    uint64_t checksums = 0;
    for (size_t at = ZN_BATCH_HEADER_BYTES; at < batch->bytes.n;) {
        const struct zn_extent extent = {(uint32_t)(segment->bytes + at),
                                         record_bytes(header + at, batch->bytes.n - at)};
        uint64_t checksum = record_checksum(segment, extent, header + at);
        zn_le64_put(header + at, checksum);
        checksums += checksum;
        at += extent.bytes;
    }
    uint8_t *at = header;
    zn_field_put(&at, segment->owner_id);
    zn_field_put(&at, segment->number);
    zn_field_put(&at, segment->bytes);
    zn_field_put(&at, batch->bytes.n - ZN_BATCH_HEADER_BYTES);
    zn_field_put(&at, previous_bytes);
    zn_field_put(&at, checksums);
    zn_field_put(&at, zn_checksum(header, ZN_BATCH_HEADER_BYTES - ZN_CHECKSUM_BYTES, 0));
    assert(at == header + ZN_BATCH_HEADER_BYTES);
    memset(header + batch->bytes.n, 0, padded - batch->bytes.n);
}

int zn_batch_written(struct zn_batch *batch, struct zn_segment *segment,
                     const struct zn_record_visitor *visitor)
{
    const uint8_t *data = batch->bytes.data;
    const struct zn_reader payload = {data + ZN_BATCH_HEADER_BYTES, data + batch->bytes.n};
    int rc = visit_records(payload, segment->bytes, batch->records_n, visitor);
    segment->bytes += zn_whole_blocks(batch->bytes.n);
    batch->bytes.n = 0;
    batch->records_n = 0;
    return rc;
}

/* ---- the header ---- */

static int read_header(struct zn_segment_reader *reader, struct zn_fault *fault)
{
    struct zn_input *input = &reader->input;
    const uint8_t *at;
    int rc = zn_input_read(input, 0, ZN_STAMP_BYTES, &at, fault);
    if (rc == 0)
        rc = zn_stamp_check(at, ZN_MAGIC_SEGMENT, input->name, fault);
    if (rc == 0)
        rc = zn_input_read(input, 0, ZN_SEGMENT_HEADER_BYTES, &at, fault);
    if (rc == 0)
        rc = zn_header_check(at, ZN_SEGMENT_HEADER_BYTES, ZN_MAGIC_SEGMENT, input->name, fault);
    if (rc != 0)
        return rc;
    at += ZN_STAMP_BYTES;
    uint64_t owner_id = zn_field_get(&at);
    uint64_t number = zn_field_get(&at);
    uint64_t capacity = zn_field_get(&at);
    if (capacity != input->bytes || capacity % ZN_BLOCK_BYTES != 0)
        return zn_fault_corrupt(fault, input->name,
                                "its size is %" PRIu64 " bytes instead of %" PRIu64, input->bytes,
                                capacity);
    if (capacity > UINT32_MAX)
        return zn_fault_invalid(fault, input->name, "length");
    reader->segment = zn_segment_empty(owner_id, number, capacity);
    return 0;
}

int zn_segment_open(struct zn_segment_reader *reader, int dir, struct zn_datafile file,
                    uint64_t owner_id, enum zn_io_mode mode, struct zn_fault *fault)
{
    assert(file.kind == ZN_DATAFILE_SEGMENT || file.kind == ZN_DATAFILE_MOVED);
    *reader = (struct zn_segment_reader){.file = file};
    const char *name = reader->file.name;
    int rc = zn_input_open(&reader->input, dir, name, mode, fault);
    if (rc == 0)
        rc = read_header(reader, fault);
    if (rc != 0)
        return rc;
    if (reader->segment.owner_id != owner_id)
        return zn_fault_corrupt(fault, name, "it belongs to another %s",
                                file.kind == ZN_DATAFILE_MOVED ? "log" : "data directory");
    if (reader->segment.number != file.number)
        return zn_fault_corrupt(fault, name, "its header belongs to another segment");
    return 0;
}

int zn_segment_open_path(struct zn_segment_reader *reader, const char *path, struct zn_fault *fault)
{
    *reader = (struct zn_segment_reader){0};
    int rc = zn_input_open(&reader->input, AT_FDCWD, path, ZN_IO_CACHED, fault);
    if (rc == 0)
        rc = read_header(reader, fault);
    return rc;
}

void zn_segment_close(struct zn_segment_reader *reader) { zn_input_close(&reader->input); }

bool zn_segment_is_ours(int dir, uint64_t wal_id, const struct zn_datafile *file)
{
    struct zn_segment_reader reader;
    struct zn_fault fault;
    if (file->kind != ZN_DATAFILE_SEGMENT)
        return false;
    int rc = zn_segment_open(&reader, dir, *file, wal_id, ZN_IO_CACHED, &fault);
    zn_segment_close(&reader);
    return rc == 0;
}

/* ---- a record by its extent ---- */

/* rc: that of a visitor. */
static int damaged_record(const struct zn_segment_reader *reader, uint64_t offset, int rc,
                          struct zn_fault *fault)
{
    if (rc == ZMQNET_ENOMEM)
        return zn_fault_io(fault, reader->input.name, ENOMEM);
    return zn_fault_corrupt(fault, reader->input.name, "no valid record at byte %" PRIu64, offset);
}

static uint64_t end_of(struct zn_extent extent) { return (uint64_t)extent.offset + extent.bytes; }

/* From the first record over all that follow it without a block between them. */
static size_t adjacent_bytes(const struct zn_extent *extents, size_t n)
{
    size_t last = 0;
    while (last + 1 < n && end_of(extents[last]) - extents[0].offset < READ_AHEAD_BYTES &&
           extents[last + 1].offset < zn_whole_blocks(end_of(extents[last])) + ZN_BLOCK_BYTES)
        last++;
    return (size_t)(end_of(extents[last]) - extents[0].offset);
}

int zn_segment_read_record(struct zn_segment_reader *reader, const struct zn_extent *extents,
                           size_t n, const struct zn_record_visitor *visitor,
                           struct zn_fault *fault)
{
    struct zn_input *input = &reader->input;
    const struct zn_extent extent = extents[0];
    const uint8_t *data;
    if (end_of(extent) > input->window_offset + input->window.n)
        input->ahead_bytes = adjacent_bytes(extents, n);
    int rc = zn_input_read(input, extent.offset, extent.bytes, &data, fault);
    if (rc != 0)
        return rc;
    rc = ZMQNET_EPROTO;
    if (zn_le64_get(data) == record_checksum(&reader->segment, extent, data))
        rc = visit_record(data, extent, extent.bytes, visitor);
    return rc == 0 ? 0 : damaged_record(reader, extent.offset, rc, fault);
}

/* ---- one batch ---- */

/* header->payload_bytes is 0 if no batch begins at this offset. */
static int read_batch_header(struct zn_segment_reader *reader, uint64_t offset,
                             struct batch_header *header, struct zn_fault *fault)
{
    const uint8_t *data;
    *header = (struct batch_header){0};
    if (offset >= reader->input.bytes)
        return 0;
    int rc = zn_input_read(&reader->input, offset, ZN_BATCH_HEADER_BYTES, &data, fault);
    if (rc != 0)
        return rc;
    const uint8_t *at = data;
    if (zn_field_get(&at) != reader->segment.owner_id ||
        zn_field_get(&at) != reader->segment.number || zn_field_get(&at) != offset)
        return 0;
    struct batch_header found;
    found.payload_bytes = zn_field_get(&at);
    found.previous_bytes = zn_field_get(&at);
    found.checksums = zn_field_get(&at);
    if (zn_field_get(&at) == zn_checksum(data, ZN_BATCH_HEADER_BYTES - ZN_CHECKSUM_BYTES, 0))
        *header = found;
    return 0;
}

/* Returns the number of its records; 0: the next batch of the segment is not whole. */
static uint32_t verify_batch(const struct zn_segment *segment, const struct batch_header *header,
                             const uint8_t *payload)
{
    uint32_t records_n = 0;
    uint64_t checksums = 0;
    for (uint64_t at = 0; at < header->payload_bytes; records_n++) {
        const uint8_t *data = payload + at;
        const struct zn_extent extent = {(uint32_t)(segment->bytes + ZN_BATCH_HEADER_BYTES + at),
                                         record_bytes(data, header->payload_bytes - at)};
        if (extent.bytes == 0 || zn_le64_get(data) != record_checksum(segment, extent, data))
            return 0;
        checksums += zn_le64_get(data);
        at += extent.bytes;
    }
    return checksums == header->checksums ? records_n : 0;
}

/* Reads the next batch, and sets *is_there to whether there is a whole one. */
static int read_batch(struct zn_segment_reader *reader, const struct zn_record_visitor *visitor,
                      bool *is_there, struct zn_fault *fault)
{
    uint64_t offset = reader->segment.bytes;
    struct batch_header header;
    const uint8_t *payload;
    *is_there = false;
    reader->input.ahead_bytes = READ_AHEAD_BYTES;
    int rc = read_batch_header(reader, offset, &header, fault);
    if (rc != 0 || header.payload_bytes == 0)
        return rc;
    rc = zn_input_read(&reader->input, offset + ZN_BATCH_HEADER_BYTES, header.payload_bytes,
                       &payload, fault);
    if (rc != 0)
        return rc;
    uint32_t records_n = verify_batch(&reader->segment, &header, payload);
    reader->is_torn = records_n == 0;
    if (reader->is_torn)
        return 0;
    rc = visit_records((struct zn_reader){payload, payload + header.payload_bytes}, offset,
                       records_n, visitor);
    if (rc != 0)
        return damaged_record(reader, offset, rc, fault);
    *is_there = true;
    reader->last_offset = offset;
    reader->segment.bytes += zn_whole_blocks(ZN_BATCH_HEADER_BYTES + header.payload_bytes);
    return 0;
}

/* ---- all batches ---- */

int zn_segment_read_known(struct zn_segment_reader *reader, uint64_t until, uint64_t end,
                          const struct zn_record_visitor *visitor, struct zn_fault *fault)
{
    int rc = 0;
    if (reader->input.bytes > end)
        reader->input.bytes = end;
    while (rc == 0 && reader->segment.bytes < until && reader->segment.bytes < end) {
        bool is_there;
        rc = read_batch(reader, visitor, &is_there, fault);
        if (rc == 0 && !is_there)
            rc = damaged_record(reader, reader->segment.bytes, ZMQNET_EPROTO, fault);
    }
    reader->input.bytes = reader->segment.capacity;
    return rc;
}

/* Sets *offset to where another batch begins, after the next one; 0: none does. */
static int find_later_batch(struct zn_segment_reader *reader, uint64_t *offset,
                            struct zn_fault *fault)
{
    for (*offset = reader->segment.bytes + ZN_BLOCK_BYTES; *offset < reader->segment.capacity;
         *offset += ZN_BLOCK_BYTES) {
        struct batch_header header;
        int rc = read_batch_header(reader, *offset, &header, fault);
        if (rc != 0 || header.payload_bytes != 0)
            return rc;
    }
    *offset = 0;
    return 0;
}

int zn_segment_read_tail(struct zn_segment_reader *reader, const struct zn_record_visitor *visitor,
                         struct zn_fault *fault)
{
    for (;;) {
        int rc = 0;
        for (bool is_there = true; rc == 0 && is_there;)
            rc = read_batch(reader, visitor, &is_there, fault);
        uint64_t later = 0;
        if (rc == 0)
            rc = find_later_batch(reader, &later, fault);
        if (rc != 0 || later == 0)
            return rc;
        /* All before a later batch was durable. It is read again before it is called corrupt:
         * `zmqnet inspect` may have been overtaken by the replica. */
        zn_input_forget(&reader->input);
        rc = zn_segment_read_known(reader, later, later, visitor, fault);
        if (rc != 0)
            return rc;
    }
}

void zn_segment_salvage(struct zn_segment_reader *reader, const struct zn_record_visitor *visitor)
{
    struct zn_fault fault;
    uint64_t later;
    while (find_later_batch(reader, &later, &fault) == 0 && later != 0) {
        reader->segment.bytes = later;
        zn_segment_read_tail(reader, visitor, &fault);
    }
}

/* Sets *end to where the next segment says that this one ends; 0: it does not say. */
static int ask_successor(const struct zn_segment *segment, int dir, uint64_t *end,
                         struct zn_fault *fault)
{
    struct zn_segment_reader next;
    struct batch_header header = {0};
    struct zn_fault its_fault;
    int rc = zn_segment_open(&next, dir, zn_datafile_segment(segment->number + 1),
                             segment->owner_id, ZN_IO_CACHED, &its_fault);
    if (rc == 0)
        rc = read_batch_header(&next, ZN_SEGMENT_HEADER_BYTES, &header, &its_fault);
    zn_segment_close(&next);
    *end = header.previous_bytes;
    if (rc == 0 || its_fault.error == 0)
        return 0; /* if that segment is needed and unsound, its own turn will tell */
    *fault = its_fault;
    return rc;
}

int zn_segment_read_all(struct zn_segment_reader *reader, int dir,
                        const struct zn_checkpoint *checkpoint,
                        const struct zn_record_visitor *visitor, struct zn_fault *fault)
{
    uint64_t end;
    int rc = ask_successor(&reader->segment, dir, &end, fault);
    if (rc != 0)
        return rc;
    if (end != 0 && reader->segment.number == checkpoint->segment && end < checkpoint->bytes)
        return zn_fault_corrupt(fault, zn_datafile_segment(checkpoint->segment + 1).name,
                                "it does not continue %s", reader->file.name);
    /* After that end there may be a write of a killed process, which landed late. */
    if (end != 0)
        return zn_segment_read_known(reader, end, end, visitor, fault);
    if (reader->segment.number == checkpoint->segment)
        rc = zn_segment_read_known(reader, checkpoint->bytes, checkpoint->bytes, visitor, fault);
    if (rc == 0)
        rc = zn_segment_read_tail(reader, visitor, fault);
    return rc;
}

int zn_segment_read_intact(struct zn_segment_reader *reader, int dir, struct zn_datafile file,
                           const struct zn_manifest *manifest, struct zn_fault *fault)
{
    int rc = zn_segment_open(reader, dir, file, manifest->wal_id, ZN_IO_CACHED, fault);
    if (rc == 0) {
        rc = zn_segment_read_all(reader, dir, &manifest->checkpoint, nullptr, fault);
        if (rc == 0 || strcmp(fault->file, file.name) != 0)
            reader->segment.bytes = ZN_SEGMENT_HEADER_BYTES;
    } else if (rc == ZMQNET_EPROTO && reader->input.bytes <= UINT32_MAX) {
        /* The header or the length is wrong, but each batch names its file by itself. */
        const uint64_t end = reader->input.bytes - reader->input.bytes % ZN_BLOCK_BYTES;
        reader->segment = zn_segment_empty(manifest->wal_id, file.number, end);
        if (zn_segment_read_known(reader, end, end, nullptr, fault) != 0 && !fault->is_unreadable)
            rc = fault->code;
    }
    return rc == ZMQNET_EPROTO ? 0 : rc;
}
