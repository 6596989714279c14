/* SPDX-License-Identifier: MIT */
/*
 * Compares the replicas of a user's program. The first observation after an entry becomes the
 * reference. Every later observation after that entry must agree with it, including the same
 * replica's observation in a replay. A failure names the likely cause.
 */
#ifndef ZN_SIM_USER_COMPARE_H
#define ZN_SIM_USER_COMPARE_H

#include "sim/user/replica.h"

/* The kinds of observation that are compared between replicas: the reply to an entry, the state
 * after it, and the answer to a query. Replies must agree even between releases. States and answers
 * must agree only within one release. */
enum sim_aspect { SIM_ASPECT_REPLY, SIM_ASPECT_STATE, SIM_ASPECT_ANSWER, SIM_ASPECTS };

/* A reply, a digest, a snapshot, or the answer to a query. */
struct sim_observation {
    int code;
    struct sim_bytes bytes;
};

struct sim_witness {
    /* The replica at the time of the observation. `host` is NULL until there is an observation. */
    struct sim_replica replica;
    struct sim_observation observation;
};

/* An entry that some replica has applied. */
struct sim_record {
    uint64_t index;
    uint32_t version;
    struct sim_bytes body;
    struct sim_bytes query; /* the query that replicas are asked after this entry */
    struct sim_witness first[SIM_ASPECTS][SIM_RELEASES_MAX];
};

struct sim_record *sim_record_add(const struct zmqnet_entry *entry);
/* Returns the last record at or before this index, or NULL if there is none. */
struct sim_record *sim_record_find(uint64_t index);

/* The entry of a transaction does not contain its request. These functions store and find the
 * request, so that failure messages can quote it. */
void sim_request_add(const struct zmqnet_request *request);
struct sim_bytes sim_request_find(struct zmqnet_id id);

bool sim_observations_equal(struct sim_observation a, struct sim_observation b);
void sim_compare(const struct sim_replica *replica, struct sim_record *record,
                 enum sim_aspect aspect, struct sim_observation observation);

#endif
