# The parts of the module (cluster/etcd_module.h). The top level links it, beside the program.
etcd_libraries = [
  dependency('gio-2.0', version: '>= 2.74'),
  dependency('libcurl', version: '>= 7.88'),
  dependency('libnghttp2', version: '>= 1.52'),
  dependency('libprotobuf-c', version: '>= 1.4'),
]
etcd_client_sources = files(
  '../client/bucket.c',
  '../client/calls.c',
  '../client/dial.c',
  '../client/generated/rpc.pb-c.c',
  '../client/grpc.c',
  '../client/http.c',
  '../client/login.c',
  '../client/member.c',
  '../client/members.c',
  '../client/rpc.c',
  '../client/s3.c',
  '../client/watch.c',
)
etcd_lib = static_library('etcd', etcd_host_sources, etcd_client_sources,
  'engine_etcd.c', 'network.c', 'open_store.c',
  dependencies: [cluster_dep, etcd_libraries], gnu_symbol_visibility: 'hidden')

etcd_objects = []
foreach lib : [etcd_lib, cluster_lib, storage_lib]
  etcd_objects += lib.extract_all_objects(recursive: false)
endforeach
etcd_build = custom_target(input: etcd_objects, output: 'etcd_build.c', capture: true,
  command: ['sh', '-c',
    '''printf 'const char qfs_etcd_build[] = "%.40s";' "$(cat "$@" | sha1sum)"''', 'sh', '@INPUT@'])
