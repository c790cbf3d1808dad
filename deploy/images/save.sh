#!/usr/bin/env bash
# Builds a release's images for this host's architecture, tests them, and saves them for push.sh:
#
#   deploy/images/save.sh DIST VERSION SAVED
#
# DIST is the output directory of scripts/release.sh. The images go into the directory SAVED only if
# all of them pass scripts/smoke.sh. Requires docker and busybox-static.
set -euo pipefail
dist=$(realpath --canonicalize-existing "$1")
version=$2
saved=$(realpath --canonicalize-missing "$3")
cd "$(dirname "$0")"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

for name in agent cli coordinator; do
  archive=parallax-$name-$(uname -m)
  tar --extract --file "$dist/$archive.tar.gz" --directory "$work"
  ENGINE=docker IMAGES='' ./build.sh "$work/$archive" "$version"
done

../../scripts/smoke.sh images "$version"

mkdir -p "$saved"
for name in agent cli ci coordinator; do
  docker save --output "$saved/parallax-$name-$(uname -m).tar" "parallax-$name:$version"
done
