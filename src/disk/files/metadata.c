/* SPDX-License-Identifier: MIT */
#include "disk/files/metadata.h"

#include <assert.h>
#include <errno.h>

#include "base/names.h"
#include "disk/files/header.h"
#include "disk/files/limits.h"
#include "disk/files/names.h"
#include "raft/configuration.h"
#include "raft/limits.h"

#define ALARM_BYTES ((3 + 6 * (ZN_RAFT_MEMBERS_MAX + 1)) * 8)
#define FIELDS_BYTES (22 * 8 + 2 * ZN_NAME_MAX + ALARM_BYTES)
/* The fields contain the first ancestor. If there are older ancestors, they follow the fields
 * behind this mark, with which no tail can begin. The tail comes last. */
#define OLDER_ANCESTORS_MARK UINT64_MAX
#define OLDER_ANCESTORS_BYTES (8 + (ZN_ANCESTORS_MAX - 1) * 8)

static const struct zn_mirror_format format = {
    .name = ZN_METADATA_NAME,
    .new_name = ZN_NEW_METADATA_NAME,
    .magic = ZN_MAGIC_METADATA,
    .slot_bytes = ZN_METADATA_SLOT_BYTES,
    .has_mark = true, /* a startup may open a thousand of these files */
};

/* ---- the fields ---- */

static void put_mismatch(uint8_t **at, const struct zn_mismatch *c)
{
    zn_field_put(at, c->member_id);
    zn_field_put(at, c->first_index);
    zn_field_put(at, c->last_index);
    zn_field_put(at, c->own_sum);
    zn_field_put(at, c->their_sum);
    zn_field_put(at, c->codes_only);
}

static struct zn_mismatch get_mismatch(const uint8_t **at)
{
    struct zn_mismatch c;
    c.member_id = zn_field_get(at);
    c.first_index = zn_field_get(at);
    c.last_index = zn_field_get(at);
    c.own_sum = zn_field_get(at);
    c.their_sum = zn_field_get(at);
    c.codes_only = zn_field_get(at);
    return c.member_id != 0 ? c : (struct zn_mismatch){0};
}

static void put_bootstrap(uint8_t **at, const struct zn_bootstrap_record *record)
{
    zn_field_put(at, record->identity.log_id);
    zn_field_put(at, record->identity.ancestors.ids[0]);
    zn_field_put(at, record->identity.generation);
    zn_field_put(at, record->backup_id);
    zn_field_put(at, record->vote.coordinator);
    zn_field_put(at, record->vote.attempt);
    zn_field_put(at, record->log_exists);
    zn_field_put(at, record->has_run);
    zn_field_put(at, record->has_yielded);
}

static void get_bootstrap(const uint8_t **at, struct zn_bootstrap_record *record)
{
    record->identity.log_id = zn_field_get(at);
    record->identity.ancestors.ids[0] = zn_field_get(at);
    record->identity.generation = zn_field_get(at);
    record->backup_id = zn_field_get(at);
    record->vote.coordinator = zn_field_get(at);
    record->vote.attempt = zn_field_get(at);
    record->log_exists = zn_field_get(at) != 0;
    record->has_run = zn_field_get(at) != 0;
    record->has_yielded = zn_field_get(at) != 0;
}

static void put_older_ancestors(uint8_t **at, const struct zn_ancestors *ancestors)
{
    zn_field_put(at, OLDER_ANCESTORS_MARK);
    for (int i = 1; i < ZN_ANCESTORS_MAX; i++)
        zn_field_put(at, ancestors->ids[i]);
}

static void get_older_ancestors(struct zn_reader *in, struct zn_ancestors *ancestors)
{
    if (zn_reader_left(in) < OLDER_ANCESTORS_BYTES || zn_le64_get(in->at) != OLDER_ANCESTORS_MARK)
        return;
    in->at += 8;
    for (int i = 1; i < ZN_ANCESTORS_MAX; i++)
        ancestors->ids[i] = zn_field_get(&in->at);
}

/* No member id is 0, so that fills the list of disagreeing peers. */
static void put_alarm(uint8_t **at, const struct zn_alarm *alarm)
{
    static const struct zn_mismatch none;
    zn_field_put(at, alarm->index);
    zn_field_put(at, alarm->is_diverged);
    for (uint32_t i = 0; i < ZN_RAFT_MEMBERS_MAX; i++)
        put_mismatch(at, i < alarm->mismatches_n ? &alarm->mismatches[i] : &none);
    put_mismatch(at, &alarm->replay);
    zn_field_put(at, alarm->cleared_index);
}

static void get_alarm(const uint8_t **at, struct zn_alarm *alarm)
{
    alarm->index = zn_field_get(at);
    alarm->is_diverged = zn_field_get(at) != 0;
    for (uint32_t i = 0; i < ZN_RAFT_MEMBERS_MAX; i++) {
        const struct zn_mismatch c = get_mismatch(at);
        if (c.member_id != 0)
            alarm->mismatches[alarm->mismatches_n++] = c;
    }
    alarm->replay = get_mismatch(at);
    alarm->cleared_index = zn_field_get(at);
}

/* A group gets its log id and its origin in one write. A sharded log is no group itself. */
static bool is_origin_consistent(const struct zn_metadata *m)
{
    bool is_group = m->shards_n == 0 && m->bootstrap.identity.log_id != 0;
    return (m->origin.group_id != 0) == is_group && (is_group || !m->origin.members);
}

static bool is_consistent(const struct zn_metadata *m)
{
    if (!is_origin_consistent(m))
        return false;
    for (uint32_t i = 0; i < m->alarm.mismatches_n; i++)
        if (!zn_mismatch_is_valid(&m->alarm.mismatches[i]))
            return false;
    const struct zn_mismatch *replay = &m->alarm.replay;
    if (replay->member_id != 0 &&
        (replay->member_id != ZN_OWN_RECORD || !zn_mismatch_is_valid(replay)))
        return false;
    return m->storage_id != 0 && m->moved_first != 0 && m->moved_first <= m->moved_end &&
           m->moved_end - m->moved_first <= ZN_WAL_SEGMENTS_MAX;
}

/* A sharded log has its generations there, and a Raft group may have its initial configuration. */
static struct zn_reader tail_of(const struct zn_metadata *m)
{
    const struct zn_raft_command *members = m->origin.members;
    if (m->generations)
        return (struct zn_reader){m->generations->data,
                                  m->generations->data + m->generations->bytes};
    return members ? (struct zn_reader){members->body, members->body + members->bytes}
                   : (struct zn_reader){0};
}

static bool encode(const struct zn_metadata *m, struct zn_bytes *fields)
{
    assert(is_consistent(m));
    const struct zn_reader tail = tail_of(m);
    size_t tail_bytes = tail.at ? zn_reader_left(&tail) : 0;
    const struct zn_ancestors *ancestors = &m->bootstrap.identity.ancestors;
    size_t ancestors_bytes = zn_ancestors_count(ancestors) > 1 ? OLDER_ANCESTORS_BYTES : 0;
    uint8_t *at = zn_bytes_add(fields, FIELDS_BYTES + ancestors_bytes + tail_bytes);
    if (!at)
        return false;
    zn_field_put(&at, m->storage_id);
    zn_field_put(&at, m->loss_epoch);
    zn_field_put(&at, m->wal_loss_epoch);
    put_bootstrap(&at, &m->bootstrap);
    zn_field_put(&at, m->shards_n);
    zn_field_put(&at, m->origin.group_id);
    zn_field_put(&at, m->origin.backup_id);
    zn_field_put(&at, m->origin.backup_index);
    zn_field_put(&at, m->snapshot_index);
    zn_field_put(&at, m->snapshot_group_id);
    zn_field_put(&at, m->moved_first);
    zn_field_put(&at, m->moved_end);
    zn_field_put(&at, m->wal_first);
    zn_field_put(&at, m->wal_end);
    zn_field_put_name(&at, m->replica);
    zn_field_put_name(&at, m->log);
    put_alarm(&at, &m->alarm);
    assert(at == fields->data + FIELDS_BYTES);
    if (ancestors_bytes > 0)
        put_older_ancestors(&at, ancestors);
    if (tail_bytes > 0)
        memcpy(at, tail.at, tail_bytes);
    return true;
}

/* Every number that grows has room to. Not asserted on writing: it may have been at its limit. */
static bool is_in_range(const struct zn_metadata *m)
{
    const struct zn_alarm *alarm = &m->alarm;
    if (m->storage_id > ZN_RAFT_MEMBER_ID_MAX || m->loss_epoch > ZN_RAFT_MEMBER_ID_MAX)
        return false;
    if (m->shards_n > ZN_SHARDS_MAX || m->bootstrap.identity.generation > ZN_GENERATION_MAX)
        return false;
    if (m->snapshot_index > ZN_RAFT_INDEX_MAX || alarm->index > ZN_RAFT_INDEX_MAX ||
        alarm->cleared_index > ZN_RAFT_INDEX_MAX)
        return false;
    if (alarm->index == 0 && alarm->is_diverged)
        return false;
    return m->moved_end <= ZN_FILE_NUMBER_MAX && m->wal_first <= ZN_FILE_NUMBER_MAX;
}

static int decode_generations(const uint8_t *at, size_t bytes, struct zn_metadata *m,
                              struct zn_fault *fault)
{
    bool is_valid = bytes == 8 * m->shards_n;
    for (size_t offset = 0; is_valid && offset < bytes; offset += 8)
        is_valid = zn_le64_get(at + offset) <= ZN_GENERATION_MAX;
    if (!is_valid)
        return zn_fault_invalid(fault, ZN_METADATA_NAME, "generations");
    if (zn_blob_make(bytes, &m->generations) != 0)
        return zn_fault_io(fault, ZN_METADATA_NAME, ENOMEM);
    memcpy(m->generations->data, at, bytes);
    return 0;
}

static int refuse_contradiction(struct zn_fault *fault)
{
    return zn_fault_corrupt(fault, ZN_METADATA_NAME, "its fields contradict each other");
}

static int decode(const struct zn_bytes *fields, struct zn_metadata *m, struct zn_fault *fault)
{
    if (fields->n < FIELDS_BYTES)
        return zn_fault_invalid(fault, ZN_METADATA_NAME, "length");
    const uint8_t *at = fields->data;
    m->storage_id = zn_field_get(&at);
    m->loss_epoch = zn_field_get(&at);
    m->wal_loss_epoch = zn_field_get(&at);
    get_bootstrap(&at, &m->bootstrap);
    m->shards_n = zn_field_get(&at);
    m->origin.group_id = zn_field_get(&at);
    m->origin.backup_id = zn_field_get(&at);
    m->origin.backup_index = zn_field_get(&at);
    m->snapshot_index = zn_field_get(&at);
    m->snapshot_group_id = zn_field_get(&at);
    m->moved_first = zn_field_get(&at);
    m->moved_end = zn_field_get(&at);
    m->wal_first = zn_field_get(&at);
    m->wal_end = zn_field_get(&at);
    zn_field_get_name(&at, m->replica);
    zn_field_get_name(&at, m->log);
    get_alarm(&at, &m->alarm);
    if (!is_consistent(m))
        return refuse_contradiction(fault);
    if (!is_in_range(m) || !zn_name_is_valid(m->replica) || !zn_name_is_valid(m->log))
        return zn_fault_invalid(fault, ZN_METADATA_NAME, "fields");
    struct zn_reader tail = {at, fields->data + fields->n};
    get_older_ancestors(&tail, &m->bootstrap.identity.ancestors);
    size_t tail_bytes = zn_reader_left(&tail);
    if (tail_bytes == 0)
        return 0;
    if (m->shards_n != 0)
        return decode_generations(tail.at, tail_bytes, m, fault);

    struct zn_raft_configuration members;
    m->origin.members =
        zn_raft_command_new((struct zmqnet_id){0}, 0, tail.at, (uint32_t)tail_bytes);
    if (!m->origin.members)
        return zn_fault_io(fault, ZN_METADATA_NAME, ENOMEM);
    if (!zn_raft_configuration_decode(m->origin.members, &members))
        return zn_fault_corrupt(fault, ZN_METADATA_NAME, "its configuration is malformed");
    return is_origin_consistent(m) ? 0 : refuse_contradiction(fault);
}

void zn_metadata_free(struct zn_metadata *metadata)
{
    zn_raft_command_drop(&metadata->origin.members);
    zn_blob_drop(&metadata->generations);
}

/* ---- the file ---- */

int zn_metadata_read(int dir, struct zn_mirror *mirror, struct zn_metadata *metadata,
                     struct zn_fault *fault)
{
    struct zn_bytes fields;
    *metadata = (struct zn_metadata){0};
    int rc = zn_mirror_read(dir, &format, mirror, &fields, fault);
    if (rc == 0)
        rc = decode(&fields, metadata, fault);
    zn_bytes_free(&fields);
    if (rc != 0) {
        zn_metadata_free(metadata);
        *metadata = (struct zn_metadata){0};
    }
    return rc;
}

int zn_metadata_write(int dir, struct zn_mirror *mirror, const struct zn_metadata *metadata,
                      struct zn_fault *fault)
{
    struct zn_bytes fields = {0};
    if (!encode(metadata, &fields))
        return zn_fault_io(fault, ZN_METADATA_NAME, ENOMEM);
    int rc = zn_mirror_write(dir, &format, mirror, &fields, fault);
    zn_bytes_free(&fields);
    return rc;
}

int zn_metadata_erase_mark(int dir, struct zn_fault *fault)
{
    return zn_mirror_erase_mark(dir, &format, fault);
}

int zn_metadata_verify(int dir, struct zn_mirror *mirror, const struct zn_metadata *metadata,
                       struct zn_fault *fault)
{
    struct zn_bytes fields = {0};
    if (!encode(metadata, &fields))
        return zn_fault_io(fault, ZN_METADATA_NAME, ENOMEM);
    int rc = zn_mirror_verify(dir, &format, mirror, &fields, fault);
    zn_bytes_free(&fields);
    return rc;
}

/* ---- whether it fits ---- */

bool zn_metadata_is_newer(const struct zn_metadata *metadata, uint64_t first_new)
{
    return metadata->wal_first > first_new || metadata->wal_end > first_new;
}

const char *zn_metadata_find_loss(const struct zn_metadata *metadata,
                                  const struct zn_manifest_entry *entry, uint64_t first_new)
{
    if (!entry || entry->storage_id != metadata->storage_id)
        return "the WAL of this log is missing";
    if (entry->loss_epoch != 0 && entry->loss_epoch != metadata->wal_loss_epoch)
        return "the WAL has lost records of this log";
    if (entry->wal_first > metadata->wal_first)
        return "it is older than the WAL";
    if (zn_metadata_is_newer(metadata, first_new))
        return "the WAL is older than this subdirectory";
    return NULL;
}

int zn_metadata_refuse_replica(const struct zn_metadata *metadata, const char *replica,
                               struct zn_fault *fault)
{
    return zn_fault_refused(
        fault, "",
        "the directory belongs to the replica %s. Give %s its own data directory. A replica can be "
        "renamed only if it is the log's sole member",
        metadata->replica, replica);
}
