/* SPDX-License-Identifier: MIT */
/*
 * The steps of a message at all replicas, as one timeline.
 *
 * Clocks need not be synchronized. A replica reports the age of each step by its own monotonic
 * clock, which places the step on the local clock. The error is the network delay of the answer,
 * plus the clock drift since the step. So causality takes precedence: the handling of a request is
 * clamped between its sending and its reply, as the coordinator saw them.
 */
#include "tools/cli/views/timeline.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define MOMENTS_MAX 100 /* in a text; a longer one leaves out what went well */

static const char *peer_name(const struct zn_view *view, const struct zmqnet_step *step)
{
    return step->peer >= 0 ? view->status->peers[step->peer].name : "";
}

/* When a step ended; for an open step, when the replica reported it. */
static uint64_t end_us(const struct zn_view *view, const struct zmqnet_step *step)
{
    return step->age_us < view->answered_us ? view->answered_us - step->age_us : 0;
}

static uint64_t start_us(const struct zn_view *view, const struct zmqnet_step *step)
{
    uint64_t end = end_us(view, step);
    return step->took_us < end ? end - step->took_us : 0;
}

/* When `name` handled the request of the coordinator `coordinator`: not before the request was
 * sent, and not after the answer came. */
static uint64_t clamp_to_request(const struct zn_view *views, size_t n, const char *coordinator,
                                 const char *name, uint64_t at_us)
{
    for (size_t v = 0; v < n; v++) {
        const struct zn_view *view = &views[v];
        if (view->status == NULL || strcmp(view->replica->name, coordinator) != 0)
            continue;
        for (size_t i = 0; i < view->status->steps_n; i++) {
            const struct zmqnet_step *step = &view->status->steps[i];
            bool late = step->kind == ZMQNET_STEP_LATE;
            bool answered = late || step->outcome == ZMQNET_OUTCOME_ACKED ||
                            step->outcome == ZMQNET_OUTCOME_REFUSED;
            if (strcmp(peer_name(view, step), name) != 0)
                continue;
            if (answered && at_us > end_us(view, step))
                at_us = end_us(view, step);
            if (!late && at_us < start_us(view, step))
                at_us = start_us(view, step);
        }
    }
    return at_us;
}

static void add(struct zn_timeline *timeline, enum zn_moment_kind kind, uint64_t at_us,
                const struct zn_view *view, const struct zmqnet_step *step)
{
    timeline->at[timeline->n++] = (struct zn_moment){
        .kind = kind,
        .at_us = at_us,
        .name = view->replica->name,
        .peer = peer_name(view, step),
        .own = view->trace.origin == view->status->incarnation,
        .step = step,
    };
}

static void add_step(struct zn_timeline *timeline, const struct zn_view *views, size_t n,
                     const struct zn_view *view, const struct zmqnet_step *step)
{
    uint64_t begun_us = start_us(view, step);
    uint64_t at_us = end_us(view, step);
    bool own = strcmp(peer_name(view, step), view->replica->name) == 0;
    switch (step->kind) {
    case ZMQNET_STEP_OUTCOME:
        if (!own && step->outcome != ZMQNET_OUTCOME_NEVER_SENT)
            add(timeline, ZN_MOMENT_SENT, begun_us, view, step);
        add(timeline, own ? ZN_MOMENT_OWN : ZN_MOMENT_OUTCOME, at_us, view, step);
        return;
    case ZMQNET_STEP_HANDLED:
        at_us = clamp_to_request(views, n, peer_name(view, step), view->replica->name, at_us);
        add(timeline, ZN_MOMENT_HANDLED, at_us, view, step);
        return;
    case ZMQNET_STEP_RECEIPT:
    case ZMQNET_STEP_OPEN:
        add(timeline, ZN_MOMENT_TAKEN, begun_us, view, step);
        add(timeline, step->kind == ZMQNET_STEP_OPEN ? ZN_MOMENT_OPEN : ZN_MOMENT_RECEIPT, at_us,
            view, step);
        return;
    case ZMQNET_STEP_SENT:
        add(timeline, ZN_MOMENT_SENT, begun_us, view, step);
        add(timeline, ZN_MOMENT_UNANSWERED, at_us, view, step);
        return;
    case ZMQNET_STEP_LATE: add(timeline, ZN_MOMENT_LATE, at_us, view, step); return;
    case ZMQNET_STEP_WAITING: add(timeline, ZN_MOMENT_WAITING, at_us, view, step); return;
    case ZMQNET_STEP_RUNNING: add(timeline, ZN_MOMENT_RUNNING, at_us, view, step); return;
    default: return; /* of a later version */
    }
}

static int compare(const void *left, const void *right)
{
    const struct zn_moment *a = left;
    const struct zn_moment *b = right;
    if (a->at_us != b->at_us)
        return a->at_us < b->at_us ? -1 : 1;
    if (a->kind != b->kind)
        return a->kind < b->kind ? -1 : 1;
    return strcmp(a->peer, b->peer);
}

bool zn_timeline_make(const struct zn_view *views, size_t n, struct zn_timeline *timeline)
{
    size_t steps = 0;
    for (size_t i = 0; i < n; i++)
        if (views[i].status != NULL)
            steps += views[i].status->steps_n;
    *timeline = (struct zn_timeline){.at = calloc(2 * steps + 1, sizeof *timeline->at)};
    if (timeline->at == NULL)
        return false;
    for (size_t i = 0; i < n; i++)
        for (size_t s = 0; views[i].status != NULL && s < views[i].status->steps_n; s++)
            add_step(timeline, views, n, &views[i], &views[i].status->steps[s]);
    assert(timeline->n <= 2 * steps);
    qsort(timeline->at, timeline->n, sizeof *timeline->at, compare);
    return true;
}

/* ---- output ---- */

static const struct {
    const char *step; /* in JSON */
    const char *text; /* %s is the other replica, or who gave the message */
    bool has_outcome; /* which follows the text */
} kinds[] = {
    [ZN_MOMENT_TAKEN] = {"taken", "received from a %s", false},
    [ZN_MOMENT_OWN] = {"outcome", "", true},
    [ZN_MOMENT_SENT] = {"sent", "sent to %s", false},
    [ZN_MOMENT_HANDLED] = {"handled", "", true},
    [ZN_MOMENT_OUTCOME] = {"outcome", "%s: ", true},
    [ZN_MOMENT_RECEIPT] = {"receipt", "receipt: ", false},
    [ZN_MOMENT_LATE] = {"late", "%s: answered too late", false},
    [ZN_MOMENT_OPEN] = {"open", "no receipt yet", false},
    [ZN_MOMENT_WAITING] = {"waiting", "%s: not sent yet", false},
    [ZN_MOMENT_UNANSWERED] = {"unanswered", "%s: no answer yet", false},
    [ZN_MOMENT_RUNNING] = {"running", "the handler is running", false},
};

static const char *from(const struct zn_moment *m) { return m->own ? "program" : "client"; }

static const char *outcome_text(const struct zn_moment *m)
{
    if (m->step->outcome == ZMQNET_OUTCOME_NEVER_SENT)
        return "never sent";
    if (m->kind == ZN_MOMENT_HANDLED || m->step->outcome == ZMQNET_OUTCOME_SELF)
        return "handled";
    return zmqnet_outcome_name(m->step->outcome);
}

void zn_timeline_text(const struct zn_timeline *timeline, const zmqnet_peers *peers,
                      struct zn_text *out)
{
    size_t table = out->n;
    for (size_t i = 0; i < timeline->n; i++) {
        const struct zn_moment *m = &timeline->at[i];
        const struct zmqnet_step *step = m->step;
        bool is_routine = m->kind == ZN_MOMENT_SENT ||
                          (kinds[m->kind].has_outcome && step->code == 0 && step->cause == 0);
        if (is_routine && timeline->n > MOMENTS_MAX)
            continue;
        zn_text_printf(out, "  %s\t%s\t", ZN_DURATION(m->at_us - timeline->at[0].at_us), m->name);
        zn_text_printf(out, kinds[m->kind].text, m->kind == ZN_MOMENT_TAKEN ? from(m) : m->peer);
        if (m->kind == ZN_MOMENT_RECEIPT)
            zn_text_add(out, zmqnet_error_text(step->code));
        else if (kinds[m->kind].has_outcome && step->code != 0)
            zn_text_printf(out, "refused with code %" PRId32, step->code);
        else if (kinds[m->kind].has_outcome)
            zn_text_add(out, outcome_text(m));
        if (kinds[m->kind].has_outcome && step->cause != ZMQNET_CAUSE_NONE)
            zn_text_printf(out, ", %s", ZN_CAUSE(zn_hint_endpoint(peers, m->peer), step->cause));
        zn_text_add(out, "\n");
    }
    zn_text_columns(out, table);
    if (timeline->n > MOMENTS_MAX)
        zn_text_add(out, "  successful steps are omitted. To see all steps, add --json\n");
}

void zn_timeline_json(const struct zn_timeline *timeline, struct zn_text *out)
{
    zn_json_add(out, "'steps':[");
    for (size_t i = 0; i < timeline->n; i++) {
        const struct zn_moment *m = &timeline->at[i];
        const struct zmqnet_step *step = m->step;
        bool begins = m->kind == ZN_MOMENT_TAKEN || m->kind == ZN_MOMENT_SENT;
        zn_json_add(out, "{'at_us':%ju,'name':%s,'step':%s", m->at_us - timeline->at[0].at_us,
                    m->name, kinds[m->kind].step);
        if (m->kind == ZN_MOMENT_TAKEN)
            zn_json_add(out, "'from':%s", from(m));
        if (m->peer[0] != '\0')
            zn_json_add(out, "'peer':%s", m->peer);
        if (!begins && step->outcome != 0)
            zn_json_add(out, "'outcome':%s", zmqnet_outcome_name(step->outcome));
        if (!begins && step->cause != ZMQNET_CAUSE_NONE)
            zn_json_add(out, "'cause':%s", zmqnet_cause_text(step->cause));
        if (!begins && step->code != 0)
            zn_json_add(out, "'code':%d", step->code);
        zn_json_add(out, "}");
    }
    zn_json_add(out, "]");
}
