/* SPDX-License-Identifier: MIT */
/* The callbacks run one at a time, so the store needs no lock. */
#include "store.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ROWS_MAX 1000
#define LINE_MAX_BYTES 128

struct row {
    char name[WORD_MAX], value[WORD_MAX];
};

struct cursor {
    uint64_t log_id, revision;
};

struct store {
    /* The replicated state. */
    int rows_n;
    struct row rows[ROWS_MAX];
    uint64_t revision;               /* of the last change */
    struct row history[HISTORY_MAX]; /* a ring, by revision. The value "" is a deletion */

    uint64_t log_id;
    uint64_t rows_digest; /* the sum of their hashes */
    unsigned history_max;
    char reply[LINE_MAX_BYTES];
};

struct store *store_new(unsigned history_max)
{
    struct store *s = calloc(1, sizeof *s);
    if (s)
        s->history_max = history_max;
    return s;
}

/* ---- the table ---- */

/* FNV-1a. */
static uint64_t hash(const struct row *row)
{
    uint64_t sum = 0xcbf29ce484222325;
    for (size_t i = 0; i < sizeof *row; i++)
        sum = (sum ^ ((const unsigned char *)row)[i]) * 0x100000001b3;
    return sum;
}

/* The row of a name, or else the one behind the last. */
static int find(const struct store *s, const char *name)
{
    int i = 0;
    while (i < s->rows_n && strcmp(s->rows[i].name, name) != 0)
        i++;
    return i;
}

static const char *value_of(const struct store *s, const char *name)
{
    int i = find(s, name);
    return i < s->rows_n ? s->rows[i].value : "";
}

/* The value "" deletes the row, which must exist then. */
static void set(struct store *s, int i, const char *name, const char *value)
{
    struct row row = {"", ""}; /* all zero, so that equal rows have equal hashes */
    snprintf(row.name, WORD_MAX, "%s", name);
    snprintf(row.value, WORD_MAX, "%s", value);
    s->history[++s->revision % s->history_max] = row;

    if (i < s->rows_n)
        s->rows_digest -= hash(&s->rows[i]);
    else
        s->rows_n++;
    if (*value == '\0') {
        s->rows[i] = s->rows[--s->rows_n];
    } else {
        s->rows[i] = row;
        s->rows_digest += hash(&row);
    }
}

/* ---- watches ---- */

static int reply_with_cursor(struct store *s, int code, uint64_t revision, const char *value)
{
    snprintf(s->reply, sizeof s->reply, "%" PRIx64 ":%" PRIu64 " %s", s->log_id, revision, value);
    return code;
}

/* Returns a code, and sets s->reply. */
static int next_change(struct store *s, const char *name, struct cursor after)
{
    bool is_of_this_log = after.log_id == s->log_id || after.revision == 0;
    uint64_t behind = s->revision - after.revision;
    if (!is_of_this_log || after.revision > s->revision || behind > s->history_max)
        return reply_with_cursor(s, STORE_COMPACTED, s->revision, value_of(s, name));
    for (uint64_t revision = after.revision + 1; revision <= s->revision; revision++) {
        const struct row *change = &s->history[revision % s->history_max];
        if (strcmp(change->name, name) == 0)
            return reply_with_cursor(s, STORE_OK, revision, change->value);
    }
    /* The watcher of a quiet name gets a later cursor before the history leaves its own behind. */
    if (behind >= s->history_max / 2)
        return reply_with_cursor(s, STORE_UNCHANGED, s->revision, "");
    s->reply[0] = '\0'; /* always the same answer, so that changes of other names wake nobody */
    return STORE_UNCHANGED;
}

/* ---- the callbacks of the log ---- */

/* A body that is too long counts as empty. */
static void copy_line(char line[LINE_MAX_BYTES], const void *body, size_t body_bytes)
{
    memset(line, 0, LINE_MAX_BYTES);
    if (body_bytes > 0 && body_bytes < LINE_MAX_BYTES)
        memcpy(line, body, body_bytes);
}

/* The result must be the same at every replica. */
static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *store)
{
    struct store *s = store;
    char line[LINE_MAX_BYTES];
    char verb[8] = "", name[WORD_MAX] = "", a[WORD_MAX] = "", b[WORD_MAX] = "";
    (void)reply;
    (void)reply_bytes;
    s->log_id = entry->log_id;
    copy_line(line, entry->body, entry->body_bytes);
    int words = sscanf(line, "%7s %31s %31s %31s", verb, name, a, b);
    int i = find(s, name);
    bool exists = i < s->rows_n;
    if (strcmp(verb, "put") == 0 && words == 3 && i < ROWS_MAX)
        set(s, i, name, a);
    else if (strcmp(verb, "swap") == 0 && words == 4 && exists && strcmp(s->rows[i].value, a) == 0)
        set(s, i, name, b);
    else if (strcmp(verb, "delete") == 0 && words == 2 && exists)
        set(s, i, name, "");
    else
        return strcmp(verb, "delete") == 0 && words == 2 ? STORE_OK : STORE_REFUSED;
    return STORE_OK;
}

static int query(const struct zmqnet_query *asked, const void **reply, size_t *reply_bytes,
                 void *store)
{
    struct store *s = store;
    struct cursor cursor = {0};
    char line[LINE_MAX_BYTES];
    char verb[8] = "", name[WORD_MAX] = "";
    int code = STORE_OK;
    copy_line(line, asked->body, asked->body_bytes);
    int words =
        sscanf(line, "%7s %31s %" SCNx64 ":%" SCNu64, verb, name, &cursor.log_id, &cursor.revision);
    if (strcmp(verb, "get") == 0 && words == 2)
        snprintf(s->reply, sizeof s->reply, "%s", value_of(s, name));
    else if (strcmp(verb, "watch") == 0 && words == 2)
        code = reply_with_cursor(s, STORE_OK, s->revision, value_of(s, name));
    else if (strcmp(verb, "watch") == 0 && words == 4)
        code = next_change(s, name, cursor);
    else
        return STORE_REFUSED;
    *reply = s->reply;
    *reply_bytes = strlen(s->reply);
    return code;
}

/* With it the replicas notice if their tables ever differ. */
static uint64_t digest(void *store)
{
    const struct store *s = store;
    return s->rows_digest + s->revision;
}

/* In a child process. */
static int save(FILE *to, void *store)
{
    const struct store *s = store;
    fwrite(&s->rows_n, sizeof s->rows_n, 1, to);
    fwrite(s->rows, sizeof *s->rows, (size_t)s->rows_n, to);
    fwrite(&s->revision, sizeof s->revision, 1, to);
    fwrite(s->history, sizeof *s->history, s->history_max, to);
    return ferror(to) ? -1 : 0;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *store)
{
    struct store *s = store;
    if (fread(&s->rows_n, sizeof s->rows_n, 1, from) != 1 || s->rows_n < 0 || s->rows_n > ROWS_MAX)
        return -1;
    if (fread(s->rows, sizeof *s->rows, (size_t)s->rows_n, from) != (size_t)s->rows_n)
        return -1;
    if (fread(&s->revision, sizeof s->revision, 1, from) != 1)
        return -1;
    if (fread(s->history, sizeof *s->history, s->history_max, from) != s->history_max)
        return -1;

    s->log_id = snapshot->log_id;
    s->rows_digest = 0;
    for (int i = 0; i < s->rows_n; i++)
        s->rows_digest += hash(&s->rows[i]);
    return 0;
}

const struct zmqnet_raft_options store_callbacks = {
    .program = "kv",
    .apply = apply,
    .query = query,
    .digest = digest,
    .save = save,
    .load = load,
};
