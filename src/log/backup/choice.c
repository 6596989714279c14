/* SPDX-License-Identifier: MIT */
#include "log/backup/choice.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/errors.h"
#include "base/names.h"
#include "disk/files/names.h"
#include "os/fs.h"

static const char FOREIGN[] = "it is of another installation";
static const char ABANDONED[] = "a restore has abandoned its history";

struct candidate {
    char name[NAME_MAX + 1];
    enum : uint8_t { OPEN, EXCLUDED, SKIPPED } state; /* EXCLUDED: by rule 1 or 2 */
    char why[200];                                    /* unless the candidate is OPEN */
    /* The remaining members are zero if the label cannot be read. */
    struct zn_identity identity;
    uint64_t term, index;
    bool is_in_history;
};

struct search {
    const struct zn_choice_options *options;
    int dir;
    struct candidate *all;
    size_t n, max;
    int error;                     /* the errno that has made the list incomplete, or 0 */
    char unreadable[NAME_MAX + 1]; /* the file with that error; "": the directory */
};

bool zn_choice_is_foreign(const struct zn_identity *a, const struct zn_identity *b)
{
    return a->log_id != 0 && b->log_id != 0 && !zn_identity_shares_history(a, b);
}

/* ---- the candidates ---- */

static bool ends_with(const char *text, const char *end)
{
    const size_t n = strlen(text);
    return n >= strlen(end) && strcmp(text + n - strlen(end), end) == 0;
}

/* For a file without a readable label. A name that zmqnet has chosen shows the log. */
static bool may_be_of_log(const char *name, const char *log)
{
    char own[ZN_DATAFILE_NAME_MAX + sizeof ZN_BACKUP_SUFFIX];
    if (ends_with(name, "Z" ZN_BACKUP_SUFFIX)) { /* log/backup/rotation.h */
        (void)snprintf(own, sizeof own, "%s-", log[0] ? log : "log");
        return strncmp(name, own, strlen(own)) == 0;
    }
    (void)snprintf(own, sizeof own, "%s" ZN_BACKUP_SUFFIX, zn_datafile_subdirectory(log).name);
    if (strncmp(name, "raft", strlen("raft")) == 0)
        return strcmp(name, own) == 0;
    return ends_with(name, ZN_BACKUP_SUFFIX);
}

static void reject(struct candidate *c, bool is_skipped, const char *why)
{
    c->state = is_skipped ? SKIPPED : EXCLUDED;
    (void)snprintf(c->why, sizeof c->why, "%.*s", (int)sizeof c->why - 1, why);
}

/* Returns whether the file is, or may be, a backup of the log. */
static bool read_candidate(struct search *s, const char *name, struct candidate *c)
{
    const struct zn_choice_options *o = s->options;
    struct zn_snapshot_reader reader;
    struct zn_fault fault;
    bool is_of_log;
    (void)snprintf(c->name, sizeof c->name, "%s", name);
    if (zn_snapshot_open_named(&reader, s->dir, name, &fault) != 0 ||
        zn_snapshot_begin_payload(&reader, &fault) != 0) {
        reject(c, true, fault.what);
        is_of_log = may_be_of_log(name, o->log);
        if (fault.error != 0 && (is_of_log || !(fault.is_unreadable || fault.error == EACCES))) {
            s->error = fault.error;
            stpcpy(s->unreadable, name);
        }
    } else {
        c->identity = reader.label.identity;
        c->term = reader.header.of.term;
        c->index = reader.header.of.index;
        c->is_in_history =
            (o->present.log_id != 0 && c->identity.log_id == o->present.log_id) ||
            (zn_identity_descends_from(&o->present, &c->identity) && c->index <= o->restored_index);
        is_of_log = strcmp(reader.label.log, o->log) == 0;
    }
    zn_snapshot_close(&reader);
    return is_of_log;
}

static void add_if_candidate(const char *name, void *arg)
{
    struct search *s = arg;
    struct candidate c = {};
    if (name[0] == '.' || !read_candidate(s, name, &c)) /* unfinished backups are hidden */
        return;
    if (s->n == s->max) {
        struct candidate *all = realloc(s->all, (2 * s->max + 8) * sizeof *all);
        if (!all) {
            s->error = ENOMEM;
            return;
        }
        s->all = all;
        s->max = 2 * s->max + 8;
    }
    s->all[s->n++] = c;
}

/* Puts the backups of each log together, with the newest first. */
static int compare_candidates(const void *left, const void *right)
{
    const struct candidate *a = left;
    const struct candidate *b = right;
    if (a->identity.log_id != b->identity.log_id)
        return a->identity.log_id > b->identity.log_id ? -1 : 1;
    if (a->term != b->term)
        return a->term > b->term ? -1 : 1;
    if (a->index != b->index)
        return a->index > b->index ? -1 : 1;
    return strcmp(b->name, a->name);
}

/* Applies rules 1 and 2. Returns whether rule 1 has excluded every backup with a readable label. */
static bool exclude(struct search *s)
{
    const struct zn_choice_options *o = s->options;
    bool has_history = false;
    bool has_foreign = false;
    bool has_own = false;
    for (size_t i = 0; i < s->n; i++)
        has_history |= s->all[i].is_in_history;
    for (struct candidate *c = s->all; c < s->all + s->n; c++) {
        const bool is_foreign = zn_choice_is_foreign(&o->present, &c->identity);
        has_own |= c->state == OPEN && !is_foreign;
        if (is_foreign && !o->takes_other_installation) {
            reject(c, false, FOREIGN);
            has_foreign = true;
        } else if (c->state == OPEN && has_history && !is_foreign && !c->is_in_history) {
            reject(c, false, ABANDONED);
        }
    }
    return has_foreign && !has_own;
}

/* ---- the choice ---- */

/* Applies rule 3. Returns nullptr if no candidate is left. */
static struct candidate *find_newest(const struct search *s)
{
    struct candidate *newest = nullptr;
    for (struct candidate *c = s->all; c < s->all + s->n; c++)
        if (c->state == OPEN &&
            (!newest || zn_identity_descends_from(&c->identity, &newest->identity)))
            newest = c;
    return newest;
}

/* Applies rule 4. Returns a candidate that is not older than `newest`, or nullptr. */
static const struct candidate *find_rival(const struct search *s, const struct candidate *newest)
{
    for (const struct candidate *c = s->all; c < s->all + s->n; c++)
        if (c->state == OPEN && c->identity.log_id != 0 &&
            !(c->is_in_history && newest->is_in_history) &&
            !zn_identity_is_related(&c->identity, &newest->identity))
            return c;
    return nullptr;
}

/* Lists the skipped candidates. A run of them with the same reason takes one entry. */
static void list(const struct search *s, bool with_excluded, char *text, size_t bytes)
{
    constexpr size_t REST_BYTES = sizeof "; and 18446744073709551615 more";
    size_t used = 0;
    size_t omitted_n = 0;
    text[0] = '\0';
    for (size_t i = 0, end = 1; i < s->n; i = end++) {
        const struct candidate *c = &s->all[i];
        if (c->state == OPEN || (c->state == EXCLUDED && !with_excluded))
            continue;
        while (end < s->n && strcmp(s->all[end].why, c->why) == 0)
            end++;
        char others[REST_BYTES] = "";
        char entry[sizeof *c + REST_BYTES];
        if (end - i > 1)
            (void)snprintf(others, sizeof others, " and %zu more", end - i - 1);
        const size_t n = (size_t)snprintf(entry, sizeof entry, "%s%.90s%s (%.170s)",
                                          used > 0 ? "; " : "", c->name, others, c->why);
        if (used + n + REST_BYTES > bytes)
            omitted_n += end - i;
        else
            used = (size_t)(stpcpy(text + used, entry) - text);
    }
    if (omitted_n > 0)
        (void)snprintf(text + used, bytes - used, "; and %zu more", omitted_n);
}

static int try_candidates(struct search *s, struct zn_choice *choice, struct zmqnet_diag *diag)
{
    const struct zn_choice_options *o = s->options;
    for (struct candidate *c; (c = find_newest(s));) {
        const struct candidate *rival = find_rival(s, c);
        if (rival)
            return zn_error_set_for_path(
                diag, ZMQNET_ECONFIG, o->dir,
                " has backups of %s from unrelated histories, whose newest are %.110s and %.110s. "
                "Nothing was changed. Pass the right file, or a directory without the others",
                zn_name_phrase("log", o->log).text, c->name, rival->name);
        char path[PATH_MAX + NAME_MAX + 2];
        struct zmqnet_diag why = {};
        (void)snprintf(path, sizeof path, "%s/%s", o->dir, c->name);
        const int rc = o->use(path, &why, o->arg);
        if (rc == 0) {
            stpcpy(choice->name, c->name);
            choice->identity = c->identity;
            return 0;
        }
        if (rc != ZMQNET_ECONFIG)
            return zn_error_set(diag, rc, "%s", why.text);
        reject(c, true, why.text);
    }
    return 0;
}

static int choose(struct search *s, struct zn_choice *choice, struct zmqnet_diag *diag)
{
    const struct zn_choice_options *o = s->options;
    qsort(s->all, s->n, sizeof *s->all, compare_candidates);
    const bool are_all_foreign = exclude(s);
    if (try_candidates(s, choice, diag) != 0)
        return diag->code;
    const bool has_failed = choice->name[0] == '\0';
    for (const struct candidate *c = s->all; c < s->all + s->n; c++)
        if (c->state == SKIPPED || has_failed)
            o->on_skip(c->name, c->why, o->arg);
    list(s, has_failed, choice->skipped, sizeof choice->skipped);
    if (!has_failed)
        return 0;
    return zn_error_set_for_path(diag, are_all_foreign ? ZMQNET_EHASDATA : ZMQNET_ECONFIG, o->dir,
                                 " has no usable backup of %s: %s. Nothing was changed. Pass "
                                 "another backup",
                                 zn_name_phrase("log", o->log).text, choice->skipped);
}

int zn_choice_make(struct zn_choice *choice, const struct zn_choice_options *options,
                   struct zmqnet_diag *diag)
{
    struct search s = {.options = options,
                       .dir = zn_fs_open(AT_FDCWD, options->dir, O_RDONLY | O_DIRECTORY)};
    int rc = 0;
    *choice = (struct zn_choice){};
    if (s.dir < 0 || zn_fs_list(s.dir, add_if_candidate, &s) != 0)
        s.error = errno;
    zn_fs_close(&s.dir);
    if (s.error != 0)
        rc = zn_error_set_for_path(diag, ZMQNET_ESYSTEM, options->dir,
                                   "/%.200s" ZN_UNREADABLE_BACKUP_FORMAT, s.unreadable,
                                   strerror(s.error));
    else if (s.n > 0)
        rc = choose(&s, choice, diag);
    free(s.all);
    return rc;
}
