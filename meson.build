project('quorumfs', 'c',
  version: '0.6.0',
  license: 'MIT',
  meson_version: '>= 1.0.0',
  default_options: ['c_std=gnu11', 'warning_level=3', 'buildtype=release', 'b_ndebug=false'])

cc = meson.get_compiler('c')
add_project_arguments('-D_GNU_SOURCE', '-DG_LOG_DOMAIN="quorumfs"',
  cc.get_supported_arguments('-Wno-unused-parameter', '-Wno-pedantic', '-Wshadow',
                             '-Wstrict-prototypes', '-Wmissing-prototypes'),
  language: 'c')

glib_dep = dependency('glib-2.0', version: '>= 2.74')
sqlite_dep = dependency('sqlite3', version: '>= 3.40')
xxhash_dep = dependency('libxxhash', version: '>= 0.8')
json_dep = dependency('json-glib-1.0', version: '>= 1.6')
fuse_dep = dependency('fuse3', version: '>= 3.14')
uring_dep = dependency('liburing', version: '>= 2.3')
microhttpd_dep = dependency('libmicrohttpd', version: '>= 0.9.75')
thread_dep = dependency('threads')
math_dep = cc.find_library('m', required: false)

if get_option('b_sanitize') == 'thread' # tests/sanitize.sh --thread
  glib_dep = declare_dependency(dependencies: glib_dep,
    link_with: static_library('glib_locks', 'tests/lib/glib_locks.c', dependencies: glib_dep))
endif

root_inc = include_directories('.')

subdir('storage')   # storage_lib, storage_dep
subdir('cluster')   # cluster_lib, cluster_dep
subdir('fs')        # fs_lib, fs_dep

etcd_module = shared_module('quorumfs-etcd', etcd_build, name_prefix: '', link_whole: etcd_lib,
  dependencies: [cluster_dep, etcd_libraries], gnu_symbol_visibility: 'hidden',
  link_args: get_option('b_lundef') ? '-Wl,--no-undefined' : [],
  install: true, install_dir: 'lib/quorumfs', install_mode: 'rw-r--r--', install_tag: 'runtime')
quorumfs_exe = executable('quorumfs', 'cluster/etcd_module.c', etcd_build,
  'fs/cli/main.c', 'fs/mount/mount_users.c', 'fs/mount/mount_guard.c', 'fs/mount/daemon.c', 'fs/mount/temporary.c', 'fs/serve.c', 'fs/mount/process_limits.c', 'fs/control/metrics_http.c',
  'fs/cli/cli.c', 'fs/cli/cli_error.c', 'fs/cli/cli_answers.c', 'fs/cli/cli_rpc.c', 'fs/cli/cli_mount.c', 'fs/cli/cli_umount.c', 'fs/cli/cli_put.c', 'fs/cli/cli_get.c',
  'fs/cli/cli_delete.c', 'fs/cli/cli_status.c', 'fs/cli/cli_nodes.c', 'fs/cli/cli_partition.c', 'fs/cli/cli_gc.c', 'fs/cli/cli_run.c', 'fs/cli/cli_scrub.c', 'fs/cli/cli_watch.c',
  'fs/cli/cli_older.c', 'fs/mount/remount.c', 'fs/cli/cli_top.c', 'fs/cli/top_frame.c', 'fs/cli/top_screen.c', 'fs/cli/cli_with.c',
  'fs/cli/cli_undelete.c', 'fs/undelete/restore.c', 'fs/undelete/make_like.c',
  'fs/cli/cli_copy.c', 'fs/cli/copy_side.c', 'fs/copy/channel.c', 'fs/copy/copy.c', 'fs/copy/entry.c', 'fs/copy/links.c', 'fs/copy/transfer.c', 'fs/copy/tree.c', 'fs/copy/workers.c',
  dependencies: [fs_dep, fuse_dep, json_dep, microhttpd_dep], link_args: '-Wl,--build-id=sha1',
  link_depends: etcd_module, install: true)
install_symlink('mount.fuse.quorumfs', pointing_to: get_option('prefix') / get_option('bindir') / 'quorumfs',
  install_dir: get_option('sbindir'), install_tag: 'runtime')
configure_file(input: 'fs/quorumfs.1', output: 'quorumfs.1', capture: true, # names files where they are installed
  command: ['sed', 's,/usr/share/doc/,' + get_option('prefix') / get_option('datadir') / 'doc/,', '@INPUT@'],
  install: true, install_dir: get_option('mandir') / 'man1')
install_data('fs/quorumfs.bash', rename: 'quorumfs', install_dir: get_option('datadir') / 'bash-completion/completions')
install_data('fs/quorumfs.zsh', rename: '_quorumfs', install_dir: get_option('datadir') / 'zsh/site-functions')
install_data('fs/quorumfs.fish', install_dir: get_option('datadir') / 'fish/vendor_completions.d')
configure_file(input: 'fs/quorumfs@.service', output: 'quorumfs@.service', capture: true,
  command: ['sed', 's,/usr/bin/,' + get_option('prefix') / get_option('bindir') + '/,', '@INPUT@'],
  install: true, install_dir: get_option('prefix') / 'lib/systemd/system')
install_data('fs/monitoring/alerts.yml', 'fs/monitoring/grafana.json', install_dir: get_option('datadir') / 'doc/quorumfs/monitoring')
install_data('fs/NEWS', install_dir: get_option('datadir') / 'doc/quorumfs')
# ninja -C build deb: a Debian package of all that.
run_target('deb', depends: quorumfs_exe,
  command: [find_program('fs/deb.sh'), meson.project_build_root(), meson.project_source_root(), meson.project_version()])
foreach page : ['backup.md', 'files.md', 'many-machines.md', 'operating.md', 'scripts.md', 'security.md'] # without the comments that name tests
  configure_file(input: 'fs/doc' / page, output: page, capture: true,
    command: ['sed', '-zE', 's/\\n? *<!--([^-]|-[^-]|--[^>])*-->//g', '@INPUT@'],
    install: true, install_dir: get_option('datadir') / 'doc/quorumfs')
endforeach
subdir('tests')
