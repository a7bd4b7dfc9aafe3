# Copies of the store's sources with the edits of this folder. The numbers keep files of the same name apart.
originals = storage_sources + cluster_sources + etcd_host_sources
copies = []
foreach original : originals
  copies += '@0@-@1@'.format(copies.length(), import('fs').name(original))
endforeach
mutated_sources = custom_target('mutated_sources', input: originals, output: ['names.c', copies], depfile: 'names.d',
  command: [python, files('../mutate.py'), meson.project_source_root(), '@OUTDIR@', '@INPUT@'])
