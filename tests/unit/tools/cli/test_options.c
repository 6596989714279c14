/* SPDX-License-Identifier: MIT */
/*
 * Tests the command line: where options may stand, where their values come from, what is said about
 * wrong ones, and what the parser relies on in the option table.
 */
#include "unit.h"

#include <stdio.h>
#include <string.h>

#include "tools/cli/options.h"
#include "zmqnet.h"

#define WORDS_MAX 16

static char *const *environment;

/* Parse a line whose words are separated by one blank; they stay valid until the next call. */
static int parse(const char *line, struct zn_options *o, struct zn_problem *problem)
{
    static char text[256], *argv[WORDS_MAX + 1];
    int argc = 0;
    snprintf(text, sizeof text, "%s", line);
    argv[argc++] = (char *)"zmqnet";
    for (char *p = text; *p != '\0' && argc < WORDS_MAX;) {
        argv[argc++] = p;
        p += strcspn(p, " ");
        if (*p != '\0')
            *p++ = '\0';
    }
    argv[argc] = NULL;
    memset(problem, 0, sizeof *problem);
    return zn_options_parse(argc, argv, environment, o, problem);
}

static struct zn_options good(const char *line)
{
    struct zn_options o;
    struct zn_problem problem;
    if (parse(line, &o, &problem) != 0)
        fail_msg("%s: %s", line, problem.message);
    return o;
}

/* What is said about a line that is wrong; each of the texts stands in it. */
static void bad(const char *line, const char *first, const char *second)
{
    struct zn_options o;
    struct zn_problem problem;
    char said[sizeof problem.message + sizeof problem.hint];
    if (parse(line, &o, &problem) != ZN_EXIT_USAGE)
        fail_msg("%s: not refused", line);
    snprintf(said, sizeof said, "%s; %s", problem.message, problem.hint);
    if (strstr(said, first) == NULL || strstr(said, second) == NULL)
        fail_msg("%s: said \"%s\"", line, said);
}

TEST(every_client_with_a_key_can_use_a_data_directory_instead)
{
    uint32_t with_key = 0, with_socket = 0;
    for (size_t i = 0; i < zn_option_rows_n; i++) {
        if (zn_option_rows[i].offset == offsetof(struct zn_options, key))
            with_key |= zn_option_rows[i].verbs;
        if (zn_option_rows[i].offset == offsetof(struct zn_options, local_data))
            with_socket |= zn_option_rows[i].verbs;
    }
    assert_int_equal(with_key, with_socket | 1u << ZN_VERB_serve);
}

TEST(options_stand_anywhere)
{
    static const char *const lines[] = {
        "-p f.json -n alpha serve",        "serve -n alpha -p f.json",
        "-p f.json serve -n alpha",        "--peers=f.json serve --name alpha",
        "serve -nalpha --peers f.json",    "-pf.json -n=alpha serve",
        "serve --name=alpha -p f.json --",
    };
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        struct zn_options o = good(lines[i]);
        assert_int_equal(o.verb, ZN_VERB_serve);
        assert_string_equal(o.name, "alpha");
        assert_string_equal(o.peers, "f.json");
        assert_int_equal(o.args_n, 0);
    }
}

TEST(words_keep_their_order)
{
    struct zn_options o = good("-v send one -n alpha two - -vv -- --json -n");
    assert_int_equal(o.verb, ZN_VERB_send);
    assert_int_equal(o.args_n, 5);
    assert_string_equal(o.args[0], "one");
    assert_string_equal(o.args[1], "two");
    assert_string_equal(o.args[2], "-");
    assert_string_equal(o.args[3], "--json");
    assert_string_equal(o.args[4], "-n");
    assert_int_equal(o.verbose, 3);
    assert_false(o.json);
}

TEST(defaults_belong_to_the_verb)
{
    struct zn_options o = good("send");
    assert_int_equal(o.timeout_us, 2000000);
    assert_int_equal(o.retries, 3);
    assert_int_equal(o.delay_us, 0);
    assert_int_equal(o.quorum, ZMQNET_QUORUM_ALL);
    assert_int_equal(o.verbosity, 2);
    assert_string_equal(o.peers, "peers.json");
    assert_null(o.name);
    assert_int_equal(good("wait").timeout_us, 10000000);
}

TEST(option_values_are_parsed)
{
    struct zn_options o = good("send -t 1m30s -r 5 -d 250us -q majority --to bravo --verbosity 0");
    assert_int_equal(o.timeout_us, 90000000);
    assert_int_equal(o.retries, 5);
    assert_int_equal(o.delay_us, 250);
    assert_int_equal(o.quorum, ZMQNET_QUORUM_MAJORITY);
    assert_string_equal(o.to, "bravo");
    assert_int_equal(o.verbosity, 0);
    assert_int_equal(good("send -q 2").quorum, 2);
    assert_int_equal(good("send -q 2 -q all").quorum, ZMQNET_QUORUM_ALL);
}

TEST(the_options_of_bench_are_parsed)
{
    struct zn_options o = good("bench -n alpha --name=bravo -d 2s -c 27 -s 64K");
    assert_int_equal(o.names.n, 2);
    assert_string_equal(o.names.at[0], "alpha");
    assert_string_equal(o.names.at[1], "bravo");
    assert_int_equal(o.duration_us, 2000000);
    assert_int_equal(o.delay_us, 0);
    assert_int_equal(o.clients, 27);
    assert_int_equal(o.size, 65536);
    o = good("bench -s0 -Xo x.json");
    assert_int_equal(o.names.n, 0);
    assert_int_equal(o.size, 0);
    assert_int_equal(o.inflight, 0);
    assert_int_equal(o.rate, 0);
    assert_true(o.disabled);
    assert_string_equal(o.results, "x.json");
    assert_string_equal(good("bench").results, "results.json");
}

TEST(environment_is_weaker)
{
    static char *const set[] = {"ZMQNET_NAME=bravo", "ZMQNET_TIMEOUT=5s",
                                "ZMQNET_NO_COLOR=1", "ZMQNET_JSON=false",
                                "ZMQNET_RETRIES=",   "ZMQNET_UPTIME=nonsense",
                                "ZMQNET_VERBOSE=2",  "PEERS_PATH=here.json",
                                "ZMQNET_HELP=1",     NULL};
    environment = set;
    struct zn_options o = good("send");
    assert_string_equal(o.name, "bravo");
    assert_int_equal(o.timeout_us, 5000000);
    assert_true(o.no_color);
    assert_false(o.json);
    assert_int_equal(o.retries, 3);
    assert_int_equal(o.verbose, 2);
    assert_string_equal(o.peers, "here.json");
    o = good("send -n alpha -t 1s -p there.json");
    assert_string_equal(o.name, "alpha");
    assert_int_equal(o.timeout_us, 1000000);
    assert_string_equal(o.peers, "there.json");
    /* Of another verb, and wrong: only that verb minds, and only if the option is not given. */
    bad("serve", "ZMQNET_UPTIME", "nonsense");
    assert_int_equal(good("serve -u 1s").uptime_us, 1000000);
    assert_int_equal(good("send -v").verbose, 1);
    environment = NULL;
}

TEST(peers_wins_over_peers_path)
{
    static char *const set[] = {"PEERS_PATH=a.json", "ZMQNET_PEERS=b.json", NULL};
    environment = set;
    assert_string_equal(good("check").peers, "b.json");
    environment = NULL;
}

TEST(help_is_a_command)
{
    struct zn_options o = good("send --help");
    assert_int_equal(o.verb, ZN_VERB_help);
    assert_int_equal(o.args_n, 1);
    assert_string_equal(o.args[0], "send");
    assert_int_equal(good("-h").args_n, 0);
    assert_int_equal(good("--help").verb, ZN_VERB_help);
    assert_int_equal(good("completion -h").verb, ZN_VERB_help);
}

TEST(version_is_a_command)
{
    assert_int_equal(good("--version").verb, ZN_VERB_version);
    assert_int_equal(good("-V").verb, ZN_VERB_version);
    struct zn_options o = good("send hello --version --json");
    assert_int_equal(o.verb, ZN_VERB_version);
    assert_int_equal(o.args_n, 0);
    assert_true(o.json);
}

TEST(flags_can_be_turned_off)
{
    static char *const set[] = {"ZMQNET_JSON=1", "ZMQNET_QUORUM=2", NULL};
    environment = set;
    assert_true(good("send").json);
    assert_false(good("send --json=0").json);
    assert_false(good("send --json --json=off").json);
    assert_int_equal(good("send --help=0 x").verb, ZN_VERB_send);
    assert_false(good("send").quorum_given);
    assert_true(good("send -q all").quorum_given);
    environment = NULL;
}

TEST(a_usage_error_names_the_mistake_and_gives_a_hint)
{
    bad("sned", "unknown subcommand sned", "send");
    bad("stat", "unknown subcommand stat", "status");
    bad("pigeon", "unknown subcommand pigeon", "zmqnet help");
    bad("-v", "command is missing", "zmqnet help");
    bad("send --timeot 2s", "--timeot", "--timeout");
    bad("send --zzzzzz", "--zzzzzz", "zmqnet help send");
    bad("--status", "--status", "the subcommand? Run: zmqnet status");
    bad("send -x", "-x", "unknown");
    bad("send -vx", "-x", "unknown");
    bad("serve --to bravo", "--to does not apply to serve", "zmqnet help serve");
    bad("check -r 3", "-r/--retries does not apply to check", "zmqnet help check");
    bad("send -n", "-n/--name needs a value", "NAME");
    bad("send --name", "--name needs a value", "NAME");
    bad("send --name=", "--name", "not a valid value");
    bad("send --json=maybe", "--json: \"maybe\"", "yes, true or on");
    bad("send --verbose=loud", "--verbose", "a number");
    bad("send -t 2x", "--timeout: \"2x\"", "400ms");
    bad("send -t 0", "--timeout", "above 0");
    bad("send -r 0", "--retries", "1 to 100");
    bad("send -r 101", "--retries", "1 to 100");
    bad("send -q most", "--quorum", "all|majority|N");
    bad("send -q 0", "--quorum", "all|majority|N");
    bad("--verbosity 5 help", "--verbosity", "0 to 4");
    bad("bench -d 2x", "-d/--duration: \"2x\"", "400ms");
    bad("bench -d", "-d/--duration needs a value", "DUR");
    bad("bench -s 1x", "-s/--size: \"1x\"", "64K");
    bad("bench -s 17M", "-s/--size", "16777216");
    bad("bench a b", "\"a\"", "unexpected argument");
    bad("status extra", "\"extra\"", "unexpected argument");
    bad("status alpha", "\"alpha\"", "did you mean `zmqnet status -n alpha`?");
    bad("wait alpha", "\"alpha\"", "did you mean `zmqnet wait -n alpha`?");
    bad("serve alpha", "\"alpha\"", "did you mean `zmqnet serve -n alpha`?");
    bad("serve ./mesh.conf", "\"./mesh.conf\"", "did you mean `zmqnet serve -p ./mesh.conf`?");
    bad("up peers.json", "\"peers.json\"", "did you mean `zmqnet up -p peers.json`?");
    bad("up alpha", "\"alpha\"", "usage: zmqnet up [options]");
    bad("check peers.json", "\"peers.json\"", "did you mean `zmqnet check -p peers.json`?");
    bad("check a;b", "\"a;b\"", "did you mean `zmqnet check -p 'a;b'`?");
    bad("check mesh", "\"mesh\"", "did you mean `zmqnet check -p mesh`?");
    bad("version peers.json", "\"peers.json\"", "usage: zmqnet version [options]");
    bad("completion", "needs an argument", "bash|zsh|fish");
}

TEST(json_is_known_in_every_error)
{
    static const char *const lines[] = {"--json sned",       "sned --json", "send --bogus --json",
                                        "send --json -t 2x", "--json",      "send -t 2x --json"};
    static char *const set[] = {"ZMQNET_JSON=1", NULL};
    struct zn_options o;
    struct zn_problem problem;
    for (size_t i = 0; i < sizeof lines / sizeof *lines; i++) {
        assert_int_equal(parse(lines[i], &o, &problem), ZN_EXIT_USAGE);
        assert_true(o.json);
    }
    assert_int_equal(parse("send -t 2x", &o, &problem), ZN_EXIT_USAGE);
    assert_false(o.json);
    assert_int_equal(parse("send -t 2x -- --json", &o, &problem), ZN_EXIT_USAGE);
    assert_false(o.json);
    environment = set;
    assert_int_equal(parse("sned", &o, &problem), ZN_EXIT_USAGE);
    assert_true(o.json);
    environment = NULL;
}

/* Two rows that one word of the command line may mean. */
static void check_pair(const struct zn_option *a, const struct zn_option *b)
{
    bool same_name = strcmp(a->name, b->name) == 0;
    bool same_letter = a->letter != 0 && a->letter == b->letter;
    if (!same_name && !same_letter)
        return;
    if ((a->values != NULL) != (b->values != NULL))
        fail_msg("--%s and --%s: one takes a value, one does not", a->name, b->name);
    if (a->verbs & b->verbs)
        fail_msg("--%s and --%s: a verb has both", a->name, b->name);
}

TEST(the_table_is_consistent)
{
    for (size_t i = 0; i < zn_option_rows_n; i++) {
        const struct zn_option *row = &zn_option_rows[i];
        bool flag = row->kind == ZN_OPTION_FLAG || row->kind == ZN_OPTION_COUNT;
        assert_int_equal(row->values != NULL, !flag);
        assert_true(row->verbs != 0 && (row->verbs & ~ZN_EVERY_VERB) == 0);
        assert_true(strlen(row->name) + strlen("ZMQNET_") < ZN_OPTION_VARIABLE_MAX);
        for (size_t k = 0; k < i; k++)
            check_pair(&zn_option_rows[k], row);
    }
    for (size_t v = 0; v < ZN_VERBS_N; v++)
        assert_int_equal(zn_verb_find(zn_verbs[v].name), v);
}

TEST(a_variable_is_named_after_its_option)
{
    char name[ZN_OPTION_VARIABLE_MAX];
    zn_option_variable(&(struct zn_option){.name = "no-color"}, name);
    assert_string_equal(name, "ZMQNET_NO_COLOR");
}

TEST(the_reader_of_the_environment_knows_the_variable_of_every_option)
{
    for (size_t i = 0; i < zn_option_rows_n; i++) {
        char name[ZN_OPTION_VARIABLE_MAX], entry[ZN_OPTION_VARIABLE_MAX + 1];
        zn_option_variable(&zn_option_rows[i], name);
        snprintf(entry, sizeof entry, "%s=", name);
        environment = (char *[]){entry, NULL};
        const struct zn_options o = good("check");
        environment = NULL;
        if (o.warning.text[0] != '\0')
            fail_msg("add %s to a list in os/environment.c", name);
    }
}

TEST(variables_are_cleaned_or_refused)
{
    static char *const clean[] = {"ZMQNET_TIMEOUT= 1.5s\r", "PEERS_PATH=a.json\r", NULL};
    static char *const quoted[] = {"ZMQNET_NAME='alpha'", NULL};
    static char *const misspelt[] = {"ZMQNET_PEER=a.json", NULL};
    environment = clean;
    assert_int_equal(good("send").timeout_us, 1500000);
    assert_string_equal(good("send").peers, "a.json");
    assert_int_equal(good("send -r 5\r").retries, 5);
    environment = quoted;
    bad("send", "ZMQNET_NAME", "quotes");
    environment = misspelt;
    bad("send", "ZMQNET_PEER", "ZMQNET_PEERS");
    assert_int_equal(good("send --help").verb, ZN_VERB_help);
    environment = NULL;
}
