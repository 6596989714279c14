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
/* A snapshot is synced each time this many bytes were written. Otherwise appends would have to wait
 * for one long sync of a large state. */
#define ZN_SNAPSHOT_SYNC_BYTES (1u << 20)

struct zn_snapshot_header {
    struct zn_raft_snapshot of; /* of.bytes is the length of the whole file */
    uint64_t group_id;
    uint64_t last_checksum;
};

void zn_snapshot_header_encode(const struct zn_snapshot_header *header,
                               uint8_t data[ZN_SNAPSHOT_HEADER_BYTES]);
/* Decodes the header from the first bytes of a file. */
int zn_snapshot_header_decode(const uint8_t *data, size_t bytes, struct zn_snapshot_header *header,
                              const char *file, struct zn_fault *fault);

/* States that `version` of the program is in effect at the entry `index`. All zero means
 * unknown. */
struct zn_version_at {
    uint64_t index;
    uint32_t version;
};

/* The facts about a snapshot that its configuration does not contain. */
struct zn_snapshot_label {
    char log[ZN_NAME_MAX + 1]; /* the name of the log */
    /* The version of the program's state, if it is above 1. It is stored separately because a state
     * on disk may be newer than the snapshot and its configuration. */
    struct zn_version_at state;
    uint64_t time_us;            /* the log's time before any unapplied entries */
    struct zn_identity identity; /* may be all zero, if 0.4.0 restored an older backup */
};

/* The checksums that the replica that took a snapshot computed when it applied the last entries.
 * They serve to detect divergence (log/protocols/chain.h). Other versions of the program may have
 * applied the entries up to version_index. */
struct zn_snapshot_results {
    /* Identifies the replica that took the snapshot. The checksums are valid only for that replica.
     * 0 means that there are no checksums. */
    uint64_t storage_id;
    uint64_t version_index;
    struct zn_checksum_list checksums; /* one per entry, up to the snapshot's last entry */
};

/* ---- a file that arrives in chunks ---- */

/* The progress of verifying a file chunk by chunk. It starts zeroed. The file is complete when
 * `offset` has reached header.of.bytes. */
struct zn_snapshot_check {
    struct zn_snapshot_header header;
    uint64_t offset;
    uint64_t checksum; /* the checksum of the block that ends at `offset` */
};

/* Verifies the next chunk, which consists of whole blocks. */
int zn_snapshot_check_chunk(struct zn_snapshot_check *check, const uint8_t *chunk, size_t bytes,
                            const char *file, struct zn_fault *fault);

/* ---- writing ---- */

struct zn_snapshot_writer {
    int fd;
    FILE *stream;        /* receives the payload; NULL: the writer is closed */
    uint8_t *block;      /* the block at `offset`, followed by the stream's buffer */
    size_t block_n;      /* the number of bytes in `block` */
    uint64_t offset;     /* everything before this offset has been written */
    uint64_t checksum;   /* the checksum of the previous block */
    int error;           /* the errno of the first failure; nothing is written after it */
    unsigned generation; /* the fork generation of the process that writes */
    const atomic_bool *is_cancelled;
};

/* Creates the unfinished snapshot in a directory. The writer must not move. */
int zn_snapshot_writer_open(struct zn_snapshot_writer *writer, int dir, struct zn_fault *fault);

struct zn_snapshot_contents {
    uint64_t index, term, group_id;
    const struct zn_raft_command *members;
    struct zn_snapshot_label label;
    struct zn_snapshot_results results;
    /* The unapplied entries of a backup that is taken without a leader, as WAL records. May be
     * NULL. */
    const struct zn_bytes *unapplied;
    int (*save)(FILE *to, void *arg); /* Writes the rest of the payload. Returns 0 on success. */
    void *arg;
    const atomic_bool *is_cancelled; /* once set, writes fail with ECANCELED; may be NULL */
};

/* Writes and syncs the blocks, and only then writes the header. So a header proves that the file is
 * complete, however the writer exited. Allocates nothing, because it may run in a child of fork().
 * Returns 0 or an errno. If `save` fails, the result is also 0, but the file gets no header. */
int zn_snapshot_write(struct zn_snapshot_writer *writer,
                      const struct zn_snapshot_contents *contents);
/* Closes the writer without writing anything. Does nothing if the writer is closed or all zero. */
void zn_snapshot_writer_close(struct zn_snapshot_writer *writer);

/* ---- reading ---- */

struct zn_snapshot_reader {
    struct zn_datafile file;
    struct zn_input input;
    struct zn_snapshot_header header;
    uint64_t id;            /* a hash of the header, which tells backups apart */
    bool has_program_state; /* set by zn_snapshot_validate() */

    /* zn_snapshot_begin_payload() sets the following fields. */
    struct zn_raft_command *members;
    struct zn_snapshot_label label;
    struct zn_snapshot_results results;
    struct zn_bytes results_section; /* the memory into which `results` points */
    struct zn_bytes unapplied;
    /* The program that is needed to load the snapshot. Its version is the higher of those in the
     * configuration and in the label. */
    struct zn_program needed;
    FILE *stream;           /* the rest of the payload, verified as it is read; seekable */
    struct zn_fault failed; /* why a read of the stream has failed; code 0: none has */
    uint64_t position;      /* the stream's position in the payload */
    uint64_t start;         /* the position that is the stream's offset 0 */
    const uint8_t *block;   /* the verified block at block_offset, or NULL */
    uint64_t block_offset;
};

/* Both functions open a snapshot, and check its header and length. zn_snapshot_open_backup() does
 * not copy `path`. The reader must not move. Call zn_snapshot_close() even after an error. */
int zn_snapshot_open(struct zn_snapshot_reader *reader, int dir, struct zn_datafile file,
                     enum zn_io_mode mode, struct zn_fault *fault);
int zn_snapshot_open_backup(struct zn_snapshot_reader *reader, const char *path,
                            struct zn_fault *fault);
/* Like zn_snapshot_open(), for a file of any name. `name` is not copied. */
int zn_snapshot_open_named(struct zn_snapshot_reader *reader, int dir, const char *name,
                           struct zn_fault *fault);
void zn_snapshot_close(struct zn_snapshot_reader *reader);
/* Whether the file's header matches its name. The name alone proves nothing, because a user may
 * have called a file snapshot-20270101. */
bool zn_snapshot_is_ours(int dir, const struct zn_datafile *file);

/* Points *data to verified raw bytes of the file, which are valid until the next call. Reduces
 * *bytes if the file ends earlier. */
int zn_snapshot_read_chunk(struct zn_snapshot_reader *reader, uint64_t offset, size_t *bytes,
                           const uint8_t **data, struct zn_fault *fault);
/* Verifies the whole file. */
int zn_snapshot_verify(struct zn_snapshot_reader *reader, struct zn_fault *fault);
/* Reads and validates what comes before the client sessions. */
int zn_snapshot_begin_payload(struct zn_snapshot_reader *reader, struct zn_fault *fault);
/* Reads and validates the client sessions, which replace the contents of `sessions`. Call it after
 * zn_snapshot_begin_payload(), and before using the stream. Afterwards the stream contains only the
 * program's state. */
int zn_snapshot_load_sessions(struct zn_snapshot_reader *reader, struct zn_sessions *sessions,
                              struct zn_fault *fault);
/* Like zn_snapshot_begin_payload(), but also checks that the client sessions can be loaded. */
int zn_snapshot_validate(struct zn_snapshot_reader *reader, struct zn_fault *fault);
/* Decodes the next record of `unapplied`, which contains one entry with a command. Returns the same
 * codes as the decoders in raft/codec.h. */
int zn_snapshot_take_unapplied(struct zn_reader *in, uint64_t *index, struct zn_entries *entries);

#endif
