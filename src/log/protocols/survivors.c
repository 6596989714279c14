/* SPDX-License-Identifier: MIT */
#include "log/protocols/survivors.h"

#include <assert.h>

bool zn_survivors_is_ahead(const struct zn_log_position *a, const struct zn_log_position *b)
{
    assert(a->log_id == b->log_id);
    if (a->term != b->term)
        return a->term > b->term;
    return a->index > b->index;
}

static bool is_candidate(const struct zn_log_position *position)
{
    return position->holds == ZN_LOG_HOLDS_STATE ||
           position->holds == ZN_LOG_HOLDS_DISPUTED_STATE ||
           position->holds == ZN_LOG_HOLDS_STOPPED_STATE;
}

/* A program whose `apply` has stopped may refuse to save, so it loses a tie. It still wins if it is
 * ahead, since entries would otherwise be lost. */
static bool is_better(const struct zn_log_position *a, const struct zn_log_position *b)
{
    if (zn_survivors_is_ahead(b, a))
        return false;
    return zn_survivors_is_ahead(a, b) || b->holds == ZN_LOG_HOLDS_STOPPED_STATE;
}

static int count_log(const struct zn_log_position *positions, int n, uint64_t log_id)
{
    int having_n = 0;
    for (int i = 0; i < n; i++)
        having_n += positions[i].holds != ZN_LOG_HOLDS_NOTHING && positions[i].log_id == log_id;
    return having_n;
}

int zn_survivors_choose(const struct zn_log_position *positions, int n)
{
    int best = ZN_SURVIVORS_NONE;
    int best_having_n = 0;
    bool is_tie = false;
    for (int i = 0; i < n; i++) {
        const struct zn_log_position *position = &positions[i];
        if (!is_candidate(position))
            continue;
        int having_n = count_log(positions, n, position->log_id);
        if (having_n > best_having_n) {
            best = i;
            best_having_n = having_n;
            is_tie = false;
        } else if (position->log_id != positions[best].log_id) {
            is_tie = is_tie || having_n == best_having_n;
        } else if (is_better(position, &positions[best])) {
            best = i;
        }
    }
    return is_tie ? ZN_SURVIVORS_TIE : best;
}
