/* SPDX-License-Identifier: MIT */
/* The process of a replica or a client, under a service manager like systemd with
 * Restart=always. */
#ifndef ZN_SIM_SERVICE_H
#define ZN_SIM_SERVICE_H

#include "sim/world.h"

/* The service manager, which is a thread at the console. It starts each enabled host that can run
 * and is not running. Never returns. */
void *sim_service_manager_main(void *unused);

/* Enables the service. The service manager starts the process soon afterwards. */
void sim_service_start(struct sim_host *host);
/* sim_service_terminate() sends SIGTERM, which makes the process shut down cleanly.
 * sim_service_hang_up() sends SIGHUP, which makes the process reload its peers file and its key. */
void sim_service_terminate(struct sim_host *host);
void sim_service_hang_up(struct sim_host *host);
/* sim_service_stop() and sim_service_kill() disable the service, so that it is not restarted, and
 * end its process. sim_service_stop() shuts the process down cleanly, and waits until it has
 * exited. */
void sim_service_stop(struct sim_host *host);
void sim_service_kill(struct sim_host *host);

/* Ends the host's process after an error. Fails the run unless the system has failed the process,
 * or its files tell it to stop. */
void sim_service_give_up(struct sim_host *host, int code, const char *text);
/* Resets what is known of the host's open logs, before they are opened again. */
void sim_service_forget_logs(struct sim_host *host);
/* Fails the run if the calling process, which is about to exit, has memory or descriptors left. */
void sim_service_check_leaks(void);

#endif
