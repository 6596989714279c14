/* SPDX-License-Identifier: MIT */
/*
 * Takes a backup: the other side of backup.c (docs/reference/log-protocol.md, "Backups").
 *
 *     zn_backup_choose()         the replica, and the entry that the backup has to reach
 *     zn_backup_fetch()          verifies each chunk, writes it; syncs the file, and reads it back
 *     zn_backup_publish()        only now is the last backup replaced, unless data would be lost
 *
 * A confirmed backup has every entry that was acknowledged before it began. A replica that is named
 * also serves one while there is no leader: after a permanent loss of quorum, that is the best that
 * is left. `survivors` finds the replica that has most (log/protocols/survivors.h).
 *
 * Unless the caller has named the source, the backup fails over to the other replicas in turn. One
 * that refuses is given up. One that stalls may only be slow, so it gets more time in the next
 * round. The transfer goes on where it was if the next source has the same file, and else starts
 * over, which a stream cannot.
 *
 * The functions block. They return 0, or the code of `diag`.
 */
#ifndef ZN_LOG_ADMIN_BACKUP_CLIENT_H
#define ZN_LOG_ADMIN_BACKUP_CLIENT_H

#include "base/limits.h"
#include "base/set.h"
#include "disk/files/snapshot_file.h"
#include "log/admin/destination.h"
#include "mesh/wire/log_protocol.h"

/*
 * What the backups of one command share, so that it waits once for dead machines and for missing
 * leaders, and not once for each log and shard. All zero at first.
 *
 * The series keeps a client that dials every replica. Once that client has had time to connect,
 * the backups skip the replicas that it does not reach. A replica that returns is asked again.
 *
 * After one backup has waited for a leader in vain, the others ask each replica only once. They
 * wait again if a replica has failed or returned since then, because elections follow.
 */
struct zn_backup_series {
    zmqnet_node *client;
    uint64_t opened_us;
    struct zn_set unprepared; /* the replicas that have failed to answer zn_backup_prepare() */
    bool has_waited;
    struct zn_set waited_with; /* the replicas that were reachable after that wait */
};

void zn_backup_series_close(struct zn_backup_series *series);

/* The source and the read index that zn_backup_prepare() has found. */
struct zn_backup_prepared {
    uint64_t index; /* 0: the backup is not prepared */
    size_t replica; /* in the peers file */
    uint64_t id;    /* of the backup */
};

struct zn_backup_options {
    /* A replica asks itself. A client only lends its peers file, its key and its `via`, and need
     * not run. */
    zmqnet_node *node;
    const char *log;  /* a valid name; NULL: the only one */
    const char *from; /* of a client: this replica, even without a leader; may be NULL */
    bool survivors;   /* of a client, without `from` */
    bool force;       /* replaces the file even if it is further ahead, or unrelated */
    struct zn_backup_series *series; /* of a client without a `via`; may be NULL */
    struct zn_backup_prepared prepared;
    bool shares_logger;                  /* that of the client may be called outside of its loop */
    uint64_t deadline_us;                /* 0: none */
    void (*on_progress)(void);           /* before each chunk; may be NULL */
    void (*on_failover)(const char *to); /* `via` and `diag` say from whom, and why; may be NULL */
    bool (*is_cancelled)(void *arg);     /* may be NULL */
    void *arg;
};

enum zn_backup_failure {
    ZN_BACKUP_LOCAL,   /* no memory, a closed node, the deadline */
    ZN_BACKUP_REQUEST, /* see `receipt` and `response` */
    ZN_BACKUP_STALLED, /* the replica answers, but has no chunk */
    ZN_BACKUP_NO_SURVIVOR,
    ZN_BACKUP_SURVIVORS_TIE,
    ZN_BACKUP_DISPUTED,     /* and the caller has not named the source */
    ZN_BACKUP_BAD_SNAPSHOT, /* the replica has lost it, or cannot read it */
    ZN_BACKUP_BAD_CHUNK,
    ZN_BACKUP_WRITE,       /* see `error` */
    ZN_BACKUP_OTHER_BYTES, /* a stream has led to a file that was not empty */
    ZN_BACKUP_READ_BACK,   /* see `error` */
    ZN_BACKUP_BEHIND,      /* the existing file is further ahead, and is kept */
    ZN_BACKUP_UNRELATED,   /* the existing file is from an unrelated log or shard, and is kept */
    ZN_BACKUP_UNCOMPARED,  /* the existing file cannot be read, and is kept */
};

/* In the order of the peers file. */
struct zn_backup_survivors {
    int n;      /* 0: they were not asked */
    int chosen; /* as from zn_survivors_choose() */
    bool has_answered[ZN_REPLICAS_MAX];
    struct zn_log_position positions[ZN_REPLICAS_MAX];
};

struct zn_backup_sources {
    zmqnet_peers *peers;
    bool is_left[ZN_REPLICAS_MAX]; /* it may still give the backup */
    size_t current;
    size_t steps_n;   /* from one replica to the next; once around is a round */
    bool has_stalled; /* one of them is still taking its snapshot */
};

/* The caller sets the options, and all else to zero. */
struct zn_backup {
    struct zn_backup_options options;
    zmqnet_node *client; /* our own; NULL at a replica */
    const char *target;  /* while not NULL, requests go there, through the client of the series */
    zmqnet_receipt *receipt;         /* of the last request */
    struct zn_log_response response; /* points into it */

    char via[ZN_NAME_MAX + 1]; /* the replica that serves the backup; "": none yet */
    uint64_t index;            /* that a confirmed backup has to reach */
    bool is_confirmed;         /* by a leader, as up to date */
    bool is_diverged;          /* the state differs from that of a majority */
    bool is_disputed;          /* from that of another member, and no majority says who is right */
    struct zn_backup_survivors survivors;
    struct zn_backup_sources sources;

    uint64_t id;
    struct zn_snapshot_check check; /* of what has been written */
    struct zn_snapshot_label label; /* of a regular file, once it has been read back */
    int restarts_n;                 /* at this source */

    enum zn_backup_failure failure;
    struct zmqnet_diag diag; /* the reason, without the name of the replica or file */
    int error;               /* an errno, or 0 */
};

/* Asks a replica to begin the snapshot for a later backup of a shard, and does not wait for it. A
 * series prepares many shards before it fetches them, so that they share a fork() at their replica.
 * Passing the result to that backup keeps it from asking for a newer snapshot. Failures are left
 * for the backup to find. `options.series` must be set. */
struct zn_backup_prepared zn_backup_prepare(const struct zn_backup_options *options);

int zn_backup_choose(struct zn_backup *b);
/* `to` is open. */
int zn_backup_fetch(struct zn_backup *b, struct zn_destination *to);
/* After that, for a regular file. */
int zn_backup_publish(struct zn_backup *b, struct zn_destination *to);
/* In any case. All but `receipt`, `response` and `sources` can still be read. */
void zn_backup_close(struct zn_backup *b);

#endif
