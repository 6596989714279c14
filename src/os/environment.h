/* SPDX-License-Identifier: MIT */
/*
 * Reads settings from the environment, for the command and for services in every language.
 *
 * Files of variables are saved by any editor, and Docker, systemd and the shell each parse them
 * differently. A value therefore loses its surrounding white space. What can only be a mistake,
 * such as a value in quotes or a misspelt name, is refused, because the default that would apply
 * instead may be an empty cluster. No message cites a value, which may be a secret.
 *
 * The functions change no file. They block only to look at a file that a setting names.
 */
#ifndef ZN_OS_ENVIRONMENT_H
#define ZN_OS_ENVIRONMENT_H

#include <limits.h>

#include "base/errors.h"

/* The first failure sets `error`, with ZMQNET_ECONFIG. Every variable then reads as unset, so a
 * caller can read all of its settings, and check `error.code` once. */
struct zn_environment {
    char *const *entries; /* "NAME=VALUE", up to a null pointer, as in environ(7) */
    struct zmqnet_diag error;
};

/* Copies the variable to `value`, and returns `value`. Returns nullptr, and makes `value` "", if
 * the variable is unset or empty. */
const char *zn_environment_text(struct zn_environment *, const char *name, char value[PATH_MAX]);
/* Returns `otherwise` if the variable is unset or empty. */
[[nodiscard]] bool zn_environment_flag(struct zn_environment *, const char *name, bool otherwise);

/* The token with which a machine joins a managed cluster. */
struct zn_given_token {
    char text[PATH_MAX];
    /* If a token was meant to be given, but `text` is "", this names the empty source. */
    char absence[256];
};

/* Takes the token from the first of `text`, `file`, ZMQNET_JOIN and ZMQNET_JOIN_FILE. `text` and
 * `file` may be null. A file that does not exist counts as empty, because a machine that has joined
 * needs no token. */
void zn_environment_token(struct zn_environment *, const char *text, const char *file,
                          struct zn_given_token *token);

/* What a process does, and thus which variables are meant for it. */
struct zn_environment_reader {
    bool is_command; /* it also reads the variables that only the command `zmqnet` has */
    bool runs_replica;
};

/* Fails if a name is a near miss of a variable of this reader. Otherwise sets the text of *warning
 * to one line about all unknown ZMQNET_ variables, or to "". */
void zn_environment_check_names(struct zn_environment *, struct zn_environment_reader reader,
                                struct zmqnet_diag *warning);

#endif
