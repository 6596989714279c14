/* SPDX-License-Identifier: MIT */
/* Writes the format that the packages import (docs/guides/service-data.md). Stored JSON is copied
 * as text, so no number is rounded, and fields that no release knows are included. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "tools/export/layout.h"
#include "tools/export/times.h"

#define CHUNK_BYTES (64u << 10)

struct output {
    struct zn_export *x;
    zn_export_write_fn *write;
    struct zn_text text; /* not written yet */
    bool has_stopped;
};

static void put(struct zn_text *out, const char *before, struct zn_span json)
{
    zn_text_bytes(out, before, strlen(before));
    zn_text_bytes(out, json.at, json.n);
}

static void put_string(struct zn_text *out, const char *before, struct zn_span text)
{
    zn_text_bytes(out, before, strlen(before));
    zn_text_quoted(out, text.at, text.n);
}

static void put_time(struct zn_text *out, const char *before, int64_t time_us)
{
    zn_text_printf(out, "%s\"", before);
    zn_time_put(time_us, 'T', out);
    zn_text_add(out, "Z\"");
}

/* Writes the text if it is at least this long. Returns whether to continue. */
static bool flush(struct output *out, size_t bytes_min)
{
    if (!zn_export_check(out->x, &out->text) || out->has_stopped)
        return false;
    if (out->text.n >= bytes_min)
        out->has_stopped = !out->write(&out->text);
    return !out->has_stopped;
}

/* ---- sorting ---- */

/* Timers and tasks must be written in the order in which they run, because an import numbers them
 * in the order of the file. Their lines wait in a temporary file, and only `lines` is sorted. */
struct sorter {
    FILE *file; /* contains the length and the text of each line; NULL before the first line */
    uint64_t file_bytes;
    struct line {
        int64_t time_us, serial;
        uint64_t offset;
    } * lines;
    size_t n, max;
};

static void fail_in_file(struct zn_export *x)
{
    zn_export_fail(x, ZN_PROBLEM_FAILED, "set TMPDIR to a writable directory with more free space",
                   "a temporary file in %s cannot be written: %s", x->directory, strerror(errno));
}

static FILE *open_temporary(const char *directory)
{
    char path[PATH_MAX];
    errno = ENAMETOOLONG;
    if (snprintf(path, sizeof path, "%s/.zmqnet-export-XXXXXX", directory) >= (int)sizeof path)
        return NULL;
    int fd = mkostemp(path, O_CLOEXEC);
    if (fd < 0)
        return NULL;
    unlink(path);
    FILE *file = fdopen(fd, "w+");
    if (!file)
        close(fd);
    return file;
}

static bool reserve_line(struct sorter *sorter)
{
    size_t max = 2 * sorter->max + 64;
    if (sorter->n < sorter->max)
        return true;
    struct line *lines = reallocarray(sorter->lines, max, sizeof *lines);
    if (!lines)
        return false;
    sorter->lines = lines;
    sorter->max = max;
    return true;
}

/* Empties the text. */
static void add_line(struct zn_export *x, struct sorter *sorter, struct zn_text *text,
                     int64_t time_us, int64_t serial)
{
    text->failed |= !reserve_line(sorter);
    if (!zn_export_check(x, text))
        return;
    if (!sorter->file)
        sorter->file = open_temporary(x->directory);
    if (!sorter->file || fwrite(&text->n, sizeof text->n, 1, sorter->file) != 1 ||
        fwrite(text->bytes, text->n, 1, sorter->file) != 1)
        fail_in_file(x);
    sorter->lines[sorter->n++] = (struct line){time_us, serial, sorter->file_bytes};
    sorter->file_bytes += sizeof text->n + text->n;
    text->n = 0;
}

static int compare_lines(const void *one, const void *other)
{
    const struct line *a = one;
    const struct line *b = other;
    if (a->time_us != b->time_us)
        return a->time_us < b->time_us ? -1 : 1;
    return (a->serial > b->serial) - (a->serial < b->serial);
}

static bool read_line(FILE *file, uint64_t offset, struct zn_text *out)
{
    char part[4096];
    size_t left;
    if (fseeko(file, (off_t)offset, SEEK_SET) != 0 || fread(&left, sizeof left, 1, file) != 1)
        return false;
    while (left > 0) {
        size_t n = left < sizeof part ? left : sizeof part;
        if (fread(part, n, 1, file) != 1)
            return false;
        zn_text_bytes(out, part, n);
        left -= n;
    }
    return true;
}

/* Also frees the sorter. */
static void write_sorted(struct output *out, struct sorter *sorter)
{
    if (sorter->n > 0)
        qsort(sorter->lines, sorter->n, sizeof *sorter->lines, compare_lines);
    for (size_t i = 0; i < sorter->n && flush(out, CHUNK_BYTES); i++)
        if (!read_line(sorter->file, sorter->lines[i].offset, &out->text))
            fail_in_file(out->x);
    if (sorter->file)
        fclose(sorter->file);
    free(sorter->lines);
}

/* ---- lines ---- */

static void write_fields_and_rows(struct output *out, struct zn_layout *layout)
{
    struct zn_export *x = out->x;
    struct zn_row row;
    zn_layout_seek(x, ZN_LAYOUT_FIELDS);
    while (flush(out, CHUNK_BYTES) && zn_layout_next_field(x, layout, &row)) {
        put(&out->text, "{\"type\":\"field\",\"name\":", layout->stored[row.stored].name_json);
        put(&out->text, ",\"value\":", row.value);
        zn_text_bytes(&out->text, "}\n", 2);
        x->counts.fields_n++;
    }
    zn_layout_seek(x, ZN_LAYOUT_ROWS);
    while (flush(out, CHUNK_BYTES) && zn_layout_next_row(x, layout, &row)) {
        put(&out->text, "{\"type\":\"row\",\"table\":", layout->stored[row.stored].name_json);
        put(&out->text, ",\"key\":", row.key);
        put(&out->text, ",\"value\":", row.value);
        zn_text_bytes(&out->text, "}\n", 2);
        x->counts.rows_n++;
    }
}

static void put_work(const struct zn_work_row *work, struct zn_text *line)
{
    put_string(line, "{\"type\":", work->kind);
    if (work->key.at)
        put_string(line, ",\"key\":", work->key);
    else if (!work->is_periodic)
        put_string(line, ",\"id\":", work->id);
    put(line, ",", zn_span_inside(work->call));
    put_time(line, ",\"due\":", work->due_us);
    if (work->failures > 0)
        zn_text_printf(line, ",\"failures\":%jd", (intmax_t)work->failures);
    if (work->is_suspended)
        zn_text_add(line, ",\"suspended\":true");
    if (work->error.at)
        put(line, ",\"error\":", work->error);
    zn_text_add(line, "}\n");
}

static void write_work(struct output *out)
{
    struct sorter sorter = {0};
    struct zn_text line = {0};
    struct zn_work_row work;
    zn_layout_seek(out->x, ZN_LAYOUT_WORK);
    while (!out->has_stopped && zn_layout_next_work(out->x, &work)) {
        put_work(&work, &line);
        add_line(out->x, &sorter, &line, work.due_us, work.serial);
    }
    out->x->counts.work_n = sorter.n;
    write_sorted(out, &sorter);
    zn_text_free(&line);
}

static void write_outcomes(struct output *out)
{
    struct sorter sorter = {0};
    struct zn_text line = {0};
    struct zn_call_outcome outcome;
    zn_layout_seek(out->x, ZN_LAYOUT_OUTCOMES);
    while (!out->has_stopped && zn_layout_next_outcome(out->x, &outcome)) {
        put_string(&line, "{\"type\":\"idempotency_key\",\"key\":", outcome.key);
        put_time(&line, ",\"time\":", outcome.time_us);
        zn_text_printf(&line, ",\"code\":%jd", (intmax_t)outcome.code);
        if (outcome.version != 0)
            zn_text_printf(&line, ",\"version\":%ju", (uintmax_t)outcome.version);
        put_string(&line, ",\"hashes\":[", outcome.hashes[0]);
        if (outcome.hashes[1].at)
            put_string(&line, ",", outcome.hashes[1]);
        put_string(&line, "],\"reply\":", outcome.reply);
        zn_text_add(&line, "}\n");
        add_line(out->x, &sorter, &line, outcome.time_us, (int64_t)sorter.n);
    }
    out->x->counts.outcomes_n = sorter.n;
    write_sorted(out, &sorter);
    zn_text_free(&line);
}

static void write_holds(struct output *out)
{
    struct zn_key_hold hold;
    zn_layout_seek(out->x, ZN_LAYOUT_HOLDS);
    while (flush(out, CHUNK_BYTES) && zn_layout_next_hold(out->x, &hold)) {
        put_string(&out->text,
                   "{\"type\":\"key_hold\",\"key\":", (struct zn_span){hold.key.at, hold.key.n});
        put_string(&out->text, ",\"task\":", (struct zn_span){hold.task.at, hold.task.n});
        if (hold.until_us != 0)
            put_time(&out->text, ",\"until\":", (int64_t)hold.until_us);
        zn_text_add(&out->text, "}\n");
    }
}

void zn_export_jsonl(struct zn_export *x, zn_export_write_fn *write)
{
    struct output out = {.x = x, .write = write};
    struct zn_layout layout;
    if (!zn_layout_open(x, &layout)) {
        zn_export_fail(x, ZN_PROBLEM_USAGE,
                       "export to SQLite instead, or list the records of a backup with: zmqnet "
                       "inspect --records --json FILE",
                       "%s has no schema, but JSON Lines need a service in Python or Node.js",
                       x->name);
        return;
    }
    zn_export_begin_pass(x, "exported", ZN_LAYOUT_DATA ZN_LAYOUT_HOLDS);
    put(&out.text, "{\"type\":\"schema\",\"format\":", layout.format);
    put(&out.text, ",\"version\":", layout.version);
    put(&out.text, ",\"fields\":", layout.fields);
    if (layout.declared.at)
        put(&out.text, ",\"declared\":", layout.declared);
    zn_text_add(&out.text, "}\n");
    write_fields_and_rows(&out, &layout);
    write_work(&out);
    write_outcomes(&out);
    write_holds(&out);
    zn_text_add(&out.text, "{\"type\":\"end\"}\n");
    flush(&out, 0);
    zn_text_free(&out.text);
}
