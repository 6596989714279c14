/* SPDX-License-Identifier: MIT */
#include "log/apply/round.h"
#include "service/core/core.h"
#include "service/pool.h"
#include "sim/kernel/memory.h"
#include "sim/model.h"
#include "sim/rollouts.h"
#include "sim/transactions.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"
#include "sim/work.h"

SIM_WRAP(zn_round_execute);
SIM_WRAP(zn_txn_abort_for_memory);
SIM_WRAP(zn_task_pool_open);
SIM_WRAP(zn_core_execute);
SIM_WRAP(zn_records_load);
SIM_WRAP(zn_read_set_seal);
SIM_WRAP(zn_read_set_is_current);

/* ---- lack of memory ---- */

/* `execute` makes memory scarce, and that lasts until the library has encoded its entries. A single
 * failed allocation must only abort the transaction, unless it was needed to undo a write. */
int __wrap_zn_round_execute(struct zn_round *round, struct zn_state_machine *machine,
                            const struct zn_round_request *request, uint64_t now_us)
{
    int rc = __real_zn_round_execute(round, machine, request, now_us);
    sim_memory_set_scarce(false);
    if (rc != 0 && !round->txn.is_damaged &&
        !sim_machine_has(sim_this_machine(), SIM_FAULT_NO_MEMORY))
        SIM_FAIL(GIVES_UP, sim_this_host(), "stops instead of aborting a transaction");
    return rc;
}

struct zn_effects __wrap_zn_txn_abort_for_memory(struct zmqnet_txn *txn)
{
    ZN_SOMETIMES(txn->commits, "a transaction is aborted for lack of memory for its entries");
    return __real_zn_txn_abort_for_memory(txn);
}

/* ---- the service core ---- */

/* The rollouts need the callbacks that only the packages have. */
static int open_pool_of_package(struct sim_host_log *log, const struct zmqnet_core_options *options,
                                struct zmqnet_diag *diag)
{
    int rc = zn_task_pool_open_undescribed(&log->now.pool, options, diag);
    if (rc != 0)
        return rc;
    struct zn_release *release = zn_service_driver_release(zn_task_pool_driver(log->now.pool));
    rc = sim_rollouts_describe(log, release, diag);
    release->limits.key_lifetime_us = options->key_lifetime_ms * ZN_MS;
    return rc;
}

/* A process opens its services in the order of their logs. */
int __wrap_zn_task_pool_open(struct zn_task_pool **pool, const struct zmqnet_core_options *options,
                             struct zmqnet_diag *diag)
{
    struct sim_host_log *log = sim_this_host()->logs;
    while (log->now.pool)
        log++;
    int rc = sim_is_managed() ? __real_zn_task_pool_open(&log->now.pool, options, diag)
                              : open_pool_of_package(log, options, diag);
    *pool = log->now.pool;
    if (rc != 0)
        return rc;
    if (log->number > 0)
        zn_task_pool_set_sibling(*pool, log[-1].now.pool);
    sim_work_shrink_limits(*pool);
    return 0;
}

int __wrap_zn_core_execute(struct zn_core *core, const struct zmqnet_request *request,
                           zmqnet_txn *txn, const void **reply, size_t *reply_bytes)
{
    const struct sim_host_log *log = core->release.arg;
    sim_work_before_execution(core, request, txn);
    if (request->authority != ZMQNET_AUTHORITY_ORDINARY)
        sim_memory_set_scarce(true);
    int code = __real_zn_core_execute(core, request, txn, reply, reply_bytes);
    sim_work_after_execution(log, code, (struct zn_slice){*reply, *reply_bytes});
    if (code == ZMQNET_CODE_NOT_YET)
        sim_work_postponed(log, request);
    if (txn->publication)
        sim_rollouts_check_publication(log);
    return code;
}

/* ---- snapshots ---- */

int __wrap_zn_records_load(struct zn_records *records, FILE *from)
{
    bool was_staging = records->now.staged_entries.summary.n > 0;
    int rc = __real_zn_records_load(records, from);
    ZN_SOMETIMES(was_staging && records->now.staged_entries.summary.n > 0,
                 "a snapshot replaces one staged transaction by another");
    zn_tree_assert_invariants(&records->now.published);
    return rc;
}

/* ---- read sets ---- */

/* A watcher rarely notices a missed change, because the next change wakes it after all. So each
 * decision to skip a rerun is compared with the model. */
static struct sealed {
    const struct zn_read_set *set;
    struct sim_query_run run;
} * sealed;
static size_t sealed_n, sealed_capacity;

static struct sim_query_run *run_of(const struct zn_read_set *set)
{
    for (size_t i = sealed_n; i-- > 0;)
        if (sealed[i].set == set)
            return &sealed[i].run;
    sealed = sim_grow(sealed, &sealed_capacity, sealed_n + 1, sizeof *sealed);
    sealed[sealed_n].set = set;
    return &sealed[sealed_n++].run;
}

void __wrap_zn_read_set_seal(struct zn_read_set *set, const struct zn_tree *tree)
{
    *run_of(set) = sim_transactions_last_query();
    __real_zn_read_set_seal(set, tree);
}

bool __wrap_zn_read_set_is_current(const struct zn_read_set *set, const struct zn_tree *tree)
{
    if (!__real_zn_read_set_is_current(set, tree))
        return false;
    const struct sim_query_run *run = run_of(set);
    if (run->view && sim_view_answer(run->view, run->at->state.model) != run->answer)
        SIM_FAIL(WATCH, run->at->host, "log %u: does not rerun a query whose answer has changed",
                 run->at->number);
    return true;
}
