#!/usr/bin/env bash
# Lints the Terraform module, the Ansible roles, the GitHub Action, the workflows and the GitLab template.
set -euo pipefail
cd "$(dirname "$0")/../.."

tests/deploy/install.sh
tools=${PARALLAX_IAC_DIR:-$HOME/.cache/parallax/iac}
export PATH=$tools/python/bin:$PATH:$tools/conda/bin LC_ALL=C.UTF-8
export CHECKPOINT_DISABLE=1 TF_CLI_CONFIG_FILE=/dev/null
work=$(mktemp -d)
trap 'wait; rm -rf "$work"' EXIT
# The tools write into the directory that they check, so they get a copy.
mkdir -p "$work"/{deploy,.github/workflows,.git}
cp -r deploy/{ansible,github,terraform} "$work/deploy/"
cp deploy/github/example.yml .github/workflows/*.yml "$work/.github/workflows/"

# The slowest check runs beside the others.
(cd "$work/deploy/ansible" && ANSIBLE_HOME=$work/ansible ansible-lint --offline --profile production --strict --nocolor \
  --project-dir . -q </dev/null >"$work/ansible.log" 2>&1) &
ansible=$!

shellcheck deploy/github/verify/run.sh deploy/images/*.sh deploy/helm/push.sh tests/packages/publishing.sh
check-jsonschema --quiet --builtin-schema vendor.gitlab-ci deploy/gitlab/parallax.gitlab-ci.yml
check-jsonschema --quiet --builtin-schema vendor.github-actions deploy/github/verify/action.yml
cd "$work"
zizmor --quiet --offline .github/workflows/example.yml deploy/github/verify/action.yml
if [ -d "$tools/conda" ]; then
  actionlint
  tofu fmt -check -diff -recursive deploy/terraform
  tofu -chdir=deploy/terraform/example init -no-color >/dev/null
  tofu -chdir=deploy/terraform/example validate -no-color
else
  echo "skipped: actionlint and OpenTofu (they need micromamba)"
fi
wait "$ansible" || {
  cat ansible.log
  exit 1
}
