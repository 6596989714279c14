/* SPDX-License-Identifier: MIT */
/*
 * What the public headers promise about threads, lifetimes and blocking (tests/contracts.md).
 *
 * A log of one member runs a program that takes them at their word. No test measures a time: a
 * function has to return while what it must not wait for is still held.
 */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "files.h"
#include "mesh/api/api_driver.h"
#include "mesh/loop/module.h"
#include "ports.h"
#include "unit.h"
#include "zmqnet_raft.h"

#define OK(call) assert_int_equal(call, 0)
#define WITHIN(ms) (&(struct zmqnet_raft_call){.timeout_ms = (ms)})
#define LONG WITHIN(ZMQNET_TIMEOUT_MAX_MS)
#define STATE_BYTES 200000 /* several blocks */

/* As AWAIT(), for what changes only with `step`, or without a callback. */
#define UNTIL(condition, step)                                                                     \
    for (uint64_t until_ms = now_ms() + DEADLINE_S * 1000; !(condition); step)                     \
    assert_true(now_ms() < until_ms)
#define POLL(condition) UNTIL(condition, poll(NULL, 0, 1))

enum callback {
    NOTHING,
    /* Of the node. */
    HANDLER,
    RECEIPT,
    PROGRESS,
    STATUS,
    RELOAD,
    /* Of the log. */
    APPLY,
    DIGEST,
    QUERY,
    DONE,
    READER,
    LEADERSHIP,
    EVENT,
    /* For snapshots. */
    SAVE_BEGIN,
    LOAD,
    SAVE,
    CALLBACKS
};

static char base_dir[64], data_dir[96], second_dir[96], backup_path[96];
static zmqnet_node *alpha;
static zmqnet_raft *raft, *second;
static struct zmqnet_raft_options options;

static struct program {
    atomic_int calls[CALLBACKS];
    _Atomic pid_t threads[CALLBACKS]; /* -1: more than one */
    void (*_Atomic hooks[CALLBACKS])(void);
    _Atomic enum callback held; /* it does not return */
    atomic_bool is_blocked;     /* in that one */
    atomic_int running_n;       /* callbacks of the log, except `save` */
    atomic_int broken_line;     /* of the last EXPECT() that has failed */
    atomic_int status;          /* of the last `done` */
    atomic_ullong term, token;
    atomic_bool is_disk_full;
} program;

static char reply_buffer[ZMQNET_ENTRY_MAX];

/* For other threads, where cmocka's assertions must not be used. */
#define EXPECT(condition) ((condition) ? (void)0 : (void)(program.broken_line = __LINE__))

/* Takes the place of the function of libc. */
ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
    errno = ENOSPC;
    return program.is_disk_full ? -1 : syscall(SYS_pwrite64, fd, data, bytes, offset);
}

/* ---- the program ---- */

static void hold(enum callback callback)
{
    enter();
    program.held = callback;
    leave();
}

static void called(enum callback callback)
{
    bool is_exclusive = callback >= APPLY && callback != SAVE;
    if (is_exclusive) {
        EXPECT(program.running_n++ == 0);
        reply_buffer[0] = '!'; /* this is "the next callback" */
    }
    EXPECT((zmqnet_raft_save_version() != 0) == (callback == SAVE_BEGIN || callback == SAVE));
    if (program.hooks[callback])
        program.hooks[callback]();
    enter();
    bool is_same = program.calls[callback] == 0 || program.threads[callback] == gettid();
    program.threads[callback] = is_same ? gettid() : -1;
    program.calls[callback]++;
    if (program.held == callback) {
        program.is_blocked = true;
        while (program.held == callback && wait_change()) {
        }
        EXPECT(program.held != callback); /* somebody has waited for it */
        program.is_blocked = false;
    }
    leave();
    program.running_n -= is_exclusive;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)arg;
    called(APPLY);
    *reply = memcpy(reply_buffer, entry->body, entry->body_bytes);
    *reply_bytes = entry->body_bytes;
    return 0;
}

static uint64_t digest(void *arg)
{
    (void)arg;
    called(DIGEST);
    return 0;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    (void)arg;
    program.token = asked->token;
    called(QUERY);
    if (asked->body_bytes == 0)
        return ZMQNET_LATER;
    *reply = memcpy(reply_buffer, asked->body, asked->body_bytes);
    *reply_bytes = asked->body_bytes;
    return 0;
}

static int save_begin(void *arg)
{
    (void)arg;
    called(SAVE_BEGIN);
    return 0;
}

static int state_at(long offset) { return (int)((offset + 7) % 251); }

static int save(FILE *to, void *arg)
{
    (void)arg;
    called(SAVE);
    EXPECT(fileno(to) == -1);
    for (long i = 0; i < STATE_BYTES; i++)
        fputc(state_at(i), to);
    return 0;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot, (void)arg;
    called(LOAD);
    EXPECT(fileno(from) == -1);
    EXPECT(ftell(from) == 0);
    EXPECT(fseek(from, -1, SEEK_CUR) == -1);
    EXPECT(fseek(from, -1, SEEK_SET) == -1);
    EXPECT(fseek(from, -STATE_BYTES - 1, SEEK_END) == -1);
    EXPECT(fseek(from, 0, SEEK_END) == 0 && ftell(from) == STATE_BYTES);
    EXPECT(fseek(from, 150001, SEEK_SET) == 0 && fgetc(from) == state_at(150001));
    EXPECT(fseek(from, -100002, SEEK_CUR) == 0 && fgetc(from) == state_at(50000));
    rewind(from);
    for (long i = 0; i < STATE_BYTES; i++)
        EXPECT(fgetc(from) == state_at(i));
    EXPECT(fgetc(from) == EOF);
    return 0;
}

static void on_leadership(uint64_t term, void *arg)
{
    (void)arg;
    program.term = term;
    called(LEADERSHIP);
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    called(EVENT);
    EXPECT(strstr(event->text, data_dir));
}

static bool has_reply(const zmqnet_result *result)
{
    return result->reply_bytes == 1 && *(const char *)result->reply == 'x';
}

static void on_done(const zmqnet_result *result, void *arg)
{
    (void)arg;
    program.status = result->status;
    called(DONE);
    EXPECT(result->status != 0 || has_reply(result));
}

static void on_submitted(const zmqnet_result *result, void *arg)
{
    (void)arg;
    EXPECT(result->status == 0 && has_reply(result));
    called(RECEIPT);
}

static void on_read(int status, void *arg)
{
    (void)status, (void)arg;
    called(READER);
}

/* An empty message stays open. */
static int handle(zmqnet_node *node, const struct zmqnet_message *message, void *arg)
{
    (void)node, (void)arg;
    program.token = message->token;
    called(HANDLER);
    if (message->body_bytes == 0)
        return ZMQNET_LATER;
    EXPECT(*(const char *)message->body == 'x');
    return 0;
}

static void on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    (void)node, (void)receipt, (void)arg;
    called(RECEIPT);
}

static void on_progress(zmqnet_node *node, struct zmqnet_id id,
                        const struct zmqnet_delivery *delivery, void *arg)
{
    (void)node, (void)id, (void)delivery, (void)arg;
    called(PROGRESS);
}

static void on_status(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                      void *arg)
{
    (void)node, (void)rc, (void)cause, (void)arg;
    zmqnet_status_free(&status);
    called(STATUS);
}

static int on_reload(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    (void)node, (void)force, (void)arg;
    called(RELOAD);
    snprintf(diag->text, sizeof diag->text, "no");
    return ZMQNET_ECONFIG;
}

/* ---- its replica ---- */

static zmqnet_node *open_node(void)
{
    char text[128], name[] = "alpha";
    zmqnet_node *node;
    zmqnet_peers *file;
    snprintf(text, sizeof text,
             "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"127.0.0.1:%u\"}]}",
             ports_take());
    OK(zmqnet_peers_parse(text, strlen(text), &file, NULL, 0, NULL));
    explicit_bzero(text, sizeof text);
    const struct zmqnet_options o = {.name = name,
                                     .handler = handle,
                                     .on_reload = on_reload,
                                     .queued = true,
                                     .stop_snapshot_ms = stop_snapshot_ms};
    OK(zmqnet_open(&node, file, &o, NULL));
    explicit_bzero(name, sizeof name);
    zmqnet_peers_free(&file);
    return node;
}

static void open_log(void)
{
    struct zmqnet_raft_options o = options;
    char *path = strdup(data_dir);
    o.data_dir = path;
    alpha = open_node();
    OK(zmqnet_raft_open(&raft, alpha, &o, NULL));
    explicit_bzero(&o, sizeof o);
    explicit_bzero(path, strlen(path));
    free(path);
}

static void open_second(zmqnet_node *node)
{
    const struct zmqnet_raft_options o = {.data_dir = second_dir,
                                          .name = "second",
                                          .apply = apply,
                                          .save = save,
                                          .load = load,
                                          .apply_in_loop = true};
    OK(zmqnet_raft_open(&second, node, &o, NULL));
}

static void start(void)
{
    open_log();
    OK(zmqnet_start(alpha));
    AWAIT(program.term != 0);
}

static void close_both(void)
{
    zmqnet_raft_close(&raft);
    zmqnet_close(&alpha);
}

static int turn(zmqnet_node *node)
{
    poll(&(struct pollfd){.fd = zmqnet_fd(node), .events = POLLIN}, 1, 1000 * DEADLINE_S);
    return zmqnet_process(node);
}

static struct zmqnet_raft_status status_of(zmqnet_raft *log)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(log, &status, sizeof status);
    return status;
}

static int append(void) { return zmqnet_raft_append(raft, "x", 1, LONG, NULL); }
static int append_async(void)
{
    return zmqnet_raft_append_async(raft, "x", 1, LONG, on_done, NULL);
}
static int read_state(void) { return zmqnet_raft_read(raft, LONG, on_read, NULL); }
static int back_up(void) { return zmqnet_raft_backup(alpha, NULL, backup_path, 0, NULL, NULL); }
static int stop_slowly(void) { return zmqnet_stop(alpha, 60000); }

static int close_log(void)
{
    zmqnet_raft *handle = raft; /* the test goes on reading that variable */
    zmqnet_raft_close(&handle);
    return 0;
}

static int send_async(const char *body)
{
    const struct zmqnet_call call = {.timeout_ms = ZMQNET_TIMEOUT_MAX_MS, .progress = on_progress};
    return zmqnet_broadcast_async(alpha, body, strlen(body), &call, on_receipt, NULL);
}

static void block_in_apply(void)
{
    hold(APPLY);
    OK(append_async());
    POLL(program.is_blocked);
}

/* The next start runs `load`. */
static void leave_snapshot(void)
{
    start();
    OK(append());
    OK(back_up());
    close_both();
    program = (struct program){.broken_line = program.broken_line};
}

static void assert_threads(enum callback first, enum callback last, pid_t thread)
{
    for (enum callback callback = first; callback <= last; callback++)
        if (program.calls[callback] > 0 && program.threads[callback] != thread)
            fail_msg("callback %d has run in another thread", callback);
}

/* ---- its other threads ---- */

struct caller {
    int (*call)(void);
    pthread_t thread;
    _Atomic pid_t id;
    atomic_bool has_returned;
    int rc;
};

static void *caller_main(void *arg)
{
    struct caller *caller = arg;
    caller->id = gettid();
    caller->rc = caller->call();
    caller->has_returned = true;
    return NULL;
}

static struct caller *spawn(int (*call)(void))
{
    struct caller *caller = calloc(1, sizeof *caller);
    caller->call = call;
    OK(pthread_create(&caller->thread, NULL, caller_main, caller));
    return caller;
}

static int join(struct caller *caller)
{
    POLL(caller->has_returned);
    pthread_join(caller->thread, NULL);
    int rc = caller->rc;
    free(caller);
    return rc;
}

static int with_program(void **state)
{
    (void)state;
    alarm(4 * DEADLINE_S); /* many a broken promise is a deadlock */
    snprintf(base_dir, sizeof base_dir, "/tmp/zmqnet-log-XXXXXX");
    assert_non_null(mkdtemp(base_dir));
    snprintf(data_dir, sizeof data_dir, "%s/data", base_dir);
    snprintf(second_dir, sizeof second_dir, "%s/second", base_dir);
    snprintf(backup_path, sizeof backup_path, "%s/backup", base_dir);
    program = (struct program){0};
    options = (struct zmqnet_raft_options){
        .apply = apply,
        .query = query,
        .digest = digest,
        .save_begin = save_begin,
        .save = save,
        .load = load,
        .on_leadership = on_leadership,
        .on_event = on_event,
    };
    return 0;
}

static int with_program_in_loop(void **state)
{
    with_program(state);
    options.apply_in_loop = true;
    return 0;
}

static int end_program(void **state)
{
    (void)state;
    hold(NOTHING);
    zmqnet_raft_close(&second);
    close_both();
    files_remove_directory(data_dir);
    files_remove_directory(second_dir);
    files_remove_directory(base_dir);
    if (program.broken_line != 0)
        print_error("the expectation in line %d has failed\n", program.broken_line);
    return program.broken_line;
}

#define LOG(name) TEST_WITH(name, with_program, end_program)
#define IN_LOOP(name) TEST_WITH(name, with_program_in_loop, end_program)

/* ---- lifetimes ---- */

LOG(a_reply_is_not_read_after_the_next_callback)
{
    zmqnet_result *first, *retried;
    start();
    OK(zmqnet_raft_append(raft, "x", 1, LONG, &first));
    const struct zmqnet_raft_call retry = {.timeout_ms = 60000, .retry = {first->id, 1}};
    OK(zmqnet_raft_append(raft, "x", 1, &retry, &retried));
    close_both();
    assert_true(has_reply(first) && has_reply(retried));
    zmqnet_result_free(&first);
    zmqnet_result_free(&retried);
}

/* The second copy is made from the first one, and the original is gone when the callback returns. */
static int query_with_copy(const struct zmqnet_query *asked, const void **reply,
                           size_t *reply_bytes, void *arg)
{
    (void)arg;
    char *original = memcpy(malloc(asked->body_bytes), asked->body, asked->body_bytes);
    EXPECT(zmqnet_raft_copy_reply(original, asked->body_bytes, reply, reply_bytes) == 0);
    free(original);
    return zmqnet_raft_copy_reply((const char *)*reply + 1, *reply_bytes - 1, reply, reply_bytes);
}

LOG(a_copied_reply_may_grow_and_shrink)
{
    static char body[ZMQNET_ENTRY_MAX];
    static const size_t lengths[] = {10, 2, 65536, 65537, 3, sizeof body, sizeof body - 1, 1, 10};
    for (size_t i = 0; i < sizeof body; i++)
        body[i] = (char)state_at((long)i);
    options.query = query_with_copy;
    start();
    for (size_t i = 0; i < sizeof lengths / sizeof *lengths; i++) {
        zmqnet_result *result;
        OK(zmqnet_raft_query(alpha, NULL, body, lengths[i], LONG, &result));
        assert_int_equal(result->reply_bytes, lengths[i] - 1);
        assert_true(lengths[i] == 1 || memcmp(result->reply, body + 1, lengths[i] - 1) == 0);
        zmqnet_result_free(&result);
    }
    const void *reply;
    size_t reply_bytes;
    assert_int_equal(zmqnet_raft_copy_reply("x", 1, &reply, &reply_bytes), ZMQNET_EREPLY);
}

LOG(a_reply_outlives_the_end_of_leadership)
{
    options.digest = NULL;
    start();
    block_in_apply();
    OK(zmqnet_stop(alpha, 0));
    hold(NOTHING);
    AWAIT(program.calls[DONE] == 1);
    assert_true(program.status == 0 && program.term == 0);
}

LOG(the_stream_of_load_is_what_save_wrote)
{
    leave_snapshot();
    start();
    close_both();
    files_remove_directory(data_dir);
    options.restore = backup_path;
    start();
    assert_int_equal(program.calls[LOAD], 2);
}

LOG(names_last_as_long_as_their_handles)
{
    start();
    const char *name = zmqnet_node_name(alpha);
    const char *leader = status_of(raft).leader;
    zmqnet_peers *file = zmqnet_node_peers(alpha);
    OK(zmqnet_peers_update(alpha, file, NULL, false, NULL));
    OK(zmqnet_stop(alpha, 0));
    assert_string_equal(name, "alpha");
    zmqnet_close(&alpha);
    assert_string_equal(zmqnet_peers_get(file, 0)->name, "alpha");
    zmqnet_peers_free(&file);
    assert_string_equal(leader, "alpha");
}

static void fill_disk(void) { program.is_disk_full = true; }

/* A user would have seen: a read transaction that never ends. */
LOG(save_follows_save_begin_on_a_full_disk)
{
    static const char body[ZMQNET_ENTRY_MAX]; /* its reply fills blocks before the state does */
    start();
    OK(zmqnet_raft_append(raft, body, sizeof body, LONG, NULL));
    program.hooks[SAVE_BEGIN] = fill_disk;
    struct caller *backup = spawn(back_up);
    AWAIT(program.calls[SAVE_BEGIN] > 0);
    OK(zmqnet_stop(alpha, 0));
    assert_int_not_equal(join(backup), 0);
    close_both();
    assert_int_equal(program.calls[SAVE], program.calls[SAVE_BEGIN]);
}

/* ---- which thread ---- */

static void run_all_callbacks(void)
{
    zmqnet_status *status;
    leave_snapshot();
    start();
    OK(send_async("x"));
    OK(append_async());
    OK(zmqnet_raft_query_async(alpha, NULL, "x", 1, LONG, on_submitted, NULL));
    OK(zmqnet_status_async(alpha, NULL, 0, on_status, NULL));
    assert_int_equal(zmqnet_reload(alpha, NULL, false, 60000, &status, NULL, NULL), ZMQNET_ECONFIG);
    OK(read_state());
    AWAIT(program.calls[RECEIPT] == 2 && program.calls[DONE] == 1);
    OK(back_up());
    OK(append_async());
    zmqnet_close(&alpha);
    assert_true(program.calls[DONE] == 2 && program.term == 0);
    assert_true(program.threads[HANDLER] > 0 && program.threads[HANDLER] != gettid());
    assert_true(program.threads[LOAD] > 0 && program.threads[LOAD] != program.threads[HANDLER]);
    assert_true(program.threads[SAVE] > 0 && program.threads[SAVE] != program.threads[LOAD]);
}

LOG(the_node_and_the_log_have_a_thread_each)
{
    run_all_callbacks();
    assert_threads(HANDLER, RELOAD, program.threads[HANDLER]);
    assert_threads(APPLY, LOAD, program.threads[LOAD]);
}

IN_LOOP(only_snapshots_leave_the_loop)
{
    run_all_callbacks();
    assert_threads(HANDLER, EVENT, program.threads[HANDLER]);
    assert_threads(SAVE_BEGIN, LOAD, program.threads[LOAD]);
}

static void stop_with_open_calls(void)
{
    OK(append_async());
    OK(zmqnet_raft_read_async(raft, LONG, on_read, NULL));
    OK(zmqnet_stop(alpha, 0));
    while (turn(alpha) == 0) {
    }
}

IN_LOOP(a_stop_ends_all_calls_in_the_loop)
{
    open_log();
    UNTIL(program.term != 0, turn(alpha));
    stop_with_open_calls();
    assert_true(program.calls[DONE] == 1 && program.calls[READER] == 1 && program.term == 0);
    assert_threads(HANDLER, EVENT, gettid());
}

IN_LOOP(calls_that_wait_for_load_end_in_the_close)
{
    leave_snapshot();
    hold(LOAD);
    open_log();
    UNTIL(program.is_blocked, turn(alpha));
    stop_with_open_calls();
    hold(NOTHING);
    zmqnet_raft_close(&raft);
    assert_true(program.calls[DONE] == 1 && program.calls[READER] == 1);
    assert_threads(HANDLER, EVENT, gettid());
}

IN_LOOP(calls_that_wait_for_save_begin_end_in_the_thread_of_the_loop)
{
    start();
    OK(append());
    hold(SAVE_BEGIN);
    struct caller *backup = spawn(back_up);
    POLL(program.is_blocked);
    OK(append_async());
    OK(zmqnet_stop(alpha, 0));
    assert_int_equal(join(backup), ZMQNET_ECLOSED);
    hold(NOTHING);
    AWAIT(program.calls[DONE] == 1 && program.term == 0 && program.calls[SAVE] == 1);
    assert_threads(HANDLER, EVENT, program.threads[APPLY]);
}

IN_LOOP(calls_on_a_node_that_never_ran_end_in_its_close)
{
    open_log();
    OK(append_async());
    zmqnet_close(&alpha);
    assert_int_equal(program.status, ZMQNET_ECLOSED);
    assert_threads(HANDLER, EVENT, gettid());
}

static int sync_state(struct zmqnet_position *position, void *thread)
{
    *position = (struct zmqnet_position){0};
    *(pid_t *)thread = gettid();
    return 0;
}

static bool is_cancelled(void *thread)
{
    *(pid_t *)thread = gettid();
    return true;
}

LOG(some_callbacks_run_in_their_caller)
{
    static pid_t syncer, canceller;
    options.sync = sync_state;
    options.arg = &syncer;
    open_log();
    assert_int_equal(syncer, gettid());
    OK(zmqnet_start(alpha));
    int rc =
        zmqnet_raft_backup_until(alpha, NULL, backup_path, 0, is_cancelled, &canceller, NULL, NULL);
    assert_int_equal(rc, ZMQNET_ECLOSED);
    assert_int_equal(canceller, gettid());
}

/* ---- another thread takes over, during a write of the WAL ---- */

static int begin_write(void)
{
    while (program.term == 0 && turn(alpha) == 0) {
    }
    EXPECT(append_async() == 0);
    return zmqnet_process(alpha);
}

IN_LOOP(another_thread_goes_on_driving)
{
    open_log();
    open_second(alpha);
    for (int i = 1; i <= 5; i++) {
        OK(zmqnet_raft_append_async(second, "x", 1, LONG, on_done, NULL));
        OK(join(spawn(begin_write)));
        UNTIL(program.calls[DONE] == 2 * i, turn(alpha));
        OK(program.status);
    }
}

IN_LOOP(a_driven_node_gets_its_own_thread)
{
    open_log();
    OK(begin_write());
    OK(zmqnet_start(alpha));
    OK(append());
}

IN_LOOP(another_thread_closes_the_log)
{
    open_log();
    OK(join(spawn(begin_write)));
    zmqnet_raft_close(&raft);
    assert_int_equal(program.calls[DONE], 1);
}

/* LeakSanitizer sees whether the record is freed. */
IN_LOOP(another_thread_closes_the_node)
{
    stop_snapshot_ms = ZMQNET_NO_SNAPSHOT; /* the entry has to be in the WAL */
    open_log();
    stop_snapshot_ms = 0;
    OK(join(spawn(begin_write)));
    zmqnet_close(&alpha);
    zmqnet_raft_close(&raft);
    program.calls[APPLY] = 0;
    start();
    assert_int_equal(program.calls[APPLY], 1);
}

/* As it would with an io_uring that any thread may use. */
IN_LOOP(a_write_does_not_interrupt_the_program)
{
    struct epoll_event event = {.events = EPOLLIN};
    int interrupted_n = 0;
    int poller = epoll_create1(0);
    open_log();
    OK(epoll_ctl(poller, EPOLL_CTL_ADD, zmqnet_fd(alpha), &event));
    for (int i = 1; i <= 40; i++) {
        OK(begin_write());
        while (program.calls[DONE] < i) {
            interrupted_n += epoll_wait(poller, &event, 1, -1) < 0;
            OK(zmqnet_process(alpha));
        }
    }
    close(poller);
    assert_in_range(interrupted_n, 0, 3); /* SIGSTOP has that effect, too */
}

/* ---- blocking calls in callbacks ---- */

static void try_to_block(void)
{
    EXPECT(append() == ZMQNET_EDEADLK);
    EXPECT(read_state() == ZMQNET_EDEADLK);
    EXPECT(back_up() == ZMQNET_EDEADLK);
    EXPECT(zmqnet_raft_submit(alpha, NULL, "x", 1, WITHIN(1), NULL) == ZMQNET_EDEADLK);
    EXPECT(zmqnet_raft_query(alpha, "", "x", 1, WITHIN(1), NULL) == ZMQNET_EDEADLK);
    zmqnet_raft_transfer_leadership(raft);
}

static void run_hook(enum callback callback, void (*hook)(void))
{
    program.hooks[callback] = hook;
    OK(callback == HANDLER ? send_async("x") : append_async());
    AWAIT(program.calls[callback] > 0);
}

LOG(no_callback_waits_for_itself)
{
    start();
    run_hook(DONE, try_to_block);
    run_hook(HANDLER, try_to_block);
}

static zmqnet_node *inner;

static void inner_read(int status, void *has_run)
{
    (void)status;
    try_to_block();
    *(bool *)has_run = true;
}

static void drive_inner(void)
{
    bool has_run = false;
    EXPECT(zmqnet_raft_read_async(second, WITHIN(1), inner_read, &has_run) == 0);
    while (!has_run && turn(inner) == 0) {
    }
    try_to_block();
}

LOG(nor_does_a_callback_that_drives_another_node)
{
    inner = open_node();
    open_second(inner);
    start();
    run_hook(DONE, drive_inner);
    run_hook(HANDLER, drive_inner);
    zmqnet_close(&inner);
}

static void stop_and_append(void)
{
    EXPECT(zmqnet_stop(alpha, 60000) == 0);
    EXPECT(append_async() == ZMQNET_ECLOSED);
}

IN_LOOP(a_callback_stops_a_driven_node)
{
    open_log();
    program.hooks[DONE] = stop_and_append;
    OK(append_async());
    while (turn(alpha) == 0) {
    }
    assert_int_equal(program.calls[DONE], 1);
}

/* ---- what does not wait ---- */

LOG(calls_copy_their_bodies_and_do_not_wait_for_the_loop)
{
    char body[] = "x";
    struct zmqnet_item item;
    struct zmqnet_raft_timings timings;
    start();
    OK(zmqnet_raft_query_async(alpha, NULL, NULL, 0, LONG, on_submitted, NULL));
    AWAIT(program.calls[QUERY] == 1);
    uint64_t query_token = program.token;
    hold(HANDLER);
    OK(send_async(""));
    POLL(program.is_blocked);

    OK(zmqnet_answer(alpha, program.token, 0, body, 1));
    OK(zmqnet_raft_answer(raft, query_token, 0, body, 1));
    OK(send_async(body));
    OK(zmqnet_raft_append_async(raft, body, 1, LONG, on_done, NULL));
    OK(zmqnet_raft_submit_async(alpha, NULL, body, 1, LONG, on_submitted, NULL));
    OK(zmqnet_raft_query_async(alpha, NULL, body, 1, LONG, on_submitted, NULL));
    OK(zmqnet_raft_read_async(raft, LONG, on_read, NULL));
    OK(zmqnet_status_async(alpha, NULL, 0, on_status, NULL));
    OK(zmqnet_raft_timings_get(alpha, "", &timings, sizeof timings));
    OK(zmqnet_take(alpha, ZMQNET_QUEUE_RESULTS, &item, 1, 0));
    OK(zmqnet_take(alpha, ZMQNET_QUEUE_RESULTS, &item, 1, 1));
    assert_true(status_of(raft).term > 0);
    zmqnet_peers *file = zmqnet_node_peers(alpha);
    zmqnet_peers_free(&file);

    explicit_bzero(body, sizeof body);
    hold(NOTHING);
    AWAIT(program.calls[RECEIPT] == 5 && program.calls[DONE] == 1);
}

LOG(timeouts_do_not_wait_for_apply)
{
    start();
    block_in_apply();
    assert_int_not_equal(zmqnet_raft_append(raft, "x", 1, WITHIN(20), NULL), 0);
    assert_int_not_equal(zmqnet_raft_read(raft, WITHIN(20), on_read, NULL), 0);
    assert_int_not_equal(zmqnet_raft_submit(alpha, NULL, "x", 1, WITHIN(20), NULL), 0);
    assert_int_not_equal(zmqnet_raft_query(alpha, NULL, "x", 1, WITHIN(20), NULL), 0);
    assert_int_not_equal(zmqnet_raft_backup(alpha, NULL, backup_path, 20, NULL, NULL), 0);
    zmqnet_raft_transfer_leadership(raft);
    hold(NOTHING);
    OK(append());
    assert_int_equal(program.calls[READER], 0);
}

LOG(a_read_waits_for_its_reader)
{
    start();
    hold(READER);
    struct caller *reader = spawn(read_state);
    POLL(program.is_blocked);
    OK(zmqnet_stop(alpha, 0));
    assert_false(reader->has_returned);
    hold(NOTHING);
    OK(join(reader));
}

LOG(the_timeout_of_a_reload_does_not_wait_for_on_reload)
{
    zmqnet_status *status;
    struct zmqnet_diag late, diag;
    start();
    hold(RELOAD);
    assert_int_equal(zmqnet_reload(alpha, NULL, false, 20, &status, NULL, &late), ZMQNET_EUNKNOWN);
    hold(NOTHING);
    assert_int_equal(zmqnet_reload(alpha, NULL, false, 60000, &status, NULL, &diag),
                     ZMQNET_ECONFIG);
    assert_string_equal(diag.text, "no");
    assert_string_equal(late.text, "");
}

LOG(a_client_does_not_wait_for_a_silent_replica)
{
    zmqnet_node *client;
    zmqnet_status *status;
    start();
    zmqnet_peers *file = zmqnet_node_peers(alpha);
    OK(zmqnet_open(&client, file, NULL, NULL));
    zmqnet_peers_free(&file);
    OK(zmqnet_start(client));
    OK(zmqnet_status_get(client, "alpha", 60000, &status, NULL));
    zmqnet_status_free(&status);
    hold(HANDLER);
    OK(send_async("x"));
    POLL(program.is_blocked);
    assert_int_not_equal(zmqnet_status_get(client, "alpha", 20, &status, NULL), 0);
    assert_int_not_equal(zmqnet_reload(client, "alpha", false, 20, &status, NULL, NULL), 0);
    zmqnet_close(&client);
}

LOG(a_stop_does_not_wait_for_apply)
{
    start();
    hold(APPLY);
    struct caller *applied = spawn(append);
    POLL(program.is_blocked);
    uint64_t last = status_of(raft).last_index;
    struct caller *reader = spawn(read_state);
    struct caller *queued = spawn(append);
    POLL(status_of(raft).last_index > last);
    OK(append_async());
    OK(zmqnet_stop(alpha, 0));
    assert_int_equal(join(applied), ZMQNET_EUNKNOWN);
    assert_int_equal(join(queued), ZMQNET_EUNKNOWN);
    assert_int_equal(join(reader), ZMQNET_ECLOSED);
    hold(NOTHING);
    AWAIT(program.calls[DONE] == 1);
}

/* ---- closing ---- */

/* Returns once the loop has stopped the log. */
static struct caller *begin_close(void)
{
    struct caller *closer = spawn(close_log);
    POLL(*status_of(raft).leader == '\0');
    return closer;
}

static void finish_close(struct caller *closer)
{
    assert_false(closer->has_returned);
    hold(NOTHING);
    OK(join(closer));
    raft = NULL;
}

LOG(a_close_waits_for_apply_and_not_for_later_entries)
{
    stop_snapshot_ms = ZMQNET_NO_SNAPSHOT; /* which would include them */
    start();
    stop_snapshot_ms = 0;
    block_in_apply();
    uint64_t last = status_of(raft).last_index;
    OK(append_async());
    POLL(status_of(raft).commit_index > last);
    finish_close(begin_close());
    assert_true(program.calls[DONE] == 2 && program.status == ZMQNET_EUNKNOWN);
    zmqnet_close(&alpha);
    assert_int_equal(program.calls[APPLY], 1);
}

LOG(a_close_waits_for_save)
{
    start();
    hold(SAVE);
    struct caller *backup = spawn(back_up);
    POLL(program.is_blocked);
    OK(append());
    struct caller *closer = begin_close();
    assert_int_not_equal(join(backup), 0);
    finish_close(closer);
}

LOG(a_close_does_not_wait_for_the_grace_of_a_stop)
{
    start();
    OK(send_async(""));
    AWAIT(program.calls[HANDLER] == 1);
    struct caller *stopper = spawn(stop_slowly);
    POLL(zmqnet_status_async(alpha, NULL, 0, on_status, NULL) == ZMQNET_ECLOSED);
    zmqnet_raft_close(&raft);
    assert_int_equal(program.calls[RECEIPT], 0);
    OK(zmqnet_answer(alpha, program.token, 0, NULL, 0));
    OK(join(stopper));
}

static bool is_asleep(const struct caller *caller)
{
    char path[64], state = '?';
    snprintf(path, sizeof path, "/proc/self/task/%d/stat", (int)caller->id);
    FILE *file = fopen(path, "r");
    if (file) {
        assert_int_equal(fscanf(file, "%*d (%*[^)]) %c", &state), 1);
        fclose(file);
    }
    return state == 'S';
}

LOG(a_close_does_not_wait_for_another_log)
{
    open_log();
    open_second(alpha);
    OK(zmqnet_start(alpha));
    block_in_apply();
    OK(zmqnet_stop(alpha, 0));
    struct caller *closer = spawn(close_log);
    POLL(is_asleep(closer));
    zmqnet_raft_close(&second);
    finish_close(closer);
}

LOG(a_close_before_the_start_leaves_only_the_calls)
{
    leave_snapshot();
    files_remove_directory(data_dir);
    options.restore = backup_path;
    start();
    close_both();
    open_log(); /* with an event: the backup is restored already */
    OK(append_async());
    zmqnet_raft_close(&raft);
    zmqnet_node *first = alpha;
    open_log(); /* the data directory is free */
    close_both();
    program.calls[EVENT] = 0;
    OK(zmqnet_start(first));
    AWAIT(program.status == ZMQNET_ECLOSED);
    zmqnet_close(&first);
    assert_int_equal(program.calls[EVENT], 0);
}

static void on_signal(int number)
{
    (void)number;
    program.is_blocked = true;
    while (program.held != NOTHING)
        poll(NULL, 0, 1);
}

static int take(void)
{
    struct zmqnet_item item;
    return zmqnet_take(alpha, ZMQNET_QUEUE_RESULTS, &item, 1, -1);
}

LOG(a_signal_ends_a_take)
{
    start();
    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_signal, .sa_flags = SA_RESTART}, NULL);
    struct caller *taker = spawn(take);
    POLL(pthread_kill(taker->thread, SIGUSR1) != 0 || taker->has_returned);
    OK(join(taker));
}

static int close_node(void)
{
    zmqnet_node *handle = alpha;
    zmqnet_close(&handle);
    return 0;
}

static void on_close(void *arg)
{
    (void)arg;
    called(STATUS);
}

/* A signal handler keeps the thread from waking up. It would then have used freed memory. */
static void close_beside(int (*call)(void))
{
    alpha = open_node();
    OK(zmqnet_observe(alpha, &(struct zmqnet_callbacks){.on_close = on_close}));
    OK(zmqnet_start(alpha));
    OK(send_async(""));
    AWAIT(program.calls[HANDLER] == 1);
    struct caller *sleeper = spawn(call);
    POLL(is_asleep(sleeper));
    hold(CALLBACKS);
    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_signal}, NULL);
    pthread_kill(sleeper->thread, SIGUSR1);
    POLL(program.is_blocked);
    OK(zmqnet_answer(alpha, program.token, 0, NULL, 0));
    struct caller *closer = spawn(close_node);
    AWAIT(program.calls[STATUS] == 1);
    POLL(closer->has_returned || is_asleep(closer));
    finish_close(closer);
    join(sleeper);
    alpha = NULL;
}

LOG(a_daemon_does_not_wait_for_the_threads_of_its_parent)
{
    alpha = open_node();
    OK(zn_node_hold(alpha));
    int rc = in_child(close_node);
    zn_node_release(alpha);
    OK(rc);
}

LOG(a_close_waits_for_a_take_to_return) { close_beside(take); }

LOG(a_close_waits_for_a_stop_to_return) { close_beside(stop_slowly); }
