/* SPDX-License-Identifier: MIT */
/*
 * Warnings about the zones of a peers file, for `zmqnet check` and `zmqnet reload`. They judge the
 * actual placement of the shards, which is a function of the file alone.
 */
#ifndef ZN_MESH_PEERS_ZONES_H
#define ZN_MESH_PEERS_ZONES_H

#include "zmqnet.h"

/* Returns the zone of the i-th replica of the file, or "" if it has none. */
const char *zn_zone_of(const zmqnet_peers *file, size_t i);

/* Writes at most `max` warnings, which begin with `path`, and returns their number. A sharded log
 * gets none if none of its machines has a zone. */
size_t zn_zones_warn(const zmqnet_peers *file, const char *path, struct zmqnet_diag *warnings,
                     size_t max);

#endif
