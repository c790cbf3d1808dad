#!/usr/bin/env bash
# Compiles the coordinator and the CLI for the Dockerfile, and copies them below ROOT with the files
# that they need:
#
#   scripts/image-files.sh PROFILE ROOT
set -euo pipefail
cd "$(dirname "$0")/.."
profile=$1
root=$2

if [[ $profile != release && $profile != ci ]]; then
  echo "PARALLAX_PROFILE: \"$profile\" is not valid; use release, or ci for a faster build without optimisation" >&2
  exit 2
fi

# The intermediate files would add gigabytes to a layer that no later build can reuse.
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export CARGO_TARGET_DIR=$work CARGO_INCREMENTAL=0 CCACHE_DISABLE=1

# Docker's virtual machine often has many cores and little memory, so allow 2 GB for each compiler.
jobs=$(awk '/^MemTotal:/ { print int($2 / 2000000 + 0.5) }' /proc/meminfo)
((jobs >= $(nproc))) || export CARGO_BUILD_JOBS=$((jobs > 0 ? jobs : 1))

tools=/opt/parallax
environment=$(make --no-print-directory env "PROFILE=$profile" "TOOLS=$tools")
eval "$environment"
cargo build --locked --profile "$profile" --package parallax-coordinator --package parallax-cli --bins

install -D --strip --target-directory "$root/usr/local/bin" "$work/$profile/"{parallax,parallax-coordinator}
# The coordinator finds a prebuilt RocksDB at the path at which it was linked.
mapfile -t libraries < <(ldd "$work/$profile/parallax-coordinator" | grep -o "$tools/[^ ]*")
cp --parents --dereference /etc/ssl/certs/ca-certificates.crt "${libraries[@]}" "$root"
