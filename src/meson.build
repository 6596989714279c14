# SPDX-License-Identifier: MIT
# docs/internals/architecture.md describes the layers. Each layer is also a static library that links only with the
# layers below it, so a call in the wrong direction fails to link in the unit tests of the lower layer.
#
# To add a C file, list it in the meson.build of its layer. Most files need none of these tags:
#
#   cold      The file does no work per message, per entry or per byte, so it is compiled with `cold_options`. It must
#             not include xxhash.h, whose inline functions do not compile with -Og and a recent gcc.
#   marked    The file uses a macro of base/simulation.h or base/hook.h. zmqnet-system-sim compiles it a second time.
#   hooked    The file uses base/hook.h. libzmqnet-test compiles it a second time, too.
#   portable  The file is in os/, but calls the system only through other files of os/. The simulator runs it unchanged.
#
# `make tidy` reports a `marked` or `hooked` tag that is missing or unnecessary.

# The layers of libzmqnet, from the bottom up: the directory, and the layers and the libraries that it links with.
layer_table = [
  ['base',           [],                                           [sodium_dep]],
  ['os',             ['base'],                                     [sodium_dep, threads_dep, uring_dep]],
  ['mesh/peers',     ['os'],                                       [jansson_dep]],
  ['mesh/wire',      ['base'],                                     []],
  ['mesh/zmtp',      ['base'],                                     []],
  ['mesh/curve',     ['os', 'mesh/zmtp'],                          [crypto_dep, sodium_dep]],
  ['mesh/core',      ['mesh/peers', 'mesh/wire'],                  []],
  ['mesh/transport', ['mesh/core', 'mesh/curve'],                  [threads_dep]],
  ['mesh/loop',      ['mesh/transport'],                           [threads_dep]],
  ['mesh/api',       ['mesh/loop'],                                [jansson_dep, threads_dep]],
  ['raft',           ['base'],                                     []],
  ['records',        ['base'],                                     [xxhash_dep]],
  ['disk/files',     ['os', 'raft'],                               [xxhash_dep]],
  ['disk/driver',    ['disk/files'],                               [threads_dep]],
  ['log/protocols',  ['mesh/peers', 'mesh/wire', 'raft'],          [xxhash_dep]],
  ['log/actor',      ['log/protocols', 'disk/driver', 'mesh/api'], [threads_dep]],
  ['log/calls',      ['log/actor', 'records'],                     [threads_dep, xxhash_dep]],
  ['log/apply',      ['log/calls'],                                [threads_dep, xxhash_dep]],
  ['log/group',      ['log/apply'],                                [threads_dep, xxhash_dep]],
  ['log/backup',     ['log/protocols', 'disk/files', 'mesh/api'],  [threads_dep]],
  ['log/host',       ['log/group', 'log/backup'],                  [threads_dep]],
  ['log/api',        ['log/host'],                                 [threads_dep]],
  ['log/admin',      ['log/api'],                                  [threads_dep]],
  ['cluster/core',   ['mesh/peers', 'mesh/wire'],                  [jansson_dep, sodium_dep]],
  ['cluster',        ['log/admin', 'cluster/core'],                [jansson_dep, threads_dep]],
  ['service/core',   ['records', 'mesh/wire'],                     [jansson_dep, sodium_dep]],
  ['service',        ['cluster', 'service/core'],                  [jansson_dep, threads_dep]],
]
zmqnet_deps = [crypto_dep, jansson_dep, sodium_dep, threads_dep, uring_dep]

library_files = []  # the layer, the file and its tags
hot_sources = []
cold_sources = []
foreach layer : layer_table
  subdir(layer[0])
  foreach name, tags : sources
    source = files(layer[0] / name)[0]
    library_files += {'layer': layer[0], 'source': source, 'tags': tags}
    if 'cold' in tags
      cold_sources += source
    else
      hot_sources += source
    endif
  endforeach
endforeach

hidden = {
  'include_directories': inc,
  'gnu_symbol_visibility': 'hidden',
  'pic': true,
}

# Parsing headers takes a quarter of the compile time, so a build that runs only once uses precompiled headers: a release,
# a subproject, or the wheel for Python. A developer's build does not, because a change of any header would then
# recompile every file.
has_lto = get_option('b_lto')
has_pch = has_lto or meson.is_subproject() or get_option('python')
pch = {}
foreach name : ['library', 'cli', 'simulator']
  pch += {name: has_pch ? [meson.project_source_root() / 'packaging/pch' / name + '_pch.h'] : []}
endforeach
# With this path, a compiler that cannot load a precompiled header reads its source instead.
hidden += {'include_directories': [inc, has_pch ? include_directories('../packaging/pch') : []]}

# All libraries and programs take their objects from these targets.
compiled = hidden + {'c_pch': pch['library'], 'dependencies': [zmqnet_deps, xxhash_dep], 'build_by_default': false}
cold_lib = static_library('cold', cold_sources, c_args: '-fno-lto', override_options: cold_options, kwargs: compiled)
hot_lib = static_library('hot', hot_sources, kwargs: compiled)

# With LTO, the hot files are compiled a second time, to machine code. The installed archive needs that, because only the
# compiler that wrote LTO bytecode can read it. libzmqnet-test uses these objects too, which saves a slow link.
hot_without_lto_lib = hot_lib
if has_lto
  hot_without_lto_lib = static_library('hot-without-lto', hot_sources, c_args: '-fno-lto', kwargs: compiled)
endif

layers = {}
layer_sources = {}
zmqnet_objects = []
foreach layer : layer_table
  below = []
  foreach name : layer[1]
    below += layers[name]
  endforeach
  sources = []
  objects = []
  foreach file : library_files
    if file['layer'] == layer[0]
      sources += file['source']
      objects += ('cold' in file['tags'] ? cold_lib : hot_lib).extract_objects(file['source'])
    endif
  endforeach
  archive = static_library(layer[0].replace('/', '-'), objects: objects, link_with: below, dependencies: layer[2], pic: true)
  layers += {layer[0]: archive}
  layer_sources += {layer[0]: sources}
  zmqnet_objects += objects
endforeach

# Of all shared libraries. CONTRIBUTING.md, "What a release promises", says when these change.
versioned = {'version': numeric_version, 'soversion': '4', 'link_depends': files('zmqnet.map')}
symbol_versions = '-Wl,--version-script=' + meson.current_source_dir() / 'zmqnet.map'

zmqnet_so = shared_library('zmqnet',
  objects: zmqnet_objects,
  dependencies: zmqnet_deps,
  # The loop and look-ups of names have threads that dlclose() would crash.
  link_args: [symbol_versions, '-Wl,-z,nodelete'],
  install: true,
  kwargs: versioned)

zmqnet_a = static_library(has_lto ? 'zmqnet-lto' : 'zmqnet',
  objects: zmqnet_objects,
  dependencies: zmqnet_deps,
  install: not has_lto)
if has_lto
  static_library('zmqnet',
    objects: [hot_without_lto_lib.extract_all_objects(recursive: false), cold_lib.extract_all_objects(recursive: false)],
    dependencies: zmqnet_deps,
    install: true)
endif

# What the command and the HTTP server have in common.
text_lib = static_library('text',
  'tools/text/connectivity.c',
  'tools/text/connectivity_print.c',
  'tools/text/hints.c',
  'tools/text/json.c',
  'tools/text/problem.c',
  'tools/text/receipt.c',
  'tools/text/status.c',
  'tools/text/text.c',
  link_with: [layers['os'], layers['mesh/wire']],
  dependencies: sodium_dep,
  kwargs: hidden)

# The files of the status page as arrays. With #embed, ccache 4.7 would return the old object after a file has changed.
page = []
foreach suffix : ['html', 'css', 'js']
  page += custom_target('page_' + suffix + '.c',
    input: 'tools/http/page.' + suffix,
    output: 'page_' + suffix + '.c',
    command: [find_program('../scripts/generate/embed'), 'zn_http_page_' + suffix, '@INPUT@', '@OUTPUT@'])
endforeach

# A library of its own, so that only programs that want HTTP need libmicrohttpd. Whatever it has of `base` and `tools/text`
# stays inside.
if microhttpd_dep.found()
  http_lib = static_library('http', page,
    'tools/http/events.c',
    'tools/http/exchange.c',
    'tools/http/guard.c',
    'tools/http/metrics.c',
    'tools/http/routes.c',
    'tools/http/send.c',
    'tools/http/server.c',
    'tools/http/slots.c',
    'tools/http/stream.c',
    link_with: text_lib,
    dependencies: [microhttpd_dep, sodium_dep],
    kwargs: hidden)
  zmqnet_http_so = shared_library('zmqnet-http',
    objects: http_lib.extract_all_objects(recursive: true),
    link_with: [text_lib, zmqnet_so],
    dependencies: [microhttpd_dep, threads_dep],
    link_args: [symbol_versions, '-Wl,--exclude-libs,ALL'],
    install: true,
    kwargs: versioned)
else
  http_lib = static_library('http', 'tools/cli/http_absent.c', link_with: layers['base'], kwargs: hidden)
endif

# Only the command links this, so neither libzmqnet nor an extension needs SQLite.
export_with_sqlite = ['tools/export/database.c', 'tools/export/query.c', 'tools/export/sums.c', 'tools/export/uses.c']
export_lib = static_library('export',
  'tools/export/backup.c',
  'tools/export/cells.c',
  'tools/export/export.c',
  'tools/export/jsonl.c',
  'tools/export/layout.c',
  'tools/export/numbers.c',
  'tools/export/span.c',
  'tools/export/tables.c',
  'tools/export/times.c',
  'tools/export/values.c',
  sqlite_dep.found() ? export_with_sqlite : 'tools/cli/sqlite_absent.c',
  link_with: [text_lib, zmqnet_a],
  dependencies: [sodium_dep, sqlite_dep],
  build_by_default: false,
  kwargs: hidden)

# The parts of the command that work for each message.
cli_hot_lib = static_library('cli-hot',
  'tools/cli/bench/bench.c',
  'tools/cli/bench/result.c',
  'tools/cli/output.c',
  'tools/cli/spool.c',
  'tools/cli/verbs/serve.c',
  'tools/cli/verbs/shorten_keys.c',
  build_by_default: false,
  kwargs: hidden)

cli_lib = static_library('cli',
  'tools/cli/command.c',
  'tools/cli/keys.c',
  'tools/cli/notify.c',
  'tools/cli/operate.c',
  'tools/cli/options.c',
  'tools/cli/source.c',
  'tools/cli/verbs/backup.c',
  'tools/cli/verbs/bench.c',
  'tools/cli/verbs/check.c',
  'tools/cli/verbs/cluster.c',
  'tools/cli/verbs/completion.c',
  'tools/cli/verbs/diff.c',
  'tools/cli/verbs/export.c',
  'tools/cli/verbs/help.c',
  'tools/cli/verbs/inspect.c',
  'tools/cli/verbs/keys.c',
  'tools/cli/verbs/query.c',
  'tools/cli/verbs/reload.c',
  'tools/cli/verbs/remove.c',
  'tools/cli/verbs/reset_clock.c',
  'tools/cli/verbs/resume.c',
  'tools/cli/verbs/send.c',
  'tools/cli/verbs/sql.c',
  'tools/cli/verbs/status.c',
  'tools/cli/verbs/top.c',
  'tools/cli/verbs/trace.c',
  'tools/cli/verbs/up.c',
  'tools/cli/verbs/version.c',
  'tools/cli/verbs/wait.c',
  'tools/cli/verbs/work.c',
  'tools/cli/views/log.c',
  'tools/cli/views/timeline.c',
  'tools/cli/views/views.c',
  objects: cli_hot_lib.extract_all_objects(recursive: false),
  c_pch: pch['cli'],
  override_options: cold_options,
  link_with: [export_lib, http_lib, text_lib, zmqnet_a],
  kwargs: hidden)
cli_main = files('tools/cli/main.c')
layers += {'tools/text': text_lib, 'tools/http': http_lib, 'tools/export': export_lib, 'tools/cli': cli_lib}

subdir('sim')
