/* SPDX-License-Identifier: MIT */
/* zmqnet-pattern: the command line and the peers file. */
#include "patterns.h"

#include <jansson.h>
#include <netdb.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const char USAGE[] =
    "usage: zmqnet-pattern reqrep|router|pubsub -p peers.json serve -n alpha\n"
    "       zmqnet-pattern reqrep|router|pubsub -p peers.json send -n bravo [-t 2s] [-r 3] "
    "MESSAGE\n"
    "       zmqnet-pattern reqrep|router|pubsub -p peers.json bench -n bravo [-c 27] [-d 10s]";

[[noreturn]] static __attribute__((format(printf, 1, 2))) void die(const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vfprintf(stderr, format, args);
    va_end(args);
    fputc('\n', stderr);
    exit(2);
}

/* ---- the peers file ---- */

/* libzmq gets numeric addresses. zmq_bind() takes no host names, and while the only I/O thread
 * looks up the name of one replica, the connections to all others stand still. */
static void set_endpoints(struct replica *r, const char *host, int port)
{
    struct addrinfo hints = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found;
    char ip[16];
    if (port < 1 || port > 65535)
        die("%s: port %d is not in 1..65535", r->name, port);
    if (getaddrinfo(host, NULL, &hints, &found) != 0)
        die("%s: the host \"%s\" is unknown", r->name, host);
    getnameinfo(found->ai_addr, found->ai_addrlen, ip, sizeof ip, NULL, 0, NI_NUMERICHOST);
    freeaddrinfo(found);
    snprintf(r->endpoint, sizeof r->endpoint, "tcp://%s:%d", ip, port);
    snprintf(r->pub_endpoint, sizeof r->pub_endpoint, "tcp://%s:%d", ip, port + 1000);
    snprintf(r->ack_endpoint, sizeof r->ack_endpoint, "tcp://%s:%d", ip, port + 2000);
}

static void load_peers(struct mesh *mesh, const char *path, const char *self)
{
    json_error_t error;
    json_t *file = json_load_file(path, 0, &error);
    json_t *entry;
    size_t i;
    if (!file && error.line < 0)
        die("%s", error.text);
    if (!file)
        die("%s: line %d: %s", path, error.line, error.text);
    mesh->self = -1;
    json_array_foreach(json_object_get(file, "replicas"), i, entry)
    {
        const char *name = NULL;
        const char *address = "";
        const char *ip = "";
        char host[256];
        int port = 0;
        if (i == REPLICAS_MAX)
            die("%s: more than %d replicas", path, REPLICAS_MAX);
        if (json_unpack_ex(entry, &error, 0, "{s:s, s?s, s?s, s?i}", "name", &name, "address",
                           &address, "ipaddr", &ip, "port", &port) != 0)
            die("%s: replicas[%zu]: %s", path, i, error.text);
        if (sscanf(address, "%255[^:]:%d", host, &port) != 2)
            snprintf(host, sizeof host, "%s", ip);
        snprintf(mesh->replicas[i].name, sizeof mesh->replicas[i].name, "%s", name);
        set_endpoints(&mesh->replicas[i], host, port);
        if (strcmp(name, self) == 0)
            mesh->self = (int)i;
        mesh->count++;
    }
    json_decref(file);
    if (mesh->self < 0)
        die("%s does not list a replica named \"%s\"", path, self);
}

/* ---- the command line ---- */

static int64_t parse_duration_us(const char *text)
{
    static const struct {
        const char *name;
        double us;
    } units[] = {{"us", 1}, {"ms", 1e3}, {"s", 1e6}, {"m", 60e6}};
    char *unit;
    double number = strtod(text, &unit);
    for (size_t i = 0; i < sizeof units / sizeof *units; i++)
        if (strcmp(unit, units[i].name) == 0 && number > 0 && number * units[i].us < 4e9)
            return (int64_t)(number * units[i].us);
    die("%s is not a duration such as 400ms or 2s", text);
}

static int parse_count(const char *text, int max)
{
    char *end;
    long number = strtol(text, &end, 10);
    if (*end != '\0' || number < 1 || number > max)
        die("%s is not a number from 1 to %d", text, max);
    return (int)number;
}

int main(int argc, char **argv)
{
    static struct mesh mesh;
    static const struct {
        const char *name;
        void (*run)(struct mesh *);
    } patterns[] = {{"reqrep", run_reqrep}, {"router", run_router}, {"pubsub", run_pubsub}};
    struct options o = {.timeout_us = 2000000, .tries = 3, .clients = 1, .duration_us = 10000000};
    const char *peers = getenv("PEERS_PATH");
    const char *name = NULL;
    void (*run)(struct mesh *) = NULL;

    for (int option; (option = getopt(argc, argv, "p:n:t:r:c:d:")) != -1;)
        switch (option) {
        case 'p': peers = optarg; break;
        case 'n': name = optarg; break;
        case 't': o.timeout_us = parse_duration_us(optarg); break;
        case 'r': o.tries = parse_count(optarg, 1000); break;
        case 'c': o.clients = parse_count(optarg, CLIENTS_MAX); break;
        case 'd': o.duration_us = parse_duration_us(optarg); break;
        default: die("%s", USAGE);
        }
    argc -= optind;
    argv += optind;
    for (size_t i = 0; argc >= 2 && i < sizeof patterns / sizeof *patterns; i++)
        if (strcmp(argv[0], patterns[i].name) == 0)
            run = patterns[i].run;
    if (!run || !name)
        die("%s", USAGE);
    load_peers(&mesh, peers ? peers : "peers.json", name);
    mesh.context = zmq_ctx_new();
    mesh.now_us = SILENCE_US; /* 0 means never */
    mesh.ping.from = mesh.self;

    if (argc == 2 && strcmp(argv[1], "serve") == 0)
        run(&mesh); /* until a signal kills the process: nothing has to be saved */
    if (argc == 3 && strcmp(argv[1], "send") == 0 && strlen(argv[2]) <= TEXT_MAX)
        return send_text(&mesh, &o, argv[2]);
    if (argc == 2 && strcmp(argv[1], "bench") == 0)
        return bench(&mesh, &o);
    die("%s", USAGE);
}
