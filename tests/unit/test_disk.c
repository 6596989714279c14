/* SPDX-License-Identifier: MIT */
/* The folder of an ordered log: all that was synced comes back, damage is noticed, and a wrong folder is refused. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "ordered/folder.h"
#include "unit/files.h"
#include "unit/unit.h"
#include "zmqnet_raft.h"

static char folder[64];

static const struct zn_disk_options alpha = {folder, "alpha", false, NULL};

static int begin(void **state)
{
    (void)state;
    snprintf(folder, sizeof folder, "/tmp/zmqnet-disk-XXXXXX");
    return mkdtemp(folder) ? 0 : -1;
}

static int remove_all(void **state)
{
    (void)state;
    return files_remove_folder(folder);
}

#define CASE(name) TEST_WITH(name, begin, remove_all)

static ino_t watched;     /* a folder */
static bool watched_sync; /* the folder was synced */

/* Takes the place of the function of libc. */
int fsync(int fd)
{
    struct stat st;
    watched_sync = watched_sync || (fstat(fd, &st) == 0 && st.st_ino == watched);
    return (int)syscall(SYS_fsync, fd);
}

static uint64_t last_entry; /* in the folder, when it was opened */

static int take(const struct zn_raft_save *save, void *arg)
{
    struct zn_disk_found *found = arg;
    char body[32];
    snprintf(body, sizeof body, "entry %lu", (unsigned long)save->first);
    const struct zn_raft_command *c = save->entries[0].command;
    assert_int_equal(save->entries_n, 1);
    assert_true(last_entry == 0 || save->first == last_entry + 1);
    assert_int_equal(save->before_term, save->first - 1);
    assert_int_equal(save->entries[0].term, save->first);
    assert_string_equal((const char *)c->body, body);
    assert_int_equal(c->id.seq, save->first);
    assert_int_equal(c->since, 3);
    last_entry = save->first;
    found->state = save->state;
    return 0;
}

/* found->state is that of the last save. */
static int open_and_read(struct zn_disk **d, const struct zn_disk_options *o,
                         struct zn_disk_found *found, struct zmqnet_diag *diag)
{
    last_entry = 0;
    int rc = zn_disk_open(d, o, found, diag);
    if (rc == 0)
        rc = zn_disk_replay(*d, take, found, diag);
    if (rc == ZMQNET_EPROTO && *d)
        rc = zn_disk_repair(*d, diag);
    return rc;
}

static struct zn_disk *open_folder(struct zn_disk_found *found)
{
    struct zn_disk *d;
    struct zmqnet_diag diag = {0};
    if (open_and_read(&d, &alpha, found, &diag) != 0)
        fail_msg("%s", diag.text);
    return d;
}

static void assert_refused(const struct zn_disk_options *o, const char *sentence)
{
    struct zn_disk *d;
    struct zn_disk_found found;
    struct zmqnet_diag diag = {0};
    assert_int_equal(open_and_read(&d, o, &found, &diag), ZMQNET_ECONFIG);
    zn_disk_close(&d);
    if (!strstr(diag.text, sentence))
        fail_msg("no \"%s\" in: %s", sentence, diag.text);
}

/* The sentence names the damage. The folder keeps the entries up to `last`, and has a new number. */
static void assert_heals(const char *sentence, uint64_t last)
{
    struct zn_disk *d;
    struct zn_disk_found found;
    struct zmqnet_diag diag = {0}, first = {0};
    for (int rc = ZMQNET_EPROTO; rc == ZMQNET_EPROTO;) {
        rc = open_and_read(&d, &alpha, &found, &diag);
        assert_true(rc == 0 || rc == ZMQNET_EPROTO);
        first = first.code == 0 ? diag : first;
        zn_disk_close(&d);
    }
    if (!strstr(first.text, sentence))
        fail_msg("no \"%s\" in: %s", sentence, first.text);
    assert_int_equal(last_entry, last);
    assert_true(found.healing > found.state.number);
}

/* ---- saves: entry i has the body "entry i" and the term i ---- */

static void make(struct zn_batch *b, const struct zn_disk_found *found, uint64_t index,
                 uint32_t bytes)
{
    static char body[ZMQNET_ENTRY_MAX];
    snprintf(body, sizeof body, "entry %lu", (unsigned long)index);
    struct zn_raft_entry entry = {
        index, zn_raft_command_new((struct zmqnet_id){7, index}, 3, body, 32 + bytes)};
    struct zn_raft_save save = {.state = {index, 2, found->state.number, 0, false},
                                .first = index,
                                .before_term = index - 1,
                                .entries = &entry,
                                .entries_n = 1};
    assert_int_equal(zn_batch_make(b, &save), 0);
    zn_raft_command_drop(&entry.command);
}

static int make_room(struct zn_disk *d, struct zn_room *room, struct zmqnet_diag *diag)
{
    int rc = zn_room_make(d, room, diag);
    if (rc == 0)
        zn_disk_add_room(d, room);
    return rc;
}

/* As the loop and its workers do: the next segment is made while the batch is written. */
static int write_batch(struct zn_disk *d, struct zn_batch *b, struct zmqnet_diag *diag)
{
    struct zn_disk_write w;
    struct zn_room room;
    int rc = 0;
    while (rc == 0 && !zn_disk_place(d, b, &w)) {
        assert_true(zn_disk_wants_room(d, b->bytes.n, &room));
        rc = make_room(d, &room, diag);
    }
    if (rc != 0)
        return rc;
    bool wants_room = zn_disk_wants_room(d, b->bytes.n, &room);
    if (zn_write_all(w.fd, w.data, w.bytes, w.offset) != 0)
        rc = zn_disk_fail_errno(d, diag, "log");
    else
        zn_disk_written(d, b);
    assert_true(d->segments_n <= d->segments_max);
    if (wants_room && rc == 0)
        rc = make_room(d, &room, diag);
    return rc;
}

static int write_entry(struct zn_disk *d, const struct zn_disk_found *found, uint64_t index,
                       struct zmqnet_diag *diag)
{
    struct zn_batch b = {0};
    make(&b, found, index, 0);
    int rc = write_batch(d, &b, diag);
    zn_bytes_free(&b.bytes);
    return rc;
}

static void write_entries(uint64_t n)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_disk *d = open_folder(&found);
    for (uint64_t i = 1; i <= n; i++)
        assert_int_equal(write_entry(d, &found, i, &diag), 0);
    zn_disk_close(&d);
}

/* The process that writes them ends without closing the folder. */
static void write_and_crash(uint64_t first, uint64_t last)
{
    int status;
    pid_t child = fork();
    if (child == 0) {
        struct zn_disk *d;
        struct zn_disk_found found;
        struct zmqnet_diag diag;
        int rc = open_and_read(&d, &alpha, &found, &diag);
        for (uint64_t i = first; rc == 0 && i <= last; i++)
            rc = write_entry(d, &found, i, &diag);
        _exit(rc != 0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, 0);
}

static off_t size_of(const char *name)
{
    char path[128];
    struct stat st;
    snprintf(path, sizeof path, "%s/%s", folder, name);
    return stat(path, &st) == 0 ? st.st_size : -1;
}

static void change_byte(const char *name, off_t offset)
{
    char path[128];
    uint8_t byte;
    snprintf(path, sizeof path, "%s/%s", folder, name);
    int fd = open(path, O_RDWR);
    assert_int_equal(pread(fd, &byte, 1, offset), 1);
    byte ^= 0x10;
    assert_int_equal(pwrite(fd, &byte, 1, offset), 1);
    close(fd);
}

/* ---- tests ---- */

CASE(saves_come_back)
{
    struct zn_disk_found found;
    struct zn_disk *d = open_folder(&found);
    assert_int_equal(found.formed.log_id, 0);
    assert_int_equal(found.state.vote, 0);
    uint64_t number = found.state.number;
    zn_disk_close(&d);
    write_entries(5);
    d = open_folder(&found);
    assert_int_equal(last_entry, 5);
    assert_int_equal(found.state.number, number);
    assert_int_equal(found.state.term, 5);
    assert_int_equal(found.state.vote, 2);
    zn_disk_close(&d);
}

static void make_first_file(struct zn_disk *d)
{
    struct zn_room room;
    struct zmqnet_diag diag;
    assert_true(zn_disk_wants_room(d, 1, &room));
    assert_int_equal(zn_room_make(d, &room, &diag), 0);
    zn_disk_add_room(d, &room);
}

static struct zn_raft_command *one_member(void)
{
    const struct zn_raft_members list = {1, {{7, ZMQNET_ROLE_MEMBER, 5, "alpha"}}};
    struct zn_raft_command *c = zn_raft_members_pack(&list);
    assert_non_null(c);
    return c;
}

CASE(forming_is_remembered)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_raft_command *members = one_member();
    const struct zn_disk_formed formed = {UINT64_MAX, 2, 3, members};
    struct zn_disk *d = open_folder(&found);
    make_first_file(d);
    assert_int_equal(zn_disk_form(d, &formed, &diag), 0);
    zn_disk_close(&d);
    d = open_folder(&found);
    assert_memory_equal(&found.formed, &formed, offsetof(struct zn_disk_formed, members));
    assert_int_equal(found.formed.members->bytes, members->bytes);
    assert_memory_equal(found.formed.members->body, members->body, members->bytes);
    zn_disk_close(&d);
    zn_raft_command_drop(&members);
}

CASE(a_formed_log_without_files_has_lost_them)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    char path[128];
    struct zn_disk *d = open_folder(&found);
    make_first_file(d);
    assert_int_equal(zn_disk_form(d, &(struct zn_disk_formed){.log_id = 1}, &diag), 0);
    zn_disk_close(&d);
    snprintf(path, sizeof path, "%s/log-1", folder);
    assert_int_equal(unlink(path), 0);
    assert_heals("the files of the log are missing: the other replicas send what is missing", 0);
}

CASE(a_folder_of_others_is_refused)
{
    struct zn_disk_options o = alpha;
    struct zn_disk_found found;
    struct zn_disk *d = open_folder(&found);
    assert_refused(&alpha, "another process uses the folder");
    o.name = "bravo";
    assert_refused(&o, "belongs to the replica alpha");
    zn_disk_close(&d);
    assert_refused(&o, "belongs to the replica alpha: give bravo a folder of its own");
}

/* With an earlier number, a message about the last healing would end this one. */
CASE(each_healing_has_a_higher_number)
{
    struct zn_disk_found found;
    uint64_t last = 0;
    for (int i = 0; i < 20; i++) {
        struct zmqnet_diag diag = {0};
        struct zn_disk *d = open_folder(&found);
        assert_true(i == 0 || (found.healing > last && found.healing > found.state.number));
        last = found.healing;
        assert_int_equal(zn_disk_repair(d, &diag), ZMQNET_EPROTO);
        zn_disk_close(&d);
    }
}

static void cut(const char *name, off_t bytes)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    assert_int_equal(truncate(path, bytes), 0);
}

static void assert_last_entry(uint64_t last)
{
    struct zn_disk_found found;
    struct zn_disk *d = open_folder(&found);
    assert_int_equal(last_entry, last);
    assert_int_equal(found.state.term, last);
    zn_disk_close(&d);
}

static int write_index(FILE *to, void *index)
{
    return fprintf(to, "state %lu", (unsigned long)*(uint64_t *)index) > 0 ? 0 : -1;
}

static int snapshot(struct zn_disk *d, struct zn_raft_snapshot *s, struct zmqnet_diag *diag)
{
    FILE *to;
    int rc = zn_snapshot_create(d, &to, diag);
    if (rc != 0)
        return rc;
    struct zn_raft_command *members = one_member();
    int error = zn_snapshot_write(d, to, s, members, write_index, &s->index);
    zn_raft_command_drop(&members);
    fclose(to);
    return zn_snapshot_publish(d, false, error, s, diag);
}

#define BATCH ZN_BLOCK_BYTES /* of a single short entry */

CASE(a_torn_end_is_left_out)
{
    write_and_crash(1, 3);
    for (off_t at = 2 * BATCH; at < 2 * BATCH + 100; at += 7) {
        change_byte("log-1", at);
        assert_last_entry(2);
        change_byte("log-1", at);
    }
    assert_last_entry(3);
}

/* A write of the process before may still be on its way: the next process writes to another file. */
CASE(a_late_write_harms_nothing)
{
    write_and_crash(1, 3);
    change_byte("log-1", 2 * BATCH);
    write_and_crash(3, 4);
    change_byte("log-1", 2 * BATCH);
    assert_last_entry(4);
}

CASE(a_shortened_or_missing_file_is_noticed)
{
    char path[128];
    write_entries(3);
    write_and_crash(4, 5);
    cut("log-2", size_of("log-2") - 1);
    assert_heals("log-2 has lost its end: the other replicas send what is missing", 3);
    write_and_crash(4, 5);
    assert_last_entry(5);
    snprintf(path, sizeof path, "%s/log-1", folder);
    assert_int_equal(unlink(path), 0);
    assert_heals("files before log-2 are missing", 0);
    write_and_crash(1, 2);
    cut("log-1", 0);
    assert_heals("log-1 has lost its end", 0);
}

/* A long log goes on in other files, and writes old ones again. */
CASE(old_files_are_written_again)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_raft_snapshot s = {.term = 1};
    uint64_t n = 0, first;
    struct zn_disk *d = open_folder(&found);
    for (int file = 1; file <= 16; file++) {
        while (d->current.number < (uint64_t)file ||
               d->current.bytes < d->current.room - (2u << 20)) {
            struct zn_batch b = {0};
            make(&b, &found, ++n, 1000000);
            assert_int_equal(write_batch(d, &b, &diag), 0);
            zn_bytes_free(&b.bytes);
        }
        s.index = n;
        assert_int_equal(snapshot(d, &s, &diag), 0);
        uint64_t old = zn_disk_prune(d, n, 0, &first);
        zn_disk_remove(d, first, old);
    }
    assert_true(size_of("log-1") < 0 && size_of("log-2") < 0);
    assert_int_equal(write_entry(d, &found, n + 1, &diag), 0);
    zn_disk_close(&d);
    assert_last_entry(n + 1);
}

/* A late replica would have applied entries that a later leader has replaced: they were read with the committed ones. */
CASE(old_entries_end_with_the_committed_ones)
{
    struct zn_disk_found found;
    struct zn_segment file;
    write_entries(5);
    struct zn_disk *d = open_folder(&found);
    assert_true(zn_disk_find(d, 2, 3, &file) && file.end == 4);
    zn_disk_close(&d);
}

/* Batches of many lengths, which fill a segment at once or in part, in several processes. */
CASE(batches_have_any_length)
{
    uint64_t n = 0;
    for (unsigned starts = 0; starts < 4; starts++) {
        struct zn_disk_found found;
        struct zmqnet_diag diag;
        struct zn_disk *d = open_folder(&found);
        assert_int_equal(last_entry, n);
        for (unsigned i = 0; i < 12; i++) {
            struct zn_batch b = {0};
            make(&b, &found, ++n, (i + starts) * 7 % 12 * 40000);
            assert_int_equal(write_batch(d, &b, &diag), 0);
            zn_bytes_free(&b.bytes);
        }
        zn_disk_close(&d);
    }
    assert_last_entry(n);
}

/* A worker is making a longer file of the same name. */
CASE(a_segment_that_is_replaced_takes_no_batch)
{
    struct zn_disk_found found;
    struct zn_room room;
    struct zn_disk_write w;
    struct zn_batch b = {0};
    struct zn_disk *d = open_folder(&found);
    make_first_file(d);
    assert_true(zn_disk_wants_room(d, 1u << 20, &room));
    assert_int_equal(room.segment.number, d->next.number);
    make(&b, &found, 1, 0);
    assert_false(zn_disk_place(d, &b, &w));
    zn_bytes_free(&b.bytes);
    zn_disk_close(&d);
}

/* Each process has written a segment, with a single batch. */
CASE(what_is_before_the_damage_stays)
{
    for (uint64_t i = 1; i <= 4; i++)
        write_and_crash(i, i);
    change_byte("log-3", 10);
    assert_heals("log-3 is damaged", 2);
    write_and_crash(3, 3);
    assert_last_entry(3);
}

CASE(damage_before_the_end_is_noticed)
{
    for (off_t at = 0; at < 2 * BATCH; at += at % BATCH < 100 ? 5 : BATCH - at % BATCH) {
        write_entries(3);
        change_byte("log-1", at);
        assert_heals("log-1 is damaged", 0);
    }
    write_entries(3);
    char path[128];
    snprintf(path, sizeof path, "%s/owner", folder);
    assert_int_equal(unlink(path), 0);
    assert_refused(&alpha, "the file owner is missing");
}

CASE(a_single_replica_cannot_heal)
{
    const struct zn_disk_options alone = {folder, "alpha", true, NULL};
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_disk *d;
    assert_int_equal(open_and_read(&d, &alone, &found, &diag), 0);
    for (uint64_t i = 1; i <= 3; i++)
        assert_int_equal(write_entry(d, &found, i, &diag), 0);
    zn_disk_close(&d);
    change_byte("log-1", 10);
    for (int i = 0; i < 2; i++)
        assert_refused(&alone, "log-1 is damaged at byte 0: there is no other replica");
}

CASE(a_write_that_failed_is_repeated)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_disk *d = open_folder(&found);
    uint64_t index = 1;
    bool failed = true;
    for (int n = 0; failed; n++) {
        struct zn_batch b = {0};
        make(&b, &found, index++, 0);
        files_fail(n, ENOSPC);
        int rc = write_batch(d, &b, &diag);
        failed = files_end();
        assert_int_equal(rc, failed ? ZMQNET_ESYSTEM : 0);
        if (failed) {
            assert_non_null(strstr(diag.text, "No space left on device: make room on the disk"));
            assert_int_equal(write_batch(d, &b, &diag), 0);
        }
        zn_bytes_free(&b.bytes);
    }
    zn_disk_close(&d);
    d = open_folder(&found);
    assert_int_equal(last_entry, index - 1);
    zn_disk_close(&d);
}

CASE(a_folder_that_cannot_be_written_is_refused)
{
    struct zn_disk *d;
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    bool failed = true;
    for (int n = 0; failed; n++) {
        files_fail(n, EACCES);
        int rc = zn_disk_open(&d, &alpha, &found, &diag);
        failed = files_end();
        if (rc != 0)
            assert_non_null(strstr(diag.text, "Permission denied: let this user write there"));
        zn_disk_close(&d);
    }
}

/* ---- snapshots ---- */

static uint64_t snapshot_state(struct zn_disk *d, uint64_t index)
{
    unsigned long number = 0;
    struct zn_raft_command *list;
    FILE *file = zn_snapshot_load(d, index, &list);
    assert_non_null(file);
    zn_raft_command_drop(&list);
    assert_int_equal(fscanf(file, "state %lu", &number), 1);
    fclose(file);
    return number;
}

CASE(a_snapshot_travels_in_parts)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_disk *d = open_folder(&found);
    struct zn_raft_snapshot s = {.index = 9, .term = 4};
    uint8_t part[8];
    assert_int_equal(snapshot(d, &s, &diag), 0);
    for (int damaged = 1; damaged >= 0; damaged--) {
        for (uint64_t at = 0; at < s.bytes; at += sizeof part) {
            size_t n = s.bytes - at < sizeof part ? (size_t)(s.bytes - at) : sizeof part;
            assert_int_equal(zn_snapshot_read_part(d, 9, at, part, n), n);
            part[0] ^= (uint8_t)damaged;
            zn_snapshot_take_part(d, at, part, n);
        }
        assert_int_equal(zn_snapshot_install(d, &s, &diag), damaged ? ZMQNET_EPROTO : 0);
    }
    assert_int_equal(snapshot_state(d, 9), 9);
    zn_disk_close(&d);
    d = open_folder(&found);
    assert_memory_equal(&found.latest, &s, sizeof s);
    zn_disk_close(&d);
    change_byte("snapshot-9", 35);
    assert_heals("snapshot-9 is damaged", 0);
}

/* The disk would take 100 ms and more for all of it, and the log would have to wait. */
CASE(a_large_snapshot_goes_in_steps)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_disk *d = open_folder(&found);
    for (uint64_t i = 1; i <= 2; i++)
        assert_int_equal(snapshot(d, &(struct zn_raft_snapshot){.index = i, .term = 1}, &diag), 0);
    cut("snapshot-1", 20 << 20); /* makes it longer */
    const uint64_t kept[] = {2, 1};
    assert_false(zn_snapshot_remove_older(d, kept, 2));
    assert_true(zn_snapshot_remove_older(d, kept, 1) && zn_snapshot_remove_older(d, kept, 1));
    assert_false(zn_snapshot_remove_older(d, kept, 1));
    assert_null(zn_snapshot_load(d, 1, &(struct zn_raft_command *){NULL}));
    assert_int_equal(snapshot_state(d, 2), 2);
    zn_disk_close(&d);
}

/* ---- the end of the process, at any moment ---- */

struct shared { /* with the process that ends */
    uint64_t acknowledged, snapshot;
};

static void live(struct shared *shared, int calls)
{
    struct zn_disk *d;
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    files_exit(calls);
    if (zn_disk_open(&d, &alpha, &found, &diag) != 0)
        _exit(1);
    for (uint64_t i = 1; i <= 6; i++) {
        if (write_entry(d, &found, i, &diag) != 0)
            _exit(1);
        shared->acknowledged = i;
        struct zn_raft_snapshot s = {.index = i, .term = i};
        if (i % 3 == 0 && snapshot(d, &s, &diag) == 0) {
            uint64_t first, n = zn_disk_prune(d, i, 0, &first);
            zn_disk_remove(d, first, n);
            if (shared->snapshot != 0)
                zn_snapshot_remove_older(d, &i, 1);
            shared->snapshot = i;
        }
    }
    _exit(2);
}

CASE(nothing_is_lost_when_the_process_ends)
{
    struct shared *shared =
        mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    int status = 0, calls = 0;
    for (; !WIFEXITED(status) || WEXITSTATUS(status) != 2; calls++) {
        *shared = (struct shared){0};
        pid_t child = fork();
        if (child == 0)
            live(shared, calls);
        assert_int_equal(waitpid(child, &status, 0), child);
        assert_true(WIFEXITED(status) && WEXITSTATUS(status) != 1);
        struct zn_disk_found found;
        struct zn_disk *d = open_folder(&found);
        assert_true(last_entry >= shared->acknowledged);
        assert_true(found.latest.index >= shared->snapshot);
        if (found.latest.index > 0)
            assert_int_equal(snapshot_state(d, found.latest.index), found.latest.index);
        zn_disk_close(&d);
        remove_all(state);
        begin(state);
    }
    assert_true(calls > 30);
    munmap(shared, sizeof *shared);
}

/* Else the folder might be gone after the loss of power, with all that was synced there. */
CASE(a_new_folder_is_synced_in_the_folder_above)
{
    char path[128];
    const struct zn_disk_options o = {path, "alpha", false, NULL};
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_disk *d;
    struct stat above;
    snprintf(path, sizeof path, "%s/data", folder);
    assert_int_equal(stat(folder, &above), 0);
    watched = above.st_ino;
    assert_int_equal(zn_disk_open(&d, &o, &found, &diag), 0);
    zn_disk_close(&d);
    assert_true(watched_sync);
    files_remove_folder(path);
}

/* ---- what later versions have to understand ---- */

static void print_bytes(FILE *to, const char *name, const uint8_t *bytes, size_t n)
{
    while (n > 0 && bytes[n - 1] == 0) /* room for later entries */
        n--;
    fprintf(to, "%s ", name);
    for (size_t i = 0; i < n; i++)
        fprintf(to, "%02x", bytes[i]);
    fputc('\n', to);
}

static FILE *open_file(const char *name, const char *mode)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", folder, name);
    FILE *file = fopen(path, mode);
    assert_non_null(file);
    return file;
}

static void print_file(FILE *to, const char *name)
{
    uint8_t bytes[BATCH];
    FILE *file = open_file(name, "r");
    print_bytes(to, name, bytes, fread(bytes, 1, sizeof bytes, file));
    fclose(file);
}

/* A replica goes on with the folder of an earlier version, and talks to replicas of that version. Each number is another one. */
CASE(bytes_are_those_of_the_first_release)
{
    struct zn_disk_found found;
    struct zmqnet_diag diag;
    struct zn_raft_command *members = one_member(),
                           *c = zn_raft_command_new((struct zmqnet_id){1, 2}, 3, "body", 4);
    const struct zn_raft_entry entries[] = {{5, NULL}, {6, c}};
    const struct zn_raft_promise promise = {7, 8, 9, 10, 11};
    const struct zn_raft_save save = {
        {13, 14, 15, true, 16, 17, 18}, &promise, 1, 19, 20, entries, 2};
    const struct zn_disk_formed formed = {21, 22, 23, members};
    struct zn_raft_snapshot s = {.index = 24, .term = 25};
    const struct zn_raft_message m = {ZN_RAFT_MSG_APPEND,
                                      false,
                                      true,
                                      {{26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 0, 36}},
                                      entries,
                                      2};
    uint8_t message[512];
    struct zn_batch batch = {0};
    FILE *file = open_file("owner", "w");
    fprintf(file, "zmqnet ordered log, version 1\nreplica alpha\nfolder 77\n");
    fclose(file);

    struct zn_disk *d = open_folder(&found);
    assert_int_equal(zn_batch_make(&batch, &save), 0);
    assert_int_equal(write_batch(d, &batch, &diag), 0);
    assert_int_equal(zn_disk_form(d, &formed, &diag), 0);
    assert_int_equal(snapshot(d, &s, &diag), 0);
    zn_message_write(message, &m, NULL);
    zn_disk_close(&d);

    char *made, recorded[4096] = "";
    size_t made_n;
    file = open_memstream(&made, &made_n);
    print_file(file, "owner");
    print_file(file, "log-1");
    print_file(file, "snapshot-24");
    print_bytes(file, "message", message, zn_message_bytes(&m));
    fclose(file);
    bool records = getenv("ZMQNET_RECORD") != NULL;
    file = fopen("tests/recorded/log.txt", records ? "w" : "r");
    assert_non_null(file);
    if (records)
        fputs(made, file);
    else if (fread(recorded, 1, sizeof recorded - 1, file) != made_n || strcmp(made, recorded) != 0)
        fail_msg("CONTRIBUTING.md, \"What a release promises\", says what to do; now it is\n%s",
                 made);
    fclose(file);
    free(made);
    zn_bytes_free(&batch.bytes);
    zn_raft_command_drop(&c);
    zn_raft_command_drop(&members);
}
