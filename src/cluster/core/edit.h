/* SPDX-License-Identifier: MIT */
/*
 * The rules for changing the document. The leader of the system log computes each edit from its
 * document and a fresh view, and commits the result as the next version. Any other machine applies
 * the same rules first, and forwards only an edit that would change something.
 *
 *   1. Every edit can be repeated. The caller repeats it until it is done, so a crash of any
 *      machine at any moment needs no cleanup.
 *   2. An edit needs a majority of running voters in every log, both before and after it.
 *   3. A change of names waits until the connected machines have the previous version, because
 *      broadcast quorums intersect only between two consecutive versions. A revocation does not
 *      wait.
 *   4. A token admits one key, and only within ZN_TOKEN_WINDOW_S of its time of issue. A refused
 *      join does not use it up.
 *   5. A joiner must have the cluster's services at their present versions. Otherwise a newer image
 *      would upgrade the cluster by joining it.
 *   6. A joiner only observes, until it has caught up in every log. So its death stops nothing.
 *   7. A leaving machine stays listed, with the role `none`, until every log has committed its
 *      removal, because that commit may need its vote.
 *   8. A stolen key is retired at once. Its machine counts as down, and all invitations are
 *      cancelled, because the thief may have made them.
 *   9. The last running member that can execute a service must stay, unless its key is stolen.
 *  10. A revocation is done when every listed machine has stored it.
 *  11. A log that no program has opened neither moves to new machines nor changes its voters.
 *      So a running machine that has such a log must stay, unless its key is stolen.
 *  12. A log is listed while a machine has it, runs it or has lost it. The last copy of a listed
 *      log must stay, even if its machine is down. If that machine is stolen, the log stays listed
 *      as an orphan, so that it does not begin again by itself.
 *  13. An admission or a grant is done when the connected machines have stored it. A machine that
 *      is behind would refuse the new key, and report its owner as a stranger.
 */
#ifndef ZN_CLUSTER_CORE_EDIT_H
#define ZN_CLUSTER_CORE_EDIT_H

#include "cluster/core/view.h"

#define ZN_TOKEN_EXPIRED_TEXT                                                                      \
    "the token has expired, or was cancelled. A token is valid for an hour, so create a new one"

/* The kinds of edits, as X(name, text). The text is the member "op" of a request. */
#define ZN_EDITS(X)                                                                                \
    X(INVITE, "invite")                                                                            \
    X(ADMIT, "admit")                                                                              \
    X(REMOVE, "remove")                                                                            \
    X(ADD_KEY, "add_key")                                                                          \
    X(RETIRE_KEY, "retire_key")                                                                    \
    X(GRANT, "grant")                                                                              \
    X(REVOKE, "revoke")

enum zn_edit_kind {
#define ZN_EDIT_ENUM(name, text) ZN_EDIT_##name,
    ZN_EDITS(ZN_EDIT_ENUM)
#undef ZN_EDIT_ENUM
};

struct zn_edit {
    enum zn_edit_kind kind;
    char name[ZN_NAME_MAX + 1]; /* of the machine or client; not for INVITE */
    /* The new public key. For RETIRE_KEY, it is the key that stays. Not for REMOVE and REVOKE. */
    uint8_t key[ZN_KEY_BYTES];
    enum zmqnet_role role; /* INVITE */
    enum zmqnet_right may; /* GRANT */

    /* ADMIT */
    uint8_t invitation[ZN_KEY_BYTES];
    char address[ZN_ENDPOINT_MAX + 1];
    const json_t *logs; /* the joiner's zn_view_write_report() for each log; borrowed */

    /* REMOVE */
    bool is_stolen;
    /* If not 0: the `since` of the machine. A repetition must not remove its successor. */
    uint64_t since;
};

/* Returns false if the request is not a valid edit. */
bool zn_edit_from_json(const json_t *request, struct zn_edit *edit);

struct zn_edit_facts {
    const struct zn_cluster_view *view;
    /* Only the leader sets these two. */
    uint64_t wall_s;
    uint8_t unusable_key[ZN_KEY_BYTES]; /* random; takes the place of a stolen key */
};

/* Each verdict except the first two comes with a diagnostic. */
enum zn_edit_verdict {
    ZN_VERDICT_DONE,
    ZN_VERDICT_CHANGED, /* the document is now the next version, which must be committed */
    ZN_VERDICT_WAITS,   /* repeating the edit will probably succeed */
    ZN_VERDICT_BLOCKED, /* a machine is down, so the edit is worth repeating only for a moment */
    ZN_VERDICT_REFUSED,
};

/* Applies an edit. Pass a copy, because the document is unspecified unless the verdict is
 * CHANGED. */
enum zn_edit_verdict zn_edit_apply(struct zn_document *document, const struct zn_edit *edit,
                                   const struct zn_edit_facts *facts, struct zmqnet_diag *diag);

/* Returns whether a second step may be due: a promotion, the end of a removal, the deletion of an
 * invitation, or a change of the listed logs. No machine stores the progress of these steps. */
bool zn_edit_has_open_step(const struct zn_document *document, const struct zn_cluster_view *view,
                           uint64_t wall_s);
/* Takes one such step, if the view allows it. Returns whether the document has changed. */
bool zn_edit_take_step(struct zn_document *document, const struct zn_edit_facts *facts);

/* Makes the first version of a cluster with this one machine. Only its name, key and address are
 * used. */
void zn_edit_create(struct zn_document *document, const struct zn_machine *machine,
                    uint64_t cluster_id, uint64_t epoch);
/* Starts a new epoch in which `self` is the only machine. The clients and all revocations stay. */
void zn_edit_recover(struct zn_document *document, size_t self, uint64_t epoch);

#endif
