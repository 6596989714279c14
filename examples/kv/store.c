/* SPDX-License-Identifier: MIT */
#include "store.h"

#include <stdlib.h>
#include <string.h>

#define ROWS_MAX 1000

struct store {
    int rows_n;
    struct row {
        char name[WORD_MAX], value[WORD_MAX];
    } rows[ROWS_MAX];
};

struct store *store_new(void) { return calloc(1, sizeof(struct store)); }

/* The row of a name, or else the one behind the last. */
static int find(const struct store *s, const char *name)
{
    int i = 0;
    while (i < s->rows_n && strcmp(s->rows[i].name, name) != 0)
        i++;
    return i;
}

const char *store_value(const struct store *s, const char *name)
{
    int i = find(s, name);
    return i < s->rows_n ? s->rows[i].value : "";
}

static void set(struct store *s, int i, const char *name, const char *value)
{
    if (i == s->rows_n)
        s->rows_n++;
    s->rows[i] = (struct row){"", ""}; /* zero the padding, so that snapshots are equal */
    snprintf(s->rows[i].name, WORD_MAX, "%s", name);
    snprintf(s->rows[i].value, WORD_MAX, "%s", value);
}

/* The result must be the same at every replica. 1: refused. */
int store_apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                void *store)
{
    struct store *s = store;
    char line[128] = "";
    char verb[8] = "";
    char name[WORD_MAX] = "";
    char a[WORD_MAX] = "";
    char b[WORD_MAX] = "";
    (void)reply;
    (void)reply_bytes;
    if (entry->body_bytes == 0 || entry->body_bytes >= sizeof line)
        return 1;
    memcpy(line, entry->body, entry->body_bytes);
    int words = sscanf(line, "%7s %31s %31s %31s", verb, name, a, b);
    int i = find(s, name);
    bool exists = i < s->rows_n;
    if (strcmp(verb, "put") == 0 && words == 3 && i < ROWS_MAX)
        set(s, i, name, a);
    else if (strcmp(verb, "swap") == 0 && words == 4 && exists && strcmp(s->rows[i].value, a) == 0)
        set(s, i, name, b);
    else if (strcmp(verb, "delete") == 0 && words == 2 && exists)
        s->rows[i] = s->rows[--s->rows_n];
    else if (strcmp(verb, "delete") != 0 || words != 2)
        return 1;
    return 0;
}

int store_save(FILE *to, void *store)
{
    const struct store *s = store;
    fwrite(&s->rows_n, sizeof s->rows_n, 1, to);
    fwrite(s->rows, sizeof *s->rows, (size_t)s->rows_n, to);
    return ferror(to) ? -1 : 0;
}

int store_load(FILE *from, const struct zmqnet_snapshot *snapshot, void *store)
{
    (void)snapshot;
    struct store *s = store;
    if (fread(&s->rows_n, sizeof s->rows_n, 1, from) != 1 || s->rows_n < 0 || s->rows_n > ROWS_MAX)
        return -1;
    size_t rows_n = (size_t)s->rows_n;
    return fread(s->rows, sizeof *s->rows, rows_n, from) == rows_n ? 0 : -1;
}
