# shellcheck shell=bash disable=SC2154 # packages.sh sources this file, and sets the variables
# Tests the line from `parallax agents add --install`. It needs a running coordinator, and no agent.

served_files=$root/usr/share/parallax/release
archive=parallax-agent-$(uname -m)
# publish BINARY
publish() {
  mkdir -p "$work/$archive"
  cp "$1" "$work/$archive/parallax-agent"
  cp deploy/systemd/parallax-agent.service deploy/examples/agent.toml "$work/$archive/"
  tar -c -C "$work" "$archive" | gzip -1 > "$served_files/$archive.tar.gz"
  cp deploy/install.sh "$served_files/"
  (cd "$served_files" && sha256sum "$archive.tar.gz" > SHA256SUMS)
}
pasted() { inside CURL_CA_BUNDLE=/etc/parallax/tls.crt setsid --wait sh <<< "$1" > "$work/log" 2>&1; }
works() { pasted "$1" || { cat "$work/log"; fail "the line failed"; }; }
# fails LINE MESSAGE
fails() {
  ! pasted "$1" || fail "the line succeeded, but should report: $2"
  grep -q -- "$2" "$work/log" || { cat "$work/log"; fail "the line did not print: $2"; }
}
add() { inside parallax agents add --install --region eu-central --provider example "$@" 2> "$work/hint"; }

step "one line installs, enrols and starts an agent"
! add || fail "a line was printed without release files"
grep -q 'make release-agent' "$work/hint" || fail "the error does not say how to get the files"
publish "$work/stripped/parallax-agent"
echo secret > "$served_files/other"
for path in other ..%2Frelease%2Fother ../release/other; do
  status=$(inside curl -s --path-as-is --cacert /etc/parallax/tls.crt -o /dev/null -w '%{http_code}' "https://localhost:8443/download/$path")
  [ "$status" = 404 ] || fail "/download/$path has the status $status"
done
spent=$(add --agent first)
works "$spent"
must sh /usr/share/parallax/release/install.sh --uninstall --purge
fails "$spent" 'token is spent'
line=$(add --agent test-agent --replace)
works "$line"
enrolled
must grep -q ":$(printf %04X 7444) " /proc/net/udp /proc/net/udp6

step "a bad line or release leaves the agent untouched"
upgrade=$(inside parallax agents upgrade-command)
before=$(inside systemctl show --property MainPID --value parallax-agent)
fails "$spent" 'enrolled with another token'
echo >> "$served_files/$archive.tar.gz"
fails "$upgrade" 'does not match SHA256SUMS'
: > "$served_files/SHA256SUMS"
fails "$upgrade" 'has no agent for'
echo >> "$served_files/install.sh"
fails "$upgrade" 'install.sh: FAILED'
unit parallax-agent MainPID "$before"

step "a failed upgrade is rolled back, and the same line upgrades"
publish /bin/true
fails "$upgrade" 'restored and is running'
! grep -q 'token is spent' "$work/log" || fail "a failed upgrade was blamed on the token"
cmp "$work/stripped/parallax-agent" "$root/usr/local/bin/parallax-agent"
enrolled
{ cat "$work/stripped/parallax-agent"; echo; } > "$work/newer"
publish "$work/newer"
fails "${spent/ --keep-identity/}" 'restored and is running'
works "${line/--peer-port/--keep-identity --peer-port}"
cmp "$work/newer" "$root/usr/local/bin/parallax-agent"
enrolled
absent /usr/local/bin/parallax-agent.previous
must sh /usr/share/parallax/release/install.sh --uninstall --purge
. tests/packages/network.sh
rm "$served_files"/*
