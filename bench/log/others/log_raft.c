/* SPDX-License-Identifier: MIT */
/*
 * The same as log_zmqnet.c with libraft and its own disk and TCP: log_raft NUMBER DATA_DIR OPEN MS HOST:PORT...
 *
 * NUMBER counts from 0, and chooses the address of this server.
 */
#include <raft.h>
#include <raft/uv.h>
#include <string.h>

#include "../log.h"

#define SNAPSHOT_ENTRIES 65536 /* so that no snapshot disturbs the load */

static struct uv_loop_s loop;
static struct raft_uv_transport transport;
static struct raft_io io;
static struct raft raft;
static struct log_load load;
static unsigned open_max;

static int apply(struct raft_fsm *fsm, const struct raft_buffer *buf, void **result)
{
    (void)fsm, (void)buf;
    *result = NULL;
    return 0;
}

static int save(struct raft_fsm *fsm, struct raft_buffer *bufs[], unsigned *n)
{
    (void)fsm;
    *n = 1;
    *bufs = raft_malloc(sizeof **bufs);
    if (*bufs == NULL || ((*bufs)->base = raft_calloc(1, 8)) == NULL)
        return RAFT_NOMEM;
    (*bufs)->len = 8;
    return 0;
}

static int restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
    (void)fsm;
    raft_free(buf->base);
    return 0;
}

static void append(struct raft_apply *request);

static void done(struct raft_apply *request, int status, void *result)
{
    (void)result;
    if (status != 0)
        log_fail("an append", raft_strerror(status));
    log_committed(&load);
    append(request);
}

static void append(struct raft_apply *request)
{
    const struct raft_buffer body = {.base = raft_calloc(1, LOG_ENTRY_BYTES),
                                     .len = LOG_ENTRY_BYTES};
    if (body.base == NULL || raft_apply(&raft, request, &body, 1, done) != 0)
        log_fail("an append", raft_errmsg(&raft));
}

/* Begins the load if this server is the leader. */
static void on_tick(uv_timer_t *timer)
{
    if (raft_state(&raft) != RAFT_LEADER)
        return;
    uv_timer_stop(timer);
    struct raft_apply *requests = calloc(open_max, sizeof *requests);
    if (requests == NULL)
        log_fail("the load", "out of memory");
    log_begin(&load, *(unsigned *)timer->data);
    for (unsigned i = 0; i < open_max; i++)
        append(&requests[i]);
}

static void check(int rc, const char *what)
{
    if (rc != 0)
        log_fail(what, raft.errmsg[0] != '\0' ? raft.errmsg : raft_strerror(rc));
}

int main(int argc, char **argv)
{
    struct raft_fsm fsm = {.version = 1, .apply = apply, .snapshot = save, .restore = restore};
    struct raft_configuration members;
    uv_timer_t timer;
    if (argc < 6)
        return 2;
    unsigned self = log_number(argv[1]);
    unsigned ms = log_number(argv[4]);
    open_max = log_number(argv[3]);
    uv_loop_init(&loop);
    check(raft_uv_tcp_init(&transport, &loop), "transport");
    check(raft_uv_init(&io, &loop, argv[2], &transport), "data directory");
    check(raft_init(&raft, &io, &fsm, self + 1u, argv[5 + self]), "server");
    raft_set_snapshot_threshold(&raft, SNAPSHOT_ENTRIES);
    raft_configuration_init(&members);
    for (int i = 5; i < argc; i++)
        check(raft_configuration_add(&members, (raft_id)i - 4, argv[i], RAFT_VOTER), "members");
    check(raft_bootstrap(&raft, &members), "members");
    raft_configuration_close(&members);
    check(raft_start(&raft), "start");
    uv_timer_init(&loop, &timer);
    timer.data = &ms;
    uv_timer_start(&timer, on_tick, 10, 10);
    return uv_run(&loop, UV_RUN_DEFAULT);
}
