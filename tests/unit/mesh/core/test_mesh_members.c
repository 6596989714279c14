/* SPDX-License-Identifier: MIT */
/* Another peers file for a running replica: what the replicas leave behind whose slots and names
 * are needed again. The transcripts members_*.txt of the simulator show the rest. */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "mesh_driver.h"

#include "base/limits.h"
#include "base/units.h"

/* Replica r0, and n others from number `first` on. If we are not r0, a replicated log keeps the
 * last replicas as unlisted members. */
static enum zn_update_fault take(struct driver *d, int first, int n)
{
    static char text[ZN_REPLICAS_MAX * 64];
    size_t end = (size_t)snprintf(text, sizeof text,
                                  "{\"replicas\":[{\"name\":\"r0\",\"address\":\"10.0.0.1:1\"}");
    for (int i = first; i < first + n; i++)
        end += (size_t)snprintf(text + end, sizeof text - end,
                                ",{\"name\":\"r%d\",\"address\":\"10.0.0.1:%d\"}", i, i + 1);
    end += (size_t)snprintf(text + end, sizeof text - end, "]}");
    struct zn_update u = {.force = true, .unlisted = d->m->self > 0 ? d->peers : NULL};
    zmqnet_peers *file;
    assert_int_equal(zmqnet_peers_parse(text, end, &file, NULL, 0, NULL), 0);
    u.file = file;
    enum zn_update_fault fault = zn_mesh_update(d->m, d->now_us, &u, &d->out);
    zmqnet_peers_free(&file);
    if (fault == ZN_UPDATE_TAKEN) {
        zmqnet_peers_free(&d->peers);
        d->peers = (zmqnet_peers *)(uintptr_t)zn_peers_ref(u.placed);
    }
    return fault;
}

/* With the current replicas these would be more than a mesh may have. */
TEST(all_others_are_replaced)
{
    struct driver *d = drive_open(ZN_REPLICAS_MAX, 0, (struct zn_mesh_config){.calls_max = 8});
    drive_greet(d, 1, incarnation_of(1));
    drive_ask(d, 1);
    drive_flush(d);
    assert_int_equal(take(d, 100, ZN_REPLICAS_MAX - 1), ZN_UPDATE_FULL); /* r1 may still answer */
    drive_answer_from(d, 1, 0, NULL);
    assert_int_equal(take(d, 100, ZN_REPLICAS_MAX - 1), ZN_UPDATE_TAKEN);
    drive_tick(d);
    drive_greet(d, 1, 0x9999);
    drive_ask(d, 1);
    drive_flush(d);
    drive_answer_from(d, 1, 0, NULL);
    assert_int_equal(d->done.status, 0);
    assert_int_equal(strlen(d->done.deliveries[0].name), 4);
    drive_close(&d);
}

/* The handler answers after the replica that has asked was removed, and another one has its
 * slot. */
TEST(a_late_answer_is_not_for_the_next_replica)
{
    const struct zmqnet_id id = {incarnation_of(1), 1};
    struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){.calls_max = 8});
    drive_request(d, 1, id);
    assert_int_equal(take(d, 2, 1), ZN_UPDATE_TAKEN);
    /* As a client after fork(), whose user would have seen a replica "" in the free slot. */
    struct zn_mesh_config config = {.peers = d->peers, .self = -1, .via = -1, .incarnation = 1};
    struct zn_mesh *child;
    assert_int_equal(zn_mesh_open(&config, 0, &child), 0);
    assert_int_equal(zn_mesh_status(child, 0)->peers_n, 2);
    zn_mesh_close(&child);
    assert_int_equal(take(d, 3, 1), ZN_UPDATE_TAKEN);
    drive_tick(d);
    drive_greet(d, 1, 0x9999);
    size_t replies = d->replies;
    d->now_us++;
    drive_answer(d, 0, NULL);
    drive_flush(d);
    assert_int_equal(d->replies, replies);
    const zmqnet_status *status = zn_mesh_status(d->m, d->now_us);
    zn_trace_report(d->m, id);
    for (size_t i = 0; i < status->steps_n; i++)
        assert_int_equal(status->steps[i].peer, -1);
    drive_close(&d);
}

/* The replica retries a request after its return, from another slot. */
TEST(a_replica_that_returns_has_its_ids)
{
    const struct zmqnet_id id = {incarnation_of(1), 1};
    struct driver *d = drive_open_greeted(3, 0, (struct zn_mesh_config){.calls_max = 8});
    drive_request(d, 1, id);
    drive_answer(d, 0, NULL);
    drive_flush(d);
    for (int i = 0; i < 3; i++) { /* r1 leaves, r3 takes its slot, r1 returns */
        assert_int_equal(take(d, i < 2 ? 2 : 1, 1 + i), ZN_UPDATE_TAKEN);
        drive_tick(d);
    }
    int slot = zmqnet_peers_find(d->m->peer_file, "r1");
    assert_int_equal(slot, 3);
    drive_greet(d, slot, id.origin);
    size_t replies = d->replies;
    drive_request(d, slot, id);
    drive_flush(d);
    assert_int_equal(d->deliveries, 1);
    assert_int_equal(d->replies, replies + 1);
    drive_close(&d);
}

/* Machines with new names come and go for years. A client that asks again still reads the names of
 * its receipt. */
TEST(only_names_in_use_are_kept)
{
    const struct zmqnet_id id = {0xc1, 1};
    struct driver *d = drive_open_greeted(2, 0, (struct zn_mesh_config){.calls_max = 8});
    int names_n = 0;
    drive_submit(d, 99, id);
    drive_answer(d, 0, NULL);
    drive_flush(d);
    drive_answer_from(d, 1, 0, NULL);
    for (int i = 2; i < 100; i++) {
        assert_int_equal(take(d, i, 1), ZN_UPDATE_TAKEN);
        drive_tick(d);
    }
    drive_submit(d, 99, id);
    drive_flush(d);
    assert_string_equal(d->reply.deliveries[1].name, "r1");
    for (const struct zn_name *name = d->m->names; name; name = name->next)
        names_n++;
    assert_int_equal(names_n, 4); /* the members, r1, and the one that was removed last */
    drive_close(&d);
}

/* A user would have seen: a removed replica aborts when a client retries there what another
 * coordinator had sent. */
TEST(a_removed_replica_coordinates_no_retry)
{
    const struct zmqnet_id id = {0xc1, 1};
    struct driver *d = drive_open_greeted(3, 2, (struct zn_mesh_config){.calls_max = 8});
    drive_request(d, 0, id);
    drive_answer(d, 0, NULL);
    assert_int_equal(take(d, 1, 1), ZN_UPDATE_TAKEN);
    drive_submit(d, 99, id);
    assert_int_equal(d->reply.status, ZMQNET_ECONFIG);
    drive_close(&d);
}

/* A user would have seen: a request that was open when its replica left the file went to whoever
 * had that replica's revoked key. */
TEST(a_new_unlisted_member_gets_no_open_request)
{
    struct driver *d = drive_open_greeted(3, 1, (struct zn_mesh_config){.calls_max = 8});
    drive_ask(d, 2);
    assert_int_equal(take(d, 1, 1), ZN_UPDATE_TAKEN);
    drive_flush(d);
    drive_tick(d);
    drive_flush(d);
    assert_int_equal(d->done.status, ZMQNET_ENEVERSENT);
    assert_int_equal(d->done.deliveries[0].cause, ZMQNET_CAUSE_REMOVED);
    drive_close(&d);
}

/* A user would have seen: a reload aborts a replica that has open calls to an unreachable one. */
TEST(a_new_unlisted_may_be_without_a_connection)
{
    struct driver *d = drive_open(3, 1, (struct zn_mesh_config){.calls_max = 8});
    drive_tick(d);
    drive_call(d,
               (struct zn_call_spec){.ask = ZN_ASK_ONE, .target = 2, .timeout_us = ZN_SECOND * 60});
    d->now_us += 10 * ZN_SECOND;
    assert_int_equal(take(d, 1, 1), ZN_UPDATE_TAKEN);
    drive_tick(d);
    drive_flush(d);
    assert_int_equal(d->done.status, ZMQNET_ENEVERSENT);
    assert_int_equal(d->sent[ZN_PING], 0);
    drive_close(&d);
}
