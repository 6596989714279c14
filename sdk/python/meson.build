# SPDX-License-Identifier: MIT
# zmqnet._native: the extension module of the package for Python, with the library inside. With the option `python`,
# which pyproject.toml sets, `meson install --tags python-runtime` installs the package, and the command inside of it.

python = import('python').find_installation(pure: false, required: get_option('python'))
if not python.found()
  subdir_done()
endif
python_headers = python.get_path('include')
if not fs.exists(python_headers / 'Python.h') or python.language_version().version_compare('<3.11')
  assert(not get_option('python'), 'the package needs Python 3.11 or later with its headers. On Debian, install python3-dev')
  subdir_done()
endif

installed = {'install': get_option('python'), 'install_tag': 'python-runtime'}
package_dir = python.get_install_dir() / 'zmqnet'

shared_module('_native',
  'native/calls.c',
  'native/http.c',
  'native/items.c',
  'native/json.c',
  'native/keys.c',
  'native/log.c',
  'native/module.c',
  'native/node.c',
  'native/peers.c',
  'native/plan.c',
  'native/stream.c',
  'native/structs.c',
  'native/threads.c',
  'native/txn.c',
  'native/values.c',
  objects: [zmqnet_objects, http_lib.extract_all_objects(recursive: true), text_lib.extract_all_objects(recursive: true)],
  # The option `limited_api` of extension_module() needs Meson 1.3, but Debian 12 has 1.0.
  name_prefix: '',
  name_suffix: 'abi3.so',
  include_directories: inc,
  # Python prescribes the parameters of each function, so many of them are unused.
  c_args: ['-isystem', python_headers, '-Wno-unused-parameter'],
  dependencies: [zmqnet_deps, microhttpd_dep, cc.find_library('rt', required: false)],
  gnu_symbol_visibility: 'hidden',
  link_args: '-Wl,--version-script=' + meson.current_source_dir() / 'native/native.map',
  link_depends: 'native/native.map',
  install_dir: package_dir,
  kwargs: installed)
