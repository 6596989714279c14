/* SPDX-License-Identifier: MIT */
/*
 * A runner lets a language binding pay once for a series of callbacks, instead of once for each
 * callback. For example, Node.js can run a callback only in a turn of its event loop, so its runner
 * moves the whole series into one turn. Runners are not part of the public API.
 *
 * The applier (log/apply/applier.h) hands the rest of a run to the runner just before the first
 * call of `execute`, `query` or `apply`. A run that calls none of them never waits for the runner.
 * All other callbacks may run either inside or outside of the runner. A log with `apply_in_loop`
 * ignores its runner, because the loop must not wait for another thread.
 */
#ifndef ZN_LOG_ACTOR_RUNNER_H
#define ZN_LOG_ACTOR_RUNNER_H

/*
 * Must call work(work_arg) exactly once, in any thread, and return after that call has returned. If
 * it uses another thread, it must synchronize with that thread before and after the call, as a
 * mutex does. It is called in the thread of a log's callbacks, so the shards of a log may call it
 * concurrently.
 *
 * `work` starts no further callback once the time slices of the run are used up. The wait for the
 * runner does not count towards the slices. A long wait is reported as a stuck callback.
 */
typedef void (*zn_runner)(void (*work)(void *), void *work_arg, void *arg);

struct zn_runner_hook {
    zn_runner run; /* NULL: the log has no runner */
    void *arg;
};

#endif
