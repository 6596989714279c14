/* SPDX-License-Identifier: MIT */
/*
 * zmqnet_health_get(): asks the replicas for their statuses, all at the same time, and passes the
 * answers to the diagnosis.
 *
 * The queries go through a temporary client, for three reasons. A replica cannot ask another
 * replica for its status. A new client dials at once, whereas an old client may be backing off from
 * a replica that has just returned. And closing the client ends the queries that have no answer.
 */
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "base/units.h"
#include "log/admin/diagnosis.h"
#include "log/admin/findings.h"
#include "mesh/loop/module.h"
#include "mesh/wire/status_fields.h"
#include "os/clock.h"

#define POLL_US (5 * ZN_MS) /* for refused connections, and for the end of the caller's node */

struct query {
    zmqnet_status *status; /* the client's loop owns it until `answered` is open */
    struct zn_latch answered;
};

struct round {
    struct zn_survey survey;
    struct query queries[ZN_REPLICAS_MAX]; /* one for each element of survey.asked */
};

static void on_status(zmqnet_node *node, int rc, zmqnet_status *status, enum zmqnet_cause cause,
                      void *arg)
{
    struct query *query = arg;
    (void)node;
    (void)rc;
    (void)cause;
    query->status = status;
    zn_latch_open(&query->answered);
}

/* A mesh may have hundreds of replicas without a log, and each of them may serve metrics. Their
 * health reports must not connect every replica to every other replica. */
static bool is_worth_asking(const zmqnet_status *own, const zmqnet_peers *peers, const char *name)
{
    if (!own)
        return true;
    for (size_t i = 0; i < own->logs_n && strcmp(name, own->name) != 0; i++) {
        const struct zmqnet_raft_status *log = &own->logs[i];
        if (log->shards.count > 0 || zn_status_member(log, name).role != ZMQNET_ROLE_NONE ||
            zmqnet_peers_role(peers, log->name, name) != ZMQNET_ROLE_NONE)
            return true;
    }
    return false;
}

/* Notes why the client cannot reach each replica. A query would wait for a replica that is down.
 * Returns the first query that may still get an answer, or NULL. */
static struct query *find_open_query(struct round *round, const zmqnet_status *of_client)
{
    struct query *open = NULL;
    for (size_t i = 0; i < round->survey.n; i++) {
        struct zn_survey_answer *answer = &round->survey.asked[i];
        bool is_down = false;
        for (size_t k = 0; k < of_client->peers_n; k++) {
            const struct zmqnet_peer_status *peer = &of_client->peers[k];
            if (strcmp(peer->name, answer->name) != 0)
                continue;
            answer->cause =
                peer->cause == ZMQNET_CAUSE_CONNECTING ? ZMQNET_CAUSE_TIMEOUT : peer->cause;
            is_down = peer->state == ZMQNET_STATE_DOWN && peer->cause != ZMQNET_CAUSE_NONE;
        }
        if (!open && !is_down && !zn_latch_wait_until(&round->queries[i].answered, 0))
            open = &round->queries[i];
    }
    return open;
}

static int await_answers(struct round *round, zmqnet_node *client, zmqnet_node *caller,
                         uint64_t end_us)
{
    for (;;) {
        zmqnet_status *of_client = NULL;
        int rc = zmqnet_status_get(client, NULL, 0, &of_client, NULL);
        if (rc != 0)
            return rc;
        struct query *open = find_open_query(round, of_client);
        zmqnet_status_free(&of_client);
        if (zn_node_is_stopping(caller))
            return ZMQNET_ECLOSED;
        uint64_t now_us = zn_clock_us();
        if (!open || now_us >= end_us)
            return 0;
        zn_latch_wait_until(&open->answered, now_us + POLL_US < end_us ? now_us + POLL_US : end_us);
    }
}

/* Asks the replicas of the survey. No callback runs after this function has returned. */
static int ask(struct round *round, zmqnet_node *caller, uint32_t timeout_ms)
{
    uint64_t end_us = zn_clock_us() + timeout_ms * ZN_MS;
    zmqnet_node *client = NULL;
    struct zmqnet_diag unread;
    int rc = zn_node_open_sibling(&client, caller, (struct zmqnet_options){0}, &unread);
    if (rc == 0)
        rc = zmqnet_start(client);
    for (size_t i = 0; rc == 0 && i < round->survey.n; i++) {
        struct query *query = &round->queries[i];
        query->answered = (struct zn_latch)ZN_LATCH_INITIALIZER;
        zn_cond_init(&query->answered.opened);
        rc = zmqnet_status_async(client, round->survey.asked[i].name, timeout_ms, on_status, query);
        if (rc == ZMQNET_ENOPEER) { /* a reload has just removed the replica */
            zn_latch_open(&query->answered);
            rc = 0;
        }
    }
    if (rc == 0)
        rc = await_answers(round, client, caller, end_us);
    zmqnet_close(&client);
    for (size_t i = 0; i < round->survey.n; i++)
        round->survey.asked[i].status = round->queries[i].status;
    return rc;
}

static int gather(struct round *round, zmqnet_node *node, const char *log, uint32_t timeout_ms,
                  zmqnet_health **health)
{
    struct zn_survey *survey = &round->survey;
    zmqnet_status *own = NULL;
    bool is_replica = zmqnet_node_name(node)[0] != '\0';
    int rc = is_replica ? zmqnet_status_get(node, NULL, 0, &own, NULL) : 0;
    if (rc != 0)
        return rc;
    zmqnet_peers *peers = zn_node_latest_peers(node);
    survey->peers = peers;
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++)
        if (is_worth_asking(own, peers, zmqnet_peers_get(peers, i)->name))
            survey->asked[survey->n++].name = zmqnet_peers_get(peers, i)->name;
    if (survey->n > 0)
        rc = ask(round, node, timeout_ms);
    if (own && survey->n < ZN_REPLICAS_MAX)
        survey->asked[survey->n++] = (struct zn_survey_answer){.name = own->name, .status = own};
    if (rc == 0)
        rc = zn_diagnose(survey, log, health);
    for (size_t i = 0; i < survey->n; i++) {
        if (rc == 0)
            zn_findings_keep_status(*health, survey->asked[i].name, &round->queries[i].status);
        zmqnet_status_free(&round->queries[i].status);
    }
    if (rc == 0 && own)
        zn_findings_keep_status(*health, own->name, &own);
    zmqnet_peers_free(&peers);
    zmqnet_status_free(&own);
    return rc;
}

int zmqnet_health_get(zmqnet_node *node, const char *log, uint32_t timeout_ms,
                      zmqnet_health **health)
{
    if (!health)
        return ZMQNET_EINVAL;
    *health = NULL;
    if (timeout_ms > ZMQNET_TIMEOUT_MAX_MS || (log && !zn_name_is_valid(log)))
        return ZMQNET_EINVAL;
    if (zmqnet_in_callback())
        return ZMQNET_EDEADLK;
    int rc = zn_node_hold(node);
    if (rc != 0)
        return rc;
    struct round *round = calloc(1, sizeof *round);
    rc = ZMQNET_ENOMEM;
    if (round)
        rc = gather(round, node, log, timeout_ms ? timeout_ms : ZMQNET_HEALTH_TIMEOUT_MS, health);
    free(round);
    zn_node_release(node);
    return rc;
}
