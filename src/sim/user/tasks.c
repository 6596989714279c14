/* SPDX-License-Identifier: MIT */
#include "sim/user/tasks.h"

#include <inttypes.h>

#include "service/pool.h"

#define RETRY_US (100 * ZN_MS)

static int call_task(zn_task_function *run, zmqnet_task *task, void *log)
{
    struct sim_replica *replica = sim_replica_of(((struct sim_host_log *)log)->host);
    const struct sim_quote body =
        sim_quote((struct sim_bytes){(void *)task->body, task->body_bytes}, 0);
    sim_replica_enter(replica, "was running the task %s", body.text);
    int code = run(task, replica->state);
    sim_note(SIM_DETAIL, replica->host->name, "ends attempt %" PRIu32 " of the task %s: %d",
             task->attempt, body.text, code);
    return code;
}

void sim_user_tasks_open(struct sim_replica *replica)
{
    const struct zmqnet_core_options *core = replica->release->test.core;
    struct zmqnet_diag diag = {0};
    if (!core)
        return;
    int rc;
    while ((rc = zn_task_pool_open(&replica->pool, core, &diag)) == ZMQNET_ENOMEM) {
        zn_task_pool_close(&replica->pool);
        sim_sleep(RETRY_US);
    }
    if (rc == 0) {
        zn_task_pool_set_caller(replica->pool, call_task);
        rc = zn_task_pool_attach(replica->pool, replica->host->logs[0].raft, core->paused, &diag);
    }
    if (rc != 0)
        SIM_FAIL(CALLBACK, replica->host, "`core` is invalid: %s", diag.text);
}

void sim_user_tasks_stop(struct sim_replica *replica)
{
    if (replica->pool)
        zn_task_pool_stop(replica->pool);
}

void sim_user_tasks_close(struct sim_replica *replica) { zn_task_pool_close(&replica->pool); }
