/* SPDX-License-Identifier: MIT */
/*
 * The roster of a replicated log: every replica that the peers file or the log's configuration
 * names. The file says which role is wanted; the configuration says which role a replica has.
 *
 * A replica has three handles:
 *
 *   name       what the operator knows. It outlives disks and machines. Only a sole member can
 *              take another one (docs/internals/membership.md).
 *   member id  what Raft knows. A replica that has lost data takes a higher one, and announces it
 *              in each message until the leader has replaced the old one.
 *   slot       its index in the roster, and in the arrays of all other modules. A slot is reused
 *              only when neither the file nor the configuration has its name.
 *
 * This layer only makes decisions. It takes facts and the time as input, and src/log/group and
 * src/log/host carry out its decisions. Each file calls only files further down; `make tidy` checks
 * the order.
 *
 *   join.c             the initial configurations, and how a replica joins a log
 *   identity.c         which of two logs of the same name continues
 *   bootstrap.c        the two-phase commit that starts a log
 *   creation.c         whether a log may start without a request
 *   membership.c       makes the configuration follow the peers file
 *   upgrade.c          which version of the program is in effect
 *   plan.c             the next single-server change towards the peers file
 *   admission.c        which command the leader appends when
 *   throttle.c         slows the writers for a lagging follower
 *   snapshot_policy.c  when to take a snapshot
 *   divergence.c       compares checksums of the state machines
 *   comparison.c       finds the first entry at which one member differs
 *   replay_check.c     records checksums with the WAL, and checks a replay against them
 *   chain.c            the checksums of recent entries
 *   redundancy.c       whether the log can do without one replica's files
 *   survivors.c        whose backup to restore when the majority is lost
 *   health.c           whether a replica is ready, and whether it serves clients
 *   roster.c           names, member ids and slots
 *   contact.c          a member's name, address and keys in the configuration
 *   message.c          messages between the drivers of two replicas <-> bytes
 */
#ifndef ZN_LOG_PROTOCOLS_ROSTER_H
#define ZN_LOG_PROTOCOLS_ROSTER_H

#include "base/limits.h"
#include "base/set.h"
#include "log/protocols/message.h"
#include "raft/configuration.h"

#define ZN_NO_SLOT (-1)

struct zn_replica {
    char name[ZN_NAME_MAX + 1];
    /* The replica's index in the node (mesh/loop/module.h), or -1 if the node does not know the
     * replica. */
    int node_index;
    bool is_up;      /* connected */
    bool is_closing; /* the replica is not up, but its logs still answer */
    /* The slot must not be reused, because a read from the WAL, or the replica's shard reports,
     * still refer to it. */
    bool is_pinned;
    /* The replica may lead this shard, although neither the peers file nor the configuration here
     * lists it. */
    bool is_accepted_leader;
    bool is_listed;               /* in the peers file */
    enum zmqnet_role wanted;      /* the role in the peers file; NONE if it is not listed */
    struct zn_raft_member member; /* from the configuration; id 0 if it is not a member */
    /* The member id that the replica uses, as announced by the replica or by the configuration. 0
     * if it is unknown. */
    uint64_t member_id;
    uint64_t announced_us; /* when the replica first announced `member_id` */
    /* These identify the replica's current process and its previous process. Messages from the
     * previous process are dropped. */
    uint64_t incarnation, former_incarnation;
    struct zn_program announced; /* the program announced on this connection (upgrade.h) */
};

struct zn_roster {
    int self, n;
    struct zn_replica *replicas; /* indexed by slot; the driver owns the memory */
    int slots_max;               /* the capacity of `replicas`; <= ZN_REPLICAS_MAX */
    zmqnet_peers *file;          /* a reference to the peers file */
    /* A reference to the Raft configuration, or NULL if it is not known. */
    struct zn_raft_command *configuration;
    struct zn_program program; /* the program that the configuration names */
    /* This sole member was renamed, and the configuration still has its old name. */
    bool has_former_name;
    const char *log_name; /* "": the log has no name */
    /* A change of the peers file may replace all members (see zn_plan_next()). Constant. */
    bool may_replace_all_members;
};

void zn_roster_close(struct zn_roster *roster);

static inline const struct zn_replica *zn_roster_self(const struct zn_roster *roster)
{
    return &roster->replicas[roster->self];
}

/* Each returns a slot, or ZN_NO_SLOT. */
int zn_roster_find_name(const struct zn_roster *roster, const char *name);
int zn_roster_find_id(const struct zn_roster *roster, uint64_t member_id);
int zn_roster_find_node_index(const struct zn_roster *roster, int node_index);

/* Returns the replica's index in the peers file, or -1 if the file does not list the replica. */
int zn_roster_file_index(const struct zn_roster *roster, int slot);

/* Returns the replica's position in the configuration, or -1 if it is not there. The search is by
 * name, except that a sole member finds itself by its member id, because it may have been
 * renamed. */
int zn_roster_position(const struct zn_roster *roster, const struct zn_raft_configuration *conf,
                       int slot);

/* Returns the number of voters in the configuration. */
int zn_roster_voters_n(const struct zn_roster *roster);

/* Returns whether these slots are a majority of the voters that the peers file wants. */
bool zn_roster_is_wanted_majority(const struct zn_roster *roster, const struct zn_set *slots);

/* Returns whether this replica accepts members that its peers file does not list. A replica that
 * has left the log does not, because it learns of no further change, so its configuration may
 * contain keys that were revoked long ago. No other replica can need its vote either, because it
 * abandons its member id only when its removal is committed, or when it has lost data. */
bool zn_roster_needs_unlisted(const struct zn_roster *roster);

/* Writes the names of the voters that are down and that the peers file does not list. The names are
 * separated by commas, and names that do not fit are omitted. */
void zn_roster_list_absent(const struct zn_roster *roster, char names[ZN_NAME_LIST_MAX + 1]);

/* Returns an upper bound on the slots needed after setting `file` or `configuration`; either may be
 * NULL. */
int zn_roster_slots_needed(const struct zn_roster *roster, const zmqnet_peers *file,
                           const struct zn_raft_command *configuration);

/* Both take over the caller's reference, give each new name a slot, and update all roles. They set
 * is_new[] for the slots that have got a new name, and clear it for the others. */
void zn_roster_set_file(struct zn_roster *roster, zmqnet_peers *file, bool is_new[ZN_REPLICAS_MAX]);
void zn_roster_set_configuration(struct zn_roster *roster, struct zn_raft_command *configuration,
                                 bool is_new[ZN_REPLICAS_MAX]);

/* Sets roster->self to the slot of this replica. Call it after the first zn_roster_set_file(). If
 * the file lacks this replica, the replica gets a new slot. */
void zn_roster_set_self(struct zn_roster *roster, const char *name, bool is_new[ZN_REPLICAS_MAX]);

/* Finds or allocates a slot for a replica that need not be in the file or the configuration.
 * Returns ZN_NO_SLOT if the roster is full. */
int zn_roster_add_unlisted(struct zn_roster *roster, const char *name,
                           bool is_new[ZN_REPLICAS_MAX]);

/* Sets this replica's member id. If a faulty peer has already announced that id, the peer loses
 * it. */
void zn_roster_set_own_id(struct zn_roster *roster, uint64_t member_id);

/* Records the member id that the replica in `slot` has announced. Returns false if that id cannot
 * be correct. */
bool zn_roster_announce(struct zn_roster *roster, int slot, uint64_t member_id, uint64_t now_us);

/* Returns whether a peer that announces this member id runs on a copy of this replica's data
 * directory, and so could commit entries independently. That is the case if this replica is the
 * only voter, and has the same id. */
bool zn_roster_is_copied(const struct zn_roster *roster, uint64_t member_id);

/* Returns whether the replica in `slot` may send this type of message. A replica that the peers
 * file does not list may only vote and replicate, and only while it is in the configuration,
 * because its key may have been stolen. */
bool zn_roster_may_send(const struct zn_roster *roster, int slot,
                        enum zn_protocol_message_type type);

/* Records that a message has arrived from this incarnation of the replica. Returns false if a later
 * incarnation has already been heard, because Raft must not see the messages of two processes
 * interleaved. */
bool zn_roster_accept_incarnation(struct zn_roster *roster, int slot, uint64_t incarnation);

/* Hashes a name. Callers use 0 for "no name". A name hashes to 0 with a negligible probability of
 * 2^-64. */
uint64_t zn_name_hash(const char *name, uint64_t seed);

#endif
