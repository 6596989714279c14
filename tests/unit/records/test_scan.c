/* SPDX-License-Identifier: MIT */
/* A scan of a saved image and of later entries gives the same records as a record store. */
#include "unit.h"

#include <stdlib.h>

#include "records/scan.h"

#define SEEDS_N 2000

struct world {
    unsigned seed;
    struct zn_records_quota quota;
    struct zn_records records;
    struct zn_scan scan;
    char *image;
    size_t image_bytes;
    FILE *stream;
};

static unsigned draw(struct world *w, unsigned n) { return (unsigned)rand_r(&w->seed) / 16 % n; }

/* There are few keys, so that writes often meet. They include the empty key and both extremes. */
static size_t draw_writes(struct world *w, uint8_t *to)
{
    static const uint8_t alphabet[] = {0, 'a', 'b', UINT8_MAX};
    size_t bytes = 0;
    for (unsigned n = draw(w, 5); n > 0; n--) {
        const uint8_t key[] = {alphabet[draw(w, 4)], alphabet[draw(w, 4)]};
        const uint8_t value[] = {(uint8_t)draw(w, 3), (uint8_t)draw(w, 256)};
        struct zn_write write = {key, value, .key_bytes = (uint16_t)draw(w, 3)};
        write.is_delete = draw(w, 3) == 0;
        write.value_bytes = write.is_delete ? 0 : draw(w, 3);
        zn_write_encode(&write, to + bytes);
        bytes += zn_write_bytes(&write);
    }
    return bytes;
}

/* Any flags may occur, so transactions are also abandoned, or continued without a start. */
static void apply_entries(struct world *w, unsigned n)
{
    for (; n > 0; n--) {
        uint8_t writes[64];
        const struct zn_effects effects = {.writes = {writes, writes + draw_writes(w, writes)},
                                           .flags = draw(w, 4)};
        int rc = zn_records_apply(&w->records, &effects);
        if (w->stream)
            assert_int_equal(zn_scan_apply(&w->scan, &effects), rc);
    }
}

static void save(struct world *w, unsigned entries_n)
{
    zn_records_open(&w->records, &w->quota, 100);
    apply_entries(w, entries_n);
    FILE *to = open_memstream(&w->image, &w->image_bytes);
    assert_int_equal(zn_records_save(&w->records.now, to), 0);
    fclose(to);
}

static int open_scan(struct world *w, size_t bytes)
{
    w->stream = fmemopen(w->image, bytes, "r");
    return zn_scan_open(&w->scan, w->stream);
}

static void close_scan(struct world *w)
{
    zn_scan_close(&w->scan);
    fclose(w->stream);
}

static void assert_same_records(struct world *w, uint8_t first, uint8_t last)
{
    struct zmqnet_record expected = {0}, found;
    assert_int_equal(zn_scan_seek(&w->scan, first, last), 0);
    while (zmqnet_txn_next(&w->records.view, &(struct zmqnet_key_range){0}, &expected)) {
        uint8_t byte = expected.key_bytes > 0 ? *(const uint8_t *)expected.key : 0;
        if (byte < first || byte > last)
            continue;
        assert_int_equal(zn_scan_next(&w->scan, &found), 1);
        assert_int_equal(found.key_bytes, expected.key_bytes);
        assert_int_equal(found.value_bytes, expected.value_bytes);
        assert_memory_equal(found.key, expected.key, found.key_bytes);
        assert_memory_equal(found.value, expected.value, found.value_bytes);
    }
    assert_int_equal(zn_scan_next(&w->scan, &found), 0);
}

TEST(a_scan_agrees_with_the_record_store)
{
    for (unsigned seed = 0; seed < SEEDS_N; seed++) {
        struct world w = {.seed = seed};
        save(&w, draw(&w, 30));
        assert_int_equal(open_scan(&w, w.image_bytes), 0);
        apply_entries(&w, draw(&w, 8));
        assert_same_records(&w, 'b', 'b');
        assert_same_records(&w, 0, UINT8_MAX);
        assert_same_records(&w, 1, 'a');
        assert_same_records(&w, 'c', 'z');
        assert_same_records(&w, UINT8_MAX, UINT8_MAX);
        close_scan(&w);
        zn_records_clear(&w.records);
        free(w.image);
    }
}

TEST(a_changed_or_truncated_image_is_refused)
{
    struct world w = {.seed = 1};
    save(&w, 40);
    assert_true(w.records.now.published.summary.n > 3);
    for (size_t i = 1; i < w.image_bytes; i++) {
        assert_int_equal(open_scan(&w, i), ZMQNET_EINVAL);
        close_scan(&w);
        w.image[i] ^= 1;
        assert_int_equal(open_scan(&w, w.image_bytes), ZMQNET_EINVAL);
        close_scan(&w);
        w.image[i] ^= 1;
    }
    zn_records_clear(&w.records);
    free(w.image);
}
