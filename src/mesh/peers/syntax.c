/* SPDX-License-Identifier: MIT */
/*
 * Names the cause of a syntax error in a peers file. Jansson stops at the end of the first token
 * that it cannot accept, so that token and the two before it show what the author did.
 */
#include "mesh/peers/syntax.h"

#include <string.h>

#define DIGITS "0123456789"
#define WORD_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_.+-" DIGITS

/* The place at which Jansson stopped. */
struct stop {
    const char *token; /* nullptr: there is only white space */
    size_t bytes;      /* from `token` to the end of the text */
    bool is_in_string;
    char previous, before_previous; /* the first bytes of the tokens before; 0: none */
};

static bool is_in(char c, const char *set) { return c != '\0' && strchr(set, c); }

static struct stop find_stop(const char *text, size_t text_bytes, size_t end)
{
    struct stop stop = {};
    for (size_t i = 0; i < end; i++) {
        if (stop.is_in_string) {
            stop.is_in_string = text[i] != '"';
            i += text[i] == '\\';
            continue;
        }
        const bool continues_character = ((unsigned char)text[i] & 0xc0) == 0x80;
        const bool continues_word =
            i > 0 && is_in(text[i], WORD_CHARACTERS) && is_in(text[i - 1], WORD_CHARACTERS);
        if (continues_character || continues_word || is_in(text[i], " \t\r\n"))
            continue;
        stop = (struct stop){.token = &text[i],
                             .bytes = text_bytes - i,
                             .is_in_string = text[i] == '"',
                             .previous = stop.token ? stop.token[0] : '\0',
                             .before_previous = stop.previous};
    }
    return stop;
}

/* Text that JSON allows only inside a string. */
static const char *find_foreign_text(struct stop stop)
{
    static const char comment[] = "JSON does not allow comments. Remove the comment";
    static const char typographic[] =
        "JSON does not allow typographic quotes. Use straight double quotes (\")";
    static const char invisible[] = "this is a no-break space or another invisible character, "
                                    "which JSON does not allow. Use an ordinary space";
    static const char not_finite[] = "JSON does not allow NaN or Infinity. Use a number";
    static const struct {
        const char *start, *cause;
    } rows[] = {
        {"//", comment},
        {"/*", comment},
        {"#", comment},
        {"'", "JSON does not allow single quotes. Use double quotes (\")"},
        {"\u2018", typographic},
        {"\u2019", typographic},
        {"\u201c", typographic},
        {"\u201d", typographic},
        {"\u201e", typographic},
        {"\u00a0", invisible},
        {"\u200b", invisible},
        {"\u202f", invisible},
        {"\ufeff", invisible},
        {"NaN", not_finite},
        {"Infinity", not_finite},
        {"```", "this is a code fence of Markdown, and not JSON. Remove the line"},
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t n = strlen(rows[i].start);
        if (n <= stop.bytes && memcmp(stop.token, rows[i].start, n) == 0)
            return rows[i].cause;
    }
    return nullptr;
}

static const char *find_wrong_punctuation(struct stop stop)
{
    const char first = stop.token[0];
    if (stop.is_in_string)
        return "this string has no closing double quote (\"), or contains a tab or a single "
               "backslash. Correct the string";
    if (stop.previous == ',' && is_in(first, "]}"))
        return "JSON does not allow a trailing comma. Remove the comma before this bracket";
    if (is_in(stop.previous, "\"]}" WORD_CHARACTERS) && is_in(first, "\"[{")) {
        if (stop.previous != '"' || is_in(stop.before_previous, ":["))
            return "a comma is missing. Add one after the previous value";
        return "a colon or a comma is missing. Add one after the previous string";
    }
    if (is_in(stop.previous, "{[,:") && first == '0' && stop.bytes > 1 &&
        is_in(stop.token[1], DIGITS))
        return "JSON does not allow a leading zero in a number. Remove the zero";
    if (is_in(stop.previous, "{[,:") && is_in(first, WORD_CHARACTERS))
        return "this text is not in quotes. Put keys and strings in double quotes (\")";
    return nullptr;
}

const char *zn_syntax_cause(const char *text, size_t text_bytes, const json_error_t *error)
{
    const enum json_error_code code = json_error_code(error);
    /* JSON begins with an ASCII character, which has a zero byte in these encodings. */
    if (text_bytes >= 4 && memchr(text, '\0', 4) && memcmp(text, "\0\0\0\0", 4) != 0)
        return "the file is encoded as UTF-16 or UTF-32. Save it as UTF-8";
    if (code == json_error_invalid_utf8)
        return "the file is not valid UTF-8. Save it as UTF-8";
    if (code == json_error_null_character)
        return "this string contains a NUL character (\\u0000). Remove it";
    const size_t end = (size_t)error->position;
    const struct stop stop = find_stop(text, text_bytes, end < text_bytes ? end : text_bytes);
    if (!stop.token)
        return "the file is empty. It must contain {\"replicas\": [...]}";
    if (code == json_error_premature_end_of_input)
        return "premature end of input. Add the missing closing bracket, or copy the file again";
    const char *cause = find_foreign_text(stop);
    if (!cause && code == json_error_end_of_input_expected)
        return "more text follows the end of the JSON value. Remove it, or check the brackets";
    if (!cause && code == json_error_invalid_syntax)
        return find_wrong_punctuation(stop);
    return cause;
}
