# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'compaction.c': ['cold', 'marked'],
  'datadir.c': ['cold'],
  'fault.c': ['cold'],
  'header.c': [],
  'history.c': ['marked'],
  'inspect.c': ['cold'],
  'io.c': [],
  'logdir.c': ['cold', 'marked'],
  'manifest.c': ['cold'],
  'metadata.c': ['cold'],
  'mirror.c': ['cold', 'marked'],
  'move.c': ['marked'],
  'names.c': ['cold'],
  'quarantine.c': ['cold', 'marked'],
  'removal.c': ['cold', 'marked'],
  'scrub.c': [],
  'segment.c': [],
  'snapshot_file.c': ['marked'],
  'snapshots.c': ['cold', 'marked'],
  'wal.c': ['marked'],
}
