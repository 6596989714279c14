/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_VIEWS_TIMELINE_H
#define ZN_TOOLS_CLI_VIEWS_TIMELINE_H

#include "tools/cli/views/views.h"

/* The kinds of event in the life of a message. They are listed in causal order, which breaks ties
 * between equal times. */
enum zn_moment_kind {
    ZN_MOMENT_TAKEN,   /* the coordinator accepts the message */
    ZN_MOMENT_OWN,     /* the coordinator's own delivery of the message ends */
    ZN_MOMENT_SENT,    /* a request is sent */
    ZN_MOMENT_HANDLED, /* the handler of another replica has answered */
    ZN_MOMENT_OUTCOME, /* the delivery to another replica ends */
    ZN_MOMENT_RECEIPT,
    ZN_MOMENT_LATE, /* a replica answers after its delivery has already ended */

    /* The remaining kinds describe steps that are still in progress. */
    ZN_MOMENT_OPEN,       /* the message has no receipt yet */
    ZN_MOMENT_WAITING,    /* a request has not been sent yet */
    ZN_MOMENT_UNANSWERED, /* a request was sent, and has no answer yet */
    ZN_MOMENT_RUNNING,    /* the handler is still running */
};

struct zn_moment {
    enum zn_moment_kind kind;
    uint64_t at_us;   /* on the clock of this machine */
    const char *name; /* the reporting replica */
    const char *peer; /* the other replica involved; "": none */
    bool own;         /* the replica's own program sent the message, and not a client */
    const struct zmqnet_step *step;
};

struct zn_timeline {
    struct zn_moment *at; /* sorted by time */
    size_t n;
};

/* Merge the steps that the replicas have reported (zn_view.trace). The strings belong to the views.
 * Returns false if memory is short. Release the result with free(timeline->at). */
bool zn_timeline_make(const struct zn_view *views, size_t n, struct zn_timeline *timeline);
/* Appends a table with a row for each moment. */
void zn_timeline_text(const struct zn_timeline *timeline, const zmqnet_peers *peers,
                      struct zn_text *out);
/* Appends the timeline as the JSON member "steps". */
void zn_timeline_json(const struct zn_timeline *timeline, struct zn_text *out);

#endif
