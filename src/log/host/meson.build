# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'blocker.c': ['cold'],
  'creation.c': ['cold'],
  'groups.c': [],
  'log.c': [],
  'logs.c': ['marked'],
  'route.c': [],
  'shards/bootstrap_driver.c': ['cold'],
  'shards/generations.c': ['cold'],
  'shards/heartbeats.c': ['marked'],
  'shards/moves.c': ['cold', 'marked'],
  'shards/shard.c': ['marked'],
  'shards/shard_map.c': [],
  'shards/shards.c': [],
  'shards/startup.c': ['cold'],
  'shards/summary.c': ['cold'],
  'waiters.c': [],
}
