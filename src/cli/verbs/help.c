/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet help`: the summary, which fits a screen, and the page of a verb. All text comes from the
 * tables of options.h. scripts/generate/manual makes the manual page of it.
 */
#include <stdio.h>
#include <string.h>

#include "cli/command.h"
#include "cli/output.h"
#include "cli/verbs/verbs.h"

#define OPTION_COLUMNS 28 /* width of an option, before its help */

/* The options of a verb alone, or those that every verb has. */
static void put_options(struct zn_text *out, enum zn_verb verb, bool common)
{
    for (size_t i = 0; i < zn_option_rows_n; i++) {
        const struct zn_option *row = &zn_option_rows[i];
        char spelled[64] = "    ";
        if (!(row->verbs & 1u << verb) || (row->verbs == ZN_EVERY_VERB) != common)
            continue;
        if (row->letter != 0)
            snprintf(spelled, sizeof spelled, "-%c, ", row->letter);
        snprintf(spelled + 4, sizeof spelled - 4, "--%s%s%s", row->name,
                 row->values != NULL ? " " : "", row->values != NULL ? row->values : "");
        bool fits = strlen(spelled) <= OPTION_COLUMNS;
        zn_text_printf(out, "  %-*s%s", OPTION_COLUMNS, spelled, fits ? " " : "\n");
        zn_text_printf(out, "%*s%s", fits ? 0 : OPTION_COLUMNS + 3, "", row->help);
        if (row->initial != NULL)
            zn_text_printf(out, " (%s)", row->initial);
        zn_text_add(out, "\n");
    }
}

void zn_help_summary(struct zn_text *out)
{
    zn_text_add(out,
                "  zmqnet up                              run every replica of ./peers.json here\n"
                "  zmqnet send -n bravo \"a test message\"  bravo sends the message to all\n"
                "  zmqnet status                          show which replica reaches which\n"
                "\nUse: zmqnet [-p peers.json] VERB [options] [arguments]\n\n");
    for (size_t v = 0; v < ZN_VERBS_N; v++)
        zn_text_printf(out, "  %-11s %s\n", zn_verbs[v].name, zn_verbs[v].help);
    zn_text_add(out, "\n");
    put_options(out, ZN_VERB_help, true);
    zn_text_add(out, "\nEvery option may also come from the environment, as ZMQNET_SOME_FLAG.\n"
                     "zmqnet help VERB shows the options of a verb; man zmqnet has it all.\n");
}

/* Notes below the options of a verb. */
static const char *const notes[ZN_VERBS_N] = {
    [ZN_VERB_send] =
        "\nA MESSAGE of -, or none when standard input is no terminal, is all of standard\n"
        "input, byte for byte.\n",
    [ZN_VERB_query] =
        "\nThe program's `query` gets BODY; - is all of standard input. Each reply is one\n"
        "line. A watch may skip replies, but never goes back to an older one. It outlasts\n"
        "refusals and outages, which it reports on standard error.\n",
    [ZN_VERB_bench] =
        "\nWithout --rate a client sends its next message after each answer. With --rate\n"
        "the clock says when a message is due, and its latency counts from then. A message\n"
        "fails if it misses its quorum, or is due while its client has --inflight messages\n"
        "open; only the others have a latency. First ack, majority and all are times that\n"
        "the coordinator saw; all is known only if every replica acked before the receipt.\n"
        "cpu_us_per_op is the time of this command, not of the replicas. Quantiles are\n"
        "exact to 1 in 256.\n",
};

int zn_cmd_help(const struct zn_options *o)
{
    struct zn_text out = {0};
    struct zn_problem problem;
    enum zn_verb verb = o->args_n > 0 ? zn_verb_find(o->args[0]) : ZN_VERBS_N;
    if (verb < ZN_VERBS_N) {
        const struct zn_verb_row *row = &zn_verbs[verb];
        zn_text_printf(&out, "zmqnet %s [options]%s%s\n%s\n\n", row->name, row->args[0] ? " " : "",
                       row->args, row->help);
        put_options(&out, verb, false);
        zn_text_add(&out, notes[verb] != NULL ? notes[verb] : "");
        zn_text_add(&out, "\n");
        put_options(&out, ZN_VERB_help, true);
    } else if (o->args_n > 0) {
        zn_verb_unknown(o->args[0], &problem);
        return zn_command_report(o, &problem);
    } else {
        zn_help_summary(&out);
    }
    zn_output_page(&out, o->json);
    return 0;
}
