#!/usr/bin/env bash
# Tests deploy/install-cli.sh with stand-in programs and a file server on loopback.
# Needs python3, curl and shasum.
set -euo pipefail
cd "$(dirname "$0")/../.."

work=$(mktemp -d)
mkdir "$work"/{release,tools,home}
python3 -u -m http.server --bind 127.0.0.1 --directory "$work/release" 0 > "$work/server" 2>&1 &
server=$!
trap 'kill "$server"; rm -rf "$work"' EXIT
script=deploy/install-cli.sh
bin=$work/home/.local/bin

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

# stand_in FILE: creates a program from the shell code on stdin.
stand_in() { { echo '#!/bin/sh' && cat; } | install -D /dev/stdin "$1"; }

# publish PLATFORM CODE
publish() {
  stand_in "$work/parallax-cli-$1/parallax" <<< "$2"
  tar -czf "$work/release/parallax-cli-$1.tar.gz" -C "$work" "parallax-cli-$1"
  scripts/checksums.sh "$work/release"
}

# run_installer VARIABLE=VALUE...: passes the script on stdin, as `curl | sh` does.
run_installer() {
  env -i PATH="$work/tools" HOME="$work/home" PARALLAX_RELEASE_URL="$url" SYSTEM=Linux MACHINE=x86_64 "$@" \
    /bin/sh < "$script" > "$work/output" 2>&1
}

printed() { grep -qF -- "$1" "$work/output" || fail "expected \"$1\" in: $(cat "$work/output")"; }

# installs PLATFORM VARIABLE=VALUE...
installs() {
  run_installer "${@:2}" || fail "$*: $(cat "$work/output")"
  [ "$("$bin/parallax")" = "$1" ] || fail "$*: another program was installed"
}

# refuses MESSAGE VARIABLE=VALUE...
refuses() {
  cp "$bin/parallax" "$work/before"
  if run_installer "${@:2}"; then fail "$1: the installer succeeded"; fi
  printed "$1"
  cmp "$bin/parallax" "$work/before" || fail "$1: the installed program changed"
  [ "$(ls -A "$bin")" = parallax ] || fail "$1: temporary files remain"
}

provide() { for tool; do ln -s "$(command -v "$tool")" "$work/tools/"; done; }

provide awk chmod curl dirname gzip mkdir mktemp mv rm sha256sum tar
stand_in "$work/tools/id" <<< 'echo 1000'
stand_in "$work/tools/uname" << 'END'
if [ "$1" = -s ]; then echo "$SYSTEM"; else echo "$MACHINE"; fi
END
for platform in {,macos-}{x86_64,aarch64}; do publish "$platform" "echo $platform"; done
for _ in {1..300}; do
  url=$(grep -o 'http://127.0.0.1:[0-9]*/' "$work/server") && break
  sleep 0.1
done
[ -n "$url" ] || fail "the file server did not start: $(cat "$work/server")"

head -n -1 "$script" > "$work/truncated"
script=$work/truncated run_installer
[ ! -e "$bin" ] || fail "a truncated script changed files"

installs x86_64
printed "$bin is not on your PATH"
installs aarch64 MACHINE=aarch64 PATH="$work/tools:$bin"
if grep PATH "$work/output"; then fail "warned about a correct PATH"; fi
other="$work/other place"
path=$work/tools:$bin:$other
bin=$other installs x86_64 PARALLAX_INSTALL_DIR="$other/" PATH="$path"
printed "$bin/parallax comes earlier on your PATH"

refuses "unsupported platform FreeBSD" SYSTEM=FreeBSD
refuses "unsupported platform Linux on armv7l" MACHINE=armv7l
refuses "no release URL is set" PARALLAX_RELEASE_URL=
refuses "use https://" PARALLAX_RELEASE_URL="${url/http/ftp}"
refuses "use https://" PARALLAX_RELEASE_URL="http://localhost:password@${url#http://}"
refuses "cannot download ${url}absent/SHA256SUMS" PARALLAX_RELEASE_URL="${url}absent"
refuses "cannot write to" PARALLAX_INSTALL_DIR="$bin/parallax/bin"
cp "$work"/release/parallax-cli-{aarch64,x86_64}.tar.gz
refuses "does not match SHA256SUMS"
rm "$work/release/parallax-cli-x86_64.tar.gz"
refuses "cannot download ${url}parallax-cli-x86_64.tar.gz"
scripts/checksums.sh "$work/release"
refuses "has no entry for parallax-cli-x86_64.tar.gz"
publish x86_64 'exit 1'
refuses "does not run on this host"

# macOS has shasum instead of sha256sum.
rm "$work/tools/sha256sum"
refuses "were not found: sha256sum or shasum"
provide shasum
installs macos-aarch64 SYSTEM=Darwin MACHINE=arm64
installs macos-x86_64 SYSTEM=Darwin
echo >> "$work/release/parallax-cli-macos-aarch64.tar.gz"
refuses "does not match SHA256SUMS" SYSTEM=Darwin MACHINE=arm64

if hash wget 2> /dev/null; then
  rm "$work/tools/curl"
  provide wget
  installs aarch64 MACHINE=aarch64
fi
echo "install-cli.sh: ok"
