/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet serve`: one replica in the foreground.
 *
 * The node has a thread of its own, whose callbacks put lines into the two outputs (spool.c). The
 * main thread waits for signals. A message is acked, and an entry counts as applied, only when its
 * line has been written. So a slow reader delays these answers, but never the node's loop.
 *
 * SIGHUP, or `zmqnet reload`, has the replica read its peers file and its key again. A machine of a
 * managed cluster has no such file. service/host.h decides when the node is opened again.
 *
 * It prints the ready line, then a line per message. On SIGTERM, SIGINT or the end of --uptime it
 * drains open requests for a second, flushes its output, and exits with 0. A second signal exits at
 * once. If the reader of standard output leaves for good, it exits quietly.
 *
 * Exit 1: the port is taken, too few descriptors, the output is closed or fails to the end.
 * Exit 2: the name does not exist, or another replica runs under this name.
 */
#include <malloc.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "base/limits.h"
#include "base/parse.h"
#include "cluster/directory.h"
#include "disk/files/creation.h"
#include "log/backup/schedule.h"
#include "log/host/log.h"
#include "mesh/peers/managed.h"
#include "mesh/wire/status_fields.h"
#include "os/address.h"
#include "os/clock.h"
#include "service/explain.h"
#include "service/host.h"
#include "tools/cli/command.h"
#include "tools/cli/keys.h"
#include "tools/cli/limits.h"
#include "tools/cli/notify.h"
#include "tools/cli/output.h"
#include "tools/cli/spool.h"
#include "tools/cli/verbs/verbs.h"
#include "zmqnet_cluster.h"
#include "zmqnet_http.h"

#define GRACE_MS 1000
#define READINESS_POLL_MS 5
#define SET_UP_POLL_MS 100 /* because that wait may last for days */
#define FIRST_READ_MS 1000 /* how long the ready line waits for the other replicas of the log */
/* A replica without data needs two seconds to conclude that it is not set up. */
#define FIRST_READ_WITHOUT_DATA_MS 3000

struct server {
    const struct zn_options *o;
    zmqnet_peers *peers; /* NULL for a machine of a managed cluster */
    const struct zn_given_token *token;
    zmqnet_node *node;
    zmqnet_raft *raft; /* NULL: no --data */
    zmqnet_http *http; /* NULL: no --http */
    struct zn_spool out, err;
    bool may_await_set_up; /* under a peers file; constant while the node runs */
    /* Since when the ready line has waited only for a majority, or 0. Main thread. */
    uint64_t patient_since_us;
    uint64_t notified; /* the causes of which the service manager knows. Main thread */

    /* Shared by all threads. out.wake_fd wakes the main thread after a change. */
    atomic_bool has_event; /* of the log, whose condition may change a moment later */
    atomic_bool is_polled; /* the main thread decides when the ready line is due */
    pthread_mutex_t lock;
    bool ready;                /* `out` got the ready line */
    int error;                 /* the first failure of the open node, for the host; or 0 */
    struct zn_problem problem; /* describes `error` */
};

/* Any thread. */
static void report_failure(struct server *s, int error, const struct zn_problem *problem)
{
    pthread_mutex_lock(&s->lock);
    if (s->error == 0) {
        s->error = error;
        s->problem = *problem;
    }
    pthread_mutex_unlock(&s->lock);
    eventfd_write(s->out.wake_fd, 1);
}

/* ---- output ---- */

/* The ready line comes before every other line. Any thread. */
static void put_ready(struct server *s)
{
    struct zn_text line = {0};
    pthread_mutex_lock(&s->lock);
    if (!s->ready) {
        zmqnet_peers *peers = zmqnet_node_peers(s->node);
        const struct zmqnet_replica removed = {.name = zmqnet_node_name(s->node), .endpoint = "-"};
        int i = zmqnet_peers_find(peers, removed.name);
        const struct zmqnet_replica *self = i < 0 ? &removed : zmqnet_peers_get(peers, (size_t)i);
        size_t others = zmqnet_peers_count(peers) - (i >= 0);
        if (s->o->json)
            zn_json_add(&line,
                        "{'v':1,'event':'ready','name':%s,'endpoint':%s,'peers':%zu,'pid':%d}\n",
                        self->name, self->endpoint, others, getpid());
        else
            zn_text_printf(&line, "ready %s %s %zu peer%s\n", self->name, self->endpoint, others,
                           zn_text_s(others));
        zn_spool_put(&s->out, &line);
        zn_notify("READY=1");
        zmqnet_peers_free(&peers);
    }
    s->ready = true;
    pthread_mutex_unlock(&s->lock);
}

static void on_log(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    struct server *s = arg;
    struct zn_text line = {0};
    if (level < zn_command_level(s->o, true))
        return;
    zn_command_log_line(s->o, level, id, text, &line);
    zn_spool_put(&s->err, &line);
}

/* Logs an event of the command itself, as opposed to the node. */
static void log_event(struct server *s, enum zmqnet_level level, const char *id, const char *text)
{
    on_log(level, id, text, s);
    if (s->http != NULL)
        zmqnet_http_log(s->http, level, id, text);
}

/* The line for a message, or for an entry of the replicated log. */
struct body_line {
    struct zn_spool_job job;
    const struct server *server;
    const char *from; /* nullptr: an entry */
    uint64_t index;   /* of an entry */
    struct zmqnet_id id;
    const void *body;
    size_t body_bytes;
};

/* A copy of a message that waits to be printed. */
struct unprinted {
    struct body_line line;
    zmqnet_node *node;
    uint64_t token;
    char from[ZN_NAME_MAX + 1];
    char body[];
};

static void format_body_line(const struct zn_spool_job *job, struct zn_text *out)
{
    const struct body_line *line = (const struct body_line *)job;
    if (line->server->o->json) {
        struct zn_text object = {0};
        if (line->from)
            zn_json_add(&object, "{'v':1,'event':'deliver','from':%s", line->from);
        else
            zn_json_add(&object, "{'v':1,'event':'apply','index':%ju", line->index);
        zn_json_add(&object, "'id':%s,'bytes':%zu", ZN_ID(line->id), line->body_bytes);
        zn_json_body(&object, "message", line->body, line->body_bytes);
        zn_json_add(&object, "}\n");
        zn_text_bytes(out, object.bytes, object.n);
        out->failed |= object.failed;
        zn_text_free(&object);
        return;
    }
    if (line->from)
        zn_text_printf(out, "deliver %s %s ", line->from, ZN_ID(line->id));
    else
        zn_text_printf(out, "apply %ju %s ", line->index, ZN_ID(line->id));
    zn_text_escaped(out, line->body, line->body_bytes);
    zn_text_add(out, "\n");
}

static void answer_printed(struct zn_spool_job *job)
{
    static const char why[] = "the message could not be written to standard output";
    struct unprinted *m = (struct unprinted *)job;
    int code = job->state == ZN_SPOOL_WRITTEN ? 0 : ZMQNET_CODE_MAYBE_DONE;
    /* An answer without a reply fails only if the node has stopped. */
    if (code == 0 || zmqnet_answer(m->node, m->token, code, why, sizeof why - 1) != 0)
        (void)!zmqnet_answer(m->node, m->token, code, nullptr, 0);
    free(m);
}

/* A coordinator runs its own handler before it forwards a broadcast. While its output is stuck, the
 * other replicas would get nothing until the timeout. After a refusal, the client knows at once
 * that it may send the message through another replica. */
static bool would_delay_others(struct server *s, zmqnet_node *node, const struct zmqnet_message *m)
{
    if (strcmp(m->from, zmqnet_node_name(node)) != 0 || !zn_spool_is_stuck(&s->out))
        return false;
    zmqnet_peers *peers = zmqnet_node_peers(node);
    bool has_others = zmqnet_peers_count(peers) > 1;
    zmqnet_peers_free(&peers);
    return has_others;
}

static int on_message(zmqnet_node *node, const struct zmqnet_message *m, void *arg)
{
    static const char why[] = "the message cannot be printed, because standard output does not "
                              "take more lines. Check the program or the disk that receives them";
    struct server *s = arg;
    if (s->o->quiet)
        return 0;
    put_ready(s);
    struct unprinted *copy = malloc(sizeof *copy + m->body_bytes);
    if (!copy)
        return ZMQNET_CODE_TRY_ANOTHER;
    *copy = (struct unprinted){
        .line.job.format = format_body_line,
        .line.job.done = answer_printed,
        .line.job.bytes = sizeof *copy + m->body_bytes,
        .line.server = s,
        .line.from = copy->from,
        .line.id = m->id,
        .line.body = copy->body,
        .line.body_bytes = m->body_bytes,
        .node = node,
        .token = m->token,
    };
    snprintf(copy->from, sizeof copy->from, "%s", m->from);
    if (m->body_bytes > 0)
        memcpy(copy->body, m->body, m->body_bytes);
    if (!would_delay_others(s, node, m) &&
        zn_spool_submit(&s->out, &copy->line.job, ZN_UNPRINTED_MAX))
        return ZMQNET_LATER;
    free(copy);
    int rc = zmqnet_answer(node, m->token, ZMQNET_CODE_TRY_ANOTHER, why, sizeof why - 1);
    return rc == 0 ? ZMQNET_LATER : ZMQNET_CODE_TRY_ANOTHER;
}

/* ---- the replicated log; the printed lines are the state ---- */

/* Runs in the log's own thread, which may block. An entry that was not printed is not applied, so
 * no snapshot covers it, and the next start prints it. */
static int on_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                    void *arg)
{
    static const char why[] = "its line could not be written to standard output";
    struct server *s = arg;
    struct body_line line = {
        .job = {.format = format_body_line, .bytes = entry->body_bytes},
        .server = s,
        .index = entry->index,
        .id = entry->id,
        .body = entry->body,
        .body_bytes = entry->body_bytes,
    };
    if (s->o->quiet)
        return 0;
    put_ready(s);
    if (zn_spool_write(&s->out, &line.job))
        return 0;
    *reply = why;
    *reply_bytes = sizeof why - 1;
    return ZMQNET_CANNOT_APPLY;
}

static int save_nothing(FILE *to, void *arg)
{
    (void)to;
    (void)arg;
    return 0;
}

/* Refuses any state, which the next snapshot would lose. */
static int load_nothing(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)snapshot;
    (void)arg;
    return fgetc(from) == EOF ? 0 : -1;
}

static enum zmqnet_level level_of(enum zmqnet_raft_event_kind kind)
{
    switch (kind) {
    case ZMQNET_RAFT_EVENT_RECOVERED: return ZMQNET_LEVEL_INFO;
    case ZMQNET_RAFT_EVENT_BOOTSTRAPPED:
    case ZMQNET_RAFT_EVENT_JOINING:
    case ZMQNET_RAFT_EVENT_WAITING:
    case ZMQNET_RAFT_EVENT_MISMATCH:
    case ZMQNET_RAFT_EVENT_CORRUPTION: return ZMQNET_LEVEL_WARN;
    default: return ZMQNET_LEVEL_ERROR;
    }
}

static void log_raft_event(struct server *s, const struct zmqnet_raft_event *event)
{
    char id[ZN_NAME_MAX];
    snprintf(id, sizeof id, "log.%s", zmqnet_raft_event_name(event->kind));
    log_event(s, level_of(event->kind), id, event->text);
}

static void on_raft_event(const struct zmqnet_raft_event *event, void *arg)
{
    struct server *s = arg;
    if (!event->fatal) {
        log_raft_event(s, event);
        s->has_event = true;
        eventfd_write(s->out.wake_fd, 1);
        return;
    }
    struct zn_problem problem;
    bool is_of_files =
        event->kind == ZMQNET_RAFT_EVENT_MISMATCH || event->kind == ZMQNET_RAFT_EVENT_CORRUPTION;
    zn_problem_set(&problem, is_of_files ? ZN_PROBLEM_CONFIG : ZN_PROBLEM_FAILED, "", "%s: %s",
                   zmqnet_node_name(s->node), event->text);
    report_failure(s, ZMQNET_ECLOSED, &problem);
}

/* The replica is ready if the log works, or if no majority has answered in time. It is not ready if
 * its log has yielded, nor until a conflict with an unrelated log has ended, nor until it has been
 * set up. */
static void on_first_read(int status, void *arg)
{
    struct server *s = arg;
    if (status == ZMQNET_ECONFLICT || (status != ZMQNET_ECLOSED && s->may_await_set_up)) {
        s->is_polled = true;
        eventfd_write(s->out.wake_fd, 1);
    } else if (status != ZMQNET_ECLOSED) {
        put_ready(s);
    }
}

/* Only the other replicas know whether the data directory belongs to their log, so they are asked
 * before the ready line. */
static int open_log(struct server *s, struct zmqnet_diag *diag)
{
    struct zmqnet_raft_options options = {
        .data_dir = s->peers != NULL ? s->o->data : NULL,
        .program = "zmqnet-serve",
        .create = s->o->create && s->peers != NULL,
        .replace = s->o->replace,
        .restore = s->o->restore,
        .restore_as_copy = s->o->restore_as_copy,
        .restore_other_log = s->o->restore_other_log,
        .apply = on_apply,
        .save = save_nothing,
        .load = load_nothing,
        .on_event = on_raft_event,
        .arg = s,
        .clients = true,
    };
    char backups[PATH_MAX];
    int rc = 0;
    if (s->o->backups != NULL)
        rc = zn_backup_schedule_parse(s->o->backups, backups, &options.backups, diag);
    if (rc == 0)
        rc = zmqnet_raft_open(&s->raft, s->node, &options, diag);
    if (rc != 0 || s->peers == NULL)
        return rc;
    s->may_await_set_up = zn_log_awaits_creation(s->raft);
    const struct zmqnet_raft_call call = {
        .timeout_ms = s->may_await_set_up ? FIRST_READ_WITHOUT_DATA_MS : FIRST_READ_MS};
    return zmqnet_raft_read_async(s->raft, &call, on_first_read, s);
}

static void on_event(zmqnet_node *node, const struct zmqnet_event *event, void *arg)
{
    struct server *s = arg;
    struct zn_problem problem;
    if (event->code != ZMQNET_ECLASH)
        return;
    zn_problem_set(&problem, ZN_PROBLEM_CONFIG,
                   "stop the other process, or give this replica its own name",
                   "another replica runs under the name %s", zmqnet_node_name(node));
    report_failure(s, ZMQNET_ECLASH, &problem);
}

/* ---- opening ---- */

static int open_http(struct server *s, struct zmqnet_diag *diag)
{
    struct zmqnet_diag why;
    char text[ZN_HOST_MAX + 64];
    int rc = zmqnet_http_open(&s->http, s->node, s->raft, s->o->http, s->o->http_token, &why);
    if (rc == 0)
        rc = zmqnet_http_admit_writers(s->http, s->o->http_write_token, &why);
    if (rc != 0)
        return zn_error_set(diag, rc, "--http: %s", why.text);
    struct zn_host_port address;
    char bare[ZN_ENDPOINT_MAX + 1];
    const char *problem = zn_host_port_read(s->o->http, ZN_HOST_HTTP, &address);
    assert(problem == nullptr); /* the server has accepted the address */
    zn_host_port_write(&address, bare);
    snprintf(text, sizeof text, "url=http://%s/", bare);
    log_event(s, ZMQNET_LEVEL_INFO, "http.ready", text);
    return 0;
}

/* Reading a pipe or a device might stop the loop. */
static int read_peers(const char *path, zmqnet_peers **peers, struct zmqnet_diag *diag)
{
    struct stat file;
    *peers = NULL;
    if (stat(path, &file) != 0 || S_ISREG(file.st_mode))
        return zmqnet_peers_load(path, peers, diag, 1, NULL);
    return zn_error_set(
        diag, ZMQNET_ECONFIG,
        "%.300s: the peers file cannot be reloaded, because it is not a regular file", path);
}

/* Runs in the node's loop, after SIGHUP and for `zmqnet reload`, so that two reloads never
 * overlap. */
static int on_reload(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    struct server *s = arg;
    char path[ZN_KEY_PATH_MAX];
    zmqnet_peers *peers;
    int rc = read_peers(s->o->peers, &peers, diag);
    if (rc == 0)
        rc = zmqnet_peers_update(node, peers, zn_keys_path(s->o, peers, s->o->name, path), force,
                                 diag);
    if (rc != 0 && diag->text[0] == '\0')
        snprintf(diag->text, sizeof diag->text, "%s", zmqnet_error_text(rc));
    if (rc == 0)
        log_event(s, ZMQNET_LEVEL_INFO, "reload.done", s->o->peers);
    else
        log_event(s, ZMQNET_LEVEL_ERROR, "reload.refused", diag->text);
    zmqnet_peers_free(&peers);
    return rc;
}

static void on_cluster_end(const struct zmqnet_diag *why, void *s)
{
    struct zn_problem problem;
    zn_problem_set(&problem, zn_problem_kind_of(why->code), "", "%s", why->text);
    report_failure(s, why->code, &problem);
}

static bool listens_for_others(const struct zn_options *o)
{
    struct zn_host_port at;
    union zn_address found[ZN_ADDRESSES_MAX];
    return o->listen != NULL && zn_host_port_read(o->listen, ZN_HOST_LISTEN, &at) == NULL &&
           zn_address_find(at.host, 1, true, found) > 0 && !zn_address_is_loopback(found);
}

static int open_machine(struct server *s, const struct zmqnet_options *options, bool uses_token,
                        struct zmqnet_diag *diag)
{
    const struct zmqnet_cluster_options cluster = {
        .dir = s->o->data,
        .create = s->o->create,
        .await_set_up = s->token->text[0] == '\0' &&
                        (listens_for_others(s->o) || zn_creation_is_requested(s->o->data)),
        .join = uses_token ? s->token->text : NULL,
        .set_aside = s->o->set_aside,
        .advertise = s->o->advertise,
        .on_end = on_cluster_end,
        .arg = s,
    };
    return zmqnet_cluster_open(&s->node, &cluster, options, diag);
}

static int start_node(struct server *s, bool uses_token, struct zmqnet_diag *diag)
{
    const struct zn_options *o = s->o;
    char path[ZN_KEY_PATH_MAX];
    struct zmqnet_options options = {
        .name = o->name,
        .key = s->peers != NULL ? zn_keys_path(o, s->peers, o->name, path) : NULL,
        .listen = o->listen,
        .handler = on_message,
        .handler_arg = s,
        .logger = on_log,
        .logger_arg = s,
        .log_level = zn_command_level(o, true),
        .on_event = on_event,
        .event_arg = s,
        .on_reload = on_reload,
        .reload_arg = s,
    };
    int rc = s->peers != NULL ? zmqnet_raft_open_node(&s->node, s->peers, &options, o->data, diag)
                              : open_machine(s, &options, uses_token, diag);
    if (rc == ZMQNET_ENOPEER && s->peers != NULL)
        zn_command_check_name(o, s->peers, o->name);
    if (rc == 0 && o->data != NULL)
        rc = open_log(s, diag);
    if (rc == 0 && o->http != NULL)
        rc = open_http(s, diag);
    return rc != 0 ? rc : zmqnet_start(s->node);
}

static void close_node(struct server *s)
{
    zn_spool_set_impatient(&s->out, true);
    zmqnet_raft_close(&s->raft);
    if (s->node != NULL)
        zmqnet_stop(s->node, 0);
    zn_spool_cancel(&s->out); /* no job may answer a node that has been freed */
    zn_spool_set_impatient(&s->out, false);
    zmqnet_close(&s->node);
    zmqnet_http_close(&s->http);
    s->ready = false; /* no callback runs any more */
    s->error = 0;
}

static void open_node(struct server *s, bool uses_token)
{
    const char *name = s->o->name;
    struct zmqnet_diag diag = {0};
    s->is_polled = s->peers == NULL;
    s->patient_since_us = 0;
    const int rc = start_node(s, uses_token, &diag);
    const bool is_sole = s->peers != NULL && zmqnet_peers_count(s->peers) == 1;
    if (rc == 0 && (s->raft == NULL || (is_sole && !s->may_await_set_up)))
        put_ready(s);
    if (rc == 0)
        return;
    close_node(s);
    struct zn_problem problem;
    zn_problem_set(&problem, zn_problem_kind_of(rc), "", "%s%s%s", name ? name : "",
                   name ? ": " : "", zn_diag_text(&diag, rc));
    report_failure(s, rc, &problem);
}

/* ---- the main thread ---- */

static uint64_t earlier(uint64_t a_us, uint64_t b_us) { return a_us < b_us ? a_us : b_us; }

static bool has_its_role(const struct server *s, const struct zmqnet_raft_status *log)
{
    const char *name = zmqnet_node_name(s->node);
    zmqnet_peers *peers = zmqnet_node_peers(s->node);
    int self = zmqnet_peers_find(peers, name);
    bool has_it = self >= 0 &&
                  zmqnet_peers_get(peers, (size_t)self)->role == zn_status_member(log, name).role;
    zmqnet_peers_free(&peers);
    return has_it;
}

/* A service manager would kill a replica that never finishes its start. But a replica that waits
 * for a person must keep running, so that it can report its state, and can be backed up or
 * joined. */
static void notify_of_causes(struct server *s, uint64_t causes)
{
    char state[sizeof(struct zn_condition_text) + 64] = "STATUS=";
    if (causes == s->notified)
        return;
    if (causes != 0)
        snprintf(state, sizeof state, "READY=1\nSTATUS=%s. Run `zmqnet status`",
                 zn_condition_text(zn_condition_main_cause(causes), "this machine").text);
    zn_notify(state);
    s->notified = causes;
}

/* A replica that has joined or has been set up is ready when its log works, or if no majority has
 * answered in time. Returns when to look again. */
static uint64_t poll_readiness(struct server *s)
{
    enum zmqnet_cluster_state state;
    struct zmqnet_raft_status log;
    const uint64_t now_us = zn_clock_us();
    if (!s->raft || zmqnet_cluster_check(s->node, &state, NULL) != 0)
        return UINT64_MAX;
    zmqnet_raft_status_get(s->raft, &log, sizeof log);
    uint64_t causes = log.condition & (ZN_BECAUSE(CONFLICT) | ZN_BECAUSE(NOT_SET_UP));
    if (state == ZMQNET_CLUSTER_FENCED)
        causes = ZN_BECAUSE(SUSPENDED); /* it was removed, or a recovery has dropped it */
    else if (state == ZMQNET_CLUSTER_NOT_SET_UP)
        causes = ZN_BECAUSE(NOT_SET_UP);
    notify_of_causes(s, causes);
    if (state == ZMQNET_CLUSTER_JOINING || causes != 0) {
        s->patient_since_us = 0;
        return now_us + (causes != 0 ? SET_UP_POLL_MS : READINESS_POLL_MS) * ZN_MS;
    }
    if (!s->is_polled)
        return atomic_exchange(&s->has_event, false) ? now_us + SET_UP_POLL_MS * ZN_MS : UINT64_MAX;
    if (s->patient_since_us == 0)
        s->patient_since_us = now_us;
    if ((!log.ready || !has_its_role(s, &log)) &&
        now_us < s->patient_since_us + FIRST_READ_MS * ZN_MS)
        return now_us + READINESS_POLL_MS * ZN_MS;
    put_ready(s);
    s->is_polled = false;
    return UINT64_MAX;
}

/* Waits until a fact may have changed, or until `until_us`. Returns true after a signal to stop, or
 * if the output has failed or its reader has left. */
static bool await_news(struct server *s, int signal_fd, uint64_t until_us)
{
    struct signalfd_siginfo info;
    zmqnet_status *status;
    eventfd_t count;
    struct pollfd fds[] = {
        {s->out.wake_fd, POLLIN, 0},
        {signal_fd, POLLIN, 0},
        {s->out.hangup_fd, 0, 0},
    };
    until_us = earlier(until_us, earlier(poll_readiness(s), zn_spool_watch(&s->out)));
    if (poll(fds, sizeof fds / sizeof fds[0], zn_clock_left_ms(until_us)) < 0)
        return false;
    if (fds[0].revents != 0)
        eventfd_read(s->out.wake_fd, &count);
    if (fds[2].revents != 0 || atomic_load(&s->out.error) != 0)
        return true;
    while (read(signal_fd, &info, sizeof info) == sizeof info)
        if (info.ssi_signo != SIGHUP)
            return true;
        else if (zmqnet_reload(s->node, NULL, false, 0, &status, NULL, NULL) == 0)
            zmqnet_status_free(&status); /* the log says what has changed, or why nothing has */
    return false;
}

static struct zn_host_facts gather_facts(struct server *s)
{
    struct zn_host_facts facts = {.is_open = s->node != NULL};
    if (facts.is_open)
        (void)!zmqnet_cluster_check(s->node, &facts.state, NULL);
    pthread_mutex_lock(&s->lock);
    facts.error = s->error;
    facts.is_ready = s->ready;
    pthread_mutex_unlock(&s->lock);
    return facts;
}

static uint64_t stop_us; /* when shutdown began */

static void on_second_signal(int signal)
{
    if (zn_clock_us() - stop_us >= ZN_SAME_SIGNAL_US)
        _exit(zn_output_signal_exit(signal)); /* the user waits no longer */
}

/* Returns the exit code. Failures during the stop are not reported, and the next start finishes a
 * reopening. */
static int stop(struct server *s)
{
    const int error = gather_facts(s).error;
    const struct zn_problem *problem = error != 0 && error != ZMQNET_EREOPEN ? &s->problem : NULL;
    const struct sigaction again = {.sa_handler = on_second_signal, .sa_flags = SA_RESTART};
    sigset_t stop_signals = zn_output_stop_signals();
    struct zn_text object = {0};
    if (problem != NULL)
        zn_output_problem(problem);
    if (problem != NULL && s->o->json)
        zn_problem_object(problem, &object);
    zn_spool_put(&s->out, &object);
    stop_us = zn_clock_us();
    sigaction(SIGINT, &again, NULL);
    sigaction(SIGTERM, &again, NULL);
    pthread_sigmask(SIG_UNBLOCK, &stop_signals, NULL);
    zn_notify("STOPPING=1");
    if (s->http != NULL)
        zmqnet_http_ready(s->http, false);
    zn_spool_set_impatient(&s->out, true);
    if (s->raft != NULL)
        zmqnet_raft_transfer_leadership(s->raft);
    zmqnet_stop(s->node, GRACE_MS);
    return problem != NULL ? problem->exit : 0;
}

/* Returns the exit code. */
static int run(struct server *s, int signal_fd)
{
    const uint64_t end_us = s->o->uptime_us > 0 ? zn_clock_us() + s->o->uptime_us : UINT64_MAX;
    const struct zn_host_options options = {.is_dedicated = true,
                                            .has_token = s->token->text[0] != '\0'};
    struct zn_host host;
    zn_host_init(&host, options, zn_clock_us());
    for (;;) {
        const struct zn_host_facts facts = gather_facts(s);
        switch (zn_host_step(&host, &facts, zn_clock_us())) {
        case ZN_HOST_WAIT:
            if (zn_clock_us() >= end_us || await_news(s, signal_fd, earlier(host.next_us, end_us)))
                return stop(s);
            break;
        case ZN_HOST_EXPLAIN: zn_service_explain_wait(s->node); break;
        case ZN_HOST_REOPEN: close_node(s); [[fallthrough]];
        case ZN_HOST_OPEN: open_node(s, host.uses_token); break;
        case ZN_HOST_FAIL: return facts.is_open ? stop(s) : zn_command_report(s->o, &s->problem);
        case ZN_HOST_RESIGN:
        case ZN_HOST_RETRY: assert(false); break; /* a dedicated process does neither */
        }
    }
}

/* ./peers.json may be there for another purpose, so a creation uses it only if it has the name.
 * --create with --listen is how a managed cluster starts, whatever the working directory has. */
static bool is_of_peers_file(const struct zn_options *o)
{
    if (o->has_typed_peers || o->name == NULL || (o->create && o->listen != NULL))
        return o->has_typed_peers;
    zmqnet_peers *peers = NULL;
    bool is_listed = zmqnet_peers_load(o->peers, &peers, NULL, 0, NULL) == 0 &&
                     zmqnet_peers_find(peers, o->name) >= 0;
    zmqnet_peers_free(&peers);
    return is_listed;
}

/* A directory that already has a machine needs neither --create nor --join. Nor does a machine that
 * `zmqnet cluster create` has prepared, or that listens for others and so awaits its set-up. */
static bool is_managed(const struct zn_options *o, const struct zn_given_token *token)
{
    struct zmqnet_diag diag;
    bool is_requested = o->data != NULL && zn_creation_is_requested(o->data);
    bool creates = (o->create || is_requested) && !is_of_peers_file(o);
    bool is_asked = creates || token->text[0] != '\0';
    if (!is_asked && token->absence[0] != '\0' && o->data != NULL && !o->has_typed_peers &&
        zn_machine_check_without_token(o->data, token->absence, &diag) != 0)
        zn_command_fail(o, ZN_PROBLEM_CONFIG, "", "%s", diag.text);
    if (is_asked && o->data == NULL)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "add --data DIR",
                        "--%s needs a directory, in which the machine keeps its key",
                        creates ? "create" : "join");
    if (is_asked && o->has_typed_peers)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "leave out one of the two",
                        "--join is for a managed cluster, which has no peers file");
    bool has_machine =
        o->data != NULL && access(zn_path_in(o->data, ZN_MACHINE_FILE).text, F_OK) == 0;
    if (has_machine && o->has_typed_peers)
        zn_command_fail(o, ZN_PROBLEM_CONFIG,
                        "leave out the peers file, or restore a backup in another directory",
                        "%s belongs to a managed cluster", o->data);
    if (is_asked || has_machine)
        return true;
    bool lacks_peers = o->data != NULL && !o->has_typed_peers && access(o->peers, F_OK) != 0;
    if (lacks_peers && !listens_for_others(o))
        zn_command_fail(o, ZN_PROBLEM_CONFIG,
                        "add --create to start a new cluster, set ZMQNET_JOIN to a token, or name "
                        "a peers file with -p",
                        "%s belongs to no cluster, and there is no %s", o->data, o->peers);
    if (!lacks_peers && (o->advertise != NULL || o->set_aside))
        zn_command_fail(o, ZN_PROBLEM_USAGE, "add --create or --join",
                        "--advertise and --set-aside apply only to a managed cluster");
    return lacks_peers;
}

/* Each HTTP connection has a thread. glibc would spread them over eight arenas for each core of the
 * machine, and malloc_trim() leaves up to 64 MiB at the top of each but the first. */
static void limit_arenas(void)
{
#ifdef M_ARENA_MAX
    if (getenv("MALLOC_ARENA_MAX") == NULL)
        mallopt(M_ARENA_MAX, 3);
#endif
}

int zn_cmd_serve(const struct zn_options *o)
{
    if (o->http != NULL)
        limit_arenas();
    static struct server s = {.lock = PTHREAD_MUTEX_INITIALIZER};
    int rc = 0;
    const char *log_option = o->backups != NULL ? "backups" : NULL;
    if (o->replace || o->restore != NULL)
        log_option = o->replace ? "replace" : "restore";
    if (log_option != NULL && o->data == NULL)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "add --data DIR",
                        "--%s applies only to a replica with a replicated log", log_option);
    zn_command_raise_fd_limit();
    s.o = o;
    s.token = zn_command_token(o, o->join);
    s.peers = is_managed(o, s.token) ? NULL : zn_command_peers(o, true);
    if (s.peers == NULL && o->warning.text[0] != '\0' && !o->quiet)
        zn_output_warn("%s", o->warning.text);
    if (s.peers != NULL && o->name == NULL)
        zn_command_check_name(o, s.peers, NULL); /* there has to be one */
    int signal_fd = zn_command_signal_fd(o, SIGHUP);
    int confirm_fd = getenv(ZN_SPOOL_RELAYED_VARIABLE) != NULL ? STDIN_FILENO : -1;
    zn_spool_open(&s.out, STDOUT_FILENO, confirm_fd, &s.err);
    zn_spool_open(&s.err, STDERR_FILENO, -1, NULL);
    if (s.out.error == 0)
        rc = run(&s, signal_fd);
    close_node(&s);
    zn_spool_close(&s.out);
    zn_spool_close(&s.err);
    zn_output_failed(s.out.error);
    return rc;
}
