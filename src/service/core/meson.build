# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'census.c': [],
  'core.c': ['marked'],
  'item.c': [],
  'keys.c': ['marked'],
  'release.c': [],
  'requests.c': ['cold'],
  'sandbox.c': [],
  'scheduler.c': ['marked'],
  'slice.c': [],
  'steps.c': ['marked'],
  'store.c': [],
  'work.c': ['marked'],
}
