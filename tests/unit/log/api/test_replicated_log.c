/* SPDX-License-Identifier: MIT */
/*
 * A replicated log over loopback: three replicas in this process, whose states are the texts of all entries.
 */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/pidfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "log/group/internal.h" /* before the globals of the driver, which it would shadow */
#include "log/host/log.h"

#include "base/units.h"
#include "disk/driver/limits.h"
#include "disk/files/wal.h"
#include "files.h"
#include "mesh/api/api_driver.h"
#include "mesh/core/limits.h"
#include "mesh/loop/module.h"
#include "mesh/wire/log_protocol.h"
#include "os/clock.h"
#include "raft/limits.h"
#include "small_log.h"
#include "unit.h"
#include "zmqnet_raft.h"

#define STATE_MAX (4 * (64u << 10))
#define NO_CODE_BYTES                                                                              \
    99 /* the callbacks return no code for an entry, or a question, of this length */

#define SECOND                                                                                     \
    SEATS /* the replicas of a second log, in the same nodes, come behind those of the first one */

#define WITHIN(ms) (&(struct zmqnet_raft_call){.timeout_ms = (ms)})
/* As if the first try had ended as unknown. */
#define RETRY(first, ms) (&(struct zmqnet_raft_call){.timeout_ms = (ms), .retry = {(first)->id, 1}})

/* As AWAIT(), for what changes without a callback. */
#define POLL(condition)                                                                            \
    for (uint64_t until_ms = now_ms() + DEADLINE_S * 1000; !(condition); poll(NULL, 0, 1))         \
    assert_true(now_ms() < until_ms)

static char base_dir[64];
static const char *first_name; /* of the first log; NULL: it has none */
static bool apply_in_loop, save_in_thread, state_on_disk, stop_on_divergence;

static struct member {
    zmqnet_raft *raft;
    char text[STATE_MAX];
    size_t n;
    uint64_t log_id, index;            /* of the last entry */
    enum zmqnet_raft_event_kind fatal; /* 0: the log runs */
    int loads;
    int applies;          /* begun ones */
    bool is_faulty;       /* its state becomes another one with the entry FAULT */
    uint64_t wrong;       /* how often it did */
    pthread_mutex_t gate; /* a test that holds it stops `apply` */
    char why[512];
} members[SECOND + SEATS];

/* ---- the disk of all replicas ---- */

static bool disk_stops;
static int disk_waits; /* writes that had to wait */
static _Atomic bool disk_is_full;
static pid_t tester; /* a child that saves the state takes no lock */

static void disk_stop(bool stops)
{
    enter();
    disk_stops = stops;
    leave();
}

/* Takes the place of the function of libc. */
ssize_t pwrite(int fd, const void *data, size_t bytes, off_t offset)
{
    if (getpid() != tester)
        return syscall(SYS_pwrite64, fd, data, bytes, offset);
    enter();
    disk_waits += disk_stops;
    leave();
    enter();
    while (disk_stops && wait_change()) {
    }
    leave();
    errno = ENOSPC;
    return disk_is_full ? -1 : syscall(SYS_pwrite64, fd, data, bytes, offset);
}

/* As in Docker's default profile: the log writes with pwrite(). */
static bool ring_refused;

/* Takes the place of the function of liburing, in a build that has it. */
struct io_uring;
int io_uring_queue_init(unsigned entries, struct io_uring *ring, unsigned flags);
int io_uring_queue_init(unsigned entries, struct io_uring *ring, unsigned flags)
{
    int (*init)(unsigned, struct io_uring *, unsigned);
    *(void **)&init = dlsym(RTLD_NEXT, "io_uring_queue_init");
    return ring_refused ? -EPERM : init(entries, ring, flags);
}

/* A slow disk: a write of the ring begins only when somebody waits for it. */
static _Atomic bool ring_stalls;
static atomic_int ring_submits, ring_stalled_submits;

int io_uring_submit(struct io_uring *ring);
int io_uring_submit(struct io_uring *ring)
{
    int (*submit)(struct io_uring *);
    *(void **)&submit = dlsym(RTLD_NEXT, "io_uring_submit");
    if (ring_stalls) {
        ring_stalled_submits++;
        return 1;
    }
    int n = submit(ring);
    ring_submits += n > 0;
    return n;
}

/* ---- threads ---- */

static _Atomic int threads_left = -1; /* how many can be made until one fails; -1: all */

/* Takes the place of the function of libc. */
int pthread_create(pthread_t *thread, const pthread_attr_t *attr, void *(*run)(void *), void *arg)
{
    int (*make)(pthread_t *, const pthread_attr_t *, void *(*)(void *), void *);
    *(void **)&make = dlsym(RTLD_NEXT, "pthread_create");
    return threads_left >= 0 && threads_left-- == 0 ? EAGAIN : make(thread, attr, run, arg);
}

/* ---- the replicated state ---- */

#define FAULT "what time is it? "

#define PADDING_BYTES 1000003 /* of an entry that only fills the log */

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct member *m = arg;
    enter();
    m->applies++;
    leave();
    if (entry->body_bytes == PADDING_BYTES)
        return 0;
    pthread_mutex_lock(&m->gate);
    pthread_mutex_unlock(&m->gate);
    enter();
    if (entry->body_bytes > 0)
        memcpy(m->text + m->n, entry->body, entry->body_bytes);
    m->n += entry->body_bytes;
    m->log_id = entry->log_id;
    m->index = entry->index;
    m->wrong += m->is_faulty && entry->body_bytes == strlen(FAULT);
    leave();
    *reply = entry->body;
    *reply_bytes = entry->body_bytes;
    return entry->body_bytes == 1 ? REFUSAL : entry->body_bytes == NO_CODE_BYTES ? -1 : 0;
}

static uint64_t digest(void *arg) { return ((struct member *)arg)->wrong; }

/* Shared with the processes that save. */
static struct {
    _Atomic enum { SAVE_WORKS, SAVE_FAILS, SAVE_WAITS, SAVE_IS_ENDLESS, SAVE_WAYS } way;
    sem_t begun[SAVE_WAYS], go_on;
    _Atomic pid_t saver;
} * shared;

static struct member held[SECOND + SEATS]; /* for `save`, or what outlives a power failure */

static int save_begin(void *arg)
{
    const struct member *m = arg;
    held[m - members] = *m;
    return 0;
}

static int sync_state(struct zmqnet_position *position, void *arg)
{
    struct member *m = arg;
    enter();
    held[m - members] = *m;
    *position = (struct zmqnet_position){m->index > 0 ? m->log_id : 0, m->index};
    leave();
    return 0;
}

/* The process ends, and its computer too: what was not synced is lost. */
static void lose_power(int i)
{
    members[i].n = held[i].n;
    members[i].index = held[i].index;
}

static int save(FILE *to, void *arg)
{
    const struct member *m = arg;
    int way = shared->way;
    m = save_in_thread || state_on_disk ? &held[m - members] : m;
    shared->saver = getpid();
    sem_post(&shared->begun[way]);
    if (way == SAVE_FAILS)
        return save_in_thread ? -1 : raise(SIGKILL);
    if (way == SAVE_WAITS)
        sem_wait(&shared->go_on);
    while (way == SAVE_IS_ENDLESS && fputc(0, to) != EOF && fflush(to) == 0)
        poll(NULL, 0, 1);
    return fwrite(&m->index, sizeof m->index, 1, to) == 1 &&
                   fwrite(&m->n, sizeof m->n, 1, to) == 1 && fwrite(m->text, m->n + 1, 1, to) == 1
               ? 0
               : -1;
}

static void await_saves(int way, int n)
{
    for (int i = 0; i < n; i++) {
        struct timespec until = deadline();
        until.tv_sec += 2 * DEADLINE_S; /* many entries come before */
        assert_int_equal(sem_clockwait(&shared->begun[way], CLOCK_MONOTONIC, &until), 0);
    }
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    struct member *m = arg;
    enter();
    m->loads++;
    m->log_id = snapshot->log_id;
    bool loaded = fread(&m->index, sizeof m->index, 1, from) == 1 &&
                  fread(&m->n, sizeof m->n, 1, from) == 1 && fread(m->text, m->n + 1, 1, from) == 1;
    leave();
    return loaded ? 0 : -1;
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    struct member *m = arg;
    enter();
    m->fatal = event->fatal ? event->kind : 0;
    snprintf(m->why, sizeof m->why, "%s", event->text);
    leave();
}

static int answer(const struct zmqnet_query *query, const void **reply, size_t *reply_bytes,
                  void *arg)
{
    const struct member *m = arg;
    if (query->body_bytes == 0)
        return REFUSAL;
    if (query->body_bytes == NO_CODE_BYTES)
        return ZMQNET_CODE_MAX + 1;
    *reply = m->text;
    *reply_bytes = m->n;
    return 0;
}

/* ---- replicas ---- */

static void open_log(int i)
{
    char path[128];
    struct zmqnet_diag diag;
    struct member *m = &members[i];
    bool is_second = i >= SECOND;
    snprintf(path, sizeof path, "%s/%s%s", base_dir, names[i % SEATS], is_second ? "-second" : "");
    const struct zmqnet_raft_options o = {.data_dir = path,
                                          .name = is_second ? "second" : first_name,
                                          .apply = apply,
                                          .save = save,
                                          .save_begin =
                                              save_in_thread || state_on_disk ? save_begin : NULL,
                                          .sync = state_on_disk ? sync_state : NULL,
                                          .load = load,
                                          .digest = digest,
                                          .stop_on_divergence = stop_on_divergence,
                                          .on_event = on_event,
                                          .arg = &members[i],
                                          .apply_in_loop = apply_in_loop,
                                          .leases = apply_in_loop,
                                          .clients = true,
                                          .query = answer};
    m->fatal = 0;
    m->loads = m->applies = 0;
    if (!state_on_disk)
        *m = (struct member){.gate = PTHREAD_MUTEX_INITIALIZER, .is_faulty = m->is_faulty};
    if (!is_second)
        seat_open(i);
    if (zmqnet_raft_open(&m->raft, seats[i % SEATS].node, &o, &diag) != 0)
        fail_msg("%s", diag.text);
}

static void start(int i)
{
    open_log(i);
    assert_int_equal(zmqnet_start(seats[i].node), 0);
}

static void stop(int i)
{
    int seat = i % SEATS;
    zmqnet_raft_close(&members[i].raft);
    if (!members[seat].raft && !members[SECOND + seat].raft)
        zmqnet_close(&seats[seat].node);
}

static void start_all(void)
{
    for (int i = 0; i < SEATS; i++)
        start(i);
}

static void stop_all(void)
{
    for (int i = 0; i < SECOND + SEATS; i++)
        if (members[i].raft)
            stop(i);
}

static void lose_directory_named(const char *name)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", base_dir, name);
    files_remove_directory(path);
}

static void lose_directory(int i) { lose_directory_named(names[i]); }

static int with_directory(void **state)
{
    snprintf(base_dir, sizeof base_dir, "/tmp/zmqnet-log-XXXXXX");
    ring_refused = false;
    disk_is_full = false;
    tester = getpid();
    shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    sem_init(&shared->go_on, 1, 0);
    for (int way = 0; way < SAVE_WAYS; way++)
        sem_init(&shared->begun[way], 1, 0);
    int rc = mkdtemp(base_dir) ? with_peers(state) : -1;
    stop_snapshot_ms = ZMQNET_NO_SNAPSHOT; /* most tests stop a replica to have it replay */
    return rc;
}

/* The same with the callbacks in the loop. */
static int with_directory_in_loop(void **state)
{
    apply_in_loop = true;
    return with_directory(state);
}

static int with_directory_and_thread(void **state)
{
    save_in_thread = true;
    return with_directory(state);
}

static int with_state_on_disk(void **state)
{
    state_on_disk = true;
    for (int i = 0; i < SEATS; i++)
        members[i] = (struct member){.gate = PTHREAD_MUTEX_INITIALIZER};
    return with_directory(state);
}

static int end_all(void **state)
{
    char second[32];
    stop_all();
    files_end();
    for (int i = 0; i < SEATS; i++) {
        snprintf(second, sizeof second, "%s-second", names[i]);
        lose_directory(i);
        lose_directory_named(second);
    }
    first_name = NULL;
    files_remove_directory(base_dir);
    munmap(shared, sizeof *shared);
    apply_in_loop = save_in_thread = state_on_disk = stop_on_divergence = false;
    memset(members, 0, sizeof members);
    return close_all(state);
}

static void append(int i, const char *text)
{
    zmqnet_result *applied;
    int rc = zmqnet_raft_append(members[i].raft, text, strlen(text), WITHIN(20000), &applied);
    if (rc != 0)
        fail_msg("%s: %s", names[i % SEATS], zmqnet_error_text(rc));
    assert_true(applied->index > 0);
    assert_int_equal(applied->code, strlen(text) == 1 ? REFUSAL : 0);
    assert_int_equal(applied->reply_bytes, strlen(text));
    assert_memory_equal(applied->reply, text, strlen(text));
    zmqnet_result_free(&applied);
}

static bool has(int i, const char *text)
{
    return members[i].n == strlen(text) && memcmp(members[i].text, text, members[i].n) == 0;
}

static bool all_have(const char *text)
{
    return has(ALPHA, text) && has(BRAVO, text) && has(CHARLIE, text);
}

static struct zmqnet_raft_status status_of(int i)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(members[i].raft, &status, sizeof status);
    return status;
}

/* Of the log of this replica, as the replica knows; -1: none. */
static int leader_of(int i)
{
    const struct zmqnet_raft_status status = status_of(i);
    for (int leader = 0; leader < SEATS; leader++)
        if (strcmp(status.leader, names[leader]) == 0)
            return leader;
    return -1;
}

/* Sends bytes to the replica as a client of the log does. The response is valid until the next one. */
static struct zn_log_response send_bytes(zmqnet_node *from, int to, enum zn_log_operation operation,
                                         const void *message, size_t bytes)
{
    static uint8_t reply[ZMQNET_ENTRY_MAX];
    const struct zmqnet_call call = {
        .channel = ZMQNET_CHANNEL_LOG, .timeout_ms = 20000, .idempotent = true};
    zmqnet_receipt *receipt = NULL;
    int rc = zmqnet_request(from, names[to], message, bytes, &call, &receipt);
    assert_true(rc == 0 || rc == ZMQNET_EREFUSED);
    const struct zn_log_response received = zn_log_response_of(receipt, operation);
    const struct zn_log_response response = {
        .status = received.status,
        .index = received.index,
        .reply = reply,
        .reply_bytes = received.reply_bytes,
        .entry = {.bytes = received.entry.bytes, .has_result = received.entry.has_result}};
    if (received.reply_bytes > 0)
        memcpy(reply, received.reply, received.reply_bytes);
    zmqnet_receipt_free(&receipt);
    return response;
}

static struct zn_log_response send_request(zmqnet_node *from, int to,
                                           const struct zn_log_request *request)
{
    uint8_t message[512];
    assert_true(zn_log_request_bytes_max(request) <= sizeof message);
    return send_bytes(from, to, request->operation, message,
                      zn_log_request_encode(request, message));
}

/* ---- tests ---- */

#define LOG(name) TEST_WITH(name, with_directory, end_all)
#define ON_DISK(name) TEST_WITH(name, with_state_on_disk, end_all)

LOG(all_replicas_apply_the_same)
{
    start_all();
    append(ALPHA, "one ");
    append(BRAVO, "two ");
    append(CHARLIE, "3");
    AWAIT(all_have("one two 3"));
    stop_all();
    start_all();
    append(BRAVO, " four");
    AWAIT(all_have("one two 3 four"));
}

static void look(int status, void *arg)
{
    (void)status;
    char *text = arg;
    snprintf(text, 64, "%.*s", (int)members[CHARLIE].n, members[CHARLIE].text);
}

static int find_leader(void)
{
    int leader;
    do { /* on a busy machine, a leader may just have stepped down */
        assert_int_equal(zmqnet_raft_read(members[ALPHA].raft, WITHIN(20000), NULL, NULL), 0);
        leader = leader_of(ALPHA);
    } while (leader < 0);
    return leader;
}

LOG(a_majority_goes_on)
{
    start_all();
    append(ALPHA, "one ");
    int leader = find_leader();
    stop(leader);
    int other = (leader + 1) % SEATS;
    append(other, "two ");
    start(leader);
    append(leader, "three");
    AWAIT(all_have("one two three"));
}

static bool follows_another(int i)
{
    int leader = leader_of(i);
    return leader >= 0 && leader != i;
}

/* ---- several logs ---- */

static void start_both(void)
{
    for (int i = 0; i < SEATS; i++) {
        open_log(i);
        open_log(SECOND + i);
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    }
}

/* Two logs on one mesh: each has its own entries and leader, and one ends at a replica while the other goes on. */
LOG(two_logs_share_a_mesh)
{
    start_both();
    append(ALPHA, "one ");
    append(SECOND + BRAVO, "first ");
    int leader = leader_of(SECOND + BRAVO);
    while (leader < 0 || leader == leader_of(ALPHA)) {
        if (leader >= 0)
            zmqnet_raft_transfer_leadership(members[SECOND + leader].raft);
        append(SECOND + BRAVO, "");
        leader = leader_of(SECOND + BRAVO);
    }
    zmqnet_status *status;
    assert_int_equal(zmqnet_status_get(seats[leader].node, NULL, 0, &status, NULL), 0);
    assert_int_equal(status->logs_n, 2);
    assert_string_equal(status->logs[1].name, "second");
    assert_string_equal(status->logs[1].leader, names[leader]);
    zmqnet_status_free(&status);
    stop(SECOND + leader);
    append(leader, "two ");
    append(SECOND + (leader + 1) % SEATS, "second ");
    for (int i = 0; i < SEATS; i++) {
        AWAIT(has(i, "one two "));
        AWAIT(i == leader || has(SECOND + i, "first second "));
    }
    stop_all();
    start_both();
    append(ALPHA, "three");
    append(SECOND + ALPHA, "third");
    for (int i = 0; i < SEATS; i++)
        AWAIT(has(i, "one two three") && has(SECOND + i, "first second third"));
}

/* A log that names its members needs no other replica, but others can append and ask. */
LOG(a_log_may_have_some_of_the_replicas)
{
    zmqnet_result *a;
    static const char logs[] =
        ",\"logs\": [{\"name\": \"paris\", \"members\": [\"alpha\", \"charlie\"]}]}";
    char text[1024];
    peers_text(text, sizeof text - sizeof logs);
    memcpy(strrchr(text, '}'), logs, sizeof logs);
    zmqnet_peers_free(&peers);
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL), 0);
    first_name = "paris";
    start(ALPHA);
    start(CHARLIE);
    append(ALPHA, "one ");
    AWAIT(has(CHARLIE, "one "));
    start(BRAVO);
    append(BRAVO, "two ");
    append(BRAVO, "3");
    for (int i = 0; i < SEATS; i++) {
        assert_int_equal(zmqnet_raft_query(seats[i].node, NULL, "all", 3, WITHIN(20000), &a), 0);
        assert_int_equal(a->reply_bytes, 9);
        assert_memory_equal(a->reply, "one two 3", 9);
        zmqnet_result_free(&a);
    }
    assert_true(has(BRAVO, ""));
    stop(CHARLIE);
    assert_int_equal(zmqnet_raft_append(members[BRAVO].raft, "late", 4, WITHIN(500), NULL),
                     ZMQNET_EUNKNOWN);
}

LOG(names_of_logs_are_checked)
{
    char path[128];
    struct zmqnet_diag diag;
    zmqnet_raft *raft;
    snprintf(path, sizeof path, "%s/alpha-second", base_dir);
    struct zmqnet_raft_options o = {.data_dir = path, .apply = apply, .save = save, .load = load};
    open_log(ALPHA);
    assert_int_equal(zmqnet_raft_open(&raft, seats[ALPHA].node, &o, &diag), ZMQNET_ESTATE);
    assert_non_null(strstr(diag.text, "must have a unique name"));
    o.name = "a name";
    assert_int_equal(zmqnet_raft_open(&raft, seats[ALPHA].node, &o, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_raft_open(&raft, seats[ALPHA].node, &o, &diag), ZMQNET_EINVAL);
    assert_non_null(strstr(diag.text, "the log name \"a name\" is not valid"));
    assert_null(strstr(diag.text, "zmqnet_")); /* the packages show it, too */
    o.name = "second";
    assert_int_equal(zmqnet_raft_open(&raft, seats[ALPHA].node, &o, &diag), 0);
    zmqnet_raft_close(&raft);
}

LOG(a_leader_transfers_leadership)
{
    start_all();
    append(ALPHA, "one ");
    int leader = find_leader();
    zmqnet_raft_transfer_leadership(members[leader].raft);
    POLL(follows_another(leader));
    append(leader, "two");
    assert_true(has(leader, "one two"));
}

/* Without a sign of the leader the others would elect another one within two time-outs. Returns whether it has led for
 * longer than that while `apply` did not return: until it counted as stuck, and transferred leadership. */
static bool goes_on_without_apply(void)
{
    int leader = find_leader();
    const struct zmqnet_raft_status before = status_of(leader);
    pthread_mutex_lock(&members[leader].gate);
    uint64_t begin_us = zn_clock_us();
    while (status_of((leader + 1) % SEATS).term == before.term) {
        assert_true(zn_clock_us() < begin_us + DEADLINE_S * ZN_SECOND);
        append((leader + 1) % SEATS, "xx");
    }
    uint64_t led_us = zn_clock_us() - begin_us;
    const struct zmqnet_raft_status after = status_of(leader);
    pthread_mutex_unlock(&members[leader].gate);
    assert_true(after.applied_index < after.commit_index);
    assert_true(after.commit_index > before.commit_index + 2);
    return led_us >= 2 * ZN_RAFT_ELECTION_US;
}

LOG(a_slow_apply_delays_neither_disk_nor_elections)
{
    int rounds = 5; /* on a busy machine, a leader may step down for another reason */
    start_all();
    append(ALPHA, "one ");
    while (!goes_on_without_apply())
        assert_true(--rounds > 0);
}

static void ignore(const zmqnet_result *applied, void *arg) { (void)applied, (void)arg; }

/* A backup may freeze the file system for seconds. The broadcast follows the entry on the same connections. */
LOG(a_stopped_disk_delays_only_the_log)
{
    zmqnet_receipt *receipt;
    ring_refused = true;
    start_all();
    append(ALPHA, "one ");
    int leader = find_leader();
    disk_stop(true);
    int appended =
        zmqnet_raft_append_async(members[leader].raft, "two", 3, WITHIN(20000), ignore, NULL);
    int sent = zmqnet_broadcast(seats[leader].node, "hello", 5, NULL, &receipt);
    enter();
    bool waits = has(leader, "one ");
    leave();
    disk_stop(false);
    free(receipt);
    assert_int_equal(appended, 0);
    assert_int_equal(sent, 0);
    assert_true(waits);
    AWAIT(all_have("one two"));
}

static bool is_full(int i)
{
    const struct zmqnet_raft_status s = status_of(i);
    return strstr(members[i].why, strerror(ENOSPC)) && s.disk_error == ENOSPC && !s.ready;
}

LOG(a_full_disk_delays_entries)
{
    ring_refused = true;
    start_all();
    append(ALPHA, "one ");
    AWAIT(all_have("one "));
    disk_is_full = true;
    int rc = zmqnet_raft_append_async(members[ALPHA].raft, "two", 3, WITHIN(20000), ignore, NULL);
    AWAIT(is_full(ALPHA) + is_full(BRAVO) + is_full(CHARLIE) >= 2 && all_have("one "));
    disk_is_full = false;
    assert_int_equal(rc, 0);
    for (int i = 0; i < SEATS; i++)
        AWAIT(has(i, "one two") && status_of(i).ready);
}

/* The handler of the program answers nothing, so the requests behind wait for room. A long entry takes another way than
 * a short one. */
LOG(a_full_queue_delays_only_requests)
{
    static char text[2 * (64u << 10)] = "one two";
    const struct zmqnet_call call = {.timeout_ms = 60000, .attempts = 1};
    start_all();
    append(ALPHA, "one ");
    int leader = find_leader(), other = (leader + 1) % SEATS;
    on_message(other, never_answer);
    for (int i = 0; i < ZN_INFLIGHT_MESSAGES_MAX / 2; i++)
        assert_int_equal(
            zmqnet_request_async(seats[leader].node, names[other], "x", 1, &call, collect, &none),
            0);
    AWAIT(seats[other].handled >= ZN_INFLIGHT_MESSAGES_MAX / 4); /* the peer is near */
    append(leader, "two");
    AWAIT(has(other, text));
    memset(text + strlen(text), '3', sizeof text - 1 - strlen(text));
    append(leader, text + strlen("one two"));
    AWAIT(has(other, text));
}

LOG(a_read_sees_what_was_acknowledged_anywhere)
{
    char seen[64] = "", wanted[64] = "";
    start_all();
    for (int i = 0; i < 20; i++) {
        append(i % 2 ? ALPHA : BRAVO, i % 2 ? "ab" : "cd");
        snprintf(wanted + strlen(wanted), 3, "%s", i % 2 ? "ab" : "cd");
        assert_int_equal(zmqnet_raft_read(members[CHARLIE].raft, WITHIN(20000), look, seen), 0);
        assert_string_equal(seen, wanted);
    }
}

LOG(without_a_majority_nothing_is_applied)
{
    char seen[64];
    start_all();
    append(ALPHA, "one ");
    stop(BRAVO);
    stop(CHARLIE);
    assert_int_not_equal(zmqnet_raft_append(members[ALPHA].raft, "two", 3, WITHIN(300), NULL), 0);
    assert_int_equal(zmqnet_raft_read(members[ALPHA].raft, WITHIN(300), look, seen),
                     ZMQNET_ENOLEADER);
    assert_true(has(ALPHA, "one "));
}

static void note_and_wait(const zmqnet_result *applied, void *status)
{
    enter();
    *(int *)status = applied->status;
    leave();
    pthread_mutex_lock(&members[ALPHA].gate);
    pthread_mutex_unlock(&members[ALPHA].gate);
}

/* The callback that hears of it takes long, and meanwhile there is a leader again. */
LOG(an_append_that_has_failed_is_never_applied)
{
    static int status;
    status = 0;
    start_all();
    append(ALPHA, "one ");
    stop(BRAVO);
    stop(CHARLIE);
    while (leader_of(ALPHA) >= 0)
        sched_yield();
    pthread_mutex_lock(&members[ALPHA].gate);
    int rc =
        zmqnet_raft_append_async(members[ALPHA].raft, "two ", 4, WITHIN(1), note_and_wait, &status);
    AWAIT(rc != 0 || status != 0);
    start(BRAVO);
    while (leader_of(ALPHA) < 0)
        sched_yield();
    pthread_mutex_unlock(&members[ALPHA].gate);
    assert_int_equal(rc, 0);
    assert_int_equal(status, ZMQNET_ENOLEADER);
    append(ALPHA, "three");
    assert_true(has(ALPHA, "one three"));
}

LOG(a_failed_open_leaves_the_node_unchanged)
{
    char path[128];
    struct zmqnet_diag diag;
    const struct zmqnet_channel_options channel = {.handler = answer_name};
    snprintf(path, sizeof path, "%s/alpha", base_dir);
    const struct zmqnet_raft_options o = {
        .data_dir = path, .apply = apply, .save = save, .load = load, .clients = true};
    message_max =
        ZMQNET_ENTRY_MAX; /* the others would drop long entries, and the log would stand still */
    seat_open(BRAVO);
    assert_int_equal(zmqnet_raft_open(&members[BRAVO].raft, seats[BRAVO].node, &o, &diag),
                     ZMQNET_EINVAL);
    message_max = 0;
    seat_open(ALPHA);
    zmqnet_node *node = seats[ALPHA].node;
    assert_int_equal(zmqnet_open_channel(node, ZMQNET_CHANNEL_LOG, &channel), 0);
    assert_int_equal(zmqnet_raft_open(&members[ALPHA].raft, node, &o, &diag), ZMQNET_ESTATE);
    assert_null(members[ALPHA].raft);
    assert_int_equal(zmqnet_open_channel(node, ZMQNET_CHANNEL_LOG, NULL), 0);
    assert_int_equal(zmqnet_raft_open(&members[ALPHA].raft, node, &o, &diag), 0);
}

/* Regression: it was refused only after it had read the node's peers, which a reload frees. */
LOG(a_running_node_is_refused_before_anything_is_opened)
{
    char path[128];
    zmqnet_raft *raft;
    snprintf(path, sizeof path, "%s/alpha-late", base_dir);
    const struct zmqnet_raft_options o = {
        .name = "late", .data_dir = path, .apply = apply, .save = save, .load = load};
    start(ALPHA);
    assert_int_equal(zmqnet_raft_open(&raft, seats[ALPHA].node, &o, NULL), ZMQNET_ESTATE);
    assert_int_equal(access(path, F_OK), -1);
}

LOG(a_node_without_a_thread_can_start_later)
{
    for (int i = 0; i < SEATS; i++) {
        open_log(i);
        threads_left = 0;
        assert_int_equal(zmqnet_start(seats[i].node), ZMQNET_ESYSTEM);
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    }
    append(ALPHA, "one");
}

LOG(before_bootstrap_appends_end_in_time)
{
    start(ALPHA);
    start(BRAVO);
    assert_int_equal(zmqnet_raft_append(members[ALPHA].raft, "x", 1, WITHIN(100), NULL),
                     ZMQNET_ENOLEADER);
}

static void *stop_alpha(void *arg)
{
    stop(ALPHA);
    return arg;
}

/* A user would have seen: zmqnet_raft_close() never returns. */
LOG(a_log_can_be_closed_during_bootstrap)
{
    pthread_t closer;
    for (int i = 0; i < SEATS; i++)
        open_log(i);
    disk_waits = 0;
    disk_stop(true);
    for (int i = 0; i < SEATS; i++)
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    AWAIT(disk_waits > 0); /* of alpha, which forms the log */
    zmqnet_raft *raft = members[ALPHA].raft;
    assert_int_equal(pthread_create(&closer, NULL, stop_alpha, NULL), 0);
    while (zmqnet_raft_append_async(raft, "x", 1, WITHIN(20000), ignore, NULL) != ZMQNET_ECLOSED)
        sched_yield();
    disk_stop(false);
    pthread_join(closer, NULL);
}

static void open_files(struct zn_datadir *dir, struct zn_logdir *log, const char *path,
                       const char *replica)
{
    struct zn_fault fault;
    assert_int_equal(zn_datadir_open(dir, path, &fault), 0);
    assert_int_equal(zn_datadir_lock(dir, &fault), 0);
    assert_int_equal(zn_logdir_read(log, dir, "", &fault), 0);
    assert_int_equal(zn_logdir_claim(log, &(struct zn_claim){.replica = replica}, &fault), 0);
}

/* A new data directory, as it is made when the clock was set back. */
static void make_directory_with_low_number(int i)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", base_dir, names[i]);
    struct zn_datadir dir;
    struct zn_logdir log;
    struct zn_fault fault;
    open_files(&dir, &log, path, names[i]);
    dir.entries.at[0].storage_id = log.metadata.storage_id = 5;
    assert_int_equal(zn_logdir_update(&log, log.metadata, &fault), 0);
    assert_int_equal(zn_datadir_update(&dir, dir.manifest, &fault), 0);
    zn_logdir_close(&log);
    zn_datadir_close(&dir);
}

/* The metadata cannot note which log this is. The replica tries again. */
LOG(a_failure_during_bootstrap_harms_nothing)
{
    char path[128];
    struct zmqnet_raft_status status = {0};
    start(ALPHA);
    snprintf(path, sizeof path, "%s/alpha/raft/METADATA", base_dir);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(mkdir(path, 0700), 0);
    start(BRAVO);
    start(CHARLIE);
    AWAIT(strstr(members[ALPHA].why, "METADATA"));
    assert_int_equal(rmdir(path), 0);
    append(ALPHA, "one");
    stop_all();
    start(ALPHA);
    for (uint64_t end_us = zn_clock_us() + DEADLINE_S * ZN_SECOND;
         status.term == 0 && zn_clock_us() < end_us;)
        zmqnet_raft_status_get(members[ALPHA].raft, &status, sizeof status);
    assert_true(status.last_index > 0);
}

/* Its status changes without a callback. */
static void await_ready(int i)
{
    for (uint64_t end_ms = now_ms() + DEADLINE_S * 1000; !status_of(i).ready && now_ms() < end_ms;)
        append(i, "");
    assert_true(status_of(i).ready);
}

LOG(a_lost_data_directory_is_repaired)
{
    start_all();
    append(ALPHA, "one ");
    append(BRAVO, "two ");
    stop(BRAVO);
    lose_directory(BRAVO);
    start(BRAVO);
    append(BRAVO, "three ");
    assert_true(has(BRAVO, "one two three "));
    stop(BRAVO);
    lose_directory(BRAVO);
    make_directory_with_low_number(BRAVO);
    start(BRAVO);
    append(BRAVO, "four");
    await_ready(BRAVO);
}

/* A user would have seen: a replica that lacks what it had acknowledged is of use again only after somebody has removed
 * its data directory. */
LOG(a_corrupt_wal_is_repaired)
{
    char path[128];
    start_all();
    append(ALPHA, "one ");
    append(BRAVO, "two ");
    stop(BRAVO);
    snprintf(path, sizeof path, "%s/bravo/wal-1", base_dir);
    assert_int_equal(truncate(path, 0), 0);
    start(BRAVO);
    append(BRAVO, "three");
    assert_true(has(BRAVO, "one two three"));
    await_ready(BRAVO);
    stop(ALPHA);
    append(CHARLIE, "!"); /* with bravo's vote */
}

static void copy_directory(const char *from, const char *to)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", base_dir, from);
    DIR *d = opendir(path);
    assert_non_null(d);
    lose_directory_named(to);
    snprintf(path, sizeof path, "%s/%s", base_dir, to);
    assert_int_equal(mkdir(path, 0700), 0);
    int target = open(path, O_RDONLY | O_DIRECTORY);
    for (struct dirent *e; (e = readdir(d)) != NULL;) {
        if (strcmp(e->d_name, "raft") == 0) {
            char inner_from[64], inner_to[64];
            snprintf(inner_from, sizeof inner_from, "%s/raft", from);
            snprintf(inner_to, sizeof inner_to, "%s/raft", to);
            copy_directory(inner_from, inner_to);
            continue;
        }
        int in = openat(dirfd(d), e->d_name, O_RDONLY);
        int out = openat(target, e->d_name, O_CREAT | O_WRONLY, 0600); /* -1: `.` and `..` */
        while (out >= 0 && copy_file_range(in, NULL, out, NULL, 1u << 30, 0) > 0)
            ;
        close(in);
        close(out);
    }
    close(target);
    closedir(d);
}

/* A user would have seen: an acknowledged entry is gone. Only alpha and bravo have it, and bravo's data directory is
 * replaced by a stale one. */
LOG(a_stale_data_directory_is_repaired)
{
    start_all();
    append(ALPHA, "one ");
    stop(BRAVO);
    copy_directory("bravo", "aside");
    start(BRAVO);
    await_ready(BRAVO);
    stop(CHARLIE);
    append(ALPHA, "two ");
    append(BRAVO, "three ");
    stop(BRAVO);
    copy_directory("aside", "bravo");
    lose_directory_named("aside");
    start(CHARLIE);
    start(BRAVO);
    AWAIT(strstr(members[BRAVO].why, "the data directory is stale"));
    await_ready(BRAVO);
    stop(ALPHA);
    append(CHARLIE, "four");
    assert_true(has(CHARLIE, "one two three four"));
}

/* Only one replica remembers the log, and nobody knows what the two others had. Their disks may come back. Alpha would
 * form a new log. */
LOG(a_minority_repairs_nobody)
{
    char path[128], aside[128];
    start_all();
    append(BRAVO, "one");
    snprintf(path, sizeof path, "%s/alpha", base_dir);
    snprintf(aside, sizeof aside, "%s/aside", base_dir);
    stop(ALPHA);
    stop(CHARLIE);
    assert_int_equal(rename(path, aside), 0);
    lose_directory(CHARLIE);
    start(ALPHA);
    start(CHARLIE);
    AWAIT(strstr(members[CHARLIE].why, "too few other replicas have the log"));
    AWAIT(strstr(members[ALPHA].why, "too few other replicas have the log"));
    stop(ALPHA);
    lose_directory(ALPHA);
    assert_int_equal(rename(aside, path), 0);
    start(ALPHA);
    append(CHARLIE, " two");
    assert_true(has(CHARLIE, "one two"));
}

LOG(clients_append_through_any_replica)
{
    start_all();
    AWAIT(sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_UP));
    client_start("alpha");
    assert_int_equal(zmqnet_raft_submit(outsider.node, NULL, "one two ", 8, WITHIN(20000), NULL),
                     0);
    zmqnet_result *a = NULL;
    assert_int_equal(zmqnet_raft_submit(outsider.node, NULL, "three", 5, WITHIN(20000), &a), 0);
    assert_true(a->status == 0 && a->code == 0 && a->index > 0 && a->reply_bytes == 5);
    assert_memory_equal(a->reply, "three", 5);
    zmqnet_result_free(&a);
    assert_int_equal(zmqnet_raft_submit(outsider.node, NULL, "!", 1, WITHIN(20000), &a), 0);
    assert_true(a->status == 0 && a->code == REFUSAL && a->index > 0 && a->reply_bytes == 1);
    zmqnet_result_free(&a);
    assert_int_equal(zmqnet_raft_query(outsider.node, NULL, "all", 3, WITHIN(20000), &a), 0);
    assert_true(a->status == 0 && a->code == 0 && a->index == 0 && a->reply_bytes == 14);
    assert_memory_equal(a->reply, "one two three!", 14);
    zmqnet_result_free(&a);
    assert_int_equal(zmqnet_raft_query(outsider.node, NULL, NULL, 0, WITHIN(20000), &a), 0);
    assert_int_equal(a->code, REFUSAL);
    zmqnet_result_free(&a);
    AWAIT(all_have("one two three!"));
    assert_int_equal(zmqnet_raft_submit(outsider.node, "other", "x", 1, WITHIN(20000), NULL),
                     ZMQNET_ENOLOG);
}

/* An operator would have seen: without a leader, the questions of a single client take gigabytes for five minutes. */
LOG(queries_of_a_client_have_a_quota)
{
    static uint8_t body[ZMQNET_ENTRY_MAX], query[2 * ZMQNET_ENTRY_MAX];
    const struct zn_log_request request = {.operation = ZN_LOG_QUERY,
                                           .timeout_ms = 300000,
                                           .leader_wait_ms = 300000,
                                           .body = body,
                                           .body_bytes = sizeof body - 16};
    size_t query_bytes = zn_log_request_encode(&request, query);
    const struct zmqnet_call call = {
        .channel = ZMQNET_CHANNEL_LOG, .timeout_ms = 300000, .attempts = 1};
    start(ALPHA);
    client_start("alpha");
    for (int i = 0; i < 17; i++)
        assert_int_equal(
            zmqnet_request_async(outsider.node, "alpha", query, query_bytes, &call, collect, &done),
            0);
    AWAIT(done.times == 1);
    assert_int_equal(done.receipt->deliveries[0].code, ZMQNET_CODE_TRY_ANOTHER);
}

/* A user would have seen: after "unknown", nobody can append the entry again without the danger that it is applied twice. */
LOG(an_append_can_be_retried)
{
    zmqnet_result *first, *again;
    start_all();
    AWAIT(all_up());
    client_start(NULL);
    assert_int_equal(zmqnet_raft_submit(outsider.node, NULL, "one ", 4, WITHIN(20000), &first), 0);
    assert_int_equal(
        zmqnet_raft_submit(outsider.node, NULL, "one ", 4, RETRY(first, 20000), &again), 0);
    assert_true(first->index > 0 && again->index == first->index);
    assert_int_equal(again->id.seq, first->id.seq);
    zmqnet_result_free(&first);
    zmqnet_result_free(&again);
    const zmqnet_result foreign = {.id = {1, 1}};
    assert_int_equal(
        zmqnet_raft_submit(outsider.node, NULL, "one ", 4, RETRY(&foreign, 20000), NULL),
        ZMQNET_EINVAL);

    zmqnet_raft *raft = members[BRAVO].raft;
    assert_int_equal(zmqnet_raft_append(raft, "two ", 4, WITHIN(20000), &first), 0);
    assert_int_equal(zmqnet_raft_append(raft, "two ", 4, RETRY(first, 20000), NULL), 0);
    zmqnet_result_free(&first);
    append(CHARLIE, "three");
    AWAIT(all_have("one two three"));
}

/* A user would have seen: the retry says that the entry will never be applied, and the first try is applied later. */
LOG(a_retry_without_a_leader_is_unknown)
{
    zmqnet_result *first, *again;
    start_all();
    zmqnet_raft *raft = members[ALPHA].raft;
    assert_int_equal(zmqnet_raft_append(raft, "one ", 4, WITHIN(20000), &first), 0);
    stop(BRAVO);
    stop(CHARLIE);
    POLL(leader_of(ALPHA) < 0);
    assert_int_equal(zmqnet_raft_append(raft, "one ", 4, RETRY(first, 50), &again),
                     ZMQNET_EUNKNOWN);
    assert_int_equal(again->retry_token.id.seq, first->id.seq);
    assert_int_equal(again->retry_token.since, 1);
    zmqnet_result_free(&first);
    zmqnet_result_free(&again);
}

static _Atomic bool restarts;

static void *submit_meanwhile(void *failed)
{
    while (restarts)
        *(int *)failed +=
            zmqnet_raft_submit(outsider.node, NULL, NULL, 0, WITHIN(20000), NULL) != 0;
    return NULL;
}

/* A user would have seen: two or three failed appends with each restart of a replica. */
LOG(clients_of_any_replica_notice_no_restart)
{
    pthread_t clients[8];
    int failed[8] = {0}, sum = 0;
    start_all();
    AWAIT(all_up());
    client_start(NULL);
    restarts = true;
    for (int i = 0; i < 8; i++)
        assert_int_equal(pthread_create(&clients[i], NULL, submit_meanwhile, &failed[i]), 0);
    for (int i = 0; i < 2 * SEATS; i++) {
        append(i % SEATS, "one "); /* the replica has caught up */
        stop(i % SEATS);
        start(i % SEATS);
        append(i % SEATS, "two ");
    }
    restarts = false;
    for (int i = 0; i < 8; i++) {
        pthread_join(clients[i], NULL);
        sum += failed[i];
    }
    assert_int_equal(sum, 0);
}

LOG(other_results_of_callbacks_count_as_1)
{
    static const char text[NO_CODE_BYTES];
    zmqnet_result *a = NULL;
    start_all();
    AWAIT(sees(&seats[ALPHA], CHARLIE, ZMQNET_STATE_UP));
    client_start("alpha");
    assert_int_equal(zmqnet_raft_submit(outsider.node, NULL, text, sizeof text, WITHIN(20000), &a),
                     0);
    assert_int_equal(a->code, 1);
    zmqnet_result_free(&a);
    assert_int_equal(zmqnet_raft_query(outsider.node, NULL, text, sizeof text, WITHIN(20000), &a),
                     0);
    assert_int_equal(a->code, 1);
    zmqnet_result_free(&a);
}

/* ---- a caller that sleeps longer than the log lives ---- */

static int bell[2]; /* a pair of sockets: the sleeper has the second */
static _Atomic bool was_woken;

/* Holds the thread, wherever it is. */
static void sleep_on(int signal)
{
    char byte = 0;
    (void)signal;
    was_woken = write(bell[1], &byte, 1) == 1 &&
                poll(&(struct pollfd){.fd = bell[1], .events = POLLIN}, 1, 1000 * DEADLINE_S) == 1;
}

static _Atomic pid_t caller_id;

static void *append_two(void *arg)
{
    caller_id = gettid();
    append(*(int *)arg, "two");
    return NULL;
}

/* Whether the kernel has put the thread to sleep. */
static bool caller_waits(void)
{
    char path[64], state = '?';
    snprintf(path, sizeof path, "/proc/self/task/%d/stat", (int)caller_id);
    FILE *file = fopen(path, "r");
    assert_non_null(file);
    assert_int_equal(fscanf(file, "%*d (%*[^)]) %c", &state), 1);
    fclose(file);
    return state == 'S';
}

LOG(a_close_does_not_wait_for_callers_to_wake)
{
    pthread_t caller;
    char byte = 0;
    start_all();
    append(ALPHA, "one ");
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, bell), 0);
    sigaction(SIGUSR1, &(struct sigaction){.sa_handler = sleep_on}, NULL);
    pthread_mutex_lock(&members[ALPHA].gate);
    assert_int_equal(pthread_create(&caller, NULL, append_two, &(int){ALPHA}), 0);
    AWAIT(members[ALPHA].applies == 2);
    for (uint64_t end_us = zn_clock_us() + DEADLINE_S * ZN_SECOND;
         !caller_waits() && zn_clock_us() < end_us;)
        sched_yield();
    pthread_kill(caller, SIGUSR1);
    assert_int_equal(read(bell[0], &byte, 1), 1);
    pthread_mutex_unlock(&members[ALPHA].gate);
    AWAIT(has(ALPHA, "one two"));
    stop(ALPHA);
    assert_int_equal(write(bell[0], &byte, 1), 1);
    pthread_join(caller, NULL);
    assert_true(was_woken);
    close(bell[0]);
    close(bell[1]);
}

/* Another thread stops the node while the close waits for `apply`. A user would have seen: the close never returns. */
LOG(a_node_may_stop_during_a_close)
{
    pthread_t closer;
    start_all();
    append(ALPHA, "one ");
    pthread_mutex_lock(&members[ALPHA].gate);
    zmqnet_raft *raft = members[ALPHA].raft;
    assert_int_equal(zmqnet_raft_append_async(raft, "two", 3, WITHIN(20000), ignore, NULL), 0);
    AWAIT(members[ALPHA].applies == 2);
    assert_int_equal(pthread_create(&closer, NULL, stop_alpha, NULL), 0);
    while (zmqnet_raft_append_async(raft, "x", 1, WITHIN(20000), ignore, NULL) != ZMQNET_ECLOSED)
        sched_yield();
    assert_int_equal(zmqnet_stop(seats[ALPHA].node, 0), 0);
    pthread_mutex_unlock(&members[ALPHA].gate);
    pthread_join(closer, NULL);
}

/* ---- a child process ---- */

static int close_inherited(void)
{
    char byte = 0;
    alarm(DEADLINE_S);
    close(bell[0]);
    stop_all();
    return write(bell[1], &byte, 1) != 1 || read(bell[1], &byte, 1) != 0;
}

/* A user would have seen: after the end of a child, entries that were acknowledged are lost. */
LOG(a_child_closes_only_its_copy)
{
    char byte = 0;
    int status = 0;
    start_all();
    append(ALPHA, "one ");
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, bell), 0);
    pid_t child = fork();
    if (child == 0)
        _exit(close_inherited());
    close(bell[1]);
    append(BRAVO, "two ");
    assert_int_equal(read(bell[0], &byte, 1), 1);
    append(CHARLIE, "three ");
    stop_all();
    start_all(); /* while the child still runs */
    append(ALPHA, "four");
    AWAIT(all_have("one two three four"));
    close(bell[0]);
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static int start_opened(void)
{
    for (int i = 0; i < SEATS; i++)
        if (zmqnet_start(seats[i].node) != 0)
            return 1;
    append(ALPHA, "one");
    stop_all();
    return 0;
}

/* As a daemon does: the parent opens, and so can say what is wrong; the child goes on. */
LOG(a_child_starts_what_the_parent_opened)
{
    for (int i = 0; i < SEATS; i++)
        open_log(i);
    assert_int_equal(in_child(start_opened), 0);
    stop_all();
    start_all();
    AWAIT(all_have("one"));
}

/* The log has a single member, and is formed without others. */
static void only_alpha(void)
{
    char text[128];
    size_t n = (size_t)snprintf(text, sizeof text,
                                "{\"replicas\": [{\"name\": \"alpha\", \"address\": \"%s\"}]}",
                                zmqnet_peers_get(peers, ALPHA)->endpoint + strlen("tcp://"));
    zmqnet_peers_free(&peers);
    assert_int_equal(zmqnet_peers_parse(text, n, &peers, NULL, 0, NULL), 0);
}

static int start_alone(void)
{
    if (zmqnet_start(seats[ALPHA].node) != 0)
        return 1;
    append(ALPHA, "one");
    stop(ALPHA);
    return 0;
}

LOG(a_child_starts_a_log_of_one)
{
    only_alpha();
    open_log(ALPHA);
    assert_int_equal(in_child(start_alone), 0);
}

static int take_last(const struct zn_raft_record *record, void *last)
{
    *(struct zn_raft_record *)last = *record;
    return 0;
}

/* As a process that has a vote to persist, and exits. */
static void save_and_end(const char *path)
{
    struct zn_datadir dir;
    struct zn_wal wal = ZN_WAL_CLOSED;
    struct zn_fault fault;
    struct zn_raft_record last;
    struct zn_logdir log;
    struct zn_wal_index index = {0};
    struct zn_batch batch = {0};
    struct zn_wal_write w;
    struct zn_preallocation plan;
    open_files(&dir, &log, path, "alpha");
    assert_int_equal(zn_wal_scan(&wal, &index, &dir, &fault), 0);
    assert_int_equal(zn_history_recover(&index.logs[0].history, &log,
                                        &(struct zn_replay){take_last, &last}, &fault),
                     0);
    assert_int_equal(zn_wal_settle(&wal, &dir, &fault), 0);
    last.first_index += last.entries_n;
    last.entries_n = last.promises_n = 0;
    last.checksums = (struct zn_checksum_list){0};
    assert_int_equal(zn_batch_add(&batch, log.metadata.storage_id, &last), 0);
    assert_true(zn_wal_plan_segment(&wal, batch.bytes.n, &plan));
    assert_int_equal(zn_wal_preallocate(&dir, &plan, &fault), 0);
    zn_wal_preallocated(&wal, &plan);
    assert_true(zn_wal_place(&wal, &batch, &w));
    assert_int_equal(pwrite(w.fd, w.data, w.bytes, (off_t)w.offset), w.bytes);
    zn_bytes_free(&batch.bytes);
    zn_wal_index_free(&index);
    zn_wal_close(&wal);
    zn_logdir_close(&log);
    zn_datadir_close(&dir);
}

/* A program that ends at once may be started again and again. A user would have seen: a full disk. */
LOG(many_starts_do_not_fill_the_disk)
{
    char path[128];
    snprintf(path, sizeof path, "%s/alpha", base_dir);
    only_alpha();
    for (int round = 0; round < 2;
         round++) { /* the second one begins with a snapshot, and without new entries */
        start(ALPHA);
        if (round == 0)
            append(ALPHA, "one");
        stop(ALPHA);
        for (int i = 0; i < 40; i++)
            save_and_end(path);
        start(ALPHA);
        POLL(status_of(ALPHA).disk_bytes < 20 * (256u << 10));
        stop(ALPHA);
    }
}

/* ---- many entries ---- */

static void look_late(int status, void *arg) { (void)status, (void)arg; }

/* The program drives alpha. A user would have seen: 100 % of a processor while `apply` or `save` takes long. */
LOG(a_late_call_does_not_keep_the_loop_awake)
{
    bool sleeps = false;
    for (int i = 0; i < SEATS; i++)
        open_log(i);
    for (int i = BRAVO; i < SEATS; i++)
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    zmqnet_node *node = seats[ALPHA].node;
    struct pollfd fd = {.fd = zmqnet_fd(node), .events = POLLIN};
    pthread_mutex_lock(&members[ALPHA].gate);
    int rc = zmqnet_raft_append_async(members[ALPHA].raft, "one", 3, WITHIN(20000), ignore, NULL);
    for (bool applies = false; rc == 0 && !applies;) {
        rc = poll(&fd, 1, 1000 * DEADLINE_S) == 1 ? zmqnet_process(node) : -1;
        enter();
        applies = members[ALPHA].applies > 0;
        leave();
    }
    if (rc == 0)
        rc = zmqnet_raft_read_async(members[ALPHA].raft, WITHIN(1), look_late, NULL);
    for (uint64_t late_us = zn_clock_us() + 2 * ZN_MS; rc == 0 && zn_clock_us() < late_us;)
        rc = zmqnet_process(node);
    for (int turns = 0; rc == 0 && !sleeps && turns < 1000; turns++) {
        rc = zmqnet_process(node);
        sleeps = poll(&fd, 1, 0) == 0;
    }
    pthread_mutex_unlock(&members[ALPHA].gate);
    assert_int_equal(rc, 0);
    assert_true(sleeps);
}

/* Without its first members. */
static struct zn_metadata metadata_of(int i)
{
    char path[128];
    struct zn_metadata metadata;
    struct zn_fault fault;
    snprintf(path, sizeof path, "%s/%s/raft", base_dir, names[i]);
    int dir = open(path, O_RDONLY | O_DIRECTORY);
    assert_int_equal(zn_metadata_read(dir, &(struct zn_mirror){0}, &metadata, &fault), 0);
    close(dir);
    zn_metadata_free(&metadata);
    return metadata;
}

static void post_vote(struct zn_task *task)
{
    uint8_t vote[17 + 7 * 8] = {[8] = 96, [17] = 2, [17 + 8] = 1}; /* as in raft/codec.c */
    uint64_t number = metadata_of(ALPHA).storage_id;
    zmqnet_node *node = seats[CHARLIE].node;
    uint8_t *to = zn_node_post(node, zn_node_find(node, names[ALPHA]), sizeof vote);
    (void)task;
    memcpy(vote + 17 + 2 * 8, &number, sizeof number);
    memset(vote + 17 + 3 * 8, 0xff, 8);
    if (to) {
        memcpy(to, vote, sizeof vote);
        zn_node_post_end(node);
    }
}

/* Charlie has no log any more, but its name, and votes for the last of all terms. */
LOG(a_false_replica_is_refused_and_named)
{
    struct zn_task task = {.run = post_vote};
    start_all();
    append(ALPHA, "one ");
    stop(CHARLIE);
    seat_start(CHARLIE);
    AWAIT(sees(&seats[CHARLIE], ALPHA, ZMQNET_STATE_UP));
    assert_int_equal(zn_node_run(seats[CHARLIE].node, &task), 0);
    AWAIT(strstr(members[ALPHA].why,
                 "charlie, and was refused because its term is higher than elections can explain"));
    append(ALPHA, "two");
    assert_true(status_of(ALPHA).term < 1000);
}

#define OPEN_MAX 2000

static unsigned open_n, applied_n;

static void count(const zmqnet_result *applied, void *arg)
{
    (void)arg;
    enter();
    open_n--;
    applied_n += applied->status == 0;
    leave();
}

static void append_empty(unsigned n)
{
    open_n = applied_n = 0;
    for (unsigned i = 0; i < n; i++) {
        AWAIT(open_n < OPEN_MAX);
        enter();
        open_n++;
        leave();
        assert_int_equal(
            zmqnet_raft_append_async(members[ALPHA].raft, NULL, 0, WITHIN(60000), count, NULL), 0);
    }
    AWAIT(open_n == 0);
    assert_int_equal(applied_n, n);
}

static bool somebody_says(const char *text)
{
    return strstr(members[ALPHA].why, text) || strstr(members[BRAVO].why, text) ||
           strstr(members[CHARLIE].why, text);
}

/* After a third of these the last replica saves, then the others; the leader, which may be any, is the last. */
#define SAVED_AFTER (SMALL_LOG_ENTRIES / 4 + 3)

/* The log begins the second save only when the first one is on the disk. */
LOG(entries_are_applied_during_a_snapshot)
{
    start_all();
    append(ALPHA, "one ");
    append_empty(SAVED_AFTER);
    await_saves(SAVE_WORKS, SEATS);
    shared->way = SAVE_FAILS;
    append_empty(SAVED_AFTER / 3);
    AWAIT(somebody_says("the state is not saved"));
    shared->way = SAVE_WAITS;
    append_empty(SAVED_AFTER / 3 * 2);
    await_saves(SAVE_WAITS, SEATS);
    append(BRAVO, "two ");
    AWAIT(all_have("one two "));
    append_empty(SAVED_AFTER / 2);
    shared->way = SAVE_WORKS;
    for (int i = 0; i < SEATS && save_in_thread; i++) /* a child is killed */
        sem_post(&shared->go_on);
    stop_all();
    start_all(); /* with more entries behind the snapshot than between two snapshots */
    append(CHARLIE, "three");
    for (int i = 0; i < SEATS; i++) {
        AWAIT(has(i, "one two three"));
        assert_true(members[i].loads > 0);
    }
}

static void run_until_killed(void)
{
    alarm(3 * DEADLINE_S);
    start_all();
    append_empty(SAVED_AFTER / 3);
    pause();
}

LOG(a_killed_replica_leaves_no_child)
{
    shared->way = SAVE_WAITS;
    pid_t parent = fork();
    if (parent == 0)
        run_until_killed();
    await_saves(SAVE_WAITS, 1);
    struct pollfd saver = {.fd = pidfd_open(shared->saver, 0), .events = POLLIN};
    kill(parent, SIGKILL);
    waitpid(parent, NULL, 0);
    start_all(); /* no child holds a port or a lock */
    assert_int_equal(poll(&saver, 1, 1000 * DEADLINE_S), 1);
    close(saver.fd);
    append(ALPHA, "one");
}

/* More entries wait for `apply` than need a snapshot. A user would have seen: the state is saved again and again, and no
 * more entries are applied; and after a restart, all is lost. */
LOG(a_slow_apply_catches_up)
{
    start_all();
    append(ALPHA, "one ");
    pthread_mutex_lock(&members[CHARLIE].gate);
    append_empty(SMALL_LOG_ENTRIES / 2);
    pthread_mutex_unlock(&members[CHARLIE].gate);
    append(CHARLIE, "two");
    stop(CHARLIE);
    start(CHARLIE);
    AWAIT(has(CHARLIE, "one two"));
}

/* A snapshot has only the client sessions, and the index of the state. A user would have seen: changes that were
 * made twice, or were lost with the power. */
ON_DISK(a_state_on_disk_gets_each_entry_once)
{
    int saves;
    start_all();
    append(ALPHA, "one ");
    append_empty(SAVED_AFTER);
    for (int i = 0; i < SEATS; i++)
        POLL(status_of(i).snapshot_index > 0);
    append(BRAVO, "two ");
    AWAIT(all_have("one two "));
    stop_all();
    lose_power(BRAVO);
    start_all();
    append(CHARLIE, "three");
    AWAIT(all_have("one two three"));
    assert_int_equal(members[ALPHA].applies, 1);
    assert_in_range(members[BRAVO].applies, 2, SAVED_AFTER);
    sem_getvalue(&shared->begun[SAVE_WORKS], &saves);
    assert_int_equal(saves, 0);
}

/* A user would have seen: a state without the entries that the log had forgotten. */
ON_DISK(a_lost_state_on_disk_is_noticed)
{
    struct member *bravo = &members[BRAVO];
    start_all();
    append(ALPHA, "one ");
    append_empty(SAVED_AFTER);
    /* A stop right after `sync` cancels the snapshot, and the log then replays every entry. */
    POLL(status_of(BRAVO).snapshot_index > 0);
    stop(BRAVO);
    bravo->index = bravo->n = 0;
    start(BRAVO);
    AWAIT(bravo->fatal == ZMQNET_RAFT_EVENT_MISMATCH);
    assert_non_null(strstr(bravo->why, "state on disk is older than the log"));
    stop(BRAVO);
    lose_directory(BRAVO);
    start(BRAVO);
    append(BRAVO, "two");
    assert_true(has(BRAVO, "one two"));
}

/* The volume with the data directories is missing, and that with the databases is there. A user would have seen: a new log, whose
 * first entries are in no database. */
ON_DISK(no_log_begins_with_an_old_state)
{
    char path[128];
    struct zmqnet_diag diag;
    snprintf(path, sizeof path, "%s/alpha", base_dir);
    const struct zmqnet_raft_options o = {.data_dir = path,
                                          .apply = apply,
                                          .save = save,
                                          .save_begin = save_begin,
                                          .sync = sync_state,
                                          .load = load,
                                          .arg = &members[ALPHA]};
    only_alpha();
    start(ALPHA);
    append(ALPHA, "one");
    stop(ALPHA);
    lose_directory(ALPHA);
    seat_open(ALPHA);
    assert_int_equal(zmqnet_raft_open(&members[ALPHA].raft, seats[ALPHA].node, &o, &diag),
                     ZMQNET_ECONFIG);
    assert_non_null(strstr(diag.text, "the program already has a state on disk"));
}

/* ---- states that differ ---- */

/* The index of a new entry. */
static uint64_t append_fault(int i)
{
    zmqnet_result *applied;
    assert_int_equal(
        zmqnet_raft_append(members[i].raft, FAULT, strlen(FAULT), WITHIN(20000), &applied), 0);
    uint64_t index = applied->index;
    zmqnet_result_free(&applied);
    return index;
}

static bool is_different(int i)
{
    enter();
    bool is = strstr(members[i].why, "has differed from the state of") != NULL;
    leave();
    return is;
}

static void await_difference(int i, uint64_t index)
{
    AWAIT(strstr(members[i].why, "has differed from the state of"));
    assert_int_equal(status_of(i).diverged_index, index);
}

/* A user would have seen: the answer depends on the replica that is asked, for months. */
LOG(a_replica_with_another_state_is_named)
{
    members[CHARLIE].is_faulty = true;
    start_all();
    append(ALPHA, "one ");
    append(BRAVO, "two ");
    uint64_t index = append_fault(ALPHA);
    append(BRAVO, "three ");
    await_difference(CHARLIE, index);
    assert_true(status_of(CHARLIE).diverged);
    assert_false(status_of(CHARLIE).ready);
    assert_int_equal(zmqnet_raft_append(members[CHARLIE].raft, "four", 4, WITHIN(20000), NULL),
                     ZMQNET_EDIVERGED);
    assert_int_equal(zmqnet_raft_query(seats[CHARLIE].node, NULL, "all", 3, WITHIN(20000), NULL),
                     ZMQNET_EDIVERGED);
    await_ready(ALPHA);
    await_ready(BRAVO);
    stop(CHARLIE);
    start(CHARLIE); /* which changes nothing */
    await_difference(CHARLIE, index);
    stop(CHARLIE);
    lose_directory(CHARLIE);
    members[CHARLIE].is_faulty = false;
    start(CHARLIE);
    await_ready(CHARLIE);
}

/* Without a majority nobody knows who is right, so neither serves. */
LOG(of_two_replicas_both_are_named)
{
    start_all();
    append(ALPHA, "one ");
    append(CHARLIE, "two ");
    stop(ALPHA);
    stop(BRAVO);
    members[BRAVO].is_faulty = stop_on_divergence = true;
    start(BRAVO);
    uint64_t index = append_fault(CHARLIE);
    await_difference(BRAVO, index);
    await_difference(CHARLIE, index);
    assert_false(status_of(BRAVO).ready || status_of(CHARLIE).ready);
    start(ALPHA);
    AWAIT(members[BRAVO].fatal == ZMQNET_RAFT_EVENT_DIVERGED);

    /* An empty answer would have `zmqnet backup` wait for ever. */
    const struct zn_log_request backup = {.operation = ZN_LOG_BACKUP_CHUNK};
    assert_int_not_equal(send_request(seats[ALPHA].node, BRAVO, &backup).status, 0);
}

/* The program does not know its replies from before the start. A user would have seen: after each restart, a difference that
 * there is not. */
ON_DISK(states_on_disk_are_compared_after_restarts)
{
    start_all();
    append(ALPHA, "one ");
    for (int i = 0; i < SEATS; i++) {
        stop(i);
        append((i + 1) % SEATS, "two ");
        start(i);
        await_ready(i);
    }
    stop_all();
    start_all();
    uint64_t before = append_fault(ALPHA);
    AWAIT(members[BRAVO].index >= before);
    enter();
    members[BRAVO].is_faulty = true;
    leave();
    while (!is_different(BRAVO))
        append_fault(ALPHA);
    assert_true(status_of(BRAVO).diverged_index > before);
}

#define ENTRIES 70000 /* more than the log has in memory */

static size_t snapshots_n(const char *name)
{
    char pattern[128];
    glob_t found;
    snprintf(pattern, sizeof pattern, "%s/%s/raft/snapshot-*", base_dir, name);
    size_t n = glob(pattern, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
    globfree(&found);
    return n;
}

/* A user would have seen: while one replica is down, the disk of the leader fills up with every snapshot that it makes. */
LOG(a_dead_replica_holds_back_one_snapshot)
{
    static char padding[PADDING_BYTES];
    start_all();
    append(ALPHA, "one ");
    stop(CHARLIE);
    for (int i = 0; i < 330; i++) /* a snapshot for each 64 MiB */
        assert_int_equal(
            zmqnet_raft_append(members[ALPHA].raft, padding, sizeof padding, WITHIN(60000), NULL),
            0);
    POLL(snapshots_n("alpha") <= 2 && snapshots_n("bravo") <= 2);
}

/* A user would have seen: no append, while the state is being saved; and then a snapshot for each late replica. */
LOG(a_lagging_follower_gets_entries_from_the_wal)
{
    start_all();
    append(ALPHA, "one ");
    stop(CHARLIE);
    shared->way = SAVE_WAITS;
    append_empty(ENTRIES);
    start(CHARLIE);
    append(CHARLIE, "two");
    assert_true(has(CHARLIE, "one two"));
    assert_int_equal(members[CHARLIE].loads, 0);
}

/* After a start, the others have only what follows their snapshots. */
LOG(a_lagging_follower_gets_a_snapshot)
{
    start_all();
    append(ALPHA, "one ");
    stop(CHARLIE);
    append_empty(ENTRIES);
    POLL(status_of(ALPHA).snapshot_index > 0 && status_of(BRAVO).snapshot_index > 0);
    stop(ALPHA);
    stop(BRAVO);
    start_all();
    append(ALPHA, "two");
    AWAIT(has(CHARLIE, "one two") && members[CHARLIE].loads > 0);
}

/* A user would have seen: by the time that somebody looks, the log has forgotten what made the difference. */
LOG(an_entry_that_made_a_difference_is_remembered)
{
    members[CHARLIE].is_faulty = true;
    start_all();
    append(ALPHA, "one ");
    append(CHARLIE, "two "); /* charlie must have joined before bravo stops */
    /* A replica keeps the entry once it has found the difference, so the test must wait for that.
     * A healthy replica reports the difference only if no majority can decide who is right. */
    stop(BRAVO);
    uint64_t index = append_fault(ALPHA);
    await_difference(ALPHA, index);
    start(BRAVO); /* which ends the dispute */
    POLL(status_of(ALPHA).ready && status_of(BRAVO).ready);
    append_empty(ENTRIES);
    const struct zn_log_request request = {.operation = ZN_LOG_ENTRY, .index = index};
    const struct zn_log_response response = send_request(seats[CHARLIE].node, ALPHA, &request);
    assert_true(response.status == 0 && response.index == index && response.entry.has_result);
    assert_int_equal(response.entry.bytes, strlen(FAULT));
    assert_int_equal(response.reply_bytes, strlen(FAULT));
    assert_memory_equal(response.reply, FAULT, strlen(FAULT));
}

/* Its index says that it has all of the snapshot, and more. */
ON_DISK(a_diverged_state_on_disk_is_replaced_whatever_its_index)
{
    struct member *charlie = &members[CHARLIE];
    charlie->is_faulty = true;
    start_all();
    await_difference(CHARLIE, append_fault(ALPHA));
    stop(CHARLIE);
    append_empty(ENTRIES);
    POLL(status_of(ALPHA).snapshot_index > 0 && status_of(BRAVO).snapshot_index > 0);
    stop(ALPHA);
    stop(BRAVO);
    charlie->index = 2 * ENTRIES;
    charlie->n = charlie->wrong = 0;
    start_all();
    append(ALPHA, "two");
    AWAIT(has(CHARLIE, FAULT "two") && charlie->loads > 0);
    POLL(status_of(CHARLIE).ready);
}

/* ---- some of them again ---- */

#define AGAIN(name, how, setup) unit_add((struct CMUnitTest){#name how, name, setup, end_all, NULL})
#define IN_LOOP(name) AGAIN(name, " (in the loop, with leases)", with_directory_in_loop)

__attribute__((constructor)) static void add_again(void)
{
    IN_LOOP(all_replicas_apply_the_same);
    IN_LOOP(a_majority_goes_on);
    IN_LOOP(a_stopped_disk_delays_only_the_log);
    IN_LOOP(a_read_sees_what_was_acknowledged_anywhere);
    IN_LOOP(a_log_can_be_closed_during_bootstrap);
    IN_LOOP(clients_append_through_any_replica);
    IN_LOOP(a_lagging_follower_gets_a_snapshot);
    IN_LOOP(a_replica_with_another_state_is_named);
    AGAIN(a_lagging_follower_gets_a_snapshot, " (state on disk)", with_state_on_disk);
    AGAIN(entries_are_applied_during_a_snapshot, " (in a thread)", with_directory_and_thread);
}

/* ---- the snapshot of a clean stop ---- */

LOG(a_clean_stop_takes_a_snapshot_in_any_order_of_closing)
{
    stop_snapshot_ms = 60000;
    start_all();
    append(ALPHA, "one ");
    AWAIT(all_have("one "));
    stop(ALPHA);
    assert_int_equal(zmqnet_stop(seats[BRAVO].node, 0), 0);
    zmqnet_close(&seats[CHARLIE].node);
    stop_all();
    start_all();
    AWAIT(all_have("one "));
    for (int i = 0; i < SEATS; i++)
        assert_true(members[i].loads == 1 && members[i].applies == 0);
}

/* A stalled machine may use up the limit before `save` begins. */
static void stop_with_endless_save(void)
{
    stop_snapshot_ms = 300;
    shared->way = SAVE_IS_ENDLESS;
    start_all();
    append(ALPHA, "one ");
    do {
        AWAIT(has(CHARLIE, "one "));
        stop(CHARLIE);
        start(CHARLIE);
    } while (sem_trywait(&shared->begun[SAVE_IS_ENDLESS]) != 0);
    AWAIT(has(CHARLIE, "one "));
    assert_int_equal(members[CHARLIE].loads, 0);
}

LOG(a_clean_stop_gives_up_a_child_at_its_limit)
{
    stop_with_endless_save();
    assert_int_equal(kill(shared->saver, 0), -1);
}

TEST_WITH(a_clean_stop_fails_the_writes_of_a_thread_at_its_limit, with_directory_and_thread,
          end_all)
{
    stop_with_endless_save();
}

LOG(the_limit_of_a_clean_stop_is_for_all_logs_together)
{
    stop_snapshot_ms = 300;
    for (int i = 0; i < SEATS; i++) {
        open_log(i);
        open_log(SECOND + i);
        assert_int_equal(zmqnet_start(seats[i].node), 0);
    }
    append(CHARLIE, "one ");
    append(SECOND + CHARLIE, "two ");
    shared->way = SAVE_IS_ENDLESS;
    stop(CHARLIE);
    shared->way = SAVE_WORKS;
    stop(SECOND + CHARLIE);
    assert_int_equal(sem_trywait(&shared->begun[SAVE_WORKS]), -1);
}

ON_DISK(a_clean_stop_syncs_a_state_on_disk)
{
    stop_snapshot_ms = 60000;
    start_all();
    append(CHARLIE, "one ");
    stop(CHARLIE);
    lose_power(CHARLIE);
    start(CHARLIE);
    append(CHARLIE, "two");
    assert_true(has(CHARLIE, "one two") && members[CHARLIE].applies == 1);
    assert_int_equal(status_of(CHARLIE).snapshot_index, 0);
}

/* It has kept the new results, so no later replay can find them again. */
ON_DISK(a_state_on_disk_stays_contradicted)
{
    start_all();
    append(CHARLIE, FAULT);
    append(CHARLIE, "one ");
    append(CHARLIE, "two "); /* two records later, the first result is on its way to the disk */
    stop(CHARLIE);
    lose_power(CHARLIE);
    members[CHARLIE].is_faulty = true;
    for (int i = 0; i < 2; i++) {
        start(CHARLIE);
        POLL(status_of(CHARLIE).replay_diverged_to != 0);
        assert_int_equal(zmqnet_raft_read(members[CHARLIE].raft, NULL, NULL, NULL),
                         ZMQNET_EDIVERGED);
        assert_int_equal(status_of(CHARLIE).snapshot_index, 0);
        stop(CHARLIE);
        members[CHARLIE].is_faulty = false;
    }
}

/* ---- files that cannot be read ---- */

static void make_unreadable(int i)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s/wal-1", base_dir, names[i]);
    files_make_unreadable(path);
}

static void fill_and_stop(void)
{
    start_all();
    for (int i = 0; i < SEATS; i++)
        await_ready(i);
    append(ALPHA, "one ");
    stop_all();
}

/* A user would have seen: after a hiccup of the storage, every copy is deleted. */
LOG(unreadable_files_stay_while_there_is_no_leader)
{
    fill_and_stop();
    make_unreadable(ALPHA);
    make_unreadable(BRAVO);
    int before = files_unreadable_reads();
    start_all();
    AWAIT(strstr(members[ALPHA].why, "wal-1: Input/output error"));
    const int reads_n = 2 * 3 * (ZN_UNREADABLE_TRIES + 2); /* of two replicas, three at a time */
    for (int i = 0; i < 100 && files_unreadable_reads() < before + reads_n; i++)
        assert_int_equal(zmqnet_raft_read(members[ALPHA].raft, WITHIN(200), NULL, NULL),
                         ZMQNET_ENOLEADER);
    assert_true(files_unreadable_reads() >= before + reads_n);
    assert_true(!status_of(ALPHA).ready && status_of(ALPHA).disk_error == EIO);
    files_end();
    append(ALPHA, "two");
    AWAIT(all_have("one two"));
    assert_true(metadata_of(ALPHA).loss_epoch == 0 && metadata_of(BRAVO).loss_epoch == 0);
}

LOG(an_unreadable_file_is_given_up_once_the_others_have_a_leader)
{
    fill_and_stop();
    make_unreadable(ALPHA);
    start_all();
    AWAIT(strstr(members[ALPHA].why, "quarantined files are no longer needed"));
    assert_true(metadata_of(ALPHA).loss_epoch != 0);
    stop(BRAVO);
    append(ALPHA, "two"); /* with alpha's vote */
    assert_true(has(ALPHA, "one two"));
}

ON_DISK(a_running_replica_replaces_an_unreadable_file)
{
    only_alpha();
    start(ALPHA);
    append(ALPHA, "one ");
    make_unreadable(ALPHA);
    char lock[128];
    snprintf(lock, sizeof lock, "%s/alpha/lock", base_dir);
    assert_int_equal(utimensat(AT_FDCWD, lock, NULL, 0), 0); /* if the first pass is over */
    AWAIT(strstr(members[ALPHA].why, "wal-1 is repaired"));
    stop(ALPHA);
    lose_power(ALPHA);
    start(ALPHA);
    append(ALPHA, "two");
    assert_true(has(ALPHA, "one two") && metadata_of(ALPHA).loss_epoch == 0);
}

/* The kernel reads a record's memory until its write has completed, so closing has to wait. */
LOG(closing_a_node_waits_for_the_write_in_its_ring)
{
    ring_submits = 0;
    only_alpha();
    start(ALPHA);
    append(ALPHA, "one ");
    if (ring_submits == 0)
        skip(); /* no io_uring, or no direct I/O */
    ring_stalls = true;
    int rc = zmqnet_raft_append_async(members[ALPHA].raft, "two ", 4, WITHIN(20000), ignore, NULL);
    assert_int_equal(rc, 0);
    POLL(ring_stalled_submits > 0);
    zmqnet_close(&seats[ALPHA].node);
    zmqnet_raft_close(&members[ALPHA].raft);
    ring_stalls = false;
    start(ALPHA);
    append(ALPHA, "three");
    assert_true(has(ALPHA, "one two three"));
}

/* In the applier, whose sessions these are. */
static void add_impossible_result(const zmqnet_result *result, void *raft)
{
    const struct zn_session_result impossible = {.index = 1, .code = -2};
    struct zn_sessions *sessions = ((zmqnet_raft *)raft)->group->applier.machine.sessions;
    (void)result;
    (void)zn_sessions_add(sessions, (struct zmqnet_id){77, 1}, &impossible);
}

/* The numbers of the files of a kind in replica i's directory; 0 if there is none. */
static struct zn_range files_of(int i, enum zn_location location, enum zn_datafile_kind kind)
{
    char path[128];
    struct zn_listing listing;
    struct zn_fault fault;
    snprintf(path, sizeof path, "%s/%s/%s", base_dir, names[i],
             location == ZN_IN_SUBDIRECTORY ? "raft" : "");
    int dir = open(path, O_RDONLY | O_DIRECTORY);
    assert_int_equal(zn_listing_read(&listing, dir, location, &fault), 0);
    const struct zn_datafile *first = zn_listing_find(&listing, kind);
    struct zn_range numbers = {first ? first->number : 0, 0};
    for (size_t k = 0; k < listing.n; k++)
        if (listing.files[k].kind == kind)
            numbers.last = listing.files[k].number;
    zn_listing_free(&listing);
    close(dir);
    return numbers;
}

/* The first entries have left the disk, and the memory. An earlier snapshot may stay, if the leader
 * has begun to send it. */
static bool needs_snapshot_to_send(int i)
{
    return files_of(i, ZN_IN_SUBDIRECTORY, ZN_DATAFILE_SNAPSHOT).last > SMALL_LOG_ENTRIES / 2 &&
           files_of(i, ZN_IN_DATADIR, ZN_DATAFILE_SEGMENT).first > 1;
}

/* A user would have seen: the follower aborts when that append is retried. */
LOG(a_follower_refuses_the_snapshot_of_a_faulty_leader)
{
    static const char padding[PADDING_BYTES];
    start_all();
    for (int i = 0; i < SEATS; i++)
        await_ready(i);
    stop(CHARLIE);
    for (int i = ALPHA; i <= BRAVO; i++) {
        zmqnet_raft *raft = members[i].raft;
        assert_int_equal(
            zmqnet_raft_append_async(raft, NULL, 0, WITHIN(20000), add_impossible_result, raft), 0);
        for (int k = 0; k < 4; k++) /* more than compaction keeps for followers */
            assert_int_equal(zmqnet_raft_append(raft, padding, sizeof padding, WITHIN(20000), NULL),
                             0);
    }
    append_empty(SMALL_LOG_ENTRIES / 4 * 3); /* too few to evict that result */
    POLL(needs_snapshot_to_send(ALPHA) && needs_snapshot_to_send(BRAVO));
    start(CHARLIE);
    AWAIT(strstr(members[CHARLIE].why,
                 "no correct leader sends (it contains impossible values in its client"));
    stop(CHARLIE);
    assert_int_equal(metadata_of(CHARLIE).snapshot_index, 0);
    assert_true(members[CHARLIE].fatal == 0 && members[CHARLIE].loads == 0);
}

static void post_retired_type(struct zn_task *task)
{
    const uint8_t ask[17 + 16 * 8] = {[8] = 67, [17] = 1}; /* a Propose of 0.4.0 */
    zmqnet_node *node = seats[CHARLIE].node;
    uint8_t *to = zn_node_post(node, zn_node_find(node, names[ALPHA]), sizeof ask);
    (void)task;
    if (to) {
        memcpy(to, ask, sizeof ask);
        zn_node_post_end(node);
    }
}

LOG(a_message_of_a_retired_type_is_reported_and_dropped)
{
    struct zn_task task = {.run = post_retired_type};
    start(ALPHA);
    seat_start(CHARLIE);
    AWAIT(sees(&seats[CHARLIE], ALPHA, ZMQNET_STATE_UP));
    assert_int_equal(zn_node_run(seats[CHARLIE].node, &task), 0);
    AWAIT(strstr(members[ALPHA].why, "refused a malformed message of type 67 from charlie"));
}
