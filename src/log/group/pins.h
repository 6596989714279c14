/* SPDX-License-Identifier: MIT */
/*
 * Tracks the snapshots that backups are reading, because those snapshots must be neither deleted
 * nor replaced. Each backup pins one snapshot, until it has received the last chunk or has been
 * idle for ZN_RAFT_BACKUP_IDLE_US. A pin may cost as much disk space as the state, so each owner
 * has a quota of pins, by the rule of base/quota.h.
 */
#ifndef ZN_LOG_GROUP_PINS_H
#define ZN_LOG_GROUP_PINS_H

#include <stddef.h>
#include <stdint.h>

#include "disk/files/limits.h"
#include "mesh/wire/caller.h"

struct zn_pin_holder {
    uint32_t bucket;    /* the quota bucket of the backup's owner */
    uint64_t backup_id; /* chosen by the backup's owner */
    struct zn_caller caller;
};

/* A table of pins. It is empty when all zero. */
struct zn_pins {
    struct zn_pin {
        struct zn_pin_holder holder;
        uint64_t index;
        uint64_t until_us; /* when the pin expires, which frees the slot */
    } at[ZN_RAFT_BACKUPS_MAX];
};

/* Returns whether the holder has a pin, or may get one. */
bool zn_pins_admit(const struct zn_pins *pins, struct zn_pin_holder holder, uint64_t now_us);
/* Sets, moves or renews the holder's pin. zn_pins_admit() must have returned true. */
void zn_pins_set(struct zn_pins *pins, struct zn_pin_holder holder, uint64_t index,
                 uint64_t now_us);
void zn_pins_release(struct zn_pins *pins, struct zn_pin_holder holder);

bool zn_pins_has(const struct zn_pins *pins, uint64_t index, uint64_t now_us);
/* Writes the snapshot index of each live pin, and returns their number. */
size_t zn_pins_list(const struct zn_pins *pins, uint64_t now_us,
                    uint64_t indexes[ZN_RAFT_BACKUPS_MAX]);

#endif
