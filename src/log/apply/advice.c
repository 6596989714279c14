/* SPDX-License-Identifier: MIT */
#include "log/apply/advice.h"

#include "log/apply/capture.h"

#define MEMORY_TEXT "Suspect faulty RAM, or a stray write by native code"

const char *zn_advice_slow_snapshot(const struct zmqnet_raft_options *options)
{
    if (options->execute)
        return "Check whether the disk is slow or overloaded";
    if (!zn_capture_forks(options))
        return "Check the disk, and check whether `save` is blocked";
    return "Check the disk, and check whether `save` is waiting for a lock. `save` runs in a "
           "forked child, so a state that is protected by locks requires `save_begin` (see "
           "zmqnet_raft.h)";
}

const char *zn_advice_failed_load(const struct zmqnet_raft_options *options)
{
    if (options->execute)
        return "Its records are not valid. If a majority of the members is healthy, move the data "
               "directory aside and restart this replica with the option `replace`. Otherwise, "
               "restore a backup";
    return "If a different program wrote the snapshot, start that program instead. Otherwise, find "
           "out why `load` failed";
}

const char *zn_advice_divergence(const struct zmqnet_raft_options *options)
{
    if (options->execute)
        return MEMORY_TEXT;
    return "The usual cause is that `apply` is not deterministic, or differs between replicas";
}

const char *zn_advice_replay(const struct zmqnet_raft_options *options, bool can_replay)
{
    if (options->execute)
        return MEMORY_TEXT
            ". If a majority is healthy, restart this replica with an empty data directory";
    if (can_replay)
        return "Start the previous release of the program";
    return "Start the previous release of the program with the state of a healthy replica";
}
