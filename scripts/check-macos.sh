#!/usr/bin/env bash
# Type-checks the three programs of the workspace in the current directory for macOS, from Linux.
# It links nothing, because that needs Apple's frameworks, and does not compile RocksDB.
set -euo pipefail
triple=aarch64-apple-darwin

has_standard_library() {
  [ -d "$(rustc --print target-libdir --target "$triple")" ]
}

# conda-forge has no standard library for macOS in Rust 1.95, so this installs a whole toolchain.
use_conda_toolchain() {
  local version=1.96
  local prefix=${TOOLS:-$HOME/.cache/parallax/tools}/rust-macos-$version
  if [ ! -e "$prefix/complete" ]; then
    micromamba create --quiet --yes --no-deps --prefix "$prefix" --override-channels -c conda-forge \
      "rust=$version" "rust-std-$triple=$version" "rust-std-$(uname -m)-unknown-linux-gnu=$version" || return
    touch "$prefix/complete"
  fi
  PATH=$prefix/bin:$PATH
  unset CARGO
}

has_standard_library || { hash micromamba 2> /dev/null && use_conda_toolchain; } || rustup target add "$triple"

unset CC CXX
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}/macos CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
ROCKSDB_LIB_DIR=/nonexistent exec "$(dirname "$0")/zigbuild.sh" check --locked --target "$triple" --bins \
  --package parallax-cli --package parallax-agent --package parallax-coordinator
