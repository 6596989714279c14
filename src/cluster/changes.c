/* SPDX-License-Identifier: MIT */
#include "base/errors.h"
#include "cluster/internal.h"
#include "os/clock.h"
#include "os/entropy.h"

static uint64_t wall_s(void)
{
    return zn_clock_read_us(CLOCK_REALTIME) / ZN_SECOND + 1; /* 0 would mean "unknown" */
}

/* Returns the index of the system log's leader, or -1. */
static int find_leader(const struct zn_cluster *cluster)
{
    const struct zn_log_view *log = zn_view_find(&cluster->view, ZN_SYSTEM_LOG);
    return log ? log->leader : -1;
}

static bool leads(const struct zn_cluster *cluster)
{
    return find_leader(cluster) == zn_document_find(&cluster->state.document, cluster->state.name);
}

static struct zn_edit_facts gather_facts(const struct zn_cluster *cluster)
{
    struct zn_edit_facts facts = {.view = &cluster->view, .wall_s = leads(cluster) ? wall_s() : 0};
    zn_entropy(facts.unusable_key, sizeof facts.unusable_key);
    return facts;
}

static enum zn_edit_verdict wait_because(struct zmqnet_diag *diag, const char *why)
{
    zn_error_set(diag, ZMQNET_EUNKNOWN, "%s", why);
    return ZN_VERDICT_WAITS;
}

/* ---- edits ---- */

static bool is_stopping(const struct zn_exchange *all, size_t n, void *cluster)
{
    (void)all;
    (void)n;
    return zn_cluster_is_closing(cluster);
}

/* Returns CHANGED if the leader has committed the edit, or had already done so. */
static enum zn_edit_verdict forward(struct zn_cluster *cluster, const json_t *request,
                                    struct zmqnet_diag *diag)
{
    const struct zn_machine *leader = &cluster->state.document.machines[find_leader(cluster)];
    const struct zn_exchange_options options = {
        .keys = cluster->state.keys,
        .until_us = zn_clock_us() + ZN_SYNC_US + ZN_COMMIT_US,
        .is_over = is_stopping,
        .arg = cluster,
    };
    struct zn_exchange exchange = {0};
    json_t *message = json_object();
    stpcpy(exchange.address, leader->address);
    memcpy(exchange.key, leader->keys.bytes[0], ZN_KEY_BYTES);
    zn_json_put(&message, "op", json_string("forward"));
    zn_json_put(&message, "edit", json_deep_copy(request));
    zn_cluster_exchange(&exchange, 1, message, options);
    json_t *answer = zn_cluster_take_answer(&exchange);
    enum zn_edit_verdict verdict = json_object_get(answer, "code")
                                       ? zn_answer_read(answer, diag)
                                       : wait_because(diag, "the leading machine has not answered");
    json_decref(answer);
    return verdict == ZN_VERDICT_DONE ? ZN_VERDICT_CHANGED : verdict;
}

/* Returns CHANGED if this machine can judge edits. */
static enum zn_edit_verdict refresh(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    zn_system_log_follow(cluster);
    (void)zn_sync(cluster, ZN_SYNC_CONNECTED);
    if (cluster->state.standing != ZN_JOINED)
        return wait_because(diag, "this machine has just left the cluster");
    if (cluster->view.refusing != 0) {
        zn_error_set(diag, ZMQNET_ESTATE,
                     "another process runs as %s, so this machine may be a clone, and must not "
                     "change the cluster. Stop one of the two",
                     cluster->state.name);
        return ZN_VERDICT_BLOCKED;
    }
    if (!cluster->is_installed && zn_cluster_install(cluster, diag) != 0)
        return ZN_VERDICT_BLOCKED;
    if (zn_catalog_check(&cluster->state.catalog, ZN_OPERATION_EDIT, diag) != 0)
        return ZN_VERDICT_REFUSED;
    if (cluster->life == ZN_LIFE_RESTORING)
        return wait_because(diag, "this machine is still restoring its data after a recovery");
    return cluster->view.answered != 0 ? ZN_VERDICT_CHANGED : wait_because(diag, "out of memory");
}

/* Applies the rules to a copy of the document. If `commits` is set and the edit changes something,
 * the leader commits that copy, and any other machine forwards the request. */
static enum zn_edit_verdict try_edit(struct zn_cluster *cluster, const json_t *request,
                                     bool commits, bool may_forward, struct zmqnet_diag *diag)
{
    struct zn_edit edit;
    if (!zn_edit_from_json(request, &edit)) {
        zn_error_set(diag, ZMQNET_EINVAL, "the request is not valid");
        return ZN_VERDICT_REFUSED;
    }
    enum zn_edit_verdict verdict = refresh(cluster, diag);
    if (verdict != ZN_VERDICT_CHANGED)
        return verdict;
    struct zn_document *next = malloc(sizeof *next);
    if (!next)
        return wait_because(diag, "out of memory");
    *next = cluster->state.document;
    const struct zn_edit_facts facts = gather_facts(cluster);
    verdict = zn_edit_apply(next, &edit, &facts, diag);
    if (verdict == ZN_VERDICT_CHANGED && commits) {
        if (leads(cluster))
            verdict = zn_system_log_commit(cluster, next, diag) == 0 ? verdict : ZN_VERDICT_WAITS;
        else if (may_forward && find_leader(cluster) >= 0)
            verdict = forward(cluster, request, diag);
        else
            verdict = wait_because(diag, "the machines have not elected a leader yet");
    }
    free(next);
    return verdict;
}

void zn_changes_edit(struct zn_cluster *cluster, const json_t *request, bool was_forwarded,
                     struct zn_answer *answer)
{
    answer->verdict = try_edit(cluster, request, true, !was_forwarded, &answer->diag);
    if (answer->verdict != ZN_VERDICT_CHANGED)
        return;
    /* Whether the edit is done depends on the document of the machine that the caller has asked. */
    if (was_forwarded)
        answer->verdict = ZN_VERDICT_DONE;
    else
        answer->verdict = try_edit(cluster, request, false, false, &answer->diag);
    if (answer->verdict == ZN_VERDICT_CHANGED)
        answer->verdict = wait_because(&answer->diag, "another change has come first");
}

/* ---- rotating the key ---- */

static enum zn_edit_verdict edit_own_keys(struct zn_cluster *cluster, const char *op,
                                          const struct zn_key_pair *keys, bool commits,
                                          struct zmqnet_diag *diag)
{
    json_t *request = json_object();
    zn_json_put(&request, "op", json_string(op));
    zn_json_put(&request, "name", json_string(cluster->state.name));
    zn_json_put(&request, "key", zn_json_key(keys->public_key));
    enum zn_edit_verdict verdict = request ? try_edit(cluster, request, commits, true, diag)
                                           : wait_because(diag, "out of memory");
    json_decref(request);
    return verdict;
}

static void switch_keys(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    struct zn_machine_state *state = &cluster->state;
    struct zn_key_pair *next = state->next_keys;
    next->former_n = state->keys->former_n + (state->keys->former_n < ZN_FORMER_KEYS_MAX);
    memcpy(next->former[0], state->keys->secret_key, ZN_KEY_BYTES);
    memcpy(next->former[1], state->keys->former[0], (next->former_n - 1) * ZN_KEY_BYTES);
    zn_key_pair_free(&state->keys);
    state->keys = next;
    state->next_keys = NULL;
    (void)zn_cluster_commit(cluster, diag);
}

static bool is_rotating(struct zn_machine_state *state)
{
    return state->standing == ZN_JOINED && !zn_machine_is_leaving(zn_state_self(state)) &&
           (state->next_keys || zn_state_self(state)->keys.n > 1);
}

/* A rotation stores the new secret, commits both public keys, switches, and retires the old key.
 * The state alone says which step is next, so a rotation continues after a crash. */
static void continue_rotation(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    struct zn_machine_state *state = &cluster->state;
    const struct zn_keys *listed = &zn_state_self(state)->keys;
    if (!state->next_keys ||
        (listed->n > 1 && !zn_keys_have(listed, state->next_keys->public_key))) {
        (void)edit_own_keys(cluster, "retire_key", state->keys, true, diag);
        return;
    }
    if (edit_own_keys(cluster, "add_key", state->next_keys, true, diag) != ZN_VERDICT_DONE)
        return;
    /* A connected machine that lacks the new key would refuse our next connection. */
    if (cluster->view.current == cluster->view.answered)
        switch_keys(cluster, diag);
    else
        wait_because(diag, "a machine has not stored the new key yet");
}

static enum zn_edit_verdict begin_rotation(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    struct zn_key_pair *keys = zn_key_pair_new();
    if (!keys)
        return wait_because(diag, "out of memory");
    zn_key_pair_generate(keys->public_key, keys->secret_key);
    enum zn_edit_verdict verdict = edit_own_keys(cluster, "add_key", keys, false, diag);
    if (verdict != ZN_VERDICT_CHANGED) {
        zn_key_pair_free(&keys);
        return verdict;
    }
    cluster->state.next_keys = keys;
    (void)zn_cluster_commit(cluster, diag);
    return ZN_VERDICT_CHANGED;
}

/* "resume" is the key that the caller wants to have retired. */
void zn_changes_rotate(struct zn_cluster *cluster, const json_t *request, struct zn_answer *answer)
{
    struct zn_machine_state *state = &cluster->state;
    uint8_t old_key[ZN_KEY_BYTES];
    if (!zn_json_read_key(json_object_get(request, "resume"), old_key))
        memcpy(old_key, state->keys->public_key, ZN_KEY_BYTES);
    zn_json_put(&answer->json, "resume", zn_json_key(old_key));
    if (!zn_keys_have(&zn_state_self(state)->keys, old_key) && cluster->is_installed)
        return;
    answer->verdict =
        is_rotating(state) ? ZN_VERDICT_CHANGED : begin_rotation(cluster, &answer->diag);
    if (answer->verdict != ZN_VERDICT_CHANGED)
        return;
    answer->verdict =
        wait_because(&answer->diag, "the rotation has begun, and continues by itself");
    if (is_rotating(state))
        continue_rotation(cluster, &answer->diag);
    answer->diag.code = ZMQNET_EUNKNOWN;
}

/* ---- second steps ---- */

static void take_step(struct zn_cluster *cluster)
{
    struct zmqnet_diag unread;
    if (refresh(cluster, &unread) != ZN_VERDICT_CHANGED || !leads(cluster))
        return;
    struct zn_document *next = malloc(sizeof *next);
    const struct zn_edit_facts facts = gather_facts(cluster);
    if (next)
        *next = cluster->state.document;
    if (next && zn_edit_take_step(next, &facts))
        (void)zn_system_log_commit(cluster, next, &unread);
    free(next);
}

bool zn_changes_continue(struct zn_cluster *cluster)
{
    struct zn_machine_state *state = &cluster->state;
    struct zmqnet_diag unread;
    if (is_rotating(state))
        continue_rotation(cluster, &unread);
    if (state->standing != ZN_JOINED ||
        !zn_edit_has_open_step(&state->document, &cluster->view, wall_s()))
        return is_rotating(state);
    if (zn_system_log_is_leader(cluster))
        take_step(cluster);
    return true;
}
