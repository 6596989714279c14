/* SPDX-License-Identifier: MIT */
/*
 * The user's callbacks. They never overlap, and see the replicated state alone.
 *
 * The loop gathers everything that is due, and runs the callbacks, or gives them to a thread of their own if they may
 * block. Saving and loading the state may always block. What becomes due meanwhile waits in the loop.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "rsm/group.h"
#include "os/entropy.h"

#define HASHED_MAX (16u << 10)

/* ---- in the loop or in the thread: entries ---- */

static void end_append(struct zn_append *a, const struct zmqnet_applied *applied)
{
    zn_ordered_call_end(a->raft); /* `done` may append again */
    a->done(applied, a->arg);
    zn_raft_command_drop(&a->command);
    free(a->passed);
    free(a);
}

/* For compare.c. Hashing more of a long entry would cost a percent of an append. */
static uint64_t hash_of(const struct zn_raft_command *c, const struct zn_raft_answer *a,
                        uint64_t digest)
{
    uint64_t seed = a->index + c->id.origin + c->id.seq + digest + ((uint64_t)a->code << 48);
    if (a->bytes > 0)
        seed += XXH3_64bits(a->reply, a->bytes);
    return XXH3_64bits_withSeed(c->body, c->bytes < HASHED_MAX ? c->bytes : HASHED_MAX, seed);
}

static int apply_new(struct zmqnet_raft *r, uint64_t index, const struct zn_raft_command *c,
                     struct zn_raft_answer *answer)
{
    const struct zmqnet_entry entry = {index, c->id, c->bytes ? c->body : NULL, c->bytes};
    const void *reply = NULL;
    size_t bytes = 0;
    const struct zmqnet_raft_options *o = &r->options;
    int code = zn_ordered_code(o->apply(&entry, &reply, &bytes, o->arg));
    if (bytes > ZMQNET_ENTRY_MAX)
        bytes = 0;
    *answer = (struct zn_raft_answer){
        .index = index, .code = code, .reply = bytes ? reply : NULL, .bytes = (uint32_t)bytes};
    r->callbacks.sum += hash_of(c, answer, o->digest ? o->digest(o->arg) : 0);
    return zn_raft_callers_add(r->callbacks.callers, c->id, answer);
}

/* Returns 0 or ZMQNET_ENOMEM. */
static int apply(struct zmqnet_raft *r, uint64_t index, const struct zn_raft_command *c,
                 struct zmqnet_applied *applied)
{
    struct zn_raft_answer a = {0};
    *applied = (struct zmqnet_applied){.status = ZMQNET_EUNKNOWN, .id = c->id, .index = c->since};
    enum zn_raft_seen seen = zn_raft_callers_find(r->callbacks.callers, c->id, c->since, &a);
    if (seen == ZN_RAFT_SEEN_NEVER && index <= r->callbacks.on_disk) {
        a = (struct zn_raft_answer){.index = index, .is_lost = true};
        return zn_raft_callers_add(r->callbacks.callers, c->id, &a);
    }
    int rc = seen == ZN_RAFT_SEEN_NEVER ? apply_new(r, index, c, &a) : 0;
    if (rc == 0 && seen != ZN_RAFT_SEEN_MAYBE)
        *applied = (struct zmqnet_applied){0, c->id, a.index, a.code, a.reply, a.bytes};
    return rc;
}

/* The status shows an entry before its caller hears of it. */
static void apply_entries(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    for (uint32_t i = 0; i < k->n; i++) {
        struct zn_committed *e = &k->entries[i];
        struct zmqnet_applied applied = {.status = ZMQNET_EUNKNOWN};
        uint64_t index = k->first + i;
        if (zn_raft_is_configuration(e->command)) {
            zn_raft_command_drop(&k->members);
            k->members = zn_raft_command_ref(e->command);
        } else if (e->command && k->rc == 0) {
            k->rc = apply(r, index, e->command, &applied);
        }
        if (k->rc == 0) {
            k->applied_term = e->term;
            e->sum = k->sum;
            atomic_store(&r->applied, index);
        }
        if (e->append)
            end_append(e->append, &applied);
    }
}

static void end_failed(struct zn_callbacks *k)
{
    while (k->failed) {
        struct zn_append *a = k->failed;
        const struct zmqnet_applied failed = {
            .status = a->status, .id = a->command->id, .index = a->command->since};
        k->failed = a->next;
        end_append(a, a->passed ? a->passed : &failed);
    }
}

static void run_reads(struct zmqnet_raft *r)
{
    while (r->callbacks.reads) {
        struct zn_read *read = r->callbacks.reads;
        r->callbacks.reads = read->next;
        zn_ordered_call_end(r);
        read->look(read->status, read->arg);
        free(read);
    }
}

/* ---- in the thread: the whole state ---- */

static int get(void *data, size_t bytes, void *file)
{
    return fread(data, bytes, 1, file) == 1 ? 0 : ZMQNET_EINVAL;
}

/* A state on disk may have everything already. If it is older than a file with nothing but the
 * number, it was lost: ZMQNET_ESTATE. ZMQNET_EINVAL: the program has failed. */
static int load_state(struct zmqnet_raft *r, FILE *file)
{
    const struct zmqnet_raft_options *o = &r->options;
    uint64_t *on_disk = &r->callbacks.on_disk, needed = zn_raft_callers_last(r->callbacks.callers);
    if (!o->sync)
        return o->load(file, o->arg) == 0 ? 0 : ZMQNET_EINVAL;
    /* An empty state takes what there is: that of a backup may be ahead of its sessions. */
    if (*on_disk > 0 && *on_disk >= needed)
        return 0;
    int first = fgetc(file);
    if (first == EOF || ungetc(first, file) == EOF)
        return needed == 0 ? 0 : ZMQNET_ESTATE;
    if (o->load(file, o->arg) != 0 || ferror(file) || o->sync(on_disk, o->arg) != 0 ||
        *on_disk < needed)
        return ZMQNET_EINVAL;
    return 0;
}

/* Of a copy that was made without a leader. */
static int apply_unapplied(struct zmqnet_raft *r, const struct zn_bytes *saves)
{
    struct zn_reader in = {saves->data, saves->data + saves->n};
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
    int rc = 0;
    while (rc == 0 && in.at < in.end) {
        struct zn_raft_record save;
        struct zn_entries e = {0};
        struct zmqnet_applied applied;
        rc = zn_raft_record_decode(&in, &save, &e, promises);
        if (rc == 0)
            rc = e.n == 1 && e.at->command ? apply(r, save.first_index, e.at->command, &applied)
                                           : ZMQNET_EINVAL;
        zn_entries_free(&e);
    }
    return rc;
}

static int load_payload(struct zmqnet_raft *r, struct zn_snapshot_reader *reader,
                        struct zn_fault *fault)
{
    const char *name = reader->file.name;
    int rc = zn_raft_callers_load(r->callbacks.callers, get, reader->stream);
    if (rc == 0)
        rc = load_state(r, reader->stream);
    if (reader->failed.code != 0) { /* even if `load` has taken that for the end of the file */
        *fault = reader->failed;
        return fault->code;
    }
    if (rc == 0 && reader->unapplied.n > 0)
        rc = apply_unapplied(r, &reader->unapplied);
    switch (rc) {
    case 0: return 0;
    case ZMQNET_ENOMEM: return zn_fault_io(fault, name, ENOMEM);
    case ZMQNET_ESTATE:
        return zn_fault_refused(
            fault, "",
            "the program's state is older than the log: bring the state back; or, "
            "if other members have it, keep this directory and start with a new one");
    default:
        return zn_fault_refused(fault, name,
                                "the saved state cannot be loaded; if it is that of a different "
                                "program, start that one again");
    }
}

static void load(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    struct zn_fault *fault = &k->job.fault;
    struct zn_snapshot_reader reader;
    k->rc = zn_snapshot_open(&reader, r->dir.fd, zn_datafile_snapshot(k->snapshot.index),
                             ZN_IO_CACHED, fault);
    if (k->rc == 0)
        k->rc = zn_snapshot_begin_payload(&reader, fault);
    if (k->rc == 0)
        k->rc = load_payload(r, &reader, fault);
    zn_raft_command_drop(&k->members);
    k->members = zn_raft_command_ref(reader.members);
    zn_snapshot_close(&reader);
    k->applied_term = k->snapshot.term;
    if (k->rc == 0)
        atomic_store(&r->applied, k->snapshot.index);
}

static void run(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_callbacks *k = &r->callbacks;
    zn_ordered_call_back(r);
    if (k->state == ZN_STATE_SAVE)
        zn_save_begin(r, atomic_load(&r->applied), k->applied_term);
    if (k->state == ZN_STATE_LOAD)
        load(r);
    if (k->state == ZN_STATE_KEEP) {
        if (k->diag.text[0] && r->options.trouble)
            r->options.trouble(&k->diag, k->stopped, r->options.arg);
        end_failed(k);
        run_reads(r);
        apply_entries(r);
    }
    zn_ordered_call_back(NULL);
}

/* ---- in the loop: the results ---- */

static void loaded(struct zmqnet_raft *r)
{
    if (r->callbacks.rc != 0) {
        /* The state may be half loaded, so only a new start can try again. */
        const struct zn_fault *fault = &r->callbacks.job.fault;
        char remedy[128];
        snprintf(remedy, sizeof remedy, "%s, and start the replica again",
                 zn_fault_remedy(fault->error));
        zn_ordered_fault(r, ZN_STOPS, fault, fault->code == ZMQNET_ECONFIG ? NULL : remedy);
        return;
    }
    zn_compare_begin(r, r->callbacks.snapshot.index);
    if (r->callbacks.snapshot.index > r->recovery.snapshot.index) { /* from the leader */
        zn_raft_snapshot_installed(r->core, r->now_us, r->callbacks.members);
        zn_bad_file_new_snapshot(r);
        zn_snapshots_prune(r, &r->callbacks.snapshot);
        r->appends.leader = -1; /* it gets all again: the snapshot may have their entries */
    }
}

static void called_back(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    bool applied = k->n > 0;
    for (uint32_t i = 0; i < k->n; i++) {
        zn_compare_applied(&r->comparison, k->first + i, k->entries[i].sum);
        zn_raft_command_drop(&k->entries[i].command);
    }
    k->given -= k->n;
    k->n = 0;
    if (k->rc != 0)
        zn_ordered_say(r, ZN_STOPS, k->rc, "out of memory: start the replica again");
    else if (applied && !r->stopped)
        zn_raft_applied(r->core);
}

static void done(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_callbacks *k = &r->callbacks;
    k->running = false;
    if (k->state == ZN_STATE_KEEP)
        called_back(r);
    else if (k->state == ZN_STATE_SAVE)
        zn_save_begun(r);
    else if (k->state == ZN_STATE_LOAD && !r->stopped)
        loaded(r);
}

/* ---- in the loop: what is due ---- */

/* A backup is loaded when the log has begun with it. Entries up to the snapshot were committed before it came, and are
 * applied first. `load` waits for the end of a save, so that snapshots get their names in order. */
static bool is_state_due(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    bool waits = k->given > 0 && k->first <= r->to_load.index;
    k->state = ZN_STATE_KEEP;
    if (r->stopped)
        return false;
    if (r->load_due && r->core && !waits && r->save.state < ZN_SAVE_WRITES) {
        k->state = ZN_STATE_LOAD;
        k->snapshot = r->to_load;
        r->load_due = false;
    } else if (zn_save_is_due(r) && !r->load_due) {
        k->state = ZN_STATE_SAVE;
    }
    return k->state != ZN_STATE_KEEP;
}

/* The entries, and the callers that wait here for them. */
static void take_entries(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    k->n = r->stopped ? 0 : k->given;
    for (uint32_t i = 0; i < k->n; i++) {
        struct zn_committed *e = &k->entries[i];
        bool is_users = e->command && !zn_raft_is_configuration(e->command);
        e->append = is_users ? zn_append_take(r, e->command->id) : NULL;
    }
}

static bool are_calls_due(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    k->diag.text[0] = '\0';
    if (r->troubles_n > 0) {
        k->diag = r->troubles[0];
        memmove(r->troubles, r->troubles + 1, --r->troubles_n * sizeof *r->troubles);
    }
    k->stopped = r->stopped && r->troubles_n == 0;
    k->failed = zn_appends_take_failed(r);
    k->reads = zn_reads_take(r);
    take_entries(r);
    return k->diag.text[0] || k->failed || k->reads || k->n > 0;
}

bool zn_callbacks_turn(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    if (k->running || !(is_state_due(r) || are_calls_due(r)))
        return false;
    k->rc = 0;
    if (r->options.apply_in_loop && k->state == ZN_STATE_KEEP) {
        run(&k->job);
        done(&k->job);
        return true;
    }
    k->running = true;
    zn_worker_put(&r->callbacks_thread, &k->job, r, run, done);
    return false;
}

/* ---- start and end ---- */

int zn_callbacks_open(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    k->job.raft = r;
    zn_compare_begin(r, 0);
    return zn_raft_callers_open(&k->callers, ZN_RAFT_ANSWERS_MAX, ZN_RAFT_ANSWER_BYTES_MAX,
                                zn_rand_incarnation());
}

/* After the end of the loop. Callbacks may still be running, and the thread takes the place of the loop. When the worker
 * closes, it calls done() once more, which then finds nothing to do. */
static void run_last(struct zn_job *job)
{
    struct zmqnet_raft *r = job->raft;
    struct zn_callbacks *k = &r->callbacks;
    if (k->running)
        done(&k->job);
    while (is_state_due(r) || are_calls_due(r)) {
        run(&k->job);
        done(&k->job);
    }
}

void zn_callbacks_end(struct zmqnet_raft *r)
{
    zn_worker_put(&r->callbacks_thread, &r->last_callbacks, r, run_last, done);
}

void zn_callbacks_close(struct zmqnet_raft *r)
{
    struct zn_callbacks *k = &r->callbacks;
    zn_worker_close(&r->callbacks_thread);
    while (k->given > 0)
        zn_raft_command_drop(&k->entries[--k->given].command);
    zn_raft_callers_close(&k->callers);
    zn_bytes_free(&k->noted);
    zn_raft_command_drop(&k->members);
}
