/* SPDX-License-Identifier: MIT */
#include "tools/export/export.h"

#include <stdalign.h>
#include <stdlib.h>

#include "tools/export/limits.h"

/* ---- failures and warnings ---- */

bool zn_export_fail(struct zn_export *x, enum zn_problem_kind kind, const char *hint,
                    const char *format, ...)
{
    if (x->has_failed)
        return false;
    va_list args;
    va_start(args, format);
    zn_problem_vset(&x->problem, kind, hint, format, args);
    va_end(args);
    x->has_failed = true;
    return false;
}

static void fail_for_memory(struct zn_export *x)
{
    zn_export_fail(x, ZN_PROBLEM_FAILED, "", "out of memory");
}

bool zn_export_check(struct zn_export *x, const struct zn_text *text)
{
    if (text->failed)
        fail_for_memory(x);
    return !x->has_failed;
}

void zn_export_warn(struct zn_export *x, const char *format, ...)
{
    x->warnings_n++;
    if (x->warnings_n == ZN_EXPORT_WARNINGS_MAX + 1)
        zn_text_add(&x->warnings, "further warnings are not shown\n");
    if (x->warnings_n > ZN_EXPORT_WARNINGS_MAX)
        return;
    va_list args;
    va_start(args, format);
    zn_text_vprintf(&x->warnings, format, args);
    va_end(args);
    zn_text_add(&x->warnings, "\n");
    zn_export_check(x, &x->warnings);
}

/* ---- memory ---- */

struct zn_export_block {
    struct zn_export_block *next;
    alignas(max_align_t) char data[];
};

void *zn_export_alloc(struct zn_export *x, size_t n, size_t item_bytes)
{
    struct zn_export_block *block = NULL;
    if (n < SIZE_MAX / 2 / item_bytes)
        block = calloc(1, sizeof *block + n * item_bytes);
    if (!block) {
        fail_for_memory(x);
        return NULL;
    }
    block->next = x->blocks;
    x->blocks = block;
    return block->data;
}

char *zn_export_copy(struct zn_export *x, const void *bytes, size_t n)
{
    char *copy = zn_export_alloc(x, n + 1, 1);
    if (copy && n > 0)
        memcpy(copy, bytes, n);
    return copy;
}

void zn_export_free(struct zn_export *x)
{
    while (x->blocks) {
        struct zn_export_block *block = x->blocks;
        x->blocks = block->next;
        free(block);
    }
    zn_text_free(&x->warnings);
}

/* ---- records ---- */

void zn_export_begin_pass(struct zn_export *x, const char *activity, const char *first_bytes)
{
    const uint64_t *starts = x->records->starts;
    x->pass = (struct zn_export_pass){.activity = activity};
    for (int byte = 0; byte <= UINT8_MAX; byte++)
        if (!first_bytes || (byte != 0 && strchr(first_bytes, byte)))
            x->pass.all_bytes += starts[byte + 1] - starts[byte];
}

static void count_progress(struct zn_export *x, const struct zmqnet_record *record)
{
    struct zn_export_pass *pass = &x->pass;
    uint64_t steps_n = pass->bytes / ZN_EXPORT_PROGRESS_BYTES;
    pass->records_n++;
    pass->bytes += ZN_WRITE_HEADER_BYTES + record->key_bytes + record->value_bytes;
    /* The total lacks the writes of the entries at the end of a backup. */
    bool is_due = pass->bytes / ZN_EXPORT_PROGRESS_BYTES > steps_n && pass->bytes < pass->all_bytes;
    if (is_due && x->on_progress)
        x->on_progress(pass->activity, pass->records_n,
                       (unsigned)(100 * pass->bytes / pass->all_bytes));
}

/* zn_scan_open() has verified the same bytes before. */
static void check_read(struct zn_export *x, int rc)
{
    if (rc == ZMQNET_ENOMEM)
        fail_for_memory(x);
    else if (rc < 0)
        zn_export_fail(x, ZN_PROBLEM_FAILED, "check the disk, and run the command again",
                       "%s: the backup has changed or become unreadable during the export",
                       x->name);
}

void zn_export_seek(struct zn_export *x, uint8_t first, uint8_t last)
{
    check_read(x, zn_scan_seek(x->records, first, last));
}

bool zn_export_next(struct zn_export *x, struct zmqnet_record *record)
{
    int rc = x->has_failed ? 0 : zn_scan_next(x->records, record);
    check_read(x, rc);
    if (rc > 0)
        count_progress(x, record);
    return rc > 0;
}
