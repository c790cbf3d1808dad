# A release changes this file. The Jobs read their version from the label.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
images:
  - {name: example.com/docs-mcp, newTag: 1.5.0}
labels:
  - pairs: {app.kubernetes.io/version: 1.5.0}
    includeTemplates: true
