/* SPDX-License-Identifier: MIT */
#include "sim/managed/ledger.h"

#include <inttypes.h>
#include <string.h>

#include "sim/kernel/memory.h"
#include "sim/verdict.h"

struct link {
    uint64_t parent, length;
    struct sim_call *append;
    uint64_t twin; /* the previous link that ends with the same append, or 0 */
    bool is_acknowledged;
};

/* A floor of a log, and the time from which it holds. */
struct floor {
    uint64_t log_id, link, since_us;
};

static struct sim_call **calls;
static struct link *links;
static struct floor *floors; /* in the order of time */
static size_t calls_n, calls_capacity, links_n = 1, links_capacity, floors_n, floors_capacity;

struct sim_call *sim_ledger_call_new(struct sim_host *caller,
                                     const struct sim_credential *credential)
{
    struct sim_call *call = sim_alloc(sizeof *call);
    *call = (struct sim_call){
        .id = calls_n, .caller = caller, .credential = credential, .begun_us = sim_now_us()};
    calls = sim_grow(calls, &calls_capacity, calls_n + 1, sizeof *calls);
    calls[calls_n++] = call;
    return call;
}

struct sim_call *sim_ledger_call_of(const void *body, size_t bytes)
{
    uint64_t id = UINT64_MAX;
    if (bytes == sizeof id)
        memcpy(&id, body, sizeof id);
    if (id >= calls_n)
        SIM_FAIL(INTEGRITY, sim_this_host(), "gets a body of %zu bytes that nobody sent", bytes);
    return calls[id];
}

static uint64_t length_of(uint64_t link) { return link == 0 ? 0 : links[link].length; }

uint64_t sim_ledger_extend(uint64_t link, struct sim_call *append)
{
    if (link >= links_n)
        SIM_FAIL(INTEGRITY, sim_this_host(), "has a state that no replica has produced");
    for (uint64_t twin = append->last_link; twin != 0; twin = links[twin].twin)
        if (links[twin].parent == link)
            return twin;
    links = sim_grow(links, &links_capacity, links_n + 1, sizeof *links);
    links[links_n] = (struct link){link, length_of(link) + 1, append, append->last_link, false};
    append->last_link = links_n;
    return links_n++;
}

uint64_t sim_ledger_count_lost(uint64_t floor, uint64_t link)
{
    uint64_t common = floor;
    while (common != link) {
        if (length_of(common) > length_of(link))
            common = links[common].parent;
        else
            link = links[link].parent;
    }
    return length_of(floor) - length_of(common);
}

static uint64_t floor_at(uint64_t log_id, uint64_t time_us)
{
    for (size_t i = floors_n; i-- > 0;)
        if (floors[i].log_id == log_id && floors[i].since_us < time_us)
            return floors[i].link;
    return 0;
}

uint64_t sim_ledger_floor(uint64_t log_id) { return floor_at(log_id, UINT64_MAX); }

static void check_new_links(const struct sim_host *caller, uint64_t link)
{
    for (; link != 0 && !links[link].is_acknowledged; link = links[link].parent) {
        struct sim_call *append = links[link].append;
        links[link].is_acknowledged = true;
        append->is_in_acknowledged_list = true;
        if (append->is_never_applied)
            SIM_FAIL(NEVER, caller, "call %" PRIu64 " is applied after \"never applied\"",
                     append->id);
        for (uint64_t twin = append->last_link; twin != 0; twin = links[twin].twin)
            if (twin != link && sim_ledger_count_lost(twin, link) == 0)
                SIM_FAIL(AT_MOST_ONCE, caller, "call %" PRIu64 " is applied twice", append->id);
    }
}

void sim_ledger_acknowledge(const struct sim_call *append, uint64_t log_id, uint64_t link)
{
    if (link == 0 || link >= links_n || links[link].append != append)
        SIM_FAIL(LINEARIZABLE, append->caller, "call %" PRIu64 " gets the result of another append",
                 append->id);
    uint64_t floor = sim_ledger_floor(log_id);
    bool is_longest = sim_ledger_count_lost(floor, link) == 0;
    if (sim_ledger_count_lost(floor_at(log_id, append->begun_us), link) > 0 ||
        (!is_longest && sim_ledger_count_lost(link, floor) > 0))
        SIM_FAIL(LINEARIZABLE, append->caller,
                 "call %" PRIu64 " lands in a list that lacks acknowledged appends", append->id);
    check_new_links(append->caller, link);
    if (!is_longest)
        return;
    floors = sim_grow(floors, &floors_capacity, floors_n + 1, sizeof *floors);
    floors[floors_n++] = (struct floor){log_id, link, sim_now_us()};
}

void sim_ledger_never_applied(struct sim_call *append)
{
    if (append->is_in_acknowledged_list)
        SIM_FAIL(NEVER, append->caller,
                 "call %" PRIu64 " ends as \"never applied\", but was applied", append->id);
    append->is_never_applied = true;
}
