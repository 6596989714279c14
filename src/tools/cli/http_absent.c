/* SPDX-License-Identifier: MIT */
/* Replaces src/tools/http when the command is built without libmicrohttpd. No server opens. */
#include <assert.h>

#include "base/errors.h"
#include "zmqnet_http.h"

#pragma GCC diagnostic ignored "-Wunused-parameter"

int zmqnet_http_open(zmqnet_http **http, zmqnet_node *node, zmqnet_raft *log, const char *address,
                     const char *token_file, struct zmqnet_diag *diag)
{
    *http = NULL;
    return zn_error_set(
        diag, ZMQNET_EINVAL,
        "this zmqnet was built without libmicrohttpd, so it cannot serve HTTP. Install "
        "libmicrohttpd 0.9.75 or later with its headers, run `make clean`, and build again");
}

int zmqnet_http_admit_writers(zmqnet_http *http, const char *token_file, struct zmqnet_diag *diag)
{
    return ZMQNET_EINVAL;
}

void zmqnet_http_ready(zmqnet_http *http, bool ready) {}

int zmqnet_http_number(zmqnet_http *http, const char *name, const char *help, double value)
{
    return ZMQNET_EINVAL;
}

int zmqnet_http_metrics(zmqnet_http *http, const char *text) { return ZMQNET_EINVAL; }

void zmqnet_http_log(zmqnet_http *http, enum zmqnet_level level, const char *id, const char *text)
{
}

void zmqnet_http_close(zmqnet_http **http) { assert(!*http); }
