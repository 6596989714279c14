/* SPDX-License-Identifier: MIT */
/* The process of a machine or a client of a managed cluster. */
#ifndef ZN_SIM_MANAGED_PROCESS_H
#define ZN_SIM_MANAGED_PROCESS_H

/* After ZMQNET_EREOPEN the process exits, and the service manager starts the next one. So each
 * reopening is also checked for leaks. */
void *sim_managed_host_main(void *host);

#endif
