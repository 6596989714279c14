# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'backup.c': ['cold'],
  'directory.c': ['cold'],
  'open.c': ['cold'],
  'settings.c': ['cold'],
}
