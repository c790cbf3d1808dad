#!/usr/bin/env bash
# The steps of test-kubernetes.sh, which run inside cluster.sh: scenario.sh BIN_DIR CRD_DIR [STEP...]
set -euo pipefail
shopt -s inherit_errexit
bin=$1
crds=$2
here=tests/deploy/kubernetes
work=$CLUSTER/work
chart=$work/parallax.tgz

step() { echo "[$SECONDS s] $*"; }

fail() {
  echo "FAILED: $*"
  kubectl get pods --all-namespaces
  kubectl get events --all-namespaces --field-selector type=Warning | tail -n 15
  kubectl get pods --all-namespaces --no-headers | while read -r namespace pod _; do
    kubectl -n "$namespace" logs "$pod" --all-containers --prefix --tail 12 || true
  done
  exit 1
} >&2

run() { "$@" >"$work/output" 2>&1 || fail "$*: $(<"$work/output")"; }
same() { [ "$2" = "$3" ] || fail "$1: expected $2, but got $3"; }

eventually() {
  local deadline=$((SECONDS + 180))
  until "$@" >"$work/output" 2>&1; do
    ((SECONDS < deadline)) || fail "timed out: $*: $(<"$work/output")"
    sleep 1
  done
}

namespace() {
  run kubectl create namespace "$1"
  run kubectl label namespace "$1" pod-security.kubernetes.io/{enforce,warn}=restricted
}

# secret NAME KEY [NAMESPACE]
secret() { kubectl -n "${3:-parallax}" get secret "$1" -o json | jq -r --arg key "$2" '.data[$key] | @base64d'; }
request() { curl --silent --show-error --max-time 20 --cacert "$PARALLAX_API_CA_FILE" "$@"; }
api() { request --fail --oauth2-bearer "$PARALLAX_API_KEY" "$PARALLAX_API/api/v1/$1"; }
# holds ROUTE CONDITION: prints the response, which is shown if the condition never holds.
holds() { api "$1" | tee -a /dev/stderr | jq -e "$2"; }
as_json() { kubectl patch --local --filename "$1" --type merge --patch {} --output json; }

# share_key NAMESPACE SECRET KEY_OPTION...: creates an API key, and a Secret with it and the API's CA.
share_key() {
  "$bin/parallax" key create --name "$1" "${@:3}" 2>/dev/null | tr -d '\n' >"$work/key"
  run kubectl -n "$1" create secret generic "$2" --from-file "$work/key" --from-file "$PARALLAX_API_CA_FILE"
}

job_succeeds() {
  eventually kubectl -n "$1" wait "job/$2" --timeout 5s --for 'jsonpath={.status.conditions[0].status}=True'
  same "successes of the Job $2" 1 "$(kubectl -n "$1" get "job/$2" -o 'jsonpath={.status.succeeded}')"
}

prepare() {
  mkdir "$work"
  run helm package deploy/helm/parallax --destination "$work"
  mv "$work"/parallax-*.tgz "$chart"
  cp -r deploy/helm/{example,parallax-hooks} "$work"
  run helm dependency update --skip-refresh "$work/example"

  local version pids=() pid
  version=$(helm show chart "$chart" | sed -n 's/^appVersion: //p')
  image() { "$here/image.sh" "$@" & pids+=($!); }
  image "parallax-cli:$version" "$bin/parallax"
  image "parallax-agent:$version" "$bin/parallax-agent"
  image "parallax-coordinator:$version" "$bin/parallax-coordinator"
  # Version 1.5.0 is stateless, because its Pods could not share sessions. Version 1.5.1 accepts
  # connections, which satisfies its readiness probe, but answers every request with an error.
  image example.com/docs-mcp:1.5.0 "$bin/parallax-testbed" serve modern --listen 0.0.0.0:8080
  image example.com/docs-mcp:1.5.1 /bin/busybox httpd -f -p 8080
  for pid in "${pids[@]}"; do wait "$pid"; done

  # The webhook receiver runs on the node, and appends each body to a file.
  mkdir -p "$work/www/cgi-bin"
  printf '#!/bin/sh\n{ cat; echo; } >>%s\necho Content-Type: text/plain\necho\n' "$work/webhooks" >"$work/www/cgi-bin/hook"
  chmod +x "$work/www/cgi-bin/hook"
  busybox httpd -p 10.200.0.1:8099 -h "$work/www"

  namespace docs
  run kubectl apply -k deploy/gitops/app
}

install_mesh() {
  step "helm install brings up a coordinator and two agents, which see the server as up"
  namespace parallax
  run kubectl -n parallax create secret generic variables --from-literal WEBHOOK_URL=http://10.200.0.1:8099/cgi-bin/hook
  run helm install parallax "$chart" -n parallax --values "$here/values.yaml" --wait --timeout 3m
  export PARALLAX_API=https://parallax.parallax.svc:8443 PARALLAX_API_CA_FILE=$work/ca.crt
  PARALLAX_API_KEY=$(secret parallax-keys admin.key)
  export PARALLAX_API_KEY
  secret parallax-tls ca.crt >"$PARALLAX_API_CA_FILE"
  eventually holds agents '[.agents[] | select(.connected)] | length == 2'
  eventually holds monitors/docs/status '.verdict == "up"'
  run helm test parallax -n parallax --logs
  run request --fail --location https://parallax.parallax.svc:7081/status/main/
  grep -q 'Cluster status' "$work/output" || fail "the status page lacks its title"
  run request --fail https://parallax.parallax.svc:9090/metrics
  grep -q '^parallax_monitor_state{.*monitor="docs"' "$work/output" || fail "the metrics lack the monitor"
  same "status of /metrics on the API port" 401 "$(request -o /dev/null -w '%{http_code}' "$PARALLAX_API/metrics")"
}

outage() {
  step "scaling the server to zero gives an outage and a webhook"
  run kubectl -n docs scale deployment/docs --replicas 0
  eventually holds monitors/docs/status '.verdict == "outage"'
  # docs-canary has the same host. If it fails first, docs joins its incident and arrives in an update.
  eventually jq -se 'any(.type == "incident.opened") and
    any((.type | startswith("incident.")) and any(.data.monitors[]; . == "docs"))' "$work/webhooks"
  run kubectl -n docs scale deployment/docs --replicas 1
  eventually holds monitors/docs/status '.verdict == "up"'
}

# Prints what must survive restarts. A new enrolment would change `enrolled_at`.
durable_state() {
  api agents | jq -c '[.agents[] | {id, enrolled_at}]'
  api keys | jq -c '[.keys[].id] | sort'
  api incidents | jq -c '[.incidents[] | select(.kind == "availability" and any(.monitors[]; . == "docs")) | .id]'
  api monitors/docs/transitions | jq -c 'first(.transitions[] | select(.verdict == "outage"))'
  kubectl -n parallax get secret parallax-keys parallax-tls -o json | jq -c '[.items[].data]' | sha256sum
}

restarts() {
  step "helm upgrade and deleting the Pods lose nothing"
  share_key docs parallax --scope deploy --monitor docs --monitor docs-canary
  local before
  before=$(durable_state)
  run helm upgrade parallax "$chart" -n parallax --values "$here/values.yaml" --wait --timeout 3m \
    --set config.monitors.docs.labels.team=docs \
    --set-string coordinator.podAnnotations.revision=2,agent.podAnnotations.revision=2
  eventually holds monitors/docs '.spec.labels.team == "docs"'
  same "state after the upgrade" "$before" "$(durable_state)"

  # Enrolled agents must start even while the coordinator is gone.
  run kubectl -n parallax scale statefulset/parallax-coordinator --replicas 0
  run kubectl -n parallax delete pods --all
  eventually kubectl -n parallax wait pod/parallax-agent-{0,1} --for condition=Ready --timeout 5s
  run kubectl -n parallax scale statefulset/parallax-coordinator --replicas 1
  eventually holds agents '[.agents[] | select(.connected and .dropped_records == 0)] | length == 2'
  eventually holds monitors/docs/status '.verdict == "up"'
  same "state after deleting the Pods" "$before" "$(durable_state)"
}

lost_volume() {
  step "an agent that lost its volume enrols again under its name"
  local agents='[.agents[] | select(.connected)]' enrolled
  enrolled=$(api agents | jq "$agents | map(.enrolled_at)")
  run kubectl -n parallax delete --wait=false pvc/data-parallax-agent-1 pod/parallax-agent-1
  eventually holds agents "$agents | length == 2 and (map(.enrolled_at) - $enrolled | length == 1)"
  run holds agents '.agents | length == 2'
}

# A gate needs a second witness, which these releases also provide.
remote_agents() {
  step "agent-only releases join with an API key and with a token"
  namespace remote
  share_key remote parallax-enrolment --scope agents
  local values=(-n remote --values deploy/helm/parallax/examples/agent-only.yaml
    --set-json 'agent.canaries=[],agent.allow=["10.201.0.0/24"]')
  run helm install key "$chart" "${values[@]}" \
    --set "agent.enrolment.api=$PARALLAX_API,agent.enrolment.caSecret.name=parallax-enrolment"
  "$bin/parallax" token create --region ap --provider c --agent ap-1 --save "$work/token" 2>/dev/null
  run kubectl -n remote create secret generic token --from-file "$work/token"
  run helm install token "$chart" "${values[@]}" --set agent.enrolment.tokenSecret.name=token
  eventually holds agents '[.agents[] | select(.connected) | .id] | contains(["us-east-aws-key-parallax-agent-0", "ap-1"])'
}

helm_hooks() {
  step "the post-upgrade hook rolls back a release whose Pods are ready but broken"
  namespace shop
  share_key shop parallax --scope deploy,write --monitor shop
  local release=(upgrade --install shop "$work/example" -n shop --rollback-on-failure --timeout 3m
    --set "parallax.monitor=shop,parallax.api=$PARALLAX_API,parallax.privateCa=true,parallax.consecutive=1")
  run helm "${release[@]}"
  run helm test shop -n shop --logs
  run holds monitors/shop '.spec.url == "http://shop.shop.svc:8080/mcp"'
  ! helm "${release[@]}" --set tag=1.5.1,parallax.wait=5s,parallax.consecutive=3 >"$work/output" 2>&1 ||
    fail "the broken release was accepted"
  grep -q 'post-upgrade hooks failed' "$work/output" || fail "the hook was not the cause: $(<"$work/output")"
  same "release history" "superseded failed deployed" "$(helm history shop -n shop -o json | jq -r 'map(.status) | join(" ")')"
  same "image" example.com/docs-mcp:1.5.0 "$(kubectl -n shop get deployment/shop -o 'jsonpath={..image}')"
  run holds 'deploys?monitor=shop' '.deploys | map([.version, .result]) == [["1.5.1", "failed"], ["1.5.0", "succeeded"]]'
  run helm uninstall shop -n shop
  run "$bin/parallax" monitor delete shop
}

# Sends the requests that the manifests describe, as their controllers would.
rollouts_decides() {
  local template web header
  template=$(as_json deploy/gitops/rollouts/analysis-template.yaml |
    sed "s|https://mesh.example.com|$PARALLAX_API|; s/{{args.monitor}}/docs-canary/; s/{{args.\(hash\|step\)}}/a/g")
  # The controller copies the Secret's bytes into the header, and Go refuses a control character there.
  web=$(kubectl -n docs get secrets -o json | jq --argjson spec "$(jq .spec <<<"$template")" '
    ($spec.args[] | select(.name == "key") | .valueFrom.secretKeyRef) as $ref |
    (.items[] | select(.metadata.name == $ref.name) | .data[$ref.key] | @base64d) as $key |
    $spec.metrics[0].provider.web | .headers[0].value |= (split("{{args.key}}") | join($key))')
  header=$(jq -er '.headers[0] | select(.value | explode | all(. >= 32)) | "\(.key): \(.value)"' <<<"$web") ||
    { echo "the Secret is missing, or its value is not valid in a header" && return 1; }
  request --header "$header" --json "$(jq .jsonBody <<<"$web")" "$(jq -r .url <<<"$web")" |
    tee -a /dev/stderr | jq -e --arg decision "$1" '.decision == $decision'
}

# flagger_answers HOOK_TYPE PHASE STATUS
flagger_answers() {
  local hook
  hook=$(as_json deploy/gitops/flagger/canary.yaml |
    sed "s|https://mesh.example.com|$PARALLAX_API|; s/\${PARALLAX_KEY}/$(secret parallax key docs)/" |
    jq --arg type "$1" '.spec.analysis.webhooks[] | select(.type == $type)')
  request --write-out '\nstatus %{http_code}\n' "$(jq -r .url <<<"$hook")" \
    --json "$(jq --arg phase "$2" '{name: "docs", namespace: "docs", checksum: "b", $phase, metadata}' <<<"$hook")" |
    tee -a /dev/stderr | grep -x "status $3"
}

gitops() {
  step "the Jobs for Argo CD and Flux, and the requests of Argo Rollouts and Flagger, pass their gates"
  run kubectl apply -k deploy/gitops/argocd/rolling
  job_succeeds docs docs-postsync
  run kubectl apply -k deploy/gitops/flux/verify
  run flagger_answers rollback Progressing 409
  run flagger_answers pre-rollout Progressing 200
  run flagger_answers event Progressing 200
  eventually rollouts_decides promote
  eventually flagger_answers confirm-promotion Progressing 200
  run flagger_answers rollback Progressing 409
  run flagger_answers post-rollout Succeeded 200
  job_succeeds docs docs-verify
  run holds 'gates?monitor=docs' '.gates != [] and all(.gates[]; .decision == "promote" and .version == "1.5.0")'
  run helm uninstall key token -n remote
  run helm uninstall parallax -n parallax
}

# Prints an IngressClass, and a definition without a schema for each kind that Traefik watches.
# Traefik's own definitions are in no package.
traefik_definitions() {
  jq -n '{apiVersion: "networking.k8s.io/v1", kind: "IngressClass", metadata: {name: "traefik"},
    spec: {controller: "traefik.io/ingress-controller"}}, ($ARGS.positional[] | (ascii_downcase + "s") as $plural |
    {apiVersion: "apiextensions.k8s.io/v1", kind: "CustomResourceDefinition", metadata: {name: "\($plural).traefik.io"},
     spec: {group: "traefik.io", scope: "Namespaced", names: {kind: ., $plural}, versions: [{name: "v1alpha1", served: true,
       storage: true, schema: {openAPIV3Schema: {type: "object", "x-kubernetes-preserve-unknown-fields": true}}}]}})' \
    --args IngressRoute{,TCP,UDP} Middleware{,TCP} ServersTransport{,TCP} TLS{Option,Store} TraefikService
}

page_has() { request --fail --location "$1" | grep -F "$2"; }

# Traefik runs on the node, so it needs no image. It reads the cluster through KUBECONFIG.
traefik_ingress() {
  step "Traefik serves the example's Ingresses, and passes an agent's TLS through"
  local PARALLAX_API=https://mesh.example.com PARALLAX_API_CA_FILE=$work/public.crt name pids=()
  echo "127.0.0.1 localhost mesh.example.com status.example.com" >"$work/hosts"
  mount --bind "$work/hosts" /etc/hosts
  run openssl req -x509 -newkey rsa:2048 -noenc -days 2 -subj /CN=mesh.example.com -keyout "$work/public.key" \
    -out "$work/public.crt" -addext subjectAltName=DNS:mesh.example.com,DNS:status.example.com
  for name in {mesh,status}-example-com; do
    run kubectl -n parallax create secret tls "$name" --cert "$work/public.crt" --key "$work/public.key"
  done

  traefik_definitions >"$work/traefik.json"
  run kubectl create -f "$work/traefik.json"
  run kubectl wait --for condition=Established --timeout 2m crd --all
  run helm upgrade --install parallax "$chart" -n parallax --wait --timeout 3m --values "$here/values.yaml" \
    --values deploy/helm/parallax/examples/traefik.yaml --set agent.replicas=0,config.status_pages.main.domain=status.example.com
  run kubectl apply -f deploy/traefik/kubernetes.yaml
  traefik --global.checkNewVersion=false --global.sendAnonymousUsage=false --entryPoints.websecure.address=127.0.0.1:443 \
    --providers.kubernetesIngress --providers.kubernetesCRD >"$CLUSTER/traefik.log" 2>&1 &
  pids+=($!)
  eventually page_has "$PARALLAX_API/ui/login" 'name="key"'
  eventually page_has https://status.example.com 'Cluster status'

  # The token has the endpoint mesh.example.com:443, at which only Traefik listens.
  run request --fail --oauth2-bearer "$PARALLAX_API_KEY" "$PARALLAX_API/api/v1/tokens" \
    --json '{"agent": "outside", "region": "sa", "provider": "d"}'
  jq -r .token "$work/output" >"$work/outside.token"
  env -i "$bin/parallax-agent" --token-file "$work/outside.token" --state-dir "$work/outside" --canaries= \
    --allow 10.201.0.0/24 >"$CLUSTER/outside.log" 2>&1 &
  pids+=($!)
  eventually holds agents 'any(.agents[]; .id == "outside" and .connected)'
  ss -Htnp state established 'dport = :443' | grep -F "pid=${pids[1]}," >/dev/null || fail "the agent bypasses Traefik"

  kill "${pids[@]}"
  umount /etc/hosts
  run helm uninstall parallax -n parallax
  run kubectl delete -f "$work/traefik.json"
}

kustomized_mesh() {
  step "the kustomize overlay brings up a mesh in another namespace"
  mkdir "$work/overlay"
  cat >"$work/overlay/kustomization.yaml" <<END
namespace: other
resources: [$(realpath --relative-to "$work/overlay" deploy/kustomize/overlays/in-cluster)]
patches:
  - patch: |
      {apiVersion: apps/v1, kind: StatefulSet, metadata: {name: parallax-agent, namespace: parallax},
       spec: {replicas: 1, template: {spec: {containers: [{name: agent,
         env: [{name: PARALLAX_CANARIES, value: ""}, {name: PARALLAX_ALLOW, value: 10.201.0.0/24}]}]}}}}
END
  namespace other
  run kubectl apply -k "$work/overlay"
  job_succeeds other parallax-bootstrap
  PARALLAX_API=https://parallax.other.svc:8443
  PARALLAX_API_KEY=$(kubectl -n other get secret parallax-keys -o 'jsonpath={.data.admin\.key}' | base64 -d)
  kubectl -n other get secret parallax-tls -o 'jsonpath={.data.ca\.crt}' | base64 -d >"$PARALLAX_API_CA_FILE"
  eventually holds monitors/docs/status '.verdict == "up"'

  step "deleting the overlay keeps the store and its key"
  run kubectl delete -k "$work/overlay" --ignore-not-found
  run kubectl -n other get secret/parallax-keys secret/parallax-tls pvc/data-parallax-coordinator-0
}

# Starts PostgreSQL on the node, where /run is private to the cluster.
start_postgres() {
  local programs=(/usr/lib/postgresql/*/bin) as_postgres=(setpriv --reuid postgres --regid postgres --clear-groups env --chdir /)
  install -d -o postgres /run/database
  run "${as_postgres[@]}" "${programs[-1]}/initdb" --pgdata /run/database --username parallax --no-sync
  echo "host all all 10.200.0.0/24 trust" >>/run/database/pg_hba.conf
  run "${as_postgres[@]}" "${programs[-1]}/pg_ctl" start --pgdata /run/database --log /run/database/log \
    --options "-h 10.200.0.1 -k /run/database"
}

replica_pods() { kubectl -n replicas get pods -l app.kubernetes.io/component=coordinator "$@"; }

# Succeeds if three replicas share all shards and one of them is the leader.
replicas_share_shards() {
  for address in $(replica_pods -o 'jsonpath={.items[*].status.podIP}'); do
    request --connect-to "::$address:" "$PARALLAX_API/health/replica"
  done | tee -a /dev/stderr |
    jq -se 'length == 3 and all(.shards > 0) and (map(.shards) | add) == 256 and (map(select(.is_leader)) | length) == 1'
}

replicated_mesh() {
  step "three replicas on PostgreSQL survive a rolling upgrade and the deletion of a Pod"
  start_postgres
  namespace replicas
  run kubectl -n replicas create secret generic database --from-literal 'url=postgres://parallax@10.200.0.1/postgres?sslmode=disable'
  run kubectl -n replicas create secret generic variables --from-literal WEBHOOK_URL=http://10.200.0.1:8099/cgi-bin/hook
  local release=(upgrade --install parallax "$chart" -n replicas --values "$here/values.yaml" --wait --timeout 3m
    --set "database.urlSecret.name=database,agent.replicas=1")
  run helm "${release[@]}"
  export PARALLAX_API=https://parallax.replicas.svc:8443 PARALLAX_API_CA_FILE=$work/ca.crt
  PARALLAX_API_KEY=$(secret parallax-keys admin.key replicas)
  secret parallax-tls ca.crt replicas >"$PARALLAX_API_CA_FILE"
  eventually replicas_share_shards
  eventually holds monitors/docs/status '.verdict == "up"'

  run helm "${release[@]}" --set-string coordinator.podAnnotations.revision=2
  eventually replicas_share_shards
  run kubectl -n replicas delete "$(replica_pods -o name | sed -n 1p)" --grace-period 0 --force
  eventually replicas_share_shards
  eventually holds agents '[.agents[] | select(.connected and .dropped_records == 0)] | length == 1'
  eventually holds monitors/docs/status '.verdict == "up"'
  run holds monitors/docs/transitions 'all(.transitions[]; .verdict != "outage")'
  same "restarts of the replicas" "0 0 0" "$(replica_pods -o 'jsonpath={.items[*].status.containerStatuses[0].restartCount}')"
  run helm uninstall parallax -n replicas
}

# accepted NAME NAMESPACE: validates the manifests on stdin. Only a missing definition is tolerated.
accepted() {
  kubectl apply --server-side --force-conflicts --dry-run=server --warnings-as-errors -n "$2" -f - >"$work/applied" 2>"$work/errors" && return
  ! grep -vE 'no matches for kind|^ensure CRDs are installed' "$work/errors" || fail "$1 was rejected"
  echo "skipped in $1, because PARALLAX_CRD_DIR supplies no definition: $(grep -oP 'no matches for kind "\K\w+' "$work/errors" | sort -u | xargs)"
}

dry_runs() {
  step "the API server accepts every manifest"
  if [ -n "$crds" ] && compgen -G "$crds/*.yaml" >/dev/null; then
    run kubectl apply --server-side -f "$crds"
    run kubectl wait --for condition=Established --timeout 2m crd --all
  fi
  run kubectl -n docs delete jobs --all
  for name in argocd flux-system empty; do namespace "$name"; done
  # Shows that the check can fail.
  as_json deploy/gitops/app/server.yaml | sed s/maxSurge/maxSurges/ >"$work/misspelt.json"
  ! (accepted misspelt empty <"$work/misspelt.json") >/dev/null 2>&1 || fail "a misspelt field was accepted"
  for file in deploy/helm/parallax/examples/*.yaml; do
    helm template mesh "$chart" -n empty --values "$file" | accepted "$file" empty
  done
  helm template mesh "$work/example" -n empty | accepted deploy/helm/example empty
  for folder in deploy/kustomize/{base,overlays/*}; do kustomize build "$folder" | accepted "$folder" parallax; done
  for folder in deploy/gitops/{argocd/rolling,flux/verify}; do kustomize build "$folder" | accepted "$folder" docs; done
  for file in deploy/gitops/{argocd,flux,rollouts,flagger}/*.yaml; do
    name=$(as_json "$file" | jq -rs '.[0].metadata.namespace // "empty"')
    as_json "$file" | accepted "$file" "$name"
  done
}

prepare
steps=("${@:3}")
[ ${#steps[@]} -gt 0 ] ||
  steps=(install_mesh outage restarts lost_volume remote_agents helm_hooks gitops traefik_ingress kustomized_mesh
    replicated_mesh dry_runs)
for next in "${steps[@]}"; do "$next"; done
step "all steps passed"
