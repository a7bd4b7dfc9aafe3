# In a build with libFuzzer (tests/sanitize.sh), these programs generate inputs. In other builds they replay the corpus.
draws = '-fsanitize=fuzzer-no-link' in get_option('c_args')
foreach name, dep : {'acl': fs_dep, 'conf': fs_dep, 'requests': fs_dep, 'replica': fs_dep}
  sources = ['fuzz_' + name + '.c'] + (draws ? [] : ['replay.c']) + (name == 'requests' ? ['../lib/engine_memory.c', '../lib/kv_table.c'] : [])
  fuzzer = executable('fuzz_' + name, sources, dependencies: dep, include_directories: root_inc,
    link_args: draws ? ['-fsanitize=fuzzer'] : [])
  if not draws
    test('fuzz-' + name, fuzzer, args: meson.current_source_dir() / 'corpus' / name, suite: 'default', protocol: 'tap',
      timeout: hang_seconds)
  endif
endforeach
