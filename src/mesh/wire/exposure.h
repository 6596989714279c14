/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_WIRE_EXPOSURE_H
#define ZN_MESH_WIRE_EXPOSURE_H

#include <stdint.h>

/* A caller stops when so many processes have crashed while they had its call. */
constexpr uint32_t ZN_CRASHES_MAX = 2;

/* A set of processes, by their incarnations, that were given a call and have not answered it.
 * mesh/core/crashes.h has the rules. 0 is a free place. */
struct zn_exposure {
    uint64_t processes[ZN_CRASHES_MAX];
};

static inline uint32_t zn_exposure_count(const struct zn_exposure *exposure)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < ZN_CRASHES_MAX; i++)
        n += exposure->processes[i] != 0;
    return n;
}

/* Returns the place of the process, or nullptr. */
static inline uint64_t *zn_exposure_find(struct zn_exposure *exposure, uint64_t process)
{
    for (uint32_t i = 0; i < ZN_CRASHES_MAX; i++)
        if (exposure->processes[i] == process)
            return &exposure->processes[i];
    return nullptr;
}

/* Returns false if the set is full of other processes. */
static inline bool zn_exposure_add(struct zn_exposure *exposure, uint64_t process)
{
    uint64_t *place = zn_exposure_find(exposure, process);
    if (!place)
        place = zn_exposure_find(exposure, 0);
    if (place)
        *place = process;
    return place != nullptr;
}

static inline void zn_exposure_merge(struct zn_exposure *exposure, const struct zn_exposure *more)
{
    for (uint32_t i = 0; i < ZN_CRASHES_MAX; i++)
        zn_exposure_add(exposure, more->processes[i]);
}

#endif
