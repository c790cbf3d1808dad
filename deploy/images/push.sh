#!/usr/bin/env bash
# Pushes a release's images, each as one tag for all of its platforms:
#
#   IMAGES=ghcr.io/example/ deploy/images/push.sh DIRECTORY VERSION
#
# If DIRECTORY has the tested images of save.sh, they are pushed unchanged. If it has the archives of
# scripts/release.sh, the images are built first, and are not tested. Prints one NAME=DIGEST line per
# image. Requires buildah, logged in to the registry. A registry on 127.0.0.1 needs no TLS.
set -euo pipefail
directory=$(realpath --canonicalize-existing "$1")
cd "$(dirname "$0")"

version=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# The OCI image format does not support HEALTHCHECK.
export BUILDAH_FORMAT=docker
options=(--all --format v2s2)
[[ $IMAGES != 127.0.0.1:* ]] || options+=(--tls-verify=false)

fail() {
  echo "push.sh: $*" >&2
  exit 1
}

# The IDs of each image's builds, separated by spaces.
declare -A builds

# collect NAME ARCHITECTURE PLATFORM: loads or builds an image, and adds it to $builds.
collect() {
  local file=parallax-$1-$2 prefix=localhost/$3/ id
  if [ -e "$directory/$file.tar" ]; then
    builds[$1]+=" $(buildah pull --quiet --platform "linux/$3" "docker-archive:$directory/$file.tar")"
    return
  fi

  if [ -e "$directory/$file.tar.gz" ]; then
    tar --extract --file "$directory/$file.tar.gz" --directory "$work"
    ENGINE=buildah IMAGES=$prefix ./build.sh "$work/$file" "$version" "linux/$3" >&2
  elif [[ $1 != ci || ! -d $work/parallax-cli-$2 ]]; then
    # Only parallax-ci needs no archive, because it is built together with parallax-cli.
    return 0
  fi
  # build.sh has reported any image that it cannot build on this host.
  if id=$(buildah inspect --type image --format '{{.FromImageID}}' "${prefix}parallax-$1:$version" 2> /dev/null); then
    builds[$1]+=" $id"
  fi
}

for name in agent cli ci coordinator; do
  collect "$name" x86_64 amd64
  collect "$name" aarch64 arm64
  [[ $name = ci || -n ${builds[$name]:-} ]] || fail "$directory has no usable image or archive of parallax-$name"
done

for name in "${!builds[@]}"; do
  image=${IMAGES}parallax-$name:$version
  # A failed run may have left its list behind.
  buildah manifest rm "$image" &> /dev/null || true
  buildah manifest create "$image" >&2
  for id in ${builds[$name]}; do
    buildah manifest add "$image" "containers-storage:$id" >&2
  done

  buildah manifest push "${options[@]}" --digestfile "$work/$name" "$image" "docker://$image" >&2
  # Some versions of buildah exit with 0 even if nothing was pushed.
  [ -s "$work/$name" ] || fail "$image was not pushed"
  echo "$name=$(cat "$work/$name")"
done | sort
