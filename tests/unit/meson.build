# tests of this suite
test('node', executable('test_node', 'test_node.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('env_thread', executable('test_env_thread', 'test_env_thread.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('effects', executable('test_effects', 'test_effects.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('store', executable('test_store', 'test_store.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('engine', executable('test_engine', 'test_engine.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('evict', executable('test_evict', 'test_evict.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('degraded_start', executable('test_degraded_start', 'test_degraded_start.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('links', executable('test_links', 'test_links.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 120)
engine_links = executable('test_engine_links', 'test_engine_links.c', dependencies: cluster_dep)
foreach name, choice : {'engine-links': '-s', 'engine-links-slow': '-p'} # the longest, in two halves
  test(name, engine_links, args: [choice, '/engine-links/slow-node'], suite: 'default', protocol: 'tap', timeout: 400)
endforeach
test('repair', executable('test_repair', 'test_repair.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 240)
test('allowed', executable('test_allowed', 'test_allowed.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('linked', executable('test_linked', 'test_linked.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('lives', executable('test_lives', 'test_lives.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 240)
test('starts', executable('test_starts', 'test_starts.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('partial_starts', executable('test_partial_starts', 'test_partial_starts.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('clock', executable('test_clock', 'test_clock.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('placement', executable('test_placement', 'test_placement.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap')
test('plan', executable('test_plan', 'test_plan.c', dependencies: cluster_dep), suite: 'default', protocol: 'tap', timeout: 240)
test('options', executable('test_options', 'test_options.c', options_src,
    dependencies: cluster_dep, include_directories: root_inc),
  suite: 'default', protocol: 'tap')
test('errno-map', executable('test_errno_map', 'test_errno_map.c', dependencies: fs_dep),
  suite: 'default', protocol: 'tap')
test('verdict', executable('test_verdict', 'test_verdict.c', dependencies: fs_dep), protocol: 'tap', suite: 'default')
test('control', executable('test_control', 'test_control.c', dependencies: [fs_dep, json_dep]),
  suite: 'default', protocol: 'tap')
test('record', executable('test_record', 'test_record.c', dependencies: storage_dep), suite: 'default', protocol: 'tap')
test('file_watch', executable('test_file_watch', 'test_file_watch.c', dependencies: storage_dep), suite: 'default', protocol: 'tap')
test('spans', executable('test_spans', 'test_spans.c', dependencies: storage_dep), suite: 'default', protocol: 'tap')
test('replica', executable('test_replica', 'test_replica.c', dependencies: storage_dep), suite: 'default', protocol: 'tap')
test('replica_file', executable('test_replica_file', 'test_replica_file.c', dependencies: storage_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('replica_parts', executable('test_replica_parts', 'test_replica_parts.c', dependencies: storage_dep), suite: 'default', protocol: 'tap')
test('replica_fault', executable('test_replica_fault', 'test_replica_fault.c', dependencies: storage_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('hostile', executable('test_hostile', 'test_hostile.c', dependencies: storage_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('shm', executable('test_shm', 'test_shm.c', dependencies: storage_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('write_buffer', executable('test_write_buffer', 'test_write_buffer.c', dependencies: storage_dep), suite: 'default', protocol: 'tap', timeout: 120)
test('blocks', executable('test_blocks', 'test_blocks.c', dependencies: storage_dep), suite: 'default', protocol: 'tap')
test('events', executable('test_events', 'test_events.c', dependencies: fs_dep), suite: 'default', protocol: 'tap')
test('moments', executable('test_moments', 'test_moments.c', dependencies: fs_dep), suite: 'default', protocol: 'tap')
test('busiest', executable('test_busiest', 'test_busiest.c', dependencies: fs_dep), suite: 'default', protocol: 'tap')
test('top_frame', executable('test_top_frame', 'test_top_frame.c', '../../fs/cli/top_frame.c', dependencies: fs_dep), suite: 'default', protocol: 'tap')
test('log', executable('test_log', 'test_log.c', dependencies: fs_dep), suite: 'default', protocol: 'tap')
test('tree', executable('test_tree', 'test_tree.c', dependencies: storage_dep), suite: 'default', protocol: 'tap')
test('xattrs', executable('test_xattrs', 'test_xattrs.c', dependencies: fs_dep), suite: 'default', protocol: 'tap')
test('documents', find_program('python3'), args: [files('test_documents.py'), meson.project_source_root()], suite: 'default', protocol: 'tap')
test('version', find_program('python3'), args: [files('test_version.py'), meson.project_source_root(), meson.project_version(), quorumfs_exe],
  suite: 'default', protocol: 'tap')
test('mount_users', executable('test_mount_users', 'test_mount_users.c', '../../fs/mount/mount_users.c', dependencies: fs_dep), suite: 'default', protocol: 'tap')
test('arrows', find_program('python3'), args: [files('test_arrows.py'), meson.project_source_root(), meson.project_build_root()], suite: 'default',
  protocol: 'tap', depends: quorumfs_exe)
test('etcd_formats', executable('test_etcd_formats', 'test_etcd_formats.c', '../../cluster/etcd/coherence/lock_list.c',
    '../../cluster/etcd/protocol/codec.c', '../../cluster/etcd/protocol/schema.c', '../../cluster/etcd/values/chunk_map.c',
    dependencies: storage_dep), suite: 'default', protocol: 'tap')
