/* SPDX-License-Identifier: MIT */
#include "os/environment.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/nearest.h"
#include "base/parse.h"
#include "os/file.h"
#include "os/fs.h"

#define PREFIX "ZMQNET_"

/* ---- values ---- */

static const char *find(const struct zn_environment *environment, const char *name)
{
    const size_t n = strlen(name);
    for (char *const *entry = environment->entries; entry && *entry; entry++)
        if (strncmp(*entry, name, n) == 0 && (*entry)[n] == '=')
            return environment->error.code == 0 ? *entry + n + 1 : nullptr;
    return nullptr;
}

static bool begins_with(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

/* "Disk #2" is a name, but "data # of alpha" is not. */
static bool has_comment(const char *value)
{
    for (const char *at = strchr(value, '#'); at; at = strchr(at + 1, '#'))
        if ((at == value || at[-1] == ' ' || at[-1] == '\t') && (at[1] < '0' || at[1] > '9'))
            return true;
    return false;
}

/* Finds syntax that a shell would have interpreted, but that `docker run --env-file` or systemd has
 * passed on. Returns the end of a sentence about the variable, or nullptr. */
static const char *find_fault(const char *value)
{
    static const char *const quotes[] = {"\"", "'", "`", "\u201c", "\u201e", "\u2018"};
    for (size_t i = 0; i < sizeof quotes / sizeof *quotes; i++)
        if (begins_with(value, quotes[i]))
            return "is in quotes, which would be part of its value. Remove the quotes";
    if (has_comment(value))
        return "contains a comment, which would be part of its value. Move the comment to a line "
               "of its own";
    if (value[0] == '~' || value[0] == '$' || strstr(value, "${") || strstr(value, "$("))
        return "contains a ~ or a $ that no shell has expanded. Write the value in full";
    return nullptr;
}

const char *zn_environment_text(struct zn_environment *environment, const char *name,
                                char value[PATH_MAX])
{
    const char *raw = find(environment, name);
    const char *fault;
    value[0] = '\0';
    if (!raw)
        return nullptr;
    if (!zn_parse_text(raw, value, PATH_MAX))
        fault = "is too long. Check what it is set to";
    else if (strcmp(name, PREFIX "DATA") == 0 && strcmp(raw, value) != 0 && zn_fs_access(raw) == 0)
        fault = "has white space or a CR around its value, and a directory with exactly that name "
                "exists. Rename the directory so that its name lacks these characters";
    else
        fault = find_fault(value);
    if (fault) {
        zn_error_set(&environment->error, ZMQNET_ECONFIG, "%s %s", name, fault);
        value[0] = '\0';
    }
    return value[0] ? value : nullptr;
}

bool zn_environment_flag(struct zn_environment *environment, const char *name, bool otherwise)
{
    char value[PATH_MAX];
    bool flag = otherwise;
    if (zn_environment_text(environment, name, value) && zn_parse_flag(value, &flag) != 0)
        zn_error_set(&environment->error, ZMQNET_ECONFIG,
                     "%s is neither yes nor no. Use " ZN_FLAG_WORDS, name);
    return flag;
}

/* ---- the token ---- */

/* Others may be able to read the file. A refusal would not undo that, whereas using the token makes
 * it worthless. The messages omit the path, which may be a token in the wrong setting. */
static void read_token_file(struct zn_environment *environment, const char *source,
                            const char *path, struct zn_given_token *token)
{
    char text[PATH_MAX] = "";
    char fault[ZN_FILE_FAULT_MAX];
    struct stat file;
    size_t n = 0;
    int error = zn_file_read(path, 0, text, sizeof text - 1, &n, &file);
    if (error == ENOENT)
        snprintf(token->absence, sizeof token->absence, "the file in %s does not exist", source);
    else if (error != 0)
        zn_error_set(&environment->error, ZMQNET_ECONFIG,
                     "the file in %s cannot be read: %s. Give the path of a file that contains "
                     "only the token",
                     source, strerror(error));
    else if (S_ISREG(file.st_mode) && zn_file_fault(&file, path, ZN_FILE_SETTINGS, fault))
        zn_error_set(&environment->error, ZMQNET_ECONFIG, "the file in %s: %s", source, fault);
    else if (memchr(text, '\0', n))
        zn_error_set(&environment->error, ZMQNET_ECONFIG,
                     "the file in %s is UTF-16, or is not text. Save the token as UTF-8", source);
    else if (zn_parse_text(text, token->text, sizeof token->text) && !token->text[0])
        snprintf(token->absence, sizeof token->absence, "the file in %s is empty", source);
}

void zn_environment_token(struct zn_environment *environment, const char *text, const char *file,
                          struct zn_given_token *token)
{
    char path[PATH_MAX];
    *token = (struct zn_given_token){};
    /* A token that is cut off counts as mistyped. */
    if (text && (!zn_parse_text(text, token->text, sizeof token->text) || token->text[0]))
        return;
    if (file) {
        read_token_file(environment, "--join-file", file, token);
        return;
    }
    if (zn_environment_text(environment, PREFIX "JOIN", token->text))
        return;
    if (zn_environment_text(environment, PREFIX "JOIN_FILE", path))
        read_token_file(environment, PREFIX "JOIN_FILE", path, token);
    else if (text)
        stpcpy(token->absence, "the option `join` is empty");
    else if (find(environment, PREFIX "JOIN"))
        stpcpy(token->absence, PREFIX "JOIN is empty");
    else if (find(environment, PREFIX "JOIN_FILE"))
        stpcpy(token->absence, PREFIX "JOIN_FILE is empty");
}

/* ---- names ---- */

/* The variables that services read, without the prefix. */
static const char *const of_services[] = {
    "NAME",
    "PEERS",
    "DATA",
    "KEY",
    "SECURITY",
    "LISTEN",
    "ADVERTISE",
    "HTTP",
    "HTTP_TOKEN",
    "HTTP_WRITE_TOKEN",
    "CREATE",
    "JOIN",
    "JOIN_FILE",
    "SET_ASIDE",
    "REPLACE",
    "RESTORE",
    "RESTORE_AS_COPY",
    "BACKUPS",
    "PAUSED",
    "IN_TOOL",
    nullptr,
};

/* The variables of the command's other options. A test compares them with its table of options. */
static const char *const of_command[] = {
    "ACCEPT",    "ALL",           "BACKUP",
    "CALL",      "CLIENTS",       "DELAY",
    "DIR",       "DISABLED",      "DURATION",
    "ENTRIES",   "FORCE",         "HELP",
    "INFLIGHT",  "JSON",          "JSONL",
    "LOG",       "LOG_NAME",      "MAY",
    "NO_COLOR",  "ORDERED",       "QUIET",
    "QUORUM",    "RATE",          "RECORDS",
    "RESTART",   "RESTART_EMPTY", "RESTORE_OTHER_LOG",
    "RESULTS",   "RETRIES",       "ROLE",
    "SHARD_KEY", "SIZE",          "STATE",
    "STOLEN",    "SURVIVORS",     "TIMEOUT",
    "TO",        "UPTIME",        "VERBOSE",
    "VERBOSITY", "VERSION",       "WARMUP",
    "WATCH",     nullptr,
};

/* What people append to the name of a variable, as in ZMQNET_DATA_DIR. */
static const char *const suffixes[] = {
    "FILE", "PATH", "DIR", "DIRECTORY", "ADDRESS", "ADDR", "TOKEN", "FROM", nullptr,
};

struct synonym {
    const char *written, *meant;
};

/* What people write in place of a variable. */
static const struct synonym synonyms[] = {
    {"TOKEN", "JOIN"},
    {"CLUSTER_TOKEN", "JOIN"},
    {"INVITE", "JOIN"},
    {"INVITE_TOKEN", "JOIN"},
    {"INVITATION", "JOIN"},
    {"TOKEN_FILE", "JOIN_FILE"},
    {"JOIN_TOKEN_FILE", "JOIN_FILE"},
    {"WRITE_TOKEN", "HTTP_WRITE_TOKEN"},
    {"DIRECTORY", "DATA"},
    {"NODE_NAME", "NAME"},
    {"REPLICA_NAME", "NAME"},
    {"SECRET_KEY", "KEY"},
    {},
};

/* Variables of other subcommands, which are mistakes at a replica that lacks the one meant. */
static const struct synonym misplaced[] = {{"DIR", "DATA"}, {"BACKUP", "BACKUPS"}, {}};

constexpr size_t NAME_BYTES_MAX = 64; /* longer than any known name with a suffix */

static bool is_named(const char *name, const char *known)
{
    return begins_with(name, PREFIX) && strcmp(name + strlen(PREFIX), known) == 0;
}

static bool is_listed(const char *name, const char *const *list)
{
    while (*list && !is_named(name, *list))
        list++;
    return *list;
}

/* The prefix is compared too, because it may contain the typo. */
static bool resembles(const char *word, const char *known, const char *suffix)
{
    char name[NAME_BYTES_MAX];
    snprintf(name, sizeof name, PREFIX "%s%s%s", known, suffix[0] ? "_" : "", suffix);
    return strcmp(word, name) == 0 || zn_word_is_near_miss(word, name);
}

/* Returns the variable that was meant by an unknown name, without the prefix, or nullptr. */
static const char *find_meant(const char *name, bool is_command)
{
    /* The first line of a file may keep a byte order mark, and any line may keep its "export". */
    name += strspn(name, "\xef\xbb\xbf \t");
    name += begins_with(name, "export ") ? strlen("export ") : 0;
    for (const char *const *known = of_services; *known; known++)
        if (resembles(name, *known, ""))
            return *known;
    for (const struct synonym *synonym = synonyms; synonym->written; synonym++)
        if (resembles(name, synonym->written, ""))
            return synonym->meant;
    for (const char *const *known = of_services; *known; known++)
        for (const char *const *suffix = suffixes; *suffix; suffix++)
            if (resembles(name, *known, *suffix))
                return *known;
    /* Less is at stake here, so a short name such as SIZE has fewer near misses. */
    for (const char *const *known = of_command; is_command && *known; known++)
        if (begins_with(name, PREFIX) && zn_word_is_near_miss(name + strlen(PREFIX), *known))
            return *known;
    return nullptr;
}

/* For a variable of the command, which a replica does not read. */
static const char *find_meant_at_replica(const struct zn_environment *environment, const char *name)
{
    for (const struct synonym *synonym = misplaced; synonym->written; synonym++) {
        char meant[NAME_BYTES_MAX];
        snprintf(meant, sizeof meant, PREFIX "%s", synonym->meant);
        if (is_named(name, synonym->written) && !find(environment, meant))
            return synonym->meant;
    }
    return nullptr;
}

/* Spares most variables of the process some hundred comparisons. A single typo in the prefix leaves
 * one of these parts intact. */
static bool may_be_ours(const char *name)
{
    return strcasestr(name, "ZM") || strcasestr(name, "NET");
}

void zn_environment_check_names(struct zn_environment *environment,
                                struct zn_environment_reader reader, struct zmqnet_diag *warning)
{
    char unknown[320] = "";
    size_t unknown_bytes = 0;
    size_t omitted_n = 0;
    *warning = (struct zmqnet_diag){};
    for (char *const *entry = environment->entries; entry && *entry; entry++) {
        char name[NAME_BYTES_MAX];
        snprintf(name, sizeof name, "%.*s", (int)strcspn(*entry, "="), *entry);
        if (environment->error.code != 0 || !may_be_ours(name) || is_listed(name, of_services))
            continue;
        bool is_known = is_listed(name, of_command);
        const char *meant = nullptr;
        if (!is_known)
            meant = find_meant(name, reader.is_command);
        else if (reader.runs_replica)
            meant = find_meant_at_replica(environment, name);
        /* A shell may export such a variable for one subcommand, and then run `serve`. */
        if (is_known && meant && reader.is_command) {
            is_known = false;
            meant = nullptr;
        }
        zn_make_printable(name);
        if (meant && begins_with(name, "\ufeff"))
            zn_error_set(&environment->error, ZMQNET_ECONFIG,
                         PREFIX "%s would be ignored, because its name begins with a byte order "
                                "mark. Save the file of variables as UTF-8 without that mark",
                         meant);
        else if (meant)
            zn_error_set(&environment->error, ZMQNET_ECONFIG,
                         "the variable \"%s\" would be ignored. Did you mean " PREFIX
                         "%s? Rename the variable, or unset it",
                         name, meant);
        else if (is_known || !begins_with(name, PREFIX))
            continue;
        else if (unknown_bytes + strlen(", ") + strlen(name) >= sizeof unknown)
            omitted_n++;
        else
            unknown_bytes +=
                (size_t)snprintf(unknown + unknown_bytes, sizeof unknown - unknown_bytes, "%s%s",
                                 unknown_bytes > 0 ? ", " : "", name);
    }
    if (omitted_n > 0)
        zn_error_set(warning, 0, "warning: unknown variables are ignored: %s and %zu more", unknown,
                     omitted_n);
    else if (unknown_bytes > 0)
        zn_error_set(warning, 0, "warning: unknown variables are ignored: %s", unknown);
}
