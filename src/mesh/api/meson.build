# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'accessors.c': [],
  'call.c': [],
  'keys.c': ['cold'],
  'node.c': ['cold'],
  'queue.c': [],
  'status.c': ['cold'],
  'update.c': ['cold'],
}
