# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'codec.c': [],
  'condition.c': [],
  'function_quota.c': ['cold'],
  'log_protocol.c': [],
}
