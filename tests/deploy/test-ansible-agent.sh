#!/usr/bin/env bash
# Runs the role parallax_agent against a disposable Debian 12 system with its own systemd:
#
#   tests/deploy/test-ansible-agent.sh BINARY-DIRECTORY
#
# Run as root. Needs mmdebstrap. The whole test runs in that system's loopback-only network.
set -euo pipefail
here=$(dirname "$(realpath "$0")")

if [ -z "${BOOTED:-}" ]; then
  "$here/install.sh"
  bare=${PARALLAX_IAC_DIR:-$HOME/.cache/parallax/iac}/bookworm-1.tar
  if [ ! -e "$bare" ]; then
    mmdebstrap --quiet --variant=minbase --include=systemd,ca-certificates,python3 --format=tar bookworm "$bare.new"
    mv "$bare.new" "$bare"
  fi
  root=$(mktemp -d "$bare.XXXXXX")
  # Killing the first process of a PID namespace kills all the others.
  trap '[ -z "${BOOTED:-}" ] || kill -KILL "$BOOTED"; wait; rm -rf "$root"' EXIT
  chmod 755 "$root"
  tar -xf "$bare" -C "$root"
  ln -s /dev/null "$root/etc/systemd/system/console-getty.service"
  "$here/../packages/boot.sh" "$root" >/dev/null 2>&1 &
  for _ in {1..600}; do
    BOOTED=$(pgrep -P $!) && inside=/proc/$BOOTED/root && [ -S "$inside/run/systemd/private" ] && break
    sleep 0.1
  done
  export BOOTED=${BOOTED:?the system did not boot}
  nsenter --net --target "$BOOTED" "$0" "$1"
  exit
fi

# shellcheck source=tests/deploy/mesh.sh
. "$here/mesh.sh" "$1"
start_coordinator --canaries=
start_release parallax-agent parallax-agent
export PARALLAX_API_KEY=$key ANSIBLE_HOME=$work/ansible ANSIBLE_NOCOLOR=1 ANSIBLE_PIPELINING=1

# Stands in for ssh, whose last argument is the remote command.
cat >ssh <<END
#!/bin/bash
exec nsenter --all --target $BOOTED env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root sh -c "\${!#}"
END
chmod +x ssh
cat >inventory.yml <<END
parallax_agents:
  hosts:
    fra-1:
      ansible_ssh_executable: $work/ssh
      ansible_ssh_transfer_method: piped
      ansible_user: root
      ansible_python_interpreter: /usr/bin/python3
      parallax_agent_release_url: $release
      parallax_agent_region: eu-central
      parallax_agent_provider: example
      parallax_agent_labels: { egress: 198.51.100.7 }
      parallax_agent_settings:
        canaries: []
        max-probes: "{{ max_probes | default(64) }}"
        modules: { docs: { targets: ["https://mcp.example.com"] } }
END
play() { exits 0 ansible-playbook -vvv --diff --inventory inventory.yml "$repository/deploy/ansible/agents.yml" "$@"; }
main_pid() { ./ssh 'systemctl show --property MainPID --value parallax-agent'; }

step "check mode on a new host changes nothing"
play --check
exits 1 ./ssh 'test -e /etc/parallax'

step "the first run installs and enrols the agent, and logs no secret"
play
not_logged "$key"
not_logged plxj_
api_is agents '[.agents[] | [.id, .region, .connected]]' '[["fra-1","eu-central",true]]'
api_is egress .cidrs '["198.51.100.7/32"]'
exits 0 ./ssh 'systemctl is-enabled parallax-agent && test ! -s /etc/parallax/token'

step "the second run changes nothing"
before=$(main_pid)
play
logged ' changed=0 '
[ "$(main_pid)" = "$before" ] || fail "the agent was restarted"

step "a new setting restarts the agent"
play --extra-vars '{"max_probes": 32}'
logged ' changed=2 '
[ "$(main_pid)" != "$before" ] || fail "the agent was not restarted"
