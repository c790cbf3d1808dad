#!/usr/bin/env bash
# Records the data and interfaces of a release for tests/process/compatibility.rs:
#
#   tests/compatibility/record.sh CHECKOUT BINARIES OUTPUT
#
# CHECKOUT is the release's source, and BINARIES holds the four binaries built from it. Needs
# PostgreSQL, python3, curl and jq, and takes a few minutes.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
checkout=$(realpath "$1")
PATH=$(realpath "$2"):$PATH
# Each release gets its own loopback addresses, so that the tests of different releases can run at once.
[[ $3 =~ ([0-9]+)\.([0-9]+)\.[0-9]+/?$ ]] || { echo "OUTPUT must end with the version, such as 0.3.0" >&2 && exit 2; }
network=127.$((83 + BASH_REMATCH[1])).${BASH_REMATCH[2]}
mkdir "$3"
cd "$3"

# Prints the help of a command and of all its subcommands.
print_help() {
  local text subcommand
  text=$(COLUMNS=1000 "$@" --help)
  printf '$ %s\n%s\n' "$*" "$text"
  # shellcheck disable=SC2013 # each line is one word
  for subcommand in $(sed -n '/[Cc]ommands:$/,/^$/s/^  \([a-z][a-z-]*\).*/\1/p' <<< "$text"); do
    [ "$subcommand" = help ] || print_help "$@" "$subcommand"
  done
}

# Interfaces
jq -c . "$checkout/docs/openapi.json" > openapi.json
{
  print_help parallax
  print_help parallax-agent
  print_help parallax-coordinator
  for subcommand in restore rotate-key import migrate; do
    print_help parallax-coordinator "$subcommand"
  done
} > help.txt
# Name, type and labels from the generated tables of the metrics reference.
# shellcheck disable=SC2016 # the backticks are Markdown
find "$checkout/docs" -name metrics.md -exec cat {} + |
  awk -F ' \\| ' '$2 ~ /^(counter|gauge|histogram)$/ { print $1 "\t" $2 "\t" $4 }' |
  sed 's/^| //; s/`label_…`[^,]*/label_team/; s/`//g' > metrics.tsv
sed -n 's/^ *- \(alert\|record\): *//p' "$checkout"/deploy/prometheus/*.rules.yml | sort -u > rules.txt

# Data. The tests serve the targets and the channels at the same addresses.
trap 'jobs -p | xargs -r kill' EXIT
mkdir postgres
(cd postgres && exec "$here/record-mesh.sh" postgres "$network.3") &
"$here/record-mesh.sh" embedded "$network.2"
wait $!
