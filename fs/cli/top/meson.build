program_sources += files(
  'command.c',
  'frame.c',
  'screen.c',
)
