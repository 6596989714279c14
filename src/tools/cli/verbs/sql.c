/* SPDX-License-Identifier: MIT */
/* `zmqnet sql QUERY [VALUE...]`: runs a query on a temporary copy of a service's data. */
#include <stdio.h>

#include "tools/cli/output.h"
#include "tools/cli/source.h"
#include "tools/cli/verbs/verbs.h"

static bool print(struct zn_text *text)
{
    zn_output_text(text);
    return !zn_output_gone();
}

int zn_cmd_sql(const struct zn_options *o)
{
    static struct zn_export_source source;
    const struct zn_query query = {o->args[0], o->args + 1, o->args_n - 1, o->json, print};
    char members[32];
    zn_source_open(o, &source, true);
    uint64_t rows_n = zn_export_query(&source.export, &query);
    snprintf(members, sizeof members, "\"rows\":%ju", (uintmax_t)rows_n);
    return zn_source_close(o, &source, members);
}
