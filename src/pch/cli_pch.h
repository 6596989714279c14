/* SPDX-License-Identifier: MIT */
/* The precompiled header of the command. See src/meson.build. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/command.h"
#include "cli/output.h"
#include "cli/verbs/verbs.h"
