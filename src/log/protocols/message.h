/* SPDX-License-Identifier: MIT */
/*
 * The messages between the drivers of two replicas. Any of them may be lost.
 *
 *     | hash of the log's name | type (1 byte) | the sender's group id | body |
 *
 * Every other number is a little-endian 64-bit word. docs/reference/wire.md, section 13, has the
 * fields of each type in their order.
 */
#ifndef ZN_LOG_PROTOCOLS_MESSAGE_H
#define ZN_LOG_PROTOCOLS_MESSAGE_H

#include "base/buffer.h"
#include "base/limits.h"
#include "base/ranges.h"
#include "disk/driver/room_ledger.h"
#include "disk/files/alarm.h"
#include "disk/files/bootstrap_record.h"
#include "log/protocols/creation.h"
#include "mesh/peers/bitmap.h"
#include "mesh/wire/caller.h"
#include "raft/health_report.h"
#include "raft/program.h"
#include "zmqnet.h"

#define ZN_PROTOCOL_HEADER_BYTES (8 + 1 + 8)

/* Types below 96 are retired, and must not be used again. Earlier versions used them for messages
 * with other fields, which this version would misread. */
enum zn_protocol_message_type {
    ZN_PROTOCOL_MSG_RAFT = 96, /* the body is one of raft/codec.h */
    ZN_PROTOCOL_MSG_DISCOVER,
    ZN_PROTOCOL_MSG_DISCOVER_RESPONSE,
    ZN_PROTOCOL_MSG_PROPOSE,
    ZN_PROTOCOL_MSG_REMOVED, /* no body: the receiver is not in the sender's peers file */
    ZN_PROTOCOL_MSG_PROGRESS,
    ZN_PROTOCOL_MSG_CHECKSUM,
    ZN_PROTOCOL_MSG_CHECKSUM_RESPONSE,
    ZN_PROTOCOL_MSG_QUORUM,
    ZN_PROTOCOL_MSG_QUORUM_RESPONSE,
    ZN_PROTOCOL_MSG_HEALTH_REPORT, /* the sender's health (health.h) */
    ZN_PROTOCOL_MSG_PROPOSE_REFUSED,
    ZN_PROTOCOL_MSG_SNAPSHOTTING, /* no body: the sender is taking a snapshot (snapshot_policy.h) */
    ZN_PROTOCOL_MSG_QUIESCE,
    ZN_PROTOCOL_MSG_ROOM, /* the free room on a follower's disk (log/group/room.h) */
    /* The headers of the next five types carry the name of a sharded log, and no group id. */
    ZN_PROTOCOL_MSG_SHARD_REPORT,
    ZN_PROTOCOL_MSG_HEARTBEAT,
    ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE,
    ZN_PROTOCOL_MSG_REMOVAL,
    ZN_PROTOCOL_MSG_REMOVAL_RESPONSE,
    /* Contains other messages (log/actor/bundles.h). It has neither a name nor a group id. */
    ZN_PROTOCOL_MSG_BUNDLE,
};
#define ZN_PROTOCOL_MSG_LAST ZN_PROTOCOL_MSG_BUNDLE

struct zn_protocol_header {
    uint64_t name_hash; /* 0: the log has no name */
    enum zn_protocol_message_type type;
    uint64_t group_id; /* as in struct zn_log_origin; 0: the sender belongs to no log yet */
};

/* What identity.h needs to know about a copy of a log. */
struct zn_standing {
    bool has_leader;     /* the log has a leader, and is not stray */
    bool is_stray;       /* the log has a sole voter, but the peers file lists other voters */
    bool sees_unrelated; /* a peer reports an unrelated log to this replica */
    /* This replica refuses calls because a peer reports an unrelated log (rules 2 and 3 of
     * identity.h). */
    bool sees_conflict;
    /* The copy does not campaign, and nobody may join it (rules 7 and 8 of identity.h). */
    bool is_held;
    bool is_removed; /* the replica has no role, and knows that its removal is committed */
};

/* The sender's whole state in the protocol of bootstrap.h. */
struct zn_bootstrap_report {
    struct zn_identity identity; /* as stored on the sender's disk */
    /* The backup that the sender's log started from, or is to restore. */
    uint64_t backup_id;
    struct zn_prepare_vote vote; /* as stored on the sender's disk */
    /* `log_exists`: the sender has evidence of a log, even if it does not know the log's id.
     * `has_run`: every shard of the sender's sharded log has had a leader. Both are from struct
     * zn_bootstrap_record. */
    bool log_exists, has_run;
    struct zn_standing standing;

    uint64_t storage_id;
    uint64_t peers_hash;
    bool consents;         /* a log may be bootstrapped with the sender */
    bool is_rival;         /* the sender might bootstrap a log without the receiver */
    bool restores_as_copy; /* the sender restores its backup as an independent copy */
    enum zn_stance stance; /* sent only if the sender consents */

    /* The coordinator asks the receiver to vote for `asked_attempt`, if the receiver's data
     * directory has `asked_storage_id`. The `asked_` fields are 0 if no vote is requested. */
    uint64_t asked_attempt, asked_storage_id;
    uint32_t asked_version; /* the program version for the initial configuration */
    /* The attempt that the receiver voted for, if the sender aborted it. */
    uint64_t aborted_attempt;

    struct zn_program program;
};

/* Discover asks whether there is a log. It also announces the sender's member id to the leader. */
struct zn_discover {
    uint64_t member_id; /* for a new data directory, this is its storage id */
    struct zn_bootstrap_report report;
};

/* How the sender of a Discover could join the responder's group (join.h). */
enum zn_join {
    ZN_JOIN_NONE,              /* there is no log, or it has no leader */
    ZN_JOIN_BY_LEADER,         /* a leader can add the sender */
    ZN_JOIN_AS_INITIAL_MEMBER, /* the initial configuration contains the sender's id */
};

struct zn_discover_response {
    uint64_t asker_id;     /* the member id from the Discover that is being answered */
    uint64_t backup_index; /* the last entry of the backup from which the group started; or 0 */
    enum zn_join join;
    struct zn_bootstrap_report report;
};

/* Propose: a follower forwards a command to the leader. The follower sees the entry when it is
 * committed. Whoever drops the command instead responds with ProposeRefused. */
struct zn_propose {
    uint64_t term; /* the sender's term */
    struct zmqnet_id id;
    uint64_t since;
    struct zn_range confirmed;
    /* The caller's remaining time, minus the time that a refusal needs to reach the caller. */
    uint64_t budget_us;
    struct zn_caller caller;
    enum zmqnet_authority authority;
    const void *body; /* the rest of the message */
    uint32_t body_bytes;
};

struct zn_propose_refused {
    struct zmqnet_id id;
    enum zn_propose_refusal {
        ZN_REFUSAL_NOT_NOW,  /* the responder does not lead, or has revoked the key */
        ZN_REFUSAL_FULL,     /* the leader has no room */
        ZN_REFUSAL_OLD_TERM, /* the Propose was sent in an earlier term */
        ZN_REFUSAL_NO_SPACE, /* the disks of a majority are full, so waiting will not help */
    } cause;
    uint64_t tries_n; /* the number of Propose messages that this refusal answers */
};

struct zn_match {
    uint64_t member_id;
    uint64_t match_index;
};

/* Progress: the leader tells the other replicas the last index on each member's disk. */
struct zn_progress {
    const struct zn_match *matches;
    size_t matches_n; /* up to ZN_RAFT_MEMBERS_MAX */
};

/* How a replica's replay compares with the checksums recorded in its own WAL. */
enum zn_replay_verdict {
    ZN_REPLAY_AGREES,
    ZN_REPLAY_CONTRADICTED,
    /* The replay contradicts the recorded checksums, but an alarm had already put those checksums
     * in doubt. */
    ZN_REPLAY_CORRECTING,
};

/* Checksum (divergence.h): any replica with a state asks a full member for its running sum. */
struct zn_checksum_sender {
    uint64_t chain_id;
    bool is_diverged;
    uint32_t version; /* the highest version that the sender's program supports */
    /* The sender excludes the entries up to this index from comparisons (struct zn_alarm). */
    uint64_t cleared_index;
    /* Other versions of the program may have applied the sender's entries up to this index. */
    uint64_t version_index;
    bool has_difference; /* the sender knows of a difference, even one without an alarm yet */
    enum zn_replay_verdict replay;
};

struct zn_checksum_request {
    struct zn_checksum_sender sender;
    uint64_t index;
    /* A mismatch of the sender, for which it wants a checksum report. All zero if there is none. */
    struct zn_mismatch question;
};

/* The checksum with which a member has applied the entries first_index..last_index. It is all zero
 * if the member does not know that checksum. */
struct zn_checksum_report {
    uint64_t first_index, last_index;
    uint64_t sum;
};

struct zn_checksum_response {
    struct zn_checksum_sender sender;
    uint64_t first_index; /* the oldest index for which the responder has a sum */
    uint64_t index;       /* the requested index, or the nearest index that has a sum */
    uint64_t sum;
    struct zn_checksum_report checksum_report;
};

/* Quorum (redundancy.h): can the log do without the sender's files? Only a leader responds. */
struct zn_quorum_request {
    uint64_t sent_us; /* when the request was sent, on the sender's clock */
};

struct zn_quorum_response {
    /* Copied from the request, so that the asking replica can tell the age of the response. */
    uint64_t sent_us;
    bool has_majority; /* the leader hears a majority that excludes the receiver */
    /* A majority of full members, without the receiver, stores every committed entry. */
    bool has_copies;
};

/* Quiesce (log/group/quiescence.h): the leader sends no more heartbeats for this shard alone. */
struct zn_quiesce {
    uint64_t term, last_index;
};

/* Heartbeat: the sender still leads these quiesced shards. */
struct zn_heartbeat {
    uint64_t unix_us;
    struct zn_bitmap shards;
};

struct zn_heartbeat_response {
    uint64_t unix_us;
    /* The shards of the Heartbeat that the follower has not quiesced under this leader. */
    struct zn_bitmap refused;
};

/* The sets of shards that a replica reports. ZN_SHARDS_MOVING and ZN_SHARDS_DEGRADED contain only
 * shards that the replica leads. */
enum zn_shard_set {
    ZN_SHARDS_STORED, /* the replica has the files of a log that has begun, in any role or state */
    ZN_SHARDS_HELD,   /* the replica is a voter */
    /* The replica is a voter, but knows neither a leader nor that its configuration is committed.
     * So the shard may be led by a member that this configuration has removed too early. */
    ZN_SHARDS_UNCONFIRMED,
    ZN_SHARDS_IMPAIRED,
    ZN_SHARDS_WORKING,        /* a voter that is ready and serving, as in log/protocols/health.h */
    ZN_SHARDS_AWAITING_SPACE, /* the peers file places the shard here, but the disk has no room */
    ZN_SHARDS_LED,
    ZN_SHARDS_MOVING,
    ZN_SHARDS_DEGRADED,
    ZN_SHARD_SETS,
};

/* ShardReport (log/host/shards/shard_map.h): the whole state of the sender. */
struct zn_shard_report {
    uint64_t shards_n;
    struct zn_bootstrap_report bootstrap;
    struct zn_bitmap sets[ZN_SHARD_SETS];
    /* The hash of the sender's table of shard generations (log/host/shards/generations.h). */
    uint64_t generations_hash;
    /* The highest generation that the sender knows of each shard, as one word for each shard. It is
     * empty if the receiver has reported the same `generations_hash`. */
    struct zn_reader generations;
    /* One word for each shard that the sender leads: the disk space that a copy needs. */
    struct zn_reader sizes;
    /* The replicas that the peers file has dropped, but that may still hold shards. Their contacts
     * (contact.h) fill the rest of the message, and each follows a word with its length. */
    struct zn_reader unlisted;
};

/* Removal: asks whether the sender's removal from this shard is committed. A leader that knows that
 * it is committed echoes the message as the response. All fields except `shard` are 0 while the
 * sender has no log. */
struct zn_removal {
    uint64_t shard;
    uint64_t group_id, term, last_index;
};

/* Any message but those of Raft. */
struct zn_protocol_message {
    enum zn_protocol_message_type type;
    union {
        struct zn_discover discover;
        struct zn_discover_response discover_response;
        struct zn_propose propose;
        struct zn_propose_refused propose_refused;
        struct zn_progress progress;
        struct zn_health_report health_report;
        struct zn_checksum_request checksum;
        struct zn_checksum_response checksum_response;
        struct zn_quorum_request quorum;
        struct zn_quorum_response quorum_response;
        struct zn_quiesce quiesce;
        struct zn_room_report room;
        struct zn_heartbeat heartbeat;
        struct zn_heartbeat_response heartbeat_response;
        struct zn_shard_report shard_report;
        struct zn_removal removal;
    };
};

/* Writes the header, and returns where the body begins. */
uint8_t *zn_protocol_header_encode(uint8_t *at, const struct zn_protocol_header *header);
/* Advances the reader to the body. Returns false if the message is too short. */
bool zn_protocol_header_decode(struct zn_reader *in, struct zn_protocol_header *header);

/* The body of a Bundle is a list of parts. A part is a little-endian length, and then a whole
 * message with its header. */
#define ZN_BUNDLE_LENGTH_BYTES 2

/* Writes the length of a part, and returns where the part's message goes. */
uint8_t *zn_protocol_bundle_put_length(uint8_t *at, size_t bytes);
/* Takes the next message from the body. Returns false, and leaves `in` as it is, if no whole part
 * is left. */
bool zn_protocol_bundle_take(struct zn_reader *in, struct zn_reader *message);

/* These measure, encode and decode the body of a message. A decoded message points into the input
 * and into `matches`. Decoding returns false if the type is unknown or the body is malformed. Bytes
 * after the last field are ignored. */
size_t zn_protocol_message_bytes(const struct zn_protocol_message *m);
void zn_protocol_message_encode(uint8_t *at, const struct zn_protocol_message *m);
bool zn_protocol_message_decode(struct zn_reader in, enum zn_protocol_message_type type,
                                struct zn_protocol_message *m,
                                struct zn_match matches[ZN_RAFT_MEMBERS_MAX]);

#endif
