/* SPDX-License-Identifier: MIT */
#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "base/units.h"
#include "cluster/core/token.h"
#include "sim/managed/admission.h"
#include "sim/managed/documents.h"
#include "sim/managed/ledger.h"
#include "sim/managed/operations.h"
#include "sim/managed/operator.h"
#include "sim/managed/recipes.h"
#include "sim/managed/thief.h"
#include "sim/nemesis.h"
#include "sim/service.h"
#include "sim/verdict.h"

struct invitation {
    char token[ZMQNET_TOKEN_MAX];
    uint64_t asked_us;
    struct sim_document document; /* a machine that has joined with the token has a later one */
};

/* ---- tokens ---- */

static struct invitation invite(enum zmqnet_role role)
{
    struct sim_operation op = {.kind = SIM_OPERATION_INVITE, .name = zmqnet_role_name(role)};
    struct invitation invitation = {.asked_us = sim_now_us()};
    invitation.document = sim_documents_at(sim_fleet_any(NULL));
    if (role == ZMQNET_ROLE_MEMBER && !sim_one_in(4))
        op.name = NULL;
    sim_operation_finish(&op, NULL);
    memcpy(invitation.token, op.token, sizeof op.token);
    return invitation;
}

static enum sim_expiry expiry_of(const struct invitation *invitation, uint64_t since_us)
{
    const struct sim_key *key = sim_keyring_learn_token(invitation->token);
    return sim_admission_expiry(sim_admission_last_entry(key), since_us);
}

static bool has_presented(const struct sim_host *host, const struct sim_key *token)
{
    for (const struct sim_key *key = sim_keyring_newest(); key; key = key->next)
        if (key->host == host && key->invitation == token)
            return true;
    return false;
}

/* Any single machine may still lack the latest invitation. */
static const struct sim_roster *latest_roster(void)
{
    const struct sim_roster *latest = sim_documents_roster(sim_fleet_any(nullptr));
    SIM_EACH_REPLICA (host)
        if (host->listing.listed && sim_documents_at(host).version > latest->version)
            latest = sim_documents_roster(host);
    return latest;
}

/* Returns the key of a random token that is used, cancelled or deleted, or NULL. It prefers the
 * tokens that the host has presented before, unless `avoids_own` is set. */
static const struct sim_key *choose_void_token(const struct sim_host *host, bool avoids_own)
{
    const struct sim_roster *roster = latest_roster();
    const struct sim_key *chosen = nullptr;
    uint32_t n = 0;
    for (const struct sim_key *key = sim_keyring_newest(); key; key = key->next) {
        const struct sim_entry *entry = sim_roster_find(roster, key);
        bool is_own = has_presented(host, key);
        if (!key->is_of_token || (entry && !entry->admitted) || (is_own && avoids_own))
            continue;
        if (is_own && sim_one_in(2))
            return key;
        if (sim_one_in(++n))
            chosen = key;
    }
    return chosen;
}

/* The machines that the old token named may be gone, so it gets the contacts of a new one. */
static struct invitation with_key(struct invitation invitation, const struct sim_key *key)
{
    struct zn_token token;
    struct zmqnet_diag diag;
    int rc = zn_token_parse(invitation.token, &token, &diag);
    assert(rc == 0);
    memcpy(token.secret_key, key->secret, sizeof token.secret_key);
    zn_token_write(&token, invitation.token);
    return invitation;
}

/* The token may have expired after it had admitted the machine, whose name is then taken. */
static void take_refusal(const struct sim_host *host, const struct invitation *invitation,
                         const struct zmqnet_diag *refusal)
{
    bool may_have_expired = refusal->code == ZMQNET_ESECURITY &&
                            expiry_of(invitation, invitation->asked_us) != SIM_EXPIRY_NONE;
    if (!may_have_expired)
        SIM_FAIL(CLUSTER, host, "a valid token is refused with %s: %s",
                 zmqnet_error_name(refusal->code), refusal->text);
    struct sim_operation op = {.kind = SIM_OPERATION_REMOVE, .name = host->name};
    uint64_t since_us = sim_now_us();
    while (sim_operation_try(&op, sim_fleet_any(NULL)) != 0 && op.rc != ZMQNET_ENOPEER)
        sim_operation_back_off(&op, since_us);
}

static bool has_joined(const struct sim_host *host, const struct invitation *invitation)
{
    const struct sim_document document = sim_documents_at(host);
    return document.epoch == invitation->document.epoch &&
           document.version > invitation->document.version &&
           (document.machines >> host->number & 1);
}

/* ---- the two ways to present a token ---- */

static void begin_join(struct sim_host *host)
{
    struct sim_site *site = sim_site_of(host);
    site->is_joining = true;
    site->fenced_us = 0;
    site->has_stored_fence = false;
    site->credential = sim_credential_new(host->name);
}

static void start_with_token(struct sim_host *host, const char *token, bool sets_aside)
{
    struct sim_site *site = sim_site_of(host);
    sim_service_stop(host);
    stpcpy(site->token, token);
    site->sets_aside = sets_aside;
    site->refusal.code = 0;
    sim_note(SIM_STORY, "OPERATOR", "starts %s with a token", host->name);
    sim_service_start(host);
}

/* These two functions return a code of 0 if the machine has joined, and otherwise the refusal. */

static struct zmqnet_diag await_join(struct sim_host *host, const struct invitation *invitation)
{
    const struct sim_site *site = sim_site_of(host);
    const struct sim_wait wait = sim_wait_for(host);
    while (!has_joined(host, invitation) && site->refusal.code == 0)
        sim_keep_waiting(&wait, "neither joins nor is refused");
    return site->refusal;
}

static struct zmqnet_diag join_running(struct sim_host *host, const struct invitation *invitation,
                                       bool sets_aside)
{
    struct sim_operation op = {.kind = SIM_OPERATION_JOIN, .sets_aside = sets_aside};
    uint64_t since_us = sim_now_us();
    memcpy(op.token, invitation->token, sizeof op.token);
    while (sim_operation_try(&op, host) != 0 && !has_joined(host, invitation)) {
        if (op.rc == ZMQNET_ESECURITY || op.rc == ZMQNET_EHASDATA)
            return op.diag;
        sim_operation_back_off(&op, since_us);
    }
    return (struct zmqnet_diag){0};
}

static struct zmqnet_diag present(struct sim_host *host, const struct invitation *invitation,
                                  bool is_running, bool sets_aside)
{
    sim_managed_aim_fault(host);
    if (is_running)
        return join_running(host, invitation, sets_aside);
    start_with_token(host, invitation->token, sets_aside);
    return await_join(host, invitation);
}

static void expect_refusal(struct sim_host *host, const struct invitation *invitation,
                           bool is_running, const char *why)
{
    const struct zmqnet_diag refusal = present(host, invitation, is_running, true);
    if (refusal.code == 0)
        SIM_FAIL(CLUSTER, host, "joins with a token that %s", why);
    if (refusal.code != ZMQNET_ESECURITY)
        SIM_FAIL(CLUSTER, host, "gets %s for a token that %s: %s", zmqnet_error_name(refusal.code),
                 why, refusal.text);
}

static void finish_join(struct sim_host *host, enum zmqnet_role role)
{
    struct sim_site *site = sim_site_of(host);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, host);
    host->listing.listed = true;
    host->listing.role = role;
    site->is_joining = false;
    site->may_be_fenced = false;
    site->makes_calls = true;
}

/* ---- recipes ---- */

static void start_alone(struct sim_host *host)
{
    sim_managed_start_new(host);
    sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, host);
}

void sim_managed_create(struct sim_host *host)
{
    start_alone(host);
    finish_join(host, ZMQNET_ROLE_MEMBER);
}

struct sim_host *sim_managed_outsider(struct sim_host *host)
{
    if (host->is_replica && !host->listing.listed)
        return host;
    host = sim_world.hosts;
    while (host->listing.listed || sim_site_of(host)->is_joining)
        host++;
    assert(host->is_replica);
    return host;
}

/* A refused join must leave the machine's own cluster as it was. */
static void check_unchanged(struct sim_host *host, uint64_t own_log_id)
{
    struct sim_site *site = sim_site_of(host);
    if (*site->token)
        start_with_token(host, "", false);
    sim_managed_await_calls(host);
    if (own_log_id != 0 && site->appends[0].log_id != own_log_id)
        SIM_FAIL(CLUSTER, host, "has another log after a join that was refused");
}

static void *start_writing(void *host)
{
    sim_sleep(sim_random_below(200 * ZN_MS));
    sim_site_of(host)->makes_calls = true;
    return NULL;
}

void sim_managed_join(struct sim_host *host, enum zmqnet_role role, enum sim_join how)
{
    struct sim_site *site = sim_site_of(host);
    bool is_running = how == SIM_JOIN_RUNNING || how == SIM_JOIN_RUNNING_WITH_DATA;
    bool is_fenced = site->fenced_us != 0;
    begin_join(host);
    site->appends[0].log_id = 0;
    if (is_fenced && is_running)
        site->token[0] = '\0';
    if (!is_fenced && how != SIM_JOIN_AT_OPEN && !site->has_closed_data)
        start_alone(host);
    else if (site->has_closed_data)
        sim_operation_finish(&(struct sim_operation){.kind = SIM_OPERATION_WAIT}, host);
    site->makes_calls = how != SIM_JOIN_RUNNING;
    if (!is_fenced && how >= SIM_JOIN_RUNNING_WITH_DATA)
        sim_managed_await_calls(host);

    /* A fenced machine ignores the option `join` if it has joined with that token. */
    const struct sim_key *void_token = choose_void_token(host, is_fenced && !is_running);
    struct invitation invitation = invite(role);
    if (sim_world.in_recipe && void_token && sim_one_in(3)) {
        sim_note(SIM_STORY, "OPERATOR", "first tries the old token with key %u",
                 void_token->number);
        const struct invitation old = with_key(invitation, void_token);
        expect_refusal(host, &old, is_running, "was used or cancelled");
    }
    if (sim_world.in_recipe && sim_one_in(3)) {
        const struct sim_stolen_key key = sim_steal_invitation(invitation.token);
        sim_use_stolen_key(&key);
    }
    sim_managed_take_break();
    uintptr_t writer = sim_thread_start(start_writing, host);
    bool sets_aside = false;
    uint64_t own_log_id = site->appends[0].log_id;
    for (;;) {
        const struct zmqnet_diag refusal = present(host, &invitation, is_running, sets_aside);
        if (refusal.code == 0)
            break;
        if (refusal.code == ZMQNET_EHASDATA && !sets_aside && !is_fenced &&
            how != SIM_JOIN_AT_OPEN) {
            sim_thread_join(writer);
            check_unchanged(host, own_log_id);
            sets_aside = true;
        } else {
            /* A restart could still join with the token, if a clock is corrected meanwhile. */
            if (!is_running)
                sim_service_stop(host);
            take_refusal(host, &invitation, &refusal);
            invitation = invite(role);
        }
    }
    if (site->appends[0].log_id != sim_fleet.log_id)
        own_log_id |= site->appends[0].log_id;
    if (own_log_id != 0 && !sets_aside)
        SIM_FAIL(CLUSTER, host, "has joined without consent, although it has acknowledged writes");
    sim_thread_join(writer);
    sim_managed_aim_fault(host);
    finish_join(host, role);
}

void sim_managed_leave_token(void)
{
    static const enum zmqnet_role roles[] = {ZMQNET_ROLE_MEMBER, ZMQNET_ROLE_OBSERVER,
                                             ZMQNET_ROLE_NONE};
    (void)invite(roles[sim_random_below(SIM_COUNT(roles))]);
}

void sim_managed_grow_to(unsigned n)
{
    while (sim_count_role(ZMQNET_ROLE_MEMBER) < n) {
        sim_managed_join(sim_managed_outsider(sim_world.hosts), ZMQNET_ROLE_MEMBER,
                         SIM_JOIN_AT_OPEN);
        sim_managed_settle();
    }
}

static void begin_empty_join(struct sim_host *host)
{
    sim_managed_wipe(host);
    begin_join(host);
    sim_site_of(host)->makes_calls = true;
}

void sim_managed_join_race(struct sim_host *host)
{
    begin_empty_join(host);
    struct sim_host *rivals[] = {host, sim_managed_outsider(sim_fleet_any(NULL))};
    begin_empty_join(rivals[1]);
    const struct invitation invitation = invite(ZMQNET_ROLE_MEMBER);
    sim_managed_aim_fault(host);
    for (size_t i = 0; i < 2; i++)
        start_with_token(rivals[i], invitation.token, false);

    struct zmqnet_diag refusals[2];
    for (size_t i = 0; i < 2; i++)
        refusals[i] = await_join(rivals[i], &invitation);
    if (refusals[0].code == 0 && refusals[1].code == 0)
        SIM_FAIL(CLUSTER, rivals[1], "joins with the token that %s has used", host->name);
    for (size_t i = 0; i < 2; i++) {
        if (refusals[i].code == 0) {
            finish_join(rivals[i], ZMQNET_ROLE_MEMBER);
            continue;
        }
        sim_managed_wipe(rivals[i]);
        if (refusals[1 - i].code != 0)
            take_refusal(rivals[i], &invitation, &refusals[i]);
    }
}

void sim_managed_try_void_token(struct sim_host *host, const char *token, const char *why)
{
    struct invitation invitation = {.document = sim_documents_at(sim_fleet_any(NULL))};
    stpcpy(invitation.token, token);
    begin_empty_join(host);
    expect_refusal(host, &invitation, false, why);
    sim_managed_wipe(host);
}

static void set_all_clocks(int64_t error_us)
{
    SIM_EACH_REPLICA (host)
        sim_machine_set_clock(host->machine, error_us);
}

void sim_managed_join_late(struct sim_host *host)
{
    sim_nemesis_suspend();
    set_all_clocks(0);
    const struct invitation invitation = invite(ZMQNET_ROLE_MEMBER);
    int64_t jump_s = (sim_one_in(4) ? INT64_C(3300) : INT64_C(3800)) * (sim_one_in(3) ? -1 : 1);
    sim_note(SIM_STORY, "OPERATOR", "moves all clocks by %" PRId64 " s", jump_s);
    set_all_clocks(jump_s * (int64_t)ZN_SECOND);
    uint64_t moved_us = sim_now_us();
    sim_managed_take_break();

    begin_empty_join(host);
    const struct zmqnet_diag refusal = present(host, &invitation, false, false);
    if (refusal.code != 0) {
        sim_managed_wipe(host);
        take_refusal(host, &invitation, &refusal);
    } else if (expiry_of(&invitation, moved_us) == SIM_EXPIRY_CERTAIN) {
        SIM_FAIL(CLUSTER, host, "joins with a token that has expired");
    } else {
        finish_join(host, ZMQNET_ROLE_MEMBER);
    }
    sim_nemesis_resume();
}

void sim_managed_join_and_die(struct sim_host *host)
{
    const struct sim_site *site = sim_site_of(host);
    begin_empty_join(host);
    const struct invitation invitation = invite(ZMQNET_ROLE_MEMBER);
    sim_documents_kill_when_listed(host, sim_one_in(2) ? host : NULL);
    start_with_token(host, invitation.token, false);
    const struct sim_wait wait = sim_wait_for(host);
    while (host->enabled && site->refusal.code == 0)
        sim_keep_waiting(&wait, "neither joins nor is refused");
    sim_documents_kill_when_listed(NULL, NULL);
    if (site->refusal.code != 0) {
        take_refusal(host, &invitation, &site->refusal);
        sim_managed_wipe(host);
        return;
    }
    sim_sleep(2 * ZN_SECOND); /* so that the edit has reached the logs */
    SIM_EACH_REPLICA (other)
        if (other->listing.listed)
            sim_managed_await_calls(other);

    if (sim_one_in(2)) {
        sim_service_start(host);
        const struct zmqnet_diag refusal = await_join(host, &invitation);
        if (refusal.code == 0) {
            finish_join(host, ZMQNET_ROLE_MEMBER);
            return;
        }
        sim_service_kill(host);
        take_refusal(host, &invitation, &refusal);
    }
    struct sim_operation removal = {
        .kind = SIM_OPERATION_REMOVE, .name = host->name, .is_stolen = sim_one_in(2)};
    sim_operation_finish(&removal, NULL);
    sim_managed_wipe(host);
}
