# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'backup.c': ['cold'],
  'directory.c': ['cold'],
  'driver.c': [],
  'election.c': ['cold'],
  'explain.c': ['cold'],
  'host.c': ['cold'],
  'open.c': ['cold'],
  'operator.c': ['cold'],
  'pool.c': ['cold'],
  'rollout_driver.c': [],
  'settings.c': ['cold'],
  'suspect.c': ['cold'],
}
