# Every test belongs to exactly one tier, which is its meson suite: default, full, system or soak.
# tests/README.md describes the tiers, and tests/run.sh runs them.

bash = find_program('bash')
python = find_program('python3')
# A test that runs for this many seconds is taken to hang. The limit is far above what any test
# needs, even on a slow and busy machine.
hang_seconds = 1800

subdir('lib')
subdir('bench')
subdir('unit')
subdir('fuzz')
subdir('sim')
subdir('mount')
