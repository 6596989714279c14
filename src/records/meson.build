# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'effects.c': [],
  'key_part.c': [],
  'quota.c': [],
  'read_set.c': [],
  'records.c': ['marked', 'hooked'],
  'tree.c': [],
  'txn.c': ['marked'],
}
