#!/usr/bin/env bash
# Tests the scripts that compile and assemble a release, for every platform. Stand-ins replace the
# compiler, the programs and `uname`, so nothing is compiled. Needs Rust, debhelper, jq and python3.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
REAL_CARGO=$(command -v cargo)
export REAL_CARGO PATH=$work/bin:$PATH TOOLS=$work/tools CARGO_TARGET_DIR=$work/target PROFILE=ci SYSTEM=Linux MACHINE=x86_64
export PARALLAX_REVISION=test SOURCE_DATE_EPOCH=1700000000 RELEASE_URL=https://releases.example.com/v1
unset ARCHITECTURES BINARIES COORDINATOR STATIC_ROCKSDB

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# stand_in FILE: creates a program from the shell code on stdin.
stand_in() { { echo '#!/bin/bash' && cat; } | install -D /dev/stdin "$1"; }

# contains FILE TEXT...
contains() {
  local text
  for text in "${@:2}"; do grep -qF -- "$text" "$1" || fail "$1 lacks \"$text\""; done
}
lacks() { if grep -qF -- "$2" "$1"; then fail "$1 contains \"$2\""; fi; }

# release DIST [agent]: runs release.sh, and unpacks its results into DIST-files.
release() {
  local dist=$work/$1 file
  DIST=$dist scripts/release.sh "${@:2}" > "$work/log" 2>&1 || fail "release.sh: $(cat "$work/log")"
  mkdir "$dist-files"
  for file in "$dist"/*; do
    case $file in
      *.tar.gz) tar -xzf "$file" -C "$dist-files" ;;
      *.deb) dpkg-deb --extract "$file" "$dist-files" ;;
    esac
  done
}

# refuses MESSAGE
refuses() {
  if DIST=$work/refused scripts/release.sh > "$work/log" 2>&1; then fail "$1: release.sh succeeded"; fi
  contains "$work/log" "$1"
}

stand_in "$work/bin/rustup" < /dev/null
stand_in "$work/bin/strip" < /dev/null
stand_in "$work/bin/uname" << 'END'
if [ "$1" = -m ]; then echo "$MACHINE"; else echo "$SYSTEM"; fi
END
# Each program prints the target for which it was built.
stand_in "$work/bin/cargo" << 'END'
[[ $1 = *build ]] || exec "$REAL_CARGO" "$@"
while shift; do
  case $1 in --target) target=$2 ;; --package) programs+=("${2%-cli}") ;; esac
done
for program in "${programs[@]}"; do
  install -D /dev/stdin "$CARGO_TARGET_DIR/$target/$PROFILE/$program" << PROGRAM
#!/bin/sh
[ "\$1 \$#" != "man 2" ] || exec > "\$2/parallax.1"
echo ${target:-$MACHINE}
PROGRAM
done
END
install -D "$work/bin/cargo" "$TOOLS/$(grep -oh 'zig-[0-9][0-9.]*' scripts/*.sh | sort -u)/bin/cargo-zigbuild"

echo "three hosts compile, and two assemble"
scripts/release-compile.sh "$work/out"
MACHINE=aarch64 scripts/release-compile.sh "$work/out"
SYSTEM=Darwin MACHINE=arm64 scripts/release-compile.sh "$work/out"
chmod -x "$work"/out/*/*
for architecture in x86_64 aarch64; do
  MACHINE=$architecture BINARIES=$work/out release "$architecture"
  files=$work/$architecture-files
  [ "$("$files/usr/bin/parallax-coordinator")" = "$architecture" ] || fail "wrong coordinator for $architecture"
  [ "$("$files/usr/bin/parallax-agent")" = "$architecture-unknown-linux-musl" ] || fail "wrong agent for $architecture"
  [ "$("$files/parallax-cli-macos-$architecture/parallax")" = "$architecture-apple-darwin" ] || fail "wrong CLI for macOS"
  for name in agent cli coordinator; do
    cmp "$files"/{"parallax-$name-$architecture","usr/share/doc/parallax-$name"}/THIRD-PARTY-NOTICES
  done
  cmp CHANGELOG.md "$files/parallax-coordinator-$architecture/CHANGELOG.md"
  zcmp CHANGELOG.md "$files/usr/share/doc/parallax-coordinator/NEWS.gz"
done

echo "the two results can be merged"
dist=$work/x86_64
for file in "$work"/aarch64/{parallax,install}*; do
  if [ -e "$dist/${file##*/}" ]; then cmp "$file" "$dist/${file##*/}"; else cp "$file" "$dist/"; fi
done
scripts/checksums.sh "$dist"
diff <(cut -c 67- "$dist/SHA256SUMS" | sed 's/_.*_/_/' | sort) <(printf '%s\n' install{,-cli}.sh \
  parallax-{agent,cli,coordinator}{_{amd,arm}64.deb,.cdx.json} \
  parallax-{agent,cli,cli-macos,coordinator}-{x86_64,aarch64}.tar.gz | sort)
for served in "$work"/{x86_64,aarch64}-files/usr/share/parallax/bundled; do
  contains "$served/SHA256SUMS" install.sh parallax-agent-{x86_64,aarch64}.tar.gz
  for directory in "$served" "$dist"; do (cd "$directory" && sha256sum --check --quiet "$served/SHA256SUMS"); done
done
for installer in "$dist"/install{,-cli}.sh; do contains "$installer" "PARALLAX_RELEASE_URL:-$RELEASE_URL}"; done

echo "the notices cover the bills of materials and the bundled code"
files=$work/x86_64-files
for name in agent cli coordinator; do
  cat "$work"/*-files/"parallax-$name"-*/THIRD-PARTY-NOTICES > "$work/$name.notices"
  mapfile -t components < <(jq -r '.components[] | [.name, .version // empty] | join(" ")' "$dist/parallax-$name.cdx.json")
  contains "$work/$name.notices" "${components[@]}" "Tokio Contributors" "The Rust Project Developers" aws-lc/LICENSE
  contains "$dist/parallax-$name.cdx.json" pkg:cargo/tokio@
done
contains "$work/coordinator.notices" "The LevelDB Authors" zstd/LICENSE liblz4/lib/LICENSE "Daan Leijen" OpenAI
contains "$work/agent.notices" "Rich Felker"
lacks "$work/agent.notices" rocksdb
lacks "$files/parallax-cli-macos-aarch64/THIRD-PARTY-NOTICES" "musl as a whole"

echo "a build with the prebuilt RocksDB declares its libraries"
install -D /dev/stdin "$work/rocksdb/components.json" <<< '{"name": "prebuilt-rocksdb"}'
ARCHITECTURES=x86_64 STATIC_ROCKSDB=$work/rocksdb release static
contains "$work/static/parallax-coordinator.cdx.json" prebuilt-rocksdb
contains "$work/static/parallax-agent.cdx.json" pkg:generic/glibc@2.
contains "$work/static-files/parallax-agent-x86_64/THIRD-PARTY-NOTICES" "GNU LESSER GENERAL PUBLIC LICENSE"
contains "$work/static-files/parallax-coordinator-x86_64/THIRD-PARTY-NOTICES" "GCC RUNTIME LIBRARY EXCEPTION" "Mark Adler" snappy/COPYING

echo "the coordinator is omitted only on request, or with a message"
release agent agent
contains "$work/agent/SHA256SUMS" parallax-{agent,cli}-{x86_64,aarch64}.tar.gz
lacks "$work/agent/SHA256SUMS" coordinator
MACHINE=aarch64 release cross
contains "$work/cross/SHA256SUMS" parallax-coordinator-aarch64.tar.gz _amd64.deb
contains "$work/log" "the coordinator cannot be cross-compiled; to get it for x86_64"
rm "$work/out/x86_64/parallax-coordinator"
BINARIES=$work/out refuses "x86_64/parallax-coordinator is missing"
ARCHITECTURES=arm64 refuses "arm64 is not valid"
RELEASE_URL="$RELEASE_URL?a&b" refuses "RELEASE_URL: must be"
echo "release-files.sh: ok"
