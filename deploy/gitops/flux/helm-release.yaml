# A chart with the hooks of parallax-hooks. Flux rolls back if the post-upgrade hook or the test fails.
apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: docs, namespace: docs}
spec:
  interval: 10m
  timeout: 20m
  chart:
    spec:
      chart: deploy/helm/example
      sourceRef: {kind: GitRepository, name: flux-system, namespace: flux-system}
      reconcileStrategy: Revision
  test: {enable: true}
  upgrade:
    remediation: {retries: 0, remediateLastFailure: true}
  values:
    parallax:
      monitor: docs
      register: false
      gate: true
      api: https://parallax.parallax.svc:8443
      privateCa: true
