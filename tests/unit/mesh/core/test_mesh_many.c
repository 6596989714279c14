/* SPDX-License-Identifier: MIT */
/* A mesh of many replicas: the longest receipt, and pings whose number does not grow with the
 * connections. The transcript detector_many.txt of the simulator shows how soon all know that a
 * replica is silent. */
#include "unit.h"

#include "mesh_driver.h"

#include "base/limits.h"
#include "base/units.h"
#include "mesh/core/limits.h"

static struct driver *open_of(int n, int self)
{
    return drive_open_greeted(n, self, (struct zn_mesh_config){.calls_max = 8});
}

TEST(a_broadcast_has_an_answer_of_each)
{
    const int others = ZN_REPLICAS_MAX - 1;
    struct driver *d = open_of(ZN_REPLICAS_MAX, others);
    drive_call(d, (struct zn_call_spec){.quorum = ZMQNET_QUORUM_ALL});
    drive_answer(d, 0, NULL);
    drive_flush(d);
    assert_int_equal(d->sent[ZN_REQUEST], others);
    for (int p = 0; p < others; p++)
        drive_answer_from(d, p, 0, NULL);
    assert_int_equal(d->dones, 1);
    assert_int_equal(d->done.have, ZN_REPLICAS_MAX);
    assert_int_equal(d->done.deliveries_n, ZN_REPLICAS_MAX);
    drive_close(&d);
}

TEST(each_replica_has_as_many_watchers)
{
    for (int n = 15; n <= 60; n += 7) {
        int watchers[ZN_REPLICAS_MAX] = {0};
        for (int self = 0; self < n; self++) {
            struct driver *d = open_of(n, self);
            ZN_SET_EACH (peer, &d->m->watched)
                watchers[peer]++;
            drive_close(&d);
        }
        for (int p = 0; p < n; p++)
            assert_int_equal(watchers[p], ZN_WATCHED);
    }
}

TEST(a_small_mesh_and_a_client_watch_nobody)
{
    struct driver *d = open_of(14, 0);
    assert_true(zn_set_is_empty(&d->m->watched));
    drive_close(&d);
    d = drive_open_greeted(20, -1, (struct zn_mesh_config){.via = -1});
    assert_true(zn_set_is_empty(&d->m->watched));
    drive_close(&d);
}

/* In a minute: two peers every second, and the share of this replica in the rare pings. */
TEST(an_idle_replica_sends_few_pings)
{
    struct driver *d = open_of(ZN_REPLICAS_MAX, 0);
    drive_for(d, 60 * ZN_SECOND);
    assert_in_range(d->sent[ZN_PING], 115, 120 + 60 * ZN_IDLE_PINGS_PER_SECOND / ZN_REPLICAS_MAX);
    drive_close(&d);
}

/* r1 says that r2 is silent there. Whether this is true or not: only our own pings count. */
TEST(a_doubted_peer_is_asked_not_condemned)
{
    struct driver *d = open_of(20, 0);
    struct zn_msg doubt = drive_msg(ZN_BOUNCE, ZN_PING, "r1");
    doubt.target = "r2";
    uint64_t pings = d->m->peers[2].ping_seq;
    drive_peer_msg(d, 1, doubt);
    drive_peer_msg(d, 1, doubt);
    assert_int_equal(d->m->peers[2].ping_seq, pings + 1);
    assert_int_equal(d->m->peers[2].state, ZMQNET_STATE_UP);
    drive_for(d, 5 * ZN_SECOND); /* r2 answers */
    assert_int_equal(d->m->peers[2].state, ZMQNET_STATE_UP);
    zn_set_remove(&d->alive, 2);
    drive_peer_msg(d, 1, doubt);
    drive_for(d, ZN_DOWN_US);
    assert_int_equal(d->m->peers[2].state, ZMQNET_STATE_DOWN);
    drive_close(&d);
}
