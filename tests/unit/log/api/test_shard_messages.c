/* SPDX-License-Identifier: MIT */
/* A sharded log must not trust the shard numbers and the lengths in a peer's messages. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"
#include "files.h"
#include "log/actor/actor.h"
#include "log/protocols/message.h"
#include "mesh/api/api_driver.h"
#include "unit.h"

#define LOG_NAME "users"
#define SHARDS 2

static char data_dir[64];
static zmqnet_raft *sharded;
static bool has_received;

/* ---- a program whose shards never run, because the other replicas are down ---- */

#pragma GCC diagnostic ignored "-Wunused-parameter"

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *bytes, void *arg)
{
    return 0;
}
static int save(FILE *to, void *arg) { return 0; }
static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg) { return 0; }
static int create_shard(const struct zmqnet_shard *shard, void **state, void *arg) { return 0; }
static void drop_shard(const struct zmqnet_shard *shard, void *state, void *arg) {}

static int set_up(void **state)
{
    char text[512];
    size_t n = peers_text(text, sizeof text) - 1; /* without the closing brace */
    n += (size_t)snprintf(text + n, sizeof text - n,
                          ", \"logs\": [{\"name\": \"" LOG_NAME "\", \"shards\": %d}]}", SHARDS);
    assert_int_equal(zmqnet_peers_parse(text, n, &peers, NULL, 0, NULL), 0);
    snprintf(data_dir, sizeof data_dir, "/tmp/zmqnet-shards-XXXXXX");
    assert_non_null(mkdtemp(data_dir));
    seat_open(ALPHA);
    const struct zmqnet_raft_options options = {
        .data_dir = data_dir,
        .name = LOG_NAME,
        .apply = apply,
        .save = save,
        .load = load,
        .create_shard = create_shard,
        .drop_shard = drop_shard,
    };
    has_received = false;
    return zmqnet_raft_open(&sharded, seats[ALPHA].node, &options, NULL);
}

static int tear_down(void **state)
{
    zmqnet_raft_close(&sharded);
    files_remove_directory(data_dir);
    return close_all(state);
}

/* ---- messages ---- */

/* In the loop, as if bravo had sent it. */
static void receive(const struct zn_protocol_message *m)
{
    zmqnet_node *node = seats[ALPHA].node;
    const struct zn_module *module = *zn_node_module(node);
    const struct zn_protocol_header header = {.name_hash = zn_actor_name_hash(LOG_NAME),
                                              .type = m->type};
    size_t bytes = ZN_PROTOCOL_HEADER_BYTES + zn_protocol_message_bytes(m);
    uint8_t *message = malloc(bytes);
    zn_protocol_message_encode(zn_protocol_header_encode(message, &header), m);
    module->message(module->arg, zn_node_find(node, names[BRAVO]), 1, message, bytes);
    free(message);
}

static void receive_all_numbers(struct zn_task *task)
{
    struct zn_bitmap all = {0};
    for (int number = 0; number < ZN_SHARDS_MAX; number++) {
        const struct zn_removal removal = {.shard = (uint64_t)number};
        receive(&(struct zn_protocol_message){.type = ZN_PROTOCOL_MSG_REMOVAL, .removal = removal});
        receive(&(struct zn_protocol_message){.type = ZN_PROTOCOL_MSG_REMOVAL_RESPONSE,
                                              .removal = removal});
        zn_bitmap_put(&all, number, true);
    }
    receive(
        &(struct zn_protocol_message){.type = ZN_PROTOCOL_MSG_HEARTBEAT, .heartbeat.shards = all});
    receive(&(struct zn_protocol_message){.type = ZN_PROTOCOL_MSG_HEARTBEAT_RESPONSE,
                                          .heartbeat_response.refused = all});
    enter();
    has_received = true;
    leave();
}

/* The test fails by crashing, or by a report of AddressSanitizer. */
TEST_WITH(messages_about_shards_that_the_log_does_not_have_do_no_harm, set_up, tear_down)
{
    static struct zn_task task = {.run = receive_all_numbers};
    assert_int_equal(zmqnet_start(seats[ALPHA].node), 0);
    assert_int_equal(zn_node_run(seats[ALPHA].node, &task), 0);
    AWAIT(has_received);
}

/* ---- bundles ---- */

/* A Bundle with an empty part, a part without a whole header, a Bundle, and a Removal. */
static size_t write_bundle(uint8_t *bundle)
{
    const struct zn_protocol_message removal = {.type = ZN_PROTOCOL_MSG_REMOVAL};
    struct zn_protocol_header header = {.type = ZN_PROTOCOL_MSG_BUNDLE};
    uint8_t *at = zn_protocol_header_encode(bundle, &header);
    at = zn_protocol_bundle_put_length(at, 0);
    at = zn_protocol_bundle_put_length(at, 3) + 3;
    header.name_hash = zn_actor_name_hash(LOG_NAME);
    at = zn_protocol_header_encode(zn_protocol_bundle_put_length(at, ZN_PROTOCOL_HEADER_BYTES),
                                   &header);
    header.type = removal.type;
    size_t body_bytes = zn_protocol_message_bytes(&removal);
    at = zn_protocol_bundle_put_length(at, ZN_PROTOCOL_HEADER_BYTES + body_bytes);
    at = zn_protocol_header_encode(at, &header);
    zn_protocol_message_encode(at, &removal);
    return (size_t)(at - bundle) + body_bytes;
}

static void receive_truncated_bundles(struct zn_task *task)
{
    zmqnet_node *node = seats[ALPHA].node;
    const struct zn_module *module = *zn_node_module(node);
    uint8_t bundle[256] = {0};
    for (size_t bytes = write_bundle(bundle); bytes > 0; bytes--) {
        uint8_t *copy = memcpy(malloc(bytes), bundle, bytes); /* so that a read beyond it shows */
        module->message(module->arg, zn_node_find(node, names[BRAVO]), 1, copy, bytes);
        free(copy);
    }
    enter();
    has_received = true;
    leave();
}

/* This one fails in the same way. */
TEST_WITH(bundles_that_are_malformed_or_truncated_do_no_harm, set_up, tear_down)
{
    static struct zn_task task = {.run = receive_truncated_bundles};
    assert_int_equal(zmqnet_start(seats[ALPHA].node), 0);
    assert_int_equal(zn_node_run(seats[ALPHA].node, &task), 0);
    AWAIT(has_received);
}
