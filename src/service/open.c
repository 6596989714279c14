/* SPDX-License-Identifier: MIT */
/* Opens, runs and closes a service in C. */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/abi.h"
#include "base/errors.h"
#include "cluster/directory.h"
#include "log/host/log.h"
#include "mesh/api/update.h"
#include "os/clock.h"
#include "os/file.h"
#include "os/poller.h"
#include "os/program.h"
#include "os/thread.h"
#include "service/explain.h"
#include "service/host.h"
#include "service/pool.h"
#include "service/settings.h"
#include "zmqnet_service.h"

/* A copy of a string or an array of the program's options. */
struct copy {
    struct copy *next;
    alignas(max_align_t) char bytes[];
};

struct service {
    zmqnet_service shown; /* must be the first member */
    struct zn_service_names names;
    struct zn_service_settings settings;
    struct zn_log_defaults defaults;
    struct zn_task_pool *pool; /* NULL unless the service uses the core */

    /* The program's options. After zmqnet_service_open(), the pointers that a reopening needs refer
     * to `copies`. The settings replace the other strings. */
    struct zmqnet_service_options options;
    struct zmqnet_raft_options log;
    struct zmqnet_options node;
    struct zmqnet_core_options core;
    struct copy *copies;

    bool has_run;           /* zmqnet_service_run() has been called */
    bool has_additions;     /* the program has used the node before that */
    bool has_told_of_unfit; /* that call has returned because the release cannot run */

    pthread_mutex_t lock;       /* protects the remaining members */
    struct zmqnet_diag failure; /* why the open replica cannot continue; code 0: it can */
    struct zmqnet_diag unfit;   /* why its release cannot run; code 0: it can */
    int wake_fd;                /* the pipe of zmqnet_service_run(), or -1 outside of that call */
};

static const char *or_null(const char *text) { return text[0] ? text : NULL; }

/* ---- callbacks ---- */

static void print_line(const struct service *service, const char *id, const char *text)
{
    char line[768];
    snprintf(line, sizeof line, "%s: %.64s: %.600s\n", service->names.at[0], id, text);
    zn_program_print(line);
}

static void on_log_line(enum zmqnet_level level, const char *id, const char *text, void *service)
{
    (void)level;
    print_line(service, id, text);
}

/* Returns whether zmqnet_service_run() is waiting, and so reports the failure. */
static bool report(struct service *service, struct zmqnet_diag *to, int code, const char *text)
{
    zn_mutex_lock(&service->lock);
    if (to->code == 0)
        zn_error_set(to, code, "%s", text);
    bool is_awaited = service->wake_fd >= 0;
    if (is_awaited)
        (void)zn_pipe_write(service->wake_fd, "", 1);
    zn_mutex_unlock(&service->lock);
    return is_awaited;
}

static bool fail(struct service *service, int code, const char *text)
{
    return report(service, &service->failure, code, text);
}

static void on_log_event(const struct zmqnet_raft_event *event, void *arg)
{
    struct service *service = arg;
    bool is_reported = event->fatal && fail(service, ZMQNET_ECLOSED, event->text);
    if (service->log.on_event)
        service->log.on_event(event, service->log.arg);
    else if (!is_reported)
        print_line(service, zmqnet_raft_event_name(event->kind), event->text);
}

static void on_release_failure(const char *why, void *arg)
{
    struct service *service = arg;
    (void)report(service, &service->unfit, ZMQNET_ECONFIG, why);
}

static void on_node_event(zmqnet_node *node, const struct zmqnet_event *event, void *arg)
{
    struct service *service = arg;
    if (event->code == ZMQNET_ECLASH)
        (void)fail(service, ZMQNET_ECLASH,
                   "another replica runs under the same name. Stop the other process, or give "
                   "this replica its own name");
    if (service->node.on_event)
        service->node.on_event(node, event, service->node.event_arg);
}

static int on_reload(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    const struct zn_service_settings *settings = arg;
    return zn_reload_files(node, force, diag, settings->peers, or_null(settings->key));
}

/* ---- opening ---- */

static int find_settings(struct service *service, struct zmqnet_diag *diag)
{
    const struct zmqnet_service_options *options = &service->options;
    const struct zmqnet_raft_options *log = &service->log;
    const struct zmqnet_options *node = &service->node;
    struct zn_service_settings *settings = &service->settings;
    char *const *variables = zn_program_environment();
    struct zn_service_names program = {0};
    const struct zn_service_options given = {
        .peers = options->peers,
        .name = node->name,
        .data_dir = log->data_dir,
        .key = node->key,
        .listen = node->listen,
        .http = options->http,
        .http_token = options->http_token,
        .http_write_token = options->http_write_token,
        .join = options->join,
        .advertise = options->advertise,
        .set_aside = options->set_aside,
        .makes_parents = log->create || log->replace,
        .is_dedicated = true,
        .services = &program,
    };
    if (zn_service_names_add(&program, log->program, diag) != 0 ||
        zn_service_names_add(&service->names, log->name ? log->name : log->program, diag) != 0 ||
        zn_service_find_settings(settings, &given, variables, diag) != 0 ||
        zn_service_find_log_defaults(&service->defaults, variables, diag) != 0)
        return diag->code;
    if (!settings->name[0] && !settings->is_managed)
        return zn_error_set_for_path(diag, ZMQNET_ECONFIG, settings->peers,
                                     ": the replica's name is missing. Set ZMQNET_NAME to the name "
                                     "of a replica in that file");
    if (settings->warning.text[0])
        print_line(service, "environment", settings->warning.text);
    if (settings->ignores_peers)
        print_line(service, "warning",
                   "this is a new service with a single replica, which ignores ./peers.json. To "
                   "run one of the replicas in that file, set ZMQNET_NAME");
    service->shown.dir = settings->dir;
    service->shown.http = or_null(settings->http);
    service->shown.http_token = or_null(settings->http_token);
    service->shown.http_write_token = or_null(settings->http_write_token);
    return zn_service_check_directory(settings->dir, &service->names, diag);
}

static void on_cluster_end(const struct zmqnet_diag *why, void *service)
{
    (void)fail(service, why->code, why->text);
}

static int open_machine(struct service *service, const struct zmqnet_options *options,
                        bool uses_token, struct zmqnet_diag *diag)
{
    struct zn_service_settings *settings = &service->settings;
    const struct zmqnet_cluster_options cluster = {
        .dir = settings->dir,
        .create = settings->create,
        .await_set_up = settings->await_set_up,
        .join = uses_token ? settings->join : nullptr,
        .set_aside = settings->set_aside,
        .advertise = settings->advertise,
        .on_end = on_cluster_end,
        .arg = service,
    };
    return zmqnet_cluster_open(&service->shown.node, &cluster, options, diag);
}

/* The name is always passed, because a join that renames the machine must remember it. */
static int open_node(struct service *service, const char *data_dir, bool uses_token,
                     struct zmqnet_diag *diag)
{
    struct zmqnet_options options = service->node;
    struct zn_service_settings *settings = &service->settings;
    options.name = settings->name;
    options.key = or_null(settings->key);
    options.listen = or_null(settings->listen);
    options.on_event = on_node_event;
    options.event_arg = service;
    if (!options.on_reload) {
        options.on_reload = on_reload;
        options.reload_arg = settings;
    }
    if (!options.logger && !options.queued) {
        options.logger = on_log_line;
        options.logger_arg = service;
        options.log_level = ZMQNET_LEVEL_WARN;
    }
    if (settings->is_managed)
        return open_machine(service, &options, uses_token, diag);
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_load(settings->peers, &peers, diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_raft_open_node(&service->shown.node, peers, &options, data_dir, diag);
    zmqnet_peers_free(&peers);
    return rc;
}

static int open_log(struct service *service, const char *data_dir, struct zmqnet_diag *diag)
{
    struct zmqnet_raft_options options = service->log;
    const struct zn_log_defaults *defaults = &service->defaults;
    options.size = sizeof options;
    options.data_dir = data_dir;
    options.name = service->names.at[0];
    options.clients = true;
    options.create |= service->settings.create && !service->settings.is_managed;
    options.replace |= defaults->replace;
    options.restore_as_copy |= defaults->restore_as_copy;
    if (!options.restore)
        options.restore = or_null(defaults->restore);
    if (!options.backups.dir && defaults->backups.dir)
        options.backups = defaults->backups;
    options.on_event = on_log_event;
    int rc = zmqnet_raft_open(&service->shown.raft, service->shown.node, &options, diag);
    if (rc == 0)
        zn_log_set_event_arg(service->shown.raft, service);
    return rc;
}

/* Gives `diag` the code `rc`, and a text if it has none. Returns `rc`. */
static int complete(struct zmqnet_diag *diag, int rc)
{
    diag->code = rc;
    if (rc != 0 && !diag->text[0])
        zn_error_set(diag, rc, "%s", zmqnet_error_text(rc));
    return rc;
}

/* After an error, the caller closes the replica. */
static int open_replica(struct service *service, bool uses_token, struct zmqnet_diag *diag)
{
    const struct zmqnet_core_options *core = service->options.core;
    char data_dir[PATH_MAX];
    int rc = zn_service_path(data_dir, service->settings.dir, "log", diag);
    if (rc == 0)
        rc = open_node(service, data_dir, uses_token, diag);
    if (rc == 0 && core)
        rc = zn_task_pool_open(&service->pool, core, diag);
    if (rc == 0 && core)
        zn_task_pool_on_failure(service->pool, on_release_failure, service);
    if (rc == 0)
        rc = open_log(service, data_dir, diag);
    if (rc == 0 && !service->settings.is_managed)
        zn_machine_dissolve(service->settings.dir);
    if (rc == 0 && core)
        rc = zn_task_pool_attach(service->pool, service->shown.raft,
                                 core->paused || service->defaults.is_paused, diag);
    return rc;
}

static void close_replica(struct service *service)
{
    if (service->pool)
        zn_task_pool_stop(service->pool);
    zmqnet_raft_close(&service->shown.raft);
    zmqnet_close(&service->shown.node);
    zn_task_pool_close(&service->pool);
    service->failure.code = service->unfit.code = 0; /* no callback runs any more */
}

/* Returns nullptr if `from` is nullptr. Sets `diag` if there is no memory. */
static void *keep(struct service *service, const void *from, size_t bytes, struct zmqnet_diag *diag)
{
    if (!from)
        return nullptr;
    struct copy *copy = malloc(sizeof *copy + bytes);
    if (!copy) {
        zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
        return nullptr;
    }
    copy->next = service->copies;
    service->copies = copy;
    return memcpy(copy->bytes, from, bytes);
}

static void keep_text(struct service *service, const char **text, struct zmqnet_diag *diag)
{
    *text = keep(service, *text, *text ? strlen(*text) + 1 : 0, diag);
}

/* The program may change its working directory before the replica is reopened. */
static void keep_path(struct service *service, const char **path, struct zmqnet_diag *diag)
{
    char absolute[PATH_MAX];
    if (*path && (*path)[0] && zn_file_absolute(*path, absolute) == 0)
        *path = keep(service, absolute, strlen(absolute) + 1, diag);
    else
        keep_text(service, path, diag);
}

/* The first opening has checked the options. */
static int keep_options(struct service *service, struct zmqnet_diag *diag)
{
    *diag = (struct zmqnet_diag){};
    keep_text(service, &service->log.program, diag);
    keep_path(service, &service->log.restore, diag);
    keep_path(service, &service->log.backups.dir, diag);
    keep_text(service, &service->node.via, diag);
    keep_text(service, &service->node.data_dir, diag);
    keep_text(service, &service->node.local_replica, diag);
    if (!service->options.core)
        return diag->code;
    struct zmqnet_core_options *core = &service->core;
    *core = *service->options.core;
    service->options.core = core;
    keep_text(service, &core->release, diag);
    core->migrations =
        keep(service, core->migrations, core->migrations_n * sizeof *core->migrations, diag);
    struct zmqnet_function *functions =
        keep(service, core->functions, core->functions_n * sizeof *functions, diag);
    for (size_t i = 0; functions && i < core->functions_n; i++)
        keep_text(service, &functions[i].name, diag);
    core->functions = functions;
    return diag->code;
}

static int open_service(struct service *service, const struct zmqnet_raft_options *log,
                        const struct zmqnet_service_options *options, struct zmqnet_diag *diag)
{
    if (zn_abi_copy_in(&service->log, sizeof service->log, log) != 0 ||
        zn_abi_copy_in(&service->options, sizeof service->options, options) != 0 ||
        zn_abi_copy_in(&service->node, sizeof service->node, service->options.node) != 0)
        return zn_error_set(diag, ZMQNET_EINVAL, "zmqnet_service_open: " ZN_ABI_PROBLEM);
    if (!service->log.program || !service->log.program[0])
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "zmqnet_service_open: set `program` to the name of the service");
    int rc = find_settings(service, diag);
    if (rc == 0) /* the settings have allowed any missing parents; the open reports a failure */
        (void)!zn_machine_make_directory(service->settings.dir);
    if (rc == 0)
        rc = open_replica(service, true, diag);
    if (rc != 0)
        return rc;
    (void)zn_node_take_use(service->shown.node);
    return keep_options(service, diag);
}

int zmqnet_service_open(zmqnet_service **opened, const struct zmqnet_raft_options *log,
                        const struct zmqnet_service_options *options, struct zmqnet_diag *diag)
{
    struct zmqnet_diag unread;
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    *opened = NULL;
    struct service *service = calloc(1, sizeof *service);
    if (!service)
        return zn_error_set(diag, ZMQNET_ENOMEM, "out of memory");
    service->wake_fd = -1;
    pthread_mutex_init(&service->lock, NULL);
    *opened = &service->shown;
    int rc = complete(diag, open_service(service, log, options, diag));
    if (rc != 0)
        zmqnet_service_close(opened);
    return rc;
}

/* ---- reopening ---- */

/* Whether a reopening can neither pull a handle from under the program, nor lose anything that the
 * program has added, nor leave the program with a state that belongs to the previous data. */
static bool may_reopen(const struct service *service)
{
    if (service->options.on_reopen)
        return true;
    if (!service->log.execute || service->node.handler || service->node.queued ||
        service->has_additions)
        return false;
    return service->options.keep_running || zn_thread_is_only_one_of_program();
}

static int tell_program(struct service *service, enum zmqnet_reopen_step step,
                        struct zmqnet_diag *diag)
{
    *diag = (struct zmqnet_diag){};
    if (!service->options.on_reopen)
        return 0;
    const int rc = service->options.on_reopen(&service->shown, step, diag, service->log.arg);
    diag->text[sizeof diag->text - 1] = '\0';
    return complete(diag, rc > 0 ? ZMQNET_EINVAL : rc);
}

static int start(const struct service *service, struct zmqnet_diag *diag)
{
    const int rc = zn_node_has_thread(service->shown.node) ? 0 : zmqnet_start(service->shown.node);
    if (rc != 0)
        zn_error_set(diag, rc, "the replica cannot start: %s", zmqnet_error_text(rc));
    return rc;
}

/* Without `on_reopen`, the program does not learn of the new handles, so they take the seats of the
 * old ones. With it, they must not, because a log that the callback opens would take a seat. */
static int reopen(struct service *service, bool uses_token, struct zmqnet_diag *diag)
{
    if (tell_program(service, ZMQNET_REOPEN_CLOSING, diag) != 0)
        return diag->code;
    if (!service->options.on_reopen) {
        zn_this_thread.node_seat.at = service->shown.node;
        zn_this_thread.log_seat.at = service->shown.raft;
    }
    close_replica(service);
    int rc = tell_program(service, ZMQNET_REOPEN_CLOSED, diag);
    if (rc == 0)
        rc = complete(diag, open_replica(service, uses_token, diag));
    if (rc != 0)
        close_replica(service);
    assert(rc != 0 || !(zn_this_thread.node_seat.is_vacant || zn_this_thread.log_seat.is_vacant));
    zn_seat_remove(&zn_this_thread.node_seat);
    zn_seat_remove(&zn_this_thread.log_seat);
    if (rc == 0)
        rc = tell_program(service, ZMQNET_REOPEN_OPENED, diag);
    return rc != 0 ? rc : start(service, diag);
}

/* ---- running and closing ---- */

static void set_wake_fd(struct service *service, int fd)
{
    zn_mutex_lock(&service->lock);
    service->wake_fd = fd;
    zn_mutex_unlock(&service->lock);
}

/* `diag` receives the failure, or else the reason why the release cannot run. */
static struct zn_host_facts gather_facts(struct service *service, struct zmqnet_diag *diag)
{
    struct zn_host_facts facts = {.is_open = service->shown.node != nullptr};
    if (facts.is_open) {
        struct zmqnet_raft_status status;
        zmqnet_raft_status_get(service->shown.raft, &status, sizeof status);
        facts.is_ready = status.ready;
        (void)!zmqnet_cluster_check(service->shown.node, &facts.state, nullptr);
    }
    zn_mutex_lock(&service->lock);
    facts.error = service->failure.code;
    facts.release = service->unfit.code != 0 ? ZN_HOST_RELEASE_FATAL : ZN_HOST_RELEASE_FIT;
    *diag = facts.error != 0 ? service->failure : service->unfit;
    zn_mutex_unlock(&service->lock);
    return facts;
}

static void reload(struct service *service)
{
    struct zmqnet_diag diag;
    zmqnet_status *status = NULL;
    int rc = zmqnet_reload(service->shown.node, NULL, false, 0, &status, NULL, &diag);
    zmqnet_status_free(&status);
    if (rc != 0)
        zn_logger_write(zn_node_logger(service->shown.node), ZMQNET_LEVEL_ERROR, "reload.refused",
                        "%s", diag.text[0] ? diag.text : zmqnet_error_text(rc));
}

/* The pipe receives the number of a signal, or 0 after a failure. Returns whether to stop. */
static bool await_news(struct service *service, int fd, uint64_t until_us)
{
    unsigned char number = 0;
    if (zn_poll_readable(fd, zn_clock_left_ms(until_us)) > 0)
        (void)zn_pipe_read(fd, &number, 1);
    if (number == SIGHUP)
        reload(service);
    return number != 0 && number != SIGHUP;
}

/* Returns the result of a run that a signal has ended. The next start finishes a reopening. */
static int end_run(struct service *service, struct zmqnet_diag *diag)
{
    const int error = gather_facts(service, diag).error;
    return error == ZMQNET_EREOPEN ? 0 : error;
}

/* FAIL leaves the replica to zmqnet_service_close(), so that the program's handles stay valid. */
static int run_host(struct service *service, int fd, struct zmqnet_diag *diag)
{
    const struct zn_host_options options = {
        .is_dedicated = true,
        .keeps_unfit_release = service->options.keep_running || service->has_told_of_unfit,
        .has_token = service->settings.join[0] != '\0',
    };
    struct zn_host host;
    zn_host_init(&host, options, zn_clock_us());
    for (;;) {
        const struct zn_host_facts facts = gather_facts(service, diag);
        switch (zn_host_step(&host, &facts, zn_clock_us())) {
        case ZN_HOST_WAIT:
            if (await_news(service, fd, host.next_us))
                return end_run(service, diag);
            break;
        case ZN_HOST_EXPLAIN: zn_service_explain_wait(service->shown.node); break;
        case ZN_HOST_REOPEN:
            if (!may_reopen(service))
                return ZMQNET_EREOPEN;
            if (reopen(service, host.uses_token, diag) == 0)
                break;
            zn_mutex_lock(&service->lock);
            service->failure = *diag;
            zn_mutex_unlock(&service->lock);
            if (diag->code == ZMQNET_EREOPEN) /* `on_reopen` leaves the reopening to the program */
                return ZMQNET_EREOPEN;
            break;
        case ZN_HOST_FAIL: service->has_told_of_unfit |= facts.error == 0; return diag->code;
        case ZN_HOST_OPEN:
        case ZN_HOST_RESIGN:
        case ZN_HOST_RETRY: assert(false); break; /* a dedicated process has a replica, or fails */
        }
    }
}

int zmqnet_service_run(zmqnet_service *shown, struct zmqnet_diag *diag)
{
    struct service *service = (struct service *)shown;
    struct zmqnet_diag unread;
    int fds[2];
    if (!diag)
        diag = &unread;
    *diag = (struct zmqnet_diag){0};
    if (zn_pipe_open(fds) != 0)
        return zn_error_set(diag, ZMQNET_ESYSTEM, "cannot create a pipe: %s", strerror(errno));
    if (!zn_program_catch_signals(fds[1])) {
        zn_error_set(diag, ZMQNET_ESTATE, "only one thread at a time may run a service");
    } else {
        if (!service->has_run)
            service->has_additions = zn_node_take_use(shown->node);
        service->has_run = true;
        set_wake_fd(service, fds[1]);
        const bool has_failed = gather_facts(service, diag).error != 0;
        if ((has_failed || start(service, diag) == 0) && run_host(service, fds[0], diag) == 0)
            *diag = (struct zmqnet_diag){};
        set_wake_fd(service, -1);
        zn_program_release_signals();
    }
    zn_fd_close(&fds[0]);
    zn_fd_close(&fds[1]);
    return diag->code;
}

void zmqnet_service_close(zmqnet_service **shown)
{
    struct service *service = (struct service *)*shown;
    if (!service)
        return;
    if (service->shown.node && zn_node_is_inherited(service->shown.node)) {
        *shown = NULL; /* as in zmqnet_close() */
        return;
    }
    close_replica(service);
    *shown = NULL; /* only now, because the last callbacks may have used the variable */
    while (service->copies) {
        struct copy *copy = service->copies;
        service->copies = copy->next;
        free(copy);
    }
    pthread_mutex_destroy(&service->lock);
    free(service);
}
