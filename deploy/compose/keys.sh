#!/bin/sh
# Generates the secrets of the `cluster` profile in a directory, unless it has them: keys.sh DIRECTORY
set -eu
cd "$1"
umask 077

random() { od -An -N32 -tx1 /dev/urandom | tr -d ' \n'; }
# write FILE OWNER TEXT
write() {
  rm -f "$1.new"
  printf %s "$3" >"$1.new"
  chown "$2" "$1.new"
  mv -f "$1.new" "$1"
}

if [ ! -e complete ]; then
  password=$(random)
  write postgres-password postgres "$password"
  write database-url 65532 "postgres://parallax:$password@postgres/parallax"
  write secrets.key 65532 "$(random)"
  write admin.key 65532 "plxk_file_$(random)"
  touch complete
fi

# The service `postgres` has no certificate, and only the replicas share its network. Its URL
# therefore needs an sslmode, also in an existing volume. This container can read only its own files.
chown 0 database-url
url=$(cat database-url)
chown 65532 database-url
case $url in
  *[?\&]sslmode=*) ;;
  *@postgres[:/]*\?*) write database-url 65532 "$url&sslmode=prefer" ;;
  *@postgres[:/]*) write database-url 65532 "$url?sslmode=prefer" ;;
esac
