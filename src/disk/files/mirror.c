/* SPDX-License-Identifier: MIT */
#include "disk/files/mirror.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/simulation.h"
#include "disk/files/header.h"
#include "disk/files/io.h"

#define COPIES 2
#define FIELDS_OFFSET (ZN_STAMP_BYTES + 16)
#define SEQUENCE_MAX (UINT64_C(1) << 62)

static_assert(ZN_MIRROR_OVERHEAD_BYTES == FIELDS_OFFSET + ZN_CHECKSUM_BYTES, "as in the diagram");

static uint64_t mark_offset(const struct zn_mirror_format *format)
{
    return COPIES * (uint64_t)format->slot_bytes - ZN_BLOCK_BYTES;
}

/* ---- reading ---- */

struct copy {
    uint64_t sequence, checksum;
    struct zn_bytes fields;
    struct zn_fault fault; /* code 0: it is valid */
};

static int read_copy(struct zn_input *input, const struct zn_mirror_format *format, uint64_t offset,
                     struct copy *copy)
{
    struct zn_fault *fault = &copy->fault;
    const uint8_t *data;
    int rc = zn_input_read(input, offset, ZN_STAMP_BYTES, &data, fault);
    if (rc == 0)
        rc = zn_stamp_check(data, format->magic, format->name, fault);
    if (rc == 0)
        rc = zn_input_read(input, offset, FIELDS_OFFSET, &data, fault);
    if (rc != 0)
        return rc;
    uint64_t bytes = zn_le64_get(data + ZN_STAMP_BYTES);
    if (bytes <= ZN_MIRROR_OVERHEAD_BYTES || bytes > format->slot_bytes)
        return zn_fault_corrupt(fault, format->name, "it has no valid header");
    rc = zn_input_read(input, offset, bytes, &data, fault);
    if (rc == 0)
        rc = zn_header_check(data, (size_t)bytes, format->magic, format->name, fault);
    if (rc != 0)
        return rc;
    /* Then a later update might find no room. */
    if (input->bytes < offset + format->slot_bytes)
        return zn_fault_corrupt(fault, format->name, "it is truncated to %" PRIu64 " bytes",
                                input->bytes);

    copy->sequence = zn_le64_get(data + ZN_STAMP_BYTES + 8);
    copy->checksum = zn_le64_get(data + bytes - ZN_CHECKSUM_BYTES);
    if (copy->sequence > SEQUENCE_MAX)
        return zn_fault_invalid(fault, format->name, "fields");
    uint8_t *fields = zn_bytes_add(&copy->fields, (size_t)bytes - ZN_MIRROR_OVERHEAD_BYTES);
    if (!fields)
        return zn_fault_io(fault, format->name, ENOMEM);
    memcpy(fields, data + FIELDS_OFFSET, copy->fields.n);
    return 0;
}

/* The copy that speaks for the file. */
static int choose_copy(const struct copy copies[COPIES])
{
    for (int i = 0; i < COPIES; i++)
        if (copies[i].fault.code == ZMQNET_ECONFIG)
            return i; /* another version has been here */
    if (copies[0].fault.code == 0 && copies[1].fault.code == 0)
        return copies[1].sequence > copies[0].sequence;
    for (int i = 0; i < COPIES; i++)
        if (copies[i].fault.code == 0)
            return i;
    return copies[1].fault.error != 0; /* a copy that could not be read may be valid */
}

/* Whether the update that wrote these copies has ended with its completion mark. */
static bool is_complete(struct zn_input *input, const struct zn_mirror_format *format,
                        const struct copy copies[COPIES])
{
    const uint8_t *mark;
    struct zn_fault ignored;
    if (!format->has_mark ||
        zn_input_read(input, mark_offset(format), ZN_CHECKSUM_BYTES, &mark, &ignored) != 0)
        return false;
    for (int i = 0; i < COPIES; i++)
        if (copies[i].fault.code != 0 || copies[i].checksum != zn_le64_get(mark))
            return false;
    return true;
}

int zn_mirror_read(int dir, const struct zn_mirror_format *format, struct zn_mirror *mirror,
                   struct zn_bytes *fields, struct zn_fault *fault)
{
    struct copy copies[COPIES] = {0};
    struct zn_input input;
    *fields = (struct zn_bytes){0};
    int rc = zn_input_open(&input, dir, format->name, ZN_IO_DIRECT, fault);
    for (uint64_t i = 0; rc == 0 && i < COPIES; i++)
        read_copy(&input, format, i * format->slot_bytes, &copies[i]);
    bool is_durable = rc == 0 && is_complete(&input, format, copies);
    zn_input_close(&input);
    if (rc != 0)
        return rc;

    int chosen = choose_copy(copies);
    struct copy *other = &copies[1 - chosen];
    zn_bytes_free(&other->fields);
    if (copies[chosen].fault.code != 0) {
        *fault = copies[chosen].fault;
        return fault->code;
    }
    ZN_SOMETIMES(other->fault.code == ZMQNET_EPROTO, "one copy of a mirror is torn or corrupt");
    ZN_SOMETIMES(other->fault.code == 0 && other->sequence != copies[chosen].sequence,
                 "one copy of a mirror is older");
    *mirror = (struct zn_mirror){
        .sequence = copies[chosen].sequence,
        .other_copy = 1 - chosen,
        .is_unsure = !is_durable,
        .has_durable_name = is_durable,
    };
    *fields = copies[chosen].fields;
    *fault = other->fault;
    return 0;
}

int zn_mirror_verify(int dir, const struct zn_mirror_format *format, struct zn_mirror *mirror,
                     const struct zn_bytes *fields, struct zn_fault *fault)
{
    struct zn_mirror found;
    struct zn_bytes found_fields;
    if (mirror->is_unsure)
        return 0; /* a failed write may have torn a copy; the next update writes both */
    int rc = zn_mirror_read(dir, format, &found, &found_fields, fault);
    if (rc != 0)
        return rc;
    mirror->other_copy = found.other_copy;
    bool is_last = found.sequence == mirror->sequence && found_fields.n == fields->n &&
                   memcmp(found_fields.data, fields->data, fields->n) == 0;
    zn_bytes_free(&found_fields);
    return is_last ? fault->code
                   : zn_fault_corrupt(fault, format->name,
                                      "its contents differ from what was last written");
}

/* ---- writing: these return 0, or -1 with errno ---- */

/* Leaves the file open in *fd, also after a failure. */
static int create(int dir, const struct zn_mirror_format *format, const uint8_t *slot, int *fd)
{
    *fd = zn_io_create(dir, format->new_name);
    if (*fd < 0 || zn_io_write(*fd, slot, format->slot_bytes, 0) != 0 ||
        zn_io_write(*fd, slot, format->slot_bytes, format->slot_bytes) != 0 ||
        zn_fs_fdatasync(*fd) != 0)
        return -1;
    return zn_io_publish(dir, format->new_name, format->name);
}

/* In whole blocks, since the kernel would first read a part of one, which may be the damaged
 * sector. */
static int overwrite(int fd, const struct zn_mirror_format *format, struct zn_mirror *mirror,
                     const uint8_t *slot, size_t copy_bytes)
{
    struct stat attributes;
    assert(mirror->other_copy == 0 || mirror->other_copy == 1);
    if (zn_fs_fstat(fd, &attributes) != 0)
        return -1;
    bool is_truncated = (uint64_t)attributes.st_size < COPIES * (uint64_t)format->slot_bytes;
    size_t bytes = is_truncated ? format->slot_bytes : (size_t)zn_whole_blocks(copy_bytes);
    for (int i = 0; i < COPIES; i++) {
        if (zn_io_write(fd, slot, bytes, (uint64_t)mirror->other_copy * format->slot_bytes) != 0 ||
            zn_fs_fdatasync(fd) != 0)
            return -1;
        mirror->other_copy = 1 - mirror->other_copy;
    }
    return 0;
}

/* A failure is ignored, because the update is durable without its mark. */
static void write_mark(int fd, const struct zn_mirror_format *format, const uint8_t *slot,
                       size_t copy_bytes)
{
    uint8_t block[ZN_BLOCK_BYTES] = {0};
    assert(copy_bytes <= format->slot_bytes - sizeof block);
    memcpy(block, slot + copy_bytes - ZN_CHECKSUM_BYTES, ZN_CHECKSUM_BYTES);
    (void)zn_io_write(fd, block, sizeof block, mark_offset(format));
}

int zn_mirror_erase_mark(int dir, const struct zn_mirror_format *format, struct zn_fault *fault)
{
    static const uint8_t zeros[ZN_BLOCK_BYTES];
    assert(format->has_mark);
    int fd = zn_fs_open(dir, format->name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 && errno == ENOENT)
        return 0;
    int rc = 0;
    if (fd < 0 || zn_io_write(fd, zeros, sizeof zeros, mark_offset(format)) != 0)
        rc = zn_fault_io(fault, format->name, errno);
    zn_fs_close(&fd);
    return rc;
}

int zn_mirror_write(int dir, const struct zn_mirror_format *format, struct zn_mirror *mirror,
                    const struct zn_bytes *fields, struct zn_fault *fault)
{
    size_t bytes = ZN_MIRROR_OVERHEAD_BYTES + fields->n;
    assert(bytes <= format->slot_bytes);
    /* A failed update may have reached the disk, so its sequence number is not used again. */
    mirror->sequence++;
    mirror->is_unsure = true;
    uint8_t *slot = calloc(1, format->slot_bytes);
    if (!slot)
        return zn_fault_io(fault, format->name, ENOMEM);
    uint8_t *at = slot + ZN_STAMP_BYTES;
    zn_field_put(&at, bytes);
    zn_field_put(&at, mirror->sequence);
    memcpy(at, fields->data, fields->n);
    zn_header_seal(slot, bytes, format->magic);

    int rc = -1;
    int fd = zn_fs_open(dir, format->name, O_WRONLY | O_NOFOLLOW | O_NONBLOCK);
    if (fd >= 0) {
        rc = overwrite(fd, format, mirror, slot, bytes);
        if (rc == 0 && format->has_mark && !mirror->has_durable_name)
            rc = zn_fs_fsync(dir); /* the mark vouches for the name, too */
    } else if (errno == ENOENT) {
        mirror->has_durable_name = false;
        rc = create(dir, format, slot, &fd);
    }
    if (rc != 0)
        rc = zn_fault_io(fault, format->name, errno);
    else if (format->has_mark)
        write_mark(fd, format, slot, bytes);
    mirror->has_durable_name |= rc == 0;
    ZN_SOMETIMES(rc != 0, "an update of a mirror fails");
    mirror->is_unsure = rc != 0;
    zn_fs_close(&fd);
    free(slot);
    return rc;
}
