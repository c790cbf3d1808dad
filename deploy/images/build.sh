#!/usr/bin/env bash
# Builds container images from prebuilt binaries. It compiles nothing and needs no base image.
#
#   deploy/images/build.sh BINARIES TAG [PLATFORM]
#
# BINARIES is a directory with one or more of parallax-agent, parallax and parallax-coordinator. Each
# image contains one binary, its shared libraries, the host's CA certificates and user 65532. Their
# licences are in /usr/share/doc, with the file THIRD-PARTY-NOTICES if BINARIES has it.
#
# PLATFORM is linux/amd64 or linux/arm64 (default: the host's). IMAGES is a prefix for the image
# names, such as ghcr.io/example/. SOURCE_URL is the repository to which a registry links the images.
# Requires docker, or buildah with ENGINE=buildah.
#
# parallax-ci is parallax-cli with a shell, for CI systems. It needs a static BusyBox for PLATFORM in
# BINARIES, or the host's from the busybox-static package.
set -euo pipefail
binaries=$(realpath --canonicalize-existing "$1")
cd "$(dirname "$0")"

tag=$2
native=linux/$(dpkg --print-architecture)
platform=${3:-$native}
engine=${ENGINE:-docker}
revision=${PARALLAX_REVISION:-$(git rev-parse --short=12 HEAD)}
epoch=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT

busybox=$binaries/busybox
if [ ! -x "$busybox" ] && [ "$platform" = "$native" ]; then
  busybox=$(command -v busybox || true)
fi

# add_licence ROOT FILE: adds the licence of the host's package that contains FILE, if there is one,
# and records which source package it was built from.
add_licence() {
  local file package licence
  file=$(realpath "$2")
  # dpkg lists some files of /usr/lib and /usr/bin under /lib and /bin.
  package=$(dpkg-query --search "$file" "${file#/usr}" 2> /dev/null | sed -n '/^diversion /!{s/: .*//p;q}') || true
  [ -n "$package" ] || return 0

  local docs=/usr/share/doc/${package%:*}
  install -D -m 644 "$docs/copyright" "$1$docs/copyright"
  dpkg-query --show --showformat '${source:Package} ${source:Version}\n' "$package" > "$1$docs/source"
  for licence in /usr/share/common-licenses/*; do
    if grep --quiet --fixed-strings "$licence" "$docs/copyright"; then install -D -m 644 "$licence" "$1$licence"; fi
  done
}

# add_shell ROOT: installs BusyBox with the commands that GitLab's and Jenkins' job scripts use.
add_shell() {
  local command
  install -D -m 755 "$busybox" "$1/bin/busybox"
  add_licence "$1" "$busybox"
  for command in sh awk basename cat chmod cp cut date dirname echo env grep head kill ln ls mkdir mktemp mv nohup \
    printf ps rm sed sleep tail tee test touch tr uname wc; do
    ln -s busybox "$1/bin/$command"
  done
}

# lay_out NAME BINARY: creates a tar archive of an image's root file system.
lay_out() {
  local root=$context/$1 binary=$binaries/$2 library
  mkdir -p "$root"/{etc/ssl/certs,tmp,usr/bin,usr/share/doc/parallax,var/lib/parallax}
  install -m 755 "$binary" "$root/usr/bin/"
  install -m 644 ../../LICENSE "$root/usr/share/doc/parallax/"
  [ ! -e "$binaries/THIRD-PARTY-NOTICES" ] || install -m 644 "$binaries/THIRD-PARTY-NOTICES" "$root/usr/share/doc/parallax/"
  [ "$1" != ci ] || add_shell "$root"
  cp -L /etc/ssl/certs/ca-certificates.crt "$root/etc/ssl/certs/"
  add_licence "$root" /usr/sbin/update-ca-certificates
  echo 'parallax:x:65532:65532::/var/lib/parallax:/sbin/nologin' > "$root/etc/passwd"
  echo 'parallax:x:65532:' > "$root/etc/group"
  # For a static binary, ldd lists no libraries and exits with an error.
  for library in $(for program in "$binary" "$root/bin/busybox"; do ldd "$program" 2> /dev/null || true; done | grep -o '/[^ ]*' || true); do
    install -D "$library" "$root$library"
    add_licence "$root" "$library"
  done
  chmod 1777 "$root/tmp"
  chmod 700 "$root/var/lib/parallax"
  tar --create --file "$context/$1.tar" --sort=name --mtime="@$epoch" --numeric-owner --owner=0 --group=0 \
    --directory "$root" --exclude ./var/lib/parallax .
  tar --append --file "$context/$1.tar" --mtime="@$epoch" --numeric-owner --owner=65532 --group=65532 \
    --directory "$root" ./var/lib/parallax
}

for name in agent cli ci coordinator; do
  binary=parallax-$name
  [[ $name != cli && $name != ci ]] || binary=parallax
  [ -x "$binaries/$binary" ] || continue
  if [ "$name" = ci ] && [ ! -x "$busybox" ]; then
    echo "build.sh: parallax-ci is not built for $platform; install busybox-static, or put busybox into BINARIES" >&2
    continue
  fi
  if [ "$name" = coordinator ] && [ "$platform" != "$native" ]; then
    echo "build.sh: parallax-coordinator is not built for $platform; it needs the libraries of such a host" >&2
    continue
  fi
  licenses=Apache-2.0
  [ "$name" != ci ] || licenses+=" AND GPL-2.0-only"
  lay_out "$name" "$binary"
  "$engine" build --quiet --platform "$platform" --file "$name.Dockerfile" --tag "${IMAGES:-}parallax-$name:$tag" \
    --label "org.opencontainers.image.title=parallax-$name" \
    --label "org.opencontainers.image.description=Monitors MCP servers from multiple regions and providers" \
    --label "org.opencontainers.image.licenses=$licenses" \
    --label "org.opencontainers.image.version=$tag" \
    --label "org.opencontainers.image.revision=$revision" \
    --label "org.opencontainers.image.created=$(date -ud "@$epoch" +%FT%TZ)" \
    ${SOURCE_URL:+--label "org.opencontainers.image.source=$SOURCE_URL"} \
    "$context"
done
