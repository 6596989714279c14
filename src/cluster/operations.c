/* SPDX-License-Identifier: MIT */
/*
 * The operations of zmqnet_cluster.h. Each sends one request to the local socket, and repeats it
 * until the machine says that it is done. The secret key of a token or of a client is generated
 * here, so no machine ever sees it.
 */
#include <errno.h>
#include <fcntl.h>

#include "base/errors.h"
#include "base/host_port.h"
#include "cluster/internal.h"
#include "disk/files/creation.h"
#include "disk/files/fault.h"
#include "mesh/peers/keyed.h"
#include "mesh/transport/local.h"
#include "os/clock.h"
#include "os/file.h"
#include "os/fs.h"
#include "os/poller.h"

struct call {
    const char *dir;
    json_t *request;
    uint64_t until_us;
    struct zmqnet_diag *diag, unread;
    bool awaits_replica;   /* a replica that is not running is no error */
    bool needs_no_replica; /* it is not even waited for */
    json_t *answer;        /* the last one */
};

static void call_begin(struct call *call, const char *dir, const char *op, uint32_t timeout_ms,
                       struct zmqnet_diag *diag)
{
    *call = (struct call){.dir = dir, .request = json_object()};
    call->until_us = zn_clock_us() + (timeout_ms ? timeout_ms : ZMQNET_CLUSTER_TIMEOUT_MS) * ZN_MS;
    call->diag = diag ? diag : &call->unread;
    *call->diag = (struct zmqnet_diag){0};
    zn_json_put(&call->request, "op", json_string(op));
    if (zmqnet_in_callback())
        zn_error_set(call->diag, ZMQNET_EDEADLK,
                     "a callback must not wait for the cluster, because that could deadlock");
    else if (!dir || !dir[0])
        zn_error_set(call->diag, ZMQNET_EINVAL, "the directory of the machine is missing");
}

static int call_end(struct call *call)
{
    json_decref(call->request);
    json_decref(call->answer);
    return call->diag->code;
}

/* Keeps the first error of a call. */
static void refuse(struct call *call, int code, const char *text)
{
    if (call->diag->code == 0)
        zn_error_set(call->diag, code, "%s", text);
}

static void put_name(struct call *call, const char *name, bool may_be_empty)
{
    if (name && zn_name_is_valid(name) && (name[0] || may_be_empty))
        zn_json_put(&call->request, "name", json_string(name));
    else
        refuse(call, ZMQNET_EINVAL, "a name must have 1 to 64 characters from A-Z a-z 0-9 . _ -");
}

/* ---- asking the machine ---- */

static enum zn_edit_verdict explain_silence(struct call *call, const struct zn_exchange *exchange,
                                            bool was_sent)
{
    int error = exchange->error;
    /* A replica with a peers file answers with a message of another kind, or not at all. */
    if (error == EPROTO && zn_fs_access(zn_path_in(call->dir, ZN_MACHINE_FILE).text) == 0)
        error = ECONNRESET;
    if (error == EPROTO) {
        zn_error_set_for_path(call->diag, ZMQNET_ECONFIG, call->dir,
                              ": this replica uses a peers file, so it is not part of a managed "
                              "cluster. To change the replicas, edit that file. To continue after "
                              "the loss of a majority, restore a backup, such as one from `zmqnet "
                              "backup --survivors FILE`");
        return ZN_VERDICT_REFUSED;
    }
    if (was_sent && call->diag->code == ZMQNET_EUNKNOWN && error == ETIMEDOUT)
        return ZN_VERDICT_WAITS; /* the last answer says more */
    if (was_sent) {
        zn_error_set_for_path(
            call->diag, ZMQNET_EUNKNOWN, call->dir,
            ": the machine has not answered (%s). It may have stopped, or may be "
            "busy with a join or a recovery. Check its health, and repeat the call",
            strerror(error));
        return ZN_VERDICT_WAITS;
    }
    if (call->needs_no_replica && (error == ENOENT || error == ECONNREFUSED))
        return ZN_VERDICT_DONE;
    int rc = zn_local_explain(call->dir, error, call->diag);
    if (rc == ZMQNET_ENEVERSENT || (rc == ZMQNET_ECONFIG && call->awaits_replica))
        zn_error_set_for_path(
            call->diag, ZMQNET_ENEVERSENT, call->dir,
            ": no machine is running in this directory (%s). Check the directory, "
            "and start the machine",
            strerror(error));
    if (call->diag->code != ZMQNET_ENEVERSENT)
        return ZN_VERDICT_REFUSED;
    return call->awaits_replica ? ZN_VERDICT_WAITS : ZN_VERDICT_BLOCKED; /* it may be restarting */
}

static enum zn_edit_verdict ask_once(struct call *call, bool *was_sent)
{
    struct zn_exchange exchange = {.data_dir = call->dir};
    if (call->until_us != UINT64_MAX)
        zn_json_put(&call->request, "timeout_ms", json_integer(zn_clock_left_ms(call->until_us)));
    if (!call->request) {
        zn_error_set(call->diag, *was_sent ? ZMQNET_EUNKNOWN : ZMQNET_ENOMEM, "out of memory");
        return ZN_VERDICT_REFUSED;
    }
    zn_cluster_exchange(&exchange, 1, json_incref(call->request),
                        (struct zn_exchange_options){.until_us = call->until_us});
    json_decref(call->answer);
    call->answer = zn_cluster_take_answer(&exchange);
    *was_sent |= exchange.was_sent;
    if (!call->answer)
        return explain_silence(call, &exchange, *was_sent);
    json_t *resume = json_object_get(call->answer, "resume");
    if (resume)
        zn_json_put(&call->request, "resume", json_incref(resume));
    return zn_answer_read(call->answer, call->diag);
}

/* Returns whether the operation is done. With `is_repeatable`, the request is also repeated if the
 * machine may have received it, and has not answered. */
static bool ask(struct call *call, bool is_repeatable)
{
    uint64_t blocked_until_us = UINT64_MAX;
    bool was_sent = false;
    if (call->diag->code != 0)
        return false;
    for (;;) {
        bool is_sent_now = false;
        enum zn_edit_verdict verdict = ask_once(call, is_repeatable ? &was_sent : &is_sent_now);
        uint64_t now_us = zn_clock_us();
        if (verdict == ZN_VERDICT_DONE) {
            *call->diag = (struct zmqnet_diag){0};
            return true;
        }
        if (verdict != ZN_VERDICT_BLOCKED)
            blocked_until_us = UINT64_MAX;
        else if (blocked_until_us == UINT64_MAX)
            blocked_until_us = now_us + ZN_BLOCKED_US;
        if (verdict == ZN_VERDICT_REFUSED || (is_sent_now && !call->answer) ||
            now_us >= blocked_until_us || now_us + 2 * ZN_REPEAT_US >= call->until_us)
            return false;
        (void)zn_poll_readable(-1, ZN_REPEAT_US / ZN_MS);
    }
}

static int ask_and_end(struct call *call)
{
    (void)ask(call, true);
    return call_end(call);
}

/* ---- machines ---- */

static bool finds_log(const char *dir, bool counts_unreadable)
{
    return zn_creation_finds_log(dir, nullptr, counts_unreadable) ||
           zn_creation_finds_log(zn_path_in(dir, ZN_MACHINE_LOGS).text, nullptr, counts_unreadable);
}

/* disk/files/creation.h explains the order of the steps. */
int zmqnet_cluster_create(const char *dir, uint32_t timeout_ms, struct zmqnet_diag *diag)
{
    struct call call;
    call_begin(&call, dir, "create", timeout_ms, diag);
    call.needs_no_replica = true;
    if (call.diag->code != 0)
        return call_end(&call);
    const bool has_data = zn_machine_is_set_up(dir, false) || finds_log(dir, false);
    const bool is_unreadable = !has_data && finds_log(dir, true);
    int error = has_data || is_unreadable ? 0 : zn_creation_request(dir);
    if (error != 0)
        zn_error_set_for_path(call.diag, error == EACCES ? ZMQNET_ESECURITY : ZMQNET_ESYSTEM, dir,
                              ": the request cannot be stored: %s. To continue, %s",
                              strerror(error), zn_fault_remedy(error));
    bool is_pending = ask(&call, true) ? !call.answer || zn_json_is_set(call.answer, "is_pending")
                                       : call.diag->code == ZMQNET_EUNKNOWN;
    if (!is_pending)
        (void)zn_creation_withdraw(dir);
    if (is_unreadable && !call.answer && call.diag->code == 0)
        zn_error_set_for_path(call.diag, ZMQNET_ESYSTEM, dir,
                              ": nothing was created, because the directory cannot be read, and "
                              "may already have data. Check the disk and the permissions, and "
                              "repeat this");
    return call_end(&call);
}

static bool read_token(const json_t *answer, struct zn_token *token)
{
    const json_t *contacts = json_object_get(answer, "contacts");
    for (;
         token->contacts_n < json_array_size(contacts) && token->contacts_n < ZN_TOKEN_CONTACTS_MAX;
         token->contacts_n++) {
        const json_t *object = json_array_get(contacts, token->contacts_n);
        struct zn_token_contact *contact = &token->contacts[token->contacts_n];
        if (!zn_json_read_key(json_object_get(object, "key"), contact->key) ||
            !zn_json_get_text(object, "address", contact->address, sizeof contact->address))
            return false;
    }
    return token->contacts_n > 0 &&
           zn_json_read_id(json_object_get(answer, "id"), &token->cluster_id);
}

int zmqnet_cluster_invite(const char *dir, const char *role, char text[ZMQNET_TOKEN_MAX],
                          uint32_t timeout_ms, struct zmqnet_diag *diag)
{
    struct zn_token token = {0};
    uint8_t public_key[ZN_KEY_BYTES];
    enum zmqnet_role parsed;
    struct call call;
    call_begin(&call, dir, "invite", timeout_ms, diag);
    text[0] = '\0';
    if (!zn_role_parse(role ? role : "", &parsed))
        refuse(&call, ZMQNET_EINVAL, "the role must be member, observer, witness or none");
    else
        zn_json_put(&call.request, "role", json_string(role ? role : ""));
    zn_key_pair_generate(public_key, token.secret_key);
    zn_json_put(&call.request, "key", zn_json_key(public_key));
    if (ask(&call, true) && !read_token(call.answer, &token))
        refuse(&call, ZMQNET_EPROTO, "the machine's answer cannot be understood");
    if (call.diag->code == 0)
        zn_token_write(&token, text);
    zn_secret_wipe(&token, sizeof token);
    return call_end(&call);
}

int zmqnet_cluster_join(const char *dir, const char *text, const char *name, bool set_aside,
                        uint32_t timeout_ms, struct zmqnet_diag *diag)
{
    char tidy[ZMQNET_TOKEN_MAX] = "";
    struct zn_token token;
    struct call call;
    call_begin(&call, dir, "join", timeout_ms, diag);
    if (call.diag->code == 0 && zn_token_parse(text ? text : "", &token, call.diag) == 0)
        zn_token_write(&token, tidy);
    put_name(&call, name ? name : "", true);
    zn_json_put(&call.request, "token", json_string(tidy));
    zn_json_put(&call.request, "set_aside", json_boolean(set_aside));
    zn_secret_wipe(&token, sizeof token);
    zn_secret_wipe(tidy, sizeof tidy);
    return ask_and_end(&call);
}

int zmqnet_cluster_wait(const char *dir, uint32_t timeout_ms, struct zmqnet_diag *diag)
{
    struct call call;
    call_begin(&call, dir, "wait", timeout_ms, diag);
    call.awaits_replica = true;
    return ask_and_end(&call);
}

int zmqnet_cluster_remove(const char *dir, const char *name, bool is_stolen, uint32_t timeout_ms,
                          struct zmqnet_diag *diag)
{
    struct call call;
    call_begin(&call, dir, "remove", timeout_ms, diag);
    put_name(&call, name, false);
    zn_json_put(&call.request, "is_stolen", json_boolean(is_stolen));
    return ask_and_end(&call);
}

int zmqnet_cluster_meet(const char *dir, const char *const *addresses, size_t addresses_n,
                        uint32_t timeout_ms, struct zmqnet_diag *diag)
{
    struct call call;
    json_t *list = json_array();
    call_begin(&call, dir, "meet", timeout_ms, diag);
    if (addresses_n == 0 || addresses_n > ZN_MEET_ADDRESSES_MAX)
        refuse(&call, ZMQNET_EINVAL, "give 1 to 16 addresses");
    for (size_t i = 0; i < addresses_n && call.diag->code == 0; i++) {
        struct zn_host_port address;
        char text[ZN_ENDPOINT_MAX + 1];
        const char *given = addresses[i] ? addresses[i] : "";
        const char *problem = zn_host_port_read(given, ZN_HOST_DIALLED, &address);
        if (problem) {
            zn_error_set(call.diag, ZMQNET_EINVAL, "\"%.80s\" %s", given, problem);
        } else {
            zn_host_port_write(&address, text);
            zn_json_append(&list, json_string(text));
        }
    }
    zn_json_put(&call.request, "addresses", list);
    return ask_and_end(&call);
}

/* ---- keys ---- */

int zmqnet_cluster_rotate(const char *dir, uint32_t timeout_ms, struct zmqnet_diag *diag)
{
    struct call call;
    call_begin(&call, dir, "rotate", timeout_ms, diag);
    return ask_and_end(&call);
}

/* Creates an empty file, so that a path that cannot be written fails before anything is granted. */
static bool reserve_file(struct call *call, const char *given, char path[PATH_MAX])
{
    if (!given || !given[0] || zn_file_absolute(given, path) != 0)
        refuse(call, ZMQNET_EINVAL, "the path of the client's file is missing or too long");
    if (call->diag->code != 0)
        return false;
    int fd = zn_fs_open(AT_FDCWD, path, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0 && errno == EEXIST)
        zn_error_set_for_path(call->diag, ZMQNET_ESTATE, given,
                              " already exists, and was not overwritten. Choose another file");
    else if (fd < 0)
        zn_error_set_for_path(call->diag, ZMQNET_ESYSTEM, given, ": %s", strerror(errno));
    zn_fs_close(&fd);
    return call->diag->code == 0;
}

int zmqnet_cluster_grant(const char *dir, const char *name, enum zmqnet_right right,
                         const char *given_path, uint32_t timeout_ms, struct zmqnet_diag *diag)
{
    uint8_t public_key[ZN_KEY_BYTES], secret_key[ZN_KEY_BYTES];
    char path[PATH_MAX];
    struct call call;
    call_begin(&call, dir, "grant", timeout_ms, diag);
    put_name(&call, name, false);
    if (right < ZMQNET_RIGHT_STATUS || right > ZMQNET_RIGHT_OPERATE)
        refuse(&call, ZMQNET_EINVAL, "the right must be status, read, send or operate");
    if (!reserve_file(&call, given_path, path))
        return call_end(&call);
    zn_key_pair_generate(public_key, secret_key);
    zn_json_put(&call.request, "key", zn_json_key(public_key));
    zn_json_put(&call.request, "may", json_integer(right));
    int error = 0;
    if (ask(&call, true))
        error = zn_keyed_peers_write(path, json_object_get(call.answer, "peers"), secret_key);
    zn_secret_wipe(secret_key, sizeof secret_key);
    if (error != 0)
        zn_error_set_for_path(call.diag, ZMQNET_ESYSTEM, given_path,
                              ": %s. Revoke %s, and grant it again", strerror(error), name);
    if (call.diag->code == ZMQNET_EUNKNOWN) { /* a repetition would come with another key */
        const struct zmqnet_diag why = *call.diag;
        zn_error_set(call.diag, why.code, "%.380s. Revoke %s before you grant it again", why.text,
                     name);
    }
    if (call.diag->code != 0)
        (void)zn_fs_unlink(AT_FDCWD, path);
    return call_end(&call);
}

int zmqnet_cluster_revoke(const char *dir, const char *name, uint32_t timeout_ms,
                          struct zmqnet_diag *diag)
{
    struct call call;
    call_begin(&call, dir, "revoke", timeout_ms, diag);
    put_name(&call, name, false);
    return ask_and_end(&call);
}

/* ---- recovery ---- */

int zmqnet_cluster_recover(const char *dir, const char *backup, uint32_t timeout_ms,
                           struct zmqnet_recovery *recovery, struct zmqnet_diag *diag)
{
    return zmqnet_cluster_recover_with(dir, backup, false, timeout_ms, recovery, diag);
}

int zmqnet_cluster_recover_with(const char *dir, const char *backup, bool set_aside,
                                uint32_t timeout_ms, struct zmqnet_recovery *recovery,
                                struct zmqnet_diag *diag)
{
    char path[PATH_MAX];
    struct call call;
    call_begin(&call, dir, "recover", timeout_ms, diag);
    if (timeout_ms == 0)
        call.until_us = UINT64_MAX;
    json_t *text =
        backup && backup[0] && zn_file_absolute(backup, path) == 0 ? json_string(path) : NULL;
    if (backup && !text)
        refuse(&call, ZMQNET_EINVAL, "the path of the backup is empty, too long, or not UTF-8");
    if (text)
        zn_json_put(&call.request, "backup", text);
    zn_json_put(&call.request, "set_aside", json_boolean(set_aside));
    /* A second recovery from a backup would undo the writes since the first one. */
    if (ask(&call, false) && recovery) {
        *recovery = (struct zmqnet_recovery){
            .may_have_lost_writes = zn_json_is_set(call.answer, "may_have_lost_writes"),
            .dropped_n = (uint32_t)json_integer_value(json_object_get(call.answer, "dropped_n")),
        };
        (void)zn_json_get_text(call.answer, "report", recovery->details, sizeof recovery->details);
        /* A machine of 0.5.0 sends no summary. */
        (void)zn_json_get_text(call.answer,
                               json_object_get(call.answer, "summary") ? "summary" : "report",
                               recovery->text, sizeof recovery->text);
    }
    return call_end(&call);
}
