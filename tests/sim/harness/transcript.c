/* SPDX-License-Identifier: MIT */
/*
 * A transcript is a block of commands, a line of four dashes, the trace that the commands make, an
 * empty line. A `#` begins a comment line.
 */
#include "play.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* The text as it should be: commands and comments stay, the traces are those of this run. */
static char *play(const char *path, FILE *in, bool *passed)
{
    char *text = NULL, *trace = NULL, *line = NULL;
    size_t text_n = 0, trace_n = 0, shown = 0, room = 0;
    bool in_trace = false;
    FILE *out = open_memstream(&text, &text_n), *traced = open_memstream(&trace, &trace_n);
    assert(out && traced);
    struct sim *s = play_with->open(traced);
    for (ssize_t n, at = 1; (n = getline(&line, &room, in)) >= 0; at++) {
        line[strcspn(line, "\n")] = '\0';
        if (in_trace && line[0])
            continue;
        fprintf(out, "%s\n", line);
        in_trace = strcmp(line, "----") == 0;
        if (in_trace) {
            fflush(traced);
            fwrite(trace + shown, 1, trace_n - shown, out);
            shown = trace_n;
        } else if (line[0] != '#' && !play_with->failure(s)) {
            const char *wrong = play_with->obey(s, line);
            if (wrong)
                printf("%s:%zd: %s: %s\n", path, at, line, wrong);
            if (play_with->failure(s))
                printf("%s:%zd: BROKEN: %s\n", path, at, play_with->failure(s));
            *passed = *passed && !wrong && !play_with->failure(s);
        }
    }
    play_with->close(s);
    fclose(traced);
    fclose(out);
    free(trace);
    free(line);
    return text;
}

/* Shows the difference. */
static bool is_same(const char *path, const char *text)
{
    char command[4096];
    snprintf(command, sizeof command, "diff -U1 '%s' -", path);
    fflush(stdout);
    FILE *diff = popen(command, "w");
    assert(diff);
    fputs(text, diff);
    return pclose(diff) == 0;
}

static bool write_text(const char *path, const char *text)
{
    FILE *f = fopen(path, "w");
    if (!f)
        return false;
    bool is_written = fputs(text, f) >= 0;
    return fclose(f) == 0 && is_written;
}

bool play_transcript(const char *path, bool regen)
{
    FILE *f = fopen(path, "r");
    if (!f) {
        perror(path);
        return false;
    }
    bool passed = true;
    char *text = play(path, f, &passed);
    fclose(f);
    passed = (regen ? write_text(path, text) : is_same(path, text)) && passed;
    free(text);
    printf("%s %s\n", passed ? "ok    " : "FAILED", path);
    return passed;
}
