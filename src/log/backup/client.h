/* SPDX-License-Identifier: MIT */
/*
 * Takes a backup. This is the client side of log/group/backup.c (docs/reference/log-protocol.md,
 * "Backups"). The steps are:
 *
 *     zn_backup_choose()    chooses the replica, and the entry that the backup must reach
 *     zn_backup_fetch()     verifies and writes each chunk, syncs the file, and reads it back
 *     zn_backup_publish()   replaces the previous backup, unless that would lose data
 *
 * A confirmed backup contains every entry that was acknowledged before the backup began. If the
 * caller names a replica, that replica serves a backup even while there is no leader, because after
 * a permanent loss of quorum nothing better is left. The option `survivors` finds the replica with
 * the most data (log/protocols/survivors.h).
 *
 * Unless the caller has named the source, the backup fails over to the other replicas in turn. A
 * replica that refuses is not asked again. A replica that stalls may only be slow, so it gets more
 * time in the next round. If the next source has the same file, the transfer continues where it
 * stopped. Otherwise it starts over, which is impossible when writing to a stream.
 *
 * The functions block. They return 0, or the code of `diag`.
 */
#ifndef ZN_LOG_BACKUP_CLIENT_H
#define ZN_LOG_BACKUP_CLIENT_H

#include "base/limits.h"
#include "base/set.h"
#include "disk/files/snapshot_file.h"
#include "log/backup/destination.h"
#include "mesh/wire/log_protocol.h"

/*
 * The state that the backups of one command share, so that the command waits for dead machines and
 * missing leaders only once, instead of once for each log and shard. Initialize it to all zero.
 *
 * The series keeps a client that dials every replica. Once that client has had time to connect, the
 * backups skip the replicas that it cannot reach. A replica that comes back is asked again.
 *
 * After one backup has waited for a leader without success, the later backups ask each replica only
 * once. They wait again if a replica has failed or come back since then, because that causes
 * elections.
 */
struct zn_backup_series {
    zmqnet_node *client;
    uint64_t opened_us;
    struct zn_set unprepared; /* the replicas that have failed to answer zn_backup_prepare() */
    bool has_waited;
    /* The replicas that were reachable when a backup last waited for a leader without success. */
    struct zn_set waited_with;
};

void zn_backup_series_close(struct zn_backup_series *series);

/* The source and the read index that zn_backup_prepare() has found. */
struct zn_backup_prepared {
    uint64_t index; /* the read index; 0 if the backup is not prepared */
    size_t replica; /* the source's index in the peers file */
    uint64_t id;    /* the backup's id */
};

struct zn_backup_options {
    /* If this node is a replica, it takes the backup from itself. If it is a client, only its peers
     * file, its key and its `via` are used, and it need not be running. */
    zmqnet_node *node;
    const char *log; /* a valid log name, or NULL for the only log */
    /* For a client only: take the backup from this replica, even if there is no leader. May be
     * NULL. */
    const char *from;
    /* `from` only selects the replica. The backup still needs a leader and an undisputed state. */
    bool needs_confirmation;
    /* For a client without `from`: take the backup from the survivor with the most data. */
    bool survivors;
    /* With `survivors`: the caller has just found no leader, so the backup waits for none. */
    bool is_leaderless;
    /* Replace the existing file, whatever it contains. */
    bool force;
    /* The caller verifies the file itself and then removes it, so it is not synced or read back. */
    bool is_temporary;
    struct zn_backup_series *series; /* only for a client without a `via`; may be NULL */
    struct zn_backup_prepared prepared;
    /* The client's logger may be called from outside the client's loop. */
    bool shares_logger;
    /* The file is on the disk of a log, whose appends must not wait for one long sync. */
    bool syncs_each_chunk;
    uint64_t deadline_us;      /* 0 means no deadline */
    void (*on_progress)(void); /* called before each chunk; may be NULL */
    /* Called when the backup fails over to the replica `to`. `via` and `diag` in struct zn_backup
     * say which replica has failed, and why. May be NULL. */
    void (*on_failover)(const char *to);
    bool (*is_cancelled)(void *arg); /* may be NULL */
    /* For a replica whose node may be freed while `to` blocks; may be NULL. zn_backup_fetch() then
     * uses the node only between these calls, and does not access `to` between them. `hold_node`
     * returns false if the node is gone. */
    bool (*hold_node)(void *arg);
    void (*release_node)(void *arg);
    void *arg;
};

enum zn_backup_failure {
    ZN_BACKUP_LOCAL,   /* memory is short, the node is closed, or the deadline has passed */
    ZN_BACKUP_REQUEST, /* a request has failed; see `receipt` and `response` */
    ZN_BACKUP_STALLED, /* the replica answers, but has no chunk */
    ZN_BACKUP_NO_SURVIVOR,
    ZN_BACKUP_SURVIVORS_TIE,
    ZN_BACKUP_DISPUTED,     /* the replica's state is disputed, and the caller named no source */
    ZN_BACKUP_BAD_SNAPSHOT, /* the replica has lost the snapshot, or cannot read it */
    ZN_BACKUP_BAD_CHUNK,
    ZN_BACKUP_WRITE, /* writing has failed; see `error` */
    /* The output went to a regular file that contains other data besides the backup, for example
     * because standard output was appended to an existing file. */
    ZN_BACKUP_OTHER_BYTES,
    ZN_BACKUP_READ_BACK,  /* reading the file back has failed; see `error` */
    ZN_BACKUP_BEHIND,     /* the existing file is further ahead, and is kept */
    ZN_BACKUP_UNRELATED,  /* the existing file is from an unrelated log or shard, and is kept */
    ZN_BACKUP_UNCOMPARED, /* the existing file cannot be read, and is kept */
    ZN_BACKUP_OTHER_KIND, /* the existing file is not a backup, and is kept */
};

/* The survivors' answers. The arrays are in the order of the peers file. */
struct zn_backup_survivors {
    int n;      /* 0 if the survivors were not asked */
    int chosen; /* the result of zn_survivors_choose() */
    bool has_answered[ZN_REPLICAS_MAX];
    struct zn_log_position positions[ZN_REPLICAS_MAX];
};

struct zn_backup_sources {
    zmqnet_peers *peers;
    bool is_left[ZN_REPLICAS_MAX]; /* the replica may still provide the backup */
    size_t current;
    /* The number of moves from one replica to the next. One pass over all replicas is a round. */
    size_t steps_n;
    bool has_stalled; /* one of the replicas is still taking its snapshot */
};

/* The caller sets `options`, and zeroes all other fields. */
struct zn_backup {
    struct zn_backup_options options;
    zmqnet_node *client; /* the backup's own client node; NULL at a replica */
    /* If this is not NULL, requests go to this replica, through the client of the series. */
    const char *target;
    zmqnet_receipt *receipt;         /* the receipt of the last request */
    struct zn_log_response response; /* points into `receipt` */

    char via[ZN_NAME_MAX + 1]; /* the replica that serves the backup; "": none yet */
    uint64_t index;            /* the index that a confirmed backup must reach */
    bool is_confirmed;         /* a leader has confirmed that the backup is up to date */
    bool is_diverged;          /* the source's state differs from the state of a majority */
    /* The source's state differs from another member's state, and no majority decides which is
     * right. */
    bool is_disputed;
    struct zn_backup_survivors survivors;
    struct zn_backup_sources sources;

    uint64_t id;
    struct zn_snapshot_check check; /* checks the bytes that have been written so far */
    struct zn_snapshot_label label; /* set for a regular file, once it has been read back */
    int restarts_n;                 /* how often the transfer has restarted at the current source */

    enum zn_backup_failure failure;
    struct zmqnet_diag diag; /* the reason, without the name of the replica or file */
    int error;               /* an errno, or 0 */
};

/* Asks a replica to begin the snapshot for a later backup of a shard, and does not wait for the
 * snapshot. A series prepares many shards before it fetches them, so that their snapshots share a
 * fork() at the replica. Pass the result to the later backup, so that it does not ask for a newer
 * snapshot. Failures are not reported here, because the later backup will find them.
 * `options.series` must be set. */
struct zn_backup_prepared zn_backup_prepare(const struct zn_backup_options *options);

/* For a destination that the user has named: fails if another kind of file is there. Call it before
 * the backup begins, and again before zn_backup_publish(), because a transfer may take hours. */
[[nodiscard]] int zn_backup_check_kind(struct zn_backup *b, const struct zn_destination *to);
int zn_backup_choose(struct zn_backup *b);
/* Transfers the backup to `to`, which must be open. */
int zn_backup_fetch(struct zn_backup *b, struct zn_destination *to);
/* Replaces the previous backup file. Call it after zn_backup_fetch(), if `to` is a regular file. */
int zn_backup_publish(struct zn_backup *b, struct zn_destination *to);
/* Frees the backup's resources. Call it after success or failure. All fields except `receipt`,
 * `response` and `sources` can still be read afterwards. */
void zn_backup_close(struct zn_backup *b);

#endif
