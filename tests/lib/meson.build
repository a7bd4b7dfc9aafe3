# Libraries that tests preload into the program to inject faults into its system calls.
preloads = []
foreach name : ['powerloss', 'clockjump', 'diskfault', 'slowfuse', 'stepfault', 'largepages']
  preloads += shared_module(name, name + '.c', name_prefix: '', dependencies: cc.find_library('dl', required: false))
endforeach

reseal_exe = executable('reseal', 'reseal.c', dependencies: storage_dep)
