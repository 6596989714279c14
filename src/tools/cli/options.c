/* SPDX-License-Identifier: MIT */
/*
 * The command line: a table of verbs, a table of options, and the parser over both. Help,
 * completion and the man page use the same tables.
 *
 * Options may come before their verb, so argv is walked twice: first to find the verb, then to
 * apply the options of this verb. getopt_long() must know which words are values. So all rows of
 * one name or letter agree in taking a value, and a test checks this.
 */
#include "tools/cli/options.h"

#include <assert.h>
#include <ctype.h>
#include <getopt.h>
#include <stdio.h>
#include <string.h>

#include "base/errors.h"
#include "base/nearest.h"
#include "base/parse.h"
#include "base/remedy.h"
#include "base/units.h"
#include "os/environment.h"
#include "tools/cli/limits.h"
#include "zmqnet.h"

#define VARIABLE_PREFIX "ZMQNET_"

#define ON(verb) (1u << ZN_VERB_##verb)
#define BACKING_UP (ON(backup) | ON(export) | ON(sql)) /* these verbs take a backup */
#define REPAIRING (ON(retry) | ON(discard))
/* These verbs need the service core. */
#define OPERATING (ON(work) | REPAIRING | ON(resume) | ON(reset_clock) | ON(shorten_keys))
#define AT(field) offsetof(struct zn_options, field)
#define DAY_US (24ull * 3600 * ZN_SECOND)
#define YEAR_US (365 * DAY_US)

/* The verbs that talk to running replicas, through zn_command_peers() and zn_command_client(). */
#define CLIENTS                                                                                    \
    (ON(send) | ON(wait) | ON(status) | ON(top) | ON(bench) | ON(reload) | ON(trace) |             \
     BACKING_UP | ON(diff) | ON(query) | OPERATING)
#define EVERY ZN_EVERY_VERB
#define FLAG ZN_OPTION_FLAG
#define COUNT ZN_OPTION_COUNT
#define TEXT ZN_OPTION_TEXT
#define NUMBER ZN_OPTION_NUMBER
#define DURATION ZN_OPTION_DURATION
#define QUORUM ZN_OPTION_QUORUM
#define SIZE ZN_OPTION_SIZE
#define LIST ZN_OPTION_LIST

const struct zn_verb_row zn_verbs[ZN_VERBS_N] = {
/* An identifier cannot contain a hyphen. */
#define SPELT(name, verb, text, otherwise) (ZN_VERB_##name == ZN_VERB_##verb ? text : otherwise)
#define ZN_VERB_ROW(name, args, min, max, help)                                                    \
    {SPELT(name, reset_clock, "reset-clock", SPELT(name, shorten_keys, "shorten-keys", #name)),    \
     args, min, max, help},
    ZN_VERBS(ZN_VERB_ROW)
#undef ZN_VERB_ROW
#undef SPELT
};

/* clang-format off */
const struct zn_option zn_option_rows[] = {
    {"name", 'n', TEXT, ON(serve), AT(name), "NAME", NULL, "the name of this replica", 0, 0},
    {"name", 'n', TEXT, ON(send), AT(name), "NAME", NULL,
     "send through this replica (default: any)", 0, 0},
    {"name", 'n', TEXT, ON(query) | OPERATING, AT(name), "NAME", NULL,
     "ask only this replica (default: any)", 0, 0},
    {"name", 'n', TEXT, ON(wait) | ON(status) | ON(reload), AT(name), "NAME", NULL,
     "ask only this replica (default: all)", 0, 0},
    {"name", 'n', TEXT, ON(top), AT(name), "NAME", NULL,
     "show the peers of this replica (default: all replicas)", 0, 0},
    {"name", 'n', TEXT, BACKING_UP, AT(name), "NAME", NULL,
     "back up this replica, even without a leader (default: any)", 0, 0},
    {"name", 'n', LIST, ON(bench), AT(names), "NAME", NULL,
     "put load on this replica (repeatable, default: all)", 0, 0},
    {"uptime", 'u', DURATION, ON(serve), AT(uptime_us), "DUR", NULL, "exit after this time",
     1, YEAR_US},
    {"listen", 0, TEXT, ON(serve), AT(listen), "ADDRESS[:PORT]", NULL,
     "listen on this address (default: from the peers file)", 0, 0},
    {"create", 0, FLAG, ON(serve), AT(create), NULL, NULL,
     "start a new log or cluster whenever --data is empty (for tests)", 0, 0},
    {"join", 0, TEXT, ON(serve), AT(join), "TOKEN", NULL,
     "with --data: join a managed cluster (-: read standard input)", 0, 0},
    {"join", 0, TEXT, ON(cluster), AT(join), "TOKEN", NULL,
     "join: the token (-: read standard input)", 0, 0},
    {"join-file", 0, TEXT, ON(serve) | ON(cluster), AT(join_file), "FILE", NULL,
     "join with the token in this file", 0, 0},
    {"set-aside", 0, FLAG, ON(serve) | ON(cluster), AT(set_aside), NULL, NULL,
     "take another installation's data even if there is data, which is kept", 0, 0},
    {"advertise", 0, TEXT, ON(serve), AT(advertise), "HOST[:PORT]", NULL,
     "where the other machines of a managed cluster reach this one", 0, 0},
    {"data", 0, TEXT, ON(cluster), AT(data), "DIR", NULL,
     "the directory of the machine", 0, 0},
    {"name", 'n', TEXT, ON(cluster), AT(name), "NAME", NULL,
     "join: the machine's name in the new cluster", 0, 0},
    {"role", 0, TEXT, ON(cluster), AT(role), "ROLE", NULL,
     "invite: member, observer, witness or none (default: the first 7 vote)", 0, 0},
    {"stolen", 0, FLAG, ON(cluster), AT(stolen), NULL, NULL,
     "remove: retire the key at once, and cancel all invitations", 0, 0},
    {"may", 0, TEXT, ON(cluster), AT(may), "RIGHT", "send",
     "grant: status, read, send or operate", 0, 0},
    {"timeout", 't', DURATION, ON(cluster), AT(timeout_us), "DUR", NULL,
     "fail after this time (default: 30s, and never for recover)", ZN_MS, DAY_US},
    {"key", 0, TEXT, ON(serve) | CLIENTS, AT(key), "FILE", NULL,
     "the secret key file (default: in keys/, beside the peers file)", 0, 0},
    {"dir", 0, TEXT, ON(keys), AT(dir), "DIR", NULL,
     "the key directory (default: keys/, beside the peers file)", 0, 0},
    {"http", 0, TEXT, ON(serve), AT(http), "ADDRESS:PORT", NULL,
     "serve the status page, metrics, health checks and /send here", 0, 0},
    {"http", 0, TEXT, ON(up), AT(http), "ADDRESS:PORT", NULL,
     "the first replica's HTTP address (the others use the next ports)", 0, 0},
    {"http-token", 0, TEXT, ON(serve) | ON(up), AT(http_token), "FILE", NULL,
     "the token in this file may read the status and the metrics", 0, 0},
    {"http-write-token", 0, TEXT, ON(serve) | ON(up), AT(http_write_token), "FILE", NULL,
     "the token in this file may also use /send", 0, 0},
    {"data", 0, TEXT, ON(serve), AT(data), "DIR", NULL,
     "keep a replicated log in this data directory", 0, 0},
    {"data", 0, TEXT, ON(up), AT(data), "DIR", NULL,
     "keep a replicated log, in a subdirectory for each replica", 0, 0},
    {"data", 0, TEXT, CLIENTS, AT(local_data), "DIR", NULL,
     "use the replica in this data directory, without a peers file or key", 0, 0},
    {"force", 0, FLAG, ON(reload), AT(force), NULL, NULL,
     "reload even if the last edit is unfinished, or no member remains", 0, 0},
    {"force", 0, FLAG, ON(backup), AT(force), NULL, NULL,
     "replace FILE even if it is no backup, further ahead or unrelated", 0, 0},
    {"force", 0, FLAG, ON(export), AT(force), NULL, NULL,
     "replace FILE even if it is not an export in the same format", 0, 0},
    {"replace", 0, FLAG, ON(serve), AT(replace), NULL, NULL,
     "join an existing log, and never bootstrap a new log", 0, 0},
    {"restore", 0, TEXT, ON(serve), AT(restore), "FILE", NULL,
     "bootstrap a new log from this backup, in an empty data directory", 0, 0},
    {"restore-as-copy", 0, FLAG, ON(serve), AT(restore_as_copy), NULL, NULL,
     "let --restore make a copy that never supersedes the original", 0, 0},
    {"restore-other-log", 0, FLAG, ON(serve), AT(restore_other_log), NULL, NULL,
     "let --restore use the backup of a log with another name", 0, 0},
    {"backups", 0, TEXT, ON(serve), AT(backups), "DIR[,every=DUR][,keep=N]", NULL,
     "take backups of the log regularly (default: every=24h,keep=7)", 0, 0},
    {"log-name", 0, TEXT, ON(send) | BACKING_UP | ON(diff) | ON(query) | OPERATING, AT(log_name),
     "NAME", NULL, "the replicated log to use, if the replicas have several", 0, 0},
    {"log-name", 0, TEXT, ON(remove), AT(log_name), "NAME", NULL,
     "the log (with all its shards) or one shard (default: unnamed log)", 0, 0},
    {"restart-empty", 0, FLAG, ON(remove), AT(restart_empty), NULL, NULL,
     "restart a lost shard without data, once it is removed everywhere", 0, 0},
    {"shard-key", 0, TEXT, ON(send) | BACKING_UP | ON(diff) | ON(query), AT(shard_key), "KEY", NULL,
     "use the shard that contains this key", 0, 0},
    {"all", 0, FLAG, ON(backup), AT(all), NULL, NULL,
     "back up every log and shard into the directory FILE", 0, 0},
    {"all", 0, FLAG, REPAIRING, AT(all), NULL, NULL, "select the items of all functions", 0, 0},
    {"call", 0, TEXT, ON(work) | REPAIRING, AT(call), "NAME", NULL,
     "select the items of this function", 0, 0},
    {"state", 0, TEXT, ON(work), AT(state), "STATE", "failing", "list the items in this state",
     0, 0},
    {"state", 0, TEXT, ON(discard), AT(state), "STATE", "suspended",
     "with --call or --all, select only this state", 0, 0},
    {"survivors", 0, FLAG, BACKING_UP, AT(survivors), NULL, NULL,
     "without a leader, back up the most up-to-date replica that answers", 0, 0},
    {"backup", 0, TEXT, ON(export) | ON(sql), AT(backup), "FILE", NULL,
     "read this backup, instead of backing up the running service", 0, 0},
    {"jsonl", 0, FLAG, ON(export), AT(jsonl), NULL, NULL,
     "write JSON Lines (the default if FILE is - or ends with .jsonl)", 0, 0},
    {"accept", 0, FLAG, ON(diff), AT(accept), NULL, NULL,
     "declare the difference harmless, and clear the alarm everywhere", 0, 0},
    {"entries", 0, TEXT, ON(inspect), AT(entries), "FIRST..LAST", NULL,
     "also print these entries in full", 0, 0},
    {"records", 0, FLAG, ON(inspect), AT(records), NULL, NULL,
     "also print the records in a service's backup", 0, 0},
    {"restart", 0, FLAG, ON(up), AT(restart), NULL, NULL,
     "restart replicas that die", 0, 0},
    {"timeout", 't', DURATION, ON(send) | ON(bench), AT(timeout_us), "DUR", "2s",
     "timeout of one attempt", 1, YEAR_US},
    {"timeout", 't', DURATION, ON(wait), AT(timeout_us), "DUR", "10s", "fail after this time",
     1, YEAR_US},
    {"timeout", 't', DURATION, BACKING_UP, AT(timeout_us), "DUR", NULL,
     "fail if the backup takes longer than this (default: never)", 1, YEAR_US},
    {"timeout", 't', DURATION, ON(query), AT(timeout_us), "DUR", "6s",
     "fail if the first reply takes longer than this", 1, ZMQNET_TIMEOUT_MAX_MS * ZN_MS},
    {"timeout", 't', DURATION, OPERATING, AT(timeout_us), "DUR", "10s",
     "fail if a request takes longer than this", 1, ZMQNET_TIMEOUT_MAX_MS * ZN_MS},
    {"watch", 0, FLAG, ON(query), AT(watch), NULL, NULL,
     "keep running, and print the reply whenever it changes", 0, 0},
    {"retries", 'r', NUMBER, ON(send) | ON(bench), AT(retries), "N", "3", "attempts in total",
     1, ZMQNET_ATTEMPTS_MAX},
    {"delay", 'd', DURATION, ON(send), AT(delay_us), "DUR", "0s", "wait before each message",
     0, YEAR_US},
    {"quorum", 'q', QUORUM, ON(send) | ON(bench), AT(quorum), "all|majority|N", "all",
     "how many replicas must acknowledge", 0, 0},
    {"quorum", 'q', QUORUM, ON(wait), AT(quorum), "all|majority|N", "all",
     "how many replicas must be up", 0, 0},
    {"log", 0, FLAG, ON(wait), AT(log), NULL, NULL,
     "wait until the log's members match the peers file and are caught up", 0, 0},
    {"ordered", 0, FLAG, ON(send), AT(ordered), NULL, NULL,
     "append the message to the replicated log", 0, 0},
    {"to", 0, TEXT, ON(send), AT(to), "PEER", NULL, "deliver to this replica only", 0, 0},
    {"duration", 'd', DURATION, ON(bench), AT(duration_us), "DUR", "30s", "how long to measure",
     1, DAY_US},
    {"warmup", 0, DURATION, ON(bench), AT(warmup_us), "DUR", "1s",
     "how long to run before measuring", 0, DAY_US},
    {"clients", 'c', NUMBER, ON(bench), AT(clients), "N", "1",
     "clients, assigned to replicas round-robin", 1, ZN_BENCH_CLIENTS_MAX},
    {"inflight", 0, NUMBER, ON(bench), AT(inflight), "N", NULL,
     "in-flight limit per client (default: 1, or 1024 with --rate)", 1, ZN_BENCH_INFLIGHT_MAX},
    {"rate", 0, NUMBER, ON(bench), AT(rate), "R", NULL,
     "total messages per second (open loop)", 1, ZN_BENCH_RATE_MAX},
    {"size", 's', SIZE, ON(bench), AT(size), "BYTES", "32", "size of a message: 32, 64K, 1M",
     0, ZMQNET_MESSAGE_MAX},
    {"results", 'o', TEXT, ON(bench), AT(results), "FILE", "results.json",
     "append a line of JSON to this file", 0, 0},
    {"disabled", 'X', FLAG, ON(bench), AT(disabled), NULL, NULL,
     "do not write the results file", 0, 0},
    {"peers", 'p', TEXT, EVERY, AT(peers), "FILE", NULL,
     "the peers file (default: $ZMQNET_PEERS, $PEERS_PATH or peers.json)", 0, 0},
    {"json", 0, FLAG, EVERY, AT(json), NULL, NULL, "print one JSON object per result", 0, 0},
    {"verbose", 'v', COUNT, EVERY, AT(verbose), NULL, NULL, "log more detail (repeatable)", 0, 0},
    {"verbosity", 0, NUMBER, EVERY, AT(verbosity), "0-4", "2", "log level, 0 logs the most",
     0, 4},
    {"quiet", 0, FLAG, EVERY, AT(quiet), NULL, NULL, "print only results and errors", 0, 0},
    {"no-color", 0, FLAG, EVERY, AT(no_color), NULL, NULL, "do not use colour", 0, 0},
    {"help", 'h', FLAG, EVERY, AT(help), NULL, NULL, "print help and exit", 0, 0},
    {"version", 'V', FLAG, EVERY, AT(version), NULL, NULL, "print the version and exit", 0, 0},
};
/* clang-format on */
#define ROWS (sizeof zn_option_rows / sizeof zn_option_rows[0])
const size_t zn_option_rows_n = ROWS;

/* ---- tokens ---- */

#define WORD 1   /* getopt_long() returns this for a positional argument */
#define LONG 256 /* and this plus the row for a long option */

struct token {
    int kind;         /* WORD; a letter; LONG + row; '?': unknown */
    const char *text; /* the word, the value (NULL: none), or the unknown option */
};

struct scanner {
    char **argv;
    int argc;
    char letters[3 * ROWS + 3];
    struct option longs[ROWS + 1];
    bool words_only; /* "--" was seen */
    char unknown[3]; /* the first unknown short option */
};

static void scanner_init(struct scanner *scanner, int argc, char **argv)
{
    /* '-': return arguments in order; ':': report missing values. */
    *scanner = (struct scanner){.argv = argv, .argc = argc, .letters = "-:"};
    size_t n = 2;
    for (size_t i = 0; i < ROWS; i++) {
        const struct zn_option *row = &zn_option_rows[i];
        bool takes_value = row->values != NULL;
        scanner->longs[i] = (struct option){
            row->name, takes_value ? required_argument : optional_argument, NULL, LONG + (int)i};
        if (row->letter != 0)
            scanner->letters[n++] = row->letter;
        if (row->letter != 0 && takes_value)
            scanner->letters[n++] = ':';
    }
    optind = 0; /* resets getopt */
    opterr = 0;
}

/* Returns false at the end. */
static bool next_token(struct scanner *scanner, struct token *t)
{
    int c = scanner->words_only
                ? -1
                : getopt_long(scanner->argc, scanner->argv, scanner->letters, scanner->longs, NULL);
    *t = (struct token){c, optarg};
    if (c == ':') {
        *t = (struct token){optopt, NULL};
    } else if (c == '?') {
        if (scanner->unknown[0] == '\0')
            snprintf(scanner->unknown, sizeof scanner->unknown, "-%c", optopt);
        t->text = optopt != 0 ? scanner->unknown : scanner->argv[optind - 1];
    } else if (c == -1) {
        scanner->words_only = true;
        if (optind >= scanner->argc)
            return false;
        *t = (struct token){WORD, scanner->argv[optind++]};
    } else if (c != WORD && c < LONG && optarg != NULL && optarg[0] == '=') {
        t->text++; /* "-n=alpha" is read as "-n alpha": no value begins with '=' */
    }
    return true;
}

/* The row of an option for any of these verbs; NULL: none. */
static const struct zn_option *find_row(uint32_t verbs, int kind)
{
    for (size_t i = 0; i < ROWS; i++) {
        const struct zn_option *row = &zn_option_rows[i];
        if (!(row->verbs & verbs))
            continue;
        if (kind < LONG && row->letter == kind)
            return row;
        if (kind >= LONG && strcmp(row->name, zn_option_rows[kind - LONG].name) == 0)
            return row;
    }
    return NULL;
}

enum zn_verb zn_verb_find(const char *name)
{
    enum zn_verb v = 0;
    while (v < ZN_VERBS_N && strcmp(zn_verbs[v].name, name) != 0)
        v++;
    return v;
}

void zn_option_variable(const struct zn_option *row, char out[ZN_OPTION_VARIABLE_MAX])
{
    int n = snprintf(out, ZN_OPTION_VARIABLE_MAX, VARIABLE_PREFIX "%s", row->name);
    for (int i = 0; i < n && i < ZN_OPTION_VARIABLE_MAX - 1; i++)
        out[i] = out[i] == '-' ? '_' : (char)toupper((unsigned char)out[i]);
}

/* ---- usage errors ---- */

int zn_verb_unknown(const char *name, struct zn_problem *problem)
{
    const char *best = NULL;
    size_t distance = SIZE_MAX;
    char hint[128] = "to list the subcommands, run: zmqnet help";
    for (size_t v = 0; v < ZN_VERBS_N; v++)
        if (zn_word_nearer(name, zn_verbs[v].name, &distance))
            best = zn_verbs[v].name;
    if (best != NULL)
        snprintf(hint, sizeof hint, "did you mean %s?", best);
    return zn_problem_set(problem, ZN_PROBLEM_USAGE, hint, "unknown subcommand %s", name);
}

static int unknown_option(const char *option, enum zn_verb verb, struct zn_problem *problem)
{
    const char *best = NULL;
    size_t distance = SIZE_MAX;
    char word[64], hint[128];
    snprintf(word, sizeof word, "%.*s", (int)strcspn(option, "="), option);
    for (size_t i = 0; i < ROWS && word[1] == '-'; i++)
        if ((verb == ZN_VERBS_N || (zn_option_rows[i].verbs & 1u << verb)) &&
            zn_word_nearer(word + 2, zn_option_rows[i].name, &distance))
            best = zn_option_rows[i].name;
    if (word[1] == '-' && zn_verb_find(word + 2) < ZN_VERBS_N)
        snprintf(hint, sizeof hint, "did you mean the subcommand? Run: zmqnet %s", word + 2);
    else if (best != NULL)
        snprintf(hint, sizeof hint, "did you mean --%s?", best);
    else
        snprintf(hint, sizeof hint, "to list the options, run: zmqnet help %s",
                 verb < ZN_VERBS_N ? zn_verbs[verb].name : "SUBCOMMAND");
    return zn_problem_set(problem, ZN_PROBLEM_USAGE, hint, "unknown option %s", word);
}

/* A name or a file may have been given without its option. */
static int wrong_args(const struct zn_options *o, struct zn_problem *problem)
{
    const struct zn_verb_row *verb = &zn_verbs[o->verb];
    const char *word = o->args_n > verb->args_max ? o->args[verb->args_max] : "";
    const char *json = strstr(word, ".json");
    bool is_file = strchr(word, '/') != NULL || (json != NULL && json[5] == '\0');
    char hint[ZN_HINT_MAX];
    char option = 0;
    if (word[0] != '\0' && (is_file || o->verb == ZN_VERB_check) && o->verb < ZN_VERB_completion)
        option = 'p';
    else if (word[0] != '\0' && find_row(1u << o->verb, 'n') != NULL)
        option = 'n';
    if (option != 0)
        snprintf(hint, sizeof hint, "did you mean `zmqnet %s -%c %s`?", verb->name, option,
                 ZN_QUOTED(word, option == 'p' ? "FILE" : "NAME"));
    else
        snprintf(hint, sizeof hint, "usage: zmqnet %s [options] %s", verb->name, verb->args);
    if (o->args_n < verb->args_min)
        return zn_problem_set(problem, ZN_PROBLEM_USAGE, hint, "%s needs an argument: %s",
                              verb->name, verb->args);
    return zn_problem_set(problem, ZN_PROBLEM_USAGE, hint, "%s: unexpected argument \"%s\"",
                          verb->name, word);
}

/* ---- values ---- */

/* Store a value; NULL: the option was given without a value. False: the value is not allowed. */
static bool store(const struct zn_option *row, const char *value, struct zn_options *o)
{
    void *at = (char *)o + row->offset;
    struct zn_option_list *list = at;
    uint64_t n = 0;
    int rc = 0;
    if (value == NULL && row->kind == ZN_OPTION_COUNT) {
        *(uint64_t *)at += 1;
        return true;
    }
    if (value == NULL)
        value = "1"; /* a flag */
    char bare[64];
    if (row->kind != ZN_OPTION_TEXT && row->kind != ZN_OPTION_LIST) {
        if (!zn_parse_text(value, bare, sizeof bare))
            return false;
        value = bare;
    }
    switch (row->kind) {
    case ZN_OPTION_FLAG: return zn_parse_flag(value, at) == 0;
    case ZN_OPTION_COUNT: return zn_parse_u64(value, 0, 1000, at) == 0;
    case ZN_OPTION_TEXT: *(const char **)at = value; return value[0] != '\0';
    case ZN_OPTION_QUORUM: return zn_parse_quorum(value, at) == 0;
    case ZN_OPTION_LIST:
        if (value[0] == '\0' || list->n == sizeof list->at / sizeof list->at[0])
            return false;
        list->at[list->n++] = value;
        return true;
    case ZN_OPTION_NUMBER: rc = zn_parse_u64(value, row->min, row->max, &n); break;
    case ZN_OPTION_DURATION: rc = zn_parse_duration_us(value, &n); break;
    case ZN_OPTION_SIZE: rc = zn_parse_size(value, &n); break;
    }
    if (rc != 0 || n < row->min || n > row->max)
        return false;
    *(uint64_t *)at = n;
    return true;
}

static int bad_value(const struct zn_option *row, const char *spelled, const char *value,
                     struct zn_problem *problem)
{
    char hint[ZN_HINT_MAX];
    unsigned long long min = row->min;
    unsigned long long max = row->max;
    switch (row->kind) {
    case ZN_OPTION_NUMBER:
        snprintf(hint, sizeof hint, "use a number from %llu to %llu", min, max);
        break;
    case ZN_OPTION_DURATION:
        snprintf(hint, sizeof hint, "use a duration%s with its unit, such as 400ms, 1.5s or 1m30s",
                 min > 0 ? " above 0" : "");
        break;
    case ZN_OPTION_SIZE:
        snprintf(hint, sizeof hint, "use a size from %llu to %llu bytes, such as 32, 64K or 1M",
                 min, max);
        break;
    case ZN_OPTION_FLAG: snprintf(hint, sizeof hint, "use " ZN_FLAG_WORDS); break;
    case ZN_OPTION_COUNT:
        snprintf(hint, sizeof hint, "use a number, which counts as repeating the option");
        break;
    default: snprintf(hint, sizeof hint, "expected %s", row->values);
    }
    return zn_problem_set(problem, ZN_PROBLEM_USAGE, hint, "%s: \"%s\" is not a valid value",
                          spelled, value);
}

/* ---- parsing ---- */

/* The first pass: finds the verb, and the global flags, which decide how errors are printed. */
static int find_verb(struct scanner *scanner, struct zn_options *o, struct zn_problem *problem)
{
    const char *verb = NULL;
    const char *bad = NULL;
    for (struct token t; next_token(scanner, &t);) {
        const struct zn_option *row = t.kind == WORD ? NULL : find_row(EVERY, t.kind);
        if (row != NULL && row->verbs == EVERY && row->kind == FLAG)
            store(row, t.text, o); /* the second pass reports errors */
        if (t.kind == WORD && verb == NULL)
            verb = t.text;
        if (t.kind == '?' && bad == NULL)
            bad = t.text;
    }
    o->verb = verb != NULL ? zn_verb_find(verb) : ZN_VERBS_N;
    if (verb == NULL && (o->help || o->version))
        o->verb = o->help ? ZN_VERB_help : ZN_VERB_version;
    if (bad != NULL) /* first, since its value may have been taken for the verb */
        return unknown_option(bad, o->verb, problem);
    if (o->verb == ZN_VERBS_N && verb != NULL)
        return zn_verb_unknown(verb, problem);
    if (o->verb == ZN_VERBS_N)
        return zn_problem_set(problem, ZN_PROBLEM_USAGE,
                              "to list the subcommands, run: zmqnet help",
                              "a subcommand is missing");
    return 0;
}

static int apply_option(const struct token *t, struct zn_options *o, bool given[ROWS],
                        struct zn_problem *problem)
{
    char spelled[64], hint[64];
    const char *verb = zn_verbs[o->verb].name;
    const struct zn_option *own = find_row(1u << o->verb, t->kind);
    const struct zn_option *row = own != NULL ? own : find_row(EVERY, t->kind);
    assert(row != NULL);
    if (t->kind < LONG)
        snprintf(spelled, sizeof spelled, "-%c/--%s", t->kind, row->name);
    else
        snprintf(spelled, sizeof spelled, "--%s", row->name);
    if (own == NULL) {
        snprintf(hint, sizeof hint, "to list the options, run: zmqnet help %s", verb);
        return zn_problem_set(problem, ZN_PROBLEM_USAGE, hint, "option %s does not apply to %s",
                              spelled, verb);
    }
    if (row->values != NULL && t->text == NULL)
        return zn_problem_set(problem, ZN_PROBLEM_USAGE, "", "option %s needs a value: --%s %s",
                              spelled, row->name, row->values);
    given[row - zn_option_rows] = true;
    o->quorum_given = o->quorum_given || row->offset == AT(quorum);
    if (!store(row, t->text, o))
        return bad_value(row, spelled, t->text, problem);
    return 0;
}

static bool has_variable(const struct zn_option *row, enum zn_verb verb)
{
    /* ZMQNET_HELP would make every command useless. */
    if (row->offset == AT(help) || row->offset == AT(version))
        return false;
    /* zn_command_token() reads these, because an empty token differs from none. */
    if (row->offset == AT(join) || row->offset == AT(join_file))
        return false;
    /* A ZMQNET_ALL that was set for `backup` must not decide what is deleted. */
    bool selects = row->offset == AT(all) || row->offset == AT(call) || row->offset == AT(state);
    return !(selects && (REPAIRING & 1u << verb));
}

/* Apply variables for options that the command line has not `given`. An empty variable counts as
 * unset. */
static int apply_environment(char *const *variables, const bool given[ROWS], struct zn_options *o,
                             struct zn_problem *problem)
{
    static char values[ROWS][PATH_MAX], peers_path[PATH_MAX];
    struct zn_environment environment = {.entries = variables};
    const struct zn_environment_reader reader = {.is_command = true,
                                                 .runs_replica = o->verb == ZN_VERB_serve};
    /* The help must work even if the environment is wrong. */
    if (o->verb < ZN_VERB_completion && !o->help && !o->version)
        zn_environment_check_names(&environment, reader, &o->warning);
    for (size_t i = 0; i < ROWS; i++) {
        const struct zn_option *row = &zn_option_rows[i];
        char name[ZN_OPTION_VARIABLE_MAX];
        if (!(row->verbs & 1u << o->verb) || given[i] || !has_variable(row, o->verb))
            continue;
        zn_option_variable(row, name);
        if (zn_environment_text(&environment, name, values[i]) && !store(row, values[i], o))
            return bad_value(row, name, values[i], problem);
    }
    if (o->peers == NULL)
        o->peers = zn_environment_text(&environment, "PEERS_PATH", peers_path);
    if (environment.error.code == 0)
        return 0;
    return zn_problem_set(problem, ZN_PROBLEM_USAGE, "", "%s", environment.error.text);
}

/* Chooses between the local socket and the network. `typed` has only the options of the command
 * line. --data outranks the environment, and any peers file or key outranks ZMQNET_DATA, because
 * that variable is often set for the replica of the same machine. */
static int choose_connection(const struct zn_options *typed, struct zn_options *o,
                             struct zn_problem *problem)
{
    if (typed->local_data != NULL && typed->key != NULL)
        return zn_problem_set(problem, ZN_PROBLEM_USAGE, "use only one of these options",
                              "--key cannot be combined with --data, because the socket in a data "
                              "directory uses no key");
    if (typed->local_data == NULL && (o->peers != NULL || o->key != NULL))
        o->local_data = NULL;
    o->asks_for_peers = o->local_data != NULL && typed->peers == NULL;
    if (o->asks_for_peers)
        o->peers = "the replica's peers file";
    return 0;
}

int zn_options_parse(int argc, char **argv, char *const *variables, struct zn_options *o,
                     struct zn_problem *problem)
{
    struct scanner scanner;
    struct token t;
    bool verb_seen = false;
    bool given[ROWS] = {0};
    *o = (struct zn_options){.args = argv};
    o->json =
        zn_environment_flag(&(struct zn_environment){.entries = variables}, "ZMQNET_JSON", false);
    scanner_init(&scanner, argc, argv);
    int rc = find_verb(&scanner, o, problem);
    if (rc != 0)
        return rc;
    assert(o->verb < ZN_VERBS_N);
    for (size_t i = 0; i < ROWS; i++)
        if ((zn_option_rows[i].verbs & 1u << o->verb) && zn_option_rows[i].initial != NULL)
            store(&zn_option_rows[i], zn_option_rows[i].initial, o);
    scanner_init(&scanner, argc, argv);
    while (rc == 0 && next_token(&scanner, &t)) {
        if (t.kind != WORD)
            rc = apply_option(&t, o, given, problem);
        else if (verb_seen)
            o->args[o->args_n++] = (char *)t.text;
        else
            verb_seen = true;
    }
    const struct zn_options typed = *o;
    if (rc == 0)
        rc = apply_environment(variables, given, o, problem);
    o->has_inherited_name = o->name != NULL && typed.name == NULL;
    if (typed.backup == NULL && (typed.local_data != NULL || typed.peers != NULL))
        o->backup = NULL; /* the command line asks for the running service */
    o->verbosity -= o->verbose < o->verbosity ? o->verbose : o->verbosity;
    if (rc == 0 && o->help && o->verb != ZN_VERB_help) {
        o->args[0] = (char *)zn_verbs[o->verb].name;
        o->args_n = 1;
        o->verb = ZN_VERB_help;
    } else if (rc == 0 && o->version && !o->help) {
        o->args_n = 0;
        o->verb = ZN_VERB_version;
    }
    if (rc == 0 &&
        (o->args_n < zn_verbs[o->verb].args_min || o->args_n > zn_verbs[o->verb].args_max))
        rc = wrong_args(o, problem);
    o->has_typed_peers = o->peers != NULL;
    if (rc == 0)
        rc = choose_connection(&typed, o, problem);
    if (o->peers == NULL)
        o->peers = "peers.json";
    return rc;
}
