/* SPDX-License-Identifier: MIT */
#include "base/remedy.h"

#include <stdio.h>
#include <string.h>

#include "base/parse.h"

/* A stopped process still accepts TCP connections, like a host behind a firewall. So does a proxy
 * with nobody behind it. */
#define NO_ANSWER                                                                                  \
    "check whether %s is suspended (resume it with kill -CONT), whether another program uses "     \
    "its address (ss -ltnp), or whether a firewall blocks it. If the replica is down behind a "    \
    "proxy, start it"
#define NOT_RUNNING "start %s with its usual program and options"
#define NO_ROUTE "check the network and the machine that runs %s, and start it if it is down"
#define WRONG_ADDRESS "check the address of %s in the peers file"

static const char *const remedies[] = {
    [ZMQNET_CAUSE_CONNECTING] = NO_ANSWER,
    [ZMQNET_CAUSE_TIMEOUT] = NO_ANSWER,
    [ZMQNET_CAUSE_HANDSHAKE] = NO_ANSWER,
    [ZMQNET_CAUSE_NO_HELLO] = NO_ANSWER,
    [ZMQNET_CAUSE_SILENT] = NO_ANSWER,
    [ZMQNET_CAUSE_REFUSED] = NOT_RUNNING,
    [ZMQNET_CAUSE_LEFT] = NOT_RUNNING,
    [ZMQNET_CAUSE_UNREACHABLE] = NO_ROUTE,
    [ZMQNET_CAUSE_RESET] = NO_ROUTE,
    [ZMQNET_CAUSE_UNRESOLVED] = WRONG_ADDRESS,
    [ZMQNET_CAUSE_NAME] = WRONG_ADDRESS,
    [ZMQNET_CAUSE_OURSELVES] = WRONG_ADDRESS,
    [ZMQNET_CAUSE_VERSION] = "use the same version of zmqnet on the sender and on %s",
    [ZMQNET_CAUSE_ONE_WAY] = "check the sender's address in the peers file of %s, and allow "
                             "connections in both directions",
    [ZMQNET_CAUSE_LEGACY] = "ask a replica that runs zmqnet instead, because only replicas can "
                            "talk to the legacy program at %s",
    [ZMQNET_CAUSE_NOT_TEXT] = "send UTF-8 text, or replace the legacy program at %s with zmqnet",
    [ZMQNET_CAUSE_CLASH] = "stop one of the two processes that use the same name, or rename it",
    [ZMQNET_CAUSE_REJECTED] = "check that %s uses the same peers file, accepts messages of this "
                              "size, and has free memory",
    [ZMQNET_CAUSE_REMOVED] = "use another replica, or add %s to the peers file again",
    [ZMQNET_CAUSE_NO_RIGHT] = "use a key with the required right: \"read\" to query, \"send\" to "
                              "send or append, or \"operate\" for the rest. To list the keys, run: "
                              "zmqnet keys show",
    [ZMQNET_CAUSE_UNLISTED] = "give all replicas the same peers file, then run: zmqnet reload",
    [ZMQNET_CAUSE_MESH] =
        "check the address of %s, and that `mesh` is the same in both peers files",
    [ZMQNET_CAUSE_STRANGER] = ZN_STRANGER_TEXT,
    [ZMQNET_CAUSE_SECURITY] =
        "use the same peers file as %s. If its file has changed, restart that replica",
    [ZMQNET_CAUSE_ITS_KEY] = "if you have revoked the key of %s, install the new key on that "
                             "replica. Otherwise, use the same peers file as that replica",
    [ZMQNET_CAUSE_OUR_KEY] =
        "check that the sender uses the right secret key (the zmqnet command takes it with --key). "
        "Unless you have revoked that key, add its public key to the peers file of %s, or in a "
        "managed cluster, grant a new one",
};

/* A managed cluster has no peers file to correct, and no key to install. */
#define MOVED                                                                                      \
    "if %s has lost its data, remove it with `zmqnet cluster remove`, and join it again with a "   \
    "new token. If it only has a new address, pass that address to `zmqnet cluster meet`"
#define MISSED_CHANGE                                                                              \
    "wait until %s has heard of the latest change of the cluster. If its address has changed, "    \
    "pass the new address to `zmqnet cluster meet`"

static const char *const managed_remedies[sizeof remedies / sizeof *remedies] = {
    [ZMQNET_CAUSE_UNRESOLVED] = "check the DNS name of %s. If it has a new address, pass that "
                                "address to `zmqnet cluster meet`",
    [ZMQNET_CAUSE_NAME] = MOVED,
    [ZMQNET_CAUSE_OURSELVES] = MOVED,
    [ZMQNET_CAUSE_MESH] = MOVED,
    [ZMQNET_CAUSE_SECURITY] = MOVED,
    [ZMQNET_CAUSE_ITS_KEY] = MOVED,
    [ZMQNET_CAUSE_ONE_WAY] = "allow connections from %s to the sender",
    [ZMQNET_CAUSE_REJECTED] = "check that %s accepts messages of this size, and has free memory",
    [ZMQNET_CAUSE_REMOVED] = "use another machine, because %s has been removed",
    [ZMQNET_CAUSE_UNLISTED] = MISSED_CHANGE,
    [ZMQNET_CAUSE_NO_RIGHT] = "grant the client a file with the required right: \"read\" to query, "
                              "\"send\" to send or append, or \"operate\" for the rest",
    [ZMQNET_CAUSE_OUR_KEY] = "if %s has missed a change of the cluster, wait for it. Otherwise the "
                             "sender was revoked or removed, so grant it a new file, or join it "
                             "with a new token",
};

const char *zn_remedy(const char *name, enum zmqnet_cause cause, bool is_managed,
                      char out[ZN_REMEDY_MAX])
{
    out[0] = '\0';
    if ((size_t)cause >= sizeof remedies / sizeof *remedies || remedies[cause] == NULL)
        return out;
    const bool differs = is_managed && managed_remedies[cause] != NULL;
    snprintf(out, ZN_REMEDY_MAX, differs ? managed_remedies[cause] : remedies[cause], name);
    return out;
}

/* ---- suggested commands ---- */

#define PLAIN "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789%+,-./:@_"

/* Returns the new length, which is at least ZN_QUOTED_MAX once the text has been cut off. */
static size_t append(char out[ZN_QUOTED_MAX], size_t n, const char *text)
{
    return n < ZN_QUOTED_MAX ? n + (size_t)snprintf(out + n, ZN_QUOTED_MAX - n, "%s", text) : n;
}

static bool is_printable(const char *word, size_t bytes)
{
    for (size_t i = 0; i < bytes; i++)
        if (zn_utf8_control(word + i, bytes - i) > 0)
            return false;
    return zn_utf8_prefix(word, bytes) == bytes;
}

/* Single quotes protect everything but themselves. Unprintable bytes are left to printf(1), because
 * dash lacks $'...'. */
const char *zn_quote(const char *word, bool is_path, const char *placeholder,
                     char out[ZN_QUOTED_MAX])
{
    const size_t bytes = strlen(word);
    const bool is_plain = bytes > 0 && strspn(word, PLAIN) == bytes;
    const bool needs_printf = !is_printable(word, bytes);
    if (needs_printf && word[bytes - 1] == '\n') /* $(...) would drop it */
        return placeholder;
    size_t n = append(out, 0, is_path && word[0] == '-' ? "./" : "");
    n = append(out, n, needs_printf ? "\"$(printf %b " : "");
    n = append(out, n, is_plain ? "" : "'");
    for (const unsigned char *at = (const unsigned char *)word; *at; at++) {
        char piece[sizeof "\\0377"] = {(char)*at};
        if (needs_printf && (*at < ' ' || *at > '~' || *at == '\\'))
            snprintf(piece, sizeof piece, "\\0%03o", *at);
        n = append(out, n, *at == '\'' ? "'\\''" : piece);
    }
    n = append(out, n, is_plain ? "" : "'");
    n = append(out, n, needs_printf ? ")\"" : "");
    return n < ZN_QUOTED_MAX ? out : placeholder;
}
