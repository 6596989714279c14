/* SPDX-License-Identifier: MIT */
#include "load.h"

#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tools/cli/command.h"
#include "tools/cli/output.h"

/* An open loop is refused: it begins messages outside process(), where libzmq may miss answers. */
static int usage(const char *program)
{
    fprintf(stderr,
            "use: %s serve INDEX HOST:PORT...\n"
            "     %s bench, with the options of zmqnet bench except --rate\n",
            program, program);
    return ZN_EXIT_USAGE;
}

int load_main(const struct zn_bench_system *system, int argc, char **argv)
{
    const char *program = argv[0]; /* parsing changes the order of argv */
    struct zn_options o;
    struct zn_problem problem;
    zn_output_init();
    int code = zn_options_parse(argc, argv, environ, &o, &problem);
    if (code != 0)
        zn_command_report(&o, &problem);
    if (code != 0 || o.verb != ZN_VERB_bench || o.rate > 0)
        return usage(program);
    zn_command_exit(zn_bench(&o, system));
}
