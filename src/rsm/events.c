/* SPDX-License-Identifier: MIT */
#include "rsm/events.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "rsm/group.h"

static void enqueue(struct zmqnet_raft *group, enum zn_consequence consequence,
                    const struct zmqnet_diag *event)
{
    struct zn_events *events = &group->events;
    if (zn_group_is_stopped(group))
        return;
    if (events->n < ZN_EVENTS_MAX)
        events->n++;
    events->queue[events->n - 1] = *event;
    if (consequence == ZN_STOP)
        zn_group_stop(group);
}

void zn_events_report(struct zmqnet_raft *group, enum zn_consequence consequence, int code,
                      const char *format, ...)
{
    struct zmqnet_diag event = {.code = code};
    int n = snprintf(event.text, sizeof event.text, "%.200s: ", group->options.folder);
    va_list args;
    va_start(args, format);
    vsnprintf(event.text + n, sizeof event.text - (size_t)n, format, args);
    va_end(args);
    enqueue(group, consequence, &event);
}

void zn_events_report_fault(struct zmqnet_raft *group, enum zn_consequence consequence,
                            const struct zn_fault *fault, const char *remedy)
{
    if (fault->error == ENOSPC || fault->error == EDQUOT)
        group->events.was_disk_full = true;
    struct zmqnet_diag event;
    zn_datadir_explain(&group->dir, fault, remedy, &event);
    enqueue(group, consequence, &event);
}

void zn_events_track(struct zmqnet_raft *group, enum zn_trouble trouble,
                     const struct zn_fault *fault)
{
    static const char *const ends[] = {
#define END(name, text) [ZN_TROUBLE_##name] = text,
        ZN_TROUBLES(END)
#undef END
    };
    struct zn_open_trouble *open = &group->events.troubles[trouble];
    if (!fault && open->is_open)
        zn_events_report(group, ZN_CONTINUE, 0, "%s", ends[trouble]);
    else if (fault && (!open->is_open || open->error != fault->error))
        zn_events_report_fault(group, ZN_CONTINUE, fault, NULL);
    open->is_open = fault != NULL;
    open->error = fault ? fault->error : 0;
}

void zn_events_out_of_memory(struct zmqnet_raft *group)
{
    zn_events_report(group, ZN_STOP, ZMQNET_ENOMEM, "out of memory: start the replica again");
}

bool zn_events_take(struct zn_events *events, struct zmqnet_diag *event)
{
    if (events->n == 0) {
        event->text[0] = '\0';
        return false;
    }
    *event = events->queue[0];
    events->n--;
    memmove(events->queue, events->queue + 1, events->n * sizeof *events->queue);
    return true;
}
