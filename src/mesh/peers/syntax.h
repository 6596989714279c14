/* SPDX-License-Identifier: MIT */
#ifndef ZN_MESH_PEERS_SYNTAX_H
#define ZN_MESH_PEERS_SYNTAX_H

#include <jansson.h>

/* Returns the usual mistake that made Jansson refuse the text of a peers file, with its remedy.
 * Returns nullptr if Jansson's own description is the best that is known. */
[[nodiscard]] const char *zn_syntax_cause(const char *text, size_t text_bytes,
                                          const json_error_t *error);

#endif
