# The mount tests: scripts that drive real mounts with ordinary tools. tests/README.md describes
# the tiers.

# One entry for each test_NAME.sh:
#   tier   the tier that runs the script, as mount-NAME (as soak-NAME if the tier is soak)
#   soak   if present, --soak also runs the script, as soak-NAME, with these variables
#   alone  if true, no other test runs at the same time
mount_tests = {
  'acl': {'tier': 'full'},
  'any_calls': {'tier': 'full', 'soak': ['ROUNDS=300']},
  'attributes': {'tier': 'full'},
  'backup': {'tier': 'full'},
  'basics': {'tier': 'default'},
  'bench': {'tier': 'system'},
  'blocked_start': {'tier': 'full'},
  'build': {'tier': 'system'},
  'catchup': {'tier': 'full', 'soak': ['CATCHUP_KEYS=10000', 'CATCHUP_STORES=1000 100000']},
  'clock': {'tier': 'full'},
  'close_order': {'tier': 'full'},
  'completion': {'tier': 'full'},
  'concurrency': {'tier': 'full', 'soak': ['ROUNDS=2000']},
  'copy': {'tier': 'full', 'soak': ['COPY_ROUNDS=8']},
  'crash': {'tier': 'default', 'soak': ['CRASH_ROUNDS=5']},
  'crossing': {'tier': 'full', 'soak': ['ROUNDS=400']},
  'damage': {'tier': 'full'},
  'deb': {'tier': 'system'},
  'default_mount': {'tier': 'full'},
  'disk': {'tier': 'full'},
  'documents': {'tier': 'full'},
  'earlier_store': {'tier': 'system'},
  'etcd_bucket': {'tier': 'full'},
  'etcd_claims': {'tier': 'full', 'soak': ['JOBS=300', 'KILLS=100']},
  'etcd_failover': {'tier': 'full'},
  'etcd_guide': {'tier': 'system'},
  'etcd_histories': {'tier': 'system', 'soak': ['OPERATIONS=20000', 'TIMED=1']},
  'etcd_hosts': {'tier': 'full', 'soak': ['SCRAMBLE_STEPS=400', 'TIMED=1']},
  'etcd_locks': {'tier': 'full'},
  'etcd_login': {'tier': 'full'},
  'etcd_mounting': {'tier': 'full'},
  'etcd_nesting': {'tier': 'full', 'soak': ['RACES=50']},
  'etcd_open': {'tier': 'full'},
  'etcd_restore': {'tier': 'full', 'soak': ['DRILLS=all']},
  'etcd_quota': {'tier': 'full'},
  'etcd_scrub': {'tier': 'full', 'soak': ['SCRUBS=100']},
  'etcd_status': {'tier': 'system'},
  'etcd_values': {'tier': 'full', 'soak': []},
  'events': {'tier': 'full'},
  'evict': {'tier': 'full'},
  'exercise': {'tier': 'full', 'soak': ['EXERCISE_SEEDS=12']},
  'foreign_files': {'tier': 'full'},
  'fs_memory': {'tier': 'full', 'soak': []},
  'fstab': {'tier': 'full'},
  'full': {'tier': 'full', 'soak': ['ROUNDS=30']},
  'full_disks': {'tier': 'full'},
  'full_history': {'tier': 'full'},
  'full_start': {'tier': 'full'},
  'full_value': {'tier': 'full'},
  'gc': {'tier': 'full'},
  'handles': {'tier': 'full'},
  'harness': {'tier': 'full'},
  'help': {'tier': 'full'},
  'hidden': {'tier': 'full'},
  'hung_disk': {'tier': 'system', 'alone': true},
  'idioms': {'tier': 'full'},
  'incidents': {'tier': 'full'},
  'inherited': {'tier': 'full'},
  'install': {'tier': 'full'},
  'journal': {'tier': 'full'},
  'json': {'tier': 'full'},
  'killed': {'tier': 'full', 'soak': []},
  'kills': {'tier': 'full', 'soak': ['KILLS=200']},
  'large': {'tier': 'full', 'soak': ['LARGE_MIB=1024']},
  'lifecycle': {'tier': 'full'},
  'links': {'tier': 'full', 'soak': ['ROUNDS=16']},
  'listing': {'tier': 'full', 'soak': ['ENTRIES=50000']},
  'listing_again': {'tier': 'full'},
  'listing_ends': {'tier': 'full'},
  'log': {'tier': 'full'},
  'lost_offline': {'tier': 'default', 'soak': ['LOSSES=all', 'TIMED=1']},
  'lost_data': {'tier': 'full'},
  'lost_directories': {'tier': 'full'},
  'lost_files': {'tier': 'full'},
  'lost_write': {'tier': 'full'},
  'metrics': {'tier': 'full'},
  'mount_sh': {'tier': 'full'},
  'names': {'tier': 'default'},
  'node_files': {'tier': 'full'},
  'nodes': {'tier': 'default'},
  'one_key': {'tier': 'full', 'soak': ['ROUNDS=3000']},
  'one_node': {'tier': 'system'},
  'options': {'tier': 'full'},
  'orderly_stop': {'tier': 'full'},
  'config': {'tier': 'full'},
  'overlay': {'tier': 'full'},
  'overwrite': {'tier': 'full'},
  'partition': {'tier': 'full', 'soak': ['PARTITIONS=8', 'TIMED=1']},
  'history': {'tier': 'default'},
  'history_budget': {'tier': 'full'},
  'history_model': {'tier': 'full', 'soak': []},
  'history_space': {'tier': 'full'},
  'patches': {'tier': 'full'},
  'paused': {'tier': 'full', 'soak': ['PAUSES=4']},
  'planted': {'tier': 'full'},
  'postgres': {'tier': 'system'},
  'powerloss': {'tier': 'full', 'soak': ['POWER_ROUNDS=16', 'POWER_STARTS=16']},
  'programs': {'tier': 'full', 'soak': ['FILES=4000']},
  'put': {'tier': 'default'},
  'racing_reads': {'tier': 'full', 'soak': ['READS=100000']},
  'read_only': {'tier': 'full'},
  'recipes': {'tier': 'full'},
  'reclaim': {'tier': 'full'},
  'redo': {'tier': 'full', 'soak': []},
  'remount': {'tier': 'full'},
  'rename': {'tier': 'full'},
  'rename_large': {'tier': 'full'},
  'replaced': {'tier': 'full'},
  'replica_views': {'tier': 'full'},
  'resize': {'tier': 'full', 'soak': ['QFS_RESIZE_KEYS=3000']},
  'restored': {'tier': 'full'},
  'corrupt_index': {'tier': 'full'},
  'salvage_space': {'tier': 'full'},
  'schemas': {'tier': 'full'},
  'scrub_disk': {'tier': 'system'},
  'semantics': {'tier': 'full'},
  'setid': {'tier': 'full'},
  'setting_costs': {'tier': 'full'},
  'several_places': {'tier': 'full'},
  'shrink': {'tier': 'full'},
  'shrink_full': {'tier': 'system'},
  'size': {'tier': 'full'},
  'slow': {'tier': 'full', 'soak': ['TIMED=1']},
  'space': {'tier': 'full'},
  'sparse': {'tier': 'full'},
  'status': {'tier': 'full'},
  'steps': {'tier': 'full'},
  'systemd': {'tier': 'system'},
  'trim': {'tier': 'system'},
  'terminal': {'tier': 'full'},
  'timed_out': {'tier': 'soak'},
  'times': {'tier': 'full'},
  'timestamps': {'tier': 'default'},
  'tools': {'tier': 'full', 'soak': []},
  'top': {'tier': 'full'},
  'umount': {'tier': 'full'},
  'rollback': {'tier': 'full'},
  'trash': {'tier': 'full'},
  'diff': {'tier': 'full'},
  'undelete': {'tier': 'full', 'soak': ['KEYS=3000']},
  'upgrade': {'tier': 'full'},
  'users': {'tier': 'full'},
  'with': {'tier': 'full'},
  'xattrs': {'tier': 'full'},
}

# Every test also runs over three etcd members and an object store, as etcd-NAME, unless a reason
# is given here. Tests named etcd_* start a cluster themselves.
not_over_etcd = {
  'it is about nodes, their links or their replicas': [
    'nodes', 'partition', 'slow', 'resize', 'catchup', 'evict', 'replaced', 'restored',
    'replica_views', 'lost_offline', 'lost_data', 'lost_directories', 'incidents', 'journal',
    'terminal', 'close_order', 'timed_out', 'blocked_start'],
  'it damages, fills or stops the disks of nodes': [
    'planted', 'hung_disk', 'powerloss', 'redo', 'full', 'full_disks', 'full_start',
    'full_history', 'full_value', 'corrupt_index', 'damage', 'disk', 'one_node', 'lost_files',
    'lost_write', 'node_files', 'salvage_space', 'scrub_disk', 'shrink_full', 'trim'],
  'it counts the rows that replicas keep': [
    'gc', 'reclaim', 'patches', 'steps', 'shrink'],
  'the etcd engine has no history; etcd_status tests the error message': [
    'history', 'history_budget', 'history_model', 'history_space', 'undelete', 'backup'],
  'it copies between stores of its own': ['copy'],
  'size= is an option of the embedded engine': [
    'size'],
  'it mounts stores by their directories; etcd_mounting is its counterpart': [
    'options', 'config', 'lifecycle', 'umount', 'with', 'remount', 'mount_sh', 'systemd', 'upgrade', 'log',
    'earlier_store', 'default_mount', 'diff', 'trash', 'rollback', 'schemas', 'several_places', 'setting_costs', 'fstab', 'inherited', 'foreign_files'],
  'it expects figures of nodes; etcd_status is its counterpart': [
    'metrics', 'status', 'top'],
  'it tests what is installed or documented, with stores of its own': [
    'install', 'deb', 'completion', 'help', 'recipes', 'documents', 'bench'],
  'it applies, but takes minutes: run it by hand': [
    'build', 'programs', 'postgres'],
  'it has an engine of its own': ['fs_memory'],
  'it tests the test scripts': ['harness'],
}
# --full runs these tests over etcd, and --system runs the others.
etcd_core = ['basics', 'timestamps', 'put', 'names', 'overwrite']
# A write over etcd takes milliseconds, so the tests do less work there.
etcd_sizes = ['SMALLER=20', 'CRASH_ROUNDS=1', 'ENTRIES=600',
  'EXERCISE_SEEDS=1', 'KILLS=3', 'KILL_ROUNDS=2', 'LARGE_MIB=16', 'NAMES=100',
  'PERMISSIONS=20']
# The value of OVER_ETCD (tests/lib/tap.sh) where it is not `plain`. S3 refuses a host whose clock is
# wrong.
etcd_setups = {'basics': 'tls', 'large': 'tls', 'xattrs': 'tls', 'clock': 'no-s3', 'space': 'no-s3'}
etcd_options = {'times': 'relatime'}
foreach name : ['exercise', 'links', 'listing', 'listing_again', 'one_key', 'overlay', 'put', 'rename',
    'sparse', 'tools']
  etcd_options += {name: 'read_leases'}
endforeach
# The core tests kill no daemon, so their leases can be long enough to outlast any stall.
foreach name : etcd_core
  etcd_options += {name: 'lease=3600s' + (name in etcd_options ? ',' + etcd_options[name] : '')}
endforeach
# --full runs these tests with tests/lib/s3_server.py, and --system repeats them as s3rver-NAME.
also_over_s3rver = ['etcd_values']

embedded_only = []
foreach reason, names : not_over_etcd
  embedded_only += names
endforeach
foreach name : embedded_only + etcd_core + etcd_setups.keys() + etcd_options.keys()
  assert(name in mount_tests, 'there is no mount test ' + name)
endforeach

subdir('exercise')
subdir('crossing')
one_key_exe = executable('one_key', 'one_key.c', dependencies: glib_dep, include_directories: root_inc)
# The FUSE front end alone, over an engine in memory.
fs_memory_exe = executable('fs_memory', 'fs_memory_main.c', '../lib/engine_memory.c', '../lib/kv_table.c',
  dependencies: fs_dep)
mount_programs = [quorumfs_exe, load_exe, exercise_exe, one_key_exe, crossing_exe, fs_memory_exe, reseal_exe] + preloads

foreach name, entry : mount_tests
  # The runs of this script. Each has a name, a tier and further variables.
  runs = entry['tier'] == 'soak' ? [] : [['mount', entry['tier'], []]]
  if 'soak' in entry or entry['tier'] == 'soak'
    runs += [['soak', 'soak', entry.get('soak', [])]]
  endif
  if entry['tier'] != 'soak' and name not in embedded_only and not name.startswith('etcd_')
    runs += [['etcd', name in etcd_core ? 'full' : 'system', etcd_sizes + ['OVER_ETCD=' + etcd_setups.get(name, 'plain'),
      'OVER_ETCD_OPTIONS=' + etcd_options.get(name, '')]]]
  endif
  if name in also_over_s3rver
    runs += [['s3rver', 'system', ['S3_SERVER=s3rver']]]
  endif
  foreach run : runs
    # The script's own watchdog fires before meson's timeout, so that nothing stays mounted.
    test(run[0] + '-' + name, bash, args: files('test_' + name + '.sh'), suite: run[1],
      env: run[2] + ['QUORUMFS=' + quorumfs_exe.full_path(),
        'WATCHDOG_SECONDS=@0@'.format(hang_seconds - 60)],
      depends: mount_programs, protocol: 'tap', timeout: hang_seconds,
      is_parallel: not entry.get('alone', false))
  endforeach
endforeach
