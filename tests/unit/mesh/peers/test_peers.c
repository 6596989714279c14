/* SPDX-License-Identifier: MIT */
/*
 * Holds the reading of peers files. One table says, for each text, everything that is reported
 * about it, in order: "LINE:COLUMN: " stands before what has a location, "warning: " before what is
 * no error. Each truncation of a good file must end in a sentence, too. Files that cannot be read
 * are tried on a real file system.
 */
#include "unit.h"

#include <linux/capability.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/parse.h"
#include "mesh/peers/limits.h"
#include "mesh/peers/peers.h"

#define DIAGS_MAX 16
#define R(text) "{\"replicas\": [" text "]}"
/* A good replica, and one with a pid and a name of its own that is not complete. */
#define ALPHA "{\"pid\": 1, \"name\": \"alpha\", \"address\": \"localhost:3264\"}"
#define BRAVO(more) "{\"pid\": 2, \"name\": \"bravo\", " more "}"
#define TEN "0123456789"
#define SIXTY TEN TEN TEN TEN TEN TEN

static const char seed_file[] =
    "{\n"
    "  \"info\": {\n"
    "    \"num_replicas\": 3,\n"
    "    \"updated\": \"2017-07-13T13:36:53.158Z\"\n"
    "  },\n"
    "  \"replicas\": [\n"
    "    {\"pid\": 1000, \"name\": \"alpha\", \"address\": \"localhost:3264\",\n"
    "     \"host\": \"apollo\", \"ipaddr\": \"127.0.0.1\", \"port\": 3264},\n"
    "    {\"pid\": 1001, \"name\": \"bravo\", \"address\": \"localhost:3265\",\n"
    "     \"host\": \"apollo\", \"ipaddr\": \"127.0.0.1\", \"port\": 3265},\n"
    "    {\"pid\": 1002, \"name\": \"charlie\", \"address\": \"localhost:3266\",\n"
    "     \"host\": \"apollo\", \"ipaddr\": \"127.0.0.1\", \"port\": 3266}\n"
    "  ]\n"
    "}\n";

/* Keys of two owners, which libzmq uses in its documentation and tests. */
#define KEY_1 "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID"
#define KEY_2 "rq:rM>}U?@Lns47E1%kR.o@n%FcmmsL/@{H8]yf7"
#define KEYED(name, port, key)                                                                     \
    "{\"name\": \"" name "\", \"address\": \"localhost:" port "\", \"key\": " key "}"
#define CLIENT(name, key, may)                                                                     \
    "{\"name\": \"" name "\", \"key\": \"" key "\", \"may\": \"" may "\"}"
#define SECURE(rest, clients)                                                                      \
    "{" rest "\"replicas\": [" KEYED("a", "1", "\"" KEY_1 "\"") "], \"clients\": [" clients "]}"

#define LOGS(logs)                                                                                 \
    "{\"replicas\": [" ALPHA "," BRAVO("\"address\": \"h:2\"") "], \"logs\": [" logs "]}"
#define LOG(name, members) "{\"name\": \"" name "\", \"members\": [" members "]}"

struct row {
    const char *json;
    const char *expected[6];
};

static const struct row rows[] = {
    {LOGS("{\"name\": \"a\", \"shards\": 1024}"), {0}},
    {LOGS("{\"name\": \"a\", \"shards\": 1025, \"replicas\": 0}"),
     {"logs[0].shards: 1025 is not a valid number of shards. Use an integer from 1 to 1024, "
      "without quotes",
      "logs[0].replicas: 0 is not a valid number of replicas. Use an integer from 1 to 7, without "
      "quotes"}},
    {LOGS("{\"name\": \"a\", \"shards\": 1000}, {\"name\": \"b\", \"shards\": 25}"),
     {"logs[1].shards: 25 brings the total for all logs to 1025 shards, but the limit is 1024. Use "
      "fewer shards"}},
    {LOGS("{\"name\": \"a\", \"shards\": 2, \"replicas\": 3}"),
     {"warning: logs[0].replicas: each shard should have 3 members, but will have only 2 until "
      "more machines can hold shards"}},
    {LOGS("{\"name\": \"a\", \"replicas\": 3}"),
     {"logs[0].replicas: 3 applies only to a sharded log. Add \"shards\", or remove \"replicas\""}},
    {LOGS(LOG("a.1-of-2", "\"alpha\"")),
     {"logs[0].name: \"a.1-of-2\" is the name of a shard. Use the name of the whole log, and set "
      "\"shards\""}},
    {LOGS(LOG("paris", "\"alpha\", \"delta\"")),
     {"logs[0].members: [\"alpha\", \"delta\"] contains delta, which is not listed under "
      "\"replicas\". Correct or remove that name"}},
    {LOGS(LOG("paris", "\"alpha\", \"alpha\", 7")),
     {"logs[0].members: [\"alpha\", \"alpha\", 7] contains alpha twice. List each member once",
      "logs[0].members: [\"alpha\", \"alpha\", 7] contains a value that is not a name. List only "
      "names of replicas"}},
    {LOGS(LOG("paris", "")),
     {"logs[0].members: [] is not a list of 1 to 56 names. Use the form [\"alpha\", \"bravo\", "
      "...]"}},
    {LOGS(LOG("paris", "\"alpha\"") "," LOG("paris", "\"bravo\"")),
     {"logs[1].name: \"paris\" is also the name of logs[0]. List each log once"}},
    {seed_file, {0}},
    {R(ALPHA), {0}},
    {"{\"x\": {}, \"replicas\": [{\"rack\": [1], \"pid\": 0, \"name\": \"A.b_c-9\", \"address\": "
     "\"h:1\"}], \"info\": {\"z\": null}}",
     {"warning: x: unknown key, ignored. The known keys are replicas, clients, logs, mesh, "
      "security, info",
      "warning: replicas[0].rack: unknown key, ignored. The known keys are name, address, ipaddr, "
      "port, key, log, lead, pid, host, zone",
      "warning: info.z: unknown key, ignored. The known keys are num_replicas, updated"}},
    {R(ALPHA ", " BRAVO("\"ipaddr\": \"::1\", \"port\": 3264")), {0}},

    {"\xef\xbb\xbf" R(ALPHA), {0}},

    /* who may speak */
    {SECURE("\"mesh\": \"shop\", \"security\": \"required\", ", CLIENT("ops", KEY_2, "operate")),
     {0}},
    {R(KEYED("a", "1", "[\"" KEY_1 "\", \"" KEY_2 "\"]")), {0}},
    {"{\"security\": \"moving\", \"replicas\": [" ALPHA "]}", {0}},
    {"{\"security\": \"none\", \"replicas\": [" ALPHA "]}", {0}},
    {"{\"security\": \"required\", \"replicas\": [" ALPHA "]}",
     {"security: no key for 1 of 1 replicas. Run `zmqnet keys init`, or set \"security\": "
      "\"moving\" until every replica has a key"}},
    {R(KEYED("a", "1", "\"" KEY_1 "\"") ", " ALPHA),
     {"security: no key for 1 of 2 replicas. Run `zmqnet keys init`, or set \"security\": "
      "\"moving\" until every replica has a key"}},
    {"{\"security\": \"on\", \"mesh\": \"two words\", \"replicas\": [" ALPHA "]}",
     {"mesh: \"two words\" is not a name. Use 1 to 64 characters from A-Z a-z 0-9 . _ -",
      "security: \"on\" is not a valid value. Use \"required\", \"moving\" or \"none\""}},
    {R(KEYED("a", "1", "\"abc\"")),
     {"replicas[0].key: \"abc\" is not a public key, or a list of two keys during a rotation. To "
      "create a key, run `zmqnet keys new NAME`"}},
    {R(KEYED("a", "1", "[]")),
     {"replicas[0].key: [] is not a public key, or a list of two keys during a rotation. To create "
      "a key, run `zmqnet keys new NAME`"}},
    {R(KEYED("a", "1", "\"" KEY_1 "\"") ", " KEYED("b", "2", "\"" KEY_1 "\"")),
     {"replicas[1].key: \"Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hI... is also the key of "
      "replicas[0]. Each key must be unique"}},
    {SECURE("", CLIENT("a", KEY_1, "all")),
     {"clients[0].name: \"a\" is also the name of replicas[0]. Each name must be unique",
      "clients[0].key: \"Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hI... is also the key of "
      "replicas[0]. Each key must be unique",
      "clients[0].may: \"all\" is not an access right. Use \"status\", \"read\", \"send\" or "
      "\"operate\""}},
    {SECURE("", "{}, 1"),
     {"clients[0].name: missing. Use 1 to 64 characters from A-Z a-z 0-9 . _ -",
      "clients[0].key: missing. To create a key, run `zmqnet keys new NAME`",
      "clients[0].may: missing. Use \"status\", \"read\", \"send\" or \"operate\"",
      "clients[1].name: missing. Use 1 to 64 characters from A-Z a-z 0-9 . _ -",
      "clients[1].key: missing. To create a key, run `zmqnet keys new NAME`",
      "clients[1].may: missing. Use \"status\", \"read\", \"send\" or \"operate\""}},

    /* the replicated log */
    {R("{\"name\": \"a\", \"address\": \"h:1\", \"log\": \"member\", \"lead\": \"last\"}"), {0}},
    {R("{\"name\": \"a\", \"address\": \"h:1\", \"log\": \"voter\", \"lead\": 1}"),
     {"replicas[0].log: \"voter\" is not a valid value. Use \"member\", \"observer\", \"witness\" "
      "or \"none\"",
      "replicas[0].lead: 1 is not a valid value. Use \"first\" or \"last\""}},
    {R("{\"name\": \"a\", \"address\": \"h:1\", \"log\": \"observer\", \"lead\": \"first\"}"),
     {"replicas[0].lead: \"first\" applies only to members of the replicated log. Set \"log\": "
      "\"member\", or remove \"lead\""}},
    {R("{\"name\": \"a\", \"address\": \"h:1\"}, {\"name\": \"b\", \"address\": \"h:2\", \"log\": "
       "\"witness\"}"),
     {"replicas: only one replica can be a \"witness\", and a witness requires at least two "
      "members"}},
    {R("{\"name\": \"a\", \"address\": \"h:1\"}, {\"name\": \"b\", \"address\": \"h:2\", \"log\": "
       "\"witness\"}, "
       "{\"name\": \"c\", \"address\": \"h:3\"}"),
     {0}},
    {R("{\"name\": \"a\", \"address\": \"h:1\", \"log\": \"observer\"}"),
     {"replicas: the replicated log has 0 members and 1 observers, but it requires at least one "
      "member and allows at most 56 replicas in total. Set \"log\" to \"member\" to add a member, "
      "or to \"none\" to leave a replica out"}},

    /* the shape */
    {"", {"1:1: the file is empty. It must contain {\"replicas\": [...]}"}},
    {" \n ", {"2:1: the file is empty. It must contain {\"replicas\": [...]}"}},
    {"3", {"replicas: missing. Use the form [{\"name\": ...}, ...]"}},
    {"{}", {"replicas: missing. Use the form [{\"name\": ...}, ...]"}},
    {"{\"replicas\": {}}",
     {"replicas: {} is not a list of replicas. Use the form [{\"name\": ...}, ...]"}},
    {"{\"replicas\": []}",
     {"replicas: [] is not a list of replicas. Use the form [{\"name\": ...}, ...]"}},
    {R("7"),
     {"replicas[0].name: missing. Use 1 to 64 characters from A-Z a-z 0-9 . _ -",
      "replicas[0].address: missing. Use \"host:port\", or \"[::1]:3264\" for IPv6"}},
    {"{\"info\": {\"num_replicas\": 2}, \"replicas\": [" ALPHA "]}",
     {"warning: info.num_replicas: 2 differs from the length of \"replicas\", which is 1. The "
      "number is ignored"}},

    /* name */
    {R("{\"pid\": 1, \"address\": \"h:1\"}"),
     {"replicas[0].name: missing. Use 1 to 64 characters from A-Z a-z 0-9 . _ -"}},
    {R("{\"pid\": 1, \"name\": 5, \"address\": \"h:1\"}"),
     {"replicas[0].name: 5 is not a name. Use 1 to 64 characters from A-Z a-z 0-9 . _ -"}},
    {R("{\"pid\": 1, \"name\": \"\", \"address\": \"h:1\"}"),
     {"replicas[0].name: \"\" is not a name. Use 1 to 64 characters from A-Z a-z 0-9 . _ -"}},
    {R("{\"pid\": 1, \"name\": \"" SIXTY "1234\", \"address\": \"h:1\"}"), {0}},
    {R("{\"pid\": 1, \"name\": \"" SIXTY "12345\", \"address\": \"h:1\"}"),
     {"replicas[0].name: \"012345678901234567890123456789012345678... is not a name. Use 1 to 64 "
      "characters from A-Z a-z 0-9 . _ -"}},
    {R("{\"pid\": 1, \"name\": \"al pha\", \"address\": \"h:1\"}"),
     {"replicas[0].name: \"al pha\" is not a name. Use 1 to 64 characters from A-Z a-z 0-9 . _ -"}},
    {R("{\"pid\": 1, \"name\": \"a\\nb\", \"address\": \"h:1\"}"),
     {"replicas[0].name: \"a\\nb\" is not a name. Use 1 to 64 characters from A-Z a-z 0-9 . _ -"}},
    {R("{\"pid\": 1, \"name\": \"" TEN TEN TEN "012345678\xc3\xa9z\", \"address\": \"h:1\"}"),
     {"replicas[0].name: \"012345678901234567890123456789012345678... is not a name. Use 1 to 64 "
      "characters from A-Z a-z 0-9 . _ -"}},
    {R(ALPHA ", {\"pid\": 2, \"name\": \"alpha\", \"address\": \"h:1\"}"),
     {"replicas[1].name: \"alpha\" is also the name of replicas[0]. Each name must be unique"}},

    /* pid */
    {R("{\"name\": \"a\", \"address\": \"h:1\"}"), {0}},
    {R("{\"pid\": \"1\", \"name\": \"a\", \"address\": \"h:1\"}"),
     {"replicas[0].pid: \"1\" is not a valid peer id. Use a non-negative integer, without quotes"}},
    {R("{\"pid\": -1, \"name\": \"a\", \"address\": \"h:1\"}"),
     {"replicas[0].pid: -1 is not a valid peer id. Use a non-negative integer, without quotes"}},
    {R("{\"pid\": 1.5, \"name\": \"a\", \"address\": \"h:1\"}"),
     {"replicas[0].pid: 1.5 is not a valid peer id. Use a non-negative integer, without quotes. A "
      "decimal point is not allowed"}},
    {R(ALPHA ", {\"pid\": 1, \"name\": \"b\", \"address\": \"h:1\"}"),
     {"replicas[1].pid: 1 is also the pid of replicas[0]. Each pid must be unique"}},

    /* address, ipaddr, port, host */
    {R(ALPHA ", " BRAVO("\"host\": \"apollo\"")),
     {"replicas[1].address: missing. Use \"host:port\", or \"[::1]:3264\" for IPv6"}},
    {"{\"replica\": [" ALPHA "]}",
     {"replicas: missing, and the key \"replica\" is unknown. Did you mean \"replicas\"?"}},
    {R(BRAVO("\"addresses\": 1, \"cddress\": \"h:1\"")),
     {"replicas[0].address: missing, and the key \"cddress\" is unknown. Did you mean \"address\"?",
      "warning: replicas[0].addresses: unknown key, ignored. Did you mean \"address\"?"}},
    {R(BRAVO("\"ipadr\": \"10.0.0.1\", \"port\": 1")),
     {"replicas[0].address: missing, and the key \"ipadr\" is unknown. Did you mean \"ipaddr\"?"}},
    {R(BRAVO("\"ipaddr\": \"10.0.0.1\", \"prot\": 1")),
     {"replicas[0].port: missing, and the key \"prot\" is unknown. Did you mean \"port\"?"}},
    {R("{\"Name\": \"a\", \"address\": \"h:1\"}"),
     {"replicas[0].name: missing, and the key \"Name\" is unknown. Did you mean \"name\"?"}},
    {R(BRAVO("\"ipaddr\": \"10.0.0.1\"")), {"replicas[0].port: missing. Add a port (1..65535)"}},
    {R(BRAVO("\"port\": 70000")),
     {"replicas[0].port: 70000 is not a port (1..65535)",
      "replicas[0].address: missing. Use \"host:port\", or \"[::1]:3264\" for IPv6"}},
    {R(ALPHA ", " BRAVO("\"address\": \"h:1\", \"port\": 70000")),
     {"replicas[1].port: 70000 is not a port (1..65535)"}},
    {R(BRAVO("\"address\": \"h:1\", \"port\": 0")),
     {"replicas[0].port: 0 is not a port (1..65535)"}},
    {R(BRAVO("\"address\": \"h:1\", \"port\": \"1\"")),
     {"replicas[0].port: \"1\" is not a port (1..65535). Write the number without quotes"}},
    {R(BRAVO("\"address\": \"h:1\", \"port\": 2")),
     {"warning: replicas[0].port: 2 differs from the port in \"address\", so port 1 is used"}},
    {R(BRAVO("\"address\": 1, \"ipaddr\": true, \"host\": {}")),
     {"replicas[0].address: 1 is not an address. Use \"host:port\", or \"[::1]:3264\" for IPv6"}},
    {R(BRAVO("\"address\": \"h\"")),
     {"replicas[0].address: \"h\" has no port. Use \"host:port\", or \"[::1]:3264\" for "
      "IPv6"}},
    {R(BRAVO("\"address\": \"\"")),
     {"replicas[0].address: \"\" is not an address. Use \"host:port\", or \"[::1]:3264\" for "
      "IPv6"}},
    {R(BRAVO("\"address\": \"h:\"")),
     {"replicas[0].address: \"h:\" does not contain a valid port. Put a number from 1 to 65535 "
      "after the colon"}},
    {R(BRAVO("\"address\": \":1\"")),
     {"replicas[0].address: \":1\" cannot be reached from other machines. Use the machine's own "
      "address here. To listen on all interfaces, start the replica with the option `listen` set "
      "to 0.0.0.0"}},
    {R(BRAVO("\"address\": \"h:65536\"")),
     {"replicas[0].address: \"h:65536\" does not contain a valid port. Put a number from 1 to "
      "65535 after the colon"}},
    {R(BRAVO("\"address\": \"h:+1\"")),
     {"replicas[0].address: \"h:+1\" does not contain a valid port. Put a number from 1 to 65535 "
      "after the colon"}},
    {R(BRAVO("\"address\": \"0.0.0.0:1\"")),
     {"replicas[0].address: \"0.0.0.0:1\" cannot be reached from other machines. Use the machine's "
      "own address here. To listen on all interfaces, start the replica with the option `listen` "
      "set to 0.0.0.0"}},
    {R(BRAVO("\"address\": \"[::]:1\"")),
     {"replicas[0].address: \"[::]:1\" cannot be reached from other machines. Use the machine's "
      "own address here. To listen on all interfaces, start the replica with the option `listen` "
      "set to 0.0.0.0"}},
    {R(BRAVO("\"address\": \"999.9.9.9:1\"")),
     {"replicas[0].address: \"999.9.9.9:1\" does not contain a valid host. Use a host name or an "
      "IP address"}},
    {R(BRAVO("\"address\": \"h h:1\"")),
     {"replicas[0].address: \"h h:1\" does not contain a valid host. Use a host name or an IP "
      "address"}},
    {R(BRAVO("\"address\": \"tcp://h:1\"")), {0}},
    {R(BRAVO("\"address\": \"::1:1\"")),
     {"replicas[0].address: \"::1:1\" has no port. Use \"host:port\", or \"[::1]:3264\" for "
      "IPv6"}},
    {R(BRAVO("\"address\": \"[::1]\"")),
     {"replicas[0].address: \"[::1]\" has no port. Use \"host:port\", or \"[::1]:3264\" for "
      "IPv6"}},
    {R(BRAVO("\"address\": \"[::1:1\"")),
     {"replicas[0].address: \"[::1:1\" is not an address. Use \"host:port\", or \"[::1]:3264\" for "
      "IPv6"}},
    {R(BRAVO("\"address\": \"[]:1\"")),
     {"replicas[0].address: \"[]:1\" does not contain a valid host. Use a host name or an IP "
      "address"}},
    {R(BRAVO("\"address\": \"" SIXTY SIXTY SIXTY SIXTY TEN "abcd:1\"")),
     {"replicas[0].address: \"012345678901234567890123456789012345678... contains a host name "
      "longer than 253 bytes. Use a shorter name"}},
    {R(ALPHA ", " BRAVO("\"address\": \"LocalHost:3264\"")),
     {"replicas[1].address: \"LocalHost:3264\" is also the address of replicas[0]. Each address "
      "must be unique"}},
    {R(ALPHA ", " BRAVO("\"ipaddr\": \"localhost\", \"port\": 3264")),
     {"replicas[1].ipaddr: \"localhost\" is also the address of replicas[0]. Each address must be "
      "unique"}},

    {"{\"info\": {\"num_replicas\": \"1\"}, \"replicas\": [" ALPHA "]}",
     {"warning: info.num_replicas: not an integer, ignored"}},

    /* unknown keys */
    {R(BRAVO("\"address\": \"h:1\", \"LOG\": \"witness\"")),
     {"replicas[0].LOG: unknown key. Did you mean \"log\"? Correct the key, or remove it"}},
    {R(ALPHA ", " BRAVO("\"address\": \"h:1\", \"laed\": 1") ", {\"name\": \"c\", \"address\": "
                                                             "\"h:2\", \"laed\": 1}"),
     {"replicas[1].laed: unknown key here and in 1 more of the list's entries. "
      "Did you mean \"lead\"? Correct the key, or remove it"}},
    {"{\"securty\": 1, \"info\": {\"a\\nb\": 1}, \"replicas\": [" ALPHA "]}",
     {"securty: unknown key. Did you mean \"security\"? Correct the key, or remove it",
      "warning: info.a?b: unknown key, ignored. The known keys are num_replicas, updated"}},

    /* all at once */
    {"{\"info\": {\"num_replicas\": 9},\n \"replicas\": [{\"name\": \"\", \"name\": \"a b\"}]}",
     {"2:33: duplicate object key near '\"name\"'"}},

    /* the syntax */
    {"{\n  \"replicas\": [\n    {\"name\": \"alpha\" \"pid\": 1}\n  ]\n}",
     {"3:26: a comma is missing. Add one after the previous value"}},
    {"{'a': 1}", {"1:2: JSON does not allow single quotes. Use double quotes (\")"}},
    {"// peers\n{}", {"1:1: JSON does not allow comments. Remove the comment"}},
    {"[\"a\tb\"]",
     {"1:3: this string has no closing double quote (\"), or contains a tab or a single backslash. "
      "Correct the string"}},
    {"{\"replicas\": [\n",
     {"2:1: premature end of input. Add the missing closing bracket, or copy the file again"}},
    {"{\"a\":\n\"\xff\"}", {"2:1: the file is not valid UTF-8. Save it as UTF-8"}},
};

static void describe(const struct zmqnet_diag *diag, char *out, size_t room)
{
    char place[32] = "";
    if (diag->line)
        snprintf(place, sizeof place, "%d:%d: ", diag->line, diag->column);
    snprintf(out, room, "%s%s%s", diag->code ? "" : "warning: ", place, diag->text);
}

static void check_row(const struct row *row)
{
    zmqnet_peers *peers;
    struct zmqnet_diag diags[DIAGS_MAX];
    size_t n;
    size_t expected_n = 0;
    bool bad = false;
    int rc = zmqnet_peers_parse(row->json, strlen(row->json), &peers, diags, DIAGS_MAX, &n);
    assert_in_range(n, 0, DIAGS_MAX);
    while (expected_n < 6 && row->expected[expected_n])
        expected_n++;
    for (size_t i = 0; i < n; i++) {
        char got[320];
        describe(&diags[i], got, sizeof got);
        if (i >= expected_n || strcmp(got, row->expected[i]) != 0)
            fail_msg("%s\n  said:     %s\n  expected: %s", row->json, got,
                     i < expected_n ? row->expected[i] : "nothing");
        bad = bad || diags[i].code != 0;
    }
    if (n != expected_n)
        fail_msg("%s\n  did not say: %s", row->json, row->expected[n]);
    assert_int_equal(rc, bad ? ZMQNET_ECONFIG : 0);
    assert_int_equal(peers != NULL, rc == 0);
    zmqnet_peers_free(&peers);
}

TEST(texts_give_their_sentences)
{
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        check_row(&rows[i]);
}

static zmqnet_peers *good(const char *json)
{
    zmqnet_peers *peers;
    assert_int_equal(zmqnet_peers_parse(json, strlen(json), &peers, NULL, 0, NULL), 0);
    return peers;
}

TEST(seed_file_gives_its_replicas)
{
    static const char *const names[] = {"alpha", "bravo", "charlie"};
    zmqnet_peers *peers = good(seed_file);
    assert_int_equal(zmqnet_peers_count(peers), 3);
    for (size_t i = 0; i < 3; i++) {
        const struct zmqnet_replica *r = zmqnet_peers_get(peers, i);
        char endpoint[64];
        snprintf(endpoint, sizeof endpoint, "tcp://localhost:%zu", 3264 + i);
        assert_string_equal(r->name, names[i]);
        assert_string_equal(r->endpoint, endpoint);
        assert_string_equal(r->host, "localhost");
        assert_int_equal(r->port, 3264 + i);
        assert_int_equal(r->pid, 1000 + i);
        assert_int_equal(zmqnet_peers_find(peers, names[i]), i);
    }
    assert_null(zmqnet_peers_get(peers, 3));
    assert_int_equal(zmqnet_peers_find(peers, "delta"), -1);
    assert_int_equal(zmqnet_peers_find(peers, ""), -1);
    zmqnet_peers_free(&peers);
    assert_null(peers);
    zmqnet_peers_free(&peers);
}

TEST(ipv6_stands_in_brackets_in_the_endpoint_only)
{
    zmqnet_peers *peers = good(R("{\"name\": \"a\", \"address\": \"[fe80::1%eth0]:1\"}, "
                                 "{\"name\": \"b\", \"ipaddr\": \"::1\", \"port\": 2}, "
                                 "{\"name\": \"c\", \"address\": \"[c.example]:3\"}"));
    assert_string_equal(zmqnet_peers_get(peers, 0)->host, "fe80::1%eth0");
    assert_string_equal(zmqnet_peers_get(peers, 0)->endpoint, "tcp://[fe80::1%eth0]:1");
    assert_string_equal(zmqnet_peers_get(peers, 1)->endpoint, "tcp://[::1]:2");
    assert_string_equal(zmqnet_peers_get(peers, 2)->endpoint, "tcp://c.example:3");
    assert_int_equal(zmqnet_peers_get(peers, 0)->pid, -1);
    zmqnet_peers_free(&peers);
}

/* FNV-1a of "alpha\0localhost\0" "3264\n" "bravo\0localhost\0" "3265\n" ..., computed elsewhere. */
TEST(hash_is_that_of_the_specification)
{
    zmqnet_peers *peers = good(seed_file);
    assert_true(peers->hash == 0x609d819aef0a8f4au);
    zmqnet_peers_free(&peers);
    peers = good(SECURE("\"mesh\": \"m\", \"security\": \"moving\", ", CLIENT("c", KEY_2, "send")));
    assert_true(peers->hash == 0x1321dbc9a9073750u);
    zmqnet_peers_free(&peers);
}

TEST(hash_ignores_order_and_what_is_not_an_address)
{
    zmqnet_peers *a = good(R(ALPHA ", " BRAVO("\"address\": \"h:1\"")));
    zmqnet_peers *b = good(R(BRAVO("\"ipaddr\": \"h\", \"port\": 1, \"x\": 1") ", " ALPHA));
    zmqnet_peers *c = good(R(ALPHA ", " BRAVO("\"address\": \"h:2\"")));
    assert_true(a->hash == b->hash);
    assert_true(a->hash != c->hash);
    zmqnet_peers_free(&a);
    zmqnet_peers_free(&b);
    zmqnet_peers_free(&c);
}

TEST(a_named_log_may_have_its_own_members)
{
    zmqnet_peers *one = good(LOGS(LOG("a", "\"bravo\"") "," LOG("b", "\"alpha\", \"bravo\"")));
    zmqnet_peers *same = good(LOGS(LOG("b", "\"bravo\", \"alpha\"") "," LOG("a", "\"bravo\"")));
    zmqnet_peers *other = good(LOGS(LOG("a", "\"alpha\"") "," LOG("b", "\"alpha\", \"bravo\"")));
    assert_int_equal(zmqnet_peers_role(one, "a", "alpha"), ZMQNET_ROLE_NONE);
    assert_int_equal(zmqnet_peers_role(one, "a", "bravo"), ZMQNET_ROLE_MEMBER);
    assert_int_equal(zmqnet_peers_role(one, "unlisted", "alpha"), ZMQNET_ROLE_MEMBER);
    assert_int_equal(zmqnet_peers_role(one, NULL, "alpha"), ZMQNET_ROLE_MEMBER);
    assert_int_equal(zmqnet_peers_role(one, NULL, "delta"), ZMQNET_ROLE_NONE);
    /* So one replica's list changes no member: a leader follows only the file of a majority. */
    assert_int_equal(zmqnet_peers_hash(one), zmqnet_peers_hash(same));
    assert_int_not_equal(zmqnet_peers_hash(one), zmqnet_peers_hash(other));
    zmqnet_peers_free(&one);
    zmqnet_peers_free(&same);
    zmqnet_peers_free(&other);
}

TEST(references_keep_it)
{
    zmqnet_peers *peers = good(R(ALPHA));
    const zmqnet_peers *kept = zn_peers_ref(peers);
    zmqnet_peers_free(&peers);
    assert_string_equal(zmqnet_peers_get(kept, 0)->name, "alpha");
    zn_peers_drop(&kept);
    assert_null(kept);
    zn_peers_drop(&kept);
}

static char *many(size_t n)
{
    char *json;
    size_t bytes;
    FILE *f = open_memstream(&json, &bytes);
    assert_non_null(f);
    fprintf(f, "{\"replicas\": [");
    for (size_t i = 0; i < n; i++)
        fprintf(f, "%s{\"pid\": %zu, \"name\": \"r%zu\", \"address\": \"h:%zu\"}", i ? ", " : "", i,
                i, i + 1);
    fprintf(f, "]}");
    assert_int_equal(fclose(f), 0);
    return json;
}

TEST(a_file_has_a_maximum_of_replicas)
{
    zmqnet_peers *peers;
    struct zmqnet_diag diag;
    size_t n;
    char *json = many(ZN_REPLICAS_MAX);
    peers = good(json);
    assert_int_equal(zmqnet_peers_count(peers), ZN_REPLICAS_MAX);
    zmqnet_peers_free(&peers);
    free(json);
    json = many(ZN_REPLICAS_MAX + 1);
    assert_int_equal(zmqnet_peers_parse(json, strlen(json), &peers, &diag, 1, &n), ZMQNET_ECONFIG);
    assert_int_equal(n, 1);
    assert_string_equal(diag.text, "replicas: the list contains 257 entries, but the limit is 256");
    free(json);
}

TEST(excess_diagnostics_are_counted)
{
    static const char json[] = R("1, 2, 3");
    zmqnet_peers *peers;
    struct zmqnet_diag diags[2];
    size_t n = 0;
    memset(diags, 0xee, sizeof diags);
    assert_int_equal(zmqnet_peers_parse(json, strlen(json), &peers, diags, 1, &n), ZMQNET_ECONFIG);
    assert_int_equal(n, 6); /* neither a name nor an address */
    assert_int_equal(diags[0].code, ZMQNET_ECONFIG);
    assert_int_equal((unsigned char)diags[1].text[0], 0xee);
    assert_int_equal(zmqnet_peers_parse(json, strlen(json), &peers, NULL, 0, NULL), ZMQNET_ECONFIG);
}

/* Most programs have capacity for one and print that. */
TEST(an_error_replaces_a_warning)
{
    static const char json[] =
        "{\"info\": {\"num_replicas\": 2}, \"mesh\": 7, \"replicas\": [" ALPHA "]}";
    zmqnet_peers *peers;
    struct zmqnet_diag diag;
    size_t n;
    assert_int_equal(zmqnet_peers_parse(json, strlen(json), &peers, &diag, 1, &n), ZMQNET_ECONFIG);
    assert_int_equal(n, 2);
    assert_int_equal(diag.code, ZMQNET_ECONFIG);
    assert_non_null(strstr(diag.text, "mesh: 7 is not a name"));
}

TEST(arguments_are_checked)
{
    zmqnet_peers *peers;
    size_t n = 7;
    struct zmqnet_diag diag = {0};
    assert_int_equal(zmqnet_peers_parse(NULL, 0, &peers, &diag, 1, &n), ZMQNET_EINVAL);
    assert_int_equal(n, 1);
    assert_string_equal(diag.text, "invalid argument");
    assert_int_equal(zmqnet_peers_parse("{}", 2, NULL, NULL, 0, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_peers_load(NULL, &peers, NULL, 0, NULL), ZMQNET_EINVAL);
    assert_int_equal(zmqnet_peers_load("x", NULL, NULL, 0, NULL), ZMQNET_EINVAL);
}

/* The text goes to the heap without a terminator, so that a sanitizer sees reads behind it. */
static void read_piece(const char *text, size_t text_bytes)
{
    zmqnet_peers *peers;
    struct zmqnet_diag diags[DIAGS_MAX];
    size_t n;
    char *piece = malloc(text_bytes + !text_bytes);
    assert_non_null(piece);
    memcpy(piece, text, text_bytes);
    int rc = zmqnet_peers_parse(piece, text_bytes, &peers, diags, DIAGS_MAX, &n);
    free(piece);
    assert_true(rc == ZMQNET_ECONFIG && n > 0);
    for (size_t i = 0; i < n && i < DIAGS_MAX; i++) {
        assert_true(zn_utf8_valid(diags[i].text, strlen(diags[i].text)));
        assert_int_equal(diags[i].line > 0, diags[i].column > 0);
    }
    zmqnet_peers_free(&peers);
}

TEST(every_truncation_is_an_error)
{
    for (size_t n = 0; n < sizeof seed_file - 2; n++)
        read_piece(seed_file, n);
}

TEST(deep_nesting_is_an_error)
{
    enum { DEPTH = 100000 };
    char *json = malloc(DEPTH);
    zmqnet_peers *peers;
    struct zmqnet_diag diag;
    assert_non_null(json);
    memset(json, '[', DEPTH);
    assert_int_equal(zmqnet_peers_parse(json, DEPTH, &peers, &diag, 1, NULL), ZMQNET_ECONFIG);
    assert_string_equal(diag.text, "maximum parsing depth reached near '['");
    free(json);
}

/* ---- files ---- */

static char directory[64];

static int make_directory(void **state)
{
    (void)state;
    snprintf(directory, sizeof directory, "/tmp/zmqnet-test-peers-XXXXXX");
    return mkdtemp(directory) ? 0 : -1;
}

static int remove_directory(void **state)
{
    (void)state;
    return rmdir(directory);
}

#define CASE(name) TEST_WITH(name, make_directory, remove_directory)

static const char *path_of(const char *name)
{
    static char path[128];
    snprintf(path, sizeof path, "%s/%s", directory, name);
    return path;
}

/* The sentence begins with the path, as far as that is shown. */
static void check_load(const char *path, const char *sentence)
{
    char whole[sizeof((struct zmqnet_diag *)0)->text], *expected = sentence ? whole : NULL;
    snprintf(whole, sizeof whole, "%s%s", path, sentence ? sentence : "");
    zmqnet_peers *peers;
    struct zmqnet_diag diag = {0};
    size_t n;
    int rc = zmqnet_peers_load(path, &peers, &diag, 1, &n);
    assert_int_equal(rc, expected ? ZMQNET_ECONFIG : 0);
    assert_int_equal(n, expected ? 1 : 0);
    assert_string_equal(diag.text, expected ? expected : "");
    zmqnet_peers_free(&peers);
}

static void write_file(const char *path, const char *bytes, size_t n)
{
    FILE *f = fopen(path, "w");
    assert_non_null(f);
    assert_int_equal(fwrite(bytes, 1, n, f), n);
    assert_int_equal(fclose(f), 0);
}

CASE(files_load_or_say_why_not)
{
    const char *path = path_of("peers.json");
    check_load(
        path,
        ": No such file or directory. Give the path of a peers file, or create one. On a replica's "
        "own machine, a tool can use the data directory instead (--data DIR)");
    check_load(directory, ": Is a directory. Give the path of a peers file");
    write_file(path, seed_file, sizeof seed_file - 1);
    check_load(path, NULL);
    assert_int_equal(truncate(path, 0), 0);
    check_load(path, ":1:1: the file is empty. It must contain {\"replicas\": [...]}");
    write_file(path, "{}", 2);
    check_load(path, ": replicas: missing. Use the form [{\"name\": ...}, ...]");
    assert_int_equal(unlink(path), 0);
}

CASE(warnings_of_a_file_say_so)
{
    static const char text[] = "{\"info\": {\"num_replicas\": 2}, \"replicas\": "
                               "[{\"name\": \"alpha\", \"address\": \"localhost:1\"}]}";
    const char *path = path_of("peers.json");
    zmqnet_peers *peers;
    struct zmqnet_diag diag;
    write_file(path, text, sizeof text - 1);
    assert_int_equal(zmqnet_peers_load(path, &peers, &diag, 1, NULL), 0);
    assert_non_null(strstr(diag.text, "/peers.json: warning: info.num_replicas: 2 differs"));
    zmqnet_peers_free(&peers);
    assert_int_equal(unlink(path), 0);
}

TEST(a_path_is_shown_on_one_line_and_by_its_end)
{
    zmqnet_peers *peers;
    struct zmqnet_diag diag;
    char path[1000];
    assert_int_equal(zmqnet_peers_load("no\n\xff.json", &peers, &diag, 1, NULL), ZMQNET_ECONFIG);
    assert_ptr_equal(strstr(diag.text, "no??.json: No such file"), diag.text);
    memset(path, '/', sizeof path);
    snprintf(path + sizeof path - 10, 10, "/\xc3\xa9.json");
    assert_int_equal(zmqnet_peers_load(path, &peers, &diag, 1, NULL), ZMQNET_ECONFIG);
    assert_ptr_equal(strstr(diag.text, "...///"), diag.text);
    assert_non_null(strstr(diag.text, "/\xc3\xa9.json: No such file or directory. Give the path"));
}

/* Root gives up its capabilities, permanently, since they let it read every file. */
CASE(unreadable_file_says_so)
{
    struct __user_cap_header_struct version = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[2] = {{0}};
    assert_int_equal(syscall(SYS_capset, &version, none), 0);
    const char *path = path_of("secret.json");
    write_file(path, "{}", 2);
    assert_int_equal(chmod(path, 0), 0);
    check_load(path, ": Permission denied. Make the file readable by this user");
    assert_int_equal(unlink(path), 0);
}

CASE(large_file_is_refused)
{
    const char *path = path_of("large.json");
    char *spaces = malloc(ZN_PEERS_FILE_MAX + 1);
    assert_non_null(spaces);
    memset(spaces, ' ', ZN_PEERS_FILE_MAX + 1);
    memcpy(spaces, seed_file, sizeof seed_file - 1);
    write_file(path, spaces, ZN_PEERS_FILE_MAX);
    check_load(path, NULL);
    write_file(path, spaces, ZN_PEERS_FILE_MAX + 1);
    check_load(path, ": File too large. Give the path of a peers file");
    zmqnet_peers *peers;
    assert_int_equal(zmqnet_peers_parse(spaces, ZN_PEERS_FILE_MAX + 1, &peers, NULL, 0, NULL),
                     ZMQNET_ECONFIG);
    free(spaces);
    assert_int_equal(unlink(path), 0);
}

TEST(a_key_identifies_its_owner_and_rights)
{
    static const char text[] = SECURE("\"mesh\": \"shop\", ", CLIENT("ops", KEY_2, "send"));
    zmqnet_peers *peers;
    struct zmqnet_key_owner owner;
    struct zn_principal who;
    uint8_t key[ZN_KEY_BYTES];
    assert_int_equal(zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL), 0);
    assert_string_equal(zmqnet_peers_mesh(peers), "shop");
    assert_int_equal(zmqnet_peers_security(peers), ZMQNET_SECURITY_REQUIRED);
    assert_true(zmqnet_peers_owner(peers, 0, &owner, sizeof owner));
    assert_string_equal(owner.keys[0], KEY_1);
    assert_string_equal(owner.keys[1], "");
    assert_true(zmqnet_peers_owner(peers, 1, &owner, sizeof owner));
    assert_string_equal(owner.name, "ops");
    assert_int_equal(owner.may, ZMQNET_RIGHT_SEND);
    assert_false(zmqnet_peers_owner(peers, 2, &owner, sizeof owner));

    assert_true(zn_key_read(KEY_2, strlen(KEY_2), key));
    assert_true(zn_peers_owner(peers, key, &who));
    assert_int_equal(who.proof, ZN_PROOF_CLIENT);
    assert_int_equal(who.may, ZMQNET_RIGHT_SEND);
    key[0] ^= 1;
    assert_false(zn_peers_owner(peers, key, &who));
    zmqnet_peers_free(&peers);
}
