# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'backup_client.c': ['cold'],
  'destination.c': ['cold'],
  'reload.c': ['cold'],
  'survey.c': ['cold'],
}
