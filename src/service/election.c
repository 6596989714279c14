/* SPDX-License-Identifier: MIT */
#include "service/election.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <jansson.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/units.h"
#include "cluster/directory.h"
#include "disk/files/names.h"
#include "os/file.h"
#include "os/fs.h"

static constexpr uint64_t RESPAWN_US = 3 * ZN_SECOND; /* a server replaces a worker sooner */
static constexpr uint64_t SETTLE_US = 300 * ZN_MS;    /* for other workers to outbid a new claim */
static constexpr uint64_t STAND_IN_US = 60 * ZN_SECOND; /* a program restarts sooner */
static constexpr uint64_t RETURN_US = 10 * ZN_SECOND;   /* as above, but nobody serves meanwhile */

/* The bytes of the lock file. Those from OPEN on are shared, except for SET_UP. */
enum : uint64_t {
    REPLICA = 0,
    READY = 1, /* the replica serves, and replica.json is its own */
    OPEN = 2,  /* each admitted worker */
    DEDICATED = 3,
    SET_UP = 4,           /* for a moment, while claim.json is written */
    MAIN_THREADS = 5,     /* the eligible workers that are no worker threads */
    STARTED = 6,          /* the replica is open, although it may not be ready */
    CODES = 1ULL << 32,   /* plus the start of a hash: the admitted workers with that code */
    PARENTS = 1ULL << 49, /* plus a pid and its namespace: the eligible children of that process */
};

/* ---- locks and files ----
 *
 * The first failure stays in `election->error` until the next step. After a failure, no file is
 * written, and the worker does not win. */

static void fail_at(struct zn_election *election, const char *name, int error)
{
    if (election->error.code == 0)
        zn_error_set_for_path(&election->error, ZMQNET_ESYSTEM, election->candidate.dir, "/%s: %s",
                              name, strerror(error));
}

/* Returns false if the lock of another worker is in the way. */
static bool lock(struct zn_election *election, uint64_t byte, short type)
{
    if (zn_fs_lock_byte(election->fd, byte, type) == 0)
        return true;
    if (errno != EAGAIN && errno != EACCES)
        fail_at(election, ZN_WORKERS_LOCK, errno);
    return false;
}

/* Returns whether another worker holds a byte from `low` to before `high`. */
static bool is_any_held(struct zn_election *election, uint64_t low, uint64_t high)
{
    const int rc = zn_fs_is_locked(election->fd, low, high - low);
    if (rc < 0)
        fail_at(election, ZN_WORKERS_LOCK, errno);
    return rc != 0;
}

static bool is_held(struct zn_election *election, uint64_t byte)
{
    return is_any_held(election, byte, byte + 1);
}

static uint64_t byte_of_code(const char *code)
{
    char start[13];
    snprintf(start, sizeof start, "%.12s", code);
    return CODES + strtoull(start, nullptr, 16) % (1ULL << 48);
}

/* Containers on one volume have the same pids, each in its own namespace. */
static uint64_t byte_of_process(int pid)
{
    struct stat namespace = {};
    int fd = zn_fs_open(AT_FDCWD, "/proc/self/ns/pid", O_RDONLY);
    if (fd >= 0)
        (void)zn_fs_fstat(fd, &namespace);
    zn_fs_close(&fd);
    return PARENTS + (namespace.st_ino % (1 << 26) << 22) + (uint64_t)pid;
}

/* Returns null if the file is missing or torn. The schemas, which come last, are not read. */
static json_t *read_file(struct zn_election *election, const char *name)
{
    static constexpr char SCHEMAS[] = "\"schemas\":";
    char text[sizeof(struct zn_service_names) * 2 + 4096];
    size_t bytes = 0;
    struct stat file;
    const int error = zn_file_read(zn_path_in(election->candidate.dir, name).text, 0, text,
                                   sizeof text - sizeof "0}", &bytes, &file);
    if (error != 0 && error != ENOENT && error != EFBIG)
        fail_at(election, name, error);
    text[bytes] = '\0';
    char *schemas = strstr(text, SCHEMAS);
    if (schemas)
        stpcpy(schemas + strlen(SCHEMAS), "0}");
    return json_loads(text, JSON_DECODE_INT_AS_REAL, nullptr);
}

/* Takes over `text`, which is null if memory is short. */
static void write_file(struct zn_election *election, const char *name, char *text)
{
    struct zmqnet_diag diag;
    if (!text)
        fail_at(election, name, ENOMEM);
    else if (election->error.code == 0 &&
             zn_service_write_file(election->candidate.dir, name, text, strlen(text), &diag) != 0)
        election->error = diag;
    free(text);
}

/* Takes over `value`. */
static void write_json(struct zn_election *election, const char *name, json_t *value)
{
    write_file(election, name, json_dumps(value, JSON_ENCODE_ANY));
    json_decref(value);
}

static const char *text_in(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));
    return text ? text : "";
}

static bool has_our_code(const struct zn_election *election, const json_t *record)
{
    return strcmp(text_in(record, "hash"), election->candidate.code) == 0;
}

static bool has_our_program(const struct zn_election *election, const json_t *record)
{
    return strcmp(text_in(record, "program"), election->program) == 0;
}

static bool has_our_code_run_last(struct zn_election *election)
{
    json_t *last = read_file(election, "replica.json");
    const bool is_ours = has_our_code(election, last);
    json_decref(last);
    return is_ours;
}

/* ---- claims ---- */

static json_t *new_claim(const struct zn_election *election)
{
    const struct zn_candidate *self = &election->candidate;
    json_t *services = json_array();
    for (size_t i = 0; i < self->services.n; i++)
        json_array_append_new(services, json_string(self->services.at[i]));
    return json_pack("{ss so ss sI sb ss}", "replica", self->replica, "services", services, "hash",
                     self->code, "loaded_ns", (json_int_t)self->loaded_ns, "is_worker_thread",
                     self->is_thread, "program", election->program);
}

/* Notes in `ours` from which program the directory has last passed to another one. */
static json_t *succeeding(json_t *ours, const json_t *claim)
{
    const bool is_same = strcmp(text_in(claim, "program"), text_in(ours, "program")) == 0;
    json_object_set_new(ours, "former",
                        json_string(text_in(claim, is_same ? "former" : "program")));
    return ours;
}

/* The order is total, or two workers would outbid each other for ever. */
static bool is_later_than(const struct zn_election *election, const json_t *claim)
{
    const struct zn_candidate *self = &election->candidate;
    if (json_is_true(json_object_get(claim, "is_worker_thread")) != self->is_thread)
        return !self->is_thread;
    return json_number_value(json_object_get(claim, "loaded_ns")) < (double)self->loaded_ns;
}

/* Writes "the replica alpha of Jobs, Rota". A managed machine may have been given no name. */
static void describe(const json_t *claim, char *text, size_t size)
{
    const char *replica = text_in(claim, "replica");
    const json_t *services = json_object_get(claim, "services");
    size_t n = (size_t)snprintf(text, size, "the replica%s%s of", replica[0] ? " " : "", replica);
    for (size_t i = 0; i < json_array_size(services) && n < size; i++) {
        const char *name = json_string_value(json_array_get(services, i));
        n += (size_t)snprintf(text + n, size - n, "%s %s", i > 0 ? "," : "", name ? name : "");
    }
}

/* Fails if the directory is open for another replica, or only for other services. A new release may
 * add a service, or leave one out. A guest need not know the name of the machine. */
static void check_claim(struct zn_election *election, const json_t *claim, const json_t *ours,
                        bool is_guest)
{
    const struct zn_candidate *self = &election->candidate;
    const bool is_same_replica =
        strcmp(text_in(claim, "replica"), self->replica) == 0 || (is_guest && !self->replica[0]);
    const json_t *services = json_object_get(claim, "services");
    for (size_t i = 0; is_same_replica && i < json_array_size(services); i++)
        for (size_t k = 0; k < self->services.n; k++)
            if (json_equal(json_array_get(services, i),
                           json_array_get(json_object_get(ours, "services"), k)))
                return;
    char present[128], wanted[128], remedy[160];
    describe(claim, present, sizeof present);
    describe(ours, wanted, sizeof wanted);
    if (is_same_replica)
        snprintf(remedy, sizeof remedy,
                 "To run several services with one peers file, open them in one call, as in %s",
                 self->open_all);
    else
        snprintf(remedy, sizeof remedy,
                 "Give each replica its own `%s`, or stop the other program. All workers of one "
                 "replica need the same `name`",
                 self->data_option);
    zn_error_set_for_path(&election->error, ZMQNET_ECONFIG, self->dir,
                          " is in use for %s, so it cannot serve %s. %s", present, wanted, remedy);
}

/* ---- admission ---- */

static void show_presence(struct zn_election *election)
{
    lock(election, OPEN, F_RDLCK);
    lock(election, byte_of_code(election->candidate.code), F_RDLCK);
    if (election->host.options.is_dedicated)
        lock(election, DEDICATED, F_RDLCK);
}

/* Returns whether this worker is a new release of the guest that is standing in. */
static bool replaces_stand_in(struct zn_election *election)
{
    json_t *last = is_held(election, READY) ? read_file(election, "replica.json") : nullptr;
    const bool replaces = has_our_program(election, last) && !has_our_code(election, last);
    json_decref(last);
    return replaces;
}

static enum zn_worker_admission admission_to(struct zn_election *election, const json_t *claim,
                                             uint64_t now_us)
{
    const bool is_new = election->admission == ZN_OUTSIDE;
    const bool has_owner = is_held(election, OPEN);
    if (election->host.options.is_dedicated)
        return ZN_ADMITTED;
    if (has_our_program(election, claim) &&
        (election->admission != ZN_GUEST || has_our_code(election, claim)))
        return ZN_ADMITTED;
    if (is_new && !has_owner && (!is_held(election, REPLICA) || replaces_stand_in(election)))
        return ZN_ADMITTED;
    if (election->has_won && !has_owner && now_us >= election->won_us + STAND_IN_US)
        return ZN_ADMITTED;
    if (has_owner || is_held(election, REPLICA))
        election->used_us = now_us;
    if (now_us >= election->used_us + RETURN_US &&
        strcmp(text_in(claim, "former"), election->program) == 0)
        return ZN_ADMITTED;
    if (text_in(claim, "program")[0] || election->admission == ZN_GUEST)
        return ZN_GUEST;
    return has_owner ? ZN_HEIR : ZN_ADMITTED;
}

/* Does nothing if another worker is entering. The next step tries again. */
static void enter(struct zn_election *election, uint64_t now_us)
{
    if (!lock(election, SET_UP, F_WRLCK))
        return;
    json_t *claim = read_file(election, "claim.json"), *ours = new_claim(election);
    const bool has_owner = is_held(election, OPEN);
    const enum zn_worker_admission admission = admission_to(election, claim, now_us);
    const bool is_news = admission != election->admission;
    if (is_news && claim && ours && (has_owner || is_held(election, REPLICA)))
        check_claim(election, claim, ours, admission != ZN_ADMITTED);
    if (admission == ZN_ADMITTED && election->error.code == 0) {
        /* A dedicated process does not take the directory away from the workers beside it. */
        if (has_owner && text_in(claim, "program")[0])
            json_object_set(ours, "program", json_object_get(claim, "program"));
        if (!has_owner || is_later_than(election, claim))
            write_json(election, "claim.json", json_incref(succeeding(ours, claim)));
    }
    if (election->error.code == 0) {
        election->must_warn = election->admission == ZN_OUTSIDE && admission != ZN_ADMITTED &&
                              !has_our_code(election, claim);
        election->admission = admission;
    }
    if (election->admission == ZN_ADMITTED)
        show_presence(election);
    json_decref(claim);
    json_decref(ours);
    lock(election, SET_UP, F_UNLCK);
}

/* ---- eligibility ---- */

/* Bids if the claim is out of date. A new claim waits for higher bids before it counts. */
static bool has_latest_code(struct zn_election *election, uint64_t now_us)
{
    json_t *claim = read_file(election, "claim.json");
    const bool is_claimed = !claim || has_our_code(election, claim);
    const bool bids = !is_claimed && (is_later_than(election, claim) ||
                                      !is_held(election, byte_of_code(text_in(claim, "hash"))));
    if (bids)
        election->settled_us = now_us + SETTLE_US;
    if (bids && lock(election, SET_UP, F_WRLCK)) {
        json_t *present = read_file(election, "claim.json");
        if (json_equal(present, claim))
            write_json(election, "claim.json", succeeding(new_claim(election), claim));
        json_decref(present);
        lock(election, SET_UP, F_UNLCK);
    }
    json_decref(claim);
    return (is_claimed || bids) && (election->has_won || now_us >= election->settled_us);
}

/* Returns why an admitted worker or a stand-in is not eligible, or "". */
static const char *find_obstacle(struct zn_election *election, bool is_superseded, uint64_t now_us)
{
    if (election->host.options.is_dedicated)
        return "";
    if (is_held(election, election->own_byte))
        election->children_until_us = now_us + RESPAWN_US;
    if (is_held(election, DEDICATED))
        return "`python -m zmqnet serve` runs the replica";
    if (is_superseded)
        return "the service was opened again, and the newer handle runs the replica";
    if (election->candidate.is_thread && is_held(election, MAIN_THREADS))
        return "this worker thread leaves the replica to a main thread";
    if (now_us < election->children_until_us)
        return "this process leaves the replica to its children";
    if (election->admission == ZN_ADMITTED && !has_latest_code(election, now_us))
        return "a process with newer code has opened the service. Restart this process to load the "
               "new code";
    return "";
}

static void explain_guest(struct zn_election *election)
{
    json_t *claim = read_file(election, "claim.json");
    if (election->admission == ZN_HEIR)
        snprintf(election->why_not, sizeof election->why_not,
                 "workers of zmqnet 0.5.0 have opened the service. This process can take the "
                 "replica when all of them have stopped");
    else
        snprintf(election->why_not, sizeof election->why_not,
                 "the replica belongs to the program \"%.200s\", and this program is \"%.200s\". "
                 "Restart that program to deploy new code, or stop it and then restart this one",
                 text_in(claim, "program"), election->program);
    json_decref(claim);
}

static bool check_eligibility(struct zn_election *election, bool is_superseded, uint64_t now_us)
{
    if (election->admission == ZN_ADMITTED ||
        (!is_held(election, OPEN) && has_our_code_run_last(election)))
        stpcpy(election->why_not, find_obstacle(election, is_superseded, now_us));
    else
        explain_guest(election);
    const bool is_eligible = !election->why_not[0];
    if (!election->candidate.is_thread)
        lock(election, MAIN_THREADS, is_eligible ? F_RDLCK : F_UNLCK);
    if (election->parent_byte != 0)
        lock(election, election->parent_byte, is_eligible ? F_RDLCK : F_UNLCK);
    return is_eligible;
}

/* ---- steps ---- */

/* JSON cannot contain every name of a file. */
static void set_program(struct zn_election *election, const char *name)
{
    char *at = election->program;
    for (; *name && at + sizeof "%FF" <= election->program + sizeof election->program; name++) {
        const unsigned char byte = (unsigned char)*name;
        const bool is_plain = byte < 128 && isprint(byte) && !strchr("%\"\\", byte);
        at += snprintf(at, sizeof "%FF", is_plain ? "%c" : "%%%02X", byte);
    }
}

/* Moves the locks to a new file after the directory was deleted and created again. The worker with
 * the replica moves first, so that no other worker finds the lock of the replica free. Returns
 * false while this worker is still on the deleted file. */
static bool follow_directory(struct zn_election *election, bool is_open)
{
    struct stat file;
    if (zn_fs_fstat(election->fd, &file) != 0 || file.st_nlink > 0)
        return true;
    if (is_open ? zn_fs_access(election->candidate.dir) != 0 : is_held(election, REPLICA))
        return false;
    int fd = -1;
    struct zmqnet_diag diag;
    if (zn_service_open_locks(election->candidate.dir, &fd, &diag) != 0 && !is_open)
        election->error = diag;
    if (fd < 0 || (is_open && zn_fs_lock_byte(fd, REPLICA, F_WRLCK) != 0)) {
        zn_fs_close(&fd);
        return false;
    }
    int deleted_fd = election->fd;
    election->fd = fd;
    election->has_started = false; /* so publish() writes its files again */
    election->schemas_hash = 0;
    if (election->admission == ZN_ADMITTED) {
        show_presence(election);
        if (is_open)
            write_json(election, "claim.json", new_claim(election));
    }
    zn_fs_close(&deleted_fd);
    return true;
}

/* Takes or releases the lock of the replica, and adds the facts about the other workers. */
static void compete(struct zn_election *election, const struct zn_worker_facts *worker,
                    struct zn_host_facts *facts, uint64_t now_us)
{
    const bool has_locks = follow_directory(election, worker->is_open);
    if (election->admission != ZN_ADMITTED) {
        set_program(election, worker->program);
        enter(election, now_us);
    }
    election->is_starting = election->admission == ZN_OUTSIDE;
    if (election->admission == ZN_OUTSIDE)
        return;
    const bool is_eligible = check_eligibility(election, worker->is_superseded, now_us);
    if (worker->is_open) {
        const uint64_t own = byte_of_code(election->candidate.code);
        facts->must_yield = !is_eligible && election->error.code == 0;
        facts->has_successor =
            is_any_held(election, CODES - 1, own) || is_any_held(election, own + 1, PARENTS);
        return;
    }
    const bool wants = is_eligible && has_locks && worker->error == 0 &&
                       election->error.code == 0 && zn_host_may_open(&election->host, now_us);
    election->has_won = lock(election, REPLICA, wants ? F_WRLCK : F_UNLCK) && wants;
    election->won_us = now_us;
    const bool is_other_ready = is_held(election, READY);
    facts->must_yield = !election->has_won;
    facts->is_served = is_other_ready &&
                       (!is_eligible || (!worker->supersedes && has_our_code_run_last(election)));
    election->is_starting =
        (wants || is_held(election, REPLICA)) && !is_other_ready && !is_held(election, STARTED);
}

/* Tells the other workers about the replica in this worker. */
static void publish(struct zn_election *election, const struct zn_worker_facts *worker,
                    bool is_serving)
{
    if (!election->has_started) {
        write_json(election, "machine.json", json_string(worker->name));
        election->has_started = lock(election, STARTED, F_RDLCK);
    }
    if (!is_serving)
        return;
    static constexpr unsigned char KEY[crypto_shorthash_KEYBYTES] = {};
    uint64_t hash;
    crypto_shorthash((unsigned char *)&hash, (const unsigned char *)worker->schemas,
                     strlen(worker->schemas), KEY);
    if (hash == election->schemas_hash)
        return;
    char *text;
    if (asprintf(&text,
                 "{\"hash\":\"%s\",\"loaded_ns\":%" PRIu64 ",\"program\":\"%s\",\"schemas\":%s}",
                 election->candidate.code, election->candidate.loaded_ns, election->program,
                 worker->schemas) < 0)
        text = nullptr;
    write_file(election, "replica.json", text);
    if (election->error.code == 0 && lock(election, READY, F_WRLCK))
        election->schemas_hash = hash;
}

static enum zmqnet_cluster_state state_named(const char *name)
{
#define MATCH(id, value, text)                                                                     \
    if (name && strcmp(name, text) == 0)                                                           \
        return ZMQNET_CLUSTER_##id;
    ZMQNET_CLUSTER_STATES(MATCH)
#undef MATCH
    return ZMQNET_CLUSTER_UNMANAGED;
}

enum zn_host_action zn_election_step(struct zn_election *election,
                                     const struct zn_worker_facts *worker, uint64_t now_us)
{
    assert(!worker->is_open || election->has_won);
    struct zn_host_facts facts = {
        .is_open = worker->is_open,
        .error = worker->error,
        .state = state_named(worker->state),
        .release = worker->is_unfit ? ZN_HOST_RELEASE_UNFIT : ZN_HOST_RELEASE_FIT,
        .is_ready = worker->is_ready,
        .must_yield = true,
        .is_served = worker->is_served,
    };
    if (worker->is_fatal)
        facts.release = ZN_HOST_RELEASE_FATAL;
    election->error.code = 0;
    election->must_warn = false;
    if (election->fd >= 0)
        compete(election, worker, &facts, now_us);
    /* An unfit release is announced only after the host has decided to keep it. */
    if (worker->is_open && !facts.must_yield && worker->error == 0)
        publish(election, worker,
                (facts.is_ready || facts.state == ZMQNET_CLUSTER_FENCED) &&
                    (election->host.is_ready || !worker->is_unfit));
    if (worker->error != 0 || !zn_host_may_open(&election->host, now_us))
        election->error.code = 0;
    else
        facts.error = election->error.code;

    const enum zn_host_action action = zn_host_step(&election->host, &facts, now_us);
    if (worker->is_open && action != ZN_HOST_WAIT && action != ZN_HOST_EXPLAIN)
        zn_election_withdraw(election);
    return action;
}

/* ---- standing and leaving ---- */

void zn_election_init(struct zn_election *election, struct zn_host_options options, uint64_t now_us)
{
    *election = (struct zn_election){.fd = -1};
    zn_host_init(&election->host, options, now_us);
}

static int open_locks(struct zn_election *election, int pid, int parent_pid,
                      struct zmqnet_diag *diag)
{
    election->own_byte = byte_of_process(pid);
    election->parent_byte = parent_pid != 0 ? byte_of_process(parent_pid) : 0;
    return zn_service_open_locks(election->candidate.dir, &election->fd, diag);
}

int zn_election_stand(struct zn_election *election, const struct zn_candidate *candidate, int pid,
                      int parent_pid, struct zmqnet_diag *diag)
{
    assert(election->fd < 0 && election->admission == ZN_OUTSIDE);
    election->candidate = *candidate;
    return open_locks(election, pid, parent_pid, diag);
}

int zn_election_after_fork(struct zn_election *election, int pid, int parent_pid,
                           struct zmqnet_diag *diag)
{
    const bool stands = election->fd >= 0 && !election->host.options.is_dedicated;
    election->fd = -1; /* os/fork.h */
    election->has_won = election->has_started = election->is_starting = false;
    election->schemas_hash = election->children_until_us = 0;
    const int rc = stands ? open_locks(election, pid, parent_pid, diag) : 0;
    if (election->fd >= 0 && election->admission == ZN_ADMITTED)
        show_presence(election);
    return rc;
}

bool zn_election_has_predecessor(struct zn_election *election)
{
    json_t *last = read_file(election, "replica.json");
    const bool has_one =
        last && !has_our_code(election, last) &&
        (is_held(election, READY) || is_held(election, byte_of_code(text_in(last, "hash"))));
    json_decref(last);
    return has_one;
}

void zn_election_withdraw(struct zn_election *election)
{
    if (election->has_started) {
        lock(election, READY, F_UNLCK);
        lock(election, STARTED, F_UNLCK);
    }
    election->has_started = false;
    election->schemas_hash = 0;
}

void zn_election_leave(struct zn_election *election)
{
    zn_fs_close(&election->fd);
    election->has_won = election->has_started = election->is_starting = false;
    election->why_not[0] = '\0';
}
