/* SPDX-License-Identifier: MIT */
/* proto/zmqnet.proto describes what we write: protobuf-c, with code generated from it, knows every
 * field of our messages, and writes the same bytes again. */
#include "unit.h"

#include <stdlib.h>

#include "wire_driver.h"
#include "zmqnet.pb-c.h"

/* The proto has every outcome and cause of zmqnet.h under the same name and value, and no other. */
TEST(numbers_are_those_of_the_header)
{
    unsigned outcomes_n = 1, causes_n = 0; /* the proto's outcome NONE is none of ours */
#define SAME_OUTCOME(name, value, text)                                                            \
    assert_int_equal(ZMQNET__WIRE__OUTCOME__##name, value);                                        \
    outcomes_n++;
    ZMQNET_OUTCOMES(SAME_OUTCOME)
#undef SAME_OUTCOME
#define SAME_CAUSE(name, value, text)                                                              \
    assert_int_equal(ZMQNET__WIRE__DELIVERY__CAUSE__##name, value);                                \
    causes_n++;
    ZMQNET_CAUSES(SAME_CAUSE)
#undef SAME_CAUSE
    assert_int_equal(zmqnet__wire__outcome__descriptor.n_values, outcomes_n);
    assert_int_equal(zmqnet__wire__delivery__cause__descriptor.n_values, causes_n);
}

static bool has_unknown_field(const ProtobufCMessage *m)
{
    for (unsigned i = 0; i < m->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *f = &m->descriptor->fields[i];
        if (f->type != PROTOBUF_C_TYPE_MESSAGE)
            continue;
        const void *at = (const char *)m + f->offset;
        size_t n = *(ProtobufCMessage *const *)at != NULL;
        if (f->label == PROTOBUF_C_LABEL_REPEATED) {
            n = *(const size_t *)(const void *)((const char *)m + f->quantifier_offset);
            at = *(const void *const *)at;
        }
        for (size_t k = 0; k < n; k++)
            if (has_unknown_field(((ProtobufCMessage *const *)at)[k]))
                return true;
    }
    return m->n_unknown_fields > 0;
}

static void is_described(const struct zn_msg *msg)
{
    struct buf ours = {0};
    pack(&ours, msg);
    Zmqnet__Wire__Body *body = zmqnet__wire__body__unpack(NULL, ours.n, ours.at);
    assert_non_null(body);
    assert_false(has_unknown_field(&body->base));
    assert_int_equal(zmqnet__wire__body__get_packed_size(body), ours.n);
    uint8_t *theirs = malloc(ours.n + 1);
    zmqnet__wire__body__pack(body, theirs);
    assert_memory_equal(theirs, ours.at, ours.n);
    zmqnet__wire__body__free_unpacked(body, NULL);
    free(theirs);
    free(ours.at);
}

TEST(every_field_is_described)
{
    struct zn_msg msg;
    for (size_t i = 0; i < GOLDENS; i++) {
        msg = golden_msg(i);
        is_described(&msg);
        zn_blob_drop(&msg.body);
    }
    widest(&msg, ZN_ERROR, ZN_REQUEST, blob("text"));
    is_described(&msg);
    zn_blob_drop(&msg.body);
}
