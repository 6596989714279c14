/* SPDX-License-Identifier: MIT */
/* The process of a replica or a client, under a service manager like systemd with
 * Restart=always. */
#ifndef ZN_SIM_SERVICE_H
#define ZN_SIM_SERVICE_H

#include "sim/world.h"

/* A thread at the console: starts each enabled host that can run and does not. Never returns. */
void *sim_service_manager_main(void *unused);

/* Enables the service. The service manager starts the process soon afterwards. */
void sim_service_start(struct sim_host *host);
/* SIGTERM: the process closes in order. SIGHUP: it reads its peers file and its key again. */
void sim_service_terminate(struct sim_host *host);
void sim_service_hang_up(struct sim_host *host);
/* Both disable the service. The first waits until the process has exited. */
void sim_service_stop(struct sim_host *host);
void sim_service_kill(struct sim_host *host);

#endif
