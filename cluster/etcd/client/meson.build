etcd_io_sources += files(
  'bucket.c',
  'calls.c',
  'cipher.c',
  'dial.c',
  'etcd_messages.c',
  'grpc.c',
  'http.c',
  'login.c',
  'member.c',
  'members.c',
  's3.c',
  'secret_file.c',
  'watch.c',
)

protoc = find_program('protoc-c', required: false)
if protoc.found()
  etcd_rpc_code = custom_target(input: 'rpc.proto', output: ['rpc.pb-c.c', 'rpc.pb-c.h'],
    command: [protoc, '--proto_path=' + meson.current_source_dir(), '--c_out=@OUTDIR@', 'rpc.proto'])
endif
