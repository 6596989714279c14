/* SPDX-License-Identifier: MIT */
/*
 * The catalog of a machine's logs. It has one row for each log of which the machine knows, whether
 * the program has opened that log or not. Operations iterate over the rows, because a release may
 * leave a service closed, and the data of that service must survive the operation.
 *
 * The system log has no row, because it holds nothing that the machine's file lacks.
 */
#ifndef ZN_CLUSTER_CORE_CATALOG_H
#define ZN_CLUSTER_CORE_CATALOG_H

#include "cluster/core/life.h"
#include "cluster/core/limits.h"
#include "zmqnet_raft.h"

enum zn_log_data : uint8_t {
    ZN_DATA_NONE,
    ZN_DATA_STORED, /* the log has begun here, or its files cannot be read at the moment */
    ZN_DATA_LOST,   /* the machine has had the log, and its files are gone */
};

struct zn_catalog_row {
    char name[ZN_NAME_MAX + 1];
    enum zn_log_data data;
    /* An earlier start has opened the log in this directory, so missing files mean a loss. The
     * machine's file stores this member, and which logs are lost. */
    bool is_known;
    bool has_backup;   /* the last recovery has a backup from which the log is to start */
    bool is_at_others; /* a machine that has answered the last sync has the log */
    zmqnet_raft *open; /* or nullptr. The handle stays valid until the node is closed */
};

struct zn_catalog {
    size_t n;
    struct zn_catalog_row rows[ZN_CATALOG_MAX]; /* sorted by name */
};

#define ZN_EACH_LOG(row, catalog)                                                                  \
    for (auto(row) = (catalog)->rows; (row) < (catalog)->rows + (catalog)->n; (row)++)

/* Returns nullptr if the log has no row. */
[[nodiscard]] const struct zn_catalog_row *zn_catalog_find(const struct zn_catalog *catalog,
                                                           const char *name);
/* Returns the log's row, which is added if it is missing, or nullptr if the catalog is full. An
 * addition moves other rows. */
[[nodiscard]] struct zn_catalog_row *zn_catalog_add(struct zn_catalog *catalog, const char *name);
/* Returns whether a row has this kind of data. */
[[nodiscard]] bool zn_catalog_has(const struct zn_catalog *catalog, enum zn_log_data data);

/* ---- how a log opens ---- */

struct zn_opening_facts {
    enum zn_life life; /* in which the machine rests, or APPLYING before its first join */
    enum zn_log_data data;
    bool has_backup;
    bool was_replaced; /* a join or a recovery has replaced the machine's data at some time */
    bool has_role;     /* the machine takes part in the logs */
    bool is_listed;    /* the cluster's document lists the log */
    /* The machine is meant to be reached over the network, even if this start does not listen. */
    bool is_networked;
    bool is_requested; /* this start is an explicit creation */
};

struct zn_opening_plan {
    enum zn_restore_source : uint8_t {
        ZN_RESTORE_AS_GIVEN, /* the program's option `restore` counts */
        ZN_RESTORE_NOTHING,  /* that option is ignored */
        ZN_RESTORE_RECOVERY, /* the backup of the recovery replaces it */
    } restore;
    /* What the log does if no machine has it. */
    enum zn_start : uint8_t {
        ZN_START_NEVER,      /* only a recovery replaces it */
        ZN_START_ON_REQUEST, /* it waits for an explicit creation */
        ZN_START_AS_FIRST,   /* it follows the rules for a new installation */
        ZN_START_AS_ADDED,   /* it follows the rules for a service that a release adds */
        ZN_START_NOW,
    } start;
};

[[nodiscard]] struct zn_opening_plan zn_catalog_plan_opening(struct zn_opening_facts facts);

/* ---- what blocks an operation ---- */

enum zn_operation : uint8_t {
    ZN_OPERATION_EDIT, /* of the cluster's document */
    ZN_OPERATION_CREATE,
    ZN_OPERATION_JOIN,
    ZN_OPERATION_JOIN_ASIDE, /* a join whose caller consents to setting data aside */
    ZN_OPERATION_RECOVER,
};

enum zn_obstacle : uint8_t {
    ZN_OBSTACLE_NONE,
    ZN_OBSTACLE_UNRESTORED, /* the backup of a closed log may be the only copy of its data */
    ZN_OBSTACLE_CLOSED,     /* the operation would drop data that the program has not opened */
    ZN_OBSTACLE_LOST,       /* the log cannot be created, because it has existed */
};

[[nodiscard]] enum zn_obstacle zn_catalog_judge(const struct zn_catalog_row *row,
                                                enum zn_operation operation);
/* Returns 0 if no row is an obstacle, or else the code of `diag`. */
[[nodiscard]] int zn_catalog_check(const struct zn_catalog *catalog, enum zn_operation operation,
                                   struct zmqnet_diag *diag);

#endif
