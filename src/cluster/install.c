/* SPDX-License-Identifier: MIT */
/*
 * A machine syncs a change to its disk before its node uses the change, and so before any other
 * machine hears of it. The one exception is fencing, which stops the machine even if its disk has
 * failed.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>

#include "base/errors.h"
#include "cluster/internal.h"
#include "mesh/loop/module.h"
#include "os/clock.h"

#define LEADERLESS_US (5 * ZN_SECOND) /* then a system log without a leader is a problem */

/* ---- the thread and the loop ---- */

static bool is_running(struct zn_cluster *cluster)
{
    return cluster->node && zn_node_runs(cluster->node);
}

struct errand {
    struct zn_task task; /* must be the first member */
    struct zn_cluster *cluster;
    void (*run)(struct zn_cluster *, void *);
    void *arg;
    struct zn_latch done;
};

static void run_errand(struct zn_task *task)
{
    struct errand *errand = (struct errand *)task;
    errand->run(errand->cluster, errand->arg);
    zn_latch_open(&errand->done);
}

bool zn_cluster_in_loop(struct zn_cluster *cluster, void (*run)(struct zn_cluster *, void *),
                        void *arg)
{
    struct errand errand = {{.run = run_errand}, cluster, run, arg, ZN_LATCH_INITIALIZER};
    int rc;
    assert(is_running(cluster));
    while ((rc = zn_node_run(cluster->node, &errand.task)) == ZMQNET_EFULL)
        if (!zn_cluster_pause(cluster, ZN_MS))
            return false;
    if (rc == 0)
        zn_latch_wait(&errand.done);
    return rc == 0;
}

bool zn_cluster_pause(struct zn_cluster *cluster, uint64_t duration_us)
{
    struct zn_cluster_shared *shared = &cluster->shared;
    uint64_t now_us = zn_clock_us(), until_us = now_us + duration_us;
    zn_mutex_lock(&shared->lock);
    for (; !shared->is_closing && now_us < until_us; now_us = zn_clock_us())
        zn_cond_wait_for(&shared->changed, &shared->lock, until_us - now_us);
    zn_mutex_unlock(&shared->lock);
    return !zn_cluster_is_closing(cluster);
}

bool zn_cluster_is_closing(struct zn_cluster *cluster)
{
    return cluster->node && zn_node_is_stopping(cluster->node);
}

void zn_cluster_wake(struct zn_cluster *cluster)
{
    cluster->shared.has_news = true;
    zn_cond_broadcast(&cluster->shared.changed);
}

struct line {
    enum zmqnet_level level;
    const char *id;
    char text[512];
};

static void write_line(struct zn_cluster *cluster, void *arg)
{
    const struct line *line = arg;
    zn_logger_write(zn_node_logger(cluster->node), line->level, line->id, "%s", line->text);
}

void zn_cluster_log(struct zn_cluster *cluster, enum zmqnet_level level, const char *id,
                    const char *format, ...)
{
    struct line line = {.level = level, .id = id};
    va_list args;
    va_start(args, format);
    vsnprintf(line.text, sizeof line.text, format, args);
    va_end(args);
    if (is_running(cluster))
        (void)zn_cluster_in_loop(cluster, write_line, &line);
    else if (cluster->node)
        write_line(cluster, &line);
}

/* ---- what the program sees ---- */

struct system_log_fault {
    enum zn_condition_cause cause;
    int error;         /* the errno with which its disk fails, or 0 */
    bool is_rejoining; /* it has lost its files, and only a leader can give it its vote back */
};

static struct system_log_fault find_system_log_fault(const struct zn_cluster *cluster)
{
    struct zmqnet_raft_status log = {};
    if (cluster->system_log)
        zmqnet_raft_status_get(cluster->system_log, &log, sizeof log);
    constexpr uint64_t OF_DISK =
        ZN_BECAUSE(DIRECTORY_REMOVED) | ZN_BECAUSE(DISK_OVERFLOWED) | ZN_BECAUSE(DISK_FAILED);
    /* A blocked log waits for other machines, and is reported as leaderless if that lasts. */
    const uint64_t faults = zn_condition_causes_of(ZN_CLASS_FAULT) & ~ZN_BECAUSE(BLOCKED);
    return (struct system_log_fault){zn_condition_main_cause(log.condition & faults),
                                     log.condition & OF_DISK ? (int)log.disk_error : 0,
                                     (log.condition & ZN_BECAUSE(REJOINING)) != 0};
}

bool zn_cluster_has_disk_problem(const struct zn_cluster *cluster)
{
    return cluster->directory_error != 0 ||
           find_system_log_fault(cluster).cause != ZN_CONDITION_NONE;
}

/* The machine classifies itself. `text` receives the remedy. */
static enum zn_condition_cause find_problem(struct zn_cluster *cluster, char *text, size_t size)
{
    const struct system_log_fault fault = find_system_log_fault(cluster);
    const struct zn_machine_state *state = &cluster->state;
    const enum zn_life life = cluster->life;
    struct zmqnet_diag obstacle;
    if (life == ZN_LIFE_FENCED) {
        snprintf(text, size,
                 "It keeps its data, and serves nothing. To use it again, create a token at a "
                 "machine of the cluster (zmqnet cluster invite), and join with that token "
                 "(zmqnet cluster join)");
        return state->standing == ZN_REMOVED ? ZN_CONDITION_REMOVED : ZN_CONDITION_SUPERSEDED;
    }
    if (cluster->directory_error != 0 && cluster->directory_error != ENOENT) {
        snprintf(text, size,
                 "Its directory was removed, and it cannot use the new one (%s). Keep the machine "
                 "running, and put an empty directory at the same path",
                 cluster->directory_error == EWOULDBLOCK ? "another process runs there"
                                                         : strerror(cluster->directory_error));
        return ZN_CONDITION_MACHINE_DIRECTORY_REMOVED;
    }
    if (cluster->directory_error == ENOENT || cluster->store_error == ENOENT) {
        snprintf(text, size,
                 "Its directory was removed. Keep the machine running, and create an empty "
                 "directory at the same path. The machine then writes its files again");
        return ZN_CONDITION_MACHINE_DIRECTORY_REMOVED;
    }
    if (cluster->store_error != 0) {
        snprintf(text, size,
                 "It cannot write " ZN_MACHINE_FILE
                 " (%s), so it follows no change of the cluster. Repair or enlarge the disk. The "
                 "machine retries by itself",
                 strerror(cluster->store_error));
        return ZN_CONDITION_MACHINE_FILE_FAILED;
    }
    if (cluster->join_obstacle.code != 0) {
        snprintf(text, size, "The machine keeps trying, but %.470s", cluster->join_obstacle.text);
        return ZN_CONDITION_JOIN_BLOCKED;
    }
    if (life == ZN_LIFE_SWITCH_DUE || life == ZN_LIFE_ENDED) {
        snprintf(text, size, "Its program must close the service, and open it again");
        return ZN_CONDITION_MUST_REOPEN;
    }
    if (!zn_life_traits(life)->takes_calls) {
        snprintf(text, size, "Wait until the join or the recovery has ended");
        return ZN_CONDITION_JOINING;
    }
    if (life == ZN_LIFE_RESTORING && is_running(cluster) &&
        zn_catalog_check(&state->catalog, ZN_OPERATION_EDIT, &obstacle) != 0) {
        snprintf(text, size, "%.500s", obstacle.text);
        return ZN_CONDITION_RESTORE_BLOCKED;
    }
    if (cluster->sibling[0]) {
        snprintf(text, size,
                 "%s continues without this machine, and serves other data. Choose the side to "
                 "keep. Shrink the other side to one machine. Then let all of its machines join "
                 "the side that you keep, and set their data aside",
                 cluster->sibling);
        return ZN_CONDITION_SPLIT;
    }
    if (cluster->clone.name[0]) {
        snprintf(text, size,
                 "A clone of %s at %.200s has recovered, and serves other data. The cluster "
                 "ignores that recovery. Stop the clone, and delete its data directory",
                 cluster->clone.name, cluster->clone.address);
        return ZN_CONDITION_CLONED;
    }
    if (fault.error == ENOENT) {
        snprintf(text, size,
                 "Its subdirectory " ZN_MACHINE_SYSTEM_LOG
                 " was removed. Keep the machine running, because it is writing its files again");
        return ZN_CONDITION_SYSTEM_LOG_FAILED;
    }
    if (fault.error != 0) {
        snprintf(text, size,
                 "It cannot write the subdirectory " ZN_MACHINE_SYSTEM_LOG
                 " (%s), so it does not vote on changes of the cluster. Repair or enlarge the "
                 "disk. The machine retries by itself",
                 strerror(fault.error));
        return ZN_CONDITION_SYSTEM_LOG_FAILED;
    }
    if (fault.cause != ZN_CONDITION_NONE) {
        snprintf(text, size,
                 "Its system log does not work (%s), so it may not vote on changes of the cluster. "
                 "Stop the machine, delete its subdirectory " ZN_MACHINE_SYSTEM_LOG
                 ", and start it again",
                 zn_condition_row(fault.cause)->name);
        return ZN_CONDITION_SYSTEM_LOG_FAILED;
    }
    const bool is_leaderless = cluster->leaderless_since_us != 0 &&
                               zn_clock_us() >= cluster->leaderless_since_us + LEADERLESS_US;
    if (is_leaderless && fault.is_rejoining && life == ZN_LIFE_MEMBER) {
        snprintf(text, size,
                 "Its system log was damaged or lost, and too few intact copies are running to "
                 "repair it. Start any machine that is down. If that does not help, stop the "
                 "writers, run `zmqnet cluster recover --data DIR` at one member, and join the "
                 "other machines again with new tokens");
        return ZN_CONDITION_SYSTEM_LOG_LOST;
    }
    if (is_leaderless) {
        snprintf(
            text, size,
            "Most machines are running, but they cannot agree on changes of the cluster. "
            "Start any machine that is down. If that does not help, run: zmqnet cluster recover");
        return ZN_CONDITION_SYSTEM_LOG_LEADERLESS;
    }
    text[0] = '\0';
    return ZN_CONDITION_NONE;
}

void zn_cluster_publish(struct zn_cluster *cluster)
{
    struct zn_cluster_shared *shared = &cluster->shared;
    const enum zmqnet_cluster_state shown = zn_life_traits(cluster->life)->shown;
    zn_mutex_lock(&shared->lock);
    const enum zn_condition_cause cause =
        find_problem(cluster, shared->problem, sizeof shared->problem);
    if (cause != shared->cause || shared->cause_since_us == 0)
        shared->cause_since_us = zn_clock_us();
    shared->cause = cause;
    if (shown != ZMQNET_CLUSTER_UNMANAGED)
        shared->state = shown;
    zn_mutex_unlock(&shared->lock);
}

void zn_cluster_end(struct zn_cluster *cluster, const struct zmqnet_diag *why)
{
    struct zn_cluster_shared *shared = &cluster->shared;
    zn_mutex_lock(&shared->lock);
    bool is_first = shared->end.code == 0;
    if (is_first)
        shared->end = *why;
    zn_mutex_unlock(&shared->lock);
    if (is_first && cluster->on_end)
        cluster->on_end(why, cluster->arg);
}

/* ---- the machine's life ---- */

void zn_cluster_apply_suspension(struct zn_cluster *cluster)
{
    const struct zn_life_traits *traits = zn_life_traits(cluster->shown.life);
    struct zn_logs *logs = zn_logs_of(cluster->node);
    enum zn_suspension suspension = traits->takes_calls ? ZN_SUSPEND_NOTHING : ZN_SUSPEND_CALLS;
    zn_node_suspend(cluster->node, !traits->handles);
    if (logs)
        zn_logs_suspend(logs, traits->votes ? suspension : ZN_SUSPEND_VOTING);
}

/* The thread waits meanwhile, so its life does not change. */
static void show_life(struct zn_cluster *cluster, void *)
{
    const struct zn_life_traits *before = zn_life_traits(cluster->shown.life);
    const struct zn_life_traits *after = zn_life_traits(cluster->life);
    cluster->shown.life = cluster->life;
    zn_node_suspend(cluster->node, !after->handles);
    if (before->takes_calls != after->takes_calls || before->votes != after->votes)
        zn_cluster_apply_suspension(cluster);
}

void zn_cluster_move(struct zn_cluster *cluster, enum zn_life life)
{
    if (life == cluster->life)
        return;
    assert(zn_life_may_follow(life, cluster->life));
    cluster->life = life;
    if (is_running(cluster))
        (void)zn_cluster_in_loop(cluster, show_life, nullptr);
    else
        cluster->shown.life = life;
    zn_cluster_publish(cluster);
}

void zn_cluster_settle(struct zn_cluster *cluster)
{
    const enum zn_life life = cluster->life, next = zn_state_life(&cluster->state);
    /* A joiner advances only when its node has the document that admits or promotes it. */
    const bool awaits_node = (life == ZN_LIFE_APPLYING || life == ZN_LIFE_CATCHING_UP) &&
                             zn_life_traits(next)->takes_calls && !cluster->is_installed;
    if (life != ZN_LIFE_ENDED && !awaits_node)
        zn_cluster_move(cluster, next);
}

/* ---- passing the state to the node ---- */

struct installation {
    zmqnet_peers *peers;
    struct zn_document *document; /* the loop exchanges it for its previous one */
    struct zmqnet_diag *diag;
};

/* The thread waits meanwhile, so its keys do not change. */
static void install_in_loop(struct zn_cluster *cluster, void *arg)
{
    struct installation *installation = arg;
    if (zn_node_install(cluster->node, installation->peers, cluster->state.keys,
                        installation->diag) != 0)
        return;
    struct zn_document *previous = cluster->shown.document;
    cluster->shown.document = installation->document;
    installation->document = previous;
    cluster->shown.rejected = cluster->state.rejected;
}

static int pass_to_node(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    const struct zn_machine_state *state = &cluster->state;
    struct installation installation = {.diag = diag};
    bool is_joined = state->standing == ZN_JOINED;
    if (is_joined && (installation.document = malloc(sizeof *installation.document)))
        *installation.document = state->document;
    *diag = (struct zmqnet_diag){0};
    if ((is_joined && !installation.document) || zn_state_peers(state, &installation.peers) != 0)
        zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    else if (!zn_cluster_in_loop(cluster, install_in_loop, &installation))
        zn_error_set(diag, ZMQNET_ECLOSED, "the machine is stopping");
    zmqnet_peers_free(&installation.peers);
    free(installation.document);
    return diag->code;
}

static int store(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    /* Without the lock, the file at this path may be that of another process. */
    int error = cluster->directory_error;
    if (error == 0)
        error = zn_state_store(&cluster->state, cluster->dir);
    bool is_new_error = error != 0 && error != cluster->store_error;
    cluster->store_error = error;
    cluster->is_stored = error == 0;
    if (error == 0)
        return 0;
    zn_error_set_for_path(diag, error == ENOMEM ? ZMQNET_ENOMEM : ZMQNET_ESYSTEM, cluster->dir,
                          ": cannot write " ZN_MACHINE_FILE ": %s. Repair or enlarge the disk",
                          strerror(error));
    if (is_new_error)
        zn_cluster_log(cluster, ZMQNET_LEVEL_ERROR, "cluster.disk_error", "%s", diag->text);
    return diag->code;
}

int zn_cluster_install(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    int rc = cluster->is_stored ? 0 : store(cluster, diag);
    /* After a join or a recovery, this node's logs belong to the past. The next node uses the new
     * state. */
    if (rc == 0 && is_running(cluster) && !cluster->is_installed && cluster->state.aside_id == 0)
        rc = pass_to_node(cluster, diag);
    cluster->is_installed = rc == 0;
    zn_cluster_publish(cluster);
    return rc;
}

int zn_cluster_commit(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    cluster->is_stored = cluster->is_installed = false;
    return zn_cluster_install(cluster, diag);
}

void zn_cluster_adopt(struct zn_cluster *cluster, const json_t *json)
{
    struct zn_machine_state *state = &cluster->state;
    struct zmqnet_diag unread;
    struct zn_document *next = malloc(sizeof *next);
    /* A document without our key is no reason to stop. Only a notice fences a machine. */
    bool is_wanted = next && state->standing == ZN_JOINED && zn_document_from_json(json, next) &&
                     zn_lineage_compare(&next->lineage, &state->document.lineage) == ZN_KIN_NEWER;
    int self = is_wanted ? zn_document_find_key(next, state->keys->public_key) : -1;
    if (self >= 0 && self == zn_document_find(next, state->name)) {
        zn_document_keep_addresses(next, &state->document);
        stpcpy(next->machines[self].address, state->address);
        state->document = *next;
        memset(&cluster->view, 0, sizeof cluster->view); /* its indexes were of the old version */
        if (zn_cluster_commit(cluster, &unread) == 0)
            zn_cluster_log(cluster, ZMQNET_LEVEL_INFO, "cluster.changed",
                           "version=%" PRIu64 " machines=%zu clients=%zu", next->lineage.version,
                           next->machines_n, next->clients_n);
    }
    free(next);
}

/* ---- requests and answers ---- */

void zn_cluster_exchange(struct zn_exchange *all, size_t n, json_t *request,
                         struct zn_exchange_options options)
{
    char *text = zn_json_to_text(request);
    struct zn_blob body = {.refs = 1, .data = (uint8_t *)text, .bytes = text ? strlen(text) : 0};
    const struct zn_msg message = {.kind = ZN_CLUSTER, .body = &body};
    options.message = &message;
    if (text)
        zn_exchange_run(all, n, &options);
    for (size_t i = 0; !text && i < n; i++)
        all[i].error = ENOMEM;
    free(text);
}

json_t *zn_cluster_take_answer(struct zn_exchange *exchange)
{
    const struct zn_blob *text = exchange->answer;
    json_t *answer = text ? json_loadb((const char *)text->data, text->bytes, 0, NULL) : NULL;
    zn_blob_drop(&exchange->answer);
    if (exchange->error == 0 && !answer)
        exchange->error = EPROTO;
    return answer;
}

char *zn_answer_to_text(struct zn_answer *answer)
{
    json_t *json = answer->json;
    bool is_done = answer->verdict == ZN_VERDICT_DONE;
    char *text = answer->diag.text;
    answer->json = NULL;
    /* JSON needs UTF-8, but a text may cite any path, and may have been cut off. */
    json_t *valid = json_string(is_done ? "" : text);
    for (char *at = text; !valid && *at; at++)
        *at = (unsigned char)*at < 0x80 ? *at : '?';
    zn_json_put(&json, "text", valid ? valid : json_string(text));
    zn_json_put(&json, "code", json_integer(is_done ? 0 : answer->diag.code));
    if (answer->verdict == ZN_VERDICT_WAITS || answer->verdict == ZN_VERDICT_BLOCKED)
        zn_json_put(&json, "again",
                    json_string(answer->verdict == ZN_VERDICT_WAITS ? "waits" : "blocked"));
    return zn_json_to_text(json);
}

enum zn_edit_verdict zn_answer_read(const json_t *answer, struct zmqnet_diag *diag)
{
    const json_t *code = json_object_get(answer, "code");
    const char *text = json_string_value(json_object_get(answer, "text"));
    const char *again = json_string_value(json_object_get(answer, "again"));
    json_int_t number = json_integer_value(code);
    if (!json_is_integer(code) || !text || number > 0 || number < -1000) {
        zn_error_set(diag, ZMQNET_ESECURITY, "the other machine no longer accepts this key");
        return ZN_VERDICT_BLOCKED;
    }
    if (number == 0)
        return ZN_VERDICT_DONE;
    zn_error_set(diag, (int)number, "%s", text);
    if (!again)
        return ZN_VERDICT_REFUSED;
    return strcmp(again, "waits") == 0 ? ZN_VERDICT_WAITS : ZN_VERDICT_BLOCKED;
}
