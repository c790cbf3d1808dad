# A ServiceMonitor, the alert rules and the dashboards. The metrics port requires no key, and the
# NetworkPolicy opens it to the namespace `monitoring`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [monitoring.generated.yaml, ../../../grafana]
patches:
  - path: coordinator.yaml
  - target: {kind: NetworkPolicy, name: parallax-coordinator}
    patch: |
      - op: add
        path: /spec/ingress/-
        value:
          ports: [{port: metrics}]
          from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
