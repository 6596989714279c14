# SPDX-License-Identifier: MIT
# A directory is a layer. Each is a library of its own that links only with what stands before it, so
# that a call in the wrong direction fails in the unit tests of the lower layer.

hidden = {
  'include_directories': inc,
  'gnu_symbol_visibility': 'hidden',
  'pic': true,
}
layers = {}
layer_sources = {}
zmqnet_objects = []
zmqnet_sources = []

# The layers of libzmqnet: the name, the layers and the libraries that it links with, its files.
layer_table = [
  ['base', [], [sodium_dep], files(
    'base/array.c', 'base/blob.c',
    'base/buffer.c',
    'base/checksums.c',
    'base/errors.c',
    'base/fair_queue.c',
    'base/heap.c',
    'base/histogram.c',
    'base/id.c',
    'base/index.c',
    'base/key.c',
    'base/logger.c',
    'base/nearest.c',
    'base/parse.c',
    'base/shard_name.c',
    'base/rand.c',
    'base/ranges.c',
    'base/quota.c',
  )],
  ['os', ['base'], [sodium_dep, threads_dep, uring_dep], files(
    'os/address.c',
    'os/clock.c',
    'os/entropy.c',
    'os/file.c',
    'os/fork.c',
    'os/fs.c',
    'os/memory.c',
    'os/poller.c',
    'os/process.c',
    'os/resolver.c',
    'os/signals.c',
    'os/socket.c',
    'os/thread.c',
    'os/volume.c',
    'os/worker.c',
    uring_dep.found() ? 'os/uring.c' : 'os/uring_absent.c',
  )],
  ['config', ['os'], [jansson_dep], files(
    'config/contact.c',
    'config/diagnostics.c',
    'config/load.c',
    'config/parse.c',
    'config/peers.c', 'config/placement.c',
    'config/revoked.c',
    'config/zones.c',
  )],
  ['wire', ['base'], [], files(
    'wire/codec.c',
    'wire/log_protocol.c',
  )],
  ['mesh', ['config', 'wire'], [], files(
    'mesh/actions.c',
    'mesh/call.c',
    'mesh/call_table.c',
    'mesh/coordinator.c',
    'mesh/deadline.c',
    'mesh/dedup.c',
    'mesh/delivery.c',
    'mesh/drain.c',
    'mesh/failure_detector.c',
    'mesh/flush.c',
    'mesh/handshake.c',
    'mesh/legacy.c',
    'mesh/link.c',
    'mesh/mesh.c',
    'mesh/peer.c',
    'mesh/quorum.c',
    'mesh/reachability.c',
    'mesh/reconfigure.c',
    'mesh/recv_reply.c',
    'mesh/recv_request.c',
    'mesh/status.c',
    'mesh/trace.c',
  )],
  ['raft', ['base'], [], files(
    'raft/capacity.c',
    'raft/clock.c',
    'raft/codec.c',
    'raft/compaction.c',
    'raft/confchange.c',
    'raft/configuration.c',
    'raft/election.c',
    'raft/entry.c',
    'raft/fields.c',
    'raft/follower.c',
    'raft/leader.c',
    'raft/log.c',
    'raft/persistence.c',
    'raft/progress.c',
    'raft/quiesce.c', 'raft/raft.c',
    'raft/read_index.c',
    'raft/recovery.c',
    'raft/replication.c',
    'raft/sessions.c',
    'raft/snapshot.c',
    'raft/term.c',
    'raft/tracker.c',
    'raft/transfer.c',
    'raft/validate.c',
    'raft/witness.c',
  )],
  ['cluster', ['config', 'raft'], [xxhash_dep], files(
    'cluster/admission.c',
    'cluster/bootstrap.c',
    'cluster/chain.c',
    'cluster/comparison.c',
    'cluster/contact.c',
    'cluster/divergence.c',
    'cluster/health.c',
    'cluster/identity.c',
    'cluster/join.c',
    'cluster/message.c',
    'cluster/plan.c',
    'cluster/membership.c',
    'cluster/redundancy.c',
    'cluster/replay_check.c',
    'cluster/roster.c',
    'cluster/snapshot_policy.c',
    'cluster/survivors.c',
    'cluster/throttle.c',
    'cluster/upgrade.c',
  )],
  ['storage', ['os', 'raft'], [xxhash_dep], files(
    'storage/compaction.c',
    'storage/datadir.c',
    'storage/fault.c',
    'storage/header.c',
    'storage/history.c',
    'storage/inspect.c',
    'storage/io.c',
    'storage/logdir.c',
    'storage/manifest.c',
    'storage/metadata.c',
    'storage/mirror.c',
    'storage/move.c',
    'storage/names.c',
    'storage/quarantine.c',
    'storage/removal.c',
    'storage/scrub.c',
    'storage/segment.c',
    'storage/snapshot_file.c',
    'storage/snapshots.c',
    'storage/wal.c',
  )],
  ['store', ['storage'], [threads_dep], files(
    'store/append.c',
    'store/budget.c',
    'store/damaged_files.c',
    'store/compaction.c',
    'store/directory.c',
    'store/jobs.c',
    'store/metadata.c',
    'store/open.c',
    'store/read.c',
    'store/wal_recovery.c',
    'store/scrubber.c',
    'store/snapshots.c',
    'store/space.c',
    'store/store.c',
    'store/wal_ring.c',
  )],
  ['zmtp', ['base'], [], files(
    'zmtp/command.c',
    'zmtp/null.c',
    'zmtp/zmtp.c',
  )],
  ['keys', ['os', 'zmtp'], [crypto_dep, sodium_dep], files(
    'keys/cipher.c',
    'keys/curve.c',
    'keys/pair.c',
  )],
  ['transport', ['mesh', 'keys'], [threads_dep], files(
    'transport/chunks.c',
    'transport/connection.c',
    'transport/dialer.c',
    'transport/envelope.c',
    'transport/flow.c',
    'transport/listener.c',
    'transport/mtu_probe.c',
    'transport/output.c',
    'transport/receive.c',
    'transport/security.c',
    'transport/send.c',
    'transport/transport.c',
  )],
  ['node', ['transport'], [threads_dep], files(
    'node/burst.c',
    'node/commands.c',
    'node/inbound.c',
    'node/log_hints.c',
    'node/long_polls.c',
    'node/loop.c',
    'node/node.c',
    'node/notifications.c',
    'node/outbound.c',
    'node/post.c',
    'node/queue.c',
    'node/results.c',
    'node/update.c',
  )],
  ['api', ['node'], [jansson_dep, threads_dep], files(
    'api/accessors.c',
    'api/call.c',
    'api/keys.c',
    'api/node.c',
    'api/queue.c',
    'api/status.c',
    'api/update.c',
  )],
  ['runtime', ['cluster', 'store', 'api'], [threads_dep], files(
    'runtime/actor.c',
    'runtime/board.c',
    'runtime/bootstrap_events.c',
    'runtime/bundles.c',
    'runtime/datadir.c',
    'runtime/events.c',
    'runtime/replicas.c',
    'runtime/schedule.c',
  )],
  ['records', ['base'], [xxhash_dep], files(
    'records/effects.c',
    'records/quota.c',
    'records/read_set.c',
    'records/records.c',
    'records/tree.c',
    'records/txn.c',
  )],
  ['calls', ['runtime', 'records'], [threads_dep, xxhash_dep], files(
    'calls/calls.c',
    'calls/forward.c',
    'calls/proposals.c',
    'calls/quotas.c',
    'calls/reads.c',
    'calls/respond.c',
    'calls/result.c',
    'calls/watches.c',
  )],
  ['apply', ['calls'], [threads_dep, xxhash_dep], files(
    'apply/advice.c',
    'apply/applier.c',
    'apply/capture.c',
    'apply/child.c',
    'apply/forker.c',
    'apply/round.c',
    'apply/state_machine.c',
  )],
  ['group', ['apply'], [threads_dep, xxhash_dep], files(
    'group/admission_driver.c',
    'group/apply_driver.c',
    'group/backup.c',
    'group/bootstrap_driver.c',
    'group/calls_driver.c',
    'group/catchup.c',
    'group/diff.c',
    'group/divergence_driver.c',
    'group/driver.c',
    'group/group.c',
    'group/housekeeping.c',
    'group/invariants.c',
    'group/lifecycle.c',
    'group/logging.c',
    'group/membership_driver.c',
    'group/memory.c',
    'group/outbox.c',
    'group/pins.c',
    'group/quiescence.c',
    'group/repair.c',
    'group/replayer.c',
    'group/room.c',
    'group/round_driver.c',
    'group/shutdown.c',
    'group/snapshot_take.c',
    'group/snapshot_transfer.c',
    'group/snapshots.c',
    'group/startup.c',
    'group/status.c',
    'group/wal_writer.c',
  )],
  ['log', ['group'], [threads_dep], files(
    'log/bootstrap_driver.c',
    'log/generations.c',
    'log/groups.c',
    'log/heartbeats.c',
    'log/log.c',
    'log/logs.c',
    'log/moves.c',
    'log/route.c',
    'log/shard.c',
    'log/shard_map.c',
    'log/shards.c',
    'log/startup.c',
    'log/summary.c',
    'log/waiters.c',
  )],
  ['service', ['log'], [threads_dep], files(
    'service/backup_client.c',
    'service/client.c',
    'service/collector.c',
    'service/destination.c',
    'service/local.c',
    'service/open.c',
    'service/reload.c',
    'service/result.c',
    'service/server.c',
    'service/survey.c',
  )],
]
zmqnet_deps = [crypto_dep, jansson_dep, sodium_dep, threads_dep, uring_dep]

# These files do no work per message, per entry or per byte, so they are compiled with `cold_options`.
# None of them may include xxhash.h, whose inline functions do not compile with -Og and a recent gcc.
cold_sources = files(
  'base/nearest.c',
  'os/address.c', 'os/file.c', 'os/process.c', 'os/resolver.c', 'os/signals.c', 'os/volume.c',
  'config/diagnostics.c', 'config/load.c', 'config/parse.c', 'config/zones.c',
  'mesh/drain.c', 'mesh/handshake.c', 'mesh/reachability.c', 'mesh/reconfigure.c', 'mesh/status.c',
  'cluster/contact.c', 'cluster/identity.c', 'cluster/join.c', 'cluster/membership.c',
  'cluster/plan.c', 'cluster/redundancy.c', 'cluster/survivors.c',
  'storage/compaction.c', 'storage/datadir.c', 'storage/fault.c', 'storage/inspect.c', 'storage/logdir.c',
  'storage/manifest.c', 'storage/metadata.c', 'storage/mirror.c', 'storage/names.c', 'storage/quarantine.c',
  'storage/removal.c', 'storage/snapshots.c',
  'transport/dialer.c', 'transport/listener.c', 'transport/mtu_probe.c',
  'node/update.c',
  'api/keys.c', 'api/node.c', 'api/status.c', 'api/update.c',
  'runtime/bootstrap_events.c', 'runtime/datadir.c', 'runtime/events.c',
  'apply/child.c',
  'group/backup.c',
  'log/bootstrap_driver.c', 'log/generations.c', 'log/moves.c', 'log/startup.c', 'log/summary.c',
  'service/backup_client.c', 'service/destination.c', 'service/open.c', 'service/reload.c',
  'service/survey.c',
  'keys/pair.c',
)
hot_sources = []
foreach layer : layer_table
  zmqnet_sources += layer[3]
  foreach source : layer[3]
    if source not in cold_sources
      hot_sources += source
    endif
  endforeach
endforeach

# Parsing headers takes a quarter of the compile time, so a subproject (such as the wheel for Python) uses
# precompiled headers. Our own builds do not, because a change of any header would recompile every file.
pch = {}
foreach name : ['library', 'cli', 'simulator']
  pch += {name: meson.is_subproject() ? [meson.current_source_dir() / 'pch' / name + '_pch.h'] : []}
endforeach
# With this path, a compiler that cannot load a precompiled header reads its source instead.
hidden += {'include_directories': [inc, meson.is_subproject() ? include_directories('pch') : []]}

# Each file is compiled once, in one of these two targets. All libraries are made of their objects.
compiled = hidden + {'c_pch': pch['library'], 'dependencies': [zmqnet_deps, xxhash_dep], 'build_by_default': false}
hot_lib = static_library('hot', hot_sources, kwargs: compiled)
cold_lib = static_library('cold', cold_sources, override_options: cold_options, kwargs: compiled)

foreach layer : layer_table
  below = []
  foreach name : layer[1]
    below += layers[name]
  endforeach
  objects = []
  foreach source : layer[3]
    objects += (source in cold_sources ? cold_lib : hot_lib).extract_objects(source)
  endforeach
  layers += {layer[0]: static_library(layer[0], objects: objects, link_with: below, dependencies: layer[2], pic: true)}
  layer_sources += {layer[0]: layer[3]}
  zmqnet_objects += objects
endforeach

# Of all shared libraries. CONTRIBUTING.md, "What a release promises", says when these change.
versioned = {'version': numeric_version, 'soversion': '3', 'link_depends': files('zmqnet.map')}
symbol_versions = '-Wl,--version-script=' + meson.current_source_dir() / 'zmqnet.map'

zmqnet_so = shared_library('zmqnet',
  objects: zmqnet_objects,
  dependencies: zmqnet_deps,
  # The loop and look-ups of names have threads that dlclose() would crash.
  link_args: [symbol_versions, '-Wl,-z,nodelete'],
  install: true,
  kwargs: versioned)

# Only the very compiler that wrote LTO bytecode can read it. So with LTO, the archive for users is
# compiled apart from the one for our own programs.
has_lto = get_option('b_lto')
zmqnet_a = static_library(has_lto ? 'zmqnet-lto' : 'zmqnet',
  objects: zmqnet_objects,
  dependencies: zmqnet_deps,
  install: not has_lto)
if has_lto
  static_library('zmqnet', zmqnet_sources,
    c_args: '-fno-lto',
    dependencies: [zmqnet_deps, xxhash_dep],
    install: true,
    kwargs: hidden)
endif

# What the command and the HTTP server have in common.
format_lib = static_library('format',
  'format/connectivity.c',
  'format/connectivity_print.c',
  'format/hints.c',
  'format/json.c',
  'format/problem.c',
  'format/receipt.c',
  'format/status.c',
  'format/text.c',
  link_with: layers['os'],
  dependencies: sodium_dep,
  kwargs: hidden)

# The page as an array.
page = custom_target('page.c',
  input: 'http/page.html',
  output: 'page.c',
  command: [find_program('../scripts/generate/embed'), 'zn_http_page', '@INPUT@', '@OUTPUT@'])

# A library of its own, so that only programs that want HTTP need libmicrohttpd. Whatever it has of `base` and `format`
# stays inside.
if microhttpd_dep.found()
  http_lib = static_library('http', page,
    'http/events.c',
    'http/exchange.c',
    'http/guard.c',
    'http/metrics.c',
    'http/routes.c',
    'http/send.c',
    'http/server.c',
    'http/slots.c',
    'http/stream.c',
    link_with: format_lib,
    dependencies: [microhttpd_dep, sodium_dep],
    kwargs: hidden)
  zmqnet_http_so = shared_library('zmqnet-http',
    objects: http_lib.extract_all_objects(recursive: true),
    link_with: [format_lib, zmqnet_so],
    dependencies: [microhttpd_dep, threads_dep],
    link_args: [symbol_versions, '-Wl,--exclude-libs,ALL'],
    install: true,
    kwargs: versioned)
else
  http_lib = static_library('http', 'cli/http_absent.c', link_with: layers['base'], kwargs: hidden)
endif

# The parts of the command that work for each message.
cli_hot_lib = static_library('cli-hot',
  'cli/bench/bench.c',
  'cli/bench/result.c',
  'cli/output.c',
  'cli/spool.c',
  'cli/verbs/serve.c',
  build_by_default: false,
  kwargs: hidden)

cli_lib = static_library('cli',
  'cli/command.c',
  'cli/keys.c',
  'cli/notify.c',
  'cli/options.c',
  'cli/verbs/backup.c',
  'cli/verbs/bench.c',
  'cli/verbs/check.c',
  'cli/verbs/completion.c',
  'cli/verbs/diff.c',
  'cli/verbs/help.c',
  'cli/verbs/inspect.c',
  'cli/verbs/keys.c',
  'cli/verbs/query.c',
  'cli/verbs/reload.c',
  'cli/verbs/remove.c',
  'cli/verbs/send.c',
  'cli/verbs/status.c',
  'cli/verbs/top.c',
  'cli/verbs/trace.c',
  'cli/verbs/up.c',
  'cli/verbs/version.c',
  'cli/verbs/wait.c',
  'cli/views/log.c',
  'cli/views/timeline.c',
  'cli/views/views.c',
  objects: cli_hot_lib.extract_all_objects(recursive: false),
  c_pch: pch['cli'],
  override_options: cold_options,
  link_with: [http_lib, format_lib, zmqnet_a],
  kwargs: hidden)
cli_main = files('cli/main.c')
layers += {'format': format_lib, 'http': http_lib, 'cli': cli_lib}

# The files that use the macros of base/simulation.h or base/hook.h, as `make tidy` checks. zmqnet-system-sim compiles them
# a second time, and takes all other objects from libzmqnet.
marked_sources = files(
  'apply/applier.c', 'apply/round.c', 'apply/state_machine.c',
  'calls/forward.c', 'calls/proposals.c', 'calls/watches.c',
  'cluster/admission.c', 'cluster/bootstrap.c', 'cluster/divergence.c', 'cluster/identity.c',
  'cluster/join.c', 'cluster/membership.c', 'cluster/redundancy.c', 'cluster/replay_check.c',
  'cluster/snapshot_policy.c', 'cluster/throttle.c', 'cluster/upgrade.c',
  'group/admission_driver.c', 'group/apply_driver.c', 'group/bootstrap_driver.c', 'group/catchup.c',
  'group/housekeeping.c', 'group/logging.c', 'group/membership_driver.c', 'group/memory.c',
  'group/outbox.c', 'group/quiescence.c',
  'group/replayer.c', 'group/room.c', 'group/round_driver.c', 'group/shutdown.c', 'group/snapshot_take.c',
  'group/snapshot_transfer.c', 'group/snapshots.c', 'group/wal_writer.c',
  'log/heartbeats.c', 'log/logs.c', 'log/moves.c', 'log/shard.c',
  'mesh/delivery.c', 'mesh/peer.c', 'mesh/recv_reply.c', 'mesh/recv_request.c',
  'raft/capacity.c', 'raft/compaction.c', 'raft/confchange.c', 'raft/election.c', 'raft/follower.c',
  'raft/leader.c', 'raft/persistence.c', 'raft/raft.c', 'raft/read_index.c', 'raft/recovery.c',
  'raft/replication.c', 'raft/sessions.c', 'raft/snapshot.c', 'raft/transfer.c', 'raft/witness.c',
  'records/records.c', 'records/txn.c',
  'runtime/bundles.c', 'runtime/schedule.c',
  'service/client.c', 'service/server.c',
  'storage/compaction.c', 'storage/history.c', 'storage/logdir.c', 'storage/mirror.c', 'storage/move.c',
  'storage/quarantine.c', 'storage/removal.c', 'storage/snapshot_file.c', 'storage/snapshots.c', 'storage/wal.c',
  'store/append.c', 'store/budget.c', 'store/compaction.c', 'store/open.c', 'store/scrubber.c', 'store/snapshots.c',
  'store/space.c', 'store/wal_recovery.c', 'store/wal_ring.c',
)

# The marked files that use base/hook.h. libzmqnet-test also compiles these a second time.
hooked_sources = files('apply/state_machine.c', 'cluster/snapshot_policy.c', 'raft/raft.c', 'raft/sessions.c',
                       'records/records.c', 'store/budget.c')

# These files are built on the rest of os/, so the simulator runs them as they are.
on_top_of_os = files('os/address.c', 'os/file.c', 'os/volume.c', 'os/worker.c')

subdir('sim')
