/* SPDX-License-Identifier: MIT */
#include "service/settings.h"

#include <errno.h>
#include <string.h>

#include "base/errors.h"
#include "cluster/directory.h"
#include "disk/files/creation.h"
#include "log/backup/schedule.h"
#include "mesh/peers/managed.h"
#include "os/environment.h"
#include "os/file.h"
#include "os/fs.h"

/* `variable` may be null. */
static void read_text(struct zn_environment *environment, char text[PATH_MAX], const char *given,
                      const char *variable)
{
    if (given && given[0]) {
        if (snprintf(text, PATH_MAX, "%s", given) >= PATH_MAX)
            zn_error_set(&environment->error, ZMQNET_ECONFIG, "\"%.60s...\" is too long", given);
    } else if (variable) {
        zn_environment_text(environment, variable, text);
    }
}

static void read_path(struct zn_environment *environment, char path[PATH_MAX], const char *given,
                      const char *variable)
{
    char value[PATH_MAX] = "";
    read_text(environment, value, given, variable);
    if (environment->error.code == 0 && value[0] && zn_file_absolute(value, path) != 0)
        zn_error_set_for_path(&environment->error, ZMQNET_ECONFIG, value, ": %s", strerror(errno));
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
static int check_under_peers(const struct zn_service_settings *settings, struct zmqnet_diag *diag)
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

/* A script of root must not run the replica of another user's service, whatever its options. While
 * that replica runs, the script is its client, as a further worker would be. */
static int choose_role(struct zn_service_settings *settings,
                       const struct zn_service_options *options, struct zmqnet_diag *diag)
{
    struct zmqnet_diag why;
    settings->is_client = options->is_client;
    if (options->is_client || zn_machine_check_owner(settings->dir, &why) == 0)
        return 0;
    bool names_no_replica = settings->peers[0] && !settings->name[0];
    if (options->is_dedicated || !(names_no_replica || zn_service_is_running(settings->dir))) {
        *diag = why;
        return why.code;
    }
    settings->is_client = true;
    return 0;
}

static void choose_relay(struct zn_service_settings *settings)
{
    settings->asks_for_peers = true;
    settings->key[0] = '\0';
    stpcpy(settings->peers, settings->dir);
}

/* Returns whether ZMQNET_CREATE forbids a new cluster. Clears the token's `absence` if that
 * variable asks for one. */
static bool read_join(struct zn_service_settings *settings, const char *given,
                      struct zn_environment *environment, struct zn_given_token *token)
{
    zn_environment_token(environment, given, nullptr, token);
    stpcpy(settings->join, token->text);
    /* A machine whose join has failed must not fall back to a cluster of its own. */
    settings->await_set_up = !token->text[0];
    settings->create =
        zn_environment_flag(environment, "ZMQNET_CREATE", false) && settings->await_set_up;
    if (settings->create)
        token->absence[0] = '\0';
    return settings->await_set_up && !zn_environment_flag(environment, "ZMQNET_CREATE", true);
}

/* The directory is checked as it was given, because the parents of a relative one may be made. */
static int check_parent(const struct zn_service_settings *settings,
                        const struct zn_service_options *options,
                        struct zn_environment *environment, struct zmqnet_diag *diag)
{
    char given[PATH_MAX] = "";
    bool runs_replica = !settings->is_client && (settings->is_managed || settings->name[0]);
    if (!runs_replica || settings->create || settings->join[0] || options->makes_parents ||
        zn_environment_flag(environment, "ZMQNET_REPLACE", false))
        return 0;
    read_text(environment, given, options->data_dir, "ZMQNET_DATA");
    return zn_creation_check_parent(given, diag);
}

int zn_service_find_settings(struct zn_service_settings *settings,
                             const struct zn_service_options *options, char *const *variables,
                             struct zmqnet_diag *diag)
{
    struct zn_environment environment = {.entries = variables};
    const struct zn_environment_reader reader = {.runs_replica = !options->is_client};
    struct zn_given_token token = {};
    memset(settings, 0, sizeof *settings);
    zn_environment_check_names(&environment, reader, &settings->warning);
    read_text(&environment, settings->name, options->name, "ZMQNET_NAME");
    read_path(&environment, settings->peers, options->peers, "ZMQNET_PEERS");
    if (!settings->peers[0])
        read_path(&environment, settings->peers, NULL, "PEERS_PATH");
    read_path(&environment, settings->dir, options->data_dir, "ZMQNET_DATA");
    read_path(&environment, settings->key, options->key, "ZMQNET_KEY");
    read_text(&environment, settings->listen, options->listen, "ZMQNET_LISTEN");
    read_text(&environment, settings->http, options->http, "ZMQNET_HTTP");
    read_path(&environment, settings->http_token, options->http_token, "ZMQNET_HTTP_TOKEN");
    read_path(&environment, settings->http_write_token, options->http_write_token,
              "ZMQNET_HTTP_WRITE_TOKEN");
    read_text(&environment, settings->advertise, options->advertise, "ZMQNET_ADVERTISE");
    settings->set_aside =
        zn_environment_flag(&environment, "ZMQNET_SET_ASIDE", false) || options->set_aside;
    if (options->is_client)
        settings->warning.text[0] = '\0';
    const bool must_not_create =
        !options->is_client && read_join(settings, options->join, &environment, &token);
    settings->names_only_dir = settings->dir[0] && !settings->peers[0] && !settings->key[0];

    *diag = environment.error;
    if (diag->code == 0 && !settings->dir[0])
        zn_service_find_directory(settings->dir, options->services, diag);
    const bool is_requested = zn_creation_is_requested(settings->dir);
    if (diag->code == 0 && token.absence[0] && !settings->peers[0] && !is_requested)
        zn_machine_check_without_token(settings->dir, token.absence, diag);
    if (diag->code != 0)
        return diag->code;

    if (choose_role(settings, options, diag) != 0)
        return diag->code;

    /* A peers file or a key may mean another mesh, or fewer rights, than ZMQNET_DATA does. */
    bool is_dir_given = options->data_dir && options->data_dir[0];
    bool means_dir = is_dir_given || (!settings->peers[0] && !settings->key[0]);
    if (!settings->peers[0]) {
        settings->asks_for_peers = settings->is_client && !settings->key[0] && !settings->name[0] &&
                                   is_of_named_replica(settings->dir) &&
                                   (is_dir_given || zn_fs_access("peers.json") != 0);
        if (settings->asks_for_peers)
            choose_relay(settings);
        else if (is_managed(settings, settings->is_client))
            choose_managed(settings, settings->is_client);
    }
    settings->uses_socket =
        settings->is_managed || (settings->name[0] && (!settings->is_client || means_dir));
    uid_t owner;
    if (settings->is_managed && zn_machine_is_foreign(settings->dir, &owner))
        choose_relay(settings);
    if (check_parent(settings, options, &environment, diag) != 0)
        return diag->code;
    if (settings->is_managed && must_not_create && !is_requested)
        return zn_machine_check_without_token(settings->dir, "ZMQNET_CREATE says no", diag);
    if (settings->is_managed)
        return 0;
    if (!settings->peers[0])
        read_path(&environment, settings->peers, "peers.json", NULL);
    *diag = environment.error;
    if (diag->code == 0 && settings->name[0] && !settings->key[0])
        find_key(settings);
    if (diag->code == 0 && zn_service_needs_relay(settings->dir, settings->peers, settings->key))
        choose_relay(settings);
    return diag->code != 0 || settings->is_client ? diag->code : check_under_peers(settings, diag);
}

/* ---- what each log has ---- */

int zn_service_find_log_defaults(struct zn_log_defaults *defaults, char *const *variables,
                                 struct zmqnet_diag *diag)
{
    struct zn_environment environment = {.entries = variables};
    struct zmqnet_diag why;
    char backups[PATH_MAX], dir[PATH_MAX];
    memset(defaults, 0, sizeof *defaults);
    defaults->replace = zn_environment_flag(&environment, "ZMQNET_REPLACE", false);
    defaults->restore_as_copy = zn_environment_flag(&environment, "ZMQNET_RESTORE_AS_COPY", false);
    defaults->is_paused = zn_environment_flag(&environment, "ZMQNET_PAUSED", false);
    read_path(&environment, defaults->restore, NULL, "ZMQNET_RESTORE");
    if (zn_environment_text(&environment, "ZMQNET_BACKUPS", backups)) {
        if (zn_backup_schedule_parse(backups, dir, &defaults->backups, &why) != 0)
            return zn_error_set(diag, ZMQNET_ECONFIG, "ZMQNET_BACKUPS: %s", why.text);
        defaults->backups.dir = defaults->backups_dir;
        read_path(&environment, defaults->backups_dir, dir, NULL);
    }
    *diag = environment.error;
    return diag->code;
}
