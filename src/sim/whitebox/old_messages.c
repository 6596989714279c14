/* SPDX-License-Identifier: MIT */
/*
 * Raft allows the network to delay and duplicate its messages, which TCP never does. So with
 * ZN_BUGGIFY(REPEATED_MESSAGE), a message is followed by an earlier one of the same process.
 */
#include <string.h>

#include "base/simulation.h"
#include "log/group/driver.h"
#include "sim/kernel/memory.h"
#include "sim/whitebox/wrap.h"
#include "sim/world.h"

#define KEPT_MAX 32

/* They also reach the receiver's next process. */
static struct old_message {
    uint64_t incarnation; /* of its sender; 0: there is none */
    struct zn_protocol_header header;
    uint8_t *body;
    size_t bytes;
} kept[SIM_REPLICAS_MAX][KEPT_MAX];

SIM_WRAP(zn_driver_receive);
void __wrap_zn_driver_receive(struct zn_group *group, int peer, uint64_t incarnation,
                              const struct zn_protocol_header *header, struct zn_reader body)
{
    __real_zn_driver_receive(group, peer, incarnation, header, body);
    if (header->type != ZN_PROTOCOL_MSG_RAFT || !ZN_BUGGIFY(REPEATED_MESSAGE))
        return;
    uint32_t slot = sim_random_below(KEPT_MAX);
    struct old_message *old = &kept[sim_this_host()->number][slot];
    if (old->incarnation == incarnation && old->header.name_hash == header->name_hash)
        __real_zn_driver_receive(group, peer, incarnation, &old->header,
                                 (struct zn_reader){old->body, old->body + old->bytes});
    /* The higher its slot, the older a message gets. */
    if (old->incarnation != 0 && !sim_one_in(slot + 1))
        return;
    size_t bytes = zn_reader_left(&body);
    sim_free(old->body);
    *old = (struct old_message){incarnation, *header, sim_alloc(bytes), bytes};
    memcpy(old->body, body.at, bytes);
}
