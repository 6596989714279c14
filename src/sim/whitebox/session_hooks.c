/* SPDX-License-Identifier: MIT */
/* Client sessions that were loaded from a snapshot save as the same bytes. A field that is lost on
 * the way would otherwise show only if a retry came for that very session. */
#include "raft/sessions.h"
#include "sim/verdict.h"
#include "sim/whitebox/wrap.h"
#include "sim/workload.h"

struct tap {
    zn_sessions_read_fn *read;
    void *arg;
    uint64_t hash;
};

/* Byte by byte, so that it does not matter how the calls divide them. */
static int add_to_hash(const void *data, size_t bytes, void *arg)
{
    uint64_t *hash = arg;
    for (size_t i = 0; i < bytes; i++)
        *hash = *hash * 1000003 + ((const uint8_t *)data)[i];
    return 0;
}

static int read_and_hash(void *data, size_t bytes, void *arg)
{
    struct tap *tap = arg;
    int rc = tap->read(data, bytes, tap->arg);
    return rc != 0 ? rc : add_to_hash(data, bytes, &tap->hash);
}

SIM_WRAP(zn_sessions_load);
int __wrap_zn_sessions_load(struct zn_sessions *sessions, zn_sessions_read_fn *read, void *arg)
{
    struct tap tap = {.read = read, .arg = arg};
    uint64_t saved_hash = 0;
    int rc = __real_zn_sessions_load(sessions, read_and_hash, &tap);
    if (rc == 0 && zn_sessions_save(sessions, add_to_hash, &saved_hash) == 0 &&
        saved_hash != tap.hash)
        SIM_FAIL(INTEGRITY, sim_this_host(), "loads other client sessions than its snapshot has");
    return rc;
}

/* Likewise, a false confirmation would show only if the table filled up before the retry. */
SIM_WRAP(zn_sessions_confirm);
int __wrap_zn_sessions_confirm(struct zn_sessions *sessions, uint64_t origin,
                               struct zn_range confirmed)
{
    sim_workload_check_confirmed(origin, confirmed);
    return __real_zn_sessions_confirm(sessions, origin, confirmed);
}
