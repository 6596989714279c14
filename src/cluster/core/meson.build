# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'catalog.c': ['cold'],
  'document.c': ['cold'],
  'edit.c': ['cold'],
  'life.c': ['cold'],
  'token.c': ['cold'],
  'view.c': ['cold'],
}
