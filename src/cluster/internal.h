/* SPDX-License-Identifier: MIT */
/*
 * A machine of a managed cluster: it drives the rules of core/ with a thread of its own, because
 * they need the disk and other machines. docs/internals/cluster.md explains the design.
 *
 * Each file calls only files further down; `make tidy` checks the order.
 *
 *   operations.c  the operations of zmqnet_cluster.h, as requests to the local socket
 *   old_copies.c  lists and deletes the data that was set aside
 *   open.c        opens and closes a machine: its name, its port, and what a join has left to do
 *   server.c      in the loop: who may ask what, and the answers that need no waiting
 *   thread.c      the thread: takes requests, and does what is due
 *   join.c        presents a token to another cluster
 *   recover.c     continues with this machine alone
 *   sources.c     finds the backup or the survivor from which each log recovers
 *   creation.c    sets a machine up, by itself or on request
 *   changes.c     commits or forwards edits, takes second steps, and rotates the key
 *   sync.c        asks the other machines for documents and reports, and finds their addresses
 *   system_log.c  the log that orders the versions of the document
 *   damage.c      lets a machine start although the directory of its logs is damaged
 *   inventory.c   brings the catalog of logs up to date
 *   install.c     changes the machine's life, stores its state, and passes both to the node
 *   directory.c   the machine's directory
 *   state.c       the machine's file
 */
#ifndef ZN_CLUSTER_INTERNAL_H
#define ZN_CLUSTER_INTERNAL_H

#include "base/host_port.h"
#include "cluster/core/edit.h"
#include "cluster/core/token.h"
#include "cluster/directory.h"
#include "cluster/limits.h"
#include "cluster/state.h"
#include "log/host/logs.h"
#include "mesh/loop/manager.h"
#include "mesh/peers/parse.h"
#include "mesh/transport/exchange.h"
#include "os/latch.h"

/* A request that waits for the thread. */
struct zn_cluster_request {
    zn_return_address from;
    enum zn_proof proof;
    struct zn_remote remote;
    json_t *json; /* the server has checked that this sender may make this request */
};

/* An address at which a machine may be. It replaces the machine's hint only after a successful
 * dial. */
struct zn_candidate {
    char name[ZN_NAME_MAX + 1];
    char address[ZN_ENDPOINT_MAX + 1];
    /* A clone may be there, so a sync waits for it even if the machine has answered elsewhere. */
    bool is_awaited;
};

struct zn_candidates {
    size_t n;
    struct zn_candidate at[ZN_CANDIDATES_MAX];
};

/* What the thread shares with the loop and with the program's threads, under `lock`. */
struct zn_cluster_shared {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool has_news;   /* the thread has something to do */
    bool wants_sync; /* a peer has come, gone, or announced another document */
    bool has_event;  /* the system log has reported an event */
    bool is_closing;

    struct zn_cluster_request requests[ZN_CLUSTER_QUEUE_MAX];
    size_t requests_n;
    struct zn_candidates candidates;
    /* The state of the system log, which is its latest successful entry, and the state for the
     * snapshot that is being taken. */
    struct zn_blob *document, *captured;
    struct zmqnet_diag system_log_failure; /* code 0: none */

    enum zmqnet_cluster_state state;
    struct zmqnet_diag end;        /* why the program must close the node; code 0: it need not */
    enum zn_condition_cause cause; /* of `problem`, or NONE */
    uint64_t cause_since_us;       /* 0 until the thread has published a cause */
    char problem[512];
};

/* What the loop has last been given by zn_cluster_install(). */
struct zn_cluster_shown {
    struct zn_document *document; /* NULL unless the machine is JOINED */
    enum zn_life life;
    struct zn_rejected_epochs rejected;
    struct zn_catalog catalog; /* as of the start of the node */
    char problem[512];         /* for the last status */
};

/* The option `join`, until the thread has used it. */
struct zn_first_join {
    struct zn_token *token; /* NULL: there is none, or it is ignored */
    char name[ZN_NAME_MAX + 1];
    bool sets_aside;
};

struct zn_cluster {
    /* Constant after the open. */
    struct zn_manager manager;
    zmqnet_node *node; /* NULL during the first steps of the open */
    char dir[PATH_MAX];
    int dir_fd; /* holds the lock */
    struct zn_path log_dir, recovery_dir;
    bool has_stand_in_logs; /* `log_dir` is ZN_STAND_IN_DIR */
    char given_name[ZN_NAME_MAX + 1];
    char advertised[ZN_ENDPOINT_MAX + 1]; /* the option, with a port after the open; or "" */
    bool creates;                         /* the option `create` */
    bool is_reachable;                    /* it listens on the network */
    /* Constant after the start. The document of a machine that is not reachable cannot change. Such
     * a machine has this log only if the program has none, so most services never pay for it. */
    zmqnet_raft *system_log;
    void (*on_end)(const struct zmqnet_diag *why, void *arg);
    void *arg;

    struct zn_cluster_shared shared;

    /* These belong to the loop. */
    struct zn_cluster_shown shown;
    /* The last sender of a sync while another process had the link for its name. */
    struct zn_candidate rival;
    uint64_t rival_seen_us;
    bool has_thread;
    pthread_t thread;

    /* These belong to the thread, and before that to zmqnet_cluster_open(). */
    enum zn_life life; /* only zn_cluster_move() changes it after the open */
    struct zn_machine_state state;
    uint64_t open_wal_id; /* identifies the directory of the open logs */
    struct zn_first_join first_join;
    struct zmqnet_diag join_obstacle; /* why the join in progress has not succeeded; code 0: none */
    bool is_stored, is_installed;     /* the disk and the node have `state` */
    int store_error;                  /* the errno of the last attempt to store it */
    int directory_error;              /* of the last zn_machine_restore() */
    struct zn_cluster_view view;      /* from the last sync, and valid for state.document */
    uint64_t leaderless_since_us;  /* the system log has no leader in spite of a majority; or 0 */
    char sibling[ZN_NAME_MAX + 1]; /* a dropped machine that will never be fenced; or "" */
    struct zn_candidate clone;     /* its notice was rejected in the last sync; or the name is "" */
};

/* The answer to a request. Its JSON has "code" and "text", and "again" if the caller should repeat
 * the request. A repetition carries the member "resume" of the last answer. */
struct zn_answer {
    enum zn_edit_verdict verdict; /* never CHANGED */
    struct zmqnet_diag diag;
    json_t *json; /* further members; NULL: memory is short */
};

#define ZN_ANSWER_NO_MEMORY "{\"code\":-2,\"text\":\"out of memory\",\"again\":\"waits\"}"
static_assert(ZMQNET_ENOMEM == -2, "the code in ZN_ANSWER_NO_MEMORY");

/* ---- install.c: in the thread, unless a comment says otherwise ---- */

/* Runs a function in the loop, and waits for it. Returns false if the node is stopping. */
bool zn_cluster_in_loop(struct zn_cluster *cluster, void (*run)(struct zn_cluster *, void *),
                        void *arg);
/* Waits for this long. Returns false if the node is being closed. */
bool zn_cluster_pause(struct zn_cluster *cluster, uint64_t duration_us);
bool zn_cluster_is_closing(struct zn_cluster *cluster);
/* Wakes the thread. The caller holds the lock. Any thread. */
void zn_cluster_wake(struct zn_cluster *cluster);
void zn_cluster_log(struct zn_cluster *cluster, enum zmqnet_level level, const char *id,
                    const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Makes a change of cluster->state durable, and then passes it to the node. After a failure, the
 * change stays in memory, and zn_cluster_install() is repeated until it succeeds. Both functions
 * return 0, or the code of `diag`. */
int zn_cluster_commit(struct zn_cluster *cluster, struct zmqnet_diag *diag);
int zn_cluster_install(struct zn_cluster *cluster, struct zmqnet_diag *diag);
/* Takes a committed document, if it is later than ours. */
void zn_cluster_adopt(struct zn_cluster *cluster, const json_t *document);
/* Changes the machine's life, and suspends or resumes its node to match. Asserts that the new life
 * may follow the present one. */
void zn_cluster_move(struct zn_cluster *cluster, enum zn_life life);
/* Moves to the life that the stored state calls for. Call it after each operation. */
void zn_cluster_settle(struct zn_cluster *cluster);
/* Suspends or resumes the node and its logs, as `shown` says. In the loop. */
void zn_cluster_apply_suspension(struct zn_cluster *cluster);
/* Derives the public state and the problem from the thread's members. */
void zn_cluster_publish(struct zn_cluster *cluster);
/* Returns whether the directory or the system log has a problem that may end without an event. */
bool zn_cluster_has_disk_problem(const struct zn_cluster *cluster);
/* Tells the program to close the node. Any thread. */
void zn_cluster_end(struct zn_cluster *cluster, const struct zmqnet_diag *why);

/* Sends one request to several machines. Takes over `request`, which may be NULL for lack of
 * memory. */
void zn_cluster_exchange(struct zn_exchange *all, size_t n, json_t *request,
                         struct zn_exchange_options options);
/* Returns the answer of an exchange and drops its text, or returns NULL if there is none. */
json_t *zn_cluster_take_answer(struct zn_exchange *exchange);
/* Takes over answer->json. Returns the text, or NULL if memory is short. Any thread. */
char *zn_answer_to_text(struct zn_answer *answer);
/* Returns the verdict of an answer, and sets `diag` unless it is DONE. Any thread. */
enum zn_edit_verdict zn_answer_read(const json_t *answer, struct zmqnet_diag *diag);

/* ---- inventory.c: in the thread, or before the node runs ---- */

/* These update cluster->state.catalog, and return 0 or the code of `diag`. */

[[nodiscard]] int zn_inventory_take(struct zn_cluster *cluster, struct zmqnet_diag *diag);
/* Adds only the logs that the program has opened. Call it just before the node runs. */
[[nodiscard]] int zn_inventory_add_open_logs(struct zn_cluster *cluster, struct zmqnet_diag *diag);
/* Takes the inventory, and fails if a log is an obstacle to the operation. */
[[nodiscard]] int zn_inventory_check(struct zn_cluster *cluster, enum zn_operation operation,
                                     struct zmqnet_diag *diag);

/* Whether the application has written data, for each open log that awaits no creation. */
struct zn_contents {
    size_t n;
    struct zn_log_contents {
        zmqnet_raft *raft;
        struct zn_waiter waiter; /* its `rc` is not 0 if the log could not be read */
        bool has_data;
        uint64_t index; /* the entry as of which `has_data` holds */
    } logs[ZN_RAFT_LOGS_MAX];
};

/* Only in the thread. Returns false if the node is stopping. */
[[nodiscard]] bool zn_inventory_read_contents(struct zn_cluster *cluster,
                                              struct zn_contents *contents);

/* ---- damage.c ---- */

/* Sets aside the files that would keep a log from starting, and notes the lost logs. Call it before
 * any log is opened. Returns 0, or the code of `diag`. */
int zn_damage_set_aside(struct zn_cluster *cluster, struct zmqnet_diag *diag);
/* Marks the catalog's open logs as known, so that a later start notices their loss. The caller
 * stores the state. */
void zn_damage_note_logs(struct zn_cluster *cluster);

/* ---- system_log.c ---- */

/* Opens the log before the node runs. Returns 0, or the code of `diag`. */
int zn_system_log_open(struct zn_cluster *cluster, struct zmqnet_diag *diag);
void zn_system_log_close(struct zn_cluster *cluster);
/* Commits the next version of the document, unless another edit has taken that version. Adopts the
 * winner. Returns 0, or the code of `diag`. */
int zn_system_log_commit(struct zn_cluster *cluster, const struct zn_document *next,
                         struct zmqnet_diag *diag);
/* Adopts the latest document that the log has applied. */
void zn_system_log_follow(struct zn_cluster *cluster);
bool zn_system_log_is_leader(const struct zn_cluster *cluster);

/* ---- sync.c ---- */

/* Returns the reports about this machine's logs, or NULL if memory is short. In the loop. */
json_t *zn_sync_reports(struct zn_cluster *cluster);
/* Returns the incarnation of the process to which the mesh is connected, or 0. In the loop. */
uint64_t zn_sync_linked_process(const struct zn_cluster *cluster, const char *name);
/* Returns the incarnation in a member of a request or an answer, or 0. Any thread. */
uint64_t zn_sync_read_process(const json_t *object, const char *member);
/* Adds to a request where this machine listens. The last two arguments are as in struct
 * zn_machine_state. A machine that listens on all addresses announces only its port. */
void zn_sync_announce(json_t **request, const char *advertised, const char *listen_host,
                      const char *address);
/* Finds the address that the sender of a request has announced. Any thread. */
bool zn_sync_announced(const json_t *request, const struct zn_remote *remote,
                       char address[ZN_ENDPOINT_MAX + 1]);
/* Returns a numeric address as a host, without its port. Any thread. */
struct zn_host_port zn_sync_host_of(const union zn_address *address);
/* The caller holds the lock if the list is shared. */
void zn_candidates_add(struct zn_candidates *candidates, const char *name, const char *address,
                       bool is_awaited);

enum zn_sync_kind {
    ZN_SYNC_CONNECTED,  /* asks only the machines to which the mesh is connected */
    ZN_SYNC_BACKGROUND, /* asks all machines, but does not keep a request waiting for dead ones */
    ZN_SYNC_ALL,        /* waits for all machines */
};

/* Asks the other machines, and tries the candidates. Adopts a later document, repairs addresses,
 * and may fence this machine. Afterwards cluster->view is up to date if the machine is still
 * JOINED. Returns whether every machine has answered with our document. */
bool zn_sync(struct zn_cluster *cluster, enum zn_sync_kind kind);
/* Serves zmqnet_cluster_meet(). */
void zn_sync_meet(struct zn_cluster *cluster, const json_t *addresses, struct zn_answer *answer);
/* Asks the machines that a recovery has dropped, and sets cluster->sibling. Returns whether one of
 * them has yet to obey or to reject the recovery. */
bool zn_sync_probe_dropped(struct zn_cluster *cluster);
/* Fails with ZMQNET_ESTATE if another process runs as this machine, or if a notice is deferred.
 * Call it after a sync. It waits while the others are linked to a process that may have died. */
[[nodiscard]] int zn_sync_check_clash(struct zn_cluster *cluster, uint64_t until_us,
                                      struct zmqnet_diag *diag);

/* ---- changes.c ---- */

/* Serves an edit. Only the leader of the system log serves one that `was_forwarded`. */
void zn_changes_edit(struct zn_cluster *cluster, const json_t *request, bool was_forwarded,
                     struct zn_answer *answer);
/* Serves zmqnet_cluster_rotate(). */
void zn_changes_rotate(struct zn_cluster *cluster, const json_t *request, struct zn_answer *answer);
/* Takes a second step, or continues a rotation. Returns whether either is still open. */
bool zn_changes_continue(struct zn_cluster *cluster);

/* ---- creation.c ---- */

#define ZN_NOT_SET_UP_TEXT                                                                         \
    "the machine is not set up. If it has had data, mount its disk, and restart it. Otherwise "    \
    "use `create` for a new installation, `join` with a token, or `recover` with a backup"

/* Uses a stored request, and sets the machine up unless its logs wait. Call it just before the node
 * runs, when the local socket exists, so that no request is missed (disk/files/creation.h). */
void zn_creation_begin(struct zn_cluster *cluster);
/* Serves zmqnet_cluster_create(). The caller settles the life. */
void zn_creation_serve(struct zn_cluster *cluster, struct zn_answer *answer);

/* ---- recover.c ---- */

/* Serves zmqnet_cluster_recover_with(). `backup` may be NULL. The caller settles the life. */
void zn_recover(struct zn_cluster *cluster, const char *backup, bool sets_aside, uint64_t until_us,
                struct zn_answer *answer);
/* Deletes the backups of a recovery, once the logs have started from them. */
void zn_recover_finish(struct zn_cluster *cluster);

/* ---- join.c ---- */

/* Chooses where the machine listens on the network, if neither an option nor the state says so. */
const char *zn_join_default_host(const struct zn_token *token);
bool zn_join_port_is_taken(const char *host, uint16_t port);
/* Returns the address at which a machine's own clients reach it. */
void zn_join_own_address(const char *listen_host, uint16_t port, char address[ZN_ENDPOINT_MAX + 1]);
/* Returns 0, or an error of zmqnet_cluster_join(). The caller settles the life, or ends it. */
int zn_join(struct zn_cluster *cluster, const struct zn_token *token, const char *name,
            bool sets_aside, uint64_t until_us, struct zmqnet_diag *diag);

/* ---- thread.c ---- */

/* Starts the thread unless it is running. In the loop. */
void zn_cluster_start_thread(struct zn_cluster *cluster);

/* ---- server.c: the functions of struct zn_manager ---- */

void zn_cluster_on_message(void *cluster, const struct zn_manager_message *message);
void zn_cluster_on_peers_changed(void *cluster);
void zn_cluster_describe(void *cluster, zmqnet_status *status);

#endif
