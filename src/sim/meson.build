# SPDX-License-Identifier: MIT
# The parts of zmqnet-system-sim: the very objects of libzmqnet, with kernel/ in the place of those
# that call the system.

system_sim_link_args = []
foreach function : ['malloc', 'calloc', 'realloc', 'aligned_alloc', 'free', 'zn_raft_open',
                    'zn_sessions_open']
  system_sim_link_args += '-Wl,--wrap=' + function
endforeach

system_sim_sources = files(
  'commands.c',
  'deployment.c',
  'history.c',
  'known.c',
  'leadership.c',
  'main.c',
  'nemesis.c',
  'operator.c',
  'plan.c',
  'program.c',
  'receipts.c',
  'run.c',
  'runner.c',
  'service.c',
  'shrink.c',
  'swarm.c',
  'thief.c',
  'verdict.c',
  'workload.c',
  'world.c',
  'kernel/alloc.c',
  'kernel/clock.c',
  'kernel/descriptor.c',
  'kernel/disk.c',
  'kernel/event.c',
  'kernel/fiber.c',
  'kernel/fork.c',
  'kernel/fs.c',
  'kernel/machine.c',
  'kernel/memory.c',
  'kernel/poller.c',
  'kernel/process.c',
  'kernel/scheduler.c',
  'kernel/socket.c',
  'kernel/tcp.c',
  'kernel/thread.c',
  'kernel/trace.c',
  'kernel/uring.c',
)

# These two are built on the rest of os/.
system_sim_objects = [layers['os'].extract_objects('os/address.c', 'os/file.c')]
foreach name : library_layers
  if name != 'os'
    system_sim_objects += layers[name].extract_all_objects(recursive: true)
  endif
endforeach
