name: Release
on:
  push:
    tags: ['v[0-9]*']
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/release-tests.yml
  build:
    name: Build on Debian ${{ matrix.debian }}
    strategy:
      matrix:
        debian: [12, 13]
    runs-on: ubuntu-24.04
    container: debian:${{ matrix.debian }}
    timeout-minutes: 30
    steps:
      - name: Install git, without which the checkout is not a repository
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
      - run: fs/dist/release.sh build-release
      - uses: actions/upload-artifact@v4
        with:
          name: debian-${{ matrix.debian }}
          path: build-release
  install:
    name: Install on Debian ${{ matrix.debian }} without a compiler
    needs: build
    strategy:
      matrix:
        debian: [12, 13]
    runs-on: ubuntu-24.04
    container: debian:${{ matrix.debian }}
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: debian-${{ matrix.debian }}
      - run: sha256sum --check SHA256SUMS
      - run: apt-get update && apt-get install -y --no-install-recommends ./quorumfs_*.deb
      - name: Check that the tag matches the version
        run: quorumfs --version | grep -Fx "quorumfs ${GITHUB_REF_NAME#v}"
  draft:
    name: Draft the release
    needs: [install, test]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
      - name: Attach one source archive, both packages and their checksums
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          mv debian-12/*.tar.gz debian-*/*.deb .
          sha256sum quorumfs* >SHA256SUMS
          case $GITHUB_REF_NAME in *-rc*) is_candidate=true ;; *) is_candidate=false ;; esac
          gh release create "$GITHUB_REF_NAME" --draft --prerelease=$is_candidate --verify-tag --title "quorumfs ${GITHUB_REF_NAME#v}" \
            --notes 'See fs/doc/CHANGELOG.md before you upgrade.' quorumfs* SHA256SUMS
