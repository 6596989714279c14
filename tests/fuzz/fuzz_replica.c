/* SPDX-License-Identifier: MIT */
/*
 * A real replica on forged files. The input edits the words of sound files, which then get the
 * right checksums. Its first byte is an enum way; each edit is an enum part, the number of a word,
 * and a value. The word END cuts or extends the part to so many bytes instead.
 *
 * The replica must not crash, and `inspect` must agree with it. A replica that accepts the files
 * goes on to lead, if it can: it loads, applies, answers a retry, and takes a snapshot.
 */
#include "fuzz.h"

#include <poll.h>
#include <unistd.h>

#include "base/units.h"
#include "disk/files/header.h"
#include "disk/files/inspect.h"
#include "disk/files/snapshots.h"
#include "log/group/internal.h"
#include "log/group/snapshot_take.h"
#include "log/host/log.h"
#include "os/clock.h"
#include "unit/ports.h"

enum way {
    ALONE,       /* a start without another member, which refuses corruption */
    WITH_PEER,   /* one that quarantines it */
    FROM_LEADER, /* InstallSnapshot, then a start */
    FROM_BACKUP,
    WAYS,
};

/* MIRRORS: the fields of the manifest, and behind them those of the metadata. */
enum part { MIRRORS, HEADER, CONFIGURATION, TAIL, SESSIONS, RECORD_1, RECORD_2, PARTS };

#define END 255
#define PART_BYTES_MAX 2048
#define SEGMENT_BYTES (2 * ZN_BLOCK_BYTES)

enum { MEMBER_ID = 7, LOG_ID = 21, ORIGIN = 77, SNAPSHOT_INDEX = 5, TERM = 2, VERSION = 2 };

static struct fuzz_in edits;
static char directory[64];

/* ---- forging ---- */

static void resize(struct zn_bytes *b, size_t bytes)
{
    while (b->n < bytes)
        *zn_bytes_add(b, 1) = 0;
    b->n = bytes;
}

static void edit(enum part part, struct zn_bytes *b)
{
    for (struct fuzz_in in = edits; fuzz_left(&in) > 0;) {
        bool is_of_part = fuzz_u8(&in) % PARTS == part;
        size_t word = fuzz_u8(&in);
        uint64_t value = fuzz_number(&in);
        if (is_of_part && word == END)
            resize(b, (size_t)(value % PART_BYTES_MAX));
        else if (is_of_part && 8 * word + 8 <= b->n)
            zn_le64_put(b->data + 8 * word, value);
    }
}

static int add_bytes(const void *data, size_t bytes, void *to)
{
    memcpy(zn_bytes_add(to, bytes), data, bytes);
    return 0;
}

static void edit_in_place(enum part part, void *data, size_t bytes)
{
    struct zn_bytes copy = {0};
    add_bytes(data, bytes, &copy);
    edit(part, &copy);
    resize(&copy, bytes);
    memcpy(data, copy.data, bytes);
    zn_bytes_free(&copy);
}

/* Names and bodies have such lengths that every field is a whole word. */
static struct zn_raft_command *configuration(void)
{
    const struct zn_raft_configuration conf = {
        .n = 2,
        .members = {{MEMBER_ID, ZMQNET_ROLE_MEMBER, 16, "\3ann\t127.0.0.1\1"},
                    {MEMBER_ID + 1, ZMQNET_ROLE_OBSERVER, 16, "\3bob\t127.0.0.1\2"}},
        .program = {.name = "anything", .version = VERSION},
    };
    return zn_raft_configuration_encode(&conf);
}

static struct zn_raft_command *command(uint64_t seq)
{
    return zn_raft_command_new((struct zmqnet_id){ORIGIN, seq}, 1, "an entry", 8);
}

static void add_record(struct zn_bytes *to, uint64_t index, struct zn_raft_command *taken)
{
    const struct zn_raft_promise promises[] = {{.member_id = MEMBER_ID},
                                               {MEMBER_ID + 1, TERM, 0, 1, 0}};
    const struct zn_raft_record record = {
        .state = {.term = TERM, .member_id = MEMBER_ID},
        .promises = promises,
        .promises_n = 2,
        .first_index = index,
        .prev_term = TERM,
        .entries = &(struct zn_raft_entry){TERM, taken, 0},
        .entries_n = 1,
    };
    assert(zn_raft_record_encode(to, &record) == 0);
    zn_raft_command_drop(&taken);
}

static int save_sessions(FILE *to, void *arg)
{
    struct zn_sessions *sessions;
    struct zn_bytes saved = {0};
    (void)arg;
    assert(zn_sessions_open(&sessions, 4, 100, 1) == 0);
    for (uint64_t i = 0; i < 2; i++) {
        const struct zn_session_result result = {.index = 2 + i, .reply = "a result", .bytes = 8};
        assert(zn_sessions_add(sessions, (struct zmqnet_id){ORIGIN + i, 1}, &result) == 0);
    }
    assert(zn_sessions_confirm(sessions, ORIGIN, (struct zn_range){1, 1}) == 0);
    assert(zn_sessions_save(sessions, add_bytes, &saved) == 0);
    edit(SESSIONS, &saved);
    fwrite(saved.data, 1, saved.n, to);
    zn_bytes_free(&saved);
    zn_sessions_close(&sessions);
    return 0;
}

/* As ZN_NEW_SNAPSHOT_NAME. */
static struct zn_raft_snapshot forge_snapshot(int dir)
{
    struct {
        uint64_t index, term, group_id;
    } header = {SNAPSHOT_INDEX, TERM, LOG_ID};
    edit_in_place(HEADER, &header, sizeof header);

    struct zn_raft_command *members = configuration();
    struct zn_bytes body = {0}, tail = {0};
    add_bytes(members->body, members->bytes, &body);
    edit(CONFIGURATION, &body);
    add_record(&tail, SNAPSHOT_INDEX - 2, members);
    add_record(&tail, SNAPSHOT_INDEX - 1, command(2));
    edit(TAIL, &tail);
    members = zn_raft_command_new((struct zmqnet_id){0}, 0, body.data, (uint32_t)body.n);

    const struct zn_snapshot_contents contents = {
        .index = header.index,
        .term = header.term,
        .group_id = header.group_id,
        .members = members,
        .unapplied = &tail,
        .save = save_sessions,
    };
    struct zn_snapshot_writer writer;
    struct zn_fault fault;
    assert(zn_snapshot_writer_open(&writer, dir, &fault) == 0);
    assert(zn_snapshot_write(&writer, &contents) == 0);
    zn_snapshot_writer_close(&writer);
    zn_raft_command_drop(&members);
    zn_bytes_free(&body);
    zn_bytes_free(&tail);
    return (struct zn_raft_snapshot){header.index, header.term, writer.offset};
}

/* With one record. Its part is the end of the segment before, then its payload. */
static void forge_segment(int dir, uint64_t number, enum part part, struct zn_raft_command *taken)
{
    uint8_t file[SEGMENT_BYTES] = {0};
    const struct zn_segment segment = zn_segment_empty(MEMBER_ID, number, sizeof file);
    struct zn_bytes words = {0};
    zn_le64_put(zn_bytes_add(&words, 8), number == 1 ? 0 : SEGMENT_BYTES);
    add_record(&words, SNAPSHOT_INDEX + number, taken);
    edit(part, &words);
    zn_segment_encode_header(&segment, file);
    if (words.n > 8) {
        struct zn_batch batch = {0};
        const struct zn_record record = {MEMBER_ID, .body = {words.data + 8, words.data + words.n}};
        assert(zn_batch_add_copy(&batch, &record) == 0);
        zn_batch_seal(&batch, &segment, zn_le64_get(words.data));
        memcpy(file + segment.bytes, batch.bytes.data, batch.bytes.n);
        zn_bytes_free(&batch.bytes);
    }
    int fd = zn_io_create(dir, zn_datafile_segment(number).name);
    assert(zn_io_write(fd, file, sizeof file, 0) == 0);
    zn_fs_close(&fd);
    zn_bytes_free(&words);
}

/* Edits the words from `first_word` on. Returns the word behind its fields. */
static size_t forge_mirror(int dir, const struct zn_mirror_format *format, size_t first_word)
{
    uint8_t words[2 * PART_BYTES_MAX + ZN_METADATA_SLOT_BYTES] = {0};
    struct zn_mirror mirror;
    struct zn_bytes fields;
    struct zn_fault fault;
    assert(zn_mirror_read(dir, format, &mirror, &fields, &fault) == 0);
    memcpy(words + 8 * first_word, fields.data, fields.n);
    edit_in_place(MIRRORS, words, PART_BYTES_MAX);
    memcpy(fields.data, words + 8 * first_word, fields.n);
    assert(zn_mirror_write(dir, format, &mirror, &fields, &fault) == 0);
    size_t end_word = first_word + fields.n / 8;
    zn_bytes_free(&fields);
    return end_word;
}

static void forge_mirrors(const struct zn_logdir *log)
{
    static const struct zn_mirror_format manifest = {ZN_MANIFEST_NAME, NULL, ZN_MAGIC_MANIFEST,
                                                     ZN_MANIFEST_SLOT_BYTES, .has_mark = false},
                                         metadata = {ZN_METADATA_NAME, NULL, ZN_MAGIC_METADATA,
                                                     ZN_METADATA_SLOT_BYTES, .has_mark = true};
    forge_mirror(log->fd, &metadata, forge_mirror(log->parent->fd, &manifest, 0));
}

static void forge_directory(enum way way)
{
    struct zn_datadir dir;
    struct zn_logdir log;
    struct zn_fault fault;
    assert(zn_datadir_open(&dir, directory, &fault) == 0 && zn_datadir_lock(&dir, &fault) == 0);
    assert(zn_logdir_read(&log, &dir, "", &fault) == 0);
    assert(zn_logdir_claim(&log, &(struct zn_claim){.replica = "ann"}, &fault) == 0);
    dir.manifest.wal_id = dir.entries.at[0].storage_id = log.metadata.storage_id = MEMBER_ID;
    dir.manifest.last_segment = way == FROM_LEADER ? 0 : 2;
    assert(zn_datadir_update(&dir, dir.manifest, &fault) == 0);
    log.metadata.origin = (struct zn_log_origin){.group_id = LOG_ID, .members = configuration()};
    log.metadata.bootstrap.identity.log_id = LOG_ID;
    const struct zn_raft_snapshot snapshot = forge_snapshot(log.fd);
    if (way == FROM_LEADER) {
        assert(zn_logdir_update(&log, log.metadata, &fault) == 0);
        assert(zn_fs_rename(log.fd, ZN_NEW_SNAPSHOT_NAME, ZN_INCOMING_NAME) == 0);
        if (zn_snapshot_install(&log, &snapshot, NULL, &fault) != 0)
            assert(fault.is_invalid && log.metadata.snapshot_index == 0);
    } else {
        log.metadata.snapshot_index = snapshot.index;
        log.metadata.snapshot_group_id = LOG_ID;
        assert(zn_logdir_update(&log, log.metadata, &fault) == 0);
        assert(zn_fs_rename(log.fd, ZN_NEW_SNAPSHOT_NAME,
                            zn_datafile_snapshot(snapshot.index).name) == 0);
        forge_segment(dir.fd, 1, RECORD_1, command(3));
        forge_segment(dir.fd, 2, RECORD_2, configuration());
        forge_mirrors(&log);
    }
    zn_logdir_close(&log);
    zn_datadir_close(&dir);
}

/* ---- a program that takes anything, and checks what the library promises it ---- */

static bool is_answered;

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *bytes, void *arg)
{
    (void)arg;
    assert(entry->index > 0 && entry->version <= VERSION);
    *reply = entry->body;
    *bytes = entry->body_bytes;
    return 0;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *arg)
{
    (void)from;
    (void)arg;
    assert(snapshot->version <= VERSION);
    return 0;
}

static int save_begin(void *arg)
{
    (void)arg;
    return 0;
}

static int save(FILE *to, void *arg)
{
    (void)arg;
    return fputs("a state", to) < 0;
}

/* Files that were accepted can be loaded, if not by this program. */
static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    (void)arg;
    assert(!event->fatal || strstr(event->text, "the log belongs to the program"));
}

static void on_result(const zmqnet_result *result, void *arg)
{
    (void)arg;
    assert(0 <= result->code && result->code <= ZMQNET_CODE_MAX);
    is_answered = result->status == 0;
}

/* ---- the replica ---- */

/* Time passes only between steps, so a slow machine changes nothing. */
static _Atomic uint64_t now_us = 1000 * ZN_SECOND;

uint64_t __wrap_zn_clock_us(void);
uint64_t __wrap_zn_clock_us(void) { return now_us; }

static bool is_idle(const zmqnet_raft *raft)
{
    return zn_logstore_is_idle(raft->group->store) && !zn_logstore_is_due(raft->group->store) &&
           zn_worker_is_idle(&raft->group->applier.worker) &&
           zn_worker_is_idle(&raft->group->applier.capture.worker);
}

static void run_for(zmqnet_raft *raft, uint64_t duration_us)
{
    for (uint64_t end_us = now_us + duration_us; now_us < end_us; now_us += 250 * ZN_MS)
        while (zmqnet_process(raft->actor->node) == 0 && !is_idle(raft))
            poll(&(struct pollfd){.fd = zmqnet_fd(raft->actor->node), .events = POLLIN}, 1, 1);
}

static void use(zmqnet_raft *raft)
{
    const struct zmqnet_raft_call retry = {.retry = {{ORIGIN, 1}, 1}};
    raft->calls->proposals.origin = ORIGIN;
    run_for(raft, 4 * ZN_SECOND);
    (void)!zmqnet_raft_append_async(raft, "again", 5, &retry, on_result, NULL);
    if (zn_group_is_running(raft->group))
        zn_snapshot_take_request(raft->group, 1);
    run_for(raft, ZN_SECOND);
}

static zmqnet_node *open_node(bool has_peer)
{
    static uint16_t port;
    if (port == 0)
        port = ports_take();
    char text[256];
    const char *peer = has_peer ? ", {\"name\": \"bob\", \"address\": \"127.0.0.1:2\"}" : "";
    snprintf(text, sizeof text,
             "{\"replicas\": [{\"name\": \"ann\", \"address\": \"127.0.0.1:%u\"}%s]}", port, peer);
    zmqnet_peers *peers;
    zmqnet_node *node;
    assert(zmqnet_peers_parse(text, strlen(text), &peers, NULL, 0, NULL) == 0);
    assert(zmqnet_open(&node, peers, &(struct zmqnet_options){.name = "ann"}, NULL) == 0);
    zmqnet_peers_free(&peers);
    return node;
}

/* Returns whether the log has opened. */
static bool run_replica(bool has_peer, const char *backup, struct zmqnet_diag *diag)
{
    const struct zmqnet_raft_options options = {
        .data_dir = directory,
        .restore = backup,
        .program = "anything",
        .version = VERSION,
        .apply = apply,
        .load = load,
        .save_begin = save_begin,
        .save = save,
        .on_event = on_event,
    };
    zmqnet_node *node = open_node(has_peer);
    zmqnet_raft *raft = NULL;
    bool has_opened = zmqnet_raft_open(&raft, node, &options, diag) == 0;
    if (has_opened)
        use(raft);
    zmqnet_stop(node, 0);
    while (zmqnet_process(node) == 0)
        now_us += ZN_SECOND;
    zmqnet_close(&node);
    zmqnet_raft_close(&raft);
    return has_opened;
}

/* ---- the verdicts ---- */

static bool inspects_as_sound(const char *path)
{
    struct zn_inspection x = {.wanted_last = UINT64_MAX};
    struct zn_fault fault;
    assert(zn_inspect(&x, path, &fault) == 0);
    bool is_valid = x.is_valid;
    zn_inspection_free(&x);
    return is_valid;
}

static void remove_file(const char *name, void *dir)
{
    int inner = zn_fs_open(*(int *)dir, name, O_RDONLY | O_DIRECTORY);
    if (inner >= 0)
        assert(zn_fs_list(inner, remove_file, &inner) == 0);
    unlinkat(*(int *)dir, name, inner >= 0 ? AT_REMOVEDIR : 0);
    zn_fs_close(&inner);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    edits = (struct fuzz_in){data, data + n};
    enum way way = (enum way)(fuzz_u8(&edits) % WAYS);
    char backup[128];
    snprintf(directory, sizeof directory, "%s/zmqnet-fuzz-XXXXXX",
             access("/dev/shm", W_OK) == 0 ? "/dev/shm" : "/tmp");
    assert(mkdtemp(directory));
    snprintf(backup, sizeof backup, "%s/backup", directory);
    int dir = zn_fs_open(AT_FDCWD, directory, O_RDONLY);
    if (way == FROM_BACKUP) {
        forge_snapshot(dir);
        assert(zn_fs_rename(dir, ZN_NEW_SNAPSHOT_NAME, "backup") == 0);
    } else {
        forge_directory(way);
    }

    struct zmqnet_diag diag;
    bool is_valid = inspects_as_sound(way == FROM_BACKUP ? backup : directory);
    assert(is_valid || way != FROM_LEADER);
    is_answered = false;
    if (run_replica(way == WITH_PEER, way == FROM_BACKUP ? backup : NULL, &diag))
        assert(is_valid || way == WITH_PEER);
    else
        assert(!is_valid || !strstr(diag.text, " is corrupt"));
    assert(is_answered || fuzz_left(&edits) > 0); /* or this target would reach little */

    assert(zn_fs_list(dir, remove_file, &dir) == 0 && rmdir(directory) == 0);
    zn_fs_close(&dir);
    return 0;
}
