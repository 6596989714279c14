/* SPDX-License-Identifier: MIT */
/*
 * The files of storage, behind their checksums, which no fuzzer would guess: the input is put into
 * a file that has the right ones. The first byte chooses what it becomes:
 *
 *   0  a file as it is          2  the fields of a manifest
 *   1  a snapshot's payload     3  the payloads of WAL records, each with its length before it
 *
 * Inspecting that must not crash or leak.
 */
#include "fuzz.h"

#include <unistd.h>

#include "storage/header.h"
#include "storage/inspect.h"
#include "storage/segment.h"
#include "storage/snapshot_file.h"

#define FILE_BYTES (8 * ZN_BLOCK_BYTES)
_Static_assert(FILE_BYTES == ZN_MANIFEST_COPY_BYTES, "one buffer for all");

static size_t make_snapshot(uint8_t *file, struct fuzz_in in)
{
    size_t end = ZN_SNAPSHOT_HEADER_BYTES + fuzz_left(&in);
    const struct zn_snapshot_header header = {.of = {1, 1, end + ZN_CHECKSUM_BYTES},
                                              .last_checksum =
                                                  zn_checksum(in.at, fuzz_left(&in), 0)};
    zn_snapshot_header_encode(&header, file);
    memcpy(file + ZN_SNAPSHOT_HEADER_BYTES, in.at, fuzz_left(&in));
    zn_le64_put(file + end, header.last_checksum);
    return end + ZN_CHECKSUM_BYTES;
}

static void make_segment(uint8_t *file, struct fuzz_in in)
{
    struct zn_segment segment = zn_segment_empty(1, 1, FILE_BYTES);
    zn_segment_encode_header(&segment, file);
    while (fuzz_left(&in) > 0 && segment.bytes < segment.capacity) {
        uint8_t *payload;
        size_t bytes = fuzz_bytes(&in, ZN_BLOCK_BYTES - ZN_RECORD_HEADER_BYTES, &payload);
        struct zn_record record = {
            .bytes = {file + segment.bytes, ZN_RECORD_HEADER_BYTES + bytes, ZN_BLOCK_BYTES}};
        memcpy(record.bytes.data + ZN_RECORD_HEADER_BYTES, payload, bytes);
        if (bytes > 0) { /* the writer makes no empty record */
            zn_record_seal(&record, &segment, 0);
            zn_segment_add(&segment, &record);
        }
        free(payload);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    if (n == 0 || n > FILE_BYTES / 2)
        return 0;
    struct fuzz_in in = {data, data + n};
    uint8_t what = fuzz_u8(&in) % 4, file[FILE_BYTES] = {0};
    size_t bytes = sizeof file;
    if (what == 0) {
        bytes = fuzz_left(&in);
        memcpy(file, in.at, bytes);
    } else if (what == 1) {
        bytes = make_snapshot(file, in);
    } else if (what == 2) {
        memcpy(file + ZN_STAMP_BYTES, in.at, fuzz_left(&in));
        zn_header_seal(file, sizeof file, ZN_MAGIC_MANIFEST);
    } else {
        make_segment(file, in);
    }

    char directory[] = "/tmp/zmqnet-fuzz-XXXXXX", path[64];
    assert(mkdtemp(directory));
    snprintf(path, sizeof path, "%s/%s", directory, ZN_MANIFEST_NAME);
    int fd = zn_io_create(AT_FDCWD, path);
    assert(zn_io_write(fd, file, bytes, 0) == 0);
    zn_fs_close(&fd);

    struct zn_inspection inspection = {.wanted_last = UINT64_MAX};
    struct zn_fault fault;
    if (zn_inspect(&inspection, what == 2 ? directory : path, &fault) == 0)
        assert(inspection.files_n > 0);
    zn_inspection_free(&inspection);
    assert(unlink(path) == 0 && rmdir(directory) == 0);
    return 0;
}
