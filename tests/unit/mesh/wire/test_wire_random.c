/* SPDX-License-Identifier: MIT */
/*
 * Our codec beside another one: protobuf-c, with code generated from proto/zmqnet.proto. Messages
 * at random: both write the same bytes. Bytes at random, from good ones to noise: both take them or
 * both refuse them, for a reason that is worked out here from what protobuf-c read, and every
 * field has the same value.
 *
 * All comes from one fixed seed, and what came of it is counted, so that no error and no list goes
 * unseen.
 */
#include "unit.h"

#include <stdalign.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "base/parse.h"
#include "base/rand.h"
#include "mesh/wire/codec.h"
#include "mesh/wire/limits.h"
#include "zmqnet.pb-c.h"

#define SEED 20240301u
#define BODY_MAX 5000u
#define ROUNDS 6000
#define FRAME_MAX (2u << 20)
#define FUNCTIONS_MAX (ZN_STATUS_FUNCTIONS_MAX / ZN_RAFT_LOGS_MAX) /* of one log */

typedef Zmqnet__Wire__Body Body;

static struct zn_rand rnd;

static size_t below(size_t n) { return (size_t)zn_rand_below(&rnd, n); }
static bool one_in(size_t n) { return below(n) == 0; }

/* ---- protobuf-c's memory ---- */

/* It keeps no length of a string, and without one a NUL inside could not be seen. */
struct piece {
    alignas(max_align_t) size_t bytes;
    alignas(max_align_t) uint8_t data[];
};

static void *piece_alloc(void *arg, size_t bytes)
{
    (void)arg;
    struct piece *p = malloc(sizeof *p + bytes);
    assert_non_null(p);
    p->bytes = bytes;
    return p->data;
}

static void piece_free(void *arg, void *data)
{
    (void)arg;
    if (data)
        free((uint8_t *)data - offsetof(struct piece, data));
}

static ProtobufCAllocator pieces = {piece_alloc, piece_free, NULL};

static size_t text_bytes(const char *s)
{
    if (s == protobuf_c_empty_string)
        return 0;
    return ((const struct piece *)(const void *)(s - offsetof(struct piece, data)))->bytes - 1;
}

/* ---- what is wrong with a message that protobuf-c could read ---- */

/* It takes a field 0 if the tag is in a longer form. There is no such field. */
static bool has_field_0(const ProtobufCMessage *m)
{
    for (unsigned i = 0; i < m->n_unknown_fields; i++)
        if (m->unknown_fields[i].tag == 0)
            return true;
    for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
        if (f->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        const void *at = (const char *)m + f->offset;
        size_t n = *(ProtobufCMessage *const *)at != NULL;
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            n = *(const size_t *)(const void *)((const char *)m + f->quantifier_offset);
            at = *(const void *const *)at;
        }
        for (size_t k = 0; k < n; k++)
            if (has_field_0(((ProtobufCMessage *const *)at)[k]))
                return true;
    }
    return false;
}

/* Of a string or bytes that occur twice, protobuf-c shows only the last; we check each. Without its
 * fields, a descriptor makes protobuf-c list all occurrences as unknown. */
static bool hides_a_value(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t n)
{
    ProtobufCMessageDescriptor bare = *type;
    bare.fields = NULL;
    bare.n_fields = 0;
    bare.n_field_ranges = 0;
    ProtobufCMessage *m = protobuf_c_message_unpack(&bare, NULL, n, bytes);
    assert_non_null(m);
    bool hides = false;
    for (unsigned i = 0; i < m->n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *value = &m->unknown_fields[i];
        const ProtobufCFieldDescriptor *f =
            protobuf_c_message_descriptor_get_field(type, value->tag);
        if (!f || value->wire_type != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
            continue;
        for (unsigned k = 0; k < i && f->label != PROTOBUF_C_LABEL_REPEATED; k++)
            hides |= m->unknown_fields[k].tag == value->tag;
        size_t prefix = 1;
        while (value->data[prefix - 1] & 0x80)
            prefix++;
        if (f->type == PROTOBUF_C_TYPE_MESSAGE)
            hides |= hides_a_value(f->descriptor, value->data + prefix, value->len - prefix);
    }
    protobuf_c_message_free_unpacked(m, NULL);
    return hides;
}

static uint64_t faults; /* a bit for each reason to refuse the message */

static void want(bool ok, enum zn_refusal reason)
{
    if (!ok)
        faults |= 1ull << reason;
}

static void want_text(const char *s, size_t max)
{
    size_t n = text_bytes(s);
    want(n <= max, ZN_REFUSED_over_limit);
    want(!memchr(s, 0, n) && zn_utf8_valid(s, n), ZN_REFUSED_bad_protobuf);
}

static void want_status(const Zmqnet__Wire__StatusView *v)
{
    size_t functions_n = 0;
    want_text(v->name, ZN_NAME_MAX);
    want_text(v->unlisted, ZN_NAME_LIST_MAX);
    want_text(v->cluster_problem, ZN_SHARDS_MAX);
    want(v->n_peers <= ZN_REPLICAS_MAX && v->n_counters <= ZN_STATUS_COUNTERS_MAX,
         ZN_REFUSED_over_limit);
    want(v->n_heard <= ZN_REPLICAS_MAX, ZN_REFUSED_over_limit);
    want(v->n_logs <= ZN_RAFT_LOGS_MAX, ZN_REFUSED_over_limit);
    for (size_t i = 0; i < v->n_logs; i++) {
        want(v->logs[i]->n_members <= ZN_RAFT_MEMBERS_MAX, ZN_REFUSED_over_limit);
        for (size_t k = 0; k < v->logs[i]->n_members; k++)
            want_text(v->logs[i]->members[k]->name, ZN_NAME_MAX);
        want_text(v->logs[i]->name, ZN_NAME_MAX);
        want_text(v->logs[i]->leader, ZN_NAME_MAX);
        want_text(v->logs[i]->changing, ZN_NAME_MAX);
        want_text(v->logs[i]->absent, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->program, ZN_NAME_MAX);
        want_text(v->logs[i]->outdated, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->stuck, ZN_NAME_MAX);
        want_text(v->logs[i]->lagging, ZN_NAME_MAX);
        want_text(v->logs[i]->leaderless, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->degraded, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->impaired, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->shard_map, ZN_SHARDS_MAX);
        want_text(v->logs[i]->diverged_shard, ZN_NAME_MAX);
        want_text(v->logs[i]->stopped_shard, ZN_NAME_MAX);
        want_text(v->logs[i]->stuck_shard, ZN_NAME_MAX);
        want_text(v->logs[i]->unsaved_shard, ZN_NAME_MAX);
        want_text(v->logs[i]->problem, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->without_room, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->unrelated, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->blocker, ZN_SHARDS_MAX);
        want_text(v->logs[i]->backup_error, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->standing, ZN_NAME_MAX);
        want_text(v->logs[i]->standing_reason, ZN_SHARDS_MAX);
        want_text(v->logs[i]->crash_suspect, ZN_NAME_LIST_MAX);
        want_text(v->logs[i]->migration_phase, ZN_NAME_MAX);
        functions_n += v->logs[i]->n_functions;
        for (size_t k = 0; k < v->logs[i]->n_functions; k++) {
            want_text(v->logs[i]->functions[k]->kind, ZN_NAME_MAX);
            want_text(v->logs[i]->functions[k]->name, ZN_NAME_LIST_MAX);
        }
    }
    want(functions_n <= ZN_STATUS_FUNCTIONS_MAX, ZN_REFUSED_over_limit);
    for (size_t i = 0; i < v->n_peers; i++) {
        want_text(v->peers[i]->name, ZN_NAME_MAX);
        want_text(v->peers[i]->endpoint, ZN_ENDPOINT_MAX);
    }
    for (size_t i = 0; i < v->n_counters; i++)
        want_text(v->counters[i]->name, ZN_NAME_MAX);
    for (size_t i = 0; i < v->n_heard; i++) {
        want_text(v->heard[i]->name, ZN_NAME_MAX);
        want(v->heard[i]->connections.len == 2 * v->n_peers, ZN_REFUSED_over_limit);
    }
    want(v->n_steps <= ZN_STEPS_MAX, ZN_REFUSED_over_limit);
    for (size_t i = 0; i < v->n_steps; i++)
        want(v->steps[i]->peer <= v->n_peers, ZN_REFUSED_over_limit);
}

static uint64_t faults_of(const Body *b)
{
    faults = 0;
    want(!has_field_0(&b->base), ZN_REFUSED_bad_protobuf);
    want(b->type >= 0 && b->type <= 2, ZN_REFUSED_unknown_type);
    want(b->kind >= 0 && b->kind <= 11, ZN_REFUSED_unknown_kind);
    for (size_t i = 0; i < b->n_deliveries && i < ZN_REPLICAS_MAX; i++) {
        want_text(b->deliveries[i]->name, ZN_NAME_MAX);
        want(b->deliveries[i]->outcome >= 1 && b->deliveries[i]->outcome <= 5,
             ZN_REFUSED_over_limit);
        want(b->deliveries[i]->reply.len <= BODY_MAX, ZN_REFUSED_oversize);
    }
    want(b->n_deliveries <= ZN_REPLICAS_MAX, ZN_REFUSED_over_limit);
    want_text(b->sender, ZN_NAME_MAX);
    want_text(b->target, ZN_NAME_MAX);
    want(b->channel <= ZMQNET_CHANNEL_MAX, ZN_REFUSED_over_limit);
    bool is_chunk = b->kind == ZMQNET__WIRE__KIND__PART || b->body_bytes > 0;
    want(is_chunk || b->message.len <= BODY_MAX, ZN_REFUSED_oversize);
    want(b->connections.len <= 2 * ZN_REPLICAS_MAX && b->connections.len % 2 == 0,
         ZN_REFUSED_over_limit);
    if (b->status)
        want_status(b->status);
    return faults;
}

/* ---- our message as one of protobuf-c's ---- */

static struct {
    Body body;
    Zmqnet__Wire__Delivery deliveries[ZN_REPLICAS_MAX], *deliveries_at[ZN_REPLICAS_MAX];
    Zmqnet__Wire__StatusView status;
    Zmqnet__Wire__LogView logs[ZN_RAFT_LOGS_MAX], *logs_at[ZN_RAFT_LOGS_MAX];
    Zmqnet__Wire__LogMember members[ZN_RAFT_LOGS_MAX][ZN_RAFT_MEMBERS_MAX];
    Zmqnet__Wire__LogMember *members_at[ZN_RAFT_LOGS_MAX][ZN_RAFT_MEMBERS_MAX];
    Zmqnet__Wire__LogFunction functions[ZN_RAFT_LOGS_MAX][FUNCTIONS_MAX];
    Zmqnet__Wire__LogFunction *functions_at[ZN_RAFT_LOGS_MAX][FUNCTIONS_MAX];
    Zmqnet__Wire__StatusPeer peers[ZN_REPLICAS_MAX], *peers_at[ZN_REPLICAS_MAX];
    Zmqnet__Wire__Counter counters[ZN_STATUS_COUNTERS_MAX], *counters_at[ZN_STATUS_COUNTERS_MAX];
    Zmqnet__Wire__Heard heard[ZN_REPLICAS_MAX], *heard_at[ZN_REPLICAS_MAX];
    Zmqnet__Wire__Step steps[ZN_STEPS_MAX], *steps_at[ZN_STEPS_MAX];
} theirs;

static char *text(const char *s) { return (char *)s; }

static ProtobufCBinaryData data(const struct zn_blob *b)
{
    return (ProtobufCBinaryData){zn_blob_bytes(b), (uint8_t *)zn_blob_data(b)};
}

static ProtobufCBinaryData pairs(const struct zmqnet_connection *connections, size_t n)
{
    return (ProtobufCBinaryData){2 * n, (uint8_t *)(uintptr_t)connections};
}

static void fill_delivery(Zmqnet__Wire__Delivery *to, const struct zmqnet_delivery *r)
{
    zmqnet__wire__delivery__init(to);
    to->name = text(r->name);
    to->outcome = (Zmqnet__Wire__Outcome)r->outcome;
    to->rtt_us = r->rtt_us;
    to->code = r->code;
    to->cause = (Zmqnet__Wire__Delivery__Cause)r->cause;
    to->reply = (ProtobufCBinaryData){r->reply_bytes, (uint8_t *)(uintptr_t)r->reply};
}

static void fill_peer(Zmqnet__Wire__StatusPeer *to, const struct zmqnet_peer_status *s)
{
    zmqnet__wire__status_peer__init(to);
    to->name = text(s->name);
    to->endpoint = text(s->endpoint);
    to->state = s->state;
    to->since_us = s->since_us;
    to->cause = (Zmqnet__Wire__Delivery__Cause)s->cause;
    to->rtt_us = s->rtt_us;
    to->queue_messages = s->queue_messages;
    to->queue_bytes = s->queue_bytes;
    to->inflight = s->inflight;
    to->sent = s->sent;
    to->acked = s->acked;
    to->refused = s->refused;
    to->unknown = s->unknown;
    to->never_sent = s->never_sent;
    to->retries = s->retries;
    to->late = s->late;
    to->config_differs = s->config_differs;
    to->without_key = s->without_key;
}

static void fill_member(Zmqnet__Wire__LogMember *to, const struct zmqnet_raft_member *s)
{
    zmqnet__wire__log_member__init(to);
    to->name = text(s->name);
    to->role = s->role;
    to->match_index = s->match_index;
    to->catch_up_percent = s->catch_up_percent;
    to->catch_up_eta_s = s->catch_up_eta_s;
    to->clock_skew_s = s->clock_skew_s;
}

static void fill_function(Zmqnet__Wire__LogFunction *to, const struct zmqnet_function_status *s)
{
    zmqnet__wire__log_function__init(to);
    to->kind = text(s->kind);
    to->name = text(s->name);
    to->calls = s->calls;
    to->refusals = s->refusals;
    to->failures = s->failures;
    to->duration_us = s->duration_us;
    to->pending = s->pending;
    to->due = s->due;
    to->running = s->running;
    to->failing = s->failing;
    to->waiting = s->waiting;
    to->suspended = s->suspended;
    to->late_us = s->late_us;
    to->overdue = s->overdue;
}

static void fill_log(Zmqnet__Wire__LogView *to, const struct zmqnet_raft_status *s)
{
    zmqnet__wire__log_view__init(to);
    to->n_members = s->members_n;
    to->members = theirs.members_at[to - theirs.logs];
    for (size_t i = 0; i < s->members_n; i++)
        fill_member(to->members[i] = &theirs.members[to - theirs.logs][i], &s->members[i]);
    to->leader = text(s->leader);
    to->term = s->term;
    to->last_index = s->last_index;
    to->commit_index = s->commit_index;
    to->applied_index = s->applied_index;
    to->disk_bytes = s->disk_bytes;
    to->sync_p99_us = s->sync_p99_us;
    to->ready = s->ready;
    to->recovering = s->recovering;
    to->change = s->change;
    to->diverged_index = s->diverged_index;
    to->witness_index = s->witness_index;
    to->disk_error = s->disk_error;
    to->changing = text(s->changing);
    to->absent = text(s->absent);
    to->diverged = s->diverged;
    to->program = text(s->program);
    to->version = s->version;
    to->announced_version = s->announced_version;
    to->outdated = text(s->outdated);
    to->stopped_index = s->stopped_index;
    to->stuck = text(s->stuck);
    to->stuck_s = s->stuck_s;
    to->lagging = text(s->lagging);
    to->throttled = s->throttled;
    to->one_disk = s->one_disk;
    to->yielded = s->yielded;
    to->records = s->records;
    to->records_bytes = s->records_bytes;
    to->records_bytes_max = s->records_bytes_max;
    to->problem = text(s->problem);
    to->short_of_space = s->short_of_space;
    to->shards_awaiting_space = s->shards.awaiting_space_n;
    to->without_room = text(s->shards.without_room);
    to->unrelated = text(s->unrelated);
    to->conflict = s->conflict;
    to->awaits_set_up = s->awaits_set_up;
    to->can = s->can;
    to->condition = s->condition;
    to->condition_s = s->condition_s;
    to->problem_code = s->problem_code;
    to->waiting_s = s->waiting_s;
    to->blocker = text(s->blocker);
    to->backup_index = s->backup_index;
    to->backup_overdue = s->backup_overdue;
    to->backup_error = text(s->backup_error);
    to->executing_s = s->executing_s;
    to->uses_core = s->uses_core;
    to->paused = s->paused;
    to->standing = text(s->standing);
    to->standing_reason = text(s->standing_reason);
    to->data_version = s->data_version;
    to->release_version = s->release_version;
    to->migration_phase = text(s->migration_phase);
    to->migration = s->migration;
    to->migration_rows = s->migration_rows;
    to->migration_retry_us = s->migration_retry_us;
    to->keys_bytes = s->keys_bytes;
    to->key_lifetime_us = s->key_lifetime_us;
    to->fitting_key_lifetime_us = s->fitting_key_lifetime_us;
    to->crash_suspect = text(s->crash_suspect);
    to->n_functions = s->functions_n;
    to->functions = theirs.functions_at[to - theirs.logs];
    for (size_t i = 0; i < s->functions_n; i++)
        fill_function(to->functions[i] = &theirs.functions[to - theirs.logs][i], &s->functions[i]);
    to->snapshot_failures = s->snapshot_failures;
    to->snapshot_error = s->snapshot_error;
    to->snapshot_signal = s->snapshot_signal;
    to->snapshot_index = s->snapshot_index;
    to->held_queries = s->held_queries;
    to->time_ahead_s = s->time_ahead_s;
    to->replay_diverged_to = s->replay_diverged_to;
    to->shards = s->shards.count;
    to->shards_held = s->shards.held_n;
    to->shards_led = s->shards.led_n;
    to->shards_moving = s->shards.moving_n;
    to->shards_leaderless = s->shards.leaderless_n;
    to->shards_degraded = s->shards.degraded_n;
    to->shards_impaired = s->shards.impaired_n;
    to->leaderless = text(s->shards.leaderless);
    to->degraded = text(s->shards.degraded);
    to->impaired = text(s->shards.impaired);
    to->shards_unavailable = s->shards.unavailable_n;
    to->shards_working = s->shards.working_n;
    to->shards_diverged = s->shards.diverged_n;
    to->shards_stopped = s->shards.stopped_n;
    to->shards_stuck = s->shards.stuck_n;
    to->shards_unsaved = s->shards.unsaved_n;
    to->shard_map = text(s->shards.map);
    to->diverged_shard = text(s->shards.worst_diverged);
    to->stopped_shard = text(s->shards.worst_stopped);
    to->stuck_shard = text(s->shards.worst_stuck);
    to->unsaved_shard = text(s->shards.worst_unsaved);
    to->name = text(s->name);
}

static void fill_step(Zmqnet__Wire__Step *to, const struct zmqnet_step *s)
{
    zmqnet__wire__step__init(to);
    to->kind = s->kind;
    to->peer = (uint32_t)(s->peer + 1);
    to->age_us = s->age_us;
    to->took_us = s->took_us;
    to->outcome = (Zmqnet__Wire__Outcome)s->outcome;
    to->cause = (Zmqnet__Wire__Delivery__Cause)s->cause;
    to->code = s->code;
}

static Zmqnet__Wire__StatusView *fill_status(const zmqnet_status *s)
{
    Zmqnet__Wire__StatusView *to = &theirs.status;
    zmqnet__wire__status_view__init(to);
    to->name = text(s->name);
    to->incarnation = s->incarnation;
    to->uptime_us = s->uptime_us;
    to->peers_hash = s->peers_hash;
    to->keys_hash = s->keys_hash;
    to->unlisted = text(s->unlisted);
    to->cluster_problem_code = s->cluster_problem_code;
    to->cluster_condition = s->cluster_condition;
    to->cluster_condition_s = s->cluster_condition_s;
    to->cluster_problem = text(s->cluster_problem);
    to->n_peers = s->peers_n;
    to->peers = theirs.peers_at;
    for (size_t i = 0; i < s->peers_n; i++)
        fill_peer(to->peers[i] = &theirs.peers[i], &s->peers[i]);
    to->n_counters = s->counters_n;
    to->counters = theirs.counters_at;
    for (size_t i = 0; i < s->counters_n; i++) {
        Zmqnet__Wire__Counter *c = to->counters[i] = &theirs.counters[i];
        zmqnet__wire__counter__init(c);
        c->name = text(s->counters[i].name);
        c->value = s->counters[i].value;
    }
    to->n_heard = s->heard_n;
    to->heard = theirs.heard_at;
    for (size_t i = 0; i < s->heard_n; i++) {
        Zmqnet__Wire__Heard *h = to->heard[i] = &theirs.heard[i];
        zmqnet__wire__heard__init(h);
        h->name = text(s->heard[i].name);
        h->age_us = s->heard[i].age_us;
        h->connections = pairs(s->heard[i].connections, s->peers_n);
    }
    to->n_steps = s->steps_n;
    to->steps = theirs.steps_at;
    for (size_t i = 0; i < s->steps_n; i++)
        fill_step(to->steps[i] = &theirs.steps[i], &s->steps[i]);
    to->steps_age_us = s->steps_age_us;
    to->n_logs = s->logs_n;
    to->logs = theirs.logs_at;
    for (size_t i = 0; i < s->logs_n; i++)
        fill_log(to->logs[i] = &theirs.logs[i], &s->logs[i]);
    return to;
}

static const Body *fill_body(const struct zn_msg *msg)
{
    Body *to = &theirs.body;
    zmqnet__wire__body__init(to);
    to->type = (Zmqnet__Wire__Type)msg->type;
    to->sender = text(msg->sender);
    to->message = data(msg->body);
    to->kind = (Zmqnet__Wire__Kind)msg->kind;
    to->origin = msg->id.origin;
    to->seq = msg->id.seq;
    to->to_incarnation = msg->to_incarnation;
    to->budget_ms = msg->budget_ms;
    to->quorum = msg->quorum;
    to->low_watermark = msg->low_watermark;
    to->idempotent = msg->idempotent;
    to->code = msg->code;
    to->n_deliveries = msg->deliveries_n;
    to->deliveries = theirs.deliveries_at;
    for (size_t i = 0; i < msg->deliveries_n; i++)
        fill_delivery(to->deliveries[i] = &theirs.deliveries[i], &msg->deliveries[i]);
    to->target = text(msg->target);
    to->incarnation = msg->incarnation;
    to->version = msg->version;
    to->peers_hash = msg->peers_hash;
    to->secret = msg->secret;
    to->secret_heard = msg->secret_heard;
    to->need = msg->need;
    to->have = msg->have;
    to->status = msg->status ? fill_status(msg->status) : NULL;
    to->connections = pairs(msg->connections, msg->connections_n);
    to->names_hash = msg->names_hash;
    to->attempts = msg->attempts;
    to->channel = msg->channel;
    to->body_bytes = msg->body_bytes;
    to->mesh_hash = msg->mesh_hash;
    to->reload = msg->reload;
    to->abilities = msg->abilities;
    to->closing = msg->closing;
    to->owner = msg->owner;
    to->key = msg->key;
    to->rerun = msg->rerun;
    to->interim = msg->interim;
    return to;
}

/* ---- comparing two of protobuf-c's, by their descriptor; unknown fields are not looked at ---- */

static void same_message(const ProtobufCMessage *a, const ProtobufCMessage *b);

static size_t same_value(ProtobufCType type, const void *a, const void *b)
{
    switch (type) {
    case PROTOBUF_C_TYPE_STRING:
        assert_string_equal(*(char *const *)a, *(char *const *)b);
        return sizeof(char *);
    case PROTOBUF_C_TYPE_BYTES: {
        const ProtobufCBinaryData *x = a, *y = b;
        assert_int_equal(x->len, y->len);
        if (x->len > 0)
            assert_memory_equal(x->data, y->data, x->len);
        return sizeof *x;
    }
    case PROTOBUF_C_TYPE_MESSAGE: {
        const ProtobufCMessage *x = *(ProtobufCMessage *const *)a;
        const ProtobufCMessage *y = *(ProtobufCMessage *const *)b;
        assert_int_equal(!x, !y);
        if (x)
            same_message(x, y);
        return sizeof x;
    }
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_FIXED64:
        assert_int_equal(*(const uint64_t *)a, *(const uint64_t *)b);
        return sizeof(uint64_t);
    default: /* 32 bits, enums and bool */
        assert_int_equal(*(const uint32_t *)a, *(const uint32_t *)b);
        return sizeof(uint32_t);
    }
}

static void same_message(const ProtobufCMessage *a, const ProtobufCMessage *b)
{
    for (unsigned i = 0; i < a->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &a->descriptor->fields[i];
        const char *x = (const char *)a + f->offset, *y = (const char *)b + f->offset;
        if (f->label != PROTOBUF_C_LABEL_REPEATED) {
            same_value(f->type, x, y);
            continue;
        }
        size_t n = *(const size_t *)(const void *)((const char *)a + f->quantifier_offset);
        assert_int_equal(n,
                         *(const size_t *)(const void *)((const char *)b + f->quantifier_offset));
        x = *(const char *const *)(const void *)x;
        y = *(const char *const *)(const void *)y;
        for (size_t at = 0; n > 0; n--)
            at += same_value(f->type, x + at, y + at);
    }
}

/* ---- both read the same ---- */

/* Its bools are numbers (tests/meson.build). */
static void make_bools(Body *b)
{
    b->idempotent = b->idempotent != 0;
    b->reload = b->reload > ZN_RELOAD_FORCED ? ZN_RELOAD_CHECKED : b->reload;
    b->closing = b->closing != 0;
    b->interim = b->interim != 0;
    for (size_t i = 0; b->status && i < b->status->n_peers; i++) {
        Zmqnet__Wire__StatusPeer *peer = b->status->peers[i];
        peer->config_differs = peer->config_differs != 0;
        peer->without_key = peer->without_key != 0;
    }
    for (size_t i = 0; b->status && i < b->status->n_logs; i++) {
        Zmqnet__Wire__LogView *log = b->status->logs[i];
        log->ready = log->ready != 0;
        log->recovering = log->recovering != 0;
        log->diverged = log->diverged != 0;
        log->throttled = log->throttled != 0;
        log->one_disk = log->one_disk != 0;
        log->yielded = log->yielded != 0;
        log->short_of_space = log->short_of_space != 0;
        log->conflict = log->conflict != 0;
        log->awaits_set_up = log->awaits_set_up != 0;
        log->backup_overdue = log->backup_overdue != 0;
        log->uses_core = log->uses_core != 0;
        log->paused = log->paused != 0;
    }
}

static size_t seen[ZN_REFUSALS_N]; /* how often, by error */

static void both_read_alike(struct zn_decoder *d, const uint8_t *bytes, size_t n)
{
    struct zn_msg msg;
    uint8_t *exact = malloc(n ? n : 1); /* so that a sanitizer sees a read behind it */
    assert_non_null(exact);
    if (n > 0)
        memcpy(exact, bytes, n);
    Body *b = zmqnet__wire__body__unpack(&pieces, n, exact);
    enum zn_refusal error = zn_wire_read(d, exact, n, &msg);
    if (n == 0)
        assert_int_equal(error, ZN_REFUSED_empty_message);
    else if (error == ZN_REFUSED_NOT)
        assert_true(b && faults_of(b) == 0);
    else if (b && !(faults_of(b) & 1ull << error))
        assert_true(hides_a_value(b->base.descriptor, exact, n));
    if (error == ZN_REFUSED_NOT) {
        make_bools(b);
        same_message(&b->base, &fill_body(&msg)->base);
    }
    zn_blob_drop(&msg.body);
    free(exact);
    seen[error]++;
    if (b)
        zmqnet__wire__body__free_unpacked(b, &pieces);
}

/* ---- messages at random ---- */

static uint64_t number(void)
{
    switch (below(5)) {
    case 0: return 0;
    case 1: return below(300);
    case 2: return (uint64_t)1 << below(64);
    case 3: return UINT64_MAX - below(3);
    default: return zn_rand_u64(&rnd);
    }
}

static struct {
    struct zmqnet_delivery deliveries[ZN_REPLICAS_MAX];
    struct zmqnet_peer_status peers[ZN_REPLICAS_MAX];
    struct zmqnet_counter counters[ZN_STATUS_COUNTERS_MAX];
    struct zmqnet_connection connections[ZN_REPLICAS_MAX];
    struct zmqnet_heard heard[ZN_REPLICAS_MAX];
    struct zmqnet_step steps[ZN_STEPS_MAX];
    struct zmqnet_raft_status logs[ZN_RAFT_LOGS_MAX];
    struct zmqnet_raft_member members[ZN_RAFT_MEMBERS_MAX];
    struct zmqnet_function_status functions[FUNCTIONS_MAX];
    zmqnet_status status;
    char texts[4 + 4 * ZN_REPLICAS_MAX + ZN_STATUS_COUNTERS_MAX + 21 * ZN_RAFT_LOGS_MAX +
               ZN_RAFT_MEMBERS_MAX + 2 * FUNCTIONS_MAX][ZN_SHARDS_MAX + 1];
    size_t texts_n;
    uint8_t replies[ZN_REPLICAS_MAX * BODY_MAX];
    size_t replies_n;
} ours;

/* Now and then at its limit, or not ASCII. */
static const char *some_text(size_t max)
{
    assert_true(ours.texts_n < sizeof ours.texts / sizeof *ours.texts);
    char *s = ours.texts[ours.texts_n++];
    size_t n = one_in(3) ? 0 : one_in(8) ? max : below(max < 30 ? max : 30);
    for (size_t i = 0; i < n; i++)
        s[i] = (char)(1 + below(0x7f));
    if (n >= 4 && one_in(4))
        memcpy(s + below(n - 3), one_in(2) ? "\xc3\xbc\xc3\xbc" : "\xf0\x9f\xa6\x94", 4);
    s[n] = '\0';
    return s;
}

static struct zn_blob *some_blob(void)
{
    struct zn_blob *b = NULL;
    if (one_in(2))
        return NULL;
    assert_int_equal(zn_blob_make(1 + (one_in(9) ? below(BODY_MAX) : below(200)), &b), 0);
    for (size_t i = 0; i < b->bytes; i++)
        b->data[i] = (uint8_t)zn_rand_u64(&rnd);
    return b;
}

/* Valid until the next message. */
static const uint8_t *some_bytes(size_t n)
{
    uint8_t *bytes = ours.replies + ours.replies_n;
    for (size_t i = 0; i < n; i++)
        bytes[i] = (uint8_t)zn_rand_u64(&rnd);
    ours.replies_n += n;
    return bytes;
}

static size_t some_length(size_t max)
{
    if (one_in(40))
        return max;
    return one_in(3) ? 0 : below(4);
}

/* Some are of a later version. */
static enum zmqnet_cause some_cause(void)
{
    return (enum zmqnet_cause)(one_in(9) ? (uint32_t)number() : below(300));
}

static struct zmqnet_delivery some_delivery(void)
{
    struct zmqnet_delivery r = {
        .name = some_text(ZN_NAME_MAX),
        .outcome = (enum zmqnet_outcome)(1 + below(5)),
        .rtt_us = (uint32_t)number(),
        .code = (int32_t)number(),
        .cause = some_cause(),
    };
    if (one_in(2))
        return r;
    r.reply_bytes = 1 + (one_in(9) ? below(BODY_MAX) : below(200));
    r.reply = some_bytes(r.reply_bytes);
    return r;
}

static struct zmqnet_peer_status some_peer(void)
{
    return (struct zmqnet_peer_status){
        .name = some_text(ZN_NAME_MAX),
        .endpoint = some_text(ZN_ENDPOINT_MAX),
        .state = (enum zmqnet_state)(1 + below(5)),
        .since_us = number(),
        .cause = some_cause(),
        .rtt_us = (uint32_t)number(),
        .queue_messages = number(),
        .queue_bytes = number(),
        .inflight = number(),
        .sent = number(),
        .acked = number(),
        .refused = number(),
        .unknown = number(),
        .never_sent = number(),
        .retries = number(),
        .late = number(),
        .config_differs = one_in(2),
        .without_key = one_in(2),
    };
}

static struct zmqnet_raft_status some_log(void)
{
    return (struct zmqnet_raft_status){
        .members_n = some_length(ZN_RAFT_MEMBERS_MAX),
        .members = ours.members, /* the logs share them */
        .name = some_text(ZN_NAME_MAX),
        .leader = some_text(ZN_NAME_MAX),
        .changing = some_text(ZN_NAME_MAX),
        .absent = some_text(ZN_NAME_LIST_MAX),
        .diverged = number() % 2,
        .program = some_text(ZN_NAME_MAX),
        .version = (uint32_t)number(),
        .announced_version = (uint32_t)number(),
        .outdated = some_text(ZN_NAME_LIST_MAX),
        .stopped_index = number(),
        .stuck = some_text(ZN_NAME_MAX),
        .stuck_s = (uint32_t)number(),
        .lagging = some_text(ZN_NAME_MAX),
        .throttled = number() % 2,
        .one_disk = number() % 2,
        .yielded = number() % 2,
        .records = number(),
        .records_bytes = number(),
        .records_bytes_max = number(),
        .problem = some_text(ZN_NAME_LIST_MAX),
        .short_of_space = number() % 2 == 0,
        .shards.awaiting_space_n = (uint32_t)number(),
        .shards.without_room = some_text(ZN_NAME_LIST_MAX),
        .unrelated = some_text(ZN_NAME_LIST_MAX),
        .conflict = number() % 2 == 0,
        .awaits_set_up = number() % 2 == 0,
        .can = (uint32_t)number(),
        .condition = number(),
        .condition_s = (uint32_t)number(),
        .problem_code = (uint32_t)number(),
        .waiting_s = (uint32_t)number(),
        .blocker = some_text(ZN_NAME_LIST_MAX),
        .backup_index = number(),
        .backup_overdue = number() % 2 == 0,
        .backup_error = some_text(ZN_NAME_LIST_MAX),
        .executing_s = (uint32_t)number(),
        .uses_core = one_in(2),
        .paused = one_in(2),
        .standing = some_text(ZN_NAME_MAX),
        .standing_reason = some_text(ZN_NAME_LIST_MAX),
        .data_version = (uint32_t)number(),
        .release_version = (uint32_t)number(),
        .migration_phase = some_text(ZN_NAME_MAX),
        .migration = (uint32_t)number(),
        .migration_rows = number(),
        .migration_retry_us = number(),
        .keys_bytes = number(),
        .key_lifetime_us = number(),
        .fitting_key_lifetime_us = number(),
        .crash_suspect = some_text(ZN_NAME_LIST_MAX),
        .functions_n = some_length(FUNCTIONS_MAX),
        .functions = ours.functions,
        .snapshot_failures = (uint32_t)number(),
        .snapshot_error = (uint32_t)number(),
        .snapshot_signal = (uint32_t)number(),
        .snapshot_index = number(),
        .held_queries = (uint32_t)number(),
        .time_ahead_s = (uint32_t)number(),
        .replay_diverged_to = number(),
        .shards.count = (uint32_t)number(),
        .shards.held_n = (uint32_t)number(),
        .shards.led_n = (uint32_t)number(),
        .shards.moving_n = (uint32_t)number(),
        .shards.leaderless_n = (uint32_t)number(),
        .shards.degraded_n = (uint32_t)number(),
        .shards.impaired_n = (uint32_t)number(),
        .shards.leaderless = some_text(ZN_NAME_LIST_MAX),
        .shards.degraded = some_text(ZN_NAME_LIST_MAX),
        .shards.impaired = some_text(ZN_NAME_LIST_MAX),
        .shards.unavailable_n = (uint32_t)number(),
        .shards.working_n = (uint32_t)number(),
        .shards.diverged_n = (uint32_t)number(),
        .shards.stopped_n = (uint32_t)number(),
        .shards.stuck_n = (uint32_t)number(),
        .shards.unsaved_n = (uint32_t)number(),
        .shards.map = some_text(ZN_SHARDS_MAX),
        .shards.worst_diverged = some_text(ZN_NAME_MAX),
        .shards.worst_stopped = some_text(ZN_NAME_MAX),
        .shards.worst_stuck = some_text(ZN_NAME_MAX),
        .shards.worst_unsaved = some_text(ZN_NAME_MAX),
        .term = number(),
        .last_index = number(),
        .commit_index = number(),
        .applied_index = number(),
        .disk_bytes = number(),
        .diverged_index = number(),
        .witness_index = number(),
        .sync_p99_us = (uint32_t)number(),
        .disk_error = (uint32_t)number(),
        .ready = one_in(2),
        .recovering = one_in(2),
        .change = (enum zmqnet_change)below(9),
    };
}

static const zmqnet_status *some_status(void)
{
    zmqnet_status *s = &ours.status;
    *s = (zmqnet_status){
        .name = some_text(ZN_NAME_MAX),
        .incarnation = number(),
        .uptime_us = number(),
        .peers_hash = number(),
        .keys_hash = number(),
        .unlisted = some_text(ZN_NAME_LIST_MAX),
        .cluster_problem_code = (uint32_t)number(),
        .cluster_condition = number(),
        .cluster_condition_s = (uint32_t)number(),
        .cluster_problem = some_text(ZN_SHARDS_MAX),
        .peers_n = some_length(ZN_REPLICAS_MAX),
        .peers = ours.peers,
        .counters_n = some_length(ZN_STATUS_COUNTERS_MAX),
        .counters = ours.counters,
        .heard_n = some_length(ZN_REPLICAS_MAX),
        .heard = ours.heard,
        .steps_n = some_length(ZN_STEPS_MAX),
        .steps = ours.steps,
        .steps_age_us = number(),
        .logs_n = some_length(ZN_RAFT_LOGS_MAX),
        .logs = ours.logs,
    };
    for (size_t i = 0; i < ZN_RAFT_MEMBERS_MAX; i++)
        ours.members[i] = (struct zmqnet_raft_member){
            .name = some_text(ZN_NAME_MAX),
            .role = (enum zmqnet_role)below(6),
            .match_index = number(),
            .catch_up_percent = (uint32_t)number(),
            .catch_up_eta_s = (uint32_t)number(),
            .clock_skew_s = (uint32_t)number(),
        };
    for (size_t i = 0; i < FUNCTIONS_MAX; i++)
        ours.functions[i] = (struct zmqnet_function_status){
            .kind = some_text(ZN_NAME_MAX),
            .name = some_text(ZN_NAME_LIST_MAX),
            .calls = number(),
            .refusals = number(),
            .failures = number(),
            .duration_us = number(),
            .pending = number(),
            .due = number(),
            .running = number(),
            .failing = number(),
            .waiting = number(),
            .suspended = number(),
            .late_us = number(),
            .overdue = number(),
        };
    for (size_t i = 0; i < s->logs_n; i++)
        ours.logs[i] = some_log();
    for (size_t i = 0; i < s->peers_n; i++)
        ours.peers[i] = some_peer();
    for (size_t i = 0; i < s->counters_n; i++)
        ours.counters[i] = (struct zmqnet_counter){some_text(ZN_NAME_MAX), number()};
    for (size_t i = 0; i < s->heard_n; i++)
        ours.heard[i] = (struct zmqnet_heard){some_text(ZN_NAME_MAX), number(), ours.connections};
    for (size_t i = 0; i < s->steps_n; i++)
        ours.steps[i] = (struct zmqnet_step){
            .kind = (enum zmqnet_step_kind)(uint32_t)number(),
            .peer = (int)below(s->peers_n + 1) - 1,
            .age_us = number(),
            .took_us = (uint32_t)number(),
            .outcome = (enum zmqnet_outcome)below(6),
            .cause = some_cause(),
            .code = (int32_t)number(),
        };
    return s;
}

static void some_msg(struct zn_msg *msg)
{
    ours.texts_n = ours.replies_n = 0;
    *msg = (struct zn_msg){
        .type = (enum zn_type)below(3),
        .kind = (enum zn_kind)below(ZN_KINDS),
        .sender = some_text(ZN_NAME_MAX),
        .id = {number(), number()},
        .body = some_blob(),
        .to_incarnation = number(),
        .budget_ms = (uint32_t)number(),
        .quorum = (int32_t)number(),
        .low_watermark = number(),
        .idempotent = one_in(2),
        .code = (int32_t)number(),
        .deliveries = ours.deliveries,
        .deliveries_n = some_length(ZN_REPLICAS_MAX),
        .need = (uint32_t)number(),
        .have = (uint32_t)number(),
        .target = some_text(ZN_NAME_MAX),
        .incarnation = number(),
        .version = (uint32_t)number(),
        .peers_hash = number(),
        .secret = number(),
        .secret_heard = number(),
        .status = one_in(4) ? some_status() : NULL,
        .connections = ours.connections,
        .connections_n = some_length(ZN_REPLICAS_MAX),
        .names_hash = number(),
        .attempts = (uint32_t)number(),
        .channel = (uint32_t)number() % (ZMQNET_CHANNEL_MAX + 1),
        .body_bytes = number(),
        .mesh_hash = number(),
        .reload = one_in(2) ? ZN_RELOAD_FORCED : ZN_RELOAD_NOT,
        .abilities = (uint32_t)number(),
        .closing = one_in(2),
        .owner = number(),
        .key = number(),
        .rerun = (uint32_t)number(),
        .interim = one_in(2),
    };
    for (size_t i = 0; i < ZN_REPLICAS_MAX; i++)
        ours.connections[i] = (struct zmqnet_connection){(uint8_t)number(), (uint8_t)number()};
    for (size_t i = 0; i < msg->deliveries_n; i++)
        ours.deliveries[i] = some_delivery();
}

/* ---- bytes at random ---- */

static uint8_t frame[FRAME_MAX];
static size_t frame_n;

static void put(const void *bytes, size_t n)
{
    assert_true(n <= FRAME_MAX - frame_n);
    if (n > 0)
        memcpy(frame + frame_n, bytes, n);
    frame_n += n;
}

/* In the shortest form, or in a longer one of at most `room` bytes. */
static void put_varint(uint64_t v, size_t room)
{
    size_t pad = one_in(30) ? below(room + 1) : 0, n = 1;
    for (; v >= 0x80 || n < pad; v >>= 7, n++)
        put(&(uint8_t){(uint8_t)(v | 0x80)}, 1);
    put(&(uint8_t){(uint8_t)v}, 1);
}

/* The wire types of each message's fields, from 1 on, and the messages inside: "R" is a
 * Delivery. "K" are connections. */
static const struct grammar {
    const char *types;
} body = {"0220101000000R12101100VK100100010"}, delivery = {"200002"}, view = {"210PCHS0L11202"},
  peer = {"2200000000000000000000"}, counter = {"20"}, heard = {"20K"}, step = {"0000000"},
  raft_log = {"200000000022000"};

static const struct grammar *inside(char type)
{
    switch (type) {
    case 'R': return &delivery;
    case 'V': return &view;
    case 'P': return &peer;
    case 'C': return &counter;
    case 'H': return &heard;
    case 'S': return &step;
    case 'L': return &raft_log;
    default: return NULL;
    }
}

static void put_some_fields(const struct grammar *of);

/* A text, a bad one, one too long, zeros. */
static void put_some_text(void)
{
    static const char *const bad[] = {"\xff", "\xc0\x80", "ab\xc3", "\xed\xa0\x80"};
    size_t n = below(16);
    switch (below(7)) {
    case 0:
        if (one_in(9))
            put(bad[n % 4], strlen(bad[n % 4]));
        break;
    case 1: n = one_in(9) ? 10 + below(300) : n; /* fall through */
    case 2:
    case 3:
        for (; n > 0; n--)
            put("x", 1);
        break;
    case 4: put("\0\0\0", one_in(20) ? below(4) : 0); break;
    case 5:
        if (one_in(9))
            for (n = BODY_MAX - 8 + below(16); n > 0; n--)
                put("y", 1);
        break;
    default: put("\303\274\303\237", 2 * below(3));
    }
}

/* The length goes in front of what stands in the frame already, which is moved. */
static void put_some_bytes(const struct grammar *of)
{
    static uint8_t moved[FRAME_MAX];
    size_t from = frame_n;
    if (of)
        put_some_fields(of);
    else
        put_some_text();
    size_t bytes = frame_n - from;
    memcpy(moved, frame + from, bytes);
    frame_n = from;
    put_varint(bytes, 5);
    put(moved, bytes);
}

/* Often as many as there are peers, which is none. */
static void put_some_connections(void)
{
    size_t n = one_in(40) ? 2 * ZN_REPLICAS_MAX - 2 + below(5) : 2 * below(3) + one_in(30);
    put_varint(n, 5);
    for (; n > 0; n--)
        put("\2", 1);
}

/* A type, a kind, a state or an outcome that exists, most times; any other number. */
static uint64_t some_number(const struct grammar *of, unsigned field)
{
    if (one_in(40))
        return number();
    if (of == &body && field == 1)
        return below(3);
    if ((of == &delivery && field == 2) || (of == &peer && field == 3))
        return 1 + below(4);
    return of == &body && field == 4 ? below(ZN_KINDS) : number();
}

/* One field; seldom one that nobody knows, and more seldom one of another wire type. */
static void put_some_field(const struct grammar *of, unsigned field)
{
    char kind = field <= strlen(of->types) ? of->types[field - 1] : '0';
    unsigned type = kind >= '0' && kind <= '9' ? (unsigned)(kind - '0') : 2;
    if (one_in(400))
        type = (unsigned)below(8);
    if (one_in(400))
        field = (unsigned)zn_rand_u64(&rnd) >> below(32);
    put_varint((uint64_t)field << 3 | type, 5);
    switch (type) {
    case 0: put_varint(some_number(of, field), 10); break;
    case 1: put("\10\7\6\5\4\3\2\1", 8); break;
    case 2: kind == 'K' ? put_some_connections() : put_some_bytes(inside(kind)); break;
    case 5: put("\4\3\2\1", 4); break;
    default: break;
    }
}

/* At most one status: of two, protobuf-c forgets the numbers of the first (test_wire.c has such).
 * Of lists sometimes more than there may be. What must not be 0 comes first. */
static void put_some_fields(const struct grammar *of)
{
    bool has_single = false;
    if ((of == &delivery || of == &peer) && !one_in(40))
        put_some_field(of, of == &delivery ? 2 : 3);
    if ((of == &body || of == &view) && one_in(100)) {
        unsigned list = of == &body ? 14 : 4 + (unsigned)below(3);
        size_t max = list == 5 ? ZN_STATUS_COUNTERS_MAX : ZN_REPLICAS_MAX;
        for (size_t n = max - 4 + below(9); n > 0; n--)
            put_some_field(of, list);
    }
    for (size_t left = below(7); left > 0; left--) {
        unsigned known = (unsigned)strlen(of->types), field = 1 + (unsigned)below(known + 1);
        bool single = field <= known && of->types[field - 1] == 'V';
        if (single && has_single)
            continue;
        if (of == &body && field == 15 && !one_in(9))
            continue;
        has_single |= single;
        put_some_field(of, field);
    }
}

static void mutate_frame(void)
{
    size_t at = below(frame_n), n = below(frame_n - at);
    switch (below(4)) {
    case 0: frame_n -= n; break;
    case 1:
        memmove(frame + at, frame + at + n, frame_n - at - n);
        frame_n -= n;
        break;
    default: frame[at] = (uint8_t)zn_rand_u64(&rnd);
    }
}

/* ---- the tests ---- */

static void start(uint64_t part)
{
    zn_rand_seed(&rnd, SEED + part);
    memset(seen, 0, sizeof seen);
}

static struct zn_decoder *decoder(void)
{
    struct zn_decoder *d;
    assert_int_equal(zn_decoder_new(BODY_MAX, &d), 0);
    return d;
}

/* A random message, written by both into `frame`. */
static void write_some_msg(void)
{
    static uint8_t other[FRAME_MAX];
    struct zn_msg msg;
    some_msg(&msg);
    const Body *b = fill_body(&msg);
    assert_true(zn_wire_size_max(&msg) <= FRAME_MAX);
    frame_n = zn_wire_write(&msg, frame);
    assert_int_equal(frame_n, zmqnet__wire__body__get_packed_size(b));
    zmqnet__wire__body__pack(b, other);
    assert_memory_equal(frame, other, frame_n);
    zn_blob_drop(&msg.body);
}

TEST(both_write_the_same_bytes_and_read_them)
{
    struct zn_decoder *d = decoder();
    start(0);
    for (size_t i = 0; i < ROUNDS; i++) {
        write_some_msg();
        both_read_alike(d, frame, frame_n);
    }
    assert_int_equal(seen[ZN_REFUSED_NOT] + seen[ZN_REFUSED_empty_message], ROUNDS);
    free(d);
}

TEST(both_judge_broken_messages_alike)
{
    struct zn_decoder *d = decoder();
    start(1);
    for (size_t i = 0; i < 3 * ROUNDS; i++) {
        write_some_msg();
        for (size_t edits = 1 + below(3); edits > 0 && frame_n > 0; edits--)
            mutate_frame();
        both_read_alike(d, frame, frame_n);
    }
    assert_true(seen[ZN_REFUSED_NOT] > ROUNDS / 10 && seen[ZN_REFUSED_bad_protobuf] > ROUNDS / 10);
    free(d);
}

/* In any order, repeatedly, of every wire type, inside of each other. */
TEST(both_judge_fields_at_random_alike)
{
    struct zn_decoder *d = decoder();
    start(2);
    for (size_t i = 0; i < 10 * ROUNDS; i++) {
        frame_n = 0;
        put_some_fields(&body);
        both_read_alike(d, frame, frame_n);
    }
    for (size_t error = ZN_REFUSED_empty_message; error <= ZN_REFUSED_unknown_kind; error++)
        assert_true(seen[error] > 20);
    free(d);
}
