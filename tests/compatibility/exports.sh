#!/usr/bin/env bash
# Compares the items that each library exports with those of a release, using cargo-semver-checks:
#
#   tests/compatibility/exports.sh REVISION CACHE [CARGO_DOC_ARGUMENT...]
#
# The description of the release is built once and stored in CACHE. PARALLAX_GIT_DIR names the
# repository if this tree is a copy without .git. CRATES="store model" checks only those libraries.
set -euo pipefail
cd "$(dirname "$0")/../.."
revision=$1
mkdir -p "$2"
cache=$(realpath "$2")
shift 2
selection=("$@")

fail() {
  echo "exports: $*" >&2
  exit 1
}

CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR
# The format of rustdoc's JSON depends on the compiler.
baseline=$cache/$revision-$(rustc --version | cut -d ' ' -f 2)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# JSON output is unstable. Only rustdoc gets RUSTC_BOOTSTRAP, because it makes Cargo rerun the build
# scripts of dependencies.
printf '#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec rustdoc "$@"\n' > "$work/rustdoc"
chmod +x "$work/rustdoc"

# describe OUTPUT: writes a JSON file for each library of the workspace in the current directory.
describe() {
  rm -rf "$CARGO_TARGET_DIR/doc"
  RUSTDOC=$work/rustdoc \
    RUSTDOCFLAGS="-Z unstable-options --output-format json --document-private-items --document-hidden-items --cap-lints allow" \
    "${CARGO:-cargo}" doc --quiet --locked --no-deps --lib "${selection[@]}"
  rm -rf "$1"
  mv "$CARGO_TARGET_DIR/doc" "$1"
}

if [ ! -e "$baseline/complete" ]; then
  repository=${PARALLAX_GIT_DIR:-.git}
  if [ ! -e "$repository" ] && [ -z "${PARALLAX_GIT_DIR+set}" ]; then
    echo "skipped: the comparison with $revision needs a Git checkout"
    exit
  fi
  git --git-dir "$repository" cat-file -e "$revision^{commit}" ||
    fail "the commit $revision was not found in $repository; run \`git fetch --unshallow\`"
  mkdir -p "$baseline/source"
  git --git-dir "$repository" archive "$revision" | tar --extract --directory "$baseline/source"
  # Both trees share the compiled dependencies. With a workspace wrapper, Cargo stores the release's
  # own crates under other names, and does not mistake them for the current ones.
  printf '#!/bin/sh\nexec "$@"\n' > "$baseline/rustc"
  chmod +x "$baseline/rustc"
  (
    cd "$baseline/source"
    export RUSTC_WORKSPACE_WRAPPER=$baseline/rustc
    describe "$baseline/json"
    "${CARGO:-cargo}" metadata --no-deps --format-version 1 |
      jq -r '.packages[].targets[] | select(.kind == ["lib"]) | (.src_path | capture("/source/crates/(?<crate>[^/]+)/src/lib.rs$").crate) + " " + .name' \
        > "$baseline/libraries"
  )
  rm -r "$baseline/source"
  touch "$baseline/complete"
fi
describe "$work/current"
# The tool takes a trait for sealed if a hidden module exports it again with a glob. Removing that
# second path leaves every public path to be checked.
jq -c '[.index[] | select(.inner.use? | .is_glob and .source == "crate::v1") | .id] as $globs
  | (.index[].inner.module? | values | .items) -= $globs' "$work/current/parallax_rpc.json" > "$work/rpc.json"
mv "$work/rpc.json" "$work/current/parallax_rpc.json"

checked=0
broken=()
while read -r crate library; do
  [[ " ${CRATES:-$crate} " = *" $crate "* ]] || continue
  checked=$((checked + 1))
  # A minor release may add items, but must not break a caller. The tool also succeeds if it runs no
  # check, so require a count.
  if ! cargo-semver-checks semver-checks --color never --release-type minor --baseline-rustdoc "$baseline/json/$library.json" \
    --current-rustdoc "$work/current/$library.json" > "$work/report" 2>&1 ||
    ! grep -qE 'Checked .* [1-9][0-9]* checks' "$work/report"; then
    cat "$work/report"
    broken+=("$crate")
  fi
done < "$baseline/libraries"
[ "$checked" -gt 0 ] || fail "no library was checked; CRATES takes names of directories in crates/"
[ ${#broken[@]} = 0 ] || fail "programs written for $revision would break: ${broken[*]}; see docs/reference/rust-api.md"
echo "exports: $checked libraries are compatible with $revision"
