/* SPDX-License-Identifier: MIT */
#include "sim/report.h"

#include <string.h>

#include "base/units.h"
#include "log/admin/findings.h"
#include "sim/availability.h"
#include "sim/deployment.h"
#include "sim/kernel/disk.h"
#include "sim/service.h"
#include "sim/verdict.h"
#include "sim/work.h"

constexpr uint32_t WRITE_MS = 5000;
constexpr uint64_t NOTICED_US = 5 * ZN_SECOND; /* the aftermath of SIM_CLAUSE_VERDICT */
constexpr uint64_t POLL_US = 2 * ZN_SECOND;
constexpr uint64_t UPGRADE_POLL_US = 40 * ZN_SECOND;
constexpr uint64_t LARGE_DISK_BYTES = UINT64_C(1) << 30;
constexpr unsigned ACTIONS_MAX = 3 * SIM_REPLICAS_MAX; /* more would mean that they go in circles */

static uint64_t noticed_us; /* by then, a report must show the last damage or action */
static uint64_t latent_us;  /* until then, an idle replica may not have found its damage */
static bool is_following;

/* ---- reading ---- */

static int copy_report(zmqnet_node *client, struct sim_reading *reading)
{
    zmqnet_health *health = nullptr;
    const int rc = zmqnet_health_get(client, nullptr, 0, &health);
    if (rc != 0)
        return rc;
    reading->verdict = health->verdict;
    snprintf(reading->summary, sizeof reading->summary, "%.500s", health->summary);
    reading->problems_n = (size_t)sim_min(health->problems_n, SIM_PROBLEMS_MAX);
    for (size_t i = 0; i < reading->problems_n; i++) {
        const struct zmqnet_problem *problem = zmqnet_health_problem(health, i);
        reading->problems[i] = (struct sim_problem){
            .code = problem->code,
            .action = problem->action,
            .fallback = problem->fallback,
            .host = problem->machine[0] != '\0' ? sim_host_named(problem->machine) : nullptr,
            .needs_person = problem->needs_person,
        };
        sim_note(SIM_DETAIL, "OPERATOR", "%s: %s %s", zmqnet_problem_name(problem->code),
                 problem->text, problem->remedy);
    }
    zmqnet_health_free(&health);
    return 0;
}

static bool promises_writes(const struct sim_reading *reading)
{
    return reading->verdict != ZMQNET_VERDICT_UNAVAILABLE;
}

static bool is_contradicted(const struct sim_reading *reading)
{
    return reading->writes == (promises_writes(reading) ? SIM_WRITES_FAIL : SIM_WRITES_SUCCEED);
}

int sim_report_read(zmqnet_node *client,
                    bool (*write)(zmqnet_node *client, unsigned log, uint32_t ms),
                    struct sim_reading *reading)
{
    int rc = copy_report(client, reading);
    reading->writes = SIM_WRITES_UNKNOWN;
    if (rc != 0 || !sim_availability_suffices(WRITE_MS))
        return rc;
    bool succeeds = write(client, 0, WRITE_MS);
    for (unsigned log = 1; succeeds && log < sim_world.plan->logs; log++)
        succeeds = write(client, log, WRITE_MS);
    reading->writes = succeeds ? SIM_WRITES_SUCCEED : SIM_WRITES_FAIL;
    if (!is_contradicted(reading))
        return 0;
    /* The cluster may have changed between the report and the writes. */
    rc = copy_report(client, reading);
    /* Disks count as full once they refuse the longest entry, and the operator's write is short. */
    const bool may_fit = !promises_writes(reading) &&
                         reading->problems[0].code == ZMQNET_PROBLEM_NO_SPACE &&
                         sim_is_excused(SIM_CLAUSE_SMALL_WRITES, nullptr, sim_now_us());
    if (may_fit || !is_contradicted(reading))
        reading->writes = SIM_WRITES_UNKNOWN;
    return rc;
}

/* Returns whether there is a reading, whose verdict has then been checked. */
static bool take_reading(sim_reader *read, struct sim_reading *reading)
{
    static char last_summary[sizeof reading->summary];
    const uint64_t begun_us = sim_now_us();
    if (!read(reading))
        return false;
    if (strcmp(last_summary, reading->summary) != 0)
        sim_note(SIM_STORY, "OPERATOR", "reads: %s", reading->summary);
    memcpy(last_summary, reading->summary, sizeof last_summary);
    if (sim_is_excused(SIM_CLAUSE_VERDICT, nullptr, begun_us))
        return true;
    if (is_contradicted(reading))
        SIM_FAIL(HEALTH, nullptr, "writes %s without a fault, but the verdict is %s: %s",
                 reading->writes == SIM_WRITES_FAIL ? "fail" : "succeed",
                 zmqnet_verdict_name(reading->verdict), reading->summary);
    const bool is_checked = reading->writes != SIM_WRITES_UNKNOWN;
    ZN_SOMETIMES(is_checked && reading->verdict == ZMQNET_VERDICT_DEGRADED,
                 "a write confirms the verdict degraded");
    ZN_SOMETIMES(is_checked && reading->verdict == ZMQNET_VERDICT_UNAVAILABLE,
                 "a write confirms the verdict unavailable");
    return true;
}

void sim_report_note_damage()
{
    noticed_us = sim_now_us() + NOTICED_US;
    sim_excuse(SIM_REASON_DAMAGE, nullptr, sim_now_us());
}

void sim_report_note_latent_damage(uint64_t for_us)
{
    latent_us = sim_now_us() + for_us + NOTICED_US;
}

/* ---- watching ---- */

static bool calls_for_person(const struct sim_reading *reading)
{
    for (size_t i = 0; i < reading->problems_n; i++)
        if (reading->problems[i].needs_person &&
            zn_findings_verdict_of(reading->problems[i].code) == ZMQNET_VERDICT_UNAVAILABLE)
            return true;
    return false;
}

void sim_report_watch(sim_reader *read)
{
    if (is_following)
        return;
    const struct sim_wait wait = sim_wait_for(nullptr);
    struct sim_reading reading = {.verdict = ZMQNET_VERDICT_UNAVAILABLE};
    for (;;) {
        if (take_reading(read, &reading) && !is_contradicted(&reading) &&
            (promises_writes(&reading) || calls_for_person(&reading)))
            return;
        if (sim_is_overdue(&wait))
            SIM_FAIL(HEALTH, nullptr, "writes %s, and the report keeps saying: %s",
                     reading.writes == SIM_WRITES_SUCCEED ? "succeed" : "fail", reading.summary);
        sim_sleep(POLL_US);
    }
}

/* ---- the actions ---- */

/* Each of these returns whether it has changed anything. */

static bool start(struct sim_host *host)
{
    const bool was_stopped = !host->enabled;
    sim_service_start(host);
    return was_stopped;
}

static bool stop(struct sim_host *host)
{
    const bool was_running = host->enabled;
    sim_service_stop(host);
    return was_running;
}

static bool restart(struct sim_host *host)
{
    sim_service_stop(host);
    return start(host);
}

/* The faults of the nemesis end by themselves, so these two repair only lasting damage. */
static bool repair_network(struct sim_host *host)
{
    bool was_broken = false;
    SIM_EACH_REPLICA (other) {
        uint64_t *until_us = &host->machine->faults.partitioned_until_us[other->number];
        if (*until_us != SIM_NEVER)
            continue;
        was_broken = true;
        *until_us = 0;
        other->machine->faults.partitioned_until_us[host->number] = 0;
    }
    return was_broken;
}

static bool free_space(struct sim_machine *machine)
{
    if (machine->faults.until_us[SIM_FAULT_FULL_DISK] == SIM_NEVER) {
        machine->faults.until_us[SIM_FAULT_FULL_DISK] = sim_now_us();
        machine->on_fault_effect(machine);
        return true;
    }
    const bool is_small =
        machine->hardware.disk_fills && machine->hardware.disk_bytes < LARGE_DISK_BYTES;
    if (is_small)
        machine->hardware.disk_bytes = LARGE_DISK_BYTES;
    return is_small;
}

static bool create_directory(struct sim_host *host)
{
    struct sim_disk *disk = host->machine->disk;
    const struct sim_path path = sim_path_of_top_directory();
    if (sim_disk_find(disk, path.text))
        return false;
    sim_disk_replace(disk, path.text, true);
    if (!sim_is_managed() && sim_world.plan->service_open) /* as the remedy says */
        sim_disk_replace(disk, sim_path_of_data(0).text, true);
    return true;
}

static int64_t error_of_correct_clock(const struct sim_machine *machine)
{
    return -(int64_t)sim_machine_gained_us(machine);
}

static bool has_wrong_clock(const struct sim_host *host)
{
    return host->machine->realtime_error_us != error_of_correct_clock(host->machine);
}

static bool is_any_clock_wrong()
{
    SIM_EACH_REPLICA (host)
        if (has_wrong_clock(host))
            return true;
    return false;
}

/* The report knows only that clocks differ, so the operator checks all of them. */
static bool correct_clocks()
{
    const bool was_wrong = is_any_clock_wrong();
    SIM_EACH_REPLICA (host)
        if (has_wrong_clock(host))
            sim_machine_set_clock(host->machine, error_of_correct_clock(host->machine));
    return was_wrong;
}

static void require_loss(const struct sim_remedies *remedies, enum zmqnet_action action)
{
    if (!remedies->may_lose_writes)
        SIM_FAIL(HEALTH, nullptr, "the report asks to %s, although the cluster can keep all writes",
                 zmqnet_action_name(action));
}

static bool perform(const struct sim_remedies *remedies, const struct sim_problem *problem,
                    enum zmqnet_action action)
{
    struct sim_host *host = problem->host;
    switch (action) {
    case ZMQNET_ACTION_START: return start(host);
    case ZMQNET_ACTION_RESTART: return restart(host);
    case ZMQNET_ACTION_STOP: return stop(host);
    case ZMQNET_ACTION_OPEN_LOG:
        sim_service_stop(host);
        host->omits_log = false;
        return start(host);
    case ZMQNET_ACTION_UPGRADE: remedies->upgrade(host); return true;
    case ZMQNET_ACTION_REPLACE: remedies->replace(host); return true;
    case ZMQNET_ACTION_JOIN: remedies->join(host); return true;
    case ZMQNET_ACTION_MEET: remedies->meet(); return true;
    case ZMQNET_ACTION_RELOAD: remedies->reload(); return true;
    case ZMQNET_ACTION_RECOVER:
        require_loss(remedies, action);
        remedies->recover();
        return true;
    case ZMQNET_ACTION_RESTORE:
        require_loss(remedies, action);
        remedies->restore();
        return true;
    case ZMQNET_ACTION_REPAIR_NETWORK: return repair_network(host);
    case ZMQNET_ACTION_FREE_SPACE:
        if (host)
            return free_space(host->machine);
        bool has_freed = false;
        SIM_EACH_REPLICA (each)
            has_freed |= free_space(each->machine);
        return has_freed;
    case ZMQNET_ACTION_INSPECT: /* the remedy of a backup on a small disk asks for space */
        return problem->code == ZMQNET_PROBLEM_BACKUP_OVERDUE && host && free_space(host->machine);
    case ZMQNET_ACTION_CREATE_DIRECTORY: return create_directory(host);
    case ZMQNET_ACTION_CORRECT_CLOCK: return correct_clocks();
    case ZMQNET_ACTION_RESET_CLOCK:
        (void)correct_clocks();
        sim_work_reset_clocks();
        return true;
    case ZMQNET_ACTION_RESUME_WORK: sim_work_resume(); return true;

    /* These ask for no step of their own. */
    case ZMQNET_ACTION_NONE:
    case ZMQNET_ACTION_WAIT:
    case ZMQNET_ACTION_FIX_CAUSES:
    case ZMQNET_ACTION_ADD_MACHINE:
    /* This operator meets no damage that these would repair. A report that insists on one of them
     * therefore fails the run. */
    case ZMQNET_ACTION_STOP_CLONE:
    case ZMQNET_ACTION_CORRECT_RELEASE:
    case ZMQNET_ACTION_SET_UP:
    case ZMQNET_ACTION_CHOOSE_DATA:
    case ZMQNET_ACTION_REPAIR_DISK:
    case ZMQNET_ACTION_RETRY_WORK:
    case ZMQNET_ACTION_REPEAT_IMPORT: break;
    }
    return false;
}

static bool needs_machine(enum zmqnet_action action)
{
    return action == ZMQNET_ACTION_START || action == ZMQNET_ACTION_RESTART ||
           action == ZMQNET_ACTION_STOP || action == ZMQNET_ACTION_OPEN_LOG ||
           action == ZMQNET_ACTION_UPGRADE || action == ZMQNET_ACTION_REPLACE ||
           action == ZMQNET_ACTION_JOIN || action == ZMQNET_ACTION_REPAIR_NETWORK ||
           action == ZMQNET_ACTION_CREATE_DIRECTORY;
}

static void check_action(const struct sim_remedies *remedies, const struct sim_problem *problem,
                         enum zmqnet_action action)
{
    const bool is_foreign = (action == ZMQNET_ACTION_RELOAD && !remedies->reload) ||
                            (action == ZMQNET_ACTION_JOIN && !remedies->join) ||
                            (action == ZMQNET_ACTION_MEET && !remedies->meet) ||
                            (action == ZMQNET_ACTION_UPGRADE && !remedies->upgrade);
    if (is_foreign || (needs_machine(action) && !problem->host))
        SIM_FAIL(HEALTH, problem->host, "the problem %s has the action %s, which %s",
                 zmqnet_problem_name(problem->code), zmqnet_action_name(action),
                 is_foreign ? "does not exist in this cluster" : "needs a machine");
}

static void check_actions(const struct sim_remedies *remedies, const struct sim_reading *reading)
{
    for (size_t i = 0; i < reading->problems_n; i++) {
        check_action(remedies, &reading->problems[i], reading->problems[i].action);
        check_action(remedies, &reading->problems[i], reading->problems[i].fallback);
    }
}

static void count_action(enum zmqnet_action action)
{
    ZN_SOMETIMES(action == ZMQNET_ACTION_START, "a report has a machine started");
    ZN_SOMETIMES(action == ZMQNET_ACTION_OPEN_LOG, "a report has a log opened");
    ZN_SOMETIMES(action == ZMQNET_ACTION_UPGRADE, "a report has a machine upgraded");
    ZN_SOMETIMES(action == ZMQNET_ACTION_REPLACE, "a report has a machine replaced");
    ZN_SOMETIMES(action == ZMQNET_ACTION_JOIN, "a report has a machine joined");
    ZN_SOMETIMES(action == ZMQNET_ACTION_MEET, "a report has the machines meet");
    ZN_SOMETIMES(action == ZMQNET_ACTION_RELOAD, "a report has the peers file reloaded");
    ZN_SOMETIMES(action == ZMQNET_ACTION_RECOVER, "a report has the cluster recovered");
    ZN_SOMETIMES(action == ZMQNET_ACTION_RESTORE, "a report has a backup restored");
    ZN_SOMETIMES(action == ZMQNET_ACTION_REPAIR_NETWORK, "a report has the network repaired");
    ZN_SOMETIMES(action == ZMQNET_ACTION_FREE_SPACE, "a report has space freed");
    ZN_SOMETIMES(action == ZMQNET_ACTION_CREATE_DIRECTORY, "a report has a directory created");
    ZN_SOMETIMES(action == ZMQNET_ACTION_CORRECT_CLOCK, "a report has a clock corrected");
}

/* ---- following ---- */

/* Returns whether the run itself causes the problem, again and again or for good. */
static bool is_of_plan(const struct sim_problem *problem)
{
    const struct sim_plan *plan = sim_world.plan;
    switch (problem->code) {
    case ZMQNET_PROBLEM_WORK_FAILING:
    case ZMQNET_PROBLEM_TASK_OVERDUE: return true; /* tasks fail and hang at random */
    case ZMQNET_PROBLEM_KEYS_FULL: return plan->keys_max != 0;
    case ZMQNET_PROBLEM_STORE_FULL: return plan->fills_records;
    case ZMQNET_PROBLEM_CLOCK_SKEW: return plan->drift_percent != 0;
    case ZMQNET_PROBLEM_TIME_STOPPED: /* without the core, no action sets a log's time back */
        return plan->drift_percent != 0 || (!sim_uses_core() && !is_any_clock_wrong());
    default: return false;
    }
}

static const struct sim_problem *find_trouble(const struct sim_reading *reading)
{
    for (size_t i = 0; i < reading->problems_n; i++) {
        const struct sim_problem *problem = &reading->problems[i];
        const bool is_harmless = zn_findings_verdict_of(problem->code) == ZMQNET_VERDICT_HEALTHY;
        if (!is_of_plan(problem) && (problem->needs_person || !is_harmless))
            return problem;
    }
    return nullptr;
}

static bool is_any_machine_lost()
{
    SIM_EACH_REPLICA (host)
        if (host->is_lost)
            return true;
    return false;
}

/* Returns whether the problem's action needs a machine, a disk or a backup that is lost. */
static bool needs_what_is_lost(const struct sim_remedies *remedies,
                               const struct sim_problem *problem)
{
    switch (problem->action) {
    case ZMQNET_ACTION_FIX_CAUSES: return is_any_machine_lost();
    case ZMQNET_ACTION_RESTORE: return !remedies->has_backup;
    case ZMQNET_ACTION_START:
    case ZMQNET_ACTION_MEET:
    case ZMQNET_ACTION_REPAIR_DISK: return problem->host && problem->host->is_lost;
    default: return false;
    }
}

/* Performs the first action, or the first fallback, that changes something. Returns whether there
 * was one. */
static bool act(const struct sim_remedies *remedies, const struct sim_reading *reading,
                bool falls_back)
{
    for (size_t i = 0; i < reading->problems_n; i++) {
        const struct sim_problem *problem = &reading->problems[i];
        const enum zmqnet_action action = falls_back ? problem->fallback : problem->action;
        if (!problem->needs_person || is_of_plan(problem) ||
            needs_what_is_lost(remedies, problem) != falls_back || action == ZMQNET_ACTION_NONE)
            continue;
        sim_note(action == ZMQNET_ACTION_FIX_CAUSES ? SIM_DETAIL : SIM_STORY, "OPERATOR",
                 "follows %s: %s %s", zmqnet_problem_name(problem->code),
                 zmqnet_action_name(action), problem->host ? problem->host->name : "");
        if (perform(remedies, problem, action)) {
            count_action(action);
            return true;
        }
    }
    return false;
}

static void await_notice()
{
    if (sim_now_us() < noticed_us)
        sim_sleep(noticed_us - sim_now_us() + 1);
}

void sim_report_follow(const struct sim_remedies *remedies)
{
    struct sim_wait wait = sim_wait_for(nullptr);
    struct sim_reading reading = {.verdict = ZMQNET_VERDICT_UNAVAILABLE};
    unsigned actions_n = 0;
    is_following = true;
    for (;; sim_sleep(POLL_US)) {
        await_notice();
        if (!take_reading(remedies->read, &reading)) {
            sim_keep_waiting(&wait, "the operator gets no health report");
            continue;
        }
        check_actions(remedies, &reading);
        const struct sim_problem *trouble = find_trouble(&reading);
        if (!trouble && !is_contradicted(&reading)) {
            if (latent_us == 0)
                break;
            sim_sleep(latent_us - sim_min(latent_us, sim_now_us()));
            latent_us = 0;
            wait = sim_wait_for(nullptr);
            continue;
        }
        if (act(remedies, &reading, false) || act(remedies, &reading, true)) {
            if (++actions_n > ACTIONS_MAX)
                SIM_FAIL(HEALTH, nullptr, "the actions never end: %s", reading.summary);
            sim_report_note_damage();
            wait = sim_wait_for(nullptr);
            continue;
        }
        /* A clock may run at half speed. */
        struct sim_wait patient = wait;
        if (trouble && trouble->code == ZMQNET_PROBLEM_UPGRADE_PENDING) {
            patient.since_us += 2 * ZN_SECOND * ZN_UPGRADE_PATIENCE_S;
            sim_sleep(UPGRADE_POLL_US);
        }
        if (sim_is_overdue(&patient) && !trouble)
            SIM_FAIL(HEALTH, nullptr, "writes keep failing, but the report says: %s",
                     reading.summary);
        if (sim_is_overdue(&patient) && trouble)
            SIM_FAIL(HEALTH, trouble->host, "the problem %s stays, and %s: %s",
                     zmqnet_problem_name(trouble->code),
                     trouble->needs_person ? "no action helps" : "calls nobody", reading.summary);
    }
    is_following = false;
}
