/* SPDX-License-Identifier: MIT */
/*
 * What `status` concludes from the answers of several replicas, and how `status` prints it.
 *
 * A row is a text with a letter for each replica: s itself, u up, q suspect, d down, c connecting.
 */
#include "unit.h"

#include <string.h>

#include "base/limits.h"
#include "base/rand.h"
#include "tools/text/connectivity.h"

/* What one replica answers. */
struct answer {
    zmqnet_status status;
    struct zmqnet_peer_status peers[ZN_REPLICAS_MAX];
    struct zmqnet_heard heard[ZN_REPLICAS_MAX];
    struct zmqnet_connection connections[ZN_REPLICAS_MAX][ZN_REPLICAS_MAX];
};

struct mesh {
    zmqnet_peers *peers;
    struct zn_connectivity m;
    struct answer answers[ZN_REPLICAS_MAX];
    struct zn_text out;
};

static struct mesh mesh; /* of the test that runs */

/* Replaces the last mesh. */
static void open_mesh(size_t n)
{
    static const char *const few[] = {"alpha", "bravo", "charlie", "delta", "echo"};
    struct zn_text text = {0};
    zn_text_add(&text, "{\"replicas\":[");
    for (size_t i = 0; i < n; i++) {
        zn_text_printf(&text, "%s{\"pid\":%zu,", i > 0 ? "," : "", i + 1);
        if (n <= 5)
            zn_text_printf(&text, "\"name\":\"%s\",", few[i]);
        else
            zn_text_printf(&text, "\"name\":\"r%zu\",", i);
        zn_text_printf(&text, "\"address\":\"localhost:%zu\"}", 3264 + i);
    }
    zn_text_add(&text, "]}");
    zn_text_free(&mesh.out);
    zmqnet_peers_free(&mesh.peers);
    assert_int_equal(zmqnet_peers_parse(text.bytes, text.n, &mesh.peers, NULL, 0, NULL), 0);
    zn_text_free(&text);
    zn_connectivity_init(&mesh.m, mesh.peers);
    memset(mesh.answers, 0, n * sizeof *mesh.answers);
}

static enum zmqnet_state state_of(char c)
{
    switch (c) {
    case 's': return ZMQNET_STATE_SELF;
    case 'u': return ZMQNET_STATE_UP;
    case 'd': return ZMQNET_STATE_DOWN;
    case 'c': return ZMQNET_STATE_CONNECTING;
    case 'q': return ZMQNET_STATE_SUSPECT;
    default: return 0;
    }
}

static enum zmqnet_cause cause_of(char c)
{
    return c == 'd' ? ZMQNET_CAUSE_REFUSED : ZMQNET_CAUSE_NONE;
}

static struct answer *answer_of(int at, const char *row)
{
    struct answer *a = &mesh.answers[at];
    for (size_t i = 0; i < strlen(row); i++)
        a->peers[i] = (struct zmqnet_peer_status){
            .name = mesh.m.names[i],
            .endpoint = zmqnet_peers_get(mesh.peers, i)->endpoint,
            .state = state_of(row[i]),
            .cause = cause_of(row[i]),
        };
    a->status.peers = a->peers;
    a->status.peers_n = (size_t)mesh.m.n;
    a->status.heard = a->heard;
    return a;
}

/* In the answer of replica `at`: what another one told it. */
static void gossip(int at, int who, const char *row, uint64_t age_us)
{
    struct answer *a = &mesh.answers[at];
    for (int i = 0; i < mesh.m.n; i++)
        a->connections[who][i] =
            (struct zmqnet_connection){(uint8_t)state_of(row[i]), (uint8_t)cause_of(row[i])};
    a->heard[a->status.heard_n++] =
        (struct zmqnet_heard){mesh.m.names[who], age_us, a->connections[who]};
}

static void answered(int at, const char *row)
{
    zn_connectivity_add(&mesh.m, at, &answer_of(at, row)->status);
}

/* Everybody answers so. */
static void judge(const char *const rows[])
{
    open_mesh(strlen(rows[0]));
    for (int i = 0; i < mesh.m.n; i++)
        answered(i, rows[i]);
    zn_connectivity_analyze(&mesh.m);
}

static void prints(const char *want)
{
    zn_text_free(&mesh.out);
    zn_connectivity_text(&mesh.m, &mesh.out);
    assert_false(mesh.out.failed);
    assert_string_equal(mesh.out.bytes, want);
}

static void prints_json(const char *want)
{
    zn_text_free(&mesh.out);
    zn_json_add(&mesh.out, "{");
    zn_connectivity_json(&mesh.m, &mesh.out);
    zn_json_add(&mesh.out, "}");
    assert_string_equal(mesh.out.bytes, want);
}

static void fixes_first(int from, int to)
{
    assert_int_equal(mesh.m.fix_from, from);
    assert_int_equal(mesh.m.fix_to, to);
}

/* ---- shapes ---- */

TEST(a_fully_connected_mesh_is_shown_as_such)
{
    judge((const char *[]){"suu", "usu", "uus"});
    assert_true(zn_connectivity_is_full(&mesh.m));
    prints("  from     alpha  bravo  charlie\n"
           "  alpha    -      up     up\n"
           "  bravo    up     -      up\n"
           "  charlie  up     up     -\n"
           "all replicas reach each other\n");
}

TEST(a_pair_without_a_connection)
{
    judge((const char *[]){"sdu", "csu", "uus"});
    assert_false(zn_connectivity_is_full(&mesh.m));
    prints("  from     alpha       bravo  charlie\n"
           "  alpha    -           down   up\n"
           "  bravo    connecting  -      up\n"
           "  charlie  up          up     -\n"
           "alpha cannot reach bravo (connection refused, localhost:3265)\n"
           "bravo cannot reach alpha\n"
           "largest fully connected group: 2/3, alpha, charlie\n"
           "replicas that reach a majority (2/3): all\n"
           "fix first: alpha -> bravo (connection refused, localhost:3265)\n");
}

TEST(an_even_partition_has_no_majority)
{
    judge((const char *[]){"sudd", "usdd", "ddsu", "ddus"});
    prints("  from     alpha  bravo  charlie  delta\n"
           "  alpha    -      up     down     down\n"
           "  bravo    up     -      down     down\n"
           "  charlie  down   down   -        up\n"
           "  delta    down   down   up       -\n"
           "alpha, bravo cannot reach charlie, delta (connection refused)\n"
           "charlie, delta cannot reach alpha, bravo (connection refused)\n"
           "largest fully connected group: 2/4, alpha, bravo\n"
           "replicas that reach a majority (3/4): none\n"
           "fix first: alpha -> charlie (connection refused, localhost:3266)\n");
}

/* Broadcasts through the hub reach everybody, though no three replicas reach each other. */
TEST(a_star_has_a_majority_in_its_hub)
{
    judge((const char *[]){"suuuu", "usddd", "udsdd", "uddsd", "uddds"});
    assert_int_equal(mesh.m.majority.words[0], 1);
    assert_int_equal(mesh.m.connected.words[0], 3);
    fixes_first(1, 2);
}

TEST(a_suspect_connection_is_neither_up_nor_down)
{
    judge((const char *[]){"suuq", "usuu", "uusu", "uuus"});
    assert_int_equal(mesh.m.mutual[0].words[0], 7);
    assert_false(zn_connectivity_is_down(&mesh.m, 0, 3));
    assert_int_equal(mesh.m.connected.words[0], 7);
    fixes_first(0, 0);
}

TEST(the_outsider_that_lacks_least_is_fixed_first)
{
    judge((const char *[]){"suudu", "usudu", "uusuu", "dddsu", "uudus"});
    assert_int_equal(mesh.m.connected.words[0], 7); /* alpha, bravo, charlie */
    fixes_first(4, 2);                              /* echo reaches two of them, delta none */
}

/* ---- missing answers ---- */

/* A proxy accepts the connection, and then closes or holds it. */
TEST(a_replica_that_is_down_behind_a_proxy_is_to_be_started)
{
    static const enum zmqnet_cause causes[] = {
        ZMQNET_CAUSE_HANDSHAKE, ZMQNET_CAUSE_NO_HELLO, ZMQNET_CAUSE_RESET,      ZMQNET_CAUSE_SILENT,
        ZMQNET_CAUSE_TIMEOUT,   ZMQNET_CAUSE_LEFT,     ZMQNET_CAUSE_UNREACHABLE};
    for (size_t i = 0; i < sizeof causes / sizeof *causes; i++) {
        open_mesh(2);
        answered(0, "sd");
        mesh.m.cells[0][1].cause = causes[i];
        zn_connectivity_analyze(&mesh.m);
        zn_connectivity_text(&mesh.m, &mesh.out);
        const char *advice = causes[i] == ZMQNET_CAUSE_LEFT ? "start bravo" : "start it";
        assert_non_null(strstr(zn_text_string(&mesh.out), advice));
    }
}

TEST(a_replica_that_nobody_reaches)
{
    open_mesh(3);
    answered(0, "sud");
    answered(1, "usd");
    zn_connectivity_analyze(&mesh.m);
    prints("  from     alpha  bravo  charlie\n"
           "  alpha    -      up     down\n"
           "  bravo    up     -      down\n"
           "  charlie  ?      ?      -\n"
           "no replica reaches charlie (connection refused, localhost:3266)\n"
           "largest fully connected group: 2/3, alpha, bravo\n"
           "replicas that reach a majority (2/3): alpha, bravo\n"
           "fix first: charlie: start charlie with its usual program and options\n");
    prints_json(
        "{\"matrix\":["
        "{\"from\":\"alpha\",\"source\":\"itself\",\"to\":"
        "{\"alpha\":\"self\",\"bravo\":\"up\",\"charlie\":\"down\"}},"
        "{\"from\":\"bravo\",\"source\":\"itself\",\"to\":"
        "{\"alpha\":\"up\",\"bravo\":\"self\",\"charlie\":\"down\"}},"
        "{\"from\":\"charlie\",\"source\":\"none\",\"to\":{}}],"
        "\"broken_links\":[{\"from\":\"alpha\",\"to\":\"charlie\",\"cause\":\"connection "
        "refused\"},"
        "{\"from\":\"bravo\",\"to\":\"charlie\",\"cause\":\"connection refused\"}],"
        "\"connected\":[\"alpha\",\"bravo\"],\"exact\":true,"
        "\"majority\":[\"alpha\",\"bravo\"],"
        "\"fix_first\":{\"from\":\"alpha\",\"to\":\"charlie\",\"cause\":\"connection refused\"}}");
}

TEST(no_group_is_connected_if_nobody_answers)
{
    open_mesh(3);
    zn_connectivity_analyze(&mesh.m);
    prints("largest fully connected group: 0/3, none\n"
           "replicas that reach a majority (2/3): none\n");
}

TEST(one_answer_shows_the_partition_of_others)
{
    open_mesh(3);
    struct answer *a = answer_of(2, "uus");
    gossip(2, 0, "sdu", 400000);
    gossip(2, 1, "dsu", 500000);
    zn_connectivity_add(&mesh.m, 2, &a->status);
    zn_connectivity_analyze(&mesh.m);
    prints("  from     alpha  bravo  charlie\n"
           "  alpha    -      down   up  reported 400.0 ms ago\n"
           "  bravo    down   -      up  reported 500.0 ms ago\n"
           "  charlie  up     up     -\n"
           "alpha cannot reach bravo (connection refused)\n"
           "bravo cannot reach alpha (connection refused)\n"
           "largest fully connected group: 2/3, alpha, charlie\n"
           "replicas that reach a majority (2/3): all\n"
           "fix first: alpha -> bravo (connection refused)\n");
}

/* All reach all, but only one replica says so itself. */
TEST(the_mesh_is_whole_only_if_all_answer)
{
    open_mesh(3);
    struct answer *a = answer_of(0, "suu");
    gossip(0, 1, "usu", 0);
    gossip(0, 2, "uus", 0);
    zn_connectivity_add(&mesh.m, 0, &a->status);
    zn_connectivity_analyze(&mesh.m);
    assert_int_equal(mesh.m.connected.words[0], 7);
    assert_false(zn_connectivity_is_full(&mesh.m));
}

/* In both orders of the answers. */
TEST(the_own_answer_and_then_the_youngest_counts)
{
    for (int first = 0; first < 2; first++) {
        open_mesh(4);
        struct answer *a[] = {answer_of(0, "suuu"), answer_of(1, "usuu")};
        gossip(0, 1, "dddd", 0);
        gossip(0, 2, "uusu", 100);
        gossip(0, 3, "ddds", 300);
        gossip(1, 2, "ddsd", 200);
        gossip(1, 3, "uuus", 200);
        zn_connectivity_add(&mesh.m, first, &a[first]->status);
        zn_connectivity_add(&mesh.m, 1 - first, &a[1 - first]->status);
        zn_connectivity_analyze(&mesh.m);
        assert_int_equal(mesh.m.connected.words[0], 15);
        assert_int_equal(mesh.m.age_us[2], 100);
        assert_int_equal(mesh.m.age_us[3], 200);
    }
}

TEST(a_replica_that_is_not_reached_has_no_say)
{
    static const char *const rows[] = {"suc", "sud", "suq"};
    for (size_t i = 0; i < 3; i++) {
        open_mesh(3);
        struct answer *alpha = answer_of(0, rows[i]);
        gossip(0, 2, "uus", 10);
        zn_connectivity_add(&mesh.m, 0, &alpha->status);
        zn_connectivity_analyze(&mesh.m);
        assert_int_equal(mesh.m.known.words[0], 1);
        assert_int_equal(mesh.m.lost.words[0], i < 2 ? 4 : 0);
    }
}

/* A report of a stopped replica is older than its stop. */
TEST(a_silent_replica_has_no_say)
{
    open_mesh(3);
    zn_set_add(&mesh.m.silent, 2);
    struct answer *alpha = answer_of(0, "suu");
    gossip(0, 1, "usu", 10);
    gossip(0, 2, "uus", 10);
    zn_connectivity_add(&mesh.m, 0, &alpha->status);
    zn_connectivity_analyze(&mesh.m);
    prints("  from     alpha  bravo  charlie\n"
           "  alpha    -      up     up\n"
           "  bravo    up     -      up  reported 0.0 ms ago\n"
           "  charlie  ?      ?      -\n"
           "largest fully connected group: 2/3, alpha, bravo\n"
           "replicas that reach a majority (2/3): alpha, bravo\n");
}

/* ---- different peers files ---- */

/* Replicas in another order, unknown ones, missing ones; states and causes of a later version. */
TEST(rows_are_read_by_name)
{
    open_mesh(3);
    struct zmqnet_peer_status peers[] = {
        {.name = "zulu", .endpoint = "", .state = ZMQNET_STATE_DOWN},
        {.name = "charlie", .endpoint = "", .state = ZMQNET_STATE_UP},
        {.name = "alpha", .endpoint = "", .state = ZMQNET_STATE_SELF},
    };
    struct zmqnet_connection connections[] = {
        {ZMQNET_STATE_UP, 0}, {ZMQNET_STATE_SELF, 0}, {77, 99}};
    struct zmqnet_heard rows[] = {{"charlie", 5, connections}, {"zulu", 5, connections}};
    zmqnet_status s = {.peers = peers, .peers_n = 3, .heard = rows, .heard_n = 2};
    zn_connectivity_add(&mesh.m, 0, &s);
    zn_connectivity_analyze(&mesh.m);
    assert_int_equal(mesh.m.known.words[0], 5);
    assert_int_equal(mesh.m.cells[2][0].state, 77);
    assert_int_equal(mesh.m.cells[2][0].cause, 99);
    assert_false(zn_connectivity_is_down(&mesh.m, 2, 0));
    assert_true(zn_connectivity_is_down(&mesh.m, 0, 1)); /* bravo is in no answer */
    prints("  from     alpha  bravo   charlie\n"
           "  alpha    -      absent  up\n"
           "  bravo    ?      -       ?\n"
           "  charlie  ?      absent  -  reported 0.0 ms ago\n"
           "no replica reaches bravo (one side is not in the other's peers file)\n"
           "largest fully connected group: 1/3, alpha\n"
           "replicas that reach a majority (2/3): alpha\n"
           "fix first: bravo: give all replicas the same peers file, then run: zmqnet reload\n");
}

TEST(addresses_are_those_of_the_answers)
{
    open_mesh(3);
    struct answer *alpha = answer_of(0, "sud");
    alpha->peers[2].endpoint = "tcp://localhost:4000";
    zn_connectivity_add(&mesh.m, 0, &alpha->status);
    answered(2, "uus");
    zn_connectivity_analyze(&mesh.m);
    zn_connectivity_text(&mesh.m, &mesh.out);
    assert_non_null(strstr(mesh.out.bytes, "charlie (connection refused, localhost:4000)\n"));
    answered(1, "usd");
    zn_connectivity_analyze(&mesh.m);
    zn_text_free(&mesh.out);
    zn_connectivity_text(&mesh.m, &mesh.out);
    assert_non_null(
        strstr(mesh.out.bytes, "alpha, bravo cannot reach charlie (connection refused)\n"));
}

/* ---- the search ---- */

/* Each pair is connected with this chance. */
static void judge_random(size_t n, unsigned percent, struct zn_rand *rand)
{
    static char rows[ZN_REPLICAS_MAX][ZN_REPLICAS_MAX + 1];
    const char *at[ZN_REPLICAS_MAX];
    memset(rows, 0, sizeof rows);
    for (size_t i = 0; i < n; i++) {
        at[i] = rows[i];
        rows[i][i] = 's';
        for (size_t j = 0; j < i; j++) {
            bool up = zn_rand_u64(rand) % 100 < percent;
            rows[i][j] = rows[j][i] = up ? 'u' : 'd';
            if (!up && zn_rand_u64(rand) % 2 == 0)
                rows[j][i] = 'u'; /* in one direction only */
        }
    }
    judge(at);
}

static bool is_connected(const struct zn_set *set)
{
    ZN_SET_EACH (i, set) {
        const struct zn_set lacks = zn_set_minus(*set, mesh.m.mutual[i]);
        if (!zn_set_is_empty(&lacks))
            return false;
    }
    return true;
}

TEST(the_set_is_the_largest)
{
    struct zn_rand rand;
    zn_rand_seed(&rand, 5);
    for (unsigned round = 0; round < 400; round++) {
        size_t n = 1 + round % 12;
        int most = 0;
        judge_random(n, round % 11 * 10, &rand);
        for (struct zn_set set = {{1}}; set.words[0] < 1ull << n; set.words[0]++)
            if (zn_set_count(&set) > most && is_connected(&set))
                most = zn_set_count(&set);
        assert_true(is_connected(&mesh.m.connected));
        assert_int_equal(zn_set_count(&mesh.m.connected), most);
        assert_true(mesh.m.exact);
    }
}

/* Some searches among many replicas are cut short, and the text says so. */
TEST(the_search_terminates)
{
    struct zn_rand rand;
    zn_rand_seed(&rand, 6);
    judge_random(ZN_REPLICAS_MAX, 95, &rand);
    assert_true(is_connected(&mesh.m.connected));
    assert_false(mesh.m.exact);
    zn_connectivity_text(&mesh.m, &mesh.out);
    assert_non_null(strstr(mesh.out.bytes, "\nlargest fully connected group: at least "));
}

/* ---- many ---- */

/* All reach each other, except for one replica. */
static void judge_many(size_t n, size_t lonely)
{
    static char rows[ZN_REPLICAS_MAX][ZN_REPLICAS_MAX + 1];
    const char *at[ZN_REPLICAS_MAX];
    for (size_t i = 0; i < n; i++) {
        for (size_t j = 0; j < n; j++)
            rows[i][j] = i == j ? 's' : j == lonely || i == lonely ? 'd' : 'u';
        rows[i][n] = '\0';
        at[i] = rows[i];
    }
    judge(at);
}

TEST(many_replicas_take_a_letter_each)
{
    judge_many(64, 7);
    zn_connectivity_text(&mesh.m, &mesh.out);
    assert_non_null(strstr(mesh.out.bytes, "  r0   -uuuuuuduuuu"));
    assert_non_null(strstr(mesh.out.bytes, "\n  r7   ddddddd-dddd"));
    assert_non_null(strstr(mesh.out.bytes, "\nlargest fully connected group: 63/64, all but r7\n"
                                           "replicas that reach a majority (33/64): all but r7\n"));
    judge_many(64, 64);
    prints("all replicas reach each other\n");
}

TEST(very_many_replicas_have_no_table)
{
    judge_many(ZN_REPLICAS_MAX, 7);
    prints("r0, r1, r2, r3, r4, r5, r6, r8, r9, r10, r11, r12, r13, r14, r15, r16 and 239 more "
           "cannot reach r7 "
           "(connection refused, localhost:3271)\n"
           "r7 cannot reach r0, r1, r2, r3, r4, r5, r6, r8, r9, r10, r11, r12, r13, r14, r15, r16 "
           "and 239 more "
           "(connection refused)\n"
           "largest fully connected group: 255/256, all but r7\n"
           "replicas that reach a majority (129/256): all but r7\n"
           "fix first: r0 -> r7 (connection refused, localhost:3271)\n");
}
