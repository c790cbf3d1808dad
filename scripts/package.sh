#!/usr/bin/env bash
# Builds Debian packages from prebuilt binaries:
#
#   scripts/package.sh BINARIES PACKAGES [ARCHITECTURE]
#
# BINARIES is a directory with one or more of parallax-agent, parallax-coordinator and parallax.
# A file PROGRAM.notices beside a program is packaged as its THIRD-PARTY-NOTICES.
# PACKAGES is the output directory. ARCHITECTURE is a Debian architecture name (default: the host's).
# The script runs the binaries to generate man pages and shell completions. For a foreign
# architecture, set PAGES_BY to a directory with the same binaries built for the host.
# SERVED_FILES is a directory of release files to include in the coordinator's package.
# PACKAGE_VERSION overrides the workspace version. Requires debhelper.
set -euo pipefail
cd "$(dirname "$0")/.."

binaries=$(realpath "$1")
mkdir -p "$2"
packages=$(realpath "$2")
architecture=${3:-$(dpkg --print-architecture)}
pages=$(realpath "${PAGES_BY:-$binaries}")
version=${PACKAGE_VERSION:-$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -1)}
# Use a tilde so that Debian sorts 1.0.0-rc.1 before 1.0.0.
version=${version/-/\~}
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH

stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
root=$stage/parallax
mkdir -p "$root/etc" "$root/man"
cp -r deploy/debian "$root/debian"
cp deploy/systemd/*.{service,timer} "$root/debian/"
cp deploy/examples/{agent,coordinator}.toml "$root/etc/"
cat > "$root/debian/changelog" <<END
parallax ($version) stable; urgency=medium

  * See NEWS.gz in the package parallax-coordinator.

 -- $(sed -n 's/^Maintainer: //p' deploy/debian/control)  $(date -uRd "@$SOURCE_DATE_EPOCH")
END

for name in agent coordinator cli; do
  binary=parallax-$name
  [ "$name" != cli ] || binary=parallax
  [ -x "$binaries/$binary" ] || continue
  to=$root/usr-$name
  install -Dm 755 "$binaries/$binary" "$to/bin/$binary"
  # Binaries for a foreign architecture come from release-compile.sh, which has already stripped them.
  if [ "$architecture" = "$(dpkg --print-architecture)" ]; then strip "$to/bin/$binary"; fi
  if [ -e "$binaries/$binary.notices" ]; then
    install -Dm 644 "$binaries/$binary.notices" "$to/share/doc/parallax-$name/THIRD-PARTY-NOTICES"
  fi
  install -d "$to/share/bash-completion/completions" "$to/share/zsh/vendor-completions" \
    "$to/share/fish/vendor_completions.d"
  "$pages/$binary" completion bash > "$to/share/bash-completion/completions/$binary"
  "$pages/$binary" completion zsh > "$to/share/zsh/vendor-completions/_$binary"
  "$pages/$binary" completion fish > "$to/share/fish/vendor_completions.d/$binary.fish"
  # The built-in manual refers to the changelog for earlier upgrade steps. Debian calls such a file NEWS.
  if [ "$name" = coordinator ]; then install -Dm 644 CHANGELOG.md "$to/share/doc/parallax-$name/NEWS"; fi
  if [ "$name" = coordinator ] && [ -n "${SERVED_FILES:-}" ]; then
    install -d "$to/share/parallax/bundled"
    cp "$SERVED_FILES"/* "$to/share/parallax/bundled/"
  fi
  if [ "$name" = cli ]; then
    "$pages/$binary" man "$root/man"
  else
    "$pages/$binary" man > "$root/man/$binary.8"
  fi
done

(cd "$root" && dpkg-buildpackage --build=binary --host-arch "$architecture" --no-check-builddeps \
  --unsigned-buildinfo --unsigned-changes) > "$stage/log" 2>&1 || { cat "$stage/log" >&2; exit 1; }
cp "$stage"/*.deb "$packages/"
for package in "$stage"/*.deb; do echo "${package##*/}"; done
