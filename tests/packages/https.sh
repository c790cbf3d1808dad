# shellcheck shell=bash disable=SC2154 # packages.sh sources this file, and sets the variables
# Tests enable-https against Pebble, which runs in the test system's network. It restores the settings.

step "enable-https obtains a certificate on port 443"
settings=$root/etc/parallax/coordinator.toml
cp -p "$settings" "$work/coordinator.toml"
mv "$root/etc/parallax/tls.key" "$work/tls.key"
printf 'acme-directory = "https://localhost:14000/dir"\nextra-roots = ["/etc/parallax/tls.crt"]\n' > "$work/pebble.toml"
cat "$work/pebble.toml" "$work/coordinator.toml" > "$settings"
cp "$(command -v pebble)" "$work/tls.key" "$root/opt/"
echo "127.0.0.1 localhost" >> "$root/etc/hosts"
echo '{"pebble": {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000", "tlsPort": 443,
  "certificate": "/etc/parallax/tls.crt", "privateKey": "/opt/tls.key"}}' > "$root/opt/pebble.json"
must systemd-run --unit pebble --setenv PEBBLE_VA_NOSLEEP=1 /opt/pebble -config /opt/pebble.json
retry=(curl -fs --retry 60 --retry-delay 1 --retry-all-errors)
must "${retry[@]}" --cacert /etc/parallax/tls.crt -o /opt/ca.pem https://localhost:15000/roots/0
! inside /usr/share/parallax/enable-https --accept-terms 127.0.0.1 2> "$work/log" || fail "an IP address was accepted"
grep -q 'nothing was changed' "$work/log" || fail "the error does not say that nothing was changed"
for _ in first again; do
  must /usr/share/parallax/enable-https --accept-terms localhost
  must curl -fsS --cacert /opt/ca.pem https://localhost/readyz
done
must systemctl reload parallax-coordinator
must parallax-coordinator healthcheck --config /etc/parallax/coordinator.toml
cli=(env PARALLAX_API=https://localhost PARALLAX_API_CA_FILE=/opt/ca.pem parallax)
# Waits until the named agent is connected.
connected() {
  must timeout 90 sh -c "until ${cli[*]} agents | grep -q '^$1 .* true '; do sleep 1; done"
}
# Succeeds if port 7443 accepts connections at another address than 127.0.0.1.
is_grpc_port_open() { inside bash -c ': < /dev/tcp/127.0.0.2/7443' 2> /dev/null; }
# Runs enable-https on the settings that the package installs.
enable_with_packaged_settings() {
  cat "$work/pebble.toml" deploy/examples/coordinator.toml > "$settings"
  must systemctl reset-failed
  must /usr/share/parallax/enable-https --accept-terms localhost
  must "${retry[@]}" --cacert /opt/ca.pem https://localhost/readyz
}

step "enable-https leaves the endpoint of existing agents open"
grep -qx 'endpoint = "localhost:7443"' "$settings" || fail "the operator's endpoint was changed"
is_grpc_port_open || fail "port 7443 was closed"
enable_with_packaged_settings
is_grpc_port_open || fail "port 7443 was closed although the coordinator has data"
connected test-agent

step "enable-https gives a new installation one port"
must systemctl stop parallax-agent parallax-coordinator
data=$root/var/lib/private/parallax-coordinator
mv "$data" "$work/data"
enable_with_packaged_settings
must /usr/share/parallax/enable-https --accept-terms localhost
! is_grpc_port_open || fail "port 7443 is open"
inside "${cli[@]}" token create --agent new-agent --region eu-central --provider example > "$root/opt/token"
grep -q '@localhost:443#' "$root/opt/token" || fail "the token does not name port 443"
must systemd-run --unit new-agent parallax-agent --token-file /opt/token --state-dir /opt/new-agent --canaries=
connected new-agent
must systemctl stop new-agent parallax-coordinator
rm -r "$data"
mv "$work/data" "$data"

rm -r "$root/etc/systemd/system/parallax-coordinator.service.d"
mv "$work/coordinator.toml" "$work/tls.key" "$root/etc/parallax/"
must sh -c 'systemctl stop pebble && systemctl daemon-reload && systemctl start parallax-coordinator parallax-agent'
