/* SPDX-License-Identifier: MIT */
#include "service/settings.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "base/errors.h"
#include "cluster/directory.h"
#include "log/backup/schedule.h"
#include "mesh/peers/managed.h"
#include "os/file.h"
#include "os/fs.h"

/* After the first failure, the functions that take a reader do nothing. */
struct reader {
    struct zn_environment environment;
    struct zmqnet_diag *diag;
};

static const char *find_value(struct reader *reader, const char *given, const char *variable)
{
    if (reader->diag->code != 0)
        return NULL;
    if (given && given[0])
        return given;
    const char *value =
        variable ? reader->environment.get(variable, reader->environment.arg) : NULL;
    return value && value[0] ? value : NULL;
}

static void read_text(struct reader *reader, char text[PATH_MAX], const char *given,
                      const char *variable)
{
    const char *value = find_value(reader, given, variable);
    if (value && snprintf(text, PATH_MAX, "%s", value) >= PATH_MAX)
        zn_error_set(reader->diag, ZMQNET_ECONFIG, "\"%.60s...\" is too long", value);
}

static void read_path(struct reader *reader, char path[PATH_MAX], const char *given,
                      const char *variable)
{
    const char *value = find_value(reader, given, variable);
    if (value && zn_file_absolute(value, path) != 0)
        zn_error_set_for_path(reader->diag, ZMQNET_ECONFIG, value, ": %s", strerror(errno));
}

static bool read_flag(struct reader *reader, const char *variable)
{
    const char *value = find_value(reader, NULL, variable);
    return value && strcmp(value, "0") != 0 && strcasecmp(value, "false") != 0;
}

/* ---- what the services share ---- */

static bool has_entry(const char *dir, const char *name)
{
    return zn_fs_access(zn_path_in(dir, name).text) == 0;
}

/* Returns whether ./peers.json is a valid peers file, and lacks this replica. */
static bool is_unlisted(const char *name)
{
    zmqnet_peers *peers = NULL;
    bool lacks_it = zmqnet_peers_load("peers.json", &peers, NULL, 0, NULL) == 0 &&
                    zmqnet_peers_find(peers, name) < 0;
    zmqnet_peers_free(&peers);
    return lacks_it;
}

/* For a service that was given no peers file. ./peers.json counts only if there is a reason to
 * think that it is meant, because a working directory may have that file for another purpose. */
static bool is_managed(const struct zn_service_settings *settings, bool is_client)
{
    bool has_outer_peers = zn_fs_access("peers.json") == 0;
    if (!has_outer_peers || (settings->join[0] && !is_client))
        return true;
    if (settings->name[0])
        return has_entry(settings->dir, ZN_MACHINE_FILE) &&
               (zn_machine_is_bound(settings->dir) || is_unlisted(settings->name));
    return !is_client || has_entry(settings->dir, ZN_MACHINE_FILE);
}

static void choose_managed(struct zn_service_settings *settings, bool is_client)
{
    settings->is_managed = true;
    settings->ignores_peers = !is_client && !settings->join[0] && zn_fs_access("peers.json") == 0 &&
                              !has_entry(settings->dir, ZN_MACHINE_FILE);
    settings->key[0] = '\0';
    stpcpy(settings->peers, settings->dir);
}

/* For a replica of a peers file. Its directory may have been that of a cluster of one. */
static int leave_cluster(const struct zn_service_settings *settings, struct zmqnet_diag *diag)
{
    if (settings->join[0] || settings->advertise[0])
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, settings->peers,
            ": a replica of a peers file takes neither `join` nor "
            "`advertise`. Leave out either the peers file or these options");
    if (zn_machine_is_bound(settings->dir))
        return zn_error_set_for_path(
            diag, ZMQNET_ECONFIG, settings->dir,
            " belongs to a managed cluster that has other machines or clients, so it "
            "cannot continue under a peers file. Start it without a peers "
            "file, or restore a backup in another directory");
    zn_machine_dissolve(settings->dir);
    return 0;
}

/* Whether `dir` belongs to a replica of a peers file. A sole replica of 0.4.0 kept such a file in
 * its directory, and becomes a managed cluster at its next start. */
static bool is_of_named_replica(const char *dir)
{
    return has_entry(dir, ZN_MACHINE_LOGS) && !has_entry(dir, ZN_MACHINE_FILE) &&
           !has_entry(dir, "peers.json");
}

/* Looks where `zmqnet keys init` puts the key. */
static void find_key(struct zn_service_settings *settings)
{
    int dir_bytes = (int)(strrchr(settings->peers, '/') - settings->peers);
    int n = snprintf(settings->key, PATH_MAX, "%.*s/keys/%s.key", dir_bytes, settings->peers,
                     settings->name);
    if (n >= PATH_MAX || zn_fs_access(settings->key) != 0)
        settings->key[0] = '\0';
}

int zn_service_find_settings(struct zn_service_settings *settings,
                             const struct zn_service_options *options,
                             struct zn_environment environment, struct zmqnet_diag *diag)
{
    struct reader reader = {environment, diag};
    memset(settings, 0, sizeof *settings);
    *diag = (struct zmqnet_diag){0};
    read_text(&reader, settings->name, options->name, "ZMQNET_NAME");
    read_path(&reader, settings->peers, options->peers, "ZMQNET_PEERS");
    if (!settings->peers[0])
        read_path(&reader, settings->peers, NULL, "PEERS_PATH");
    read_path(&reader, settings->dir, options->data_dir, "ZMQNET_DATA");
    read_path(&reader, settings->key, options->key, "ZMQNET_KEY");
    read_text(&reader, settings->listen, options->listen, "ZMQNET_LISTEN");
    read_text(&reader, settings->http, options->http, "ZMQNET_HTTP");
    read_path(&reader, settings->http_token, options->http_token, "ZMQNET_HTTP_TOKEN");
    read_text(&reader, settings->advertise, options->advertise, "ZMQNET_ADVERTISE");
    settings->set_aside = options->set_aside || read_flag(&reader, "ZMQNET_SET_ASIDE");
    /* A token that is cut off counts as mistyped. read_text() would cite it in its error. */
    const char *join = find_value(&reader, options->join, "ZMQNET_JOIN");
    snprintf(settings->join, sizeof settings->join, "%s", join ? join : "");

    if (diag->code == 0 && !settings->dir[0])
        zn_service_find_directory(settings->dir, options->services, diag);
    if (diag->code != 0)
        return diag->code;

    /* A peers file or a key may mean another mesh, or fewer rights, than ZMQNET_DATA does. */
    bool is_dir_given = options->data_dir && options->data_dir[0];
    bool means_dir = is_dir_given || (!settings->peers[0] && !settings->key[0]);
    if (!settings->peers[0]) {
        settings->asks_for_peers = options->is_client && !settings->key[0] && !settings->name[0] &&
                                   is_of_named_replica(settings->dir) &&
                                   (is_dir_given || zn_fs_access("peers.json") != 0);
        if (settings->asks_for_peers)
            stpcpy(settings->peers, settings->dir);
        else if (is_managed(settings, options->is_client))
            choose_managed(settings, options->is_client);
    }
    settings->uses_socket =
        settings->is_managed || (settings->name[0] && (!options->is_client || means_dir));
    if (settings->is_managed)
        return 0;
    if (!settings->peers[0])
        read_path(&reader, settings->peers, "peers.json", NULL);
    if (diag->code == 0 && settings->name[0] && !settings->key[0])
        find_key(settings);
    return diag->code != 0 || options->is_client ? diag->code : leave_cluster(settings, diag);
}

/* ---- what each log has ---- */

int zn_service_find_log_defaults(struct zn_log_defaults *defaults,
                                 struct zn_environment environment, struct zmqnet_diag *diag)
{
    struct reader reader = {environment, diag};
    struct zmqnet_diag why;
    char dir[PATH_MAX];
    memset(defaults, 0, sizeof *defaults);
    *diag = (struct zmqnet_diag){0};
    defaults->replace = read_flag(&reader, "ZMQNET_REPLACE");
    defaults->restore_as_copy = read_flag(&reader, "ZMQNET_RESTORE_AS_COPY");
    defaults->is_paused = read_flag(&reader, "ZMQNET_PAUSED");
    read_path(&reader, defaults->restore, NULL, "ZMQNET_RESTORE");
    const char *backups = find_value(&reader, NULL, "ZMQNET_BACKUPS");
    if (!backups)
        return diag->code;
    if (zn_backup_schedule_parse(backups, dir, &defaults->backups, &why) != 0)
        return zn_error_set(diag, ZMQNET_ECONFIG, "ZMQNET_BACKUPS: %s", why.text);
    defaults->backups.dir = defaults->backups_dir;
    read_path(&reader, defaults->backups_dir, dir, NULL);
    return diag->code;
}
