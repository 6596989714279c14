/* SPDX-License-Identifier: MIT */
/*
 * The data that releases migrate and index: a small table, and a summary of it. This file does for
 * them what the packages do for the tables of a service.
 *
 * Each append changes one row and the summary, which counts the appends. A migration rewrites all
 * of these records. So a write that a migration loses makes the summary differ from the list of
 * transactions.h, which no migration touches.
 */
#ifndef ZN_SIM_ROWS_H
#define ZN_SIM_ROWS_H

#include "service/core/manifest.h"
#include "sim/releases.h"

#define SIM_ROWS 16
#define SIM_ROWS_BYTES_MAX (24u << 10) /* with their index entries, and the manifest */

struct sim_summary {
    uint64_t appends_n;
    uint32_t version;     /* 0 if there is no summary */
    uint32_t migrated_by; /* the number of a release, or 0 */
    uint64_t amounts;     /* the sum of all rows */
};

struct sim_summary sim_rows_summary(zmqnet_txn *txn);

/* In the transaction of an append. */
void sim_rows_write(const struct sim_host_log *log, zmqnet_txn *txn);
/* The migration to `version`, for one row. The caller migrates all rows, and then the summary. */
void sim_rows_migrate_row(zmqnet_txn *txn, uint32_t version, uint8_t slot);
void sim_rows_migrate_summary(zmqnet_txn *txn, uint32_t version, const struct sim_release *release);
/* Fails the run unless the rows agree with the summary, and that with the list's length. */
void sim_rows_check(const struct sim_host_log *log, zmqnet_txn *txn, uint64_t appends_n);

/* ---- indexes ---- */

/* The declaration of the index that this release has added, and the opposite. */
struct zn_slice sim_rows_declaration(unsigned release);
unsigned sim_rows_index_number(struct zn_slice declaration);

/* The `build_index` of struct zn_release_options. */
int sim_rows_build_index(zmqnet_txn *txn, uint32_t id, struct zn_slice declaration,
                         struct zn_slice cursor, struct zn_slice *out);
/* Fails the run unless each finished index has exactly the entries of the rows. Returns how many
 * entries belong to no index. */
uint64_t sim_rows_check_indexes(const struct sim_host_log *log, zmqnet_txn *txn,
                                const struct zn_core_manifest *manifest);

#endif
