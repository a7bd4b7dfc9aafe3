exercise_exe = executable('exercise', 'main.c', 'model.c', 'compare.c', 'operations_names.c', 'operations_bytes.c',
  'operations_maps.c', 'operations_attributes.c', 'node_faults.c', dependencies: [glib_dep, thread_dep],
  include_directories: root_inc)
