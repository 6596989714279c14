/* SPDX-License-Identifier: MIT */
/* For LD_PRELOAD: libzmqnet claims to be of another release. */
const char *zmqnet_version(void);

const char *zmqnet_version(void) { return "99.0.0"; }
