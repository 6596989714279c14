/* SPDX-License-Identifier: MIT */
/*
 * Reloads the peers file and the keys of a running node.
 *
 * The loop runs both functions as commands, so neither the mesh nor the transport is in the middle
 * of an event. The mesh decides whether the file is accepted, and gives each replica its index.
 */
#include <string.h>

#include "base/errors.h"
#include "base/limits.h"
#include "mesh/loop/node.h"
#include "os/thread.h"

static int describe_fault(const zmqnet_node *node, enum zn_update_fault fault, const char *name,
                          struct zmqnet_diag *diag)
{
    switch (fault) {
    case ZN_UPDATE_TAKEN: return 0;
    case ZN_UPDATE_NOT_SELF:
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            node->self < 0 ? "the new peers file does not list %s, but this client "
                                             "sends only through that replica (the option `via`)"
                                           : "the new peers file does not list %s itself. To "
                                             "remove this replica, stop it first",
                            name);
    case ZN_UPDATE_OTHER_FILE:
        return zn_error_set(diag, ZMQNET_ECONFIG,
                            "%s is using a peers file that matches neither the current file nor "
                            "the new one. Reload %s first, or force the reload",
                            name, name);
    case ZN_UPDATE_FULL:
        return zn_error_set(
            diag, ZMQNET_EFULL,
            "cannot add %s, because all %d replica slots are in use. Remove the old replicas "
            "first, and reload again when their pending calls have finished",
            name, ZN_REPLICAS_MAX);
    case ZN_UPDATE_NO_MEMORY: break;
    }
    return zn_error_set(diag, ZMQNET_ENOMEM, "%s", zmqnet_error_text(ZMQNET_ENOMEM));
}

int zn_node_check_security(const zmqnet_node *node, const zmqnet_peers *file,
                           struct zmqnet_diag *diag)
{
    if (!node->admits_all || file->security != ZMQNET_SECURITY_REQUIRED)
        return 0;
    return zn_error_set(diag, ZMQNET_ECONFIG,
                        "ZMQNET_SECURITY=none would admit every client, but %s requires keys. "
                        "Start the replica without that variable",
                        file->managed.is_on ? "a replica without a peers file" : "the peers file");
}

bool zn_node_is_reachable(const zmqnet_node *node)
{
    for (size_t i = 0; i < node->file->n; i++) {
        union zn_address found[ZN_ADDRESSES_MAX];
        if (zn_address_find(node->file->replicas[i].host, 1, true, found) == 0 ||
            !zn_address_is_loopback(found))
            return true;
    }
    return !zn_transport_is_local(node->transport);
}

void zn_node_warn_if_open(const zmqnet_node *node)
{
    if ((node->admits_all || node->peers->admits_all) && !zn_transport_is_local(node->transport))
        zn_logger_write(&node->logger, ZMQNET_LEVEL_WARN, "mesh.open",
                        "%s, so anyone who can reach this port can read and send messages",
                        node->admits_all ? "ZMQNET_SECURITY is none"
                                         : "the peers file says \"security\": \"none\"");
}

static void log_change(const zmqnet_node *node, const zmqnet_peers *last)
{
    const zmqnet_peers *now = node->peers;
    if (now->hash != last->hash)
        zn_logger_write(&node->logger, ZMQNET_LEVEL_INFO, "peers.changed", "hash=%08x replicas=%zu",
                        (unsigned)(now->hash >> 32), now->members_n);
    if (node->self >= 0 && zn_set_has(&now->unlisted, node->self) &&
        !zn_set_has(&last->unlisted, node->self))
        zn_logger_write(&node->logger, ZMQNET_LEVEL_INFO, "peers.removed", "hash=%08x",
                        (unsigned)(now->hash >> 32));
    if (node->self < 0)
        return;
    const char *endpoint = now->replicas[node->self].endpoint;
    bool has_moved = strcmp(endpoint, last->replicas[node->self].endpoint) != 0;
    if (has_moved)
        zn_logger_write(&node->logger, ZMQNET_LEVEL_INFO, "peers.moved", "address=%s", endpoint);
    if (has_moved || now->admits_all != last->admits_all)
        zn_node_warn_if_open(node);
}

static void install(zmqnet_node *node, struct zn_update_request *r, const zmqnet_peers *placed)
{
    const zmqnet_peers *last = node->peers;
    const zmqnet_peers *last_file = node->file;
    struct zn_key_pair *last_keys = r->keys ? node->keys : NULL;
    zn_mutex_lock(&node->lock);
    node->peers = zn_peers_ref(placed);
    if (r->keys)
        node->keys = r->keys;
    node->file = zn_peers_ref(r->file);
    zn_mutex_unlock(&node->lock);
    zn_revoked_update(&node->revoked, last_file, r->file);
    zn_peers_drop(&last_file);
    zn_transport_update(node->transport, node->peers, node->keys);
    log_change(node, last);
    if (node->module)
        node->module->file(node->module->arg);
    zn_peers_drop(&last);
    zn_key_pair_free(&last_keys);
}

int zn_node_update(zmqnet_node *node, struct zn_update_request *r)
{
    struct zn_update update = {.file = r->file, .unlisted = node->pinned, .force = r->force};
    bool reloading = node->reloading;
    /* The new file may have another address for this replica. */
    int self = node->self < 0 ? -1 : zmqnet_peers_find(r->file, node->name);
    int rc = zn_node_check_security(node, r->file, r->diag);
    if (rc == 0 && node->module)
        rc = node->module->check_file(node->module->arg, r->file, r->force, r->diag);
    if (rc == 0 && self >= 0)
        rc = zn_transport_rebind(node->transport, &r->file->replicas[self].shown, r->diag);
    if (rc != 0)
        return rc;
    enum zn_update_fault fault = zn_mesh_update(node->mesh, node->now_us, &update, &node->out);
    /* The callbacks of the changes below may not update the node again. */
    node->reloading = false;
    /* After a refusal too: the first step of the mesh dials the peers. */
    zn_node_execute_actions(node);
    if (fault == ZN_UPDATE_TAKEN)
        install(node, r, update.placed);
    else
        zn_transport_cancel_rebind(node->transport);
    if (node->revoked.n > 0)
        zn_node_step(
            node, &(struct zn_event){.type = ZN_EV_REVOKED, .peer = -1, .revoked = &node->revoked});
    node->reloading = reloading;
    node->flush_due = true;
    return describe_fault(node, fault, update.name, r->diag);
}

int zn_node_install(zmqnet_node *node, const zmqnet_peers *file, const struct zn_key_pair *keys,
                    struct zmqnet_diag *diag)
{
    struct zn_update_request r = {
        .file = file, .keys = zn_key_pair_new(), .force = true, .diag = diag};
    if (!r.keys)
        return zn_error_set(diag, ZMQNET_ENOMEM, "%s", zmqnet_error_text(ZMQNET_ENOMEM));
    *r.keys = *keys;
    int rc = zn_node_update(node, &r);
    if (rc != 0)
        zn_key_pair_free(&r.keys);
    return rc;
}

/* ---- replicas that the replicated log needs ---- */

static bool has_pinned(const zmqnet_node *node, const struct zn_contact *contacts, size_t n)
{
    if (!node->pinned || node->pinned->n != n)
        return false;
    for (size_t i = 0; i < n; i++) {
        const struct zn_contact pinned = zn_contact_from_peers(node->pinned, (int)i);
        if (!zn_contact_equal(&pinned, &contacts[i]))
            return false;
    }
    return true;
}

int zn_node_pin_peers(zmqnet_node *node, const struct zn_contact *contacts, size_t n)
{
    /* A managed cluster lists a machine until no log needs it. Any other contact in a log is from
     * an old configuration, and its key is retired. */
    if (node->manager || has_pinned(node, contacts, n))
        return 0;
    const zmqnet_peers *pinned = zn_contacts_to_peers(contacts, n);
    if (!pinned)
        return ZMQNET_ENOMEM;
    zn_peers_drop(&node->pinned);
    node->pinned = pinned;
    node->pinned_due = true;
    return 0;
}

void zn_node_apply_pinned(zmqnet_node *node)
{
    struct zmqnet_diag diag;
    struct zn_update_request r = {.file = node->file, .force = true, .diag = &diag};
    node->pinned_due = false; /* the update may pin others */
    int rc = zn_node_update(node, &r);
    /* If all ZN_REPLICAS_MAX slots are taken, one becomes free only when its calls have ended. */
    if (rc == ZMQNET_EFULL || rc == ZMQNET_ENOMEM)
        node->pinned_due = true;
}

/* ---- reading the configuration again ---- */

/* The client has asked for a status. Other codes than ECONFIG would blame its request. */
static void answer_client(zmqnet_node *node, const struct zn_command *c, int rc,
                          struct zmqnet_diag *diag)
{
    struct zn_msg request = {.type = ZN_BOUNCE, .kind = ZN_STATUS, .id = c->request_id};
    request.sender = "";
    request.target = "";
    const struct zn_event event = {
        .type = ZN_EV_MSG,
        .from = c->token,
        .msg = &request,
        .principal = zn_transport_principal(node->transport, zn_return_connection(c->token))};
    if (rc == 0)
        zn_node_step(node, &event);
    else
        zn_node_refuse(node, c->token, c->request_id, ZMQNET_ECONFIG, diag->text);
}

void zn_node_reload(zmqnet_node *node, const struct zn_command *c)
{
    struct zmqnet_diag unread = {0};
    struct zmqnet_diag *diag = &unread;
    if (c->pending && c->pending->diag)
        diag = c->pending->diag;
    int rc = ZMQNET_ESTATE;
    node->reloading = true;
    if (node->options.on_reload)
        rc = node->options.on_reload(node, c->force, diag, node->options.reload_arg);
    else
        zn_error_set(diag, rc,
                     "this replica cannot reload its configuration, because its program does not "
                     "support reloading. Restart the replica to apply the change");
    node->reloading = false;
    if (!c->pending && c->token == 0)
        return; /* from zn_node_request_reload() */
    if (!c->pending)
        answer_client(node, c, rc, diag);
    else if (rc == 0)
        zn_node_report_status(node, c->pending);
    else
        c->pending->got_status(node, rc, NULL, ZMQNET_CAUSE_NONE, c->pending->arg);
}
