# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'cipher.c': [],
  'curve.c': [],
  'pair.c': ['cold'],
}
