# tests of this suite
# Real mounts, driven by the shell and by usual tools; several at a time, as most of them mostly wait. Seconds until a test counts
# as hung: five times what it takes on two busy cores, and more. The test's own watchdog comes first, so that nothing stays mounted.
mount_tests = {
  'basics': 300,
  'semantics': 300,
  'names': 300,
  'options': 300,
  'timestamps': 300,
  'put': 300,
  'json': 300,
  'planted': 300,
  'hidden': 300,
  'lifecycle': 300,
  'umount': 300,
  'with': 300,
  'copy': 600,
  'recipes': 300,
  'documents': 300,
  'etcd_guide': 400,
  'etcd_histories': 900,
  'etcd_hosts': 900,
  'etcd_mounting': 300,
  'etcd_status': 600,
  'etcd_values': 600,
  'incidents': 600,
  'earlier_store': 900,
  'nodes': 300,
  'partition': 1800,
  'slow': 400,
  'metrics': 300,
  'size': 300,
  'paused': 300,
  'hung_disk': 400,
  'crash': 300,
  'kills': 4000,
  'powerloss': 2400,
  'killed': 300,
  'redo': 300,
  'terminal': 300,
  'log': 300,
  'journal': 300,
  'top': 300,
  'replaced': 300,
  'full': 600,
  'full_disks': 600,
  'full_past': 400,
  'full_start': 400,
  'rotten_index': 900,
  'remount': 300,
  'full_value': 300,
  'gc': 450,
  'resize': 600,
  'rename': 1200,
  'rename_large': 600,
  'overlay': 400,
  'exercise': 900,
  'links': 600,
  'restored': 400,
  'lost_at_rest': 300,
  'damage': 900,
  'lost_data': 300,
  'disk': 900,
  'one_node': 400,
  'clock': 400,
  'catchup': 1800,
  'etcd_bucket': 400,
  'etcd_failover': 600,
  'etcd_login': 300,
  'etcd_open': 400,
  'evict': 300,
  'lost_directories': 300,
  'events': 300,
  'replica_views': 300,
  'xattrs': 300,
  'install': 300,
  'deb': 300,
  'systemd': 300,
  'completion': 300,
  'upgrade': 300,
  'reclaim': 300,
  'past': 400,
  'past_model': 600,
  'past_room': 600,
  'undelete': 600,
  'backup': 300,
  'concurrency': 300,
  'tools': 300,
  'one_key': 300,
  'any_calls': 400,
  'close_order': 300,
  'timed_out': 300,
  'crossing': 900,
  'listing': 1200,
  'listing_again': 300,
  'programs': 900,
  'build': 900,
  'large': 1500,
  'mount_sh': 300,
  'users': 300,
  'times': 400,
  'space': 400,
  'sparse': 300,
  'patches': 300,
  'steps': 300,
  'uring': 400,
  'attributes': 300,
  'setid': 300,
  'acl': 300,
  'bench': 600,
}
# Also the suite `quick`, which debian13.sh runs: what depends on the system's libraries and tools, in little time.
quick_tests = ['basics', 'names', 'semantics', 'timestamps', 'options', 'acl', 'attributes', 'xattrs', 'put', 'hidden', 'events',
  'crash']
# A disk that hangs keeps every sync(2) of the machine; who counts what the kernel asks wants nobody else to drop its caches.
alone = ['hung_disk', 'listing_again']
subdir('exercise')
subdir('crossing')
one_key_exe = executable('one_key', 'one_key.c', dependencies: glib_dep, include_directories: root_inc)
foreach name, seconds : mount_tests
  test('mount-' + name, find_program('bash'), args: files('test_' + name + '.sh'),
    env: ['QUORUMFS=' + quorumfs_exe.full_path(), 'WATCHDOG_SECONDS=@0@'.format(seconds - 30)], depends: [quorumfs_exe, load_exe, exercise_exe, one_key_exe, crossing_exe] + preloads,
    suite: name in quick_tests ? ['mount', 'quick'] : ['mount'], protocol: 'tap', timeout: seconds,
    is_parallel: name not in alone, priority: name in alone ? 0 : seconds) # the longest first
endforeach

# The suite `etcd` runs every test above over three etcd members and an object store, unless a reason
# is given here. Tests named etcd_* start a cluster themselves.
not_over_etcd = {
  'it is about nodes, their links or their replicas': [
    'nodes', 'partition', 'slow', 'resize', 'catchup', 'evict', 'replaced', 'restored',
    'replica_views', 'lost_at_rest', 'lost_data', 'lost_directories', 'incidents', 'journal',
    'terminal', 'close_order', 'timed_out'],
  'it damages, fills or stops the disks of nodes': [
    'planted', 'hung_disk', 'powerloss', 'redo', 'full', 'full_disks', 'full_start',
    'full_past', 'full_value', 'rotten_index', 'damage', 'disk', 'one_node'],
  'it counts the rows that replicas keep': [
    'gc', 'reclaim', 'patches', 'steps'],
  'a mount of etcd uses no io_uring': ['uring'],
  'a store in etcd keeps no past; etcd_status tests that it says so': [
    'past', 'past_model', 'past_room', 'undelete', 'backup'],
  'it copies between stores of its own': ['copy'],
  'size= is an option of the embedded engine': [
    'size'],
  'it mounts stores by their directories; etcd_mounting is its counterpart': [
    'options', 'lifecycle', 'umount', 'with', 'remount', 'mount_sh', 'systemd', 'upgrade', 'log',
    'earlier_store'],
  'it expects figures of nodes; etcd_status is its counterpart': [
    'metrics', 'top'],
  'it tests what is installed or documented, with stores of its own': [
    'install', 'deb', 'completion', 'recipes', 'documents', 'bench'],
  'it applies, but takes minutes: run it by hand': [
    'build', 'programs'],
}
# A write takes milliseconds there.
etcd_sizes = ['SMALLER=20', 'CRASH_ROUNDS=1', 'CROSSING_SECONDS=4', 'ENTRIES=600',
  'EXERCISE_SEEDS=1', 'KILLS=3', 'KILL_ROUNDS=2', 'LARGE_MIB=16', 'NAMES=100', 'ONE_KEY_SECONDS=4',
  'OVERWRITE_SECONDS=2', 'PERMISSIONS=20']
# OVER_ETCD of tests/lib/tap.sh, where it is not `plain`. S3 refuses a host whose clock is wrong.
etcd_setups = {'basics': 'tls', 'large': 'tls', 'xattrs': 'tls', 'clock': 'no-s3', 'space': 'no-s3'}
etcd_options = {'times': 'relatime'}
foreach name : ['exercise', 'links', 'listing', 'listing_again', 'one_key', 'overlay', 'put', 'rename',
    'sparse', 'tools']
  etcd_options += {name: 'read_leases'}
endforeach
left_out = []
foreach reason, names : not_over_etcd
  left_out += names
endforeach
foreach name : left_out + etcd_setups.keys() + etcd_options.keys()
  assert(name in mount_tests, 'there is no mount test ' + name)
endforeach
foreach name, seconds : mount_tests
  if name in left_out or name.startswith('etcd_')
    continue
  endif
  test('etcd-' + name, find_program('bash'), args: files('test_' + name + '.sh'),
    env: etcd_sizes + ['QUORUMFS=' + quorumfs_exe.full_path(),
      'WATCHDOG_SECONDS=@0@'.format(seconds - 30),
      'OVER_ETCD=' + etcd_setups.get(name, 'plain'),
      'OVER_ETCD_OPTIONS=' + etcd_options.get(name, '')],
    depends: [quorumfs_exe, exercise_exe, one_key_exe, crossing_exe] + preloads,
    suite: 'etcd', protocol: 'tap', timeout: seconds, priority: seconds)
endforeach

# The front end alone, over an engine in memory.
if is_variable('fs_dep')
fs_memory_exe = executable('fs_memory', 'fs_memory_main.c', '../lib/engine_memory.c', '../lib/kv_table.c',
  dependencies: fs_dep, build_by_default: false)
test('mount-fs-memory', find_program('python3'), args: [files('test_fs_memory.py'), fs_memory_exe],
  suite: 'mount', protocol: 'tap', timeout: 600, priority: 600)
endif
