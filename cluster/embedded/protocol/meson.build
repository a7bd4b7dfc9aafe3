cluster_sources += files(
  'env.c',
  'link_faults.c',
  'message.c',
  'placement.c',
  'chunk_survey.c',
  'digest.c',
)
