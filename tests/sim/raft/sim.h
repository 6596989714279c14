/* SPDX-License-Identifier: MIT */
/*
 * zmqnet-raft-sim: replicas of a log in one thread, on a virtual clock, network and disk.
 *
 *     cluster.c   the queue of what happens next; the network; clients that write and read
 *     replica.c   a driver of src/raft: disk, snapshots
 *     state.c     the replicated state
 *     members.c   membership changes, by the leader
 *     check.c     the rules, checked after every step
 *     commands.c  the commands of transcripts and schedules, a line each
 *     liar.c      messages of a Byzantine replica
 *     random.c    a seed becomes a list of commands
 *
 * tests/sim/harness has the command line, which plays transcripts and schedules.
 *
 * The same commands and seed give the same trace, byte for byte. The functions that tests/sim/mesh has
 * too begin with log_, since both are in one library.
 */
#ifndef ZN_TESTS_RAFT_SIM_H
#define ZN_TESTS_RAFT_SIM_H

#include <stdint.h>
#include <stdio.h>

#include "base/limits.h"
#include "base/rand.h"
#include "raft/fields.h"
#include "raft/raft.h"
#include "raft/sessions.h"
#include "sim/harness/play.h"
#include "sim/whitebox/raft_checker.h"
#include "zmqnet_raft.h"

#define SIM_REPLICAS_MAX 7
#define SIM_SNAPSHOTS_MAX 8
#define SIM_READS_MAX 16
#define SIM_ACKS_MIN 2 /* acknowledged writes that every random schedule must reach */
#define SIM_ORIGINS 12 /* of the clients */

/* ---- events ---- */

enum sim_what {
    SIM_MESSAGE = 1,  /* from, message, entries, bytes */
    SIM_SYNC,         /* the last WAL record is on disk */
    SIM_SNAPSHOT,     /* snapshot, has_state, bytes: it is on disk */
    SIM_INSTALL,      /* snapshot: the incoming one is on disk */
    SIM_TURN,         /* carries out the actions of several events */
    SIM_CONNECTED,    /* from */
    SIM_DISCONNECTED, /* from */
    SIM_RETRY,        /* number: of a write */
    SIM_LINK_IDLE,    /* to another replica: has taken what came before; number: the replica */
    SIM_READ,         /* number: the highest entry that was acknowledged when the client asked */
};

struct sim_bytes {
    uint32_t refs, n;
    uint8_t data[];
};

struct sim_event {
    enum sim_what what;
    int node, from;
    uint32_t incarnation; /* of the node; 0: any */
    uint32_t from_incarnation;
    uint64_t number;
    struct zn_raft_message message;
    struct zn_raft_entry *entries; /* of the message, with references */
    uint32_t entries_n;
    struct zn_raft_snapshot snapshot;
    bool has_state; /* the snapshot is a whole one */
    struct sim_bytes *bytes;
};

/* ---- a replica ---- */

struct sim_record { /* a WAL record on disk */
    struct zn_raft_record record;
    struct zn_raft_entry *entries;
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
};

/* With the members, and the client sessions: the state as of an entry. */
struct sim_stored {
    struct zn_raft_snapshot at;
    struct sim_bytes *bytes;
};

/* The replicated state: equal at the same index on every replica. */
struct sim_state {
    uint64_t applied;
    uint64_t hash; /* of all writes: equal only after the same ones in the same order */
    struct zn_sessions *sessions;
    struct zn_raft_command *members; /* NULL: no entry has a configuration yet */
};

struct sim_node {
    bool up;
    uint32_t incarnation;
    uint64_t paused_us; /* until then nothing reaches the process */
    uint64_t cached_us; /* when it has read its clock, and then was paused; 0: it did not */
    uint64_t speed;     /* of its clock: 1, 2 or 4; 2 is right */
    struct zn_raft *raft;
    uint64_t member_id; /* of the member that it is, or was last; 0: it has lost its promises */
    /* That member id has been in each committed configuration since the process began. */
    bool stays;
    bool was_stale;               /* its data directory was replaced by a stale copy at some time */
    uint64_t change_us;           /* when it looks at the members again, as a leader */
    struct zn_raft_command *conf; /* in its log, or was there when it crashed */
    struct sim_state state;
    struct sim_bytes *incoming;
    struct zn_raft_partial_snapshot partial; /* how much of it has come */
    /* The last incarnation of each other process that sent something. */
    uint32_t heard[SIM_REPLICAS_MAX];
    uint64_t checked;  /* committed entries that check.c has seen */
    uint64_t led_term; /* in which check.c has last seen it lead */
    struct sim_raft_replica watched;

    /* disk */
    struct zn_raft_hard_state kept; /* before the records */
    uint64_t loss;                  /* for zn_raft_data_lost(); 0: it has never lost data */
    struct sim_record *records;
    uint32_t records_n, synced_n;
    bool is_taking_snapshot;
    bool syncing, hangs; /* hangs: writes nothing until it is healed, as a full one */
    uint64_t sync_us;
    struct sim_stored snapshots[SIM_SNAPSHOTS_MAX]; /* the newest first */

    struct {
        uint64_t read_id, floor;
    } reads[SIM_READS_MAX]; /* id 0: none */
};

/* ---- the truth ---- */

struct sim_write {
    struct zmqnet_id id;
    uint64_t since;
    int at;         /* the replica that was asked last */
    uint64_t index; /* where it was applied, 0: nowhere */
    bool has_reply;
    uint64_t reply; /* of the first replica that applied it */
    bool once, done;
};

struct sim_member_id { /* every member id that a replica ever had */
    uint64_t member_id;
    int node;
};

struct sim_truth { /* an entry that was committed */
    uint64_t term, write;
    bool has_state;
    uint64_t state; /* the hash, as the first replica had it */
    int first;
};

struct sim_leader {
    uint64_t term;
    int node;
};

struct sim {
    uint64_t now_us;
    struct zn_rand rand;
    struct play_queue queue; /* of struct sim_event */

    int n;
    struct zn_raft_limits limits;
    uint32_t answers_max;
    bool on_disk;         /* a snapshot has the state only if another replica needs it */
    uint64_t save_hangs;  /* no snapshot is ever finished */
    uint64_t old_entries; /* stay on the disk behind a snapshot */
    uint64_t shares_disk; /* 1: with other logs */
    bool leases;
    struct sim_node nodes[SIM_REPLICAS_MAX];
    struct sim_node copies[SIM_REPLICAS_MAX]; /* of their disks */
    struct sim_member_id *member_ids;
    uint64_t member_ids_n;
    uint64_t founders;               /* a set */
    uint64_t voters, observers;      /* whom the log should have */
    uint64_t witnesses;              /* of the voters: one, or none */
    struct zn_raft_command *first;   /* configuration */
    struct zn_raft_command *members; /* the last committed one */

    bool partitioned[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX]; /* from, to */
    uint64_t last_us[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX];
    uint64_t delay_us;
    uint64_t far_us;     /* how long each message travels at least; the replicas measure that */
    uint64_t link_bytes; /* each link carries so many bytes a second; 0: no limit */
    uint64_t link_us[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX]; /* when it has carried everything */
    uint32_t loss_ppm, dup_ppm;
    bool reorder;

    struct sim_write *writes; /* from 1 */
    uint64_t writes_n;
    uint64_t checked_acks_n; /* acknowledged writes, before any betrayal */
    uint64_t acked;          /* the highest index of an acknowledged write */
    struct sim_raft_checker checker;
    struct sim_truth *truth; /* by index */
    uint64_t truth_n, truth_max;
    struct sim_leader latest_leader;
    uint64_t liars; /* a set of replicas in whose names forged messages have come */
    bool betrayed;  /* Raft had to believe one of them: only its assertions count */

    FILE *out; /* NULL: no trace */
    struct sim_acks {
        int node;
        uint64_t n, index, last_us;
    } acks; /* of writes, one after the other, for a single line */
    bool show_messages;
    bool failed;
    char failure[512];
};

extern const char *const sim_names[SIM_REPLICAS_MAX];

static inline bool sim_has(uint64_t set, int node) { return set >> node & 1; }

/* ---- cluster.c ---- */

void log_open(struct sim *s, int n, uint64_t founders, uint64_t witnesses, uint64_t seed);
/* The next thing that happens, if that is before this time. */
void sim_step(struct sim *s, uint64_t until_us);
/* Until this time, or until something failed. */
void log_run(struct sim *s, uint64_t until_us);
void sim_later(struct sim *s, uint64_t delay_us, struct sim_event event);
void log_send(struct sim *s, int from, int to, const struct zn_raft_message *m,
              struct sim_bytes *chunk);
/* at -1: the client asks any replica, again and again, until an answer comes, or only that replica,
 * once. */
void sim_write(struct sim *s, int at);
void sim_try(struct sim *s, uint64_t write);
/* The command of a write, with a reference. */
struct zn_raft_command *sim_command(const struct sim *s, uint64_t write);
void log_kill(struct sim *s, int node);
/* The other processes hear that this one has exited, is there again, or has lost its
 * connections. */
void sim_notify_peers(struct sim *s, int node, enum sim_what what);
struct sim_bytes *sim_bytes_new(const void *data, uint32_t n);
void sim_bytes_drop(struct sim_bytes **b);
/* A microsecond that is likely to be an early one. */
uint64_t sim_jitter(struct sim *s, uint64_t most_us);
void sim_acknowledge(struct sim *s, int node, uint64_t index);
void sim_say_acks(struct sim *s);
void sim_trace(struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* ---- replica.c ---- */

void log_start(struct sim *s, int node);
/* The process crashes; the disk keeps what was synced, and a part of the rest. */
void sim_crash(struct sim *s, int node);
/* The end of the log on disk is lost, or the snapshots, or all of the data directory. */
void sim_lose(struct sim *s, int node, bool all);
/* Copies the data directory; kills the process, and puts the copy in the place of the data
 * directory. */
void sim_copy(struct sim *s, int node, bool voteless);
void sim_restore(struct sim *s, int node);
void sim_disk_free(struct sim_node *node);
/* What its clock shows now; what it showed at the beginning of this turn; and when it shows
 * this. */
uint64_t log_clock(const struct sim *s, int node);
uint64_t sim_turn_us(const struct sim *s, int node);
uint64_t sim_when(const struct sim *s, int node, uint64_t clock_us);
/* Carries out all actions. */
void sim_act(struct sim *s, int node);
void sim_happen(struct sim *s, const struct sim_event *e);
void sim_receive(struct sim *s, int node, uint64_t now_us, const struct zn_raft_message *m,
                 const struct sim_bytes *chunk);

/* ---- state.c ---- */

void sim_apply(struct sim *s, int node, uint64_t index, struct zn_raft_command *c);
struct sim_bytes *sim_save(const struct sim *s, int node);
void sim_load(struct sim *s, int node, const struct sim_stored *from);
/* The configuration in a saved state, with a reference. NULL: there is no state, or a Byzantine
 * replica has sent something else. */
struct zn_raft_command *sim_configuration_of(struct sim_bytes *saved);

/* ---- members.c ---- */

/* Who has, or had, this member id; -1: nobody. */
int log_find(const struct sim *s, uint64_t member_id);
void sim_note_member_id(struct sim *s, int node, uint64_t member_id);
/* For a replica that has lost promises: above all that it had. */
uint64_t sim_new_member_id(struct sim *s, int node);
/* The configuration with the replicas of this set, under the member ids that they have now. */
struct zn_raft_command *sim_make_configuration(const struct sim *s, uint64_t voters);
/* The leader takes the next step from the present configuration to the one that the log should
 * have. */
void sim_change(struct sim *s, int node);
/* Whether this set has more than half of the voters of each configuration that may be in effect, or
 * is going to be, and what a witness among them has acknowledged. */
bool sim_may_go_on(const struct sim *s, uint64_t set);
/* Whether a member has lost its promises, and its new member id is not in the configuration yet. */
bool sim_has_lost(const struct sim *s);
/* Whether the log survives if this replica loses its promises now. */
bool sim_may_lose(const struct sim *s, int node);
/* Whether a voter, other than this replica, is in the configuration that this replica has. */
bool sim_knows_members(const struct sim *s, int node);
/* Whether the configuration has everybody that it should have. */
bool sim_is_configuration_final(const struct sim *s);

/* ---- check.c ---- */

void log_fail(struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
void sim_check(struct sim *s, int node);
/* For a call of raft_checker.h, which has then seen all earlier steps. NULL: nothing counts any more. */
struct sim_raft_replica *sim_watched(struct sim *s, int node);
void sim_check_record(struct sim *s, int node, const struct zn_raft_record *record);
void sim_check_answer(struct sim *s, int node, struct sim_write *w,
                      const struct zn_session_result *a);
/* The replica has just applied an entry, or loaded a snapshot. */
void sim_check_state(struct sim *s, int node, bool loaded);
/* With all replicas running and connected, all become equal, and nothing is lost. */
void log_check_end(struct sim *s);
/* With this set connected, a new entry is committed within some seconds, if the set is a
 * majority. */
void sim_expect(struct sim *s, uint64_t set);

/* ---- commands.c, random.c ---- */

const char *log_obey(struct sim *s, const char *line);
struct schedule log_schedule(uint64_t seed, bool hour);

/* ---- liar.c ---- */

/* Forged messages in the name of this replica reach others. betray: also what Raft has to
 * believe. */
void log_lie(struct sim *s, int from, uint64_t messages, bool betray);

#endif
