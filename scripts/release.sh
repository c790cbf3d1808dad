#!/usr/bin/env bash
# Builds the release files in the directory DIST (default dist/):
#
#   parallax-{agent,cli}-{x86_64,aarch64}.tar.gz   static binaries for any Linux distribution
#   parallax-coordinator-x86_64.tar.gz             needs the host's glibc or newer; x86_64 hosts only
#   *.deb                                          the same binaries as Debian packages
#   *.cdx.json                                     software bills of materials (CycloneDX 1.5)
#   install.sh, SHA256SUMS
#
# With the argument `agent`, it builds only the first and the last line, which a coordinator serves.
#
# Environment variables:
#   ARCHITECTURES   architectures to build (default "x86_64 aarch64")
#   COORDINATOR     prebuilt coordinator binary; saves most of the build time
#   PROFILE         Cargo profile (default release); `ci` is faster for trial builds
#   STATIC_ROCKSDB  result of static-rocksdb.sh. The three x86_64 programs are then built together, which
#                   is much faster. The agent and the CLI then include glibc instead of musl
#   RELEASE_URL     URL at which the files will be published; install.sh downloads them from there
#
# Requires rustup, python3 with venv, jq, debhelper, git, and binutils for each architecture.
set -euo pipefail
cd "$(dirname "$0")/.."

only=${1:-}
dist=${DIST:-dist}
architectures=${ARCHITECTURES:-x86_64 aarch64}
[[ $only = agent || " $architectures " = *" $(uname -m) "* ]] || {
  echo "ARCHITECTURES: must include $(uname -m), because a native binary is needed to generate the man pages" >&2
  exit 2
}
profile=${PROFILE:-release}
tools=${TOOLS:-$HOME/.cache/parallax/tools}
target=${CARGO_TARGET_DIR:-$PWD/target}
cargo_home=${CARGO_HOME:-$HOME/.cargo}
export CARGO_TARGET_DIR=$target
static_rocksdb=${STATIC_ROCKSDB:-}
coordinator=${COORDINATOR:-}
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
export RUSTFLAGS CFLAGS "CARGO_PROFILE_${profile^^}_STRIP=symbols"

mkdir -p "$dist"
dist=$(realpath "$dist")
rm -f "$dist"/{parallax*,install.sh,SHA256SUMS}
built=$(mktemp -d)
trap 'rm -rf "$built"' EXIT

# pack NAME ARCHITECTURE BINARY FILES...: creates a reproducible archive.
pack() {
  local name=$1 architecture=$2 binary=$3 folder=$built/$1-$2
  shift 3
  mkdir -p "$folder"
  cp "$binary" LICENSE "$@" "$folder/"
  tar --create --sort=name --owner=0 --group=0 --numeric-owner --mode=go=rX,u+rw --mtime="@$SOURCE_DATE_EPOCH" \
    --directory="$built" "$name-$architecture" | gzip -n > "$dist/$name-$architecture.tar.gz"
}

# bill NAME TRIPLE [FILE]: prints a bill of materials of the crates linked into a package, and of the
# components in FILE.
bill() {
  cargo tree --locked --package "$1" --target "$2" --edges normal --prefix none --format '{p}|{l}' |
    jq --raw-input --null-input --arg name "$1" --arg revision "$PARALLAX_REVISION" --slurpfile others "${3:-/dev/null}" \
      --from-file scripts/sbom.jq
}

# add_installer DIRECTORY: adds the install script and the checksums.
add_installer() {
  sed "s,^RELEASE_URL=.*,RELEASE_URL=\${PARALLAX_RELEASE_URL:-${RELEASE_URL:-}}," deploy/install.sh > "$1/install.sh"
  chmod 755 "$1/install.sh"
  (cd "$1" && sha256sum -- parallax* install.sh > SHA256SUMS)
}

finish() {
  add_installer "$dist"
  ls -l "$dist"
}

# aws-lc is written in C. Zig provides a C cross-compiler for musl.
zigbuild() {
  local zig=$tools/zig-0.17.1
  if [ ! -x "$zig/bin/cargo-zigbuild" ]; then
    python3 -m venv "$zig"
    "$zig/bin/pip" install --quiet --disable-pip-version-check cargo-zigbuild==0.24.1 ziglang==0.17.1
  fi
  PATH=$zig/bin:$PATH cargo-zigbuild zigbuild "$@"
}

agent_and_cli=(--locked --profile "$profile" --package parallax-agent --package parallax-cli --bins)
libc=musl
[ -z "$static_rocksdb" ] || libc=gnu
for architecture in $architectures; do
  triple=$architecture-unknown-linux-$libc
  if [ -n "$static_rocksdb" ]; then
    # The library includes libstdc++. Naming libm in its place keeps the linker from adding the host's.
    ROCKSDB_LIB_DIR=$static_rocksdb/lib ROCKSDB_STATIC=1 CXXSTDLIB=m RUSTC_WRAPPER=$PWD/scripts/static-glibc.sh \
      cargo build "${agent_and_cli[@]}" --package parallax-coordinator --target "$triple"
    coordinator=${coordinator:-$target/$triple/$profile/parallax-coordinator}
  else
    rustup target add "$triple"
    CARGO_PROFILE_RELEASE_LTO=thin zigbuild "${agent_and_cli[@]}" --target "$triple"
  fi
  binaries=$built/binaries-$architecture
  mkdir "$binaries"
  cp "$target/$triple/$profile/"{parallax-agent,parallax} "$binaries/"
  pack parallax-agent "$architecture" "$binaries/parallax-agent" deploy/systemd/parallax-agent.service \
    deploy/examples/agent.toml
  pack parallax-cli "$architecture" "$binaries/parallax"
done

if [ "$only" = agent ]; then
  finish
  exit
fi

# The coordinator links against the host's libraries, so it cannot be cross-compiled.
if [ "$(uname -m)" = x86_64 ]; then
  if [ -z "$coordinator" ]; then
    cargo build --locked --profile "$profile" --package parallax-coordinator --bins
    coordinator=$target/$profile/parallax-coordinator
  fi
  strip -o "$built/binaries-x86_64/parallax-coordinator" "$coordinator"
  pack parallax-coordinator x86_64 "$built/binaries-x86_64/parallax-coordinator" \
    deploy/systemd/parallax-coordinator.service deploy/examples/coordinator.toml
  bill parallax-coordinator x86_64-unknown-linux-gnu "${static_rocksdb:+$static_rocksdb/components.json}" \
    > "$dist/parallax-coordinator.cdx.json"
fi
for name in parallax-agent parallax-cli; do
  bill "$name" "x86_64-unknown-linux-$libc" > "$dist/$name.cdx.json"
done

# The coordinator's package includes the files that it serves to new agents.
mkdir "$built/served"
cp "$dist"/parallax-{agent,cli}-*.tar.gz "$built/served/"
add_installer "$built/served"

# Use the native binaries to generate the man pages for every architecture.
here=$built/binaries-$(uname -m)
for architecture in $architectures; do
  case $architecture in x86_64) debian=amd64 ;; aarch64) debian=arm64 ;; esac
  PAGES_BY=$here SERVED_FILES=$built/served scripts/package.sh "$built/binaries-$architecture" "$dist" "$debian"
done
# Debian file names contain a tilde (1.0.0~rc.1), which GitHub would replace with a dot.
for package in "$dist"/*~*.deb; do
  name=${package##*/}
  [ ! -e "$package" ] || mv "$package" "$dist/${name//\~/-}"
done

finish
