#!/usr/bin/env bash
# The step of action.yml. Downloads `parallax` if a release is given, and runs `parallax verify`.
set -euo pipefail

fail() {
  echo "::error title=Parallax::$1"
  exit 7
}

# Downloads and checks the release, and sets $parallax to the program in it.
download() {
  local base=${INPUT_RELEASE_URL%/} name sum=${INPUT_SHA256:-}
  case $base in
    https://* | http://127.0.0.1:*) ;;
    *) fail "release-url: use https://, so that the download cannot be modified in transit" ;;
  esac
  case $(uname -sm) in
    'Linux x86_64' | 'Linux aarch64') name=parallax-cli-$(uname -m) ;;
    *) fail "release-url: releases exist only for Linux on x86_64 and aarch64; install parallax in an earlier step" ;;
  esac
  fetch() {
    curl --fail --silent --show-error --location --proto-redir =https --retry 3 --output "$work/$1" "$base/$1" ||
      fail "release-url: cannot download $1; check the URL"
  }
  fetch "$name.tar.gz"
  if [ -z "$sum" ]; then
    fetch SHA256SUMS
    sum=$(awk -v file="$name.tar.gz" '$2 == file { print $1 }' "$work/SHA256SUMS")
  fi
  sha256sum --check --status <<<"$sum  $work/$name.tar.gz" ||
    fail "the checksum of $name.tar.gz does not match; check release-url and sha256"
  tar --extract --file "$work/$name.tar.gz" --directory "$work"
  parallax=$work/$name/parallax
}

work=$(mktemp -d "${RUNNER_TEMP:-/tmp}/parallax.XXXXXX")
parallax=parallax
[ -z "${INPUT_RELEASE_URL:-}" ] || download
command -v "$parallax" >/dev/null || fail "parallax is not on the PATH; set release-url, or install it in an earlier step"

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
