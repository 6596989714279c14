/* SPDX-License-Identifier: MIT */
#include "log/admin/backlog.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/units.h"
#include "mesh/wire/status_fields.h"

/* A remedy names only a few functions, cut off at this length, so that its commands still fit. */
#define NAMED_MAX 3
#define NAME_BYTES 80
/* An attempt that hangs may still end by itself. A person is needed once other tasks of the same
 * function have waited this long. */
#define BLOCKED_US (60 * ZN_SECOND)

/* The items that are in one condition, and the first functions that have such items. */
struct tally {
    uint64_t items_n;
    size_t functions_n;
    char functions[NAMED_MAX * (NAME_BYTES + 16) + 16]; /* as in "task charge, timer expire" */
};

/* The counts come from a remote replica, so a sum must not wrap around to 0. */
static uint64_t add_saturating(uint64_t a, uint64_t b)
{
    return a > UINT64_MAX - b ? UINT64_MAX : a + b;
}

static void count(struct tally *tally, const struct zmqnet_function_status *function, uint64_t n)
{
    if (n == 0)
        return;
    char *end = tally->functions + strlen(tally->functions);
    size_t room = sizeof tally->functions - strlen(tally->functions);
    if (tally->functions_n < NAMED_MAX)
        snprintf(end, room, "%s%.12s %.*s", tally->functions_n > 0 ? ", " : "", function->kind,
                 NAME_BYTES, function->name);
    else if (tally->functions_n == NAMED_MAX)
        snprintf(end, room, " and others");
    tally->functions_n++;
    tally->items_n = add_saturating(tally->items_n, n);
}

static void examine_failures(struct zn_findings *f, const struct zmqnet_raft_status *log)
{
    struct tally failing = {0}, suspended = {0};
    bool needs_person = false;
    for (size_t i = 0; i < log->functions_n; i++) {
        const struct zmqnet_function_status *function = &log->functions[i];
        count(&failing, function, function->failing);
        count(&suspended, function, function->suspended);
        needs_person |= zn_function_needs_person(function);
    }
    uint64_t n = add_saturating(failing.items_n, suspended.items_n);
    if (n == 0)
        return;
    ZN_FOUND(f, WORK_FAILING, RETRY_WORK, "", needs_person, "%" PRIu64 " background %s failing.", n,
             n == 1 ? "job keeps" : "jobs keep");
    if (failing.items_n > 0)
        ZN_ADVISE(f, "Still retried: %" PRIu64 " (%s).", failing.items_n, failing.functions);
    if (suspended.items_n > 0)
        ZN_ADVISE(f, "Suspended, and no longer retried: %" PRIu64 " (%s).", suspended.items_n,
                  suspended.functions);
    const char *option = log->name[0] ? " --log-name " : "";
    ZN_ADVISE(f,
              "Read the errors with `zmqnet work%s%s`. Use `zmqnet discard ID` for work that is no "
              "longer needed. Otherwise remove the cause, and run: zmqnet retry%s%s --all",
              option, log->name, option, log->name);
}

static void examine_waiting(struct zn_findings *f, const struct zmqnet_raft_status *log)
{
    struct tally waiting = {0};
    for (size_t i = 0; i < log->functions_n; i++)
        count(&waiting, &log->functions[i], log->functions[i].waiting);
    if (waiting.items_n == 0)
        return;
    ZN_FOUND(f, WORK_WAITING, CORRECT_RELEASE, "", false,
             "%" PRIu64 " background %s waiting for another version of the application.",
             waiting.items_n, waiting.items_n == 1 ? "job is" : "jobs are");
    ZN_ADVISE(f,
              "The leader's release lacks the function, or cannot read the arguments (%s). Deploy "
              "a release that can run this work, or remove the work with `zmqnet discard`. To list "
              "it, run: zmqnet work%s%s",
              waiting.functions, log->name[0] ? " --log-name " : "", log->name);
}

static void examine_pause(struct zn_findings *f, const char *name,
                          const struct zmqnet_raft_status *leader)
{
    struct tally due = {0};
    for (size_t i = 0; i < leader->functions_n && leader->paused; i++)
        count(&due, &leader->functions[i], leader->functions[i].due);
    if (due.items_n == 0)
        return;
    ZN_FOUND(f, WORK_PAUSED, RESUME_WORK, name, true,
             "Background jobs are paused at %s, and %" PRIu64 " %s due.", name, due.items_n,
             due.items_n == 1 ? "is" : "are");
    ZN_ADVISE(f,
              "This work does not run: %s. A service that was restored as a copy is paused until "
              "you run: zmqnet resume. Any other service is paused while its leader runs with "
              "ZMQNET_PAUSED or the option `paused`. To end that, restart each replica without it.",
              due.functions);
}

static void examine_attempts(struct zn_findings *f, const char *name,
                             const struct zmqnet_raft_status *own)
{
    struct tally overdue = {0};
    bool blocks_others = false;
    for (size_t i = 0; i < own->functions_n; i++) {
        const struct zmqnet_function_status *function = &own->functions[i];
        count(&overdue, function, function->overdue);
        blocks_others |= function->overdue > 0 && function->late_us >= BLOCKED_US;
    }
    if (overdue.items_n == 0)
        return;
    ZN_FOUND(f, TASK_OVERDUE, RESTART, name, blocks_others, "%" PRIu64 " %s at %s.",
             overdue.items_n,
             overdue.items_n == 1 ? "attempt of a background job hangs"
                                  : "attempts of background jobs hang",
             name);
    ZN_ADVISE(f,
              "An attempt that is still alive after its timeout keeps one slot of its task's "
              "concurrency (%s). Restart the replica %s, and give the task's blocking calls a "
              "timeout.",
              overdue.functions, name);
}

/* Rounds down, and writes what `zmqnet shorten-keys` accepts. */
static const char *lifetime_text(uint64_t lifetime_us, char text[static 24])
{
    const uint64_t seconds = lifetime_us / ZN_SECOND;
    if (seconds >= 2 * 3600 || seconds == 3600)
        snprintf(text, 24, "%" PRIu64 "h", seconds / 3600);
    else if (seconds >= 2 * 60)
        snprintf(text, 24, "%" PRIu64 "m", seconds / 60);
    else
        snprintf(text, 24, "%" PRIu64 "s", seconds);
    return text;
}

static void examine_keys(struct zn_findings *f, const struct zmqnet_raft_status *log)
{
    const uint64_t share_bytes = log->records_bytes_max / 2;
    if (log->fitting_key_lifetime_us == 0 || share_bytes == 0)
        return;
    if (log->keys_bytes >= share_bytes)
        ZN_FOUND(f, KEYS_FULL, INSPECT, "", true,
                 "There is no room to remember more requests, so some new requests are refused.");
    else
        ZN_FOUND(f, KEYS_FULL, INSPECT, "", true, "The memory of past requests is %u%% full.",
                 (unsigned)(100 * (double)log->keys_bytes / (double)share_bytes));
    char present[24], fitting[24];
    lifetime_text(log->fitting_key_lifetime_us, fitting);
    ZN_ADVISE(f,
              "Idempotency keys are kept for %s, and may take %" PRIu64 " bytes, which is half of "
              "`records_bytes_max`. At the recent rate of calls, a lifetime of %s would fit. Raise "
              "that limit. A shorter lifetime deletes the older keys for good, so a repeat of "
              "their calls "
              "would run again. Only if no caller repeats a call after %s, run: zmqnet "
              "shorten-keys%s%s %s",
              lifetime_text(log->key_lifetime_us, present), share_bytes, fitting, fitting,
              log->name[0] ? " --log-name " : "", log->name, fitting);
}

/* Every member stores the same work, but a follower may lag, and a witness stores nothing. Returns
 * the status of the leader, or else of the replica that has applied the most, or NULL. */
static const struct zmqnet_raft_status *find_latest(const struct zn_survey_log *r, bool *is_leader)
{
    const struct zmqnet_raft_status *latest = NULL;
    *is_leader = strcmp(r->log->leader, r->status->name) == 0;
    if (*is_leader)
        return r->log;
    ZN_SURVEY_EACH (r, name, own)
        if (own->functions_n > 0 && (!latest || own->applied_index > latest->applied_index))
            latest = own;
    return latest;
}

void zn_backlog_examine(struct zn_findings *f, const struct zn_survey_log *r)
{
    bool is_leader;
    const struct zmqnet_raft_status *latest = find_latest(r, &is_leader);
    if (latest) {
        examine_failures(f, latest);
        examine_keys(f, latest);
    }
    /* Only the leader runs work, so it does not matter what a follower's release can read. */
    if (is_leader && zn_can(latest, ZMQNET_CAN_EXECUTE)) {
        examine_pause(f, r->status->name, latest);
        examine_waiting(f, latest);
    }
    ZN_SURVEY_EACH (r, name, own)
        examine_attempts(f, name, own);
}
