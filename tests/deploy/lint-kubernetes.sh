#!/usr/bin/env bash
# Lints and renders the Helm charts and builds every kustomization. It needs no cluster.
set -euo pipefail
cd "$(dirname "$0")/../.."

if ! command -v micromamba >/dev/null; then
  echo "skipped: Helm and kustomize need micromamba (https://mamba.readthedocs.io)"
  exit
fi
PATH=$(tests/deploy/kubernetes/tools.sh helm)/bin:$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
# No command here may contact the developer's cluster or read their repositories.
export KUBECONFIG=$work/none HELM_CONFIG_HOME=$work HELM_CACHE_HOME=$work

fail() { echo "lint-kubernetes: $*" >&2 && exit 1; }
quietly() { "$@" >"$work/output" 2>&1 || fail "$* failed: $(<"$work/output")"; }
output_has() { grep -qF -- "$1" "$work/output" || fail "expected \"$1\" in: $(head -c 2000 "$work/output")"; }
output_lacks() { ! grep -F -- "$1" "$work/output" || fail "did not expect \"$1\""; }

# rejects CHART VALUES MESSAGE
rejects() {
  ! helm template mesh "$1" --set "$2" >"$work/output" 2>&1 || fail "$1 accepts $2"
  output_has "$3"
}

shellcheck tests/deploy/kubernetes/*.sh deploy/kustomize/generate.sh

# The archive is what users install, and it must contain the files behind the symbolic links.
version=$(sed -n 's/^version = "\(.*\)"/\1/p' Cargo.toml | head -n 1)
quietly helm package deploy/helm/parallax --destination "$work"
chart=$work/parallax-$version.tgz
[ -f "$chart" ] || fail "set the version in deploy/helm/parallax/Chart.yaml to $version"
! grep -rnE '(parallax-cli:|^appVersion: )[0-9]' deploy/helm/parallax{,-hooks} deploy/helm/example/values.yaml deploy/gitops |
  grep -vF "$version" || fail "the lines above must name version $version"

quietly helm lint --strict "$chart" deploy/helm/parallax-hooks
for values in deploy/helm/parallax/examples/*.yaml deploy/gitops/monitors.yaml; do
  quietly helm lint --strict "$chart" --values "$values"
  quietly helm template mesh "$chart" --values "$values"
  # A GitOps controller renders the chart at every sync, and reports any difference as drift.
  helm template mesh "$chart" --values "$values" | cmp - "$work/output"
done

quietly helm template mesh "$chart" --values deploy/helm/parallax/examples/ingress.yaml
sed -n 's/^ *- alert: /alert: /p' deploy/prometheus/*.rules.yml | while read -r alert; do output_has "$alert"; done
cp "$work/output" "$work/chart.yaml"
quietly kustomize build deploy/kustomize/overlays/production
for dashboard in deploy/grafana/dashboards/*.json; do
  grep -qF "parallax-${dashboard##*/}:" "$work/chart.yaml" || fail "the chart lacks $dashboard"
  grep -qF "parallax-${dashboard##*/}:" "$work/output" || fail "add $dashboard to deploy/grafana/kustomization.yaml"
done

rejects "$chart" agent.replica=3 "'replica' not allowed"
rejects "$chart" agent.replicas=-1 /agent/replicas
rejects "$chart" 'agent.region=eu central' /agent/region
rejects "$chart" 'agent.allow={everything}' /agent/allow/0
rejects "$chart" agent.enrolment.api=http://mesh.example.com /agent/enrolment/api
rejects "$chart" coordinator.endpoint=mesh.example.com /coordinator/endpoint
rejects "$chart" coordinator.persistence.size=big /coordinator/persistence/size
rejects "$chart" config.monitor.docs.url=x "'monitor' not allowed"
rejects "$chart" coordinator.enabled=false "agent.enrolment: agents without a coordinator"
rejects "$chart" agent.enrolment.tokenSecret.name=token "a token enrols one agent"
rejects "$chart" tls.enabled=false "agent.enrolment.api: agents enrol over HTTPS"
rejects "$chart" expose.agents.passthrough.enabled=true "coordinator.endpoint: is required"
rejects "$chart" expose.kind=Gateway,expose.api.host=mesh.example.com "expose.api.parentRefs: is required"
rejects "$chart" "agent.namePrefix=$(printf %050d 0)x" "exceeds 64 characters"

quietly helm template mesh "$chart"
for text in "kind: Deployment" -migrate PARALLAX_DATABASE 7445; do output_lacks "$text"; done
database=database.urlSecret.name=db
quietly helm template mesh "$chart" --set $database,agent.replicas=0
# shellcheck disable=SC2016 # Kubernetes expands the variable.
for text in "kind: "{Deployment,PodDisruptionBudget} "replicas: 3" "args: [migrate," PARALLAX_NO_MIGRATE '$(POD_IP):7445' \
  topology.kubernetes.io/zone "port: cluster" preStop; do output_has "$text"; done
for text in "kind: HorizontalPodAutoscaler" 20Gi; do output_lacks "$text"; done
quietly helm template mesh "$chart" --set $database,database.migration=replicas,coordinator.replicas=5 --kube-version 1.29.0
output_has "replicas: 5"
for text in -migrate PARALLAX_NO_MIGRATE preStop; do output_lacks "$text"; done
quietly helm template mesh "$chart" --set $database,database.migration=manual
output_has PARALLAX_NO_MIGRATE
output_lacks -migrate
quietly helm template mesh "$chart" --values deploy/helm/parallax/examples/cluster.yaml
for text in "kind: HorizontalPodAutoscaler" "port: 5432" "secretName: \"parallax-database-ca\""; do output_has "$text"; done
output_lacks "replicas: 3"
output_lacks '"0.0.0.0:'
output_has "[::]:7445"
for policy in coordinator agent; do
  quietly helm template mesh "$chart" --set-json "networkPolicy.${policy}Egress=[{\"ports\": [{\"port\": 443}]}]"
  for protocol in UDP TCP; do output_has "{port: 5353, protocol: $protocol}"; done
done

# Every Pod has one `enableServiceLinks`, so a new kind of Pod that lacks the annotations fails here.
for store in database.urlSecret.name={,db}; do
  quietly helm template mesh "$chart" --set "$store,podAnnotations.sidecar=none"
  [ "$(grep -c 'sidecar: none' "$work/output")" = "$(grep -c enableServiceLinks "$work/output")" ] ||
    fail "a Pod lacks podAnnotations with $store"
done
for component in agent coordinator; do
  quietly helm template mesh "$chart" --show-only templates/$component.yaml \
    --set "podAnnotations.sidecar=none,podAnnotations.team=sre,$component.podAnnotations.sidecar=own"
  for text in "sidecar: own" "team: sre"; do output_has "$text"; done
  output_lacks "sidecar: none"
done
quietly helm template mesh "$chart" --values deploy/helm/parallax/examples/traefik.yaml --show-only templates/coordinator.yaml
output_has "service.serversscheme: https"
for setting in true null; do
  quietly helm template mesh "$chart" --values deploy/helm/parallax/examples/gateway.yaml --set expose.routeTimeouts=$setting
  output_has "timeouts: {request: 0s}"
done
quietly helm template mesh "$chart" --values deploy/helm/parallax/examples/gateway.yaml --set expose.routeTimeouts=false
output_has "kind: HTTPRoute"
output_lacks timeouts:

autoscaling=$database,coordinator.autoscaling.enabled=true
rejects "$chart" coordinator.replicas=3 "coordinator.replicas: the embedded store supports only one replica"
rejects "$chart" coordinator.autoscaling.enabled=true "coordinator.autoscaling: the embedded store supports only one replica"
rejects "$chart" database.tlsSecret=ca "database.tlsSecret: no database is set"
rejects "$chart" database.url=postgres://db "'url' not allowed"
rejects "$chart" $database,database.migration=never /database/migration
rejects "$chart" $database,coordinator.replicas=0 /coordinator/replicas
rejects "$chart" $database,coordinator.podDisruptionBudget.maxUnavailable=0 /coordinator/podDisruptionBudget/maxUnavailable
rejects "$chart" "$database,coordinator.extraEnv[0].name=PARALLAX_DATABASE_URL" "cannot be used with database.urlSecret"
rejects "$chart" $database,coordinator.enabled=false,agent.replicas=1,agent.enrolment.tokenSecret.name=token "only a coordinator uses the database"
rejects "$chart" $autoscaling,coordinator.replicas=3 "cannot be used with coordinator.autoscaling"
rejects "$chart" $autoscaling,coordinator.autoscaling.minReplicas=7 "minReplicas: exceeds maxReplicas"
rejects "$chart" $autoscaling,coordinator.autoscaling.targetCpu=70% /coordinator/autoscaling/targetCpu

cp -r deploy/helm/{example,parallax-hooks} "$work"
quietly helm dependency update --skip-refresh "$work/example"
quietly helm lint --strict "$work/example"
quietly helm template docs "$work/example" --set parallax.podAnnotations.sidecar=none
[ "$(grep -c 'sidecar: none' "$work/output")" = 2 ] || fail "a hook's Pod lacks parallax.podAnnotations"
rejects "$work/example" parallax.url= "parallax.url: is required"
rejects "$work/example" parallax.gates=true "parallax.gates: is not a known value"
rejects "$work/example" parallax.gate=yes "parallax.gate: must be true or false"
rejects "$work/example" parallax.gate=true "parallax.monitor: is required"
rejects "$work/example" parallax.monitor=docs "parallax.api: is required"
# Argo CD renders every release as revision 1, so only the values tell two releases of a version apart.
deploy_key() {
  helm template docs "$work/example" --set "parallax.monitor=docs,parallax.api=https://mesh.example.com,$1" |
    grep -oE -- '--deploy-key=helm:1:1\.5\.0:[0-9a-f]+' || fail "the hook has no deploy key with $1"
}
for gate in parallax.gate={true,false}; do
  first=$(deploy_key "$gate") again=$(deploy_key "$gate") other=$(deploy_key "$gate,image=example.com/other")
  [ "$first" = "$again" ] || fail "the deploy key differs between two renderings"
  [ "$first" != "$other" ] || fail "the deploy key does not depend on the values"
done

deploy/kustomize/generate.sh --check
grep -rlx 'kind: Kustomization' deploy --include kustomization.yaml | while read -r file; do
  quietly kustomize build "${file%/*}"
  [[ $file != deploy/kustomize/* ]] || ! grep -xE 'kind: (Namespace|PersistentVolumeClaim|Secret)' "$work/output" ||
    fail "kubectl delete -k ${file%/*} would delete the store or its key"
done
# Flux runs the Job again only if its manifest changes, so a new image tag must reach it.
cp -r deploy/gitops "$work/gitops"
sed -i -E '/newTag:/s/[0-9]+(\.[0-9]+){2}/9.9.9/' "$work/gitops/release/kustomization.yaml"
quietly kustomize build "$work/gitops/flux/verify"
output_has "app.kubernetes.io/version: 9.9.9"
# No overlay uses this component.
mkdir "$work/gateway"
kustomize=$(realpath --relative-to "$work/gateway" deploy/kustomize)
echo "{resources: [$kustomize/base], components: [$kustomize/components/gateway]}" >"$work/gateway/kustomization.yaml"
quietly kustomize build "$work/gateway"
output_has "kind: TLSRoute"
echo "charts and kustomizations: ok"
