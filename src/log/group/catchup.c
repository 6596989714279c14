/* SPDX-License-Identifier: MIT */
#include "log/group/catchup.h"

#include <assert.h>
#include <stdlib.h>

#include "log/group/internal.h"
#include "log/group/memory.h"
#include "log/group/outbox.h"
#include "mesh/loop/limits.h"
#include "raft/limits.h"

struct zn_catchup_read {
    struct zn_entries_read entries; /* first */
    bool is_done;                   /* until then, the store owns `entries` */
    int to;
    uint64_t sent_us;               /* when the follower last got some of the entries */
    struct zn_raft_message message; /* that waits for the entries */
};

static void set_read(struct zn_group *group, int to, struct zn_catchup_read *read)
{
    struct zn_catchup_read *former = group->catchup.reads[to];
    if (former) {
        assert(former->is_done);
        zn_entries_free(&former->entries.wal.entries);
        free(former);
    }
    group->catchup.reads[to] = read;
    group->roster.replicas[to].is_pinned = read != NULL;
}

void zn_catchup_release(struct zn_group *group)
{
    for (int slot = 0; slot < group->roster.n; slot++)
        if (group->catchup.reads[slot] && group->catchup.reads[slot]->is_done)
            set_read(group, slot, NULL);
}

void zn_catchup_shrink(struct zn_group *group)
{
    for (int slot = 0; slot < group->roster.n; slot++) {
        const struct zn_catchup_read *read = group->catchup.reads[slot];
        if (read && read->is_done && group->actor.now_us >= read->sent_us + ZN_IDLE_PERIOD_US)
            set_read(group, slot, NULL);
    }
}

static void report_sent(struct zn_group *group, const struct zn_raft_message *m, uint32_t entries_n)
{
    zn_raft_sent_from_wal(group->raft, group->actor.now_us, m->to, m->append_entries.prev_log_index,
                          entries_n);
}

static bool has_entry(const struct zn_wal_entries *wal, uint64_t index)
{
    return wal->first <= index && index < wal->first + wal->entries.n;
}

/* Fills in as many entries as a message may have. */
static void send_entries(struct zn_group *group, int to, struct zn_raft_message m)
{
    const struct zn_wal_entries *wal = &group->catchup.reads[to]->entries.wal;
    struct zn_raft_append_entries *append = &m.append_entries;
    assert(has_entry(wal, append->prev_log_index + 1));
    assert(append->entries_n == 0);
    uint64_t skipped_n = append->prev_log_index + 1 - wal->first;
    uint64_t left_n = wal->entries.n - skipped_n;
    append->prev_log_term = skipped_n > 0 ? wal->entries.at[skipped_n - 1].term : wal->before_term;
    append->entries = wal->entries.at + skipped_n;

    uint64_t bytes = 0;
    while (append->entries_n < left_n && append->entries_n < ZN_RAFT_MESSAGE_ENTRIES_MAX &&
           bytes < ZN_RAFT_MESSAGE_BYTES_MAX) {
        bytes += zn_raft_entry_bytes(&append->entries[append->entries_n]);
        append->entries_n++;
    }
    ZN_SOMETIMES(true, "a follower is served from the WAL");
    ZN_SOMETIMES(m.term != zn_group_raft_status(group).term,
                 "the term changes while the WAL is read");
    group->catchup.reads[to]->sent_us = group->actor.now_us;
    zn_outbox_send_raft(group, &m, NULL);
    report_sent(group, &m, append->entries_n);
    if (append->entries_n == left_n && wal->cursor.number == 0)
        set_read(group, to, NULL);
}

void zn_catchup_entries_read(struct zn_group *group, struct zn_entries_read *entries)
{
    struct zn_catchup_read *read = (struct zn_catchup_read *)entries;
    read->is_done = true;
    if (zn_group_is_stopped(group))
        return;
    zn_outbox_resume(group, read->to);
    if (entries->wal.entries.n > 0) {
        send_entries(group, read->to, read->message);
    } else {
        report_sent(group, &read->message, 0);
        set_read(group, read->to, NULL);
    }
}

void zn_catchup_send(struct zn_group *group, const struct zn_raft_message *m)
{
    assert(m->type == ZN_RAFT_MSG_APPEND_ENTRIES);
    int to = zn_roster_find_id(&group->roster, m->to);
    if (to == ZN_NO_SLOT)
        return; /* Raft retries, as after a lost message */
    struct zn_catchup_read *read = group->catchup.reads[to];
    if (read && !read->is_done)
        return; /* one read at a time for each follower; Raft retries */
    uint64_t first_index = m->append_entries.prev_log_index + 1;
    if (read && has_entry(&read->entries.wal, first_index)) {
        send_entries(group, to, *m);
        return;
    }

    const struct zn_wal_cursor cursor = read ? read->entries.wal.cursor : (struct zn_wal_cursor){0};
    set_read(group, to, NULL);
    uint64_t commit_index = zn_group_raft_status(group).commit_index;
    bool is_in_wal = zn_logstore_has_entry(group->store, first_index, commit_index);
    read = is_in_wal && !ZN_BUGGIFY(NEEDLESS_SNAPSHOT) ? malloc(sizeof *read) : NULL;
    if (read)
        *read = (struct zn_catchup_read){
            .to = to,
            .message = *m,
            .entries.wal.first = first_index,
            .entries.wal.cursor = cursor,
            .entries.wal.bytes_max = zn_group_read_bytes_max(group),
        };
    if (!read || !zn_logstore_read_entries(group->store, &read->entries, commit_index)) {
        free(read);
        report_sent(group, m, 0); /* Raft sends a snapshot instead */
        return;
    }
    set_read(group, to, read);
    zn_outbox_pause_for_disk(group, to);
}
