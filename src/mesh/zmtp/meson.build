# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'command.c': [],
  'null.c': [],
  'zmtp.c': [],
}
