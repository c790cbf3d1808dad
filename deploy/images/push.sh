#!/usr/bin/env bash
# Builds and pushes a release's images for every platform that has an archive, tagged with the version:
#
#   IMAGES=ghcr.io/example/ deploy/images/push.sh DIST VERSION
#
# DIST is the output directory of scripts/release.sh. Prints one NAME=DIGEST line per image. Requires
# buildah, logged in to the registry.
set -euo pipefail
dist=$(realpath --canonicalize-existing "$1")
cd "$(dirname "$0")"

version=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The OCI image format does not support HEALTHCHECK.
export BUILDAH_FORMAT=docker

for architecture in x86_64:amd64 aarch64:arm64; do
  platform=${architecture#*:}
  mkdir "$work/$platform"
  for archive in "$dist"/parallax-*-"${architecture%:*}".tar.gz; do
    tar --extract --file "$archive" --strip-components 1 --directory "$work/$platform"
  done
  ENGINE=buildah IMAGES=localhost/$platform/ ./build.sh "$work/$platform" "$version" "linux/$platform" >&2
done

for name in agent cli ci coordinator; do
  image=${IMAGES}parallax-$name:$version
  parts=()
  for platform in amd64 arm64; do
    part=localhost/$platform/parallax-$name:$version
    if buildah inspect --type image "$part" > "$work/part" 2>&1; then parts+=("$part"); fi
  done
  # build.sh has already reported a missing BusyBox.
  [ "$name" != ci ] || [ "${#parts[@]}" -gt 0 ] || continue
  buildah manifest create "$image" "${parts[@]}" >&2
  buildah manifest push --all --digestfile "$work/$name" "$image" "docker://$image" >&2
  # Some versions of buildah exit with 0 even if nothing was pushed.
  [ -s "$work/$name" ] || { echo "push.sh: $image was not pushed" >&2; exit 1; }
  echo "$name=$(cat "$work/$name")"
done
