name: Kernels
# Debian's kernels change while this repository does not, so these tests run by the calendar.
on:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  kernel:
    name: Mount tests under the kernel of ${{ matrix.system }}
    runs-on: ubuntu-24.04
    # The kernels come from apt's mirror, which must therefore be Debian's. QEMU needs no privileges.
    container: debian:12
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        system: [debian12, debian13, unstable]
    steps:
      - uses: actions/checkout@v4
      - run: tests/run.sh --system --strict kernel-${{ matrix.system }}
