/* SPDX-License-Identifier: MIT */
/* The precompiled header of libzmqnet. See src/meson.build. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "disk/driver/internal.h"
#include "log/actor/runtime.h"
#include "log/group/internal.h"
#include "log/host/internal.h"
#include "mesh/core/internal.h"
#include "mesh/loop/node.h"
#include "mesh/transport/internal.h"
#include "raft/internal.h"
