#!/usr/bin/env bash
# Checks that each released program can probe an MCP server on loopback:
#
#   scripts/smoke.sh archives DIST   the archives for this host; on a Mac, only the CLI
#   scripts/smoke.sh images TAG      the images parallax-NAME:TAG in the local Docker engine
#
# Requires python3 and curl. It must also work with macOS's bash 3.2.
set -euo pipefail

case $#:${1:-} in
  2:archives | 2:images) ;;
  *) echo "usage: smoke.sh archives DIST | images TAG" >&2 && exit 2 ;;
esac
kind=$1
release=$2
platform=$(uname -m | sed s/arm64/aarch64/)
[ "$(uname -s)" != Darwin ] || platform=macos-$platform

work=$(mktemp -d)
volume=parallax-smoke-${work##*/}
clean() {
  local job
  for job in $(jobs -p); do kill "$job" || true; done
  wait
  [ "$kind" != images ] || docker volume rm --force "$volume" > /dev/null
  rm -rf "$work"
}
trap 'clean 2> /dev/null' EXIT

fail() {
  tail -n 20 "$work"/*.log >&2
  echo "smoke.sh: $*" >&2
  exit 1
}

wait_until() {
  local deadline=$((SECONDS + 90))
  until "$@" > "$work/wait.log" 2>&1; do
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out waiting for: $*"
    sleep 0.5
  done
}

free_address() {
  python3 -c 'import socket; print("%s:%d" % socket.create_server(("127.0.0.1", 0)).getsockname())'
}

# select_program NAME [BINARY]: sets $program to the command that runs an image, or an archive's binary.
select_program() {
  if [ "$kind" = images ]; then
    program=(docker run --rm --pull never --network host --read-only --cap-drop ALL
      --volume "$volume:/var/lib/parallax" "$1:$release")
  else
    tar -xzf "$release/$1-$platform.tar.gz" -C "$work"
    program=("$work/$1-$platform/${2:-$1}")
  fi
}

check_cli() {
  select_program parallax-cli parallax
  cli=("${program[@]}")
  "${cli[@]}" probe "$server" > "$work/cli.log" 2>&1 || fail "parallax-cli could not probe the server"
}

check_ci() {
  select_program parallax-ci
  "${program[@]}" sh -c "parallax probe $server" > "$work/ci.log" 2>&1 || fail "parallax-ci could not probe the server"
}

check_agent() {
  local address
  address=$(free_address)
  select_program parallax-agent
  # The image sets a token file and a state directory, which an exporter rejects.
  "${program[@]}" --exporter-only --token-file= --state-dir= --http-listen "$address" \
    --allow 127.0.0.1 --canaries= > "$work/agent.log" 2>&1 &

  wait_until curl --fail --silent --show-error --output "$work/metrics.log" "http://$address/probe?target=$server"
  grep -qx 'probe_success 1' "$work/metrics.log" || fail "parallax-agent could not probe the server"
}

check_coordinator() {
  local address data=$work/data
  address=$(free_address)
  [ "$kind" != images ] || data=/var/lib/parallax
  select_program parallax-coordinator
  "${program[@]}" --local-agent --data-dir "$data" --http-listen "$address" --grpc-listen "$(free_address)" \
    --allow 127.0.0.1 --canaries= > "$work/coordinator.log" 2>&1 &

  admin=(--api "http://$address" --api-key-file "$data/admin.key")
  wait_until "${cli[@]}" monitor add "${admin[@]}" "$server" --name smoke --interval 10s
  wait_until monitor_is_up
}

monitor_is_up() {
  "${cli[@]}" status "${admin[@]}" smoke --output json |
    python3 -c 'import json, sys; sys.exit(json.load(sys.stdin)["verdict"] != "up")'
}

python3 "$(dirname "$0")/../tests/fixtures/release/server.py" > "$work/url" 2> "$work/server.log" &
wait_until test -s "$work/url"
server=$(cat "$work/url")

case $kind:$platform in
  images:*) names="cli ci agent coordinator" ;;
  *:macos-*) names=cli ;;
  *) names="cli agent coordinator" ;;
esac
for name in $names; do
  "check_$name"
  echo "$kind for $platform: parallax-$name probed the server"
done
