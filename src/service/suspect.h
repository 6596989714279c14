/* SPDX-License-Identifier: MIT */
/*
 * The function that may have crashed the previous process of a replica.
 *
 * The core notes each function that it runs in the file `running-LOG`, which is beside the log's
 * data directory. The note is only a hint, so a replica also works without that file. A suspicion
 * ends with the process that has found it, or after ZN_SUSPICION_US.
 */
#ifndef ZN_SERVICE_SUSPECT_H
#define ZN_SERVICE_SUSPECT_H

#include "base/limits.h"
#include "service/core/running.h"

struct zn_actor;

struct zn_suspect {
    struct zn_running *running; /* for the core; nullptr if the file cannot be mapped */
    char text[ZN_NAME_LIST_MAX + 1];
    uint64_t until_us;
};

/* Takes the note of the previous process, and logs it. The actor must hold the lock of its data
 * directory. May block. */
void zn_suspect_open(struct zn_suspect *suspect, const struct zn_actor *actor);
/* No function may run any more. An all-zero suspect may be closed. */
void zn_suspect_close(struct zn_suspect *suspect);

/* Returns the value of `crash_suspect` in struct zmqnet_raft_status. */
const char *zn_suspect_text(const struct zn_suspect *suspect);

#endif
