/* SPDX-License-Identifier: MIT */
#include "sim/work/tasks.h"

#include <stdio.h>

#include "sim/kernel/memory.h"
#include "sim/verdict.h"
#include "sim/work/attempts.h"

static constexpr uint32_t SHORT_MS_MAX = 200;
static constexpr uint32_t LONG_MS_MAX = 9000; /* longer than a drain waits */

/* What no restore undoes, by the number of a task's ticket. */
static struct task {
    uint64_t id_hash;
    uint32_t bad_runs_n; /* how many more runs fail or hang */
} * tasks;
static size_t tasks_n, tasks_capacity;

uint32_t sim_tasks_draw(uint32_t bad_one_in)
{
    tasks = sim_grow(tasks, &tasks_capacity, tasks_n + 1, sizeof *tasks);
    tasks[tasks_n].bad_runs_n = sim_one_in(bad_one_in) ? sim_random_below(7) : 0;
    return (uint32_t)tasks_n++;
}

void sim_tasks_check_id(const struct sim_host_log *log, uint32_t number, const char *id)
{
    const uint64_t hash = zn_slice_hash(zn_slice_of(id));
    for (size_t i = 0; i < tasks_n; i++)
        if (tasks[i].id_hash == hash)
            SIM_WORK_FAIL(log, "gives the id %s to a second task", id);
    tasks[number].id_hash = hash;
}

static void on_result(const zmqnet_result *result, void *arg)
{
    const struct sim_host *host = arg;
    sim_note(SIM_DETAIL, host->name, "a call to the core ends: %s, code %d",
             zmqnet_error_name(result->status), result->code);
}

void sim_work_append(const struct sim_host_log *log, enum zmqnet_authority authority,
                     const void *body, size_t bytes)
{
    const struct zmqnet_raft_call options = {.timeout_ms = 1500, .authority = authority};
    (void)!zmqnet_raft_append_async(log->raft, body, bytes, &options, on_result, log->host);
}

/* An attempt that outlasts its timeout fails even if it returns 0. */
static int misbehave(zmqnet_task *task, enum sim_function function)
{
    const uint32_t timeout_ms = sim_functions[SIM_SHORT_TASK].timeout_ms;
    const int late_code = function == SIM_SHORT_TASK && sim_one_in(2) ? 0 : -1;
    switch (sim_random_below(12)) {
    case 0: sim_sleep((timeout_ms + sim_random_below(3000)) * ZN_MS); return late_code;
    case 1: (void)zmqnet_task_wait(task, 2 * timeout_ms); return late_code;
    case 2: task->is_permanent = true; return 1;
    case 3:
    case 4:
    case 5: task->retry_ms = 1 + sim_random_below(1000); return -1;
    case 6: return ZMQNET_CODE_NOT_YET;
    default: snprintf(task->error, sizeof task->error, "it fails\n\"on purpose\""); return -1;
    }
}

static int run(zmqnet_task *task, const struct sim_host_log *log, enum sim_function function,
               uint32_t duration_ms)
{
    const uint64_t attempt = sim_attempts_enter(log, function, task);
    const uint32_t number = sim_ticket_number(task->body);
    sim_note(SIM_DETAIL, log->host->name, "log %u: runs task %u (%s), attempt %u", log->number,
             number, task->id, task->attempt);
    if (task->raft != log->raft || task->is_permanent || task->retry_ms != 0 ||
        task->error[0] != '\0')
        SIM_WORK_FAIL(log, "the task %s gets the members of another attempt", task->id);
    if (sim_world.plan->task_keys)
        sim_work_append(log, ZMQNET_AUTHORITY_TASK, task->body, task->body_bytes);
    int code = 0; /* also after a cancellation, although the work is then not done */
    if (tasks[number].bad_runs_n > 0) {
        tasks[number].bad_runs_n--;
        code = misbehave(task, function);
    } else {
        (void)zmqnet_task_wait(task, duration_ms);
    }
    if (log->host->now.terminate && sim_one_in(2)) /* the program has closed what it needs */
        code = -1;
    sim_note(SIM_DETAIL, log->host->name, "log %u: task %u returns %d", log->number, number, code);
    sim_attempts_leave(log, attempt, task, code);
    return code;
}

int sim_tasks_run_short(zmqnet_task *task, void *log)
{
    sim_ticket_check_version(log, task->body);
    return run(task, log, SIM_SHORT_TASK, sim_one_in(2) ? 0 : sim_random_below(SHORT_MS_MAX));
}

int sim_tasks_run_long(zmqnet_task *task, void *log)
{
    return run(task, log, SIM_LONG_TASK, sim_random_below(LONG_MS_MAX));
}
