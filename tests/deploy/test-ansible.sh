#!/usr/bin/env bash
# Runs the role parallax_verify through deploy/ansible/rolling.yml:
#
#   tests/deploy/test-ansible.sh BINARY-DIRECTORY
set -euo pipefail
# shellcheck source=tests/deploy/mesh.sh
. "$(dirname "$0")/mesh.sh" "$1"

start_servers
start_coordinator --canaries=
export PARALLAX_API_KEY=$key ANSIBLE_HOME=$work/ansible ANSIBLE_NOCOLOR=1 ANSIBLE_PIPELINING=1

cat >deploy.yml <<END
- ansible.builtin.copy: { content: "{{ mcp_release }}", dest: "$work/{{ inventory_hostname }}.release" }
END
mkdir host_vars
cat >host_vars/localhost.yml <<'END'
parallax_verify_labels: { team: search, tier: "it's 1, or \"2\"" }
parallax_verify_options: { interval: 100ms, monitor-set: [max_agents=4, owner=x] }
END

# roll STATUS RELEASE URL-OF-THE-SECOND-HOST ARGUMENT...
roll() {
  local wait=20s
  [ "$3" = "$healthy" ] || wait=3s
  cat >inventory.yml <<END
all:
  vars:
    ansible_connection: local
    ansible_python_interpreter: $tools/python/bin/python
    mcp_release: "$2"
    mcp_deploy_tasks: $work/deploy.yml
    mcp_public_url: $healthy
    mcp_host_url: $healthy
    parallax_verify_options: { interval: 100ms }
  children:
    mcp_servers:
      hosts: { a: {}, b: { mcp_host_url: "$3", parallax_verify_wait: $wait }, c: {} }
END
  exits "$1" ansible-playbook -vvv --inventory inventory.yml "$repository/deploy/ansible/rolling.yml" "${@:4}"
  not_logged "$key"
}
changed() { logged "^$1 +: ok=[0-9]+ +changed=$2 "; }

step "check mode reports the changes and makes none"
roll 0 1.0 "$broken" --check
changed localhost 1
api_is monitors '.monitors | length' 0

step "the first run registers the monitor and marks the deploy"
roll 0 1.0 "$healthy"
changed localhost 1
api_is monitors/docs '.spec | [.labels.tier, .max_agents, .owner]' "[\"it's 1, or \\\"2\\\"\",4,\"x\"]"

step "the second run changes nothing"
roll 0 1.0 "$healthy"
for host in a b c localhost; do changed "$host" 0; done

step "a broken second host stops the rollout before the third"
roll 2 2.0 "$broken"
logged '"msg": "unhealthy: '
[ "$(cat a.release) $(cat b.release) $(cat c.release)" = "2.0 2.0 1.0" ] || fail "the wrong hosts were deployed"
api_is deploys '[.deploys[].version]' '["1.0"]'
