#!/usr/bin/env bash
# Renders the files named *.generated.yaml from the Helm chart, so that both install the same objects.
# Run it after a change to the chart or the alert rules. With --check, it only reports outdated files.
set -euo pipefail
cd "$(dirname "$0")"

chart=../helm/parallax
mode=${1:-}
helm=$(../../tests/deploy/kubernetes/tools.sh helm)/bin/helm

# render FILE TEMPLATES [HELM_OPTION...]
render() {
  local file=$1.generated.yaml templates=$2 text
  shift 2
  text=$(
    echo "# Generated from the Helm chart by deploy/kustomize/generate.sh. Change it with a patch."
    "$helm" template parallax $chart --namespace parallax --show-only "templates/$templates" "$@" \
      2> >(grep -v 'symbolic link' >&2) |
      sed -z 's|  annotations:\n    helm.sh/|    helm.sh/|g' | sed '/^# Source:/d; /helm\.sh\//d; /managed-by: Helm/d; /^$/d'
  )
  if [ "$mode" != --check ]; then
    printf '%s\n' "$text" >"$file"
  elif [ "$text" != "$(<"$file")" ]; then
    echo "deploy/kustomize/$file is out of date; run deploy/kustomize/generate.sh" >&2
    exit 1
  fi
}

for template in bootstrap coordinator networkpolicy agent; do render base/$template $template.yaml; done
render components/ingress/ingress expose.yaml --values $chart/examples/ingress.yaml
render components/gateway/routes expose.yaml --values $chart/examples/gateway.yaml
render components/monitoring/monitoring monitoring.yaml --set monitoring.serviceMonitor.enabled=true,monitoring.rules.enabled=true
render overlays/agent-only/agent agent.yaml --values $chart/examples/agent-only.yaml
