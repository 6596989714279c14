/* SPDX-License-Identifier: MIT */
/*
 * The mechanism CURVE: with sockets of libzmq at the other side, and with somebody in between who
 * changes or replays bytes.
 */
#include "unit.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <openssl/crypto.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>
#include <zmq.h>

#include "base/parse.h"
#include "curve_driver.h"

/* ---- libzmq at the other side ---- */

static int tcp(uint16_t *port, bool listens)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(*port)};
    struct timeval patience = {.tv_sec = 20};
    socklen_t bytes = sizeof at;
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    assert_true(fd >= 0);
    setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
    if (listens) {
        assert_int_equal(bind(fd, (struct sockaddr *)&at, sizeof at), 0);
        assert_int_equal(listen(fd, 1), 0);
        getsockname(fd, (struct sockaddr *)&at, &bytes);
        *port = ntohs(at.sin_port);
    } else {
        assert_int_equal(connect(fd, (struct sockaddr *)&at, sizeof at), 0);
    }
    return fd;
}

/* Sends what the side has to say, and reads until `wanted` stands in its events. */
static void converse(struct side *s, int fd, const char *wanted)
{
    uint8_t piece[1000];
    for (;;) {
        assert_int_equal(send(fd, s->sent, s->sent_bytes, 0), s->sent_bytes);
        s->sent_bytes = 0;
        fflush(s->events);
        if (strstr(s->text, wanted))
            return;
        ssize_t n = recv(fd, piece, sizeof piece, 0);
        assert_true(n > 0);
        side_read(s, piece, (size_t)n);
    }
}

static void set_key(void *socket, int option, const uint8_t *key)
{
    assert_int_equal(zmq_setsockopt(socket, option, key, ZN_KEY_BYTES), 0);
}

static void *make(void *context, int type, const struct zn_key_pair *keys)
{
    int zero = 0, give_up_ms = 20000, ivl_ms = 100;
    void *socket = zmq_socket(context, type);
    zmq_setsockopt(socket, ZMQ_LINGER, &zero, sizeof zero);
    zmq_setsockopt(socket, ZMQ_RCVTIMEO, &give_up_ms, sizeof give_up_ms);
    zmq_setsockopt(socket, ZMQ_HEARTBEAT_IVL, &ivl_ms, sizeof ivl_ms);
    set_key(socket, ZMQ_CURVE_PUBLICKEY, keys->public_key);
    set_key(socket, ZMQ_CURVE_SECRETKEY, keys->secret_key);
    return socket;
}

static void assert_received(void *socket, const char *text)
{
    char got[100] = "";
    assert_int_equal(zmq_recv(socket, got, sizeof got, 0), strlen(text));
    assert_string_equal(got, text);
}

TEST(test_libzmq_can_dial_us)
{
    char endpoint[40];
    uint16_t port = 0;
    int listener = tcp(&port, true);
    void *context = zmq_ctx_new(), *socket = make(context, ZMQ_DEALER, test_keys(true));
    set_key(socket, ZMQ_CURVE_SERVERKEY, test_keys(false)->public_key);
    snprintf(endpoint, sizeof endpoint, "tcp://127.0.0.1:%u", port);
    assert_int_equal(zmq_connect(socket, endpoint), 0);
    assert_int_equal(zmq_send(socket, "question", 8, 0), 8);

    struct side side;
    int fd = accept(listener, NULL, NULL);
    curve_begin(&side, false);
    converse(&side, fd, "frame question\n");
    assert_memory_equal(curve_of(&side)->their_key, test_keys(true)->public_key, ZN_KEY_BYTES);
    side_write(&side, "answer");
    converse(&side, fd, "");
    assert_received(socket, "answer");
    converse(&side, fd, "question\nsend "); /* the PONG for a heartbeat */
    free(side_end(&side));
    close(fd);
    close(listener);
    zmq_close(socket);
    zmq_ctx_term(context);
}

TEST(test_we_can_dial_libzmq)
{
    char endpoint[40];
    size_t endpoint_bytes = sizeof endpoint;
    int one = 1;
    void *context = zmq_ctx_new(), *socket = make(context, ZMQ_ROUTER, test_keys(false));
    zmq_setsockopt(socket, ZMQ_CURVE_SERVER, &one, sizeof one);
    assert_int_equal(zmq_bind(socket, "tcp://127.0.0.1:*"), 0);
    zmq_getsockopt(socket, ZMQ_LAST_ENDPOINT, endpoint, &endpoint_bytes);

    struct side side;
    uint64_t number;
    assert_int_equal(zn_parse_u64(strrchr(endpoint, ':') + 1, 1, UINT16_MAX, &number), 0);
    uint16_t port = (uint16_t)number;
    int fd = tcp(&port, false);
    curve_begin(&side, true);
    converse(&side, fd, "open\n");
    side_write(&side, "question");
    converse(&side, fd, "");

    zmq_msg_t id;
    zmq_msg_init(&id);
    assert_true(zmq_msg_recv(&id, socket, 0) > 0);
    assert_received(socket, "question");
    assert_true(zmq_msg_send(&id, socket, ZMQ_SNDMORE) > 0);
    assert_int_equal(zmq_send(socket, "answer", 6, 0), 6);
    converse(&side, fd, "frame answer\n");
    free(side_end(&side));
    close(fd);
    zmq_close(socket);
    zmq_ctx_term(context);
}

/* ---- our two sides with each other ---- */

static void shake_hands(struct side *dialer, struct side *listener)
{
    curve_begin(dialer, true);
    curve_begin(listener, false);
    sides_talk(dialer, listener);
}

/* Ends the side. */
static void assert_heard(struct side *s, const char *wanted)
{
    char *text = side_heard(s);
    assert_string_equal(text, wanted);
    free(text);
}

TEST(test_both_sides_of_ours_hear_each_other)
{
    struct side dialer, listener;
    curve_begin(&dialer, true);
    curve_begin(&listener, false);
    assert_true(sides_hear(&dialer, &listener));
}

/* ---- somebody in between ---- */

TEST(test_a_changed_byte_is_never_delivered)
{
    static struct wire plain[2];
    char *texts[2];
    curve_talk(plain, texts);
    for (int i = 0; i < 2; i++) {
        assert_string_equal(texts[i], CURVE_TALK);
        free(texts[i]);
    }
    for (int way = 0; way < 2; way++)
        for (size_t at = 0; at < plain[way].bytes; at++) {
            static struct wire wires[2];
            wires[way].change[at] = 1;
            curve_talk(wires, texts);
            wires[way].change[at] = 0;
            for (int i = 0; i < 2; i++) {
                assert_true(curve_talk_begins(texts[i]));
                free(texts[i]);
            }
        }
}

/* Two programs of ours use AES where the processor has it. Without it, or if one side does not know
 * it, the messages pass in the cipher of CurveZMQ. */
TEST(test_aes_is_used_only_if_both_sides_have_it)
{
    for (int without = 0; without < 2; without++) {
        struct side dialer, listener;
        shake_hands(&dialer, &listener);
        assert_int_equal(curve_of(&dialer)->aes.seal != NULL, crypto_aead_aes256gcm_is_available());
        assert_int_equal(curve_of(&listener)->aes.seal != NULL,
                         crypto_aead_aes256gcm_is_available());
        if (without) {
            zn_cipher_end(&curve_of(&dialer)->aes);
            zn_cipher_end(&curve_of(&listener)->aes);
        }
        side_write(&dialer, "question");
        side_write(&listener, "answer");
        sides_talk(&dialer, &listener);
        assert_heard(&listener, "open\nframe question\n");
        assert_heard(&dialer, "open\nframe answer\n");
    }
}

static long allocations_left = -1; /* of OpenSSL, before one fails; below 0: none fails */

static void *may_alloc(size_t n, const char *file, int line)
{
    (void)file, (void)line;
    return allocations_left-- == 0 ? NULL : malloc(n);
}

static void *may_realloc(void *p, size_t n, const char *file, int line)
{
    (void)file, (void)line;
    return allocations_left-- == 0 ? NULL : realloc(p, n);
}

static void just_free(void *p, const char *file, int line)
{
    (void)file, (void)line;
    free(p);
}

/* OpenSSL takes them only before its first allocation. */
__attribute__((constructor)) static void set_allocator(void)
{
    assert_int_equal(CRYPTO_set_mem_functions(may_alloc, may_realloc, just_free), 1);
}

/* Each allocation fails once. The handshake succeeds, and both sides choose the same cipher. */
TEST(test_both_sides_agree_on_the_cipher_without_memory)
{
    bool failed = true;
    for (long n = 0; failed; n++) {
        struct side dialer, listener;
        curve_begin(&dialer, true);
        curve_begin(&listener, false);
        allocations_left = n;
        sides_talk(&dialer, &listener);
        side_write(&dialer, "question");
        sides_talk(&dialer, &listener);
        failed = allocations_left < 0;
        allocations_left = -1;
        assert_int_equal(curve_of(&dialer)->aes.seal != NULL,
                         curve_of(&listener)->aes.open != NULL);
        assert_heard(&listener, "open\nframe question\n");
        free(side_end(&dialer));
    }
}

/* A session that was recorded opens no other connection, and a frame is heard once. */
TEST(test_a_replayed_session_or_frame_is_refused)
{
    static struct wire wires[2];
    char *texts[2];
    struct side side;
    curve_talk(wires, texts);
    free(texts[0]);
    free(texts[1]);
    curve_begin(&side, false);
    side_read(&side, wires[0].all, wires[0].bytes);
    assert_heard(&side, "failed wrong_key\n");

    struct side dialer, listener;
    shake_hands(&dialer, &listener);
    side_write(&dialer, "one");
    side_read(&listener, dialer.sent, dialer.sent_bytes);
    side_read(&listener, dialer.sent, dialer.sent_bytes);
    assert_heard(&listener, "open\nframe one\nfailed wrong_key\n");
    free(side_end(&dialer));
}

/* A side does not take its own frames for those of the other, in neither cipher. */
TEST(test_a_reflected_frame_is_refused)
{
    for (int i = 0; i < 4; i++) {
        struct side dialer, listener, *side = i & 1 ? &listener : &dialer;
        shake_hands(&dialer, &listener);
        if (i & 2)
            zn_cipher_end(&curve_of(side)->aes);
        curve_of(side)->sent = curve_of(side)->heard; /* the number alone would not fit */
        side_write(side, "one");
        side_read(side, side->sent, side->sent_bytes);
        assert_heard(side, "open\nfailed wrong_key\n");
        free(side_end(side == &dialer ? &listener : &dialer));
    }
}

/* TCP hides the gap, but the numbers of the frames do not. */
TEST(test_a_removed_frame_is_detected)
{
    for (int way = 0; way < 2; way++) {
        struct side dialer, listener, *from = way ? &listener : &dialer,
                                      *to = way ? &dialer : &listener;
        shake_hands(&dialer, &listener);
        side_write(from, "one");
        sides_talk(&dialer, &listener);
        side_write(from, "two");
        from->sent_bytes = 0;
        side_write(from, "three");
        sides_talk(&dialer, &listener);
        assert_heard(to, "open\nframe one\nfailed wrong_key\n");
        free(side_end(from));
    }
}

/* The listener has another key than the dialer believes: it cannot even read the HELLO. */
TEST(test_a_listener_with_another_key_cannot_read_the_hello)
{
    struct side dialer, listener;
    curve_begin(&dialer, true);
    curve_begin(&listener, false);
    curve_of(&listener)->own = test_keys(true);
    sides_talk(&dialer, &listener);
    assert_heard(&listener, "failed wrong_key\n");
    assert_heard(&dialer, "");
}

/* ---- former keys ---- */

/* Returns the keys of a listener that has rotated ZN_FORMER_KEYS_MAX times. The dialer knows only
 * the former key at `position`. */
static struct zn_key_pair rotated_keys(size_t position)
{
    struct zn_key_pair keys = {.former_n = ZN_FORMER_KEYS_MAX};
    memset(keys.secret_key, 'n', ZN_KEY_BYTES);
    zn_key_derive(keys.public_key, keys.secret_key);
    memset(keys.former, 'f', sizeof keys.former);
    memcpy(keys.former[position], test_keys(false)->secret_key, ZN_KEY_BYTES);
    return keys;
}

static void shake_hands_with(struct side *dialer, struct side *listener,
                             const struct zn_key_pair *listener_keys)
{
    curve_begin(dialer, true);
    curve_begin(listener, false);
    curve_of(listener)->own = listener_keys;
    sides_talk(dialer, listener);
}

TEST(test_a_listener_answers_to_each_former_key_and_knows_which_was_dialled)
{
    for (size_t position = 0; position < ZN_FORMER_KEYS_MAX; position++) {
        const struct zn_key_pair keys = rotated_keys(position);
        struct side dialer, listener;
        shake_hands_with(&dialer, &listener, &keys);
        const struct zn_curve *curve = curve_of(&listener);
        assert_memory_equal(curve->listener_key, test_keys(false)->public_key, ZN_KEY_BYTES);
        assert_memory_equal(curve->their_key, test_keys(true)->public_key, ZN_KEY_BYTES);
        side_write(&dialer, "question");
        side_write(&listener, "answer");
        sides_talk(&dialer, &listener);
        assert_heard(&listener, "open\nframe question\n");
        assert_heard(&dialer, "open\nframe answer\n");
    }
}

TEST(test_a_listener_with_former_keys_answers_to_its_present_key)
{
    struct zn_key_pair keys = *test_keys(false);
    struct side dialer, listener;
    keys.former_n = ZN_FORMER_KEYS_MAX;
    memset(keys.former, 'f', sizeof keys.former);
    shake_hands_with(&dialer, &listener, &keys);
    assert_memory_equal(curve_of(&listener)->listener_key, keys.public_key, ZN_KEY_BYTES);
    assert_heard(&listener, "open\n");
    assert_heard(&dialer, "open\n");
}

TEST(test_a_forgotten_former_key_is_refused)
{
    struct zn_key_pair keys = rotated_keys(ZN_FORMER_KEYS_MAX - 1);
    struct side dialer, listener;
    keys.former_n--;
    shake_hands_with(&dialer, &listener, &keys);
    assert_heard(&listener, "failed wrong_key\n");
    assert_heard(&dialer, "");
}

TEST(test_a_dialer_never_presents_a_former_key)
{
    const struct zn_key_pair keys = rotated_keys(0);
    struct side dialer, listener;
    curve_begin(&dialer, true);
    curve_begin(&listener, false);
    curve_of(&dialer)->own = &keys;
    sides_talk(&dialer, &listener);
    assert_memory_equal(curve_of(&listener)->their_key, keys.public_key, ZN_KEY_BYTES);
    assert_heard(&listener, "open\n");
    assert_heard(&dialer, "open\n");
}

/* The first WELCOME has left when the listener rotates its key. */
TEST(test_a_rotation_during_the_handshake_does_not_break_it)
{
    const struct zn_key_pair keys = rotated_keys(0);
    struct side dialer, listener, *sides[] = {&dialer, &listener};
    curve_begin(&dialer, true);
    curve_begin(&listener, false);
    memset(curve_of(&listener)->listener_key, 0, ZN_KEY_BYTES);
    for (int turn = 0; sodium_is_zero(curve_of(&listener)->listener_key, ZN_KEY_BYTES); turn++) {
        struct side *from = sides[turn % 2];
        assert_true(turn < 10);
        side_read(sides[(turn + 1) % 2], from->sent, from->sent_bytes);
        from->sent_bytes = 0;
    }
    assert_false(listener.z.open);
    curve_of(&listener)->own = &keys;
    sides_talk(&dialer, &listener);
    assert_heard(&listener, "open\n");
    assert_heard(&dialer, "open\n");
}

/* ---- the order of the commands ---- */

/* INITIATE needs the WELCOME of its own connection. */
TEST(test_a_command_out_of_turn_is_refused)
{
    static const char *const names[] = {"\4\11\10INITIATE", "\4\6\5READY", "\4\10\7WELCOME"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++)
        for (int dials = 0; dials < 2; dials++) {
            uint8_t greeting[ZN_GREETING_BYTES] = "\377\0\0\0\0\0\0\0\0\177\3\0CURVE";
            struct side side;
            curve_begin(&side, dials);
            side_read(&side, greeting, sizeof greeting);
            side_read(&side, names[i], strlen(names[i]));
            assert_heard(&side, "failed bad_command\n");
        }
}
