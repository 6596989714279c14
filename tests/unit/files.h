/* SPDX-License-Identifier: MIT */
/*
 * Lets system calls on files fail, or ends the process in one of them. The linker sends the calls of our code
 * here (--wrap, see tests/meson.build).
 */
#ifndef ZN_TESTS_FILES_H
#define ZN_TESTS_FILES_H

#include <stdbool.h>

/* The call after n more fails with this error. A write that fails has written half of its bytes. */
void files_fail(int n, int error);
/* The process ends in the call after n more, with exit code 0. */
void files_exit(int n);
/* No call fails from now on. Returns whether one has failed. */
bool files_end(void);
/* With its files. Returns what rmdir() does. */
int files_remove_folder(const char *path);

#endif
