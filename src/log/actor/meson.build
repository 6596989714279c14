# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'actor.c': [],
  'board.c': [],
  'bootstrap_events.c': ['cold'],
  'bundles.c': ['marked'],
  'datadir.c': ['cold'],
  'events.c': ['cold'],
  'replicas.c': [],
  'schedule.c': ['marked'],
}
