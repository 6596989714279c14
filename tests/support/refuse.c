/* SPDX-License-Identifier: MIT */
/* refuse FIRST LAST ERRNO PROGRAM ARG...: runs a program for which these system calls fail. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "seccomp.h"

static unsigned number(const char *text) { return (unsigned)strtoul(text, NULL, 10); }

int main(int argc, char **argv)
{
    if (argc > 4 && refuse_calls(number(argv[1]), number(argv[2]), number(argv[3])))
        execv(argv[4], argv + 4);
    perror("refuse");
    return 127;
}
