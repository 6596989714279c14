/* SPDX-License-Identifier: MIT */
/*
 * A simulated process can be killed wherever it waits, as for its disk. So the program's `save` and
 * `load` get streams in memory: it is never interrupted, and its `close` finds a whole state.
 */
#include "sim/user/log.h"
#include "os/thread.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/units.h"
#include "sim/kernel/memory.h"
#include "sim/user/compare.h"

#define CHUNK_BYTES 4096
#define SAVE_DELAY_MS_MAX 200 /* so that entries are applied between save_begin and save */
#define REFUSALS_MAX 20       /* of one entry, in a row */
#define NO_TOKEN UINT64_MAX   /* of a query that no client has sent: its answer goes nowhere */

static struct sim_replica *replica_of(void *log)
{
    return sim_replica_of(((struct sim_host_log *)log)->host);
}

static void take_time(const struct sim_replica *replica)
{
    const struct sim_machine *machine = sim_this_machine();
    if (!replica->release->log.apply_in_loop && sim_machine_has(machine, SIM_FAULT_SLOW_CALLBACKS))
        sim_sleep(machine->faults.amount[SIM_FAULT_SLOW_CALLBACKS] * ZN_MS);
}

/* ---- observing the state ---- */

static void hold_state(struct sim_replica *replica)
{
    const struct zmqnet_raft_options *program = &replica->release->log;
    sim_replica_enter(replica, "was running `save_begin` after entry %" PRIu64, replica->index);
    if (program->save_begin && program->save_begin(replica->state) != 0)
        SIM_FAIL(CALLBACK, replica->host, "`save_begin` failed after entry %" PRIu64,
                 replica->index);
}

static struct sim_bytes save_held_state(struct sim_replica *replica)
{
    char *data = NULL;
    size_t n = 0;
    FILE *to = open_memstream(&data, &n);
    assert(to);
    sim_replica_enter(replica, "was running `save` after entry %" PRIu64, replica->index);
    if (replica->release->log.save(to, replica->state) != 0)
        SIM_FAIL(CALLBACK, replica->host, "`save` failed after entry %" PRIu64, replica->index);
    fclose(to);
    return (struct sim_bytes){data, n};
}

static uint64_t digest(void *log)
{
    struct sim_replica *replica = replica_of(log);
    sim_replica_enter(replica, "was running `digest` after entry %" PRIu64, replica->index);
    return replica->release->log.digest(replica->state);
}

/* A database may save the same state in different ways. */
static bool are_snapshots_comparable(const struct zmqnet_raft_options *program)
{
    return !program->digest && !program->sync && !program->execute;
}

/* The digest, or else a snapshot. Without data if there is no way to tell at the moment. */
static struct sim_observation observe_state(struct sim_replica *replica)
{
    const struct zmqnet_raft_options *program = &replica->release->log;
    struct sim_observation state = {0};
    if (program->digest) {
        char text[24];
        int n = snprintf(text, sizeof text, "%016" PRIx64, digest(&replica->host->logs[0]));
        state.bytes = sim_bytes_copy(text, (size_t)n);
    } else if (are_snapshots_comparable(program) && !replica->is_saving) {
        const struct sim_record *record = sim_record_find(replica->index);
        zn_this_thread.save_version = record ? record->version : 1;
        hold_state(replica);
        state.bytes = save_held_state(replica);
        zn_this_thread.save_version = 0;
    }
    return state;
}

/* ---- queries ---- */

/* The reply is read as late as a program has to expect it. It is valid until the next one. */
static struct sim_observation keep_reply(struct sim_replica *replica, int code, const void *reply,
                                         size_t reply_bytes)
{
    struct sim_bytes copy = sim_bytes_copy(reply, reply ? reply_bytes : 0);
    sim_bytes_free(&replica->reply);
    replica->reply = copy;
    return (struct sim_observation){code, copy};
}

/* The log sees only our copy of the reply, so its own check cannot find this bug. */
static void check_reply(const struct sim_replica *replica, const void *frame, const char *callback,
                        const void *reply, size_t reply_bytes)
{
    if (reply_bytes > 0 && zn_stack_has_below(frame, reply))
        SIM_FAIL(CALLBACK, replica->host,
                 "a reply points to a local variable of `%s`, which is invalid once `%s` returns. "
                 "Set the reply with zmqnet_raft_copy_reply()",
                 callback, callback);
}

static struct sim_observation call_query(struct sim_replica *replica, struct zmqnet_query query)
{
    struct sim_bytes body = sim_bytes_copy(query.body, query.body_bytes);
    const void *reply = NULL;
    size_t reply_bytes = 0;
    query.body = body.data;
    sim_replica_enter(replica, "was answering the query %s", sim_quote(body, 0).text);
    int code = replica->release->log.query(&query, &reply, &reply_bytes, replica->state);
    check_reply(replica, __builtin_frame_address(0), "query", reply, reply_bytes);
    sim_replica_leave(&body);
    struct sim_observation answer =
        keep_reply(replica, code, code == ZMQNET_LATER ? NULL : reply, reply_bytes);
    sim_bytes_free(&body);
    return answer;
}

static struct sim_observation answer_and_check(struct sim_replica *replica,
                                               const struct zmqnet_query *query)
{
    struct sim_observation before = observe_state(replica);
    const struct sim_observation answer = call_query(replica, *query);
    struct sim_observation after = observe_state(replica);
    if (before.bytes.data && after.bytes.data && !sim_observations_equal(before, after))
        SIM_FAIL(REPLICAS_DIFFER, replica->host,
                 "after entry %" PRIu64
                 ", the query %s changed the state. Only `apply` may change the state",
                 replica->index, sim_quote(sim_bytes_copy(query->body, query->body_bytes), 0).text);
    sim_bytes_free(&before.bytes);
    sim_bytes_free(&after.bytes);
    return answer;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *log)
{
    struct sim_replica *replica = replica_of(log);
    take_time(replica);
    const struct sim_observation answer = answer_and_check(replica, asked);
    *reply = answer.bytes.data;
    *reply_bytes = answer.bytes.n;
    return answer.code;
}

/* The queries of clients seldom meet two replicas at the same entry. So each replica is also asked
 * the query of the record: twice, which shows a change that neither digest nor snapshot has. */
static void probe(struct sim_replica *replica, struct sim_record *record)
{
    const struct zmqnet_query asked = {
        .body = record->query.data,
        .body_bytes = record->query.n,
        .token = NO_TOKEN,
        .version = record->version,
        .txn = replica->txn,
    };
    struct sim_observation answer = answer_and_check(replica, &asked);
    if (answer.code == ZMQNET_LATER)
        return;
    sim_compare(replica, record, SIM_ASPECT_ANSWER, answer);
    sim_compare(replica, record, SIM_ASPECT_ANSWER, call_query(replica, asked));
}

/* The replica has just got to the state after this entry. */
static void check_state(struct sim_replica *replica, struct sim_record *record, const char *after)
{
    sim_user.has_run.comparison = true;
    struct sim_observation state = observe_state(replica);
    if (state.bytes.data)
        sim_compare(replica, record, SIM_ASPECT_STATE, state);
    sim_bytes_free(&state.bytes);
    sim_replica_check_invariant(replica, after);
    if (replica->release->log.query)
        probe(replica, record);
}

/* ---- entries ---- */

/* The service manager restarts the replica, which helps only against a local cause. */
static void note_refusal(struct sim_host_log *log, const char *entry, uint64_t index,
                         struct sim_bytes why)
{
    static uint64_t last_index;
    static unsigned refusals;
    refusals = index == last_index ? refusals + 1 : 1;
    last_index = index;
    log->now.refused_index = index;
    if (refusals == REFUSALS_MAX)
        SIM_FAIL(CALLBACK, log->host,
                 "%s: `apply` returned ZMQNET_CANNOT_APPLY after every restart: %s. That value is "
                 "only for local problems, such as a full disk. If an entry fails on every "
                 "replica, refuse the entry with an error code instead",
                 entry, sim_quote(why, 0).text);
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *log)
{
    struct sim_replica *replica = replica_of(log);
    take_time(replica);
    struct sim_record *record = sim_record_add(entry);
    struct sim_bytes body = sim_bytes_copy(entry->body, entry->body_bytes);
    struct zmqnet_entry given = *entry;
    char name[SIM_QUOTE_MAX + 32];
    given.body = body.data;
    snprintf(name, sizeof name, "entry %" PRIu64 " %s", entry->index, sim_quote(body, 0).text);

    sim_replica_enter(replica, "was applying %s", name);
    int code = replica->release->log.apply(&given, reply, reply_bytes, replica->state);
    check_reply(replica, __builtin_frame_address(0), "apply", *reply, *reply_bytes);
    sim_replica_leave(&body);
    const struct sim_observation result = keep_reply(replica, code, *reply, *reply_bytes);
    sim_bytes_free(&body);
    sim_note(SIM_DETAIL, replica->host->name, "applies %s: %d %s", name, code,
             sim_quote(result.bytes, 0).text);
    if (code == ZMQNET_CANNOT_APPLY) {
        note_refusal(log, name, entry->index, result.bytes);
        *reply = result.bytes.data;
        return code;
    }

    replica->index = entry->index;
    sim_compare(replica, record, SIM_ASPECT_REPLY, result);
    check_state(replica, record, name);
    const struct sim_bytes agreed = record->first[SIM_ASPECT_REPLY][0].observation.bytes;
    *reply = agreed.data;
    *reply_bytes = agreed.n;
    return code;
}

static void on_leadership(uint64_t term, void *log)
{
    struct sim_replica *replica = replica_of(log);
    sim_replica_enter(replica, "was running `on_leadership` with the term %" PRIu64, term);
    replica->release->log.on_leadership(term, replica->state);
    sim_replica_check_invariant(replica, "`on_leadership`");
}

/* ---- transactions ---- */

static int execute(const struct zmqnet_request *request, zmqnet_txn *txn, const void **reply,
                   size_t *reply_bytes, void *log)
{
    struct sim_replica *replica = replica_of(log);
    take_time(replica);
    struct sim_bytes body = sim_bytes_copy(request->body, request->body_bytes);
    struct zmqnet_request given = *request;
    given.body = body.data;
    const struct sim_quote quote = sim_quote(body, 0);
    sim_request_add(request);

    sim_replica_enter(replica, "was executing %s", quote.text);
    int code = replica->release->log.execute(&given, txn, reply, reply_bytes, replica->state);
    check_reply(replica, __builtin_frame_address(0), "execute", *reply, *reply_bytes);
    sim_replica_leave(NULL); /* the reply may point into the body */
    const struct sim_observation result = keep_reply(replica, code, *reply, *reply_bytes);
    sim_bytes_free(&body);
    sim_note(SIM_DETAIL, replica->host->name, "executes %s: %d %s", quote.text, code,
             sim_quote(result.bytes, 0).text);
    *reply = result.bytes.data;
    *reply_bytes = result.bytes.n;
    return code;
}

static void check_records(struct sim_replica *replica, struct sim_record *record, const char *after,
                          zmqnet_txn *txn)
{
    replica->index = record->index;
    if (replica->release->test.check_records) {
        sim_replica_enter(replica, "was running `check_records` after %s", after);
        sim_user.has_run.check_records = true;
        const char *wrong = replica->release->test.check_records(txn);
        if (wrong)
            SIM_FAIL(INVARIANT, replica->host, "after %s: %s", after, wrong);
    }
    replica->txn = txn;
    check_state(replica, record, after);
    replica->txn = NULL;
}

static bool before_entry(struct sim_host_log *log, const struct sim_effects *effects,
                         zmqnet_txn *txn)
{
    (void)effects;
    (void)txn;
    take_time(replica_of(log));
    return true;
}

static void after_entry(struct sim_host_log *log, const struct sim_effects *effects,
                        zmqnet_txn *txn)
{
    if (!effects->is_last)
        return;
    struct zmqnet_entry entry = effects->entry;
    const struct sim_bytes body = sim_request_find(entry.id);
    entry.body = body.data;
    entry.body_bytes = body.n;
    char name[SIM_QUOTE_MAX + 32];
    snprintf(name, sizeof name, "entry %" PRIu64 " %s", entry.index, sim_quote(body, 0).text);
    check_records(replica_of(log), sim_record_add(&entry), name, txn);
}

static void after_load(struct sim_host_log *log, const struct zmqnet_snapshot *snapshot,
                       zmqnet_txn *txn)
{
    struct sim_record *record = sim_record_find(snapshot->index);
    if (txn && record)
        check_records(replica_of(log), record, "loading a snapshot", txn);
}

const struct sim_record_observer sim_user_records_observer = {
    .before_entry = before_entry,
    .after_entry = after_entry,
    .after_load = after_load,
};

/* ---- snapshots ---- */

/* Simulated processes cannot fork. A snapshot that is taken at once is the same as a child's. */
static int save_begin(void *log)
{
    struct sim_replica *replica = replica_of(log);
    hold_state(replica);
    replica->saving_index = replica->index;
    replica->is_saving = replica->release->log.save_begin != NULL;
    sim_bytes_free(&replica->snapshot);
    if (!replica->is_saving)
        replica->snapshot = save_held_state(replica);
    return 0;
}

static int save(FILE *to, void *log)
{
    struct sim_replica *replica = replica_of(log);
    if (replica->is_saving) {
        sim_sleep(sim_random_below(SAVE_DELAY_MS_MAX) * ZN_MS);
        replica->snapshot = save_held_state(replica);
        struct sim_record *record = sim_record_find(replica->saving_index);
        if (record && record->version == zmqnet_raft_save_version() &&
            are_snapshots_comparable(&replica->release->log))
            sim_compare(replica, record, SIM_ASPECT_STATE,
                        (struct sim_observation){.bytes = replica->snapshot});
        replica->is_saving = false;
    }
    const struct sim_bytes snapshot = replica->snapshot;
    return snapshot.n == 0 || fwrite(snapshot.data, snapshot.n, 1, to) == 1 ? 0 : -1;
}

static void check_new_state(struct sim_replica *replica, uint64_t index, bool was_on_disk)
{
    struct sim_record *record = sim_record_find(index);
    replica->index = record ? record->index : 0;
    replica->loaded_index = replica->index;
    replica->was_on_disk = was_on_disk;
    if (record)
        check_state(replica, record, was_on_disk ? "a restart" : "`load`");
}

static struct zmqnet_position call_sync(struct sim_replica *replica)
{
    struct zmqnet_position position = {0};
    sim_replica_enter(replica, "was running `sync` after entry %" PRIu64, replica->index);
    if (replica->release->log.sync(&position, replica->state) != 0)
        SIM_FAIL(CALLBACK, replica->host, "`sync` failed after entry %" PRIu64, replica->index);
    return position;
}

/* A state on disk may be ahead of its snapshot: that of a replica which was still replaying its log
 * after a restart. */
static uint64_t index_after_load(struct sim_replica *replica,
                                 const struct zmqnet_snapshot *snapshot)
{
    if (!replica->release->log.sync)
        return snapshot->index;
    return sim_max(call_sync(replica).index, snapshot->index);
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *log)
{
    struct sim_replica *replica = replica_of(log);
    char *data = NULL;
    size_t n = 0, capacity = 0;
    do {
        data = sim_grow(data, &capacity, n + CHUNK_BYTES, 1);
        n += fread(data + n, 1, CHUNK_BYTES, from);
    } while (!feof(from) && !ferror(from));
    if (ferror(from)) {
        sim_free(data);
        return -1;
    }

    /* Not every fmemopen() takes an empty buffer. */
    FILE *copy = n > 0 ? fmemopen(data, n, "r") : fopen("/dev/null", "re");
    assert(copy);
    sim_note(SIM_STORY, replica->host->name, "loads the state after entry %" PRIu64,
             snapshot->index);
    sim_replica_enter(replica, "was loading the state after entry %" PRIu64, snapshot->index);
    if (replica->release->log.load(copy, snapshot, replica->state) != 0)
        SIM_FAIL(CALLBACK, replica->host,
                 "`load` failed to read the snapshot that `save` wrote after entry %" PRIu64 "%s",
                 snapshot->index,
                 sim_user.releases_n > 1
                     ? ". The snapshot may have been written by the other release"
                     : "");
    fclose(copy);
    sim_free(data);
    check_new_state(replica, index_after_load(replica, snapshot), false);
    return 0;
}

static int sync_state(struct zmqnet_position *position, void *log)
{
    struct sim_replica *replica = replica_of(log);
    *position = call_sync(replica);
    if (!replica->has_synced)
        check_new_state(replica, position->index, true);
    replica->has_synced = true;
    if (position->index != replica->index)
        SIM_FAIL(CALLBACK, replica->host,
                 "the replica has applied entry %" PRIu64 ", but `sync` reports entry %" PRIu64
                 ". `apply` must record the position of every entry, even if it refuses the entry",
                 replica->index, position->index);
    return 0;
}

uint32_t sim_user_version_of(uint32_t release)
{
    return (uint32_t)sim_max(sim_user.releases[release - 1].log.version, 1);
}

struct zmqnet_raft_options sim_user_log_open(struct sim_host_log *log)
{
    const struct zmqnet_raft_options *program = &replica_of(log)->release->log;
    struct zmqnet_raft_options options = {
        .program = program->program,
        .version = program->version,
        .announced_version = sim_user_version_of(log->host->announced_version),
        .query = program->query ? query : NULL,
        .sync = program->sync ? sync_state : NULL,
        .digest = program->digest ? digest : NULL,
        .on_leadership = program->on_leadership ? on_leadership : NULL,
        .arg = log,
        .clients = true,
        .apply_in_loop = program->apply_in_loop,
        .leases = program->leases,
        .records_bytes_max = program->records_bytes_max,
    };
    if (program->execute) {
        options.execute = execute;
    } else {
        options.apply = apply;
        options.save_begin = save_begin;
        options.save = save;
        options.load = load;
    }
    return options;
}
