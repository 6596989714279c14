/* SPDX-License-Identifier: MIT */
/* Elements of the arrays in results. Only the library knows how large its structs are. */
#include "zmqnet.h"

const struct zmqnet_delivery *zmqnet_receipt_delivery(const zmqnet_receipt *receipt, size_t i)
{
    return i < receipt->deliveries_n ? &receipt->deliveries[i] : NULL;
}

const struct zmqnet_peer_status *zmqnet_status_peer(const zmqnet_status *status, size_t i)
{
    return i < status->peers_n ? &status->peers[i] : NULL;
}

const struct zmqnet_counter *zmqnet_status_counter(const zmqnet_status *status, size_t i)
{
    return i < status->counters_n ? &status->counters[i] : NULL;
}

const struct zmqnet_heard *zmqnet_status_heard(const zmqnet_status *status, size_t i)
{
    return i < status->heard_n ? &status->heard[i] : NULL;
}

const struct zmqnet_raft_status *zmqnet_status_log(const zmqnet_status *status, size_t i)
{
    return i < status->logs_n ? &status->logs[i] : NULL;
}

const struct zmqnet_step *zmqnet_status_step(const zmqnet_status *status, size_t i)
{
    return i < status->steps_n ? &status->steps[i] : NULL;
}

const struct zmqnet_raft_member *zmqnet_raft_status_member(const struct zmqnet_raft_status *log,
                                                           size_t i)
{
    return i < log->members_n ? &log->members[i] : NULL;
}
