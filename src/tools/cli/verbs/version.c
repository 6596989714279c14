/* SPDX-License-Identifier: MIT */
#include "tools/cli/output.h"
#include "tools/cli/verbs/verbs.h"

int zn_cmd_version(const struct zn_options *o)
{
    struct zn_text out = {0};
    if (o->json)
        zn_json_add(&out, "{'v':1,'version':%s,'library':%s}\n", ZMQNET_VERSION, zmqnet_version());
    else
        zn_text_add(&out, "zmqnet " ZMQNET_VERSION "\n");
    zn_output_text(&out);
    return 0;
}
