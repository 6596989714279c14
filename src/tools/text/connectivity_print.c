/* SPDX-License-Identifier: MIT */
/*
 * Prints the connectivity matrix for `zmqnet status`, as text or JSON. Pure; one thread.
 */
#include <string.h>

#include "tools/text/connectivity.h"
#include "tools/text/hints.h"

#define WORDS_MAX 12   /* replicas; a larger table has a letter for each connection */
#define LETTERS_MAX 64 /* a wider table fits no terminal; the list of broken links remains */
#define NAMES_MAX 16   /* in a sentence */

static void put_names(const struct zn_connectivity *m, const struct zn_set *set,
                      struct zn_text *out)
{
    int n = zn_set_count(set);
    int shown = 0;
    ZN_SET_EACH (i, set) {
        if (shown == NAMES_MAX && n > NAMES_MAX + 1) {
            zn_text_printf(out, " and %d more", n - shown);
            return;
        }
        zn_text_printf(out, "%s%s", shown > 0 ? ", " : "", m->names[i]);
        shown++;
    }
}

/* ---- the table ---- */

static const char *state_word(const struct zn_connectivity *m, int from, int to)
{
    const struct zn_link_report *cell = &m->cells[from][to];
    if (from == to)
        return "-";
    if (!zn_set_has(&m->known, from))
        return "?";
    return cell->absent ? "absent" : zmqnet_state_name(cell->state);
}

/* Whether this row is gossip rather than the replica's own answer. */
static bool is_relayed(const struct zn_connectivity *m, int i)
{
    return zn_set_has(&m->known, i) && !zn_set_has(&m->answered, i);
}

/* A column for each replica, or with `letters` only a letter. */
static void put_table(const struct zn_connectivity *m, bool letters, struct zn_text *out)
{
    size_t table = out->n;
    if (!letters) {
        zn_text_add(out, "  from");
        for (int i = 0; i < m->n; i++)
            zn_text_printf(out, "\t%s", m->names[i]);
        zn_text_add(out, "\n");
    }
    for (int i = 0; i < m->n; i++) {
        if (letters && !zn_set_has(&m->known, i))
            continue;
        zn_text_printf(out, letters ? "  %s\t" : "  %s", m->names[i]);
        for (int k = 0; k < m->n; k++)
            zn_text_printf(out, letters ? "%.1s" : "\t%s", state_word(m, i, k));
        if (is_relayed(m, i))
            zn_text_printf(out, "\treported %s ago", ZN_DURATION(m->age_us[i]));
        zn_text_add(out, "\n");
    }
    zn_text_columns(out, table);
    if (letters)
        zn_text_add(out,
                    "  each letter is one replica, in the order of the peers file:\n"
                    "  u = up, d = down, s = suspect, c = connecting or closing, a = absent\n");
}

/* ---- broken links ---- */

static void put_cause(const char *endpoint, enum zmqnet_cause cause, struct zn_text *out)
{
    if (cause != ZMQNET_CAUSE_NONE)
        zn_text_printf(out, " (%s)", ZN_CAUSE(endpoint, cause));
}

/* The replicas that `from` cannot reach for this cause, without the lost ones. */
static struct zn_set unreachable_from(const struct zn_connectivity *m, int from,
                                      enum zmqnet_cause cause)
{
    struct zn_set set = {0};
    for (int i = 0; i < m->n; i++)
        if (zn_connectivity_is_down(m, from, i) && m->cells[from][i].cause == cause &&
            !zn_set_has(&m->lost, i))
            zn_set_add(&set, i);
    return set;
}

/* Replicas that miss the same replicas for the same cause share one line, printed for the first
 * such link. */
static void put_broken_links(const struct zn_connectivity *m, int from, int to, struct zn_text *out)
{
    const struct zn_link_report *cell = &m->cells[from][to];
    const char *endpoint = cell->endpoint;
    const struct zn_set all_to = unreachable_from(m, from, cell->cause);
    struct zn_set all_from = {0};
    if (zn_set_next(&all_to, 0) != to)
        return;
    for (int i = 0; i < m->n; i++) {
        const struct zn_set others = unreachable_from(m, i, cell->cause);
        if (memcmp(&others, &all_to, sizeof others) != 0)
            continue;
        if (i < from)
            return;
        zn_set_add(&all_from, i);
        if (strcmp(m->cells[i][to].endpoint, endpoint) != 0)
            endpoint = "";
    }
    put_names(m, &all_from, out);
    zn_text_add(out, " cannot reach ");
    put_names(m, &all_to, out);
    put_cause(zn_set_count(&all_to) == 1 ? endpoint : "", cell->cause, out);
    zn_text_add(out, "\n");
}

/* ---- conclusions ---- */

static void put_set(const struct zn_connectivity *m, const struct zn_set *set, struct zn_text *out)
{
    const struct zn_set others = zn_set_minus(zn_connectivity_all(m), *set);
    int n = zn_set_count(set);
    bool few_others = m->n > WORDS_MAX && m->n - n < n;
    if (n == 0 || n == m->n) {
        zn_text_add(out, n == 0 ? "none" : "all");
        return;
    }
    if (few_others) {
        zn_text_add(out, "all but ");
        put_names(m, &others, out);
    } else {
        put_names(m, set, out);
    }
}

static void put_fix(const struct zn_connectivity *m, struct zn_text *out)
{
    const char *from = m->names[m->fix_from];
    const char *to = m->names[m->fix_to];
    const struct zn_link_report *cell = &m->cells[m->fix_from][m->fix_to];
    if (m->fix_from == m->fix_to)
        return;
    if (zn_set_has(&m->lost, m->fix_to)) {
        /* Behind a proxy, no refusal follows the end of the last connection. */
        bool has_exited = cell->cause == ZMQNET_CAUSE_REFUSED || cell->cause == ZMQNET_CAUSE_LEFT;
        const char *remedy = ZN_REMEDY(to, cell->cause, m->is_managed);
        if (cell->differs && !m->is_managed)
            remedy = "its peers file differs. Give it the same file as the other replicas, and "
                     "start it if it is down";
        else if (m->has_log && has_exited)
            remedy = "start it with its program and data directory. If it exits again, its log "
                     "messages say why";
        zn_text_printf(out, "fix first: %s%s%s\n", to, remedy[0] != '\0' ? ": " : "", remedy);
        return;
    }
    zn_text_printf(out, "fix first: %s -> %s", from, to);
    put_cause(cell->endpoint, cell->cause, out);
    if (cell->cause == ZMQNET_CAUSE_UNLISTED)
        zn_text_printf(out, ": %s", ZN_REMEDY(to, cell->cause, m->is_managed));
    zn_text_add(out, "\n");
}

void zn_connectivity_text(const struct zn_connectivity *m, struct zn_text *out)
{
    if (m->n <= WORDS_MAX && !zn_set_is_empty(&m->known))
        put_table(m, false, out);
    else if (m->n <= LETTERS_MAX && !zn_set_is_empty(&m->known) && !zn_connectivity_is_full(m))
        put_table(m, true, out);
    if (zn_connectivity_is_full(m)) {
        zn_text_add(out, "all replicas reach each other\n");
        return;
    }
    ZN_SET_EACH (i, &m->lost) {
        const struct zn_link_report *cell = &m->cells[zn_set_next(&m->known, 0)][i];
        zn_text_printf(out, "no replica reaches %s", m->names[i]);
        put_cause(cell->endpoint, cell->cause, out);
        zn_text_add(out, "\n");
    }
    for (int i = 0; i < m->n; i++)
        for (int k = 0; k < m->n; k++)
            if (zn_connectivity_is_down(m, i, k) && !zn_set_has(&m->lost, k))
                put_broken_links(m, i, k, out);
    zn_text_printf(out, "largest fully connected group: %s%d/%d, ", m->exact ? "" : "at least ",
                   zn_set_count(&m->connected), m->n);
    put_set(m, &m->connected, out);
    zn_text_printf(out, "\nreplicas that reach a majority (%d/%d): ", m->n / 2 + 1, m->n);
    put_set(m, &m->majority, out);
    zn_text_add(out, "\n");
    put_fix(m, out);
}

/* ---- JSON ---- */

static void names_json(const struct zn_connectivity *m, const struct zn_set *set,
                       struct zn_text *out)
{
    ZN_SET_EACH (i, set)
        zn_json_add(out, "%s", m->names[i]);
}

static void row_json(const struct zn_connectivity *m, int i, struct zn_text *out)
{
    bool known = zn_set_has(&m->known, i);
    const char *source = "none";
    if (is_relayed(m, i))
        source = "others";
    else if (known)
        source = "itself";
    zn_json_add(out, "{'from':%s,'source':%s", m->names[i], source);
    if (is_relayed(m, i))
        zn_json_add(out, "'age_us':%ju", m->age_us[i]);
    zn_json_add(out, "'to':{");
    for (int k = 0; k < m->n && known; k++)
        zn_json_add(out, "%s:%s", m->names[k], i == k ? "self" : state_word(m, i, k));
    zn_json_add(out, "}}");
}

static void connection_json(const struct zn_connectivity *m, int from, int to, struct zn_text *out)
{
    zn_json_add(out, "{'from':%s,'to':%s,'cause':%s}", m->names[from], m->names[to],
                zmqnet_cause_text(m->cells[from][to].cause));
}

void zn_connectivity_json(const struct zn_connectivity *m, struct zn_text *out)
{
    zn_json_add(out, "'matrix':[");
    for (int i = 0; i < m->n; i++)
        row_json(m, i, out);
    zn_json_add(out, "],'broken_links':[");
    for (int i = 0; i < m->n; i++)
        for (int k = 0; k < m->n; k++)
            if (zn_connectivity_is_down(m, i, k))
                connection_json(m, i, k, out);
    zn_json_add(out, "],'connected':[");
    names_json(m, &m->connected, out);
    zn_json_add(out, "],'exact':%hhd,'majority':[", m->exact);
    names_json(m, &m->majority, out);
    zn_json_add(out, "]");
    if (m->fix_from != m->fix_to) {
        zn_json_add(out, "'fix_first':");
        connection_json(m, m->fix_from, m->fix_to, out);
    }
}
