/* SPDX-License-Identifier: MIT */
/* Opens, runs and closes a service in C. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/abi.h"
#include "base/errors.h"
#include "cluster/directory.h"
#include "log/host/log.h"
#include "mesh/api/update.h"
#include "os/poller.h"
#include "os/program.h"
#include "service/pool.h"
#include "service/settings.h"
#include "zmqnet_health.h"
#include "zmqnet_service.h"

/* While the service is not ready after its start, it says why at these times. */
#define FIRST_REPORT_MS 3000
#define REPORT_MS 30000
#define HEALTH_TIMEOUT_MS 1000

struct service {
    zmqnet_service shown; /* must be the first member */
    struct zn_service_names names;
    struct zn_service_settings settings;
    struct zn_log_defaults defaults;
    struct zn_task_pool *pool; /* NULL unless the service uses the core */

    /* The program's own callbacks, which this file intercepts. Each may be NULL. */
    void (*on_log_event)(const struct zmqnet_raft_event *event, void *arg);
    zmqnet_on_event on_node_event;
    void *log_arg, *node_arg;

    pthread_mutex_t lock;       /* protects the remaining members */
    struct zmqnet_diag failure; /* why the service cannot continue; code 0: it can */
    struct zmqnet_diag unfit;   /* why its release cannot run, until that has been reported */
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
    if (service->on_log_event)
        service->on_log_event(event, service->log_arg);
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
    if (service->on_node_event)
        service->on_node_event(node, event, service->node_arg);
}

static int on_reload(zmqnet_node *node, bool force, struct zmqnet_diag *diag, void *arg)
{
    const struct zn_service_settings *settings = arg;
    return zn_reload_files(node, force, diag, settings->peers, or_null(settings->key));
}

/* ---- opening ---- */

static int find_settings(struct service *service, const struct zmqnet_raft_options *log,
                         const struct zmqnet_service_options *options,
                         const struct zmqnet_options *node, struct zmqnet_diag *diag)
{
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
                        struct zmqnet_diag *diag)
{
    struct zn_service_settings *settings = &service->settings;
    const struct zmqnet_cluster_options cluster = {
        .dir = settings->dir,
        .create = settings->create,
        .await_set_up = settings->await_set_up,
        .join = settings->join,
        .set_aside = settings->set_aside,
        .advertise = settings->advertise,
        .on_end = on_cluster_end,
        .arg = service,
    };
    return zmqnet_cluster_open(&service->shown.node, &cluster, options, diag);
}

static int open_node(struct service *service, struct zmqnet_options options, const char *data_dir,
                     struct zmqnet_diag *diag)
{
    struct zn_service_settings *settings = &service->settings;
    options.name = settings->name;
    options.key = or_null(settings->key);
    options.listen = or_null(settings->listen);
    service->on_node_event = options.on_event;
    service->node_arg = options.event_arg;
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
        return open_machine(service, &options, diag);
    zmqnet_peers *peers = NULL;
    int rc = zmqnet_peers_load(settings->peers, &peers, diag, 1, NULL);
    if (rc == 0)
        rc = zmqnet_raft_open_node(&service->shown.node, peers, &options, data_dir, diag);
    zmqnet_peers_free(&peers);
    return rc;
}

static int open_log(struct service *service, struct zmqnet_raft_options options,
                    const char *data_dir, struct zmqnet_diag *diag)
{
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
    service->on_log_event = options.on_event;
    service->log_arg = options.arg;
    options.on_event = on_log_event;
    int rc = zmqnet_raft_open(&service->shown.raft, service->shown.node, &options, diag);
    if (rc == 0)
        zn_log_set_event_arg(service->shown.raft, service);
    return rc;
}

static int open_service(struct service *service, const struct zmqnet_raft_options *given_log,
                        const struct zmqnet_service_options *given, struct zmqnet_diag *diag)
{
    struct zmqnet_raft_options log;
    struct zmqnet_service_options options;
    struct zmqnet_options node;
    char data_dir[PATH_MAX];
    if (zn_abi_copy_in(&log, sizeof log, given_log) != 0 ||
        zn_abi_copy_in(&options, sizeof options, given) != 0 ||
        zn_abi_copy_in(&node, sizeof node, options.node) != 0)
        return zn_error_set(diag, ZMQNET_EINVAL, "zmqnet_service_open: " ZN_ABI_PROBLEM);
    if (!log.program || !log.program[0])
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "zmqnet_service_open: set `program` to the name of the service");
    int rc = find_settings(service, &log, &options, &node, diag);
    if (rc == 0)
        rc = zn_service_path(data_dir, service->settings.dir, "log", diag);
    if (rc == 0) /* the settings have allowed any missing parents; the open reports a failure */
        (void)!zn_machine_make_directory(service->settings.dir);
    if (rc == 0)
        rc = open_node(service, node, data_dir, diag);
    if (rc == 0 && options.core)
        rc = zn_task_pool_open(&service->pool, options.core, diag);
    if (rc == 0 && options.core)
        zn_task_pool_on_failure(service->pool, on_release_failure, service);
    if (rc == 0)
        rc = open_log(service, log, data_dir, diag);
    if (rc == 0 && !service->settings.is_managed)
        zn_machine_dissolve(service->settings.dir);
    if (rc == 0 && options.core)
        rc = zn_task_pool_attach(service->pool, service->shown.raft,
                                 options.core->paused || service->defaults.is_paused, diag);
    return rc;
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
    int rc = open_service(service, log, options, diag);
    if (rc != 0 && !diag->text[0])
        zn_error_set(diag, rc, "%s", zmqnet_error_text(rc));
    if (rc != 0)
        zmqnet_service_close(opened);
    return rc;
}

/* ---- running and closing ---- */

/* Returns the service's failure, or 0. */
static int set_wake_fd(struct service *service, int fd, struct zmqnet_diag *diag)
{
    zn_mutex_lock(&service->lock);
    service->wake_fd = fd;
    if (service->failure.code != 0)
        *diag = service->failure;
    else if (service->unfit.code != 0)
        *diag = service->unfit;
    service->unfit.code = 0;
    zn_mutex_unlock(&service->lock);
    return diag->code;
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

/* Returns whether the service is still waiting to become ready. */
static bool explain_wait(const struct service *service)
{
    struct zmqnet_raft_status status;
    zmqnet_health *health;
    zmqnet_raft_status_get(service->shown.raft, &status, sizeof status);
    if (status.ready)
        return false;
    if (zmqnet_health_get(service->shown.node, status.name, HEALTH_TIMEOUT_MS, &health) != 0)
        return true;
    if (health->problems_n > 0)
        zn_logger_write(zn_node_logger(service->shown.node), ZMQNET_LEVEL_WARN, "service.waiting",
                        "%s %s", health->summary, zmqnet_health_problem(health, 0)->remedy);
    zmqnet_health_free(&health);
    return true;
}

/* The pipe receives the number of a signal, or 0 after a failure. */
static void wait_for_stop(struct service *service, int fd)
{
    for (int timeout_ms = FIRST_REPORT_MS;;) {
        unsigned char number;
        if (zn_poll_readable(fd, timeout_ms) == 0)
            timeout_ms = explain_wait(service) ? REPORT_MS : -1;
        if (zn_pipe_read(fd, &number, 1) != 1)
            continue;
        if (number != SIGHUP)
            return;
        reload(service);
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
        int rc = set_wake_fd(service, fds[1], diag);
        if (rc == 0 && !zn_node_has_thread(shown->node) && (rc = zmqnet_start(shown->node)) != 0)
            zn_error_set(diag, rc, "the replica cannot start: %s", zmqnet_error_text(rc));
        if (rc == 0)
            wait_for_stop(service, fds[0]);
        (void)set_wake_fd(service, -1, diag);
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
    bool is_inherited = service->shown.node && zn_node_is_inherited(service->shown.node);
    if (service->pool && !is_inherited)
        zn_task_pool_stop(service->pool);
    zmqnet_raft_close(&service->shown.raft);
    zmqnet_close(&service->shown.node);
    *shown = NULL;
    if (is_inherited) /* as in zmqnet_close() */
        return;
    zn_task_pool_close(&service->pool);
    pthread_mutex_destroy(&service->lock);
    free(service);
}
