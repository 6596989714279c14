# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'burst.c': [],
  'commands.c': [],
  'follow.c': [],
  'inbound.c': [],
  'log_hints.c': [],
  'long_polls.c': [],
  'loop.c': [],
  'node.c': [],
  'notifications.c': [],
  'outbound.c': [],
  'post.c': [],
  'queue.c': [],
  'relay.c': [],
  'results.c': [],
  'update.c': ['cold'],
}
