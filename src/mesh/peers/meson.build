# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'contact.c': [],
  'diagnostics.c': ['cold'],
  'keyed.c': ['cold'],
  'managed.c': ['cold'],
  'load.c': ['cold'],
  'parse.c': ['cold'],
  'peers.c': [],
  'placement.c': [],
  'revoked.c': [],
  'syntax.c': ['cold'],
  'zones.c': ['cold'],
}
