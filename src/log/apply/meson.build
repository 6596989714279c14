# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'advice.c': [],
  'applier.c': ['marked'],
  'capture.c': [],
  'child.c': ['cold'],
  'forker.c': [],
  'round.c': ['marked'],
  'state_machine.c': ['marked', 'hooked'],
}
