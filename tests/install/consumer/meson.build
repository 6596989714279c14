# SPDX-License-Identifier: MIT
project('consumer', 'c')

executable('shared', 'main.c', dependencies: dependency('zmqnet', fallback: 'zmqnet'))
executable('static', 'main.c', dependencies: dependency('zmqnet', fallback: 'zmqnet', static: true))
