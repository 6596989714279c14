/* SPDX-License-Identifier: MIT */
/* os/mapping.h. The memory belongs to the machine, so it outlives a process. It is not on the
 * simulated disk, so it also outlives a power loss, as if the kernel had just written it back. */
#include "os/mapping.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "sim/kernel/machine.h"
#include "sim/kernel/process.h"

void *zn_mapping_open(const char *directory, const char *name)
{
    struct sim_machine *machine = sim_this_machine();
    char path[sizeof machine->mapped_files[0].path];
    snprintf(path, sizeof path, "%s/%s", directory, name);
    for (size_t i = 0; i < SIM_MAPPED_FILES_MAX; i++) {
        struct sim_mapped_file *file = &machine->mapped_files[i];
        if (file->path[0] == '\0' && !sim_machine_has(machine, SIM_FAULT_FULL_DISK))
            stpcpy(file->path, path);
        if (strcmp(file->path, path) == 0)
            return file->bytes;
    }
    errno = ENOSPC;
    return nullptr;
}

void zn_mapping_close(void *mapping) { (void)mapping; }
