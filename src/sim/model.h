/* SPDX-License-Identifier: MIT */
/*
 * A model of the record store: an array with a value for each of `record_keys` possible keys. This
 * file calls the functions of zmqnet_txn.h at random, and compares every result with the model.
 *
 * Each execution of a request creates a model, which never changes afterwards. A model is known by
 * its number, and model 0 is empty. All keys of a model come before SIM_MODEL_END, so the program
 * can keep other records beside them.
 */
#ifndef ZN_SIM_MODEL_H
#define ZN_SIM_MODEL_H

#include "sim/world.h"

#define SIM_MODEL_END "b"

/* Returns the largest size of a model's records, as `records_bytes_max` counts it. */
uint64_t sim_model_bytes_max(void);

/* sim_model_check_all() and sim_model_check_some() fail the run unless the record store agrees with
 * the model. sim_model_check_some() checks only a sample of a large model, so that it is cheap
 * enough for every entry. The failure's text starts with `when`. */
void sim_model_check_all(zmqnet_txn *txn, uint64_t model, const char *when);
void sim_model_check_some(zmqnet_txn *txn, uint64_t model, const char *when);

/* Returns whether a fault may make the allocations of a transaction fail at this machine. */
bool sim_model_is_memory_short(void);

/* Makes random reads, writes and rollbacks in a record store that agrees with `model`, and returns
 * the number of the model that describes the result. The transaction is left in a failed state only
 * if memory is short. */
uint64_t sim_model_write(zmqnet_txn *txn, uint64_t model);
/* Makes a random invalid call, such as a put with an oversized key or a rollback to an invalid
 * savepoint. Checks that the call fails, and that a later write of the transaction fails too. */
void sim_model_fail_write(zmqnet_txn *txn);

/* A view is a query: a fixed list of lookups, scans and counts. Its answer is a hash of their
 * results. */
const struct sim_view *sim_view_draw(void);
uint64_t sim_view_answer(const struct sim_view *view, uint64_t model);
/* Makes exactly the reads of the view, and compares them with the model. */
void sim_view_check(const struct sim_view *view, zmqnet_txn *txn, uint64_t model);

#endif
