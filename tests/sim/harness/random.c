/* SPDX-License-Identifier: MIT */
/*
 * Random schedules, each made from a seed, which replays bit for bit. Worker processes play them
 * side by side, since a run may abort by an assertion, or never end. While a failed schedule is
 * shrunk, the other workers go on.
 */
#include "play.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

/* A schedule takes milliseconds, and an hour of virtual time takes some seconds. The limit is in
 * CPU time, so a busy machine fails nothing. */
#define HANG_CPU_S 60

struct worker { /* in memory that all processes share */
    pid_t pid;
    uint64_t seed, passed;
    char failure[256];
    bool lacks_progress; /* then there is nothing to shrink: any shorter schedule lacks it, too */
};

void schedule_add(struct schedule *l, const char *format, ...)
{
    va_list args;
    l->lines = play_grow(l->lines, l->n, sizeof *l->lines);
    va_start(args, format);
    int n = vasprintf(&l->lines[l->n++], format, args);
    va_end(args);
    assert(n > 0);
}

static void schedule_free(struct schedule *l)
{
    for (size_t i = 0; i < l->n; i++)
        free(l->lines[i]);
    free(l->lines);
}

struct sim *play_schedule(const struct schedule *l, FILE *trace)
{
    struct sim *s = play_with->open(trace);
    for (size_t i = 0; i < l->n && !play_with->failure(s); i++) {
        if (trace)
            fprintf(trace, "> %s\n", l->lines[i]);
        /* A command may be impossible: who makes a schedule does not know the processes that are
         * alive. But without its cluster a schedule would pass, and have tested nothing. */
        const char *refusal = play_with->obey(s, l->lines[i]);
        assert(refusal == NULL || strncmp(l->lines[i], "cluster ", strlen("cluster ")) != 0);
    }
    return s;
}

int play_seed(uint64_t seed, bool hour)
{
    struct schedule l = play_with->schedule(seed, hour);
    struct sim *s = play_schedule(&l, stdout);
    const char *lack = play_with->failure(s) ? NULL : play_with->lack_of_progress(s);
    if (lack)
        printf("FAILED: %s\n", lack);
    bool failed = play_with->failure(s) || lack;
    printf("%d passed, %d failed\n", !failed, failed);
    play_with->close(s);
    schedule_free(&l);
    return failed;
}

/* Ends with the first seed that fails. */
[[noreturn]] static void work(const struct random_options *o, struct worker *w)
{
    for (; w->seed < o->start + o->seeds; w->seed += o->jobs) {
        setitimer(ITIMER_PROF, &(struct itimerval){.it_value.tv_sec = HANG_CPU_S}, NULL);
        struct schedule l = play_with->schedule(w->seed, o->hour);
        struct sim *s = play_schedule(&l, NULL);
        const char *failure = play_with->failure(s);
        if (!failure) {
            failure = play_with->lack_of_progress(s);
            w->lacks_progress = failure != NULL;
        }
        if (failure) {
            snprintf(w->failure, sizeof w->failure, "%s", failure);
            play_with->close(s);
            _exit(1);
        }
        w->passed++;
        play_with->close(s);
        schedule_free(&l);
    }
    exit(0); /* where a sanitizer looks for leaks */
}

static void begin(const struct random_options *o, struct worker *w)
{
    fflush(NULL);
    w->failure[0] = '\0';
    w->lacks_progress = false;
    pid_t pid = fork();
    assert(pid >= 0);
    if (pid == 0)
        work(o, w);
    w->pid = pid;
}

static void say_failure(const struct random_options *o, const struct worker *w, int status)
{
    const char *why = w->failure[0] ? w->failure : "the process has ended";
    if (WIFSIGNALED(status))
        why = WTERMSIG(status) == SIGPROF ? "it never ends" : strsignal(WTERMSIG(status));
    printf("seed %" PRIu64 " FAILED: %s\n", w->seed, why);
    printf("replay: %s random --seed %" PRIu64 "%s\n", program_invocation_name, w->seed,
           o->hour ? " --hour" : "");
}

static void shrink(const struct random_options *o, uint64_t seed)
{
    char path[4096];
    struct schedule l = play_with->schedule(seed, o->hour);
    snprintf(path, sizeof path, "%s/%s-%" PRIu64 ".txt", o->out, program_invocation_short_name,
             seed);
    play_shrink(&l, path);
    schedule_free(&l);
}

int play_random(const struct random_options *o)
{
    struct worker *workers = mmap(NULL, (size_t)o->jobs * sizeof *workers, PROT_READ | PROT_WRITE,
                                  MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    uint64_t passed = 0, failed = 0;
    assert(workers != MAP_FAILED);
    for (uint64_t i = 0; i < o->jobs; i++) {
        workers[i].seed = o->start + i;
        begin(o, &workers[i]);
    }
    int status;
    for (pid_t pid; failed < o->failed_max && (pid = wait(&status)) > 0;) {
        struct worker *w = workers;
        while (w->pid != pid)
            w++;
        w->pid = 0;
        if (status == 0)
            continue;
        say_failure(o, w, status);
        if (++failed <= o->shrunk_max && !w->lacks_progress)
            shrink(o, w->seed);
        w->seed += o->jobs;
        begin(o, w);
    }
    for (uint64_t i = 0; i < o->jobs; i++) {
        if (workers[i].pid > 0)
            kill(workers[i].pid, SIGKILL);
        passed += workers[i].passed;
    }
    printf("%" PRIu64 " passed, %" PRIu64 " failed\n", passed, failed);
    return failed ? 1 : 0;
}
