#!/usr/bin/env bash
# Assembles the release files in the directory DIST (default dist/):
#
#   parallax-{agent,cli}-{x86_64,aarch64}.tar.gz   static binaries for any Linux distribution
#   parallax-cli-macos-{x86_64,aarch64}.tar.gz     only if BINARIES has them
#   parallax-coordinator-{x86_64,aarch64}.tar.gz   needs the build host's glibc or newer
#   *.deb                                          the Linux binaries as Debian packages
#   *.cdx.json                                     software bills of materials (CycloneDX 1.5)
#   install.sh, install-cli.sh, SHA256SUMS
#
# With the argument `agent`, it omits the coordinator, the packages and the bills of materials.
#
# Environment variables:
#   BINARIES       output of release-compile.sh, which can be merged from several hosts. Without it, this
#                  script first runs release-compile.sh, which reads further variables
#   ARCHITECTURES  Linux architectures to pack (default: the host's with BINARIES, otherwise both)
#   PROFILE        `ci` compresses faster, for trial builds
#   RELEASE_URL    URL at which the files will be published; the installers download them from there
#
# Runs with the same BINARIES and tools but different ARCHITECTURES can be merged, because the files that
# they share are identical, except for SHA256SUMS. checksums.sh then rewrites that file.
#
# Requires Rust, python3, jq, debhelper, git, and binutils for each architecture.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/.."

only=${1:-}
host=$(uname -m)
if [ -n "${BINARIES:-}" ]; then architectures=${ARCHITECTURES:-$host}; else architectures=${ARCHITECTURES:-x86_64 aarch64}; fi
gzip_level=6
[ "${PROFILE:-}" != ci ] || gzip_level=1
PARALLAX_REVISION=${PARALLAX_REVISION:-$(git rev-parse --short=12 HEAD)}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
export PARALLAX_REVISION SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
binaries=${BINARIES:-$work/compiled}
dist=${DIST:-dist}
declare -A programs=([agent]=parallax-agent [cli]=parallax [coordinator]=parallax-coordinator)
declare -A debian_architectures=([x86_64]=amd64 [aarch64]=arm64)

die() {
  echo "$*" >&2
  exit 2
}

check_settings() {
  local architecture name
  # The URL becomes part of the installers' code.
  [[ ${RELEASE_URL:-} =~ ^[][A-Za-z0-9:/@%+=._~-]*$ ]] ||
    die "RELEASE_URL: must be a URL without a query; percent-encode its special characters"
  for architecture in $architectures; do
    [ -n "${debian_architectures[$architecture]:-}" ] || die "ARCHITECTURES: $architecture is not valid; use x86_64 or aarch64"
    [ -n "${BINARIES:-}" ] || continue
    for name in agent cli coordinator; do
      [[ $only = agent && $name = coordinator ]] || is_built "$name" "$architecture" ||
        die "BINARIES: $binaries/$architecture/${programs[$name]} is missing; run scripts/release-compile.sh on an $architecture host"
    done
  done
  [[ $only = agent || " $architectures " = *" $host "* ]] ||
    die "ARCHITECTURES: must include $host, because a native binary is needed to generate the man pages"
}

# is_built NAME PLATFORM
is_built() { [ -f "$binaries/$2/${programs[$1]}" ]; }

# platforms NAME: prints the platforms for which a program was compiled.
platforms() {
  local platform
  for platform in {,macos-}{x86_64,aarch64}; do
    if is_built "$1" "$platform"; then echo "$platform"; fi
  done
}

# triple NAME PLATFORM: prints the Rust target for which a program was compiled.
triple() {
  if [[ $2 = macos-* ]]; then
    echo "${2#macos-}-apple-darwin"
  elif [ "$1" = coordinator ] || [ -e "$binaries/$2/glibc-version" ]; then
    echo "$2-unknown-linux-gnu"
  else
    echo "$2-unknown-linux-musl"
  fi
}

# static_library NAME PLATFORM: prints which prebuilt library a program contains besides its crates.
static_library() {
  case $1/$(triple "$1" "$2") in
    coordinator/*) if [ -e "$binaries/$2/static-rocksdb.json" ]; then echo rocksdb; else echo none; fi ;;
    *-musl) echo musl ;;
    *-gnu) echo glibc ;;
    *) echo none ;;
  esac
}

# pack NAME PLATFORM DIRECTORY: creates a reproducible archive, and stages the program for package.sh.
pack() {
  local name=$1 platform=$2 program=${programs[$1]} archive=parallax-$1-$2
  local folder=$work/$archive staged=$work/staged/$platform
  mkdir -p "$folder" "$staged" "$3"
  # A transfer between CI jobs loses the file mode.
  install -m 755 "$binaries/$platform/$program" "$folder/"
  # A prebuilt COORDINATOR can still have its symbols.
  if [ "$name" = coordinator ] && [ "$platform" = "$host" ]; then strip "$folder/$program"; fi
  cp LICENSE "$folder/"
  scripts/notices/generate.py "parallax-$name" "$(triple "$name" "$platform")" "$(static_library "$name" "$platform")" \
    > "$folder/THIRD-PARTY-NOTICES"
  [ "$name" != coordinator ] || cp CHANGELOG.md "$folder/"
  [ "$name" = cli ] || cp "deploy/systemd/$program.service" "deploy/examples/$name.toml" "$folder/"
  tar --create --sort=name --owner=0 --group=0 --numeric-owner --mode=go=rX,u+rw --mtime="@$SOURCE_DATE_EPOCH" \
    --directory="$work" "$archive" | gzip -n "-$gzip_level" > "$3/$archive.tar.gz"
  mv "$folder/$program" "$staged/"
  mv "$folder/THIRD-PARTY-NOTICES" "$staged/$program.notices"
}

# libraries NAME PLATFORM: prints the CycloneDX components of a program's prebuilt library.
libraries() {
  case $(static_library "$1" "$2") in
    rocksdb) cat "$binaries/$2/static-rocksdb.json" ;;
    musl) jq --null-input '{type: "library", name: "musl", purl: "pkg:generic/musl", licenses: [{expression: "MIT"}]}' ;;
    glibc)
      jq --raw-input '{type: "library", name: "glibc", version: ., purl: "pkg:generic/glibc@\(.)",
        licenses: [{expression: "LGPL-2.1-or-later"}]}' "$binaries/$2/glibc-version"
      ;;
  esac
}

# bill NAME: prints a bill of materials of everything that is linked into a program on any platform.
bill() {
  local platform targets=()
  for platform in $(platforms "$1"); do
    targets+=(--target "$(triple "$1" "$platform")")
    libraries "$1" "$platform"
  done > "$work/libraries.json"
  # Procedural macros are not linked, and their dependencies differ between hosts.
  cargo tree --locked --color never --package "parallax-$1" "${targets[@]}" --edges normal,no-proc-macro --prefix none --format '{p}|{l}' |
    jq --raw-input --null-input --arg name "parallax-$1" --arg revision "$PARALLAX_REVISION" \
      --slurpfile others "$work/libraries.json" --from-file scripts/sbom.jq
}

# add_installer SCRIPT DIRECTORY
add_installer() {
  sed "s,^RELEASE_URL=.*,RELEASE_URL=\${PARALLAX_RELEASE_URL:-${RELEASE_URL:-}}," "deploy/$1" > "$2/$1"
  chmod 755 "$2/$1"
}

# The coordinator's package serves the archives of every Linux platform, so they are all packed into served/.
add_agent_and_cli() {
  local name platform
  for name in agent cli; do
    for platform in $(platforms "$name"); do
      if [[ $platform = macos-* ]]; then pack "$name" "$platform" "$dist"; else pack "$name" "$platform" "$work/served"; fi
    done
    for platform in $architectures; do cp "$work/served/parallax-$name-$platform.tar.gz" "$dist/"; done
  done
  add_installer install.sh "$work/served"
  scripts/checksums.sh "$work/served"
}

add_coordinator() {
  local architecture
  for architecture in $architectures; do
    if is_built coordinator "$architecture"; then
      pack coordinator "$architecture" "$dist"
    else
      echo "note: the coordinator cannot be cross-compiled; to get it for $architecture, run \`make debs\` on an $architecture host" >&2
    fi
  done
}

add_packages() {
  local architecture package name
  for architecture in $architectures; do
    # The native binaries generate the man pages for every architecture.
    PAGES_BY=$work/staged/$host SERVED_FILES=$work/served \
      scripts/package.sh "$work/staged/$architecture" "$dist" "${debian_architectures[$architecture]}"
  done
  # Debian file names contain a tilde (1.0.0~rc.1), which GitHub would replace with a dot.
  for package in "$dist"/*~*.deb; do
    name=${package##*/}
    [ ! -e "$package" ] || mv "$package" "$dist/${name//\~/-}"
  done
}

check_settings
[ -n "${BINARIES:-}" ] || ARCHITECTURES=$architectures scripts/release-compile.sh "$binaries" "$only"

mkdir -p "$dist"
rm -f "$dist"/{parallax*,install.sh,install-cli.sh,SHA256SUMS}
add_agent_and_cli
if [ "$only" != agent ]; then
  add_coordinator
  add_packages
  for name in "${!programs[@]}"; do bill "$name" > "$dist/parallax-$name.cdx.json"; done
fi
add_installer install.sh "$dist"
add_installer install-cli.sh "$dist"
scripts/checksums.sh "$dist"
ls -l "$dist"
