/* SPDX-License-Identifier: MIT */
/*
 * Reads the values of a peers file from JSON, and checks all values.
 *
 * One run reports all errors: the reader skips a bad value and continues. Unknown keys are allowed,
 * because other programs use the same file, but each gets a warning. A near miss of a known key is
 * an error, because ignoring "Security" or "Key" would start a mesh without keys.
 */
#include "mesh/peers/parse.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/host_port.h"
#include "base/limits.h"
#include "base/nearest.h"
#include "base/parse.h"
#include "mesh/peers/limits.h"
#include "mesh/peers/peers.h"
#include "mesh/peers/placement.h"
#include "mesh/peers/syntax.h"

#define PORT_MAX 65535
#define MEMBERS_BY_DEFAULT 7 /* of the replicated log; more would only make it slower */
#define CITE_BYTES_MAX 40
#define SHARD_REPLICAS_BY_DEFAULT 3
#define WHITE_SPACE " \t\r\n"
#define NAME_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

/* The keys of each kind of object. get() reads no others, so these lists cannot fall behind. Only
 * the legacy program uses "updated" and "host". */
static const char *const root_keys[] = {"replicas", "clients",         "logs", "mesh", "security",
                                        "info",     ZN_MANAGED_MEMBER, NULL};
static const char *const info_keys[] = {"num_replicas", "updated", NULL};
static const char *const replica_keys[] = {"name", "address", "ipaddr", "port", "key", "log",
                                           "lead", "pid",     "host",   "zone", NULL};
static const char *const log_keys[] = {"name", "members", "shards", "replicas", NULL};
static const char *const client_keys[] = {"name", "key", "may", NULL};

static bool is_known(const char *const *known, const char *key)
{
    for (; *known; known++)
        if (strcmp(*known, key) == 0)
            return true;
    return false;
}

/* ---- error messages ---- */

struct reader {
    struct zn_diagnostics *diags;
    zmqnet_peers *peers;
    const json_t *object;     /* being read; a value that is no object has no keys */
    const char *const *known; /* the keys that it may have */
    bool is_managed;
    char path[32]; /* "replicas[1]."; "": the root */
};

static const json_t *get(const struct reader *r, const char *key)
{
    assert(is_known(r->known, key));
    return json_object_get(r->object, key);
}

static const char *get_text(const struct reader *r, const char *key)
{
    return json_string_value(get(r, key));
}

/* The unknown key of the object that was probably meant to be this one; NULL: there is none. */
static const char *misspelt(const struct reader *r, const char *key)
{
    const char *found;
    const char *best = NULL;
    size_t distance = SIZE_MAX;
    json_t *value;
    json_object_foreach((json_t *)r->object, found, value)
    {
        if (!is_known(r->known, found) && zn_word_nearer(found, key, &distance))
            best = found;
    }
    return best;
}

/* Reports an invalid value. The format continues the sentence after the value, as in "is too low.
 * Use a number". For a missing value only the remedy, from the first ". " on, is used. */
static void refuse(const struct reader *r, const char *key, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void refuse(const struct reader *r, const char *key, const char *format, ...)
{
    char text[256];
    char *value = json_dumps(get(r, key), JSON_ENCODE_ANY);
    size_t n = value ? strlen(value) : 0;
    size_t cited = n > CITE_BYTES_MAX ? zn_utf8_prefix(value, CITE_BYTES_MAX) : n;
    const char *meant = key;
    const char *other = misspelt(r, key);
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if (!other && strcmp(key, "address") == 0) {
        meant = "ipaddr";
        other = misspelt(r, meant);
    }
    if (get(r, key))
        zn_diagnostics_add(r->diags, ZMQNET_ECONFIG, 0, 0, "%s%s: %.*s%s %s%s", r->path, key,
                           (int)cited, value, cited < n ? "..." : "", text,
                           json_is_real(get(r, key)) ? ". A decimal point is not allowed" : "");
    else if (other)
        zn_diagnostics_add(r->diags, ZMQNET_ECONFIG, 0, 0,
                           "%s%s: missing, and the key \"%s\" is unknown. Did you mean \"%s\"?",
                           r->path, key, other, meant);
    else
        zn_diagnostics_add(r->diags, ZMQNET_ECONFIG, 0, 0, "%s%s: missing%s", r->path, key,
                           strstr(text, ". "));
    if (other && !get(r, key))
        json_object_del((json_t *)r->object, other); /* it needs no warning as well */
    free(value);
}

/* ---- names and keys ---- */

bool zn_name_valid(const char *name)
{
    size_t n = name ? strlen(name) : 0;
    return n > 0 && n <= ZN_NAME_MAX && strspn(name, NAME_CHARACTERS) == n;
}

static void read_name(const struct reader *r, const char *key, char *out)
{
    const char *name = get_text(r, key);
    if (zn_name_valid(name))
        memcpy(out, name, strlen(name) + 1);
    else if (name && *name &&
             (strchr(WHITE_SPACE, *name) || strchr(WHITE_SPACE, name[strlen(name) - 1])))
        refuse(r, key, "begins or ends with white space. Remove the white space");
    else
        refuse(r, key, "is not a name. Use 1 to %d characters from A-Z a-z 0-9 . _ -", ZN_NAME_MAX);
}

/* One key, or a list of two during key rotation. */
static void read_keys(const struct reader *r, struct zn_keys *keys)
{
    const json_t *value = get(r, "key");
    size_t n = json_is_array(value) ? json_array_size(value) : 1;
    for (size_t i = 0; i < n && i < ZMQNET_KEYS_MAX; i++) {
        const json_t *key = json_is_array(value) ? json_array_get(value, i) : value;
        if (json_is_string(key) &&
            zn_key_read(json_string_value(key), json_string_length(key), keys->bytes[keys->n]))
            keys->n++;
    }
    if (n == 0 || keys->n != n)
        refuse(r, "key",
               "is not a public key, or a list of two keys during a rotation. To create a key, run "
               "`zmqnet keys new NAME`");
}

/* A key belongs to a single name, because the key of a connection alone proves the name of the
 * other side. */
static void check_owner(const struct reader *r, size_t i)
{
    const struct zn_owner *owner = zn_peers_at(r->peers, i);
    for (size_t k = 0; k < i; k++) {
        const struct zn_owner *other = zn_peers_at(r->peers, k);
        bool is_replica = k < r->peers->n;
        const char *list = is_replica ? "replicas" : "clients";
        size_t index = is_replica ? k : k - r->peers->n;
        if (*owner->name && strcmp(owner->name, other->name) == 0)
            refuse(r, "name", "is also the name of %s[%zu]. Each name must be unique", list, index);
        for (size_t j = 0; j < owner->keys.n; j++)
            if (zn_keys_have(&other->keys, owner->keys.bytes[j]))
                refuse(r, "key", "is also the key of %s[%zu]. Each key must be unique", list,
                       index);
    }
}

/* ---- addresses ---- */

/* Reads the host, and the port unless the host stands alone. Returns the error, NULL: none. */
static const char *read_host(const struct reader *r, const char *text, bool stands_alone,
                             struct zn_peers_replica *replica)
{
    struct zn_host_port address;
    const char *wrong = zn_host_port_read(
        text ? text : "", r->is_managed ? ZN_HOST_STORED : ZN_HOST_DIALLED, &address);
    if (wrong)
        return wrong;
    if (stands_alone && address.port != 0)
        return "contains a port. Put the port into \"port\", or use \"address\" for both";
    if (!stands_alone && address.port == 0)
        return "has no port. Use \"host:port\", or \"[::1]:3264\" for IPv6";
    stpcpy(replica->host, address.host);
    if (!stands_alone)
        replica->shown.port = address.port;
    return NULL;
}

/* "address", or else "ipaddr" and "port". */
static void read_address(const struct reader *r, struct zn_peers_replica *replica)
{
    const char *ipaddr = get(r, "address") ? NULL : get_text(r, "ipaddr");
    const char *key = ipaddr ? "ipaddr" : "address";
    json_int_t port = json_integer_value(get(r, "port"));
    bool has_port = port >= 1 && port <= PORT_MAX;
    if (!has_port && get(r, "port"))
        refuse(r, "port", "is not a port (1..65535)%s",
               json_is_string(get(r, "port")) ? ". Write the number without quotes" : "");
    else if (!has_port && ipaddr)
        refuse(r, "port", ". Add a port (1..65535)");
    replica->shown.port = (uint16_t)port;
    const char *wrong = read_host(r, get_text(r, key), ipaddr != NULL, replica);
    if (wrong)
        refuse(r, key, "%s", wrong);
    else if (has_port && port != replica->shown.port)
        zn_diagnostics_add(r->diags, 0, 0, 0,
                           "%sport: %d differs from the port in \"address\", so port %d is used",
                           r->path, (int)port, replica->shown.port);
    /* In a managed cluster, a new machine may have taken over the address of a dead one. */
    for (size_t k = 0; !wrong && !r->is_managed && &r->peers->replicas[k] < replica; k++)
        if (r->peers->replicas[k].shown.port == replica->shown.port &&
            strcasecmp(r->peers->replicas[k].host, replica->host) == 0)
            refuse(r, key, "is also the address of replicas[%zu]. Each address must be unique", k);
}

/* ---- replicas ---- */

static void read_pid(const struct reader *r, struct zn_peers_replica *replica)
{
    const json_t *value = get(r, "pid");
    replica->shown.pid = json_is_integer(value) ? json_integer_value(value) : -1;
    if (value && replica->shown.pid < 0)
        refuse(r, "pid", "is not a valid peer id. Use a non-negative integer, without quotes");
    for (size_t k = 0; replica->shown.pid >= 0 && &r->peers->replicas[k] < replica; k++)
        if (r->peers->replicas[k].shown.pid == replica->shown.pid)
            refuse(r, "pid", "is also the pid of replicas[%zu]. Each pid must be unique", k);
}

/* What the replica does in the replicated log. */
static void read_role(const struct reader *r, struct zmqnet_replica *replica)
{
    const char *role = get_text(r, "log");
    const char *lead = get_text(r, "lead");
    if (get(r, "log"))
        replica->role = ZMQNET_ROLE_LEARNER; /* invalid in a file, so it marks "no match" */
    for (int i = ZMQNET_ROLE_NONE; role && i <= ZMQNET_ROLE_WITNESS; i++)
        if (strcmp(role, zmqnet_role_name((enum zmqnet_role)i)) == 0)
            replica->role = (enum zmqnet_role)i;
    if (replica->role == ZMQNET_ROLE_LEARNER)
        refuse(r, "log",
               "is not a valid value. Use \"member\", \"observer\", \"witness\" or \"none\"");
    if (lead && strcmp(lead, "first") == 0)
        replica->lead = 1;
    else if (lead && strcmp(lead, "last") == 0)
        replica->lead = -1;
    if (get(r, "lead") && replica->lead == 0)
        refuse(r, "lead", "is not a valid value. Use \"first\" or \"last\"");
    else if (replica->lead != 0 && replica->role != ZMQNET_ROLE_MEMBER)
        refuse(r, "lead",
               "applies only to members of the replicated log. Set \"log\": \"member\", or remove "
               "\"lead\"");
}

static void read_replica(const struct reader *r, size_t i)
{
    struct zn_peers_replica *replica = &r->peers->replicas[i];
    read_name(r, "name", replica->owner.name);
    if (get(r, "key"))
        read_keys(r, &replica->owner.keys);
    check_owner(r, i);
    read_pid(r, replica);
    if (get(r, "zone"))
        read_name(r, "zone", replica->zone);
    read_address(r, replica);
    replica->shown.role = i < MEMBERS_BY_DEFAULT ? ZMQNET_ROLE_MEMBER : ZMQNET_ROLE_NONE;
    replica->names_role = get(r, "log") != NULL;
    read_role(r, &replica->shown);
}

static void check_members(const struct reader *r)
{
    size_t log_n = 0;
    size_t members_n = 0;
    size_t witnesses_n = 0;
    for (size_t i = 0; i < r->peers->n; i++) {
        log_n += r->peers->replicas[i].shown.role != ZMQNET_ROLE_NONE;
        members_n += r->peers->replicas[i].shown.role == ZMQNET_ROLE_MEMBER;
        witnesses_n += r->peers->replicas[i].shown.role == ZMQNET_ROLE_WITNESS;
    }
    size_t witnesses_max = members_n >= 2 ? 1 : 0;
    if (witnesses_n > witnesses_max)
        zn_diagnostics_add(r->diags, ZMQNET_ECONFIG, 0, 0,
                           "replicas: only one replica can be a \"witness\", and a witness "
                           "requires at least two members");
    if (r->diags->errors_n == 0 && (log_n > ZN_RAFT_MEMBERS_MAX || (log_n > 0 && members_n == 0)))
        zn_diagnostics_add(
            r->diags, ZMQNET_ECONFIG, 0, 0,
            "replicas: the replicated log has %zu members and %zu observers, but it requires at "
            "least one member and allows at most %d replicas in total. Set \"log\" to \"member\" "
            "to add a member, or to \"none\" to leave a replica out",
            members_n, log_n - members_n, ZN_RAFT_MEMBERS_MAX);
}

/* ---- clients ---- */

static void read_client(const struct reader *r, size_t i)
{
    struct zn_owner *client = &r->peers->clients[i];
    const char *may = get_text(r, "may");
    read_name(r, "name", client->name);
    read_keys(r, &client->keys);
    check_owner(r, r->peers->n + i);
    for (client->may = ZMQNET_RIGHT_OPERATE; client->may > ZMQNET_RIGHT_NONE; client->may--)
        if (may && strcmp(may, zmqnet_right_name(client->may)) == 0)
            return;
    refuse(r, "may", "is not an access right. Use \"status\", \"read\", \"send\" or \"operate\"");
}

/* ---- logs ---- */

static void read_log_members(const struct reader *r, struct zn_set *members, size_t max)
{
    const json_t *list = get(r, "members");
    size_t n = json_array_size(list);
    if (n == 0 || n > max) {
        refuse(r, "members",
               "is not a list of 1 to %zu names. Use the form [\"alpha\", \"bravo\", ...]", max);
        return;
    }
    for (size_t i = 0; i < n; i++) {
        const char *name = json_string_value(json_array_get(list, i));
        int index = zmqnet_peers_find(r->peers, name);
        if (!zn_name_valid(name))
            refuse(r, "members",
                   "contains a value that is not a name. List only names of replicas");
        else if (index < 0)
            refuse(
                r, "members",
                "contains %s, which is not listed under \"replicas\". Correct or remove that name",
                name);
        else if (zn_set_has(members, index))
            refuse(r, "members", "contains %s twice. List each member once", name);
        else
            zn_set_add(members, index);
    }
}

/* 0: it is refused. */
static uint32_t read_count(const struct reader *r, const char *key, int max)
{
    json_int_t count = json_integer_value(get(r, key));
    if (count >= 1 && count <= max)
        return (uint32_t)count;
    refuse(r, key, "is not a valid number of %s. Use an integer from 1 to %d, without quotes", key,
           max);
    return 0;
}

/* Unlike other logs, also on the replicas beyond the first 7. */
static void place_on_all(const struct reader *r, struct zn_set *members)
{
    for (size_t i = 0; i < r->peers->n; i++)
        if (!r->peers->replicas[i].names_role ||
            r->peers->replicas[i].shown.role == ZMQNET_ROLE_MEMBER)
            zn_set_add(members, (int)i);
    if (zn_set_is_empty(members) && r->diags->errors_n == 0)
        refuse(r, "shards",
               "shards cannot be placed, because no replica is a member. Set \"log\": \"member\" "
               "for at least one replica");
}

static void read_sharded_log(const struct reader *r, struct zn_peers_log *log)
{
    if (strlen(log->name) > ZN_SHARDED_NAME_MAX)
        refuse(r, "name", "is too long for a sharded log. Use at most %d characters",
               ZN_SHARDED_NAME_MAX);
    uint32_t before_n = 0;
    for (const struct zn_peers_log *other = r->peers->logs; other < log; other++)
        before_n += other->shards_n;
    log->shards_n = read_count(r, "shards", ZN_SHARDS_MAX);
    if (before_n <= ZN_SHARDS_MAX && before_n + log->shards_n > ZN_SHARDS_MAX)
        refuse(r, "shards",
               "brings the total for all logs to %u shards, but the limit is %d. Use fewer shards",
               before_n + log->shards_n, ZN_SHARDS_MAX);
    log->replicas_n = SHARD_REPLICAS_BY_DEFAULT;
    if (get(r, "replicas"))
        log->replicas_n = read_count(r, "replicas", ZN_SHARD_REPLICAS_MAX);
    if (get(r, "members"))
        read_log_members(r, &log->members, ZN_REPLICAS_MAX);
    else
        place_on_all(r, &log->members);
    int members_n = zn_set_count(&log->members);
    if (get(r, "replicas") && members_n > 0 && members_n < (int)log->replicas_n)
        zn_diagnostics_add(r->diags, 0, 0, 0,
                           "%sreplicas: each shard should have %u members, but will have only %d "
                           "until more machines can hold shards",
                           r->path, log->replicas_n, members_n);
}

static void read_log(const struct reader *r, size_t i)
{
    struct zn_peers_log *log = &r->peers->logs[i];
    read_name(r, "name", log->name);
    for (size_t k = 0; *log->name && k < i; k++)
        if (strcmp(log->name, r->peers->logs[k].name) == 0)
            refuse(r, "name", "is also the name of logs[%zu]. List each log once", k);
    struct zn_shard_name shard;
    if (zn_shard_name_parse(log->name, &shard))
        refuse(r, "name",
               "is the name of a shard. Use the name of the whole log, and set \"shards\"");
    if (get(r, "shards")) {
        read_sharded_log(r, log);
        return;
    }
    if (get(r, "replicas"))
        refuse(r, "replicas",
               "applies only to a sharded log. Add \"shards\", or remove \"replicas\"");
    if (get(r, "members") || !get(r, "replicas"))
        read_log_members(r, &log->members, ZN_RAFT_MEMBERS_MAX);
}

/* ---- unknown keys ---- */

/* Names the nearest known key; if none is near, all. */
static void suggest_key(const char *const *known, const char *key, char *out, size_t capacity)
{
    const char *nearest = NULL;
    size_t distance = SIZE_MAX;
    for (size_t i = 0; known[i]; i++)
        if (zn_word_nearer(key, known[i], &distance))
            nearest = known[i];
    if (nearest) {
        snprintf(out, capacity, "Did you mean \"%s\"?", nearest);
        return;
    }
    size_t n = (size_t)snprintf(out, capacity, "The known keys are %s", known[0]);
    for (size_t i = 1; known[i] && strcmp(known[i], ZN_MANAGED_MEMBER) != 0; i++) {
        assert(n < capacity);
        n += (size_t)snprintf(out + n, capacity - n, ", %s", known[i]);
    }
}

/* Returns the known key for which an unknown key is almost certainly a mistake, or nullptr. */
static const char *find_near_miss(const char *const *known, const char *key)
{
    if (known == info_keys) /* no value of "info" has any effect */
        return nullptr;
    /* Other plurals, such as "zones", belong to other programs. But "key" may be a list. */
    if (strcasecmp(key, "keys") == 0 && is_known(known, "key"))
        return "key";
    for (; *known; known++)
        if (zn_word_is_near_miss(key, *known))
            return *known;
    return nullptr;
}

enum key_pass { NEAR_MISSES, OTHER_KEYS };

/* Whether the objects that have `key` all have `meant` too. `objects` is a list, or one object. */
static bool is_always_beside(const json_t *objects, const char *key, const char *meant)
{
    if (!json_is_array(objects))
        return !json_object_get(objects, key) || json_object_get(objects, meant);
    for (size_t i = 0; i < json_array_size(objects); i++) {
        const json_t *object = json_array_get(objects, i);
        if (json_object_get(object, key) && !json_object_get(object, meant))
            return false;
    }
    return true;
}

/* `objects` has this unknown key at `path`, and in `others_n` more objects if it is a list. */
static void report_key(struct zn_diagnostics *diags, enum key_pass pass, const char *path,
                       const json_t *objects, const char *key, const char *const *known,
                       size_t others_n)
{
    char suggestion[128];
    char others[64] = "";
    size_t n = strlen(key);
    size_t cited = n > CITE_BYTES_MAX ? zn_utf8_prefix(key, CITE_BYTES_MAX) : n;
    const char *meant = find_near_miss(known, key);
    /* "ipaddr6" beside "ipaddr" is another program's key, but "Key" beside "key" is ambiguous. */
    if (meant && strcasecmp(key, meant) != 0 && is_always_beside(objects, key, meant))
        meant = nullptr;
    if (others_n > 0)
        snprintf(others, sizeof others, " here and in %zu more of the list's entries", others_n);
    if (pass == NEAR_MISSES && meant) {
        zn_diagnostics_add(diags, ZMQNET_ECONFIG, 0, 0,
                           "%s%.*s%s: unknown key%s. Did you mean \"%s\"? Correct the key, or "
                           "remove it",
                           path, (int)cited, key, cited < n ? "..." : "", others, meant);
    } else if (pass == OTHER_KEYS && !meant) {
        suggest_key(known, key, suggestion, sizeof suggestion);
        zn_diagnostics_add(diags, 0, 0, 0, "%s%.*s%s: unknown key, ignored%s. %s", path, (int)cited,
                           key, cited < n ? "..." : "", others, suggestion);
    }
}

static void check_object_keys(struct zn_diagnostics *diags, enum key_pass pass, const char *path,
                              const json_t *object, const char *const *known)
{
    const char *key;
    json_t *value;
    json_object_foreach((json_t *)object, key, value)
    {
        if (!is_known(known, key))
            report_key(diags, pass, path, object, key, known, 0);
    }
}

/* How many of the objects first..end-1 of the list have this key. */
static size_t count_key(const json_t *list, size_t first, size_t end, const char *key)
{
    size_t n = 0;
    for (size_t i = first; i < end; i++)
        n += json_object_get(json_array_get(list, i), key) != NULL;
    return n;
}

/* Another program's key is usually in each of the n objects, and gets one warning. */
static void check_list_keys(const struct reader *root, enum key_pass pass, const char *name,
                            size_t n, const char *const *known)
{
    const json_t *list = get(root, name);
    for (size_t i = 0; i < n; i++) {
        char path[sizeof root->path];
        snprintf(path, sizeof path, "%s[%zu].", name, i);
        const char *key;
        json_t *value;
        json_object_foreach(json_array_get(list, i), key, value)
        {
            if (!is_known(known, key) && count_key(list, 0, i, key) == 0)
                report_key(root->diags, pass, path, list, key, known,
                           count_key(list, i + 1, n, key));
        }
    }
}

static void check_keys(const struct reader *root, enum key_pass pass)
{
    check_object_keys(root->diags, pass, "", root->object, root_keys);
    check_list_keys(root, pass, "replicas", root->peers->n, replica_keys);
    check_list_keys(root, pass, "clients", root->peers->clients_n, client_keys);
    check_list_keys(root, pass, "logs", root->peers->logs_n, log_keys);
    check_object_keys(root->diags, pass, "info.", get(root, "info"), info_keys);
}

/* ---- the top level ---- */

/* Reads the values of a list, *n of them. */
static void read_list(const struct reader *root, const char *key, const char *const *known,
                      size_t min, size_t max, size_t *n,
                      void (*read)(const struct reader *r, size_t i))
{
    struct reader r = *root;
    r.known = known;
    const json_t *list = get(root, key);
    size_t listed = json_array_size(list);
    *n = listed < max ? listed : max;
    if (!json_is_array(list) || listed < min)
        refuse(root, key, "is not a list of %s. Use the form [{\"name\": ...}, ...]", key);
    if (listed > max)
        zn_diagnostics_add(r.diags, ZMQNET_ECONFIG, 0, 0,
                           "%s: the list contains %zu entries, but the limit is %zu", key, listed,
                           max);
    for (size_t i = 0; i < *n; i++) {
        snprintf(r.path, sizeof r.path, "%s[%zu].", key, i);
        r.object = json_array_get(list, i);
        read(&r, i);
    }
}

/* With one key in the file, all replicas need one, unless the mesh is being converted. */
static void read_security(const struct reader *r)
{
    const char *text = get_text(r, "security");
    bool moving = text && strcmp(text, "moving") == 0;
    bool required = text && strcmp(text, "required") == 0;
    bool none = text && strcmp(text, "none") == 0;
    size_t keyed = 0;
    for (size_t i = 0; i < r->peers->n; i++)
        keyed += r->peers->replicas[i].owner.keys.n > 0;
    bool has_keys = keyed > 0 || r->peers->clients_n > 0;
    if (get(r, "security") && !moving && !required && !none)
        refuse(r, "security", "is not a valid value. Use \"required\", \"moving\" or \"none\"");
    if (none && has_keys)
        refuse(r, "security",
               "contradicts the keys in this file. Remove \"security\" to use the keys, or remove "
               "the keys and \"clients\" to admit every client");
    r->peers->admits_all = none;
    if (moving)
        r->peers->security = ZMQNET_SECURITY_MOVING;
    else if (required || (!none && has_keys))
        r->peers->security = ZMQNET_SECURITY_REQUIRED;
    else
        r->peers->security = ZMQNET_SECURITY_NONE;
    if (r->peers->security == ZMQNET_SECURITY_REQUIRED && keyed < r->peers->n)
        zn_diagnostics_add(r->diags, ZMQNET_ECONFIG, 0, 0,
                           "security: no key for %zu of %zu replicas. Run `zmqnet keys init`, or "
                           "set \"security\": \"moving\" until every replica has a key",
                           r->peers->n - keyed, r->peers->n);
}

/* Only other programs use info.num_replicas, so a mismatch is a warning. */
static void check_number(const struct reader *r)
{
    const json_t *number = json_object_get(get(r, "info"), "num_replicas");
    if (number && !json_is_integer(number))
        zn_diagnostics_add(r->diags, 0, 0, 0, "info.num_replicas: not an integer, ignored");
    else if (number && json_integer_value(number) != (json_int_t)r->peers->n)
        zn_diagnostics_add(
            r->diags, 0, 0, 0,
            "info.num_replicas: %" JSON_INTEGER_FORMAT
            " differs from the length of \"replicas\", which is %zu. The number is ignored",
            json_integer_value(number), r->peers->n);
}

int zn_peers_json(const char *text, size_t text_bytes, struct zn_diagnostics *diags, json_t **root)
{
    json_error_t e;
    /* Some editors begin a file with a byte order mark. */
    size_t skipped = text_bytes >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    *root = json_loadb(text + skipped, text_bytes - skipped,
                       JSON_DECODE_ANY | JSON_REJECT_DUPLICATES, &e);
    if (*root)
        return 0;
    /* Jansson sets no text for most allocations that fail. */
    if (e.text[0] == '\0' || json_error_code(&e) == json_error_out_of_memory)
        return ZMQNET_ENOMEM;
    const char *cause = zn_syntax_cause(text + skipped, text_bytes - skipped, &e);
    /* At the end of a file that ends with a newline jansson's column is 0. */
    zn_diagnostics_add(diags, ZMQNET_ECONFIG, e.line, e.column > 0 ? e.column : 1, "%s",
                       cause ? cause : e.text);
    return ZMQNET_ECONFIG;
}

int zn_peers_read(const char *text, size_t text_bytes, zmqnet_peers *peers,
                  struct zn_diagnostics *diags)
{
    json_t *root;
    int rc = zn_peers_json(text, text_bytes, diags, &root);
    if (rc != 0)
        return rc;
    const json_t *managed = json_object_get(root, ZN_MANAGED_MEMBER);
    const struct reader r = {.diags = diags,
                             .peers = peers,
                             .object = root,
                             .known = root_keys,
                             .is_managed = managed != NULL};
    read_list(&r, "replicas", replica_keys, 1, ZN_REPLICAS_MAX, &peers->n, read_replica);
    check_number(&r);
    check_members(&r);
    if (get(&r, "mesh"))
        read_name(&r, "mesh", peers->mesh);
    if (get(&r, "clients"))
        read_list(&r, "clients", client_keys, 0, ZN_KEYED_CLIENTS_MAX, &peers->clients_n,
                  read_client);
    if (get(&r, "logs"))
        read_list(&r, "logs", log_keys, 0, ZN_RAFT_LOGS_MAX, &peers->logs_n, read_log);
    read_security(&r);
    if (managed && !zn_managed_read(managed, peers))
        zn_diagnostics_add(diags, ZMQNET_ECONFIG, 0, 0,
                           ZN_MANAGED_MEMBER ": damaged. Use the file as the cluster wrote it");
    check_keys(&r, NEAR_MISSES);
    /* After all errors, which these warnings must not crowd out of the caller's array. */
    check_keys(&r, OTHER_KEYS);
    json_decref(root);
    return diags->errors_n > 0 ? ZMQNET_ECONFIG : 0;
}
