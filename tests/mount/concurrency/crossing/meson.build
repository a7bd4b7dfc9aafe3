crossing_exe = executable('crossing', 'main.c', 'history.c', 'ways.c', 'judge.c', 'writers.c', 'in_place.c',
  'readers.c', dependencies: glib_dep, include_directories: root_inc)
