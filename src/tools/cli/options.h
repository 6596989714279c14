/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_OPTIONS_H
#define ZN_TOOLS_CLI_OPTIONS_H

#include <limits.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"
#include "tools/text/problem.h"

/* Every verb: name, arguments (text, fewest, most), help. A new verb needs a row here, a file
 * verbs/NAME.c with zn_cmd_NAME(), and the rows of its options in options.c. */
#define ZN_VERBS(X)                                                                                \
    X(serve, "", 0, 0, "run one replica until SIGTERM or SIGINT")                                  \
    X(up, "", 0, 0, "run all replicas of the peers file on this machine, until Ctrl-C")            \
    X(send, "[MESSAGE...]", 0, INT_MAX, "send messages to all replicas, through one of them")      \
    X(query, "BODY", 1, 1, "query the replicated state, or watch it for changes")                  \
    X(wait, "", 0, 0, "wait until the replicas reach their quorum")                                \
    X(status, "", 0, 0, "show the health of the replicas and their logs, and what to fix")         \
    X(top, "", 0, 0, "show how busy each replica is, every second")                                \
    X(bench, "", 0, 0, "put load on the mesh and measure it")                                      \
    X(check, "", 0, 0, "validate the peers file, and show where it places shards")                 \
    X(keys, "init|new NAME|show", 1, 2,                                                            \
      "create the keys of a mesh, create one key, or list the keys")                               \
    X(cluster, "OPERATION [ARGUMENT...]", 1, 17,                                                   \
      "create, invite, join, remove, meet, rotate, grant, revoke, recover or old-copies")          \
    X(reload, "", 0, 0, "make each replica reload its peers file and its key")                     \
    X(trace, "ID", 1, 1, "show the timeline of a message")                                         \
    X(backup, "FILE", 1, 1, "write an online backup of the replicated state to a file")            \
    X(export, "FILE", 1, 1, "write the data of a service to a SQLite file, or as JSON Lines")      \
    X(sql, "QUERY|- [VALUE...]", 1, INT_MAX, "run a SQL query on a copy of a service's data")      \
    X(work, "", 0, 0, "show the timers and tasks of a service")                                    \
    X(retry, "[ID...]", 0, INT_MAX, "retry failing or suspended timers and tasks now")             \
    X(discard, "[ID...]", 0, INT_MAX, "delete timers and tasks without running them")              \
    X(resume, "", 0, 0, "let a copy of a service run its timers and tasks")                        \
    X(reset_clock, "", 0, 0, "set the time of a service back, after a clock was ahead")            \
    X(shorten_keys, "DURATION|off", 1, 1, "shorten the lifetime of a service's idempotency keys")  \
    X(inspect, "PATH", 1, 1, "verify and describe a data directory or a backup, offline")          \
    X(remove, "DATA_DIR", 1, 1, "remove a log from the data directory of a stopped replica")       \
    X(diff, "FIRST..LAST", 1, 1, "show log entries, and each replica's reply to them")             \
    X(completion, "bash|zsh|fish", 1, INT_MAX, "print a completion script for a shell")            \
    X(version, "", 0, 0, "print the version")                                                      \
    X(help, "[SUBCOMMAND]", 0, 1, "print this summary, or the options of a subcommand")

enum zn_verb {
#define ZN_VERB_ENUM(name, args, min, max, help) ZN_VERB_##name,
    ZN_VERBS(ZN_VERB_ENUM)
#undef ZN_VERB_ENUM
        ZN_VERBS_N
};

struct zn_verb_row {
    const char *name, *args;
    int args_min, args_max;
    const char *help;
};
extern const struct zn_verb_row zn_verbs[ZN_VERBS_N];

enum zn_option_kind {
    ZN_OPTION_FLAG,     /* bool */
    ZN_OPTION_COUNT,    /* a uint64_t that counts how often the option is given */
    ZN_OPTION_TEXT,     /* const char * */
    ZN_OPTION_NUMBER,   /* uint64_t, min..max */
    ZN_OPTION_DURATION, /* uint64_t microseconds, min..max */
    ZN_OPTION_QUORUM,   /* int, as in struct zmqnet_call */
    ZN_OPTION_SIZE,     /* uint64_t bytes, min..max */
    ZN_OPTION_LIST,     /* struct zn_option_list; each use adds one element */
};

struct zn_option {
    /* The option's name without "--". Its environment variable is ZMQNET_ followed by the name in
     * upper case, with '_' for '-'. */
    const char *name;
    char letter; /* the short option; 0: none */
    enum zn_option_kind kind;
    uint32_t verbs; /* the verbs that accept the option, as bits (1 << verb) */
    size_t offset;  /* the offset of the value in struct zn_options */
    /* The placeholder for the value in the help text, or NULL if the option takes no value. */
    const char *values;
    const char *initial; /* the default, as the user would write the value; NULL: none */
    const char *help;
    uint64_t min, max;
};

#define ZN_EVERY_VERB ((1u << ZN_VERBS_N) - 1)
static_assert(ZN_VERBS_N < 32, "a set of verbs is a 32-bit mask");

/* The option table, in the order of the help text. Rows with the same name or letter must either
 * all take a value, or all take none. */
extern const struct zn_option zn_option_rows[];
extern const size_t zn_option_rows_n;

/* zn_option_variable() writes the name of an option's environment variable, such as
 * "ZMQNET_SOME_FLAG". */
#define ZN_OPTION_VARIABLE_MAX 40
void zn_option_variable(const struct zn_option *row, char out[ZN_OPTION_VARIABLE_MAX]);

struct zn_option_list {
    const char *at[ZN_REPLICAS_MAX];
    size_t n;
};

/* A parsed command line. Strings belong to argv, to the table, or to a static buffer that the
 * next zn_options_parse() overwrites. */
struct zn_options {
    enum zn_verb verb;
    char **args; /* the words after the verb */
    int args_n;
    const char *peers, *name, *to, *listen, *key, *dir, *http, *http_token, *http_write_token,
        *entries;
    const char *log_name; /* --log-name, or NULL to use the replica's only log */
    const char *shard_key;
    /* `data` is the data directory, and `restore` is a backup to bootstrap the log from. */
    const char *data, *restore;
    const char *backups; /* as zn_backup_schedule_parse() accepts it */
    /* The data directory whose socket a client uses, or NULL to use the network. */
    const char *local_data;
    /* The replica in local_data supplies the peers file, and `peers` is only for messages. */
    bool asks_for_peers;
    /* `name` comes from ZMQNET_NAME, which is often set for the replica of the same machine. */
    bool has_inherited_name;
    bool replace, restore_as_copy, restore_other_log;
    bool ordered, force, log, survivors, all, accept, watch, records;
    bool json, quiet, no_color, help, version, restart, restart_empty;
    bool quorum_given;  /* --quorum was given on the command line */
    uint64_t verbose;   /* how often -v was given; already subtracted from verbosity */
    uint64_t verbosity; /* 0..4; lower is more verbose */
    uint64_t timeout_us, delay_us, uptime_us;
    uint64_t retries;
    int quorum;

    /* The options of a managed cluster. */
    const char *advertise, *role, *may;
    const char *join, *join_file; /* only from the command line; zn_command_token() has the token */
    bool create, set_aside, stolen;
    bool has_typed_peers; /* the peers file was named, and is not just the default */

    /* The options of `zmqnet export` and `zmqnet sql`. */
    const char *backup;
    bool jsonl;

    /* The options of `zmqnet work`, `zmqnet retry` and `zmqnet discard`. */
    const char *call, *state;

    /* The options of `zmqnet bench`. */
    struct zn_option_list names;
    const char *results;
    bool disabled;
    uint64_t duration_us, warmup_us;
    uint64_t clients, size;
    uint64_t inflight, rate; /* 0 if the option was not given */

    struct zmqnet_diag warning; /* about unknown variables, unless its text is "" */
};

/* Parse argv[1..argc). `variables` is in the form of environ(7). Reorders argv: the words after the
 * verb move to the front. The command line overrides the environment, which overrides the default
 * of the table. A bad value of a variable is not an error if the option is also on the command
 * line. Prints nothing. Returns 0, or an exit code with *problem filled in; options->json is set
 * correctly in both cases. */
int zn_options_parse(int argc, char **argv, char *const *variables, struct zn_options *options,
                     struct zn_problem *problem);

/* Returns the verb with this name, or ZN_VERBS_N if there is none. */
enum zn_verb zn_verb_find(const char *name);
/* Describes in *problem that there is no verb with this name, and suggests a similar verb. Returns
 * the exit code. */
int zn_verb_unknown(const char *name, struct zn_problem *problem);

#endif
