#!/usr/bin/env bash
# Runs the GitHub Action under act, and the scripts of the GitLab template and the Jenkins stage in
# the parallax-ci image:
#
#   tests/deploy/test-ci.sh BINARY-DIRECTORY
#
# Run as root. Needs buildah and busybox-static.
set -euo pipefail
# shellcheck source=tests/deploy/mesh.sh
. "$(dirname "$0")/mesh.sh" "$1"

start_servers
start_release parallax-cli parallax
issuer=http://127.0.0.1:$(free_port)
openssl genrsa -out issuer.key 2048 2>/dev/null
listen "${issuer##*:}" python3 "$repository/tests/fixtures/ci/id_tokens.py" "${issuer##*:}" issuer.key
cat >coordinator.toml <<END
[pipelines.docs]
issuer = "$issuer"
audience = "$PARALLAX_API"
claims = { repository = "example/docs" }
monitors = ["docs", "gitlab"]
scopes = ["write", "deploy"]
END
start_coordinator --config coordinator.toml --local-agent --canaries= --allow 127.0.0.1 --max-requests-per-minute 100000
# With agents in two regions, the gate has independent agents.
PARALLAX_API_KEY=$key parallax token create --region eu --provider other >agent.token 2>/dev/null
parallax-agent --state-dir agent --token-file agent.token --canaries= --allow 127.0.0.1 >agent.log 2>&1 &
started+=($!)
for _ in {1..600}; do
  [ "$(PARALLAX_API_KEY=$key parallax agents -o json | jq '[.agents[] | select(.connected)] | length')" != 2 ] || break
  sleep 0.1
done

mkdir -p project/.github/workflows
cp -r "$repository/deploy/github/verify" project/
# workflow STATUS: runs the action with the inputs on stdin, and prints its outputs and summary.
workflow() {
  cat >project/.github/workflows/test.yml <<END
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - id: mcp
        uses: ./verify
        with:
$(sed 's/^/          /')
      - if: always()
        env:
          OUTPUTS: \${{ toJSON(steps.mcp.outputs) }}
        run: echo "\$OUTPUTS" >$work/outputs.json
END
  git -C project add .
  git -C project -c user.name=test -c user.email=test@example.com commit --quiet --message test
  ACT_DISABLE_VERSION_CHECK=1 XDG_CACHE_HOME=$work/act XDG_CONFIG_HOME=$work/act exits "$1" act push --directory project \
    --platform ubuntu-latest=-self-hosted --action-offline-mode --no-cache-server --container-daemon-socket - "${@:2}"
}
outputs_are() {
  local found
  found=$(jq --compact-output "$1" outputs.json)
  [ "$found" = "$2" ] || fail "the outputs $1 are $found, expected $2"
}
git init --quiet project
git -C project remote add origin https://github.com/example/docs.git
oidc=(--env "ACTIONS_ID_TOKEN_REQUEST_URL=$issuer/token?api-version=2" --env ACTIONS_ID_TOKEN_REQUEST_TOKEN=request-token)

if has act; then
  step "action: a broken server fails the job with an annotation"
  workflow 1 "${oidc[@]}" <<<"{ url: '$broken', wait: 1s, monitor: docs }"
  logged '::error '
  outputs_are '[.outcome, .["failed-step"], .["exit-code"], .changed]' '["unhealthy","probe","1","false"]'
  api_is monitors '.monitors | length' 0

  step "action: downloads the release, and registers, marks and gates with an OIDC token"
  workflow 0 "${oidc[@]}" <<END
release-url: $release
url: $healthy
monitor: docs
version: "1.0 '\$(false)"
labels: |
  team=search
  tier=1
gate: true
args: |
  --interval=100ms
  --gate-warmup=1s
  --gate-for=2s
  --gate-interval=1s
  --gate-error-limit=50%
END
  logged 'Summary.*✅'
  outputs_are '[.outcome, .["failed-step"], .changed, .decision]' '["healthy","","true","promote"]'
  api_is monitors/docs .spec.labels '{"team":"search","tier":"1"}'
  api_is deploys '.deploys[0] | [.version, .revision]' "[\"1.0 '\$(false)\",\"$(git -C project rev-parse HEAD)\"]"

  step "action: rejects a release with another checksum"
  workflow 1 <<<"{ url: '$healthy', release-url: '$release', sha256: '$(printf '0%.0s' {1..64})' }"
  logged 'checksum of parallax-cli.* does not match'

  step "action: only probes without a monitor"
  workflow 0 <<<"{ url: '$healthy', consecutive: 1 }"
  outputs_are '[.outcome, .changed]' '["healthy","false"]'
fi

step "build the parallax-ci image"
cat >storage.conf <<END
[storage]
driver = "vfs"
runroot = "$work/storage/run"
graphroot = "$work/storage/graph"
END
export CONTAINERS_STORAGE_CONF=$work/storage.conf BUILDAH_ISOLATION=chroot
PARALLAX_REVISION='test' SOURCE_DATE_EPOCH=0 ENGINE=buildah exits 0 "$repository/deploy/images/build.sh" "parallax-cli-$(uname -m)" test
container=$(buildah from --pull-never localhost/parallax-ci:test)
image=$(buildah mount "$container")
# job STATUS SCRIPT VARIABLE...: runs a script in the image, as its user.
job() { exits "$1" buildah run --workingdir /tmp "$container" env "PARALLAX_API=$PARALLAX_API" "${@:3}" sh -ec "$2"; }

script=$(python3 -c 'import sys, yaml; print("\n".join(yaml.safe_load(sys.stdin)[".parallax-verify"]["script"]))' \
  <"$repository/deploy/gitlab/parallax.gitlab-ci.yml")
id_token=$(curl --silent --header 'Authorization: Bearer request-token' "$issuer/token?audience=$PARALLAX_API" | jq -r .value)
gitlab=("PARALLAX_ID_TOKEN=$id_token" CI_COMMIT_SHA=abc123 CI_PIPELINE_URL=https://gitlab.example.com/1 PARALLAX_VERIFY_MONITOR=gitlab)
step "GitLab: a broken server gives a JUnit failure, and a healthy one is registered"
job 1 "$script" PARALLAX_VERIFY_URL="$broken" PARALLAX_VERIFY_WAIT=1s
grep -q '<failure ' "$image/tmp/parallax-junit.xml" || fail "the JUnit report has no failure"
job 0 "$script" "${gitlab[@]}" PARALLAX_VERIFY_URL="$healthy"
api_is 'deploys?monitor=gitlab' '[.deploys[] | .version, .url]' '["abc123","https://gitlab.example.com/1"]'

step "Jenkins: the stage's script works with its variables"
jenkinsfile=$repository/deploy/jenkins/Jenkinsfile
mapfile -t jenkins < <(sed -n "s/^ *\(PARALLAX_VERIFY_[A-Z_]*\) = '\(.*\)'/\1=\2/p" "$jenkinsfile")
job 0 "$(sed -n "s/^ *sh '\(.*\)'/\1/p" "$jenkinsfile")" "${jenkins[@]}" PARALLAX_VERIFY_URL="$healthy" \
  PARALLAX_API_KEY="$key" PARALLAX_VERIFY_REVISION=def456 PARALLAX_VERIFY_DEPLOY_URL=
api_is 'deploys?monitor=docs' '.deploys[0].version' '"def456"'
