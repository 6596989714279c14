# SPDX-License-Identifier: MIT
# What bench/run measures the mesh against. Replicas of the baselines use nothing of it but base. Their
# clients are those of `zmqnet bench`, so that all are measured alike.

executable('raw_tcp', 'mesh/baselines/load.c', 'mesh/baselines/raw.c', 'mesh/baselines/raw_tcp.c', 'mesh/baselines/tcp.c',
  include_directories: inc,
  link_with: cli_lib)

executable('raw_zmq', 'mesh/baselines/load.c', 'mesh/baselines/raw.c', 'mesh/baselines/raw_zmq.c',
  include_directories: inc,
  link_with: cli_lib,
  dependencies: zmq_dep)

# Replicated logs, each with its own disk and connections.
executable('log_zmqnet', 'log/log_zmqnet.c',
  include_directories: inc,
  link_with: [zmqnet_so, layers['os']])

executable('log_several', 'log/log_several.c',
  include_directories: inc,
  link_with: [zmqnet_so, layers['os']])

executable('log_offered', 'log/log_offered.c',
  include_directories: inc,
  link_with: [zmqnet_so, layers['os']],
  dependencies: threads_dep)

shared_module('slow_disk', 'log/slow_disk.c',
  include_directories: inc,
  link_with: layers['os'])

executable('log_records', 'log/log_records.c',
  include_directories: inc,
  link_with: [zmqnet_so, layers['os']])

executable('log_large', 'log/log_large.c',
  include_directories: inc,
  link_with: [zmqnet_so, layers['os']])

executable('log_shards', 'log/log_shards.c',
  include_directories: inc,
  link_with: [zmqnet_so, layers['os']],
  dependencies: threads_dep)

raft_dep = dependency('raft', required: false)
uv_dep = dependency('libuv', required: false)
if raft_dep.found() and uv_dep.found()
  executable('log_raft', 'log/others/log_raft.c',
    include_directories: inc,
    link_with: layers['os'],
    dependencies: [raft_dep, uv_dep])
endif
