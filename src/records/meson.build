# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'diff.c': [],
  'effects.c': [],
  'key_part.c': [],
  'quota.c': [],
  'read_set.c': [],
  'records.c': ['marked', 'hooked'],
  'scan.c': [],
  'tree.c': [],
  'txn.c': ['marked'],
}
