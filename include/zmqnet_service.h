/* SPDX-License-Identifier: MIT */
/*
 * Opens a replica and its log with one call, gives a service timers, tasks and idempotency keys,
 * and reads the backups of a service.
 *
 *     const struct zmqnet_raft_options log = {.program = "counter", .execute = execute};
 *     zmqnet_service_open(&service, &log, NULL, &diag);
 *     zmqnet_service_run(service, &diag);                  until SIGINT or SIGTERM
 *     zmqnet_service_close(&service);
 *
 * The defaults, the environment variables and the layout of the directory are the same as for
 * open() in Python and Node.js. Without any of them, the service is a managed cluster of one
 * machine (zmqnet_cluster.h), and keeps its data in ./counter.data.
 */
#ifndef ZMQNET_SERVICE_H
#define ZMQNET_SERVICE_H

#include <zmqnet_cluster.h>
#include <zmqnet_raft.h>

#ifdef __cplusplus
extern "C" {
#endif

/* ---- the service core: declaring functions -------------------------------------------------- */

/* A service that uses the service core gets timers, periodic commands, tasks, idempotency keys,
 * metrics for each function, and a clock that can be reset. docs/guides/timers-and-tasks-c.md is
 * the guide. The core stores its records under the keys that begin with "\xffzmqnet", which the
 * service can then neither see nor write.
 *
 * In such a service, these codes of `execute` have a meaning:
 * INTERNAL    an ordinary caller has called an internal command
 * RESULT_GONE the call with this idempotency key was applied before the function's `since`, so its
 *             stored result would be misread
 * KEY_REUSED  the call's idempotency key belongs to another call
 * NOT_YET     only another release can run the call. A timer or a task then waits, without counting
 *             a failure, and the outcome is not stored under an idempotency key
 * KEYS_FULL   the call has not run, because there is no room for its new idempotency key. It may be
 *             repeated later
 * FAILED      the call has failed. Like a negative value, this code and the higher ones do not
 *             count as refusals: a timer is retried, and the outcome is not stored under a key */
#define ZMQNET_CODE_INTERNAL 403
#define ZMQNET_CODE_RESULT_GONE 410
#define ZMQNET_CODE_KEY_REUSED 422
#define ZMQNET_CODE_NOT_YET 501
#define ZMQNET_CODE_KEYS_FULL 503
#define ZMQNET_CODE_FAILED 65532

#define ZMQNET_FUNCTIONS_MAX 1024
#define ZMQNET_TASK_ID_BYTES 37 /* a UUID, and a NUL */

/* One attempt of a task. It is valid until the task's function returns. */
typedef struct zmqnet_task {
    /* The same in all attempts, and never that of another task. Give it to the receiver of the side
     * effect, for example as an Idempotency-Key, so that the receiver can detect repeats. */
    const char *id;
    uint32_t attempt; /* 1, plus the number of attempts that have failed */
    const void *body; /* from zmqnet_task_enqueue(), followed by a NUL */
    size_t body_bytes;
    /* For calls to the service. With ZMQNET_AUTHORITY_TASK, they may call internal commands. */
    zmqnet_raft *raft;

    /* A function that fails may set these. */
    char error[256];   /* why, for the operator */
    uint64_t retry_ms; /* the delay until the next attempt; 0 selects the back-off */
    bool is_permanent; /* no retry can succeed, so the task is suspended at once */
} zmqnet_task;

enum zmqnet_function_kind { ZMQNET_FUNCTION_COMMAND, ZMQNET_FUNCTION_QUERY, ZMQNET_FUNCTION_TASK };

/* A function of the service. Stored work refers to a function by its name, and waits if the
 * leader's release lacks that name. A command or a query is only a name for a part of what
 * `execute` or `query` does. */
struct zmqnet_function {
    const char *name; /* 1 to 255 bytes of UTF-8, without spaces, quotes or backslashes */
    enum zmqnet_function_kind kind;
    /* The failures after which a timer for this command, or this task, is suspended; at most 1000.
     * 0 selects 110, which last for about three days. */
    uint32_t attempts;

    /* ---- for a command ---- */

    /* If not 0, the command is periodic: `execute` gets a request whose body is `name` at this
     * interval, which is 10 ms to 10 years. A failed run does not end the schedule. */
    uint64_t interval_ms;
    bool is_internal; /* closed to clients, as a periodic command is; see zmqnet_txn_enter() */

    /* ---- for a task ---- */

    /* Runs an attempt at the leader, outside of any transaction, in a thread of the library. It may
     * block, and `arg` is the log's. Returns 0 if the task is done, ZMQNET_CODE_NOT_YET, or any
     * other value if the attempt has failed. A task runs at least once. */
    int (*run)(zmqnet_task *task, void *arg);
    uint32_t timeout_ms;  /* of each attempt, at most a day; 0 selects a minute */
    uint32_t concurrency; /* the attempts that run at a time, at most 1000; 0 selects 10 */
    double rate;          /* the attempts that may start per second; 0: no limit */

    /* ---- for any function ---- */

    /* The number of the migration with which the meaning of the function's body or reply last
     * changed, or 0. That migration must convert the function's stored timers or tasks
     * (zmqnet_migrate_work()), and older calls are refused (zmqnet_txn_enter_versioned()). */
    uint32_t since;
};

/* Converts the records from the previous version of the data to the next. The data starts at
 * version 1, and a release runs only on data that has the version of its last migration. Never
 * grows. */
struct zmqnet_migration {
    uint32_t version; /* that it converts to; at least 2 */
    /* Runs at the leader, in a thread of the library, on a private copy of the records. It may run
     * again if the attempt fails, so it must have no other effects. `arg` is the log's. It may use
     * the functions of zmqnet_txn.h except zmqnet_txn_rollback(), and may set timers and enqueue
     * tasks. It fails if it reads and writes no record for two minutes. When the attempt is
     * cancelled, writes fail and scans end. Returns 0, or any other value for a failure, which it
     * may explain in diag->text. */
    int (*run)(zmqnet_txn *txn, struct zmqnet_diag *diag, void *arg);
};

struct zmqnet_core_options {
    const struct zmqnet_function *functions; /* copied; may be NULL if functions_n is 0 */
    size_t functions_n;                      /* at most ZMQNET_FUNCTIONS_MAX */
    bool paused; /* this replica runs no timers and no tasks. ZMQNET_PAUSED=1 also sets it */

    /* In ascending order of their versions, without gaps; copied. May be NULL if migrations_n is
     * 0. */
    const struct zmqnet_migration *migrations;
    size_t migrations_n;
    /* Names this build of the program, as in "1.4.2", in at most 255 bytes of UTF-8; copied. After
     * a failed migration, a release with another name need not wait for the back-off. May be
     * NULL. */
    const char *release;
    bool skips_upgrade_backup; /* do not back up the old data before a migration is published */
    /* For how long an idempotency key is kept, from 1 s to 10 years. 0 selects 24 hours. Keys that
     * were stored with a longer lifetime keep it. */
    uint64_t key_lifetime_ms;
};

/* ---- opening a service ---------------------------------------------------------------------- */

/* The steps with which zmqnet_service_run() reopens a replica, and what `on_reopen` does in each.
 * CLOSING  `node` and `raft` are about to be freed. Stop the threads that use them, and close any
 *          further logs. After an error, the replica stays open, and no other step follows
 * CLOSED   `node` and `raft` are NULL. Close the HTTP server, and discard the state of a
 *          hand-written state machine, even if that state is on disk
 * OPENED   `node` and `raft` are new, and have not been started. Repeat what the program has done
 *          between zmqnet_service_open() and zmqnet_service_run() */
enum zmqnet_reopen_step { ZMQNET_REOPEN_CLOSING, ZMQNET_REOPEN_CLOSED, ZMQNET_REOPEN_OPENED };

struct zmqnet_service;

/* Where a replica runs. A string that is NULL is taken from the environment variable in its
 * comment, if that variable is set and not empty. */
struct zmqnet_service_options {
    size_t size; /* 0, or sizeof this struct */
    /* The peers file (ZMQNET_PEERS, or else PEERS_PATH). If the replica has a name, the default is
     * ./peers.json, provided that this file exists. Without a peers file, the service is a machine
     * of a managed cluster. Without data or `join`, it creates a cluster of one if it listens only
     * on loopback, and otherwise waits to be set up. */
    const char *peers;
    /* The options of the node, or NULL. These members have defaults:
     * name       ZMQNET_NAME.
     * key        ZMQNET_KEY, or else keys/NAME.key beside the peers file, if that key file exists.
     * listen     ZMQNET_LISTEN.
     * on_reload  reads the peers file and the key again.
     * logger     writes warnings and errors to standard error, unless `queued` is set. */
    const struct zmqnet_options *node;
    const char *http;       /* ZMQNET_HTTP; see struct zmqnet_service */
    const char *http_token; /* ZMQNET_HTTP_TOKEN */
    /* If not NULL, the service uses the service core. Its log must have `execute`, and must not be
     * sharded. While the replica runs tasks, SIGTERM reaches the program a few milliseconds late,
     * because the replica first stores that the tasks did not cause the end of the process. The
     * core also handles SIGBUS for a file that it maps, and passes any other SIGBUS on. */
    const struct zmqnet_core_options *core;
    /* As in struct zmqnet_cluster_options. They require a service without a peers file. */
    const char *join;             /* ZMQNET_JOIN */
    const char *advertise;        /* ZMQNET_ADVERTISE */
    bool set_aside;               /* ZMQNET_SET_ASIDE=1 also sets it */
    const char *http_write_token; /* ZMQNET_HTTP_WRITE_TOKEN */
    /* For a product whose own page must stay up (docs/guides/ship.md). zmqnet_service_run() does
     * not return because the release cannot run, so that the health report shows that problem, and
     * a recovery can cure it. The program also promises that its other threads use `node` and
     * `raft` only while `on_reopen` allows it, or never if `on_reopen` is NULL. */
    bool keep_running;
    /* Lets zmqnet_service_run() reopen the replica of any program. It runs in the thread of that
     * call, and may block. `arg` is the log's. Returns 0, or an error, which it may explain in
     * diag->text, and which zmqnet_service_run() then returns. May be NULL. */
    int (*on_reopen)(struct zmqnet_service *service, enum zmqnet_reopen_step step,
                     struct zmqnet_diag *diag, void *arg);
};

/* An open service. Read only. */
typedef struct zmqnet_service {
    zmqnet_node *node;
    zmqnet_raft *raft;
    /* The address and the token file for HTTP, or NULL. The HTTP server is a separate library, so
     * the program passes these to zmqnet_http_open() itself, before it runs the service. */
    const char *http, *http_token;
    const char *dir; /* the absolute path of the directory, for the functions of zmqnet_cluster.h */
    const char *http_write_token; /* the file for zmqnet_http_admit_writers(), or NULL */
} zmqnet_service;

/* Open a replica and its log, without starting them. Before zmqnet_service_run(), the program may
 * open the HTTP server, channels or further logs. A program with its own main loop calls
 * zmqnet_start(service->node) instead of zmqnet_service_run().
 * service    on success, receives the service. Free it with zmqnet_service_close().
 * log        the options of a service or of a hand-written state machine, which are copied.
 *            `program` is required, and `clients` is always true. These members have defaults:
 *            data_dir  ZMQNET_DATA, or else PROGRAM.data in lower case. The log is stored in the
 *                      subdirectory `log` of this directory.
 *            name      the same as `program`.
 *            on_event  writes the events that need attention to standard error.
 *            replace, restore, restore_as_copy and backups
 *                      ZMQNET_REPLACE, ZMQNET_RESTORE, ZMQNET_RESTORE_AS_COPY and ZMQNET_BACKUPS.
 * options    further options, which are copied. May be NULL.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, or an error of zmqnet_peers_load(), zmqnet_raft_open_node(), zmqnet_cluster_open() or
 * zmqnet_raft_open().
 * ZMQNET_ECONFIG also means that the directory contains the data of another service.
 * Any thread, while no thread changes the environment. Blocks while the data directory is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_service_open(zmqnet_service **service,
                                                  const struct zmqnet_raft_options *log,
                                                  const struct zmqnet_service_options *options,
                                                  struct zmqnet_diag *diag);

/* Start the service unless it is running, and wait until it should be closed. During the call,
 * SIGINT and SIGTERM end the wait, SIGHUP reloads the peers file and the key, and SIGPIPE is
 * ignored. A signal that was already ignored stays ignored. The previous handlers are restored
 * afterwards, so a second SIGTERM ends the process without a clean stop. Until the service is
 * ready, the call logs the summary and the remedies of the health report as warnings. That includes
 * a replica that waits for zmqnet_cluster_create(), a join or a recovery.
 *
 * A join or a recovery replaces the machine's data, so the replica must be closed and opened again.
 * The call does that itself if the option `on_reopen` is set, or if all of the following hold:
 * - The log has `execute`, so that the library holds the whole state.
 * - The node has neither a `handler` nor the option `queued`.
 * - Before this call, the program has neither started the node nor made a call through it, and has
 *   opened no HTTP server, observer, channel or further log on it.
 * - The option `keep_running` is set, or /proc shows that the program has no other thread.
 * Without `on_reopen`, `node` and `raft` keep their addresses, so saved pointers stay valid. If the
 * replica cannot be opened again, the call returns that error, and `node` and `raft` are NULL.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0 after SIGINT or SIGTERM. Otherwise returns an error of zmqnet_service_open(),
 * zmqnet_start(), zmqnet_cluster_check() or `on_reopen`, or:
 * ZMQNET_EREOPEN  the machine has joined a cluster or recovered, and the call may not reopen the
 *                 replica. Close the service, and open and run it again
 * ZMQNET_ECLOSED  a fatal event has stopped the log
 * ZMQNET_ECONFIG  the release cannot run on the data, or its migration has failed, and this replica
 *                 is the only voter. The replica still runs. Neither a further call nor a call
 *                 with the option `keep_running` returns for this reason
 * ZMQNET_ECLASH   another replica runs under the same name
 * ZMQNET_ESTATE   another thread of the process is in this function
 * ZMQNET_ESYSTEM  the process has no free descriptors
 * Any thread, but not a callback. Blocks. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_service_run(zmqnet_service *service, struct zmqnet_diag *diag);

/* Stop the service cleanly, close its log and its node, and set *service to NULL. Does nothing if
 * *service is NULL. Close the HTTP server afterwards. The replica first keeps serving for up to 5 s
 * while its tasks finish. It then cancels the remaining tasks, and waits for their functions.
 * Any thread, but not a callback, and not during zmqnet_service_run(). Blocks like
 * zmqnet_raft_close(). */
ZMQNET_API void zmqnet_service_close(zmqnet_service **service);

/* ---- the service core: in `execute` --------------------------------------------------------- */

/* The functions of this section may be called only by `execute`, with its transaction, and do not
 * block. What they store exists only if the transaction commits. An error counts as a failed write
 * (zmqnet_txn_put()), so `execute` need not check each result. Besides the errors of a write, these
 * are ZMQNET_EINVAL for an undeclared function or an invalid key or time, and ZMQNET_ESTATE if the
 * service does not use the core. */

struct zmqnet_timer {
    /* 1 to 1020 bytes. The timer replaces any timer with the same key. With NULL, the timer can be
     * neither replaced nor cancelled. */
    const void *key;
    size_t key_bytes;
    uint64_t delay_us; /* from request->time_us */
    /* If not 0: the time at which to fire, instead of a delay, in microseconds since 1970. It must
     * be before the year 2255. Unlike a delay, it stays as it is when the clock is reset. */
    uint64_t time_us;
    const char *command; /* the name of a declared command */
    const void *body;    /* at most 256 KiB */
    size_t body_bytes;
};

/* Set a timer. When the log's time has reached the timer's time, `execute` gets the timer's body,
 * with ZMQNET_AUTHORITY_TIMER. That transaction also deletes the timer, so it commits exactly once.
 * A failure is retried. A refusal ends the timer, unless the refused transaction had set another
 * timer for the same command. Such a refusal counts as a failure.
 * timer      the timer, which is copied.
 * Returns 0 or an error. */
ZMQNET_API int zmqnet_timer_set(zmqnet_txn *txn, const struct zmqnet_timer *timer);

/* Delete the timer with this key. The timer never fires, even if it is already due.
 * Returns whether there was such a timer. */
ZMQNET_API bool zmqnet_timer_cancel(zmqnet_txn *txn, const void *key, size_t key_bytes);

/* Store a task, which starts after the transaction has committed.
 * task       the name of a declared task.
 * body       body_bytes bytes, at most 256 KiB, which are copied. May be NULL if body_bytes is 0.
 * id         receives the task's id. May be NULL.
 * Returns 0 or an error. */
ZMQNET_API int zmqnet_task_enqueue(zmqnet_txn *txn, const char *task, const void *body,
                                   size_t body_bytes, char id[ZMQNET_TASK_ID_BYTES]);

/* Give the call an idempotency key, before its first write. Only the first call with this key
 * runs. Unless it fails, the core stores its code and reply for `key_lifetime_ms`. The key does not
 * expire while a task exists whose id it contains, or which has used it with ZMQNET_AUTHORITY_TASK.
 * If it contains the id of another service's task, it lasts for that task's period of retries.
 * request    the request of `execute`. Calls are the same if their bodies are equal.
 * key        1 to 1020 bytes.
 * Returns true if `execute` must return 0 at once. The caller then gets the outcome of the first
 * call, or ZMQNET_CODE_KEY_REUSED if that was another call, or ZMQNET_CODE_KEYS_FULL if keys that
 * have not expired take half of the store's size limit. */
ZMQNET_API ZMQNET_CHECKED bool zmqnet_txn_is_repeat(zmqnet_txn *txn,
                                                    const struct zmqnet_request *request,
                                                    const void *key, size_t key_bytes);

/* Say which declared command or query the call is, so that the call is counted under that name.
 * `query` may call this function too. An undeclared name is ignored.
 * Call it before zmqnet_txn_is_repeat(). If the service declares an internal or periodic command, a
 * client's transaction that has not called it fails instead of committing.
 * Returns 0, or a code that refuses the call, and that the callback should then return:
 * ZMQNET_CODE_INTERNAL, or ZMQNET_CODE_NOT_YET if the function has a `since`. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_txn_enter(zmqnet_txn *txn, const char *name);

/* Like zmqnet_txn_enter(), for a call whose body says which release has written it. The call is
 * refused with ZMQNET_CODE_NOT_YET if the caller and this release mean different things by it. The
 * command of a timer is never refused, because the migrations have converted its body.
 * version    the data version of the caller's release, or 0 if the call does not say.
 * since      the function's `since` in the caller's release, or 0. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_txn_enter_versioned(zmqnet_txn *txn, const char *name,
                                                         uint32_t version, uint32_t since);

/* ---- the service core: in a migration ------------------------------------------------------- */

/* A stored timer or task. */
struct zmqnet_stored_work {
    const char *id; /* read only; not followed by a NUL */
    size_t id_bytes;
    /* The converter may change these. What they then point to must stay valid until the converter
     * is called again, or until zmqnet_migrate_work() returns. A local variable of the converter
     * fails the attempt. */
    const char *function;
    const void *body;
    size_t body_bytes;
    /* The converter sets this if it keeps or renames the work, but leaves the conversion of its
     * body to a later call of zmqnet_migrate_work(). */
    bool is_unconverted;
};

/* Returns true to keep the timer or task, and false to discard it. */
typedef bool zmqnet_work_converter(struct zmqnet_stored_work *work, void *arg);

/* Call convert(work, arg) for each stored timer and task of a function. Due times and ids stay as
 * they are. The attempt fails if work remains for a function that the release lacks, or for a
 * function whose `since` was reached without a call of this function.
 * txn        the transaction of a migration.
 * function   the name under which the work is stored. The release need not declare it.
 * Returns 0, ZMQNET_ESTATE outside of a migration, or an error as for zmqnet_task_enqueue(). An
 * error fails the attempt.
 * Only the thread of the migration. Blocks only in `convert`. */
ZMQNET_API int zmqnet_migrate_work(zmqnet_txn *txn, const char *function,
                                   zmqnet_work_converter *convert, void *arg);

/* ---- the service core: in a task ------------------------------------------------------------ */

/* Wait until the attempt is cancelled, or until timeout_ms has passed. With 0, the function only
 * checks. An attempt is cancelled at its timeout, and when its replica stops leading. The task's
 * function should then return soon, because it keeps its slot until then. Its result is ignored,
 * and the task runs again.
 * Returns whether the attempt is cancelled.
 * Any thread, until the task's function returns. Blocks for at most timeout_ms. */
ZMQNET_API bool zmqnet_task_wait(zmqnet_task *task, uint32_t timeout_ms);

/* ---- the service core: for operators -------------------------------------------------------- */

/* The functions of this section do what the subcommands of `zmqnet` for operators do, such as
 * `retry`, for a service in any language. They repeat their requests through elections,
 * and no request is applied twice. On failure, `diag` receives the problem; it may be NULL. Each
 * function returns 0, an error of zmqnet_raft_submit(), or:
 * ZMQNET_ESECURITY  the client's key is not accepted, or lacks the right OPERATE
 * ZMQNET_ENOLOG     there is no such log, or it does not use the service core
 * ZMQNET_EREFUSED   the service has refused the request, for example because of an unknown id
 * ZMQNET_EUNKNOWN   the last request was not answered in time, and may have taken effect
 * Any thread, but not a callback. They block for at most timeout_ms per request, and need one
 * request for each few hundred items. */

/* The service to operate on. */
struct zmqnet_operator {
    zmqnet_node *client; /* a client or a replica, as for zmqnet_raft_submit() */
    const char *log;     /* the name of the log. NULL selects the replicas' only log */
    uint32_t timeout_ms; /* 1..ZMQNET_TIMEOUT_MAX_MS, or 0 for 10 s */
};

enum zmqnet_work_state {
    ZMQNET_WORK_FAILING, /* has failed 5 times in a row, or is suspended */
    ZMQNET_WORK_SUSPENDED,
    ZMQNET_WORK_PENDING,
    ZMQNET_WORK_RUNNING,
    ZMQNET_WORK_FUTURE, /* a timer for an absolute time that was set while the clock was ahead */
    ZMQNET_WORK_ANY,
};

/* Selects timers, periodic commands and tasks. All zero selects the failing ones. */
struct zmqnet_work_selection {
    /* If not NULL: exactly the items with these ids, which must be UTF-8. The other members are
     * then ignored. */
    const char *const *ids;
    size_t ids_n;
    const char *function; /* NULL: all functions */
    enum zmqnet_work_state state;
};

/* A timer, the next run of a periodic command, or a task. Read only. */
struct zmqnet_work_item {
    const char *id; /* a UUID, "timer:KEY" or "periodic:NAME", followed by a NUL */
    size_t id_bytes;
    const char *kind; /* "timer", "periodic" or "task" */
    const char *function;
    const char *state; /* "pending", "running" or "suspended" */
    uint64_t due_us;   /* since 1970. For a suspended item, when it was suspended */
    uint64_t failures;
    const char *error; /* why the last attempt has failed, or "" */
    const void *body;  /* followed by a NUL */
    size_t body_bytes;
};

/* `item` is valid until the callback returns. Returns whether to continue. */
typedef bool zmqnet_work_visitor(const struct zmqnet_work_item *item, void *arg);

/* Call visit(item, arg) for each selected item, in the calling thread. An item that changes during
 * the call may be skipped, or visited twice. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_service_list_work(const struct zmqnet_operator *op,
                         const struct zmqnet_work_selection *selection, zmqnet_work_visitor *visit,
                         void *arg, struct zmqnet_diag *diag);

/* Make the selected items due now, and forget their failures. An item that is running or has not
 * failed is skipped. If it was selected by its id, the request is refused instead.
 * changed_n  receives the number of items that are known to be changed, also after an error. May be
 *            NULL. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_service_retry_work(const struct zmqnet_operator *op,
                          const struct zmqnet_work_selection *selection, uint64_t *changed_n,
                          struct zmqnet_diag *diag);

/* Delete the selected items. An attempt that has already started may still have its effect.
 * changed_n  as for zmqnet_service_retry_work(). */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_service_discard_work(const struct zmqnet_operator *op,
                            const struct zmqnet_work_selection *selection, uint64_t *changed_n,
                            struct zmqnet_diag *diag);

/* If the log's time is ahead of the clocks of the majority, set it back to them. Correct the clocks
 * first. Delays start again, but timers for absolute times stay (ZMQNET_WORK_FUTURE). Timers that
 * have fired and idempotency keys that have expired are not restored.
 * from_us, to_us
 *            on success, receive the log's time before and after the call, in microseconds since
 *            1970. They are equal if the time was not ahead. May be NULL. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_service_reset_clock(const struct zmqnet_operator *op,
                                                         uint64_t *from_us, uint64_t *to_us,
                                                         struct zmqnet_diag *diag);

/* Let a service that was restored with `restore_as_copy` run its timers and tasks. That lasts, also
 * across restarts. It does not override the option `paused` of a replica.
 * was_paused on success, receives whether the service was a paused copy. May be NULL. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_service_resume(const struct zmqnet_operator *op,
                                                    bool *was_paused, struct zmqnet_diag *diag);

/* Limit the lifetime of all idempotency keys, including the stored ones. A call that is repeated
 * after that time runs again. The keys of tasks are not affected. The limit is part of the data, so
 * it stays through restarts and deploys.
 * lifetime_ms      from 1 s to the declared lifetime, or 0 to remove the limit.
 * new_lifetime_ms  on success, receives the lifetime that a new key now gets. May be NULL. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_service_shorten_keys(const struct zmqnet_operator *op,
                                                          uint64_t lifetime_ms,
                                                          uint64_t *new_lifetime_ms,
                                                          struct zmqnet_diag *diag);

/* ---- reading a backup ----------------------------------------------------------------------- */

/* The records of a service's backup, in memory. Read only. */
typedef struct zmqnet_backup {
    const char *program; /* the program that the log belongs to */
    uint32_t version;    /* the program version that is needed to read the records */
    uint64_t index;      /* the last entry that the backup contains */
    /* A read-only transaction, which one thread at a time may use until the backup is closed. */
    zmqnet_txn *txn;
    /* For a service in C: the number of the last migration that has run on the records, or 1. */
    uint32_t data_version;
} zmqnet_backup;

/* Verify a service's backup, and load its records. No replica is involved, and no callback runs.
 * backup     on success, receives the records. Free them with zmqnet_backup_close().
 * path       the backup file.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, ZMQNET_ENOMEM, or ZMQNET_ECONFIG if the file is missing, unreadable or corrupt, or is
 * the backup of a hand-written state machine.
 * Any thread. Blocks while the file is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_backup_open(zmqnet_backup **backup, const char *path,
                                                 struct zmqnet_diag *diag);

/* Free *backup and set it to NULL. Does nothing if *backup is NULL.
 * Any thread. Does not block. */
ZMQNET_API void zmqnet_backup_close(zmqnet_backup **backup);

/* A backup in a directory. It is valid only during the callback that receives it. */
struct zmqnet_backup_file {
    const char *name; /* of the file, without the directory */
    uint64_t bytes;   /* the size of the file */
    /* The backup has the writes up to this time of the log, in microseconds since 1970. If the
     * log had no time yet, this is the time at which the file was written. */
    uint64_t time_us;
    uint64_t index;  /* the last entry that the backup contains */
    bool is_foreign; /* see zmqnet_backup_list_with() */
};

/* Call visit(file, arg) for each backup of a log in a directory, in any order. The function looks
 * only at files whose names end with ".backup", and reads only their headers. It skips a file whose
 * header cannot be read. A service stores the backups from before its upgrades in the subdirectory
 * `upgrades` of its directory.
 * dir        the directory, for example that of struct zmqnet_backup_schedule. A missing directory
 *            counts as empty.
 * log        the name of the log, which is the name of the service unless it was given another.
 * diag       on failure, receives the problem. May be NULL.
 * Returns 0, ZMQNET_EINVAL if `dir`, `log` or `visit` is NULL, or ZMQNET_ESYSTEM if the directory
 * cannot be read.
 * Any thread. Blocks while the headers are read. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_backup_list(const char *dir, const char *log,
                   void (*visit)(const struct zmqnet_backup_file *file, void *arg), void *arg,
                   struct zmqnet_diag *diag);

/* Like zmqnet_backup_list(), but also sets `is_foreign` for each backup that belongs to another
 * installation than a service's present data. A machine that has joined a cluster may still have
 * such backups. A backup from before a restore or a recovery is not foreign.
 * service_dir  the directory of the service. No backup is foreign if this is NULL, or if the data
 *              there is missing or too damaged to tell. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_backup_list_with(const char *dir, const char *log, const char *service_dir,
                        void (*visit)(const struct zmqnet_backup_file *file, void *arg), void *arg,
                        struct zmqnet_diag *diag);

#ifdef __cplusplus
}
#endif
#endif
