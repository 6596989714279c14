/* SPDX-License-Identifier: MIT */
/* Runs cluster/founding.h: prepares the shards, records the pledge, and reports what it waits
 * for. */
#ifndef ZN_LOG_FOUNDING_DRIVER_H
#define ZN_LOG_FOUNDING_DRIVER_H

#include "cluster/message.h"
#include "store/store.h"

struct zn_shards;

/* Reads the record from the metadata of the log's store. */
void zn_founding_driver_init(struct zn_shards *shards);
/* In each turn. Once the log is known to be founded, it lets the shards run. */
void zn_founding_driver_turn(struct zn_shards *shards);
/* For the report of a replica in the peers file. */
void zn_founding_driver_receive(struct zn_shards *shards, int from,
                                const struct zn_founding_report *report);
/* For ZN_STORE_BOOTSTRAP_SAVED. */
void zn_founding_driver_saved(struct zn_shards *shards, const struct zn_store_completion *saved);
/* Reports what a restore waits for, now and then, with one event for all shards. */
void zn_founding_driver_report_restore(struct zn_shards *shards);

#endif
