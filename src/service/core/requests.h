/* SPDX-License-Identifier: MIT */
/*
 * The requests of the tools. Each is a JSON object whose member "admin" names the request.
 * docs/reference/service-protocol.md specifies those that an operator may send.
 *
 * The packages make further requests from inside a transaction, for indexes and imports. These are
 * rare, so they share this encoding, and need no functions of their own in each binding:
 *
 *   count      returns the numbers of `items`, of `periodic` commands among them, of `keys`, and
 *              of `holds`
 *   clear      deletes one batch of items and keys, and returns whether none remain
 *   hold       holds all work if `held` is true, and otherwise releases it
 *   set_schema stores `schema`, a string, for data of this `version` (zn_deploy_replace_schema())
 *   fail_index makes the index with this `id` fail with `error`, unless the index is in use
 *   put_item   stores the item with this `id`, `kind`, `call`, `body`, `due_us`, `failures`,
 *              `error` and `suspended`. The code 409 means that the id exists
 *   put_key    stores the outcome with this `key`, `time_us`, `code`, `hashes`, `reply` and the
 *              optional `version`. The code 409 means that the key exists
 *   put_hold   stores the hold with this `key`, `task` and `until_us`. The key must exist
 *
 * They also use the operators' request `manifest`, which returns the `version` of the data, the
 * `indexes` (each with `id`, `state`, `declaration` and `error`), and the `members` (by name, each
 * with the `version`, the `release` and the `info` of its announcement).
 */
#ifndef ZN_SERVICE_CORE_REQUESTS_H
#define ZN_SERVICE_CORE_REQUESTS_H

#include "service/core/deploy.h"

/* The result of zn_request_answer() for a body that names no request of the core. */
#define ZN_REQUEST_UNKNOWN (-2000)

/* Answers a request. A request that changes something needs a transaction that may write.
 * `is_of_package` allows the requests above. Returns 0, and writes JSON to `reply`. Or returns the
 * code of a refusal, ZMQNET_ENOMEM or ZN_REQUEST_UNKNOWN, and writes the reason. */
int zn_request_answer(const struct zn_deploy *deploy, struct zn_slice body, bool is_of_package,
                      struct zn_writer *reply);

#endif
