#!/usr/bin/env bash
# Adds the Helm charts and compose.yaml to a release, with the location of its images filled in:
#
#   IMAGES=ghcr.io/example/ scripts/recipes.sh DIST VERSION
#
# Run scripts/checksums.sh afterwards. Requires helm.
set -euo pipefail
dist=$(realpath --canonicalize-existing "$1")
version=$2
registry=${IMAGES:?set it to the prefix of the images, such as ghcr.io/example/}
registry=${registry%/}
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# fill_in FILE PATTERN REPLACEMENT: replaces a text that the file must contain.
fill_in() {
  grep --quiet "$2" "$1" || {
    echo "recipes.sh: ${1##*/} does not contain $2; update this script" >&2
    exit 1
  }
  sed --in-place "s|$2|$3|" "$1"
}

cp --recursive --dereference deploy/helm/{parallax,parallax-hooks} "$work/"
fill_in "$work/parallax/values.yaml" '^  registry: ""' "  registry: \"$registry\""
fill_in "$work/parallax-hooks/templates/_hooks.tpl" '"parallax-cli:[^"]*"' "\"$registry/parallax-cli:$version\""
for chart in "$work"/*; do
  cp LICENSE "$chart/"
  helm package "$chart" --version "$version" --app-version "$version" --destination "$dist"
done

cp deploy/compose/release.yaml "$dist/compose.yaml"
fill_in "$dist/compose.yaml" 'REGISTRY/\(.*\):VERSION' "$registry/\1:$version"
