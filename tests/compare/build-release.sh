#!/usr/bin/env bash
# Builds the four programs of a release once, and stores them in DIRECTORY:
#
#   tests/compare/build-release.sh REVISION DIRECTORY
#
# PARALLAX_GIT_DIR names the repository if this tree is a copy without .git.
set -euo pipefail
cd "$(dirname "$0")/../.."
revision=$1
directory=$(realpath -m "$2")
[ ! -e "$directory/complete" ] || exit 0

repository=${PARALLAX_GIT_DIR:-.git}
if ! git --git-dir "$repository" cat-file -e "$revision^{commit}"; then
  echo "the commit $revision was not found in $repository; use a Git checkout, and run \`git fetch --unshallow\`" >&2
  exit 1
fi
rm -rf "$directory"
mkdir -p "$directory/source"
git --git-dir "$repository" archive "$revision" | tar --extract --directory "$directory/source"

# Both trees share the compiled dependencies. With a workspace wrapper, Cargo stores the release's
# own crates under other names, and does not mistake them for the current ones.
printf '#!/bin/sh\nexec "$@"\n' > "$directory/source/rustc"
chmod +x "$directory/source/rustc"
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR
PARALLAX_REVISION=$revision RUSTC_WORKSPACE_WRAPPER=$directory/source/rustc CARGO_INCREMENTAL=0 \
  "${MAKE:-make}" --no-print-directory --directory "$directory/source" prepare-build build PROFILE=ci

# The next build of the checkout puts its own programs back.
mv "$CARGO_TARGET_DIR"/ci/parallax{,-agent,-coordinator,-testbed} "$directory"
rm -r "$directory/source"
touch "$directory/complete"
