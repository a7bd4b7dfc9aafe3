cluster_sources += files(
  'env.c',
  'message.c',
  'placement.c',
  'chunk_survey.c',
  'digest.c',
)
