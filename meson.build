# SPDX-License-Identifier: MIT
project('zmqnet', 'c',
  version: '0.6.0-dev',
  license: 'MIT',
  meson_version: '>=1.0',
  default_options: [
    'c_std=gnu2x', # C23, which Meson knows by that name only since 1.4
    'buildtype=debugoptimized', # -O2 -g
    'warning_level=2',          # -Wall -Wextra
    'b_pie=true',
  ],
)

cc = meson.get_compiler('c')
oldest = cc.get_id() == 'clang' ? '22' : '16'
assert(cc.version().version_compare('>=' + oldest),
  'zmqnet needs GCC 16 or clang 22, but the compiler is @0@ @1@. Install a newer one, and set CC'.format(
    cc.get_id(), cc.version()))
fs = import('fs')
pkg = import('pkgconfig')

numeric_version = meson.project_version().split('-')[0]

add_project_arguments('-D_GNU_SOURCE',
  '-DZMQNET_INTERNAL', # ZMQNET_PRIVATE in zmqnet.h
  '-UNDEBUG', # asserts are part of the program, whatever a parent project chooses
  # The same bytes come out wherever the tree stands.
  '-ffile-prefix-map=@0@=.'.format(meson.project_source_root()),
  language: 'c')
add_project_arguments(cc.get_supported_arguments(
  '-Wconversion',
  '-Wshadow',
  '-Wstrict-prototypes',
  '-Wmissing-prototypes',
  '-Wpointer-arith',
  '-Wundef',
  '-Wvla',
  '-Wno-format-truncation', # texts have a maximum, and are cut there
  # Clears structs by plain stores. gcc prefers a string instruction, which takes 30 cycles to begin:
  # 5 % of the time of a broadcast.
  '-mmemset-strategy=vector_loop:1024:noalign,libcall:-1:noalign',
), language: 'c')

# As Debian builds its packages. The checks of libc need an optimised build, and the sanitizers have their own.
if get_option('b_sanitize') == 'none' and get_option('optimization') not in ['0', 'plain']
  add_project_arguments('-U_FORTIFY_SOURCE', '-D_FORTIFY_SOURCE=2', language: 'c')
endif
add_project_arguments('-fstack-protector-strong', language: 'c')
add_project_link_arguments('-Wl,-z,relro,-z,now', language: 'c')

# For code whose speed does not matter. -Og needs about a third of the time of -O2 to generate code.
cold_options = get_option('optimization') in ['2', '3'] ? ['optimization=g'] : []

if get_option('fuzz')
  add_project_arguments('-fsanitize=fuzzer-no-link', language: 'c')
endif

# As system headers, so that those outside /usr are not held to our warnings either.
system = {'include_type': 'system'}
jansson_dep = dependency('jansson', version: '>=2.13', kwargs: system)
crypto_dep = dependency('libcrypto', version: '>=1.1.1', kwargs: system)
sodium_dep = dependency('libsodium', version: '>=1.0.18', kwargs: system)
xxhash_dep = dependency('libxxhash', version: '>=0.8', kwargs: system).partial_dependency(
  compile_args: true, includes: true) # headers only
uring_dep = dependency('liburing', version: '>=2.3', required: get_option('io_uring'), kwargs: system)
microhttpd_dep = dependency('libmicrohttpd', version: '>=0.9.75', required: get_option('http'), kwargs: system)
sqlite_dep = dependency('sqlite3', version: '>=3.31', required: get_option('sqlite'), kwargs: system)
threads_dep = dependency('threads')
summary({'io_uring': uring_dep.found(), 'http': microhttpd_dep.found(), 'sqlite': sqlite_dep.found()}, bool_yn: true)

public_inc = include_directories('include')
public_headers = files('include/zmqnet.h', 'include/zmqnet_raft.h', 'include/zmqnet_txn.h',
                       'include/zmqnet_service.h', 'include/zmqnet_health.h',
                       'include/zmqnet_cluster.h', 'include/zmqnet_test.h')
if microhttpd_dep.found()
  public_headers += files('include/zmqnet_http.h')
endif
inc = [public_inc, include_directories('src')]

subdir('src')

# The command stands at the top of the build directory. It is linked statically with the library, so
# that it runs from there, and wherever it is copied to.
zmqnet_exe = executable('zmqnet', cli_main,
  include_directories: inc,
  link_with: cli_lib,
  install: true)

# A sanitized build is for tests only.
if get_option('b_sanitize') == 'none' and not meson.is_subproject() and not get_option('python')
  subdir('packaging')
endif

# Node.js cannot load a sanitized library.
if get_option('node') or (get_option('tests') and get_option('b_sanitize') == 'none' and not meson.is_subproject())
  subdir('sdk/node')
endif

if get_option('python') or not (meson.is_subproject() or meson.is_cross_build())
  subdir('sdk/python')
endif

install_headers(public_headers)

pkg.generate(zmqnet_so,
  name: 'zmqnet',
  description: 'Every replica asks, and answers, every other one, over ZeroMQ',
  requires_private: [crypto_dep, jansson_dep, sodium_dep, uring_dep],
  libraries_private: [threads_dep])
if microhttpd_dep.found()
  pkg.generate(zmqnet_http_so,
    name: 'zmqnet-http',
    description: 'A page, metrics, health and /send for a program with a replica of zmqnet',
    requires: 'zmqnet')
endif
pkg.generate(zmqnet_test_so,
  name: 'zmqnet-test',
  description: 'zmqnet on simulated machines, to test a program. Link it instead of zmqnet')

# For a project that has this one as a subproject.
zmqnet_dep = declare_dependency(link_with: zmqnet_so, include_directories: public_inc)
zmqnet_static_dep = declare_dependency(link_with: zmqnet_a, include_directories: public_inc)
if get_option('default_library') == 'static'
  meson.override_dependency('zmqnet', zmqnet_static_dep)
else
  meson.override_dependency('zmqnet', zmqnet_dep, static: false)
  meson.override_dependency('zmqnet', zmqnet_static_dep, static: true)
endif
meson.override_dependency('zmqnet-test',
  declare_dependency(link_with: zmqnet_test_so, include_directories: public_inc))
if microhttpd_dep.found()
  meson.override_dependency('zmqnet-http',
    declare_dependency(link_with: zmqnet_http_so, dependencies: zmqnet_dep))
endif

if get_option('tests') and not meson.is_subproject()
  zmq_dep = dependency('libzmq', version: '>=4.3.4') # the other side

  # The same network on plain libzmq, and nothing of the library.
  executable('zmqnet-pattern',
    'examples/patterns/client.c',
    'examples/patterns/main.c',
    'examples/patterns/pubsub.c',
    'examples/patterns/replica.c',
    'examples/patterns/reqrep.c',
    'examples/patterns/router.c',
    dependencies: [zmq_dep, jansson_dep, threads_dep])

  # The key-value store of `make demo-kv`.
  executable('kv-client', 'examples/kv/client.c', include_directories: public_inc, link_with: zmqnet_so)
  executable('kv-replica', 'examples/kv/replica.c', 'examples/kv/store.c',
    include_directories: public_inc,
    link_with: zmqnet_so)
  executable('kv-test', 'examples/kv/test.c', 'examples/kv/store.c',
    include_directories: public_inc,
    link_with: zmqnet_test_so)

  executable('locks-replica', 'examples/locks/replica.c', 'examples/locks/locks.c',
    include_directories: public_inc,
    link_with: zmqnet_so)
  executable('locks-test', 'examples/locks/test.c', 'examples/locks/locks.c',
    include_directories: public_inc,
    link_with: zmqnet_test_so)

  executable('log-counter', 'examples/log_counter.c', include_directories: public_inc, link_with: zmqnet_so)
  executable('service-counter', 'examples/service_counter.c',
    include_directories: public_inc,
    override_options: 'c_std=c11', # a user's program may be older than the library
    c_args: '-U_GNU_SOURCE',
    link_with: zmqnet_so)
  executable('counter-test', 'tests/programs/counter/test.c', include_directories: public_inc, link_with: zmqnet_test_so)
  executable('outbox-test', 'tests/programs/outbox/test.c', include_directories: public_inc, link_with: zmqnet_test_so)
  executable('planted-test', 'tests/programs/planted/test.c', include_directories: public_inc, link_with: zmqnet_test_so)
  executable('tally-test', 'examples/tally.c', include_directories: public_inc, link_with: zmqnet_test_so)

  if sqlite_dep.found()
    executable('sqlite-replica', 'examples/sqlite/replica.c', 'examples/sqlite/database.c', 'examples/sqlite/sandbox.c',
      include_directories: public_inc,
      dependencies: sqlite_dep,
      link_with: zmqnet_so)
    executable('sqlite-test', 'examples/sqlite/test.c', 'examples/sqlite/database.c', 'examples/sqlite/sandbox.c',
      include_directories: public_inc,
      dependencies: sqlite_dep,
      link_with: zmqnet_test_so)
  endif

  subdir('tests/sim/harness')
  subdir('tests')
  subdir('bench')
endif
