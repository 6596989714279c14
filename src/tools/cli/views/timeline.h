/* SPDX-License-Identifier: MIT */
#ifndef ZN_TOOLS_CLI_VIEWS_TIMELINE_H
#define ZN_TOOLS_CLI_VIEWS_TIMELINE_H

#include "tools/cli/views/views.h"

/* The moments of a message, in causal order, which breaks ties between equal times. */
enum zn_moment_kind {
    ZN_MOMENT_TAKEN,   /* the coordinator takes the message */
    ZN_MOMENT_OWN,     /* the outcome at the coordinator itself */
    ZN_MOMENT_SENT,    /* a request leaves */
    ZN_MOMENT_HANDLED, /* the handler of another replica has answered */
    ZN_MOMENT_OUTCOME, /* the outcome at another replica */
    ZN_MOMENT_RECEIPT,
    ZN_MOMENT_LATE,       /* an answer comes after its outcome */
                          /* Still in progress. */
    ZN_MOMENT_OPEN,       /* there is no receipt */
    ZN_MOMENT_WAITING,    /* a request has not left */
    ZN_MOMENT_UNANSWERED, /* it has left */
    ZN_MOMENT_RUNNING,    /* the handler */
};

struct zn_moment {
    enum zn_moment_kind kind;
    uint64_t at_us;   /* on the clock of this machine */
    const char *name; /* the reporting replica */
    const char *peer; /* the other one; "": none */
    bool own;         /* the message is of the replica's own program, not of a client */
    const struct zmqnet_step *step;
};

struct zn_timeline {
    struct zn_moment *at; /* in order */
    size_t n;
};

/* Merge the steps that the replicas have reported (zn_view.trace). The strings belong to the views.
 * False: out of memory. Release with free(timeline->at). */
bool zn_timeline_make(const struct zn_view *views, size_t n, struct zn_timeline *timeline);
/* A row for each moment. */
void zn_timeline_text(const struct zn_timeline *timeline, const zmqnet_peers *peers,
                      struct zn_text *out);
/* The member "steps". */
void zn_timeline_json(const struct zn_timeline *timeline, struct zn_text *out);

#endif
