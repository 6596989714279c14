/* SPDX-License-Identifier: MIT */
#include "service/suspect.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>

#include "log/actor/schedule.h"
#include "os/clock.h"
#include "os/file.h"
#include "os/mapping.h"
#include "service/core/release.h"

static_assert(ZN_FUNCTION_NAME_MAX <= ZN_NAME_LIST_MAX);
static_assert(sizeof(struct zn_running) <= ZN_MAPPING_BYTES);

static const char *noun_of(unsigned char kind)
{
    switch (kind) {
    case ZN_RUNNING_COMMAND: return "command";
    case ZN_RUNNING_QUERY: return "query";
    case ZN_RUNNING_TIMER: return "timer";
    default: return nullptr;
    }
}

static struct zn_running *map_note(const struct zn_actor *actor)
{
    char directory[PATH_MAX], name[sizeof "running-" + ZN_NAME_MAX];
    if (zn_file_absolute(actor->options->data_dir, directory) != 0)
        return nullptr;
    strrchr(directory, '/')[1] = '\0';
    stpcpy(stpcpy(name, "running-"), actor->options->name);
    return zn_mapping_open(directory, name);
}

void zn_suspect_open(struct zn_suspect *suspect, const struct zn_actor *actor)
{
    struct zn_running *running = suspect->running = map_note(actor);
    if (!running) {
        zn_actor_log(actor, ZMQNET_LEVEL_WARN, "service.no_note",
                     "cannot map the file running-%s beside the data directory: %s. The replica "
                     "works, but cannot name a function that crashes it. To retry, restart it",
                     actor->options->name, strerror(errno));
        return;
    }
    /* The file is not synced and has no checksum, so it may contain anything. */
    const char *noun = noun_of(atomic_load(&running->kind));
    char name[sizeof running->name] = {};
    memcpy(name, running->name, sizeof name - 1);
    if (atomic_load(&running->kind) != ZN_RUNNING_NOTHING)
        zn_running_end(running);
    if (!noun || !zn_function_is_name(name))
        return;
    if (snprintf(suspect->text, sizeof suspect->text, "%s %s", noun, name) > ZN_NAME_LIST_MAX)
        stpcpy(suspect->text, name); /* a cut could split a character */
    suspect->until_us = zn_clock_us() + ZN_SUSPICION_US;
    zn_actor_log(actor, ZMQNET_LEVEL_WARN, "service.crash_suspected",
                 "the %s was running when the previous process ended, and may have crashed it. "
                 "Look for the cause in the output of that process",
                 suspect->text);
}

void zn_suspect_close(struct zn_suspect *suspect)
{
    zn_mapping_close(suspect->running);
    *suspect = (struct zn_suspect){};
}

const char *zn_suspect_text(const struct zn_suspect *suspect)
{
    return zn_clock_us() < suspect->until_us ? suspect->text : "";
}
