/* SPDX-License-Identifier: MIT */
/* What a machine is doing. Whether it serves, and what its program sees, follow from its life. */
#ifndef ZN_CLUSTER_CORE_LIFE_H
#define ZN_CLUSTER_CORE_LIFE_H

#include "zmqnet_cluster.h"

enum zn_life : uint8_t {
    /* A machine rests in one of these, and its stored state says in which. */
    ZN_LIFE_NOT_SET_UP,  /* it is alone, and nobody has created its logs */
    ZN_LIFE_MEMBER,      /* of a cluster, which may consist of this machine alone */
    ZN_LIFE_CATCHING_UP, /* it has joined, and only observes */
    ZN_LIFE_SWITCH_DUE,  /* a join or a recovery has committed. The next open sets the data aside */
    ZN_LIFE_RESTORING,   /* its logs start from the backups of a recovery */
    ZN_LIFE_FENCED,      /* its cluster continues without it */

    /* A restart cancels these. */
    ZN_LIFE_APPLYING,   /* it presents a token, and belongs to no cluster meanwhile */
    ZN_LIFE_INSPECTING, /* it has a token and a cluster of its own, and reads whether it has data */
    ZN_LIFE_MOVING,     /* it presents that token, and keeps its own cluster if the join fails */
    ZN_LIFE_RECOVERING, /* it fetches the data of the survivors */
    ZN_LIFE_ENDED,      /* its program must close the node */
};

constexpr int ZN_LIVES_N = ZN_LIFE_ENDED + 1;

struct zn_life_traits {
    /* UNMANAGED means that the program continues to see the state of the previous life. */
    enum zmqnet_cluster_state shown;
    bool takes_calls; /* its logs decide for themselves whether they can serve a call */
    bool handles;     /* the program's handlers get the messages of the mesh */
    bool votes;       /* its logs listen to the other machines */
    unsigned next;    /* a bit for each life that may follow */
};

[[nodiscard]] const struct zn_life_traits *zn_life_traits(enum zn_life life);
[[nodiscard]] bool zn_life_may_follow(enum zn_life next, enum zn_life life);

#endif
