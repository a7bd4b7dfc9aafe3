# The front end behind fs.h and control.h; main.c and the commands are added by the program.
# In a file of its own: another version compiles little anew.
version_conf = configuration_data()
version_conf.set_quoted('QFS_VERSION', meson.project_version())
configure_file(output: 'version.h', configuration: version_conf)
# libfuse 3.16.1 took an argument from fuse_lowlevel_notify_expire_entry.
fuse_args = fuse_dep.version().version_compare('< 3.16.1') ? ['-DQFS_FUSE_EXPIRE_HAS_FLAGS'] : []
options_src = files('mount/options.c', 'mount/options_etcd.c', 'mount/option_values.c')
fs_lib = static_library('fs',
  'fs.c', 'kernel/engine_requests.c', 'kernel/dir_times.c', 'mount/mountpoint.c', 'mount/own_mount.c', 'kernel/session.c', 'util/timer.c', 'kernel/notify.c', 'kernel/paths.c', 'kernel/call.c', 'kernel/inode.c', 'kernel/handle.c', 'kernel/readers_and_truncation.c', 'kernel/pages.c', 'kernel/former.c', 'kernel/transport.c', 'kernel/uring.c', 'kernel/request_order.c',
  'ops/ops_attr.c', 'ops/ops_open.c', 'ops/ops_file.c', 'ops/ops_name.c', 'ops/ops_link.c', 'kernel/names.c', 'kernel/name_count.c', 'ops/ops_dir.c', 'ops/ops_control.c', 'ops/ops_rpc.c', 'ops/ops_keys.c', 'ops/ops_xattr.c',
  'kernel/atime.c', 'kernel/patches.c', 'kernel/name_limit.c',
  'kernel/coherence.c', 'kernel/walks.c', 'kernel/moves.c', 'kernel/following.c', 'kernel/foreign.c', 'ops/ops_lock.c', 'ops/ops_flush.c',
  'ops/ops_space.c', 'util/acl.c', 'kernel/permits.c', 'ops/xattr_stored.c',
  'control/control.c', 'kernel/operations.c', 'kernel/sampler.c', 'kernel/busiest.c', 'control/events.c', 'control/watchers.c', 'control/control_rpc.c', 'control/control_keys.c', 'control/control_status.c', 'control/control_verdict.c', 'control/disks.c', 'control/counters.c', 'util/shell.c', 'control/control_faults.c', 'control/control_metrics.c', 'util/errno_map.c', 'util/log.c', 'util/build_id.c', 'util/log_file.c', 'util/printable.c',
  'util/copy_message.c', 'control/control_copy.c', 'ops/ops_copy.c',
  'past/routing.c', 'past/nodes.c', 'past/moments.c', 'past/files.c', 'past/listing.c', 'util/moment_name.c', 'control/status_past.c',
  options_src, 'util/failure.c',
  'control/status_shared.c', 'control/status_values.c', 'control/verdict_shared.c',
  c_args: fuse_args, dependencies: [cluster_dep, fuse_dep, uring_dep, json_dep, math_dep], include_directories: root_inc)
fs_dep = declare_dependency(link_with: fs_lib, include_directories: root_inc,
  dependencies: [cluster_dep, fuse_dep, uring_dep, json_dep, math_dep])
