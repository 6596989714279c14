/* SPDX-License-Identifier: MIT */
/*
 * Exports arbitrary records. In the input, \x1e ends a record, and \x1f ends its key. An export may
 * refuse the records, but otherwise it must write valid JSON, and SQLite must accept its tables.
 * The input is also read as a saved record store.
 */
#include "fuzz.h"

#include "tools/export/export.h"
#include "tools/export/limits.h"
#include "tools/export/span.h"

static bool may_be_too_deep;

static bool check_lines(struct zn_text *text)
{
    for (const char *line = zn_text_string(text); *line != '\0';) {
        size_t n = strcspn(line, "\n");
        assert(line[n] == '\n');
        assert(may_be_too_deep || zn_span_is_json((struct zn_span){line, n}));
        line += n + 1;
    }
    zn_text_free(text);
    return true;
}

static void put_records(const uint8_t *data, const uint8_t *end, struct zn_tree *tree)
{
    while (data < end) {
        const uint8_t *record_end = memchr(data, 0x1e, (size_t)(end - data)) ?: end;
        const uint8_t *key_end = memchr(data, 0x1f, (size_t)(record_end - data));
        if (key_end && key_end - data <= ZMQNET_RECORD_KEY_MAX) {
            struct zn_kv *old = NULL;
            struct zn_kv *record = zn_kv_new(data, (uint16_t)(key_end - data), key_end + 1,
                                             (uint32_t)(record_end - key_end - 1));
            assert(record && zn_tree_put(tree, record, &old));
            zn_kv_drop(&old);
        }
        data = record_end + (record_end < end);
    }
}

static void export(void *image, size_t bytes)
{
    const struct zn_query query = {
        "SELECT *, (SELECT decimal_sum(value) || sum(value) FROM _fields) FROM _fields",
        .json = true,
        .write = check_lines,
    };
    struct zn_scan scan;
    FILE *stream = fmemopen(image, bytes, "r");
    assert(stream);
    if (zn_scan_open(&scan, stream) == 0) {
        struct zn_export x = {&scan, "fuzz", .directory = "/tmp"};
        zn_export_jsonl(&x, check_lines);
        zn_export_free(&x);
        x = (struct zn_export){&scan, "fuzz", .directory = "/tmp"};
        zn_export_query(&x, &query);
        /* Other messages may quote the input. */
        assert(!strstr(x.problem.message, "cannot be written") ||
               memmem(image, bytes, "cannot be written", 17));
        zn_export_free(&x);
    }
    zn_scan_close(&scan);
    fclose(stream);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
    if (n == 0)
        return 0;
    size_t brackets_n = 0;
    for (size_t i = 0; i < n; i++)
        brackets_n += data[i] == '[' || data[i] == '{';
    may_be_too_deep = brackets_n >= ZN_EXPORT_DEPTH_MAX; /* a line adds one level */
    export((void *)data, n);

    struct zn_records_image image = {0};
    char *saved;
    size_t saved_bytes;
    FILE *to = open_memstream(&saved, &saved_bytes);
    put_records(data, data + n, &image.published);
    assert(to && zn_records_save(&image, to) == 0 && fclose(to) == 0);
    zn_records_image_free(&image);
    export(saved, saved_bytes);
    free(saved);
    return 0;
}
