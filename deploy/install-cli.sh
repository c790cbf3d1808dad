#!/bin/sh
# Installs the `parallax` command on Linux or macOS, after verifying its checksum. Does not need root.
#
#   curl -fsSL https://…/install-cli.sh | sh
set -eu

# Base URL of the release files.
RELEASE_URL=${PARALLAX_RELEASE_URL:-}

usage() {
  cat <<END
Usage: install-cli.sh

Installs or upgrades the parallax command. To uninstall it, delete the installed file.

  PARALLAX_INSTALL_DIR  where to install (default: ~/.local/bin, or /usr/local/bin for root)
  PARALLAX_RELEASE_URL  base URL of the release files
END
}

say() { printf '%s\n' "install-cli.sh: $*" >&2; }
die() {
  say "$*"
  exit 1
}
has() { command -v "$1" >/dev/null 2>&1; }

platform() {
  case $(uname -s)/$(uname -m) in
    Linux/x86_64 | Linux/amd64) echo x86_64 ;;
    Linux/aarch64 | Linux/arm64) echo aarch64 ;;
    Darwin/x86_64) echo macos-x86_64 ;;
    Darwin/arm64 | Darwin/aarch64) echo macos-aarch64 ;;
    *) die "unsupported platform $(uname -s) on $(uname -m); the CLI requires Linux or macOS on x86_64 or 64-bit ARM. On Windows, use WSL or Docker" ;;
  esac
}

check_tools() {
  missing=''
  for tool in awk gzip mktemp tar; do
    has "$tool" || missing="$missing, $tool"
  done
  has curl || has wget || missing="$missing, curl or wget"
  has sha256sum || has shasum || missing="$missing, sha256sum or shasum"
  [ -z "$missing" ] || die "these tools were not found: ${missing#, }; install them and try again"
}

check_url() {
  case $url in
    '') die "no release URL is set; set PARALLAX_RELEASE_URL=https://…" ;;
    # The text before an @ is a user name, not the host.
    http://*@*) ;;
    https://* | http://127.0.0.1[:/]* | http://localhost[:/]*) return ;;
  esac
  die "PARALLAX_RELEASE_URL: use https://, so that the download cannot be modified in transit"
}

install_directory() {
  if [ -n "${PARALLAX_INSTALL_DIR:-}" ]; then
    printf '%s\n' "$PARALLAX_INSTALL_DIR"
  elif [ "$(id -u)" = 0 ]; then
    echo /usr/local/bin
  elif [ -n "${HOME:-}" ]; then
    printf '%s\n' "$HOME/.local/bin"
  else
    die "HOME is not set; set PARALLAX_INSTALL_DIR to a directory that you can write to"
  fi
}

# download NAME: downloads a release file into the working directory.
download() {
  if has curl; then
    curl --globoff --fail --silent --show-error --location --proto-redir =https --retry 3 --output "$work/$1" "$url/$1"
  else
    wget -q -O "$work/$1" "$url/$1"
  fi || die "cannot download $url/$1; nothing was installed. Check the URL, and set https_proxy if you use a proxy"
}

sha256() {
  if has sha256sum; then sha256sum; else shasum -a 256; fi | awk '{ print $1 }'
}

download_and_verify() {
  download SHA256SUMS
  expected=$(awk -v name="$1" '$2 == name { print $1 }' "$work/SHA256SUMS")
  [ -n "$expected" ] || die "the release has no CLI for this platform: $url/SHA256SUMS has no entry for $1; nothing was installed"
  download "$1"
  [ "$(sha256 <"$work/$1")" = "$expected" ] || die "the checksum of $1 does not match SHA256SUMS; nothing was installed"
}

check_path() {
  case :$PATH: in
    *:"$directory":* | *:"$directory"/:*)
      found=$(command -v parallax)
      [ "$(dirname "$found")" = "$directory" ] || say "$found comes earlier on your PATH; remove it to use the new version"
      ;;
    *) say "$directory is not on your PATH. Run this line, and add it to your shell's profile:
  export PATH=\"$directory:\$PATH\"" ;;
  esac
}

main() {
  case ${1:-} in
    '') ;;
    -h | --help)
      usage
      return
      ;;
    *) die "unexpected argument $1; see --help" ;;
  esac
  name=parallax-cli-$(platform)
  url=${RELEASE_URL%/}
  check_url
  check_tools
  directory=$(install_directory)
  if ! mkdir -p "$directory" || [ ! -w "$directory" ]; then
    die "cannot write to $directory; set PARALLAX_INSTALL_DIR to a directory that you can write to"
  fi
  directory=$(CDPATH='' cd "$directory" && pwd)
  [ ! -d "$directory/parallax" ] || die "$directory/parallax is a directory; set PARALLAX_INSTALL_DIR to another location"

  # Work beside the destination, so that the final rename is atomic. /tmp may also be mounted noexec.
  work=$(mktemp -d "$directory/.parallax.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 130' HUP INT TERM
  download_and_verify "$name.tar.gz"
  tar -xzOf "$work/$name.tar.gz" "$name/parallax" >"$work/parallax" || die "cannot unpack $name.tar.gz; nothing was installed"
  chmod 755 "$work/parallax"
  version=$("$work/parallax" --version </dev/null) || die "the CLI does not run on this host; nothing was installed"
  mv -f "$work/parallax" "$directory/parallax"
  say "installed $version as $directory/parallax"
  check_path
}

# Keep this call on the last line, so that a truncated download does nothing.
main "$@"
