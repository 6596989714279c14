/* SPDX-License-Identifier: MIT */
#include "storage/manifest.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/names.h"
#include "base/simulation.h"
#include "raft/configuration.h"
#include "storage/header.h"
#include "storage/io.h"
#include "storage/names.h"

#define COPIES 2
#define COUNTER_MAX (UINT64_C(1) << 62)
#define COPY_BYTES ZN_MANIFEST_COPY_BYTES
#define ALARM_BYTES ((3 + 6 * (ZN_RAFT_MEMBERS_MAX + 1)) * 8)
#define FIELDS_BYTES (16 * 8 + 2 * ZN_NAME_MAX + ALARM_BYTES)
#define CONFIGURATION_BYTES_MAX (COPY_BYTES - ZN_STAMP_BYTES - FIELDS_BYTES - ZN_CHECKSUM_BYTES)

/* ---- one copy ---- */

static void put_contradiction(uint8_t **at, const struct zn_contradiction *c)
{
    zn_field_put(at, c->member_id);
    zn_field_put(at, c->first_index);
    zn_field_put(at, c->last_index);
    zn_field_put(at, c->own_sum);
    zn_field_put(at, c->their_sum);
    zn_field_put(at, c->codes_only);
}

static struct zn_contradiction get_contradiction(const uint8_t **at)
{
    struct zn_contradiction c;
    c.member_id = zn_field_get(at);
    c.first_index = zn_field_get(at);
    c.last_index = zn_field_get(at);
    c.own_sum = zn_field_get(at);
    c.their_sum = zn_field_get(at);
    c.codes_only = zn_field_get(at);
    return c.member_id != 0 ? c : (struct zn_contradiction){0};
}

/* No member id is 0, so that fills the list of opponents. */
static void put_alarm(uint8_t **at, const struct zn_alarm *alarm)
{
    static const struct zn_contradiction none;
    zn_field_put(at, alarm->index);
    zn_field_put(at, alarm->is_diverged);
    for (uint32_t i = 0; i < ZN_RAFT_MEMBERS_MAX; i++)
        put_contradiction(at, i < alarm->opponents_n ? &alarm->opponents[i] : &none);
    put_contradiction(at, &alarm->replay);
    zn_field_put(at, alarm->cleared_index);
}

static void get_alarm(const uint8_t **at, struct zn_alarm *alarm)
{
    alarm->index = zn_field_get(at);
    alarm->is_diverged = zn_field_get(at) != 0;
    for (uint32_t i = 0; i < ZN_RAFT_MEMBERS_MAX; i++) {
        const struct zn_contradiction c = get_contradiction(at);
        if (c.member_id != 0)
            alarm->opponents[alarm->opponents_n++] = c;
    }
    alarm->replay = get_contradiction(at);
    alarm->cleared_index = zn_field_get(at);
}

/* NULL: out of memory. */
static uint8_t *encode(const struct zn_manifest *m)
{
    uint32_t configuration_bytes = m->origin.members ? m->origin.members->bytes : 0;
    assert(configuration_bytes <= CONFIGURATION_BYTES_MAX);
    uint8_t *copy = calloc(1, COPY_BYTES);
    if (!copy)
        return NULL;
    uint8_t *at = copy + ZN_STAMP_BYTES;
    zn_field_put(&at, m->sequence);
    zn_field_put(&at, m->storage_id);
    zn_field_put(&at, m->loss);
    zn_field_put(&at, m->knows_of_log);
    zn_field_put(&at, m->origin.log_id);
    zn_field_put(&at, m->origin.backup_id);
    zn_field_put(&at, m->origin.backup_index);
    zn_field_put(&at, m->snapshot_index);
    zn_field_put(&at, m->snapshot_log_id);
    zn_field_put(&at, m->checkpoint.first);
    zn_field_put(&at, m->checkpoint.segment);
    zn_field_put(&at, m->checkpoint.bytes);
    zn_field_put(&at, m->last_segment);
    zn_field_put(&at, configuration_bytes);
    memcpy(at, m->replica, strlen(m->replica));
    at += ZN_NAME_MAX;
    put_alarm(&at, &m->alarm);
    zn_field_put(&at, m->pledge.founder);
    zn_field_put(&at, m->pledge.attempt);
    memcpy(at, m->log, strlen(m->log));
    at += ZN_NAME_MAX;
    assert(at == copy + ZN_STAMP_BYTES + FIELDS_BYTES);
    if (configuration_bytes > 0)
        memcpy(at, m->origin.members->body, configuration_bytes);
    zn_header_seal(copy, COPY_BYTES, ZN_MAGIC_MANIFEST);
    return copy;
}

static bool is_consistent(const struct zn_manifest *m)
{
    const struct zn_checkpoint *c = &m->checkpoint;
    for (uint32_t i = 0; i < m->alarm.opponents_n; i++)
        if (!zn_contradiction_is_valid(&m->alarm.opponents[i]))
            return false;
    const struct zn_contradiction *replay = &m->alarm.replay;
    if (replay->member_id != 0 &&
        (replay->member_id != ZN_OWN_RECORD || !zn_contradiction_is_valid(replay)))
        return false;
    return m->storage_id != 0 && c->first != 0 && c->first - 1 <= m->last_segment &&
           m->last_segment - (c->first - 1) <= ZN_WAL_SEGMENTS_MAX && c->segment <= m->last_segment;
}

/* Every number that grows has room to. Not asserted on writing: it may have been at its limit. */
static bool is_in_range(const struct zn_manifest *m)
{
    const struct zn_alarm *alarm = &m->alarm;
    if (m->storage_id > ZN_RAFT_MEMBER_ID_MAX || m->loss > ZN_RAFT_MEMBER_ID_MAX)
        return false;
    if (m->snapshot_index > ZN_RAFT_INDEX_MAX || alarm->index > ZN_RAFT_INDEX_MAX ||
        alarm->cleared_index > ZN_RAFT_INDEX_MAX)
        return false;
    if (alarm->index == 0 && (alarm->is_diverged || alarm->opponents_n > 0))
        return false;
    return m->sequence <= COUNTER_MAX && m->last_segment <= COUNTER_MAX;
}

static int decode(const uint8_t *copy, struct zn_manifest *m, struct zn_fault *fault)
{
    const uint8_t *at = copy + ZN_STAMP_BYTES;
    m->sequence = zn_field_get(&at);
    m->storage_id = zn_field_get(&at);
    m->loss = zn_field_get(&at);
    m->knows_of_log = zn_field_get(&at) != 0;
    m->origin.log_id = zn_field_get(&at);
    m->origin.backup_id = zn_field_get(&at);
    m->origin.backup_index = zn_field_get(&at);
    m->snapshot_index = zn_field_get(&at);
    m->snapshot_log_id = zn_field_get(&at);
    m->checkpoint.first = zn_field_get(&at);
    m->checkpoint.segment = zn_field_get(&at);
    m->checkpoint.bytes = zn_field_get(&at);
    m->last_segment = zn_field_get(&at);
    uint64_t configuration_bytes = zn_field_get(&at);
    memcpy(m->replica, at, ZN_NAME_MAX);
    at += ZN_NAME_MAX;
    get_alarm(&at, &m->alarm);
    m->pledge.founder = zn_field_get(&at);
    m->pledge.attempt = zn_field_get(&at);
    memcpy(m->log, at, ZN_NAME_MAX);
    at += ZN_NAME_MAX;
    if (configuration_bytes > CONFIGURATION_BYTES_MAX || !is_consistent(m))
        return zn_fault_corrupt(fault, ZN_MANIFEST_NAME, "its fields contradict each other");
    if (!is_in_range(m) || !zn_name_is_valid(m->replica) || !zn_name_is_valid(m->log))
        return zn_fault_invalid(fault, ZN_MANIFEST_NAME, "fields");
    if (configuration_bytes == 0)
        return 0;

    struct zn_raft_configuration members;
    m->origin.members =
        zn_raft_command_new((struct zmqnet_id){0}, 0, at, (uint32_t)configuration_bytes);
    if (!m->origin.members)
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    if (!zn_raft_configuration_decode(m->origin.members, &members))
        return zn_fault_corrupt(fault, ZN_MANIFEST_NAME, "its configuration is malformed");
    return 0;
}

static int read_copy(struct zn_input *input, int copy, struct zn_manifest *m,
                     struct zn_fault *fault)
{
    static const char format_1[] = "zmqnet ordered log, version 1";
    uint64_t offset = (uint64_t)copy * COPY_BYTES;
    const uint8_t *data;
    int rc = zn_input_read(input, offset, ZN_STAMP_BYTES, &data, fault);
    if (rc == 0 && memcmp(data, format_1, ZN_STAMP_BYTES) == 0)
        return zn_fault_refused(fault, ZN_MANIFEST_NAME,
                                "it has storage format 1, of zmqnet 0.1.0: run that version, take "
                                "a backup with it, and restore the backup into a new directory");
    if (rc == 0)
        rc = zn_stamp_check(data, ZN_MAGIC_MANIFEST, ZN_MANIFEST_NAME, fault);
    if (rc == 0)
        rc = zn_input_read(input, offset, COPY_BYTES, &data, fault);
    if (rc == 0)
        rc = zn_header_check(data, COPY_BYTES, ZN_MAGIC_MANIFEST, ZN_MANIFEST_NAME, fault);
    if (rc == 0)
        rc = decode(data, m, fault);
    return rc;
}

/* ---- the file ---- */

/* The copy that speaks for the file. */
static int choose_copy(const struct zn_manifest copies[COPIES],
                       const struct zn_fault faults[COPIES])
{
    for (int i = 0; i < COPIES; i++)
        if (faults[i].code == ZMQNET_ECONFIG)
            return i; /* another version has been here */
    if (faults[0].code == 0 && faults[1].code == 0)
        return copies[1].sequence > copies[0].sequence;
    for (int i = 0; i < COPIES; i++)
        if (faults[i].code == 0)
            return i;
    return faults[1].error != 0; /* a copy that could not be read may be sound */
}

int zn_manifest_read(int dir, struct zn_manifest *manifest, int *other, struct zn_fault *fault)
{
    struct zn_manifest copies[COPIES] = {0};
    struct zn_fault faults[COPIES] = {0};
    struct zn_input input;
    *manifest = (struct zn_manifest){0};
    int rc = zn_input_open(&input, dir, ZN_MANIFEST_NAME, ZN_IO_DIRECT, fault);
    for (int i = 0; rc == 0 && i < COPIES; i++)
        read_copy(&input, i, &copies[i], &faults[i]);
    zn_input_close(&input);
    if (rc != 0)
        return rc;

    int chosen = choose_copy(copies, faults);
    *other = 1 - chosen;
    zn_raft_command_drop(&copies[*other].origin.members);
    if (faults[chosen].code != 0) {
        zn_raft_command_drop(&copies[chosen].origin.members);
        *fault = faults[chosen];
        return fault->code;
    }
    ZN_SOMETIMES(faults[*other].code == ZMQNET_EPROTO,
                 "one copy of the manifest is torn or corrupt");
    ZN_SOMETIMES(faults[*other].code == 0 && copies[0].sequence != copies[1].sequence,
                 "one copy of the manifest is older");
    *manifest = copies[chosen];
    *fault = faults[*other];
    return 0;
}

int zn_manifest_create(int dir, const struct zn_manifest *manifest, struct zn_fault *fault)
{
    assert(is_consistent(manifest));
    uint8_t *copy = encode(manifest);
    if (!copy)
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    int rc = 0;
    int fd = zn_io_create(dir, ZN_NEW_MANIFEST_NAME);
    if (fd < 0 || zn_io_write(fd, copy, COPY_BYTES, 0) != 0 ||
        zn_io_write(fd, copy, COPY_BYTES, COPY_BYTES) != 0 || zn_fs_fdatasync(fd) != 0 ||
        zn_io_publish(dir, ZN_NEW_MANIFEST_NAME, ZN_MANIFEST_NAME) != 0)
        rc = zn_fault_io(fault, ZN_MANIFEST_NAME, errno);
    zn_fs_close(&fd);
    free(copy);
    return rc;
}

/* Returns 0, or -1 with errno. */
static int overwrite(int fd, const uint8_t *copy, int *other)
{
    assert(*other == 0 || *other == 1);
    for (int i = 0; i < COPIES; i++) {
        if (zn_io_write(fd, copy, COPY_BYTES, (uint64_t)*other * COPY_BYTES) != 0 ||
            zn_fs_fdatasync(fd) != 0)
            return -1;
        *other = 1 - *other;
    }
    return 0;
}

int zn_manifest_write(int dir, const struct zn_manifest *manifest, int *other,
                      struct zn_fault *fault)
{
    assert(is_consistent(manifest));
    uint8_t *copy = encode(manifest);
    if (!copy)
        return zn_fault_io(fault, ZN_MANIFEST_NAME, ENOMEM);
    int rc = 0;
    int fd = zn_fs_open(dir, ZN_MANIFEST_NAME, O_WRONLY | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 || overwrite(fd, copy, other) != 0)
        rc = zn_fault_io(fault, ZN_MANIFEST_NAME, errno);
    zn_fs_close(&fd);
    free(copy);
    return rc;
}

void zn_manifest_set_checkpoint(struct zn_manifest *manifest,
                                const struct zn_checkpoint *checkpoint)
{
    assert(checkpoint->first >= manifest->checkpoint.first);
    manifest->checkpoint = *checkpoint;
    if (manifest->last_segment < checkpoint->segment)
        manifest->last_segment = checkpoint->segment;
}

int zn_manifest_refuse_replica(const struct zn_manifest *manifest, const char *replica,
                               struct zn_fault *fault)
{
    return zn_fault_refused(fault, "",
                            "the directory belongs to the replica %s: give %s one of its own; only "
                            "a log's sole member can be renamed",
                            manifest->replica, replica);
}
