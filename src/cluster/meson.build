# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'changes.c': ['cold'],
  'creation.c': ['cold'],
  'damage.c': ['cold'],
  'directory.c': ['cold'],
  'install.c': ['cold'],
  'inventory.c': ['cold'],
  'join.c': ['cold'],
  'old_copies.c': ['cold'],
  'open.c': ['cold'],
  'operations.c': ['cold'],
  'recover.c': ['cold'],
  'server.c': ['cold'],
  'sources.c': ['cold'],
  'state.c': ['cold'],
  'sync.c': ['cold'],
  'system_log.c': ['cold'],
  'thread.c': ['cold'],
}
