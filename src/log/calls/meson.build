# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'calls.c': [],
  'forward.c': ['marked'],
  'proposals.c': ['marked'],
  'query.c': [],
  'quotas.c': [],
  'reads.c': [],
  'respond.c': [],
  'result.c': [],
  'watches.c': ['marked'],
}
