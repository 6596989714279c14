# SPDX-License-Identifier: MIT
# zmqnet._native: the extension module of the package for Python, with the library inside. With the option `python`,
# which pyproject.toml sets, `meson install --tags python-runtime` installs the package, and the command inside of it.

# Only pip's build uses Meson's module for Python, because Debian's Meson cannot inspect a recent Python.
if get_option('python')
  python = import('python').find_installation(pure: false)
  package_dir = python.get_install_dir() / 'zmqnet'
  installed = {'install': true, 'install_tag': 'python-runtime', 'install_dir': package_dir}
else
  python = find_program('python3')
  installed = {}
endif
python_headers = run_command(python, '-c', 'import sysconfig; print(sysconfig.get_path("include"))',
  check: true).stdout().strip()
if not cc.compiles('#include <Python.h>\nstatic_assert(PY_VERSION_HEX >= 0x030F0000);',
                   args: ['-isystem', python_headers], name: 'Python 3.15')
  assert(not get_option('python'), 'the package needs Python 3.15 or later, with its headers')
  subdir_done()
endif

shared_module('_native',
  'native/calls.c',
  'native/cluster.c',
  'native/core.c',
  'native/cron.c',
  'native/election.c',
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
  kwargs: installed)

if get_option('python')
  # _zmqnet_command.py says why the command is inside of the package.
  executable('zmqnet', cli_main,
    include_directories: inc,
    link_with: cli_lib,
    kwargs: installed + {'install_dir': package_dir / 'bin'})
  python.install_sources('_zmqnet_command.py')
  install_subdir('zmqnet',
    install_dir: python.get_install_dir(),
    install_tag: 'python-runtime',
    exclude_directories: ['__pycache__', 'service/__pycache__', 'tools/__pycache__'],
    exclude_files: '_native.abi3.so')  # the link that `make` leaves there
endif
