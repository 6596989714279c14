/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet up`: every replica of the peers file as a child process.
 *
 * One thread starts the children, reads their output, and handles signals. Each child runs this
 * program in its own process group, so that Ctrl-C reaches only the parent. The kernel terminates
 * the children if the parent dies.
 *
 * The parent tells each child how many of its lines were written to standard output, because the
 * child acks a message only then. A child has one batch of lines under way at a time, which bounds
 * the parent's memory.
 *
 * The parent reports a child that dies and, with --restart, restarts it after a second; but not
 * after exit code 2 or 7, which mean wrong arguments, files or keys.
 *
 * Exit 0: every child exited cleanly after SIGINT or SIGTERM.
 * Exit 1: a child stayed dead, failed while stopping, or had to be killed after three seconds.
 * A second signal kills the children at once.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/host_port.h"
#include "base/limits.h"
#include "base/units.h"
#include "mesh/transport/limits.h"
#include "os/clock.h"
#include "os/poller.h"
#include "os/volume.h"
#include "tools/cli/command.h"
#include "tools/cli/notify.h"
#include "tools/cli/output.h"
#include "tools/cli/spool.h"
#include "tools/cli/verbs/verbs.h"

#define STOP_US (3 * ZN_SECOND)
#define RESTART_US ZN_SECOND /* the pause before a restart */
#define ARGS_MAX 20
#define ARG_MAX_BYTES 1024
#define READ_BYTES 65536

struct child {
    const char *name;
    char label[ZN_NAME_MAX + 4];
    char data[ARG_MAX_BYTES], http[ARG_MAX_BYTES]; /* options of its own; "": none */
    pid_t pid;                                     /* 0: not running */
    bool ready;                                    /* has written its ready line */
    struct stream {
        int fd;                 /* -1: closed */
        struct zn_text pending; /* an incomplete line */
    } out, err;
    int confirm_fd;    /* the child's zn_spool.confirm_fd, while it runs */
    uint64_t start_us; /* when to start it; UINT64_MAX: not again */
};

struct up {
    const struct zn_options *o;
    zmqnet_peers *peers;
    struct child children[ZN_REPLICAS_MAX];
    size_t n;
    struct zn_spool out, err;
    int signal_fd;
    uint64_t stop_us; /* when stopping began; 0: not stopping */
    uint64_t kill_us; /* when to kill the remaining children */
    int code;
};

/* ---- output ---- */

/* Lines of a child's standard output. */
struct relayed {
    struct zn_spool_job job;
    struct zn_text text;
    uint64_t lines_n;
    int confirm_fd; /* a duplicate, because the child may be restarted meanwhile */
};

static void format_relayed(const struct zn_spool_job *job, struct zn_text *out)
{
    const struct relayed *r = (const struct relayed *)job;
    zn_text_bytes(out, r->text.bytes, r->text.n);
}

static void confirm_relayed(struct zn_spool_job *job)
{
    struct relayed *r = (struct relayed *)job;
    if (job->state == ZN_SPOOL_WRITTEN)
        eventfd_write(r->confirm_fd, r->lines_n);
    close(r->confirm_fd);
    zn_text_free(&r->text);
    free(r);
}

/* Takes `text` if it returns true. */
[[nodiscard]] static bool relay(struct up *u, const struct child *c, struct zn_text *text,
                                uint64_t lines_n)
{
    struct relayed *r = text->failed ? nullptr : malloc(sizeof *r);
    if (!r)
        return false;
    *r = (struct relayed){
        .job = {.format = format_relayed, .done = confirm_relayed, .bytes = text->n},
        .text = *text,
        .lines_n = lines_n,
        .confirm_fd = fcntl(c->confirm_fd, F_DUPFD_CLOEXEC, 0),
    };
    if (r->confirm_fd >= 0 && zn_spool_submit(&u->out, &r->job, SIZE_MAX))
        return true;
    zn_fd_close(&r->confirm_fd);
    free(r);
    return false;
}

static void on_ready(struct up *u, struct child *c)
{
    size_t ready = 0;
    c->ready = true;
    for (size_t i = 0; i < u->n; i++)
        ready += u->children[i].ready;
    if (ready < u->n)
        return;
    zn_notify("READY=1");
    if (!u->o->quiet)
        zn_spool_warn(&u->err, "%zu/%zu replicas ready", u->n, u->n);
}

/* Each line of text gets the name of the replica, and so does each event in JSON; `ready` already
 * has it. */
static void label_line(struct up *u, struct child *c, bool is_out, const char *line, size_t n,
                       struct zn_text *out)
{
    static const char event[] = "{\"v\":1,\"event\":";
    bool json = is_out && u->o->json;
    const char *ready = json ? "{\"v\":1,\"event\":\"ready\"" : "ready ";
    bool is_ready = is_out && strncmp(line, ready, strlen(ready)) == 0;
    if (!json) {
        zn_text_add(out, c->label);
    } else if (!is_ready && strncmp(line, event, strlen(event)) == 0) {
        size_t head = strlen(event) + strcspn(line + strlen(event), ",\n");
        zn_text_printf(out, "%.*s,\"name\":\"%s\"", (int)head, line, c->name);
        line += head;
        n -= head;
    }
    zn_text_bytes(out, line, n);
    if (is_ready)
        on_ready(u, c);
}

/* A child whose standard output is closed acks nothing more, and exits. */
static void close_stream(struct stream *s)
{
    zn_fd_close(&s->fd);
    zn_text_free(&s->pending);
}

static void read_lines(struct up *u, struct child *c, struct stream *s)
{
    static char bytes[READ_BYTES];
    bool is_out = s == &c->out;
    ssize_t n = read(s->fd, bytes, sizeof bytes);
    size_t searched = s->pending.n;
    if (n > 0)
        zn_text_bytes(&s->pending, bytes, (size_t)n);
    else if (s->pending.n > 0 && !is_out) /* a part of a message must not look like a whole one */
        zn_text_bytes(&s->pending, "\n", 1);

    struct zn_text text = {0};
    uint64_t lines_n = 0;
    size_t done = 0;
    while (searched < s->pending.n) {
        const char *end = memchr(s->pending.bytes + searched, '\n', s->pending.n - searched);
        if (end == NULL)
            break;
        searched = (size_t)(end + 1 - s->pending.bytes);
        label_line(u, c, is_out, s->pending.bytes + done, searched - done, &text);
        done = searched;
        lines_n++;
    }
    s->pending.n -= done;
    if (done > 0)
        memmove(s->pending.bytes, s->pending.bytes + done, s->pending.n);

    bool is_lost = s->pending.failed;
    if (!is_out) {
        zn_spool_put(&u->err, &text);
    } else if (lines_n > 0 && !relay(u, c, &text, lines_n)) {
        zn_text_free(&text);
        is_lost = true;
    }
    if (n <= 0 || (is_lost && is_out))
        close_stream(s);
    else if (is_lost) /* out of memory: drop this fragment, and carry on */
        zn_text_free(&s->pending);
}

/* ---- a child ---- */

/* Runs in the child after fork(). All options are passed as arguments, and their environment
 * variables are cleared: those of `serve` are not meant for every replica. Only the parent reports
 * readiness to the service manager. */
static void exec_replica(const struct up *u, struct child *c, const int out[2], const int err[2],
                         pid_t parent)
{
    const struct zn_options *o = u->o;
    char verbosity[8];
    snprintf(verbosity, sizeof verbosity, "%d", (int)o->verbosity);
    const char *args[ARGS_MAX] = {"zmqnet", "serve"};
    size_t n = 2;
    args[n++] = "--name";
    args[n++] = c->name;
    args[n++] = "--peers";
    args[n++] = o->peers;
    args[n++] = "--verbosity";
    args[n++] = verbosity;
    if (o->json)
        args[n++] = "--json";
    if (o->quiet)
        args[n++] = "--quiet";
    if (o->no_color)
        args[n++] = "--no-color";
    if (c->data[0] != '\0') {
        args[n++] = c->data;
        args[n++] = "--create";
    }
    if (c->http[0] != '\0')
        args[n++] = c->http;
    if (o->http_token != NULL) {
        args[n++] = "--http-token";
        args[n++] = o->http_token;
    }
    if (o->http_write_token != NULL) {
        args[n++] = "--http-write-token";
        args[n++] = o->http_write_token;
    }
    assert(n < ARGS_MAX);

    for (size_t i = 0; i < zn_option_rows_n; i++) {
        char name[ZN_OPTION_VARIABLE_MAX];
        zn_option_variable(&zn_option_rows[i], name);
        unsetenv(name);
    }
    unsetenv("NOTIFY_SOCKET");
    setenv(ZN_SPOOL_RELAYED_VARIABLE, "1", 1);
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != parent || dup2(c->confirm_fd, STDIN_FILENO) < 0 ||
        dup2(out[1], STDOUT_FILENO) < 0 || dup2(err[1], STDERR_FILENO) < 0)
        _exit(ZN_EXIT_FAILED);
    execv("/proc/self/exe", (char *const *)args);
    zn_output_warn("/proc/self/exe cannot be run: %s", strerror(errno));
    _exit(ZN_EXIT_FAILED);
}

/* `status` is from waitpid(); -1: the child did not start. */
static void on_child_exit(struct up *u, struct child *c, int status)
{
    bool stopping = u->stop_us != 0;
    bool exited = status >= 0 && WIFEXITED(status);
    int code = 0; /* the exit code, or the signal */
    if (exited)
        code = WEXITSTATUS(status);
    else if (status >= 0)
        code = WTERMSIG(status);
    size_t running = 0;
    c->pid = 0;
    zn_fd_close(&c->confirm_fd);
    for (size_t i = 0; i < u->n; i++)
        running += u->children[i].pid != 0;
    /* SIGTERM kills a child before the child has set up its signals; nothing was open then. */
    if (stopping && (code == 0 || (!exited && code == SIGTERM)))
        return;
    if (exited)
        zn_spool_warn(&u->err, "%s exited with code %d", c->name, code);
    else if (status >= 0)
        zn_spool_warn(&u->err, "%s was killed by signal %d", c->name, code);
    if (!stopping)
        zn_spool_warn(&u->err, "%zu/%zu replicas are running", running, u->n);
    bool is_permanent = exited && (code == ZN_EXIT_USAGE || code == ZN_EXIT_SECURITY);
    if (!stopping && u->o->restart && !is_permanent) {
        c->start_us = zn_clock_us() + RESTART_US;
    } else if (u->code == 0 && (!stopping || c->ready)) {
        /* A child that is stopped before it is ready had nothing to finish. */
        u->code = ZN_EXIT_FAILED;
    }
    c->ready = false;
}

static void start(struct up *u, struct child *c)
{
    int out[2] = {-1, -1};
    int err[2] = {-1, -1};
    pid_t parent = getpid();
    pid_t pid = -1;
    assert(c->pid == 0);
    c->start_us = UINT64_MAX;
    c->confirm_fd = eventfd(0, EFD_CLOEXEC);
    if (c->confirm_fd >= 0 && pipe2(out, O_CLOEXEC) == 0 && pipe2(err, O_CLOEXEC) == 0)
        pid = fork();
    if (pid == 0)
        exec_replica(u, c, out, err, parent);
    if (pid < 0) {
        zn_spool_warn(&u->err, "%s cannot be started: %s", c->name, strerror(errno));
        close(out[0]);
        close(err[0]);
        on_child_exit(u, c, -1);
    } else {
        c->pid = pid;
        c->out.fd = out[0];
        c->err.fd = err[0];
    }
    close(out[1]);
    close(err[1]);
}

/* ---- shutdown ---- */

static void signal_children(const struct up *u, int signal)
{
    for (size_t i = 0; i < u->n; i++)
        if (u->children[i].pid > 0)
            kill(u->children[i].pid, signal);
}

static void stop(struct up *u)
{
    if (u->stop_us != 0)
        return;
    u->stop_us = zn_clock_us();
    u->kill_us = u->stop_us + STOP_US;
    zn_notify("STOPPING=1");
    signal_children(u, SIGTERM);
}

/* A stall of the machine also pauses the children, so their grace period restarts. */
static void kill_due(struct up *u)
{
    uint64_t now = zn_clock_us();
    if (now < u->kill_us)
        return;
    if (now - u->kill_us > ZN_STALL_US) {
        u->kill_us = now + STOP_US;
        return;
    }
    signal_children(u, SIGKILL);
    u->kill_us = UINT64_MAX;
}

static void on_signal(struct up *u)
{
    struct signalfd_siginfo info;
    while (read(u->signal_fd, &info, sizeof info) == sizeof info) {
        if (info.ssi_signo == SIGHUP) {
            signal_children(u, SIGHUP); /* the replicas read their keys again */
        } else if (u->stop_us == 0) {
            stop(u);
        } else if (zn_clock_us() - u->stop_us >= ZN_SAME_SIGNAL_US) {
            u->code = zn_output_signal_exit((int)info.ssi_signo);
            signal_children(u, SIGKILL);
        }
    }
}

/* ---- the loop ---- */

/* Returns whether a child runs, or will. */
static bool run_once(struct up *u)
{
    struct pollfd fds[3 + 2 * ZN_REPLICAS_MAX] = {
        {u->signal_fd, POLLIN, 0},
        {u->stop_us == 0 ? u->out.wake_fd : -1, POLLIN, 0},
        {u->stop_us == 0 ? u->out.hangup_fd : -1, 0, 0},
    };
    struct pollfd *streams = fds + 3;
    uint64_t watch_us = zn_spool_watch(&u->out);
    uint64_t next_us = watch_us < u->kill_us ? watch_us : u->kill_us;
    bool has_children = false;
    for (size_t i = 0; i < u->n; i++) {
        struct child *c = &u->children[i];
        if (u->stop_us == 0 && c->start_us <= zn_clock_us())
            start(u, c);
        if (u->stop_us == 0 && c->start_us < next_us)
            next_us = c->start_us;
        has_children |= c->pid != 0 || (u->stop_us == 0 && c->start_us != UINT64_MAX);
        streams[2 * i] = (struct pollfd){c->out.fd, POLLIN, 0};
        streams[2 * i + 1] = (struct pollfd){c->err.fd, POLLIN, 0};
    }
    if (!has_children || poll(fds, 3 + 2 * u->n, zn_clock_left_ms(next_us)) < 0)
        return has_children;
    bool is_output_gone = fds[1].revents != 0 || fds[2].revents != 0;
    if (is_output_gone)
        stop(u);
    for (size_t i = 0; i < u->n; i++) {
        struct child *c = &u->children[i];
        int status = -1;
        if (is_output_gone)
            close_stream(&c->out);
        else if (streams[2 * i].revents != 0)
            read_lines(u, c, &c->out);
        if (streams[2 * i + 1].revents != 0)
            read_lines(u, c, &c->err);
        if (c->pid != 0 && c->out.fd < 0 && c->err.fd < 0) {
            waitpid(c->pid, &status, 0);
            on_child_exit(u, c, status);
        }
    }
    if (fds[0].revents != 0)
        on_signal(u);
    kill_due(u);
    return true;
}

/* ---- the command ---- */

/* Each replica gets a subdirectory of --data, and the next HTTP port. */
static void prepare_children(struct up *u)
{
    const struct zn_options *o = u->o;
    struct zn_host_port http = {};
    const char *problem = o->http ? zn_host_port_read(o->http, ZN_HOST_HTTP, &http) : nullptr;
    u->n = zmqnet_peers_count(u->peers);
    if (problem != nullptr)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "a valid example is localhost:8080", "--http: %s %s",
                        o->http, problem);
    if (http.port > 65536 - u->n)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "use ADDRESS:PORT, such as localhost:8080",
                        "--http: %s must end with a port from 1 to %zu", o->http, 65536 - u->n);
    if (o->data != NULL && strlen(o->data) + ZN_NAME_MAX + 16 > ARG_MAX_BYTES)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "use a shorter path",
                        "--data: the path is too long (%zu bytes, but the limit is %d)",
                        strlen(o->data), (int)(ARG_MAX_BYTES - ZN_NAME_MAX - 16));
    /* The replicas make missing parents. */
    if (o->data != NULL && zn_volume_mkdir(o->data) != 0 && errno != EEXIST && errno != ENOENT)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "choose a directory that can be created",
                        "--data: %s: %s", o->data, strerror(errno));
    for (size_t i = 0; i < u->n; i++) {
        struct child *c = &u->children[i];
        c->name = zmqnet_peers_get(u->peers, i)->name;
        c->out.fd = -1;
        c->err.fd = -1;
        snprintf(c->label, sizeof c->label, "%-*s | ", zn_command_names_width(u->peers), c->name);
        if (o->data != NULL)
            snprintf(c->data, sizeof c->data, "--data=%s/%s", o->data, c->name);
        if (o->http != NULL) {
            char address[ZN_ENDPOINT_MAX + 1];
            zn_host_port_write(&http, address);
            snprintf(c->http, sizeof c->http, "--http=%s", address);
            http.port++;
        }
    }
}

int zn_cmd_up(const struct zn_options *o)
{
    static struct up u = {.kill_us = UINT64_MAX};
    u.o = o;
    zn_command_raise_fd_limit();
    u.peers = zn_command_peers(o, true);
    prepare_children(&u);
    u.signal_fd = zn_command_signal_fd(o, SIGHUP);
    zn_spool_open(&u.out, STDOUT_FILENO, -1, &u.err);
    zn_spool_open(&u.err, STDERR_FILENO, -1, NULL);
    bool writable = u.out.error == 0;
    while (writable && run_once(&u)) {
    }
    if (u.stop_us == 0 && writable)
        zn_spool_warn(&u.err, "no replica is running any more. The lines above say why");
    zn_spool_close(&u.out);
    zn_spool_close(&u.err);
    zn_output_failed(u.out.error);
    return u.code;
}
