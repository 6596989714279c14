# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'codec.c': [],
  'log_protocol.c': [],
}
