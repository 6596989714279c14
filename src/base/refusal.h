/* SPDX-License-Identifier: MIT */
/*
 * Every reason to refuse a connection, or the bytes of a message: name, unit, help. Each reason is
 * also a counter (mesh/core/counters.h).
 */
#ifndef ZN_BASE_REFUSAL_H
#define ZN_BASE_REFUSAL_H

/* clang-format off */
#define ZN_REFUSALS(X)                                                                             \
    X(not_zmtp, "connections",                                                                     \
      "connections whose first bytes were not a greeting of ZMTP 2 or later")                      \
    X(old_zmtp, "connections", "connections that used ZMTP 2 instead of version 3 or later")       \
    X(other_mechanism, "connections",                                                              \
      "connections with a security mechanism that is not accepted")                                \
    X(wrong_socket, "connections", "connections from an incompatible socket type")                 \
    X(early_message, "connections", "connections with a message before the end of the handshake")  \
    X(reserved_flags, "connections", "connections with a flag that ZMTP 3 does not define")        \
    X(frame_too_long, "connections", "connections with a frame above the limit")                   \
    X(bad_command, "connections", "connections with a malformed or unexpected command")            \
    X(error_command, "connections",                                                                \
      "connections that the other side refused with an ERROR command")                             \
    X(wrong_key, "connections",                                                                    \
      "connections with bytes that were not sealed with the right key, "                           \
      "or were changed or repeated")                                                               \
    X(unknown_key, "connections", "connections with a key that is not in the peers file")          \
    X(slow_handshake, "connections", "connections whose handshake took too long")                  \
    X(unauthenticated_full, "connections",                                                         \
      "unauthenticated connections that were evicted for new ones")                  \
    X(clients_full, "connections",                                                                 \
      "connections refused because the limit on clients was reached")                              \
    X(memory_full, "connections",                                                                  \
      "connections closed because the messages of all clients took too much memory")               \
    X(extra_frames, "messages", "messages with more than one frame after their envelope")          \
    X(bad_envelope, "messages", "messages whose envelope had too many frames or bytes")            \
    X(empty_message, "messages", "empty messages")                                                 \
    X(bad_protobuf, "messages", "bytes that are not a protobuf Body")                              \
    X(oversize, "messages", "messages above the size limit")                                       \
    X(over_limit, "messages", "well-formed messages with a field above its limit")                 \
    X(unknown_type, "messages", "messages of a type that does not exist")                          \
    X(unknown_kind, "messages", "messages of a kind that does not exist or was not expected")     \
    X(stranger, "messages", "messages from clients without a key on hosts that are not admitted")
/* clang-format on */

enum zn_refusal {
    ZN_REFUSED_NOT,
#define ZN_REFUSAL_ENUM(name, unit, help) ZN_REFUSED_##name,
    ZN_REFUSALS(ZN_REFUSAL_ENUM)
#undef ZN_REFUSAL_ENUM
        ZN_REFUSALS_N
};

#endif
