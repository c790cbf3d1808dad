#!/usr/bin/env bash
# Runs a mesh with the binaries on the PATH, and writes its data to the current directory:
#
#   record-mesh.sh embedded|postgres LOOPBACK_ADDRESS
#
# record.sh calls this script. Every key in the output is generated here and protects nothing.
set -euo pipefail
backend=$1
host=$2
here=$(cd "$(dirname "$0")" && pwd)

api=$host:19401
logs=$(mktemp -d)
database=$(mktemp -d)
trap 'jobs -p | xargs -r kill; wait; rm -r "$logs" "$database"' EXIT
export PARALLAX_API=http://$api PARALLAX_API_KEY_FILE=coordinator/admin.key

# call PATH [CURL_ARGUMENT...]
call() { curl -fsS -H "authorization: Bearer $(cat coordinator/admin.key)" "http://$api/api/v1/$1" "${@:2}"; }
post() { call "$1" -H 'content-type: application/json' -d "$2"; }
retry() {
  for _ in {1..300}; do
    ! "$@" > /dev/null 2>&1 || return 0
    sleep 1
  done
  echo "timed out: $*" >&2
  tail "$logs/coordinator" >&2
  return 1
}
# holds PATH FILTER: succeeds if the jq filter is true for the API's response.
holds() { call "$1" | jq -e "$2"; }
# received CHANNEL FILTER: succeeds if the jq filter is true for a request to the channel.
received() { jq -es "any(.channel == \"$1\" and (.body | $2))" "$logs/received"; }
incident_of() { call "incidents?monitor=$1&kind=availability" | jq -e '.incidents[0].id'; }
stop() {
  kill "$@"
  wait "$@" || true
}
start_agent() {
  parallax-agent --token-file "$logs/$1.token" --state-dir "agents/$1" --allow "$host" \
    --canaries "127.0.0.1:${canaries[0]},127.0.0.1:${canaries[1]},127.0.0.1:${canaries[2]}" \
    --extra-roots "$logs/canaries.pem" --no-peers --resolver "$host:19403" 2>> "$logs/$1" &
  agents+=($!)
}

# Targets, canaries and channels
parallax-testbed serve dual --listen "$host:19400" 2> "$logs/target" &
parallax-testbed serve dual --listen "$host:19410" 2> "$logs/gated" &
python3 "$here/../fixtures/compatibility/receivers.py" "$host" :19403:500 :19404:500 :19405:500 \
  pager:19406:202 alertmanager:19407:200 hook:19408:204 late:19409:503 > "$logs/received" 2> "$logs/receivers" &
canaries=("194${host##*.}"{1,2,3})
for port in "${canaries[@]}"; do
  parallax-testbed serve modern --listen "127.0.0.1:$port" --tls-ca "$logs/$port.pem" 2> "$logs/$port" &
  retry test -s "$logs/$port.pem"
  cat "$logs/$port.pem" >> "$logs/canaries.pem"
done

# The coordinator
store=(--data-dir coordinator)
if [ "$backend" = postgres ]; then
  for programs in /usr/lib/postgresql/*/bin; do PATH=$programs:$PATH; done
  # PostgreSQL refuses to run as root.
  as_owner=(env --chdir "$database")
  if [ "$(id -u)" = 0 ]; then
    chown postgres "$database"
    as_owner+=(setpriv --reuid postgres --regid postgres --clear-groups)
  fi
  "${as_owner[@]}" initdb --pgdata data --username parallax --auth trust --encoding UTF8 --no-locale --no-sync > /dev/null
  "${as_owner[@]}" postgres -D data -h "$host" -p 19432 -k "$database" -F 2> "$logs/postgres" &
  url=postgres://parallax@$host:19432/postgres
  retry psql "$url" --command ''
  mkdir -m 700 coordinator
  (umask 077 && openssl rand -hex 32 > coordinator/secrets.key &&
    echo "plxk_file_$(openssl rand -hex 32)" > coordinator/admin.key)
  store+=(--database-url "$url" --secrets-key-file coordinator/secrets.key --admin-key-file coordinator/admin.key
    --cluster-listen "$host:19445")
fi
parallax-coordinator "${store[@]}" --grpc-listen "$host:19402" --http-listen "$api" --public-listen "$host:19411" \
  --allow "$host" 2>> "$logs/coordinator" &
coordinator=$!
retry call monitors

agents=()
mkdir agents
for agent in eu-1 us-1 ap-1; do
  parallax token create --agent "$agent" --region "${agent%-1}" --provider "host-$agent" \
    --label "network=$agent" > "$logs/$agent.token"
  start_agent "$agent"
done
retry holds agents '[.agents[] | select(.connected)] | length == 3'

# Each failing monitor has its own `hosting`, so that it gets its own incident.
parallax apply -f - --format yaml << END
monitors:
  docs:
    url: http://$host:19400/mcp
    interval: 10s
    labels: {team: search}
    headers: {authorization: Bearer throw-away-secret}
    calls: [{name: echo, arguments: {text: hello}}]
  gated:
    url: http://$host:19410/mcp
    interval: 10s
    gate: {warmup: 1s, for: 10s, interval: 1s, error_rate: {acceptable: 0.05, limit: 0.25}}
  paused:
    url: http://$host:19410/mcp
    paused: true
    display_name: Paused server
    policy: {strict: true}
    page_on_refusal: true
    max_tool_tokens: 5000
    read_resources: ["file:///readme"]
    widgets: true
    address_checks: false
    ignore_warnings: [ipv6, error_results]
    ignore_tools: ["beta_*"]
    fail_on_error_result: true
    ignore_instructions: true
    trace_context: true
    trace_header: true
    calls: [{name: echo, expect: {assert: [{json_path: $.status, not_contains: down}]}}]
  broken:
    url: http://$host:19403/mcp
    interval: 10s
    hosting: alpha
    labels: {team: payments}
    owner: Payments team
    runbook: https://wiki.example.com/payments
    maintenance: [{cron: "0 3 29 2 *", for: 1h, time_zone: Europe/Berlin, reason: leap day}]
  acknowledged: {url: "http://$host:19404/mcp", interval: 10s, hosting: beta}
  dismissed: {url: "http://$host:19405/mcp", interval: 10s, hosting: gamma}
channels:
  pager: {type: pagerduty, base_url: "http://$host:19406", routing_key: testbed0pagerduty0routing0key000, time_zone: Europe/Berlin}
  alertmanager: {type: alertmanager, urls: ["http://$host:19407"]}
  hook: {type: webhook, url: "http://$host:19408/hook", secrets: [whsec_cGFyYWxsYXgtdGVzdGJlZC13ZWJob29rLXNlY3JldCE=]}
  late: {type: webhook, url: "http://$host:19409/hook"}
  chat: {type: google_chat, url: "http://$host:19412/v1/spaces/a/messages?key=b&token=c"}
routes:
  pages:
    match: {min_severity: critical}
    channels: [pager, alertmanager, hook]
    repeat: 2h
    weekly_reminder: true
    escalate: {after: 12h, channels: [late]}
  changes: {events: [deploy, gate], channels: [hook]}
slos:
  docs: {monitors: [docs], objective: 99.5}
  search: {labels: {team: search}, objective: 90, window: 28d, latency: 20s}
status_pages:
  main:
    title: Example status
    description: The state of our servers
    link: https://www.example.com/
    frame_ancestors: ["https://www.example.com"]
    components: [{name: Search, monitors: [docs]}, {name: Payments, monitors: [broken]}]
    regions: {eu: Europe, us: North America}
END
post maintenance "$(jq -n '{monitors: ["paused"], from: (now + 86400 | todate), for: "1h", public_text: "New disks"}')" > /dev/null
post maintenance "$(jq -n '{monitors: ["paused"], from: (now + 172800 | todate), for: "1h", repeat: "weekly", time_zone: "Europe/Berlin"}')" > /dev/null
post keys '{"name": "grafana", "scope": "read"}' | jq -r .key > read.key
retry holds monitors/docs/status '.verdict == "up"'
retry holds monitors/gated/status '.verdict == "up"'

# One gate decides, one is overridden, and one is still pending at the end.
parallax deploy create gated --version 1.0.0 --revision 9f8d111 --gate
post gates '{"monitor": "gated", "key": "overridden", "for": "1h", "interval": "1m"}' > /dev/null
parallax gate override 2 promote --reason "Checked in staging"
parallax deploy create gated --version 1.1.0 --result running
post gates '{"monitor": "gated", "key": "pending", "for": "1h", "interval": "1m"}' > /dev/null

for monitor in broken acknowledged dismissed; do
  retry holds "incidents?monitor=$monitor&kind=availability" '.incidents[0].severity == "critical"'
  retry holds "deliveries?state=delivered&incident=$(incident_of "$monitor")" '.deliveries | length >= 3'
done
parallax incident note "$(incident_of broken)" "A fix is being rolled out" --public
parallax incident ack "$(incident_of acknowledged)" --note "Restarting the server"
parallax incident resolve "$(incident_of dismissed)"
retry received pager '.event_action == "acknowledge"'
retry received pager '.event_action == "resolve"'
retry received hook '.type == "incident.updated" and .data.monitors == ["broken"]'
retry holds monitors/docs/history '.points != []'
retry holds monitors/broken/history '.points != []'
retry holds 'deliveries?state=pending' '.deliveries == []'
[ "$backend" = postgres ] || parallax probe "http://$host:19400/mcp" --write-baseline tools.lock.json --output json > report.json

# Agents close their latency windows when they stop.
stop "${agents[@]:0:2}"
parallax agents revoke ap-1
stop "${agents[2]}"
rm -r agents/ap-1

# This channel rejects its delivery. It comes last, so that the delay before the retry is short.
parallax apply -f - --format yaml << END
routes:
  late: {match: {monitors: [broken]}, channels: [late]}
END
retry received late true

[ "$backend" = postgres ] || parallax backup --to backup
paths=(monitors keys agents authority audit channels routes slos slos/docs/status status-pages status-pages/main/status
  deploys gates incidents deliveries incidents/{1,2,3} monitors/paused 'maintenance?monitor=paused')
for monitor in docs broken; do
  paths+=("monitors/$monitor"{,/status,/transitions,/evidence,/history,/contract})
done
for path in "${paths[@]}"; do
  call "$path" | jq --arg path "$path" '{ ($path): . }'
done | jq -s add > responses.json

# One agent goes on probing without a coordinator, so that its spool holds results.
stop "$coordinator"
jq -s . "$logs/received" > received.json
start_agent eu-1
sleep 25
stop "${agents[-1]}"
date +%s > recorded-at

files=(coordinator agents read.key)
if [ "$backend" = postgres ]; then
  # Any later release of PostgreSQL loads plain SQL. Older clients do not know `\restrict`.
  pg_dump --schema parallax --no-owner "$url" | sed '/^\\\(un\)\?restrict /d' > dump.sql
  files+=(dump.sql)
else
  files+=(backup)
fi
# Archives preserve the file modes, which the daemons check, and compress the sparse files.
find coordinator -name 'LOG*' -delete
tar --create --gzip --sparse --owner=0 --group=0 --numeric-owner --remove-files --file data.tar.gz "${files[@]}"
