#!/usr/bin/env bash
# Tests `docker compose up` in this checkout, following docs/operations/docker.md:
#
#   tests/packages/compose.sh TESTBED-BINARY
#
# Run as root. Needs dockerd, docker-compose, micromamba, mmdebstrap and the browser of `make test`.
# No image is pulled: the base images are made from Debian's packages and this host's tools. The
# engine's data is kept in COMPOSE_TEST_DIR if that is set, so that a second run need not compile.
set -euo pipefail
testbed=$(realpath "$1")
cd "$(dirname "$0")/../.."

step() { printf ' · %4d s  %s\n' "$SECONDS" "$*"; }
fail() {
  echo "compose: $*" >&2
  exit 1
}
compose() { docker-compose --project-name parallax --file compose.yaml --file "$work/test.yaml" "$@"; }
parallax() { compose exec -T parallax parallax "$@"; }
inspect() { docker inspect --format "$1" "$(compose ps -q parallax)"; }
is_healthy() { [ "$(inspect '{{.State.Health.Status}}')" = healthy ]; }
is_up() { [ "$(parallax status docs --output json | jq --raw-output .verdict)" = up ]; }

wait_until() {
  for _ in {1..120}; do
    ! "$@" &> "$work/last" || return 0
    sleep 1
  done
  cat "$work/last" >&2
  compose logs --tail 20 >&2 || tail "$work/engine.log" >&2
  fail "timed out waiting for: $*"
}

start_engine() {
  dockerd --host "$DOCKER_HOST" --data-root "$work/engine" --exec-root "$work/run" --pidfile "$work/pid" \
    --cgroup-parent parallax-compose "$@" &> "$work/engine.log" &
  engine=$!
  trap 'compose down --volumes --timeout 2 &> /dev/null || true; kill "$engine"; wait "$engine"' EXIT
  wait_until docker info
}

make_base_images() {
  local root=$work/root
  rm -rf "$root"
  mmdebstrap --quiet --variant=minbase bookworm "$root"
  tar --create --directory "$root" . | docker import - test-debian

  # This host's CAs may be needed to reach the package registries.
  cp --parents --dereference /etc/ssl/certs/ca-certificates.crt "$root"
  cp --archive "$(rustc --print sysroot)"/{bin,lib} "$root/usr/local/"
  cp "$(command -v micromamba)" "$root/bin/"
  tar --create --directory "$root" . | docker import - test-tools
  rm -rf "$root"
}

# Runs on the host's network, without a bridge or firewall rules.
build() {
  start_engine --bridge=none --iptables=false --ip-forward=false
  step "make the base images"
  docker image inspect test-tools &> /dev/null || make_base_images

  step "compile the image"
  compose build > "$work/build.log" 2>&1 || fail "$(tail -n 30 "$work/build.log")"
  step "compiled"
}

# Runs in a network namespace, which stands in for the host.
use() {
  ip link set lo up
  start_engine
  "$testbed" serve dual --listen 0.0.0.0:8000 &> "$work/server.log" &
  local server=$!
  python3 tests/fixtures/compatibility/receivers.py 0.0.0.0 hook:8001:204 > "$work/received" 2> /dev/null &

  step "start, as an ordinary user and only on loopback"
  compose up --detach
  wait_until is_healthy
  [[ $(compose logs) = *"docker compose exec parallax parallax ui"* ]] || fail "the log does not show how to log in"
  [ "$(compose exec -T parallax id -u)" = 65532 ] || fail "the user is not 65532"
  [ "$(docker port "$(compose ps -q parallax)")" = "7080/tcp -> 127.0.0.1:7180" ] || fail "other ports are published"
  [[ $(inspect '{{.HostConfig.LogConfig}}') = *max-size* ]] || fail "the log does not rotate"

  step "monitor a server on the host, and log in with a browser"
  parallax monitor add http://host.docker.internal:8000/mcp --name docs --interval 10s
  parallax channel add ops --type webhook --url http://host.docker.internal:8001/ > /dev/null
  wait_until is_up
  local real=$HOME/.cache/parallax/real
  PARALLAX_BROWSER_MODULES=$real/browser PARALLAX_CHROMIUM=$(command -v chromium) \
    "$real/node/node_modules/.bin/node" tests/fixtures/browser/login-link.mjs "$(parallax ui)" docs

  step "the monitor survives down and up"
  compose down
  compose up --detach
  wait_until is_up

  step "an outage reaches the webhook"
  kill "$server"
  wait_until grep --quiet '"critical".*docs\|docs.*"critical"' "$work/received"
  step "passed"
}

if [ $# = 2 ]; then
  case $2 in build) build ;; use) use ;; esac
  exit
fi

work=${COMPOSE_TEST_DIR:-$(mktemp -d)}
clean() {
  find /sys/fs/cgroup -depth -path '*/parallax-compose*' -type d -delete
  [ -n "${COMPOSE_TEST_DIR:-}" ] || rm -rf "$work"
}
trap clean EXIT
mkdir -p "$work"
cat > "$work/test.yaml" << END
services:
  parallax:
    build:
      network: host
      args: {RUST_IMAGE: test-tools, MICROMAMBA_IMAGE: test-tools, RUNTIME_IMAGE: test-debian}
    environment: {PARALLAX_CANARIES: ""}
END

export work DOCKER_HOST=unix://$work/socket DOCKER_BUILDKIT=0
export PARALLAX_PROFILE=ci PARALLAX_PORT=7180 PARALLAX_HOST_PORTS=8000,8001
isolate=(unshare --pid --fork --kill-child --mount-proc)
"${isolate[@]}" tests/packages/compose.sh "$testbed" build
"${isolate[@]}" --net tests/packages/compose.sh "$testbed" use
