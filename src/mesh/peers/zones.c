/* SPDX-License-Identifier: MIT */
#include "mesh/peers/zones.h"

#include <string.h>

#include "base/limits.h"
#include "base/names.h"
#include "mesh/peers/diagnostics.h"
#include "mesh/peers/peers.h"
#include "mesh/peers/placement.h"

/* The machines of one sharded log that share a zone. */
struct zone {
    const char *name;
    struct zn_set machines;
    uint32_t machines_n;
    uint32_t copies_n; /* of shards, on all its machines together */
    uint32_t needed_n; /* shards that have no majority without this zone */
};

struct zones {
    const zmqnet_peers *file;
    const struct zn_peers_log *log;
    struct zone at[ZN_REPLICAS_MAX];
    int n;
    struct zn_set without_zone;
};

const char *zn_zone_of(const zmqnet_peers *file, size_t i) { return file->replicas[i].zone; }

/* ---- counting ---- */

static void find_zones(struct zones *zones)
{
    ZN_SET_EACH (machine, &zones->log->members) {
        const char *name = zones->file->replicas[machine].zone;
        if (name[0] == '\0') {
            zn_set_add(&zones->without_zone, machine);
            continue;
        }
        int i = 0;
        while (i < zones->n && strcmp(zones->at[i].name, name) != 0)
            i++;
        if (i == zones->n)
            zones->at[zones->n++].name = name;
        zn_set_add(&zones->at[i].machines, machine);
        zones->at[i].machines_n++;
    }
}

static void count_shards(struct zones *zones)
{
    for (uint32_t number = 0; number < zones->log->shards_n; number++) {
        char name[ZN_NAME_MAX + 1];
        zn_shard_name_write(name, zones->log->name, number, zones->log->shards_n);
        const struct zn_placement placement = zn_placement_of(zones->file, name);
        for (struct zone *zone = zones->at; zone < zones->at + zones->n; zone++) {
            int inside_n = 0;
            for (int i = 0; i < placement.n; i++)
                inside_n += zn_set_has(&zone->machines, placement.replicas[i]);
            zone->copies_n += (uint32_t)inside_n;
            zone->needed_n += placement.n - inside_n <= placement.n / 2;
        }
    }
}

/* Rounded to the nearest whole number. */
static uint32_t shards_per_machine(const struct zone *zone)
{
    return (zone->copies_n + zone->machines_n / 2) / zone->machines_n;
}

/* ---- warnings ---- */

static void warn_of_missing_zones(const struct zones *zones, struct zn_diagnostics *out)
{
    char names[ZN_NAME_LIST_MAX + 1] = "";
    ZN_SET_EACH (machine, &zones->without_zone)
        zn_names_add(names, zones->file->replicas[machine].owner.name);
    if (names[0] != '\0')
        zn_diagnostics_add(out, 0, 0, 0,
                           "log %s: some machines have a zone, but these have none: %.120s. Each "
                           "of them counts as a zone of its own, so two members of a shard may "
                           "fail together. Give every machine a \"zone\"",
                           zones->log->name, names);
}

static void warn_of_needed_zones(const struct zones *zones, struct zn_diagnostics *out)
{
    const struct zone *worst = zones->at;
    for (const struct zone *zone = zones->at; zone < zones->at + zones->n; zone++)
        if (zone->needed_n > worst->needed_n)
            worst = zone;
    if (worst->needed_n == 0)
        return;
    char others[ZN_NAME_LIST_MAX + 1] = "";
    for (const struct zone *zone = zones->at; zone < zones->at + zones->n; zone++)
        if (zone != worst && zone->needed_n > 0)
            zn_names_add(others, zone->name);
    const char *remedy = "use at least three zones of equal size";
    if (zones->log->replicas_n < 3)
        remedy = "set \"replicas\" to 3 or more, and use at least three zones";
    else if (zones->n >= 3 && zones->log->replicas_n % 2 == 0)
        remedy = "set \"replicas\" to an odd number, or use more zones";
    zn_diagnostics_add(out, 0, 0, 0,
                       "log %s: if zone %s fails, %u of %u shards lose their majority and are "
                       "unavailable%s%.60s. To survive the loss of any one zone, %s",
                       zones->log->name, worst->name, worst->needed_n, zones->log->shards_n,
                       others[0] ? ". Shards also depend on zone " : "", others, remedy);
}

static bool is_much_more(uint32_t a, uint32_t b) { return 2 * a > 3 * b; }

/* The hash alone spreads few shards unevenly, so the sizes of the zones must differ as well. A
 * misspelt name may shift few shards, and shows as a zone with a single machine. */
static void warn_of_small_zones(const struct zones *zones, struct zn_diagnostics *out)
{
    const struct zone *small = zones->at;
    const struct zone *large = zones->at;
    char singles[ZN_NAME_LIST_MAX + 1] = "";
    for (const struct zone *zone = zones->at; zone < zones->at + zones->n; zone++) {
        if (zone->machines_n == 1)
            zn_names_add(singles, zone->name);
        if (zone->machines_n < small->machines_n)
            small = zone;
        if (zone->machines_n > large->machines_n)
            large = zone;
    }
    if (!is_much_more(large->machines_n, small->machines_n))
        return;
    if (is_much_more(shards_per_machine(small), shards_per_machine(large)))
        zn_diagnostics_add(out, 0, 0, 0,
                           "log %s: a machine in zone %s gets about %u shards, and one in zone %s "
                           "about %u, because these zones have %u and %u machines. Check their "
                           "spelling, or give the zones equal sizes",
                           zones->log->name, small->name, shards_per_machine(small), large->name,
                           shards_per_machine(large), small->machines_n, large->machines_n);
    else if (small->machines_n == 1)
        zn_diagnostics_add(
            out, 0, 0, 0,
            "log %s: zone %s has %u machines, but these zones have only one: %.100s. "
            "Check the spelling, because a misspelt zone counts as another zone",
            zones->log->name, large->name, large->machines_n, singles);
}

size_t zn_zones_warn(const zmqnet_peers *file, const char *path, struct zmqnet_diag *warnings,
                     size_t max)
{
    struct zn_diagnostics out = {.out = warnings, .max = max, .path = path};
    for (size_t i = 0; i < file->logs_n; i++) {
        struct zones zones = {.file = file, .log = &file->logs[i]};
        find_zones(&zones);
        if (zones.log->shards_n == 0 || zones.n == 0)
            continue;
        count_shards(&zones);
        warn_of_missing_zones(&zones, &out);
        warn_of_needed_zones(&zones, &out);
        warn_of_small_zones(&zones, &out);
    }
    return out.n < max ? out.n : max;
}
