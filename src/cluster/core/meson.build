# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'document.c': ['cold'],
  'edit.c': ['cold'],
  'token.c': ['cold'],
  'view.c': ['cold'],
}
