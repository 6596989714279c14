/* SPDX-License-Identifier: MIT */
/*
 * The files of storage, behind their checksums, which no fuzzer would guess: the input is put into
 * a file that has the right ones. The first byte chooses what it becomes:
 *
 *   0  a file as it is          2  the fields of a manifest
 *   1  a snapshot's payload     3  the bodies of WAL records, each with its length before it
 *                               4  the fields of a log's metadata
 *
 * Inspecting that must not crash or leak.
 */
#include "fuzz.h"

#include <unistd.h>

#include "disk/files/header.h"
#include "disk/files/inspect.h"
#include "disk/files/segment.h"
#include "disk/files/snapshot_file.h"

#define FILE_BYTES (8 * ZN_BLOCK_BYTES)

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

/* Two records in each batch, of two logs. */
static void make_segment(uint8_t *file, struct fuzz_in in)
{
    struct zn_segment segment = zn_segment_empty(1, 1, FILE_BYTES);
    struct zn_batch batch = {0};
    zn_segment_encode_header(&segment, file);
    for (uint64_t n = 0; fuzz_left(&in) > 0 && segment.bytes + 3 * ZN_BLOCK_BYTES <= FILE_BYTES;
         n++) {
        uint8_t *body;
        size_t bytes = fuzz_bytes(&in, ZN_BLOCK_BYTES - ZN_BATCH_HEADER_BYTES, &body);
        const struct zn_record record = {.storage_id = 1 + n % 4 / 3, .body = {body, body + bytes}};
        assert(zn_batch_add_copy(&batch, &record) == 0);
        free(body);
        if (batch.records_n < 2 && fuzz_left(&in) > 0)
            continue;
        zn_batch_seal(&batch, &segment, 0);
        memcpy(file + segment.bytes, batch.bytes.data, batch.bytes.n);
        (void)zn_batch_written(&batch, &segment, NULL);
    }
    zn_bytes_free(&batch.bytes);
}

/* Returns the length of the file. */
static size_t make_mirror(uint8_t *file, struct fuzz_in in, const char *magic, size_t slot_bytes)
{
    size_t bytes = ZN_MIRROR_OVERHEAD_BYTES + fuzz_left(&in);
    zn_le64_put(file + ZN_STAMP_BYTES, bytes);
    memcpy(file + ZN_MIRROR_OVERHEAD_BYTES - ZN_CHECKSUM_BYTES, in.at, fuzz_left(&in));
    zn_header_seal(file, bytes, magic);
    return slot_bytes;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    if (n == 0 || n > FILE_BYTES / 2)
        return 0;
    struct fuzz_in in = {data, data + n};
    uint8_t what = fuzz_u8(&in) % 5, file[ZN_MANIFEST_SLOT_BYTES] = {0};
    size_t bytes = FILE_BYTES;
    if (what == 0) {
        bytes = fuzz_left(&in);
        memcpy(file, in.at, bytes);
    } else if (what == 1) {
        bytes = make_snapshot(file, in);
    } else if (what == 2) {
        bytes = make_mirror(file, in, ZN_MAGIC_MANIFEST, ZN_MANIFEST_SLOT_BYTES);
    } else if (what == 3) {
        make_segment(file, in);
    } else {
        bytes = make_mirror(file, in, ZN_MAGIC_METADATA, ZN_METADATA_SLOT_BYTES);
    }

    char directory[] = "/tmp/zmqnet-fuzz-XXXXXX", inner[64], path[128];
    assert(mkdtemp(directory));
    snprintf(inner, sizeof inner, "%s/raft", directory);
    assert(mkdir(inner, 0700) == 0);
    snprintf(path, sizeof path, "%s/%s", what == 4 ? inner : directory,
             what == 4 ? ZN_METADATA_NAME : ZN_MANIFEST_NAME);
    int fd = zn_io_create(AT_FDCWD, path);
    assert(zn_io_write(fd, file, bytes, 0) == 0);
    zn_fs_close(&fd);

    struct zn_inspection inspection = {.wanted_last = UINT64_MAX};
    struct zn_fault fault;
    if (zn_inspect(&inspection, what == 2 || what == 4 ? directory : path, &fault) == 0)
        assert(inspection.files_n > 0);
    zn_inspection_free(&inspection);
    assert(unlink(path) == 0 && rmdir(inner) == 0 && rmdir(directory) == 0);
    return 0;
}
