name: Release tests
# CI runs each test once and small. This runs them at full depth, every week and for release.yml.
on:
  schedule:
    - cron: '17 3 * * 6'
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
env:
  QUORUMFS_MESON_ARGS: -Dwerror=true
jobs:
  release:
    name: Release tier, as root
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: sudo --preserve-env=QUORUMFS_MESON_ARGS tests/run.sh --release --strict
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures
          path: build/failures
