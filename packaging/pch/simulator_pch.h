/* SPDX-License-Identifier: MIT */
/* The precompiled header of the simulator. See src/meson.build. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sim/deployment.h"
#include "sim/kernel/memory.h"
#include "sim/nemesis.h"
#include "sim/verdict.h"
