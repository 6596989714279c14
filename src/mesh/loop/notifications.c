/* SPDX-License-Identifier: MIT */
/*
 * Turns the notifications of the mesh into log lines, and those about peers also into events for
 * the user. ZN_NOTIFICATIONS in mesh/core/mesh.h and docs/reference/events.md list the ids and
 * levels.
 */
#include "mesh/loop/node.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/id.h"
#include "base/remedy.h"

static const struct {
    const char *id;
    enum zmqnet_level level;
} notifications[ZN_NOTIFICATIONS_N] = {
#define NOTIFICATION_ENTRY(name, id, level) [ZN_NOTIFICATION_##name] = {id, level},
    ZN_NOTIFICATIONS(NOTIFICATION_ENTRY)
#undef NOTIFICATION_ENTRY
};

static void log_failed(zmqnet_node *node, enum zmqnet_level level, const struct zn_notification *n)
{
    char id[ZN_ID_TEXT_MAX];
    char left_out[48] = "";
    bool has_cause = n->cause != ZMQNET_CAUSE_NONE;
    zn_id_format(n->message, id);
    if (n->count > 0)
        snprintf(left_out, sizeof left_out, " left_out=%" PRIu64, n->count);
    zn_logger_write(&node->logger, level, notifications[n->id].id,
                    "id=%s peer=%s outcome=%s%s%s%s%s", id, n->name,
                    zmqnet_outcome_name(n->outcome), has_cause ? " cause=\"" : "",
                    zmqnet_cause_text(n->cause), has_cause ? "\"" : "", left_out);
}

static void emit_event(zmqnet_node *node, const struct zn_notification *n)
{
    if (!n->state)
        return;
    const struct zmqnet_event event = {
        .code = n->id == ZN_NOTIFICATION_NAME_CLASH ? ZMQNET_ECLASH : 0,
        .peer = n->name,
        .state = n->state,
        .cause = n->cause,
    };
    if (node->options.on_event)
        node->options.on_event(node, &event, node->options.event_arg);
    if (node->callbacks.on_event)
        node->callbacks.on_event(node, &event, node->callbacks.arg);
    if (node->module)
        node->module->event(node->module->arg, &event);
}

/* A joiner takes up its new key and its port only after the cluster has listed them. */
static bool is_part_of_join(const zmqnet_node *node, const struct zn_notification *n)
{
    int peer = n->id == ZN_NOTIFICATION_PEER_DOWN ? zmqnet_peers_find(node->file, n->name) : -1;
    return peer >= 0 && node->file->replicas[peer].is_joining;
}

void zn_node_notify(zmqnet_node *node, const struct zn_notification *n)
{
    const char *id = notifications[n->id].id;
    bool is_expected = n->expected || is_part_of_join(node, n);
    enum zmqnet_level level = is_expected ? ZMQNET_LEVEL_INFO : notifications[n->id].level;
    const char *address = n->address ? n->address : "";
    const char *at = n->address ? " address=" : "";
    char failed[40] = "";
    if (n->id == ZN_NOTIFICATION_PEER_UP && n->count > 0)
        snprintf(failed, sizeof failed, " failed=%" PRIu64, n->count);
    /* The ids of the other notifications tell the cause already. */
    bool has_cause =
        ((n->id == ZN_NOTIFICATION_PEER_DOWN || n->id == ZN_NOTIFICATION_HELLO_REFUSED) &&
         n->cause != ZMQNET_CAUSE_NONE) ||
        n->cause == ZMQNET_CAUSE_LARGE_LOST;
    if (n->id == ZN_NOTIFICATION_DELIVERY_FAILED)
        log_failed(node, level, n);
    else if (n->id == ZN_NOTIFICATION_BAD_INPUT && n->counter == ZN_COUNT_stranger)
        zn_logger_write(&node->logger, level, "client.refused",
                        "address=%s count=%" PRIu64 " " ZN_STRANGER_TEXT, address, n->count);
    else if (n->id == ZN_NOTIFICATION_BAD_INPUT)
        zn_logger_write(&node->logger, level, id, "reason=%s count=%llu%s%s%s%s",
                        zn_counter_name(n->counter), (unsigned long long)n->count,
                        n->name[0] ? " peer=" : "", n->name, at, address);
    else
        zn_logger_write(&node->logger, level, id, "peer=%s%s%s%s%s%s%s", n->name[0] ? n->name : "?",
                        has_cause ? " cause=\"" : "", has_cause ? zmqnet_cause_text(n->cause) : "",
                        has_cause ? "\"" : "", at, address, failed);
    emit_event(node, n);
    if (node->manager && (n->state || n->id == ZN_NOTIFICATION_CONFIG_DIFFERS))
        node->manager->peers_changed(node->manager->arg);
}
