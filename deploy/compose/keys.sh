#!/bin/sh
# Generates the secrets of the `cluster` profile in a directory, unless it has them: keys.sh DIRECTORY
set -eu
cd "$1"
[ ! -e complete ] || exit 0
umask 077

random() { od -An -N32 -tx1 /dev/urandom | tr -d ' \n'; }
# write FILE OWNER TEXT
write() {
  rm -f "$1"
  printf %s "$3" >"$1"
  chown "$2" "$1"
}

password=$(random)
write postgres-password postgres "$password"
write database-url 65532 "postgres://parallax:$password@postgres/parallax"
write secrets.key 65532 "$(random)"
write admin.key 65532 "plxk_file_$(random)"
touch complete
