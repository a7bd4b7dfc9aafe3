# A second build of the store, in which a test can deliberately break a rule of the protocol by name (storage/broken.h).
breakable = static_library('breakable', storage_sources, cluster_sources, etcd_host_sources, c_args: '-DQFS_BREAKABLE',
  dependencies: [glib_dep, sqlite_dep, xxhash_dep, thread_dep], include_directories: root_inc)
sim = executable('sim',
  'main.c', 'jobs.c', 'trace_summary.c', 'scenario.c', 'queue.c', 'trace.c', 'env_sim.c', 'daemon.c', 'disk.c', 'disk_corrupt.c',
  'fault_replica.c', 'sim_vfs.c', 'mem_disk.c', 'mem_replica.c', 'content.c', 'history.c', 'client.c', 'workload.c',
  'faults.c', 'faults_store.c', 'faults_node.c', 'faults_heal.c', 'faults_idle.c', 'faults_silent.c', 'faults_busy.c', 'faults_hang.c', 'faults_pages.c', 'triggers.c', 'walk.c', 'check.c',
  'check_changes.c', 'check_cache.c', 'check_chunks.c', 'check_content.c', 'check_list.c', 'check_final.c', 'linear.c',
  'snapshots.c', 'directed_history.c', 'directed_trash.c', 'linked.c', 'linked_model.c', 'linked_check.c', 'sync_request.c', 'harness.c', 'directed.c', 'directed_transactions.c',
  'directed_recovery.c', 'directed_corruption.c', 'directed_purge.c', 'directed_partial_start.c', 'directed_idle.c', 'directed_disk_space.c', 'directed_orphans.c',
  'directed_catchup.c', 'directed_chunks.c', 'directed_lost_write.c',
  'directed_listing.c', 'directed_slow.c', 'directed_one_node.c', 'directed_resize.c', 'directed_directories.c',
  'directed_storage.c', 'directed_salvage.c', 'hosts.c', 'hosts_model.c', '../lib/kv_table.c',
  'etcd/world.c', 'etcd/server.c', 'etcd/network.c', 'etcd/clients.c', 'etcd/check_hosts.c',
  'etcd/operator.c', 'etcd/locks.c', 'etcd/quota.c', 'etcd/restores.c', 'etcd/scrubs.c',
  link_args: '-Wl,--wrap=rename,--wrap=remove,--wrap=g_unlink,--wrap=g_file_test', # See sim_vfs.h.
  link_with: breakable, dependencies: [glib_dep, sqlite_dep, xxhash_dep, thread_dep], include_directories: root_inc)

# The tier and the arguments of each run. Every 20th seed runs on SQLite.
sim_tests = {
  'directed': ['default', ['--directed', '--tap', 'directed']],
  'same-trace': ['default', ['--tap', 'same']],
  'survivable-first': ['default', ['--tap', 'survivable', '--seeds', '40']],
  'survivable-more': ['default', ['--tap', 'survivable', '--seeds', '210', '--start', '41']],
  'survivable': ['full', ['--tap', 'survivable', '--seeds', '750', '--start', '251']],
  'survivable-long': ['system', ['--tap', 'survivable', '--seeds', '3000', '--start', '1001']],
  'unlimited': ['full', ['--tap', 'unlimited', '--unlimited', '--seeds', '500', '--start', '100001']],
  'unlimited-long': ['system', ['--tap', 'unlimited', '--unlimited', '--seeds', '500', '--start', '100501']],
  'history': ['full', ['--tap', 'history', '--history', '--seeds', '250', '--start', '200001']],
  'history-long': ['system', ['--tap', 'history', '--history', '--seeds', '350', '--start', '200251']],
  'etcd': ['full', ['--scenario', '/etcd', '--tap', 'directed']],
}
foreach name, entry : sim_tests
  test('sim-' + name, sim, args: entry[1], suite: entry[0], protocol: 'tap', priority: 50,
    timeout: 2 * hang_seconds)
endforeach
test('sim-etcd-first', sim, args: sim_tests['etcd'][1], env: {'ETCD_SEEDS': '5'},
  suite: 'default', protocol: 'tap', timeout: hang_seconds)
test('sim-command-line', bash, args: [files('command_line.sh'), sim], suite: 'default', protocol: 'tap',
  timeout: hang_seconds)
test('sim-mutations', find_program('mutations.sh'), args: ['--tap'], depends: sim,
  env: {'SIM': sim.full_path()}, suite: 'full', protocol: 'tap', priority: 50, timeout: 2 * hang_seconds)

# The soak tier starts from the fresh seed in the environment.
foreach name, options : {'survivable': [], 'unlimited': ['--unlimited'], 'history': ['--history']}
  test('soak-sim-' + name, bash, suite: 'soak', protocol: 'tap', timeout: hang_seconds,
    args: ['-c', 'exec "$@" --start "${SEED:-1}"', 'bash', sim, '--tap', name, '--seeds', '500', options])
endforeach
foreach name : ['hosts', 'etcd']
  test('soak-sim-' + name, bash, suite: 'soak', protocol: 'tap', timeout: hang_seconds,
    args: ['-c', 'HOSTS_START=${SEED:-1} ETCD_START=${SEED:-1} exec "$@"', 'bash', sim,
      '--scenario', '/' + name, '--tap', 'directed'])
endforeach
test('soak-known-failures', bash, args: [files('known_failures.sh'), sim], suite: 'soak', protocol: 'tap',
  timeout: hang_seconds)
