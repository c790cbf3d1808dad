# No kustomization lists this file. See kustomization.yaml.
apiVersion: v1
kind: Namespace
metadata:
  name: parallax
  labels: {pod-security.kubernetes.io/enforce: restricted}
  # Deleting the namespace would delete the volume claims and the encryption key.
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
