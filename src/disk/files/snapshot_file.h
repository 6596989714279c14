/* SPDX-License-Identifier: MIT */
/*
 * The format of a snapshot, which is also that of a backup (docs/internals/storage.md).
 *
 *     | header  payload  checksum | payload  checksum | ... | payload  checksum |
 *     0                           64 KiB
 *
 * Each block has a checksum, so that no reader passes on a byte before it is verified. The
 * checksum of one block is the seed of the next, and the header has the last one: so blocks of
 * different files do not fit together. The payload is the library's part (configuration, label,
 * results, unapplied entries, client sessions), then the program's. Anybody can compute a checksum,
 * so the library's part is also validated, like a message.
 */
#ifndef ZN_DISK_FILES_SNAPSHOT_FILE_H
#define ZN_DISK_FILES_SNAPSHOT_FILE_H

#include <stdatomic.h>
#include <stdio.h>

#include "base/limits.h"
#include "disk/files/bootstrap_record.h"
#include "disk/files/io.h"
#include "disk/files/names.h"
#include "raft/codec.h"
#include "raft/sessions.h"

#define ZN_SNAPSHOT_HEADER_BYTES 72u
#define ZN_SNAPSHOT_BLOCK_BYTES (64u << 10)
/* Between syncs: else appends would have to wait for the sync of a large state. */
#define ZN_SNAPSHOT_SYNC_BYTES (1u << 20)

struct zn_snapshot_header {
    struct zn_raft_snapshot of; /* `bytes` are those of the whole file */
    uint64_t group_id;
    uint64_t last_checksum;
};

void zn_snapshot_header_encode(const struct zn_snapshot_header *header,
                               uint8_t data[ZN_SNAPSHOT_HEADER_BYTES]);
/* From the first bytes of a file. */
int zn_snapshot_header_decode(const uint8_t *data, size_t bytes, struct zn_snapshot_header *header,
                              const char *file, struct zn_fault *fault);

/* This version of the program is in effect at this entry. All zero: nothing is known. */
struct zn_version_at {
    uint64_t index;
    uint32_t version;
};

/* What the configuration does not say about a snapshot. */
struct zn_snapshot_label {
    char log[ZN_NAME_MAX + 1]; /* its name */
    /* Of the program's state, if that is above version 1. A state on disk may be ahead of the
     * snapshot, and so of its configuration. */
    struct zn_version_at state;
    uint64_t time_us; /* of the log, before any unapplied entries */
    struct zn_identity identity;
};

/* How the replica that took a snapshot has applied its last entries (log/protocols/chain.h). */
struct zn_snapshot_results {
    uint64_t storage_id; /* of that replica, for which alone they speak; 0: there are none */
    uint64_t version_index;
    struct zn_checksum_list checksums; /* one for each entry, up to the snapshot's last */
};

/* ---- a file that arrives in chunks ---- */

/* All zero: at the beginning. The file is whole when `offset` has reached header.of.bytes. */
struct zn_snapshot_check {
    struct zn_snapshot_header header;
    uint64_t offset;
    uint64_t checksum; /* of the block that ends there */
};

/* Verifies the next chunk, which consists of whole blocks. */
int zn_snapshot_check_chunk(struct zn_snapshot_check *check, const uint8_t *chunk, size_t bytes,
                            const char *file, struct zn_fault *fault);

/* ---- writing ---- */

struct zn_snapshot_writer {
    int fd;
    FILE *stream;        /* takes the payload; NULL: the writer is closed */
    uint8_t *block;      /* the one at `offset`, and after it the buffer of the stream */
    size_t block_n;      /* bytes in it */
    uint64_t offset;     /* all before is written */
    uint64_t checksum;   /* of the block before */
    int error;           /* the errno of the first failure; nothing is written after it */
    unsigned generation; /* of the process that writes */
    const atomic_bool *is_cancelled;
};

/* Creates the unfinished snapshot in a directory. The writer must not move. */
int zn_snapshot_writer_open(struct zn_snapshot_writer *writer, int dir, struct zn_fault *fault);

struct zn_snapshot_contents {
    uint64_t index, term, group_id;
    const struct zn_raft_command *members;
    struct zn_snapshot_label label;
    struct zn_snapshot_results results;
    const struct zn_bytes *unapplied; /* of a backup without a leader: WAL records; may be NULL */
    int (*save)(FILE *to, void *arg); /* writes the rest; returns 0 on success */
    void *arg;
    const atomic_bool *is_cancelled; /* once set, writes fail with ECANCELED; may be NULL */
};

/* Writes and syncs the blocks, and only then the header: so a header proves that the file is
 * whole, however its writer has exited. Allocates nothing, for the sake of a child of fork().
 * Returns an errno, or 0; also if `save` fails, which leaves no header. */
int zn_snapshot_write(struct zn_snapshot_writer *writer,
                      const struct zn_snapshot_contents *contents);
/* Writes nothing. Does nothing if the writer is closed, or all zero. */
void zn_snapshot_writer_close(struct zn_snapshot_writer *writer);

/* ---- reading ---- */

struct zn_snapshot_reader {
    struct zn_datafile file;
    struct zn_input input;
    struct zn_snapshot_header header;
    uint64_t id;            /* a hash of the header, which tells backups apart */
    bool has_program_state; /* after zn_snapshot_validate() */

    /* After zn_snapshot_begin_payload(). */
    struct zn_raft_command *members;
    struct zn_snapshot_label label;
    struct zn_snapshot_results results;
    struct zn_bytes results_section; /* into which they point */
    struct zn_bytes unapplied;
    struct zn_program needed; /* to load it: with the highest version that either names */
    FILE *stream;             /* the rest of the payload, verified as it is read; seekable */
    struct zn_fault failed;   /* why a read of the stream has failed; code 0: none has */
    uint64_t position;        /* of the stream, in the payload */
    uint64_t start;           /* the position that is the stream's offset 0 */
    const uint8_t *block;     /* the verified one at block_offset; NULL: none */
    uint64_t block_offset;
};

/* Both check the header and the length. The second one keeps `path`. The reader must not move.
 * zn_snapshot_close() in any case. */
int zn_snapshot_open(struct zn_snapshot_reader *reader, int dir, struct zn_datafile file,
                     enum zn_io_mode mode, struct zn_fault *fault);
int zn_snapshot_open_backup(struct zn_snapshot_reader *reader, const char *path,
                            struct zn_fault *fault);
/* As zn_snapshot_open(), for a file of any name. Keeps `name`. */
int zn_snapshot_open_named(struct zn_snapshot_reader *reader, int dir, const char *name,
                           struct zn_fault *fault);
void zn_snapshot_close(struct zn_snapshot_reader *reader);
/* Whether its header fits its name. A user may have called a file snapshot-20270101. */
bool zn_snapshot_is_ours(int dir, const struct zn_datafile *file);

/* Sets *data to verified bytes of the file itself, until the next call. Clamps *bytes to its
 * end. */
int zn_snapshot_read_chunk(struct zn_snapshot_reader *reader, uint64_t offset, size_t *bytes,
                           const uint8_t **data, struct zn_fault *fault);
/* Verifies the whole file. */
int zn_snapshot_verify(struct zn_snapshot_reader *reader, struct zn_fault *fault);
/* Reads and validates what comes before the client sessions. */
int zn_snapshot_begin_payload(struct zn_snapshot_reader *reader, struct zn_fault *fault);
/* After that, and before the stream is used: the same for the sessions, which it replaces. The
 * stream then has only the program's state. */
int zn_snapshot_load_sessions(struct zn_snapshot_reader *reader, struct zn_sessions *sessions,
                              struct zn_fault *fault);
/* As zn_snapshot_begin_payload(), and makes sure that the sessions can be loaded. */
int zn_snapshot_validate(struct zn_snapshot_reader *reader, struct zn_fault *fault);
/* Decodes the next one of `unapplied`: one entry with a command. Returns as in raft/codec.h. */
int zn_snapshot_take_unapplied(struct zn_reader *in, uint64_t *index, struct zn_entries *entries);

#endif
