/* SPDX-License-Identifier: MIT */
/*
 * Upgrades: which version of the program is in effect. Modelled on the machine versions of
 * RabbitMQ's ra.
 *
 *   1. The configuration has the program's name and version. So a version takes effect at one entry
 *      of the log, the same at every replica and on every replay, and every snapshot has it.
 *   2. A new log has the name that all its full members announce, and the lowest of their versions.
 *      A restored log has those of the backup.
 *   3. Each DiscoverResponse announces the responder's program. An announcement holds only for its
 *      connection: the next process may be an older one. The leader asks the members that have
 *      announced nothing.
 *   4. The leader proposes a higher version once every full member announces it, or a still higher
 *      one. Learners count, since they are about to be members; observers and witnesses do not.
 *   5. The version never goes down.
 *   6. So the leader waits while a rollback may be needed: until every member has checked its
 *      replay and was compared with the leader, and while any replica knows of a difference
 *      (divergence.h).
 */
#ifndef ZN_LOG_PROTOCOLS_UPGRADE_H
#define ZN_LOG_PROTOCOLS_UPGRADE_H

#include "base/limits.h"
#include "log/protocols/roster.h"

/* Returns whether the leader must ask the replica in `slot` to announce its program (rule 3). */
bool zn_upgrade_must_ask(const struct zn_roster *roster, int slot);

/* Returns the version that the leader should propose by rule 4, or 0 if there is none. */
uint32_t zn_upgrade_next_version(const struct zn_roster *roster);
/* Returns the configuration with the next version. The caller proposes it, and then drops the
 * reference. Returns NULL if no upgrade is due, or if memory is short. */
struct zn_raft_command *zn_upgrade_next_configuration(const struct zn_roster *roster);

/* Writes the names of the full members that delay a version which another member announces. The
 * names are separated by commas, and names that do not fit are omitted. */
void zn_upgrade_list_outdated(const struct zn_roster *roster, char names[ZN_NAME_LIST_MAX + 1]);

#endif
