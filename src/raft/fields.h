/* SPDX-License-Identifier: MIT */
/*
 * The fields that each type of message has on the wire, after the common header
 * (docs/reference/wire.md, "Raft"). Encoder and decoder walk the same table, so they cannot differ.
 */
#ifndef ZN_RAFT_FIELDS_H
#define ZN_RAFT_FIELDS_H

#include <string.h>

#include "raft/message.h"

/* A member of struct zn_raft_message. */
struct zn_raft_field {
    const char *name; /* as written in C, such as "append_entries.round" */
    uint8_t offset;
    bool is_flag; /* a bool; otherwise a uint64_t */
};

/* Returns the fields of a message type, in their order on the wire. A field without a name ends the
 * list. */
const struct zn_raft_field *zn_raft_fields(enum zn_raft_message_type type);

static inline uint64_t zn_raft_field_get(const struct zn_raft_message *m,
                                         const struct zn_raft_field *field)
{
    const void *member = (const char *)m + field->offset;
    if (field->is_flag)
        return *(const bool *)member;
    uint64_t value;
    memcpy(&value, member, sizeof value);
    return value;
}

static inline void zn_raft_field_set(struct zn_raft_message *m, const struct zn_raft_field *field,
                                     uint64_t value)
{
    void *member = (char *)m + field->offset;
    if (field->is_flag)
        *(bool *)member = value != 0;
    else
        memcpy(member, &value, sizeof value);
}

/* Returns how many entries may follow the fields of this message type. Such entries are the log
 * entries of an AppendEntries, or a configuration. */
uint32_t zn_raft_message_entries_max(enum zn_raft_message_type type);
/* Sets *entries to the entries of a message, and returns their number. */
uint32_t zn_raft_message_entries(const struct zn_raft_message *m,
                                 const struct zn_raft_entry **entries);
void zn_raft_message_set_entries(struct zn_raft_message *m, const struct zn_raft_entry *entries,
                                 uint32_t n);

#endif
