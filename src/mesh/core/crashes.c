/* SPDX-License-Identifier: MIT */
#include "mesh/core/crashes.h"

#include "mesh/core/internal.h"
#include "mesh/wire/log_protocol.h"

/* In the order of how much a place in an exposure matters. */
enum fate {
    GONE,    /* it has stopped cleanly, or is silent */
    RUNNING, /* it answers pings */
    CUT,     /* it has closed its connection unannounced, and the reason is not known yet */
    CRASHED,
};

static bool is_noted(const struct zn_crashes *crashes, uint64_t process)
{
    for (uint32_t i = 0; i < ZN_CRASHED_PROCESSES_MAX; i++)
        if (crashes->processes[i] == process)
            return true;
    return false;
}

/* An open connection outranks a report, because the reporter may only have been cut off. */
static enum fate fate_of(const struct zn_mesh *m, uint64_t process)
{
    if (process == 0)
        return GONE;
    bool is_cut = false;
    for (uint32_t i = 0; i < m->n; i++) {
        const struct zn_peer *p = &m->peers[i];
        if (!p->name || p->incarnation != process)
            continue;
        if (p->state == ZMQNET_STATE_UP || p->state == ZMQNET_STATE_CLOSING)
            return RUNNING;
        is_cut = p->is_cut;
    }
    if (is_noted(&m->crashes, process))
        return CRASHED;
    return is_cut ? CUT : GONE;
}

static uint64_t *least_needed(const struct zn_mesh *m, struct zn_exposure *exposure)
{
    uint64_t *least = &exposure->processes[0];
    for (uint32_t i = 1; i < ZN_CRASHES_MAX; i++)
        if (fate_of(m, exposure->processes[i]) < fate_of(m, *least))
            least = &exposure->processes[i];
    return least;
}

static void add(const struct zn_mesh *m, struct zn_exposure *exposure, uint64_t process)
{
    if (!zn_exposure_add(exposure, process))
        *least_needed(m, exposure) = process;
}

void zn_crashes_review_calls(struct zn_mesh *m)
{
    for (uint32_t slot = 0; zn_is_client(m) && slot < m->calls.fresh; slot++) {
        struct zn_call *c = &m->calls.at[slot];
        if (c->state == ZN_CALL_OPEN && zn_exposure_count(&c->exposure) > 0)
            zn_call_changed(m, c);
    }
}

/* Rule 6. A call is under way if a process that has not crashed has it. */
static void expose_to_relay(struct zn_mesh *m)
{
    for (uint32_t slot = 0; slot < m->calls.fresh; slot++) {
        struct zn_call *c = &m->calls.at[slot];
        if (c->state == ZN_CALL_OPEN &&
            zn_exposure_count(&c->exposure) > zn_crashes_count(m, &c->exposure))
            add(m, &c->exposure, m->crashes.relay);
    }
}

void zn_crashes_note(struct zn_mesh *m, uint64_t process)
{
    if (process == 0 || is_noted(&m->crashes, process))
        return;
    m->crashes.processes[m->crashes.n++ % ZN_CRASHED_PROCESSES_MAX] = process;
    if (process == m->crashes.relay)
        expose_to_relay(m);
    zn_crashes_review_calls(m);
}

void zn_crashes_refused(struct zn_mesh *m, int peer, bool is_reported)
{
    const struct zn_peer *p = &m->peers[peer];
    bool is_own_address = !m->limits.is_relayed || p->incarnation == m->crashes.relay;
    if (p->is_cut && (is_own_address || is_reported))
        zn_crashes_note(m, p->incarnation);
}

struct zn_exposure zn_crashes_last(const struct zn_mesh *m)
{
    return (struct zn_exposure){
        {m->crashes.processes[(m->crashes.n - 1) % ZN_CRASHED_PROCESSES_MAX]}};
}

bool zn_crashes_is_presumed(const struct zn_mesh *m, uint64_t process)
{
    return fate_of(m, process) >= CUT;
}

bool zn_crashes_is_earlier(const struct zn_mesh *m, uint64_t process, uint64_t n)
{
    for (; n > 0 && m->crashes.n - n < ZN_CRASHED_PROCESSES_MAX; n--)
        if (m->crashes.processes[(n - 1) % ZN_CRASHED_PROCESSES_MAX] == process)
            return true;
    return false;
}

struct zn_exposure zn_crashes_among(const struct zn_mesh *m, const struct zn_exposure *exposure)
{
    struct zn_exposure crashed = {};
    for (uint32_t i = 0; i < ZN_CRASHES_MAX; i++)
        if (fate_of(m, exposure->processes[i]) == CRASHED)
            zn_exposure_add(&crashed, exposure->processes[i]);
    return crashed;
}

/* ---- the exposure of one call ---- */

bool zn_crashes_admit(const struct zn_mesh *m, struct zn_exposure exposure, int peer)
{
    return zn_exposure_add(&exposure, m->peers[peer].incarnation) ||
           fate_of(m, *least_needed(m, &exposure)) == GONE;
}

void zn_crashes_expose(const struct zn_mesh *m, struct zn_exposure *exposure, int peer)
{
    add(m, exposure, m->peers[peer].incarnation);
}

void zn_crashes_answered(struct zn_mesh *m, struct zn_exposure *exposure, int peer,
                         const struct zn_log_response *response)
{
    uint64_t *place = zn_exposure_find(exposure, m->peers[peer].incarnation);
    if (place && !(response && response->is_running))
        *place = 0;
    for (uint32_t i = 0; response && i < ZN_CRASHES_MAX; i++) {
        zn_crashes_note(m, response->crashed.processes[i]);
        if (response->crashed.processes[i] != 0)
            add(m, exposure, response->crashed.processes[i]);
    }
}

/* ---- from one call to the next ---- */

void zn_crashes_remember(struct zn_mesh *m, uint64_t key, struct zn_exposure exposure)
{
    struct zn_remembered_exposure *at = &m->crashes.remembered[key % ZN_REMEMBERED_EXPOSURES_MAX];
    if (zn_crashes_count(m, &exposure) == ZN_CRASHES_MAX && at->key == key &&
        m->now_us < at->until_us && zn_crashes_count(m, &at->exposure) == ZN_CRASHES_MAX)
        return; /* a retry that is refused must not prolong the time */
    if (at->key == key || zn_exposure_count(&exposure) > 0)
        *at = (struct zn_remembered_exposure){key, m->now_us + ZN_EXPOSURE_KEEP_US, exposure};
}

struct zn_exposure zn_crashes_recall(const struct zn_mesh *m, uint64_t key)
{
    const struct zn_remembered_exposure *at =
        &m->crashes.remembered[key % ZN_REMEMBERED_EXPOSURES_MAX];
    return at->key == key && m->now_us < at->until_us ? at->exposure : (struct zn_exposure){};
}
