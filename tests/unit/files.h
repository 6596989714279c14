/* SPDX-License-Identifier: MIT */
/*
 * Lets the calls of os/fs.h fail, or ends the process in one of them. The linker sends the calls
 * of our code here (--wrap, see tests/meson.build).
 */
#ifndef ZN_TESTS_FILES_H
#define ZN_TESTS_FILES_H

/* After n more calls, so many fail with this error. A write that fails has written half of its
 * bytes. A sync that fails has lost the last write to its file, and later ones do not tell. */
void files_fail(int n, int times, int error);
/* The process ends in the call after n more, with exit code 0. */
void files_exit(int n);
/* Every read of this file fails with EIO, from any thread; for up to four files. */
void files_make_unreadable(const char *path);
/* Renaming a directory fails with this error, as on overlayfs (EXDEV), until it is set to 0. */
void files_pin_directories(int error);
/* No call fails from now on. Returns whether one has failed. */
bool files_end(void);
/* How many calls there have been, and how many reads of unreadable files. */
int files_calls(void);
int files_unreadable_reads(void);
/* What all reads have asked for. */
unsigned long files_read_bytes(void);
/* With all that is in it. Returns what rmdir() does. */
int files_remove_directory(const char *path);

#endif
