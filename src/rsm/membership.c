/* SPDX-License-Identifier: MIT */
/*
 * The replicas of the log, their names and numbers.
 *
 * Core knows replicas by numbers. A replica has a new one when its folder has lost something, and says so in each message;
 * the leader then puts the new number in the place of the old one.
 *
 * The list of members says how to connect to each, so that every replica does, whatever its own peers file says.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "rsm/group.h"

#define REMIND_US (10 * ZN_SECOND)

/* ---- which replicas there are ---- */

/* A new name takes the place of one that is neither in the file nor in the list. */
static void add_name(struct zmqnet_raft *r, const struct zn_raft_configuration *list, const char *name)
{
    int place = zn_ordered_find_name(r, name);
    if (place >= 0)
        return;
    for (int i = 0; place < 0 && i < r->n; i++)
        if (i != r->self && !r->peers[i].old &&
            zn_ordered_find_member(list, r->peers[i].name) < 0 &&
            zmqnet_peers_find(r->file, r->peers[i].name) < 0)
            place = i;
    if (place < 0 && r->n < ZN_REPLICAS_MAX)
        place = r->n++;
    if (place < 0)
        return; /* nor has the mesh room for another one */
    /* Another log of this node may have connected it already: then no event will say so. */
    bool is_up = zn_node_is_up(r->node, zn_node_find(r->node, name));
    r->peers[place] = (struct zn_ordered_peer){.is_up = is_up, .is_new = is_up};
    snprintf(r->peers[place].name, sizeof r->peers[place].name, "%s", name);
}

/* Adds the members whose names and addresses are not in `all` yet. The last ones of a list are the newest. */
static void add_members(const struct zn_raft_command *packed, struct zn_raft_configuration *all)
{
    struct zn_raft_configuration list;
    char name[ZN_NAME_MAX + 1];
    zn_raft_configuration_decode(packed, &list);
    for (int i = list.n - 1; i >= 0 && all->n < ZN_RAFT_MEMBERS_MAX; i--) {
        int k = 0;
        while (k < all->n && !zn_ordered_is_at_address_of(&all->members[k], &list.members[i]))
            k++;
        zn_raft_member_name(&list.members[i], name);
        if (k == all->n && zn_ordered_find_member(all, name) < 0)
            all->members[all->n++] = list.members[i];
    }
}

/* Has the node connected to the members of all its logs, and to this replica, whatever the peers file says now or later. */
static void keep_members(struct zmqnet_raft *r)
{
    static const char head[] = "{\"security\":\"moving\",\"replicas\":[", tail[] = "]}";
    struct zn_logs *logs = r->logs;
    struct zn_raft_configuration all = {0};
    for (int i = 0; i < logs->n; i++)
        add_members(logs->at[i]->list, &all);
    size_t max = sizeof head + sizeof tail + (1 + (size_t)all.n) * (ZN_ORDERED_CONTACT_MAX + 1);
    char *text = malloc(max), name[ZN_NAME_MAX + 1], contact[ZN_ORDERED_CONTACT_MAX];
    size_t n = 0;
    if (!text)
        return; /* the next change tries again */
    n += (size_t)snprintf(text, max, "%s%s", head, r->contact);
    for (int i = 0; i < all.n; i++) {
        zn_raft_member_name(&all.members[i], name);
        zn_ordered_text_of(&all.members[i], contact);
        if (strcmp(name, r->peers[r->self].name) != 0)
            n += (size_t)snprintf(text + n, max - n, ",%s", contact);
    }
    n += (size_t)snprintf(text + n, max - n, "%s", tail);
    bool is_news = !logs->kept || strcmp(text, logs->kept) != 0;
    if (is_news)
        (void)!zn_node_pin_peers(r->node, text, n);
    free(is_news ? logs->kept : text);
    logs->kept = is_news ? text : logs->kept;
}

/* The replicas that the file removes have it too, but only read it when they are told.
 * That read may fail, so they are told again for as long as they are members. */
void zn_ordered_tell_if_removed(struct zmqnet_raft *r, int to)
{
    struct zn_ordered_peer *p = &r->peers[to];
    p->remind_us = 0;
    if (to != r->self && p->listed.id != 0 && zmqnet_peers_find(r->file, p->name) < 0 &&
        !zn_node_config_matches(r->node, p->number)) {
        zn_ordered_send(r, to, ZN_ORDERED_REMOVED, NULL, 0);
        p->remind_us = r->now_us + REMIND_US;
    }
}

/* The program's list of members leads, or else the peers file. */
static enum zmqnet_role wanted_role(const struct zmqnet_raft *r,
                                    const struct zmqnet_replica *replica)
{
    char name[ZN_NAME_MAX + 3];
    snprintf(name, sizeof name, ",%s,", replica->name);
    if (!r->options.members)
        return replica->role;
    return strstr(r->options.members, name) ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
}

static void take_names(struct zmqnet_raft *r)
{
    struct zn_raft_configuration list;
    char name[ZN_NAME_MAX + 1];
    zn_raft_configuration_decode(r->list, &list);
    for (int i = 0; i < (int)zmqnet_peers_count(r->file); i++)
        add_name(r, &list, zmqnet_peers_get(r->file, (size_t)i)->name);
    for (int i = 0; i < list.n; i++) {
        zn_raft_member_name(&list.members[i], name);
        add_name(r, &list, name);
    }
    for (int i = 0; i < r->n; i++) {
        struct zn_ordered_peer *p = &r->peers[i];
        int f = zmqnet_peers_find(r->file, p->name);
        p->number = zn_node_find(r->node, p->name);
        p->wanted = f < 0 ? ZMQNET_ROLE_NONE : wanted_role(r, zmqnet_peers_get(r->file, (size_t)f));
        int m = zn_ordered_find_member(&list, p->name);
        p->listed = m < 0 ? (struct zn_raft_member){0} : list.members[m];
    }
    if (list.n > 0)
        keep_members(r);
}

void zn_ordered_take_file(struct zmqnet_raft *r)
{
    zmqnet_peers *last = r->file;
    r->next_us = 0;
    r->file = zmqnet_node_peers(r->node);
    int self = zmqnet_peers_find(r->file, zmqnet_node_name(r->node));
    if (self >= 0)
        zn_ordered_contact(r->file, self, r->contact);
    take_names(r);
    if (last && last != r->file) {
        for (int i = 0; i < r->n; i++)
            zn_ordered_tell_if_removed(r, i);
        r->prefer_us = 0;
    }
    zmqnet_peers_free(&last);
}

/* ---- the list ---- */

struct zn_raft_command *zn_ordered_first_list(const struct zmqnet_raft *r)
{
    struct zn_raft_configuration list = {0};
    char(*texts)[ZN_ORDERED_CONTACT_MAX] = calloc(ZN_RAFT_MEMBERS_MAX, sizeof *texts);
    for (int i = 0; texts && i < r->n && list.n < ZN_RAFT_MEMBERS_MAX; i++) {
        const struct zn_ordered_peer *p = &r->peers[i];
        char *text = texts[list.n];
        if (p->wanted == ZMQNET_ROLE_NONE)
            continue;
        int n = zn_ordered_contact(r->file, zmqnet_peers_find(r->file, p->name), text);
        list.members[list.n++] = (struct zn_raft_member){p->folder, p->wanted, (uint32_t)n, text};
    }
    struct zn_raft_command *first = texts ? zn_raft_configuration_encode(&list) : NULL;
    free(texts);
    return first;
}

bool zn_ordered_hear_number(struct zmqnet_raft *r, int from, uint64_t member)
{
    int owner = zn_ordered_find(r, member);
    if (owner < 0 && member != 0) {
        r->peers[from].member = member;
        r->peers[from].said_us = r->now_us;
    }
    return member != 0 && (owner < 0 || owner == from);
}

/* Later numbers are higher. */
void zn_ordered_follow_list(struct zmqnet_raft *r)
{
    struct zn_raft_status s = zn_ordered_state(r);
    r->peers[r->self].member = s.member_id;
    if (s.configuration == r->list)
        return;
    zn_raft_command_drop(&r->list);
    r->list = zn_raft_command_ref((struct zn_raft_command *)(uintptr_t)s.configuration);
    take_names(r);
    for (int i = 0; i < r->n; i++)
        if (i != r->self && r->peers[i].member < r->peers[i].listed.id)
            r->peers[i].member = r->peers[i].listed.id;
}
