/* SPDX-License-Identifier: MIT */
#include "tools/export/uses.h"

#include <assert.h>
#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "tools/export/cells.h"

/* Empty tokens surround the query, so that a token's neighbours can be read without a check. */
static constexpr size_t MARGIN = 4;

/* Lists of tokens for is(). */
static const char ARITHMETIC[] = "+ - * / % || & | << >>";
static const char EQUALITIES[] = "= == != <> IS IN";
static const char ORDERINGS[] = "< <= > >= BETWEEN";
static const char CLAUSES[] = "SELECT FROM WHERE GROUP HAVING ORDER PARTITION LIMIT VALUES";
static const char COMPOUNDS[] = "UNION INTERSECT EXCEPT";
/* With CLAUSES and EQUALITIES, the keywords after which an expression starts. */
static const char OPENERS[] = "BY ON AND OR NOT BETWEEN CASE WHEN THEN ELSE DISTINCT ALL";
static const char CHOOSING[] = "min max nullif"; /* these functions compare their arguments */
static const char FORWARDING[] =
    "coalesce ifnull iif if lag lead first_value last_value nth_value likely unlikely likelihood";

/* A group is the text from a parenthesis to its partner, or from CASE to END. */
struct zn_token {
    struct zn_span text; /* of a name or a string, without the quotes */
    enum { TOKEN_SYMBOL, TOKEN_WORD, TOKEN_QUOTED, TOKEN_STRING, TOKEN_NUMBER, TOKEN_VALUE } type;
    enum zn_form form;        /* of a name */
    struct zn_token *group;   /* the start of the enclosing group, or null */
    struct zn_token *partner; /* of the start of a group: its end */
    struct zn_token *clause;  /* the last of CLAUSES in the enclosing group, or null */
};

/* The tokens from `first` to `last`. */
struct expression {
    struct zn_token *first, *last;
    enum zn_form form;
};

/* ---- tokens ---- */

static bool has_text(const struct zn_token *token, struct zn_span text)
{
    return token->text.n == text.n && text.n > 0 &&
           strncasecmp(token->text.at, text.at, text.n) == 0;
}

/* Whether the token is one of these keywords or symbols, which spaces separate. */
static bool is(const struct zn_token *token, const char *list)
{
    while (token && token->type <= TOKEN_WORD && *list != '\0') {
        size_t n = strcspn(list, " ");
        if (has_text(token, (struct zn_span){list, n}))
            return true;
        list += n + (list[n] == ' ');
    }
    return false;
}

static bool is_name(const struct zn_token *token)
{
    return (token->type == TOKEN_WORD || token->type == TOKEN_QUOTED) && !is(token + 1, "( .");
}

static bool is_quoted(const struct zn_token *token)
{
    return token->type == TOKEN_QUOTED || token->type == TOKEN_STRING;
}

static bool is_opener(const struct zn_token *token)
{
    return is(token, CLAUSES) || is(token, EQUALITIES) || is(token, OPENERS);
}

static bool is_unary_plus(const struct zn_token *token)
{
    return is(token, "+") &&
           (token[-1].type == TOKEN_SYMBOL ? !is(token - 1, ")") : is_opener(token - 1));
}

/* In `SELECT *` or `SELECT t.*`. */
static bool is_star(const struct zn_token *token)
{
    return is(token, "*") && is(token - 1, "SELECT DISTINCT ALL , .");
}

static const char *skip_word(const char *sql)
{
    while (isalnum((unsigned char)*sql) || *sql == '_' || *sql == '$' || (*sql & 0x80))
        sql++;
    return sql;
}

/* Skips comments too. */
static const char *skip_space(const char *sql)
{
    for (;;) {
        sql += strspn(sql, " \t\n\f\r;");
        if (strncmp(sql, "--", 2) == 0) {
            sql += strcspn(sql, "\n");
        } else if (strncmp(sql, "/*", 2) == 0) {
            const char *end = strstr(sql + 2, "*/");
            sql = end ? end + 2 : sql + strlen(sql);
        } else {
            return sql;
        }
    }
}

static const char *read_quoted(const char *sql, struct zn_token *token)
{
    const char quote = *sql == '[' ? ']' : *sql;
    const char *end = sql + 1;
    while (*end != '\0' && (*end != quote || end[1] == quote))
        end += *end == quote ? 2 : 1;
    token->text = (struct zn_span){sql + 1, (size_t)(end - sql - 1)};
    token->type = quote == '\'' ? TOKEN_STRING : TOKEN_QUOTED;
    return end + (*end != '\0');
}

/* Returns the rest of the query. */
static const char *read_token(const char *sql, struct zn_token *token)
{
    if (strchr("'\"`[", *sql))
        return read_quoted(sql, token);
    const char *end = sql + 1;
    if (isdigit((unsigned char)sql[*sql == '.'])) {
        token->type = TOKEN_NUMBER;
        end = skip_word(sql);
        end = *end == '.' ? skip_word(end + 1) : end;
        if (tolower((unsigned char)end[-1]) == 'e' && (*end == '+' || *end == '-'))
            end = skip_word(end + 1);
    } else if (strchr("?:@$", *sql)) {
        token->type = TOKEN_VALUE;
        end = skip_word(end);
    } else if (skip_word(sql) > sql) {
        token->type = TOKEN_WORD;
        end = skip_word(sql);
    } else if (strchr("<>=!|", *sql) || strncmp(sql, "->", 2) == 0) {
        end += strspn(end, "<>=|");
    }
    token->text = (struct zn_span){sql, (size_t)(end - sql)};
    return end;
}

static void link_groups(struct zn_uses *uses)
{
    struct zn_token *group = nullptr;
    struct zn_token *clause = nullptr;
    for (struct zn_token *token = uses->tokens; token < uses->tokens + uses->tokens_n; token++) {
        bool is_end = is(token, "END") && is(group, "CASE") && !is(token - 1, "WHEN THEN ELSE .");
        while (group && is(token, ")") && is(group, "CASE"))
            group = group->group;
        if (group && (is_end || is(token, ")"))) {
            group->partner = token;
            clause = group->clause;
            group = group->group;
        }
        if (is(token, CLAUSES) && !(is(token, "FROM") && is(token - 1, "DISTINCT")))
            clause = token;
        token->group = group;
        token->clause = clause;
        if (is(token, "( CASE")) {
            token->partner = uses->tokens + uses->tokens_n - 1;
            group = token;
            clause = nullptr;
        }
    }
}

void zn_uses_open(struct zn_uses *uses, struct zn_export *x, const char *sql)
{
    size_t n = 0;
    for (const char *rest = skip_space(sql); *rest != '\0'; n++)
        rest = skip_space(read_token(rest, &(struct zn_token){}));
    struct zn_token *tokens = zn_export_alloc(x, n + 2 * MARGIN, sizeof *tokens);
    *uses = (struct zn_uses){.x = x};
    if (!tokens)
        return;
    uses->tokens = tokens + MARGIN;
    uses->tokens_n = n;
    for (size_t i = 0; i < n; i++)
        sql = read_token(skip_space(sql), &uses->tokens[i]);
    link_groups(uses);
}

/* Returns the next token of the list in the same group, or null. */
static struct zn_token *find_next(const struct zn_token *start, struct zn_token *token,
                                  const char *list)
{
    for (; token->text.at && (!start->group || token < start->group->partner); token++)
        if (token->group == start->group && is(token, list))
            return token;
    return nullptr;
}

/* ---- names ---- */

/* Skips the columns from `own` up to `own_end`, because an alias does not hide those. */
static void mark(struct zn_uses *uses, struct zn_span name, enum zn_form form,
                 const struct zn_token *own, const struct zn_token *own_end)
{
    for (struct zn_token *token = uses->tokens; token < uses->tokens + uses->tokens_n; token++) {
        bool is_own = own && token > own && token < own_end && token->form != ZN_FORM_UNKNOWN;
        if (token->form < form && !is_own && has_text(token, name) && is_name(token)) {
            token->form = form;
            uses->has_marked = true;
        }
    }
}

void zn_uses_add_column(struct zn_uses *uses, const char *name, enum zn_form form)
{
    uses->reads_long |= form >= ZN_FORM_COLLATED;
    uses->reads_mixed |= form == ZN_FORM_MIXED;
    if (form != ZN_FORM_UNKNOWN)
        mark(uses, zn_span_of(name), form, nullptr, nullptr);
}

/* Includes the qualifiers, as in `main.sales.price`. */
static struct expression column_at(struct zn_token *name)
{
    struct zn_token *first = name;
    while (is(first - 1, "."))
        first -= 2;
    return (struct expression){first, name, name->form};
}

static bool is_computed(struct expression e)
{
    return is(e.first - 1, ARITHMETIC) || is(e.last + 1, ARITHMETIC);
}

/* Whether SQLite would convert the value to an integer, which it clamps to 64 bits. */
static bool is_clamped(struct expression e)
{
    static const char operators[] = "% & | << >> ~";
    const bool is_cast = is(e.first - 1, "(") && is(e.first - 2, "CAST") && is(e.last + 1, "AS");
    return is(e.first - 1, operators) || is(e.last + 1, operators) ||
           (is_cast && is(e.last + 2, "INT INTEGER BIGINT INT8 UNSIGNED"));
}

/* ---- comparisons ---- */

struct comparison {
    const struct zn_token *sign; /* the operator, or null if the expression is not compared */
    enum zn_form other;          /* of the other operand, if that is a column */
};

static enum zn_form form_of_operand(struct zn_token *name)
{
    while (is(name + 1, "."))
        name += 2;
    return is_computed(column_at(name)) ? ZN_FORM_UNKNOWN : name->form;
}

/* The operator of which the expression is a right operand, or null. */
static struct zn_token *operator_before(struct expression e)
{
    struct zn_token *token = e.first - 1;
    if (is(token, "( ,") && e.first->group && is(e.first->group - 1, "IN"))
        return e.first->group - 1;
    if (is(token, "FROM") && is(token - 1, "DISTINCT"))
        token -= 2;
    if (is(token, "NOT") && is(token - 1, "IS"))
        token--;
    if (is(token, "AND")) {
        do
            token--;
        while (token->text.at && token != e.first->group &&
               (token->group != e.first->group || !is(token, "AND BETWEEN")));
        return is(token, "BETWEEN") ? token : nullptr;
    }
    return is(token, EQUALITIES) || is(token, ORDERINGS) ? token : nullptr;
}

static struct comparison comparison_of(struct expression e)
{
    struct zn_token *token = operator_before(e);
    if (token)
        return (struct comparison){token, form_of_operand(token - 1 - is(token - 1, "NOT"))};
    token = e.last + 1 + is(e.last + 1, "NOT");
    if (!is(token, EQUALITIES) && !is(token, ORDERINGS))
        return (struct comparison){};
    return (struct comparison){token,
                               is(token, "BETWEEN") ? ZN_FORM_UNKNOWN : form_of_operand(token + 1)};
}

static bool is_number_column(enum zn_form form)
{
    return form == ZN_FORM_INTEGER || form == ZN_FORM_NUMERIC || form == ZN_FORM_COLLATED;
}

static bool is_right(struct comparison comparison, enum zn_form form)
{
    const struct zn_token *sign = comparison.sign;
    if (form == ZN_FORM_COLLATED || is(sign + 1 + is(sign + 1, "NOT"), "NULL"))
        return true;
    return is_number_column(comparison.other) || (form == ZN_FORM_MIXED && is(sign, EQUALITIES));
}

/* ---- following a value ---- */

enum verdict { VERDICT_RIGHT, VERDICT_WRONG, VERDICT_PASSED_ON };

/* Whether this path of json_extract() or ->> may lead to a long number. */
static bool may_select_long(const struct zn_uses *uses, const struct zn_token *path)
{
    struct zn_span name = path->text;
    if (path->type != TOKEN_STRING || is(path + 1, ", ||") || memchr(name.at, '"', name.n))
        return true;
    const char *dot = memrchr(name.at, '.', name.n);
    if (dot)
        name = zn_span_after(name, (size_t)(dot + 1 - name.at));
    const char *bracket = memchr(name.at, '[', name.n);
    if (bracket)
        name.n = (size_t)(bracket - name.at);
    uint64_t bits = zn_cell_member_bits(name);
    return name.n == 0 || zn_span_is(name, "$") || (uses->long_members & bits) == bits;
}

/* Includes the clauses FILTER and OVER. */
static struct expression call_at(struct zn_token *function, enum zn_form form)
{
    struct zn_token *last = function[1].partner;
    while (is(last + 1, "FILTER OVER"))
        last = last[2].partner ?: last + 2;
    return (struct expression){function, last, form};
}

/* What remains of a form without the column's affinity and collation. */
static enum zn_form detached(enum zn_form form)
{
    return form == ZN_FORM_COLLATED ? ZN_FORM_TEXT : form;
}

/* The expression is an argument of a function, or is in parentheses. */
static enum verdict leave_parentheses(struct zn_uses *uses, struct expression *e)
{
    struct zn_token *open = e->first->group;
    struct zn_token *function = open - 1;
    bool has_others = !is(e->first - 1, "( DISTINCT") || !is(e->last + 1, ")");
    if (is(function, CHOOSING) && (e->form != ZN_FORM_COLLATED || has_others))
        return VERDICT_WRONG;
    if (is(function, CHOOSING) || is(function, FORWARDING) ||
        (is(function, "json_extract") && may_select_long(uses, e->last + 2))) {
        *e = call_at(function, detached(e->form));
        return VERDICT_PASSED_ON;
    }
    if (is(function, "json_each json_tree")) {
        mark(uses, zn_span_of("value"), e->form, nullptr, nullptr);
        mark(uses, zn_span_of("atom"), e->form, nullptr, nullptr);
    }
    if (function->type == TOKEN_WORD && !is_opener(function))
        return VERDICT_RIGHT; /* any other function converts the value */
    *e = (struct expression){open, open->partner, e->form};
    return VERDICT_PASSED_ON;
}

/* The first result column has the number 1. */
static unsigned long number_of_column(struct expression e)
{
    unsigned long number = 1;
    for (const struct zn_token *token = e.first->clause; token < e.first; token++)
        number += token->group == e.first->group && is(token, ",");
    return number;
}

/* Whether ORDER BY refers to this result column by its number. A star may have any number. */
static bool is_sorted_by_number(struct expression e)
{
    struct zn_token *order = find_next(e.first, e.last, "ORDER");
    const unsigned long number = number_of_column(e);
    for (struct zn_token *by = order ? order + 1 : nullptr; by; by = find_next(order, by + 1, ","))
        if (by[1].type == TOKEN_NUMBER &&
            (is_star(e.last) || strtoul(by[1].text.at, nullptr, 10) == number))
            return true;
    return false;
}

static bool is_in_compound(const struct zn_uses *uses, const struct zn_token *token)
{
    return find_next(token, token->group ? token->group + 1 : uses->tokens, COMPOUNDS);
}

/* Whether the parenthesis starts a subquery whose columns a star can select. */
static bool is_table(const struct zn_token *open)
{
    return open && (is(open->clause, "FROM") || is(open - 1, "AS MATERIALIZED"));
}

/* The list in `WITH t(a, b) AS (...)` gives the columns of the subquery other names. */
static bool is_renamed(const struct zn_token *open)
{
    return open && is(open - 1, "AS") && is(open - 2, ")");
}

/* The columns of a compound have the names that its first SELECT gives them. */
static void mark_first_name(struct zn_uses *uses, struct expression e)
{
    struct zn_token *open = e.first->group;
    struct zn_token *first = find_next(e.first, open ? open + 1 : uses->tokens, "SELECT");
    struct zn_token *next = first;
    for (unsigned long n = number_of_column(e); next && n > 0; n--)
        next = find_next(first, next + 1, ", FROM WHERE UNION INTERSECT EXCEPT");
    const struct zn_token *order = find_next(first, first, "ORDER");
    const struct zn_token *group_end = open ? open->partner : uses->tokens + uses->tokens_n;
    if (next && first != e.first->clause && is_name(next - 1))
        mark(uses, next[-1].text, e.form, first, order ?: group_end);
}

/* The expression is a result column. */
static enum verdict leave_select(struct zn_uses *uses, struct expression *e)
{
    struct zn_token *select = e->first->clause;
    struct zn_token *open = select->group;
    if (is_in_compound(uses, select)) {
        e->form = detached(e->form);
        mark_first_name(uses, *e);
    }
    uses->has_text_table |= e->form != ZN_FORM_COLLATED && is_table(open);

    struct zn_token *name = e->last + 1 + is(e->last + 1, "AS");
    if (!is_name(name) || is(name, CLAUSES) || is(name, COMPOUNDS))
        name = e->last->form != ZN_FORM_UNKNOWN ? e->last : nullptr;
    const struct zn_token *end = find_next(select, select, "GROUP HAVING ORDER UNION");
    const struct zn_token *group_end = open ? open->partner : uses->tokens + uses->tokens_n;
    if (name)
        mark(uses, name->text, e->form, select, end ?: group_end);

    if (e->form != ZN_FORM_COLLATED && (is_renamed(open) || is_sorted_by_number(*e)))
        return VERDICT_WRONG;
    if (!open || (is(open - 1, "IN") && e->form == ZN_FORM_COLLATED))
        return VERDICT_RIGHT;
    *e = (struct expression){open, open->partner, detached(e->form)};
    return VERDICT_PASSED_ON;
}

/* Judges the use of an expression, or replaces it by the expression that passes its value on. */
static enum verdict step(struct zn_uses *uses, struct expression *e)
{
    assert(e->first && e->last);
    struct zn_token *group = e->first->group;
    const struct zn_token *clause = e->first->clause;
    if (is(e->last + 1, "-> ->>")) {
        e->last = e->last[2].partner ?: e->last + 2;
        return may_select_long(uses, e->last) ? VERDICT_PASSED_ON : VERDICT_RIGHT;
    }
    if (is_unary_plus(e->first - 1)) { /* it converts nothing, but removes the affinity */
        *e = (struct expression){e->first - 1, e->last, detached(e->form)};
        return VERDICT_PASSED_ON;
    }
    if (is_clamped(*e))
        return VERDICT_WRONG;
    if (is_computed(*e) || is(e->first - 1, "AS") || is(e->last + 1, "ISNULL NOTNULL LIKE GLOB"))
        return VERDICT_RIGHT;
    const struct comparison comparison = comparison_of(*e);
    if (comparison.sign)
        return is_right(comparison, e->form) ? VERDICT_RIGHT : VERDICT_WRONG;
    if (is(clause, "ORDER"))
        return e->form == ZN_FORM_COLLATED ? VERDICT_RIGHT : VERDICT_WRONG;
    if (is(clause, "GROUP PARTITION") || is(e->first - 1, "CASE WHEN"))
        return e->form != ZN_FORM_TEXT ? VERDICT_RIGHT : VERDICT_WRONG;
    if (is(clause, "SELECT"))
        return leave_select(uses, e);
    if (clause || !group)
        return VERDICT_RIGHT;
    if (is(group, "("))
        return leave_parentheses(uses, e);
    *e = (struct expression){group, group->partner, detached(e->form)};
    return VERDICT_PASSED_ON;
}

/* Returns false if the value is used wrongly. `e` is then the expression that is compared. */
static bool follow(struct zn_uses *uses, struct expression *e)
{
    enum verdict verdict;
    do
        verdict = step(uses, e);
    while (verdict == VERDICT_PASSED_ON);
    return verdict == VERDICT_RIGHT;
}

/* A star in a compound may stand for any column of long numbers, which then loses its collation.
 * Returns false if the compound is sorted, or if its columns get other names. */
static bool follow_compound_stars(struct zn_uses *uses, struct expression *e)
{
    struct zn_token *const end = uses->tokens + uses->tokens_n;
    for (struct zn_token *star = uses->tokens; star < end; star++) {
        if (!is_star(star) || !is_in_compound(uses, star))
            continue;
        const struct zn_token *open = star->group;
        *e = column_at(star);
        if (find_next(star, star, "ORDER") || is_renamed(open))
            return false;
        if (!is_table(open))
            continue;
        uses->has_text_table = true;
        for (const struct zn_token *token = uses->tokens; token < end; token++)
            if (token->form == ZN_FORM_COLLATED)
                mark(uses, token->text, ZN_FORM_TEXT, open, open->partner);
    }
    return true;
}

/* Whether ORDER BY has a number that may refer to a column of a star. `e` is then that star. */
static bool find_sorted_star(struct zn_uses *uses, struct expression *e)
{
    for (struct zn_token *star = uses->tokens; star < uses->tokens + uses->tokens_n; star++) {
        *e = column_at(star);
        if (is_star(star) && is_sorted_by_number(*e))
            return true;
    }
    return false;
}

/* Follows every name that has long numbers, including the aliases that it finds on the way. */
static bool follow_names(struct zn_uses *uses, struct expression *e)
{
    while (uses->has_marked) {
        uses->has_marked = false;
        for (size_t i = 0; i < uses->tokens_n; i++) {
            if (uses->tokens[i].form < ZN_FORM_COLLATED)
                continue;
            *e = column_at(&uses->tokens[i]);
            if (!follow(uses, e))
                return false;
        }
    }
    return !uses->has_text_table || !find_sorted_star(uses, e);
}

/* ---- the checks ---- */

static bool is_rounded_literal(const struct zn_token *token)
{
    return token->type == TOKEN_NUMBER && zn_span_is_number(token->text) &&
           !zn_number_fits_integer(token->text) && !zn_number_fits_double(token->text) &&
           !is(token - 1, "* /") && !is(token + 1, "* /");
}

static const char *hint_for(struct expression e)
{
    if (is_star(e.last))
        return "list the columns instead of the *";
    if (is_clamped(e))
        return "compute this in your program, or add 0 to the expression if the whole part of "
               "each value fits into 64 bits";
    return "compare or sort the column itself, or add 0 to the expression to round it";
}

bool zn_uses_check(struct zn_uses *uses)
{
    constexpr ptrdiff_t shown_max = 80;
    struct expression e;
    if (!uses->reads_long)
        return true;
    if (!follow_compound_stars(uses, &e) || !follow_names(uses, &e)) {
        const char *start = e.first->text.at - is_quoted(e.first);
        ptrdiff_t n = e.last->text.at + e.last->text.n + is_quoted(e.last) - start;
        zn_export_fail(
            uses->x, ZN_PROBLEM_USAGE, hint_for(e),
            "the query would %s %.*s %s, because it has numbers with more than %d digits",
            is_clamped(e) ? "cut" : "compare", (int)(n < shown_max ? n : shown_max), start,
            is_clamped(e) ? "to 64 bits" : "as text", ZN_DOUBLE_DIGITS);
    }
    for (const struct zn_token *t = uses->tokens; t < uses->tokens + uses->tokens_n; t++)
        if (is_rounded_literal(t))
            zn_export_fail(uses->x, ZN_PROBLEM_USAGE,
                           "put the number in single quotes, or pass it as the value of a ?",
                           "SQLite would round %.*s, because it has more than %d digits",
                           (int)t->text.n, t->text.at, ZN_DOUBLE_DIGITS);
    return !uses->x->has_failed;
}

/* Returns 0 after a failure. `highest` is the highest number of an earlier parameter. */
static int number_of(struct zn_uses *uses, sqlite3_stmt *statement, struct zn_span name,
                     int highest)
{
    if (zn_span_is(name, "?"))
        return highest + 1;
    const char *text = zn_export_copy(uses->x, name.at, name.n);
    if (text && *text == '?')
        return (int)strtol(text + 1, nullptr, 10);
    return text ? sqlite3_bind_parameter_index(statement, text) : 0;
}

static bool has_division(const struct zn_uses *uses)
{
    for (size_t i = 0; i < uses->tokens_n; i++)
        if (is(&uses->tokens[i], "/"))
            return true;
    return false;
}

/* Whether an integer may replace a whole decimal. SQLite would divide it as an integer. It also
 * differs from a stored decimal that is a rounded REAL, or that is text in JSON. */
static bool suits_integer(const struct zn_uses *uses, struct expression e, bool is_long)
{
    const struct comparison comparison = is_computed(e) ? (struct comparison){} : comparison_of(e);
    if (comparison.other == ZN_FORM_INTEGER)
        return true;
    if (!is_long)
        return false;
    return is_number_column(comparison.other) || (!uses->reads_mixed && !uses->reads_raw_json &&
                                                  (comparison.sign || !has_division(uses)));
}

void zn_uses_choose_parameters(struct zn_uses *uses, sqlite3_stmt *statement,
                               struct zn_long_value *values)
{
    const int values_n = sqlite3_bind_parameter_count(statement);
    for (int i = 0; i < values_n; i++)
        values[i].is_text = values[i].exists;
    int highest = 0;
    for (struct zn_token *token = uses->tokens; token < uses->tokens + uses->tokens_n; token++) {
        if (token->type != TOKEN_VALUE)
            continue;
        int number = number_of(uses, statement, token->text, highest);
        highest = number > highest ? number : highest;
        if (number < 1 || number > values_n)
            continue;
        struct zn_long_value *value = &values[number - 1];
        struct expression e = {token, token, uses->reads_raw_json ? ZN_FORM_TEXT : ZN_FORM_MIXED};
        value->is_integer = value->is_integer && suits_integer(uses, e, value->exists);
        if (!value->exists)
            continue;
        /* An expression that is no column has been computed in binary, so a REAL suits it. */
        if (value->is_float)
            value->is_text &= comparison_of(e).other == ZN_FORM_COLLATED;
        else
            value->is_text &= follow(uses, &e) && follow_names(uses, &e);
    }
}

bool zn_uses_allow_long_sums(struct zn_uses *uses)
{
    struct expression e;
    for (struct zn_token *token = uses->tokens; token < uses->tokens + uses->tokens_n; token++) {
        if (!is(token, "sum") || !is(token + 1, "("))
            continue;
        e = call_at(token, ZN_FORM_MIXED);
        if (!follow(uses, &e))
            return false;
    }
    return follow_names(uses, &e);
}
