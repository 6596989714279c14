# SPDX-License-Identifier: MIT
# src/meson.build explains the tags.
sources = {
  'address.c': ['cold', 'portable'],
  'clock.c': [],
  'entropy.c': [],
  'environment.c': ['cold', 'portable'],
  'file.c': ['cold', 'portable'],
  'fork.c': [],
  'fs.c': [],
  'local_socket.c': ['cold'],
  'mapping.c': ['cold'],
  'memory.c': [],
  'poller.c': [],
  'process.c': ['cold'],
  'program.c': ['cold'],
  'resolver.c': ['cold'],
  'signals.c': ['cold'],
  'sigterm.c': ['cold'],
  'socket.c': [],
  'thread.c': [],
  'volume.c': ['cold', 'portable'],
  'worker.c': ['portable'],
}
sources += uring_dep.found() ? {'uring.c': []} : {'uring_absent.c': []}
