# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'admission.c': ['marked'],
  'bootstrap.c': ['marked'],
  'chain.c': [],
  'comparison.c': [],
  'contact.c': ['cold'],
  'creation.c': ['cold'],
  'divergence.c': ['marked'],
  'health.c': [],
  'identity.c': ['cold', 'marked'],
  'join.c': ['cold', 'marked'],
  'membership.c': ['cold', 'marked'],
  'message.c': [],
  'plan.c': ['cold'],
  'redundancy.c': ['cold', 'marked'],
  'replay_check.c': ['marked'],
  'roster.c': [],
  'snapshot_policy.c': ['marked', 'hooked'],
  'survivors.c': ['cold'],
  'throttle.c': ['marked'],
  'upgrade.c': ['marked'],
}
