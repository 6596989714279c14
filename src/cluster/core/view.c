/* SPDX-License-Identifier: MIT */
#include "cluster/core/view.h"

#include "mesh/wire/condition.h"

/* ---- a machine's reports ---- */

/* A release that is starting may still be waiting for its promotion. */
static bool is_caught_up(const struct zmqnet_raft_status *log)
{
    if (log->ready || (log->condition & ZN_BECAUSE(RELEASE_REFUSED)))
        return log->ready;
    return zn_can(log, ZMQNET_CAN_APPLY);
}

/* The status shows only the most important reason why a change is not complete. */
static bool is_configuration_committed(const struct zmqnet_raft_status *log)
{
    if (log->change == ZMQNET_CHANGE_COMPLETE || log->change == ZMQNET_CHANGE_BEGUN)
        return true;
    return log->change != ZMQNET_CHANGE_UNCOMMITTED && log->commit_index >= log->last_index;
}

static void put_number(json_t **object, const char *member, uint64_t number)
{
    zn_json_put(object, member, json_integer((json_int_t)number));
}

json_t *zn_view_write_report(const char *machine, const struct zmqnet_raft_status *log,
                             uint32_t version, unsigned voters_n)
{
    json_t *report = json_object(), *members = json_object();
    bool leads = strcmp(log->leader, machine) == 0 && log->change != ZMQNET_CHANGE_UNKNOWN;
    for (size_t i = 0; i < log->members_n; i++)
        zn_json_put(&members, log->members[i].name,
                    json_string(zmqnet_role_name(log->members[i].role)));
    zn_json_put(&report, "name", json_string(log->name));
    zn_json_put(&report, "program", json_string(log->program));
    zn_json_put(&report, "members", members);
    zn_json_put(&report, "leads", json_boolean(leads));
    zn_json_put(&report, "is_committed", json_boolean(leads && is_configuration_committed(log)));
    zn_json_put(&report, "is_caught_up", json_boolean(is_caught_up(log)));
    zn_json_put(&report, "is_recovering", json_boolean(log->recovering));
    zn_json_put(&report, "executes", json_boolean(zn_condition_executes(log)));
    zn_json_put(&report, "has_catalog", json_true());
    put_number(&report, "voters_n", voters_n);
    put_number(&report, "term", log->term);
    put_number(&report, "version", log->version);
    put_number(&report, "data_version", log->data_version);
    put_number(&report, "highest_version", version);
    put_number(&report, "release_version", log->release_version);
    return report;
}

void zn_view_shorten_reports(json_t *reports)
{
    for (size_t i = 0; i < json_array_size(reports); i++)
        json_object_del(json_array_get(reports, i), "members");
}

json_t *zn_view_write_dormant(const char *log, bool was_closed, bool is_lost)
{
    json_t *report = json_object();
    zn_json_put(&report, "name", json_string(log));
    zn_json_put(&report, "is_dormant", json_true());
    zn_json_put(&report, "was_closed", json_boolean(was_closed));
    zn_json_put(&report, "is_lost", json_boolean(is_lost));
    return report;
}

/* ---- the view ---- */

const struct zn_log_view *zn_view_find(const struct zn_cluster_view *view, const char *log)
{
    for (size_t i = 0; i < view->logs_n; i++)
        if (strcmp(view->logs[i].name, log) == 0)
            return &view->logs[i];
    return NULL;
}

/* Returns the machines of the document that vote in the reported configuration. */
static uint64_t read_members(const struct zn_document *document, const json_t *report,
                             uint64_t *members)
{
    const json_t *roles = json_object_get(report, "members");
    uint64_t voters = *members = 0;
    for (size_t i = 0; i < document->machines_n; i++) {
        const char *role = json_string_value(json_object_get(roles, document->machines[i].name));
        if (role)
            *members |= zn_machine_bit(i);
        if (role && (strcmp(role, "member") == 0 || strcmp(role, "witness") == 0))
            voters |= zn_machine_bit(i);
    }
    return voters;
}

static void add_report(struct zn_log_view *log, const struct zn_document *document, size_t machine,
                       const json_t *report)
{
    uint64_t term;
    bool leads = zn_json_is_set(report, "leads");
    if (zn_json_is_set(report, "is_lost") && !zn_json_is_set(report, "was_closed")) {
        log->lost |= zn_machine_bit(machine);
        return;
    }
    if (zn_json_is_set(report, "is_dormant")) {
        log->dormant |= zn_machine_bit(machine);
        if (zn_json_is_set(report, "was_closed"))
            log->closed |= zn_machine_bit(machine);
        else
            log->stored |= zn_machine_bit(machine);
        return;
    }
    log->running |= zn_machine_bit(machine);
    if (zn_json_is_set(report, "is_caught_up"))
        log->caught_up |= zn_machine_bit(machine);
    if (zn_json_is_set(report, "executes"))
        log->executing |= zn_machine_bit(machine);
    if (!zn_json_is_set(report, "is_recovering"))
        log->intact |= zn_machine_bit(machine);
    /* A machine that has left the log knows no configuration, and its term is out of date. */
    if (!zn_json_get_number(report, "term", UINT64_MAX, &term) || term == 0 ||
        (json_object_size(json_object_get(report, "members")) == 0 && log->term != 0))
        return;
    log->stored |= zn_machine_bit(machine);
    uint64_t members, voters_n = 0;
    const uint64_t voters = read_members(document, report, &members);
    (void)zn_json_get_number(report, "voters_n", UINT32_MAX, &voters_n); /* 0.5.0 sends none */
    log->has_unlisted_voter |= voters_n > (uint64_t)__builtin_popcountll(voters);
    bool knows_better = leads ? log->leader < 0 || term > log->term
                              : log->leader < 0 && (term > log->term || log->members == 0);
    if (!knows_better)
        return;
    log->term = term;
    log->leader = leads ? (int)machine : -1;
    log->is_committed = zn_json_is_set(report, "is_committed");
    log->members = members;
    log->voters = voters;
    if (!zn_json_get_name(report, "program", log->program))
        log->program[0] = '\0';
    (void)zn_json_get_number(report, "version", UINT32_MAX, &log->version);
    (void)zn_json_get_number(report, "data_version", UINT32_MAX, &log->data_version);
}

void zn_view_add(struct zn_cluster_view *view, const struct zn_document *document, size_t machine,
                 const struct zn_lineage *lineage, const json_t *reports)
{
    enum zn_kinship kinship = zn_lineage_compare(lineage, &document->lineage);
    if (kinship > ZN_KIN_NEWER)
        return;
    view->answered |= zn_machine_bit(machine);
    if (kinship != ZN_KIN_OLDER)
        view->current |= zn_machine_bit(machine);
    for (size_t i = 0; i < json_array_size(reports); i++) {
        const json_t *report = json_array_get(reports, i);
        char name[ZN_NAME_MAX + 1];
        if (!zn_json_get_name(report, "name", name))
            continue;
        if (zn_json_is_set(report, "has_catalog"))
            view->cataloguing |= zn_machine_bit(machine);
        const struct zn_log_view *known = zn_view_find(view, name);
        size_t position = known ? (size_t)(known - view->logs) : view->logs_n;
        if (position == ZN_RAFT_LOGS_MAX)
            continue;
        if (!known) {
            view->logs[view->logs_n++] = (struct zn_log_view){.leader = -1};
            stpcpy(view->logs[position].name, name);
        }
        add_report(&view->logs[position], document, machine, report);
    }
}

bool zn_view_has_majorities(const struct zn_cluster_view *view)
{
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++)
        if (log->term != 0 && !zn_is_majority(view->answered, log->voters))
            return false;
    return true;
}

bool zn_view_has_leaders(const struct zn_cluster_view *view)
{
    size_t led_n = 0;
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++) {
        if (log->term != 0 && log->leader < 0)
            return false;
        led_n += log->leader >= 0;
    }
    return led_n > 0 && zn_view_has_majorities(view);
}

/* Every majority of one or two voters contains each of them. The configuration that a survivor
 * knows may be uncommitted, so every machine counts that votes by the document, or that may have
 * voted before its removal. The others may already have continued without a leaving machine. A
 * log that was not open during a removal still has the removed machine as a voter. */
bool zn_view_has_all_writes(const struct zn_document *document, const struct zn_log_view *log,
                            size_t self)
{
    uint64_t voters = log->voters | zn_document_with_role(document, ZMQNET_ROLE_WITNESS);
    uint64_t members = zn_document_with_role(document, ZMQNET_ROLE_MEMBER);
    for (size_t i = 0; i < document->machines_n; i++)
        if (zn_machine_is_leaving(&document->machines[i]))
            voters |= zn_machine_bit(i);
    return (log->voters & log->intact & members & zn_machine_bit(self)) != 0 &&
           __builtin_popcountll(voters | members) <= 2 && !log->has_unlisted_voter;
}

/* ---- news ---- */

enum zn_news zn_view_judge(const struct zn_lineage *theirs, const struct zn_lineage *ours,
                           bool is_notice)
{
    enum zn_kinship kinship = zn_lineage_compare(theirs, ours);
    if (!is_notice)
        return kinship == ZN_KIN_NEWER ? ZN_NEWS_DOCUMENT : ZN_NEWS_NONE;
    switch (kinship) {
    case ZN_KIN_NEWER: return ZN_NEWS_REMOVED;
    case ZN_KIN_DESCENDANT: return ZN_NEWS_SUPERSEDED;
    case ZN_KIN_ANCESTOR: /* the other machine had removed this one before the recovery */
    case ZN_KIN_SIBLING: return ZN_NEWS_SPLIT;
    default: return ZN_NEWS_NONE;
    }
}

/* ---- clones ---- */

uint64_t zn_view_branch(const struct zn_lineage *lineage, const struct zn_lineage *ancestor)
{
    if (zn_lineage_compare(lineage, ancestor) != ZN_KIN_DESCENDANT)
        return 0;
    size_t i = 0;
    while (lineage->epochs[i] != ancestor->epochs[ancestor->epochs_n - 1])
        i++;
    return lineage->epochs[i + 1];
}

bool zn_rejected_has(const struct zn_rejected_epochs *rejected, uint64_t epoch)
{
    for (size_t i = 0; i < rejected->n; i++)
        if (rejected->at[i] == epoch)
            return true;
    return false;
}

bool zn_rejected_add(struct zn_rejected_epochs *rejected, uint64_t epoch)
{
    if (epoch == 0 || zn_rejected_has(rejected, epoch))
        return false;
    if (rejected->n == ZN_REJECTED_EPOCHS_MAX)
        memmove(rejected->at, rejected->at + 1, --rejected->n * sizeof *rejected->at);
    rejected->at[rejected->n++] = epoch;
    return true;
}

json_t *zn_rejected_to_json(const struct zn_rejected_epochs *rejected)
{
    json_t *epochs = json_array();
    for (size_t i = 0; i < rejected->n; i++)
        zn_json_append(&epochs, zn_json_id(rejected->at[i]));
    return epochs;
}

bool zn_rejected_merge(struct zn_rejected_epochs *rejected, const json_t *epochs)
{
    bool has_changed = false;
    for (size_t i = 0; i < json_array_size(epochs) && rejected->n < ZN_REJECTED_EPOCHS_MAX; i++) {
        uint64_t epoch;
        if (zn_json_read_id(json_array_get(epochs, i), &epoch))
            has_changed |= zn_rejected_add(rejected, epoch);
    }
    return has_changed;
}

enum zn_obedience zn_view_weigh_notice(struct zn_notice_facts facts)
{
    /* A removal has no branch to reject, and the remaining machines stay linked to its sender. */
    if (facts.news == ZN_NEWS_REMOVED)
        return facts.has_duplicate ? ZN_NOTICE_DEFER : ZN_NOTICE_OBEY;
    if (facts.news != ZN_NEWS_SUPERSEDED)
        return ZN_NOTICE_IGNORE;
    if (facts.is_rejected || facts.has_duplicate)
        return ZN_NOTICE_REJECT;
    return facts.is_linked ? ZN_NOTICE_DEFER : ZN_NOTICE_OBEY;
}
