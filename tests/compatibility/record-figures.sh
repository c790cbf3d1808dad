#!/usr/bin/env bash
# Writes figures.json for each recording of an embedded store: the uptime that release 0.10.0 reports
# for it. The argument is that release's coordinator, which `make compare` builds.
set -euo pipefail

coordinator=$(realpath "${1:?usage: record-figures.sh COORDINATOR}")
faketime=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1)
address=127.0.0.1:19480
cd "$(dirname "$0")"

for release in */; do
  dir=$(mktemp -d)
  tar --extract --no-same-owner --file "$release/data.tar.gz" --directory "$dir"
  ended=$(cat "$release/recorded-at")
  LD_PRELOAD=$faketime FAKETIME=$(printf %+d $((ended + 5 - $(date +%s)))) FAKETIME_DONT_FAKE_MONOTONIC=1 \
    "$coordinator" --data-dir "$dir/coordinator" --grpc-listen 127.0.0.1:0 --http-listen "$address" 2>"$dir/log" &
  until curl --silent --fail --output /dev/null "http://$address/readyz"; do
    kill -0 $! && sleep 0.2
  done

  # The last seconds can belong to the stop.
  period="from=$(date -ud "@$((ended - 3600))" +%FT%TZ)&to=$(date -ud "@$((ended - 20))" +%FT%TZ)"
  curl --silent --show-error --fail --header "Authorization: Bearer $(cat "$dir/coordinator/admin.key")" \
    "http://$address/api/v1/report?$period" |
    jq '{from, to, monitors: [.monitors[] | del(.regions, .notes, .previous)]}' >"$release/figures.json"
  kill $!
  wait $!
  rm -r "$dir"
done
