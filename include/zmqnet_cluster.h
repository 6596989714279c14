/* SPDX-License-Identifier: MIT */
/*
 * Managed clusters: the machines keep their own list of members, keys and addresses, so nobody
 * edits or copies a peers file. docs/guides/cluster.md is the guide.
 *
 *     alpha:  zmqnet_cluster_open(&node, &(...){.dir = "d", .create = true}, &options, &diag);
 *             zmqnet_cluster_invite("d", NULL, token, 0, &diag);
 *     bravo:  zmqnet_cluster_open(&node, &(...){.dir = "d", .join = token}, &options, &diag);
 *
 * zmqnet_service_open() calls zmqnet_cluster_open() for a service that has no peers file. A program
 * that only sends messages, or that opens its logs itself, calls it instead of zmqnet_open().
 *
 * Operations. An operation names a machine by its directory, and reaches the running replica
 * through the local socket there. So any thread of any process that may write to the directory can
 * call it. Over the network, only the key of a machine can change the cluster, and no key of a
 * client can. These rules apply to all operations:
 * dir         the directory of a running machine.
 * timeout_ms  how long the call may block, or 0 for ZMQNET_CLUSTER_TIMEOUT_MS.
 * diag        on failure, receives the problem and its remedy. It never contains a token. May be
 *             NULL.
 * An operation returns 0, one of the errors in its own comment, ZMQNET_EINVAL, ZMQNET_ENOMEM,
 * ZMQNET_ESYSTEM, or:
 * ZMQNET_ECONFIG     `dir` does not exist, or its replica uses a peers file
 * ZMQNET_ESECURITY   this user may not write to `dir`
 * ZMQNET_ENEVERSENT  no replica is running in `dir`
 * ZMQNET_ESTATE      the machine has not joined, has left, or does not listen on the network. Or
 *                    the last recovery has data of a log that the program has not opened
 * ZMQNET_ENOQUORUM   too few machines are running for this change. Nothing was changed
 * ZMQNET_EUNKNOWN    the operation did not finish in time. It may still finish. Repeating it is
 *                    safe, unless its own comment says otherwise
 * ZMQNET_EDEADLK     the function was called from a callback
 */
#ifndef ZMQNET_CLUSTER_H
#define ZMQNET_CLUSTER_H

#include <zmqnet.h>

#ifdef __cplusplus
extern "C" {
#endif

#define ZMQNET_CLUSTER_PORT 3264 /* the default port, if it is free */
#define ZMQNET_CLUSTER_TIMEOUT_MS 30000
#define ZMQNET_TOKEN_MAX 1024 /* the size of a buffer for a token, NUL included */

/* ---- opening a machine ---------------------------------------------------------------------- */

struct zmqnet_cluster_options {
    size_t size; /* 0, or sizeof this struct */
    /* The machine's directory, which is created if it is missing. The missing parents of an
     * absolute path are created only with `create` or `join`. The directory contains the machine's
     * key and the list of members. The program's logs are stored in its subdirectory `log`. */
    const char *dir;
    /* If `dir` belongs to no cluster and `join` is NULL, create a cluster of one machine. */
    bool create;
    /* A token from zmqnet_cluster_invite(), or NULL. The machine joins when the node starts, as
     * described for zmqnet_cluster_join(), and refuses calls until then. The token is ignored once
     * this machine has joined a cluster, unless the machine is fenced and the token is new. */
    const char *join;
    bool set_aside; /* for `join`, as in zmqnet_cluster_join() */
    /* The "HOST[:PORT]" under which other machines and clients reach this machine, or NULL. It is
     * needed only behind NAT, or to make the cluster follow a name in DNS. */
    const char *advertise;
    /* Called at most once, in a thread of the library, when the program must close the node. `why`
     * is the result of zmqnet_cluster_check(). The callback must not block. May be NULL. */
    void (*on_end)(const struct zmqnet_diag *why, void *arg);
    void *arg;
    /* If `dir` belongs to no cluster, and neither `create` nor `join` is set, open the machine
     * anyway. Its logs then start by the rules for `create` in struct zmqnet_raft_options. While
     * they wait, the machine is in the state NOT_SET_UP. */
    bool await_set_up;
};

/* Open the node of a machine in a managed cluster. The program then opens its logs, if it has any,
 * with `data_dir` set to NULL, and starts the node as usual. Sharded logs are not supported.
 * node       on success, receives the node. Free it with zmqnet_close().
 * cluster    the options above, which are copied.
 * options    as for zmqnet_open(), or NULL. `key` and `on_reload` are ignored. Also:
 *            name    NULL selects the name in `dir`, or else the machine's host name. Only the sole
 *                    machine of a cluster can change its name.
 *            listen  "ADDRESS[:PORT]". Without a port, the machine keeps its last port, or takes
 *                    ZMQNET_CLUSTER_PORT, or else any free port. With NULL, a new cluster of one
 *                    cannot be reached from the network, and so cannot invite. Any other machine
 *                    then listens where it did before, or else on all addresses.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, an error of zmqnet_open() or zmqnet_raft_open(), or:
 * ZMQNET_EINVAL    an option is invalid, or the token is mistyped
 * ZMQNET_ECONFIG   `dir` is in use, belongs to a replica of a peers file, has a machine of another
 *                  name, or has no cluster without `create`, `join` or `await_set_up`
 * Any thread. Blocks while `dir` is read and written, and for up to a second while the machine asks
 * its peers whether it is still a member. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_open(zmqnet_node **node,
                                                  const struct zmqnet_cluster_options *cluster,
                                                  const struct zmqnet_options *options,
                                                  struct zmqnet_diag *diag);

/* The states of a machine, as X(name, value, text).
 * UNMANAGED  the node is a client, or uses a peers file
 * JOINING    the machine is presenting its token, or is catching up before it votes
 * MEMBER     the machine belongs to a cluster, which may consist of this machine alone
 * FENCED     the machine was removed, or the cluster has recovered without it. It serves nothing,
 *            keeps its data, and needs a new token
 * NOT_SET_UP the machine has no data, and serves nothing until zmqnet_cluster_create(), a join or a
 *            recovery */
#define ZMQNET_CLUSTER_STATES(X)                                                                   \
    X(UNMANAGED, 0, "unmanaged")                                                                   \
    X(JOINING, 1, "joining")                                                                       \
    X(MEMBER, 2, "member")                                                                         \
    X(FENCED, 3, "fenced")                                                                         \
    X(NOT_SET_UP, 4, "not_set_up")

enum zmqnet_cluster_state {
#define ZMQNET_CLUSTER_STATE_ENUM(name, value, text) ZMQNET_CLUSTER_##name = value,
    ZMQNET_CLUSTER_STATES(ZMQNET_CLUSTER_STATE_ENUM)
#undef ZMQNET_CLUSTER_STATE_ENUM
};

/* Find out whether a node may keep running, and get the state of its machine.
 * state      receives the state. May be NULL.
 * diag       receives the reason for an error. May be NULL.
 * Returns 0 if the node may keep running. After an error, the node refuses all calls:
 * ZMQNET_EREOPEN   a join or a recovery has replaced the machine's data. Close the logs and the
 *                  node, discard any state that the program keeps itself, and open them again
 * ZMQNET_ECLOSED   the machine cannot continue, for example because memory has run out
 * any other error  the option `join` has failed with this error of zmqnet_cluster_join()
 * Any thread. Does not block. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_cluster_check(zmqnet_node *node, enum zmqnet_cluster_state *state, struct zmqnet_diag *diag);

/* Open a client for a process that runs beside a machine, such as a worker of a web server. The
 * client uses the machine's key, and follows all changes of the cluster. It reaches the local
 * replica through its socket, and the other machines over the network. The machine need not be
 * running, and `dir` need not exist yet. A client on another machine instead passes the file from
 * zmqnet_cluster_grant() to zmqnet_peers_load().
 *
 * If the machine belongs to another user, as it does for a script of root, the machine must be
 * running, because it then relays all calls.
 * client     on success, receives the node. Free it with zmqnet_close().
 * options    as for zmqnet_open(), or NULL. `name`, `via`, `key`, `data_dir` and `local_replica`
 *            must be NULL.
 * Returns 0, or an error of zmqnet_peers_load() or zmqnet_open().
 * Any thread. Blocks while a file is read. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_connect(zmqnet_node **client, const char *dir,
                                                     const struct zmqnet_options *options,
                                                     struct zmqnet_diag *diag);

/* ---- operations: machines ------------------------------------------------------------------- */

/* Start a new installation: allow the logs that have no data at any replica to start, either empty
 * or from their option `restore`. Call it once, at one machine. It never changes a log that exists,
 * so calling it again succeeds. Unlike the other operations, it also works in these cases:
 * - No replica is running in `dir`. The request is then stored there, for the first start. `dir`
 *   and its parents are created if they are missing. If root creates them, they get the owner of
 *   the directory above them. Nothing is stored in a directory that already has data.
 * - The replica uses a peers file. `dir` is then its data directory, or the directory of its
 *   service. The function does not wait for the other replicas. Each log starts as soon as all
 *   replicas that store it are running.
 * Errors:
 * ZMQNET_ECONFIG    the replica has the option `replace`, or has no role in any log
 * ZMQNET_ESTATE     the replica has no data, but knows that its log exists or has existed
 * ZMQNET_ESYSTEM    `dir` cannot be read, or the request cannot be stored there */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_create(const char *dir, uint32_t timeout_ms,
                                                    struct zmqnet_diag *diag);

/* Create a token with which one machine can join. The token is valid for an hour. Until it is used,
 * it is as valuable as a machine's key.
 * role       "member", "observer", "witness" or "none", as in a peers file. With NULL, the machine
 *            votes while it is among the first seven such machines.
 * token      on success, receives the token.
 * ZMQNET_ECONFIG also means that the cluster has no room for this role, and ZMQNET_EFULL that too
 * many invitations are open. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_invite(const char *dir, const char *role,
                                                    char token[ZMQNET_TOKEN_MAX],
                                                    uint32_t timeout_ms, struct zmqnet_diag *diag);

/* Make a running machine join another cluster. The machine must be alone in its own cluster, or
 * fenced. It refuses calls with ZMQNET_ECLUSTER during the join. If the join fails, the machine
 * continues as before. After the join has committed, the machine's program must reopen its node
 * (ZMQNET_EREOPEN), which sets the old data aside. Use zmqnet_cluster_wait() to wait for that.
 * token      from zmqnet_cluster_invite().
 * name       the machine's name in the new cluster, or NULL to keep its name.
 * set_aside  join even if the application has written data here. A fenced machine needs no consent.
 * Errors:
 * ZMQNET_EINVAL     the token is mistyped, or the name is invalid
 * ZMQNET_ESECURITY  the token has expired, was used or cancelled, or belongs to another cluster
 *                   than the machines at its addresses
 * ZMQNET_ECONFIG    the name is taken, or this program does not have the cluster's services at
 *                   their present versions. The token remains valid
 * ZMQNET_EHASDATA   the application has written data here, or has a log that is not open, and
 *                   `set_aside` is false
 * ZMQNET_ESTATE     this machine belongs to a larger cluster, which it must leave first
 * ZMQNET_ENEVERSENT no machine of the cluster was reached */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_join(const char *dir, const char *token,
                                                  const char *name, bool set_aside,
                                                  uint32_t timeout_ms, struct zmqnet_diag *diag);

/* Wait until the machine is running, is a member, and is ready in its role in all of its logs. The
 * function also waits while no replica is running in `dir`.
 * Errors:
 * ZMQNET_ECONFIG    the machine's release is refused or outdated, or its migration has failed */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_wait(const char *dir, uint32_t timeout_ms,
                                                  struct zmqnet_diag *diag);

/* Remove a machine, which may be dead, or may be the machine in `dir` itself. When the function
 * returns 0, no log needs the machine, and its key is retired. Removing it again succeeds.
 * name       the machine to remove.
 * is_stolen  somebody else may have the machine's key. The key is then retired at once, and all
 *            invitations are cancelled. The call succeeds only when every machine knows of that.
 * Errors:
 * ZMQNET_ENOPEER    the cluster has no such machine
 * ZMQNET_ENOQUORUM  no majority would remain. Use zmqnet_cluster_recover()
 * ZMQNET_ESTATE     it is the last member, or the last running member that can execute a service.
 *                   Or that machine has data of a log that no program has opened */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_remove(const char *dir, const char *name,
                                                    bool is_stolen, uint32_t timeout_ms,
                                                    struct zmqnet_diag *diag);

/* Tell a machine where to look for the other machines, after all addresses have changed. The call
 * needs no majority. It succeeds when a machine of the cluster has answered at each address.
 * addresses  addresses_n texts of the form "HOST[:PORT]"; 1 to 16. Without a port, the last known
 *            port of each machine is tried.
 * ZMQNET_ENOPEER means that no machine of this cluster has answered at one of the addresses. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_meet(const char *dir, const char *const *addresses,
                                                  size_t addresses_n, uint32_t timeout_ms,
                                                  struct zmqnet_diag *diag);

/* ---- operations: keys ----------------------------------------------------------------------- */

/* Give the machine a new key, and retire its old key. After an interruption, the machine finishes
 * the rotation by itself. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_rotate(const char *dir, uint32_t timeout_ms,
                                                    struct zmqnet_diag *diag);

/* Give a client access, and write the one file that the client needs. The client uses that file as
 * its peers file, without a key file. It follows later changes of members, keys and addresses, and
 * updates the file if it may write there.
 * name       the client's name, which no machine and no other client may have.
 * right      what the client may do.
 * path       a new file, which only its owner can read, because it contains a secret key.
 * ZMQNET_ECONFIG also means that the name is taken, and ZMQNET_ESTATE that the file exists. After
 * ZMQNET_EUNKNOWN, revoke the name before you grant it again. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_grant(const char *dir, const char *name,
                                                   enum zmqnet_right right, const char *path,
                                                   uint32_t timeout_ms, struct zmqnet_diag *diag);

/* End a client's access. The call succeeds when every machine has stored the revocation. While a
 * machine is down, the call fails with ZMQNET_EUNKNOWN and names that machine. Repeat the call when
 * the machine has returned, or has been removed. ZMQNET_ENOPEER means that the name is unknown. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_revoke(const char *dir, const char *name,
                                                    uint32_t timeout_ms, struct zmqnet_diag *diag);

/* ---- operations: recovery ------------------------------------------------------------------- */

/* What a recovery has done. */
struct zmqnet_recovery {
    /* Acknowledged writes may be missing. It is false only if the surviving machines are known to
     * have stored every acknowledged write, and no backup was used. */
    bool may_have_lost_writes;
    /* The number of machines that were dropped. Each is fenced when it reaches this machine. It is
     * 0 if this machine was alone, and so knows no machine of the cluster that wrote the backup. */
    uint32_t dropped_n;
    /* Sentences for the users of a product: where the data comes from, what may have been lost, and
     * which machines were dropped. They name no option, entry, file or directory. */
    char text[2048];
    /* The same report for the operator. It adds the last entry of each log, the backups that were
     * used or skipped, the further steps, and where the previous data is kept. */
    char details[2048];
};

/* Continue with this machine alone, after a majority was lost, or from a backup. The function takes
 * the latest data of each log from the machines that still answer. If it fails, or if the machine
 * crashes before it returns 0, either nothing has changed, or the machine finishes the recovery by
 * itself. Afterwards the machine's program must reopen its node, as after zmqnet_cluster_join().
 * Clients keep their access, and other machines need new tokens.
 * backup     a backup file, a directory of backups, or NULL. The replica's user must be able to
 *            read it. From a directory, each log takes the newest intact backup of its own history
 *            that this release can run. A log that has no backup there continues from the
 *            survivors. If all of their files are damaged, it keeps the entries before the damage.
 * timeout_ms 0 selects no limit, because a large log takes long to copy.
 * recovery   on success, receives the report. May be NULL.
 * Errors:
 * ZMQNET_ESTATE   the machine is fenced, or `backup` is NULL and every log still works, or
 *                 the machine is running a migration
 * ZMQNET_ECONFIG  a log is not open or has no source, or this release cannot run on the data of a
 *                 source. Pending migrations are rehearsed on a copy, and must succeed. A
 *                 cluster of several machines also refuses the backup of another installation
 * ZMQNET_EHASDATA this sole machine has data, and the backup is of another installation. To confirm
 *                 that, use zmqnet_cluster_recover_with()
 * ZMQNET_ENOSPACE the disk has no room for the recovered data beside the previous data
 * ZMQNET_EUNKNOWN check the machine before you repeat the call, because a second recovery from a
 *                 backup would undo the writes since the first one */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_recover(const char *dir, const char *backup,
                                                     uint32_t timeout_ms,
                                                     struct zmqnet_recovery *recovery,
                                                     struct zmqnet_diag *diag);

/* Like zmqnet_cluster_recover(), with one more parameter.
 * set_aside  let a sole machine take the backup of another installation, even if the application
 *            has written data here. That data is kept as an old copy, as after every recovery. */
ZMQNET_API ZMQNET_CHECKED int zmqnet_cluster_recover_with(const char *dir, const char *backup,
                                                          bool set_aside, uint32_t timeout_ms,
                                                          struct zmqnet_recovery *recovery,
                                                          struct zmqnet_diag *diag);

/* ---- old copies ----------------------------------------------------------------------------- */

/* Data that a join, a recovery, the repair of damaged files or `zmqnet remove` has set aside. The
 * struct is valid only during the callback that receives it. */
struct zmqnet_old_copy {
    const char *path; /* its directory, which starts with `dir` */
    uint64_t bytes;   /* the disk space that deleting it frees */
    uint64_t time_us; /* when it was set aside, in microseconds since 1970 */
};

/* List the old copies in a replica's directory, or delete them. Nothing else ever deletes them. The
 * function works on the files, so the replica need not be running, and may use a peers file. It
 * omits a copy that a join or a recovery has not finished. It deletes only the files that zmqnet
 * has written, and follows no link in a copy. After an interruption, call it again.
 * dir        the directory of a machine or of a service, or a data directory.
 * to_delete  NULL deletes nothing. "all" deletes all copies. Anything else is the path of one copy,
 *            or the last component of that path.
 * visit      called for each copy, in any order, or for each deleted copy if `to_delete` is set.
 *            May be NULL.
 * diag       on failure, receives the problem and its remedy. May be NULL.
 * Returns 0, or:
 * ZMQNET_EINVAL    `dir` is NULL or empty
 * ZMQNET_ECONFIG   `dir` does not exist, or has no finished copy of that name
 * ZMQNET_ESYSTEM   a file cannot be read or deleted
 * ZMQNET_ENOMEM    memory is short
 * Any thread. Blocks while the files are examined or deleted. */
ZMQNET_API ZMQNET_CHECKED int
zmqnet_cluster_old_copies(const char *dir, const char *to_delete,
                          void (*visit)(const struct zmqnet_old_copy *copy, void *arg), void *arg,
                          struct zmqnet_diag *diag);

#ifdef __cplusplus
}
#endif
#endif
