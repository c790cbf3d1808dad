# A rolling update with a gate. `docs-verify` is ready only if the gate promotes the version, so a
# later stage that depends on it waits for that. Flux does not roll a Kustomization back.
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: docs, namespace: flux-system}
spec:
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./deploy/gitops/app
  interval: 10m
  timeout: 5m
  prune: true
  healthChecks:
    - {apiVersion: apps/v1, kind: Deployment, name: docs, namespace: docs}
---
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: docs-verify, namespace: flux-system}
spec:
  dependsOn: [{name: docs}]
  sourceRef: {kind: GitRepository, name: flux-system}
  path: ./deploy/gitops/flux/verify
  interval: 30m
  # Longer than the Job's deadline.
  timeout: 16m
  prune: true
  # A Job cannot be changed, so it must be replaced.
  force: true
  healthChecks:
    - {apiVersion: batch/v1, kind: Job, name: docs-verify, namespace: docs}
