#!/usr/bin/env bash
# `make run`: runs a coordinator with its local agent until it is interrupted.
#
#   RUN_TARGETS="URL..." RUN_ALLOW="NETWORK,..." scripts/run.sh BINARIES|--check
#
# --check only reports the mistakes that show without a build. If this script is already running with
# the same data directory, it adds the targets there and prints a new login link.
set -euo pipefail
if [ "$(uname -s)" != Linux ]; then
  echo "make run: this needs Linux; use docker compose up, or make probe TARGET=URL for one probe" >&2
  exit 1
fi

bin=${1:?usage: scripts/run.sh BINARIES|--check}
data=$(realpath -m "${PARALLAX_DATA_DIR:-${XDG_STATE_HOME:-$HOME/.local/state}/parallax}")
http=${PARALLAX_HTTP_LISTEN:-127.0.0.1:7080}
grpc=${PARALLAX_GRPC_LISTEN:-127.0.0.1:7443}
log=$data/run.log
# The private networks of earlier runs, without which their monitors would not be probed.
allowed=$data/run.allow
read -ra targets <<< "${RUN_TARGETS:-}"
IFS=', ' read -ra networks <<< "${RUN_ALLOW:-}"

fail() {
  echo "make run: $*" >&2
  exit 1
}

parallax() {
  env -u PARALLAX_API_KEY PARALLAX_API="http://$http" PARALLAX_API_KEY_FILE="$key" "$bin/parallax" "$@"
}

# Checks the form of a URL. If its server is on this host, allows the agent to probe that one port.
check_target() {
  local pattern='^(https?)://([^][/?#:@]+|\[[0-9a-f:.]+\])(:([0-9]{1,5}))?([/?#]|$)' host port
  # The message omits the URL, which may contain a secret.
  [[ ${1,,} =~ $pattern ]] ||
    fail "TARGET: not a valid URL; use a form such as TARGET=https://mcp.example.com/mcp, without a user or password"
  host=${BASH_REMATCH[2]} port=443
  [ "${BASH_REMATCH[1]}" = https ] || port=80
  port=$((10#${BASH_REMATCH[4]:-$port}))
  ((port > 0 && port < 65536)) || fail "TARGET: $port is not a valid port; use one from 1 to 65535"
  if [[ $host = localhost || $host = "[::1]" ]]; then
    networks+=("127.0.0.1#$port" "::1#$port")
  elif [[ $host =~ ^127(\.(25[0-5]|(2[0-4]|1[0-9]|[1-9])?[0-9])){3}$ ]]; then
    networks+=("$host#$port")
  fi
}

# check_port VARIABLE ADDRESS
check_port() {
  [[ $2 =~ ^([0-9.]+|\[[0-9a-fA-F:]+\]):([1-9][0-9]{0,4})$ ]] ||
    fail "$1: \"$2\" is not a valid address; use a form such as 127.0.0.1:8080"
  local host=${BASH_REMATCH[1]} port=${BASH_REMATCH[2]}
  # The coordinator reports a busy port on any other address when it starts.
  [[ $host = 127.* ]] || return 0
  ! (: < "/dev/tcp/$host/$port") 2> /dev/null ||
    fail "the port $2 is in use. Stop the program that uses it (\`make down\` stops the demonstration)," \
      "or choose another: make run $1=$host:$((port + 100))"
}

# Copies and truncates, because the coordinator keeps the file open.
rotate_log() {
  (($(wc -c < "$log") < 10000000)) || { cp "$log" "$log.1" && : > "$log"; } || true
}

start() {
  local all offset
  rotate_log
  all=$(printf '%s\n' "${networks[@]}" "${PARALLAX_ALLOW:-}" | sort -u - "$allowed" | paste -sd ,)
  offset=$(wc -c < "$log")
  # A second signal skips the graceful shutdown, so Ctrl-C must reach only this script.
  setsid setpriv --pdeathsig TERM "$bin/parallax-coordinator" --local-agent --data-dir "$data" \
    --http-listen "$http" --grpc-listen "$grpc" --allow "$all" >> "$log" 2>&1 &
  coordinator=$!
  trap 'kill "$coordinator" 2> /dev/null || true; wait' EXIT
  trap 'exit 0' INT TERM HUP
  until parallax healthcheck > /dev/null 2>&1; do
    kill -0 "$coordinator" 2> /dev/null ||
      fail "the coordinator did not start:"$'\n'"$(tail -c "+$((offset + 1))" "$log" | tail -n 5)"
    ((SECONDS < 300)) || fail "the coordinator is not ready at http://$http; see $log"
    sleep 0.2
  done
  printf '%s\n' "${networks[@]}" | sed '/^$/d' | sort -u -o "$allowed" - "$allowed"
  echo "$http" >&9
}

attach() {
  read -r http < "$data/run.lock" || fail "another \`make run\` is still starting; try again in a moment"
  for network in "${networks[@]}"; do
    grep -qxF -- "$network" "$allowed" ||
      fail "the running coordinator may not probe $network; stop it with Ctrl-C, then repeat this command"
  done
}

# A monitor's name is derived from its URL, so a repeated target keeps its monitor and its settings.
add_monitor() {
  local errors
  if { errors=$(parallax monitor add "$1" 2>&1 >&3); } 3>&1; then
    [ -z "$errors" ] || echo "$errors" >&2
  elif [[ $errors != *" already exists; "* ]]; then
    fail "TARGET: $errors"
  fi
}

for network in "${networks[@]}"; do
  [[ $network =~ ^[0-9a-fA-F]*[.:][0-9a-fA-F.:/#]+$ ]] || fail "ALLOW: \"$network\" is not a valid network; use a form such as 10.1.0.0/16"
done
for target in "${targets[@]}"; do check_target "$target"; done
key=${PARALLAX_ADMIN_KEY_FILE:-$data/admin.key}
umask 077
{ mkdir -p "$data" && touch "$log" "$allowed"; } || fail "cannot write to $data; set PARALLAX_DATA_DIR to another directory"

coordinator=
exec 9>> "$data/run.lock"
if flock --nonblock 9; then
  : > "$data/run.lock"
  check_port PARALLAX_HTTP_LISTEN "$http"
  check_port PARALLAX_GRPC_LISTEN "$grpc"
  [ "$bin" = --check ] || start
else
  attach
fi
[ "$bin" != --check ] || exit 0

for target in "${targets[@]}"; do add_monitor "$target"; done
echo
# The exit status describes the monitors, and an outage must not stop the coordinator.
parallax status || true
link=$(parallax ui 2> /dev/null) || link="run \`parallax ui\`"
cat << END

Log in (works once):  $link
Add a server:         make run TARGET=https://mcp.example.com/mcp   # in another terminal; also prints a new link
Use the CLI:          export PATH=${bin@Q}:\$PATH; parallax login http://$http --api-key-file ${key@Q}
Data and log:         $data
END

[ -n "$coordinator" ] || exit 0
echo "Parallax is running. Press Ctrl-C to stop it."
while kill -0 "$coordinator" 2> /dev/null; do
  sleep 1 9>&-
  ((SECONDS % 60)) || rotate_log
done
wait "$coordinator" || fail "the coordinator has stopped:"$'\n'"$(tail -n 5 "$log")"
