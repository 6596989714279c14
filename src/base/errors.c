/* SPDX-License-Identifier: MIT */
/*
 * Names and texts of the public numbers, from the lists of zmqnet.h. Other replicas may send
 * numbers of later versions, so an unlisted number has a text too. No state; any thread.
 */
#include "base/errors.h"
#include "zmqnet_raft.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

int zn_error_set(struct zmqnet_diag *diag, int code, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    *diag = (struct zmqnet_diag){.code = code};
    vsnprintf(diag->text, sizeof diag->text, format, args);
    va_end(args);
    return code;
}

int zn_error_set_for_path(struct zmqnet_diag *diag, int code, const char *path, const char *format,
                          ...)
{
    char rest[sizeof diag->text];
    va_list args;
    va_start(args, format);
    vsnprintf(rest, sizeof rest, format, args);
    va_end(args);

    const char *shown = path;
    while (*shown != '\0' && sizeof "..." + strlen(shown) + strlen(rest) > sizeof diag->text)
        shown += 1 + strcspn(shown + 1, "/");
    return zn_error_set(diag, code, "%s%s%s", shown == path ? "" : "...", shown, rest);
}

#define CASE_NAME(name, value, text)                                                               \
    case value: return #name;

const char *zmqnet_error_name(int code)
{
    switch (code) {
        ZMQNET_ERRORS(CASE_NAME)
    case ZMQNET_OK: return "OK";
    }
    return "EUNLISTED";
}

#define CASE_TEXT(name, value, text)                                                               \
    case value: return text;

/* A function that returns the text of a number, and `other` for those that are not in the list. */
#define TEXTS(function, type, LIST, other)                                                         \
    const char *function(type number)                                                              \
    {                                                                                              \
        switch ((int)number) {                                                                     \
            LIST(CASE_TEXT)                                                                        \
        }                                                                                          \
        return other;                                                                              \
    }

TEXTS(zmqnet_error_text, int, ZMQNET_ERRORS, number == ZMQNET_OK ? "success" : "not a zmqnet error")
TEXTS(zmqnet_outcome_name, enum zmqnet_outcome, ZMQNET_OUTCOMES, "?")
TEXTS(zmqnet_cause_text, enum zmqnet_cause, ZMQNET_CAUSES, "unknown cause")
TEXTS(zmqnet_state_name, enum zmqnet_state, ZMQNET_STATES, "?")
TEXTS(zmqnet_step_name, enum zmqnet_step_kind, ZMQNET_STEPS, "?")
TEXTS(zmqnet_role_name, enum zmqnet_role, ZMQNET_ROLES, "?")
TEXTS(zmqnet_change_text, enum zmqnet_change, ZMQNET_CHANGES, "?")
TEXTS(zmqnet_raft_event_name, enum zmqnet_raft_event_kind, ZMQNET_RAFT_EVENTS, "?")
TEXTS(zmqnet_right_name, enum zmqnet_right, ZMQNET_RIGHTS, "?")
