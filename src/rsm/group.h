/* SPDX-License-Identifier: MIT */
/*
 * The ordered logs of a replica: drivers of core, together a module of the node.
 *
 * Each file calls only files further down; `make tidy` holds the order.
 *
 *   open.c       opens and closes a log
 *   logs.c       what the node's loop calls: it has a turn for each log
 *   turn.c       the turn of a log: messages, events, core's actions, time
 *   follow.c     the members of the log follow the peers file
 *   plan.c       the next change of a member
 *   form.c       which log this is, and how it is formed
 *   recover.c    from the data directory to core; quarantine
 *   repair.c     scrubbing, and the repair of bad files
 *   members.c    the replicas of the log, as the peers file and the list of members name them
 *   clients.c    appends, questions and backups of clients of the mesh
 *   submit.c     the side of such a client
 *   waits.c      threads of the user that wait for a state of the log
 *   callbacks.c  the user's callbacks, in the loop or in a thread of their own
 *   save.c       saves the replicated state beside the callbacks
 *   compare.c    finds the first entry after which the states of replicas differ
 *   entries.c    shows entries, with the replies of this replica
 *   appends.c    appends of callers
 *   pass.c       passes them and clients on, at a replica that keeps no log
 *   reads.c      reads of callers
 *   calls.c      what both have in common
 *   old.c        old entries, from the disk to late replicas
 *   snapshots.c  snapshots to and from other replicas
 *   bad_files.c  which files have turned out corrupt or unreadable
 *   write.c      the saves of core, to the disk
 *   status.c     the status of the log; trouble
 *   send.c       messages to other replicas
 *   peers.c      finds a replica; what the list of members says of it
 *   ring.c       writes by the kernel
 *   worker.c     a thread for work that may block
 *
 * Everything belongs to the loop, unless a comment says otherwise, and needs no lock. What may block, runs as a job of
 * a worker: the loop gives a job away, and gets it back when it is done.
 */
#ifndef ZN_ORDERED_REPLICA_H
#define ZN_ORDERED_REPLICA_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/index.h"
#include "base/limits.h"
#include "base/quota.h"
#include "node/module.h"
#include "rsm/wal_ring.h"
#include "rsm/worker.h"
#include "os/latch.h"
#include "os/process.h"
#include "rsm/sessions.h"
#include "storage/scrub.h"
#include "storage/snapshots.h"
#include "zmqnet_raft.h"

/* A message between replicas begins with a hash of the log's name, its type, and the number of the sender's log, 0: not
 * known. */
#define ZN_ORDERED_HEAD_BYTES (8 + 1 + 8)
enum zn_ordered_message {
    /* Lower types are those of zmqnet 0.1.0, whose snapshots have another format. */
    ZN_ORDERED_CORE = 16, /* zn_raft_message_encode() */
    ZN_ORDERED_ASK,     /* the number of the sender, also for the leader: is there a log already? */
    ZN_ORDERED_TELL,    /* the number from ASK, the sender's, the hash of its copy, enum zn_joins */
    ZN_ORDERED_APPEND,  /* id, since, body: for the leader */
    ZN_ORDERED_OTHER,   /* the receiver has another log */
    ZN_ORDERED_REMOVED, /* the receiver is not in the sender's peers file */
    ZN_ORDERED_REPORT, /* of the leader, for each member: its number, and the last entry on its disk */
    /* Of the leader: an entry whose sum it wants; the last entry that all were asked about, and the right sum after it, or 0;
     * the first entry after which states differ, or 0 */
    ZN_ORDERED_COMPARE,
    ZN_ORDERED_COMPARED,   /* the entry, and the sum after it at the sender; 0: not known */
    ZN_ORDERED_ASK_QUORUM, /* a ticket: can the leader do without the sender's files? */
    /* The ticket; whether the leader hears a majority without the receiver; and whether such a
     * majority, of full members, has all that is committed. */
    ZN_ORDERED_TELL_QUORUM,
};

/* Bytes of a name, an address and two keys, with what is around them. */
#define ZN_ORDERED_CONTACT_MAX 512
#define ZN_RAFT_TROUBLES_MAX 4 /* reports that wait for `trouble`; one more replaces the newest */

/* Not yet; a leader can take the new folder in; or the first list of members has it. */
enum zn_joins { ZN_JOINS_NOT, ZN_JOINS_BY_LEADER, ZN_JOINS_AS_FOUNDER };

struct zn_ordered_peer {
    char name[ZN_NAME_MAX + 1];
    int number;      /* in the node */
    uint64_t member; /* its number in core, as the replica or the list has said last; 0: not known */
    uint64_t said_us;             /* when the replica began to say that */
    struct zn_raft_member listed; /* in zmqnet_raft.list; number 0: it is no member */
    bool is_new;                  /* connected since the last turn */
    bool is_up;                   /* connected */
    enum zmqnet_role wanted;      /* by the peers file; NONE: it is not there, or keeps no log */
    uint64_t learns_us;           /* since when it learns from this leader; 0: it does not */
    bool is_other;                /* has another log */
    bool is_outdated;             /* runs zmqnet 0.1.0, and the user has heard of it */
    uint64_t remind_us;           /* when it is told again that it is removed; 0: never */
    uint64_t reported;            /* the last entry on its disk, as the leader has said */
    uint64_t run, former;         /* incarnations: the last one heard, and the one before */
    uint64_t folder;              /* new, as the peer told us; 0: not known */
    uint64_t log_id;              /* of the log that the peer remembers; 0: of none */
    uint64_t copy;                /* with which its new log begins, as in struct zn_origin */
    uint64_t joins;               /* how a new folder of ours may join, as it has said */
    bool heard;                   /* has told us these */
    struct zn_old *old;           /* entries that it lacks; NULL: none were read */
    uint64_t line;                /* the connection on which messages wait; 0: none do */
    bool has_summed;              /* has answered the last question of compare.c */
    uint64_t sum;                 /* with this sum; 0: it is not known */
};

/* ---- calls of the user ---- */

struct zn_append {
    struct zn_task task; /* first: for the loop */
    struct zmqnet_raft *raft;
    struct zn_append *next; /* of those that have failed */
    struct zn_raft_command *command;
    uint64_t deadline_us;
    /* The append fails unless a leader had the command by then. 0: its client asks others when this replica is of no use. */
    uint64_t leader_by_us;
    uint64_t offer_us;             /* when the leader gets the command, perhaps again */
    bool offered;                  /* a leader may have the command */
    int status;                    /* of a failure */
    struct zmqnet_applied *passed; /* from a member: this replica keeps no log */
    uint64_t token;                /* of a client's message */
    uint32_t share, held;          /* of a client: bytes in zn_appends.clients */
    void (*done)(const struct zmqnet_applied *applied, void *arg);
    void *arg;
};

/* Those that are open, in no order. The callbacks end the others. */
struct zn_appends {
    struct zn_append **at; /* ZN_RAFT_APPENDS_MAX */
    uint32_t n;
    struct zn_append *passed; /* those that members have answered */
    struct zn_index by_id;
    struct zn_quotas clients; /* bytes of open appends and questions, by owner */
    uint64_t origin, seq;     /* of the ids of our own appends */
    uint64_t next_us;         /* when one has to be offered again, or has waited too long */
    int leader;               /* who got the offers */
    bool useful;              /* zn_ordered_is_useful() of the last turn */
};

struct zn_read {
    struct zn_task task; /* first: for the loop */
    struct zmqnet_raft *raft;
    struct zn_read *next;
    uint64_t ticket; /* of core; 0: from before the log was formed, and any later one will do */
    uint64_t index;  /* run when this entry is applied; UINT64_MAX: not known yet */
    uint64_t deadline_us;
    int status;           /* for `look` */
    uint32_t share, held; /* of a client: bytes in zn_appends.clients */
    void (*look)(int status, void *arg);
    void *arg;
};

/* Whether the state of this replica is as new as that of the others. As for a new member (Raft dissertation, 4.2.1), a round
 * is everything that was committed when it began. A replica that has all of it two election time-outs later has caught up. */
struct zn_catch_up {
    uint64_t index, begun_us; /* the last entry of the round */
    uint64_t led_us;          /* when a leader was known */
    bool done, was_done;      /* by the last round; by any since the start */
};

/* ---- the user's callbacks ---- */

struct zn_committed {
    uint64_t term;
    struct zn_raft_command *command; /* NULL: the entry changes nothing */
    struct zn_append *append;        /* whose caller waits here; NULL: none */
    uint64_t sum;                    /* of struct zn_comparison, after the entry */
};

/* What the callbacks do next, and its result. While `running`, this belongs to the thread of the callbacks, as do
 * `callers` and the replicated state. But entries that wait belong to the loop. */
struct zn_callbacks {
    struct zn_job job;
    bool running;
    struct zn_raft_command *members; /* the list as of the last applied entry, for snapshots */
    struct zmqnet_diag diag;         /* for `trouble`; without a text: none */
    bool stopped;
    struct zn_append *failed;
    struct zn_read *reads;
    struct zn_committed entries[ZN_RAFT_MESSAGE_ENTRIES_MAX]; /* of the last ACT_APPLY */
    uint64_t first;                                           /* the index of entries[0] */
    uint32_t given; /* entries from core that are not applied yet */
    uint32_t n;     /* how many of them this run applies: all, or 0 */
    enum { ZN_STATE_KEEP, ZN_STATE_SAVE, ZN_STATE_LOAD } state;
    struct zn_raft_snapshot snapshot; /* to load */
    int rc;
    struct zn_raft_callers *callers;
    uint64_t sum;         /* of all entries that were applied since the start, for compare.c */
    uint64_t noted_index; /* an entry after which states began to differ, for entries.c */
    struct zn_bytes noted;
    uint64_t applied_term;
    uint64_t
        on_disk; /* the state had the entries up to this one before the callbacks began, or when it was loaded */
};

/* ---- the disk ---- */

/* The replicated state on its way to the disk. */
struct zn_save {
    enum {
        ZN_SAVE_NOT,
        ZN_SAVE_CREATES, /* the file */
        ZN_SAVE_DUE,     /* once the callbacks have applied the entry snapshot.index */
        ZN_SAVE_WRITES,
        ZN_SAVE_PUBLISHES,
    } state;
    struct zn_raft_snapshot snapshot;
    struct zn_snapshot_writer writer; /* of the new file, until it is written */
    enum zn_snapshot_purpose purpose;
    struct zn_job job;
    struct zn_process *child; /* NULL: no child writes */
    bool is_late;             /* the user has heard of it */
    bool held;    /* `save_begin` holds the state for the thread, or `sync` has made it durable */
    bool whole;   /* saves a state that is on disk, not only its number */
    bool has_all; /* a copy with all entries of the log: snapshot-0 */
    struct zn_bytes unapplied; /* these entries */
    struct zn_worker thread;
    struct zn_raft_command *members;
    char *callers; /* for the thread: a copy of the answers to callers */
    size_t callers_bytes;
    int error; /* of the writer: 0, or an errno */
};

/* The beginning of the log at this replica. */
struct zn_forming {
    struct zn_job job;
    bool goes_on;    /* `owner` is on its way to the disk, with the log */
    bool has_failed; /* which was reported */
};

/* While `is_busy`, or while the log is formed, the worker for files writes the second half. */
struct zn_recovery {
    struct zn_job job;
    bool is_busy;
    uint64_t next_us;
    bool has_helpers;           /* other members can send what a quarantine takes away */
    struct zn_fault unreadable; /* why there is no core yet; code 0: there is no such file */
    unsigned failures_n;        /* of that file, in a row */
    bool is_dispensable;        /* a leader has just had a majority without this replica */

    struct zn_raft *core;             /* until zn_recover_adopt() */
    struct zn_raft_snapshot snapshot; /* with which that core begins */
    struct zn_fault quarantined;      /* why files were, until it is reported; code 0: none were */
    bool has_quarantine;
    size_t released_n;
};

/* Files that wait for their repair. */
struct zn_bad_files {
    bool manifest;
    uint64_t snapshot;      /* the index of the latest one; 0: it is sound */
    uint64_t last_snapshot; /* that was bad, for compaction */
    uint64_t segment;       /* the last bad one; 0: none */
    struct zn_read_failures {
        int error;       /* 0: there were none */
        uint64_t number; /* of the file */
        unsigned n;      /* a second or more apart */
        uint64_t last_us;
    } failures[ZN_DATAFILE_SEGMENT + 1]; /* by the kind of file */
};

struct zn_repair {
    struct zn_job job; /* a step of the scrubber, or a checkpoint */
    bool is_busy;
    struct zn_scrub scrub;
    struct zn_checkpoint checkpoint;
    bool checkpoint_fails;                    /* the user has heard of it */
    uint64_t scrub_us, checkpoint_us, wal_us; /* when each goes on */
};

/* The check of a snapshot from the leader. */
struct zn_install {
    struct zn_job job;
    struct zn_raft_snapshot snapshot;
};

/* A part of a snapshot, on its way from or to the disk. */
struct zn_part {
    struct zn_job job;
    uint64_t whom; /* gets it: the place of a peer, or a client's token */
    struct zn_raft_message message;
    size_t got; /* verified bytes; fewer at the end of the file, and none after a fault */
    uint8_t bytes[];
};

/* Another file for the log. */
struct zn_making_room {
    bool goes_on;
    struct zn_job job;
    struct zn_preallocation plan;
};

struct zn_writer {
    struct zn_record record; /* of the last save, until it is durable; no bytes: there is none */
    enum { ZN_WRITE_IDLE, ZN_WRITE_RUNS, ZN_WRITE_ENDED } state;
    struct zn_wal_write write;
    int error;               /* ENDED: 0, or an errno */
    int failed;              /* the errno of the last failure, until the disk works again; 0 */
    uint64_t begun_us;       /* `record` waits for the disk since then */
    bool is_late;            /* the user has heard of that */
    struct zn_worker worker; /* where io_uring or direct writes are refused */
    struct zn_job job;
    struct zn_making_room making_room;
    uint64_t write_us, room_us; /* when to try again after a failure; 0: there was none */
};

/* ---- the states of all replicas ---- */

struct zn_comparison {
    /* After each of the entries `first` to `last`, at index % KEPT. `before` has to be added; 0: it is not known. */
    uint64_t sums[ZN_RAFT_CHECKSUMS_KEPT];
    uint64_t first, last, before;
    /* The result of the last round: the right sum after `judged`; 0: there is no majority, and nobody knows. */
    uint64_t judged, right;
    enum zn_difference {
        ZN_DIFFERS_NOT,
        ZN_DIFFERS_ALONE, /* this state is not that of most replicas */
        ZN_DIFFERS,       /* nor is another one */
    } differs;
    uint64_t different; /* the first entry after which states differ; 0: none is known */
    uint64_t equal;     /* while the leader searches, that entry is behind this one */
    uint64_t noted;     /* by entries.c */
    uint64_t asked, asked_us, next; /* at the leader: in this round, and in the next one; 0: none */
};

/* ---- the logs of a node ---- */

/* What they share, beside the loop and the connections. A closed log stays here until the last one is closed, and with it
 * the node: the loop, workers and the kernel may still use its memory. */
struct zn_logs {
    struct zn_module module;
    struct zmqnet_raft *at[ZN_RAFT_LOGS_MAX];
    int n;
    atomic_int open_n;
    struct zn_ring ring;
    int writes_next; /* the log that writes first, the next time */
    char *kept;      /* what zn_node_pin_peers() got last; NULL: nothing */
};

/* ---- a log ---- */

struct zmqnet_raft {
    uint64_t next_us; /* when the next turn is due; 0: something has come since the last one */
    atomic_bool jobs_ended; /* of workers, which the next turn looks for */

    /* Constant after open. */
    struct zmqnet_raft_options options;
    char *texts;        /* of the options; `members` is ",alpha,bravo," */
    uint64_t name_hash; /* 0: the log has no name */
    zmqnet_node *node;
    struct zn_logs *logs;
    int self, n;
    struct zn_ordered_peer peers[ZN_REPLICAS_MAX];

    /* Any thread. */
    atomic_uint calls_n; /* open appends and reads */
    atomic_bool closed;  /* takes no more of them */
    atomic_ullong applied, disk_bytes;
    struct {
        pthread_mutex_t lock;
        struct zmqnet_raft_status status;
        uint32_t syncs_us[ZN_RAFT_SYNCS_KEPT]; /* a ring of the last ones */
        uint64_t syncs_n;                      /* ever */
    } view;

    /* Storage. */
    struct zn_datadir dir; /* belongs to the worker for files */
    struct zn_wal wal;     /* as well, until there is a core */
    struct zn_recovery recovery;
    struct zn_bad_files bad;
    struct zn_repair repair;
    unsigned compactions_n; /* jobs on their way */
    bool was_disk_full;

    /* Which log. */
    uint64_t storage_id;
    struct zn_origin origin;
    uint64_t log_id;   /* 0: not known */
    uint64_t ask_us;   /* when to ask again */
    uint64_t asked_us; /* when the first question left; 0: none has */
    uint64_t lost_us;  /* when to report a lost majority, unless the answers change */
    struct zn_forming forming;
    bool founds; /* this replica is one of the first members */

    struct zn_raft *core;         /* NULL: not formed yet */
    uint64_t number;              /* of this replica, as the user knows; 0: not formed yet */
    struct zn_raft_command *list; /* of the members, whose numbers `peers` have */
    zmqnet_peers *file;
    char contact[ZN_ORDERED_CONTACT_MAX]; /* of this replica */
    uint64_t change_us;                   /* when a leader looks at the members again */
    uint64_t prefer_us;                   /* when it may hand over to a preferred leader */
    uint64_t now_us;                      /* of this turn */
    bool stopped; /* the log has ended at this replica, and core is no longer driven */
    struct zmqnet_diag troubles[ZN_RAFT_TROUBLES_MAX]; /* that the user has to hear of, in order */
    size_t troubles_n;

    struct zn_writer writer;
    struct zn_worker files; /* for everything else in the folder */

    struct zn_appends appends;
    struct zn_read *reads;
    struct zn_catch_up catch_up;
    struct zn_callbacks callbacks;
    struct zn_job last_callbacks;
    struct zn_worker callbacks_thread;
    struct zn_comparison comparison;

    /* Snapshots. */
    struct zn_save save;
    struct zn_install install;
    bool load_due;
    struct zn_raft_snapshot to_load;
    uint64_t save_retry_us,
        install_retry_us;          /* when core hears of a failure; UINT64_MAX: of none */
    uint64_t latest;               /* the last snapshot on disk */
    struct zn_raft_snapshot whole; /* the last one that can be sent, if the state is on disk */
    uint64_t copied, copied_us;    /* the one that a client copies; when it last asked for a part */
    struct zn_raft_snapshot
        unapplied_backup; /* snapshot-0: the last entry of the log, and the term, by then */

    /* For the status. */
    int reporter;       /* the leader that has sent the last report; -1: none */
    uint64_t report_us; /* when the leader sends the next one */

    struct zn_wait *waits; /* threads of the user */
};

static inline uint64_t zn_earlier(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* Before the log is formed, and after its end, there is no leader. A witness appends and asks
 * nothing, and needs none. */
static inline struct zn_raft_status zn_ordered_state(const struct zmqnet_raft *r)
{
    struct zn_raft_status status = {0};
    if (r->core)
        zn_raft_status(r->core, &status);
    if (r->stopped || status.role == ZMQNET_ROLE_WITNESS)
        status.leader_id = 0;
    return status;
}

/* logs.c */
/* Before the node runs: the log gets its turns from now on. Returns 0, ZMQNET_ESTATE (the node runs, or has a log of this
 * name), ZMQNET_EFULL, ZMQNET_ENOMEM. */
int zn_logs_add(struct zmqnet_raft *r);

/* turn.c */
void zn_ordered_receive(struct zmqnet_raft *r, int peer, uint64_t incarnation, struct zn_reader in);
void zn_ordered_see(struct zmqnet_raft *r, const struct zmqnet_event *event);
void zn_ordered_turn(struct zmqnet_raft *r);
void zn_ordered_end(struct zmqnet_raft *r);

/* form.c */
void zn_ordered_ask(struct zmqnet_raft *r, int to); /* -1: all others */
/* With a new folder: asks all others for their log. Forms one if there are no others. */
void zn_ordered_look_for_log(struct zmqnet_raft *r);
void zn_ordered_tell(struct zmqnet_raft *r, int to, uint64_t asked);
void zn_ordered_told(struct zmqnet_raft *r, int from, uint64_t log_id, struct zn_reader in);
/* Whether the sender has the same log. */
bool zn_ordered_is_ours(struct zmqnet_raft *r, int from, enum zn_ordered_message type,
                        uint64_t log_id);

/* recover.c */
/* Opens the data directory. r->core stays NULL if that has no log yet, or an unreadable file. */
int zn_recover_open(struct zmqnet_raft *r, struct zmqnet_diag *diag);
/* After the end of the loop and of the workers. */
void zn_recover_close(struct zmqnet_raft *r);
/* In the worker for files: one try to make r->recovery.core. Then, in the loop, takes it. */
int zn_recover_core(struct zmqnet_raft *r, struct zn_fault *fault);
void zn_recover_adopt(struct zmqnet_raft *r);
void zn_recover_tick(struct zmqnet_raft *r);
/* ASK_QUORUM and TELL_QUORUM. */
void zn_recover_asked(struct zmqnet_raft *r, int from, struct zn_reader in);
void zn_recover_told(struct zmqnet_raft *r, struct zn_reader in);

/* For a file that cannot be read. Until then the replica does not even know its member id. */
static inline bool zn_recover_waits(const struct zmqnet_raft *r)
{
    return r->recovery.unreadable.code != 0;
}

/* repair.c */
void zn_repair_tick(struct zmqnet_raft *r);

/* members.c */
/* The peers file has changed, or which replicas the node is connected to. */
void zn_ordered_take_file(struct zmqnet_raft *r);
/* Has a member that the peers file no longer lists read its own file again. */
void zn_ordered_tell_if_removed(struct zmqnet_raft *r, int to);
/* A list of the replicas whose folders are new; NULL: out of memory. */
struct zn_raft_command *zn_ordered_first_list(const struct zmqnet_raft *r);
/* The replica says that this is its number. Returns false if that is the number of another one. */
bool zn_ordered_hear_number(struct zmqnet_raft *r, int from, uint64_t member);
/* The list may have changed. */
void zn_ordered_follow_list(struct zmqnet_raft *r);

/* follow.c */
/* At the leader, changes a member if one has to change. */
void zn_ordered_change(struct zmqnet_raft *r);
void zn_ordered_status(struct zmqnet_raft *r, struct zmqnet_raft_status *log,
                       struct zmqnet_peer_status *peers, size_t peers_n);

/* clients.c */
int zn_ordered_open_clients(struct zmqnet_raft *r);

/* pass.c */
/* Whether this replica has no state, and passes on what it is asked. */
bool zn_ordered_passes(const struct zmqnet_raft *r);
/* The answer of a member, or no delivery, and the code ZMQNET_RAFT_NO_LEADER or UNKNOWN. `of` has no body any more. */
typedef void (*zn_passed)(struct zmqnet_raft *r, const struct zmqnet_message *of, int code,
                          const struct zmqnet_delivery *answer);
/* Has a member answer a message with `head` in front. False: none is up, and `done` does not run. */
bool zn_pass_on(struct zmqnet_raft *r, const struct zmqnet_message *m, const char *head,
                zn_passed done);
/* Finds the message of a client in one that was passed on. False: it was not. */
bool zn_pass_read(const struct zmqnet_message *m, struct zmqnet_message *of_client);

/* waits.c */
/* After the last turn, nobody waits any longer. */
void zn_waits_turn(struct zmqnet_raft *r, bool is_last);
/* Ends the log, and waits for all open calls. Does nothing if the loop does not run. */
void zn_wait_for_end(struct zmqnet_raft *r);

/* callbacks.c */
int zn_callbacks_open(struct zmqnet_raft *r);
/* Begins callbacks that are due. Returns whether some have run, so that core may have new actions. */
bool zn_callbacks_turn(struct zmqnet_raft *r);
/* The last turn of the loop: ends all calls of the user, perhaps later in the thread. */
void zn_callbacks_end(struct zmqnet_raft *r);
/* After the end of the loop. Waits for the callbacks. */
void zn_callbacks_close(struct zmqnet_raft *r);

/* compare.c */
/* The state is that after this entry. */
void zn_compare_begin(struct zmqnet_raft *r, uint64_t index);
/* The next entry was applied. */
void zn_compare_applied(struct zn_comparison *c, uint64_t index, uint64_t sum);
void zn_compare_tick(struct zmqnet_raft *r);
void zn_compare_asked(struct zmqnet_raft *r, int from, struct zn_reader in);
void zn_compare_answered(struct zmqnet_raft *r, int from, struct zn_reader in);

/* entries.c */
/* Answers a client with the first entry from `index` on. Returns what a handler does. token 0: notes it for later clients. */
int zn_entry_show(struct zmqnet_raft *r, uint64_t token, uint64_t index);

/* appends.c */
int zn_appends_open(struct zn_appends *a);
void zn_appends_close(struct zn_appends *a);
/* An append of a client, from the loop. If the result is 0, it is freed after `done`, with its command. */
int zn_append_begin(struct zn_append *a);
/* Offers commands to the leader that are due. */
void zn_appends_tick(struct zmqnet_raft *r);
/* Takes the appends whose time is over, or all after the end of the log. Returns the list. */
struct zn_append *zn_appends_take_failed(struct zmqnet_raft *r);
/* Takes the append whose caller waits here for this command; NULL: there is none. */
struct zn_append *zn_append_take(struct zmqnet_raft *r, struct zmqnet_id id);

/* reads.c */
/* As zmqnet_raft_read_async(). Only the loop may charge `held` bytes to a share. */
int zn_read_begin(struct zmqnet_raft *r, uint32_t timeout_ms, void (*look)(int status, void *arg),
                  void *arg, uint32_t share, uint32_t held);
/* The reads up to this ticket have to see this entry. */
void zn_reads_confirm(struct zmqnet_raft *r, uint64_t ticket, uint64_t index);
uint64_t zn_reads_next_us(const struct zmqnet_raft *r);
/* Takes the reads that can run, or whose time is over. NULL: there are none. */
struct zn_read *zn_reads_take(struct zmqnet_raft *r);

/* calls.c: the user's calls, from any thread */
/* Takes part in the limit of open calls. Returns 0, ZMQNET_ECLOSED, ZMQNET_EFULL. */
int zn_ordered_call_begin(struct zmqnet_raft *r);
void zn_ordered_call_end(struct zmqnet_raft *r);
/* Returns 0, ZMQNET_EDEADLK (this thread runs a callback), ZMQNET_ESTATE (no other thread drives the node). */
int zn_ordered_may_block(const struct zmqnet_raft *r);
/* This thread runs callbacks of the log from now on; NULL: no longer. */
void zn_ordered_call_back(const struct zmqnet_raft *r);
/* Does the loop run a callback of the log in this thread? Then the caller may use what belongs to the loop. */
bool zn_ordered_is_inside(const struct zmqnet_raft *r);
/* Reads the answer of a replica to an append or a question. */
void zn_applied_read(struct zmqnet_applied *a, const struct zmqnet_delivery *d, bool appends);
/* To free with free(). NULL: out of memory. */
struct zmqnet_applied *zn_applied_copy(const struct zmqnet_applied *applied);
/* Completions of an append: for a struct zn_waiter, and for a place of zmqnet_take(). */
void zn_applied_wake(const struct zmqnet_applied *applied, void *waiter);
void zn_applied_queue(const struct zmqnet_applied *applied, void *place);
/* Waits for the first one. Returns the status or ZMQNET_ENOMEM; applied may be NULL. */
int zn_applied_wait(struct zn_waiter *w, struct zmqnet_applied **applied);

/* save.c */
/* The state has to be saved once this entry is applied. A running save will do: core asks again if that is too old. */
void zn_save_prepare(struct zmqnet_raft *r, uint64_t index);
bool zn_save_is_due(const struct zmqnet_raft *r);
/* Whether this snapshot has the state; 0: that after all entries of the log, acknowledged or not. If not, the state is
 * saved now: ask again. */
bool zn_save_ensure_state(struct zmqnet_raft *r, uint64_t index);
/* As a callback: the state is that after this entry. */
void zn_save_begin(struct zmqnet_raft *r, uint64_t index, uint64_t term);
void zn_save_begun(struct zmqnet_raft *r);
void zn_save_turn(struct zmqnet_raft *r);
/* After zn_callbacks_close(), before the worker for files ends. */
void zn_save_close(struct zmqnet_raft *r);

/* old.c */
/* For ACT_SEND_OLD. */
void zn_old_send(struct zmqnet_raft *r, const struct zn_raft_action *a);
/* Frees the entries that were read. */
void zn_old_forget(struct zmqnet_raft *r);

/* snapshots.c */
void zn_snapshots_install(struct zmqnet_raft *r, const struct zn_raft_snapshot *s);
void zn_snapshots_send_part(struct zmqnet_raft *r, const struct zn_raft_message *m);
/* Reads the part that m names: index, offset, bytes. `done` gets a struct zn_part, and frees it. False: out of memory. */
bool zn_snapshots_read(struct zmqnet_raft *r, uint64_t whom, const struct zn_raft_message *m,
                       void (*done)(struct zn_job *job));
void zn_snapshots_take_part(struct zmqnet_raft *r, const struct zn_raft_message *m,
                            const void *part);
/* There is a new snapshot on disk: removes what nobody needs any more. */
void zn_snapshots_prune(struct zmqnet_raft *r, const struct zn_raft_snapshot *latest);

/* bad_files.c */
/* A read of a file that has to exist has failed. Returns whether the file is given up. */
bool zn_bad_file_note(struct zmqnet_raft *r, const struct zn_fault *fault);
/* A snapshot is durable, and core knows it; the segments before this one are deleted. */
void zn_bad_file_new_snapshot(struct zmqnet_raft *r);
void zn_bad_file_compacted(struct zmqnet_raft *r, uint64_t oldest_segment);

/* write.c */
/* The kernel has ended the write. result: as of pwrite(), with a negative errno. */
void zn_write_ended(struct zmqnet_raft *r, int result);
/* Tells core what is durable. */
void zn_write_turn(struct zmqnet_raft *r);
/* Begins to write the save that waits. */
void zn_write_begin(struct zmqnet_raft *r);
void zn_write_close(struct zmqnet_raft *r);

/* send.c */
/* The message may be lost, as all others. */
void zn_ordered_send(struct zmqnet_raft *r, int to, enum zn_ordered_message type,
                     const uint64_t *numbers, size_t n);
void zn_ordered_send_core(struct zmqnet_raft *r, const struct zn_raft_message *m, const void *part);
/* Core sends this peer nothing long until `line`, a connection, has taken everything; 0: that is so. */
void zn_ordered_set_line(struct zmqnet_raft *r, int to, uint64_t line);
#define ZN_LINE_READS UINT64_MAX /* or until a worker has read something for the peer */
/* Has the loop turn again if core can send more. */
void zn_ordered_look_at_lines(struct zmqnet_raft *r);
void zn_ordered_offer(struct zmqnet_raft *r, int leader, const struct zn_raft_command *command);

/* status.c */
/* Whether clients should ask this replica. Not while it has never caught up, has lost the leader for longer than an
 * election takes, or is behind because of its disk. A replica that is only slow refuses nobody: all may be slow. */
bool zn_ordered_is_useful(const struct zmqnet_raft *r);
/* The user hears of it; `stops`: the log ends at this replica. */
void zn_ordered_trouble(struct zmqnet_raft *r, const struct zmqnet_diag *diag, bool stops);
/* The same, with a sentence behind the name of the folder. */
enum zn_then { ZN_GOES_ON, ZN_STOPS };
void zn_ordered_say(struct zmqnet_raft *r, enum zn_then then, int code, const char *format, ...)
    __attribute__((format(printf, 4, 5)));
/* The same for a fault of storage. remedy NULL: that for its errno. */
void zn_ordered_fault(struct zmqnet_raft *r, enum zn_then then, const struct zn_fault *fault,
                      const char *remedy);
/* Shows the state of core to other threads. */
void zn_ordered_publish(struct zmqnet_raft *r);
void zn_ordered_synced(struct zmqnet_raft *r, uint64_t took_us);
/* As in the status, which costs more. Any thread. */
const char *zn_ordered_leader_name(struct zmqnet_raft *r);
/* A leader tells the others how far each replica is: to clients, one with a sick disk is of no use. */
void zn_ordered_report(struct zmqnet_raft *r);
void zn_ordered_reported(struct zmqnet_raft *r, int from, struct zn_reader in);
/* The last entry on the disk of this peer; 0: not known. */
uint64_t zn_ordered_synced_at(const struct zmqnet_raft *r, int place);

/* peers.c: places are those in r->peers; -1: none */
int zn_ordered_find_name(const struct zmqnet_raft *r, const char *name);
uint64_t zn_name_hash(const char *name, uint64_t seed);
int zn_ordered_find(const struct zmqnet_raft *r, uint64_t member);
int zn_ordered_leader(const struct zmqnet_raft *r);
/* What the others need to know of the replica i of the file, as it stands there. Returns the length. */
int zn_ordered_contact(const zmqnet_peers *file, int i, char text[ZN_ORDERED_CONTACT_MAX]);
/* This text of a member, cut if it is longer than any that a correct leader makes. */
void zn_ordered_text_of(const struct zn_raft_member *m, char text[ZN_ORDERED_CONTACT_MAX]);
/* Its place in the list; -1: it is no member. */
int zn_ordered_find_member(const struct zn_raft_configuration *list, const char *name);
/* A later member may have the address of one that has ended. */
bool zn_ordered_is_at_address_of(const struct zn_raft_member *a, const struct zn_raft_member *b);

/* A result of the user's callbacks. Codes above ZMQNET_RAFT_CODE_MAX have a meaning of their own for clients. */
static inline int zn_ordered_code(int code)
{
    return code >= 0 && code <= ZMQNET_RAFT_CODE_MAX ? code : 1;
}

#endif
