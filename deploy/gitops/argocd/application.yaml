# A rolling update with a PostSync gate. The annotations subscribe it to notifications.yaml.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: docs
  namespace: argocd
  annotations:
    parallax/monitor: docs
    notifications.argoproj.io/subscribe.on-parallax.parallax: ""
spec:
  project: default
  source:
    repoURL: https://git.example.com/parallax.git
    targetRevision: main
    path: deploy/gitops/argocd/rolling
  destination: {server: "https://kubernetes.default.svc", namespace: docs}
  syncPolicy:
    automated: {prune: true}
    # By default, an automated sync is retried, which would repeat a failed gate.
    retry: {limit: 0}
    syncOptions: [CreateNamespace=true]
