/* SPDX-License-Identifier: MIT */
#include "service/host.h"

#include <assert.h>

#include "base/units.h"

static constexpr uint64_t RETRY_US = 2 * ZN_SECOND;
/* The interval between two explanations of a wait doubles from the first value to the second. */
static constexpr uint64_t EXPLAIN_FIRST_US = 2 * ZN_SECOND;
static constexpr uint64_t EXPLAIN_LONGEST_US = 30 * ZN_SECOND;

/* ---- failures ---- */

enum failure : uint8_t {
    NO_FAILURE,
    DATA_REPLACED, /* by a join or a recovery */
    NO_RESOURCE,   /* the opening lacks a port, an address, descriptors, memory or a working disk */
    BAD_TOKEN,     /* the option `join` has failed */
    NAME_CLASH,    /* another replica runs under this name */
    BROKEN,        /* the settings or the data are wrong, or a log has stopped */
    UNFIT,         /* this and the next three: enum zn_host_release */
    UNFIT_WITH_SUCCESSOR,
    FATAL,
    FATAL_WITH_SUCCESSOR,
    FAILURES_N,
};

/* Who would learn of a failure. */
enum audience : uint8_t {
    AWAITED,    /* the program is waiting for the start */
    UNAWAITED,  /* the program runs without waiting, so no supervisor would restart it */
    WORKER,     /* the start is over, and other replicas may be serving the program's calls */
    SUPERVISED, /* the start of a dedicated process is over */
    AUDIENCES_N,
};

/* WAIT keeps the replica open. It then still votes, reports its health, and can be recovered. */
static constexpr enum zn_host_action REACTIONS[FAILURES_N][AUDIENCES_N] = {
    // clang-format off
    /*                        AWAITED         UNAWAITED       WORKER          SUPERVISED */
    [DATA_REPLACED]        = {ZN_HOST_REOPEN, ZN_HOST_REOPEN, ZN_HOST_REOPEN, ZN_HOST_REOPEN},
    [NO_RESOURCE]          = {ZN_HOST_FAIL,   ZN_HOST_RETRY,  ZN_HOST_RETRY,  ZN_HOST_FAIL},
    [BAD_TOKEN]            = {ZN_HOST_FAIL,   ZN_HOST_FAIL,   ZN_HOST_RETRY,  ZN_HOST_FAIL},
    [NAME_CLASH]           = {ZN_HOST_FAIL,   ZN_HOST_RETRY,  ZN_HOST_RETRY,  ZN_HOST_FAIL},
    [BROKEN]               = {ZN_HOST_FAIL,   ZN_HOST_FAIL,   ZN_HOST_RETRY,  ZN_HOST_FAIL},
    [UNFIT]                = {ZN_HOST_WAIT,   ZN_HOST_WAIT,   ZN_HOST_WAIT,   ZN_HOST_WAIT},
    [UNFIT_WITH_SUCCESSOR] = {ZN_HOST_FAIL,   ZN_HOST_FAIL,   ZN_HOST_WAIT,   ZN_HOST_WAIT},
    [FATAL]                = {ZN_HOST_FAIL,   ZN_HOST_WAIT,   ZN_HOST_WAIT,   ZN_HOST_FAIL},
    [FATAL_WITH_SUCCESSOR] = {ZN_HOST_FAIL,   ZN_HOST_FAIL,   ZN_HOST_FAIL,   ZN_HOST_FAIL},
    // clang-format on
};

static enum failure failure_of_opening(const struct zn_host *host, int error)
{
    switch (error) {
    case ZMQNET_EADDRINUSE:
    case ZMQNET_EADDR:
    case ZMQNET_ENOFILE:
    case ZMQNET_ENOMEM:
    case ZMQNET_ESYSTEM: return NO_RESOURCE;
    case ZMQNET_EINVAL: return host->uses_token ? BAD_TOKEN : BROKEN;
    default: return BROKEN;
    }
}

static enum failure failure_of(const struct zn_host *host, const struct zn_host_facts *facts)
{
    if (facts->error == ZMQNET_EREOPEN)
        return DATA_REPLACED;
    if (facts->error == ZMQNET_ECLASH)
        return NAME_CLASH;
    if (!facts->is_open)
        return facts->error != 0 ? failure_of_opening(host, facts->error) : NO_FAILURE;
    if (facts->error != 0)
        return host->uses_token && facts->error != ZMQNET_ECLOSED ? BAD_TOKEN : BROKEN;
    if (facts->release == ZN_HOST_RELEASE_FIT)
        return NO_FAILURE;
    if (facts->release == ZN_HOST_RELEASE_FATAL && !host->options.keeps_unfit_release)
        return facts->has_successor ? FATAL_WITH_SUCCESSOR : FATAL;
    return facts->has_successor ? UNFIT_WITH_SUCCESSOR : UNFIT;
}

static enum audience audience_of(const struct zn_host *host)
{
    if (host->is_ready)
        return host->options.is_dedicated ? SUPERVISED : WORKER;
    return host->options.waits || host->options.is_dedicated ? AWAITED : UNAWAITED;
}

/* ---- steps ---- */

static void begin_wait(struct zn_host *host, uint64_t now_us)
{
    host->explain_interval_us = EXPLAIN_FIRST_US;
    host->explain_us = now_us + EXPLAIN_FIRST_US;
}

void zn_host_init(struct zn_host *host, struct zn_host_options options, uint64_t now_us)
{
    *host = (struct zn_host){
        .options = options, .uses_token = options.has_token, .uses_name = true, .next_us = now_us};
    begin_wait(host, now_us);
}

bool zn_host_may_open(const struct zn_host *host, uint64_t now_us)
{
    return !host->has_failed && now_us >= host->retry_us;
}

static enum zn_host_action react(struct zn_host *host, enum failure failure, uint64_t now_us)
{
    const enum zn_host_action action = REACTIONS[failure][audience_of(host)];
    /* A worker that takes the replica over may have a token that its predecessor did not have. The
     * service must keep running even if that token is bad. */
    if (failure == BAD_TOKEN)
        host->uses_token = false;
    if (action == ZN_HOST_REOPEN) {
        host->uses_name = false;
        begin_wait(host, now_us);
    } else if (action == ZN_HOST_RETRY) {
        host->retry_us = now_us + RETRY_US;
    } else if (action == ZN_HOST_FAIL) {
        host->has_failed = true;
        host->explain_us = UINT64_MAX;
    }
    return action;
}

static void note_progress(struct zn_host *host, const struct zn_host_facts *facts)
{
    /* Otherwise an unused token would make the machine join by itself after it has been fenced. */
    if (facts->is_open && facts->state == ZMQNET_CLUSTER_MEMBER)
        host->uses_token = false;
    const bool is_ready = facts->is_open ? facts->is_ready || facts->state == ZMQNET_CLUSTER_FENCED
                                         : facts->is_served && !host->options.is_dedicated;
    if (is_ready) {
        host->is_ready = true;
        host->uses_name = false;
        host->explain_us = UINT64_MAX;
    }
}

static enum zn_host_action choose(struct zn_host *host, const struct zn_host_facts *facts,
                                  uint64_t now_us)
{
    if (host->has_failed)
        return ZN_HOST_WAIT;
    if (facts->is_open && facts->must_yield)
        return ZN_HOST_RESIGN;
    const enum failure failure = failure_of(host, facts);
    const enum zn_host_action reaction =
        failure != NO_FAILURE ? react(host, failure, now_us) : ZN_HOST_WAIT;
    if (reaction != ZN_HOST_WAIT)
        return reaction;
    if (!facts->is_open && !facts->must_yield && zn_host_may_open(host, now_us))
        return ZN_HOST_OPEN;
    note_progress(host, facts);
    if (now_us < host->explain_us)
        return ZN_HOST_WAIT;
    host->explain_interval_us *= 2;
    if (host->explain_interval_us > EXPLAIN_LONGEST_US)
        host->explain_interval_us = EXPLAIN_LONGEST_US;
    host->explain_us = now_us + host->explain_interval_us;
    return ZN_HOST_EXPLAIN;
}

enum zn_host_action zn_host_step(struct zn_host *host, const struct zn_host_facts *facts,
                                 uint64_t now_us)
{
    assert(facts->error <= 0);
    assert(!facts->is_open || zn_host_may_open(host, now_us)); /* RETRY and FAIL have closed it */
    const enum zn_host_action action = choose(host, facts, now_us);
    const bool is_retry_next = host->retry_us > now_us && host->retry_us < host->explain_us;
    host->next_us = is_retry_next ? host->retry_us : host->explain_us;
    return action;
}
