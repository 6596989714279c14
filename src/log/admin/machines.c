/* SPDX-License-Identifier: MIT */
#include "log/admin/machines.h"

#include <ctype.h>
#include <string.h>

#include "base/errors.h"
#include "base/remedy.h"
#include "base/units.h"
#include "mesh/peers/peers.h"
#include "mesh/wire/status_fields.h"

/* ---- connections and peers files ---- */

/* Whether something answers at the address, but is not the machine that we know. */
static bool is_other_machine(enum zmqnet_cause cause)
{
    return zn_cause_is_security(cause) || cause == ZMQNET_CAUSE_NAME ||
           cause == ZMQNET_CAUSE_OURSELVES;
}

/* `otherwise` is the action for a machine that does not answer at all. */
static enum zmqnet_action action_for(const struct zn_findings *f, enum zmqnet_cause cause,
                                     enum zmqnet_action otherwise)
{
    if (cause == ZMQNET_CAUSE_OUR_KEY || cause == ZMQNET_CAUSE_NO_RIGHT ||
        cause == ZMQNET_CAUSE_STRANGER || cause == ZMQNET_CAUSE_CLASH ||
        cause == ZMQNET_CAUSE_VERSION || cause == ZMQNET_CAUSE_LEGACY)
        return ZMQNET_ACTION_INSPECT;
    if (is_other_machine(cause) || cause == ZMQNET_CAUSE_UNLISTED)
        return f->is_managed ? ZMQNET_ACTION_MEET : ZMQNET_ACTION_RELOAD;
    return otherwise;
}

static void advise_on_cause(struct zn_findings *f, const char *name, const char *endpoint,
                            enum zmqnet_cause cause)
{
    char buffer[ZN_REMEDY_MAX];
    const char *advice = zn_remedy(name, cause, f->is_managed, buffer);
    if (advice[0] == '\0')
        advice = zn_remedy(name, ZMQNET_CAUSE_TIMEOUT, f->is_managed, buffer);
    const char *why =
        zmqnet_cause_text(cause != ZMQNET_CAUSE_NONE ? cause : ZMQNET_CAUSE_NO_ANSWER);
    if (f->is_managed && (cause == ZMQNET_CAUSE_UNLISTED || cause == ZMQNET_CAUSE_REMOVED))
        why = "one side does not count the other as a machine of the cluster";
    else if (f->is_managed && cause == ZMQNET_CAUSE_ITS_KEY)
        why = "a machine with another key answers there";
    ZN_ADVISE(f, "The connection to %s fails: %s. %c%s.", endpoint, why,
              toupper((unsigned char)advice[0]), advice + 1);
}

/* What the survey knows about a replica that has not answered. */
struct silence {
    enum zmqnet_cause cause;
    const char *endpoint; /* of whoever has seen `cause` */
    uint64_t longest_us;
};

static struct silence find_silence(const struct zn_survey *survey,
                                   const struct zmqnet_replica *replica)
{
    struct silence silence = {.endpoint = replica->endpoint};
    for (size_t i = 0; i < survey->n; i++)
        if (strcmp(survey->asked[i].name, replica->name) == 0)
            silence.cause = survey->asked[i].cause;
    for (size_t i = 0; i < survey->n; i++) {
        const zmqnet_status *s = survey->asked[i].status;
        for (size_t k = 0; s && k < s->peers_n; k++) {
            const struct zmqnet_peer_status *peer = &s->peers[k];
            if (strcmp(peer->name, replica->name) != 0 || zn_status_is_up(peer->state))
                continue;
            if (silence.cause == ZMQNET_CAUSE_NONE) {
                silence.cause = peer->cause;
                silence.endpoint = peer->endpoint;
            }
            if (peer->since_us > silence.longest_us)
                silence.longest_us = peer->since_us;
        }
    }
    return silence;
}

/* Without logs, the verdict depends on all machines, but a removal still needs the voters. */
static bool lacks_voters(const struct zn_survey *survey)
{
    size_t voters_n = 0;
    size_t running_n = 0;
    for (size_t i = 0; i < zmqnet_peers_count(survey->peers); i++) {
        const struct zmqnet_replica *replica = zmqnet_peers_get(survey->peers, i);
        if (replica->role != ZMQNET_ROLE_MEMBER && replica->role != ZMQNET_ROLE_WITNESS)
            continue;
        voters_n++;
        running_n += zn_survey_is_up(survey, replica->name);
    }
    return 2 * running_n <= voters_n;
}

static void report_silence(struct zn_findings *f, const struct zn_survey *survey,
                           const struct zmqnet_replica *replica)
{
    const char *name = replica->name;
    const struct silence silence = find_silence(survey, replica);
    const enum zmqnet_cause cause = silence.cause;
    const bool runs = zn_survey_is_reached(survey, name);
    bool needs_person = silence.longest_us >= ZN_HEALTH_PATIENCE_S * ZN_SECOND ||
                        f->health.verdict == ZMQNET_VERDICT_UNAVAILABLE;
    /* A replacement needs a majority. Without one, the first problem says what to do. */
    const bool may_be_lost = !runs && f->health.verdict != ZMQNET_VERDICT_UNAVAILABLE;
    const bool may_replace =
        may_be_lost && !(f->is_managed && f->has_no_log && lacks_voters(survey));
    enum zmqnet_action action =
        action_for(f, cause, runs ? ZMQNET_ACTION_REPAIR_NETWORK : ZMQNET_ACTION_START);
    const char *state = "is down, or cannot be reached";
    if (action == ZMQNET_ACTION_MEET && is_other_machine(cause)) {
        state = "has lost its data, or another machine has taken its address";
        /* A machine that had only moved would have told the majority its new address by now. */
        if (may_replace)
            action = ZMQNET_ACTION_REPLACE;
    } else if (zn_cause_is_security(cause)) {
        state = "refuses the connection for security reasons";
        needs_person = true;
    } else if (runs) {
        state = "is running, but does not answer";
    } else if (cause == ZMQNET_CAUSE_REFUSED || cause == ZMQNET_CAUSE_LEFT) {
        state = "is down";
    }
    zn_findings_add(f, ZMQNET_PROBLEM_MACHINE_DOWN, action, name, needs_person, "%s %s.", name,
                    state);
    advise_on_cause(f, name, silence.endpoint, cause);
    if (may_be_lost && !may_replace) {
        zn_findings_advise_recovering(f, "Only if it has lost its data, or is lost for good");
        ZN_IF_LOST(f, RECOVER);
    }
    if (!may_replace || action == ZMQNET_ACTION_REPLACE)
        return;
    if (f->is_managed || (replica->role != ZMQNET_ROLE_NONE && !f->has_no_log))
        zn_findings_advise_replacing(f, "If it has lost its data, or is lost for good", name);
    ZN_IF_LOST(f, REPLACE);
}

/* A machine that nobody reaches has its own problem. Of the other broken links of a replica, only
 * the first is reported, because a partition breaks up to n * n links. */
static void examine_links(struct zn_findings *f, const struct zn_survey *survey, const char *name,
                          const zmqnet_status *s)
{
    bool has_reported = false;
    for (size_t i = 0; i < s->peers_n; i++) {
        const struct zmqnet_peer_status *peer = &s->peers[i];
        if (peer->state == ZMQNET_STATE_UP && peer->cause == ZMQNET_CAUSE_LARGE_LOST) {
            ZN_FOUND(f, LARGE_PACKETS_LOST, REPAIR_NETWORK, name, true,
                     "The network from %s to %s loses large packets.", name, peer->name);
            ZN_ADVISE(f, "Lower the MTU on that path, or allow ICMP through the firewall.");
        }
        if (has_reported || zn_status_is_up(peer->state) || !zn_survey_is_up(survey, peer->name))
            continue;
        has_reported = true;
        zn_findings_add(f, ZMQNET_PROBLEM_LINK_DOWN,
                        action_for(f, peer->cause, ZMQNET_ACTION_REPAIR_NETWORK), name,
                        peer->since_us >= ZN_HEALTH_PATIENCE_S * ZN_SECOND, "%s cannot reach %s.",
                        name, peer->name);
        advise_on_cause(f, peer->name, peer->endpoint, peer->cause);
    }
}

static bool lists_same_replicas(const zmqnet_status *s, const zmqnet_peers *peers)
{
    for (size_t i = 0; i < s->peers_n; i++)
        if (zmqnet_peers_find(peers, s->peers[i].name) < 0)
            return false;
    return s->peers_n == zmqnet_peers_count(peers);
}

static void examine_peers_file(struct zn_findings *f, const struct zn_survey *survey,
                               const char *name, const zmqnet_status *s)
{
    if (zmqnet_peers_find(survey->peers, name) < 0) {
        ZN_FOUND(f, MACHINE_REMOVED, STOP, name, true, "%s has been removed from the installation.",
                 name);
        ZN_ADVISE(f,
                  "%s is not in the peers file, and runs only in case its removal needs its vote. "
                  "Stop it when `zmqnet wait --log` succeeds, or list it again.",
                  name);
        return;
    }
    if (s->peers_hash == zmqnet_peers_hash(survey->peers))
        return;
    if (lists_same_replicas(s, survey->peers))
        ZN_FOUND(f, PEERS_FILE_DIFFERS, RELOAD, name, false, "%s has different settings.", name);
    else
        ZN_FOUND(f, MACHINES_DIFFER, RELOAD, name, true, "%s has a different list of machines.",
                 name);
    ZN_ADVISE(f,
              "Its peers file differs from yours. Unless that is intended, copy the newer file to "
              "all machines, and run: zmqnet reload");
}

static void examine_mesh(struct zn_findings *f, const struct zn_survey *survey)
{
    for (size_t i = 0; i < zmqnet_peers_count(survey->peers); i++) {
        const char *name = zn_survey_name(survey, i);
        if (!zn_survey_status(survey, name) && !zn_survey_is_presumed_ready(survey, name))
            report_silence(f, survey, zmqnet_peers_get(survey->peers, i));
    }
    for (size_t i = 0; i < survey->n; i++) {
        const struct zn_survey_answer *answer = &survey->asked[i];
        char why[ZN_SURVEY_TEXT_MAX];
        /* A managed machine catches up by itself, and reports it if it cannot. */
        if (!f->is_managed && zn_survey_has_other_keys(survey, i, why)) {
            ZN_FOUND(f, KEYS_DIFFER, RELOAD, answer->name,
                     answer->status &&
                         answer->status->keys_hash != zmqnet_peers_keys_hash(survey->peers),
                     "%s may accept keys that should no longer be valid.", answer->name);
            ZN_ADVISE(f, "%s.", why);
        }
        if (answer->status && zmqnet_peers_find(survey->peers, answer->name) >= 0)
            examine_links(f, survey, answer->name, answer->status);
        if (answer->status && !f->is_managed)
            examine_peers_file(f, survey, answer->name, answer->status);
    }
}

/* ---- a managed cluster ---- */

static bool are_all_up(const struct zn_findings *f)
{
    for (size_t i = 0; i < f->health.members_n; i++)
        if (!f->rows[i].member.is_up)
            return false;
    return true;
}

static void examine_membership(struct zn_findings *f, const char *name, const zmqnet_status *s)
{
    const enum zn_condition_cause cause = zn_condition_main_cause(s->cluster_condition);
    if (cause == ZN_CONDITION_NONE)
        return;
    const struct zn_condition_row *row = zn_condition_row(cause);
    /* Every machine of the cluster reports such a problem, and the report lists it once. */
    const bool is_of_all = strstr(row->text, "%s") == nullptr;
    zn_findings_add_cause(f, cause, is_of_all ? "" : name, s->cluster_condition_s);
    ZN_ADVISE(f, "%s.", s->cluster_problem);
    /* A machine that is down may have the intact copy that makes a recovery unnecessary. */
    if (cause == ZN_CONDITION_SYSTEM_LOG_LOST && !are_all_up(f))
        f->draft.problem.action = ZMQNET_ACTION_FIX_CAUSES;
    if (f->draft.problem.action == ZMQNET_ACTION_FIX_CAUSES)
        ZN_IF_LOST(f, RECOVER);
}

bool zn_machines_check_outsider(struct zn_findings *f, const struct zn_survey *survey)
{
    const char *name = zn_survey_name(survey, 0);
    const zmqnet_status *s = zn_survey_status(survey, name);
    const enum zn_condition_cause cause = zn_condition_main_cause(s ? s->cluster_condition : 0);
    if (zmqnet_peers_count(survey->peers) > 1 || cause == ZN_CONDITION_NONE ||
        !(zn_condition_row(cause)->lacks & ZMQNET_CAN_SERVE))
        return false;
    f->rows[0].member.is_ready = false;
    if (zn_condition_row(cause)->action == ZMQNET_ACTION_JOIN) {
        ZN_FOUND(f, FENCED, FIX_CAUSES, name, true,
                 "Writes are not possible at %s until it joins again.", name);
        ZN_ADVISE(
            f,
            "Use the other machines of the cluster, or join this machine again with a new token.");
    } else {
        ZN_FOUND(f, NOT_SERVING, FIX_CAUSES, name, false, "Writes are not possible at the moment.");
        ZN_ADVISE(f, "A machine refuses calls while it joins or recovers.");
    }
    return true;
}

static void examine_cluster(struct zn_findings *f, const struct zn_survey *survey)
{
    size_t voters_n = 0;
    for (size_t i = 0; i < survey->n; i++)
        if (survey->asked[i].status)
            examine_membership(f, survey->asked[i].name, survey->asked[i].status);
    for (size_t i = 0; i < survey->peers->n; i++) {
        const struct zn_peers_replica *replica = &survey->peers->replicas[i];
        voters_n += zn_survey_is_voter(replica->shown.role);
        if (!replica->is_joining || replica->shown.role != ZMQNET_ROLE_OBSERVER)
            continue;
        ZN_FOUND(f, CHANGING, WAIT, replica->shown.name, false, "%s is joining.",
                 replica->shown.name);
        ZN_ADVISE(f, "It gets its role when it has caught up. If it will never run, remove it.");
    }
    if (voters_n != 2)
        return;
    ZN_FOUND(f, NO_FAILOVER, ADD_MACHINE, "", false,
             "With two machines, writes stop if either machine fails.");
    ZN_ADVISE(f, "There is no automatic failover, but a recovery at the remaining machine loses "
                 "nothing. For automatic failover, add a third machine.");
}

void zn_machines_examine(struct zn_findings *f, const struct zn_survey *survey)
{
    examine_mesh(f, survey);
    if (f->is_managed)
        examine_cluster(f, survey);
}
