program_sources += files('access.c', 'links.c', 'local.c', 'parents.c', 'state.c', 'sync.c', 'write.c', )
