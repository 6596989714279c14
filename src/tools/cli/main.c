/* SPDX-License-Identifier: MIT */
/*
 * The command `zmqnet`: parse, dispatch, exit. Each verb has a file verbs/VERB.c.
 */
#include <signal.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

static int (*const commands[ZN_VERBS_N])(const struct zn_options *) = {
#define ZN_COMMAND_ROW(name, args, min, max, help) zn_cmd_##name,
    ZN_VERBS(ZN_COMMAND_ROW)
#undef ZN_COMMAND_ROW
};

/* Ignored and blocked signals are inherited over exec. waitpid() does not see a child exit
 * while SIGCHLD is ignored, and every command must exit on SIGINT and SIGTERM. An ignored SIGHUP
 * stays ignored: nohup(1). */
static void reset_signals(void)
{
    sigset_t none;
    signal(SIGCHLD, SIG_DFL);
    signal(SIGINT, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
}

int main(int argc, char **argv)
{
    struct zn_options options;
    struct zn_problem problem;
    struct zn_text page = {0};
    reset_signals();
    prctl(PR_SET_NAME, "zmqnet"); /* children of `up` run /proc/self/exe */
    zn_output_init();
    if (argc < 2) {
        zn_help_summary(&page);
        zn_output_stderr(&page);
        return ZN_EXIT_USAGE;
    }
    int code = zn_options_parse(argc, argv, environ, &options, &problem);
    if (code == 0 && options.shard_key != NULL)
        options.log_name = zn_command_shard_name(&options);
    if (code != 0)
        zn_command_report(&options, &problem);
    else
        code = commands[options.verb](&options);
    zn_command_exit(code);
}
