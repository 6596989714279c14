/* SPDX-License-Identifier: MIT */
/* A replica of a lock service: locks-replica PEERS NAME DATA_DIR */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>

#include "locks.h"

static void print_job(uint64_t term, void *name)
{
    printf("%s runs the job in term %" PRIu64 "\n", (const char *)name, term);
    fflush(stdout);
}

static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    fprintf(stderr, "%s: %s\n", zmqnet_raft_event_name(event->kind), event->text);
    if (event->fatal)
        exit(1);
}

int main(int argc, char **argv)
{
    if (argc != 4) {
        fprintf(stderr, "usage: locks-replica PEERS NAME DATA_DIR\n");
        return 2;
    }
    signal(SIGPIPE, SIG_IGN); /* a replica outlives the reader of its output */
    /* Before there are threads; sigtimedwait() takes them. */
    sigset_t stop_signals;
    sigemptyset(&stop_signals);
    sigaddset(&stop_signals, SIGINT);
    sigaddset(&stop_signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &stop_signals, NULL);

    struct locks *locks = locks_new(print_job, argv[2]);
    const struct zmqnet_options node = {.name = argv[2]};
    const struct zmqnet_service_options options = {
        .peers = argv[1], .node = &node, .core = &locks_core};
    struct zmqnet_raft_options log = locks_callbacks;
    log.data_dir = argv[3];
    log.on_event = on_event;
    log.arg = locks;

    struct zmqnet_diag diag = {0};
    zmqnet_service *service = NULL;
    int rc = locks ? zmqnet_service_open(&service, &log, &options, &diag) : ZMQNET_ENOMEM;
    if (rc == 0)
        rc = zmqnet_start(service->node);
    if (rc != 0)
        fprintf(stderr, "%s: %s\n", zmqnet_error_text(rc), diag.text);

    const struct timespec tick = {.tv_nsec = 100 * 1000 * 1000};
    while (rc == 0 && sigtimedwait(&stop_signals, NULL, &tick) < 0)
        locks_tick(locks);

    zmqnet_service_close(&service);
    free(locks);
    return rc == 0 ? 0 : 1;
}
