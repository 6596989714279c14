/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_TEXT_PROBLEM_H
#define ZN_TOOLS_TEXT_PROBLEM_H

#include <stdarg.h>

#include "tools/text/json.h"
#include "zmqnet.h"

/* The exit codes of the command, besides 0, and 128 + N after signal N. Scripts read these numbers:
 * never renumber. */
enum zn_exit {
    ZN_EXIT_FAILED = 1,    /* any other failure at run time */
    ZN_EXIT_USAGE = 2,     /* usage or configuration; nothing was sent */
    ZN_EXIT_DEGRADED = 3,  /* the mesh has a majority, but not every replica */
    ZN_EXIT_NO_QUORUM = 4, /* the quorum was not reached, or cannot be reached */
    /* the message was sent but not answered in time; it may have taken effect */
    ZN_EXIT_UNKNOWN = 5,
    ZN_EXIT_NEVER_SENT = 6, /* no replica was reached, or the replica's queue is full */
    ZN_EXIT_SECURITY = 7,
    ZN_EXIT_REFUSED = 8, /* the handler refused the message */
};

/* Why a command or an HTTP request failed: name, JSON code, exit code, HTTP status. */
#define ZN_PROBLEMS(X)                                                                             \
    X(USAGE, "usage", ZN_EXIT_USAGE, 400)                                                          \
    X(CONFIG, "config", ZN_EXIT_USAGE, 500)                                                        \
    X(DEGRADED, "degraded", ZN_EXIT_DEGRADED, 503)                                                 \
    X(NO_QUORUM, "no_quorum", ZN_EXIT_NO_QUORUM, 503)                                              \
    X(UNKNOWN, "unknown", ZN_EXIT_UNKNOWN, 504)                                                    \
    X(NEVER_SENT, "never_sent", ZN_EXIT_NEVER_SENT, 503)                                           \
    X(FULL, "full", ZN_EXIT_NEVER_SENT, 503)                                                       \
    X(SECURITY, "security", ZN_EXIT_SECURITY, 500)                                                 \
    X(REFUSED, "refused", ZN_EXIT_REFUSED, 422)                                                    \
    X(FAILED, "failed", ZN_EXIT_FAILED, 503)

enum zn_problem_kind {
#define ZN_PROBLEM_ENUM(name, code, exit, http) ZN_PROBLEM_##name,
    ZN_PROBLEMS(ZN_PROBLEM_ENUM)
#undef ZN_PROBLEM_ENUM
        ZN_PROBLEMS_N
};

#define ZN_HINT_MAX 512

struct zn_problem {
    enum zn_problem_kind kind;
    int exit;               /* the exit code for `kind`; callers may override it */
    char message[4096];     /* what failed; truncated if longer */
    char hint[ZN_HINT_MAX]; /* what to do, or "". Starts with a word that may be capitalised */
};

/* Fills in a problem. Control characters, and bytes that are not UTF-8, become '?'. Returns the
 * exit code. */
int zn_problem_set(struct zn_problem *p, enum zn_problem_kind kind, const char *hint,
                   const char *format, ...) __attribute__((format(printf, 4, 5)));
void zn_problem_vset(struct zn_problem *p, enum zn_problem_kind kind, const char *hint,
                     const char *format, va_list args);
/* Describes a message of `bytes` bytes that exceeds `limit_bytes`, which is a whole number of MiB.
 * `is_partial` means that the message was not read to its end. Returns the exit code. */
int zn_problem_too_large(struct zn_problem *p, uint64_t bytes, bool is_partial,
                         uint64_t limit_bytes);
/* Appends the message, and then the hint as a new sentence. */
void zn_problem_text(const struct zn_problem *p, struct zn_text *out);
/* Returns the kind of problem for an error code of the library. */
enum zn_problem_kind zn_problem_kind_of(int zmqnet_code);
/* Like zn_problem_kind_of(), for an unreachable replica. Returns ZN_PROBLEM_SECURITY if the cause
 * concerns keys. */
enum zn_problem_kind zn_problem_kind_for(int zmqnet_code, enum zmqnet_cause cause);
/* Returns whether a call that has failed in this way may succeed later, without anybody's help. */
bool zn_problem_is_outage(int zmqnet_code, enum zmqnet_cause cause);
/* Returns the JSON code of a kind, such as "no_quorum". */
const char *zn_problem_code(enum zn_problem_kind kind);
unsigned zn_problem_http(enum zn_problem_kind kind);
/* Ends the JSON object and the line of a result. Adds the member "error" first, unless `p` is
 * NULL. */
void zn_problem_json_end(const struct zn_problem *p, struct zn_text *out);
/* Appends a line with a JSON object that contains only the problem. */
void zn_problem_object(const struct zn_problem *p, struct zn_text *out);

#endif
