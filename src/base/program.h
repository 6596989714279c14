/* SPDX-License-Identifier: MIT */
/* Which program a replicated log runs, or a replica announces (cluster/upgrade.h). */
#ifndef ZN_BASE_PROGRAM_H
#define ZN_BASE_PROGRAM_H

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/limits.h"

struct zn_program {
    char name[ZN_NAME_MAX + 1]; /* may be empty */
    uint32_t version;           /* 0: the program is not known */
};

static inline bool zn_program_has_name(const struct zn_program *program, const char *name)
{
    return strcmp(program->name, name) == 0;
}

/* Whether the program is known, and has another name. */
static inline bool zn_program_is_other(const struct zn_program *program, const char *name)
{
    return program->version != 0 && !zn_program_has_name(program, name);
}

/* For messages. */
static inline const char *zn_program_text(const char *name) { return *name ? name : "(unnamed)"; }

#endif
