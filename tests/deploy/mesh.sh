# shellcheck shell=bash
# Shared by the tests of the pipeline integrations. Source it with the directory of the binaries as
# the first argument. Everything that it starts listens on loopback and ends with the test.

repository=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
binaries=$(realpath "${1:?usage: $0 BINARY-DIRECTORY}")
"$repository/tests/deploy/install.sh"
tools=${PARALLAX_IAC_DIR:-$HOME/.cache/parallax/iac}
export PATH=$binaries:$tools/python/bin:$PATH:$tools/conda/bin LC_ALL=C.UTF-8
unset "${!PARALLAX_API@}" "${!PARALLAX_VERIFY_@}" "${!GITHUB_@}" "${!ACTIONS_@}"

work=$(mktemp -d)
started=()
clean() {
  {
    [ "${#started[@]}" = 0 ] || kill "${started[@]}" || true
    wait
  } 2>/dev/null
  rm -rf "$work"
}
trap clean EXIT
cd "$work" || exit

step() { printf ' · %3d s  %s\n' "$SECONDS" "$*"; }
fail() {
  [ ! -e "$work/log" ] || tail -n 60 "$work/log" >&2
  echo "${0##*/}: $*" >&2
  exit 1
}

# has PROGRAM: whether a tool from conda-forge is installed. If micromamba is present, install.sh
# fails when it cannot install one.
has() {
  [ ! -x "$tools/conda/bin/$1" ] || return 0
  echo "skipped: $1 needs micromamba (https://mamba.readthedocs.io)"
  return 1
}

# exits STATUS COMMAND...: runs a command with its output in $work/log, and checks its exit status.
exits() {
  local expected=$1 status=0
  shift
  "$@" >"$work/log" 2>&1 </dev/null || status=$?
  [ "$status" = "$expected" ] || fail "$* exited with $status, expected $expected"
}
# Assert that the last command's output matches a pattern, or that it lacks a text.
logged() { grep -Eq -- "$1" "$work/log" || fail "the output lacks: $1"; }
not_logged() { ! grep -Fq -- "$1" "$work/log" || fail "the output contains a text that it must not"; }

# api_is PATH FILTER EXPECTED: compares the result of a jq filter on an API response.
api_is() {
  local found
  found=$(curl --silent --header "Authorization: Bearer $key" "$PARALLAX_API/api/v1/$1" | jq --compact-output "$2")
  [ "$found" = "$3" ] || fail "$1: $2 is $found, expected $3"
}

# Prints an unused port, and a different one for each call. The range is below those of the Rust
# tests and of the kernel, which could give the port to another process before the server binds it.
free_port() {
  local port
  for port in $(shuf --input-range 10300-11999); do
    if [ -z "$(ss -Htan "sport = :$port")" ] && mkdir "$work/port-$port" 2>/dev/null; then
      echo "$port"
      return
    fi
  done
  fail "no port is free"
}

# listen PORT COMMAND...: starts a server and waits until it accepts connections.
listen() {
  local port=$1
  shift
  "$@" >"$work/$port.log" 2>&1 &
  started+=($!)
  for _ in {1..600}; do
    if (: <"/dev/tcp/127.0.0.1/$port") 2>/dev/null; then return; fi
    sleep 0.1
  done
  cat "$work/$port.log" >&2
  fail "$1 does not listen"
}

# Starts two MCP servers. The one at $broken completes the handshake, but its tool list is invalid.
start_servers() {
  local port
  port=$(free_port)
  listen "$port" parallax-testbed serve modern --listen "127.0.0.1:$port"
  export healthy=http://127.0.0.1:$port/mcp
  parallax-testbed serve --hostile tools-object >"$work/broken.log" 2>&1 &
  started+=($!)
  for _ in {1..600}; do
    if broken=$(grep -Esom1 'http://[^ ]+' "$work/broken.log"); then break; fi
    sleep 0.1
  done
  export broken
}

# start_coordinator ARGUMENT...: starts a coordinator at $PARALLAX_API, with its admin key in $key.
PARALLAX_API=http://127.0.0.1:$(free_port)
start_coordinator() {
  export PARALLAX_API
  listen "${PARALLAX_API##*:}" parallax-coordinator --data-dir "$work/data" --http-listen "${PARALLAX_API#http://}" \
    --grpc-listen "127.0.0.1:$(free_port)" "$@"
  for _ in {1..600}; do
    if parallax healthcheck 2>/dev/null; then break; fi
    sleep 0.1
  done
  key=$(cat "$work/data/admin.key")
}

# start_release PACKAGE BINARY: serves an archive at $release, laid out as scripts/release.sh does.
start_release() {
  local port name
  name=$1-$(uname -m)
  mkdir -p "$work/release" "$work/$name"
  strip -o "$work/$name/$2" "$binaries/$2"
  cp "$repository/deploy/systemd/parallax-agent.service" "$work/$name/"
  tar --create --directory "$work" "$name" | gzip -1 >"$work/release/$name.tar.gz"
  (cd "$work/release" && sha256sum -- *.tar.gz >SHA256SUMS)
  port=$(free_port)
  listen "$port" python3 -m http.server --bind 127.0.0.1 --directory "$work/release" "$port"
  export release=http://127.0.0.1:$port
}
