/* SPDX-License-Identifier: MIT */
/*
 * A hold keeps an idempotency key from expiring, on behalf of a task that has used the key.
 *
 * A task of this service holds the key for as long as the task exists. The end of another service's
 * task cannot be seen, so its hold lasts for the task's whole period of retries.
 *
 * The id of a task is a UUID whose last five digits encode that period and a checksum. So a service
 * recognises the id inside a key, however the key has arrived, for example in an HTTP header. One
 * in 65536 other UUIDs passes for such an id, which only makes its key last longer.
 */
#ifndef ZN_SERVICE_CORE_HOLDS_H
#define ZN_SERVICE_CORE_HOLDS_H

#include "service/core/release.h"

/* ---- the ids of tasks ---- */

/* Replaces the last five digits of a UUID. `task` is NULL if the release lacks the function. */
void zn_task_id_mark(char id[ZMQNET_TASK_ID_BYTES], const struct zn_core_limits *limits,
                     const struct zn_function *task);
[[nodiscard]] bool zn_task_id_is_marked(struct zn_slice id);
/* Returns for how long the task may be retried. An id without a mark has the default period. */
[[nodiscard]] uint64_t zn_task_id_period_us(struct zn_slice id,
                                            const struct zn_core_limits *limits);
/* Finds the next UUID in *text, and removes everything up to its end. */
[[nodiscard]] bool zn_task_id_take(struct zn_slice *text, struct zn_slice *id);
[[nodiscard]] bool zn_task_exists(const struct zn_store *store, struct zn_slice id);

/* ---- records ---- */

struct zn_key_hold {
    struct zn_slice key, task;
    uint64_t until_us; /* 0 for a task of this service */
};

/* `name` is the record's key after its kind. Returns false if the record is malformed. The hold
 * points into the arguments. */
[[nodiscard]] bool zn_hold_parse(struct zn_key_hold *hold, struct zn_slice name,
                                 struct zn_slice value);
[[nodiscard]] bool zn_hold_find(const struct zn_store *store, struct zn_slice key,
                                struct zn_slice task, struct zn_key_hold *hold);
/* Finds the hold after *record, and moves *record there. To begin, zero *record. An empty `key`
 * selects the holds of all keys. */
[[nodiscard]] bool zn_hold_next(const struct zn_store *store, struct zn_slice key,
                                struct zmqnet_record *record, struct zn_key_hold *hold);
/* Replaces any hold of the same key and task. */
void zn_hold_write(const struct zn_store *store, const struct zn_key_hold *hold);

#endif
