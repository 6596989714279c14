/* SPDX-License-Identifier: MIT */
/* The process of a machine or a client of a managed cluster. */
#ifndef ZN_SIM_MANAGED_PROCESS_H
#define ZN_SIM_MANAGED_PROCESS_H

/* After a join or a recovery, the process reopens its replica if the plan has `reopens`. Otherwise
 * it exits, and the service manager starts the next one. Both are checked for leaks. */
void *sim_managed_host_main(void *host);

#endif
