/* SPDX-License-Identifier: MIT */
#include "log/actor/actor.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/names.h"
#include "log/actor/limits.h"

#define TEXT_MAX 512

struct zn_program zn_actor_program(const struct zn_actor *actor)
{
    const struct zmqnet_raft_options *options = actor->options;
    struct zn_program program = {
        .version = options->version,
        .is_transactional = options->execute != NULL,
    };
    stpcpy(program.name, options->program);
    return program;
}

/* A line that ends a warning is not routine, and neither is a new version of the program. */
static bool is_routine(enum zmqnet_level level, const char *id)
{
    if (level != ZMQNET_LEVEL_INFO)
        return strcmp(id, "log.unready") == 0;
    return strcmp(id, "log.converged") != 0 && strcmp(id, "log.unthrottled") != 0 &&
           strcmp(id, "log.version") != 0;
}

void zn_actor_log(const struct zn_actor *actor, enum zmqnet_level level, const char *id,
                  const char *format, ...)
{
    const struct zn_logger *log = zn_node_logger(actor->node);
    char text[TEXT_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(text, sizeof text, format, args);
    va_end(args);
    if ((actor->logs_quietly || zn_name_is_system_log(actor->options->name)) &&
        is_routine(level, id))
        level = ZMQNET_LEVEL_DEBUG;
    if (actor->options->name[0] == '\0')
        zn_logger_write(log, level, id, "%s", text);
    else
        zn_logger_write(log, level, id, "log=%s %s", actor->options->name, text);
}

void zn_actor_enter_callback(const struct zn_actor *actor, struct zn_callback_frame *frame)
{
    *frame = (struct zn_callback_frame){.actor = actor, .outer = zn_this_thread.log};
    zn_this_thread.log = frame;
}

void zn_actor_leave_callback(const struct zn_callback_frame *frame)
{
    zn_this_thread.log = frame->outer;
}

/* `data` may be the previous copy, so the old buffer is freed last. */
int zmqnet_raft_copy_reply(const void *data, size_t bytes, const void **reply, size_t *reply_bytes)
{
    const struct zn_callback_frame *frame = zn_this_thread.log;
    *reply = NULL;
    *reply_bytes = 0;
    if (!frame || frame->is_concurrent)
        return ZMQNET_EREPLY;
    if (bytes == 0)
        return 0;
    struct zn_copied_reply *copy = (struct zn_copied_reply *)&frame->actor->copied_reply;
    void *to = copy->data;
    if (bytes > copy->capacity || copy->capacity > ZN_COPIED_REPLY_KEPT_BYTES)
        to = malloc(bytes);
    if (!to)
        return ZMQNET_EREPLY;
    memmove(to, data, bytes);
    if (to != copy->data) {
        free(copy->data);
        *copy = (struct zn_copied_reply){to, bytes};
    }
    *reply = to;
    *reply_bytes = bytes;
    return 0;
}

int zn_actor_query(struct zn_actor *actor, const struct zmqnet_query *query, const void **reply,
                   size_t *reply_bytes)
{
    const struct zn_extension *extension = actor->extension;
    const int code = extension
                         ? extension->query(query, reply, reply_bytes, extension->arg)
                         : actor->options->query(query, reply, reply_bytes, actor->options->arg);
    if (*reply_bytes == 0 || !zn_stack_has_below(__builtin_frame_address(0), *reply))
        return code;
    *reply = nullptr;
    *reply_bytes = 0;
    if (code == ZMQNET_LATER || code == ZMQNET_CANNOT_APPLY) /* neither has a reply */
        return code;
    actor->careless_callback = "query";
    return ZMQNET_EREPLY;
}

int zn_actor_may_block(const zmqnet_node *node, const char *log)
{
    for (const struct zn_callback_frame *frame = zn_this_thread.log; frame; frame = frame->outer)
        if (frame->actor->node == node && (!log || strcmp(log, frame->actor->options->name) == 0))
            return ZMQNET_EDEADLK;
    return zn_node_may_block(node);
}
