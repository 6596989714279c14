/* SPDX-License-Identifier: MIT */
#include "os/memory.h"

#include <limits.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "os/thread.h"

/* ---- the limit ---- */

static uint64_t smaller(uint64_t a, uint64_t b) { return a < b ? a : b; }

/* The number in a file; UINT64_MAX if there is no such file, or it says "max". */
static uint64_t read_number(const char *path)
{
    char text[32] = "";
    FILE *file = fopen(path, "re");
    if (!file)
        return UINT64_MAX;
    bool is_number = fgets(text, sizeof text, file) && '0' <= text[0] && text[0] <= '9';
    fclose(file);
    return is_number ? strtoull(text, NULL, 10) : UINT64_MAX;
}

/* Shortens `group` on the way up. In a container, the mount may begin at the container's own group,
 * so that only the last step finds a file. */
static uint64_t limit_of_cgroup(const char *mount, char *group, const char *file)
{
    uint64_t limit = UINT64_MAX;
    for (;;) {
        char path[2 * PATH_MAX];
        snprintf(path, sizeof path, "%s%s/%s", mount, group, file);
        limit = smaller(limit, read_number(path));
        char *slash = strrchr(group, '/');
        if (!slash)
            return limit;
        *slash = '\0';
    }
}

/* A line is "0::/path" for cgroup v2, and "N:memory:/path" for the controller of cgroup v1. */
static uint64_t limit_of_cgroups(void)
{
    uint64_t limit = UINT64_MAX;
    char line[PATH_MAX];
    FILE *groups = fopen("/proc/self/cgroup", "re");
    while (groups && fgets(line, sizeof line, groups)) {
        line[strcspn(line, "\n")] = '\0';
        char *v1 = strstr(line, ":memory:");
        if (strncmp(line, "0::", 3) == 0)
            limit = smaller(limit, limit_of_cgroup("/sys/fs/cgroup", line + 3, "memory.max"));
        else if (v1)
            limit = smaller(limit, limit_of_cgroup("/sys/fs/cgroup/memory", v1 + strlen(":memory:"),
                                                   "memory.limit_in_bytes"));
    }
    if (groups)
        fclose(groups);
    return limit;
}

uint64_t zn_memory_limit_bytes(void)
{
    uint64_t limit = (uint64_t)sysconf(_SC_PHYS_PAGES) * (uint64_t)sysconf(_SC_PAGESIZE);
    struct rlimit resource;
    if (getrlimit(RLIMIT_AS, &resource) == 0 && resource.rlim_cur != RLIM_INFINITY)
        limit = smaller(limit, resource.rlim_cur);
    if (getrlimit(RLIMIT_DATA, &resource) == 0 && resource.rlim_cur != RLIM_INFINITY)
        limit = smaller(limit, resource.rlim_cur);
    return smaller(limit, limit_of_cgroups());
}

/* ---- trimming ---- */

#ifdef __GLIBC__
static void *trim(void *arg)
{
    malloc_trim(0);
    return arg;
}

void zn_memory_trim(void)
{
    pthread_t thread;
    if (zn_thread_start(&thread, ZN_STACK_SMALL, trim, NULL))
        zn_thread_detach(thread);
}
#else
void zn_memory_trim(void) {}
#endif
