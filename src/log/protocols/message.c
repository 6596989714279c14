/* SPDX-License-Identifier: MIT */
#include "log/protocols/message.h"

#include <assert.h>
#include <string.h>

#include "base/le64.h"
#include "base/names.h"
#include "base/units.h"
#include "zmqnet_raft.h"

#define WORD_BYTES 8u
#define TRANSACTIONAL_BIT (UINT64_C(1) << 32) /* above the version of a program */
#define SET_WORDS (ZN_SHARDS_MAX / 64)
#define REPORT_BYTES ((23 + ZN_ANCESTORS_MAX) * WORD_BYTES + ZN_NAME_MAX)

static void put(uint8_t **at, uint64_t word)
{
    zn_le64_put(*at, word);
    *at += WORD_BYTES;
}

/* The caller has checked the length. */
static uint64_t get(struct zn_reader *in)
{
    assert(zn_reader_left(in) >= WORD_BYTES);
    uint64_t word = zn_le64_get(in->at);
    in->at += WORD_BYTES;
    return word;
}

/* ---- header ---- */

uint8_t *zn_protocol_header_encode(uint8_t *at, const struct zn_protocol_header *header)
{
    put(&at, header->name_hash);
    *at++ = (uint8_t)header->type;
    put(&at, header->group_id);
    return at;
}

bool zn_protocol_header_decode(struct zn_reader *in, struct zn_protocol_header *header)
{
    if (zn_reader_left(in) < ZN_PROTOCOL_HEADER_BYTES)
        return false;
    header->name_hash = get(in);
    header->type = *in->at++;
    header->group_id = get(in);
    return true;
}

/* ---- bundles ---- */

uint8_t *zn_protocol_bundle_put_length(uint8_t *at, size_t bytes)
{
    assert(bytes <= UINT16_MAX);
    at[0] = (uint8_t)bytes;
    at[1] = (uint8_t)(bytes >> 8);
    return at + ZN_BUNDLE_LENGTH_BYTES;
}

bool zn_protocol_bundle_take(struct zn_reader *in, struct zn_reader *message)
{
    if (zn_reader_left(in) < ZN_BUNDLE_LENGTH_BYTES)
        return false;
    size_t bytes = in->at[0] | (size_t)in->at[1] << 8;
    if (zn_reader_left(in) - ZN_BUNDLE_LENGTH_BYTES < bytes)
        return false;
    message->at = in->at + ZN_BUNDLE_LENGTH_BYTES;
    message->end = message->at + bytes;
    in->at = message->end;
    return true;
}

/* ---- body ---- */

/* Of the fields that every message of this type has. */
static size_t fixed_bytes(enum zn_protocol_message_type type)
{
    switch (type) {
    case ZN_PROTOCOL_MSG_DISCOVER: return WORD_BYTES + REPORT_BYTES;
    case ZN_PROTOCOL_MSG_DISCOVER_RESPONSE: return 3 * WORD_BYTES + REPORT_BYTES;
    case ZN_PROTOCOL_MSG_PROPOSE: return 10 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_PROPOSE_REFUSED: return 4 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_CHECKSUM: return 14 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_CHECKSUM_RESPONSE: return 13 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_QUORUM: return 1 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_QUORUM_RESPONSE: return 3 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_HEALTH_REPORT: return 3 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_QUIESCE: return 2 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_ROOM: return 2 * WORD_BYTES;
    case ZN_PROTOCOL_MSG_SHARD_REPORT:
        return (3 + ZN_SHARD_SETS * SET_WORDS) * WORD_BYTES + REPORT_BYTES;
    case ZN_PROTOCOL_MSG_HEARTBEAT:
    case ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE: return (1 + SET_WORDS) * WORD_BYTES;
    case ZN_PROTOCOL_MSG_REMOVAL:
    case ZN_PROTOCOL_MSG_REMOVAL_RESPONSE: return 4 * WORD_BYTES;
    default: return 0;
    }
}

size_t zn_protocol_message_bytes(const struct zn_protocol_message *m)
{
    size_t bytes = fixed_bytes(m->type);
    if (m->type == ZN_PROTOCOL_MSG_PROPOSE)
        bytes += m->propose.body_bytes;
    if (m->type == ZN_PROTOCOL_MSG_PROGRESS)
        bytes += m->progress.matches_n * 2 * WORD_BYTES;
    if (m->type == ZN_PROTOCOL_MSG_SHARD_REPORT)
        bytes += zn_reader_left(&m->shard_report.generations) +
                 zn_reader_left(&m->shard_report.sizes) + zn_reader_left(&m->shard_report.unlisted);
    return bytes;
}

static void put_checksum_sender(uint8_t **at, const struct zn_checksum_sender *sender)
{
    put(at, sender->chain_id);
    put(at, sender->is_diverged);
    put(at, sender->version);
    put(at, sender->cleared_index);
    put(at, sender->version_index);
    put(at, sender->has_difference);
    put(at, sender->replay);
}

static bool get_checksum_sender(struct zn_reader *in, struct zn_checksum_sender *sender)
{
    sender->chain_id = get(in);
    sender->is_diverged = get(in) != 0;
    sender->version = (uint32_t)get(in);
    sender->cleared_index = get(in);
    sender->version_index = get(in);
    sender->has_difference = get(in) != 0;
    uint64_t replay = get(in);
    sender->replay = (enum zn_replay_verdict)replay;
    return replay <= ZN_REPLAY_CORRECTING;
}

static void put_program(uint8_t **at, const struct zn_program *program)
{
    put(at, program->version + (program->is_transactional ? TRANSACTIONAL_BIT : 0));
    memset(*at, 0, ZN_NAME_MAX);
    memcpy(*at, program->name, strlen(program->name));
    *at += ZN_NAME_MAX;
}

static bool get_program(struct zn_reader *in, struct zn_program *program)
{
    uint64_t version = get(in);
    const char *name = (const char *)in->at;
    in->at += ZN_NAME_MAX;
    program->version = (uint32_t)version;
    program->is_transactional = (version & TRANSACTIONAL_BIT) != 0;
    return zn_name_copy(program->name, name, strnlen(name, ZN_NAME_MAX)) &&
           version < 2 * TRANSACTIONAL_BIT;
}

static void put_set(uint8_t **at, const struct zn_bitmap *set)
{
    for (int w = 0; w < SET_WORDS; w++)
        put(at, set->words[w]);
}

static struct zn_bitmap get_set(struct zn_reader *in)
{
    struct zn_bitmap set = {0};
    for (int w = 0; w < SET_WORDS; w++)
        set.words[w] = get(in);
    return set;
}

static void put_report(uint8_t **at, const struct zn_bootstrap_report *report)
{
    put(at, report->identity.log_id);
    for (int i = 0; i < ZN_ANCESTORS_MAX; i++)
        put(at, report->identity.ancestors.ids[i]);
    put(at, report->identity.generation);
    put(at, report->backup_id);
    put(at, report->vote.coordinator);
    put(at, report->vote.attempt);
    put(at, report->log_exists);
    put(at, report->has_run);
    put(at, report->standing.has_leader);
    put(at, report->standing.is_stray);
    put(at, report->standing.sees_unrelated);
    put(at, report->standing.sees_conflict);
    put(at, report->standing.is_held);
    put(at, report->standing.is_removed);
    put(at, report->storage_id);
    put(at, report->peers_hash);
    put(at, report->consents ? 1u + report->stance : 0); /* to 0.5.0, all but 0 is consent */
    put(at, report->is_rival);
    put(at, report->restores_as_copy);
    put(at, report->asked_attempt);
    put(at, report->asked_storage_id);
    put(at, report->asked_version);
    put(at, report->aborted_attempt);
    put_program(at, &report->program);
}

static bool get_report(struct zn_reader *in, struct zn_bootstrap_report *report)
{
    report->identity.log_id = get(in);
    for (int i = 0; i < ZN_ANCESTORS_MAX; i++)
        report->identity.ancestors.ids[i] = get(in);
    report->identity.generation = get(in);
    report->backup_id = get(in);
    report->vote.coordinator = get(in);
    report->vote.attempt = get(in);
    report->log_exists = get(in) != 0;
    report->has_run = get(in) != 0;
    report->standing.has_leader = get(in) != 0;
    report->standing.is_stray = get(in) != 0;
    report->standing.sees_unrelated = get(in) != 0;
    report->standing.sees_conflict = get(in) != 0;
    report->standing.is_held = get(in) != 0;
    report->standing.is_removed = get(in) != 0;
    report->storage_id = get(in);
    report->peers_hash = get(in);
    uint64_t consent = get(in);
    report->consents = consent != 0;
    report->stance = consent != 0 ? ZN_STANCE_OBJECTS : ZN_STANCE_WILLING;
    if (consent != 0 && consent - 1 <= ZN_STANCE_REQUESTED)
        report->stance = (enum zn_stance)(consent - 1);
    report->is_rival = get(in) != 0;
    report->restores_as_copy = get(in) != 0;
    report->asked_attempt = get(in);
    report->asked_storage_id = get(in);
    report->asked_version = (uint32_t)get(in);
    report->aborted_attempt = get(in);
    /* The generation must have room to grow. */
    return get_program(in, &report->program) && report->identity.generation <= ZN_GENERATION_MAX;
}

static void put_bytes(uint8_t **at, const struct zn_reader *bytes)
{
    size_t n = zn_reader_left(bytes);
    if (n > 0)
        memcpy(*at, bytes->at, n);
    *at += n;
}

static void put_shard_report(uint8_t **at, const struct zn_shard_report *report)
{
    put(at, report->shards_n);
    put_report(at, &report->bootstrap);
    for (int i = 0; i < ZN_SHARD_SETS; i++)
        put_set(at, &report->sets[i]);
    put(at, report->generations_hash);
    put(at, zn_reader_left(&report->generations) / WORD_BYTES);
    put_bytes(at, &report->generations);
    put_bytes(at, &report->sizes);
    put_bytes(at, &report->unlisted);
}

static bool get_shard_report(struct zn_reader *in, struct zn_shard_report *report)
{
    report->shards_n = get(in);
    if (!get_report(in, &report->bootstrap) || report->bootstrap.program.version == 0)
        return false;
    if (report->shards_n == 0 || report->shards_n > ZN_SHARDS_MAX)
        return false;
    for (int i = 0; i < ZN_SHARD_SETS; i++) {
        report->sets[i] = get_set(in);
        if (zn_bitmap_next(&report->sets[i], (int)report->shards_n) >= 0)
            return false;
    }
    report->generations_hash = get(in);
    uint64_t generations_n = get(in);
    if ((generations_n != 0 && generations_n != report->shards_n) ||
        zn_reader_left(in) < generations_n * WORD_BYTES)
        return false;
    report->generations.at = in->at;
    for (uint64_t i = 0; i < generations_n; i++)
        if (get(in) > ZN_GENERATION_MAX)
            return false;
    report->generations.end = in->at;
    size_t sizes_bytes = zn_bitmap_count(&report->sets[ZN_SHARDS_LED]) * (size_t)WORD_BYTES;
    if (zn_reader_left(in) < sizes_bytes)
        return false;
    report->sizes = (struct zn_reader){in->at, in->at + sizes_bytes};
    in->at += sizes_bytes;
    report->unlisted = *in;
    return true;
}

void zn_protocol_message_encode(uint8_t *at, const struct zn_protocol_message *m)
{
    assert(m->type != ZN_PROTOCOL_MSG_RAFT);
    const uint8_t *end = at + zn_protocol_message_bytes(m);
    switch (m->type) {
    case ZN_PROTOCOL_MSG_DISCOVER:
        put(&at, m->discover.member_id);
        put_report(&at, &m->discover.report);
        break;
    case ZN_PROTOCOL_MSG_DISCOVER_RESPONSE:
        put(&at, m->discover_response.asker_id);
        put(&at, m->discover_response.backup_index);
        put(&at, m->discover_response.join);
        put_report(&at, &m->discover_response.report);
        break;
    case ZN_PROTOCOL_MSG_PROPOSE:
        put(&at, m->propose.term);
        put(&at, m->propose.id.origin);
        put(&at, m->propose.id.seq);
        put(&at, m->propose.since);
        put(&at, m->propose.budget_us);
        put(&at, m->propose.caller.owner);
        put(&at, m->propose.caller.key);
        put(&at, m->propose.confirmed.first);
        put(&at, m->propose.confirmed.last);
        put(&at, m->propose.authority);
        memcpy(at, m->propose.body, m->propose.body_bytes);
        at += m->propose.body_bytes;
        break;
    case ZN_PROTOCOL_MSG_PROPOSE_REFUSED:
        put(&at, m->propose_refused.id.origin);
        put(&at, m->propose_refused.id.seq);
        put(&at, m->propose_refused.cause);
        put(&at, m->propose_refused.tries_n);
        break;
    case ZN_PROTOCOL_MSG_PROGRESS:
        for (size_t i = 0; i < m->progress.matches_n; i++) {
            put(&at, m->progress.matches[i].member_id);
            put(&at, m->progress.matches[i].match_index);
        }
        break;
    case ZN_PROTOCOL_MSG_CHECKSUM:
        put_checksum_sender(&at, &m->checksum.sender);
        put(&at, m->checksum.index);
        put(&at, m->checksum.question.member_id);
        put(&at, m->checksum.question.first_index);
        put(&at, m->checksum.question.last_index);
        put(&at, m->checksum.question.own_sum);
        put(&at, m->checksum.question.their_sum);
        put(&at, m->checksum.question.codes_only);
        break;
    case ZN_PROTOCOL_MSG_CHECKSUM_RESPONSE:
        put_checksum_sender(&at, &m->checksum_response.sender);
        put(&at, m->checksum_response.first_index);
        put(&at, m->checksum_response.index);
        put(&at, m->checksum_response.sum);
        put(&at, m->checksum_response.checksum_report.first_index);
        put(&at, m->checksum_response.checksum_report.last_index);
        put(&at, m->checksum_response.checksum_report.sum);
        break;
    case ZN_PROTOCOL_MSG_QUORUM: put(&at, m->quorum.sent_us); break;
    case ZN_PROTOCOL_MSG_QUORUM_RESPONSE:
        put(&at, m->quorum_response.sent_us);
        put(&at, m->quorum_response.has_majority);
        put(&at, m->quorum_response.has_copies);
        break;
    case ZN_PROTOCOL_MSG_HEALTH_REPORT:
        put(&at, m->health_report.is_impaired);
        put(&at, m->health_report.backlog_us);
        put(&at, (uint32_t)m->health_report.preference);
        break;
    case ZN_PROTOCOL_MSG_QUIESCE:
        put(&at, m->quiesce.term);
        put(&at, m->quiesce.last_index);
        break;
    case ZN_PROTOCOL_MSG_ROOM:
        put(&at, m->room.bytes);
        put(&at, m->room.is_short);
        break;
    case ZN_PROTOCOL_MSG_SHARD_REPORT: put_shard_report(&at, &m->shard_report); break;
    case ZN_PROTOCOL_MSG_HEARTBEAT:
        put(&at, m->heartbeat.unix_us);
        put_set(&at, &m->heartbeat.shards);
        break;
    case ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE:
        put(&at, m->heartbeat_response.unix_us);
        put_set(&at, &m->heartbeat_response.refused);
        break;
    case ZN_PROTOCOL_MSG_REMOVAL:
    case ZN_PROTOCOL_MSG_REMOVAL_RESPONSE:
        put(&at, m->removal.shard);
        put(&at, m->removal.group_id);
        put(&at, m->removal.term);
        put(&at, m->removal.last_index);
        break;
    case ZN_PROTOCOL_MSG_BUNDLE:
    case ZN_PROTOCOL_MSG_RAFT:
    case ZN_PROTOCOL_MSG_SNAPSHOTTING:
    case ZN_PROTOCOL_MSG_REMOVED: break;
    }
    assert(at == end);
}

static bool decode_discover_response(struct zn_reader *in, struct zn_discover_response *response)
{
    response->asker_id = get(in);
    response->backup_index = get(in);
    uint64_t join = get(in);
    if (!get_report(in, &response->report) || join > ZN_JOIN_AS_INITIAL_MEMBER)
        return false;
    response->join = (enum zn_join)join;
    return true;
}

static bool decode_propose(struct zn_reader *in, struct zn_propose *propose)
{
    propose->term = get(in);
    propose->id.origin = get(in);
    propose->id.seq = get(in);
    propose->since = get(in);
    propose->budget_us = get(in);
    propose->caller.owner = get(in);
    propose->caller.key = get(in);
    propose->confirmed.first = get(in);
    propose->confirmed.last = get(in);
    uint64_t authority = get(in);
    if (authority > ZMQNET_AUTHORITY_TIMER)
        return false;
    propose->authority = (enum zmqnet_authority)authority;
    if (propose->since == 0 || propose->budget_us > ZMQNET_TIMEOUT_MAX_MS * ZN_MS)
        return false;
    /* An origin of 0 would make it a configuration, which only a leader may propose. */
    if (propose->id.origin == 0 || zn_reader_left(in) > ZMQNET_ENTRY_MAX)
        return false;
    propose->body = in->at;
    propose->body_bytes = (uint32_t)zn_reader_left(in);
    return true;
}

static bool decode_propose_refused(struct zn_reader *in, struct zn_propose_refused *refusal)
{
    refusal->id.origin = get(in);
    refusal->id.seq = get(in);
    uint64_t cause = get(in);
    refusal->tries_n = get(in);
    if (cause > ZN_REFUSAL_NO_SPACE)
        return false;
    refusal->cause = (enum zn_propose_refusal)cause;
    return true;
}

static bool decode_checksum(struct zn_reader *in, struct zn_checksum_request *request)
{
    if (!get_checksum_sender(in, &request->sender))
        return false;
    request->index = get(in);
    request->question.member_id = get(in);
    request->question.first_index = get(in);
    request->question.last_index = get(in);
    request->question.own_sum = get(in);
    request->question.their_sum = get(in);
    request->question.codes_only = get(in);
    return request->question.member_id == 0 || zn_mismatch_is_valid(&request->question);
}

static void decode_progress(struct zn_reader *in, struct zn_progress *progress,
                            struct zn_match matches[ZN_RAFT_MEMBERS_MAX])
{
    size_t n = 0;
    for (; n < ZN_RAFT_MEMBERS_MAX && zn_reader_left(in) >= 2 * WORD_BYTES; n++) {
        matches[n].member_id = get(in);
        matches[n].match_index = get(in);
    }
    *progress = (struct zn_progress){.matches = matches, .matches_n = n};
}

bool zn_protocol_message_decode(struct zn_reader in, enum zn_protocol_message_type type,
                                struct zn_protocol_message *m,
                                struct zn_match matches[ZN_RAFT_MEMBERS_MAX])
{
    if (zn_reader_left(&in) < fixed_bytes(type))
        return false;
    m->type = type;
    switch (type) {
    case ZN_PROTOCOL_MSG_DISCOVER:
        m->discover.member_id = get(&in);
        return get_report(&in, &m->discover.report);
    case ZN_PROTOCOL_MSG_DISCOVER_RESPONSE:
        return decode_discover_response(&in, &m->discover_response);
    case ZN_PROTOCOL_MSG_PROPOSE: return decode_propose(&in, &m->propose);
    case ZN_PROTOCOL_MSG_PROPOSE_REFUSED: return decode_propose_refused(&in, &m->propose_refused);
    case ZN_PROTOCOL_MSG_PROGRESS: decode_progress(&in, &m->progress, matches); return true;
    case ZN_PROTOCOL_MSG_CHECKSUM: return decode_checksum(&in, &m->checksum);
    case ZN_PROTOCOL_MSG_CHECKSUM_RESPONSE:
        if (!get_checksum_sender(&in, &m->checksum_response.sender))
            return false;
        m->checksum_response.first_index = get(&in);
        m->checksum_response.index = get(&in);
        m->checksum_response.sum = get(&in);
        m->checksum_response.checksum_report.first_index = get(&in);
        m->checksum_response.checksum_report.last_index = get(&in);
        m->checksum_response.checksum_report.sum = get(&in);
        return true;
    case ZN_PROTOCOL_MSG_QUORUM: m->quorum.sent_us = get(&in); return true;
    case ZN_PROTOCOL_MSG_QUORUM_RESPONSE:
        m->quorum_response.sent_us = get(&in);
        m->quorum_response.has_majority = get(&in) != 0;
        m->quorum_response.has_copies = get(&in) != 0;
        return true;
    case ZN_PROTOCOL_MSG_ROOM:
        m->room.bytes = get(&in);
        m->room.is_short = get(&in) != 0;
        return true;
    case ZN_PROTOCOL_MSG_HEALTH_REPORT:
        m->health_report.is_impaired = get(&in) != 0;
        m->health_report.backlog_us = get(&in);
        m->health_report.preference = (int32_t)(uint32_t)get(&in);
        return true;
    case ZN_PROTOCOL_MSG_QUIESCE:
        m->quiesce.term = get(&in);
        m->quiesce.last_index = get(&in);
        return true;
    case ZN_PROTOCOL_MSG_SHARD_REPORT: return get_shard_report(&in, &m->shard_report);
    case ZN_PROTOCOL_MSG_HEARTBEAT:
        m->heartbeat.unix_us = get(&in);
        m->heartbeat.shards = get_set(&in);
        return true;
    case ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE:
        m->heartbeat_response.unix_us = get(&in);
        m->heartbeat_response.refused = get_set(&in);
        return true;
    case ZN_PROTOCOL_MSG_REMOVAL:
    case ZN_PROTOCOL_MSG_REMOVAL_RESPONSE:
        m->removal.shard = get(&in);
        m->removal.group_id = get(&in);
        m->removal.term = get(&in);
        m->removal.last_index = get(&in);
        return m->removal.shard < ZN_SHARDS_MAX;
    case ZN_PROTOCOL_MSG_SNAPSHOTTING:
    case ZN_PROTOCOL_MSG_REMOVED: return true;
    case ZN_PROTOCOL_MSG_BUNDLE:
    case ZN_PROTOCOL_MSG_RAFT: return false;
    }
    return false;
}
