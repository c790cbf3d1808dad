# Installs Parallax. Argo CD runs the chart's bootstrap Job as a PreSync hook. The Secrets that it
# creates are not part of the application, so they are never out of sync or pruned.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: parallax, namespace: argocd}
spec:
  project: default
  source:
    repoURL: https://git.example.com/parallax.git
    targetRevision: main
    path: deploy/helm/parallax
    helm:
      releaseName: parallax
      valueFiles: [/deploy/gitops/monitors.yaml]
      valuesObject:
        image: {registry: registry.example.com}
        agent: {region: eu-central, provider: hetzner}
  destination: {server: "https://kubernetes.default.svc", namespace: parallax}
  syncPolicy:
    automated: {prune: true, selfHeal: true}
    syncOptions: [CreateNamespace=true]
    managedNamespaceMetadata:
      labels: {pod-security.kubernetes.io/enforce: restricted}
