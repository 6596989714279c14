/* SPDX-License-Identifier: MIT */
/*
 * Bootstrap: how a replica with a new data directory founds a log, or joins one. Raft leaves this
 * open (dissertation, 4.4); the rules are ours.
 *
 *                   found or join             the log id is durable
 *     DISCOVERING ----------------> PERSISTING ----------------------> DONE
 *          ^                            |
 *          +------ the disk fails ------+
 *
 * A log is known by a random log id. While DISCOVERING, a replica keeps sending Discover to all.
 *
 *   1. The first member by name founds a log, when every replica that is to keep it has reported a
 *      new data directory with the same backup, or all with none. The first configuration has
 *      their storage ids, which must differ. A majority would not do: the others might have a log.
 *      Replicas with the role "none" might have one too; they need not run, but get an election
 *      timeout to report it. Those that are to keep a state must run the same program.
 *   2. A replica joins at once if the first configuration has its storage id. That id outlasts
 *      restarts, so a bootstrap can be interrupted anywhere.
 *   3. Otherwise it joins when a majority of the voters has the same log, or when a replica still
 *      reports a leader after two election timeouts. By then CheckQuorum has deposed a leader
 *      whose followers have lost their disks.
 *   4. A replica that restores a backup stops if a peer has a log that began otherwise: one of the
 *      two is a mistake, and only the operator knows which. Every replica that joins a log learns
 *      how it began.
 *   5. A replica that has heard of a log, or has begun to restore a backup of one, records that.
 *      From then on no log is founded with it, except by a restore.
 *   6. A former member, which knows that its removal is committed and is to keep no log, does not
 *      block a restore. It also keeps running when the others have another log.
 *   7. The peers files of all that are to keep the log must give it the same names and roles. No
 *      other replica that runs may have a file by which it would keep a log without the founder.
 *   8. A replica takes part in one founding at a time, since its file may change right after its
 *      response. So founding is a two-phase commit. While rules 1 and 7 hold, the founder pledges
 *      itself to an attempt, the others pledge themselves to the same attempt, and then it founds
 *      the log. A pledge counts once it is durable. It binds until the founder says that it has
 *      aborted the attempt, which it does when a rule ceases to hold, or after a restart.
 *
 * When DONE, messages of another log are ignored, and a replica stops if most of those that are to
 * keep the log have another one.
 *
 *   9. A renamed sole member brings a log to replicas that have never agreed to it, as a founder
 *      does. So while the configuration has its former name, it campaigns only when all others that
 *      are to keep the log have responded that they have no log, or this one. Two such members
 *      cannot both pass, because each has its log before it asks. While it waits, a different log
 *      at its peers does not stop it, and rule 3 lets nobody join it, unless it is to be the only
 *      voter.
 */
#ifndef ZN_CLUSTER_BOOTSTRAP_H
#define ZN_CLUSTER_BOOTSTRAP_H

#include "base/rand.h"
#include "cluster/message.h"
#include "cluster/roster.h"
#include "raft/raft.h"

enum zn_bootstrap_state {
    ZN_BOOTSTRAP_DISCOVERING,
    ZN_BOOTSTRAP_PERSISTING,
    ZN_BOOTSTRAP_DONE,
};

/* What a replica has said of its data directory. */
struct zn_discovered {
    bool has_responded;
    uint64_t storage_id; /* 0: unknown, or no log may be founded with it */
    uint64_t log_id;     /* 0: it belongs to no log */
    uint64_t backup_id;
    enum zn_join join;
    enum zn_agreement agreement;
    uint64_t attempt; /* the attempt to which that data directory is pledged */
    struct zn_program program;
    bool has_wrong_log; /* its last message, of any type, had another log id */
};

/* What this replica's data directory says. */
struct zn_bootstrap_identity {
    uint64_t storage_id;
    uint64_t log_id;                  /* not 0 if and only if DONE */
    uint64_t backup_id;               /* of the backup with which the log begins; 0: with none */
    uint64_t backup_index;            /* the last entry of that backup */
    bool knows_of_log;                /* rule 5; the driver makes it durable */
    struct zn_pledge pledge;          /* rule 8; the driver makes it durable */
    struct zn_program backup_program; /* of that backup; version 0: there is none */
};

/* What the operator has asked for at this start. */
struct zn_bootstrap_options {
    bool restores;             /* the data directory has the backup */
    bool only_joins;           /* no log is founded with this replica, not even by a restore */
    struct zn_program program; /* as announced */
    uint64_t seed;             /* for attempts; must differ between starts */
};

/* Why a replica neither founds a log nor joins one, or is held by rule 9. */
enum zn_obstacle_kind {
    ZN_OBSTACLE_NONE,          /* or only a transient one */
    ZN_OBSTACLE_LOST_MAJORITY, /* some replicas have a log, but too few to go on with it */
    ZN_OBSTACLE_SEVERAL_LOGS,  /* the others have different ones, and none has a leader */
    ZN_OBSTACLE_ONLY_JOINS,    /* nobody has a log, and the options forbid one */
    ZN_OBSTACLE_KNOWS_OF_LOG,  /* nobody has a log, and rule 5 forbids one */
    ZN_OBSTACLE_PLEDGED,       /* to a founder that is down (`slot`), or not in the file */
    /* The rest is about the peer in `slot`. */
    ZN_OBSTACLE_PEER_HAS_LOG,       /* without a leader, from an earlier restore of this backup */
    ZN_OBSTACLE_PEER_OTHER_BACKUP,  /* also if only one side has a backup */
    ZN_OBSTACLE_PEER_OTHER_MEMBERS, /* rule 7 */
    ZN_OBSTACLE_PEER_OTHER_PROGRAM,
    ZN_OBSTACLE_PEER_REFUSES, /* no log may be founded with it */
    ZN_OBSTACLE_PEER_SILENT,  /* a restore waits for it */
    ZN_OBSTACLE_RENAME_OTHER_LOG,
    ZN_OBSTACLE_RENAME_SILENT,
};

struct zn_obstacle {
    enum zn_obstacle_kind kind;
    int slot;
};

struct zn_bootstrap {
    enum zn_bootstrap_state state;
    struct zn_bootstrap_identity own;
    struct zn_bootstrap_options options;
    bool is_founder;                 /* in the first configuration; valid from PERSISTING on */
    uint64_t members_hash;           /* of the names and roles in the peers file (rule 7) */
    struct zn_pledge durable_pledge; /* own.pledge, once the driver has recorded that */
    uint64_t attempt;                /* of this replica as the founder; 0: none is under way */
    bool is_vetoed;                  /* set by the driver to postpone founding */
    struct zn_rand rand;
    uint64_t next_discover_us;
    uint64_t first_discover_us; /* 0: none was sent */
    uint64_t news_us;           /* when a response last said anything new */
    struct zn_obstacle reported;
    struct zn_discovered *replicas; /* by slot; the driver's memory */
};

enum zn_bootstrap_action {
    ZN_BOOTSTRAP_WAIT,
    /* Both enter PERSISTING. The driver persists a new log id (FOUND), or the responder's
     * (JOIN). */
    ZN_BOOTSTRAP_FOUND,
    ZN_BOOTSTRAP_JOIN,
    /* Rule 4: the responder has a log that did not begin with our backup. */
    ZN_BOOTSTRAP_STOP_LOG_EXISTS,
};

void zn_bootstrap_init(struct zn_bootstrap *bootstrap, const struct zn_bootstrap_identity *own,
                       struct zn_bootstrap_options options);

/* After each change of the peers file, and once after zn_bootstrap_init(). */
void zn_bootstrap_follow_file(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                              uint64_t now_us);

/* This value of own.pledge is durable. */
void zn_bootstrap_recorded(struct zn_bootstrap *bootstrap, struct zn_pledge pledge);

/* Whether rule 9 keeps this replica from campaigning. */
bool zn_bootstrap_is_held(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster);

/* Whether to send Discover to all peers now. Discover continues in DONE while rule 9 holds this
 * replica back, and while the configuration lacks it (`is_unlisted`): the leader needs the member
 * id that Discover announces. */
bool zn_bootstrap_is_discover_due(struct zn_bootstrap *bootstrap, const struct zn_roster *roster,
                                  bool is_unlisted, uint64_t now_us);

/* Rules 1, 7 and 8 at the founder. It may change own.pledge. Returns FOUND or WAIT. */
enum zn_bootstrap_action zn_bootstrap_try_found(struct zn_bootstrap *bootstrap,
                                                const struct zn_roster *roster, uint64_t now_us);

/* Enters PERSISTING as a founder without checking the rules, for a shard whose founding was decided
 * by founding.h. */
void zn_bootstrap_found(struct zn_bootstrap *bootstrap);

/* Returns each obstacle once, when it has lasted for a while; else NONE. */
struct zn_obstacle zn_bootstrap_take_obstacle(struct zn_bootstrap *bootstrap,
                                              const struct zn_roster *roster, uint64_t now_us);

/* Answers a Discover, and may change own.pledge. is_removed: this replica knows that its removal is
 * committed. */
struct zn_discover_response zn_bootstrap_respond(struct zn_bootstrap *bootstrap,
                                                 const struct zn_roster *roster, int from,
                                                 const struct zn_raft_status *raft, bool is_removed,
                                                 const struct zn_discover *request);

/* log_id: from the header of the response. After JOIN, `own` has the backup of that log. */
enum zn_bootstrap_action
zn_bootstrap_receive(struct zn_bootstrap *bootstrap, const struct zn_roster *roster, int from,
                     uint64_t log_id, const struct zn_discover_response *response, uint64_t now_us);

/* After FOUND. NULL: out of memory. */
struct zn_raft_command *zn_bootstrap_first_configuration(const struct zn_bootstrap *bootstrap,
                                                         const struct zn_roster *roster);

/* Ends PERSISTING. log_id 0: the disk has failed. */
void zn_bootstrap_persisted(struct zn_bootstrap *bootstrap, uint64_t log_id);

/* Whether any replica has responded that it belongs to a log. */
bool zn_bootstrap_any_has_log(const struct zn_bootstrap *bootstrap, const struct zn_roster *roster);

enum zn_log_id_verdict {
    ZN_LOG_ID_OURS,        /* also if either side has no log yet */
    ZN_LOG_ID_WRONG,       /* drop the message */
    ZN_LOG_ID_NEWLY_WRONG, /* drop the message, and report the sender */
    ZN_LOG_ID_OUTVOTED,    /* stop: most replicas have another log, so ours is the wrong one */
};

/* For each message that arrives. It may set own.knows_of_log. */
enum zn_log_id_verdict zn_bootstrap_check_log_id(struct zn_bootstrap *bootstrap,
                                                 const struct zn_roster *roster, int from,
                                                 uint64_t log_id, bool is_removed);

/* Clears a slot that the roster has given to another replica. */
static inline void zn_bootstrap_forget(struct zn_bootstrap *bootstrap, int slot)
{
    bootstrap->replicas[slot] = (struct zn_discovered){0};
}

#endif
