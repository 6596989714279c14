# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'backlog.c': ['cold'],
  'diagnosis.c': ['cold'],
  'findings.c': ['cold'],
  'health.c': ['cold'],
  'machines.c': ['cold'],
  'outage.c': ['cold'],
  'releases.c': ['cold'],
  'reload.c': ['cold'],
  'replicas.c': ['cold'],
  'survey.c': ['cold'],
}
