# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'choice.c': ['cold'],
  'client.c': ['cold'],
  'destination.c': ['cold'],
  'mount.c': ['cold'],
  'overwrite.c': ['cold'],
  'rotation.c': ['cold'],
  'schedule.c': ['cold'],
  'search.c': ['cold'],
}
