# Installs Parallax from a packaged chart. Flux drops the symbolic links of a Git repository, through
# which the chart reads the alert rules and dashboards. A release's chart is at
# oci://ghcr.io/OWNER/charts/parallax, and needs no `image` value. To publish your own:
#   helm package deploy/helm/parallax && helm push parallax-0.11.0.tgz oci://registry.example.com/charts
apiVersion: source.toolkit.fluxcd.io/v1
kind: OCIRepository
metadata: {name: parallax, namespace: flux-system}
spec:
  url: oci://registry.example.com/charts/parallax
  ref: {tag: 0.11.0}
  interval: 1h
  layerSelector: {mediaType: application/vnd.cncf.helm.chart.content.v1.tar+gzip, operation: copy}
---
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: parallax, namespace: flux-system}
spec:
  chartRef: {kind: OCIRepository, name: parallax}
  releaseName: parallax
  targetNamespace: parallax
  interval: 10m
  install: {createNamespace: true}
  driftDetection: {mode: enabled}
  values:
    image: {registry: registry.example.com}
    agent: {region: eu-central, provider: hetzner, allow: [10.96.0.0/12]}
    config:
      monitors:
        docs: {url: "http://docs.docs.svc:8080/mcp"}
