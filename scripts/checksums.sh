#!/usr/bin/env bash
# Rewrites DIST/SHA256SUMS, so that it lists every other file in DIST:
#
#   scripts/checksums.sh DIST
set -euo pipefail
cd "${1:?usage: scripts/checksums.sh DIST}"
# The order must not depend on the locale.
export LC_ALL=C

files=()
for file in *; do
  if [ -f "$file" ] && [ "$file" != SHA256SUMS ]; then files+=("$file"); fi
done
[ ${#files[@]} -gt 0 ] || { echo "checksums.sh: $1 has no files" >&2; exit 1; }
sha256sum -- "${files[@]}" > SHA256SUMS
