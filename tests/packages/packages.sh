#!/usr/bin/env bash
# Installs, runs, upgrades, downgrades, removes and purges the Debian packages in an isolated Debian
# system, then tests deploy/install.sh there:
#
#   tests/packages/packages.sh BINARY-DIRECTORY [quick]
#
# DEBIAN_SUITE selects the system: trixie (Debian 13, the default) or bookworm (Debian 12).
# `quick` only installs the packages and tests the one-line installation. Run as root. Needs curl,
# debhelper, iproute2, lintian, mmdebstrap, openssl, pebble, python3, shellcheck and tinyproxy. The base
# system is cached under ~/.cache/parallax. Its systemd runs in namespaces, so units start as they would on a
# real host.
set -euo pipefail
cd "$(dirname "$0")/../.."

binaries=$(realpath "$1")
releases=(0.1.0 0.1.1)
[ "${2:-}" != quick ] || releases=(0.1.0)
cache=${PACKAGES_DIR:-$HOME/.cache/parallax/packages}
suite=${DEBIAN_SUITE:-trixie}
bare=$cache/$suite-1.tar
mkdir -p "$cache"
work=$(mktemp -d "$cache/run.XXXXXX")
booted=
served=
clean() {
  [ -z "$served" ] || kill "$served"
  # Killing the first process of a PID namespace kills all the others.
  [ -z "$booted" ] || kill -KILL "$booted"
  wait
  rm -rf "$work"
}
trap clean EXIT

step() { printf ' · %3d s  %s\n' "$SECONDS" "$*"; }
fail() {
  echo "packages: $*" >&2
  exit 1
}
# Runs a command in the test system.
inside() {
  nsenter --all --target "$booted" env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 \
    PARALLAX_API=https://localhost:8443 PARALLAX_API_CA_FILE=/etc/parallax/tls.crt \
    PARALLAX_API_KEY_FILE=/var/lib/parallax-coordinator/admin.key "$@"
}
# Runs a command in the test system, and prints its output and the journal only if it fails.
must() {
  inside "$@" > "$work/log" 2>&1 && return
  cat "$work/log" >&2
  inside journalctl --no-pager --lines 20 --output cat >&2
  fail "$* failed"
}
# Assert that each file exists, or that it does not.
exists() { for file; do [ -e "$root$file" ] || [ -L "$root$file" ] || fail "$file is missing"; done; }
absent() { for file; do if [ -e "$root$file" ] || [ -L "$root$file" ]; then fail "$file still exists"; fi; done; }
# unit NAME PROPERTY VALUE
unit() {
  local found
  found=$(inside systemctl show --property "$2" --value "$1.service")
  [ "$found" = "$3" ] || fail "$1: $2 is \`$found\`, expected \`$3\`"
}
# Waits until the agent is connected under its assigned name, including after a coordinator restart.
enrolled() {
  unit parallax-agent ActiveState active
  for _ in {1..60}; do
    ! inside parallax agents 2>&1 | grep -q '^test-agent .* true ' || return 0
    sleep 1
  done
  fail "test-agent is not connected"
}
token() {
  inside parallax token create --agent test-agent --region eu-central --provider example --replace > "$root$1"
}

if [ ! -e "$bare" ]; then
  step "create and cache a minimal Debian $suite system"
  mmdebstrap --quiet --variant=minbase --include=systemd,ca-certificates,curl --format=tar "$suite" "$bare.new"
  mv "$bare.new" "$bare"
fi
root=$work/root
mkdir "$root"
tar -xf "$bare" -C "$root"
# The test system has no console.
ln -s /dev/null "$root/etc/systemd/system/console-getty.service"
# The agent's default canaries are public hosts. Turn them off outside the files under test.
mkdir -p "$root/etc/systemd/system.conf.d"
printf '[Manager]\nDefaultEnvironment=PARALLAX_CANARIES=\n' > "$root/etc/systemd/system.conf.d/canaries.conf"

step "build packages ${releases[*]}"
# These packages are never distributed, so skip compression.
export DPKG_DEB_COMPRESSOR_TYPE=none
mkdir -p "$work/stripped"
for name in parallax-agent parallax-coordinator parallax; do
  strip -o "$work/stripped/$name" "$binaries/$name"
done
for version in "${releases[@]}"; do
  install -D -m 644 <(echo "$version") "$work/served/SHA256SUMS"
  SERVED_FILES=$work/served PACKAGE_VERSION=$version scripts/package.sh "$work/stripped" "$root/packages/$version" > /dev/null
done

step "boot"
tests/packages/boot.sh "$root" > "$work/boot" 2>&1 &
for _ in {1..300}; do
  booted=$(pgrep -P $!) && case $(inside systemctl is-system-running 2> /dev/null) in running | degraded) break ;; esac
  sleep 0.1
done
[ -n "$booted" ] || { cat "$work/boot"; fail "boot"; }

step "install: the units are enabled, and do not fail without a certificate or token"
must sh -c 'dpkg -i /packages/0.1.0/*.deb'
for name in parallax-agent parallax-coordinator; do
  unit "$name" UnitFileState enabled
  unit "$name" Result success
  unit "$name" ActiveState inactive
  exists "/usr/share/man/man8/$name.8.gz" "/usr/share/bash-completion/completions/$name"
  must systemd-analyze verify --man=no "$name.service"
  must systemd-analyze security --offline=true --threshold=15 --no-pager "$name.service"
done
exists /usr/share/man/man1/parallax-probe.1.gz

step "the package fills an empty release directory, and keeps an operator's files"
checksums=/usr/share/parallax/release/SHA256SUMS
must grep -qx 0.1.0 $checksums
echo own > "$root$checksums"
must sh -c 'dpkg -i /packages/0.1.0/parallax-coordinator_*.deb'
must grep -qx own $checksums
echo 0.1.0 > "$root$checksums"

step "start a coordinator and an agent, following docs/operations/install.md"
# With its default configuration, openssl creates a CA certificate, which a server cannot use.
printf '[req]\ndistinguished_name = name\n[name]\n' > "$work/openssl"
openssl req -x509 -config "$work/openssl" -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=localhost \
  -addext subjectAltName=DNS:localhost -keyout "$root/etc/parallax/tls.key" -out "$root/etc/parallax/tls.crt" 2> "$work/log"
sed -i 's/^endpoint = .*/endpoint = "localhost:7443"/; s/^# release-dir/release-dir/' "$root/etc/parallax/coordinator.toml"
must systemctl start parallax-coordinator
must parallax healthcheck
# Run check-config as the comments in both configuration files describe.
must env PARALLAX_HTTP_TLS_KEY=/etc/parallax/tls.key \
  parallax-coordinator check-config --config /etc/parallax/coordinator.toml --data-dir /var/lib/parallax-coordinator
token /etc/parallax/token
must systemctl start parallax-agent
enrolled
: > "$root/etc/parallax/token"
must parallax-agent check-config --config /etc/parallax/agent.toml --state-dir /var/lib/parallax-agent
must systemctl restart parallax-agent
enrolled

step "the backup timer is off, and its service keeps the latest backups"
[ "$(inside systemctl is-enabled parallax-backup.timer)" = disabled ] || fail "the backup timer is enabled"
must systemd-analyze verify --man=no parallax-backup.timer
must install -m 600 /var/lib/parallax-coordinator/admin.key /etc/parallax/backup.key
printf '%s\n' PARALLAX_API=https://localhost:8443 PARALLAX_API_CA_FILE=/etc/parallax/tls.crt KEEP_BACKUPS=2 > "$root/etc/parallax/backup.env"
for _ in 1 2 3; do
  must systemctl start parallax-backup.service
  sleep 1
done
manifests=("$root"/var/lib/private/parallax-backups/*/manifest.json)
[ "${#manifests[@]}" = 2 ] || fail "expected two backups: ${manifests[*]}"

. tests/packages/https.sh
enrolled
if [ "${#releases[@]}" = 1 ]; then
  must dpkg --purge parallax-agent
  . tests/packages/one-line.sh
  exit
fi

step "lintian and shellcheck"
lintian --fail-on error,warning --tag-display-limit 0 --suppress-tags \
  uses-no-compression-for-control-tarball,uses-no-compression-for-data-tarball "$root"/packages/0.1.0/*.deb
shellcheck deploy/*.sh deploy/*/*.sh tests/packages/*.sh

step "upgrade and downgrade preserve settings, identity and which units are enabled"
must systemctl disable --now --quiet parallax-coordinator
must systemctl start parallax-coordinator
echo 'max-probes = 7' > "$root/etc/parallax/agent.toml"
for version in 0.1.1 0.1.0; do
  before=$(inside systemctl show --property MainPID --value parallax-agent)
  must sh -c "dpkg -i /packages/$version/*.deb"
  # shellcheck disable=SC2016 # dpkg expands this
  [ "$(inside dpkg-query -Wf '${Version}' parallax-agent)" = "$version" ] || fail "$version is not installed"
  [ "$(inside systemctl show --property MainPID --value parallax-agent)" != "$before" ] || fail "the old agent is still running"
  enrolled
  unit parallax-agent UnitFileState enabled
  unit parallax-coordinator UnitFileState disabled
  grep -q '^max-probes = 7$' "$root/etc/parallax/agent.toml" || fail "the settings were lost"
  must grep -qx "$version" $checksums
done

step "remove preserves settings and identity; purge deletes them"
must dpkg --remove parallax-agent
absent /usr/bin/parallax-agent /lib/systemd/system/parallax-agent.service
exists /etc/parallax/agent.toml /var/lib/parallax-agent/identity.json
must dpkg --purge parallax-agent
absent /etc/parallax/agent.toml /etc/parallax/token /var/lib/parallax-agent /var/lib/private/parallax-agent \
  /etc/systemd/system/multi-user.target.wants/parallax-agent.service

. tests/packages/one-line.sh

step "install.sh rejects invalid input and untrusted downloads"
release=$work/release
name=parallax-agent-$(uname -m)
mkdir -p "$release/$name"
cp "$work/stripped/parallax-agent" deploy/systemd/parallax-agent.service deploy/examples/agent.toml "$release/$name/"
pack() {
  tar -czf "$release/$name.tar.gz" -C "$release" "$name"
  (cd "$release" && sha256sum "$name.tar.gz" > SHA256SUMS)
}
pack
mkfifo "$work/where"
nsenter --net --target "$booted" python3 tests/packages/serve.py "$release" > "$work/where" 2> "$work/requests" &
served=$!
read -r url < "$work/where"
sed "s,^RELEASE_URL=.*,RELEASE_URL=$url," deploy/install.sh > "$release/install.sh"
cp "$release/install.sh" "$root/install.sh"
token /token
rejects() {
  local message=$1
  shift
  ! inside setsid sh /install.sh "$@" > "$work/log" 2>&1 || fail "install.sh $* unexpectedly succeeded"
  grep -q -- "$message" "$work/log" || { cat "$work/log"; fail "install.sh $* did not print: $message"; }
  absent /usr/local/bin/parallax-agent /usr/local/bin/parallax-agent.new /etc/parallax/agent.toml /etc/parallax/token
}
rejects 'use https' --url http://mirror.example --token-file /token
rejects 'the file is missing or empty' --token-file /nothing
rejects 'to pass a token, use --token-file' plxj_secret
rejects 'no terminal is available to prompt' --url "$url"
rejects 'cannot download' --url "$url/other" --token-file /token
sed -i "s/^[0-9a-f]*/$(printf %064d 0)/" "$release/SHA256SUMS"
rejects 'does not match SHA256SUMS' --token-file /token
cp /bin/false "$release/$name/parallax-agent"
pack
rejects 'does not run on this host' --token-file /token
cp "$work/stripped/parallax-agent" "$release/$name/"
pack
printf '#!/bin/sh\necho "systemd 245 (245.4-4ubuntu3)"\n' > "$root/usr/local/bin/systemctl"
chmod 755 "$root/usr/local/bin/systemctl"
rejects 'needs systemd 247 or newer' --token-file /token
rm "$root/usr/local/bin/systemctl"
must sh /install.sh --token-file /token --dry-run
absent /usr/local/bin/parallax-agent /etc/parallax/agent.toml /etc/parallax/token

step "install.sh enrols the agent with one command, even if /tmp is mounted noexec"
must mount -t tmpfs -o noexec tmpfs /tmp
must sh -c "curl -fsSL $url/install.sh | sh -s -- --token-file /token"
enrolled
[ "$(stat -c '%a %s' "$root/etc/parallax/token")" = '600 0' ] || fail "the token file was not emptied"
must systemd-analyze verify --man=no parallax-agent.service
# An enrolled agent needs no token for an upgrade, or to reinstall after --uninstall.
must sh /install.sh
must sh /install.sh --uninstall
absent /usr/local/bin/parallax-agent /etc/systemd/system/parallax-agent.service
exists /etc/parallax/agent.toml /var/lib/parallax-agent/identity.json
must sh /install.sh
enrolled
must sh /install.sh --uninstall --purge
absent /etc/parallax/agent.toml /etc/parallax/token /var/lib/parallax-agent /var/lib/private/parallax-agent

step "install.sh prompts for the token and does not echo it"
token /token
mkdir -p "$root/etc/parallax"
echo plxj_refused > "$root/etc/parallax/token"
python3 tests/packages/type.py nsenter --all --target "$booted" sh /install.sh < "$root/token" > "$work/log" ||
  { cat "$work/log"; fail "install.sh on a terminal"; }
enrolled
! grep -q plxj_ "$work/log" || fail "the token was echoed"
must sh /install.sh --uninstall --purge

step "install.sh in a machine image"
# A chroot does not see the booted system's mounts, so systemd appears not to be running.
image() { nsenter --net --target "$booted" chroot "$root" env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin "$@"; }
image sh /install.sh --token-file /token --link-proxy http://proxy.example:3128 > "$work/log" 2>&1 ||
  { cat "$work/log"; fail "install.sh in a chroot"; }
exists /etc/systemd/system/multi-user.target.wants/parallax-agent.service
image /usr/local/bin/parallax-agent check-config --config /etc/parallax/agent.toml --in-memory > "$work/log" 2>&1 || true
grep -q '^link-proxy  *http://proxy.example:3128  *file$' "$work/log" || { cat "$work/log"; fail "link-proxy is not set"; }
image sh /install.sh --uninstall --purge > "$work/log" 2>&1 || { cat "$work/log"; fail "--uninstall in a chroot"; }
absent /etc/systemd/system/parallax-agent.service /etc/parallax/agent.toml

step "purge the remaining packages"
must dpkg --purge parallax-coordinator parallax-cli
absent /usr/bin/parallax /etc/parallax/coordinator.toml /var/lib/parallax-coordinator /var/lib/private/parallax-coordinator
exists /etc/parallax/tls.key
echo " ✔ packages"
