/* SPDX-License-Identifier: MIT */
/* `zmqnet shorten-keys`: limit the lifetime of a service's idempotency keys, or undo that. */
#include <string.h>

#include "base/parse.h"
#include "base/units.h"
#include "tools/cli/operate.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

int zn_cmd_shorten_keys(const struct zn_options *o)
{
    const bool is_off = strcmp(o->args[0], "off") == 0;
    uint64_t lifetime_us = 0, new_ms;
    if (!is_off && (zn_parse_duration_us(o->args[0], &lifetime_us) != 0 || lifetime_us < ZN_SECOND))
        return zn_command_problem(
            o, ZN_PROBLEM_USAGE,
            "use a duration of at least 1s with its unit, such as 2h, or `off`",
            "\"%.40s\" is not a lifetime", o->args[0]);
    const struct zmqnet_operator op = zn_operate_open(o);
    struct zmqnet_diag diag = {};
    struct zn_text out = {};
    zn_operate_check(o, zmqnet_service_shorten_keys(&op, lifetime_us / ZN_MS, &new_ms, &diag),
                     &diag);
    if (o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'lifetime_us':%ju}\n", (uintmax_t)(new_ms * ZN_MS));
    else
        zn_text_printf(&out, "idempotency keys now last for %s%s\n", ZN_DURATION(new_ms * ZN_MS),
                       is_off ? "" : ". To undo that, run: zmqnet shorten-keys off");
    zn_output_text(&out);
    return 0;
}
