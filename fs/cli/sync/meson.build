program_sources += files('access.c', 'local.c', 'state.c', 'sync.c', 'write.c', )
