program_sources += files('get.c', 'get_lines.c', 'get_many.c')
