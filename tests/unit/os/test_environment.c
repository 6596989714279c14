/* SPDX-License-Identifier: MIT */
/* Which values and names of variables are accepted, and what is said about the others. */
#include "unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "os/environment.h"

#define ENVIRONMENT(...) (&(struct zn_environment){.entries = (char *[]){__VA_ARGS__, nullptr}})

static void assert_refused(const struct zn_environment *environment, const char *words)
{
    if (environment->error.code != ZMQNET_ECONFIG || !strstr(environment->error.text, words))
        fail_msg("%s: expected \"%s\", not \"%s\"", environment->entries[0], words,
                 environment->error.text);
    assert_null(strstr(environment->error.text, "secret"));
}

TEST(a_value_loses_only_the_white_space_around_it)
{
    static char *const rows[][2] = {
        {"V=a b", "a b"},           {"V= \ta b \r", "a b"}, {"V=a=b\r\n", "a=b"},
        {"V=/Disk #2", "/Disk #2"}, {"V=a#b", "a#b"},       {"V=o'neil", "o'neil"},
        {"V=/srv/c$", "/srv/c$"},
    };
    char value[PATH_MAX];
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
        assert_string_equal(zn_environment_text(ENVIRONMENT("VV=x", rows[i][0]), "V", value),
                            rows[i][1]);
    assert_null(zn_environment_text(ENVIRONMENT("V= \r"), "V", value));
    assert_null(zn_environment_text(&(struct zn_environment){}, "V", value));
}

TEST(syntax_that_no_shell_has_interpreted_is_refused)
{
    static char too_long[2 * PATH_MAX] = "V=";
    memset(too_long + 2, 'x', PATH_MAX);
    char *const rows[][2] = {
        {"V=\"secret\"", "V is in quotes"},
        {"V= 'secret'\r", "V is in quotes"},
        {"V=\u201csecret\u201d", "V is in quotes"},
        {"V=\"\"", "V is in quotes"},
        {"V=secret # note", "V contains a comment"},
        {"V= #note", "V contains a comment"},
        {"V=~/secret", "expanded"},
        {"V=$HOME/secret", "expanded"},
        {"V=/srv/${secret}", "expanded"},
        {too_long, "V is too long"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct zn_environment *environment = ENVIRONMENT(rows[i][0], "W=1");
        char value[PATH_MAX];
        assert_null(zn_environment_text(environment, "V", value));
        assert_string_equal(value, "");
        assert_false(zn_environment_flag(environment, "W", false));
        assert_refused(environment, rows[i][1]);
    }
}

TEST(a_flag_is_yes_or_no_or_refused)
{
    assert_false(zn_environment_flag(ENVIRONMENT("V=no"), "V", true));
    assert_false(zn_environment_flag(ENVIRONMENT("V=0\r"), "V", true));
    assert_true(zn_environment_flag(ENVIRONMENT("V= On"), "V", false));
    assert_true(zn_environment_flag(ENVIRONMENT("V="), "V", true));
    struct zn_environment *environment = ENVIRONMENT("V=never");
    assert_false(zn_environment_flag(environment, "V", false));
    assert_refused(environment, "V is neither yes nor no");
}

TEST(data_under_a_name_with_a_cr_is_not_left_behind)
{
    char dir[] = "/tmp/zmqnet-test-XXXXXX";
    char entry[64], value[PATH_MAX];
    assert_non_null(mkdtemp(dir));
    snprintf(entry, sizeof entry, "ZMQNET_DATA=%s/alpha\r", dir);
    const char *path = strchr(entry, '/');
    assert_non_null(zn_environment_text(ENVIRONMENT(entry), "ZMQNET_DATA", value));
    assert_int_equal(mkdir(path, 0700), 0);
    struct zn_environment *environment = ENVIRONMENT(entry);
    assert_null(zn_environment_text(environment, "ZMQNET_DATA", value));
    assert_refused(environment, "Rename the directory");
    assert_true(rmdir(path) == 0 && rmdir(dir) == 0);
}

TEST(an_empty_token_differs_from_none)
{
    static const struct {
        char *entry;
        const char *given, *text, *absence;
    } rows[] = {
        {"V=1", nullptr, "", ""},
        {"ZMQNET_JOIN=a\r", nullptr, "a", ""},
        {"ZMQNET_JOIN=a", "b\n", "b", ""},
        {"ZMQNET_JOIN=a", "", "a", ""},
        {"ZMQNET_JOIN=", nullptr, "", "ZMQNET_JOIN is empty"},
        {"ZMQNET_JOIN_FILE=", nullptr, "", "ZMQNET_JOIN_FILE is empty"},
        {"ZMQNET_JOIN_FILE=/dev/null", nullptr, "", "the file in ZMQNET_JOIN_FILE is empty"},
        {"V=1", "\n", "", "the option `join` is empty"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct zn_given_token token;
        zn_environment_token(ENVIRONMENT(rows[i].entry), rows[i].given, nullptr, &token);
        assert_string_equal(token.text, rows[i].text);
        assert_string_equal(token.absence, rows[i].absence);
    }
}

static const struct zn_environment_reader service = {.runs_replica = true};

TEST(a_near_miss_names_the_variable_that_was_meant)
{
    static char *const rows[][2] = {
        {"ZMQNET_TOKEN=secret", "ZMQNET_JOIN?"},
        {"ZMQNET_JOIN_TOKEN=secret", "ZMQNET_JOIN?"},
        {"ZMQNET_TOKEN_FILE=secret", "ZMQNET_JOIN_FILE?"},
        {"ZMQNET_JION=secret", "ZMQNET_JOIN?"},
        {"ZMQNET_JON=secret", "ZMQNET_JOIN?"},
        {"zmqnet_join=secret", "ZMQNET_JOIN?"},
        {"ZMQ_NET_JOIN=secret", "ZMQNET_JOIN?"},
        {"ZQMNET_JOIN=secret", "ZMQNET_JOIN?"},
        {"ZMQNET_JOIN =secret", "ZMQNET_JOIN?"},
        {"export ZMQNET_JOIN=secret", "ZMQNET_JOIN?"},
        {"\ufeffZMQNET_JOIN=secret", "byte order mark"},
        {"ZMQNET_DATA_DIR=", "ZMQNET_DATA?"},
        {"ZMQNET_DIR=secret", "ZMQNET_DATA?"},
        {"ZMQNET_PEERS_PATH=secret", "ZMQNET_PEERS?"},
        {"ZMQNET_KEYFILE=secret", "ZMQNET_KEY?"},
        {"ZMQNET_SETASIDE=1", "ZMQNET_SET_ASIDE?"},
        {"ZMQNET_BACKUP=secret", "ZMQNET_BACKUPS?"},
        {"ZMQNET_BACKUP_DIR=secret", "ZMQNET_BACKUPS?"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        struct zn_environment *environment = ENVIRONMENT(rows[i][0]);
        struct zmqnet_diag warning;
        zn_environment_check_names(environment, service, &warning);
        assert_refused(environment, rows[i][1]);
    }
}

TEST(only_the_variables_of_a_reader_have_near_misses)
{
    struct zmqnet_diag warning;
    struct zn_environment *environment = ENVIRONMENT("ZMQNET_TIMEOT=1s");
    zn_environment_check_names(environment, service, &warning);
    assert_int_equal(environment->error.code, 0);
    zn_environment_check_names(environment, (struct zn_environment_reader){.is_command = true},
                               &warning);
    assert_refused(environment, "ZMQNET_TIMEOUT?");

    environment = ENVIRONMENT("ZMQNET_BACKUP=a", "ZMQNET_BACKUPS=b", "ZMQNET=c", "DOTNET_DATA=d",
                              "zmqnet_DIR=/opt/lib/cmake");
    zn_environment_check_names(environment, service, &warning);
    assert_int_equal(environment->error.code, 0);
    assert_string_equal(warning.text, "");
}

TEST(the_command_only_warns_of_names_that_may_have_another_purpose)
{
    struct zmqnet_diag warning;
    struct zn_environment *environment =
        ENVIRONMENT("ZMQNET_DIR=keys", "ZMQNET_BIN=a", "ZMQNET_SITE=b", "ZMQNET_HTTP_URL=c");
    const struct zn_environment_reader serve = {.is_command = true, .runs_replica = true};
    zn_environment_check_names(environment, serve, &warning);
    assert_int_equal(environment->error.code, 0);
    assert_non_null(strstr(warning.text, "ZMQNET_DIR, ZMQNET_BIN, ZMQNET_SITE, ZMQNET_HTTP_URL"));
}

TEST(the_variables_of_kubernetes_get_one_warning)
{
    struct zmqnet_diag warning;
    struct zn_environment *environment =
        ENVIRONMENT("ZMQNET_PORT=tcp://secret:3264", "ZMQNET_SERVICE_HOST=secret",
                    "ZMQNET_PORT_3264_TCP_ADDR=secret", "ZMQNET_HTTP_PORT=secret",
                    "ZMQNET_DATA_PORT=secret", "ZMQNET_\x1b=secret");
    zn_environment_check_names(environment, service, &warning);
    assert_int_equal(environment->error.code, 0);
    assert_non_null(strstr(warning.text, ": ZMQNET_PORT, ZMQNET_SERVICE_HOST, ZMQNET_PORT_3264_TCP_"
                                         "ADDR, ZMQNET_HTTP_PORT, ZMQNET_DATA_PORT, ZMQNET_?"));

    char *many[101] = {};
    for (size_t i = 0; i < 100; i++)
        many[i] = "ZMQNET_SERVICE_PORT=1";
    zn_environment_check_names(&(struct zn_environment){.entries = many}, service, &warning);
    assert_non_null(strstr(warning.text, "ZMQNET_SERVICE_PORT and 85 more"));
}
