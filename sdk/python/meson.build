# SPDX-License-Identifier: MIT
# zmqnet._native: the extension module of the package for Python, with the library inside. With the option `python`,
# which pyproject.toml sets, `meson install --tags python-runtime` installs the package, and the command inside of it.

python = import('python').find_installation(pure: false, required: get_option('python'))
if not python.found()
  subdir_done()
endif
python_headers = python.get_path('include')
has_headers = python.language_version().version_compare('>=3.11')
has_headers = has_headers and cc.check_header('Python.h', args: ['-isystem', python_headers])
if not has_headers
  assert(not get_option('python'),
    'the package needs Python 3.11 or later, with its headers. In a checkout, `scripts/bootstrap build` installs them')
  subdir_done()
endif

installed = {'install': get_option('python'), 'install_tag': 'python-runtime'}
package_dir = python.get_install_dir() / 'zmqnet'

shared_module('_native',
  'native/calls.c',
  'native/cluster.c',
  'native/core.c',
  'native/http.c',
  'native/items.c',
  'native/json.c',
  'native/keys.c',
  'native/log.c',
  'native/module.c',
  'native/node.c',
  'native/peers.c',
  'native/plan.c',
  'native/service.c',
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
  build_by_default: get_option('tests'),
  install_dir: package_dir,
  kwargs: installed)

if get_option('python')
  # _zmqnet_command.py says why the command is inside of the package.
  executable('zmqnet', cli_main,
    include_directories: inc,
    link_with: cli_lib,
    install_dir: package_dir / 'bin',
    kwargs: installed)
  python.install_sources('_zmqnet_command.py')
  install_subdir('zmqnet',
    install_dir: python.get_install_dir(),
    install_tag: 'python-runtime',
    exclude_directories: ['__pycache__', 'service/__pycache__', 'tools/__pycache__'],
    exclude_files: '_native.abi3.so')  # the link that `make` leaves there
endif
