/* SPDX-License-Identifier: MIT */
/*
 * The joiner's side of a join. Until the other cluster has committed the join, the machine changes
 * nothing but a spare key in its file. One write of that file then makes the join final.
 */
#include <errno.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "cluster/internal.h"
#include "log/group/group.h"
#include "os/clock.h"
#include "os/entropy.h"
#include "os/socket.h"

/* ---- where the machine listens ---- */

const char *zn_join_default_host(const struct zn_token *token)
{
    for (size_t i = 0; token && i < token->contacts_n; i++)
        if (token->contacts[i].address[0] != '[')
            return "0.0.0.0";
    return token ? "::" : "0.0.0.0";
}

/* Errors other than a taken port are left to the node, which explains them. */
bool zn_join_port_is_taken(const char *host, uint16_t port)
{
    union zn_address found[ZN_ADDRESSES_MAX];
    int fd =
        zn_address_find(host, port, true, found) > 0 ? zn_socket_open(found->any.sa_family) : -1;
    if (fd < 0)
        return false;
    zn_socket_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
    bool is_taken = zn_socket_listen(fd, found, 1) != 0 && errno == EADDRINUSE;
    zn_socket_close(fd);
    return is_taken;
}

void zn_join_own_address(const char *listen_host, uint16_t port, char address[ZN_ENDPOINT_MAX + 1])
{
    struct zn_host_port own = {.port = port};
    const char *host = listen_host;
    if (listen_host[strspn(listen_host, "0.:")] == '\0')
        host = strchr(listen_host, ':') ? "::1" : "127.0.0.1";
    stpcpy(own.host, host);
    zn_host_port_write(&own, address);
}

struct joining {
    struct zn_cluster *cluster;
    const struct zn_token *token;
    struct zn_key_pair *invitation;
    const char *name;
    uint64_t until_us;
    struct zmqnet_diag *diag;
    /* Where the machine will listen, as in struct zn_machine_state and struct zn_cluster. */
    char listen_host[ZN_HOST_MAX + 1], address[ZN_ENDPOINT_MAX + 1];
    char advertised[ZN_ENDPOINT_MAX + 1];
};

/* A machine that does not listen on the network yet does so from its next open on. */
static void choose_address(struct joining *j)
{
    const struct zn_cluster *cluster = j->cluster;
    struct zn_host_port own, advertised;
    (void)zn_host_port_parse(cluster->state.address, 0, &own);
    stpcpy(j->listen_host,
           cluster->is_reachable ? cluster->state.listen_host : zn_join_default_host(j->token));
    if (!cluster->is_reachable && !zn_join_port_is_taken(j->listen_host, ZMQNET_CLUSTER_PORT))
        own.port = ZMQNET_CLUSTER_PORT;
    zn_join_own_address(j->listen_host, own.port, j->address);
    if (cluster->advertised[0] && zn_host_port_parse(cluster->advertised, own.port, &advertised))
        zn_host_port_write(&advertised, j->advertised);
}

/* ---- whether the application has written data ---- */

struct emptiness {
    struct zn_contents contents;
    bool has_lasted;
};

/* A suspended log acknowledges nothing more, and its last index covers all that it has
 * acknowledged. */
static void compare_indexes(struct zn_cluster *cluster, void *arg)
{
    struct emptiness *emptiness = arg;
    const struct zn_contents *contents = &emptiness->contents;
    (void)cluster;
    emptiness->has_lasted = true;
    for (const struct zn_log_contents *c = contents->logs; c < contents->logs + contents->n; c++)
        emptiness->has_lasted &= !c->raft->actor->is_detached &&
                                 zn_group_summarize(c->raft->group).raft.last_index == c->index;
}

/* Returns 0, or the code of `diag`. */
static int read_logs(const struct joining *j, struct zn_contents *contents)
{
    int rc = zn_inventory_check(j->cluster, ZN_OPERATION_JOIN, j->diag);
    if (rc != 0)
        return rc;
    if (!zn_inventory_read_contents(j->cluster, contents))
        return zn_error_set(j->diag, ZMQNET_ECLOSED, "the machine is stopping");
    for (const struct zn_log_contents *c = contents->logs; c < contents->logs + contents->n; c++) {
        if (c->has_data)
            rc = zn_error_set(j->diag, ZMQNET_EHASDATA,
                              "this machine already has data, which the cluster's data would "
                              "replace. To join anyway, and to keep that data in another "
                              "directory, set the option `set_aside`");
        else if (c->waiter.rc != 0 && rc == 0)
            rc = zn_error_set(j->diag, ZMQNET_ESTATE,
                              "this machine may have data, which cannot be read: %s. To join "
                              "anyway, set the option `set_aside`",
                              zmqnet_error_text(c->waiter.rc));
    }
    return rc;
}

/* A suspended log cannot be read. So the logs are read first, and must not have grown by the time
 * they are suspended. */
static int suspend_if_empty(const struct joining *j)
{
    struct emptiness emptiness = {};
    for (;;) {
        int rc = read_logs(j, &emptiness.contents);
        if (rc == ZMQNET_EHASDATA || rc == ZMQNET_ECLOSED)
            return rc;
        if (rc == 0) {
            zn_cluster_move(j->cluster, ZN_LIFE_MOVING);
            if (zn_cluster_in_loop(j->cluster, compare_indexes, &emptiness) && emptiness.has_lasted)
                return 0;
            zn_cluster_move(j->cluster, ZN_LIFE_INSPECTING);
            rc = zn_error_set(j->diag, ZMQNET_ESTATE,
                              "this machine is too busy to tell whether it has data. Stop its "
                              "callers, or set the option `set_aside`");
        }
        /* The caller must get the explanation before its timeout. */
        bool has_time = zn_clock_us() + 2 * ZN_COMMIT_US < j->until_us;
        if (!has_time || !zn_cluster_pause(j->cluster, ZN_REPEAT_US))
            return rc;
    }
}

/* ---- asking the cluster ---- */

static int store_join_key(const struct joining *j)
{
    struct zn_machine_state *state = &j->cluster->state;
    if (!state->join_keys ||
        memcmp(state->join_invitation, j->invitation->public_key, ZN_KEY_BYTES) != 0) {
        struct zn_key_pair *keys = zn_key_pair_new();
        if (!keys)
            return zn_error_set(j->diag, ZMQNET_ENOMEM, "out of memory");
        zn_key_pair_generate(keys->public_key, keys->secret_key);
        zn_key_pair_free(&state->join_keys);
        state->join_keys = keys;
        memcpy(state->join_invitation, j->invitation->public_key, ZN_KEY_BYTES);
    }
    return zn_cluster_commit(j->cluster, j->diag);
}

static void take_reports(struct zn_cluster *cluster, void *reports)
{
    *(json_t **)reports = zn_sync_reports(cluster);
}

static json_t *make_request(const struct joining *j)
{
    json_t *request = json_object(), *reports = NULL;
    (void)zn_cluster_in_loop(j->cluster, take_reports, &reports);
    zn_view_shorten_reports(reports);
    zn_json_put(&request, "op", json_string("admit"));
    zn_json_put(&request, "name", json_string(j->name));
    zn_json_put(&request, "key", zn_json_key(j->cluster->state.join_keys->public_key));
    zn_json_put(&request, "logs", reports);
    zn_sync_announce(&request, j->advertised, j->listen_host, j->address);
    return request;
}

/* Every machine gives the same answer, so the first one is enough. */
static bool has_answer(const struct zn_exchange *all, size_t n, void *cluster)
{
    for (size_t i = 0; i < n; i++)
        if (all[i].error == 0)
            return true;
    return zn_cluster_is_closing(cluster);
}

static enum zn_edit_verdict explain_silence(const struct joining *j, const struct zn_exchange *all,
                                            size_t n)
{
    const struct zn_exchange *stranger = NULL;
    for (const struct zn_exchange *exchange = all; exchange < all + n; exchange++) {
        if (exchange->error == EKEYREJECTED) {
            zn_error_set(j->diag, ZMQNET_ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
            return ZN_VERDICT_BLOCKED; /* that machine may not know of the invitation yet */
        }
        if (exchange->error == ENOKEY)
            stranger = exchange;
    }
    if (stranger) {
        zn_error_set(j->diag, ZMQNET_ESECURITY,
                     "the token belongs to another cluster than the machine at %s. Create a new "
                     "token at a machine of the cluster that this machine should join",
                     stranger->address);
        return ZN_VERDICT_BLOCKED;
    }
    zn_error_set(j->diag, ZMQNET_ENEVERSENT,
                 "no machine of the cluster answers, for example at %s (%s). Check the network and "
                 "the firewall, and repeat the join",
                 all->address, strerror(all->error));
    return ZN_VERDICT_WAITS;
}

/* Sets *granted to the answer that admits this machine, and `dialled` to the address of its
 * sender. */
static enum zn_edit_verdict ask_once(const struct joining *j, json_t **granted,
                                     char dialled[ZN_ENDPOINT_MAX + 1], bool *was_sent)
{
    struct zn_exchange all[ZN_TOKEN_CONTACTS_MAX] = {0};
    size_t n = 0;
    uint64_t until_us = zn_clock_us() + ZN_SYNC_US + ZN_COMMIT_US;
    const struct zn_exchange_options options = {
        .keys = j->invitation,
        .until_us = until_us < j->until_us ? until_us : j->until_us,
        .is_over = has_answer,
        .arg = j->cluster,
    };
    /* Without `advertise`, the cluster dials the address from which the request has come. */
    bool lacks_ipv6 = !j->advertised[0] && strcmp(j->listen_host, "0.0.0.0") == 0;
    for (size_t i = 0; i < j->token->contacts_n; i++) {
        const struct zn_token_contact *contact = &j->token->contacts[i];
        if (lacks_ipv6 && contact->address[0] == '[')
            continue;
        stpcpy(all[n].address, contact->address);
        memcpy(all[n++].key, contact->key, ZN_KEY_BYTES);
    }
    if (n == 0) {
        zn_error_set(j->diag, ZMQNET_ECONFIG,
                     "the cluster uses IPv6, but this machine listens only on IPv4. Set the option "
                     "`listen` to [::]. The token remains valid");
        return ZN_VERDICT_REFUSED;
    }
    zn_cluster_exchange(all, n, make_request(j), options);
    /* CHANGED stands for "no answer". */
    enum zn_edit_verdict verdict = ZN_VERDICT_CHANGED;
    for (size_t i = 0; i < n; i++) {
        json_t *answer = zn_cluster_take_answer(&all[i]);
        /* After a recovery, a machine answers an unknown key with a notice. */
        if (zn_json_is_set(answer, "is_notice")) {
            all[i].error = EKEYREJECTED;
            json_decref(answer);
            continue;
        }
        *was_sent |= all[i].was_sent;
        if (answer && verdict != ZN_VERDICT_DONE)
            verdict = zn_answer_read(answer, j->diag);
        if (verdict == ZN_VERDICT_DONE && !*granted) {
            *granted = json_incref(answer);
            stpcpy(dialled, all[i].address);
        }
        json_decref(answer);
    }
    return verdict != ZN_VERDICT_CHANGED ? verdict : explain_silence(j, all, n);
}

static int ask(const struct joining *j, json_t **granted, char dialled[ZN_ENDPOINT_MAX + 1])
{
    uint64_t blocked_until_us = UINT64_MAX;
    bool was_sent = false;
    for (;;) {
        enum zn_edit_verdict verdict = ask_once(j, granted, dialled, &was_sent);
        uint64_t now_us = zn_clock_us();
        if (verdict == ZN_VERDICT_DONE)
            return 0;
        j->cluster->join_obstacle = *j->diag;
        zn_cluster_publish(j->cluster);
        if (verdict != ZN_VERDICT_BLOCKED)
            blocked_until_us = UINT64_MAX;
        else if (blocked_until_us == UINT64_MAX)
            blocked_until_us = now_us + ZN_BLOCKED_US;
        if (verdict == ZN_VERDICT_REFUSED || now_us >= blocked_until_us)
            return j->diag->code;
        if (now_us + 2 * ZN_REPEAT_US >= j->until_us || !zn_cluster_pause(j->cluster, ZN_REPEAT_US))
            return j->diag->code =
                       was_sent && verdict == ZN_VERDICT_WAITS ? ZMQNET_EUNKNOWN : j->diag->code;
    }
}

/* ---- becoming a member ---- */

static int read_document(const struct joining *j, const json_t *granted, const char *dialled,
                         struct zn_document *document)
{
    char sender[ZN_NAME_MAX + 1];
    int self = -1;
    if (zn_document_from_json(json_object_get(granted, "document"), document) &&
        document->lineage.cluster_id == j->token->cluster_id)
        self = zn_document_find_key(document, j->cluster->state.join_keys->public_key);
    if (self < 0 || self != zn_document_find(document, j->name))
        return zn_error_set(j->diag, ZMQNET_EPROTO,
                            "the cluster's answer cannot be used. Install the same release as on "
                            "the other machines, and repeat the join");
    zn_document_set_addresses(document, json_object_get(granted, "addresses"));
    if (zn_json_get_name(granted, "machine", sender) && zn_document_find(document, sender) >= 0)
        stpcpy(document->machines[zn_document_find(document, sender)].address, dialled);
    stpcpy(document->machines[self].address, j->address);
    return 0;
}

static void enter(const struct joining *j, const struct zn_document *document)
{
    struct zn_cluster *cluster = j->cluster;
    struct zn_machine_state *state = &cluster->state;
    assert(cluster->life == ZN_LIFE_APPLYING || cluster->life == ZN_LIFE_MOVING);
    /* A machine that has never had a role has no data, so its node can simply continue. */
    if (state->standing != ZN_UNJOINED || cluster->has_stand_in_logs ||
        strcmp(state->name, j->name) != 0) {
        state->aside_id = zn_rand_incarnation();
        state->catalog.n = 0;
    }
    state->standing = ZN_JOINED;
    state->document = *document;
    memmove(state->name, j->name, strlen(j->name) + 1);
    stpcpy(state->given_name, cluster->given_name);
    stpcpy(state->listen_host, j->listen_host);
    stpcpy(state->address, j->address);
    zn_key_pair_free(&state->keys);
    zn_key_pair_free(&state->next_keys);
    state->keys = state->join_keys;
    state->join_keys = NULL;
    memcpy(state->used_invitation, j->invitation->public_key, ZN_KEY_BYTES);
    state->restores = state->awaits_set_up = false;
    state->dropped_n = 0;
    cluster->sibling[0] = '\0';
    memset(&cluster->view, 0, sizeof cluster->view);
}

static int present_token(struct joining *j)
{
    struct zn_cluster *cluster = j->cluster;
    char dialled[ZN_ENDPOINT_MAX + 1];
    json_t *granted = NULL;
    struct zn_document *document = malloc(sizeof *document);
    choose_address(j);
    int rc = document ? store_join_key(j) : zn_error_set(j->diag, ZMQNET_ENOMEM, "out of memory");
    if (rc == 0)
        rc = ask(j, &granted, dialled);
    cluster->join_obstacle.code = 0;
    if (rc == 0)
        rc = read_document(j, granted, dialled, document);
    if (rc == 0)
        enter(j, document);
    json_decref(granted);
    free(document);
    if (rc != 0)
        return rc;
    zn_cluster_log(cluster, ZMQNET_LEVEL_INFO, "cluster.joined", "name=%s machines=%zu",
                   cluster->state.name, cluster->state.document.machines_n);
    /* The thread repeats a failed write, so the join will still finish. */
    return zn_cluster_commit(cluster, j->diag) == 0 ? 0 : (j->diag->code = ZMQNET_EUNKNOWN);
}

/* Returns 0, 1 if the machine has already joined with this token, or the code of `diag`. */
static int check_standing(const struct joining *j)
{
    struct zn_cluster *cluster = j->cluster;
    const struct zn_machine_state *state = &cluster->state;
    if (state->standing == ZN_JOINED && state->document.machines_n > 1)
        (void)zn_sync(cluster, ZN_SYNC_ALL); /* it may have been removed meanwhile */
    if (state->standing != ZN_JOINED)
        return 0;
    if (memcmp(state->used_invitation, j->invitation->public_key, ZN_KEY_BYTES) == 0)
        return 1;
    if (state->document.machines_n > 1)
        return zn_error_set(j->diag, ZMQNET_ESTATE,
                            "this machine already belongs to a cluster of %zu machines. Remove it "
                            "from that cluster first",
                            state->document.machines_n);
    if (zn_document_find_invitation(&state->document, j->invitation->public_key) >= 0)
        return zn_error_set(j->diag, ZMQNET_ESTATE,
                            "this machine has created the token itself. Use the token at the "
                            "machine that should join this one");
    return zn_inventory_check(cluster, ZN_OPERATION_JOIN_ASIDE, j->diag);
}

static int stop_serving(const struct joining *j, bool sets_aside)
{
    if (j->cluster->state.standing != ZN_JOINED) {
        zn_cluster_move(j->cluster, ZN_LIFE_APPLYING);
        return 0;
    }
    zn_cluster_move(j->cluster, ZN_LIFE_INSPECTING);
    if (!sets_aside)
        return suspend_if_empty(j);
    zn_cluster_move(j->cluster, ZN_LIFE_MOVING);
    return 0;
}

int zn_join(struct zn_cluster *cluster, const struct zn_token *token, const char *name,
            bool sets_aside, uint64_t until_us, struct zmqnet_diag *diag)
{
    struct joining j = {
        .cluster = cluster,
        .token = token,
        .invitation = zn_key_pair_new(),
        .name = name[0] ? name : cluster->state.name,
        .until_us = until_us,
        .diag = diag,
    };
    if (!j.invitation)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    memcpy(j.invitation->secret_key, token->secret_key, ZN_KEY_BYTES);
    zn_key_derive(j.invitation->public_key, token->secret_key);
    int rc = check_standing(&j);
    if (rc == 0)
        rc = zn_machine_check_switch(cluster->dir_fd, cluster->dir, diag);
    if (rc == 0)
        rc = stop_serving(&j, sets_aside);
    if (rc == 0)
        rc = present_token(&j);
    zn_key_pair_free(&j.invitation);
    return rc > 0 ? 0 : rc;
}
