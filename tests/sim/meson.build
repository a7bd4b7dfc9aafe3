# The store once more, with its rules breakable by name (storage/broken.h).
breakable = static_library('breakable', storage_sources, cluster_sources, etcd_host_sources, c_args: '-DQFS_BREAKABLE',
  dependencies: [glib_dep, sqlite_dep, xxhash_dep, thread_dep], include_directories: root_inc)
sim = executable('sim',
  'main.c', 'jobs.c', 'story.c', 'scenario.c', 'queue.c', 'trace.c', 'env_sim.c', 'daemon.c', 'disk.c', 'disk_rot.c',
  'fault_replica.c', 'sim_vfs.c', 'mem_disk.c', 'mem_replica.c', 'content.c', 'history.c', 'client.c', 'workload.c',
  'faults.c', 'faults_store.c', 'faults_node.c', 'faults_care.c', 'faults_rest.c', 'faults_silent.c', 'faults_busy.c', 'faults_hang.c', 'moments.c', 'walk.c', 'check.c',
  'check_changes.c', 'check_trust.c', 'check_chunks.c', 'check_content.c', 'check_list.c', 'check_final.c', 'linear.c',
  'past.c', 'directed_past.c', 'linked.c', 'linked_known.c', 'linked_rest.c', 'ask.c', 'hand.c', 'directed.c', 'directed_batches.c',
  'directed_starts.c', 'directed_damage.c', 'directed_forget.c', 'directed_passed.c', 'directed_rest.c', 'directed_room.c', 'directed_orphans.c',
  'directed_catchup.c', 'directed_chunks.c',
  'directed_listing.c', 'directed_slow.c', 'directed_one_node.c', 'directed_sizes.c', 'directed_directories.c',
  'directed_storage.c', 'hosts.c', 'hosts_model.c', '../lib/kv_table.c',
  'etcd/world.c', 'etcd/server.c', 'etcd/network.c', 'etcd/clients.c', 'etcd/judge.c',
  link_with: breakable, dependencies: [glib_dep, sqlite_dep, xxhash_dep, thread_dep], include_directories: root_inc)

# Every 20th seed runs on SQLite. Longer campaigns are run by hand: tests/sim/run.sh.
test('survivable faults', sim, args: ['--tap', 'survivable', '--seeds', '4000'],
  suite: 'full', protocol: 'tap', timeout: 1800, is_parallel: false)
test('unlimited faults', sim, args: ['--tap', 'unlimited', '--unlimited', '--seeds', '1000', '--start', '100001'],
  suite: 'full', protocol: 'tap', timeout: 900, is_parallel: false)
test('the past', sim, args: ['--tap', 'past', '--past', '--seeds', '600', '--start', '200001'],
  suite: 'full', protocol: 'tap', timeout: 900, is_parallel: false)
test('mutations', find_program('mutations.sh'), args: ['--tap'], depends: sim,
  env: {'SIM': sim.full_path()}, suite: 'full', protocol: 'tap', timeout: 1800, is_parallel: false)
test('directed', sim, args: ['--directed', '--tap', 'directed'], suite: 'full', protocol: 'tap', timeout: 120)
test('hosts over etcd', sim, args: ['--scenario', '/etcd', '--tap', 'directed'], suite: 'full', protocol: 'tap', timeout: 900)
test('same seed, same trace', sim, args: ['--tap', 'same'],
  suite: 'full', protocol: 'tap', timeout: 120, is_parallel: false)
