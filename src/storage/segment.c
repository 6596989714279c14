/* SPDX-License-Identifier: MIT */
#include "storage/segment.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "storage/header.h"

#define READ_AHEAD_BYTES (256u << 10)

struct record_header {
    uint64_t payload_bytes, previous_bytes, payload_checksum;
};

struct zn_segment zn_segment_empty(uint64_t storage_id, uint64_t number, uint64_t capacity)
{
    return (struct zn_segment){.storage_id = storage_id,
                               .number = number,
                               .capacity = capacity,
                               .bytes = ZN_SEGMENT_HEADER_BYTES,
                               .first = UINT64_MAX};
}

static void add_entries(struct zn_segment *segment, uint64_t first, uint64_t end)
{
    if (segment->first > first)
        segment->first = first;
    if (segment->end < end)
        segment->end = end;
}

/* ---- writing ---- */

void zn_segment_encode_header(const struct zn_segment *segment,
                              uint8_t header[ZN_SEGMENT_HEADER_BYTES])
{
    uint8_t *at = header + ZN_STAMP_BYTES;
    memset(header, 0, ZN_SEGMENT_HEADER_BYTES);
    zn_field_put(&at, segment->storage_id);
    zn_field_put(&at, segment->number);
    zn_field_put(&at, segment->capacity);
    zn_header_seal(header, ZN_SEGMENT_HEADER_BYTES, ZN_MAGIC_SEGMENT);
}

int zn_record_encode(struct zn_record *record, const struct zn_raft_record *contents)
{
    record->bytes.n = 0;
    record->first = contents->first_index;
    record->end = contents->first_index + contents->entries_n;
    if (!zn_bytes_add(&record->bytes, ZN_RECORD_HEADER_BYTES))
        return ZMQNET_ENOMEM;
    int rc = zn_raft_record_encode(&record->bytes, contents);
    const struct zn_checksum_list *checksums = &contents->checksums;
    if (rc != 0 || checksums->n == 0)
        return rc;

    assert(checksums->last_index <= contents->commit_index);
    uint8_t *at = zn_bytes_add(&record->bytes, ZN_CHECKSUM_LIST_HEADER_BYTES + 8 * checksums->n);
    if (!at)
        return ZMQNET_ENOMEM;
    zn_checksum_list_encode_header(checksums, at);
    memcpy(at + ZN_CHECKSUM_LIST_HEADER_BYTES, checksums->words, 8 * checksums->n);
    return 0;
}

void zn_record_seal(struct zn_record *record, const struct zn_segment *segment,
                    uint64_t previous_bytes)
{
    assert(record->bytes.n > ZN_RECORD_HEADER_BYTES);
    uint8_t *header = record->bytes.data;
    size_t payload_bytes = record->bytes.n - ZN_RECORD_HEADER_BYTES;
    uint8_t *at = header;
    zn_field_put(&at, segment->storage_id);
    zn_field_put(&at, segment->number);
    zn_field_put(&at, segment->bytes);
    zn_field_put(&at, payload_bytes);
    zn_field_put(&at, previous_bytes);
    zn_field_put(&at, zn_checksum(header + ZN_RECORD_HEADER_BYTES, payload_bytes, 0));
    zn_field_put(&at, zn_checksum(header, ZN_RECORD_HEADER_BYTES - ZN_CHECKSUM_BYTES, 0));
    assert(at == header + ZN_RECORD_HEADER_BYTES);

    size_t padded = (size_t)zn_whole_blocks(record->bytes.n);
    assert(padded <= record->bytes.max);
    memset(header + record->bytes.n, 0, padded - record->bytes.n);
}

void zn_segment_add(struct zn_segment *segment, const struct zn_record *record)
{
    segment->bytes += zn_whole_blocks(record->bytes.n);
    assert(segment->bytes <= segment->capacity);
    add_entries(segment, record->first, record->end);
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
    uint64_t storage_id = zn_field_get(&at);
    uint64_t number = zn_field_get(&at);
    uint64_t capacity = zn_field_get(&at);
    if (capacity != input->bytes || capacity % ZN_BLOCK_BYTES != 0)
        return zn_fault_corrupt(fault, input->name, "it has %" PRIu64 " bytes instead of %" PRIu64,
                                input->bytes, capacity);
    reader->segment = zn_segment_empty(storage_id, number, capacity);
    return 0;
}

int zn_segment_open(struct zn_segment_reader *reader, int dir, uint64_t storage_id, uint64_t number,
                    enum zn_io_mode mode, struct zn_fault *fault)
{
    *reader = (struct zn_segment_reader){.file = zn_datafile_segment(number)};
    const char *name = reader->file.name;
    int rc = zn_input_open(&reader->input, dir, name, mode, fault);
    if (rc == 0)
        rc = read_header(reader, fault);
    if (rc != 0)
        return rc;
    if (reader->segment.storage_id != storage_id)
        return zn_fault_corrupt(fault, name, "it belongs to another data directory");
    if (reader->segment.number != number)
        return zn_fault_corrupt(fault, name, "it has the header of another segment");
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

bool zn_segment_is_ours(int dir, uint64_t storage_id, const struct zn_datafile *file)
{
    struct zn_segment_reader reader;
    struct zn_fault fault;
    if (file->kind != ZN_DATAFILE_SEGMENT)
        return false;
    int rc = zn_segment_open(&reader, dir, storage_id, file->number, ZN_IO_CACHED, &fault);
    zn_segment_close(&reader);
    return rc == 0;
}

/* ---- one record ---- */

static int bad_record(const struct zn_segment_reader *reader, struct zn_fault *fault)
{
    return zn_fault_corrupt(fault, reader->input.name, "no valid record at byte %" PRIu64,
                            reader->segment.bytes);
}

/* header->payload_bytes is 0 if no record begins at this offset. */
static int read_record_header(struct zn_segment_reader *reader, uint64_t offset,
                              struct record_header *header, struct zn_fault *fault)
{
    const uint8_t *data;
    *header = (struct record_header){0};
    if (offset >= reader->input.bytes)
        return 0;
    int rc = zn_input_read(&reader->input, offset, ZN_RECORD_HEADER_BYTES, &data, fault);
    if (rc != 0)
        return rc;
    const uint8_t *at = data;
    if (zn_field_get(&at) != reader->segment.storage_id ||
        zn_field_get(&at) != reader->segment.number || zn_field_get(&at) != offset)
        return 0;
    struct record_header found;
    found.payload_bytes = zn_field_get(&at);
    found.previous_bytes = zn_field_get(&at);
    found.payload_checksum = zn_field_get(&at);
    if (zn_field_get(&at) == zn_checksum(data, ZN_RECORD_HEADER_BYTES - ZN_CHECKSUM_BYTES, 0))
        *header = found;
    return 0;
}

static bool decode_checksums(struct zn_reader rest, struct zn_raft_record *record)
{
    return zn_checksum_list_decode(rest, ZN_RECORD_CHECKSUMS_MAX, &record->checksums) &&
           record->checksums.last_index <= record->commit_index;
}

static int replay_payload(struct zn_segment_reader *reader, struct zn_reader payload,
                          const struct zn_replay *replay, struct zn_fault *fault)
{
    struct zn_raft_record record;
    struct zn_entries entries = {0};
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
    int rc = zn_raft_record_decode(&payload, &record, &entries, promises);
    if (rc == 0 && zn_reader_left(&payload) != 0 && !decode_checksums(payload, &record))
        rc = ZMQNET_EPROTO;
    if (rc == 0 && replay) {
        add_entries(&reader->segment, record.first_index, record.first_index + record.entries_n);
        rc = replay->take(&record, replay->arg);
    }
    zn_entries_free(&entries);
    if (rc == ZMQNET_ENOMEM)
        return zn_fault_io(fault, reader->input.name, ENOMEM);
    return rc == 0 ? 0 : bad_record(reader, fault);
}

/* Reads the next record, and sets *is_there to whether there is a whole one. */
static int read_record(struct zn_segment_reader *reader, const struct zn_replay *replay,
                       bool *is_there, struct zn_fault *fault)
{
    uint64_t offset = reader->segment.bytes;
    struct record_header header;
    const uint8_t *payload;
    *is_there = false;
    reader->input.ahead_bytes = READ_AHEAD_BYTES;
    int rc = read_record_header(reader, offset, &header, fault);
    if (rc != 0 || header.payload_bytes == 0)
        return rc;
    rc = zn_input_read(&reader->input, offset + ZN_RECORD_HEADER_BYTES, header.payload_bytes,
                       &payload, fault);
    if (rc != 0)
        return rc;
    size_t bytes = (size_t)header.payload_bytes;
    reader->is_torn = zn_checksum(payload, bytes, 0) != header.payload_checksum;
    if (reader->is_torn)
        return 0;
    rc = replay_payload(reader, (struct zn_reader){payload, payload + bytes}, replay, fault);
    if (rc != 0)
        return rc;
    *is_there = true;
    reader->last_offset = offset;
    reader->segment.bytes += zn_whole_blocks(ZN_RECORD_HEADER_BYTES + bytes);
    return 0;
}

/* ---- all records ---- */

int zn_segment_read_known(struct zn_segment_reader *reader, uint64_t until, uint64_t end,
                          const struct zn_replay *replay, struct zn_fault *fault)
{
    int rc = 0;
    if (reader->input.bytes > end)
        reader->input.bytes = end;
    while (rc == 0 && reader->segment.bytes < until && reader->segment.bytes < end) {
        bool is_there;
        rc = read_record(reader, replay, &is_there, fault);
        if (rc == 0 && !is_there)
            rc = bad_record(reader, fault);
    }
    reader->input.bytes = reader->segment.capacity;
    return rc;
}

/* Sets *offset to where another record begins, after the next one; 0: none does. */
static int find_later_record(struct zn_segment_reader *reader, uint64_t *offset,
                             struct zn_fault *fault)
{
    for (*offset = reader->segment.bytes + ZN_BLOCK_BYTES; *offset < reader->segment.capacity;
         *offset += ZN_BLOCK_BYTES) {
        struct record_header header;
        int rc = read_record_header(reader, *offset, &header, fault);
        if (rc != 0 || header.payload_bytes != 0)
            return rc;
    }
    *offset = 0;
    return 0;
}

int zn_segment_read_tail(struct zn_segment_reader *reader, const struct zn_replay *replay,
                         struct zn_fault *fault)
{
    for (;;) {
        int rc = 0;
        for (bool is_there = true; rc == 0 && is_there;)
            rc = read_record(reader, replay, &is_there, fault);
        uint64_t later = 0;
        if (rc == 0)
            rc = find_later_record(reader, &later, fault);
        if (rc != 0 || later == 0)
            return rc;
        /* All before a later record was durable. It is read again before it is called corrupt:
         * `zmqnet inspect` may have been overtaken by the replica. */
        zn_input_forget(&reader->input);
        rc = zn_segment_read_known(reader, later, later, replay, fault);
        if (rc != 0)
            return rc;
    }
}

void zn_segment_salvage(struct zn_segment_reader *reader, const struct zn_replay *replay)
{
    struct zn_fault fault;
    uint64_t later;
    while (find_later_record(reader, &later, &fault) == 0 && later != 0) {
        reader->segment.bytes = later;
        zn_segment_read_tail(reader, replay, &fault);
    }
}

/* Sets *end to where the next segment says that this one ends; 0: it does not say. */
static int ask_successor(const struct zn_segment *segment, int dir, uint64_t *end,
                         struct zn_fault *fault)
{
    struct zn_segment_reader next;
    struct record_header header = {0};
    struct zn_fault its_fault;
    int rc = zn_segment_open(&next, dir, segment->storage_id, segment->number + 1, ZN_IO_CACHED,
                             &its_fault);
    if (rc == 0)
        rc = read_record_header(&next, ZN_SEGMENT_HEADER_BYTES, &header, &its_fault);
    zn_segment_close(&next);
    *end = header.previous_bytes;
    if (rc == 0 || its_fault.error == 0)
        return 0; /* if that segment is needed and unsound, its own turn will tell */
    *fault = its_fault;
    return rc;
}

int zn_segment_read_all(struct zn_segment_reader *reader, int dir,
                        const struct zn_checkpoint *checkpoint, const struct zn_replay *replay,
                        struct zn_fault *fault)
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
        return zn_segment_read_known(reader, end, end, replay, fault);
    if (reader->segment.number == checkpoint->segment)
        rc = zn_segment_read_known(reader, checkpoint->bytes, checkpoint->bytes, replay, fault);
    if (rc == 0)
        rc = zn_segment_read_tail(reader, replay, fault);
    return rc;
}
