#!/usr/bin/env bash
# Applies deploy/terraform with Terraform and with OpenTofu:
#
#   tests/deploy/test-terraform.sh BINARY-DIRECTORY
set -euo pipefail
# shellcheck source=tests/deploy/mesh.sh
. "$(dirname "$0")/mesh.sh" "$1"

has terraform || exit 0
start_servers
start_coordinator --canaries=
export CHECKPOINT_DISABLE=1 TF_CLI_CONFIG_FILE=/dev/null TF_IN_AUTOMATION=1 TF_CLI_ARGS=-no-color
export PARALLAX_API_KEY=$key MCP_TOKEN=token-of-the-server

apply() { exits "$1" "$tf" apply -auto-approve -var "url=$2" -var "release=$tf-$3" "${@:4}"; }
tainted() {
  local found
  found=$(jq '[.resources[].instances[] | select(.status == "tainted")] | length' terraform.tfstate)
  [ "$found" = "$1" ] || fail "$found resources are tainted, expected $1"
}
has_no_secret() { ! grep -aFq -e "$key" -e "$MCP_TOKEN" "$@" || fail "a secret is in one of: $*"; }

for tf in terraform tofu; do
  cp -r "$repository/deploy/terraform" "$work/$tf"
  cd "$work/$tf/example"
  cat >test_override.tf <<'END'
module "mcp" {
  wait    = var.wait
  headers = { X-Token = "$${MCP_TOKEN}" }
  monitor = var.monitor
  register = var.register
  gate = var.gate
  options = { interval = "100ms", monitor-header = var.monitor == null || !var.register ? "" : "X-Token: $${MCP_TOKEN}" }
}
END
  cat >test.tf <<'END'
variable "monitor" {
  type    = string
  default = "docs"
}
variable "register" {
  type    = bool
  default = true
}
variable "gate" {
  type    = bool
  default = false
}
variable "wait" { default = "20s" }
END
  exits 0 "$tf" init

  step "$tf: a broken server taints the resource and registers nothing"
  apply 1 "$broken" 1 -var wait=1s
  tainted 1
  api_is monitors '.monitors | length' 0

  step "$tf: a healthy server is registered, and no secret is in the plan or the state"
  exits 0 "$tf" plan -out plan -var "url=$healthy" -var "release=$tf-1"
  exits 0 "$tf" apply plan
  tainted 0
  api_is monitors/docs '.spec | [.url, .labels.team, .interval, .max_agents]' "[\"$healthy\",\"search\",\"30s\",4]"
  "$tf" show -json plan >plan.json
  python3 -m zipfile --extract plan plan.d
  has_no_secret -r plan.json plan.d terraform.tfstate* "$work/log"

  step "$tf: a second apply changes nothing"
  apply 0 "$healthy" 1
  logged '0 added, 0 changed, 0 destroyed'

  step "$tf: a new release, even a broken one, keeps the monitor"
  exits 0 parallax monitor edit docs --owner on-call
  apply 0 "$healthy" 2
  apply 1 "$broken" 3 -var wait=1s
  tainted 1
  api_is monitors/docs '.spec | [.url, .owner]' "[\"$healthy\",\"on-call\"]"
  api_is 'deploys?limit=3' '[.deploys[] | .version + " " + .result]' \
    "[\"$tf-3 failed\",\"$tf-2 succeeded\",\"$tf-1 succeeded\"]"

  step "$tf: the monitor follows a server that moves"
  apply 0 "$healthy?moved" 2
  api_is monitors/docs '[.spec.url]' "[\"$healthy?moved\"]"

  # No agent is enrolled, so the gate cannot decide.
  step "$tf: an inconclusive gate taints the resource, and the next apply starts another gate"
  for _ in 1 2; do
    apply 1 "$healthy" gated -var gate=true
    tainted 1
  done
  api_is gates "[.gates[] | select(.version == \"$tf-gated\") | .decision]" '["inconclusive","inconclusive"]'

  step "$tf: destroy keeps the monitor by default"
  apply 0 "$broken" 3 -destroy
  api_is monitors '.monitors | length' 1

  step "$tf: a state from when deletion was the default deletes nothing"
  apply 0 "$healthy" 3
  jq '(.resources[] | select(.name == "monitor") | .instances[].attributes | .input, .output) |=
    (.value.program = ["parallax", "delete", "--"] | .type[1].program = ["list", "string"])' terraform.tfstate >former
  mv former terraform.tfstate
  apply 0 "$healthy" 3 -destroy
  api_is monitors '.monitors | length' 1

  step "$tf: delete_on_destroy deletes the monitor, although the check is tainted"
  echo 'module "mcp" { delete_on_destroy = true }' >delete_override.tf
  apply 1 "$broken" 3 -var wait=1s
  tainted 1
  apply 0 "$broken" 3 -destroy
  api_is monitors '.monitors | length' 0

  step "$tf: a monitor that is defined elsewhere is neither changed nor deleted"
  exits 0 parallax monitor add "$healthy" --name docs --no-probe --no-wait
  apply 0 "$healthy" 4 -var register=false
  apply 0 "$healthy" 4 -var register=false -destroy
  api_is monitors/docs '[.id, .spec.labels.team]' '["docs",null]'
  exits 0 parallax delete docs

  step "$tf: without a monitor, no key is needed"
  echo 'monitor = null' >terraform.tfvars
  PARALLAX_API_KEY='' apply 0 "$healthy" 4
  PARALLAX_API_KEY='' apply 0 "$healthy" 4 -destroy
  api_is monitors '.monitors | length' 0
done
