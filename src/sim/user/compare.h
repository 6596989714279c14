/* SPDX-License-Identifier: MIT */
/*
 * The first replica to show something after an entry sets the standard, and every later one has to
 * agree: also that same replica, on replay. A failure names the likely cause.
 */
#ifndef ZN_SIM_USER_COMPARE_H
#define ZN_SIM_USER_COMPARE_H

#include "sim/user/replica.h"

/* Replies have to agree between releases, too. The others only within one. */
enum sim_aspect { SIM_ASPECT_REPLY, SIM_ASPECT_STATE, SIM_ASPECT_ANSWER, SIM_ASPECTS };

/* A reply, a digest, a snapshot, or the answer to a query. */
struct sim_observation {
    int code;
    struct sim_bytes bytes;
};

struct sim_witness {
    struct sim_replica replica; /* as it was then; `host` is NULL while there is none */
    struct sim_observation observation;
};

/* An entry that some replica has applied. */
struct sim_record {
    uint64_t index;
    uint32_t version;
    struct sim_bytes body;
    struct sim_bytes query; /* that replicas are asked after it */
    struct sim_witness first[SIM_ASPECTS][SIM_RELEASES_MAX];
};

struct sim_record *sim_record_add(const struct zmqnet_entry *entry);
/* The last one at or before this index; NULL: there is none. */
struct sim_record *sim_record_find(uint64_t index);

/* The entry of a transaction does not have its request. These keep the request for messages. */
void sim_request_add(const struct zmqnet_request *request);
struct sim_bytes sim_request_find(struct zmqnet_id id);

bool sim_observations_equal(struct sim_observation a, struct sim_observation b);
void sim_compare(const struct sim_replica *replica, struct sim_record *record,
                 enum sim_aspect aspect, struct sim_observation observation);

#endif
