/* SPDX-License-Identifier: MIT */
#ifndef ZN_FORMAT_STATUS_H
#define ZN_FORMAT_STATUS_H

#include "format/text.h"
#include "zmqnet.h"

/* Add the view of a replica to an open object. */
void zn_status_json(const zmqnet_status *status, struct zn_text *out);

#endif
