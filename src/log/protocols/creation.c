/* SPDX-License-Identifier: MIT */
#include "log/protocols/creation.h"

enum zn_stance zn_creation_stance(const struct zn_creation_facts *facts)
{
    if (facts->is_requested)
        return ZN_STANCE_REQUESTED;
    if (facts->past == ZN_PAST_EXISTED)
        return ZN_STANCE_OBJECTS;
    /* The option may be left over from an earlier restore, and would then bring back old data. */
    if (facts->restores)
        return facts->is_reachable ? ZN_STANCE_OBJECTS : ZN_STANCE_WILLING;
    if (facts->has_backups)
        return ZN_STANCE_OBJECTS;
    bool is_added = facts->has_other_log || facts->past == ZN_PAST_ADDED;
    return facts->is_reachable && !is_added ? ZN_STANCE_PASSIVE : ZN_STANCE_WILLING;
}
