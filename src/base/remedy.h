/* SPDX-License-Identifier: MIT */
#ifndef ZN_BASE_REMEDY_H
#define ZN_BASE_REMEDY_H

#include "zmqnet.h"

#define ZN_REMEDY_MAX 384

/* Advice about a replica that cannot be reached for this cause, or "" if there is none. The advice
 * must suit any program that runs a replica, and not only `zmqnet serve`. The result of the macro
 * lives until the end of the enclosing block. */
#define ZN_REMEDY(name, cause) zn_remedy(name, cause, (char[ZN_REMEDY_MAX]){0})
const char *zn_remedy(const char *name, enum zmqnet_cause cause, char out[ZN_REMEDY_MAX]);

#endif
