/* SPDX-License-Identifier: MIT */
/*
 * The system log is a register for the whole document. An entry is a version, followed by the
 * document's text. Each edit starts from a committed version and adds one, so a compare-and-set
 * comes down to one rule: the first entry for a version wins. The log never reads the text, so
 * machines with different releases cannot diverge.
 *
 * Every machine also has the document in its own file. So the log can start again with an empty
 * register, which it does after a join, a recovery, or corruption that cannot be repaired.
 */
#include "base/errors.h"
#include "base/le64.h"
#include "cluster/internal.h"
#include "log/api/server.h"
#include "os/clock.h"

#define VERSION_BYTES 8
#define VERSION_IS_TAKEN 1
#define MESSAGE_BYTES_MIN (4u << 20) /* as for any other log */

/* ---- the state machine ---- */

static uint64_t version_of(const void *entry, size_t bytes)
{
    return bytes > VERSION_BYTES ? zn_le64_get(entry) : 0;
}

/* Returns false if memory is short. */
static bool set_value(struct zn_cluster *cluster, const void *entry, size_t bytes)
{
    struct zn_blob *value;
    if (zn_blob_copy(entry, bytes, &value) != 0)
        return false;
    zn_mutex_lock(&cluster->shared.lock);
    zn_blob_drop(&cluster->shared.document);
    cluster->shared.document = value;
    zn_cluster_wake(cluster);
    zn_mutex_unlock(&cluster->shared.lock);
    return true;
}

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    struct zn_cluster *cluster = arg;
    const struct zn_blob *value = cluster->shared.document;
    (void)reply;
    (void)reply_bytes;
    if (version_of(entry->body, entry->body_bytes) <=
        version_of(zn_blob_data(value), zn_blob_bytes(value)))
        return VERSION_IS_TAKEN;
    return set_value(cluster, entry->body, entry->body_bytes) ? 0 : ZMQNET_CANNOT_APPLY;
}

static int save_begin(void *arg)
{
    struct zn_cluster *cluster = arg;
    zn_mutex_lock(&cluster->shared.lock);
    zn_blob_drop(&cluster->shared.captured);
    cluster->shared.captured = zn_blob_ref(cluster->shared.document);
    zn_mutex_unlock(&cluster->shared.lock);
    return 0;
}

static int save(FILE *to, void *arg)
{
    const struct zn_blob *captured = ((struct zn_cluster *)arg)->shared.captured;
    return !captured || fwrite(captured->data, captured->bytes, 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *cluster)
{
    uint8_t *entry = malloc(ZMQNET_ENTRY_MAX);
    (void)snapshot;
    bool is_loaded = entry && set_value(cluster, entry, fread(entry, 1, ZMQNET_ENTRY_MAX, from));
    free(entry);
    return is_loaded ? 0 : -1;
}

/* After any other event, the thread reads the condition of the log. */
static void on_event(const struct zmqnet_raft_event *event, void *arg)
{
    struct zn_cluster *cluster = arg;
    bool is_of_files =
        event->kind == ZMQNET_RAFT_EVENT_CORRUPTION || event->kind == ZMQNET_RAFT_EVENT_MISMATCH;
    zn_mutex_lock(&cluster->shared.lock);
    if (event->fatal || event->kind == ZMQNET_RAFT_EVENT_CANNOT_APPLY)
        zn_error_set(&cluster->shared.system_log_failure,
                     is_of_files ? ZMQNET_EREOPEN : ZMQNET_ECLOSED, "%s", event->text);
    cluster->shared.has_event = true;
    zn_cluster_wake(cluster);
    zn_mutex_unlock(&cluster->shared.lock);
}

/* ---- opening and closing ---- */

int zn_system_log_open(struct zn_cluster *cluster, struct zmqnet_diag *diag)
{
    const struct zn_path path = zn_path_in(cluster->dir, ZN_MACHINE_SYSTEM_LOG);
    const struct zn_log_server server = {zn_server_handle, zn_server_handle_long_poll};
    const struct zmqnet_raft_options options = {
        .size = sizeof options,
        .data_dir = path.text,
        .name = ZN_SYSTEM_LOG,
        .program = ZN_SYSTEM_LOG,
        .apply = apply,
        .save_begin = save_begin,
        .save = save,
        .load = load,
        .on_event = on_event,
        .arg = cluster,
        .apply_in_loop = true,
    };
    if (zn_node_message_max(cluster->node) < MESSAGE_BYTES_MIN)
        return zn_error_set(diag, ZMQNET_EINVAL,
                            "the message size limit (`message_max`) is %zu bytes, but a machine of "
                            "a managed cluster requires at least 4 MiB",
                            zn_node_message_max(cluster->node));
    int rc = zn_log_open(&cluster->system_log, cluster->node, &options, 0, server, diag);
    if (rc != ZMQNET_ECONFIG)
        return rc;
    /* The other machines send the log again, as they would after the loss of a disk. */
    zn_logger_write(zn_node_logger(cluster->node), ZMQNET_LEVEL_WARN, "cluster.log_reset",
                    "the system log starts again, because its files cannot be used");
    if (zn_aside_delete(cluster->dir_fd, ZN_MACHINE_SYSTEM_LOG) != 0)
        return rc;
    *diag = (struct zmqnet_diag){0};
    return zn_log_open(&cluster->system_log, cluster->node, &options, 0, server, diag);
}

void zn_system_log_close(struct zn_cluster *cluster)
{
    zmqnet_raft_close(&cluster->system_log);
    zn_blob_drop(&cluster->shared.document);
    zn_blob_drop(&cluster->shared.captured);
}

/* ---- in the thread ---- */

void zn_system_log_follow(struct zn_cluster *cluster)
{
    zn_mutex_lock(&cluster->shared.lock);
    const uint8_t *entry = zn_blob_data(cluster->shared.document);
    size_t bytes = zn_blob_bytes(cluster->shared.document);
    json_t *document = NULL;
    if (version_of(entry, bytes) > cluster->state.document.lineage.version)
        document = json_loadb((const char *)entry + VERSION_BYTES, bytes - VERSION_BYTES, 0, NULL);
    zn_mutex_unlock(&cluster->shared.lock);
    if (document)
        zn_cluster_adopt(cluster, document);
    json_decref(document);
}

bool zn_system_log_is_leader(const struct zn_cluster *cluster)
{
    struct zmqnet_raft_status status;
    zmqnet_raft_status_get(cluster->system_log, &status, sizeof status);
    return strcmp(status.leader, zmqnet_node_name(cluster->node)) == 0;
}

static void on_appended(const zmqnet_result *result, void *waiter)
{
    zn_waiter_end(waiter, result->status, NULL);
}

int zn_system_log_commit(struct zn_cluster *cluster, const struct zn_document *next,
                         struct zmqnet_diag *diag)
{
    const struct zmqnet_raft_call call = {.timeout_ms = ZN_COMMIT_US / ZN_MS};
    struct zn_waiter waiter = ZN_WAITER_INITIALIZER;
    char *text = zn_json_to_text(zn_document_to_json(next));
    size_t bytes = text ? VERSION_BYTES + strlen(text) : 0;
    uint8_t *entry = text ? malloc(bytes) : NULL;
    int rc = ZMQNET_ENOMEM;
    if (entry) {
        zn_le64_put(entry, next->lineage.version);
        memcpy(entry + VERSION_BYTES, text, bytes - VERSION_BYTES);
        rc = zmqnet_raft_append_async(cluster->system_log, entry, bytes, &call, on_appended,
                                      &waiter);
    }
    free(entry);
    free(text);
    if (rc == 0) {
        zn_latch_wait(&waiter.latch);
        rc = waiter.rc;
    }
    zn_system_log_follow(cluster);
    if (rc == 0)
        return 0;
    return zn_error_set(diag, ZMQNET_EUNKNOWN, "the machines have not stored the change: %s",
                        rc == ZMQNET_EFULL ? "their disks are full, or they are overloaded"
                                           : zmqnet_error_text(rc));
}
