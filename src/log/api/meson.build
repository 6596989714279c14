# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'client.c': ['marked'],
  'collector.c': [],
  'local.c': [],
  'open.c': ['cold'],
  'result.c': [],
  'server.c': ['marked'],
}
