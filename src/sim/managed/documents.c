/* SPDX-License-Identifier: MIT */
#include "sim/managed/documents.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "mesh/peers/managed.h"
#include "sim/kernel/fs.h"
#include "sim/kernel/memory.h"
#include "sim/managed/admission.h"
#include "sim/verdict.h"

#define ODD UINT64_C(0x9e3779b97f4a7c15)

static struct known {
    struct known *next;
    struct sim_document document;
    const struct sim_host *stored_by;
} * all_known;

static struct {
    struct sim_host *victim;
    const struct sim_host *observer;
    struct sim_event kill;
} trap;

/* ---- reading ---- */

static const struct sim_inode *find_file(const struct sim_host *host)
{
    return sim_disk_find(host->machine->disk,
                         host->is_replica ? SIM_MACHINE_DIR "/" ZN_MACHINE_FILE : SIM_GRANT_PATH);
}

static json_t *read_json(const struct sim_host *host, const struct sim_inode *file)
{
    char *text = sim_alloc((size_t)file->bytes + 1);
    json_t *root = json_loadb(text, sim_file_read(file, text, (size_t)file->bytes, 0), 0, NULL);
    sim_free(text);
    if (!root)
        SIM_FAIL(INTEGRITY, host, "has stored a document that cannot be parsed");
    return root;
}

json_t *sim_documents_read(const struct sim_host *host) { return read_json(host, find_file(host)); }

static uint64_t hash_json(uint64_t hash, const json_t *value)
{
    static char text[1 << 16];
    size_t bytes = json_dumpb(value, text, sizeof text, JSON_ENCODE_ANY | JSON_SORT_KEYS);
    assert(bytes <= sizeof text);
    for (size_t i = 0; i < bytes; i++)
        hash = (hash + (unsigned char)text[i]) * ODD;
    return hash;
}

static struct sim_document summarize(const struct sim_host *host, const struct sim_inode *file)
{
    json_t *root = read_json(host, file);
    const json_t *managed = json_object_get(root, ZN_MANAGED_MEMBER);
    const json_t *replicas = json_object_get(root, "replicas");
    struct sim_document document = {0};
    const json_t *epochs = json_object_get(managed, "epochs");
    if (json_array_size(epochs) > 0) {
        (void)zn_json_read_id(json_array_get(epochs, json_array_size(epochs) - 1), &document.epoch);
        document.version = (uint64_t)json_integer_value(json_object_get(managed, "version"));
    }
    for (size_t i = 0; i < json_array_size(replicas); i++) {
        const json_t *replica = json_array_get(replicas, i);
        const char *address = json_string_value(json_object_get(replica, "address"));
        unsigned number =
            sim_host_named(json_string_value(json_object_get(replica, "name")))->number;
        unsigned high, low;
        document.machines |= 1u << number;
        if (sscanf(address, "10.0.%u.%u:", &high, &low) == 2)
            document.addresses[number] = 10u << 24 | high << 8 | low;
    }
    const json_t *whole = json_object_get(json_object_get(managed, "state"), "document");
    assert(whole || !host->is_replica || document.epoch == 0);
    document.content = hash_json(0, whole);
    json_decref(root);
    return document;
}

/* The library never changes such a file in place. */
struct sim_document sim_documents_at(const struct sim_host *host)
{
    static struct {
        const struct sim_inode *file;
        struct sim_document document;
    } cache[SIM_HOSTS_MAX];
    const struct sim_inode *file = find_file(host);
    if (file != cache[host->number].file)
        cache[host->number].document = file ? summarize(host, file) : (struct sim_document){0};
    cache[host->number].file = file;
    return cache[host->number].document;
}

const struct sim_roster *sim_documents_roster(const struct sim_host *host)
{
    const struct sim_document document = sim_documents_at(host);
    return sim_admission_roster(document.epoch, document.version);
}

const struct sim_key *sim_documents_key(const struct sim_host *host, const char *path)
{
    uint8_t secret[ZN_KEY_BYTES];
    json_t *root = read_json(host, sim_disk_find(host->machine->disk, path));
    const json_t *managed = json_object_get(root, ZN_MANAGED_MEMBER);
    if (!zn_json_read_key(json_object_get(managed, "secret_key"), secret))
        SIM_FAIL(INTEGRITY, host, "%s has no key", path);
    json_decref(root);
    return sim_keyring_learn(secret);
}

bool sim_documents_has_durable_fence(const struct sim_host *host)
{
    json_t *root = sim_documents_read(host);
    const json_t *state = json_object_get(json_object_get(root, ZN_MANAGED_MEMBER), "state");
    const char *standing = json_string_value(json_object_get(state, "standing"));
    bool is_fenced = strcmp(standing, "removed") == 0 || strcmp(standing, "superseded") == 0;
    json_decref(root);
    return is_fenced && sim_inode_has_durable_path(find_file(host));
}

/* ---- checks ---- */

static void check_content(const struct sim_host *host, const struct sim_document *document)
{
    struct known *known = all_known;
    while (known && (known->document.epoch != document->epoch ||
                     known->document.version != document->version))
        known = known->next;
    if (known && known->document.content != document->content)
        SIM_FAIL(CLUSTER, host, "stores another version %" PRIu64 " of the document than %s",
                 document->version, known->stored_by->name);
    if (known)
        return;
    known = sim_alloc(sizeof *known);
    *known = (struct known){all_known, *document, host};
    all_known = known;
}

/* A machine starts even if its disk fails, and then repeats the write. */
void sim_documents_check_opened(void)
{
    const struct sim_inode *file = find_file(sim_this_host());
    if (sim_this_process()->injected_error_us == 0 && !sim_inode_has_durable_path(file))
        SIM_FAIL(DURABILITY, sim_this_host(), "starts from a document that a power loss may undo");
}

void sim_documents_check_in_use(uint64_t version, const struct sim_key *key)
{
    const struct sim_host *host = sim_this_host();
    if (sim_documents_at(host).version != version || !sim_inode_has_durable_path(find_file(host)) ||
        sim_documents_key(host, SIM_MACHINE_DIR "/" ZN_MACHINE_FILE) != key)
        SIM_FAIL(DURABILITY, host, "uses version %" PRIu64 " with key %u before it has stored both",
                 version, key->number);
}

static void spring_trap(void *victim)
{
    struct sim_host *host = victim;
    sim_note(SIM_STORY, host->name, "dies");
    host->enabled = false;
    sim_process_kill(host->now.process);
}

void sim_documents_kill_when_listed(struct sim_host *victim, const struct sim_host *observer)
{
    trap.victim = victim;
    trap.observer = observer;
}

void sim_documents_check_rename(int dir, const char *from, const char *to)
{
    const struct sim_host *host = sim_this_host();
    if (dir < 0 || strcmp(to, ZN_MACHINE_FILE) != 0)
        return;
    const struct sim_inode *file = sim_directory_find(sim_fs_inode(dir), from);
    if (!sim_file_is_durable(file, 0, UINT64_MAX))
        SIM_FAIL(DURABILITY, host, "%s gets its name before it is durable", to);
    const struct sim_document before = sim_documents_at(host), after = summarize(host, file);
    if (after.epoch == 0)
        return;
    if (after.epoch != before.epoch || after.version != before.version)
        sim_note(SIM_STORY, host->name, "stores version %" PRIu64 " of epoch %04x", after.version,
                 (unsigned)(after.epoch >> 48));
    if (after.epoch == before.epoch && after.version < before.version)
        SIM_FAIL(CLUSTER, host, "returns from version %" PRIu64 " to version %" PRIu64,
                 before.version, after.version);
    check_content(host, &after);
    json_t *root = read_json(host, file);
    sim_roster_check_peers(sim_admission_roster(after.epoch, after.version), host, root);
    json_decref(root);

    if (!trap.victim || !(after.machines >> trap.victim->number & 1) ||
        (trap.observer && trap.observer != host))
        return;
    sim_event_init(&trap.kill, spring_trap, trap.victim);
    sim_event_set(&trap.kill, sim_now_us());
    trap.victim = NULL;
}
