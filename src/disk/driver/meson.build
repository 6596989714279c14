# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'append.c': ['marked'],
  'budget.c': ['marked', 'hooked'],
  'compaction.c': ['marked'],
  'damaged_files.c': [],
  'directory.c': [],
  'jobs.c': [],
  'logstore.c': [],
  'metadata.c': [],
  'open.c': ['marked'],
  'read.c': [],
  'scrubber.c': ['marked'],
  'snapshots.c': ['marked'],
  'space.c': ['marked'],
  'wal_recovery.c': ['marked'],
  'wal_ring.c': ['marked'],
}
