/* SPDX-License-Identifier: MIT */
/* The client of every pattern: a REQ at the port of one replica. `send` runs one client, `bench`
 * many. */
#include "patterns.h"

#include <jansson.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>

#define PAUSE_MAX_US 20000

struct client {
    const struct mesh *mesh;
    const struct options *options;
    const char *endpoint; /* of the asked replica */
    void *socket;
    struct message request;
};

static void open_client(struct client *c, const struct mesh *mesh, const struct options *o,
                        const char *text)
{
    *c = (struct client){.mesh = mesh, .options = o};
    c->endpoint = mesh->replicas[mesh->self].endpoint;
    c->socket = connect_socket(mesh, ZMQ_REQ, c->endpoint);
    c->request.from = CLIENT;
    c->request.wait_us = (uint32_t)(o->timeout_us * 3 / 4); /* the rest is for the way back */
    (void)!getrandom(&c->request.client, sizeof c->request.client, 0);
    snprintf(c->request.text, sizeof c->request.text, "%s", text);
}

/* One try; true if the replica answered. A ROUTER answers when the result is final. A REP answers
 * at once with the acks so far, and is asked again until the result is final. */
static bool ask_once(struct client *c, struct result *result)
{
    zmq_pollitem_t item = {.socket = c->socket, .events = ZMQ_POLLIN};
    int64_t began_us = clock_us();
    int64_t left_us = c->options->timeout_us;
    bool answered = false;
    struct message m;
    post(c->socket, &c->request);
    while (left_us > 0 && zmq_poll(&item, 1, left_us / 1000 + 1) > 0) {
        if (receive(c->socket, &m)) {
            answered = true;
            *result = m.result;
            if (result->finished)
                break;
            /* The client waits as long again as the message has taken so far, but at most
             * PAUSE_MAX_US. */
            int64_t waited_us = clock_us() - began_us;
            usleep((useconds_t)(waited_us < PAUSE_MAX_US ? waited_us : PAUSE_MAX_US));
            post(c->socket, &c->request);
        }
        left_us = began_us + c->options->timeout_us - clock_us();
    }
    return answered;
}

/* Lazy Pirate: a REQ cannot send while an answer is missing, so the next try needs a new REQ. The
 * message keeps its number, so the replicas recognize the retry. */
static bool ask(struct client *c, struct result *result)
{
    bool answered = false;
    c->request.number++;
    for (int i = 0; i < c->options->tries && !answered; i++) {
        answered = ask_once(c, result);
        if (!result->finished) {
            zmq_close(c->socket);
            c->socket = connect_socket(c->mesh, ZMQ_REQ, c->endpoint);
        }
    }
    return answered;
}

int send_text(const struct mesh *mesh, const struct options *o, const char *text)
{
    const char *name = mesh->replicas[mesh->self].name;
    struct result result = {0};
    struct client c;
    int64_t began_us = clock_us();
    open_client(&c, mesh, o, text);
    bool answered = ask(&c, &result);
    double took_ms = (double)(clock_us() - began_us) / 1000;
    zmq_close(c.socket);
    zmq_ctx_term(mesh->context);
    if (!answered) {
        fprintf(stderr, "%s did not answer in %d tries\n", name, o->tries);
        return 6;
    }
    printf("%s %u/%d acked in %.1f ms\n", name, result.acks, mesh->count, took_ms);
    return result.acks == (uint32_t)mesh->count ? 0 : 4;
}

/* ---- bench ---- */

static const char BENCH_TEXT[] = "32 bytes of text for the replica";

struct times {
    size_t n;
    uint32_t *us;
};

static struct load {
    const struct mesh *mesh;
    const struct options *options;
    int64_t end_us;
    pthread_mutex_t mutex; /* of the fields below */
    struct times answer, first, majority, all;
    int failed;
    bool answered;
} load = {.mutex = PTHREAD_MUTEX_INITIALIZER};

static void add_time(struct times *t, int64_t us)
{
    if (us == 0) /* never */
        return;
    if (t->n % 65536 == 0)
        t->us = realloc(t->us, (t->n + 65536) * sizeof *t->us);
    t->us[t->n++] = (uint32_t)us;
}

static void *run_client(void *unused)
{
    struct client c;
    open_client(&c, load.mesh, load.options, BENCH_TEXT);
    for (int64_t began_us; (began_us = clock_us()) < load.end_us;) {
        struct result result = {0};
        bool answered = ask(&c, &result);
        int64_t us = clock_us() - began_us;
        pthread_mutex_lock(&load.mutex);
        load.answered |= answered;
        if (2 * (int)result.acks > load.mesh->count) { /* a majority */
            add_time(&load.answer, us);
            add_time(&load.first, result.first_us);
            add_time(&load.majority, result.majority_us);
            add_time(&load.all, result.all_us);
        } else {
            load.failed++;
        }
        pthread_mutex_unlock(&load.mutex);
    }
    zmq_close(c.socket);
    return unused;
}

static int compare(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

/* null if no time was measured */
static json_t *quantile(const struct times *t, double fraction)
{
    return t->n > 0 ? json_integer(t->us[(size_t)((double)(t->n - 1) * fraction)]) : json_null();
}

static json_t *quantiles(const struct times *t)
{
    return json_pack("{s:o, s:o}", "p50", quantile(t, 0.5), "p99", quantile(t, 0.99));
}

static double own_cpu_us(void)
{
    struct rusage used;
    getrusage(RUSAGE_SELF, &used);
    return (double)(used.ru_utime.tv_sec + used.ru_stime.tv_sec) * 1e6 +
           (double)(used.ru_utime.tv_usec + used.ru_stime.tv_usec);
}

static void print_load(int64_t took_us)
{
    struct times *const all[] = {&load.answer, &load.first, &load.majority, &load.all};
    const struct times *t = &load.answer;
    json_t *line = json_object();
    json_t *ok = json_integer((json_int_t)t->n);
    double sum_us = 0;
    double n = (double)t->n;
    for (size_t i = 0; i < sizeof all / sizeof *all; i++)
        if (all[i]->n > 0)
            qsort(all[i]->us, all[i]->n, sizeof *all[i]->us, compare);
    for (size_t i = 0; i < t->n; i++)
        sum_us += t->us[i];
    json_object_set_new(line, "name", json_string(load.mesh->replicas[load.mesh->self].name));
    json_object_set_new(line, "n_clients", json_integer(load.options->clients));
    json_object_set(line, "messages", ok);
    json_object_set_new(line, "latency (nsec)",
                        t->n > 0 ? json_integer((json_int_t)(sum_us * 1000 / n)) : json_null());
    json_object_set_new(line, "throughput (msg/sec)", json_real(n * 1e6 / (double)took_us));
    json_object_set_new(line, "size", json_integer(sizeof BENCH_TEXT - 1));
    json_object_set_new(line, "inflight", json_integer(1));
    json_object_set_new(line, "duration_us", json_integer(took_us));
    json_object_set_new(line, "ok", ok);
    json_object_set_new(line, "failed", json_integer(load.failed));
    json_object_set_new(line, "p50_us", quantile(t, 0.5));
    json_object_set_new(line, "p90_us", quantile(t, 0.9));
    json_object_set_new(line, "p99_us", quantile(t, 0.99));
    json_object_set_new(line, "p999_us", quantile(t, 0.999));
    json_object_set_new(line, "max_us", quantile(t, 1));
    json_object_set_new(line, "first_ack_us", quantiles(&load.first));
    json_object_set_new(line, "majority_us", quantiles(&load.majority));
    json_object_set_new(line, "all_us", quantiles(&load.all));
    json_object_set_new(line, "cpu_us_per_op",
                        t->n > 0 ? json_real(own_cpu_us() / n) : json_null());
    json_dumpf(line, stdout, JSON_COMPACT | JSON_REAL_PRECISION(9));
    putchar('\n');
    json_decref(line);
}

int bench(const struct mesh *mesh, const struct options *o)
{
    pthread_t threads[CLIENTS_MAX];
    int64_t began_us = clock_us();
    load.mesh = mesh;
    load.options = o;
    load.end_us = began_us + o->duration_us;
    for (int i = 0; i < o->clients; i++)
        pthread_create(&threads[i], NULL, run_client, NULL);
    for (int i = 0; i < o->clients; i++)
        pthread_join(threads[i], NULL);
    print_load(clock_us() - began_us);
    zmq_ctx_term(mesh->context);
    if (load.answer.n > 0)
        return 0;
    return load.answered ? 4 : 6;
}
