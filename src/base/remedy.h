/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_REMEDY_H
#define ZN_BASE_REMEDY_H

#include "zmqnet.h"

#define ZN_REMEDY_MAX 384

/* Why a stranger is refused, and the two cures. */
#define ZN_STRANGER_TEXT                                                                           \
    "without keys, a replica admits only the clients on its own machine and at the addresses of "  \
    "the hosts in its "                                                                            \
    "peers file. Give the mesh keys with `zmqnet keys init`, or admit every client with "          \
    "\"security\": \"none\" in the replicas' peers file (or ZMQNET_SECURITY=none at the "          \
    "replicas). Then restart the replicas"

#define ZN_FENCED_TEXT                                                                             \
    "the machine no longer belongs to its cluster, because it was removed, or the cluster has "    \
    "recovered without it. Use another machine, or join this one with a new token"

/* Advice about a replica that cannot be reached for this cause, or "" if there is none. The advice
 * must suit any program that runs a replica, and not only `zmqnet serve`. The result of the macro
 * lives until the end of the enclosing block. */
#define ZN_REMEDY(name, cause, is_managed)                                                         \
    zn_remedy(name, cause, is_managed, (char[ZN_REMEDY_MAX]){0})
const char *zn_remedy(const char *name, enum zmqnet_cause cause, bool is_managed,
                      char out[ZN_REMEDY_MAX]);

/* ---- suggested commands ---- */

/* Leaves room in struct zmqnet_diag for a sentence, and for 200 bytes that name the file. */
constexpr size_t ZN_QUOTED_MAX = 224;

/* Quotes a path or another word for a POSIX shell, so that a suggested command can be pasted. The
 * result is one line of printable text, which no log alters. A path cannot be taken for an option.
 *
 * If the word is too long, or ends with a newline, these macros give the placeholder instead,
 * because a part of a path could name another file. The result lives until the end of the enclosing
 * block. */
#define ZN_QUOTED_PATH(path) zn_quote(path, true, "PATH", (char[ZN_QUOTED_MAX]){0})
#define ZN_QUOTED(word, placeholder) zn_quote(word, false, placeholder, (char[ZN_QUOTED_MAX]){0})
[[nodiscard]] const char *zn_quote(const char *word, bool is_path, const char *placeholder,
                                   char out[ZN_QUOTED_MAX]);

#endif
