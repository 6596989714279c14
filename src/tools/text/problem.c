/* SPDX-License-Identifier: MIT */
#include "tools/text/problem.h"

#include <assert.h>
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/errors.h"
#include "base/parse.h"

static const struct {
    const char *code;
    int exit;
    unsigned http;
} kinds[] = {
#define ZN_PROBLEM_ROW(name, code, exit, http) {code, exit, http},
    ZN_PROBLEMS(ZN_PROBLEM_ROW)
#undef ZN_PROBLEM_ROW
};

void zn_problem_vset(struct zn_problem *p, enum zn_problem_kind kind, const char *hint,
                     const char *format, va_list args)
{
    assert(kind < ZN_PROBLEMS_N);
    p->kind = kind;
    p->exit = kinds[kind].exit;
    vsnprintf(p->message, sizeof p->message, format, args);
    snprintf(p->hint, sizeof p->hint, "%s", hint);
    zn_make_printable(p->message);
    zn_make_printable(p->hint);
}

int zn_problem_set(struct zn_problem *p, enum zn_problem_kind kind, const char *hint,
                   const char *format, ...)
{
    va_list args;
    va_start(args, format);
    zn_problem_vset(p, kind, hint, format, args);
    va_end(args);
    return p->exit;
}

int zn_problem_too_large(struct zn_problem *p, uint64_t bytes, bool is_partial,
                         uint64_t limit_bytes)
{
    return zn_problem_set(p, ZN_PROBLEM_USAGE, "split it into smaller messages",
                          "the message is %s%ju bytes, but the limit is %ju bytes (%ju MiB)",
                          is_partial ? "at least " : "", bytes, limit_bytes, limit_bytes >> 20);
}

void zn_problem_text(const struct zn_problem *p, struct zn_text *out)
{
    zn_text_printf(out, "%s", p->message);
    if (p->hint[0] != '\0')
        zn_text_printf(out, ". %c%s", toupper((unsigned char)p->hint[0]), p->hint + 1);
}

enum zn_problem_kind zn_problem_kind_of(int zmqnet_code)
{
    switch (zmqnet_code) {
    case ZMQNET_EINVAL:
    case ZMQNET_ENOPEER:
    case ZMQNET_ETOOBIG: return ZN_PROBLEM_USAGE;
    case ZMQNET_ECONFIG:
    case ZMQNET_ENOLOG:
    case ZMQNET_EHASDATA:
    case ZMQNET_ECLASH: return ZN_PROBLEM_CONFIG;
    case ZMQNET_ENOLEADER:
    case ZMQNET_ECLUSTER:
    case ZMQNET_ENOQUORUM: return ZN_PROBLEM_NO_QUORUM;
    case ZMQNET_EREFUSED: return ZN_PROBLEM_REFUSED;
    case ZMQNET_EUNKNOWN: return ZN_PROBLEM_UNKNOWN;
    case ZMQNET_ENEVERSENT: return ZN_PROBLEM_NEVER_SENT;
    case ZMQNET_EFULL: return ZN_PROBLEM_FULL;
    case ZMQNET_ESECURITY: return ZN_PROBLEM_SECURITY;
    default: return ZN_PROBLEM_FAILED;
    }
}

enum zn_problem_kind zn_problem_kind_for(int zmqnet_code, enum zmqnet_cause cause)
{
    if (zn_cause_is_security(cause) && zmqnet_code == ZMQNET_ENEVERSENT)
        return ZN_PROBLEM_SECURITY;
    return zn_problem_kind_of(zmqnet_code);
}

bool zn_problem_is_outage(int zmqnet_code, enum zmqnet_cause cause)
{
    /* Waiting does not cure a wrong key, and a call that was in two crashes may cause more. */
    if (zn_cause_is_security(cause) || cause == ZMQNET_CAUSE_CRASHED)
        return false;
    switch (zmqnet_code) {
    case ZMQNET_ENEVERSENT:
    case ZMQNET_EUNKNOWN:
    case ZMQNET_ENOLEADER:
    case ZMQNET_EFULL:
    case ZMQNET_ECONFLICT: return true;
    case ZMQNET_ECLUSTER: return cause != ZMQNET_CAUSE_REMOVED; /* the machine is fenced */
    default: return false;
    }
}

const char *zn_problem_code(enum zn_problem_kind kind) { return kinds[kind].code; }
unsigned zn_problem_http(enum zn_problem_kind kind) { return kinds[kind].http; }

void zn_problem_json_end(const struct zn_problem *p, struct zn_text *out)
{
    if (p != NULL)
        zn_json_add(out, "'error':{'code':%s,'exit':%d,'message':%s,'hint':%s}",
                    kinds[p->kind].code, p->exit, p->message, p->hint);
    zn_json_add(out, "}\n");
}

void zn_problem_object(const struct zn_problem *p, struct zn_text *out)
{
    zn_json_add(out, "{'v':1,'ok':false");
    zn_problem_json_end(p, out);
}
