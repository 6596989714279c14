/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet help`: the summary, which fits a screen, and the page of a verb. All text comes from the
 * tables of options.h. scripts/generate/manual makes the manual page of it.
 */
#include <stdio.h>
#include <string.h>

#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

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
        zn_text_printf(out, "  %-*s", OPTION_COLUMNS, spelled);
        zn_text_add(out, fits ? " " : "\n");
        zn_text_printf(out, "%*s%s", fits ? 0 : OPTION_COLUMNS + 3, "", row->help);
        if (row->initial != NULL)
            zn_text_printf(out, " (default: %s)", row->initial);
        zn_text_add(out, "\n");
    }
}

void zn_help_summary(struct zn_text *out)
{
    zn_text_add(
        out, "  zmqnet up                              run all replicas of ./peers.json locally\n"
             "  zmqnet send -n bravo \"a test message\"  broadcast a message through bravo\n"
             "  zmqnet status                          show the health of the replicas\n"
             "\n"
             "Usage: zmqnet [-p peers.json] SUBCOMMAND [options] [arguments]\n"
             "\n");
    for (size_t v = 0; v < ZN_VERBS_N; v++)
        zn_text_printf(out, "  %-11s %s\n", zn_verbs[v].name, zn_verbs[v].help);
    zn_text_add(out, "\nCommon options:");
    for (size_t i = 0; i < zn_option_rows_n; i++)
        if (zn_option_rows[i].verbs == ZN_EVERY_VERB)
            zn_text_printf(out, " --%s", zn_option_rows[i].name);
    zn_text_add(out,
                "\nOptions can also be set in the environment: ZMQNET_SOME_FLAG sets --some-flag.\n"
                "For more, run `zmqnet help SUBCOMMAND` or `man zmqnet`.\n");
}

#define STATES_NOTE                                                                                \
    "\nSTATE is failing, suspended, pending, running, future or any. An item is failing if\n"      \
    "it has failed 5 times in a row, or is suspended. The state future selects timers\n"           \
    "for absolute times that were set while the log's time was ahead.\n"

/* Notes below the options of a verb. */
static const char *const notes[ZN_VERBS_N] = {
    [ZN_VERB_send] =
        "\nIf MESSAGE is -, all of standard input is sent as one message, byte for byte.\n"
        "The same happens if there is no MESSAGE and standard input is not a terminal.\n",
    [ZN_VERB_query] =
        "\nBODY is passed to the program's query handler. If BODY is -, it is read from\n"
        "standard input. Each reply is printed as one line. A watch may skip replies, but\n"
        "it never returns to an older reply. A watch continues through refusals and\n"
        "outages, and reports them on standard error.\n",
    [ZN_VERB_sql] =
        "\nQUERY is one SELECT in the dialect of SQLite. Each VALUE replaces one ? in QUERY,\n"
        "and is read as JSON if it is valid JSON, or else as text. To list the tables and\n"
        "their columns, run the query: SELECT sql FROM sqlite_master\n",
    [ZN_VERB_work] =
        "\nPrints the counts of each function, and up to 20 items. With --json, prints all\n"
        "selected items, one per line.\n" STATES_NOTE,
    [ZN_VERB_retry] =
        "\nPass either ids, --call or --all. The two options select the failing and suspended\n"
        "items, and are never read from the environment. The id `migration` ends the pause\n"
        "after a failed migration.\n",
    [ZN_VERB_discard] =
        "\nPass either ids, --call or --all. These options and --state are never read from the\n"
        "environment. An id selects its item in any state.\n" STATES_NOTE,
    [ZN_VERB_resume] =
        "\nA service that was restored as a copy is paused, so that it does not repeat the work\n"
        "of the original. To delete the stored work first, run: zmqnet discard --all --state any\n",
    [ZN_VERB_reset_clock] =
        "\nThe log's time never goes back by itself. Correct the clocks of the machines first.\n"
        "This command then sets the log's time to the clocks of the majority. Timers that\n"
        "have fired and idempotency keys that have expired are not restored.\n",
    [ZN_VERB_shorten_keys] =
        "\nAll keys, including the stored ones, then expire after DURATION, such as 2h. A call\n"
        "that is repeated later runs again. The keys of tasks are not affected. The setting\n"
        "stays until `off` restores the lifetime that the service declares.\n",
    [ZN_VERB_cluster] =
        "\nEach operation acts on the machine in --data. Only `create` and `old-copies` work\n"
        "while that machine is stopped:\n"
        "\n"
        "  create           start a new installation; needed once, except on loopback\n"
        "  invite           print a token, with which one machine can join within an hour\n"
        "  join [TOKEN]     make this machine join the cluster that has made the token\n"
        "  remove NAME      take a machine out, whether it is running or dead\n"
        "  meet ADDRESS...  find the other machines, after all addresses have changed\n"
        "  rotate           give this machine a new key\n"
        "  grant NAME FILE  give a client access, and write the one file that it needs\n"
        "  revoke NAME      end a client's access\n"
        "  recover [PATH]   continue with this machine alone, or from the backups in PATH\n"
        "  old-copies       list the data that was set aside; `delete all|PATH` deletes it\n",
    [ZN_VERB_bench] =
        "\nWithout --rate, a client sends its next message when it receives an answer. With\n"
        "--rate, messages are due on a fixed schedule, and latency is measured from the\n"
        "due time. A message fails if it misses its quorum, or if it is due while its\n"
        "client already has --inflight messages in flight. Failed messages are excluded\n"
        "from the latencies.\n"
        "\n"
        "The times \"first ack\", \"majority\" and \"all\" are measured by the coordinator.\n"
        "\"all\" is known only if every replica acknowledged before the receipt was sent.\n"
        "cpu_us_per_op is the CPU time of this command, not of the replicas. Quantiles\n"
        "are accurate to 1 part in 256.\n",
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
