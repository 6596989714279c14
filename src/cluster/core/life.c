/* SPDX-License-Identifier: MIT */
#include "cluster/core/life.h"

#include <assert.h>

#define TO(life) (1U << ZN_LIFE_##life)
/* Another machine's document decides between these two, so each may follow the other. */
#define TO_LISTED (TO(MEMBER) | TO(CATCHING_UP))
/* Where a machine has rested before an attempt to join or to recover. */
#define TO_REST (TO_LISTED | TO(NOT_SET_UP) | TO(RESTORING))

#define SERVES .takes_calls = true, .handles = true, .votes = true

static const struct zn_life_traits lives[ZN_LIVES_N] = {
    [ZN_LIFE_NOT_SET_UP] = {ZMQNET_CLUSTER_NOT_SET_UP, .takes_calls = true, .votes = true,
                            .next = TO(MEMBER) | TO(INSPECTING) | TO(RECOVERING)},
    [ZN_LIFE_MEMBER] = {ZMQNET_CLUSTER_MEMBER, SERVES,
                        .next = TO_LISTED | TO(INSPECTING) | TO(RECOVERING) | TO(FENCED)},
    [ZN_LIFE_CATCHING_UP] = {ZMQNET_CLUSTER_JOINING, SERVES,
                             .next = TO_LISTED | TO(RECOVERING) | TO(FENCED)},
    [ZN_LIFE_SWITCH_DUE] = {.next = TO_LISTED | TO(RESTORING) | TO(FENCED)},
    [ZN_LIFE_RESTORING] = {ZMQNET_CLUSTER_MEMBER, SERVES, .next = TO(MEMBER) | TO(INSPECTING)},
    [ZN_LIFE_FENCED] = {ZMQNET_CLUSTER_FENCED, .next = TO(APPLYING)},
    [ZN_LIFE_APPLYING] = {ZMQNET_CLUSTER_JOINING, .next = TO_LISTED | TO(SWITCH_DUE) | TO(FENCED)},
    [ZN_LIFE_INSPECTING] = {ZMQNET_CLUSTER_JOINING, .takes_calls = true, .votes = true,
                            .next = TO(MOVING) | TO_REST},
    [ZN_LIFE_MOVING] = {ZMQNET_CLUSTER_JOINING, .votes = true,
                        .next = TO(SWITCH_DUE) | TO(INSPECTING) | TO_REST},
    [ZN_LIFE_RECOVERING] = {.next = TO(SWITCH_DUE) | TO_LISTED | TO(NOT_SET_UP)},
    [ZN_LIFE_ENDED] = {},
};

const struct zn_life_traits *zn_life_traits(enum zn_life life)
{
    assert(life < ZN_LIVES_N);
    return &lives[life];
}

bool zn_life_may_follow(enum zn_life next, enum zn_life life)
{
    return next == ZN_LIFE_ENDED || (zn_life_traits(life)->next & (1U << next)) != 0;
}
