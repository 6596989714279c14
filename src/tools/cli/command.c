/* SPDX-License-Identifier: MIT */
#include "tools/cli/command.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/logger.h"
#include "base/names.h"
#include "base/parse.h"
#include "base/units.h"
#include "mesh/peers/placement.h"
#include "os/clock.h"
#include "tools/cli/keys.h"
#include "tools/cli/limits.h"
#include "tools/cli/notify.h"
#include "tools/cli/output.h"
#include "tools/text/receipt.h"
#include "zmqnet_raft.h"

#define LOCAL_POLL_MS 20
#define LOCAL_RESTART_US ZN_SECOND /* another worker takes over a replica in about this time */

static zmqnet_node *client; /* of this command; NULL: none */
static int received_signal; /* 0: none */

/* ---- exit ---- */

void zn_command_exit(int code)
{
    zn_command_close_client();
    if (received_signal != 0)
        code = zn_output_signal_exit(received_signal);
    exit(zn_output_end(code));
}

int zn_command_report(const struct zn_options *o, struct zn_problem *problem)
{
    struct zn_text object = {0};
    if (received_signal != 0)
        problem->exit = zn_output_signal_exit(received_signal);
    if (o->json)
        zn_problem_object(problem, &object);
    zn_output_text(&object);
    zn_output_problem(problem);
    return problem->exit;
}

int zn_command_problem(const struct zn_options *o, enum zn_problem_kind kind, const char *hint,
                       const char *format, ...)
{
    struct zn_problem problem;
    va_list args;
    va_start(args, format);
    zn_problem_vset(&problem, kind, hint, format, args);
    va_end(args);
    return zn_command_report(o, &problem);
}

/* ---- the peers file ---- */

struct zn_local_replica zn_command_local_replica(const struct zn_options *o)
{
    bool is_wait = o->verb == ZN_VERB_wait; /* which may start before the replica does */
    uint64_t until_us = zn_clock_us() + (is_wait ? o->timeout_us : LOCAL_RESTART_US);
    struct zn_local_replica replica;
    struct zmqnet_diag diag;
    for (;;) {
        int rc = zn_local_ask(o->local_data, &replica, &diag);
        if (rc == 0)
            return replica;
        bool may_start = rc == ZMQNET_ENEVERSENT || (is_wait && rc == ZMQNET_ECONFIG);
        if (!may_start || zn_clock_us() >= until_us || zn_command_signal(LOCAL_POLL_MS) != 0)
            zn_command_fail(o, is_wait && may_start ? ZN_PROBLEM_NO_QUORUM : zn_problem_kind_of(rc),
                            "", "%s", diag.text);
    }
}

zmqnet_peers *zn_command_read_peers(const struct zn_options *o,
                                    struct zmqnet_diag found[ZN_DIAGS_MAX], size_t *n)
{
    static zmqnet_peers *peers;
    int rc = 0;
    *n = 0;
    if (o->local_data != NULL) /* also with -p, because it says why the socket cannot be used */
        peers = zn_command_local_replica(o).peers;
    if (o->local_data != NULL && !o->asks_for_peers)
        zmqnet_peers_free(&peers);
    if (!o->asks_for_peers)
        rc = zmqnet_peers_load(o->peers, &peers, found, ZN_DIAGS_MAX, n);
    if (rc != 0 && rc != ZMQNET_ECONFIG)
        zn_command_fail(o, zn_problem_kind_of(rc), "", "%s: %s", o->peers, zmqnet_error_text(rc));
    if (*n > ZN_DIAGS_MAX)
        *n = ZN_DIAGS_MAX;
    if (o->warning.text[0] != '\0' && *n < ZN_DIAGS_MAX)
        found[(*n)++] = o->warning;
    return peers;
}

zmqnet_peers *zn_command_peers(const struct zn_options *o, bool warnings)
{
    static struct zmqnet_diag found[ZN_DIAGS_MAX];
    int code = 0; /* of the first error, which JSON has */
    size_t n;
    zmqnet_peers *peers = zn_command_read_peers(o, found, &n);
    for (size_t i = 0; i < n; i++)
        if (found[i].code != 0 && code == 0)
            code = zn_command_problem(o, ZN_PROBLEM_CONFIG, "", "%s", found[i].text);
        else if (peers == NULL || (warnings && !o->quiet))
            zn_output_warn("%s", found[i].text);
    if (peers == NULL)
        zn_command_exit(code);
    /* The log of a replica may know a name that the file has dropped. */
    if (o->name != NULL && !(o->verb == ZN_VERB_serve && o->data != NULL))
        zn_command_check_name(o, peers, o->name);
    if (o->to != NULL)
        zn_command_check_name(o, peers, o->to);
    if (o->quorum > (int)zmqnet_peers_count(peers))
        zn_command_fail(o, ZN_PROBLEM_USAGE, "use all, majority or a smaller number",
                        "--quorum is %d, but the number of replicas is only %zu", o->quorum,
                        zmqnet_peers_count(peers));
    return peers;
}

void zn_command_check_name(const struct zn_options *o, const zmqnet_peers *peers, const char *name)
{
    struct zn_text names = {0};
    if (name != NULL && zmqnet_peers_find(peers, name) >= 0)
        return;
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++)
        zn_text_printf(&names, "%s%s", i > 0 ? ", " : "", zmqnet_peers_get(peers, i)->name);
    if (name == NULL)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "",
                        "%s needs the name of a replica. Set -n NAME or ZMQNET_NAME to one of: %s",
                        zn_verbs[o->verb].name, zn_text_string(&names));
    zn_command_fail(o, ZN_PROBLEM_USAGE, "", "%s contains no replica named %s. It lists %s",
                    o->peers, name, zn_text_string(&names));
}

/* ---- client and log ---- */

/* Nothing is logged per message, so 0 and 1 are the same for a daemon. Other commands report
 * failures in their results, which log messages would only duplicate. */
enum zmqnet_level zn_command_level(const struct zn_options *o, bool is_daemon)
{
    uint64_t v = o->verbosity;
    if (o->quiet || (!is_daemon && v > 1))
        return ZMQNET_LEVEL_ERROR;
    if (is_daemon && v > 0)
        v--;
    return (enum zmqnet_level)v;
}

void zn_command_log_line(const struct zn_options *o, enum zmqnet_level level, const char *id,
                         const char *text, struct zn_text *out)
{
    static const int priorities[] = {7, 6, 4, 3}; /* of syslog: debug, info, warning, error */
    static const char *const colours[] = {"\033[2m", "", "\033[33m", "\033[31m"};
    const char *none = getenv("NO_COLOR");
    bool colour = !o->no_color && (none == NULL || none[0] == '\0') && isatty(STDERR_FILENO);
    char time[32];
    struct timespec now;
    struct tm utc;
    clock_gettime(CLOCK_REALTIME, &now);
    strftime(time, sizeof time, "%Y-%m-%dT%H:%M:%S", gmtime_r(&now.tv_sec, &utc));
    if (zn_notify_is_journal(STDERR_FILENO))
        zn_text_printf(out, "<%d>", priorities[level]);
    zn_text_control(out, colour ? colours[level] : "");
    zn_text_printf(out, "%s.%03ldZ %-5s %s %s", time, now.tv_nsec / 1000000, zn_level_name(level),
                   id, text);
    zn_text_control(out, colour ? "\033[0m\n" : "\n");
}

/* Runs in the loop of the node. */
static void log_to_stderr(enum zmqnet_level level, const char *id, const char *text, void *arg)
{
    struct zn_text line = {0};
    zn_command_log_line(arg, level, id, text, &line);
    zn_output_stderr(&line);
}

void zn_command_raise_fd_limit(void)
{
    struct rlimit files;
    if (getrlimit(RLIMIT_NOFILE, &files) != 0 || files.rlim_cur >= ZN_FILES_MAX)
        return;
    files.rlim_cur = files.rlim_max < ZN_FILES_MAX ? files.rlim_max : ZN_FILES_MAX;
    setrlimit(RLIMIT_NOFILE, &files); /* zmqnet_open() reports a low limit */
}

void zn_command_check_descriptor(const struct zn_options *o, int fd)
{
    if (fd < 0)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "raise the limit on open files with ulimit -n",
                        "cannot create a file descriptor: %s", strerror(errno));
}

void zn_command_range(const struct zn_options *o, const char *text, uint64_t *first, uint64_t *last)
{
    char before[32] = "";
    const char *dots = strstr(text, "..");
    if (dots)
        snprintf(before, sizeof before, "%.*s", (int)(dots - text), text);
    if (!dots || zn_parse_u64(before, 0, UINT64_MAX, first) != 0 ||
        zn_parse_u64(dots + 2, *first, UINT64_MAX, last) != 0)
        zn_command_fail(o, ZN_PROBLEM_USAGE,
                        "use FIRST..LAST, such as 17..20, or 17..17 for one entry",
                        "%s is not a range of entries", text);
}

const struct zn_given_token *zn_command_token(const struct zn_options *o, const char *typed)
{
    static struct zn_given_token token;
    struct zn_environment environment = {.entries = environ};
    char input[PATH_MAX] = "";
    if (typed != NULL && o->join_file != NULL)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "leave out one of the two",
                        "a token cannot be combined with --join-file");
    const char *named = typed != NULL ? typed : o->join_file;
    if (named != NULL && strcmp(named, "-") == 0) {
        (void)!fread(input, 1, sizeof input - 1, stdin);
        (void)zn_parse_text(input, token.text, sizeof token.text);
        stpcpy(token.absence, token.text[0] == '\0' ? "standard input has no token" : "");
        return &token;
    }
    zn_environment_token(&environment, typed, o->join_file, &token);
    if (typed != NULL) /* it is part of argv, which other users can read */
        memset((char *)typed, 'x', strlen(typed));
    if (environment.error.code != 0)
        zn_command_fail(o, ZN_PROBLEM_CONFIG, "", "%s", environment.error.text);
    return &token;
}

bool zn_command_read_up_to(const struct zn_options *o, size_t bytes_max, struct zn_text *input)
{
    char chunk[65536];
    ssize_t n;
    while (input->n <= bytes_max && (n = read(STDIN_FILENO, chunk, sizeof chunk)) != 0) {
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            zn_command_fail(o, ZN_PROBLEM_USAGE, "", "standard input cannot be read: %s",
                            strerror(errno));
        zn_text_bytes(input, chunk, (size_t)n);
        if (input->failed)
            zn_command_fail(o, ZN_PROBLEM_USAGE, "", "out of memory while reading standard input");
    }
    return input->n <= bytes_max;
}

void zn_command_read_input(const struct zn_options *o, struct zn_text *input)
{
    if (!zn_command_read_up_to(o, ZMQNET_MESSAGE_MAX, input)) {
        struct zn_problem problem;
        bool is_for_log = o->ordered || o->verb == ZN_VERB_query;
        zn_problem_too_large(&problem, input->n, true,
                             is_for_log ? ZMQNET_ENTRY_MAX : ZMQNET_MESSAGE_MAX);
        zn_command_exit(zn_command_report(o, &problem));
    }
    if (input->n == 0)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "to send an empty message, pass \"\" as the argument",
                        "standard input is empty, so nothing was sent");
}

struct zmqnet_call zn_command_call(const struct zn_options *o)
{
    uint64_t attempt_ms = (o->timeout_us + 999) / 1000;
    assert(o->retries > 0);
    if (attempt_ms > ZMQNET_TIMEOUT_MAX_MS / o->retries)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "reduce either option",
                        "--timeout (%s) times --retries (%ju) exceeds the limit of %u s",
                        ZN_DURATION(o->timeout_us), o->retries, ZMQNET_TIMEOUT_MAX_MS / 1000);
    return (struct zmqnet_call){
        .timeout_ms = (uint32_t)(attempt_ms * o->retries),
        .attempts = (uint32_t)o->retries,
        .quorum = o->quorum,
    };
}

zmqnet_node *zn_command_client(const struct zn_options *o, const zmqnet_peers *peers,
                               const char *via, bool starts)
{
    char path[ZN_KEY_PATH_MAX];
    struct zmqnet_options options = {
        .via = via,
        .key = o->local_data == NULL ? zn_keys_path(o, peers, "client", path) : NULL,
        .data_dir = o->local_data,
        .logger = log_to_stderr,
        .logger_arg = (void *)o,
        .log_level = zn_command_level(o, false),
        .queued = starts,
    };
    struct zmqnet_diag diag = {0};
    zmqnet_node *node;
    int rc = zmqnet_open(&node, peers, &options, &diag);
    if (rc == 0 && starts) {
        zn_command_close_client();
        client = node;
        rc = zmqnet_start(node);
    }
    if (rc != 0)
        zn_command_fail(o, zn_problem_kind_of(rc), "", "%s", zn_diag_text(&diag, rc));
    return node;
}

const char *zn_command_shard_name(const struct zn_options *o)
{
    static char name[ZN_NAME_MAX + 1];
    zmqnet_peers *peers = zn_command_peers(o, false);
    bool is_found =
        zn_shard_name_of_key(name, peers, o->log_name, o->shard_key, strlen(o->shard_key));
    zmqnet_peers_free(&peers);
    if (!is_found)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "select the sharded log with --log-name",
                        "--shard-key requires a log that has \"shards\" in the peers file");
    return name;
}

void zn_command_check_log_name(const struct zn_options *o)
{
    if (o->log_name != NULL && !zn_name_is_valid(o->log_name))
        zn_command_fail(o, ZN_PROBLEM_USAGE, "to list the logs, run: zmqnet status",
                        "--log-name: \"%s\" is not a valid name. A name consists of at most 64 "
                        "letters, digits, dots, underscores and hyphens",
                        o->log_name);
}

struct zn_log_request zn_command_log_request(const struct zn_options *o,
                                             enum zn_log_operation operation)
{
    zn_command_check_log_name(o);
    struct zn_log_request request = {.operation = operation};
    zn_log_request_set_name(&request, o->log_name);
    return request;
}

struct zn_log_answer zn_command_ask_log(const struct zn_options *o, const char *to,
                                        const struct zn_log_request *request, uint32_t timeout_ms)
{
    const struct zmqnet_call call = {
        .timeout_ms = timeout_ms, .idempotent = true, .channel = ZMQNET_CHANNEL_LOG};
    uint8_t message[ZN_LOG_REQUEST_HEAD_BYTES];
    struct zn_log_answer answer;
    assert(client != NULL);
    assert(zn_log_request_bytes_max(request) <= sizeof message);
    size_t bytes = zn_log_request_encode(request, message);
    int rc = zmqnet_request(client, to, message, bytes, &call, &answer.receipt);
    if (answer.receipt == NULL)
        zn_command_fail(o, zn_problem_kind_of(rc), "", "%s", zmqnet_error_text(rc));
    answer.response = zn_log_response_of(answer.receipt, request->operation);
    return answer;
}

void zn_command_log_problem(const struct zn_log_answer *answer, const char *via,
                            const zmqnet_peers *peers, struct zn_problem *problem)
{
    const struct zn_log_response *response = &answer->response;
    int in_mesh = answer->receipt->status;
    struct zn_text why = {0};
    zn_text_escaped(&why, response->text, response->text_bytes);
    enum zmqnet_right needed = zn_log_needed_right(response->operation, ZMQNET_AUTHORITY_ORDINARY);
    bool lacks_right = answer->receipt->cause == ZMQNET_CAUSE_NO_RIGHT;
    if (in_mesh != 0 && in_mesh != ZMQNET_EREFUSED && !lacks_right)
        zn_receipt_problem(answer->receipt, via, peers, problem);
    else if (lacks_right || response->status == ZMQNET_ESECURITY)
        zn_problem_set(problem, ZN_PROBLEM_SECURITY,
                       "pass --key with a key that has this right, or use --data on a replica's "
                       "machine. To list the keys, run: zmqnet keys show",
                       "%s: this operation needs the right \"%s\", which your key does not have",
                       via, zmqnet_right_name(needed));
    else if (why.n == 0)
        zn_append_problem(via, response->status, problem);
    else if (response->status == ZMQNET_ENOLOG)
        zn_problem_set(problem, ZN_PROBLEM_CONFIG,
                       "select a log with --log-name, and a shard with --shard-key", "%s: %s", via,
                       zn_text_string(&why));
    else
        zn_problem_set(problem,
                       response->status == ZMQNET_ECLUSTER ? ZN_PROBLEM_FAILED : ZN_PROBLEM_REFUSED,
                       "", "%s: %s", via, zn_text_string(&why));
    zn_text_free(&why);
}

void zn_command_close_client(void) { zmqnet_close(&client); }

/* ---- signals ---- */

void zn_command_block_signals(void)
{
    sigset_t set = zn_output_stop_signals();
    pthread_sigmask(SIG_BLOCK, &set, NULL);
}

int zn_command_signal_fd(const struct zn_options *o, int also)
{
    sigset_t set = zn_output_stop_signals();
    if (also != 0)
        sigaddset(&set, also);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    int fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    zn_command_check_descriptor(o, fd);
    return fd;
}

int zn_command_signal(unsigned timeout_ms)
{
    if (received_signal != 0)
        return received_signal;
    sigset_t set = zn_output_stop_signals();
    struct timespec timeout = zn_timespec(timeout_ms * ZN_MS);
    int signal = sigtimedwait(&set, NULL, &timeout);
    if (signal > 0)
        received_signal = signal;
    return received_signal;
}

int zn_command_names_width(const zmqnet_peers *peers)
{
    size_t widest = 0;
    for (size_t i = 0; i < zmqnet_peers_count(peers); i++) {
        size_t width = strlen(zmqnet_peers_get(peers, i)->name);
        if (width > widest)
            widest = width;
    }
    return (int)widest;
}
