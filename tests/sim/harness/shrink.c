/* SPDX-License-Identifier: MIT */
/*
 * Shortens a schedule that fails, as long as the run still fails: half of the commands are left
 * out, then quarters, down to single commands (delta debugging). The rest is written as a
 * transcript.
 */
#include "play.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define TRY_S 20
#define SHRINK_S 30

/* Plays in a process of its own, which may abort or never end. */
static bool fails(const struct schedule *l, bool say)
{
    int status;
    fflush(NULL);
    pid_t pid = fork();
    assert(pid >= 0);
    if (pid == 0) {
        if (!say)
            fclose(stderr);
        alarm(TRY_S);
        struct sim *s = play_schedule(l, NULL);
        bool failed = play_with->failure(s) != NULL;
        if (say)
            puts(failed ? play_with->failure(s) : "alone it passes: an address may decide");
        fflush(stdout);
        play_with->close(s);
        _exit(failed);
    }
    return waitpid(pid, &status, 0) == pid && status != 0;
}

void play_shrink(const struct schedule *all, const char *path)
{
    time_t until = time(NULL) + SHRINK_S;
    size_t bytes = all->n * sizeof *all->lines;
    struct schedule rest = {.lines = malloc(bytes), .n = all->n}, less = {.lines = malloc(bytes)};
    assert(rest.lines && less.lines);
    memcpy(rest.lines, all->lines, bytes);
    /* From the end, where a missing command changes least. */
    for (size_t part = rest.n / 2; part > 0; part /= 2)
        for (size_t end = rest.n; end >= part && time(NULL) < until; end -= part) {
            size_t at = end - part;
            memcpy(less.lines, rest.lines, at * sizeof *less.lines);
            memcpy(less.lines + at, rest.lines + end, (rest.n - end) * sizeof *less.lines);
            less.n = rest.n - part;
            if (fails(&less, false)) {
                struct schedule longer = rest;
                rest = less;
                less = longer;
            }
        }
    FILE *f = fopen(path, "w");
    printf("%zu commands are enough: %s\n", rest.n, path);
    for (size_t i = 0; i < rest.n; i++) {
        printf("    %s\n", rest.lines[i]);
        if (f)
            fprintf(f, "%s\n", rest.lines[i]);
    }
    if (f) {
        fputs("----\n", f);
        fclose(f);
    }
    fails(&rest, true);
    free(rest.lines);
    free(less.lines);
}
