#!/usr/bin/env bash
# Pushes the charts that scripts/recipes.sh has packaged to charts/ in the registry of the images:
#
#   IMAGES=ghcr.io/example/ deploy/helm/push.sh DIST VERSION
#
# Requires helm, logged in to the registry. A registry on 127.0.0.1 must use plain HTTP.
set -euo pipefail
dist=$1
version=$2

options=()
[[ $IMAGES != 127.0.0.1:* ]] || options+=(--plain-http)
for chart in parallax parallax-hooks; do
  helm push "${options[@]}" "$dist/$chart-$version.tgz" "oci://${IMAGES%/}/charts"
done
