/* SPDX-License-Identifier: MIT */
/*
 * zmqnet-raft-sim: the proof of src/raft. Its program has a hash of all entries, so that replicas
 * reply alike only if they have applied the same ones in the same order.
 */
#include <stdlib.h>

#include "zmqnet_test.h"

static void *new_hash(void) { return calloc(1, sizeof(uint64_t)); }

static int apply(const struct zmqnet_entry *entry, const void **reply, size_t *reply_bytes,
                 void *arg)
{
    uint64_t *hash = arg;
    *hash = (*hash ^ entry->id.seq) * 0x9e3779b97f4a7c15u;
    *reply = hash;
    *reply_bytes = sizeof *hash;
    return 0;
}

static int save(FILE *to, void *hash)
{
    return fwrite(hash, sizeof(uint64_t), 1, to) == 1 ? 0 : -1;
}

static int load(FILE *from, const struct zmqnet_snapshot *snapshot, void *hash)
{
    (void)snapshot;
    return fread(hash, sizeof(uint64_t), 1, from) == 1 ? 0 : -1;
}

int main(int argc, char **argv)
{
    static const struct zmqnet_test test = {
        .log = {.apply = apply, .save = save, .load = load}, .open = new_hash, .close = free};
    return zmqnet_test_main(argc, argv, &test);
}
