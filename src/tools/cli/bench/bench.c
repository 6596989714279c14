/* SPDX-License-Identifier: MIT */
/*
 * A run of `bench`: clients with one connection each, driven by one thread in one epoll. `zmqnet
 * bench` and the baselines of `make bench` run it.
 *
 * Closed loop: a client begins with --inflight messages and sends the next message after each
 * answer. Open loop: message k is due at k / rate after the beginning, whatever happened to earlier
 * messages. Latency counts from the due time, which avoids coordinated omission. A
 * message fails if its client has --inflight messages open when the message is due.
 *
 * There are three periods: warm-up, measuring, and waiting for the last answers. Only messages due
 * while measuring count. The wait takes at most as long as a message may take. After a signal it
 * takes at most a second, after a second signal no time. Messages that are open then have failed,
 * so in the end every sent message is either ok or failed.
 *
 * Errors come before the first message: wrong names, a load above the memory limit, no answer from
 * any target, no access to the results file. Exit 0: a message reached its quorum; the results say
 * how many failed. Without any such message the worst failure decides the exit code. After a
 * signal: 130 or 143. The results are always written.
 */
#include "tools/cli/bench/bench.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#include "base/units.h"
#include "os/clock.h"
#include "tools/cli/command.h"
#include "tools/cli/limits.h"
#include "tools/cli/output.h"

#define MESSAGE_OVERHEAD 512 /* bytes of an open message without its body */
#define EVENTS_MAX 64
#define TURN_MESSAGES_MAX 256 /* begun in one turn, so that the loop reads answers in between */
#define LATE_US ZN_SECOND     /* more than a deadline can be exceeded by */
#define SIGNAL_GRACE_US ZN_SECOND
#define SIGNALS ZN_BENCH_CLIENTS_MAX /* in epoll, besides the numbers of the clients */

/* A slot for a message in flight. */
struct message {
    struct client *client;
    struct message *next; /* in the client's free list */
    uint64_t due_us;      /* 0 in a free slot */
};

struct client {
    struct load *load;
    const char *via;
    zmqnet_node *node;
    struct message *free;
};

struct load {
    struct zn_bench b;
    const struct zn_bench_system *system;
    struct client *clients;
    struct message *messages;
    char *body;
    int epoll_fd, signal_fd, results_fd;

    uint64_t open; /* messages */
    uint64_t start_us, measure_us, end_us;
    uint64_t give_up_us; /* the wait for the last answers */
    uint64_t last_ok_us;
    uint64_t base_us, due_n; /* open loop: message due_n is due at base_us + due_n / rate */

    /* Since the last line on stderr. */
    uint64_t seconds, second_failed;
    struct zn_histogram second_us; /* of those with their quorum */
};

/* ---- the plan ---- */

static void choose_targets(struct zn_bench *b)
{
    const struct zn_option_list *names = &b->o->names;
    for (size_t i = 0; i < names->n; i++) {
        zn_command_check_name(b->o, b->peers, names->at[i]);
        for (size_t k = 0; k < i; k++)
            if (strcmp(names->at[i], names->at[k]) == 0)
                zn_command_fail(b->o, ZN_PROBLEM_USAGE, "list each replica only once",
                                "--name: %s is given twice", names->at[i]);
        b->targets[b->targets_n++] = names->at[i];
    }
    if (names->n > b->o->clients)
        zn_command_fail(b->o, ZN_PROBLEM_USAGE, "raise --clients, or list fewer replicas",
                        "--name: %zu replicas, but only %ju client%s", names->n, b->o->clients,
                        zn_text_s(b->o->clients));
    /* Replicas without a client are no targets. */
    for (size_t i = 0;
         names->n == 0 && i < zmqnet_peers_count(b->peers) && b->targets_n < b->o->clients; i++)
        b->targets[b->targets_n++] = zmqnet_peers_get(b->peers, i)->name;
}

/* Limit the open messages of a client; the total of all clients must fit ZN_BENCH_BYTES_MAX. */
static void choose_inflight(struct zn_bench *b)
{
    size_t limit = (size_t)(ZN_BENCH_BYTES_MAX / (b->o->clients * (b->o->size + MESSAGE_OVERHEAD)));
    if (limit > ZN_BENCH_INFLIGHT_MAX)
        limit = ZN_BENCH_INFLIGHT_MAX;
    b->inflight = (size_t)b->o->inflight;
    if (b->inflight == 0)
        b->inflight = b->o->rate > 0 && limit > 0 ? limit : 1;
    if (b->inflight > limit)
        zn_command_fail(
            b->o, ZN_PROBLEM_USAGE, "reduce one of these options",
            "--clients (%ju) times --inflight (%zu) times --size (%ju) exceeds the limit of %u MiB",
            b->o->clients, b->inflight, b->o->size, ZN_BENCH_BYTES_MAX >> 20);
}

/* ---- one message ---- */

static bool is_closed_loop(const struct load *l) { return l->b.o->rate == 0; }

static void count(struct load *l, const char *via, uint64_t due_us, const zmqnet_receipt *receipt,
                  uint64_t latency_us)
{
    if (due_us >= l->measure_us)
        zn_bench_record(&l->b, via, receipt, latency_us);
    if (receipt->status != 0)
        l->second_failed++;
    else if (!l->b.o->quiet)
        zn_histogram_record(&l->second_us, latency_us);
}

static void release(struct message *m)
{
    assert(m->client->load->open > 0);
    m->due_us = 0;
    m->next = m->client->free;
    m->client->free = m;
    m->client->load->open--;
}

static void on_done(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg);

/* Begin the next message of this client, if the client may have another message open. */
static void begin(struct load *l, struct client *c, uint64_t due_us)
{
    struct message *m = c->free;
    int rc = ZMQNET_EFULL;
    if (due_us >= l->measure_us)
        l->b.sent++;
    if (m != NULL) {
        c->free = m->next;
        m->due_us = due_us;
        l->open++;
        rc = l->system->broadcast_async(c->node, l->body, (size_t)l->b.o->size, &l->b.call, on_done,
                                        m);
        if (rc != 0)
            release(m);
    }
    if (rc != 0)
        count(l, c->via, due_us, &(zmqnet_receipt){.status = rc, .via = ""}, 0);
}

static void on_done(zmqnet_node *node, const zmqnet_receipt *receipt, void *arg)
{
    struct message *m = arg;
    struct load *l = m->client->load;
    uint64_t now = zn_clock_us();
    (void)node;
    count(l, m->client->via, m->due_us, receipt, now - m->due_us);
    if (m->due_us >= l->measure_us && receipt->status == 0)
        l->last_ok_us = now;
    release(m);
    if (is_closed_loop(l) && now < l->end_us)
        begin(l, m->client, now);
}

static uint64_t next_due_us(const struct load *l)
{
    return is_closed_loop(l) ? UINT64_MAX : l->base_us + l->due_n * ZN_SECOND / l->b.o->rate;
}

/* Open loop: begin all messages due by now. Counting restarts when measuring begins, so a run
 * measures the same messages with any warm-up. Returns whether more messages are due. */
static bool begin_due(struct load *l, uint64_t now)
{
    for (int i = 0; i < TURN_MESSAGES_MAX; i++) {
        if (l->base_us < l->measure_us && next_due_us(l) >= l->measure_us) {
            l->base_us = l->measure_us;
            l->due_n = 0;
        }
        uint64_t due_us = next_due_us(l);
        if (due_us > now || due_us >= l->end_us)
            return false;
        begin(l, &l->clients[l->due_n % l->b.o->clients], due_us);
        l->due_n++;
    }
    return true;
}

/* ---- the loop ---- */

static void print_progress(struct load *l, uint64_t now)
{
    const struct zn_histogram *h = &l->second_us;
    struct zn_text line = {0};
    l->seconds = (now - l->start_us) / ZN_SECOND;
    if (l->b.o->quiet)
        return;
    zn_text_printf(&line, "%4ju s  %8ju ok  %6ju failed", l->seconds, h->count, l->second_failed);
    if (h->count > 0)
        zn_text_printf(&line, "  p50 %ju us  p99 %ju us  max %ju us",
                       zn_histogram_quantile(h, 500000), zn_histogram_quantile(h, 990000), h->max);
    bool warming_up = l->start_us + l->seconds * ZN_SECOND <= l->measure_us;
    zn_text_add(&line, warming_up ? "  (warm-up)\n" : "\n");
    zn_output_stderr(&line);
    l->second_failed = 0;
    l->second_us = (struct zn_histogram){0};
}

/* The first signal ends the load, the second the waiting. */
static void on_signal(struct load *l)
{
    struct signalfd_siginfo info;
    uint64_t now = zn_clock_us() + 1; /* no message so far becomes a measured one */
    if (read(l->signal_fd, &info, sizeof info) != sizeof info)
        return;
    l->give_up_us = l->b.signal != 0 ? now : now + SIGNAL_GRACE_US;
    l->b.signal = (int)info.ssi_signo;
    if (l->end_us > now)
        l->end_us = now;
    if (l->measure_us > l->end_us)
        l->measure_us = l->end_us;
}

/* May return early. epoll_wait() counts whole milliseconds, so ppoll() waits for the last part. */
static int wait_for_events(int epoll_fd, struct epoll_event events[EVENTS_MAX], uint64_t timeout_us)
{
    if (timeout_us > 0 && timeout_us < 1000) {
        const struct timespec timeout = zn_timespec(timeout_us);
        int ready = ppoll(&(struct pollfd){.fd = epoll_fd, .events = POLLIN}, 1, &timeout, NULL);
        if (ready <= 0)
            return ready;
    }
    return epoll_wait(epoll_fd, events, EVENTS_MAX, (int)(timeout_us / 1000));
}

/* Runs until *until_us, which a signal may change, and until every message due by then has begun.
 * `drains`: stop early once no message is in flight. */
static void run_until(struct load *l, const uint64_t *until_us, bool drains)
{
    for (;;) {
        struct epoll_event events[EVENTS_MAX];
        uint64_t now = zn_clock_us();
        uint64_t second_us = l->start_us + (l->seconds + 1) * ZN_SECOND;
        bool more = begin_due(l, now);
        if (now >= second_us)
            print_progress(l, now);
        if (!more && (now >= *until_us || (drains && l->open == 0)))
            return;
        uint64_t due_us = next_due_us(l);
        uint64_t next_us = *until_us < second_us ? *until_us : second_us;
        if (due_us < next_us && due_us < l->end_us)
            next_us = due_us;
        uint64_t left_us = !more && next_us > now ? next_us - now : 0;
        int n = wait_for_events(l->epoll_fd, events, left_us);
        assert(n >= 0 || errno == EINTR);
        for (int i = 0; i < n; i++)
            if (events[i].data.u32 == SIGNALS)
                on_signal(l);
            else
                (void)!l->system->process(l->clients[events[i].data.u32].node);
    }
}

static void run(struct load *l)
{
    const struct zn_options *o = l->b.o;
    l->start_us = zn_clock_us();
    l->base_us = l->start_us;
    l->measure_us = l->start_us + o->warmup_us;
    l->end_us = l->measure_us + o->duration_us;
    for (size_t i = 0; i < o->clients && is_closed_loop(l); i++) {
        for (size_t k = 0; k < l->b.inflight; k++)
            begin(l, &l->clients[i], l->start_us);
        (void)!l->system->process(l->clients[i].node);
    }
    run_until(l, &l->measure_us, false);
    uint64_t cpu_us = zn_clock_read_us(CLOCK_PROCESS_CPUTIME_ID);
    run_until(l, &l->end_us, false);
    if (l->b.signal == 0)
        l->give_up_us = zn_clock_us() + l->b.call.timeout_ms * ZN_MS + LATE_US;
    run_until(l, &l->give_up_us, true);
    uint64_t until_us = l->last_ok_us > l->end_us ? l->last_ok_us : l->end_us;
    l->b.duration_us = until_us - l->measure_us;
    l->b.cpu_us = zn_clock_read_us(CLOCK_PROCESS_CPUTIME_ID) - cpu_us;
}

/* ---- opening, reporting ---- */

static void watch(struct load *l, int fd, uint32_t token)
{
    struct epoll_event ev = {.events = EPOLLIN, .data.u32 = token};
    zn_command_check_descriptor(l->b.o, fd);
    zn_command_check_descriptor(l->b.o, epoll_ctl(l->epoll_fd, EPOLL_CTL_ADD, fd, &ev));
}

/* Returns the exit code. */
static int cannot_write(const struct load *l, enum zn_problem_kind kind, int error)
{
    return zn_command_problem(l->b.o, kind,
                              "choose another file with --results, or pass -X to write no file",
                              "%s cannot be written: %s", l->b.o->results, strerror(error));
}

static void open_load(struct load *l)
{
    static const char text[] = "abcdefghijklmnopqrstuvwxyz012345";
    const struct zn_options *o = l->b.o;
    if (!o->disabled) {
        l->results_fd = open(o->results, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0666);
        if (l->results_fd < 0)
            zn_command_exit(cannot_write(l, ZN_PROBLEM_USAGE, errno));
    }
    l->clients = calloc((size_t)o->clients, sizeof *l->clients);
    l->messages = calloc((size_t)o->clients * l->b.inflight, sizeof *l->messages);
    l->body = malloc((size_t)o->size + 1);
    if (l->clients == NULL || l->messages == NULL || l->body == NULL)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "reduce --clients, --inflight or --size", "%s",
                        zmqnet_error_text(ZMQNET_ENOMEM));
    for (size_t i = 0; i < o->size; i++)
        l->body[i] = text[i % (sizeof text - 1)];
    l->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    watch(l, l->signal_fd, SIGNALS);
    for (size_t i = 0; i < o->clients; i++) {
        struct client *c = &l->clients[i];
        *c = (struct client){.load = l, .via = l->b.targets[i % l->b.targets_n]};
        for (size_t k = 0; k < l->b.inflight; k++) {
            struct message *m = &l->messages[i * l->b.inflight + k];
            *m = (struct message){.client = c, .next = c->free};
            c->free = m;
        }
        c->node = l->system->open(o, l->b.peers, (size_t)zmqnet_peers_find(l->b.peers, c->via));
        watch(l, l->system->fd(c->node), (uint32_t)i);
    }
}

/* One write, so that the lines of parallel runs do not mix. Returns 0 or an errno. */
static int append_result(int fd, const struct zn_text *line)
{
    if (line->failed)
        return ENOMEM;
    ssize_t n = write(fd, line->bytes, line->n);
    if (n < 0)
        return errno;
    return (size_t)n == line->n ? 0 : ENOSPC;
}

static int report(struct load *l)
{
    const struct zn_options *o = l->b.o;
    struct zn_text table = {0};
    struct zn_text line = {0};
    int rc = 0;
    if (!o->quiet || !o->json)
        zn_bench_text(&l->b, &table);
    zn_output_stderr(&table);
    zn_bench_json(&l->b, &line);
    if (l->b.sent > 0 && !o->disabled) {
        int error = append_result(l->results_fd, &line);
        if (error != 0)
            rc = cannot_write(l, ZN_PROBLEM_FAILED, error);
    }
    if (o->json)
        zn_output_text(&line);
    zn_text_free(&line);
    if (l->b.ok == 0 && l->b.worst.exit != 0) {
        zn_output_problem(&l->b.worst);
        if (l->b.worst.exit > rc)
            rc = l->b.worst.exit;
    }
    return l->b.signal != 0 ? zn_output_signal_exit(l->b.signal) : rc;
}

int zn_bench(const struct zn_options *o, const struct zn_bench_system *system)
{
    static struct load load; /* too large for the stack */
    struct load *l = &load;
    l->b.o = o;
    l->system = system;
    zn_command_raise_fd_limit();
    l->signal_fd = zn_command_signal_fd(o, 0);
    l->b.peers = zn_command_peers(o, false);
    l->b.call = zn_command_call(o);
    choose_targets(&l->b);
    choose_inflight(&l->b);
    if (system->check_targets != NULL)
        system->check_targets(&l->b);
    open_load(l);
    run(l);
    for (size_t i = 0; i < o->clients; i++)
        system->close(&l->clients[i].node);
    /* zmqnet has settled all messages when its clients are closed, a baseline has not. */
    for (size_t i = 0; i < o->clients * l->b.inflight; i++)
        if (l->messages[i].due_us >= l->measure_us)
            zn_bench_record(&l->b, l->messages[i].client->via,
                            &(zmqnet_receipt){.status = ZMQNET_EUNKNOWN, .via = ""}, 0);
    assert(l->b.sent == l->b.ok + l->b.failed);
    return report(l);
}
