/* SPDX-License-Identifier: MIT */
/*
 * zmqnet-raft-sim: replicas of a log in one thread, on a virtual clock, network and disk.
 *
 *     cluster.c   the queue of what happens next; the network; clients that write and read
 *     replica.c   a driver of src/raft: disk, snapshots
 *     state.c     the replicated state
 *     program.c   the callbacks of the program under test, which has a part of that state
 *     members.c   changes of the members, by the leader
 *     check.c     the rules, checked after every step
 *     commands.c  the commands of transcripts and schedules, a line each
 *     liar.c      messages of a false replica
 *     random.c    a seed becomes a list of commands
 *
 * tests/play has the command line, which plays transcripts and schedules.
 *
 * The same commands and seed give the same trace, byte for byte.
 * The functions that tests/sim has too begin with log_, since programs under test are linked with both.
 */
#ifndef ZN_TESTS_RAFT_SIM_H
#define ZN_TESTS_RAFT_SIM_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/rand.h"
#include "play/play.h"
#include "raft/callers.h"
#include "raft/frame.h"
#include "raft/raft.h"
#include "zmqnet_test.h"

#define SIM_REPLICAS_MAX 7
#define SIM_SNAPSHOTS_MAX 8
#define SIM_READS_MAX 16
#define SIM_ORIGINS 12 /* of the clients */

/* ---- events ---- */

enum sim_what {
    SIM_MESSAGE = 1, /* from, message, entries, part */
    SIM_SYNC,        /* the last save is on disk */
    SIM_SNAPSHOT,    /* bytes: the snapshot is on disk */
    SIM_INSTALL,     /* the incoming snapshot is on disk */
    SIM_TURN,        /* carries out the actions of several events */
    SIM_CONNECTED,   /* from */
    SIM_GONE,        /* from */
    SIM_RETRY,       /* number: of a write */
    SIM_LINE,        /* to another replica: has taken what came before; number: the replica */
    SIM_READ,        /* number: the highest entry that was acknowledged when the client asked */
};

struct sim_bytes {
    uint32_t refs, n;
    uint8_t data[];
};

struct sim_event {
    enum sim_what what;
    int node, from;
    uint32_t life; /* of the node; 0: any */
    uint32_t from_life;
    uint64_t number;
    struct zn_raft_frame message;
    struct zn_raft_entry *entries; /* of the message, with references */
    struct sim_bytes *bytes;
};

/* ---- a replica ---- */

struct sim_record { /* a save on disk */
    struct zn_raft_record save;
    struct zn_raft_entry *entries;
    struct zn_raft_promise promises[ZN_RAFT_PEERS_MAX];
};

/* With the members, and the answers to callers: the state as of an entry. */
struct sim_stored {
    struct zn_raft_snapshot at;
    struct sim_bytes *bytes;
};

/* The replicated state: equal at the same index on every replica. */
struct sim_state {
    uint64_t applied;
    uint64_t loaded; /* the state as of this entry was loaded; 0: none was */
    void *program;
    uint64_t began_us; /* the time of day when its process began */
    uint64_t held;     /* since save_begin, the state as of this entry; 0: none */
    uint64_t on_disk;  /* the program's own disk has everything up to this entry */
    struct zn_raft_callers *callers;
    struct zn_raft_command *members; /* NULL: no entry has a list yet */
};

struct sim_node {
    bool up;
    uint32_t life;
    uint64_t paused_us; /* until then nothing reaches the process */
    uint64_t looked_us; /* when it has looked at its clock, and then stood still; 0: it did not */
    uint64_t speed;     /* of its clock: 1, 2 or 4; 2 is right */
    struct zn_raft *raft;
    uint64_t number;    /* of the member that it is, or was last; 0: it has lost its promises */
    bool stays;         /* that number has been in each committed list since the process began */
    bool is_copy;       /* its folder was replaced by an old copy at some time */
    uint64_t change_us; /* when it looks at the members again, as a leader */
    struct zn_raft_command *list; /* in its log, or was there when it ended */
    struct sim_state state;
    struct sim_bytes *incoming;
    struct zn_raft_partial_snapshot begun;   /* how much of it has come */
    uint32_t heard[SIM_REPLICAS_MAX]; /* the last life of each other process that sent something */
    uint64_t checked;                 /* committed entries that check.c has seen */
    uint64_t lease_term, lease_us;    /* its last lease, and when that ends by the true time */

    /* disk */
    struct zn_raft_hard_state kept; /* before the records */
    uint64_t healing; /* the number of the folder since it lost something; 0: it never has */
    struct sim_record *records;
    uint32_t records_n, synced_n;
    bool syncing, hangs; /* hangs: writes nothing until it is healed, as a full one */
    uint64_t sync_us;
    struct sim_stored snapshots[SIM_SNAPSHOTS_MAX]; /* the newest first */

    struct {
        uint64_t ticket, floor;
    } reads[SIM_READS_MAX]; /* ticket 0: none */
};

/* ---- the truth ---- */

struct sim_answer {
    int node, code;
    uint64_t loaded;         /* as in struct sim_state */
    struct sim_bytes *reply; /* NULL: there is no answer yet */
    uint64_t digest;         /* of the state after the entry; 0: the program has none */
};

struct sim_write {
    struct zmqnet_id id;
    uint64_t since;
    int at;                   /* the replica that was asked last */
    uint64_t index;           /* where it was applied, 0: nowhere */
    struct sim_bytes *entry;  /* its number, and the entry of the program */
    struct sim_answer answer; /* of the first replica that applied it */
    bool once, done;
};

struct sim_number { /* every number that a replica ever had */
    uint64_t number;
    int node;
};

struct sim_truth { /* an entry that was committed */
    uint64_t term, write;
    struct sim_bytes *state; /* of the program, as the first replica saved it; NULL: none has */
    int first;
};

struct sim_leader {
    uint64_t term;
    int node;
    uint32_t life;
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
    struct sim_number *numbers;
    uint64_t numbers_n;
    uint64_t founders;          /* a set */
    uint64_t voters, observers; /* whom the log should have */
    uint64_t witnesses;         /* of the voters: one, or none */
    struct zn_raft_command *first,
        *members; /* the first list, and the last one that was committed */

    bool cut[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX]; /* from, to */
    uint64_t last_us[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX];
    uint64_t delay_us;
    uint64_t far_us;     /* how long each message travels at least; the replicas measure that */
    uint64_t line_bytes; /* each line carries so many bytes a second; 0: no limit */
    uint64_t line_us[SIM_REPLICAS_MAX][SIM_REPLICAS_MAX]; /* when it has carried everything */
    uint32_t loss_ppm, dup_ppm;
    bool reorder;

    struct sim_write *writes; /* from 1 */
    uint64_t writes_n;
    uint64_t acked;          /* the highest index of an acknowledged write */
    struct sim_truth *truth; /* by index */
    uint64_t truth_n, truth_max;
    struct sim_leader *leaders; /* in the order of their terms */
    uint64_t leaders_n;
    uint64_t liars; /* a set of replicas in whose names false messages have come */
    bool betrayed;  /* core had to believe one of them: only its assertions count */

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
void log_send(struct sim *s, int from, int to, const struct zn_raft_frame *m,
              struct sim_bytes *part);
/* at -1: the client asks any replica, again and again, until an answer comes, or only that replica, once. */
void sim_write(struct sim *s, int at);
void sim_try(struct sim *s, uint64_t write);
/* The command of a write, with a reference. */
struct zn_raft_command *sim_command(const struct sim *s, uint64_t write);
void log_kill(struct sim *s, int node);
/* The other processes hear that this one has ended, is there again, or has lost its connections. */
void sim_tell(struct sim *s, int node, enum sim_what what);
struct sim_bytes *sim_bytes_new(const void *data, uint32_t n);
void sim_bytes_drop(struct sim_bytes **b);
/* A microsecond that is likely to be an early one. */
uint64_t sim_jitter(struct sim *s, uint64_t most_us);
void sim_acknowledge(struct sim *s, int node, uint64_t index);
void sim_say_acks(struct sim *s);
void sim_trace(struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* ---- replica.c ---- */

void log_start(struct sim *s, int node);
/* The process ends at once; the disk keeps what was synced, and a part of the rest. */
void sim_crash(struct sim *s, int node);
/* The end of the log on disk is lost, or the snapshots, or all of the folder. */
void sim_lose(struct sim *s, int node, bool all);
/* Copies the folder; ends the process, and puts the copy in the place of the folder. */
void sim_copy(struct sim *s, int node, bool voteless);
void sim_restore(struct sim *s, int node);
void sim_disk_free(struct sim_node *node);
/* What its clock shows now; what it showed at the beginning of this turn; and when it shows this. */
uint64_t log_clock(const struct sim *s, int node);
uint64_t sim_turn_us(const struct sim *s, int node);
uint64_t sim_when(const struct sim *s, int node, uint64_t clock_us);
/* Carries out all actions. */
void sim_act(struct sim *s, int node);
void sim_happen(struct sim *s, const struct sim_event *e);
void sim_receive(struct sim_node *node, uint64_t now_us, const struct zn_raft_frame *m, const struct sim_bytes *part);

/* ---- state.c ---- */

void sim_apply(struct sim *s, int node, uint64_t index, struct zn_raft_command *c);
struct sim_bytes *sim_save(const struct sim *s, int node);
void sim_load(struct sim *s, int node, const struct sim_stored *from);
/* The list in a saved state, with a reference. NULL: there is no state, or a false replica has sent something else. */
struct zn_raft_command *sim_members_of(struct sim_bytes *saved);

/* ---- program.c ---- */

void sim_program_open(struct sim *s, int node);
void sim_program_close(struct sim *s, int node);
struct zn_raft_answer sim_program_apply(struct sim *s, int node, uint64_t index,
                                        const struct zn_raft_command *c);
/* 0: it has none. */
uint64_t sim_program_digest(struct sim *s, int node);
/* `save_begin` holds the state. `save` comes later, as beside other callbacks, if a state is held. */
void sim_program_save_begin(struct sim *s, int node);
void sim_program_save(struct sim *s, int node, bool loaded);
void sim_program_load(struct sim *s, int node, const struct sim_bytes *from);
void sim_program_sync(struct sim *s, int node);
/* Saves the state, and compares it with that of the others after the same entry. */
void sim_program_check(struct sim *s, int node, bool loaded);

/* ---- members.c ---- */

/* Who has, or had, this number; -1: nobody. */
int log_find(const struct sim *s, uint64_t number);
void sim_note_number(struct sim *s, int node, uint64_t number);
/* For a replica that has lost promises: above all that it had. */
uint64_t sim_new_number(struct sim *s, int node);
/* The list with the replicas of this set, under the numbers that they have now. */
struct zn_raft_command *sim_make_list(const struct sim *s, uint64_t voters);
/* The leader takes the next step from the present list to the one that the log should have. */
void sim_change(struct sim *s, int node);
/* Whether this set has more than half of the voters of each list that may be in effect, or is going to be, and what a
 * witness among them has acknowledged. */
bool sim_may_go_on(const struct sim *s, uint64_t set);
/* Whether a member has lost its promises, and its new number is not in the list yet. */
bool sim_has_lost(const struct sim *s);
/* Whether the log survives if this replica loses its promises now. */
bool sim_may_lose(const struct sim *s, int node);
/* Whether a voter, other than this replica, is in the list that this replica has. */
bool sim_knows_members(const struct sim *s, int node);
/* Whether the list has everybody that it should have. */
bool sim_is_list_done(const struct sim *s);

/* ---- check.c ---- */

void log_fail(struct sim *s, const char *format, ...) __attribute__((format(printf, 2, 3)));
void sim_check(struct sim *s, int node);
void sim_check_save(struct sim *s, int node, const struct zn_raft_record *save);
/* is_new: the entry was just applied, not repeated. */
void sim_check_answer(struct sim *s, int node, struct sim_write *w, const struct zn_raft_answer *a,
                      bool is_new);
/* What the program of this replica saves of the state that it holds. loaded: the state was just loaded. */
void sim_check_state(struct sim *s, int node, bool loaded, struct sim_bytes *state);
/* NULL: nobody has saved it. */
const struct sim_bytes *sim_state_at(const struct sim *s, uint64_t index);
/* With all replicas running and connected, all become equal, and nothing is lost. */
void log_check_end(struct sim *s);
/* With this set connected, a new entry is committed within some seconds, if the set is a majority. */
void sim_expect(struct sim *s, uint64_t set);

/* ---- commands.c, random.c ---- */

const char *log_obey(struct sim *s, const char *line);
struct schedule log_schedule(uint64_t seed, bool hour);

/* ---- liar.c ---- */

/* False messages in the name of this replica reach others. betray: also what Raft has to believe. */
void log_lie(struct sim *s, int from, uint64_t messages, bool betray);

#endif
