#!/usr/bin/env bash
# Compiles the programs of a release into OUT/PLATFORM/, from which release.sh packs them:
#
#   scripts/release-compile.sh OUT [agent]
#
# On Linux, PLATFORM is x86_64 or aarch64, and gets all three programs. The argument `agent` omits the
# coordinator. A Mac compiles only the CLI, for both macos-x86_64 and macos-aarch64.
#
# Environment variables:
#   ARCHITECTURES   architectures to build (default: the host's on Linux, and both on a Mac)
#   COORDINATOR     prebuilt coordinator binary; saves most of the build time
#   PROFILE         Cargo profile (default release); `ci` is faster for trial builds
#   STATIC_ROCKSDB  result of static-rocksdb.sh. The three x86_64 programs are then built together, which
#                   is much faster. The agent and the CLI then include glibc instead of musl
#
# Requires rustup, git and, on Linux, python3 with venv. Must work with macOS's bash 3.2 and BSD tools.
set -euo pipefail
mkdir -p "${1:?usage: scripts/release-compile.sh OUT [agent]}"
out=$(cd "$1" && pwd)
only=${2:-}
cd "$(dirname "$0")/.."

host=$(uname -m)
profile=${PROFILE:-release}
target=${CARGO_TARGET_DIR:-$PWD/target}
cargo_home=${CARGO_HOME:-$HOME/.cargo}
export CARGO_TARGET_DIR=$target
# These belong to development builds.
unset ROCKSDB_LIB_DIR ROCKSDB_STATIC AWS_LC_SYS_NO_JITTER_ENTROPY
PARALLAX_REVISION=${PARALLAX_REVISION:-$(git rev-parse --short=12 HEAD)}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export PARALLAX_REVISION SOURCE_DATE_EPOCH

# Remove local paths from the binaries, so that the build is reproducible on other machines.
RUSTFLAGS="--remap-path-prefix=$cargo_home=/cargo --remap-path-prefix=$PWD=/parallax"
RUSTFLAGS+=" --remap-path-prefix=$target=/target --remap-path-prefix=$(rustc --print sysroot)=/rust"
CFLAGS="-ffile-prefix-map=$cargo_home=/cargo -ffile-prefix-map=$target=/target"
# mimalloc would otherwise use transparent huge pages, which add over 10 MB to an idle agent.
CFLAGS+=" -DMI_DEFAULT_ALLOW_THP=0"
# A profile's `strip` does not reach a package that has its own settings, such as the CLI.
RUSTFLAGS+=" -C strip=symbols"
export RUSTFLAGS CFLAGS

agent_and_cli=(--locked --profile "$profile" --package parallax-agent --package parallax-cli --bins)

# collect PLATFORM FILES...: replaces the platform's directory, so that no file of an earlier build remains.
collect() {
  local folder=$out/$1
  shift
  rm -rf "$folder"
  mkdir "$folder"
  cp "$@" "$folder/"
}

compile_for_macos() {
  local triple=$1-apple-darwin
  rustup target add "$triple"
  # The C code would otherwise require the macOS version of the host's SDK.
  MACOSX_DEPLOYMENT_TARGET=11.0 CARGO_PROFILE_RELEASE_LTO=thin \
    cargo build --locked --profile "$profile" --package parallax-cli --bins --target "$triple"
  collect "macos-$1" "$target/$triple/$profile/parallax"
}

compile_with_static_rocksdb() {
  local triple=$1-unknown-linux-gnu
  # The library includes libstdc++. Naming libm in its place keeps the linker from adding the host's.
  ROCKSDB_LIB_DIR=$STATIC_ROCKSDB/lib ROCKSDB_STATIC=1 CXXSTDLIB=m RUSTC_WRAPPER=$PWD/scripts/static-glibc.sh \
    cargo build "${agent_and_cli[@]}" --package parallax-coordinator --target "$triple"
  collect "$1" "$target/$triple/$profile/"{parallax-agent,parallax}
  # Cargo does not notice a change of the wrapper, so it could reuse a dynamically linked program.
  if [[ $(readelf --program-headers "$out/$1"/* 2> /dev/null) = *INTERP* ]]; then
    echo "the agent or the CLI is not static; delete $target/$triple and try again" >&2
    exit 1
  fi
  cp "${COORDINATOR:-$target/$triple/$profile/parallax-coordinator}" "$out/$1/parallax-coordinator"
  # release.sh reads these for the bills of materials and the licence notices.
  cp "$STATIC_ROCKSDB/components.json" "$out/$1/static-rocksdb.json"
  getconf GNU_LIBC_VERSION | cut -d ' ' -f 2 > "$out/$1/glibc-version"
}

compile_from_source() {
  local triple=$1-unknown-linux-musl
  rustup target add "$triple"
  CARGO_PROFILE_RELEASE_LTO=thin scripts/zigbuild.sh zigbuild "${agent_and_cli[@]}" --target "$triple"
  collect "$1" "$target/$triple/$profile/"{parallax-agent,parallax}
  # The coordinator links against the host's libraries, so it cannot be cross-compiled.
  if [ "$only" != agent ] && [ "$1" = "$host" ]; then
    [ -n "${COORDINATOR:-}" ] || cargo build --locked --profile "$profile" --package parallax-coordinator --bins
    cp "${COORDINATOR:-$target/$profile/parallax-coordinator}" "$out/$1/parallax-coordinator"
  fi
}

if [ "$(uname -s)" = Darwin ]; then
  for architecture in ${ARCHITECTURES:-x86_64 aarch64}; do compile_for_macos "$architecture"; done
elif [ -n "${STATIC_ROCKSDB:-}" ]; then
  for architecture in ${ARCHITECTURES:-$host}; do compile_with_static_rocksdb "$architecture"; done
else
  for architecture in ${ARCHITECTURES:-$host}; do compile_from_source "$architecture"; done
fi
