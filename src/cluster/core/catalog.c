/* SPDX-License-Identifier: MIT */
#include "cluster/core/catalog.h"

#include <assert.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"

const struct zn_catalog_row *zn_catalog_find(const struct zn_catalog *catalog, const char *name)
{
    ZN_EACH_LOG (row, catalog)
        if (strcmp(row->name, name) == 0)
            return row;
    return nullptr;
}

struct zn_catalog_row *zn_catalog_add(struct zn_catalog *catalog, const char *name)
{
    struct zn_catalog_row *row = catalog->rows;
    struct zn_catalog_row *end = row + catalog->n;
    assert(strlen(name) <= ZN_NAME_MAX);
    while (row < end && strcmp(row->name, name) < 0)
        row++;
    if (row < end && strcmp(row->name, name) == 0)
        return row;
    if (catalog->n == ZN_CATALOG_MAX)
        return nullptr;
    memmove(row + 1, row, (size_t)(end - row) * sizeof *row);
    catalog->n++;
    *row = (struct zn_catalog_row){};
    stpcpy(row->name, name);
    return row;
}

bool zn_catalog_has(const struct zn_catalog *catalog, enum zn_log_data data)
{
    ZN_EACH_LOG (row, catalog)
        if (row->data == data)
            return true;
    return false;
}

/* ---- how a log opens ---- */

struct zn_opening_plan zn_catalog_plan_opening(struct zn_opening_facts facts)
{
    /* A lost log may have acknowledged writes after any backup, even that of a recovery. */
    if (facts.data == ZN_DATA_LOST)
        return (struct zn_opening_plan){ZN_RESTORE_NOTHING, ZN_START_NEVER};
    if (facts.life == ZN_LIFE_RESTORING && facts.has_backup)
        return (struct zn_opening_plan){ZN_RESTORE_RECOVERY, ZN_START_NOW};

    struct zn_opening_plan plan = {ZN_RESTORE_AS_GIVEN, ZN_START_AS_ADDED};
    /* A restored log would compete with the log of the cluster. */
    if (facts.life == ZN_LIFE_APPLYING || facts.life == ZN_LIFE_CATCHING_UP)
        plan.restore = ZN_RESTORE_NOTHING;
    /* The option was meant for the data that has since been set aside. */
    if (facts.was_replaced && (facts.data == ZN_DATA_STORED || !facts.has_role))
        plan.restore = ZN_RESTORE_NOTHING;
    if (facts.is_listed || facts.life == ZN_LIFE_APPLYING) /* which has no document yet */
        plan.start = ZN_START_ON_REQUEST;
    else if (facts.is_requested || facts.life == ZN_LIFE_RESTORING)
        plan.start = ZN_START_NOW;
    else if (facts.life == ZN_LIFE_NOT_SET_UP)
        plan.start = facts.is_networked ? ZN_START_ON_REQUEST : ZN_START_AS_FIRST;
    return plan;
}

/* ---- what blocks an operation ---- */

enum zn_obstacle zn_catalog_judge(const struct zn_catalog_row *row, enum zn_operation operation)
{
    if (row->open)
        return operation == ZN_OPERATION_CREATE && row->data == ZN_DATA_LOST ? ZN_OBSTACLE_LOST
                                                                             : ZN_OBSTACLE_NONE;
    if (row->has_backup)
        return ZN_OBSTACLE_UNRESTORED;
    bool is_dropped = false;
    switch (operation) {
    case ZN_OPERATION_EDIT:
    case ZN_OPERATION_CREATE:
    case ZN_OPERATION_JOIN_ASIDE: break;
    case ZN_OPERATION_JOIN: is_dropped = row->data == ZN_DATA_STORED; break;
    case ZN_OPERATION_RECOVER: is_dropped = row->data == ZN_DATA_STORED || row->is_at_others; break;
    }
    return is_dropped ? ZN_OBSTACLE_CLOSED : ZN_OBSTACLE_NONE;
}

static int explain(enum zn_obstacle obstacle, enum zn_operation operation, const char *log,
                   struct zmqnet_diag *diag)
{
    switch (obstacle) {
    case ZN_OBSTACLE_NONE: break;
    case ZN_OBSTACLE_UNRESTORED:
        return zn_error_set(diag, ZMQNET_ESTATE,
                            "The last recovery has data of %s, which the program has not opened. "
                            "Run a release that has this service. If the data is no longer needed, "
                            "delete its backup in the subdirectory recovery",
                            log);
    case ZN_OBSTACLE_LOST:
        return zn_error_set(diag, ZMQNET_ESTATE,
                            "this machine has lost the data of %s, so it does not create that log "
                            "again. Check that its disk is mounted. If the data is gone at every "
                            "machine, use `recover`",
                            log);
    case ZN_OBSTACLE_CLOSED:
        if (operation == ZN_OPERATION_JOIN)
            return zn_error_set(diag, ZMQNET_EHASDATA,
                                "this machine may have data in %s, which the program has not "
                                "opened. To join anyway, and to keep that data in another "
                                "directory, set the option `set_aside`",
                                log);
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "the cluster has data of %s, which this program has not opened, and "
                            "which the recovery would therefore lose. Nothing was changed. Recover "
                            "from a program that opens all services. If that service is no longer "
                            "needed, remove its log",
                            log);
    }
    return 0;
}

int zn_catalog_check(const struct zn_catalog *catalog, enum zn_operation operation,
                     struct zmqnet_diag *diag)
{
    int rc = 0;
    ZN_EACH_LOG (row, catalog)
        if (rc == 0)
            rc = explain(zn_catalog_judge(row, operation), operation,
                         zn_name_phrase("log", row->name).text, diag);
    return rc;
}
