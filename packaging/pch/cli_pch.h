/* SPDX-License-Identifier: MIT */
/* The precompiled header of the command. See src/meson.build. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tools/cli/command.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"
