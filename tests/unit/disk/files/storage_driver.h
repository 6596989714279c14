/* SPDX-License-Identifier: MIT */
/*
 * Uses storage as a replica does, in one thread. Entry i has the term i and the body "entry i", and
 * the state after it is bytes that depend on i: so whatever is read back can be judged alone.
 */
#ifndef ZN_TESTS_STORAGE_DRIVER_H
#define ZN_TESTS_STORAGE_DRIVER_H

#include "disk/files/move.h"
#include "disk/files/removal.h"
#include "disk/files/snapshots.h"
#include "disk/files/wal.h"
#include "unit/unit.h"

#define RECORD ((off_t)ZN_BLOCK_BYTES) /* of one short entry; the header of a segment is as long */
#define LOG_ID 21
#define NO_SESSIONS_BYTES 24 /* in a snapshot, before the state */

#define OTHER "other" /* the name of the second log; the first has none */

struct log {
    struct zn_logdir files;
    struct zn_history history;
    uint64_t first, last; /* entry of its records, as recovered; 0: none */
    struct zn_raft_hard_state state;
    struct zn_raft_snapshot snapshot;
};

struct store {
    struct zn_datadir dir;
    struct zn_wal wal;
    struct zn_fault fault; /* of the last failure */
    struct log *failed;    /* whose recovery that was; NULL: that of the WAL */
    struct log log, other;
};

/* A new directory for each test. */
extern char directory[64];
extern size_t state_bytes;
/* The second log is opened, too, and gets each entry of store_append() in the same batch. */
extern bool has_other_log;
int directory_make_in(const char *parent);
int directory_make(void **state);
int directory_remove(void **state);
#define CASE(name) TEST_WITH(name, directory_make, directory_remove)

/* These return 0 or store->fault.code. Wrong contents fail the test. */
int store_try_open(struct store *store, const char *replica);
int store_recover(struct store *store);
int store_quarantine(struct store *store); /* what has failed that */
int store_set_origin(struct store *store, struct log *log, const struct zn_log_origin *origin);
int store_preallocate(struct store *store, struct zn_preallocation *plan);
int store_write(struct store *store, struct zn_batch *batch);
int store_append(struct store *store, uint64_t index, uint32_t padding_bytes);
int store_snapshot(struct store *store, struct zn_raft_snapshot *snapshot);
int store_compact(struct store *store, uint64_t snapshot_index);
/* All that it has in closed segments. */
int store_move(struct store *store, struct log *log);

/* As alpha; has to work. */
void store_open(struct store *store);
void store_close(struct store *store);
/* As kill -9 leaves it. */
void store_crash(struct store *store);
/* A process that appends these entries, and then closes, or is killed. */
void write_and_close(uint64_t first, uint64_t last);
void write_and_crash(uint64_t first, uint64_t last);

void add_record(struct zn_batch *batch, const struct log *log, uint64_t index,
                uint32_t padding_bytes);
struct zn_raft_command *one_member(void);
uint8_t state_byte(uint64_t index, size_t at);
/* The sentence about store->fault has this in it. */
void assert_says(const struct store *store, const char *part);

/* Files of the directory, or of the first log if that is where the name belongs. A path is valid
 * until the next call. */
const char *path_of(const char *name);
off_t size_of(const char *name); /* -1: there is no such file */
void flip(const char *name, off_t offset);
void zero(const char *name, off_t from);
void cut(const char *name, off_t bytes);
void put_file(const char *name, const void *data, size_t bytes);
struct zn_bytes get_file(const char *name);
/* Of the names and the contents of all. */
uint64_t directory_hash(void);

#endif
