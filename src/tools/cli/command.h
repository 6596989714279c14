/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_COMMAND_H
#define ZN_TOOLS_CLI_COMMAND_H

#include "mesh/wire/log_protocol.h"
#include "tools/cli/options.h"
#include "tools/text/hints.h"
#include "zmqnet.h"

/* Shared by all verbs: exiting, the peers file, a client, logging, signals. The peers file and the
 * client live until the process exits. Main thread only. */

#define ZN_DIAGS_MAX 256

/* Exit with this code, or with that of a received signal. */
_Noreturn void zn_command_exit(int code);
/* Print a problem on stderr, and with --json also on stdout. Returns its exit code, or that of a
 * received signal. */
int zn_command_report(const struct zn_options *o, struct zn_problem *problem);
/* The same, with the arguments of zn_problem_set(). */
int zn_command_problem(const struct zn_options *o, enum zn_problem_kind kind, const char *hint,
                       const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Report such a problem, and exit with its code. */
#define zn_command_fail(...) zn_command_exit(zn_command_problem(__VA_ARGS__))

/* Read options->peers, and fill in its errors and warnings, and those of the environment. Returns
 * NULL if there are errors. */
zmqnet_peers *zn_command_read_peers(const struct zn_options *o,
                                    struct zmqnet_diag found[ZN_DIAGS_MAX], size_t *n);
/* The same, but reports all errors and exits; with `warnings` it reports those too. Also validates
 * --name, --to and --quorum against the file. */
zmqnet_peers *zn_command_peers(const struct zn_options *o, bool warnings);
/* Exits if the name is NULL or not in the peers file. */
void zn_command_check_name(const struct zn_options *o, const zmqnet_peers *peers, const char *name);

/* Parse FIRST..LAST, or exit. */
void zn_command_range(const struct zn_options *o, const char *text, uint64_t *first,
                      uint64_t *last);
/* All of standard input, byte for byte: a trailing newline belongs to the message. Exits if it is
 * empty, because cron and other programs start jobs with empty input. */
void zn_command_read_input(const struct zn_options *o, struct zn_text *input);

/* The call of --timeout, --retries and --quorum. */
struct zmqnet_call zn_command_call(const struct zn_options *o);
/* Open a client of replica `via`, or of any. `starts`: it is the client of this command, has its
 * own thread, and zmqnet_take() has the results of its calls. Otherwise the caller drives and
 * closes it. */
zmqnet_node *zn_command_client(const struct zn_options *o, const zmqnet_peers *peers,
                               const char *via, bool starts);
/* Of the shard that has --shard-key; static. Exits if the peers file has no such log. */
const char *zn_command_shard_name(const struct zn_options *o);
/* Exits if --log-name is no valid name. */
void zn_command_check_log_name(const struct zn_options *o);
/* A request to the replicated log that --log-name names. */
struct zn_log_request zn_command_log_request(const struct zn_options *o,
                                             enum zn_log_operation operation);
/* The answer to that. The response points into the receipt, which the caller frees. */
struct zn_log_answer {
    zmqnet_receipt *receipt;
    struct zn_log_response response;
};
/* Ask a replica, or any if `to` is NULL. The request has no body, and may arrive twice. */
struct zn_log_answer zn_command_ask_log(const struct zn_options *o, const char *to,
                                        const struct zn_log_request *request, uint32_t timeout_ms);
/* What has gone wrong with it, in the mesh or at the replica `via`. */
void zn_command_log_problem(const struct zn_log_answer *answer, const char *via,
                            const zmqnet_peers *peers, struct zn_problem *problem);
/* Close the client of this command, if it has one. */
void zn_command_close_client(void);
/* Exits, reporting errno, if fd is negative. */
void zn_command_check_descriptor(const struct zn_options *o, int fd);
/* Raise the soft limit of open files for commands with many connections. Children inherit the
 * limit. */
void zn_command_raise_fd_limit(void);
/* The error message of a failed library call: the diagnostic if any, else the text of the code. */
static inline const char *zn_diag_text(const struct zmqnet_diag *diag, int rc)
{
    return diag->text[0] != '\0' ? diag->text : zmqnet_error_text(rc);
}

/* The lowest level to log. `is_daemon`: for `serve` and `up`, which log from info on; other
 * commands log only errors by default. */
enum zmqnet_level zn_command_level(const struct zn_options *o, bool is_daemon);
/* Formats a log line for standard error: time, level, id, text. */
void zn_command_log_line(const struct zn_options *o, enum zmqnet_level level, const char *id,
                         const char *text, struct zn_text *out);

/* Block SIGINT and SIGTERM in this thread and in threads started later. Call this before a node is
 * opened. */
void zn_command_block_signals(void);
/* The same, for a command with a loop: returns a descriptor from which the signals are read. `also`
 * is one more; 0: none. */
int zn_command_signal_fd(const struct zn_options *o, int also);
/* Wait for SIGINT or SIGTERM. Returns the first one that came, also earlier, or 0 after
 * timeout_ms. */
int zn_command_signal(unsigned timeout_ms);
/* timeout(1) and service managers send SIGTERM to the process and then to its whole group: two
 * signals within this time count as one. */
#define ZN_SAME_SIGNAL_US 100000ull
/* 130 or 143 */
static inline int zn_command_signal_exit(int signal) { return 128 + signal; }

/* The length of the longest name of a replica, for names in a column. */
int zn_command_names_width(const zmqnet_peers *peers);
/* Whether requests are sent to a replica in this state. */
static inline bool zn_command_is_connected(enum zmqnet_state state)
{
    return state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SUSPECT;
}

#endif
