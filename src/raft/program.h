/* SPDX-License-Identifier: MIT */
/* Identifies the program that a replicated log runs, or that a replica announces
 * (log/protocols/upgrade.h). */
#ifndef ZN_RAFT_PROGRAM_H
#define ZN_RAFT_PROGRAM_H

#include <stdint.h>
#include <string.h>

#include "base/limits.h"

struct zn_program {
    char name[ZN_NAME_MAX + 1]; /* may be empty */
    uint32_t version;           /* 0: the program is not known */
    bool is_transactional;      /* the program has `execute`, and its entries are effects */
};

/* Whether two programs have the same name and kind, so that they can hold the same state. Versions
 * are ignored. */
static inline bool zn_program_is_same(const struct zn_program *a, const struct zn_program *b)
{
    return a->is_transactional == b->is_transactional && strcmp(a->name, b->name) == 0;
}

/* Whether `program` is known, and is not the same as `own`. */
static inline bool zn_program_is_other(const struct zn_program *program,
                                       const struct zn_program *own)
{
    return program->version != 0 && !zn_program_is_same(program, own);
}

/* Returns a program's name as it is printed in messages. */
static inline const char *zn_program_text(const char *name) { return *name ? name : "(unnamed)"; }

#define ZN_TRANSACTIONAL_TEXT " (transactional)"

struct zn_program_phrase {
    char text[ZN_NAME_MAX + sizeof ZN_TRANSACTIONAL_TEXT];
};

/* Returns a program's name and kind, for messages that compare two programs. The kind is included
 * because it may be the only difference. */
static inline struct zn_program_phrase zn_program_phrase(const struct zn_program *program)
{
    struct zn_program_phrase phrase;
    char *end = stpcpy(phrase.text, zn_program_text(program->name));
    stpcpy(end, program->is_transactional ? ZN_TRANSACTIONAL_TEXT : "");
    return phrase;
}

#endif
