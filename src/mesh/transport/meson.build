# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'admission.c': ['cold'],
  'chunks.c': [],
  'connection.c': [],
  'dialer.c': ['cold'],
  'envelope.c': [],
  'exchange.c': ['cold'],
  'flow.c': [],
  'listener.c': ['cold'],
  'local.c': ['cold'],
  'mtu_probe.c': ['cold'],
  'output.c': [],
  'receive.c': [],
  'security.c': [],
  'send.c': [],
  'transport.c': [],
}
