/* SPDX-License-Identifier: MIT */
/*
 * Raft. The first byte chooses: 0 a message, 1 WAL records, 2 a session.
 *
 * What can be read gives the same bytes when written again. In a session, two false replicas send messages to a correct
 * one, while time passes, its disk works and its process restarts. Raft may believe them, but must not abort, spin, or
 * take back what it has applied.
 */
#include "fuzz.h"

#include "base/limits.h"
#include "base/units.h"
#include "raft/codec.h"
#include "raft/fields.h"
#include "raft/internal.h"

static void write_message(struct zn_bytes *b, const struct zn_raft_message *m, const void *chunk)
{
    uint8_t *at = zn_bytes_add(b, zn_raft_message_bytes(m));
    assert(at);
    zn_raft_message_encode(at, m, chunk);
}

static void read_message(struct zn_reader r)
{
    const uint8_t *begin = r.at;
    struct zn_raft_message m;
    struct zn_entries entries = {0};
    struct zn_bytes again = {0};
    const void *chunk;
    if (zn_raft_message_decode(&r, &m, &entries, &chunk) == 0) {
        const struct zn_raft_entry *first;
        assert(r.at == r.end && zn_raft_message_entries(&m, &first) == entries.n);
        write_message(&again, &m, chunk);
        assert(again.n == (size_t)(r.end - begin) && memcmp(again.data, begin, again.n) == 0);
    }
    zn_bytes_free(&again);
    zn_entries_free(&entries);
}

static void read_records(struct zn_reader r)
{
    int rc = 0;
    while (rc == 0) {
        const uint8_t *begin = r.at;
        struct zn_raft_record record;
        struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
        struct zn_entries entries = {0};
        struct zn_bytes again = {0};
        rc = zn_raft_record_decode(&r, &record, &entries, promises);
        if (rc == 0) {
            assert(zn_raft_record_encode(&again, &record) == 0);
            assert(again.n == (size_t)(r.at - begin) && memcmp(again.data, begin, again.n) == 0);
        }
        zn_bytes_free(&again);
        zn_entries_free(&entries);
    }
}

/* ---- sessions ---- */

#define REPLICAS 3
#define BODY_MAX 16
#define LOG_BYTES 128
#define ACTIONS_MAX 10000 /* after an event */

struct session {
    struct fuzz_in in;
    struct zn_raft *r;
    uint64_t now_us, recovered_bytes, applied, term;
    struct zn_bytes disk; /* WAL records */
    struct zn_raft_snapshot snapshot, incoming;
    struct zn_raft_command *members;
};

static struct zn_raft_command *make_members(void)
{
    struct zn_raft_configuration list = {.n = REPLICAS};
    for (int i = 0; i < REPLICAS; i++)
        list.members[i] = (struct zn_raft_member){1 + (uint64_t)i, ZMQNET_ROLE_MEMBER, 0, NULL};
    struct zn_raft_command *c = zn_raft_configuration_encode(&list);
    assert(c);
    return c;
}

static void start(struct session *s)
{
    const struct zn_raft_options o = {
        .seed = 1,
        .now_us = s->now_us,
        .limits = {.log_entries = 64,
                   .log_bytes = LOG_BYTES,
                   .message_entries = 4,
                   .message_bytes = 32},
        .state = {.member_id = 1},
        .snapshot = s->snapshot,
        .configuration = s->snapshot.index ? s->members : NULL,
    };
    struct zn_reader disk = {s->disk.data, s->disk.n ? s->disk.data + s->disk.n : NULL};
    assert(zn_raft_open(&s->r, &o) == 0);
    while (disk.at < disk.end) {
        struct zn_raft_record record;
        struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
        struct zn_entries entries = {0};
        assert(zn_raft_record_decode(&disk, &record, &entries, promises) == 0);
        assert(zn_raft_replay(s->r, &record) == 0);
        zn_entries_free(&entries);
    }
    if (s->r->log.last == 0)
        zn_raft_bootstrap(s->r, s->members);
    assert(s->r->state.term >= s->term);
    for (s->applied = s->snapshot.index; zn_raft_replay_index(s->r) != 0; s->applied++) {
        struct zn_raft_action action;
        zn_raft_apply_from_wal(s->r, &(struct zn_raft_entry){0}, 1, &action);
        zn_raft_applied(s->r);
    }
    s->recovered_bytes = zn_raft_log_bytes(&s->r->log, s->r->log.base, s->r->log.last);
}

static void act(struct session *s)
{
    struct zn_raft_action a;
    struct zn_raft_record record;
    for (int n = 0; zn_raft_next(s->r, s->now_us, &a); n++) {
        assert(n < ACTIONS_MAX);
        if (a.type == ZN_RAFT_ACT_APPLY) {
            assert(a.index == s->applied + 1);
            s->applied += a.entries_n;
            zn_raft_applied(s->r);
        } else if (a.type == ZN_RAFT_ACT_INSTALL_SNAPSHOT) {
            s->incoming = a.snapshot;
        } else if (a.message.type == ZN_RAFT_MSG_INSTALL_SNAPSHOT) {
            const struct zn_raft_install_snapshot *m = &a.message.install_snapshot;
            assert(m->offset <= m->total_bytes);
            assert(m->chunk_bytes <= m->total_bytes - m->offset);
        }
    }
    if (zn_raft_next_record(s->r, UINT64_MAX, &record)) {
        assert(record.state.term >= s->term);
        s->term = record.state.term;
        assert(zn_raft_record_encode(&s->disk, &record) == 0);
    }
    /* Messages exceed the limit by one entry at most; a list is the longest. */
    uint64_t bytes = zn_raft_log_bytes(&s->r->log, s->r->log.base, s->r->log.last);
    assert(bytes <= 2 * LOG_BYTES + s->members->bytes || bytes <= s->recovered_bytes);
}

/* Mostly a number that the replica knows, or a neighbour. */
static uint64_t near(struct session *s)
{
    const struct zn_raft *r = s->r;
    uint64_t round = r->elected_slot == ZN_RAFT_SELF ? r->leader.round : r->follower.round;
    const uint64_t known[] = {0,
                              r->state.term,
                              r->log.last,
                              r->commit_index,
                              r->follower.match_index,
                              round,
                              r->incoming.snapshot.index,
                              r->incoming.received_bytes};
    uint8_t how = fuzz_u8(&s->in);
    return how & 0x80 ? fuzz_number(&s->in) : known[how & 7] + (how >> 3 & 15) - 4;
}

static void receive(struct session *s, uint64_t from)
{
    struct zn_raft_entry entries[4] = {0};
    uint8_t *body, kind = fuzz_u8(&s->in), n = fuzz_u8(&s->in);
    size_t bytes = fuzz_bytes(&s->in, BODY_MAX, &body);
    struct zn_raft_message m = {
        .type = (enum zn_raft_message_type)(kind % (ZN_RAFT_MSG_CLOCK + 1)),
        .from = from,
        .to = s->r->state.member_id + (n >> 4 & 1),
        .term = near(s),
    };
    bool agrees = !(n & 0x80);
    for (const struct zn_raft_field *field = zn_raft_fields(m.type); field->name; field++)
        zn_raft_field_set(&m, field, field->is_flag ? agrees : near(s));
    if (m.type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE && agrees)
        m.append_entries_response.rejection = (struct zn_raft_rejection){0};
    if (m.type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE && !agrees)
        m.append_entries_response.match_index = 0;
    if (m.type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        m.install_snapshot.chunk_bytes = bytes;
    unsigned entries_n =
        m.type == ZN_RAFT_MSG_APPEND_ENTRIES ? n & 3 : m.type == ZN_RAFT_MSG_RECOVERY_RESPONSE;
    for (unsigned i = 0; i < entries_n; i++) {
        entries[i].term = near(s);
        entries[i].time_us = near(s);
        entries[i].command =
            zn_raft_command_new((struct zmqnet_id){1, n}, 1, body, (uint32_t)bytes);
        assert(entries[i].command);
    }
    zn_raft_message_set_entries(&m, entries, entries_n);
    if (entries_n > 0 && n & 0x40) { /* a list of members, or garbage */
        zn_raft_command_drop(&entries[0].command);
        entries[0].command =
            n & 0x20 ? zn_raft_command_ref(s->members)
                     : zn_raft_command_new((struct zmqnet_id){0, 0}, 0, body, (uint32_t)bytes);
    }
    struct zn_bytes wire = {0};
    struct zn_entries read = {0};
    const void *chunk;
    write_message(&wire, &m, body);
    struct zn_reader reader = {wire.data, wire.data + wire.n};
    struct zn_raft_message message;
    assert(zn_raft_message_decode(&reader, &message, &read, &chunk) == 0);
    (void)zn_raft_receive(s->r, s->now_us, &message);
    zn_entries_free(&read);
    zn_bytes_free(&wire);
    for (size_t i = 0; i < sizeof entries / sizeof entries[0]; i++)
        zn_raft_command_drop(&entries[i].command);
    free(body);
}

static void install(struct session *s, bool loaded)
{
    if (s->incoming.index == 0)
        return;
    if (loaded) {
        s->snapshot = s->incoming;
        s->applied = s->snapshot.index;
    }
    s->incoming = (struct zn_raft_snapshot){0};
    zn_raft_snapshot_installed(s->r, s->now_us, loaded ? s->members : NULL);
}

static void save_snapshot(struct session *s)
{
    if (s->applied <= s->snapshot.index)
        return;
    s->snapshot = (struct zn_raft_snapshot){s->applied, zn_raft_log_term(&s->r->log, s->applied),
                                            1 + s->applied % 64};
    zn_raft_snapshot_taken(s->r, &s->snapshot);
}

static void append(struct session *s)
{
    struct zn_raft_command *c = zn_raft_command_new((struct zmqnet_id){2, 1}, 1, NULL, 0);
    assert(c);
    zn_raft_set_clock(s->r, s->now_us, s->now_us);
    (void)!zn_raft_propose(s->r, c);
    zn_raft_command_drop(&c);
}

static void play(struct fuzz_in in)
{
    struct session s = {.in = in, .now_us = ZN_SECOND, .members = make_members()};
    start(&s);
    while (fuzz_left(&s.in) > 0) {
        uint8_t what = fuzz_u8(&s.in);
        uint64_t peer = 2 + (what >> 4) % (REPLICAS - 1);
        switch (what & 15) {
        case 0: s.now_us += fuzz_u8(&s.in) * 10 * ZN_MS; break;
        case 1: zn_raft_persisted(s.r, s.now_us); break;
        case 2: save_snapshot(&s); break;
        case 3: install(&s, what >> 4); break;
        case 4: zn_raft_connected(s.r, s.now_us, peer); break;
        case 5: zn_raft_disconnected(s.r, s.now_us, peer); break;
        case 6: append(&s); break;
        case 7: (void)zn_raft_read_index(s.r, s.now_us); break;
        case 8: (void)!zn_raft_transfer_leadership(s.r, s.now_us, 0); break;
        case 9:
            zn_raft_close(&s.r);
            s.incoming = (struct zn_raft_snapshot){0};
            start(&s);
            break;
        default: receive(&s, peer);
        }
        if (zn_raft_next_us(s.r) <= s.now_us)
            zn_raft_tick(s.r, s.now_us);
        if (what < 0x80) /* else with the next event */
            act(&s);
    }
    zn_raft_close(&s.r);
    zn_raft_command_drop(&s.members);
    zn_bytes_free(&s.disk);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    struct fuzz_in in = {data, data + n};
    uint8_t what = fuzz_u8(&in), *bytes = malloc(fuzz_left(&in) + 1); /* to see a read behind */
    size_t left = fuzz_left(&in);
    assert(bytes);
    if (left > 0)
        memcpy(bytes, in.at, left);
    struct zn_reader r = {bytes, bytes + left};
    if (what == 0)
        read_message(r);
    else if (what == 1)
        read_records(r);
    else
        play(in);
    free(bytes);
    return 0;
}
