# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'census.c': [],
  'core.c': ['marked'],
  'cron.c': [],
  'deploy.c': ['marked'],
  'holds.c': [],
  'item.c': [],
  'keys.c': ['marked'],
  'manifest.c': [],
  'migration.c': ['marked'],
  'release.c': [],
  'requests.c': ['cold'],
  'rollout.c': ['marked'],
  'sandbox.c': [],
  'scheduler.c': ['marked'],
  'slice.c': [],
  'steps.c': ['marked'],
  'store.c': [],
  'work.c': ['marked'],
}
