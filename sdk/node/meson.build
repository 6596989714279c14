# SPDX-License-Identifier: MIT
# zmqnet.node: the Node-API module of the package for Node.js, with the library inside.

node = find_program('node', version: '>=26', required: get_option('node'))
if not node.found()
  subdir_done()
endif
node_path = run_command(node, '-p', 'process.execPath', check: true).stdout().strip()
node_include = fs.parent(fs.parent(node_path)) / 'include/node'
if not fs.exists(node_include / 'node_api.h')
  assert(not get_option('node'), f'there is no @node_include@/node_api.h: install the headers of Node.js')
  subdir_done()
endif

# Without libcrypto: Node.js exports its own OpenSSL to addons, and two in a process do each other harm.
addon_deps = [jansson_dep, sodium_dep, threads_dep, uring_dep, microhttpd_dep]

shared_module('zmqnet',
  'addon/addon.c',
  'addon/backup.c',
  'addon/batches.c',
  'addon/calls.c',
  'addon/cluster.c',
  'addon/core.c',
  'addon/cron.c',
  'addon/driver.c',
  'addon/election.c',
  'addon/jobs.c',
  'addon/handle.c',
  'addon/keys.c',
  'addon/log.c',
  'addon/mailbox.c',
  'addon/node.c',
  'addon/reachable.c',
  'addon/sandbox.c',
  'addon/service.c',
  'addon/structs.c',
  'addon/txn.c',
  'addon/values.c',
  'addon/watchdog.c',
  objects: [zmqnet_objects, http_lib.extract_all_objects(recursive: true), text_lib.extract_all_objects(recursive: true)],
  name_prefix: '',
  name_suffix: 'node',
  include_directories: inc,  # for a few internal headers, such as mesh/loop/module.h
  c_args: ['-idirafter', node_include],
  dependencies: addon_deps,
  # Node.js unloads an addon with the last worker that uses it, while a look-up of a name may still run.
  link_args: ['-Wl,--version-script=' + meson.current_source_dir() / 'addon/addon.map', '-Wl,-z,nodelete'],
  link_depends: 'addon/addon.map')
