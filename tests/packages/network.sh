# shellcheck shell=bash disable=SC2154 # one-line.sh sources this file, and sets the variables
# Tests the install line's checks, and its options for private networks and proxies.

line=$(add --agent test-agent --replace)
agent_settings=$root/etc/parallax/agent.toml
# Prints the line with further options.
with() { echo "${line%)} $*)"; }
has_setting() { grep -qF -- "$1" "$agent_settings" || fail "agent.toml lacks $1"; }

cp "$(command -v tinyproxy)" "$root/opt/"
printf 'Listen 127.0.0.1\nPort 3128\nConnectPort 7443\n' > "$root/opt/open.conf"
printf 'Listen 127.0.0.1\nPort 3129\nBasicAuth user hunter2\n' > "$root/opt/login.conf"
for proxy in open login; do must systemd-run --unit "$proxy-proxy" /opt/tinyproxy -d -c "/opt/$proxy.conf"; done
for port in 3128 3129; do must curl -s --retry 30 --retry-delay 1 --retry-connrefused "http://127.0.0.1:$port"; done

step "the line checks its tools, its options and the endpoint before it changes the host"
must sh -c 'mv /bin/tar /bin/gzip /opt/'
fails "$line" 'not found: gzip, tar;'
must sh -c 'cp /opt/tar /opt/gzip /bin/'
fails "$(with --allow intranet)" '--allow: must be a network'
fails "$(with --probe-proxy http://user:hunter2@127.0.0.1:3129)" 'in --proxy-file FILE'
fails "${line/:7443/:7440}" 'Open TCP port 7440 on localhost'
fails "export https_proxy=http://user:hunter2@127.0.0.1:3129; ${line/:7443/:7440}" 'the agent ignores https_proxy'
fails "$(with --link-proxy http://127.0.0.1:3127)" '127.0.0.1:3127: the proxy did not answer'
fails "$(with --link-proxy http://127.0.0.1:3128 | sed s/:7443/:7440/)" 'allow CONNECT to port 7440'
fails "$(with --link-proxy http://127.0.0.1:3129)" 'requires a valid login'
echo http://user:hunter3@127.0.0.1:3129 > "$root/opt/proxy"
fails "$(with --proxy-file /opt/proxy)" 'requires a valid login'
! grep -q hunter "$work/log" || fail "the password was printed"
echo 127.0.0.1:3129:user:hunter2 > "$root/opt/proxy"
fails "$(with --proxy-file /opt/proxy)" 'must contain http://user'
! grep -q hunter "$work/log" || fail "the malformed URL was printed"
absent /usr/local/bin/parallax-agent /etc/parallax/{agent.toml,token,agent-proxy}

step "corrected options take effect"
echo http://user:hunter2@127.0.0.1:3129 > "$root/opt/proxy"
fails "$(with --allow 10.1.0.0/99 --link-proxy http://127.0.0.1:3128)" 'not a valid network'
works "$(with --allow 10.1.0.0/16#8443 --allow fd00::/8 --proxy-file /opt/proxy --peer-port 7446 --reconfigure)"
enrolled
has_setting 'allow = ["10.1.0.0/16#8443", "fd00::/8"]'
must grep -q ":$(printf %04X 7446) " /proc/net/udp /proc/net/udp6
[ "$(stat -c %a "$root/etc/parallax/agent-proxy")" = 600 ] || fail "other users can read the proxy's password"
must sh -c 'parallax agents | grep -qi proxied'
printf 'allow = [ # ]\n  "10.1.0.0/16#8443",\n]\nmax-probes = 7\n' > "$agent_settings"
works "$(with --link-proxy http://127.0.0.1:3127)"
! grep -q 3127 "$agent_settings" || fail "--link-proxy changed an existing agent.toml"
works "$(with --allow 10.2.0.0/16 --probe-proxy http://127.0.0.1:3128 --link-proxy none --reconfigure)"
must systemctl stop open-proxy login-proxy
enrolled
has_setting 'allow = ["10.2.0.0/16"]'
has_setting 'probe-proxy = "http://127.0.0.1:3128"'
has_setting 'max-probes = 7'
must sh /usr/share/parallax/release/install.sh --uninstall --purge
absent /etc/parallax/agent-proxy /etc/systemd/system/parallax-agent.service.d/proxy-file.conf
