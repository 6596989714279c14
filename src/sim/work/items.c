/* SPDX-License-Identifier: MIT */
#include "sim/work/items.h"

#include <inttypes.h>

#include "sim/releases.h"
#include "sim/verdict.h"

const struct zmqnet_function sim_functions[SIM_FUNCTIONS] = {
    [SIM_FIRE] = {"fire", ZMQNET_FUNCTION_COMMAND, .attempts = 2},
    [SIM_KEYED] = {.name = "keyed"},
    [SIM_SHORT_TASK] = {"short", ZMQNET_FUNCTION_TASK, .attempts = 3, .timeout_ms = 1000,
                        .concurrency = 2},
    [SIM_LONG_TASK] = {"long", ZMQNET_FUNCTION_TASK, .timeout_ms = 18000, .concurrency = 3,
                       .rate = 5},
    [SIM_TICK] = {.name = "tick"},
};

static_assert(sizeof(struct sim_booking) == offsetof(struct sim_booking, unused) + 1);

static struct sim_work_replica replicas[SIM_REPLICAS_MAX][SIM_PLAIN_LOGS_MAX];

struct sim_work_replica *sim_work_replica_of(const struct sim_host_log *log)
{
    return &replicas[log->host->number][log->number];
}

/* ---- tickets ---- */

struct sim_ticket sim_ticket_of(const struct sim_host_log *log, uint8_t kind, unsigned slot,
                                uint32_t number)
{
    struct sim_ticket ticket = {kind, (uint8_t)slot, {}, (uint8_t)sim_release_at(log)->version};
    for (size_t i = 0; i < sizeof ticket.number; i++)
        ticket.number[i] = number >> 7 * i & 0x7f;
    return ticket;
}

uint32_t sim_ticket_number(const struct sim_ticket *ticket)
{
    uint32_t number = 0;
    for (size_t i = 0; i < sizeof ticket->number; i++)
        number |= (uint32_t)ticket->number[i] << 7 * i;
    return number;
}

void sim_ticket_check_version(const struct sim_host_log *log, const struct sim_ticket *ticket)
{
    const uint32_t version = sim_release_at(log)->version;
    if (sim_since_of(ticket->version) != sim_since_of(version))
        SIM_FAIL(UPGRADE, log->host, "log %u: code of version %u gets a body (%c) of version %u",
                 log->number, version, ticket->kind, ticket->version);
}

/* ---- the program's records ---- */

bool sim_work_record_get(zmqnet_txn *txn, enum sim_work_record kind, unsigned slot, void *value,
                         size_t bytes)
{
    const uint8_t key[] = {'w', kind, (uint8_t)slot};
    struct zmqnet_record record;
    memset(value, 0, bytes);
    if (!zmqnet_txn_get(txn, key, sizeof key, &record))
        return false;
    memcpy(value, record.value, bytes);
    return true;
}

void sim_work_record_put(zmqnet_txn *txn, enum sim_work_record kind, unsigned slot,
                         const void *value, size_t bytes)
{
    const uint8_t key[] = {'w', kind, (uint8_t)slot};
    if (value)
        zmqnet_txn_put(txn, key, sizeof key, value, bytes);
    else
        zmqnet_txn_delete(txn, key, sizeof key);
}

/* ---- the core's items ---- */

/* Returns SIM_FUNCTIONS unless the item names a function of its own kind. */
static enum sim_function function_of(const struct zn_item *item)
{
    enum sim_function function = item->kind == ZN_WORK_PERIODIC ? SIM_TICK : SIM_FIRE;
    if (item->kind == ZN_WORK_TASK)
        function = zn_slice_is(item->function, "long") ? SIM_LONG_TASK : SIM_SHORT_TASK;
    return zn_slice_is(item->function, sim_functions[function].name) ? function : SIM_FUNCTIONS;
}

/* Returns SIM_SLOTS if the program cannot have written the body. */
static unsigned slot_of(const struct zn_item *item)
{
    if (item->kind == ZN_WORK_PERIODIC)
        return zn_slice_equals(item->body, item->function) ? SIM_PERIODIC_SLOT : SIM_SLOTS;
    const struct sim_ticket *ticket = (const void *)item->body.at;
    const bool is_ticket = item->body.n == sizeof *ticket && ticket->kind == SIM_TICKET_OF_ITEM;
    return is_ticket && ticket->slot < SIM_PERIODIC_SLOT ? ticket->slot : SIM_SLOTS;
}

void sim_items_read(struct sim_items *items, const struct sim_host_log *log, zmqnet_txn *txn)
{
    struct zn_work work = {.store = sim_work_store(txn)};
    zn_work_begin(&work);
    *items = (struct sim_items){.ledger = work.ledger};
    items->ledger.swept = (struct zn_slice){};
    uint64_t n = 0;
    struct zn_item found;
    for (struct zn_slice id = {}; zn_item_next(&work.store, "", id, &found); id = found.id) {
        n++;
        const unsigned slot = slot_of(&found);
        const enum sim_function function = function_of(&found);
        if (slot == SIM_SLOTS || function == SIM_FUNCTIONS || found.id.n >= ZMQNET_TASK_ID_BYTES)
            SIM_WORK_FAIL(log, "the item %.*s is garbled", ZN_SLICE_SHOWN(found.id));
        struct sim_item *item = &items->at[slot];
        if (item->exists)
            SIM_WORK_FAIL(log, "has both %s and %.*s, but the program has booked only one of them",
                          item->id, ZN_SLICE_SHOWN(found.id));
        *item = (struct sim_item){
            .exists = true,
            .function = function,
            .state = found.state,
            .error_hash = found.error_json.n > 0 ? zn_slice_hash(found.error_json) : 0,
        };
#define X(name) item->name = found.name;
        SIM_ITEM_NUMBERS(X)
#undef X
        memcpy(item->id, found.id.at, found.id.n);
        if (slot != SIM_PERIODIC_SLOT)
            memcpy(&item->ticket, found.body.at, sizeof item->ticket);
    }
    const uint64_t entries_n = zn_store_count_kind(&work.store, ZN_RECORD_QUEUE);
    if (entries_n != n)
        SIM_WORK_FAIL(log, "has %" PRIu64 " items, but its queues have %" PRIu64 " entries", n,
                      entries_n);
}

void sim_items_check_bookings(const struct sim_items *items, const struct sim_host_log *log,
                              zmqnet_txn *txn)
{
    for (unsigned slot = 0; slot < SIM_PERIODIC_SLOT; slot++) {
        const struct sim_item *item = &items->at[slot];
        struct sim_booking booking;
        const bool is_booked = sim_booking_get(txn, slot, &booking);
        if (item->exists && (!is_booked || booking.number != sim_ticket_number(&item->ticket)))
            SIM_WORK_FAIL(log, "has the item %s, which has ended, or was replaced or cancelled",
                          item->id);
        if (is_booked && !item->exists)
            SIM_WORK_FAIL(log, "has lost the item in slot %u (%s)", slot, booking.id);
    }
}

struct sim_item *sim_items_find(struct sim_items *items, struct zn_slice id)
{
    SIM_EACH_ITEM (item, items)
        if (zn_slice_is(id, item->id))
            return item;
    return nullptr;
}
