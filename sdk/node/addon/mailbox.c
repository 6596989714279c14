/* SPDX-License-Identifier: MIT */
#include "mailbox.h"

#include <stdlib.h>

/* On the stack of the thread that asks, and so gone once the mailbox is shut. */
struct question {
    enum { QUESTION_OPEN, QUESTION_ANSWERED, QUESTION_FAILED } state;
    struct answer answer;
};

/* ---- in the JavaScript thread ---- */

static void events_free(struct event *event)
{
    while (event) {
        struct event *next = event->next;
        if (event->free_data && event->data)
            event->free_data((void *)event->data);
        free(event);
        event = next;
    }
}

/* Returns what the handler returns; NULL if it has thrown, or could not run. */
static napi_value call_handler(const struct mailbox *mailbox, const struct event *event)
{
    napi_env env = mailbox->env;
    napi_value handlers = NULL;
    napi_value result = NULL;
    napi_value exception = NULL;
    napi_get_reference_value(env, mailbox->handlers, &handlers);
    napi_value arguments[] = {
        js_count(env, event->subject),
        event->to_js && event->data ? event->to_js(env, event->data) : js_undefined(env),
        js_number(env, event->status),
    };
    napi_value handler = js_get(env, handlers, event->handler);
    if (napi_call_function(env, handlers, handler, 3, arguments, &result) == napi_ok)
        return result;

    /* A listener has thrown. Node-API would only print a warning. */
    bool has_thrown = false;
    napi_is_exception_pending(env, &has_thrown);
    if (has_thrown && napi_get_and_clear_last_exception(env, &exception) == napi_ok)
        napi_fatal_exception(env, exception);
    return NULL;
}

static bool read_answer(napi_env env, napi_value result, struct answer *answer)
{
    napi_valuetype type = napi_undefined;
    napi_typeof(env, result, &type);
    if (type == napi_string)
        return js_copy_bytes(env, result, &answer->reply, &answer->reply_bytes);

    napi_value reply = js_get(env, result, "reply");
    *answer = (struct answer){
        .digest = js_to_uint64(env, js_get(env, result, "digest")),
        .position.log_id = js_to_uint64(env, js_get(env, result, "logId")),
        .position.index = js_to_count(env, js_get(env, result, "index")),
    };
    /* Last, and checked: if the thread is being terminated, any member above may be missing. */
    if (napi_get_value_int32(env, js_get(env, result, "code"), &answer->code) != napi_ok)
        return false;
    return js_copy_bytes(env, reply, &answer->reply, &answer->reply_bytes);
}

static void deliver(struct mailbox *mailbox, const struct event *event)
{
    if (event->quota)
        atomic_fetch_sub(&event->quota->used_bytes, event->charged_bytes);
    napi_value result = call_handler(mailbox, event);
    struct question *question = event->question;
    if (!question || mailbox->is_shut) /* the handler may have called process.exit() */
        return;
    bool is_answered = result && read_answer(mailbox->env, result, &question->answer);
    pthread_mutex_lock(&mailbox->lock);
    question->state = is_answered ? QUESTION_ANSWERED : QUESTION_FAILED;
    pthread_mutex_unlock(&mailbox->lock);
    pthread_cond_broadcast(&mailbox->answered);
}

/* Without `env`, Node.js only empties the queue, and the mailbox may be freed already. */
static void receive(napi_env env, napi_value function, void *context, void *first)
{
    struct mailbox *mailbox = context;
    (void)function;
    for (const struct event *event = first; event && env && !mailbox->is_shut; event = event->next)
        deliver(mailbox, event);
    events_free(first);
}

bool mailbox_open(struct mailbox *mailbox, napi_env env, napi_value handlers,
                  napi_finalize finalize, void *arg)
{
    *mailbox = (struct mailbox){
        .env = env,
        .js_thread = pthread_self(),
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .answered = PTHREAD_COND_INITIALIZER,
    };
    if (napi_create_reference(env, handlers, 1, &mailbox->handlers) != napi_ok)
        return false;
    if (napi_create_threadsafe_function(env, NULL, NULL, js_text(env, "zmqnet"), 0, 1, arg,
                                        finalize, mailbox, receive, &mailbox->queue) == napi_ok)
        return true;
    napi_delete_reference(env, mailbox->handlers);
    return false;
}

void mailbox_keep_alive(struct mailbox *mailbox, bool keeps)
{
    if (mailbox->is_shut)
        return;
    if (keeps)
        napi_ref_threadsafe_function(mailbox->env, mailbox->queue);
    else
        napi_unref_threadsafe_function(mailbox->env, mailbox->queue);
}

void mailbox_shut(struct mailbox *mailbox)
{
    pthread_mutex_lock(&mailbox->lock);
    mailbox->is_shut = true;
    pthread_mutex_unlock(&mailbox->lock);
    pthread_cond_broadcast(&mailbox->answered);
}

void mailbox_close(struct mailbox *mailbox)
{
    napi_delete_reference(mailbox->env, mailbox->handlers);
    napi_release_threadsafe_function(mailbox->queue, napi_tsfn_release);
}

/* ---- in any thread ---- */

struct event *event_new(struct mailbox *mailbox, const char *handler, uint64_t subject,
                        struct quota *quota, size_t extra_bytes)
{
    if (quota && atomic_load(&quota->used_bytes) >= quota->max_bytes)
        return NULL;
    struct event *event = malloc(sizeof *event + extra_bytes);
    if (!event)
        return NULL;
    *event = (struct event){
        .handler = handler,
        .subject = subject,
        .mailbox = mailbox,
        .quota = quota,
        .charged_bytes = sizeof *event + extra_bytes,
    };
    if (quota)
        atomic_fetch_add(&quota->used_bytes, event->charged_bytes);
    return event;
}

/* The queue has no limit, so this fails only while the JavaScript thread ends. That thread then
 * shuts the mailbox, and so releases an asker. */
void event_post(struct event *event)
{
    napi_threadsafe_function queue = event->mailbox->queue;
    if (napi_call_threadsafe_function(queue, event, napi_tsfn_nonblocking) != napi_ok)
        events_free(event);
}

bool mailbox_is_shut(struct mailbox *mailbox)
{
    pthread_mutex_lock(&mailbox->lock);
    bool is_shut = mailbox->is_shut;
    pthread_mutex_unlock(&mailbox->lock);
    return is_shut;
}

bool mailbox_ask(struct mailbox *mailbox, const char *handler, uint64_t subject,
                 napi_value (*to_js)(napi_env env, const void *data), const void *data,
                 struct answer *answer)
{
    struct question question = {.state = QUESTION_OPEN};
    struct event *event = event_new(mailbox, handler, subject, NULL, 0);
    if (!event)
        return false;
    event->to_js = to_js;
    event->data = data;
    event->question = &question;
    if (pthread_equal(pthread_self(), mailbox->js_thread)) /* `sync` in zmqnet_raft_open() */
        receive(mailbox->env, NULL, mailbox, event);
    else
        event_post(event);

    pthread_mutex_lock(&mailbox->lock);
    while (question.state == QUESTION_OPEN && !mailbox->is_shut)
        pthread_cond_wait(&mailbox->answered, &mailbox->lock);
    pthread_mutex_unlock(&mailbox->lock);
    *answer = question.answer;
    return question.state == QUESTION_ANSWERED;
}
