/* SPDX-License-Identifier: MIT */
#include "sim/user/compare.h"

#include <inttypes.h>
#include <string.h>

#include "sim/kernel/memory.h"

#define PHRASE_MAX 224

static struct sim_record **records; /* by index, with gaps */
static size_t records_capacity;

struct sim_record *sim_record_add(const struct zmqnet_entry *entry)
{
    records = sim_grow(records, &records_capacity, (size_t)entry->index + 1, sizeof *records);
    if (records[entry->index])
        return records[entry->index];
    struct sim_record *record = sim_alloc(sizeof *record);
    record->index = entry->index;
    record->version = entry->version;
    record->body = sim_bytes_copy(entry->body, entry->body_bytes);
    if (sim_user.test->query)
        record->query = sim_bytes_generate(sim_user.test->query);
    else if (sim_one_in(2))
        record->query = record->body;
    records[entry->index] = record;
    return record;
}

struct sim_record *sim_record_find(uint64_t index)
{
    for (size_t n = (size_t)sim_min(index + 1, records_capacity); n > 0; n--)
        if (records[n - 1])
            return records[n - 1];
    return NULL;
}

static struct request {
    struct request *earlier;
    struct zmqnet_id id;
    struct sim_bytes body;
} * last_request;

void sim_request_add(const struct zmqnet_request *request)
{
    struct request *added = sim_alloc(sizeof *added);
    *added = (struct request){last_request, request->id,
                              sim_bytes_copy(request->body, request->body_bytes)};
    last_request = added;
}

struct sim_bytes sim_request_find(struct zmqnet_id id)
{
    const struct request *request = last_request;
    while (request && (request->id.origin != id.origin || request->id.seq != id.seq))
        request = request->earlier;
    return request ? request->body : (struct sim_bytes){0}; /* a step of the service core */
}

static size_t first_difference(struct sim_bytes a, struct sim_bytes b)
{
    size_t i = 0;
    while (i < a.n && i < b.n && ((const char *)a.data)[i] == ((const char *)b.data)[i])
        i++;
    return i;
}

bool sim_observations_equal(struct sim_observation a, struct sim_observation b)
{
    return a.code == b.code && a.bytes.n == b.bytes.n &&
           (a.bytes.n == 0 || memcmp(a.bytes.data, b.bytes.data, a.bytes.n) == 0);
}

/* ---- the text of a failure ---- */

static void describe(char text[PHRASE_MAX], const struct sim_witness *witness,
                     enum sim_aspect aspect, size_t offset)
{
    const struct sim_replica *replica = &witness->replica;
    const struct sim_quote quote = sim_quote(witness->observation.bytes, offset);
    bool is_previous = &replica->release->test != sim_user.test;
    char origin[80] = "", what[32];
    if (replica->loaded_index != 0)
        snprintf(origin, sizeof origin, ", which %s the state after entry %" PRIu64 ",",
                 replica->was_on_disk ? "restarted with" : "loaded", replica->loaded_index);
    if (aspect == SIM_ASPECT_STATE)
        snprintf(what, sizeof what, replica->release->log.digest ? "computed the digest" : "saved");
    else
        snprintf(what, sizeof what, "returned %d with", witness->observation.code);
    snprintf(text, PHRASE_MAX, "%s%s%s %s %s", replica->host->name,
             is_previous ? " (previous release)" : "", origin, what, quote.text);
}

/* As sim_replica_leave() leaves it. */
static bool is_poison(struct sim_bytes bytes)
{
    return bytes.n >= 2 && memcmp(bytes.data, (const char *)bytes.data + 1, bytes.n - 1) == 0;
}

static const char *likely_cause(const struct sim_witness *a, const struct sim_witness *b,
                                enum sim_aspect aspect)
{
    const struct sim_replica *loader = b->replica.loaded_index ? &b->replica : &a->replica;
    if (aspect != SIM_ASPECT_STATE && is_poison(a->observation.bytes) &&
        is_poison(b->observation.bytes))
        return "the reply points to a local variable or into the body, and neither outlives the "
               "callback. Store the reply in a buffer that `arg` points to";
    if (a->replica.release->log.execute)
        return "`query` depends on something other than the records, such as a variable that "
               "`execute` changes, or a clock";
    if (a->replica.release != b->replica.release)
        return "the new release ignores the entry's version. It must apply entries of an older "
               "version exactly as the previous release did";
    if (aspect == SIM_ASPECT_ANSWER && a->replica.host == b->replica.host &&
        a->replica.state == b->replica.state && a->replica.loaded_index == b->replica.loaded_index)
        return "`query` changes the state. Only `apply` may change the state";
    if (aspect == SIM_ASPECT_STATE && b->replica.is_saving && !b->replica.release->log.digest)
        return "`save` writes a later state than the snapshot should contain. `save_begin` must "
               "freeze the state with a copy or a read transaction";
    if (loader->loaded_index != 0 && loader->was_on_disk)
        return "part of the state is not stored on disk, so a restart loses it. The program may "
               "also depend on a clock or on its environment";
    if (loader->loaded_index != 0)
        return "`save` or `load` omits part of the state, or `load` does not clear the old state. "
               "The program may also depend on a clock or on its environment";
    return "the program uses a clock, a random number, its environment, a memory address, a global "
           "variable or uninitialised memory";
}

static void fail(const struct sim_record *record, enum sim_aspect aspect,
                 const struct sim_witness *first, const struct sim_witness *second)
{
    char one[PHRASE_MAX], other[PHRASE_MAX], query[SIM_QUOTE_MAX + 32] = "";
    size_t offset = first_difference(first->observation.bytes, second->observation.bytes);
    describe(one, first, aspect, offset);
    describe(other, second, aspect, offset);
    if (aspect == SIM_ASPECT_ANSWER)
        snprintf(query, sizeof query, ", then the query %s", sim_quote(record->query, 0).text);
    SIM_FAIL(REPLICAS_DIFFER, second->replica.host,
             "entry %" PRIu64 " %s%s: %s, but %s. Likely cause: %s", record->index,
             sim_quote(record->body, 0).text, query, one, other,
             likely_cause(first, second, aspect));
}

void sim_compare(const struct sim_replica *replica, struct sim_record *record,
                 enum sim_aspect aspect, struct sim_observation observation)
{
    ptrdiff_t release = aspect == SIM_ASPECT_REPLY ? 0 : replica->release - sim_user.releases;
    struct sim_witness *first = &record->first[aspect][release];
    const struct sim_witness witness = {*replica, observation};
    if (!first->replica.host) {
        *first = witness;
        first->observation.bytes = sim_bytes_copy(observation.bytes.data, observation.bytes.n);
    } else if (!sim_observations_equal(first->observation, observation)) {
        fail(record, aspect, first, &witness);
    }
}
