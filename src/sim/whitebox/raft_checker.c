/* SPDX-License-Identifier: MIT */
#include "sim/whitebox/raft_checker.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "raft/internal.h"
#include "raft/limits.h"

/* ---- the books: each of these structs is the row of a table ---- */

struct index {
    size_t entry;            /* the latest one with this index: its row plus 1; 0: none */
    bool is_committed;       /* not those of a restored backup, which no log has had */
    uint64_t committed_term; /* of the entry */
};

/* Every entry that any log has had. */
struct entry {
    size_t earlier; /* with the same index, as `entry` above */
    uint64_t term, previous_term;
    uint64_t hash;
    uint64_t configuration_hash, configuration_index; /* the latest up to here; 0: unknown */
};

/* Every term that has had a leader. */
struct term {
    uint64_t number, leader_id;
    uint64_t first_index, last_index; /* of its entries */
    uint64_t round;                   /* the last one that has begun */
    uint64_t confirmed_us;            /* a majority has followed the leader since then */
    uint64_t lease_until_us;          /* even if it has crashed: its successor cannot tell */
};

struct round {
    uint64_t term, number, begun_us;
};

/* What candidates and leaders have counted of a member. */
struct promise {
    uint64_t member_id;
    uint64_t term, voted_for, index;
    uint64_t committed_index; /* in any term */
};

#define ROWS(table, type) ((struct type *)(table).at)
#define ADD_ROW(checker, table, type)                                                              \
    ((struct type *)add_row(checker, &(checker)->table, sizeof(struct type)))

/* All zero. Moves the other rows. */
static void *add_row(struct sim_raft_checker *checker, struct sim_raft_table *table, size_t bytes)
{
    if (table->n == table->capacity) {
        table->capacity = 2 * table->capacity + 16;
        table->at = checker->reallocate(table->at, table->capacity * bytes);
        assert(table->at);
    }
    return memset((char *)table->at + table->n++ * bytes, 0, bytes);
}

void sim_raft_checker_close(struct sim_raft_checker *checker)
{
    free(checker->indexes.at);
    free(checker->entries.at);
    free(checker->terms.at);
    free(checker->rounds.at);
    free(checker->promises.at);
}

static void copy_table(struct sim_raft_checker *checker, struct sim_raft_table *to,
                       const struct sim_raft_table *from, size_t bytes)
{
    to->n = 0;
    for (size_t i = 0; i < from->n; i++)
        memcpy(add_row(checker, to, bytes), (const char *)from->at + i * bytes, bytes);
}

void sim_raft_checker_copy(struct sim_raft_checker *to, const struct sim_raft_checker *from)
{
    to->reallocate = from->reallocate;
    to->commit_index = from->commit_index;
    copy_table(to, &to->indexes, &from->indexes, sizeof(struct index));
    copy_table(to, &to->entries, &from->entries, sizeof(struct entry));
    copy_table(to, &to->terms, &from->terms, sizeof(struct term));
    copy_table(to, &to->rounds, &from->rounds, sizeof(struct round));
    copy_table(to, &to->promises, &from->promises, sizeof(struct promise));
}

static struct index *index_at(struct sim_raft_checker *checker, uint64_t index)
{
    while (checker->indexes.n <= index)
        (void)ADD_ROW(checker, indexes, index);
    return &ROWS(checker->indexes, index)[index];
}

static const struct entry *find_entry(struct sim_raft_checker *checker, uint64_t index,
                                      uint64_t term)
{
    const struct entry *entries = ROWS(checker->entries, entry);
    for (size_t row = index_at(checker, index)->entry; row != 0; row = entries[row - 1].earlier)
        if (entries[row - 1].term == term)
            return &entries[row - 1];
    return NULL;
}

static struct term *find_term(const struct sim_raft_checker *checker, uint64_t number)
{
    for (size_t i = checker->terms.n; i-- > 0;)
        if (ROWS(checker->terms, term)[i].number == number)
            return &ROWS(checker->terms, term)[i];
    return NULL;
}

/* 0: there is no such round. */
static uint64_t round_begun_us(const struct sim_raft_checker *checker, uint64_t term,
                               uint64_t number)
{
    const struct round *rounds = ROWS(checker->rounds, round);
    for (size_t i = checker->rounds.n; i-- > 0;)
        if (rounds[i].term == term && rounds[i].number == number)
            return rounds[i].begun_us;
    return 0;
}

static struct promise *promise_of(struct sim_raft_checker *checker, uint64_t member_id)
{
    for (size_t i = 0; i < checker->promises.n; i++)
        if (ROWS(checker->promises, promise)[i].member_id == member_id)
            return &ROWS(checker->promises, promise)[i];
    struct promise *promise = ADD_ROW(checker, promises, promise);
    promise->member_id = member_id;
    return promise;
}

static struct sim_raft_answers *answers_of(struct sim_raft_replica *replica, uint64_t member_id)
{
    for (int i = 0; i < replica->answers_n; i++)
        if (replica->answers[i].member_id == member_id)
            return &replica->answers[i];
    assert((size_t)replica->answers_n < sizeof replica->answers / sizeof *replica->answers);
    replica->answers[replica->answers_n] = (struct sim_raft_answers){.member_id = member_id};
    return &replica->answers[replica->answers_n++];
}

__attribute__((format(printf, 2, 3))) static void fail(const struct sim_raft_replica *replica,
                                                       const char *format, ...)
{
    struct sim_raft_checker *checker = replica->checker;
    if (checker->failure[0] != '\0')
        return;
    va_list args;
    va_start(args, format);
    vsnprintf(checker->failure, sizeof checker->failure, format, args);
    va_end(args);
}

/* ---- 1. log matching ---- */

static uint64_t hash_of(const struct zn_raft_command *command)
{
    if (!command)
        return 0;
    uint64_t seed = command->id.origin + 31 * command->id.seq + (command->since << 32);
    return XXH3_64bits_withSeed(command->body, command->bytes, seed);
}

static void add_entry(struct sim_raft_checker *checker, uint64_t index, uint64_t previous_term,
                      const struct zn_raft_entry *entry)
{
    struct entry row = {
        .earlier = index_at(checker, index)->entry,
        .term = entry->term,
        .previous_term = previous_term,
        .hash = hash_of(entry->command),
    };
    const struct entry *previous = find_entry(checker, index - 1, previous_term);
    if (zn_raft_is_configuration(entry->command)) {
        row.configuration_hash = row.hash;
        row.configuration_index = index;
    } else if (previous) {
        row.configuration_hash = previous->configuration_hash;
        row.configuration_index = previous->configuration_index;
    }
    *ADD_ROW(checker, entries, entry) = row;
    index_at(checker, index)->entry = checker->entries.n;
}

static void check_entries(const struct sim_raft_replica *replica, const char *verb, uint64_t index,
                          uint64_t previous_term, const struct zn_raft_entry *entries, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        const struct entry *known = find_entry(replica->checker, index + i, entries[i].term);
        if (!known || known->hash != hash_of(entries[i].command))
            fail(replica,
                 "%s an entry %" PRIu64 " that the leader of term %" PRIu64 " has not made", verb,
                 index + i, entries[i].term);
        else if (known->previous_term != previous_term)
            fail(replica, "%s entry %" PRIu64 " behind one of term %" PRIu64 ", not of %" PRIu64,
                 verb, index + i, previous_term, known->previous_term);
        previous_term = entries[i].term;
    }
}

static void check_is_committed(const struct sim_raft_replica *replica, const char *verb,
                               uint64_t index, uint64_t term)
{
    const struct index *known = index_at(replica->checker, index);
    if (index > replica->checker->commit_index)
        fail(replica, "%s entry %" PRIu64 ", which no leader has committed", verb, index);
    else if (known->is_committed && known->committed_term != term)
        fail(replica,
             "%s entry %" PRIu64 " of term %" PRIu64 ", but that of %" PRIu64 " is committed", verb,
             index, term, known->committed_term);
}

/* The last index up to which the log is as it was at the last step. */
static uint64_t unchanged_index(const struct sim_raft_replica *replica)
{
    const struct zn_raft_log *log = &replica->raft->log;
    uint64_t index = replica->last_index;
    uint64_t term = replica->last_term;
    for (; index > log->base; index--) {
        if (index <= log->last && zn_raft_log_term(log, index) == term)
            break;
        const struct entry *entry = find_entry(replica->checker, index, term);
        term = entry ? entry->previous_term : ZN_RAFT_NO_TERM;
    }
    return index;
}

static void check_log(struct sim_raft_replica *replica)
{
    const struct zn_raft *r = replica->raft;
    uint64_t unchanged = unchanged_index(replica);
    if (unchanged < replica->commit_index)
        fail(replica, "drops entry %" PRIu64 ", which it has committed", unchanged + 1);
    if (unchanged < replica->last_index && replica->leads && r->role == ZN_RAFT_ROLE_LEADER)
        fail(replica, "drops entry %" PRIu64 " while it leads", unchanged + 1);
    if (replica->was_seen) {
        replica->durable.has_truncated_entries |= unchanged < replica->durable.index;
        replica->writing.has_truncated_entries |= unchanged < replica->writing.index;
        replica->durable.index = zn_raft_min(replica->durable.index, unchanged);
        replica->writing.index = zn_raft_min(replica->writing.index, unchanged);
    }

    for (uint64_t index = zn_raft_max(unchanged, r->log.base) + 1; index <= r->log.last; index++) {
        const struct zn_raft_entry entry = zn_raft_log_entry(&r->log, index);
        uint64_t previous_term = zn_raft_log_term(&r->log, index - 1);
        if (!find_entry(replica->checker, index, entry.term))
            add_entry(replica->checker, index, previous_term, &entry);
        check_entries(replica, "has", index, previous_term, &entry, 1);
    }
    replica->last_index = r->log.last;
    replica->last_term = zn_raft_log_last_term(&r->log);
    if (replica->last_term > r->state.term)
        fail(replica, "has an entry of a later term than its own");
}

/* Entries from the WAL are filled in by the driver, so only their receiver can show them. */
static void check_append_entries(const struct sim_raft_replica *replica,
                                 const struct zn_raft_append_entries *request)
{
    uint64_t first = request->prev_log_index + 1;
    check_entries(replica, "is sent", first, request->prev_log_term, request->entries,
                  request->entries_n);
    for (uint32_t i = 0; i < request->entries_n && first + i <= request->leader_commit; i++)
        check_is_committed(replica, "is sent", first + i, request->entries[i].term);
}

/* Whether the leader of a term has this entry. Its own ones lead back to all the others. */
static bool leader_has(struct sim_raft_checker *checker, const struct term *of, uint64_t index,
                       uint64_t term)
{
    if (index >= of->first_index)
        return index <= of->last_index && term == of->number;
    uint64_t its_term = of->number;
    for (uint64_t i = of->first_index; i > index; i--) {
        const struct entry *entry = find_entry(checker, i, its_term);
        if (!entry)
            return true; /* within a restored backup */
        its_term = entry->previous_term;
    }
    return its_term == term;
}

/* ---- 2. durability ---- */

static uint64_t durable_index(const struct sim_raft_replica *replica)
{
    return zn_raft_max(replica->durable.index, replica->raft->snapshot.index);
}

void sim_raft_check_record(struct sim_raft_replica *replica, const struct zn_raft_record *record)
{
    replica->writing = (struct sim_raft_disk){.state = record->state};
    if (record->prev_term == ZN_RAFT_NO_TERM)
        return; /* a witness's configuration */
    if (record->first_index > durable_index(replica) + 1)
        fail(replica, "leaves a gap in its WAL, before entry %" PRIu64, record->first_index);
    check_entries(replica, "writes", record->first_index, record->prev_term, record->entries,
                  record->entries_n);
    if (record->commit_index > replica->checker->commit_index)
        fail(replica, "records entry %" PRIu64 " as committed", record->commit_index);
    replica->writing.index = record->first_index + record->entries_n - 1;
}

void sim_raft_note_persisted(struct sim_raft_replica *replica)
{
    replica->durable = replica->writing;
}

/* voted_for 0: only the term. */
static void check_state_is_durable(const struct sim_raft_replica *replica, const char *verb,
                                   uint64_t voted_for)
{
    const struct zn_raft_hard_state *state = &replica->raft->state;
    const struct zn_raft_hard_state *durable = &replica->durable.state;
    if (durable->member_id != state->member_id || durable->term != state->term)
        fail(replica, "%s in term %" PRIu64 ", which is not on its disk", verb, state->term);
    else if (voted_for != 0 && durable->voted_for != voted_for)
        fail(replica, "%s in term %" PRIu64 ", and its disk lacks that vote", verb, state->term);
}

static void check_acknowledgement(const struct sim_raft_replica *replica, uint64_t index)
{
    const struct zn_raft *r = replica->raft;
    const struct term *term = find_term(replica->checker, r->state.term);
    if (index > durable_index(replica))
        fail(replica, "acknowledges entry %" PRIu64 ", which is not on its disk", index);
    else if (term && index > r->commit_index &&
             !leader_has(replica->checker, term, index, zn_raft_log_term(&r->log, index)))
        fail(replica, "acknowledges entry %" PRIu64 ", which is not the leader's", index);
}

/* Invariant 8. A snapshot of the current term supersedes the older contents of the WAL. */
static void check_state_on_disk(const struct sim_raft_replica *replica, uint64_t index)
{
    const struct zn_raft *r = replica->raft;
    const struct sim_raft_disk *durable = &replica->durable;
    if (index <= durable_index(replica) || r->snapshot.term == r->state.term)
        return;
    if (durable->has_truncated_entries)
        fail(replica, "applies entry %" PRIu64 ", but its WAL has conflicting entries", index);
    else if (durable->state.term != 0 && durable->state.term < r->state.term)
        fail(replica, "applies entry %" PRIu64 ", but its WAL has an older term", index);
}

void sim_raft_check_action(struct sim_raft_replica *replica, const struct zn_raft_action *action)
{
    const struct zn_raft_message *m = &action->message;
    const struct zn_raft_hard_state *durable = &replica->durable.state;
    if (action->type == ZN_RAFT_ACT_APPLY)
        for (uint32_t i = 0; i < action->entries_n; i++)
            check_is_committed(replica, "applies", action->index + i, action->entries[i].term);
    if (action->type == ZN_RAFT_ACT_APPLY && replica->has_state_on_disk)
        check_state_on_disk(replica, action->index + action->entries_n - 1);
    if (action->type != ZN_RAFT_ACT_SEND)
        return;

    if (m->type == ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE && m->request_vote_response.vote_granted)
        check_state_is_durable(replica, "votes", m->to);
    if (zn_raft_is_response_to_leader(m))
        check_state_is_durable(replica, "follows", 0);
    if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE)
        check_acknowledgement(replica, m->append_entries_response.match_index);
    if (m->type == ZN_RAFT_MSG_WITNESS_RESPONSE && m->witness_response.match_index > 0 &&
        (durable->witnessed_term != m->term ||
         durable->witnessed_index < m->witness_response.match_index))
        fail(replica, "witnesses entry %" PRIu64 " before that is on its disk",
             m->witness_response.match_index);
    if (m->type == ZN_RAFT_MSG_WITNESS && m->witness.index > durable_index(replica))
        fail(replica, "has entry %" PRIu64 " witnessed, which is not on its disk",
             m->witness.index);
}

static void note_promise(struct sim_raft_replica *replica, const struct sim_raft_answers *answers)
{
    const struct zn_raft *r = replica->raft;
    struct promise *promise = promise_of(replica->checker, answers->member_id);
    uint64_t committed_index = zn_raft_min(answers->index, r->commit_index);
    promise->committed_index = zn_raft_max(promise->committed_index, committed_index);
    if (promise->term > r->state.term)
        return;
    if (promise->term < r->state.term) {
        promise->term = r->state.term;
        promise->voted_for = 0;
        promise->index = 0;
    }
    if (answers->has_voted)
        promise->voted_for = r->state.member_id;
    promise->index = zn_raft_max(promise->index, answers->index);
}

static void check_promises(const struct sim_raft_replica *replica)
{
    const struct zn_raft *r = replica->raft;
    if (zn_raft_is_recovering(r) || replica->may_be_stale)
        return;
    const struct promise *promise = promise_of(replica->checker, r->state.member_id);
    bool is_of_this_term = promise->term == r->state.term;
    uint64_t index = zn_raft_max(promise->committed_index, is_of_this_term ? promise->index : 0);
    if (promise->term > r->state.term)
        fail(replica, "has forgotten term %" PRIu64, promise->term);
    if (is_of_this_term && promise->voted_for != 0 && promise->voted_for != r->state.voted_for)
        fail(replica, "has forgotten its vote in term %" PRIu64, promise->term);
    if (index > zn_raft_max(r->log.last, r->state.witnessed_index))
        fail(replica, "has forgotten entry %" PRIu64 ", which it has acknowledged", index);
}

/* ---- majorities ---- */

void sim_raft_check_arrival(struct sim_raft_replica *replica, const struct zn_raft_message *m)
{
    const struct zn_raft *r = replica->raft;
    if (replica->checker->has_forgeries)
        return;
    if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES)
        check_append_entries(replica, &m->append_entries);
    if (m->type == ZN_RAFT_MSG_INSTALL_SNAPSHOT)
        check_is_committed(replica, "is sent a snapshot at", m->install_snapshot.last_index,
                           m->install_snapshot.last_term);

    bool is_vote =
        m->type == ZN_RAFT_MSG_REQUEST_VOTE_RESPONSE && m->request_vote_response.vote_granted;
    bool counts = is_vote ? r->candidate.votes != 0
                          : r->role == ZN_RAFT_ROLE_LEADER && zn_raft_is_response_to_leader(m);
    if (!counts || m->to != r->state.member_id || m->term != r->state.term)
        return;
    struct sim_raft_answers *answers = answers_of(replica, m->from);
    uint64_t index = 0;
    uint64_t round = 0;
    if (is_vote) {
        answers->has_voted = true;
    } else if (m->type == ZN_RAFT_MSG_APPEND_ENTRIES_RESPONSE) {
        index = m->append_entries_response.match_index;
        round = m->append_entries_response.round;
    } else if (m->type == ZN_RAFT_MSG_WITNESS_RESPONSE) {
        index = m->witness_response.match_index;
        round = m->witness_response.round;
    } else {
        round = m->install_snapshot_response.round;
    }
    answers->index = zn_raft_max(answers->index, index);
    if (round > answers->round) {
        answers->round = round;
        answers->round_us = round_begun_us(replica->checker, m->term, round);
    }
    note_promise(replica, answers);
}

/* What a majority of the voters has answered at least, in each field by itself. The replica's own
 * answers are those of this moment. */
static struct sim_raft_answers majority_of(struct sim_raft_replica *replica, uint64_t now_us)
{
    struct sim_raft_answers *own = answers_of(replica, replica->state.member_id);
    own->has_voted = true;
    own->index = durable_index(replica);
    own->round_us = now_us;

    int n = replica->voters.n;
    const struct sim_raft_answers *all[ZN_RAFT_MEMBERS_MAX];
    int votes_n = 0;
    for (int i = 0; i < n; i++) {
        all[i] = answers_of(replica, replica->voters.ids[i]);
        votes_n += all[i]->has_voted;
    }
    struct sim_raft_answers majority = {.has_voted = 2 * votes_n > n};
    for (int i = 0; i < n; i++) {
        int holding_n = 0;
        int following_n = 0;
        for (int k = 0; k < n; k++) {
            holding_n += all[k]->index >= all[i]->index;
            following_n += all[k]->round_us >= all[i]->round_us;
        }
        if (2 * holding_n > n)
            majority.index = zn_raft_max(majority.index, all[i]->index);
        if (2 * following_n > n)
            majority.round_us = zn_raft_max(majority.round_us, all[i]->round_us);
    }
    return majority;
}

/* So a wrong count fails before it has tipped a majority. */
static void check_progress(struct sim_raft_replica *replica)
{
    const struct zn_raft *r = replica->raft;
    for (int slot = 1; slot < r->tracker.n; slot++) {
        if (!zn_raft_has(r->tracker.members, slot))
            continue;
        const struct zn_raft_progress *progress = &r->tracker.peers[slot].progress;
        const struct sim_raft_answers *answers = answers_of(replica, zn_raft_member_id(r, slot));
        if (progress->match_index > answers->index)
            fail(replica,
                 "counts a copy of entry %" PRIu64 " that was not acknowledged in its term",
                 progress->match_index);
        if (progress->acked_round > answers->round)
            fail(replica, "counts an answer to round %" PRIu64 " that has not come in its term",
                 progress->acked_round);
    }
}

/* ---- 3. votes ---- */

static void check_hard_state(struct sim_raft_replica *replica)
{
    const struct zn_raft_hard_state *before = &replica->state;
    const struct zn_raft_hard_state *state = &replica->raft->state;
    if (state->term < before->term)
        fail(replica, "goes back from term %" PRIu64 " to %" PRIu64, before->term, state->term);
    if (state->term != before->term || state->member_id != before->member_id) {
        replica->answers_n = 0;
        replica->leads = false;
    } else if (before->voted_for != 0 && state->voted_for != before->voted_for) {
        fail(replica, "takes back its vote in term %" PRIu64, state->term);
    }
    replica->state = *state;
}

static bool lacks(const struct zn_raft_request_vote *candidate, uint64_t index, uint64_t term)
{
    return candidate->last_log_term < term ||
           (candidate->last_log_term == term && candidate->last_log_index < index);
}

void sim_raft_check_received(struct sim_raft_replica *replica, const struct zn_raft_message *m,
                             uint64_t now_us)
{
    const struct zn_raft_hard_state *state = &replica->raft->state;
    bool had_voted = replica->state.term == state->term && replica->state.voted_for != 0;
    sim_raft_check(replica, now_us);
    if (m->type != ZN_RAFT_MSG_REQUEST_VOTE || had_voted || state->voted_for != m->from)
        return;
    if (lacks(&m->request_vote, replica->last_index, replica->last_term) ||
        lacks(&m->request_vote, state->witnessed_index, state->witnessed_term))
        fail(replica, "votes for a log that is behind its own, in term %" PRIu64, state->term);
}

static void check_election(struct sim_raft_replica *replica, uint64_t now_us)
{
    struct sim_raft_checker *checker = replica->checker;
    const struct zn_raft *r = replica->raft;
    if (find_term(checker, r->state.term))
        fail(replica, "is the second leader of term %" PRIu64, r->state.term);
    *ADD_ROW(checker, terms, term) = (struct term){
        .number = r->state.term,
        .leader_id = r->state.member_id,
        .first_index = r->log.last,
    };
    check_state_is_durable(replica, "leads", r->state.member_id);
    if (!checker->has_forgeries && !majority_of(replica, now_us).has_voted)
        fail(replica, "leads term %" PRIu64 " without the votes of a majority", r->state.term);
}

/* Also later: an earlier leader may commit after the election. */
static void check_leader_completeness(const struct sim_raft_replica *replica)
{
    const struct zn_raft *r = replica->raft;
    uint64_t index = replica->checker->commit_index;
    uint64_t term = index_at(replica->checker, index)->committed_term;
    if (term > r->state.term || index <= r->log.base)
        return;
    if (index > r->log.last || zn_raft_log_term(&r->log, index) != term)
        fail(replica, "leads term %" PRIu64 " without entry %" PRIu64 ", which is committed",
             r->state.term, index);
}

/* ---- 6. leases ---- */

/* Rounded up. */
static uint64_t true_us(const struct sim_raft_replica *replica, uint64_t clock_us)
{
    if (clock_us <= replica->clock_offset_us)
        return 0;
    if (clock_us == UINT64_MAX)
        return UINT64_MAX;
    uint64_t elapsed_us = clock_us - replica->clock_offset_us;
    return (elapsed_us * 1000 + replica->clock_permille - 1) / replica->clock_permille;
}

static void check_leases_have_ended(const struct sim_raft_replica *replica, uint64_t by_us)
{
    for (size_t i = 0; i < replica->checker->terms.n; i++) {
        const struct term *earlier = &ROWS(replica->checker->terms, term)[i];
        if (earlier->leader_id == replica->state.member_id)
            continue; /* it knows that it no longer uses that one */
        if (earlier->number < replica->state.term && earlier->lease_until_us > by_us)
            fail(replica, "may commit in term %" PRIu64 " during the lease of term %" PRIu64,
                 replica->state.term, earlier->number);
    }
}

static void check_lease(const struct sim_raft_replica *replica, struct term *term, uint64_t now_us)
{
    const struct zn_raft *r = replica->raft;
    uint64_t until_us = true_us(replica, r->lease.expires_us);
    uint64_t duration_us = true_us(replica, replica->clock_offset_us + ZN_RAFT_LEASE_US);
    if (until_us > term->confirmed_us + duration_us && !replica->checker->has_forgeries)
        fail(replica, "has a longer lease than a majority has given it");
    if (until_us != 0 && !zn_raft_has(r->tracker.voters, ZN_RAFT_SELF))
        fail(replica, "has a lease without a vote: a sole voter would not wait");
    check_leases_have_ended(replica,
                            zn_raft_max(now_us, true_us(replica, r->lease.commit_after_us)));

    /* It is of no use before the first commit. One that was released has lasted until now. */
    if (r->commit_index >= term->first_index)
        term->lease_until_us = zn_raft_max(until_us, zn_raft_min(term->lease_until_us, now_us));
}

/* ---- 4. commitment ---- */

static void check_commit(struct sim_raft_replica *replica, uint64_t majority_index, uint64_t now_us)
{
    struct sim_raft_checker *checker = replica->checker;
    const struct zn_raft *r = replica->raft;
    if (zn_raft_log_term(&r->log, r->commit_index) != r->state.term)
        fail(replica, "commits entry %" PRIu64 ", of an earlier term, by counting copies",
             r->commit_index);
    if (r->commit_index > majority_index && !checker->has_forgeries)
        fail(replica, "commits entry %" PRIu64 ", which no majority has on disk", r->commit_index);
    check_leases_have_ended(replica, now_us);
    while (checker->commit_index < r->commit_index) {
        struct index *index = index_at(checker, ++checker->commit_index);
        index->is_committed = true;
        index->committed_term = zn_raft_log_term(&r->log, checker->commit_index);
    }
}

/* ---- 5. reads ---- */

static void check_reads(struct sim_raft_replica *replica, uint64_t now_us)
{
    const struct zn_raft_reads *reads = &replica->raft->reads;
    while (replica->last_read_id < reads->last_id) {
        uint64_t id = ++replica->last_read_id;
        replica->reads[id % SIM_RAFT_READS_KEPT] =
            (struct sim_raft_read){id, now_us, replica->checker->commit_index};
    }
    const struct sim_raft_read *read = &replica->reads[reads->confirmed_id % SIM_RAFT_READS_KEPT];
    if (reads->confirmed_id == replica->confirmed_read_id || read->id != reads->confirmed_id)
        return;
    replica->confirmed_read_id = reads->confirmed_id;
    if (reads->confirmed_index < read->commit_index)
        fail(replica, "reads after entry %" PRIu64 ", but %" PRIu64 " was committed before",
             reads->confirmed_index, read->commit_index);
    const struct term *term = find_term(replica->checker, replica->state.term);
    if (!term || zn_raft_max(term->confirmed_us, term->lease_until_us) < read->begun_us)
        fail(replica, "reads without a lease, and without a later round that a majority answered");
}

/* ---- 7. configurations ---- */

static struct sim_raft_voters voters_of(const struct zn_raft_command *configuration)
{
    struct zn_raft_configuration decoded;
    struct sim_raft_voters voters = {0};
    zn_raft_configuration_decode(configuration, &decoded);
    for (int i = 0; i < decoded.n; i++)
        if (zn_raft_is_voter(decoded.members[i].role))
            voters.ids[voters.n++] = decoded.members[i].id;
    return voters;
}

static void check_change(const struct sim_raft_replica *replica, const struct sim_raft_voters *next)
{
    const struct zn_raft *r = replica->raft;
    int changed_n = replica->voters.n + next->n;
    for (int i = 0; i < replica->voters.n; i++)
        for (int k = 0; k < next->n; k++)
            changed_n -= 2 * (replica->voters.ids[i] == next->ids[k]);
    if (changed_n > 1)
        fail(replica, "changes %d voters at once", changed_n);

    uint64_t index = r->log.configuration_index - 1;
    const struct entry *before =
        find_entry(replica->checker, index, zn_raft_log_term(&r->log, index));
    if (before && before->configuration_index > replica->commit_index)
        fail(replica, "changes the configuration before entry %" PRIu64 ", the last, is committed",
             before->configuration_index);
    if (replica->commit_index < find_term(replica->checker, r->state.term)->first_index)
        fail(replica, "changes the configuration before it has committed an entry of its term");
}

static void check_configuration(struct sim_raft_replica *replica)
{
    const struct zn_raft *r = replica->raft;
    uint64_t hash = hash_of(r->tracker.configuration);
    uint64_t index = r->tracker.configuration_index;
    if (hash != replica->configuration_hash || index != replica->configuration_index) {
        const struct sim_raft_voters voters = voters_of(r->tracker.configuration);
        if (replica->leads)
            check_change(replica, &voters);
        replica->configuration_hash = hash;
        replica->configuration_index = index;
        replica->voters = voters;
    }
    if (__builtin_popcountll(r->tracker.voters) != replica->voters.n)
        fail(replica, "counts other voters than its configuration has");

    const struct entry *last = find_entry(replica->checker, r->log.last, replica->last_term);
    if (!last || zn_raft_is_recovering(r))
        return;
    /* A witness is given its configuration without an entry, and may have another role by now. */
    bool may_be_given = r->state.witnessed_index != 0 && last->configuration_index <= r->log.base;
    bool is_elsewhere = index > r->log.base && index != last->configuration_index;
    if ((is_elsewhere || last->configuration_hash != hash) && !may_be_given)
        fail(replica, "goes by another configuration than the last one in its log, entry %" PRIu64,
             last->configuration_index);
}

/* ---- a step ---- */

/* That what it has replayed is durable is for the driver's simulator to check. */
static void see_first(struct sim_raft_replica *replica)
{
    const struct zn_raft *r = replica->raft;
    if (!r->wal.state_dirty)
        replica->durable.state = r->state;
    replica->durable.index = r->log.persisted;
    replica->last_read_id = r->reads.last_id;
    if (replica->checker->terms.n == 0) /* the log may begin with a backup */
        replica->checker->commit_index =
            zn_raft_max(replica->checker->commit_index, r->snapshot.index);
}

/* Also if it has stepped down at the end of this step. */
static void check_leader(struct sim_raft_replica *replica, uint64_t now_us)
{
    struct sim_raft_checker *checker = replica->checker;
    const struct zn_raft *r = replica->raft;
    struct term *term = find_term(checker, r->state.term);
    term->last_index = r->log.last;
    while (term->round < r->leader.round)
        *ADD_ROW(checker, rounds, round) = (struct round){term->number, ++term->round, now_us};
    const struct sim_raft_answers majority = majority_of(replica, now_us);
    term->confirmed_us = zn_raft_max(term->confirmed_us, majority.round_us);

    if (!checker->has_forgeries)
        check_progress(replica);
    check_leader_completeness(replica);
    /* At its election it only knows what others have committed. */
    if (replica->leads && r->commit_index > replica->commit_index)
        check_commit(replica, majority.index, now_us);
    check_lease(replica, term, now_us);
}

void sim_raft_check(struct sim_raft_replica *replica, uint64_t now_us)
{
    const struct zn_raft *r = replica->raft;
    bool leads = r->role == ZN_RAFT_ROLE_LEADER;
    if (replica->checker->failure[0] != '\0')
        return; /* the books may contradict each other */
    if (!replica->was_seen)
        see_first(replica);
    /* A new witness discards what only its WAL had shown to be committed. Any witness may forget
     * its snapshot. */
    bool has_nothing = zn_raft_is_empty_witness(r) && r->snapshot.index == 0;
    if ((replica->may_discard || has_nothing) && r->state.witnessed_index >= replica->commit_index)
        replica->commit_index = zn_raft_min(replica->commit_index, r->commit_index);
    replica->may_discard = zn_raft_replay_index(r) != 0 && r->last_applied == r->snapshot.index;
    check_hard_state(replica);
    check_log(replica);
    if (r->log.persisted > durable_index(replica))
        fail(replica, "takes entry %" PRIu64 " for durable, which it is not", r->log.persisted);
    check_configuration(replica);

    if (leads && !replica->leads)
        check_election(replica, now_us);
    if (leads || replica->leads)
        check_leader(replica, now_us);
    if (r->commit_index < replica->commit_index)
        fail(replica, "takes back the commit of entry %" PRIu64, replica->commit_index);
    if (r->commit_index > replica->commit_index) /* by rule 1, the last entry speaks for all */
        check_is_committed(replica, "commits", r->commit_index,
                           zn_raft_log_term(&r->log, r->commit_index));
    if (!replica->checker->has_forgeries) {
        check_promises(replica);
        check_reads(replica, now_us);
    }
    replica->commit_index = r->commit_index;
    replica->leads = leads;
    replica->was_seen = true;
}
