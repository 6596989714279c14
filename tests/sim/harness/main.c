/* SPDX-License-Identifier: MIT */
/* Exit codes: 0 all passed, 1 something failed, 2 usage. The last line is always "N passed, N
 * failed". */
#include "play.h"

#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>

const struct play_simulator *play_with;

static int usage(void)
{
    fprintf(stderr,
            "%1$s run FILE...         compare transcripts\n"
            "%1$s regen FILE...       write their traces anew\n"
            "%1$s random --seeds N    random schedules\n"
            "    [--start S]             the first seed\n"
            "    [--jobs N]              side by side\n"
            "    [--out DIR]             for the transcripts of what fails\n"
            "    [--first]               end with the first that fails\n"
            "%1$s random --seed S     one of them, with its trace\n"
            "%2$s",
            program_invocation_short_name,
            play_with->has_hours ? "    [--hour]                of an hour each\n" : "");
    return 2;
}

static int run_all(char **files, int n, bool regen)
{
    int passed = 0;
    for (int i = 0; i < n; i++)
        passed += play_transcript(files[i], regen);
    printf("%d passed, %d failed\n", passed, n - passed);
    return passed == n ? 0 : 1;
}

static int random_main(int argc, char **argv)
{
    static const struct option known[] = {
        {"seed", required_argument, NULL, 's'},  {"seeds", required_argument, NULL, 'n'},
        {"start", required_argument, NULL, 'a'}, {"jobs", required_argument, NULL, 'j'},
        {"out", required_argument, NULL, 'o'},   {"hour", no_argument, NULL, 'h'},
        {"first", no_argument, NULL, 'f'},       {0},
    };
    struct random_options o = {
        .start = 1, .jobs = 1, .failed_max = 10, .shrunk_max = 3, .out = "."};
    bool one = false;
    for (int c; (c = getopt_long(argc, argv, "", known, NULL)) >= 0;) {
        uint64_t number = optarg ? strtoull(optarg, NULL, 10) : 0;
        switch (c) {
        case 's': one = true; /* fallthrough */
        case 'a': o.start = number; break;
        case 'n': o.seeds = number; break;
        case 'j': o.jobs = number; break;
        case 'o': o.out = optarg; break;
        case 'h':
            if (!play_with->has_hours)
                return usage();
            o.hour = true;
            break;
        case 'f':
            o.failed_max = 1;
            o.shrunk_max = 0;
            break;
        default: return usage();
        }
    }
    if (one)
        return play_seed(o.start, o.hour);
    return o.seeds && o.jobs && optind == argc ? play_random(&o) : usage();
}

int play_main(int argc, char **argv)
{
    const char *verb = argc > 2 ? argv[1] : "";
    if (strcmp(verb, "run") == 0 || strcmp(verb, "regen") == 0)
        return run_all(argv + 2, argc - 2, strcmp(verb, "regen") == 0);
    return strcmp(verb, "random") == 0 ? random_main(argc - 1, argv + 1) : usage();
}
