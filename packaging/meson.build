# SPDX-License-Identifier: MIT
# The command knows its options best: the manual and the completions come from it. A cross build
# cannot run the command, and goes without them.

datadir = get_option('datadir')
if not meson.is_cross_build()
  custom_target('zmqnet.1',
    input: 'zmqnet.1.in',
    output: 'zmqnet.1',
    command: [find_program('../scripts/generate/manual'), zmqnet_exe, '@INPUT@'],
    capture: true,
    install: true,
    install_dir: get_option('mandir') / 'man1')
  foreach page : [
    ['zmqnet', ['completion', 'bash'], datadir / 'bash-completion' / 'completions'],
    ['_zmqnet', ['completion', 'zsh'], datadir / 'zsh' / 'site-functions'],
    ['zmqnet.fish', ['completion', 'fish'], datadir / 'fish' / 'vendor_completions.d'],
  ]
    custom_target(page[0],
      output: page[0],
      command: [zmqnet_exe, page[1]],
      capture: true,
      install: true,
      install_dir: page[2])
  endforeach
endif

# A page for each function of the library.
pages = []
foreach header : public_headers
  pages += fs.name(header).replace('.h', '.3')
  parts = fs.read(header).split('\nZMQNET_API ')
  foreach declaration : parts
    if declaration != parts[0]
      pages += declaration.split('(')[0].replace('\n', ' ').split(' ')[-1].replace('*', '') + '.3'
    endif
  endforeach
endforeach
custom_target('manual-api',
  input: public_headers,
  output: pages,
  command: [find_program('../scripts/generate/manual-api'), meson.project_version(), '@OUTDIR@', '@INPUT@'],
  install: true,
  install_dir: get_option('mandir') / 'man3')

# What the installed files are made of: a bill of materials (SBOM) for those who watch for faults in libraries.
components = []
foreach library : zmqnet_deps + [microhttpd_dep, sqlite_dep, xxhash_dep]
  if library.version() != 'unknown' # threads are a part of libc
    components += '{"type": "library", "name": "@0@", "version": "@1@"}'.format(library.name(), library.version())
  endif
endforeach
configure_file(
  input: 'zmqnet.cdx.json.in',
  output: 'zmqnet.cdx.json',
  configuration: {'version': meson.project_version(), 'components': ',\n    '.join(components)},
  install_dir: datadir / 'zmqnet')

prefix = get_option('prefix')
configure_file(
  input: 'zmqnet@.service.in',
  output: 'zmqnet@.service',
  configuration: {
    'bindir': prefix / get_option('bindir'),
    'sysconfdir': prefix / get_option('sysconfdir'),
  },
  install_dir: 'lib/systemd/system')

foreach name : ['zmqnet-config.cmake', 'zmqnet-config-version.cmake']
  configure_file(
    input: name + '.in',
    output: name,
    configuration: {
      'version': numeric_version,
      'libdir': prefix / get_option('libdir'),
      'includedir': prefix / get_option('includedir'),
      'libraries': 'crypto jansson sodium' + (uring_dep.found() ? ' uring' : ''),
    },
    install_dir: get_option('libdir') / 'cmake' / 'zmqnet')
endforeach

install_data('../proto/zmqnet.proto', '../proto/zmqnet_log.proto', install_dir: datadir / 'zmqnet')
