/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_COMMAND_H
#define ZN_TOOLS_CLI_COMMAND_H

#include "mesh/transport/local.h"
#include "mesh/wire/log_protocol.h"
#include "os/environment.h"
#include "tools/cli/options.h"
#include "tools/text/hints.h"
#include "zmqnet.h"

/* Shared by all verbs: exiting, the peers file, a client, logging, signals. The peers file and the
 * client live until the process exits. Main thread only. */

#define ZN_DIAGS_MAX 256

/* Exits with this code. If SIGINT or SIGTERM was received, exits with the code for that signal
 * instead. */
[[noreturn]] void zn_command_exit(int code);
/* Prints a problem on stderr, and with --json also on stdout. Returns the problem's exit code, or
 * the exit code for SIGINT or SIGTERM if one was received. */
int zn_command_report(const struct zn_options *o, struct zn_problem *problem);
/* Like zn_command_report(), but takes the arguments of zn_problem_set(). */
int zn_command_problem(const struct zn_options *o, enum zn_problem_kind kind, const char *hint,
                       const char *format, ...) __attribute__((format(printf, 4, 5)));
/* Reports a problem like zn_command_problem(), and exits with its code. */
#define zn_command_fail(...) zn_command_exit(zn_command_problem(__VA_ARGS__))

/* Asks the replica in the directory of --data for its name and its peers file. Waits briefly for a
 * replica that is not running, or until the timeout of `wait`. Exits if there is no answer. */
struct zn_local_replica zn_command_local_replica(const struct zn_options *o);
/* Reads the peers file, or asks for it with --data. Fills `found` with the errors and warnings
 * about the file and the environment. Returns NULL if there are errors. */
zmqnet_peers *zn_command_read_peers(const struct zn_options *o,
                                    struct zmqnet_diag found[ZN_DIAGS_MAX], size_t *n);
/* Reads the peers file. If there are errors, reports them all and exits. Also reports warnings if
 * `warnings` is set. Validates --name, --to and --quorum against the file. */
zmqnet_peers *zn_command_peers(const struct zn_options *o, bool warnings);
/* Exits if the name is NULL or not in the peers file. */
void zn_command_check_name(const struct zn_options *o, const zmqnet_peers *peers, const char *name);

/* Parses a range of the form FIRST..LAST into *first and *last. Exits if the text is invalid. */
void zn_command_range(const struct zn_options *o, const char *text, uint64_t *first,
                      uint64_t *last);
/* Reads the token for a join, into a static buffer. `typed` is the token on the command line, "-"
 * for standard input, or NULL. Call this function only once. Exits if a setting is wrong. */
const struct zn_given_token *zn_command_token(const struct zn_options *o, const char *typed);
/* Reads all of standard input. Returns false if that is longer than `bytes_max`. */
[[nodiscard]] bool zn_command_read_up_to(const struct zn_options *o, size_t bytes_max,
                                         struct zn_text *input);
/* Reads all of standard input unchanged, so a trailing newline belongs to the message. Exits if the
 * input is empty, because cron and other programs start jobs with empty input. */
void zn_command_read_input(const struct zn_options *o, struct zn_text *input);

/* Returns the call options that --timeout, --retries and --quorum specify. */
struct zmqnet_call zn_command_call(const struct zn_options *o);
/* Opens a client of the replica `via`, or of any replica if `via` is NULL. If `starts` is set, the
 * client becomes the client of this command. It then runs in its own thread, and zmqnet_take()
 * returns the results of its calls. Otherwise the caller must drive and close the client. */
zmqnet_node *zn_command_client(const struct zn_options *o, const zmqnet_peers *peers,
                               const char *via, bool starts);
/* Returns the name of the shard that contains --shard-key, in a static buffer. Exits if the peers
 * file has no such log. */
const char *zn_command_shard_name(const struct zn_options *o);
/* Exits if --log-name is not a valid name. */
void zn_command_check_log_name(const struct zn_options *o);
/* Returns a request to the replicated log that --log-name names. */
struct zn_log_request zn_command_log_request(const struct zn_options *o,
                                             enum zn_log_operation operation);
/* The answer to a log request. The response points into the receipt, which the caller frees. */
struct zn_log_answer {
    zmqnet_receipt *receipt;
    struct zn_log_response response;
};
/* Sends a log request to the replica `to`, or to any replica if `to` is NULL. The request has no
 * body, and may arrive twice. */
struct zn_log_answer zn_command_ask_log(const struct zn_options *o, const char *to,
                                        const struct zn_log_request *request, uint32_t timeout_ms);
/* Describes in *problem why a log request failed, either in the mesh or at the replica `via`. */
void zn_command_log_problem(const struct zn_log_answer *answer, const char *via,
                            const zmqnet_peers *peers, struct zn_problem *problem);
/* Close the client of this command, if it has one. */
void zn_command_close_client(void);
/* Exits, reporting errno, if fd is negative. */
void zn_command_check_descriptor(const struct zn_options *o, int fd);
/* Raise the soft limit of open files for commands with many connections. Children inherit the
 * limit. */
void zn_command_raise_fd_limit(void);
/* Returns the error message of a failed library call: the diagnostic if any, else the text of the
 * code. */
static inline const char *zn_diag_text(const struct zmqnet_diag *diag, int rc)
{
    return diag->text[0] != '\0' ? diag->text : zmqnet_error_text(rc);
}

/* Returns the lowest level to log. `is_daemon` is set for `serve` and `up`, which by default log
 * the level info and above. Other commands log only errors by default. */
enum zmqnet_level zn_command_level(const struct zn_options *o, bool is_daemon);
/* Formats a log line for standard error: time, level, id, text. */
void zn_command_log_line(const struct zn_options *o, enum zmqnet_level level, const char *id,
                         const char *text, struct zn_text *out);

/* Block SIGINT and SIGTERM in this thread and in threads started later. Call this before a node is
 * opened. */
void zn_command_block_signals(void);
/* Blocks SIGINT and SIGTERM, and returns a descriptor from which a command with an event loop can
 * read them. `also` is an additional signal to handle in this way, or 0. */
int zn_command_signal_fd(const struct zn_options *o, int also);
/* Waits for SIGINT or SIGTERM. Returns the first such signal, even if it arrived before this call,
 * or 0 after timeout_ms. */
int zn_command_signal(unsigned timeout_ms);
/* timeout(1) and service managers send SIGTERM to the process and then to its whole group: two
 * signals within this time count as one. */
#define ZN_SAME_SIGNAL_US 100000ull

/* Returns the length of the longest replica name, for aligning names in a column. */
int zn_command_names_width(const zmqnet_peers *peers);
/* Whether requests are sent to a replica in this state. */
static inline bool zn_command_is_connected(enum zmqnet_state state)
{
    return state == ZMQNET_STATE_UP || state == ZMQNET_STATE_SUSPECT;
}

#endif
