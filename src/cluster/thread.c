/* SPDX-License-Identifier: MIT */
/*
 * One thread does everything that changes the machine's state, so these changes never overlap. Only
 * a join and a recovery keep it busy for long. Any other request that must wait is answered with
 * "again", and its caller repeats it.
 */
#include <errno.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "cluster/internal.h"
#include "os/clock.h"
#include "os/fs.h"

#define SYNC_SOON_US (100 * ZN_MS) /* after a peer has changed */
#define SYNC_AGAIN_US ZN_SECOND    /* while a machine is down, or has another document */
#define SYNC_IDLE_US (10 * ZN_SECOND)
#define PROBE_US (10 * ZN_SECOND) /* between two probes of the machines that a recovery dropped */

/* ---- answers that contain the document ---- */

static struct zn_audience audience_at(const struct zn_cluster *cluster, const char *host)
{
    return (struct zn_audience){cluster->state.name, cluster->advertised, host[0] ? host : NULL};
}

/* Lists the hosts under which another machine may reach this one. There is at least one. */
static size_t list_own_hosts(const struct zn_cluster *cluster,
                             struct zn_host_port hosts[ZN_ADDRESSES_MAX])
{
    const char *listen_host = cluster->state.listen_host;
    union zn_address own[ZN_ADDRESSES_MAX];
    size_t n = 0;
    bool is_wildcard = listen_host[strspn(listen_host, "0.:")] == '\0';
    int own_n = is_wildcard && !cluster->advertised[0] ? zn_address_list_own(own) : 0;
    for (int i = 0; i < own_n; i++)
        if ((own[i].any.sa_family == AF_INET6) == (strchr(listen_host, ':') != NULL))
            hosts[n++] = zn_sync_host_of(&own[i]);
    if (n == 0)
        (void)zn_host_port_parse(cluster->state.address, 0, &hosts[n++]);
    return n;
}

static void add_contact(json_t **contacts, const struct zn_machine *machine,
                        const json_t *addresses)
{
    json_t *contact = json_object();
    zn_json_put(&contact, "key", zn_json_key(machine->keys.bytes[0]));
    zn_json_put(&contact, "address", json_copy(json_object_get(addresses, machine->name)));
    zn_json_append(contacts, contact);
}

/* A token names this machine first, because this machine is sure to know the invitation. It names
 * only machines that have stored the invitation, because any other one would refuse the token. */
static void add_token_parts(struct zn_cluster *cluster, struct zn_answer *answer)
{
    const struct zn_document *document = &cluster->state.document;
    const struct zn_machine *self = zn_state_self(&cluster->state);
    struct zn_host_port hosts[ZN_ADDRESSES_MAX];
    size_t hosts_n = list_own_hosts(cluster, hosts);
    json_t *contacts = json_array(), *addresses = NULL;
    for (size_t i = 0; i < hosts_n && i < ZN_TOKEN_CONTACTS_MAX - 2; i++) {
        json_decref(addresses);
        addresses = zn_document_addresses(document, audience_at(cluster, hosts[i].host));
        add_contact(&contacts, self, addresses);
    }
    for (size_t i = 0, others_n = 0; i < document->machines_n && others_n < 2; i++) {
        const struct zn_machine *machine = &document->machines[i];
        if (machine == self || machine->phase != ZN_MACHINE_SETTLED ||
            !(cluster->view.current & zn_machine_bit(i)))
            continue;
        add_contact(&contacts, machine, addresses);
        others_n++;
    }
    json_decref(addresses);
    zn_json_put(&answer->json, "id", zn_json_id(document->lineage.cluster_id));
    zn_json_put(&answer->json, "contacts", contacts);
}

static void add_peers_file(const struct zn_cluster *cluster, struct zn_answer *answer)
{
    struct zn_host_port hosts[ZN_ADDRESSES_MAX];
    (void)list_own_hosts(cluster, hosts);
    zn_json_put(
        &answer->json, "peers",
        zn_document_to_peers(&cluster->state.document, audience_at(cluster, hosts->host), false));
}

static void add_document(const struct zn_cluster *cluster, const struct zn_remote *remote,
                         struct zn_answer *answer)
{
    const struct zn_document *document = &cluster->state.document;
    const struct zn_host_port here = zn_sync_host_of(&remote->here);
    zn_json_put(&answer->json, "machine", json_string(cluster->state.name));
    zn_json_put(&answer->json, "document", zn_document_to_json(document));
    zn_json_put(&answer->json, "addresses",
                zn_document_addresses(document, audience_at(cluster, here.host)));
}

/* ---- requests ---- */

static bool is_op(const json_t *request, const char *op)
{
    return strcmp(json_string_value(json_object_get(request, "op")), op) == 0;
}

static void refuse(struct zn_answer *answer, int code, const char *text)
{
    answer->verdict = ZN_VERDICT_REFUSED;
    zn_error_set(&answer->diag, code, "%s", text);
}

static uint64_t deadline_of(const json_t *request)
{
    uint64_t timeout_ms;
    if (!zn_json_get_number(request, "timeout_ms", UINT32_MAX, &timeout_ms))
        return UINT64_MAX;
    return zn_clock_us() +
           (timeout_ms - timeout_ms / 16) * ZN_MS; /* we give up first, and say why */
}

static void serve_join(struct zn_cluster *cluster, const json_t *request, struct zn_answer *answer)
{
    const char *text = json_string_value(json_object_get(request, "token"));
    char name[ZN_NAME_MAX + 1];
    struct zn_token token;
    if (!text || !zn_json_get_name(request, "name", name))
        refuse(answer, ZMQNET_EINVAL, "the request is not valid");
    else if (zn_token_parse(text, &token, &answer->diag) != 0 ||
             zn_join(cluster, &token, name, zn_json_is_set(request, "set_aside"),
                     deadline_of(request), &answer->diag) != 0)
        answer->verdict = ZN_VERDICT_REFUSED;
    zn_secret_wipe(&token, sizeof token);
}

static void serve_edit(struct zn_cluster *cluster, const struct zn_cluster_request *request,
                       struct zn_answer *answer)
{
    const struct zn_document *document = &cluster->state.document;
    const json_t *json = request->json;
    const char *name = json_string_value(json_object_get(json, "name"));
    int machine = name && is_op(json, "remove") ? zn_document_find(document, name) : -1;
    if (machine >= 0 && !json_object_get(json, "resume"))
        zn_json_put(&answer->json, "resume",
                    json_integer((json_int_t)document->machines[machine].since));
    zn_changes_edit(cluster, json, false, answer);
    if (answer->verdict != ZN_VERDICT_DONE)
        return;
    if (is_op(json, "invite"))
        add_token_parts(cluster, answer);
    else if (is_op(json, "grant"))
        add_peers_file(cluster, answer);
    else if (is_op(json, "admit"))
        add_document(cluster, &request->remote, answer);
}

static void serve_at_outsider(const struct zn_cluster *cluster, const json_t *request,
                              struct zn_answer *answer)
{
    const char *name = json_string_value(json_object_get(request, "name"));
    if (cluster->life == ZN_LIFE_APPLYING)
        refuse(answer, ZMQNET_ESTATE, "this machine has not joined a cluster yet");
    else if (!is_op(request, "remove") || !name || strcmp(name, cluster->state.name) != 0)
        refuse(answer, ZMQNET_ESTATE,
               "this machine no longer belongs to its cluster. Use a machine of the cluster, or "
               "join with a new token");
}

static void serve(struct zn_cluster *cluster, const struct zn_cluster_request *request,
                  struct zn_answer *answer)
{
    const json_t *json = request->json;
    if (cluster->life == ZN_LIFE_SWITCH_DUE) {
        refuse(answer, ZMQNET_EUNKNOWN,
               "the machine has joined or recovered, and its program has not opened it again yet");
        answer->verdict = ZN_VERDICT_WAITS;
    } else if (is_op(json, "join")) {
        serve_join(cluster, json, answer);
    } else if (cluster->life == ZN_LIFE_APPLYING || cluster->life == ZN_LIFE_FENCED) {
        serve_at_outsider(cluster, json, answer);
    } else if (is_op(json, "create")) {
        zn_creation_serve(cluster, answer);
    } else if (cluster->life == ZN_LIFE_NOT_SET_UP && !json_object_get(json, "backup")) {
        refuse(answer, ZMQNET_ESTATE, ZN_NOT_SET_UP_TEXT);
    } else if (is_op(json, "recover")) {
        zn_recover(cluster, json_string_value(json_object_get(json, "backup")),
                   zn_json_is_set(json, "set_aside"), deadline_of(json), answer);
    } else if (!cluster->is_reachable) {
        refuse(answer, ZMQNET_ESTATE,
               "this machine does not listen on the network, so no other machine or client can "
               "reach it. Start it with the option `listen` or ZMQNET_LISTEN, for example 0.0.0.0");
    } else if (is_op(json, "meet")) {
        zn_sync_meet(cluster, json_object_get(json, "addresses"), answer);
    } else if (is_op(json, "rotate")) {
        zn_changes_rotate(cluster, json, answer);
    } else if (is_op(json, "forward")) {
        zn_changes_edit(cluster, json_object_get(json, "edit"), true, answer);
    } else {
        serve_edit(cluster, request, answer);
    }
}

struct reply {
    const struct zn_cluster_request *request;
    const char *text;
};

static void send_reply(struct zn_cluster *cluster, void *arg)
{
    const struct reply *reply = arg;
    zn_node_answer_manager(cluster->node, reply->request->from, reply->text, true);
}

/* Serves only the requests that are already waiting, so that a flood starves no other work. */
static void serve_requests(struct zn_cluster *cluster)
{
    struct zn_cluster_shared *shared = &cluster->shared;
    zn_mutex_lock(&shared->lock);
    for (size_t left_n = shared->requests_n; left_n > 0 && !shared->is_closing; left_n--) {
        const struct zn_cluster_request request = shared->requests[0];
        memmove(shared->requests, shared->requests + 1, --shared->requests_n * sizeof request);
        zn_mutex_unlock(&shared->lock);
        struct zn_answer answer = {.json = json_object()};
        serve(cluster, &request, &answer);
        zn_cluster_settle(cluster);
        char *text = zn_answer_to_text(&answer);
        struct reply reply = {&request, text ? text : ZN_ANSWER_NO_MEMORY};
        (void)zn_cluster_in_loop(cluster, send_reply, &reply);
        free(text);
        json_decref(request.json);
        zn_mutex_lock(&shared->lock);
    }
    zn_mutex_unlock(&shared->lock);
}

/* ---- what is due ---- */

static void join_first(struct zn_cluster *cluster)
{
    struct zn_first_join *first = &cluster->first_join;
    struct zmqnet_diag diag;
    int rc = zn_join(cluster, first->token, first->name, first->sets_aside,
                     zn_clock_us() + ZMQNET_CLUSTER_TIMEOUT_MS * ZN_MS, &diag);
    if (rc != 0)
        zn_cluster_move(cluster, ZN_LIFE_ENDED);
    if (rc != 0 && !zn_cluster_is_closing(cluster))
        zn_cluster_end(cluster, &diag);
    zn_secret_wipe(first->token, sizeof *first->token);
    free(first->token);
    first->token = NULL;
}

static void end_if_needed(struct zn_cluster *cluster)
{
    struct zmqnet_diag why, unread;
    zn_mutex_lock(&cluster->shared.lock);
    why = cluster->shared.system_log_failure;
    cluster->shared.system_log_failure.code = 0;
    zn_mutex_unlock(&cluster->shared.lock);
    if (why.code == ZMQNET_EREOPEN) {
        cluster->state.resets_system_log = true;
        (void)zn_cluster_commit(cluster, &unread);
    }
    if (why.code == 0 && cluster->life == ZN_LIFE_SWITCH_DUE && cluster->is_stored)
        zn_error_set(&why, ZMQNET_EREOPEN,
                     "the machine has joined a cluster or recovered. Close it, and open it again");
    if (why.code == 0)
        return;
    zn_cluster_move(cluster, ZN_LIFE_ENDED);
    zn_cluster_end(cluster, &why);
}

static void watch_system_log(struct zn_cluster *cluster)
{
    const struct zn_cluster_view *view = &cluster->view;
    const struct zn_log_view *log = zn_view_find(view, ZN_SYSTEM_LOG);
    uint64_t members = zn_document_with_role(&cluster->state.document, ZMQNET_ROLE_MEMBER);
    if (!log || log->leader >= 0 || !zn_is_majority(view->answered, members))
        cluster->leaderless_since_us = 0;
    else if (cluster->leaderless_since_us == 0)
        cluster->leaderless_since_us = zn_clock_us();
}

/* When the thread last did something, or next has to. */
struct schedule {
    uint64_t synced_us, sync_us, probe_us;
    uint64_t step_us, step_interval_us;
    uint64_t version;
};

static uint64_t earlier(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* A step that stays open, as for a dead joiner, is tried less and less often. */
static void take_steps(struct zn_cluster *cluster, struct schedule *schedule)
{
    if (schedule->version != cluster->state.document.lineage.version) {
        schedule->version = cluster->state.document.lineage.version;
        schedule->step_us = 0;
        schedule->step_interval_us = ZN_REPEAT_US;
        if (cluster->sibling[0]) /* it may just have joined */
            schedule->probe_us = 0;
    }
    if (zn_clock_us() < schedule->step_us)
        return;
    bool is_open = zn_changes_continue(cluster);
    schedule->step_us = zn_clock_us() + (is_open ? schedule->step_interval_us : SYNC_IDLE_US);
    if (is_open)
        schedule->step_interval_us = earlier(schedule->step_interval_us * 9 / 8, SYNC_AGAIN_US);
    if (schedule->version != cluster->state.document.lineage.version)
        schedule->step_us = 0;
}

/* After a deletion, the only copy of the machine's key and of its data may be in memory. Each log
 * writes its files and its local socket again as soon as its directory exists. */
static void restore_deleted_files(struct zn_cluster *cluster)
{
    struct zmqnet_diag unread;
    const struct zn_path path = zn_path_in(cluster->dir, ZN_MACHINE_FILE);
    const char *logs = cluster->has_stand_in_logs ? ZN_STAND_IN_DIR : ZN_MACHINE_LOGS;
    bool has_logs = false;
    ZN_EACH_LOG (row, &cluster->state.catalog)
        has_logs |= row->open != nullptr;
    int error = has_logs ? zn_machine_restore(cluster->dir_fd, cluster->dir, logs) : 0;
    if (error == 0 && cluster->system_log)
        error = zn_machine_restore(cluster->dir_fd, cluster->dir, ZN_MACHINE_SYSTEM_LOG);
    cluster->directory_error = error;
    if (error == 0 && cluster->is_stored && zn_fs_access(path.text) != 0 && errno == ENOENT)
        (void)zn_cluster_commit(cluster, &unread);
}

/* Returns when the thread next has something to do. */
static uint64_t tend_cluster(struct zn_cluster *cluster, struct schedule *schedule, bool wants_sync)
{
    const struct zn_machine_state *state = &cluster->state;
    take_steps(cluster, schedule);
    if (wants_sync)
        schedule->sync_us = earlier(schedule->sync_us, schedule->synced_us + SYNC_SOON_US);
    if (state->standing == ZN_JOINED && zn_clock_us() >= schedule->sync_us) {
        bool do_all_agree = zn_sync(cluster, ZN_SYNC_BACKGROUND);
        watch_system_log(cluster);
        schedule->synced_us = zn_clock_us();
        schedule->sync_us = schedule->synced_us + (do_all_agree ? SYNC_IDLE_US : SYNC_AGAIN_US);
    }
    if (state->standing == ZN_JOINED && state->dropped_n > 0 &&
        zn_clock_us() >= schedule->probe_us) {
        const bool is_undecided = zn_sync_probe_dropped(cluster);
        schedule->probe_us = zn_clock_us() + (is_undecided ? SYNC_AGAIN_US : PROBE_US);
    }
    uint64_t next_us = earlier(schedule->step_us, schedule->sync_us);
    return state->dropped_n > 0 ? earlier(next_us, schedule->probe_us) : next_us;
}

static bool is_active(struct zn_cluster *cluster)
{
    return zn_life_traits(cluster->life)->takes_calls && !zn_cluster_is_closing(cluster);
}

static uint64_t take_turn(struct zn_cluster *cluster, struct schedule *schedule, bool wants_sync)
{
    struct zmqnet_diag unread;
    uint64_t next_us = UINT64_MAX;
    if (cluster->life != ZN_LIFE_ENDED)
        restore_deleted_files(cluster);
    if (!cluster->is_installed)
        (void)zn_cluster_install(cluster, &unread);
    zn_cluster_settle(cluster);
    if (cluster->life == ZN_LIFE_RESTORING)
        zn_recover_finish(cluster);
    if (is_active(cluster))
        zn_system_log_follow(cluster);
    zn_cluster_settle(cluster);
    if (cluster->life != ZN_LIFE_ENDED)
        serve_requests(cluster);
    end_if_needed(cluster);
    if (is_active(cluster) && cluster->is_reachable)
        next_us = tend_cluster(cluster, schedule, wants_sync);
    zn_cluster_settle(cluster);
    if (cluster->life == ZN_LIFE_RESTORING) {
        const bool is_blocked =
            zn_catalog_check(&cluster->state.catalog, ZN_OPERATION_EDIT, &unread) != 0;
        next_us = earlier(next_us, zn_clock_us() + (is_blocked ? SYNC_AGAIN_US : ZN_REPEAT_US));
    }
    if (!cluster->is_installed || zn_cluster_has_disk_problem(cluster))
        next_us = earlier(next_us, zn_clock_us() + SYNC_AGAIN_US);
    zn_cluster_publish(cluster);
    return next_us;
}

static void *run(void *arg)
{
    struct zn_cluster *cluster = arg;
    struct zn_cluster_shared *shared = &cluster->shared;
    struct schedule schedule = {0};
    if (cluster->first_join.token)
        join_first(cluster);
    zn_mutex_lock(&shared->lock);
    while (!shared->is_closing) {
        bool wants_sync = shared->wants_sync;
        const bool had_event = shared->has_event;
        shared->has_news = shared->wants_sync = shared->has_event = false;
        zn_mutex_unlock(&shared->lock);
        uint64_t next_us = take_turn(cluster, &schedule, wants_sync);
        if (had_event) /* the status of the log may follow its event */
            next_us = earlier(next_us, zn_clock_us() + SYNC_AGAIN_US);
        if (zn_cluster_is_closing(cluster))
            return NULL;
        zn_mutex_lock(&shared->lock);
        for (uint64_t now_us; !shared->has_news && (now_us = zn_clock_us()) < next_us;)
            if (next_us == UINT64_MAX)
                zn_cond_wait(&shared->changed, &shared->lock);
            else
                zn_cond_wait_for(&shared->changed, &shared->lock, next_us - now_us);
    }
    zn_mutex_unlock(&shared->lock);
    return NULL;
}

void zn_cluster_start_thread(struct zn_cluster *cluster)
{
    /* A recovery loads a backup, and the program's `on_end` runs in this thread. */
    if (!cluster->has_thread)
        cluster->has_thread = zn_thread_start(&cluster->thread, ZN_STACK_LARGE, run, cluster);
}
