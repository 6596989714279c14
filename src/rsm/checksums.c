/* SPDX-License-Identifier: MIT */
#include "rsm/checksums.h"

#include <inttypes.h>

#include "rsm/group.h"

static void raise_alarm(struct zmqnet_raft *group)
{
    bool is_diverged = group->divergence.state == ZN_DIVERGENCE_DIVERGED;
    bool stops = is_diverged && group->options.stop_on_difference;
    uint64_t index = group->divergence.first_divergent;
    zn_events_report(group, stops ? ZN_STOP : ZN_CONTINUE, ZMQNET_EDIFFERS,
                     "since entry %" PRIu64 " the state is not that of %s: zmqnet diff %" PRIu64
                     "..%" PRIu64 " shows the entry",
                     index, is_diverged ? "most replicas" : "others", index, index);
}

static void execute_locally(struct zmqnet_raft *group, const struct zn_divergence_actions *actions)
{
    if (actions->keep_index != 0)
        zn_diff_keep(group, actions->keep_index);
    if (actions->raise_alarm)
        raise_alarm(group);
}

static void execute_as_leader(struct zmqnet_raft *group,
                              const struct zn_divergence_actions *actions)
{
    const struct zn_roster *roster = &group->roster;
    execute_locally(group, actions);
    if (!actions->send)
        return;
    for (int slot = 0; slot < roster->n; slot++)
        if (slot != roster->self && zn_divergence_has_state(&roster->replicas[slot]))
            zn_outbox_send(group, slot, &actions->message);
}

void zn_checksums_tick(struct zmqnet_raft *group)
{
    if (group->leader != group->roster.self)
        return;
    const struct zn_divergence_actions actions =
        zn_divergence_tick(&group->divergence, &group->roster, group->now_us);
    execute_as_leader(group, &actions);
}

void zn_checksums_receive_response(struct zmqnet_raft *group, int from,
                                   const struct zn_checksum_response *response)
{
    const struct zn_divergence_actions actions = zn_divergence_receive_response(
        &group->divergence, &group->roster, from, response, group->now_us);
    execute_as_leader(group, &actions);
}

void zn_checksums_receive(struct zmqnet_raft *group, int from,
                          const struct zn_checksum_request *request)
{
    if (from != zn_group_find_leader(group))
        return;
    const struct zn_divergence_actions actions =
        zn_divergence_receive_request(&group->divergence, request);
    execute_locally(group, &actions);
    if (actions.send)
        zn_outbox_send(group, from, &actions.message);
}
