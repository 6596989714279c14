/* SPDX-License-Identifier: MIT */
#include "mailbox.h"

#include <stdlib.h>

/* On the stack of the thread that asks, and so gone once the mailbox is shut. */
struct question {
    enum { QUESTION_OPEN, QUESTION_ANSWERED, QUESTION_FAILED } state;
    struct answer answer;
};

/* On the stack of the thread that waits in mailbox_run(). Once the work has begun, that thread
 * waits for its end even if the mailbox is shut, because the work uses the thread's data. */
struct work {
    struct work *next;
    void (*run)(void *arg);
    void *arg;
    enum { WORK_WAITING, WORK_BEGUN, WORK_DONE } state;
    pthread_cond_t changed;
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

bool answer_read(napi_env env, napi_value result, struct answer *answer)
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
    bool is_answered = result && answer_read(mailbox->env, result, &question->answer);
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

/* A series of callbacks would otherwise keep all of its values alive until it has ended. */
static bool ask_directly(struct mailbox *mailbox, const struct event *event, struct answer *answer)
{
    napi_handle_scope scope;
    *answer = (struct answer){0};
    if (mailbox->is_shut || napi_open_handle_scope(mailbox->env, &scope) != napi_ok)
        return false;
    napi_value result = call_handler(mailbox, event);
    bool is_answered = result && !mailbox->is_shut && answer_read(mailbox->env, result, answer);
    napi_close_handle_scope(mailbox->env, scope);
    return is_answered;
}

void mailbox_work(struct mailbox *mailbox)
{
    pthread_mutex_lock(&mailbox->lock);
    struct work *work = mailbox->first_work;
    if (work) {
        mailbox->first_work = work->next;
        work->state = WORK_BEGUN;
    }
    pthread_mutex_unlock(&mailbox->lock);
    if (!work)
        return;

    mailbox->working_n++;
    work->run(work->arg);
    mailbox->working_n--;

    pthread_mutex_lock(&mailbox->lock);
    work->state = WORK_DONE;
    pthread_cond_signal(&work->changed); /* under the lock, because `work` is then gone */
    pthread_mutex_unlock(&mailbox->lock);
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
    for (struct work *work = mailbox->first_work; work; work = work->next)
        pthread_cond_signal(&work->changed);
    mailbox->first_work = NULL;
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
    if (pthread_equal(pthread_self(), mailbox->js_thread)) {
        const struct event direct = {
            .handler = handler, .subject = subject, .to_js = to_js, .data = data};
        return ask_directly(mailbox, &direct, answer);
    }
    struct question question = {.state = QUESTION_OPEN};
    struct event *event = event_new(mailbox, handler, subject, NULL, 0);
    if (!event)
        return false;
    event->to_js = to_js;
    event->data = data;
    event->question = &question;
    event_post(event);

    pthread_mutex_lock(&mailbox->lock);
    while (question.state == QUESTION_OPEN && !mailbox->is_shut)
        pthread_cond_wait(&mailbox->answered, &mailbox->lock);
    pthread_mutex_unlock(&mailbox->lock);
    *answer = question.answer;
    return question.state == QUESTION_ANSWERED;
}

/* Returns false if the JavaScript thread will never run the work. */
static bool hand_over(struct mailbox *mailbox, struct work *work)
{
    struct event *event = event_new(mailbox, "work", 0, NULL, 0);
    if (!event)
        return false;
    pthread_mutex_lock(&mailbox->lock);
    if (!mailbox->is_shut) {
        if (mailbox->first_work)
            mailbox->last_work->next = work;
        else
            mailbox->first_work = work;
        mailbox->last_work = work;
    }
    pthread_mutex_unlock(&mailbox->lock);
    event_post(event);

    pthread_mutex_lock(&mailbox->lock);
    while (work->state == WORK_BEGUN || (work->state == WORK_WAITING && !mailbox->is_shut))
        pthread_cond_wait(&work->changed, &mailbox->lock);
    pthread_mutex_unlock(&mailbox->lock);
    return work->state == WORK_DONE;
}

void mailbox_run(void (*run)(void *), void *run_arg, void *mailbox)
{
    struct work work = {.run = run, .arg = run_arg, .changed = PTHREAD_COND_INITIALIZER};
    if (!hand_over(mailbox, &work))
        run(run_arg);
    pthread_cond_destroy(&work.changed);
}
