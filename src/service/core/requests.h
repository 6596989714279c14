/* SPDX-License-Identifier: MIT */
/*
 * The requests of the tools. Each is a JSON object whose member "admin" names the request.
 * docs/reference/service-protocol.md specifies those that an operator may send.
 *
 * The packages make further requests from inside a transaction, for deploys and imports. These are
 * rare, so they share this encoding, and need no functions of their own in each binding:
 *
 *   count      returns the numbers of `items`, of `periodic` commands among them, and of `keys`
 *   clear      deletes one batch of items and keys, and returns whether none remain
 *   follow     holds all work if `held` is true. Deletes the periodic commands that `periodic`, an
 *              array of names, does not list
 *   put_item   stores the item with this `id`, `kind`, `call`, `body`, `due_us`, `failures`,
 *              `error` and `suspended`. The code 409 means that the id exists
 *   put_key    stores the outcome with this `key`, `time_us`, `code`, `hashes` and `reply`. The
 *              code 409 means that the key exists
 */
#ifndef ZN_SERVICE_CORE_REQUESTS_H
#define ZN_SERVICE_CORE_REQUESTS_H

#include "service/core/work.h"

/* The result of zn_request_answer() for a body that names no request of the core. */
#define ZN_REQUEST_UNKNOWN (-2000)

/* Answers a request. A request that changes something needs a transaction that may write.
 * `is_of_package` allows the requests above. Returns 0, and writes JSON to `reply`. Or returns the
 * code of a refusal, ZMQNET_ENOMEM or ZN_REQUEST_UNKNOWN, and writes the reason. */
int zn_request_answer(struct zn_work *work, struct zn_slice body, bool is_of_package,
                      struct zn_writer *reply);

#endif
