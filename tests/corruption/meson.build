# The corruption test damages the files of real stores; see main.c.
corruption = executable('corruption', 'content.c', 'damage.c', 'main.c', 'replicas.c', 'survey.c',
  dependencies: cluster_dep)
