#!/usr/bin/env bash
# Type-checks the three programs of the workspace in the current directory for macOS, from Linux.
# It links nothing, because that needs Apple's frameworks, and does not compile RocksDB.
set -euo pipefail
triple=aarch64-apple-darwin

[ -d "$(rustc --print target-libdir --target "$triple")" ] || rustup target add "$triple"

unset CC CXX
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-target}/macos CARGO_INCREMENTAL=0 CARGO_PROFILE_DEV_DEBUG=false
ROCKSDB_LIB_DIR=/nonexistent exec "$(dirname "$0")/zigbuild.sh" check --locked --target "$triple" --bins \
  --package parallax-cli --package parallax-agent --package parallax-coordinator
