/* SPDX-License-Identifier: MIT */
#include "disk/files/snapshot_file.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "base/simulation.h"
#include "disk/files/header.h"
#include "disk/files/limits.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/fork.h"
#include "raft/limits.h"
#include "zmqnet_raft.h"

#define HEADER_BYTES ZN_SNAPSHOT_HEADER_BYTES
#define BLOCK_BYTES ZN_SNAPSHOT_BLOCK_BYTES
#define BLOCK_DATA_BYTES (BLOCK_BYTES - ZN_CHECKSUM_BYTES)
#define STREAM_BUFFER_BYTES 8192u

/* The sections after the configuration begin with their mark plus their length. One that is empty,
 * or all zero, is left out. */
#define IDENTITY_MARK (UINT64_C(1) << 60)
#define RESULTS_MARK (UINT64_C(1) << 61)
#define LABEL_MARK (UINT64_C(1) << 62)
#define UNAPPLIED_MARK (UINT64_C(1) << 63)
#define LABEL_NUMBERS_BYTES 24u /* before the name */
#define IDENTITY_BYTES_MIN 16u  /* before the ancestors */
#define IDENTITY_BYTES_MAX (IDENTITY_BYTES_MIN + 8 * ZN_ANCESTORS_MAX)
#define RESULTS_HEADER_BYTES (16 + ZN_CHECKSUM_LIST_HEADER_BYTES)

static size_t at_most(uint64_t n, size_t max) { return n < max ? (size_t)n : max; }

/* Where the payload begins in the block at this offset. */
static size_t payload_start(uint64_t offset) { return offset == 0 ? HEADER_BYTES : 0; }

/* ---- the header and the blocks ---- */

void zn_snapshot_header_encode(const struct zn_snapshot_header *header, uint8_t data[HEADER_BYTES])
{
    uint8_t *at = data + ZN_STAMP_BYTES;
    zn_field_put(&at, header->of.index);
    zn_field_put(&at, header->of.term);
    zn_field_put(&at, header->of.bytes);
    zn_field_put(&at, header->group_id);
    zn_field_put(&at, header->last_checksum);
    assert(at + ZN_CHECKSUM_BYTES == data + HEADER_BYTES);
    zn_header_seal(data, HEADER_BYTES, ZN_MAGIC_SNAPSHOT);
}

int zn_snapshot_header_decode(const uint8_t *data, size_t bytes, struct zn_snapshot_header *header,
                              const char *file, struct zn_fault *fault)
{
    if (bytes >= ZN_STAMP_BYTES && zn_stamp_check(data, ZN_MAGIC_SNAPSHOT, file, fault) != 0)
        return fault->code;
    if (bytes < HEADER_BYTES)
        return zn_fault_corrupt(fault, file, "it is truncated to %zu bytes", bytes);
    int rc = zn_header_check(data, HEADER_BYTES, ZN_MAGIC_SNAPSHOT, file, fault);
    if (rc != 0)
        return rc;
    const uint8_t *at = data + ZN_STAMP_BYTES;
    header->of.index = zn_field_get(&at);
    header->of.term = zn_field_get(&at);
    header->of.bytes = zn_field_get(&at);
    header->group_id = zn_field_get(&at);
    header->last_checksum = zn_field_get(&at);
    uint64_t last_block_bytes = (header->of.bytes - 1) % BLOCK_BYTES + 1;
    if (header->of.index == 0 || header->of.bytes <= HEADER_BYTES + ZN_CHECKSUM_BYTES ||
        last_block_bytes <= ZN_CHECKSUM_BYTES)
        return zn_fault_invalid(fault, file, "header");
    if (header->of.index > ZN_RAFT_INDEX_MAX || header->of.term > ZN_RAFT_TERM_MAX)
        return zn_fault_invalid(fault, file, "header");
    return 0;
}

int zn_snapshot_check_chunk(struct zn_snapshot_check *check, const uint8_t *chunk, size_t bytes,
                            const char *file, struct zn_fault *fault)
{
    const struct zn_snapshot_header *header = &check->header;
    if (check->offset == 0 &&
        zn_snapshot_header_decode(chunk, bytes, &check->header, file, fault) != 0)
        return fault->code;
    while (bytes > 0) {
        size_t block_bytes = at_most(header->of.bytes - check->offset, BLOCK_BYTES);
        if (block_bytes == 0 || block_bytes > bytes)
            return zn_fault_corrupt(fault, file, "its length does not match its header");
        size_t start = payload_start(check->offset);
        size_t end = block_bytes - ZN_CHECKSUM_BYTES;
        uint64_t checksum = zn_checksum(chunk + start, end - start, check->checksum);
        bool is_last = check->offset + block_bytes == header->of.bytes;
        if (checksum != zn_le64_get(chunk + end) || (is_last && checksum != header->last_checksum))
            return zn_fault_corrupt(fault, file, "checksum mismatch in the block at byte %" PRIu64,
                                    check->offset);
        check->checksum = checksum;
        check->offset += block_bytes;
        chunk += block_bytes;
        bytes -= block_bytes;
    }
    return 0;
}

/* ---- writing ---- */

static void write_block(struct zn_snapshot_writer *w)
{
    size_t start = payload_start(w->offset);
    size_t bytes = w->block_n + ZN_CHECKSUM_BYTES;
    assert(w->error == 0 && w->block_n > start && bytes <= BLOCK_BYTES);
    w->checksum = zn_checksum(w->block + start, w->block_n - start, w->checksum);
    zn_le64_put(w->block + w->block_n, w->checksum);
    if (zn_io_write(w->fd, w->block, bytes, w->offset) != 0)
        w->error = errno;
    w->offset += bytes;
    w->block_n = 0;
    if (w->error == 0 && w->offset % ZN_SNAPSHOT_SYNC_BYTES == 0 && zn_fs_fdatasync(w->fd) != 0)
        w->error = errno;
}

/* A full block waits for the next byte, so that the last one is never empty. */
static ssize_t stream_write(void *arg, const char *data, size_t bytes)
{
    struct zn_snapshot_writer *w = arg;
    /* exit() flushes the stream in a child of the program, where `fd` may be another file. */
    if (w->generation != zn_fork_generation())
        w->error = EBADF;
    for (size_t done = 0; done < bytes && w->error == 0;) {
        if (w->is_cancelled && atomic_load(w->is_cancelled)) {
            w->error = ECANCELED;
            break;
        }
        if (w->block_n == BLOCK_DATA_BYTES)
            write_block(w);
        size_t n = at_most(bytes - done, BLOCK_DATA_BYTES - w->block_n);
        memcpy(w->block + w->block_n, data + done, n);
        w->block_n += n;
        done += n;
    }
    if (w->error == 0)
        return (ssize_t)bytes;
    errno = w->error;
    return 0;
}

int zn_snapshot_writer_open(struct zn_snapshot_writer *w, int dir, struct zn_fault *fault)
{
    *w = (struct zn_snapshot_writer){.block_n = HEADER_BYTES};
    w->fd = zn_io_create(dir, ZN_NEW_SNAPSHOT_NAME);
    if (w->fd < 0)
        return zn_fault_io(fault, ZN_NEW_SNAPSHOT_NAME, errno);
    w->block = calloc(1, BLOCK_BYTES + STREAM_BUFFER_BYTES);
    if (w->block)
        w->stream = fopencookie(w, "w", (cookie_io_functions_t){.write = stream_write});
    if (!w->stream) {
        free(w->block);
        zn_fs_close(&w->fd);
        return zn_fault_io(fault, ZN_NEW_SNAPSHOT_NAME, ENOMEM);
    }
    setvbuf(w->stream, (char *)w->block + BLOCK_BYTES, _IOFBF, STREAM_BUFFER_BYTES);
    return 0;
}

static void write_section(struct zn_snapshot_writer *w, uint64_t mark, const void *data,
                          size_t bytes)
{
    uint8_t length[8];
    zn_le64_put(length, mark + bytes);
    stream_write(w, (const char *)length, sizeof length);
    stream_write(w, data, bytes);
}

static void write_label(struct zn_snapshot_writer *w, const struct zn_snapshot_label *label)
{
    size_t name_bytes = strlen(label->log);
    if (name_bytes == 0 && label->state.version == 0 && label->time_us == 0)
        return;
    uint8_t data[LABEL_NUMBERS_BYTES + ZN_NAME_MAX];
    uint8_t *at = data;
    zn_field_put(&at, label->state.index);
    zn_field_put(&at, label->state.version);
    zn_field_put(&at, label->time_us);
    memcpy(at, label->log, name_bytes);
    write_section(w, LABEL_MARK, data, LABEL_NUMBERS_BYTES + name_bytes);
}

static void write_identity(struct zn_snapshot_writer *w, const struct zn_identity *identity)
{
    uint8_t data[IDENTITY_BYTES_MAX];
    uint8_t *at = data;
    zn_field_put(&at, identity->log_id);
    zn_field_put(&at, identity->generation);
    for (int i = 0; i < zn_ancestors_count(&identity->ancestors); i++)
        zn_field_put(&at, identity->ancestors.ids[i]);
    if (identity->log_id != 0)
        write_section(w, IDENTITY_MARK, data, (size_t)(at - data));
}

static void write_results(struct zn_snapshot_writer *w, const struct zn_snapshot_results *results)
{
    size_t words_bytes = 8 * (size_t)results->checksums.n;
    if (words_bytes == 0)
        return;
    uint8_t header[RESULTS_HEADER_BYTES];
    uint8_t *at = header;
    zn_field_put(&at, results->storage_id);
    zn_field_put(&at, results->version_index);
    zn_checksum_list_encode_header(&results->checksums, at);
    write_section(w, RESULTS_MARK + words_bytes, header, sizeof header);
    stream_write(w, (const char *)results->checksums.words, words_bytes);
}

int zn_snapshot_write(struct zn_snapshot_writer *w, const struct zn_snapshot_contents *contents)
{
    w->generation = zn_fork_generation();
    w->is_cancelled = contents->is_cancelled;
    write_section(w, 0, contents->members->body, contents->members->bytes);
    write_label(w, &contents->label);
    write_identity(w, &contents->label.identity);
    write_results(w, &contents->results);
    if (contents->unapplied && contents->unapplied->n > 0)
        write_section(w, UNAPPLIED_MARK, contents->unapplied->data, contents->unapplied->n);
    bool is_saved = contents->save(w->stream, contents->arg) == 0;
    if (fflush(w->stream) != 0 || !is_saved || w->error != 0)
        return w->error;
    write_block(w);
    if (w->error != 0)
        return w->error;

    const struct zn_snapshot_header header = {.of = {contents->index, contents->term, w->offset},
                                              .group_id = contents->group_id,
                                              .last_checksum = w->checksum};
    uint8_t data[HEADER_BYTES];
    zn_snapshot_header_encode(&header, data);
    if (zn_fs_fdatasync(w->fd) != 0 || zn_io_write(w->fd, data, sizeof data, 0) != 0)
        return errno;
    return 0;
}

void zn_snapshot_writer_close(struct zn_snapshot_writer *w)
{
    if (!w->stream)
        return;
    w->error = ECANCELED;
    fclose(w->stream);
    w->stream = NULL;
    free(w->block);
    zn_fs_close(&w->fd);
}

/* ---- reading the file ---- */

static int read_header(struct zn_snapshot_reader *r, bool is_backup, struct zn_fault *fault)
{
    const char *name = r->input.name;
    size_t bytes = at_most(r->input.bytes, HEADER_BYTES);
    const uint8_t *data;
    if (bytes == 0)
        return zn_fault_corrupt(fault, name, "it is empty");
    int rc = zn_input_read(&r->input, 0, bytes, &data, fault);
    if (rc != 0)
        return rc;
    r->id = zn_checksum(data, bytes, 0) | 1;
    if (is_backup && bytes >= ZN_MAGIC_BYTES &&
        memcmp(data, ZN_MAGIC_SNAPSHOT, ZN_MAGIC_BYTES) != 0)
        return zn_fault_corrupt(fault, name,
                                "it does not start with a backup header. If it is compressed or "
                                "encrypted, unpack it first");
    rc = zn_snapshot_header_decode(data, bytes, &r->header, name, fault);
    if (rc == 0 && r->header.of.bytes != r->input.bytes)
        return zn_fault_corrupt(fault, name, "its size is %" PRIu64 " bytes instead of %" PRIu64,
                                r->input.bytes, r->header.of.bytes);
    return rc;
}

int zn_snapshot_open(struct zn_snapshot_reader *r, int dir, struct zn_datafile file,
                     enum zn_io_mode mode, struct zn_fault *fault)
{
    *r = (struct zn_snapshot_reader){.file = file};
    int rc = zn_input_open(&r->input, dir, r->file.name, mode, fault);
    if (rc == 0)
        rc = read_header(r, false, fault);
    if (rc == 0 && file.number != 0 && file.number != r->header.of.index)
        return zn_fault_corrupt(fault, file.name, "its header belongs to another snapshot");
    return rc;
}

int zn_snapshot_open_named(struct zn_snapshot_reader *r, int dir, const char *name,
                           struct zn_fault *fault)
{
    *r = (struct zn_snapshot_reader){0};
    int rc = zn_input_open(&r->input, dir, name, ZN_IO_CACHED, fault);
    return rc != 0 ? rc : read_header(r, true, fault);
}

/* Otherwise the replicas of the restored log would refuse each other's messages. */
static int check_start(const struct zn_raft_snapshot *backup, const char *path,
                       struct zn_fault *fault)
{
    if (backup->index > ZN_RAFT_START_INDEX_MAX)
        return zn_fault_invalid(fault, path, "header");
    if (backup->term > zn_raft_term_max(zn_clock_read_us(CLOCK_REALTIME)))
        return zn_fault_refused(fault, path,
                                "its Raft term, %" PRIu64
                                ", is impossibly high for the current date. Check this machine's "
                                "clock, or restore another backup",
                                backup->term);
    return 0;
}

int zn_snapshot_open_backup(struct zn_snapshot_reader *r, const char *path, struct zn_fault *fault)
{
    *r = (struct zn_snapshot_reader){0};
    int rc = zn_input_open(&r->input, AT_FDCWD, path, ZN_IO_CACHED, fault);
    if (rc == ZMQNET_EPROTO)
        return zn_fault_io(fault, path, ENOENT); /* a wrong path, not a lost file */
    if (rc == 0)
        rc = read_header(r, true, fault);
    if (rc == 0)
        rc = check_start(&r->header.of, path, fault);
    return rc;
}

void zn_snapshot_close(struct zn_snapshot_reader *r)
{
    if (r->stream)
        fclose(r->stream);
    r->stream = NULL;
    zn_bytes_free(&r->results_section);
    zn_bytes_free(&r->unapplied);
    zn_raft_command_drop(&r->members);
    zn_input_close(&r->input);
}

bool zn_snapshot_is_ours(int dir, const struct zn_datafile *file)
{
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    zn_snapshot_open(&reader, dir, *file, ZN_IO_CACHED, &fault); /* it may be truncated already */
    uint64_t index = reader.header.of.index;
    zn_snapshot_close(&reader);
    return index != 0 && (index == file->number || file->number == 0);
}

int zn_snapshot_read_chunk(struct zn_snapshot_reader *r, uint64_t offset, size_t *bytes,
                           const uint8_t **data, struct zn_fault *fault)
{
    assert(*bytes > 0);
    uint64_t total = r->header.of.bytes;
    r->block = NULL;
    if (offset >= total) {
        *bytes = 0;
        *data = NULL;
        return 0;
    }
    *bytes = at_most(total - offset, *bytes);

    /* The blocks that the chunk touches, and the checksum before them. */
    uint64_t begin = offset - offset % BLOCK_BYTES;
    size_t blocks_n = ((size_t)(offset - begin) + *bytes + BLOCK_BYTES - 1) / BLOCK_BYTES;
    size_t blocks_bytes = at_most(total - begin, blocks_n * BLOCK_BYTES);
    size_t seed_bytes = begin > 0 ? ZN_CHECKSUM_BYTES : 0;
    const uint8_t *at;
    int rc = zn_input_read(&r->input, begin - seed_bytes, seed_bytes + blocks_bytes, &at, fault);
    if (rc != 0)
        return rc;
    struct zn_snapshot_check check = {.header = r->header, .offset = begin};
    if (seed_bytes > 0)
        check.checksum = zn_field_get(&at);
    *data = at + (offset - begin);
    return zn_snapshot_check_chunk(&check, at, blocks_bytes, r->input.name, fault);
}

int zn_snapshot_verify(struct zn_snapshot_reader *r, struct zn_fault *fault)
{
    int rc = 0;
    for (uint64_t at = 0; rc == 0 && at < r->header.of.bytes; at += BLOCK_BYTES) {
        size_t bytes = BLOCK_BYTES;
        const uint8_t *data;
        rc = zn_snapshot_read_chunk(r, at, &bytes, &data, fault);
    }
    return rc;
}

/* ---- reading the payload ---- */

static uint64_t payload_bytes(const struct zn_snapshot_reader *r)
{
    uint64_t total = r->header.of.bytes;
    uint64_t blocks_n = (total + BLOCK_BYTES - 1) / BLOCK_BYTES;
    return total - HEADER_BYTES - blocks_n * ZN_CHECKSUM_BYTES;
}

/* Sets *data to the payload at the position of the stream, and clamps *bytes to what is at hand. */
static int find_payload(struct zn_snapshot_reader *r, const uint8_t **data, size_t *bytes)
{
    uint64_t offset = (HEADER_BYTES + r->position) / BLOCK_DATA_BYTES * BLOCK_BYTES;
    size_t skipped = (size_t)((HEADER_BYTES + r->position) % BLOCK_DATA_BYTES);
    if (!r->block || r->block_offset != offset) {
        size_t block_bytes = BLOCK_BYTES;
        int rc = zn_snapshot_read_chunk(r, offset, &block_bytes, data, &r->failed);
        if (rc != 0)
            return rc;
        r->block = *data;
        r->block_offset = offset;
    }
    *data = r->block + skipped;
    *bytes = at_most(*bytes, BLOCK_DATA_BYTES - skipped);
    return 0;
}

static ssize_t stream_read(void *arg, char *to, size_t bytes)
{
    struct zn_snapshot_reader *r = arg;
    size_t done = 0;
    while (done < bytes && r->position < payload_bytes(r)) {
        size_t n = at_most(payload_bytes(r) - r->position, bytes - done);
        const uint8_t *data;
        if (r->failed.code != 0 || find_payload(r, &data, &n) != 0) {
            errno = EIO;
            return -1;
        }
        memcpy(to + done, data, n);
        r->position += n;
        done += n;
    }
    return (ssize_t)done;
}

static int stream_seek(void *arg, off_t *offset, int whence)
{
    struct zn_snapshot_reader *r = arg;
    uint64_t position = (uint64_t)*offset;
    if (whence == SEEK_CUR)
        position += r->position;
    else if (whence == SEEK_END)
        position += payload_bytes(r);
    else
        position += r->start;
    if (position < r->start || position > INT64_MAX) {
        errno = EINVAL;
        return -1;
    }
    r->position = position;
    *offset = (off_t)(position - r->start);
    return 0;
}

static bool read_exactly(struct zn_snapshot_reader *r, void *to, size_t bytes)
{
    return stream_read(r, to, bytes) == (ssize_t)bytes;
}

/* ---- the library's part of the payload ---- */

/* These return 0, ZMQNET_ENOMEM or ZMQNET_EPROTO. r->failed may know better. */
static int read_configuration(struct zn_snapshot_reader *r)
{
    uint8_t length[8];
    struct zn_raft_configuration members;
    if (!read_exactly(r, length, sizeof length) || zn_le64_get(length) > ZMQNET_ENTRY_MAX)
        return ZMQNET_EPROTO;
    r->members = zn_raft_command_new((struct zmqnet_id){0}, 0, NULL, (uint32_t)zn_le64_get(length));
    if (!r->members)
        return ZMQNET_ENOMEM;
    if (!read_exactly(r, r->members->body, r->members->bytes) ||
        !zn_raft_configuration_decode(r->members, &members))
        return ZMQNET_EPROTO;
    r->needed = members.program;
    return 0;
}

/* Returns false, and reads nothing, unless a section with this mark comes next. */
static bool begin_section(struct zn_snapshot_reader *r, uint64_t mark, uint64_t *bytes)
{
    uint8_t word[8];
    uint64_t before = r->position;
    if (!read_exactly(r, word, sizeof word) || zn_le64_get(word) - mark > UINT32_MAX) {
        r->position = before;
        return false;
    }
    *bytes = zn_le64_get(word) - mark;
    return true;
}

static int read_label(struct zn_snapshot_reader *r)
{
    uint64_t bytes;
    if (!begin_section(r, LABEL_MARK, &bytes))
        return 0;
    uint8_t data[LABEL_NUMBERS_BYTES + ZN_NAME_MAX];
    if (bytes < LABEL_NUMBERS_BYTES || bytes > sizeof data || !read_exactly(r, data, (size_t)bytes))
        return ZMQNET_EPROTO;
    const uint8_t *at = data;
    struct zn_snapshot_label label = {.state.index = zn_field_get(&at)};
    uint64_t version = zn_field_get(&at);
    label.time_us = zn_field_get(&at);
    size_t name_bytes = (size_t)bytes - LABEL_NUMBERS_BYTES;
    memcpy(label.log, at, name_bytes);
    if (version > UINT32_MAX || strlen(label.log) != name_bytes || !zn_name_is_valid(label.log))
        return ZMQNET_EPROTO;
    label.state.version = (uint32_t)version;
    r->label = label;
    if (r->needed.version < label.state.version)
        r->needed.version = label.state.version;
    return 0;
}

static int read_identity(struct zn_snapshot_reader *r)
{
    uint64_t bytes;
    uint8_t data[IDENTITY_BYTES_MAX] = {0};
    if (!begin_section(r, IDENTITY_MARK, &bytes))
        return 0;
    if (bytes < IDENTITY_BYTES_MIN || bytes > sizeof data || bytes % 8 != 0 ||
        !read_exactly(r, data, (size_t)bytes))
        return ZMQNET_EPROTO;
    const uint8_t *at = data;
    struct zn_identity *identity = &r->label.identity;
    identity->log_id = zn_field_get(&at);
    identity->generation = zn_field_get(&at);
    for (int i = 0; i < ZN_ANCESTORS_MAX; i++)
        identity->ancestors.ids[i] = zn_field_get(&at);
    return identity->generation <= ZN_GENERATION_MAX ? 0 : ZMQNET_EPROTO;
}

static int read_results(struct zn_snapshot_reader *r)
{
    uint64_t bytes;
    if (!begin_section(r, RESULTS_MARK, &bytes))
        return 0;
    if (bytes < RESULTS_HEADER_BYTES || bytes > RESULTS_HEADER_BYTES + 8 * ZN_RAFT_CHECKSUMS_KEPT)
        return ZMQNET_EPROTO;
    uint8_t *data = zn_bytes_add(&r->results_section, (size_t)bytes);
    if (!data)
        return ZMQNET_ENOMEM;
    if (!read_exactly(r, data, (size_t)bytes))
        return ZMQNET_EPROTO;
    struct zn_reader in = {data, data + bytes};
    r->results.storage_id = zn_field_get(&in.at);
    r->results.version_index = zn_field_get(&in.at);
    struct zn_checksum_list *list = &r->results.checksums;
    if (!zn_checksum_list_decode(in, ZN_RAFT_CHECKSUMS_KEPT, list))
        return ZMQNET_EPROTO;
    uint64_t index = r->header.of.index;
    bool is_valid = list->last_index == index && list->n == index - list->first_index + 1 &&
                    r->results.version_index <= index;
    return is_valid ? 0 : ZMQNET_EPROTO;
}

int zn_snapshot_take_unapplied(struct zn_reader *in, uint64_t *index, struct zn_entries *entries)
{
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
    struct zn_raft_record record;
    int rc = zn_raft_record_decode(in, &record, entries, promises);
    if (rc != 0)
        return rc;
    *index = record.first_index;
    return entries->n == 1 && entries->at[0].command ? 0 : ZMQNET_EPROTO;
}

static int add_needed(struct zn_program *needed, const struct zn_raft_command *configuration)
{
    const struct zn_program program = zn_raft_configuration_program(configuration);
    if (program.version != 0 && zn_program_is_other(needed, &program))
        return ZMQNET_EPROTO;
    if (program.version > needed->version)
        *needed = program;
    return 0;
}

/* Commands have ascending indexes. A configuration may be ahead of them: that of the saved state,
 * which has gone on since they were copied. */
static int validate_unapplied(struct zn_snapshot_reader *r)
{
    struct zn_reader in = {r->unapplied.data, r->unapplied.data + r->unapplied.n};
    uint64_t last_index = 0;
    int rc = 0;
    while (rc == 0 && zn_reader_left(&in) > 0) {
        struct zn_entries entries = {0};
        uint64_t index = 0;
        rc = zn_snapshot_take_unapplied(&in, &index, &entries);
        if (rc == 0 && (index <= last_index || index > r->header.of.index))
            rc = ZMQNET_EPROTO;
        if (rc == 0 && zn_raft_is_configuration(entries.at[0].command))
            rc = add_needed(&r->needed, entries.at[0].command);
        else
            last_index = index;
        zn_entries_free(&entries);
    }
    return rc;
}

/* The first record has the index of the saved state. The entries were copied before that state
 * was saved, so the state may already include some of them. They must not be applied twice. */
static int drop_applied(struct zn_bytes *tail)
{
    struct zn_reader in = {tail->data, tail->data + tail->n};
    uint64_t next_index = 0;
    size_t kept_bytes = 0;
    while (zn_reader_left(&in) > 0) {
        const uint8_t *record = in.at;
        struct zn_entries entries = {0};
        uint64_t index = 0;
        int rc = zn_snapshot_take_unapplied(&in, &index, &entries);
        zn_entries_free(&entries);
        if (rc != 0)
            return rc;
        ZN_SOMETIMES(index < next_index, "the tail of a backup overlaps its state");
        if (index < next_index)
            continue;
        size_t bytes = (size_t)(in.at - record);
        memmove(tail->data + kept_bytes, record, bytes);
        kept_bytes += bytes;
        next_index = index + 1;
    }
    tail->n = kept_bytes;
    return 0;
}

static int read_unapplied(struct zn_snapshot_reader *r)
{
    uint64_t bytes;
    if (!begin_section(r, UNAPPLIED_MARK, &bytes))
        return 0;
    if (bytes == 0 || bytes > payload_bytes(r) - r->position)
        return ZMQNET_EPROTO;
    if (bytes > SIZE_MAX / 2 || !zn_bytes_add(&r->unapplied, (size_t)bytes))
        return ZMQNET_ENOMEM;
    if (!read_exactly(r, r->unapplied.data, r->unapplied.n))
        return ZMQNET_EPROTO;
    int rc = validate_unapplied(r);
    return rc != 0 ? rc : drop_applied(&r->unapplied);
}

static int read_for_sessions(void *data, size_t bytes, void *reader)
{
    return read_exactly(reader, data, bytes) ? 0 : ZMQNET_EINVAL;
}

static int read_sessions(struct zn_snapshot_reader *r, struct zn_sessions *sessions)
{
    int rc = zn_sessions_load(sessions, read_for_sessions, r);
    if (rc == ZMQNET_EINVAL || zn_sessions_highest_index(sessions) > r->header.of.index)
        return ZMQNET_EPROTO;
    return rc;
}

static int explain(const struct zn_snapshot_reader *r, int rc, const char *part,
                   struct zn_fault *fault)
{
    if (r->failed.code != 0) {
        *fault = r->failed;
        return fault->code;
    }
    if (rc == ZMQNET_ENOMEM)
        return zn_fault_io(fault, r->input.name, ENOMEM);
    return rc == 0 ? 0 : zn_fault_invalid(fault, r->input.name, part);
}

int zn_snapshot_begin_payload(struct zn_snapshot_reader *r, struct zn_fault *fault)
{
    assert(!r->stream && r->position == 0);
    int rc = explain(r, read_configuration(r), "configuration", fault);
    if (rc == 0)
        rc = explain(r, read_label(r), "label", fault);
    if (rc == 0)
        rc = explain(r, read_identity(r), "identity", fault);
    if (rc == 0)
        rc = explain(r, read_results(r), "results", fault);
    if (rc == 0)
        rc = explain(r, read_unapplied(r), "entries", fault);
    if (rc != 0)
        return rc;
    r->start = r->position;
    r->stream =
        fopencookie(r, "r", (cookie_io_functions_t){.read = stream_read, .seek = stream_seek});
    return r->stream ? 0 : zn_fault_io(fault, r->input.name, ENOMEM);
}

int zn_snapshot_load_sessions(struct zn_snapshot_reader *r, struct zn_sessions *sessions,
                              struct zn_fault *fault)
{
    assert(r->stream);
    int rc = read_sessions(r, sessions);
    r->start = r->position;
    return explain(r, rc, "client sessions", fault);
}

int zn_snapshot_validate(struct zn_snapshot_reader *r, struct zn_fault *fault)
{
    struct zn_sessions *scratch;
    int rc = zn_snapshot_begin_payload(r, fault);
    if (rc != 0)
        return rc;
    if (zn_sessions_open(&scratch, ZN_RAFT_ANSWERS_MAX, ZMQNET_ENTRY_MAX, zn_rand_incarnation()) !=
        0)
        return zn_fault_io(fault, r->input.name, ENOMEM);
    uint64_t position = r->position;
    rc = zn_snapshot_load_sessions(r, scratch, fault);
    r->has_program_state = rc == 0 && read_exactly(r, &(uint8_t){0}, 1);
    r->position = position;
    r->start = position;
    zn_sessions_close(&scratch);
    return rc;
}
