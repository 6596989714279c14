/* SPDX-License-Identifier: MIT */
#include "log/group/pins.h"

#include <assert.h>

#include "log/group/limits.h"

static bool is_of(const struct zn_pin *pin, struct zn_pin_holder holder)
{
    return pin->holder.bucket == holder.bucket && pin->holder.backup_id == holder.backup_id;
}

bool zn_pins_admit(const struct zn_pins *pins, struct zn_pin_holder holder, uint64_t now_us)
{
    unsigned free_n = 0;
    unsigned held_n = 0;
    for (size_t i = 0; i < ZN_RAFT_BACKUPS_MAX; i++) {
        const struct zn_pin *pin = &pins->at[i];
        if (now_us >= pin->until_us)
            free_n++;
        else if (is_of(pin, holder))
            return true;
        else if (pin->holder.bucket == holder.bucket)
            held_n++;
    }
    return held_n < free_n;
}

void zn_pins_set(struct zn_pins *pins, struct zn_pin_holder holder, uint64_t index, uint64_t now_us)
{
    zn_pins_release(pins, holder);
    size_t i = 0;
    while (i < ZN_RAFT_BACKUPS_MAX && now_us < pins->at[i].until_us)
        i++;
    assert(i < ZN_RAFT_BACKUPS_MAX);
    pins->at[i] = (struct zn_pin){holder, index, now_us + ZN_RAFT_BACKUP_IDLE_US};
}

void zn_pins_release(struct zn_pins *pins, struct zn_pin_holder holder)
{
    for (size_t i = 0; i < ZN_RAFT_BACKUPS_MAX; i++)
        if (is_of(&pins->at[i], holder))
            pins->at[i].until_us = 0;
}

bool zn_pins_has(const struct zn_pins *pins, uint64_t index, uint64_t now_us)
{
    for (size_t i = 0; i < ZN_RAFT_BACKUPS_MAX; i++)
        if (now_us < pins->at[i].until_us && pins->at[i].index == index)
            return true;
    return false;
}

size_t zn_pins_list(const struct zn_pins *pins, uint64_t now_us,
                    uint64_t indexes[ZN_RAFT_BACKUPS_MAX])
{
    size_t n = 0;
    for (size_t i = 0; i < ZN_RAFT_BACKUPS_MAX; i++)
        if (now_us < pins->at[i].until_us)
            indexes[n++] = pins->at[i].index;
    return n;
}
