name: CI
on: [push, pull_request]
permissions:
  contents: read
# Together, these jobs run the same tests as .ci/run.
env:
  QUORUMFS_MESON_ARGS: -Dwerror=true
jobs:
  lint:
    name: Lint
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The linters compare with the last release.
      - run: tests/run.sh --full --strict lint
  default:
    name: Default tier, as an ordinary user
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - run: tests/run.sh --strict
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures-default
          path: build/failures
  full:
    name: Full tier, as root
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - run: sudo --preserve-env=QUORUMFS_MESON_ARGS tests/run.sh --full --strict
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failures-full
          path: build/failures
