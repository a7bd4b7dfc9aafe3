# shellcheck shell=bash
# copy_checkout.sh - .ci/run and tests/fresh_debian.sh source this file.

# copy_checkout SOURCE TARGET: copies a checkout with its uncommitted changes, but without its build
# directories, so that the copy behaves like a fresh clone.
copy_checkout() {
  mkdir -p "$2" &&
    find "$1" -mindepth 1 -maxdepth 1 ! -name 'build*' -exec cp -r --preserve=mode -t "$2" {} +
}
