#!/usr/bin/env bash
# `make mixed`: runs agents from another revision against this coordinator, and the reverse. As in
# `make kill-cycles`, processes are killed under load and the stored results are compared with the
# target's log.
set -euo pipefail

revision=$(git rev-parse --verify --short=12 "$1^{commit}")
kills=$2 monitors=$3
dir=${MIXED_DIR:-$HOME/.cache/parallax/mixed}
old=${RELEASES_DIR:-$HOME/.cache/parallax/releases}/$revision

mkdir -p "$dir"
"$(dirname "$0")/compare/build-release.sh" "$revision" "$old"
git show "$revision:docs/openapi.json" > "$dir/openapi.json"

echo "agents from revision $revision"
PARALLAX_AGENT_BIN=$old/parallax-agent \
  "$BIN/kill-cycles" "$dir/$revision-agent" "$kills" "$monitors"
echo "coordinator from revision $revision"
PARALLAX_COORDINATOR_BIN=$old/parallax-coordinator PARALLAX_OPENAPI=$dir/openapi.json \
  "$BIN/kill-cycles" "$dir/$revision-coordinator" "$kills" "$monitors"
