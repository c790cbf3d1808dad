#!/usr/bin/env bash
# The step of action.yml. Downloads `parallax` if necessary, and runs `parallax verify`.
set -euo pipefail

fail() {
  echo "::error title=Parallax::$1"
  exit 7
}

# Prints the URL of the action's own release. The version is read from the action's checkout, because
# a workflow may refer to the action by its commit.
own_release() {
  local version
  [ -n "${ACTION_REPOSITORY:-}" ] && [ -d "$GITHUB_ACTION_PATH/../../../crates/cli" ] || return 1
  version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$GITHUB_ACTION_PATH/../../../Cargo.toml" | head -1)
  echo "$GITHUB_SERVER_URL/$ACTION_REPOSITORY/releases/download/v$version"
}

# download URL: downloads and checks a release, and sets $parallax to the program in it.
download() {
  local base=${1%/} name sum=${INPUT_SHA256:-} checker=(sha256sum)
  case $base in
    https://* | http://127.0.0.1:*) ;;
    *) fail "release-url: use https://, so that the download cannot be modified in transit" ;;
  esac
  case $(uname -sm) in
    'Linux x86_64' | 'Linux aarch64') name=parallax-cli-$(uname -m) ;;
    'Darwin x86_64' | 'Darwin arm64')
      name=parallax-cli-macos-$(uname -m | sed s/arm64/aarch64/)
      checker=(shasum --algorithm 256)
      ;;
    *) fail "release-url: releases exist only for Linux and macOS on x86_64 and aarch64; install parallax in an earlier step" ;;
  esac
  fetch() {
    curl --fail --silent --show-error --location --proto-redir =https --retry 3 --output "$work/$1" "$base/$1" ||
      fail "release-url: cannot download $1; set it to the URL of a release that needs no login, or refer to the action by a published release's tag"
  }
  fetch "$name.tar.gz"
  if [ -z "$sum" ]; then
    fetch SHA256SUMS
    sum=$(awk -v file="$name.tar.gz" '$2 == file { print $1 }' "$work/SHA256SUMS")
  fi
  "${checker[@]}" --check --status <<<"$sum  $work/$name.tar.gz" ||
    fail "the checksum of $name.tar.gz does not match; check release-url and sha256"
  tar --extract --file "$work/$name.tar.gz" --directory "$work"
  parallax=$work/$name/parallax
}

work=$(mktemp -d "${RUNNER_TEMP:-/tmp}/parallax.XXXXXX")
parallax=parallax
if [ -n "${INPUT_RELEASE_URL:-}" ]; then
  download "$INPUT_RELEASE_URL"
elif ! command -v parallax >/dev/null; then
  release=$(own_release) || fail "parallax is not on the PATH; set release-url, or install it in an earlier step"
  download "$release"
fi

args=()
while read -r line; do
  [ -z "$line" ] || args+=("$line")
done <<<"${INPUT_ARGS:-}"

[ -z "${INPUT_API_KEY:-}" ] || export PARALLAX_API_KEY=$INPUT_API_KEY
if [ -n "${PARALLAX_VERIFY_MONITOR:-}" ]; then
  export PARALLAX_VERIFY_REVISION=${PARALLAX_VERIFY_REVISION:-$GITHUB_SHA}
  export PARALLAX_VERIFY_DEPLOY_ACTOR=${PARALLAX_VERIFY_DEPLOY_ACTOR:-$GITHUB_ACTOR}
  export PARALLAX_VERIFY_DEPLOY_URL=${PARALLAX_VERIFY_DEPLOY_URL:-$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID}
fi
echo "report=$work/report.json" >>"$GITHUB_OUTPUT"
exec "$parallax" verify --output=github --save="$work/report.json" ${args[@]+"${args[@]}"}
