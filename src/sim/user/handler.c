/* SPDX-License-Identifier: MIT */
#include "sim/user/handler.h"

#include "base/units.h"
#include "sim/kernel/memory.h"

#define ANSWER_DELAY_MS_MAX 40 /* so that crashes come between a handler and its answer */

/* The messages that a replica's state has to account for. */
static struct inbox {
    struct zmqnet_test_message *messages;
    struct zmqnet_id *ids;
    size_t n, messages_capacity, ids_capacity;
    unsigned disks_lost;
    bool has_new_receipt;
} inboxes[SIM_REPLICAS_MAX];

/* inbox->n: it is not there. */
static size_t find(const struct inbox *inbox, struct zmqnet_id id)
{
    size_t i = 0;
    while (i < inbox->n && (inbox->ids[i].origin != id.origin || inbox->ids[i].seq != id.seq))
        i++;
    return i;
}

static void check(struct sim_replica *replica, const char *after)
{
    const struct inbox *inbox = &inboxes[replica->host->number];
    const struct zmqnet_test *test = &replica->release->test;
    if (!test->check)
        return;
    sim_replica_enter(replica, "was running `check` after %s", after);
    sim_user.has_run.check = true;
    const char *wrong = test->check(replica->state, inbox->messages, inbox->n);
    if (wrong)
        SIM_FAIL(INVARIANT, replica->host, "after %s: %s", after, wrong);
}

void sim_user_handler_begin(struct sim_replica *replica)
{
    struct inbox *inbox = &inboxes[replica->host->number];
    if (!sim_user.uses_data_dir || inbox->disks_lost != replica->host->disks_lost)
        inbox->n = 0;
    inbox->disks_lost = replica->host->disks_lost;
    check(replica, "the replica started");
}

/* Returns the number of the message at this replica, from 1. */
static size_t remember(struct inbox *inbox, const struct zmqnet_message *message)
{
    size_t i = find(inbox, message->id);
    if (i < inbox->n)
        return i + 1;
    const struct sim_bytes body = sim_bytes_copy(message->body, message->body_bytes);
    inbox->ids = sim_grow(inbox->ids, &inbox->ids_capacity, i + 1, sizeof *inbox->ids);
    inbox->messages =
        sim_grow(inbox->messages, &inbox->messages_capacity, i + 1, sizeof *inbox->messages);
    inbox->ids[i] = message->id;
    inbox->messages[i] = (struct zmqnet_test_message){body.data, body.n, ZMQNET_OUTCOME_UNKNOWN};
    return ++inbox->n;
}

int sim_user_handle(zmqnet_node *node, const struct zmqnet_message *message, void *host)
{
    struct sim_replica *replica = sim_replica_of(host);
    if (!replica->release->test.handler)
        return 1;
    struct inbox *inbox = &inboxes[replica->host->number];
    struct sim_bytes body = sim_bytes_copy(message->body, message->body_bytes);
    struct zmqnet_message given = *message;
    char name[SIM_QUOTE_MAX + 64];
    size_t known = inbox->n;
    size_t number = remember(inbox, message);
    given.body = body.data;
    snprintf(name, sizeof name, "%smessage %zu %s", number <= known ? "a second run of " : "",
             number, sim_quote(body, 0).text);

    sim_replica_enter(replica, "was handling %s", name);
    sim_user.has_run.handler = true;
    int code = replica->release->test.handler(node, &given, replica->state);
    sim_replica_leave(&body);
    sim_bytes_free(&body);
    sim_note(SIM_DETAIL, replica->host->name, "handles %s: %d", name, code);
    check(replica, name);
    sim_replica_check_invariant(replica, name);
    if (sim_one_in(2))
        sim_sleep(sim_random_below(ANSWER_DELAY_MS_MAX) * ZN_MS);
    return code;
}

/* A refusal does not prove that no earlier run has done something. */
static enum zmqnet_outcome outcome_of(const struct zmqnet_delivery *delivery)
{
    if (delivery->outcome == ZMQNET_OUTCOME_SELF || delivery->outcome == ZMQNET_OUTCOME_ACKED)
        return ZMQNET_OUTCOME_ACKED;
    if (delivery->outcome == ZMQNET_OUTCOME_REFUSED && delivery->cause != ZMQNET_CAUSE_EARLIER &&
        delivery->code != ZMQNET_CODE_MAYBE_DONE)
        return ZMQNET_OUTCOME_REFUSED;
    return ZMQNET_OUTCOME_UNKNOWN;
}

void sim_user_on_receipt(zmqnet_node *node, const zmqnet_receipt *receipt, void *unused)
{
    (void)node;
    (void)unused;
    for (size_t d = 0; d < receipt->deliveries_n; d++) {
        const struct zmqnet_delivery *delivery = &receipt->deliveries[d];
        struct inbox *inbox = &inboxes[sim_host_named(delivery->name)->number];
        size_t i = find(inbox, receipt->id);
        if (i == inbox->n)
            continue;
        inbox->messages[i].outcome = outcome_of(delivery);
        inbox->has_new_receipt = true;
    }
}

void sim_user_handler_check_receipts(struct sim_replica *replica)
{
    struct inbox *inbox = &inboxes[replica->host->number];
    if (inbox->has_new_receipt)
        check(replica, "a receipt");
    inbox->has_new_receipt = false;
}
