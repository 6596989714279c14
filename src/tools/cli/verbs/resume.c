/* SPDX-License-Identifier: MIT */
/* `zmqnet resume`: let a service that was restored as a copy run its timers and tasks. */
#include "tools/cli/operate.h"
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

int zn_cmd_resume(const struct zn_options *o)
{
    const struct zmqnet_operator op = zn_operate_open(o);
    struct zmqnet_diag diag = {};
    struct zn_text out = {};
    bool was_paused;
    zn_operate_check(o, zmqnet_service_resume(&op, &was_paused, &diag), &diag);
    if (o->json)
        zn_json_add(&out, "{'v':1,'ok':true,'was_paused':%hhd}\n", was_paused);
    else
        zn_text_add(&out, was_paused
                              ? "the copy is resumed\n"
                              : "the service is not a paused copy, so nothing has changed\n");
    if (!o->json && !o->quiet)
        zn_text_add(&out, "Timers and tasks run unless the leader was started with ZMQNET_PAUSED "
                          "or the option `paused`.\n");
    zn_output_text(&out);
    return 0;
}
