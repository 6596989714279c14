/* SPDX-License-Identifier: MIT */
#include "cluster/core/edit.h"

#include <stdarg.h>

#include "base/errors.h"
#include "base/host_port.h"

/* Removes the element at `index` from an array of `n` elements, and keeps the order. */
#define ERASE(array, n, index)                                                                     \
    memmove(&(array)[index], &(array)[(index) + 1], (--(n) - (size_t)(index)) * sizeof *(array))

/* ---- requests ---- */

static bool read_right(const json_t *request, enum zmqnet_right *may)
{
    uint64_t number;
    bool is_valid = zn_json_get_number(request, "may", ZMQNET_RIGHT_OPERATE, &number) && number > 0;
    *may = is_valid ? (enum zmqnet_right)number : ZMQNET_RIGHT_NONE;
    return is_valid;
}

static bool read_admission(const json_t *request, struct zn_edit *edit)
{
    const char *text = json_string_value(json_object_get(request, "address"));
    struct zn_host_port address;
    if (!text || !zn_host_port_parse(text, 0, &address))
        return false;
    zn_host_port_write(&address, edit->address);
    edit->logs = json_object_get(request, "logs");
    return zn_json_read_key(json_object_get(request, "invitation"), edit->invitation);
}

bool zn_edit_from_json(const json_t *request, struct zn_edit *edit)
{
    static const char *const texts[] = {
#define EDIT_TEXT(name, text) text,
        ZN_EDITS(EDIT_TEXT)
#undef EDIT_TEXT
    };
    const char *op = json_string_value(json_object_get(request, "op"));
    size_t kind = 0;
    while (op && kind < sizeof texts / sizeof *texts && strcmp(op, texts[kind]) != 0)
        kind++;
    if (!op || kind == sizeof texts / sizeof *texts)
        return false;
    *edit = (struct zn_edit){.kind = (enum zn_edit_kind)kind};
    bool has_name = zn_json_get_name(request, "name", edit->name) && edit->name[0];
    bool has_key = zn_json_read_key(json_object_get(request, "key"), edit->key);
    switch (edit->kind) {
    case ZN_EDIT_INVITE:
        return has_key &&
               zn_role_parse(json_string_value(json_object_get(request, "role")), &edit->role);
    case ZN_EDIT_ADMIT: return has_name && has_key && read_admission(request, edit);
    case ZN_EDIT_REMOVE:
        edit->is_stolen = zn_json_is_set(request, "is_stolen");
        if (!zn_json_get_number(request, "resume", ZN_DOCUMENT_VERSION_MAX, &edit->since))
            edit->since = 0;
        return has_name;
    case ZN_EDIT_ADD_KEY:
    case ZN_EDIT_RETIRE_KEY: return has_name && has_key;
    case ZN_EDIT_GRANT: return has_name && has_key && read_right(request, &edit->may);
    case ZN_EDIT_REVOKE: return has_name;
    }
    return false;
}

/* ---- verdicts ---- */

/* An edit that is being judged. */
struct judging {
    struct zn_document *document;
    const struct zn_edit *edit;
    const struct zn_edit_facts *facts;
    const struct zn_cluster_view *view;
    struct zmqnet_diag *diag;
};

__attribute__((format(printf, 4, 5))) static enum zn_edit_verdict
decide(const struct judging *j, enum zn_edit_verdict verdict, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    *j->diag = (struct zmqnet_diag){.code = code};
    vsnprintf(j->diag->text, sizeof j->diag->text, format, args);
    va_end(args);
    return verdict;
}

#define REFUSE(j, code, ...) decide(j, ZN_VERDICT_REFUSED, ZMQNET_##code, __VA_ARGS__)
#define WAIT(j, ...) decide(j, ZN_VERDICT_WAITS, ZMQNET_EUNKNOWN, __VA_ARGS__)

struct names {
    char text[ZN_NAME_LIST_MAX + 1];
};

static struct names names_of(const struct zn_document *document, uint64_t set)
{
    struct names names = {""};
    for (size_t i = 0; i < document->machines_n; i++)
        if (set & zn_machine_bit(i))
            zn_names_add(names.text, document->machines[i].name);
    return names;
}

static uint64_t in_phase(const struct zn_document *document, enum zn_machine_phase phase)
{
    uint64_t set = 0;
    for (size_t i = 0; i < document->machines_n; i++)
        if (document->machines[i].phase == phase)
            set |= zn_machine_bit(i);
    return set;
}

/* The functions named check_...() return CHANGED if they have no objection. */

/* Rule 2. `staying` are the machines that may still vote after the edit. */
static enum zn_edit_verdict check_majorities(const struct judging *j, uint64_t staying)
{
    const struct zn_cluster_view *view = j->view;
    uint64_t running = view->answered & ~in_phase(j->document, ZN_MACHINE_STOLEN);
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++) {
        if (log->term == 0)
            continue;
        uint64_t down = log->voters & ~running;
        const bool has_majority = zn_is_majority(running, log->voters);
        if (!has_majority ||
            ((log->voters & staying) && !zn_is_majority(running, log->voters & staying)))
            return decide(j, ZN_VERDICT_BLOCKED, ZMQNET_ENOQUORUM,
                          "this change needs a majority of the voting machines, both before and "
                          "after it, but these machines cannot take part: %s. Start them. If they "
                          "are lost for good, %s",
                          down ? names_of(j->document, down).text : "unknown",
                          has_majority ? "remove them first"
                                       : "use `recover` to continue without them");
        if (!(log->voters & staying))
            return WAIT(j, "no machine that would remain has a vote yet");
    }
    return ZN_VERDICT_CHANGED;
}

/* Rule 3. The machines in `exempt` cannot delay their own removal. */
static uint64_t find_behind(const struct zn_cluster_view *view, uint64_t exempt)
{
    return view->answered & ~view->current & ~exempt;
}

static enum zn_edit_verdict check_versions(const struct judging *j, uint64_t exempt)
{
    uint64_t behind = find_behind(j->view, exempt | in_phase(j->document, ZN_MACHINE_LEAVING));
    if (behind == 0)
        return ZN_VERDICT_CHANGED;
    return WAIT(j, "these machines have not stored the previous change yet: %s. Check their disks",
                names_of(j->document, behind).text);
}

/* Rule 13. */
static enum zn_edit_verdict await_new_key(const struct judging *j)
{
    const enum zn_edit_verdict verdict = check_versions(j, 0);
    return verdict == ZN_VERDICT_CHANGED ? ZN_VERDICT_DONE : verdict;
}

/* Rule 10. */
static enum zn_edit_verdict await_revocation(const struct judging *j)
{
    uint64_t all = zn_machine_bit(j->document->machines_n) - 1;
    uint64_t missing = all & ~j->view->current & ~in_phase(j->document, ZN_MACHINE_STOLEN);
    if (missing == 0)
        return ZN_VERDICT_DONE;
    return decide(j, missing & ~j->view->answered ? ZN_VERDICT_BLOCKED : ZN_VERDICT_WAITS,
                  ZMQNET_EUNKNOWN,
                  "the key of %s is revoked, but these machines have not stored that yet, and may "
                  "still accept the key: %s. Start or remove them, and repeat this call",
                  j->edit->name, names_of(j->document, missing).text);
}

static enum zn_edit_verdict check_new_key(const struct judging *j)
{
    if (zn_document_count_key(j->document, j->edit->key) == 0)
        return ZN_VERDICT_CHANGED;
    return REFUSE(j, ESECURITY, "the key has been used before. Repeat the call with a new key");
}

static enum zn_edit_verdict check_new_name(const struct judging *j)
{
    const char *name = j->edit->name;
    int machine = zn_document_find(j->document, name);
    if (machine >= 0 && zn_machine_is_leaving(&j->document->machines[machine]))
        return WAIT(j, "the name %s is taken by a machine that is still being removed", name);
    if (machine >= 0)
        return REFUSE(
            j, ECONFIG,
            "the name %s is taken by a machine of the cluster. Choose another name with the "
            "option `name`. To replace that machine, remove it first",
            name);
    if (zn_document_find_client(j->document, name) >= 0)
        return REFUSE(j, ECONFIG,
                      "the name %s is taken by a client of the cluster. Choose another name, or "
                      "revoke that client first",
                      name);
    return ZN_VERDICT_CHANGED;
}

/* Evaluates a check, and returns its objection. */
#define CHECK(check)                                                                               \
    do {                                                                                           \
        enum zn_edit_verdict objection = (check);                                                  \
        if (objection != ZN_VERDICT_CHANGED)                                                       \
            return objection;                                                                      \
    } while (0)

/* ---- retired keys ---- */

/* A forgotten key is still refused, but its machine no longer learns why. So the keys of clients,
 * which get no notice anyway, are forgotten first. */
static void retire(struct zn_document *document, const char *name, const uint8_t key[ZN_KEY_BYTES],
                   bool is_of_client)
{
    if (document->retired_n == ZN_RETIRED_KEYS_MAX) {
        size_t oldest = 0;
        while (oldest < document->retired_n && !document->retired[oldest].is_of_client)
            oldest++;
        oldest %= ZN_RETIRED_KEYS_MAX;
        ERASE(document->retired, document->retired_n, oldest);
    }
    struct zn_retired_key *retired = &document->retired[document->retired_n++];
    *retired = (struct zn_retired_key){.is_of_client = is_of_client};
    memcpy(retired->key, key, ZN_KEY_BYTES);
    stpcpy(retired->name, name);
}

static void retire_machine(struct zn_document *document, const struct zn_machine *machine)
{
    for (size_t i = 0; machine->phase != ZN_MACHINE_STOLEN && i < machine->keys.n; i++)
        retire(document, machine->name, machine->keys.bytes[i], false);
}

static bool was_retired(const struct zn_document *document, const char *name, bool is_of_client)
{
    for (size_t i = 0; i < document->retired_n; i++)
        if (document->retired[i].is_of_client == is_of_client &&
            strcmp(document->retired[i].name, name) == 0)
            return true;
    return false;
}

static struct zn_keys one_key(const uint8_t key[ZN_KEY_BYTES])
{
    struct zn_keys keys = {.n = 1};
    memcpy(keys.bytes[0], key, ZN_KEY_BYTES);
    return keys;
}

/* ---- the listed logs: rule 12 ---- */

/* Returns the running machines that have the log's data, and that are to keep it. */
static uint64_t find_copies(const struct zn_document *document, const struct zn_log_view *log)
{
    const uint64_t keepers = zn_document_with_role(document, ZMQNET_ROLE_MEMBER) |
                             zn_document_with_role(document, ZMQNET_ROLE_OBSERVER);
    return log ? log->stored & keepers : 0;
}

/* Brings `logs`, which may be a copy of the document's list, up to date. Returns whether it has
 * changed. */
static bool list_logs(struct zn_listed_logs *logs, const struct zn_document *document,
                      const struct zn_cluster_view *view)
{
    bool has_changed = false;
    if (view->cataloguing != view->answered || (document->machines_n == 1 && logs->n == 0))
        return false;
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++) {
        const int index = zn_listed_logs_find(logs, log->name);
        if (zn_name_is_system_log(log->name) || !find_copies(document, log) ||
            (index < 0 ? logs->n == ZN_RAFT_LOGS_MAX : !logs->at[index].is_orphan))
            continue;
        struct zn_listed_log *listed = index < 0 ? &logs->at[logs->n++] : &logs->at[index];
        *listed = (struct zn_listed_log){};
        stpcpy(listed->name, log->name);
        has_changed = true;
    }
    const bool sees_all = view->answered == zn_machine_bit(document->machines_n) - 1 &&
                          view->logs_n < ZN_RAFT_LOGS_MAX;
    for (size_t i = logs->n; sees_all && i-- > 0;) {
        if (logs->at[i].is_orphan || zn_view_find(view, logs->at[i].name))
            continue;
        zn_listed_logs_erase(logs, logs->at[i].name);
        has_changed = true;
    }
    return has_changed;
}

/* The machine `leaving` already has its new role. */
static enum zn_edit_verdict check_last_copies(const struct judging *j, uint64_t leaving)
{
    struct zn_listed_logs *logs = &j->document->logs;
    for (struct zn_listed_log *listed = logs->at; listed < logs->at + logs->n; listed++) {
        const struct zn_log_view *log = zn_view_find(j->view, listed->name);
        const bool may_have_it = !(j->view->answered & leaving) || (log && (log->stored & leaving));
        if (listed->is_orphan || !may_have_it || find_copies(j->document, log))
            continue;
        listed->is_orphan = true;
        if (!j->edit->is_stolen)
            return decide(
                j, ZN_VERDICT_BLOCKED, ZMQNET_ESTATE,
                "%s may have the last copy of %s, because no other running machine has "
                "that log. Start all machines with a release that opens this service. If "
                "the data is lost for good, use `recover`, with a backup if you have one. "
                "To give up that data instead, remove the machine as stolen",
                j->edit->name, zn_name_phrase("log", listed->name).text);
    }
    return ZN_VERDICT_CHANGED;
}

/* ---- joining ---- */

static bool is_expired(const struct zn_invitation *invitation, uint64_t wall_s)
{
    return wall_s != 0 && (wall_s > invitation->issued_s + ZN_TOKEN_WINDOW_S ||
                           wall_s + ZN_TOKEN_WINDOW_S < invitation->issued_s);
}

static enum zn_edit_verdict check_room(const struct judging *j, enum zmqnet_role role)
{
    const struct zn_document *document = j->document;
    if (document->machines_n == ZN_MACHINES_MAX)
        return REFUSE(j, ECONFIG, "the cluster has %d machines, which is the limit. Remove one",
                      ZN_MACHINES_MAX);
    for (size_t i = 0; role == ZMQNET_ROLE_WITNESS && i < document->machines_n; i++)
        if (document->machines[i].role == role && !zn_machine_is_leaving(&document->machines[i]))
            return REFUSE(j, ECONFIG,
                          "%s is already the witness. Remove it, or choose another role",
                          document->machines[i].name);
    return ZN_VERDICT_CHANGED;
}

static enum zn_edit_verdict invite(const struct judging *j)
{
    struct zn_document *document = j->document;
    if (zn_document_find_invitation(document, j->edit->key) >= 0)
        return ZN_VERDICT_DONE;
    CHECK(check_new_key(j));
    CHECK(check_room(j, j->edit->role));
    CHECK(check_majorities(j, UINT64_MAX));
    for (size_t i = 0; document->invitations_n == ZN_INVITATIONS_MAX; i++) {
        if (i == ZN_INVITATIONS_MAX)
            return REFUSE(j, EFULL,
                          "%d invitations are open, which is the limit. Use one of their tokens, "
                          "or wait up to an hour until they expire",
                          ZN_INVITATIONS_MAX);
        if (document->invitations[i].is_used)
            ERASE(document->invitations, document->invitations_n, i);
    }
    struct zn_invitation *invitation = &document->invitations[document->invitations_n++];
    *invitation = (struct zn_invitation){.role = j->edit->role, .issued_s = j->facts->wall_s};
    memcpy(invitation->key, j->edit->key, ZN_KEY_BYTES);
    return ZN_VERDICT_CHANGED;
}

static const json_t *find_report(const json_t *reports, const char *log)
{
    for (size_t i = 0; i < json_array_size(reports); i++) {
        const char *name = json_string_value(json_object_get(json_array_get(reports, i), "name"));
        if (name && strcmp(name, log) == 0 &&
            !zn_json_is_set(json_array_get(reports, i), "is_dormant"))
            return json_array_get(reports, i);
    }
    return NULL;
}

#define SAME_RELEASE "Install the release that the cluster runs. The token remains valid"

static enum zn_edit_verdict check_service(const struct judging *j, const struct zn_log_view *log,
                                          bool keeps_state)
{
    const json_t *report = find_report(j->edit->logs, log->name);
    const char *service = log->name[0] ? log->name : log->program;
    char program[ZN_NAME_MAX + 1];
    uint64_t version = 0, release_version = 0;
    if (log->leader < 0 || log->version == 0)
        return WAIT(j, "%s has no leader at the moment", service);
    if (!report)
        return REFUSE(j, ECONFIG, "the cluster runs %s, but this machine does not. " SAME_RELEASE,
                      service);
    if (!keeps_state)
        return ZN_VERDICT_CHANGED;
    if (!zn_json_get_name(report, "program", program) || strcmp(program, log->program) != 0)
        return REFUSE(j, ECONFIG,
                      "the cluster runs %s, but this machine runs another program. " SAME_RELEASE,
                      log->program);
    (void)zn_json_get_number(report, "highest_version", UINT32_MAX, &version);
    (void)zn_json_get_number(report, "release_version", UINT32_MAX, &release_version);
    if (release_version != 0 && log->data_version == 0)
        return WAIT(j, "%s is still starting in the cluster", service);
    bool has_other_data = release_version != log->data_version;
    if (has_other_data || version < log->version)
        return REFUSE(
            j, ECONFIG,
            "the data of %s has the version %u in the cluster, but this machine's release "
            "is for version %u. " SAME_RELEASE,
            service, (unsigned)(has_other_data ? log->data_version : log->version),
            (unsigned)(has_other_data ? release_version : version));
    return ZN_VERDICT_CHANGED;
}

/* Rule 5. A machine without a role only sends messages, and may run any program. */
static enum zn_edit_verdict check_services(const struct judging *j, enum zmqnet_role role)
{
    const struct zn_cluster_view *view = j->view;
    if (role == ZMQNET_ROLE_NONE)
        return ZN_VERDICT_CHANGED;
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++)
        if (log->term != 0 && !zn_name_is_system_log(log->name))
            CHECK(check_service(j, log, role != ZMQNET_ROLE_WITNESS));
    for (size_t i = 0; i < json_array_size(j->edit->logs); i++) {
        char name[ZN_NAME_MAX + 1];
        if (!zn_json_get_name(json_array_get(j->edit->logs, i), "name", name) ||
            zn_name_is_system_log(name) || !find_report(j->edit->logs, name))
            continue;
        const struct zn_log_view *log = zn_view_find(view, name);
        if (log && log->closed && !log->running)
            return WAIT(j, "the cluster's program has closed %s", name[0] ? name : "the log");
        if (!log || !log->running)
            return REFUSE(j, ECONFIG,
                          "this machine runs %s, but the cluster does not. " SAME_RELEASE,
                          name[0] ? name : "an unnamed log");
        /* The joiner could not be told from a machine whose consent the bootstrap needs. */
        if (log->term == 0)
            return WAIT(j, "%s has not been set up in the cluster yet", name[0] ? name : "the log");
    }
    return ZN_VERDICT_CHANGED;
}

static enum zn_edit_verdict admit(const struct judging *j)
{
    struct zn_document *document = j->document;
    const struct zn_edit *edit = j->edit;
    int found = zn_document_find_invitation(document, edit->invitation);
    struct zn_invitation *invitation = found >= 0 ? &document->invitations[found] : NULL;
    int listed = zn_document_find_key(document, edit->key);
    if (invitation && invitation->is_used) {
        bool is_retry = memcmp(invitation->admitted, edit->key, ZN_KEY_BYTES) == 0 && listed >= 0 &&
                        !zn_machine_is_leaving(&document->machines[listed]);
        if (is_retry && strcmp(document->machines[listed].name, edit->name) != 0)
            return REFUSE(j, ECONFIG, "this machine has begun to join as %s. Use that name again",
                          document->machines[listed].name);
        if (!is_retry)
            return REFUSE(j, ESECURITY,
                          "the token has already been used. Create a new token for each machine");
        return await_new_key(j);
    }
    if (!invitation || is_expired(invitation, j->facts->wall_s))
        return REFUSE(j, ESECURITY, ZN_TOKEN_EXPIRED_TEXT);
    CHECK(check_new_key(j));
    CHECK(check_new_name(j));
    CHECK(check_room(j, invitation->role));
    CHECK(check_majorities(j, UINT64_MAX));
    CHECK(check_services(j, invitation->role));
    CHECK(check_versions(j, 0));
    invitation->is_used = true;
    memcpy(invitation->admitted, edit->key, ZN_KEY_BYTES);
    struct zn_machine *machine = &document->machines[document->machines_n++];
    *machine = (struct zn_machine){.keys = one_key(edit->key),
                                   .since = document->lineage.version + 1,
                                   .role = invitation->role,
                                   .phase = ZN_MACHINE_JOINING};
    stpcpy(machine->name, edit->name);
    stpcpy(machine->first_address, edit->address);
    stpcpy(machine->address, edit->address);
    return ZN_VERDICT_CHANGED;
}

/* ---- leaving ---- */

/* Rule 9. */
static enum zn_edit_verdict check_executors(const struct judging *j, uint64_t leaving,
                                            uint64_t members)
{
    const struct zn_cluster_view *view = j->view;
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++)
        if ((log->executing & log->voters & leaving) && !(log->executing & members))
            return decide(j, ZN_VERDICT_BLOCKED, ZMQNET_ESTATE,
                          "%s is the last running member whose release can execute %s. Install "
                          "that release on another member first",
                          j->edit->name, log->name);
    return ZN_VERDICT_CHANGED;
}

/* Rule 11. */
static enum zn_edit_verdict check_dormant_logs(const struct judging *j, uint64_t leaving)
{
    const struct zn_cluster_view *view = j->view;
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++)
        if ((log->dormant & leaving) && log->leader < 0)
            return decide(j, ZN_VERDICT_BLOCKED, ZMQNET_ESTATE,
                          "%s has data of %s, which its program has not opened. Open that service "
                          "on all machines first. If the service is no longer needed, remove its "
                          "log at that machine",
                          j->edit->name, zn_name_phrase("log", log->name).text);
    return ZN_VERDICT_CHANGED;
}

static enum zn_edit_verdict remove_machine(const struct judging *j)
{
    struct zn_document *document = j->document;
    const struct zn_edit *edit = j->edit;
    int index = zn_document_find(document, edit->name);
    struct zn_machine *machine = index >= 0 ? &document->machines[index] : NULL;
    if (!machine && !was_retired(document, edit->name, false))
        return REFUSE(j, ENOPEER, "the cluster has no machine %s. Its machines are: %s", edit->name,
                      names_of(document, UINT64_MAX).text);
    /* The theft may become known only after the machine has been removed. */
    if (!machine && edit->is_stolen && edit->since == 0 && document->invitations_n > 0) {
        document->invitations_n = 0;
        return check_majorities(j, UINT64_MAX);
    }
    if (!machine || (edit->since != 0 && edit->since != machine->since))
        return edit->is_stolen ? await_revocation(j) : ZN_VERDICT_DONE;

    enum zn_machine_phase phase = edit->is_stolen ? ZN_MACHINE_STOLEN : ZN_MACHINE_LEAVING;
    if (machine->phase >= phase) {
        CHECK(check_majorities(j, UINT64_MAX));
        return WAIT(j, "%s is being removed, but a log has not committed that yet", edit->name);
    }
    if (edit->is_stolen) { /* rule 8 */
        retire_machine(document, machine);
        machine->keys = one_key(j->facts->unusable_key);
        document->invitations_n = 0;
    }
    machine->phase = phase;
    uint64_t bit = zn_machine_bit((size_t)index);
    uint64_t members = zn_document_with_role(document, ZMQNET_ROLE_MEMBER);
    if (members == 0 && in_phase(document, ZN_MACHINE_JOINING) & j->view->answered)
        return decide(j, ZN_VERDICT_BLOCKED, ZMQNET_ESTATE,
                      "%s is the last member, until the joining machine has caught up", edit->name);
    if (members == 0)
        return REFUSE(j, ESTATE, "%s is the last member. Add another machine first", edit->name);
    CHECK(check_majorities(j, members | zn_document_with_role(document, ZMQNET_ROLE_WITNESS)));
    if (edit->is_stolen)
        return check_last_copies(j, bit);
    CHECK(check_executors(j, bit, members));
    CHECK(check_dormant_logs(j, bit));
    CHECK(check_last_copies(j, bit));
    return check_versions(j, bit);
}

/* ---- keys ---- */

static enum zn_edit_verdict rotate(const struct judging *j)
{
    const struct zn_edit *edit = j->edit;
    int index = zn_document_find(j->document, edit->name);
    struct zn_machine *machine = index >= 0 ? &j->document->machines[index] : NULL;
    if (!machine || zn_machine_is_leaving(machine))
        return REFUSE(j, ESTATE, "%s is being removed, so it gets no new key", edit->name);
    struct zn_keys *keys = &machine->keys;
    bool is_listed = zn_keys_have(keys, edit->key);
    if (is_listed && (edit->kind == ZN_EDIT_ADD_KEY || keys->n == 1))
        return ZN_VERDICT_DONE;
    CHECK(check_majorities(j, UINT64_MAX));
    if (edit->kind == ZN_EDIT_ADD_KEY) {
        CHECK(check_new_key(j));
        if (keys->n > 1)
            return WAIT(j, "the previous key of %s has not been retired yet", edit->name);
        memcpy(keys->bytes[keys->n++], edit->key, ZN_KEY_BYTES);
        return ZN_VERDICT_CHANGED;
    }
    if (!is_listed)
        return REFUSE(j, ESECURITY, "the key that should stay does not belong to %s", edit->name);
    bool keeps_first = memcmp(keys->bytes[0], edit->key, ZN_KEY_BYTES) == 0;
    retire(j->document, machine->name, keys->bytes[keeps_first ? 1 : 0], false);
    *keys = one_key(edit->key);
    return ZN_VERDICT_CHANGED;
}

static enum zn_edit_verdict grant(const struct judging *j)
{
    struct zn_document *document = j->document;
    int found = zn_document_find_client(document, j->edit->name);
    if (found >= 0 && zn_keys_have(&document->clients[found].keys, j->edit->key))
        return await_new_key(j);
    CHECK(check_new_key(j));
    CHECK(check_new_name(j));
    if (document->clients_n == ZN_KEYED_CLIENTS_MAX)
        return REFUSE(j, EFULL, "the cluster has %d clients, which is the limit. Revoke one",
                      ZN_KEYED_CLIENTS_MAX);
    CHECK(check_majorities(j, UINT64_MAX));
    struct zn_owner *client = &document->clients[document->clients_n++];
    *client = (struct zn_owner){.may = j->edit->may, .keys = one_key(j->edit->key)};
    stpcpy(client->name, j->edit->name);
    return ZN_VERDICT_CHANGED;
}

static enum zn_edit_verdict revoke_client(const struct judging *j)
{
    struct zn_document *document = j->document;
    const char *name = j->edit->name;
    int found = zn_document_find_client(document, name);
    if (found < 0 && was_retired(document, name, true))
        return await_revocation(j);
    if (found < 0)
        return REFUSE(j, ENOPEER, "the cluster has no client %s.%s", name,
                      zn_document_find(document, name) >= 0 ? " To take a machine out, use `remove`"
                                                            : " Check the name");
    CHECK(check_majorities(j, UINT64_MAX));
    retire(document, name, document->clients[found].keys.bytes[0], true);
    ERASE(document->clients, document->clients_n, found);
    return ZN_VERDICT_CHANGED;
}

enum zn_edit_verdict zn_edit_apply(struct zn_document *document, const struct zn_edit *edit,
                                   const struct zn_edit_facts *facts, struct zmqnet_diag *diag)
{
    static enum zn_edit_verdict (*const rules[])(const struct judging *) = {
        [ZN_EDIT_INVITE] = invite,         [ZN_EDIT_ADMIT] = admit,
        [ZN_EDIT_REMOVE] = remove_machine, [ZN_EDIT_ADD_KEY] = rotate,
        [ZN_EDIT_RETIRE_KEY] = rotate,     [ZN_EDIT_GRANT] = grant,
        [ZN_EDIT_REVOKE] = revoke_client,
    };
    const struct judging j = {document, edit, facts, facts->view, diag};
    enum zn_edit_verdict verdict = rules[edit->kind](&j);
    if (verdict == ZN_VERDICT_CHANGED && document->lineage.version == ZN_DOCUMENT_VERSION_MAX)
        return REFUSE(&j, ESTATE,
                      "the cluster's document has the highest possible version, which suggests "
                      "that the key of a machine was stolen. Stop the other machines, and use "
                      "`recover`");
    if (verdict == ZN_VERDICT_CHANGED)
        (void)list_logs(&document->logs, document, facts->view);
    document->lineage.version += verdict == ZN_VERDICT_CHANGED;
    return verdict;
}

/* ---- second steps ---- */

static int find_expired(const struct zn_document *document, uint64_t wall_s)
{
    for (size_t i = 0; i < document->invitations_n; i++)
        if (is_expired(&document->invitations[i], wall_s))
            return (int)i;
    return -1;
}

bool zn_edit_has_open_step(const struct zn_document *document, const struct zn_cluster_view *view,
                           uint64_t wall_s)
{
    struct zn_listed_logs logs = document->logs;
    return in_phase(document, ZN_MACHINE_SETTLED) != zn_machine_bit(document->machines_n) - 1 ||
           find_expired(document, wall_s) >= 0 || list_logs(&logs, document, view);
}

/* Rule 6. */
static bool has_caught_up(const struct zn_document *document, const struct zn_cluster_view *view,
                          size_t machine)
{
    uint64_t bit = zn_machine_bit(machine);
    bool observes = zn_document_role(document, machine) == ZMQNET_ROLE_OBSERVER;
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++)
        if (observes && log->term != 0 && !(log->members & log->caught_up & bit))
            return false;
    return (view->current & bit) != 0;
}

/* Rule 7. Only a leader that has our document can tell, because a leader with an older document
 * might add the machine again. */
static bool has_left(const struct zn_cluster_view *view, size_t machine)
{
    for (const struct zn_log_view *log = view->logs; log < view->logs + view->logs_n; log++) {
        if (log->term == 0)
            continue;
        if (log->leader < 0 || !(view->current & zn_machine_bit((size_t)log->leader)) ||
            !log->is_committed || (log->members & zn_machine_bit(machine)))
            return false;
    }
    return true;
}

static bool change_one_machine(struct zn_document *document, const struct zn_cluster_view *view)
{
    if (find_behind(view, in_phase(document, ZN_MACHINE_LEAVING)) || !zn_view_has_leaders(view))
        return false;
    for (size_t i = 0; i < document->machines_n; i++) {
        struct zn_machine *machine = &document->machines[i];
        if (machine->phase == ZN_MACHINE_JOINING && has_caught_up(document, view, i)) {
            machine->phase = ZN_MACHINE_SETTLED;
            return true;
        }
        if (zn_machine_is_leaving(machine) && has_left(view, i)) {
            retire_machine(document, machine);
            ERASE(document->machines, document->machines_n, i);
            return true;
        }
    }
    return false;
}

bool zn_edit_take_step(struct zn_document *document, const struct zn_edit_facts *facts)
{
    if (document->lineage.version == ZN_DOCUMENT_VERSION_MAX)
        return false;
    /* This comes first, because dropping a machine changes the indexes to which the view refers. */
    bool has_changed = list_logs(&document->logs, document, facts->view);
    has_changed |= change_one_machine(document, facts->view);
    for (int expired; (expired = find_expired(document, facts->wall_s)) >= 0; has_changed = true)
        ERASE(document->invitations, document->invitations_n, expired);
    document->lineage.version += has_changed;
    return has_changed;
}

/* ---- epochs ---- */

static void begin_epoch(struct zn_document *document, struct zn_machine machine, uint64_t epoch)
{
    struct zn_lineage *lineage = &document->lineage;
    if (lineage->epochs_n == ZN_EPOCHS_MAX)
        ERASE(lineage->epochs, lineage->epochs_n, 0);
    lineage->epochs[lineage->epochs_n++] = epoch;
    /* Only a forged document has such a version. Versions are compared only within an epoch. */
    if (lineage->version > ZN_DOCUMENT_VERSION_MAX / 2)
        lineage->version = 0;
    machine.since = ++lineage->version;
    machine.role = ZN_ROLE_DEFAULT;
    machine.phase = ZN_MACHINE_SETTLED;
    stpcpy(machine.first_address, machine.address);
    document->machines[0] = machine;
    document->machines_n = 1;
    document->invitations_n = 0;
}

void zn_edit_create(struct zn_document *document, const struct zn_machine *machine,
                    uint64_t cluster_id, uint64_t epoch)
{
    memset(document, 0, sizeof *document);
    document->lineage.cluster_id = cluster_id;
    begin_epoch(document, *machine, epoch);
}

void zn_edit_recover(struct zn_document *document, size_t self, uint64_t epoch)
{
    for (size_t i = 0; i < document->machines_n; i++)
        if (i != self)
            retire_machine(document, &document->machines[i]);
    begin_epoch(document, document->machines[self], epoch);
}
