/* SPDX-License-Identifier: MIT */
/*
 * How the options of open() and the environment become the settings of a service, in C, Python and
 * Node.js alike. The packages call these functions and those of directory.h directly, because they
 * elect a worker between finding the settings and opening the replica.
 *
 * Each file of this layer calls only files further down:
 *
 *   open.c       opens, runs and closes a service in C
 *   election.c   elects the worker of a package that runs the replica
 *   explain.c    logs why a replica in C, or that of `zmqnet serve`, is not ready
 *   host.c       decides when a replica is opened, and what each failure leads to
 *   pool.c       the threads that run the tasks of a service in C
 *   driver.c     connects the service core (core/) to a log
 *   rollout_driver.c  the part of the driver that upgrades the service
 *   suspect.c    the file in which the driver notes the running function
 *   settings.c   the defaults and the environment variables
 *   backup.c     loads the records of a backup, or of a replica that is not running
 *   directory.c  the directory of a service
 *   operator.c   sends the requests of the tools to a service
 *
 * The functions block, change no file, and return 0 or the code of `diag`. `variables` is in the
 * form of environ(7). It is a parameter because a worker thread of Node.js has its own variables.
 */
#ifndef ZN_SERVICE_SETTINGS_H
#define ZN_SERVICE_SETTINGS_H

#include <limits.h>

#include "service/directory.h"
#include "zmqnet_raft.h"

/* What the program has passed to open(). NULL and "" select the default, except that a
 * `join` of "" is a token that is missing. */
struct zn_service_options {
    const char *peers, *name, *data_dir, *key, *listen, *http, *http_token, *http_write_token,
        *join, *advertise;
    bool set_aside;
    bool makes_parents; /* the log has the option `create` or `replace` */
    bool is_client;     /* the process does not want to run the replica */
    bool is_dedicated;  /* it cannot be a client instead */
    const struct zn_service_names *services;
};

/* What all services of a process share. A string that is not set is "". All paths are absolute,
 * because the replica may start long after the program has changed its working directory. */
struct zn_service_settings {
    char peers[PATH_MAX], name[PATH_MAX], dir[PATH_MAX], key[PATH_MAX];
    char listen[PATH_MAX], http[PATH_MAX], http_token[PATH_MAX], http_write_token[PATH_MAX];
    /* There is no peers file. The replica is opened with zmqnet_cluster_open(), and its clients
     * with zmqnet_cluster_connect(). `name` may then be "", `key` is "", and `peers` is the
     * directory, which is used only in messages. */
    bool is_managed;
    char join[PATH_MAX], advertise[PATH_MAX]; /* for struct zmqnet_cluster_options */
    bool set_aside, await_set_up;
    bool create; /* likewise. Under a peers file, it is the option of each log instead */
    /* A new cluster of one is about to start although ./peers.json exists. That is probably a
     * mistake, so the caller warns. */
    bool ignores_peers;
    /* The option `is_client` is set, or the service belongs to another user. */
    bool is_client;
    /* Calls reach the replica `name` through the socket in `dir`, and the others over the network.
     */
    bool uses_socket;
    /* The process is a client that knows only the directory of a named replica. All calls go
     * through the socket, and the replica supplies the peers file. `peers` is then the directory,
     * and is used only in messages. */
    bool asks_for_peers;
    /* An option or a variable names the directory, and none names a peers file or a key. */
    bool names_only_dir;
    struct zmqnet_diag warning; /* for the caller to log, unless its text is "" */
};

/* If the settings are those of a replica of a peers file, the caller opens that replica, and then
 * calls zn_machine_dissolve(), because the directory may have been that of a cluster of one. */
int zn_service_find_settings(struct zn_service_settings *settings,
                             const struct zn_service_options *options, char *const *variables,
                             struct zmqnet_diag *diag);

/* What the environment says about each log for which the program does not set these options. */
struct zn_log_defaults {
    bool replace, restore_as_copy, is_paused;
    char restore[PATH_MAX];                /* absolute, or "" */
    struct zmqnet_backup_schedule backups; /* `dir` is NULL, or points to `backups_dir` */
    char backups_dir[PATH_MAX];
};

int zn_service_find_log_defaults(struct zn_log_defaults *defaults, char *const *variables,
                                 struct zmqnet_diag *diag);

#endif
