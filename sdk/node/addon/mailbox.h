/* SPDX-License-Identifier: MIT */
/*
 * The one way from the library's threads to JavaScript. Events arrive in order, each as the call
 * handlers[handler](subject, value, status).
 *
 * The node's loop only posts, and never waits for JavaScript. The threads of a log ask, and wait
 * for the answer. When the JavaScript thread ends, it shuts the mailbox, and whoever waits gives
 * up. The library can then be closed without running any JavaScript.
 *
 * Each event may have to wait for a turn of the event loop. So the thread of a log hands a whole
 * series of callbacks to the JavaScript thread as one piece of work. The questions of these
 * callbacks are then plain function calls.
 */
#ifndef ZN_ADDON_MAILBOX_H
#define ZN_ADDON_MAILBOX_H

#include <pthread.h>
#include <stdatomic.h>

#include "values.h"

/* Bounds the memory of events that the program has not asked for. */
struct quota {
    atomic_size_t used_bytes;
    size_t max_bytes; /* the last event may exceed it, so that one of any size fits */
};

/* What a handler of a log returns: an object with these members, or only the reply as a string. The
 * string is faster to read, and means that the other members are 0. */
struct answer {
    int code;
    void *reply; /* the asker frees it */
    size_t reply_bytes;
    uint64_t digest;
    struct zmqnet_position position;
};

/* Reads the result of a handler. Returns false if memory is short, or the thread is ending. */
bool answer_read(napi_env env, napi_value result, struct answer *answer);

struct event {
    const char *handler;
    uint64_t subject; /* the number of a call, of a log, or of a channel */
    int status;
    /* Makes the value of `data`. If either is NULL, the value is undefined. */
    napi_value (*to_js)(napi_env env, const void *data);
    const void *data;
    void (*free_data)(void *data); /* NULL: `data` is borrowed, or lies in `extra` */
    /* An event that is posted together with this one, or NULL. No microtask runs in between. */
    struct event *next;

    /* Set by the mailbox. */
    struct mailbox *mailbox;
    struct quota *quota; /* may be NULL */
    size_t charged_bytes;
    struct question *question; /* NULL: nobody waits */
    alignas(max_align_t) char extra[];
};

struct mailbox {
    napi_env env;
    pthread_t js_thread;
    napi_ref handlers;
    napi_threadsafe_function queue;
    pthread_mutex_t lock;
    pthread_cond_t answered;
    bool is_shut; /* only the JavaScript thread writes it, under the lock */
    /* The work that has not begun, oldest first, under the lock. */
    struct work *first_work;
    struct work *last_work; /* valid only if `first_work` is not NULL */
    unsigned working_n;     /* the calls of mailbox_work() on the JavaScript thread's stack */
};

/* In the JavaScript thread. After mailbox_close(), `finalize` gets `arg` when Node.js has no more
 * use for the mailbox. Returns false if the thread is being terminated. */
bool mailbox_open(struct mailbox *mailbox, napi_env env, napi_value handlers,
                  napi_finalize finalize, void *arg);
/* Whether the open mailbox keeps the event loop running; at first it does. */
void mailbox_keep_alive(struct mailbox *mailbox, bool keeps);
/* Runs the oldest work of mailbox_run(). JavaScript calls it once for each event "work". */
void mailbox_work(struct mailbox *mailbox);
/* From now on events are dropped, and questions fail. */
void mailbox_shut(struct mailbox *mailbox);
/* Once it is shut, and no other thread uses it. */
void mailbox_close(struct mailbox *mailbox);

/* The rest is for any thread. */

bool mailbox_is_shut(struct mailbox *mailbox);

/* An event with extra_bytes bytes of `extra`. `quota` may be NULL. Returns NULL if the quota is
 * used up, or memory is short. An event that is not posted, and has no quota, takes free(). */
struct event *event_new(struct mailbox *mailbox, const char *handler, uint64_t subject,
                        struct quota *quota, size_t extra_bytes);
/* Hands the event over, with those that follow it by `next`. Does not block. */
void event_post(struct event *event);

/* Runs a handler, and waits for its answer. Returns false if there is none: the mailbox is shut, or
 * memory is short. */
bool mailbox_ask(struct mailbox *mailbox, const char *handler, uint64_t subject,
                 napi_value (*to_js)(napi_env env, const void *data), const void *data,
                 struct answer *answer);

/* A zn_runner (log/actor/runner.h), which waits until the JavaScript thread has called `run`. If
 * the mailbox is shut first, or memory is short, it calls `run` itself. */
void mailbox_run(void (*run)(void *), void *run_arg, void *mailbox);

#endif
