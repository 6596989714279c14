/* SPDX-License-Identifier: MIT */
/*
 * Checks each table of client sessions against a model. A defect in the table would otherwise show
 * only if a retry happened to arrive for the very id that the table has lost.
 *
 * 1. The model is the list of all ids that were ever added. None of them may count as new again,
 *    whatever the table has evicted since. A loaded table inherits the list of its snapshot.
 *    Until the table has been full, it must also still have the result of each id.
 * 2. A table that is saved and loaded must equal the live table. The loaded copy must answer like
 *    the live table at once. It then receives the same commands, and must still answer alike, and
 *    save the same bytes, until the next copy replaces it. This covers fields that no lookup shows,
 *    such as the order of eviction, without naming any field.
 * 3. A table that was loaded from a snapshot saves the bytes that it was loaded from.
 * 4. A long reply is gone as soon as a later command has confirmed it.
 */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "log/apply/state_machine.h"
#include "log/host/limits.h"
#include "raft/limits.h"
#include "raft/sessions.h"
#include "sim/kernel/memory.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"
#include "sim/workload.h"

/* Checking every id after every command would take quadratic time. */
#define CHECK_EVERY 16       /* commands */
#define SHORT_REPLY_BYTES 16 /* such a reply may stay after its confirmation */
#define CHECKED_IDS 64       /* the newest ids; and about as many of the older ones */

SIM_WRAP(zn_sessions_add);
SIM_WRAP(zn_sessions_close);
SIM_WRAP(zn_sessions_confirm);
SIM_WRAP(zn_sessions_find);
SIM_WRAP(zn_sessions_load);
SIM_WRAP(zn_sessions_save);

/* One command that a table has stored. It never changes, so tables can share their older ones. */
struct applied {
    struct zmqnet_id id;
    uint64_t index;
    uint64_t number; /* its position in the list, from 1 */
    const struct applied *before;
    const struct applied *next_of_all; /* of all tables, the newest first */
};

struct model {
    struct model *next;
    const struct sim_process *process;
    struct zn_sessions *table;
    const struct applied *newest; /* NULL: the table is empty */
    struct zn_sessions *copy;     /* of rule 2; NULL: there is none */
    uint64_t copied_number;       /* of the newest command when the copy was made */
    size_t copied_bytes;
};

static struct model *models;
static const struct applied *all_applied;

/* ---- tables as bytes ---- */

struct image {
    uint8_t *data;
    size_t bytes, capacity;
    size_t read_bytes;
};

static int write_image(const void *data, size_t bytes, void *arg)
{
    struct image *image = arg;
    image->data = sim_grow(image->data, &image->capacity, image->bytes + bytes, 1);
    memcpy(image->data + image->bytes, data, bytes);
    image->bytes += bytes;
    return 0;
}

static int read_image(void *data, size_t bytes, void *arg)
{
    struct image *image = arg;
    if (bytes > image->bytes - image->read_bytes)
        return ZMQNET_EINVAL;
    memcpy(data, image->data + image->read_bytes, bytes);
    image->read_bytes += bytes;
    return 0;
}

static struct image image_of(const struct zn_sessions *table)
{
    struct image image = {0};
    int rc = __real_zn_sessions_save(table, write_image, &image);
    assert(rc == 0);
    return image;
}

static bool saves_as(const struct zn_sessions *table, const struct image *expected)
{
    struct image image = image_of(table);
    bool is_equal =
        image.bytes == expected->bytes && memcmp(image.data, expected->data, image.bytes) == 0;
    sim_free(image.data);
    return is_equal;
}

/* ---- models ---- */

static void remove_model(struct model **link)
{
    struct model *model = *link;
    *link = model->next;
    __real_zn_sessions_close(&model->copy);
    sim_free(model);
}

/* Finds or creates the model of a table. The models of killed processes are removed on the way. */
static struct model **link_of(const struct zn_sessions *table)
{
    struct model **link = &models;
    while (*link) {
        if (!sim_process_runs((*link)->process))
            remove_model(link);
        else if ((*link)->table == table)
            return link;
        else
            link = &(*link)->next;
    }
    *link = sim_alloc(sizeof **link);
    **link = (struct model){.process = sim_this_process(), .table = (struct zn_sessions *)table};
    return link;
}

/* ---- rules 1 and 2 ---- */

static bool are_equal(const struct zn_session_result *a, const struct zn_session_result *b)
{
    return a->index == b->index && a->code == b->code && a->is_lost == b->is_lost &&
           a->bytes == b->bytes && (a->bytes == 0 || memcmp(a->reply, b->reply, a->bytes) == 0);
}

/* Looks the id up in the table, and checks that the copy gives the same answer. */
static enum zn_session_verdict find(const struct model *model, struct zmqnet_id id, uint64_t since,
                                    struct zn_session_result *result)
{
    enum zn_session_verdict verdict = __real_zn_sessions_find(model->table, id, since, result);
    struct zn_session_result in_copy;
    if (model->copy && (__real_zn_sessions_find(model->copy, id, since, &in_copy) != verdict ||
                        (verdict == ZN_SESSION_APPLIED && !are_equal(result, &in_copy))))
        SIM_FAIL(SESSION, sim_this_host(),
                 "its client sessions answer differently for the id %016" PRIx64 ":%" PRIu64
                 " after they were saved and loaded",
                 id.origin, id.seq);
    return verdict;
}

static uint32_t results_max(void)
{
    if (sim_world.plan->sessions != 0)
        return sim_world.plan->sessions;
    if (!sim_is_sharded())
        return ZN_RAFT_ANSWERS_MAX;
    return (uint32_t)sim_min(ZN_SHARDS_ANSWERS_MAX / sim_world.plan->logs, ZN_SHARD_ANSWERS_MAX);
}

static void check_applied(const struct model *model, const struct applied *applied)
{
    /* The call began before its entry was appended, and the latest such time is the hardest. */
    struct zn_session_result result = {0};
    enum zn_session_verdict verdict = find(model, applied->id, applied->index - 1, &result);
    if (verdict == ZN_SESSION_NEW)
        SIM_FAIL(SESSION, sim_this_host(), "would apply a retry of entry %" PRIu64 " again",
                 applied->index);
    if (verdict == ZN_SESSION_APPLIED && result.index != applied->index)
        SIM_FAIL(SESSION, sim_this_host(),
                 "would give a retry of entry %" PRIu64 " the result of entry %" PRIu64,
                 applied->index, result.index);
    bool must_be_known = applied == model->newest || model->newest->number <= results_max();
    if (must_be_known && verdict != ZN_SESSION_APPLIED && !result.is_lost)
        SIM_FAIL(SESSION, sim_this_host(),
                 "has forgotten the result of entry %" PRIu64 ", although it had room for it",
                 applied->index);
    /* A late first try of the next id shows whether the copy has expired more than the table. */
    const struct zmqnet_id next = {applied->id.origin, applied->id.seq + 1};
    (void)find(model, next, applied->index, &result);
}

static void check_ids(const struct model *model)
{
    uint64_t newest = model->newest ? model->newest->number : 0;
    uint64_t stride = 1 + newest / CHECKED_IDS;
    for (const struct applied *applied = model->newest; applied; applied = applied->before)
        if (applied->number + CHECKED_IDS > newest ||
            (applied->number + newest / CHECK_EVERY) % stride == 0)
            check_applied(model, applied);
}

static void renew_copy(struct model *model)
{
    struct image image = image_of(model->table);
    if (model->copy && !saves_as(model->copy, &image))
        SIM_FAIL(SESSION, sim_this_host(),
                 "its client sessions develop differently after they were saved and loaded");
    sim_memory_begin_own();
    int rc = model->copy ? 0
                         : zn_sessions_open(&model->copy, results_max(),
                                            zn_sessions_reply_bytes_max(model->table), 0);
    assert(rc == 0);
    rc = __real_zn_sessions_load(model->copy, read_image, &image);
    sim_memory_end_own();
    if (rc != 0 || image.read_bytes != image.bytes)
        SIM_FAIL(SESSION, sim_this_host(), "saves client sessions that cannot be loaded");
    model->copied_number = model->newest->number;
    model->copied_bytes = image.bytes;
    sim_free(image.data);
    ZN_SOMETIMES(true, "client sessions are compared with a saved copy");
    check_ids(model);
}

/* ---- rule 4 ---- */

static void check_dropped(const struct model *model, uint64_t origin, struct zn_range confirmed)
{
    const struct applied *applied = model->newest->before;
    for (int n = 0; applied && n < CHECKED_IDS; n++, applied = applied->before) {
        const struct zmqnet_id id = applied->id;
        struct zn_session_result result;
        if (id.origin == origin && confirmed.first <= id.seq && id.seq <= confirmed.last &&
            find(model, id, 0, &result) == ZN_SESSION_APPLIED && result.bytes > SHORT_REPLY_BYTES)
            SIM_FAIL(SESSION, sim_this_host(),
                     "keeps the reply of entry %" PRIu64 ", although its client has confirmed it",
                     applied->index);
    }
}

/* ---- the hooks ---- */

enum zn_session_verdict __wrap_zn_sessions_find(struct zn_sessions *table, struct zmqnet_id id,
                                                uint64_t since, struct zn_session_result *result)
{
    return find(*link_of(table), id, since, result);
}

int __wrap_zn_sessions_add(struct zn_sessions *table, struct zmqnet_id id,
                           const struct zn_session_result *result)
{
    struct model *model = *link_of(table);
    int rc = __real_zn_sessions_add(table, id, result);
    if (rc != 0) { /* the replica stops */
        __real_zn_sessions_close(&model->copy);
        return rc;
    }
    sim_memory_begin_own();
    rc = model->copy ? __real_zn_sessions_add(model->copy, id, result) : 0;
    sim_memory_end_own();
    assert(rc == 0);

    struct applied *applied = sim_alloc(sizeof *applied);
    uint64_t number = model->newest ? model->newest->number + 1 : 1;
    *applied = (struct applied){id, result->index, number, model->newest, all_applied};
    model->newest = applied;
    all_applied = applied;
    sim_verdict_count(SIM_PROGRESS_SESSION_RESULTS);
    struct zn_session_result stored = {0};
    if (number % CHECK_EVERY == 1 && find(model, id, 0, &stored) != ZN_SESSION_NEW &&
        !are_equal(&stored, result))
        SIM_FAIL(SESSION, sim_this_host(), "has stored another result than entry %" PRIu64 " had",
                 result->index);
    if (number % CHECK_EVERY == 0)
        check_ids(model);
    return 0;
}

/* A false confirmation would otherwise show only if the table filled up before the retry. */
int __wrap_zn_sessions_confirm(struct zn_sessions *table, uint64_t origin,
                               struct zn_range confirmed)
{
    struct model *model = *link_of(table);
    const struct zn_callback_frame *frame = zn_this_thread.log;
    sim_workload_check_confirmed(sim_log_named(frame->actor->options->name), origin, confirmed);
    int rc = __real_zn_sessions_confirm(table, origin, confirmed);
    if (rc != 0) { /* the replica stops */
        __real_zn_sessions_close(&model->copy);
        return rc;
    }
    sim_memory_begin_own();
    rc = model->copy ? __real_zn_sessions_confirm(model->copy, origin, confirmed) : 0;
    sim_memory_end_own();
    assert(rc == 0);
    if (!zn_range_is_empty(confirmed) && model->newest->number % CHECK_EVERY == 0)
        check_dropped(model, origin, confirmed);
    return 0;
}

/* A large table is copied less often, so that each command costs about a kilobyte of copying. */
int __wrap_zn_sessions_save(const struct zn_sessions *table, zn_sessions_write_fn *write, void *arg)
{
    struct model *model = *link_of(table);
    if (model->newest &&
        (model->newest->number - model->copied_number) * 1024 > model->copied_bytes)
        renew_copy(model);
    return __real_zn_sessions_save(table, write, arg);
}

/* Returns the newest command of a loaded table. NULL: the table is empty, or forged. */
static const struct applied *find_newest(struct zn_sessions *table)
{
    uint64_t index = zn_sessions_last_index(table);
    for (const struct applied *applied = all_applied; applied; applied = applied->next_of_all) {
        struct zn_session_result result = {0};
        if (applied->index != index)
            continue;
        (void)__real_zn_sessions_find(table, applied->id, 0, &result);
        if (result.index == index)
            return applied;
    }
    return NULL;
}

struct tap {
    zn_sessions_read_fn *read;
    void *arg;
    struct image image;
};

static int read_and_keep(void *data, size_t bytes, void *arg)
{
    struct tap *tap = arg;
    int rc = tap->read(data, bytes, tap->arg);
    return rc != 0 ? rc : write_image(data, bytes, &tap->image);
}

int __wrap_zn_sessions_load(struct zn_sessions *table, zn_sessions_read_fn *read, void *arg)
{
    struct tap tap = {.read = read, .arg = arg};
    remove_model(link_of(table));
    int rc = __real_zn_sessions_load(table, read_and_keep, &tap);
    /* A table may have less room for replies than the saved one had, unless the plan sets both. */
    bool must_fit = sim_world.plan->session_reply_bytes != 0 ||
                    tap.image.bytes <= zn_sessions_reply_bytes_max(table);
    if (rc == 0 && must_fit && !saves_as(table, &tap.image))
        SIM_FAIL(INTEGRITY, sim_this_host(), "loads other client sessions than its snapshot has");
    sim_free(tap.image.data);

    struct model *model = *link_of(table);
    model->newest = find_newest(table);
    ZN_SOMETIMES(model->newest, "loaded client sessions are checked against their history");
    check_ids(model);
    return rc;
}

void __wrap_zn_sessions_close(struct zn_sessions **table)
{
    if (*table)
        remove_model(link_of(*table));
    __real_zn_sessions_close(table);
}
