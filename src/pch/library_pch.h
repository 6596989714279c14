/* SPDX-License-Identifier: MIT */
/* The precompiled header of libzmqnet. See src/meson.build. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "group/internal.h"
#include "log/internal.h"
#include "mesh/internal.h"
#include "node/node.h"
#include "raft/internal.h"
#include "runtime/runtime.h"
#include "store/internal.h"
#include "transport/internal.h"
