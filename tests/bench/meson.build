load_exe = executable('load', 'load.c', dependencies: cluster_dep, include_directories: root_inc)

# The programs that run.sh uses. They support redis and etcd if the client libraries are present, which run.sh installs.
hiredis_dep = dependency('hiredis', required: false)
curl_dep = dependency('libcurl', required: false)
measure_src = ['measure.c', 'measure_file.c', 'measure_sqlite.c', 'measure_engine.c', 'measure_grpc.c']
measure_args = []
if hiredis_dep.found()
  measure_src += 'measure_redis.c'
  measure_args += '-DHAVE_HIREDIS'
endif
if curl_dep.found()
  measure_src += 'measure_etcd.c'
  measure_args += '-DHAVE_CURL'
endif
if has_etcd
  executable('measure', measure_src, etcd_rpc_code[1], c_args: measure_args, include_directories: root_inc,
    dependencies: [cluster_dep, sqlite_dep, json_dep, hiredis_dep, curl_dep, etcd_libraries], link_with: etcd_lib)
endif
executable('access', 'access.c', dependencies: glib_dep)
executable('minimal_fuse', 'minimal_fuse.c', dependencies: [fuse_dep, glib_dep])
shared_module('lock_times', 'lock_times.c', name_prefix: '', dependencies: [glib_dep, cc.find_library('dl', required: false)])
shared_module('slow_disk', 'slow_disk.c', name_prefix: '')
