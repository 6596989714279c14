/* SPDX-License-Identifier: MIT */
/* Runs the comparison of cluster/divergence.h: its messages and its alarm. */
#ifndef ZN_RSM_CHECKSUMS_H
#define ZN_RSM_CHECKSUMS_H

#include "cluster/message.h"

struct zmqnet_raft;

void zn_checksums_tick(struct zmqnet_raft *group);
void zn_checksums_receive(struct zmqnet_raft *group, int from,
                          const struct zn_checksum_request *request);
void zn_checksums_receive_response(struct zmqnet_raft *group, int from,
                                   const struct zn_checksum_response *response);

#endif
