#!/bin/sh
# Installs a Parallax agent on this host. Downloads and verifies the release, installs the binary,
# the systemd unit and the configuration file, and enrols the agent.
#
#   curl -fsSL https://…/install.sh | sudo sh -s -- --token-file token
#
# See --help for the options. The token is read from a file or a prompt. It is never accepted as an
# argument, because other users can read command lines.
set -eu

# Base URL of the release files.
RELEASE_URL=${PARALLAX_RELEASE_URL:-}

BINARY=/usr/local/bin/parallax-agent
UNIT=/etc/systemd/system/parallax-agent.service
SETTINGS=/etc/parallax/agent.toml
TOKEN=/etc/parallax/token
# The checksum of the token that enrolled this host.
USED_TOKEN=/etc/parallax/token.sha256
STATE=/var/lib/private/parallax-agent
PROXY=/etc/parallax/agent-proxy
PROXY_DROP_IN=$UNIT.d/proxy-file.conf
# The files that an upgrade can change.
FILES="$BINARY $UNIT $SETTINGS $TOKEN $USED_TOKEN $PROXY $PROXY_DROP_IN"

usage() {
  cat <<END
Usage: install.sh [OPTIONS]
       install.sh --uninstall [--purge] [--dry-run]

  --url URL          base URL of the release files (or set PARALLAX_RELEASE_URL)
  --token-file FILE  file with a token from \`parallax token create\` (default: prompt for it)
  --keep-identity    fail if this host was enrolled with another token (default: enrol again)
  --peer-port PORT   let other agents measure the path to this one on a UDP port, such as 7444
  --allow NETWORK    private network that the agent may probe, such as 10.1.0.0/16; can be repeated
  --probe-proxy URL  HTTP proxy for the agent's probes
  --link-proxy URL   HTTP proxy for the agent's connection to the coordinator
  --reconfigure      let --link-proxy and --peer-port change the settings of an earlier run
  --proxy-file FILE  file with http://user:password@host:port, for probes, that connection and downloads
  --uninstall        remove the binary and the systemd unit
  --purge            with --uninstall, also remove the configuration and the agent's identity
  --dry-run          print the actions without performing them

--allow, --probe-proxy and --link-proxy replace the earlier setting. The value \`none\` removes it.

To upgrade, run the script again with a newer release. If the new agent does not start, the old one
is restored. Downloads use https_proxy if it is set.

Before it enrols, the script waits up to PARALLAX_CONNECT_WAIT seconds (default: 90) for the coordinator.
END
}

say() { printf '%s\n' "install.sh: $*" >&2; }
die() {
  say "$*"
  exit 1
}
run() {
  if [ -n "$dry_run" ]; then
    printf 'would run: %s\n' "$*"
  else
    "$@"
  fi
}
has() { command -v "$1" >/dev/null 2>&1; }
# Succeeds if systemd is running. It is not running in a chroot or while a machine image is built.
is_booted() { [ -d /run/systemd/system ]; }

architecture() {
  case $(uname -s)/$(uname -m) in
    Linux/x86_64 | Linux/amd64) echo x86_64 ;;
    Linux/aarch64 | Linux/arm64) echo aarch64 ;;
    *) die "unsupported platform $(uname -s) on $(uname -m); the agent requires Linux on x86_64 or aarch64" ;;
  esac
}

configured_link_proxy() {
  [ ! -e "$SETTINGS" ] || sed -n "s/^ *link-proxy *= *[\"']\([^\"']*\).*/\1/p" "$SETTINGS"
}

# download NAME: downloads a release file into the working directory.
download() {
  if has curl; then
    curl --globoff --fail --silent --show-error --location --proto-redir =https --retry 3 --output "$work/$1" "$url/$1"
  else
    wget --quiet --tries=3 --output-document="$work/$1" "$url/$1"
  fi
}

# fetch NAME: like download, but falls back to the agent's own proxy, because sudo drops https_proxy.
fetch() {
  if [ -n "$secret_proxy" ] && [ -z "${https_proxy:-}" ]; then export https_proxy="$secret_proxy"; fi
  download "$1" && return
  https_proxy=$(configured_link_proxy)
  export https_proxy
  case $https_proxy in *://*) download "$1" && return ;; esac
  die "cannot download $url/$1; check --url. Behind a proxy, set https_proxy and use sudo --preserve-env=https_proxy"
}

check_tools() {
  missing=''
  for tool in awk grep gzip install mktemp sed sha256sum tar; do
    has "$tool" || missing="$missing, $tool"
  done
  has curl || has wget || missing="$missing, curl or wget"
  [ -z "$missing" ] || die "these tools were not found: ${missing#, }; install them with this host's package manager, and try again"
}

check_host() {
  [ -n "$dry_run" ] || [ "$(id -u)" = 0 ] || die "this script must run as root, for example: sudo sh install.sh"
  has systemctl || die "systemd was not found; run parallax-agent with this host's service manager or in a container"
  if [ -e /usr/lib/systemd/system/parallax-agent.service ] || [ -e /lib/systemd/system/parallax-agent.service ]; then
    die "parallax-agent is installed as a Debian package; use apt to upgrade or remove it"
  fi
}

# The unit passes the token with LoadCredential=, which requires systemd 247.
check_systemd() {
  version=$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')
  [ "${version:-0}" -ge 247 ] ||
    die "the agent needs systemd 247 or newer (Debian 11, Ubuntu 22.04, RHEL 9), but this host has ${version:-an unknown version}; run the agent in a container instead"
}

check_url() {
  url=${url%/}
  case $url in
    https://* | http://127.0.0.1[:/]* | http://localhost[:/]*) ;;
    '') die "no release URL is set; pass --url https://…" ;;
    *) die "--url: use https://, so that the download cannot be modified in transit" ;;
  esac
}

# An enrolled agent does not need a token.
is_enrolled() { [ -e "$STATE/identity.json" ]; }

# Checks /dev/tty rather than stdin, because the script itself may be piped to stdin.
has_terminal() { (: </dev/tty) 2>/dev/null; }

check_token() {
  if [ -n "$token_file" ]; then
    [ -s "$token_file" ] || die "--token-file $token_file: the file is missing or empty"
    if [ -n "$keep_identity" ] && is_enrolled && [ "$(sha256sum <"$token_file")" != "$(cat "$USED_TOKEN" 2>/dev/null)" ]; then
      die "this host's agent was enrolled with another token; nothing was changed. To upgrade it, remove --token-file and its value. To enrol it again, use an unspent token and remove --keep-identity"
    fi
  elif ! is_enrolled && [ ! -s "$TOKEN" ] && [ -z "$dry_run" ]; then
    has_terminal || die "no terminal is available to prompt for the token; pass --token-file FILE"
  fi
}

# Sets `token`, and sets `is_enrolling` if the agent will enrol with it.
read_token() {
  if [ -n "$token_file" ]; then
    token=$(cat "$token_file")
  elif is_enrolled; then
    return
  # An existing token may have been rejected, so prompt for a new one if there is a terminal.
  elif has_terminal; then
    stty -echo </dev/tty
    printf 'Token (from parallax token create): ' >/dev/tty
    IFS= read -r token </dev/tty || token=
    stty echo </dev/tty
    echo >/dev/tty
  fi
  [ -n "$token" ] || [ ! -s "$TOKEN" ] || token=$(cat "$TOKEN")
  [ -n "$token" ] || die "no token was entered"
  if ! is_enrolled || [ "$(printf '%s\n' "$token" | sha256sum)" != "$(cat "$USED_TOKEN" 2>/dev/null)" ]; then
    is_enrolling=yes
  fi
}

# Sets `secret_proxy` to the URL from --proxy-file, in this run or an earlier one.
read_proxy_file() {
  file=$proxy_file
  if [ -z "$file$link_proxy" ] && grep -qs LINK_PROXY "$PROXY_DROP_IN"; then file=$PROXY; fi
  [ -n "$file" ] || return 0
  [ -s "$file" ] || die "--proxy-file $file: the file is missing or empty; give its absolute path"
  secret_proxy=$(tr -d '\r\n' <"$file")
  # curl would print a malformed URL, with its password.
  printf '%s\n' "$secret_proxy" | grep -Eq '^([a-z0-9]+://)?([^/#?@ ]+@)?(\[[0-9A-Fa-f:.]+\]|[A-Za-z0-9._-]+)(:[0-9]+)?/?$' ||
    die "--proxy-file $file: must contain http://user:password@host:port; percent-encode /, #, ? and @ in the password"
}

# Succeeds if the operator's own settings change how the agent reaches the coordinator.
has_custom_route() {
  grep -Eqs '^ *(coordinator|resolver|link-proxy-file) *=' "$SETTINGS" && return
  grep -Eqs --exclude="${PROXY_DROP_IN##*/}" 'PARALLAX_(COORDINATOR|RESOLVER|LINK_PROXY)|^(EnvironmentFile|ExecStart)=' "$UNIT.d"/*.conf
}

# Connects to the token's endpoint as the agent will, because the agent itself retries indefinitely.
check_endpoint() {
  case $token in
    *plxj_*@*:*'#sha256:'*) endpoint=${token#*@} ;;
    *) die "the token is incomplete; nothing was changed. Copy the whole output of \`parallax token create\`" ;;
  esac
  endpoint=${endpoint%%#*}
  proxy=${link_proxy:-$secret_proxy}
  [ -n "$proxy" ] || proxy=$(configured_link_proxy)
  [ "$proxy" != none ] || proxy=''
  if ! has curl || has_custom_route || [ "$proxy" = env ]; then
    say "enrolling without a connection test; this can take 90 s if the coordinator is unreachable"
    return
  fi

  deadline=$(($(date +%s) + connect_wait))
  try_endpoint && return
  [ "$connect_wait" = 0 ] || say "$problem. Retrying for $connect_wait s"
  while [ "$(date +%s)" -lt "$deadline" ]; do
    sleep 2
    try_endpoint && return
  done
  die "$problem. Nothing was changed"
}

# Connects once. Sets `problem` if that fails.
try_endpoint() {
  # The request has no secret, and the agent verifies the certificate later. The proxy's URL is passed
  # in the environment, which other users cannot read.
  code=0
  tunnel_status=$(
    unset HTTPS_PROXY all_proxy ALL_PROXY no_proxy NO_PROXY
    https_proxy=$proxy curl --disable --silent --insecure --max-time 8 --output /dev/null --write-out '%{http_connect}' \
      --connect-to "::$endpoint" https://coordinator.parallax.internal/
  ) || code=$?
  if [ -n "$proxy" ]; then check_tunnel; else check_direct_connection; fi
}

check_tunnel() {
  case $tunnel_status in
    2??) return 0 ;;
    401 | 407) fix="the proxy requires a valid login. Write http://user:password@host:port to a file, and pass it with --proxy-file" ;;
    000 | '') fix="the proxy did not answer. Check its address, and that it can reach the coordinator" ;;
    *) fix="the proxy answered with status $tunnel_status. Let it allow CONNECT to port ${endpoint##*:}, and open that TCP port on ${endpoint%:*}" ;;
  esac
  problem="cannot reach the coordinator at $endpoint through the proxy ${proxy##*@}: $fix"
  return 1
}

check_direct_connection() {
  case $code in
    6) fix="the name ${endpoint%:*} was not found. Add it to DNS" ;;
    7 | 28) fix="the connection failed or timed out. Open TCP port ${endpoint##*:} on ${endpoint%:*} for this host" ;;
    # Other errors occur after the connection is established.
    *) return 0 ;;
  esac
  problem="cannot reach the coordinator at $endpoint: $fix, or correct the coordinator's \`endpoint\` and create a new token"
  [ -z "${https_proxy:-}${HTTPS_PROXY:-}" ] ||
    problem="$problem. Note that the agent ignores https_proxy; to use a proxy, add --link-proxy URL and --probe-proxy URL"
  return 1
}

put_token() {
  if [ -n "$dry_run" ]; then
    echo "would write: $TOKEN, mode 600"
    return
  fi
  touch "$TOKEN"
  chmod 600 "$TOKEN"
  [ -z "$token" ] || printf '%s\n' "$token" >"$TOKEN"
  [ ! -s "$TOKEN" ] || sha256sum <"$TOKEN" >"$USED_TOKEN"
}

# set_key KEY [VALUE]: replaces a top-level key in the configuration file, or removes it.
set_key() {
  {
    # Prepend the key, because top-level TOML keys must come before any table.
    [ $# = 1 ] || printf '%s = %s\n' "$1" "$2"
    awk -v key="$1" '
      /^[ \t]*\[/ { in_table = 1 }
      depth > 0 || (!in_table && $0 ~ "^[ \t]*" key "[ \t]*=") {
        # A list can span lines, so count the brackets outside strings and comments.
        gsub(/"[^"]*"|\047[^\047]*\047|#.*/, "")
        depth += gsub(/\[/, "") - gsub(/\]/, "")
        next
      }
      { print }' "$SETTINGS"
  } >"$work/settings"
  cat "$work/settings" >"$SETTINGS"
}

# set_proxy KEY VARIABLE URL: also removes the proxy's file setting, because the agent accepts only one.
set_proxy() {
  set_key "$1-file"
  if [ "$3" = none ]; then set_key "$1"; else set_key "$1" "\"$3\""; fi
  [ -e "$PROXY_DROP_IN" ] || return 0
  sed -i "/$2/d" "$PROXY_DROP_IN"
  grep -q ^Environment "$PROXY_DROP_IN" || rm -f "$PROXY_DROP_IN" "$PROXY"
}

put_proxy_file() {
  set_proxy link-proxy LINK_PROXY none
  set_proxy probe-proxy PROBE_PROXY none
  rm -f "$PROXY"
  (umask 077 && printf '%s\n' "$secret_proxy" >"$PROXY")
  install -d "$UNIT.d"
  cat >"$PROXY_DROP_IN" <<END
[Service]
LoadCredential=proxy:$PROXY
Environment=PARALLAX_PROBE_PROXY_FILE=/run/credentials/parallax-agent.service/proxy
Environment=PARALLAX_LINK_PROXY_FILE=/run/credentials/parallax-agent.service/proxy
END
}

put_settings() {
  [ -e "$SETTINGS" ] || run install -D -m 644 "$from/agent.toml" "$SETTINGS"
  case $allow in
    '') ;;
    none) run set_key allow ;;
    *) run set_key allow "[\"$(echo "$allow" | sed 's/,/", "/g')\"]" ;;
  esac
  [ -z "$link_proxy" ] || run set_proxy link-proxy LINK_PROXY "$link_proxy"
  [ -z "$probe_proxy" ] || run set_proxy probe-proxy PROBE_PROXY "$probe_proxy"
  [ -z "$proxy_file" ] || run put_proxy_file
}

put_peer_port() {
  [ -n "$peer_port" ] || return 0
  # Replace this script's own line, unless the operator has edited it.
  [ -z "$reconfigure" ] || run sed -Ei '/^peer-listen = "(0\.0\.0\.0|\[::\]):([0-9]+)" # --peer-port \2$/d' "$SETTINGS"
  if grep -qs -e '^ *peer-listen *=' -e '^ *no-peers *= *true' "$SETTINGS"; then
    say "the peer settings in $SETTINGS stay as they are"
  else
    # Peers use the address from which the agent connects, which can be an IPv6 address.
    any=0.0.0.0
    [ "$(cat /proc/sys/net/ipv6/bindv6only 2>/dev/null)" != 0 ] || any='[::]'
    run set_key peer-listen "\"$any:$peer_port\" # --peer-port $peer_port"
    say "open UDP port $peer_port for the other agents"
  fi
}

# Until commit_changes, any exit restores the files of an enrolled agent.
begin_changes() {
  if [ -z "$dry_run" ] && is_enrolled && [ -e "$BINARY" ]; then
    for file in $FILES; do
      rm -f "$file.previous"
      [ ! -e "$file" ] || cp -p "$file" "$file.previous"
    done
    can_roll_back=yes
  fi
}

commit_changes() {
  [ -n "$can_roll_back" ] || return 0
  can_roll_back=''
  for file in $FILES; do rm -f "$file.previous"; done
}

roll_back() {
  for file in $FILES; do
    if [ -e "$file.previous" ]; then mv -f "$file.previous" "$file"; else rm -f "$file"; fi
  done
  is_booted || return 0
  systemctl daemon-reload
  systemctl reset-failed parallax-agent.service
  if restart; then
    say "the previous agent was restored and is running"
  else
    say "the previous agent was restored, but does not start either; see journalctl -u parallax-agent"
  fi
}

clean_up() {
  set +e
  [ -z "$can_roll_back" ] || roll_back
  rm -rf "$work" "$BINARY.new"
}

property() { systemctl show --property "$1" --value parallax-agent.service; }

# Succeeds once the agent has enrolled, has its schedule, and has kept running for a moment.
restart() {
  systemctl restart parallax-agent.service || return
  started=$(property MainPID)
  sleep 3
  [ "$started" != 0 ] && [ "$(property MainPID)" = "$started" ]
}

start() {
  run systemctl enable --quiet parallax-agent.service
  if [ -z "$dry_run" ] && ! is_booted; then
    say "installed; systemd is not running, so the agent will start at the next boot"
    return
  fi
  run systemctl daemon-reload
  since=$(date +%s)
  run restart || {
    journalctl --sync || true
    journalctl --unit parallax-agent --since "@$since" --no-pager --output cat --lines 12 >&2 || true
    [ -n "$is_enrolling" ] || die "the agent did not start with the new release or settings, and its log above has the cause"
    die "the agent did not start, and its log above has the cause. If the token is spent or has expired, get a new line from \`parallax agents add --install\`"
  }
  commit_changes
  [ -n "$dry_run" ] || {
    : >"$TOKEN" # The single-use token is no longer needed.
    systemctl status --no-pager --lines=0 parallax-agent.service
  }
}

install_agent() {
  check_tools
  check_host
  check_systemd
  check_url
  check_token
  if [ -n "$link_proxy" ] && [ -e "$SETTINGS" ] && [ -z "$reconfigure" ]; then
    say "--link-proxy was ignored because $SETTINGS already exists; add --reconfigure to apply it"
    link_proxy=''
  fi
  work=$(mktemp -d)
  trap clean_up EXIT
  if [ -z "$dry_run" ]; then
    read_proxy_file
    read_token
    # A machine image is built in another network than the one in which it will run.
    if [ -n "$is_enrolling" ] && is_booted; then check_endpoint; fi
  fi
  archive=parallax-agent-$(architecture).tar.gz
  from=$work/${archive%.tar.gz}
  if [ -n "$dry_run" ]; then
    echo "would fetch: $url/$archive, and check it against $url/SHA256SUMS"
  else
    fetch SHA256SUMS
    grep " $archive\$" "$work/SHA256SUMS" >"$work/sum" ||
      die "the release has no agent for $(uname -m): $url/SHA256SUMS has no entry for $archive; nothing was installed. Build it with \`make release-agent\`"
    fetch "$archive"
    (cd "$work" && sha256sum --check --status sum) || die "the checksum of $archive does not match SHA256SUMS; nothing was installed"
    tar -xzf "$work/$archive" -C "$work"
    sed -i "s,/usr/bin/parallax-agent,$BINARY," "$from/parallax-agent.service"
  fi
  # Install under a temporary name and test it there. A running binary cannot be overwritten, and
  # the working directory may be mounted noexec.
  run install -D -m 755 "$from/parallax-agent" "$BINARY.new"
  [ -n "$dry_run" ] || "$BINARY.new" --version >/dev/null ||
    die "the agent does not run on this host; nothing was installed"
  run install -d /etc/parallax
  begin_changes
  put_token
  put_settings
  put_peer_port
  run mv "$BINARY.new" "$BINARY"
  run install -D -m 644 "$from/parallax-agent.service" "$UNIT"
  start
  commit_changes
}

uninstall() {
  check_host
  if [ -e "$UNIT" ]; then
    if is_booted; then run systemctl disable --now --quiet parallax-agent.service; else
      run systemctl disable --quiet parallax-agent.service
    fi
  fi
  run rm -f "$UNIT" "$BINARY"
  if [ -n "$purge" ]; then
    run rm -rf "$STATE" "${STATE%/private/*}/parallax-agent" "$SETTINGS" "$TOKEN" "$USED_TOKEN" "$PROXY" "$PROXY_DROP_IN"
    say "removed; run \`parallax agents revoke NAME\` to revoke the agent's access to the mesh"
  else
    say "removed; add --purge to also remove the configuration and the agent's identity"
  fi
}

# check_proxy_url OPTION URL
check_proxy_url() {
  case $2 in
    '') return 0 ;;
    env) say "$1 env: the agent reads the variables of its service, not those of your shell" ;;
    *[\"@\\]*) die "$1: the URL must not contain a password, quotes or backslashes; pass a URL with a password in --proxy-file FILE" ;;
  esac
  [ -z "$proxy_file" ] || die "$1: cannot be combined with --proxy-file, which sets both proxies; remove one"
}

main() {
  url=$RELEASE_URL token_file='' link_proxy='' dry_run='' purge='' action=install_agent
  keep_identity='' peer_port='' can_roll_back='' allow='' probe_proxy='' proxy_file=''
  token='' is_enrolling='' secret_proxy='' reconfigure='' connect_wait=${PARALLAX_CONNECT_WAIT:-90}
  while [ $# -gt 0 ]; do
    case $1 in
      --url | --token-file | --link-proxy | --peer-port | --allow | --probe-proxy | --proxy-file)
        [ $# -gt 1 ] || die "$1: a value is required"
        case $1 in
          --url) url=$2 ;;
          --token-file) token_file=$2 ;;
          --link-proxy) link_proxy=$2 ;;
          --probe-proxy) probe_proxy=$2 ;;
          --proxy-file) proxy_file=$2 ;;
          --allow) allow=${allow:+$allow,}$2 ;;
          --peer-port) peer_port=$2 ;;
        esac
        shift
        ;;
      --uninstall) action=uninstall ;;
      --keep-identity) keep_identity=yes ;;
      --reconfigure) reconfigure=yes ;;
      --purge) purge=yes ;;
      --dry-run) dry_run=yes ;;
      -h | --help)
        usage
        return
        ;;
      -*) die "unknown option $1; see --help" ;;
      # Do not print the argument, because it may be a token.
      *) die "unexpected argument; to pass a token, use --token-file" ;;
    esac
    shift
  done
  check_proxy_url --link-proxy "$link_proxy"
  check_proxy_url --probe-proxy "$probe_proxy"
  case $allow in
    none) ;;
    *[!0-9A-Fa-f.:/,#]*) die "--allow: must be a network such as 10.1.0.0/16, or 10.1.0.0/16#8443 for one port" ;;
  esac
  case $connect_wait in
    *[!0-9]* | 0?*) die "PARALLAX_CONNECT_WAIT: must be a number of seconds, such as 90" ;;
  esac
  case $peer_port in
    *[!0-9]* | 0* | ??????*) false ;;
    *) [ "${peer_port:-1}" -le 65535 ] ;;
  esac || die "--peer-port: must be a number from 1 to 65535, such as 7444"
  trap 'stty echo </dev/tty 2>/dev/null; exit 130' HUP INT TERM
  $action
}

# Keep this call on the last line, so that a truncated download does nothing.
main "$@"
