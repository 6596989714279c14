/* SPDX-License-Identifier: MIT */
/*
 * `zmqnet sql QUERY|- [VALUE...]`: runs a query on a temporary copy of a service's data.
 *
 * With `-`, standard input has the query, or a JSON array of the query and its values. No SQL
 * statement starts with a bracket. The packages send the array, because other users can see the
 * arguments of a process.
 */
#include <ctype.h>
#include <stdio.h>

#include "tools/cli/command.h"
#include "tools/cli/limits.h"
#include "tools/cli/output.h"
#include "tools/cli/source.h"
#include "tools/cli/verbs/verbs.h"

#define ARRAY_HINT "write it on one line and in UTF-8, as in [\"SELECT ?, ?\", \"tea\", 2]"

/* Static, because a failure exits. */
static struct {
    struct zn_text input; /* from standard input */
    struct zn_text sql;
    struct zn_text values; /* an array of struct zn_span, which point into `input` or argv */
    struct zn_export_source source;
} job;

static void add_value(struct zn_span value)
{
    zn_text_bytes(&job.values, (const char *)&value, sizeof value);
}

static struct zn_span trim(struct zn_span text)
{
    while (text.n > 0 && isspace((unsigned char)text.at[0]))
        text = zn_span_after(text, 1);
    while (text.n > 0 && isspace((unsigned char)text.at[text.n - 1]))
        text.n--;
    return text;
}

static void read_array(const struct zn_options *o, struct zn_span array)
{
    if (!zn_span_is_json(array))
        zn_command_fail(o, ZN_PROBLEM_USAGE, ARRAY_HINT,
                        "the array on standard input is not valid JSON");
    struct zn_span rest = zn_span_inside(array);
    struct zn_span item;
    if (!zn_span_take(&rest, &item) || !zn_span_starts(item, '"') ||
        !zn_span_unescape(zn_span_inside(item), &job.sql))
        zn_command_fail(o, ZN_PROBLEM_USAGE, ARRAY_HINT,
                        "the array on standard input does not start with the text of a query");
    if (o->args_n > 1)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "move the values into the array",
                        "values cannot be arguments if standard input has an array");
    while (zn_span_take(&rest, &item))
        add_value(item);
}

static void read_input(const struct zn_options *o)
{
    if (!zn_command_read_up_to(o, ZN_SQL_INPUT_MAX, &job.input))
        zn_command_fail(o, ZN_PROBLEM_USAGE, "export the data, and query that file with SQLite",
                        "the query and its values exceed the limit of %u MiB",
                        ZN_SQL_INPUT_MAX >> 20);
    const struct zn_span text = trim((struct zn_span){job.input.bytes, job.input.n});
    if (text.n == 0)
        zn_command_fail(o, ZN_PROBLEM_USAGE, "check the program that writes the query",
                        "standard input is empty, so no query was run");
    if (zn_span_starts(text, '['))
        read_array(o, text);
    else
        zn_text_bytes(&job.sql, text.at, text.n);
    /* SQLite would silently ignore the rest of the query. */
    if (job.sql.n > 0 && memchr(job.sql.bytes, '\0', job.sql.n))
        zn_command_fail(o, ZN_PROBLEM_USAGE,
                        "write the query in UTF-8, and pass text with a NUL as the value of a ?",
                        "the query contains a NUL character, or is in UTF-16");
}

static bool print(struct zn_text *text)
{
    zn_output_text(text);
    return !zn_output_gone();
}

int zn_cmd_sql(const struct zn_options *o)
{
    if (strcmp(o->args[0], "-") == 0)
        read_input(o);
    else
        zn_text_add(&job.sql, o->args[0]);
    for (int i = 1; i < o->args_n; i++)
        add_value(zn_span_of(o->args[i]));
    if (job.sql.failed || job.values.failed)
        zn_command_fail(o, ZN_PROBLEM_FAILED, "", "out of memory");

    const struct zn_query query = {
        .sql = zn_text_string(&job.sql),
        .values = (const void *)job.values.bytes,
        .values_n = (int)(job.values.n / sizeof *query.values),
        .json = o->json,
        .write = print,
    };
    char members[32];
    zn_source_open(o, &job.source, true);
    uint64_t rows_n = zn_export_query(&job.source.export, &query);
    snprintf(members, sizeof members, "\"rows\":%ju", (uintmax_t)rows_n);
    return zn_source_close(o, &job.source, members);
}
