# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'array.c': [],
  'blob.c': [],
  'buffer.c': [],
  'errors.c': [],
  'fair_queue.c': [],
  'heap.c': [],
  'histogram.c': [],
  'host_port.c': ['cold'],
  'id.c': [],
  'index.c': [],
  'key.c': [],
  'logger.c': [],
  'nearest.c': ['cold'],
  'parse.c': [],
  'quota.c': [],
  'rand.c': [],
  'ranges.c': [],
  'remedy.c': ['cold'],
  'shard_name.c': [],
}
